#!/usr/bin/env bats
# cx-backup and cx-restore of any folders, as people use restic.
# bats file_tags=default

load ../bats/common
load ../bats/backup

# What is remembered of such backups belongs to the user, and not to the node.
setup() {
    export HOME=$BATS_TEST_TMPDIR/home
}

# on_bare_host CMD…: where nothing of cx is configured. What it writes to /etc stays for the next one.
on_bare_host() {
    if [[ ! -d $BATS_TEST_TMPDIR/etc ]]; then
        mkdir "$BATS_TEST_TMPDIR/etc"
        cp /etc/passwd /etc/group /etc/nsswitch.conf "$BATS_TEST_TMPDIR/etc/"
    fi
    # shellcheck disable=SC2016 # for the inner shell
    with_mounts env -u CX_CONFIG bash -c 'mount --bind "$0" /etc && exec "$@"' \
        "$BATS_TEST_TMPDIR/etc" "$@"
}

# names: of the files in a folder, sorted.
names() {
    (cd "$1" && find . -mindepth 1 -printf '%P\n' | sort)
}

@test "create --path, list, verify, restore: on a host without any configuration" {
    need_mounts
    local x=$BATS_TEST_TMPDIR/srv/x y=$BATS_TEST_TMPDIR/y repo=$BATS_TEST_TMPDIR/srv/repo out=$BATS_TEST_TMPDIR/out id
    mkdir -p "$x/cache" "$x/sub" "$y"
    echo text | tee "$x/a" "$x/sub/b" "$x/sub/b.tmp" "$x/cache/c" "$y/d" "$y/e" >"$BATS_TEST_TMPDIR/.written"
    run -0 --separate-stderr on_bare_host cx-backup create --path "$BATS_TEST_TMPDIR/srv" --path "$y" --path "$y/" \
        --exclude '*.tmp' --exclude cache/ --exclude "$y/e" --repo "$repo"
    validate_schema cx-backup-create
    assert_json '[.type, .verified, .files, .name[:6]]' '["full",true,3,"files-"]'
    [[ $stderr == *identity.txt* ]] # of which a copy is needed
    id=$(jq -r .id <<<"$output")
    run -0 on_bare_host cx-backup list --repo "$repo"
    validate_schema cx-backup-list
    assert_json '[.count, .backups[0].id]' "[1,\"$id\"]"
    run -0 on_bare_host cx-backup verify --repo "$repo" --identity /etc/caxton/backup/identity.txt
    assert_json .ok true
    run -0 on_bare_host cx-restore run --quiet --repo "$repo" --target "$out"
    validate_schema cx-restore-run
    assert_equal "$(names "$out$BATS_TEST_TMPDIR")" $'srv\nsrv/x\nsrv/x/a\nsrv/x/sub\nsrv/x/sub/b\ny\ny/d'
    run -0 on_bare_host cx-restore run --quiet --repo "$repo" --path "$y" --target "$out/y"
    assert_equal "$(names "$out/y$BATS_TEST_TMPDIR")" $'y\ny/d'
    # It needs a place, since nothing is written over what is there.
    run --separate-stderr on_bare_host cx-restore run --repo "$repo"
    assert_error usage
    # The next one stores what is new; a path that is missing costs itself only.
    rm -r "$y"
    run -1 on_bare_host cx-backup create --quiet --path "$BATS_TEST_TMPDIR/srv" --path "$y" --repo "$repo"
    assert_json '[.type, .files, .missing_count]' '["incremental",4,1]'
    run --separate-stderr on_bare_host cx-backup create --path "$y" --repo "$repo"
    assert_error not_found
    # Backups whose keys are lost are not continued with others.
    rm -r "$BATS_TEST_TMPDIR/etc/caxton"
    run --separate-stderr on_bare_host cx-backup create --path "$BATS_TEST_TMPDIR/srv" --repo "$repo"
    assert_error not_found
}

@test "create --path: beside a node's backups in one repository, each is the newest of its own" {
    local of_node of_files
    make_node
    of_node=$(create | jq -r .id)
    run -0 create --path "$node/data/agents" --name agents
    assert_json '[.type, .name, .new_segments < 10]' '["full","agents",true]'
    of_files=$(jq -r .id <<<"$output")
    run -0 cx-backup list --repo "$repo"
    assert_json '[.backups[] | [.id, .name]]' "[[\"$of_node\",null],[\"$of_files\",\"agents\"]]"
    run -0 restore --dry-run
    assert_json .id "$of_node"
    run -0 restore --dry-run --name agents --target "$BATS_TEST_TMPDIR/out"
    assert_json .id "$of_files"
    # The retention of one takes nothing from the other.
    find "$repo" -name '*.minisig' -exec touch -d '-40 days' {} +
    run -0 --separate-stderr cx-backup prune --grace 0s --repo "$repo" --name agents --discard "$of_files"
    validate_schema cx-backup-prune
    assert_json '[.removed[].id]' "[\"$of_files\"]"
    run -0 --separate-stderr cx-backup verify --all --repo "$repo" --identity "$identity"
    assert_json '[.backups[].id]' "[\"$of_node\"]"
}

