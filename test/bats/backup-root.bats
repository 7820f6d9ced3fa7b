#!/usr/bin/env bats
# Root's backups of a node that has a user of its own. Here that is nobody.
# shellcheck disable=SC2154 # backup.bash sets node, repo and identity
# bats file_tags=default

load common
load backup

setup() {
    ((EUID == 0)) || skip "only root acts for other users"
    local path
    for path in "$BATS_RUN_TMPDIR" "${BATS_TEST_TMPDIR%/*}" "$BATS_TEST_TMPDIR"; do chmod o+x "$path"; done
    cd "$BATS_TEST_TMPDIR" || return
    export XDG_CACHE_HOME=$PWD/cache
    install -D "$(type -P cx-backup)" bin/cx-backup # the build may lie in root's home
    PATH=$PWD/bin:$PATH
    make_node
    keys=$node/etc/backup
    cx-backup keygen --quiet >/dev/null
    chmod 755 "$keys"
    echo "backup: {destinations: [{type: local, path: $repo}]}" >"$node/etc/policies/backup.yaml"
    chown -R nobody: "$node/data" "$node/etc/certs"
}

as_node() {
    setpriv --reuid nobody --regid nogroup --clear-groups env -u XDG_CACHE_HOME HOME="$node/data" "$@"
}

back_up() {
    cx-backup create --quiet --type full "$@" | jq -r .id
}

is_accepted() {
    cx-backup verify "$1" --quiet | jq -e '.backups[0].ok'
}

saved_names() {
    cx-backup ls --latest --json | jq -r .path
}

# as_before: keys and storage belong to the node's user, as up to 0.3.0. That user keeps copies in $stolen. Sets old, its backup.
as_before() {
    stolen=$node/data/stolen
    chown nobody "$keys"/{identity.txt,sign.key,naming.key}
    install -d -o nobody "$repo"
    old=$(as_node cx-backup create --quiet --type full | jq -r .id)
    as_node cp -r "$keys" "$stolen"
}

# forge [COMMAND…]: prints the id of a new backup by the stolen keys, in $repo.
forge() {
    install -d -o nobody forged
    as_node "$@" cx-backup create --quiet --type full --repo "$PWD/forged" --sign-key "$stolen/sign.key" \
        --recipients-file "$stolen/recipients.txt" | jq -r .id
    cp -a --no-clobber forged/. "$repo" 2>/dev/null || true
}

@test "root makes and opens the backups; the node's user has no key, and learns nothing from a cache" {
    echo "of root" >"$node/etc/policies/secret.txt"
    chmod 600 "$node/etc/policies/secret.txt"
    back_up
    assert_equal "$(cx-backup dump config/policies/secret.txt)" "of root"
    cx-backup dump queues.db >saved.db
    assert_equal "$(sqlite3 saved.db 'SELECT count(*) FROM message')" 3000
    run --separate-stderr as_node cx-backup dump config/policies/secret.txt
    assert_error permission
    run --separate-stderr as_node cx-backup create --quiet
    assert_error permission
    run ! as_node grep -rlsa -e secret.txt -e AGE-SECRET -e 'secret key' "$node" "$repo" cache
    assert_output ""
    [[ -z $(find "$node/data" ! -user nobody) ]]
}

@test "a backup goes on when another release replaces its program" {
    local running
    cp bin/cx-backup other-release
    exec {running}<bin/cx-backup
    install "$(type -P false)" bin/cx-backup
    (exec -a cx-backup "/proc/self/fd/$running" create --quiet)
    ./other-release dump queues.db >saved.db
    assert_equal "$(sqlite3 saved.db 'SELECT count(*) FROM message')" 3000
}

