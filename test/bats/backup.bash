# backup: what the tests of cx-backup and cx-restore share: a node's folders with something in them, keys,
# a repository.
# shellcheck shell=bash

# make_node [FOLDER]: sets $node (its folder), $keys, $repo and $CX_CONFIG; the node has two databases in WAL mode, an
# agent with a large, a middling and some small files, configuration and certificates.
make_node() {
    node=${1:-$BATS_TEST_TMPDIR/node}
    keys=$BATS_TEST_TMPDIR/keys
    repo=$BATS_TEST_TMPDIR/repo
    mkdir -p "$node/data/agents/echo/notes" "$node/etc/certs" "$node/etc/policies"
    cat >"$node/etc/config.yaml" <<END
cluster: prod
node_id: node-1
data_dir: $node/data
cert_dir: $node/etc/certs
run_dir: $node/run
log_dir: $node/log
END
    export CX_CONFIG=$node/etc/config.yaml
    cp "$CX_ROOT/share/policies/backup.yaml" "$node/etc/policies/"
    openssl rand 3000000 >"$node/data/agents/echo/large"
    seq 40000 >"$node/data/agents/echo/middling"
    seq 7 >"$node/data/agents/echo/notes/seven"
    echo 'a name' >"$node/data/agents/echo/notes/ü \"quoted\" \\ name"
    : >"$node/data/agents/echo/notes/empty"
    ln -s ../large "$node/data/agents/echo/notes/link"
    echo '{"event":"started"}' >"$node/data/audit.log"
    echo certificate >"$node/etc/certs/node.crt"
    (umask 077 && echo key >"$node/etc/certs/node.key")
    sqlite3 "$node/data/registry.db" 'PRAGMA journal_mode=WAL; CREATE TABLE agent (id TEXT);
        INSERT INTO agent VALUES ("echo")' >"$BATS_TEST_TMPDIR/.sqlite"
    sqlite3 "$node/data/queues.db" 'PRAGMA journal_mode=WAL; CREATE TABLE message (id INTEGER, body TEXT);
        INSERT INTO message SELECT value, hex(randomblob(400)) FROM generate_series(1, 3000)' \
        >"$BATS_TEST_TMPDIR/.sqlite"
    [[ -e $keys ]] || cx-backup keygen --quiet --output "$keys" >"$BATS_TEST_TMPDIR/.keygen"
    identity=$keys/identity.txt
    trusted=$keys/sign.pub
    # What changed a moment ago is read again by the next backup, since it may change once more within
    # the same tick of the file system's clock.
    wait_until 5 is_settled "$node"
}

# is_settled FOLDER: nothing below it changed within the last quarter of a second.
is_settled() {
    [[ -z $(find "$1" -newerct "@$(jq -n 'now - 0.25')" -print -quit) ]]
}

# create [OPTION…]: a backup to $repo.
create() {
    cx-backup create --quiet --repo "$repo" --recipients-file "$keys/recipients.txt" \
        --sign-key "$keys/sign.key" "$@"
}

# restore [OPTION…]: from $repo.
restore() {
    cx-restore run --quiet --repo "$repo" --identity "$identity" --trusted-key "$trusted" "$@"
}

# content FOLDER: every file, folder and link of a data folder, with mode, time and digest; databases as SQL,
# since a snapshot's header may differ. Without what backups leave out.
content() {
    (
        cd "$1" && shopt -s globstar dotglob nullglob
        for file in **; do
            case $file in
                .cx-backup* | .cx-restore.json | backup.json | node.lock | *-wal | *-shm) ;;
                *.db) printf '%s %s\n' "$file" "$(sqlite3 "$file" .dump | sha256sum)" ;;
                *)
                    stat -c '%n %F %a %Y' "$file"
                    if [[ -L $file ]]; then
                        readlink "$file"
                    elif [[ -f $file ]]; then
                        sha256sum <"$file"
                    fi
                    ;;
            esac
        done
    )
}