# make_home FOLDER: every kind of file and metadata that this user can make.
make_home() {
    mkdir -p "$1/sub" "$1/empty" "$1/late"
    echo text >"$1/sub/file"
    ln "$1/sub/file" "$1/another name"
    ln "$1/sub/file" "$1/sub/third"
    ln -s sub/file "$1/link"
    ln -s /nowhere "$1/dangling"
    mkfifo -m 640 "$1/pipe"
    truncate -s 40M "$1/holes"
    printf end | dd of="$1/holes" bs=1 seek=30000000 conv=notrunc status=none
    echo hidden >"$1/.hidden"
    printf x >"$1/"$'new\nline \xff\\'
    sqlite3 "$1/quiet.db" 'CREATE TABLE t (x); INSERT INTO t VALUES (1)'
    openssl rand 2500000 >"$1/large"
    ln "$1/large" "$1/zlarge"
    chmod 0400 "$1/.hidden"
    chmod 3770 "$1/sub"
    if ((EUID == 0)); then
        cp /bin/true "$1/suid"
        chown 1234:4321 "$1/sub/file" "$1/pipe"
        chown -h 1234:4321 "$1/link"
        chmod 6755 "$1/suid"
        mknod "$1/null" c 1 3 || true
        mknod "$1/disk" b 7 200 || true
    fi
    /usr/bin/python3 - "$1" <<'END'
import os, struct, sys
os.chdir(sys.argv[1])
os.setxattr("large", "user.mime", bytes(range(256)))
os.setxattr("sub", "user.empty", b"")
entries = [(1, 7, -1), (2, 6, 4711), (4, 0, -1), (16, 7, -1), (32, 0, -1)]
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", tag, rights, number & 0xFFFFFFFF) for tag, rights, number in entries)
for path, name in (("sub/file", "access"), ("sub", "access"), ("sub", "default"), ("pipe", "access")):
    os.setxattr(path, "system.posix_acl_" + name, acl)
if os.geteuid() == 0:
    os.setxattr("suid", "security.capability", struct.pack("<IIIII", 0x02000001, 1 << 10, 0, 0, 0))
    os.setxattr("large", "trusted.note", b"root's")
END
    touch -h -d '2001-02-03 04:05:06.789' "$1/link"
    touch -d '1969-07-20 20:17:40.5' "$1/sub/file"
    touch -d '2002-02-02' "$1/late" "$1/sub"
}

# differences FROM TO: what rsync would change; nothing when they are the same in content and metadata.
differences() {
    rsync -aHAXcn --delete --itemize-changes "$1/" "$2/"
}

@test "create --path, restore: every kind of file and metadata comes back as it was" {
    need_right mount
    local home=$BATS_TEST_TMPDIR/alice out=$BATS_TEST_TMPDIR/out type
    need rsync
    make_home "$home"
    for type in full incremental; do
        run -0 on_bare_host cx-backup create --quiet --type "$type" --path "$home" --repo "$BATS_TEST_TMPDIR/repo"
        assert_json '[.verified, .skipped, .attributes_left_out]' '[true,0,0]'
        # The next time a file has another first name.
        [[ $type == incremental ]] || ln "$home/sub/file" "$home/a first name"
    done
    run -0 on_bare_host cx-restore run --quiet --repo "$BATS_TEST_TMPDIR/repo" --target "$out"
    validate_schema cx-restore-run
    assert_json '[.attributes_lost, .withheld]' '[0,[]]'
    run -0 differences "$home" "$out$home"
    assert_output ''
    [[ $(stat -c %b "$out$home/holes") -lt 1000 ]]
    run -0 on_bare_host cx-backup ls --repo "$BATS_TEST_TMPDIR/repo" --identity /etc/caxton/backup/identity.txt
    while read -r output; do
        validate_schema cx-backup-ls
    done < <(jq -sc 'unique_by(.type)[]' <<<"$output")
    # A single name of several has the content too.
    run -0 on_bare_host cx-restore run --quiet --repo "$BATS_TEST_TMPDIR/repo" --path "$home/zlarge" --target "$BATS_TEST_TMPDIR/one"
    cmp "$home/large" "$BATS_TEST_TMPDIR/one$home/zlarge"
    run -0 on_bare_host cx-backup dump --latest --repo "$BATS_TEST_TMPDIR/repo" --identity /etc/caxton/backup/identity.txt "$home/zlarge"
    # Rights come from backups that only root could make.
    ((EUID == 0)) || return 0
    chmod 644 "$BATS_TEST_TMPDIR/etc/caxton/backup/sign.key"
    rm -r "$out"
    run -0 on_bare_host cx-restore run --quiet --repo "$BATS_TEST_TMPDIR/repo" --target "$out"
    assert_json '.withheld_count > 0' true
    [[ -z $(find "$out" -type f -perm /6000 -o -type b -o -type c) ]]
    run -0 on_bare_host cx-restore run --quiet --with-rights --repo "$BATS_TEST_TMPDIR/repo" --target "$out"
    run -0 differences "$home" "$out$home"
    assert_output ''
}