@test "what lies in the node's directories is read with the node's rights" {
    mkdir -m 700 closed
    echo "of root" >closed/file
    cp closed/file "$node/data/agents/echo/planted"
    sqlite3 "$node/data/agents/echo/planted.db" "CREATE TABLE t (x); INSERT INTO t VALUES ('of root')"
    chmod 600 "$node"/data/agents/echo/planted*
    ln -s "$PWD/closed" "$node/data/agents/echo/elsewhere"
    ln "$node/data/agents/echo/planted" "$node/etc/certs/planted"
    run -1 --separate-stderr cx-backup create --quiet
    [[ $output == *echo/planted\"* && $output == *planted.db* && $output == *certs/planted* ]]
    cx-restore run --latest --quiet --target "$PWD/out" || true
    [[ -s out/agents/echo/large ]]
    run -1 grep -r "of root" out
}

@test "a file that an agent names is saved only if the agents' user can open it" {
    need setfacl
    mkdir -m 700 closed
    mkdir open
    touch closed/below open/{public,denied,allowed,of-group}
    chmod 600 open/allowed
    chmod 750 open/of-group
    setfacl -m u:nobody:--- open/denied
    setfacl -m u:nobody:r-- open/allowed
    {
        echo 'ALTER TABLE agent ADD spec;'
        printf "INSERT INTO agent VALUES ('a', json_object('id', 'a', 'command', json_array('sh', '%s')));\n" "$PWD"/{closed,open}/*
    } | as_node sqlite3 "$node/data/registry.db"
    back_up
    assert_equal "$(saved_names | grep -E '/(open|closed)/' | xargs -n 1 basename | sort | xargs)" "allowed public"
}

@test "root takes the keys from the node's user: old backups stay, and the old keys open and sign no new one" {
    local old stolen new
    as_before
    run -0 --separate-stderr cx-backup keygen --new-identity
    validate_schema cx-backup-keygen
    [[ $stderr == *"could read the older backups"* ]]
    assert_equal "$(stat -c %U "$keys"/* | sort -u)" root
    run -0 cx-backup keygen --quiet
    assert_json .changed false

    new=$(back_up)
    is_accepted "$old"
    assert_equal "$(cx-backup dump "$old" agents/echo/notes/seven)" "$(seq 7)"
    run --separate-stderr as_node cx-backup dump "$old" agents/echo/notes/seven
    assert_error permission
    run --separate-stderr cx-backup dump "$new" --identity "$stolen/identity.txt" agents/echo/notes/seven
    assert_error permission

    need faketime
    as_node tee "$node/data/agents/echo/notes/seven" <<<forged
    for new in "$(forge)" "$(forge faketime '1 hour ago')"; do
        [[ -d $(here "$repo")/v2/backups/$new ]]
        run ! is_accepted "$new"
        run ! cx-restore run "$new" --quiet --target "$PWD/out"
    done
}

@test "old backups also stay on a host that has no sign.pub" {
    local old stolen
    as_before
    rm "$keys/sign.pub"
    cx-backup keygen --quiet
    run ! cmp -s "$keys/sign.key" "$stolen/sign.key"
    is_accepted "$old"
}

@test "a storage that is away when root takes the keys is listed by the next run, without what was signed since" {
    local old stolen forged
    need faketime
    as_before
    mv "$repo" away
    cx-backup keygen --quiet
    mv away "$repo"
    forged=$(forge faketime '1 hour ago')
    run ! is_accepted "$old"
    cx-backup run --quiet || true # it reports the forged one
    is_accepted "$old"
    run ! is_accepted "$forged"
}

@test "a timer of 0.3.0 gives the node's user no right to read root's files" {
    local old stolen
    as_before
    install -m 600 /dev/stdin secret <<<"of root"
    as_node sqlite3 "$node/data/registry.db" "ALTER TABLE agent ADD spec; UPDATE agent SET spec = '{\"command\": [\"sh\", \"$PWD/secret\"]}'"
    local timer=(setpriv --reuid nobody --regid nogroup --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search)
    "${timer[@]}" cat secret || skip "this root can't pass on a capability"
    run "${timer[@]}" cx-backup create --quiet --type full
    assert_json '.id | type' string
    run -1 grep secret < <(saved_names)
}

# bats test_tags=long
@test "killed at any durable step while it takes the keys, a rerun finishes" {
    local old stolen
    as_before
    cp -a "$keys" keys-before
    crash_at_every_step put_keys_back take_keys has_taken_keys
}

put_keys_back() {
    rm -r "$keys"
    cp -a keys-before "$keys"
}

take_keys() {
    "${crash[@]}" cx-backup keygen --quiet --new-identity
}

has_taken_keys() {
    [[ $1 != crashed ]] || return 0
    assert_equal "$(stat -c %U "$keys"/* | sort -u)" root
    run ! cmp -s "$keys/sign.key" "$stolen/sign.key"
    run ! grep -qFf "$stolen/recipients.txt" "$keys/recipients.txt"
    is_accepted "$old"
    cx-backup dump "$old" agents/echo/notes/seven
}

# Without these capabilities, root is a stranger in another user's directory, as on NFS with root_squash.
@test "a destination that refuses root is used as its owner" {
    local squashed=(setpriv --inh-caps -all --bounding-set '-dac_override,-dac_read_search,-fowner,-chown') id
    install -d -m 700 -o daemon "$repo"
    chmod -R o+rX "$node/data" "$node/etc/certs"
    run ! "${squashed[@]}" ls "$repo"
    for id in 1 2; do
        id=$("${squashed[@]}" cx-backup create --quiet --type full --component configuration | jq -r .id)
    done
    [[ -z $(find "$repo" ! -user daemon) ]]
    "${squashed[@]}" cx-backup prune --keep-last 1 --grace 0s --quiet
    assert_equal "$(backup_ids "$repo")" "$id"
    assert_equal "$("${squashed[@]}" cx-backup dump config/config.yaml)" "$(<"$CX_CONFIG")"
}

@test "backup now without root ends at the first refusal, and names root" {
    mkdir -p "$node/etc/services"
    echo "backup: {paths: [$PWD/bin]}" >"$node/etc/services/shop.yaml"
    run --separate-stderr as_node cx-backup create --all-names
    assert_error permission
    assert_regex "$stderr" 'root|sudo'
    refute_regex "$stderr" shop
}