# here FOLDER: where the only node's repository is.
here() {
    echo "$1/prod/node-1"
}

# backup_ids REPO: the oldest first.
backup_ids() {
    find "$(here "$1")/v2/backups" -mindepth 1 -maxdepth 1 -printf '%f\n' | sort
}

# packs_of ID: the files of the packs that a backup in $repo needs, the largest first; once for each component.
packs_of() {
    cx-backup show "$1" --repo "$repo" | jq -r --arg packs "$(here "$repo")/v2/packs" \
        '[.components[].segments[]] | sort_by(-.stored_bytes)[] | "\($packs)/\(.id[:2])/\(.id).zst.age"'
}

# access_list FILE [ENTRY…]: sets the ACL of a file as `TAG:RIGHTS:ID` of posix_acl_xattr.h (setfacl is not everywhere),
# and prints it with the file's mode.
access_list() {
    /usr/bin/python3 - "$@" <<'END'
import os, struct, sys
path, name = sys.argv[1], "system.posix_acl_access"
entries = [struct.pack("<HHI", *(int(part) & 0xFFFFFFFF for part in entry.split(":"))) for entry in sys.argv[2:]]
if entries:
    os.setxattr(path, name, struct.pack("<I", 2) + b"".join(entries))
value = os.getxattr(path, name) if name in os.listxattr(path) else b""
print(oct(os.stat(path).st_mode), *sorted(value[at:at + 8].hex() for at in range(4, len(value), 8)))
END
}

# with_mounts CMD…: with mounts of its own, which end with it.
with_mounts() {
    local options=(--mount)
    ((EUID == 0)) || options+=(--map-root-user)
    unshare "${options[@]}" "$@"
}

# need_mounts: skips the test where with_mounts can't mount. For an ordinary user, root's files belong to nobody there: a test
# that reads a description, or restores owners, begins with `need_right mount` instead.
need_mounts() {
    with_mounts mount -t tmpfs trial /tmp 2>/dev/null || skip "this host allows no mounts"
}

# never_answering_node FOLDER: the tools, of which cx-restore finds a cx-node beside itself that never answers: a drill
# stays in its middle until somebody ends it.
never_answering_node() {
    local tool
    mkdir -p "$1"
    for tool in "$CX_BUILD"/cx-*; do
        [[ ! -x $tool || -d $tool ]] || ln -s "$tool" "$1/"
    done
    rm "$1/cx-restore" "$1/cx-node"
    cp "$CX_BUILD/cx-restore" "$1/"
    # The real one, at another address than the drill asks.
    printf '%s\n' '#!/bin/bash' "[[ \$1 != run ]] || sed -i 's/127[.]0[.]0[.]1:/$(free_loopback):/' drill.yaml" \
        "exec '$CX_BUILD/cx-node' \"\$@\"" >"$1/cx-node"
    chmod +x "$1/cx-node"
}

# drill_node_runs FOLDER, no_drill_node FOLDER: of a drill whose scratch folder is made there, by the configuration in
# its command line.
drill_node_runs() {
    grep -qzs "$1/cx-drill-.*/drill.yaml" /proc/[0-9]*/cmdline
}

no_drill_node() {
    ! drill_node_runs "$1"
}

# damage_object_of FILE: damages the objects that have the file's first line.
damage_object_of() {
    local object count=0
    while IFS= read -r object; do
        age -d -i "$identity" "$object" 2>/dev/null | zstd -dcq >plain || continue
        grep -aqF "$(head -n 1 "$1")" plain || continue
        printf damage | dd of="$object" bs=1 seek=220 conv=notrunc status=none
        count=$((count + 1))
    done < <(find "$repo" -name '*.zst.age')
    ((count > 0))
}

# large_text FILE: a file with objects of its own, and a first line that no other has.
large_text() {
    openssl rand -base64 1100000 >"$1"
}