@test "a full disk: the error says how to make room, and prune makes it" {
    need_mounts
    export repo=$BATS_TEST_TMPDIR/disk/repo node keys
    make_node
    repo=$BATS_TEST_TMPDIR/disk/repo
    mkdir "$BATS_TEST_TMPDIR/disk" "$BATS_TEST_TMPDIR/files"
    small_disk() {
        set -e
        mount -t tmpfs -o size=4m none "${repo%/*}"
        create() {
            cx-backup create --path "$1" --repo "$repo" --recipients-file "$keys/recipients.txt" --sign-key "$keys/sign.key" --type full
        }
        for _ in 1 2; do
            head -c 1M /dev/urandom >"$1/a"
            create "$1" >/dev/null
        done
        head -c 6M /dev/urandom >"$1/b"
        create "$1" >/dev/null 2>"$1.error" && exit 90
        grep -q 'prune --grace 0s' "$1.error" || exit 91
        name=$(cx-backup list --repo "$repo" | jq -r '.backups[0].name')
        cx-backup prune --repo "$repo" --name "$name" >"$1.pruned" 2>&1 # which waits for the grace period
        cat /dev/zero >"${repo%/*}/fill" 2>/dev/null || true
        head -c 500K /dev/urandom >"$1/b"
        cx-backup prune --keep-last 1 --grace 0s --repo "$repo" --name "$name"
        create "$1" >/dev/null
    }
    export -f small_disk
    run -0 --separate-stderr with_mounts bash -c 'small_disk "$0"' "$BATS_TEST_TMPDIR/files"
    assert_json '.segments_removed > 0' true
}

@test "restore: a backup of an older release" {
    need_mounts
    tar -xzf "$CX_ROOT/test/vectors/backup-0.1.tar.gz" -C "$BATS_TEST_TMPDIR"
    run -0 on_bare_host cx-restore run --quiet --repo "$BATS_TEST_TMPDIR/repo" --identity "$BATS_TEST_TMPDIR/keys/identity.txt" \
        --trusted-key "$BATS_TEST_TMPDIR/keys/sign.pub" --target "$BATS_TEST_TMPDIR/out"
    [[ $(cat "$BATS_TEST_TMPDIR/out/agents/w/link") == state ]]
    [[ $(TZ=UTC stat -c '%a %y' "$BATS_TEST_TMPDIR/out/agents/w/state") == '640 2026-01-02 03:04:05.678000000 +0000' ]]
}

# describe_service TEXT: the service shop of the node; its folder is $shop, and its command load writes to $loaded.
describe_service() {
    shop=$BATS_TEST_TMPDIR/shop loaded=$BATS_TEST_TMPDIR/loaded
    mkdir -p "$shop/sub" "$node/etc/services"
    printf '%s\n' '#!/bin/sh' "cat >'$loaded'" >"$BATS_TEST_TMPDIR/load"
    chmod 755 "$BATS_TEST_TMPDIR/load"
    cat >"$node/etc/services/shop.yaml" <<END
user: $(id -un)
backup:
  paths: [$shop/sub, $shop]
  exclude: ['*.tmp']
  streams:
    shop.dump: {save: [$1], load: [$BATS_TEST_TMPDIR/load]}
END
}

@test "--service: its folders and what its commands print; no backup when one fails" {
    make_node
    openssl rand 9000000 >"$BATS_TEST_TMPDIR/state"
    describe_service "/bin/cat, $BATS_TEST_TMPDIR/state"
    echo one | tee "$shop/file" "$shop/sub/file" >"$shop/left.tmp"
    run -0 create --service shop
    validate_schema cx-backup-create
    assert_json '[.name, .files, [.components[].name], .verified]' '["shop",5,["streams","files","description"],true]'
    run -0 cx-backup verify --repo "$repo" --name shop --identity "$identity"
    echo two >"$shop/file"
    # The commands run around the exchange.
    run -0 restore --service shop --yes --stop-command "cp '$shop/file' '$BATS_TEST_TMPDIR/stopped'" \
        --start-command "cp '$shop/file' '$BATS_TEST_TMPDIR/started'"
    validate_schema cx-restore-run
    assert_json '[.started, .loaded]' '[true,["shop.dump"]]'
    [[ $(cat "$BATS_TEST_TMPDIR/stopped" "$BATS_TEST_TMPDIR/started" "$shop.old-"*/file) == $'two\none\ntwo' ]]
    [[ -e $shop/left.tmp && -e $shop/sub/file ]] # what is excluded is in no backup, and stays
    cmp "$BATS_TEST_TMPDIR/state" "$loaded"
    # Folders of the same kind of name that a person has made are left alone.
    mkdir "$shop.old-mine" "$shop.new-mine"
    run -0 restore --service shop --discard-old
    [[ -d $shop.old-mine && -d $shop.new-mine && -z $(compgen -G "$shop.old-2*") ]]
    # What was stopped is started again, also when somebody ends the restore.
    # shellcheck disable=SC2016 # expanded by the command
    run restore --service shop --yes --stop-command 'kill $PPID; sleep 10' --start-command "touch '$BATS_TEST_TMPDIR/again'"
    [[ $status != 0 && -e $BATS_TEST_TMPDIR/again ]]
    run -0 restore --service shop --target "$BATS_TEST_TMPDIR/out"
    cmp "$BATS_TEST_TMPDIR/state" "$BATS_TEST_TMPDIR/out/shop.dump"
    [[ -e $BATS_TEST_TMPDIR/out$shop/file && ! -e $BATS_TEST_TMPDIR/out$shop/left.tmp ]]
    # By the policy, beside the node and on its own.
    sed -e "s,/backup/caxton,$repo.daily," -e "/type: s3/,/region/d" "$CX_ROOT/share/policies/backup.yaml" \
        >"$node/etc/policies/backup.yaml"
    run_policy() {
        cx-backup run --quiet --recipients-file "$keys/recipients.txt" --sign-key "$keys/sign.key" "$@"
    }
    run -0 run_policy --services
    validate_schema cx-backup-run
    assert_json '[.changed, .destinations[].name]' '[true,"shop"]'
    # A host that can't tell whether it has the primary must not be taken for one that has not.
    describe_service /bin/true
    echo 'primary: [/bin/sh, -c, exit 1]' >>"$node/etc/services/shop.yaml"
    run -0 create --service shop
    assert_json '[.components[].name]' '["files","description"]'
    describe_service /bin/true
    echo 'primary: [/bin/sh, -c, exit 2]' >>"$node/etc/services/shop.yaml"
    run --separate-stderr create --service shop
    assert_error unavailable
    describe_service "/bin/sh, -c, echo half; echo broken >&2; exit 3"
    run --separate-stderr create --service shop
    assert_error unavailable
    [[ $stderr == *shop.dump*broken* ]]
    run -0 cx-backup list --repo "$repo"
    assert_json '[.backups[].name] | unique' '["shop"]'
    # Prune keeps to one name, and says so.
    run --separate-stderr cx-backup prune --repo "$repo" --name web --discard "$(jq -r '.backups[0].id' <<<"$output")"
    assert_error usage
}

@test "restore --service: the owner of a folder on the way can't lead root elsewhere, before or meanwhile" {
    ((EUID == 0)) || skip "needs root"
    local theirs=$BATS_TEST_TMPDIR/theirs victim=$BATS_TEST_TMPDIR/victim before
    make_node
    mkdir -p "$theirs/app/data" "$victim/data" "$node/etc/services"
    echo theirs | tee "$theirs/app/data/file" >"$theirs/app/settings"
    echo precious | tee "$victim/data/file" >"$victim/settings"
    chown -R nobody "$theirs"
    before=$(names "$victim" && grep -r . "$victim")
    echo "backup: {paths: [$theirs/app/data, $theirs/app/settings]}" >"$node/etc/services/shop.yaml"
    create --service shop

    # The new folders become links just before the exchange.
    run restore --service shop --stop-command "for new in $theirs/app/settings.new-*; do mv \$new $theirs/stage; ln -s $victim \$new; done"
    assert_equal "$(<"$theirs/app/settings")" theirs
    # So does a folder above.
    echo changed >"$theirs/app/data/file"
    run -74 restore --service shop --stop-command "mv $theirs/app $theirs/moved; ln -s $victim $theirs/app"
    assert_equal "$(<"$theirs/moved/data/file")" theirs
    # The link is there from the start; also behind a link of root's.
    run --separate-stderr restore --service shop
    assert_error permission
    ln -s theirs "$BATS_TEST_TMPDIR/link"
    run --separate-stderr restore --service shop --target "$BATS_TEST_TMPDIR/link/app/data"
    assert_error permission
    assert_equal "$(names "$victim" && grep -r . "$victim")" "$before"

    # Root's own links are followed, and missing folders are made.
    restore --service shop --target "$BATS_TEST_TMPDIR/link/new/out"
    assert_equal "$(<"$theirs/new/out$theirs/app/settings")" theirs
}
