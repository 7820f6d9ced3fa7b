#!/usr/bin/env bats
# The drill of a host: the node and its services, `verify`, the note, when the timer drills, and what root keeps to itself.
# shellcheck disable=SC2016,SC2030,SC2031 # scripts for inner shells; each test is a subshell of its own
# bats file_tags=default

load common
load backup

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export dir=$BATS_FILE_TMPDIR/cluster
    local-cluster up --no-watch --nodes 1 --dir "$dir" --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
    eval "$(local-cluster env node-1 --dir "$dir")"
    export etc=$dir/node-1/etc data=$dir/node-1/data
    mkdir -p "$etc"/{policies,services} "$dir/shop"
    printf '%s\n' 'backup:' '  schedule: {full_backup: {frequency: daily, time: 02:00}}' \
        "  destinations: [{type: local, path: $dir/backups}]" >"$etc/policies/backup.yaml"
    cx-backup keygen --quiet --output "$etc/backup" >"$BATS_FILE_TMPDIR/out"
    (umask 077 && echo saved >"$dir/shop/orders")
}

teardown_file() {
    local-cluster down --dir "$dir" --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    eval "$(local-cluster env node-1 --dir "$dir")"
    assert_equal "$(cx-config policy backup --json | jq -r '.backup.destinations[].dest')" "$dir/backups"
    user=$(id -un)
    ((EUID != 0)) || user=daemon
    note=$data-services/drill.json
    rm -f "$note" "$data/drill.json"
}

teardown() {
    rm -f "$data-services/rehearsal.json" "$etc/services/late.yaml"
    chown "$EUID" "$data" "$etc/backup/sign.key"
    [[ -z ${kept-} ]] || rm -rf "$kept"
}

# describe SCRIPT: the service shop, whose `verify` is this script.
describe() {
    jq -n --arg user "$user" --arg path "$dir/shop" --arg script "$1" '{unit: "shop.service", user: $user, backup: {paths: [$path],
        streams: {dump: {save: ["echo", "rows"]}}, verify: ["sh", "-ec", $script]}}' >"$etc/services/shop.yaml"
}

back_up() {
    cx-backup create --no-services --quiet >"$BATS_TEST_TMPDIR/out"
    cx-backup create --quiet --service shop >"$BATS_TEST_TMPDIR/out"
}

assert_note() {
    output=$(<"$note")
    assert_json "$@"
}

# bats test_tags=ci
@test "the timer drills node and service after the first backup, verifies as the service's user, and notes the result" {
    describe "[ \$(id -un) = $user ]; [ \$(pwd) = \$CX_RESTORED ]; grep -x rows dump; grep -x saved .$dir/shop/orders"
    rm -f "$data/backup.json"
    run -0 --separate-stderr dr-drill --if-due
    [[ ! -e $note ]]
    back_up
    echo live >"$dir/shop/orders"
    run -0 --separate-stderr dr-drill --if-due
    validate_schema maintenance-task
    assert_equal "$(<"$dir/shop/orders")" live
    assert_note '[.format, .ok, .reason, (.backups[] | [.name, .ok, .verified])]' '[1,true,null,[null,true,true],["shop",true,true]]'
    run -0 --separate-stderr dr-drill --if-due
    assert_json .facts '{}'

    # The command is this host's, not the one in the backup. Viewers read the note, so it lacks the command's output.
    describe 'echo password >&2; exit 3'
    run -1 --separate-stderr dr-drill --if-due
    assert_output --partial password
    assert_note '[.ok, .reason, .backups[1].verified]' '[false,"shop: verify: exit status 3",false]'
}

# bats test_tags=long
@test "the timer drills again after a failure and after a week; a goal that is not met does not fail it" {
    describe true
    back_up
    mv "$dir/backups" "$dir/away"
    run -1 --separate-stderr dr-drill --if-due
    mv -T "$dir/away" "$dir/backups"
    assert_note '[.backups[].ok]' '[false,false]'
    change_note '.seconds = 600'
    run -1 --separate-stderr dr-drill --if-due
    assert_json .facts '{}'
    change_note '.seconds = 1'
    run -0 --separate-stderr dr-drill --if-due --rpo 1ms
    assert_note .ok true
    change_note '.at = (now - 8 * 86400 | todate)'
    run -0 --separate-stderr dr-drill --if-due
    assert_json '.facts.services | length' 1
    echo '{' >"$note"
    dr-drill --if-due
    assert_note .ok true

    # Without the identity the timer has nothing to do.
    rm "$note"
    mv "$etc/backup/identity.txt" "$BATS_TEST_TMPDIR"
    run --separate-stderr dr-drill --if-due
    mv "$BATS_TEST_TMPDIR/identity.txt" "$etc/backup"
    assert_success
    [[ ! -e $note ]]
}

# bats test_tags=ci
@test "the timer's drill does not ask for a file that was named after the backup, and a typed drill does" {
    echo 'exit 0' >"$dir/probe"
    describe true
    back_up
    jq -n --arg probe "$dir/probe" '{unit: "late.service", checks: {probe: {exec: ["sh", $probe]}}}' >"$etc/services/late.yaml"
    run -0 --separate-stderr dr-drill --if-due
    assert_note .ok true
    run -1 --separate-stderr dr-drill --no-start
    assert_note '.reason | test("the backup lacks .*2 such files")' true
}

change_note() {
    local text
    text=$(jq "$1" "$note")
    echo "$text" >"$note"
}

# drill_id: the number of the user that root gives restored databases to.
drill_id() {
    id -u caxton-drill 2>/dev/null || echo 65533
}

# readable_by UID GID: the files of the kept scratch directory that this user can read.
readable_by() {
    local path
    while IFS= read -r path; do
        if setpriv --reuid "$1" --regid "$2" --clear-groups head -c 0 "$path" 2>/dev/null; then echo "${path#"$kept"/}"; fi
    done < <(find "$kept" -type f)
}

@test "root's scratch node has a user and a key of its own, and the node's user gets nothing of the backup" {
    ((EUID == 0)) || skip "needs root"
    cx-backup create --no-services --quiet >"$BATS_TEST_TMPDIR/out"
    chown daemon "$data"
    run --separate-stderr cx-restore drill --keep --scratch /var/tmp
    kept=$(jq -r .scratch <<<"$output")
    bash -c 'source "$(caxton --library)/procedure.bash"; remove_dead_scratch' # as each procedure does
    assert_json '[.ok, .steps[-1].name]' '[true,"messages"]'
    assert_equal "$(stat -c %u "$kept/node/node.lock")" "$(drill_id)"
    [[ -n $(find "$kept/data" -name ca.key) ]]
    assert_equal "$(readable_by daemon daemon)$(readable_by nobody nogroup)" ""
    run -0 readable_by "$(drill_id)" "$(stat -c %g "$kept")"
    assert_line certs/node.key
    refute_line --regexp '^data/|ca\.key|gossip\.keys'
    run -1 cmp -s "$kept/certs/node.key" "$kept/data/certs/node.key"
    run ! openssl verify -CAfile "$kept/data/certs/ca.crt" "$kept/certs/node.crt"
}

@test "root drills with programs and a scratch directory that no other user can reach" {
    ((EUID == 0)) || skip "needs root"
    cx-backup create --no-services --quiet >"$BATS_TEST_TMPDIR/out"
    umask 077
    mkdir "$BATS_TEST_TMPDIR/closed"
    install -m 0700 "$CX_BUILD"/cx-{restore,node} "$BATS_TEST_TMPDIR/closed"
    run -0 --separate-stderr "$BATS_TEST_TMPDIR/closed/cx-restore" drill --keep --scratch "$BATS_TEST_TMPDIR/closed"
    assert_equal "$(stat -c %u "$(jq -r .scratch <<<"$output")/node/node.lock")" "$(drill_id)"
}

@test "the node's user can't put off root's drill, and can read its outcome" {
    ((EUID == 0)) || skip "needs root"
    describe true
    back_up
    dr-drill --if-due
    chown daemon "$data"
    assert_equal "$(stat -c '%U %a' "$note")" "root 644"
    [[ $(stat -c '%U %a' "${note%/*}") == "root 75"[15] ]]
    # A note that says "passed just now" where 0.3.0 kept it, and no sign of a backup.
    cp "$note" "$data/drill.json"
    change_note '.at = (now - 8 * 86400 | todate)'
    rm "$data/backup.json"
    run -0 --separate-stderr dr-drill --if-due --dry-run
    assert_json '.facts.drills | length' 1
}

node_reports_drill_of() { # TIME
    cx-node status --json | jq -e --arg at "$1" '.recovery.drill.at == $at'
}

@test "the node reports the note that 0.3.0 has left in data_dir, until there is a new one" {
    echo '{"format": 1, "at": "2026-01-01T00:00:00Z", "ok": true, "backups": []}' >"$data/drill.json"
    wait_until 20 node_reports_drill_of 2026-01-01T00:00:00Z
    describe true
    back_up
    dr-drill
    wait_until 20 node_reports_drill_of "$(jq -r .at "$note")"
}

@test "the status and the drill tell of the last rehearsal, and a record that can't be read is no good news" {
    local record=$data-services/rehearsal.json text
    mkdir -p "${record%/*}"
    jq -n '{format: 1, untried: {at: (now | todate), reason: "no room"}, last: {verdict: "differs", at: (now - 3 * 86400 | todate), seconds: 240,
        sites: {answered: 0, asked: 1}, lent_bytes: 0, missing: [range(7) | {what: "unit `\(.)`", reason: "password=x"}]}}' >"$record"
    run --separate-stderr cx-health all --all --json
    validate_schema cx-health
    assert_json '.backups | [.verdict, .rehearsal.verdict, .rehearsal.missing_count]' '["not_recoverable","differs",7]'
    assert_json '.checks[] | select(.name == "recoverable") | [.status, (.message | test("unit .4. and 2 more")), (.notes[0] | test("no room"))]' '["warning",true,true]'
    refute_output --partial password=x
    assert_json '[.. | .command? | strings | select(length == 1)]' '[]' # no name in backticks is offered as a command
    run -0 --separate-stderr dr-drill --dry-run
    assert_json '.facts.rehearsal | [.verdict, .missing[0]]' '["differs","unit `0`"]'

    for text in '{"format": 1, "last": {"verd' '{"format": 2}' '{"format": 1, "last": {"verdict": "fine"}}'; do
        echo "$text" >"$record"
        run --separate-stderr cx-health all --all --json
        assert_json '[.backups.rehearsal, any(.checks[] | select(.name == "recoverable").parts[]; . == "rehearsal")]' '[null,true]'
    done
    run -0 --separate-stderr dr-drill --dry-run
}

@test "while verify runs, other processes of the service's user can't read the restored files" {
    ((EUID == 0)) || skip "needs root"
    kept=$(mktemp -d -p /var/tmp)
    chmod 1777 "$kept"
    describe "id -Gn | grep -w daemon; cat .$dir/shop/orders; echo \$\$ \$PWD >$kept/at; until [ -e $kept/seen ]; do sleep 0.1; done"
    back_up
    local pid place drill
    cx-restore drill --name shop --timeout 60s --scratch "$kept" >"$BATS_TEST_TMPDIR/out" &
    drill=$!
    wait_until 20 test -s "$kept/at"
    read -r pid place <"$kept/at"
    run setpriv --reuid daemon --regid daemon --init-groups cat {"$place","/proc/$pid/cwd"}"$dir/shop/orders"
    touch "$kept/seen"
    wait "$drill"
    assert_equal "$(grep -c 'Permission denied' <<<"$output")" 2
}

# bats test_tags=long
@test "verify gets only what the description names, and is not run as root if another user can sign backups" {
    ((EUID == 0)) || skip "needs root"
    describe true
    back_up
    chown daemon "$etc/backup/sign.key"
    user=root describe "[ \$(id -u) = $(drill_id) ]; [ ! -e cx-service ]; cat dump .$dir/shop/orders"
    run -0 --separate-stderr cx-restore drill --name shop
    validate_schema cx-restore-drill
    assert_json '[.steps[].name]' '["restore","verify"]'
}

# bats test_tags=long
@test "a verify that hangs is ended; too little scratch space is named before anything is written" {
    need_mounts
    describe 'sleep 100'
    back_up
    run -1 --separate-stderr cx-restore drill --name shop --timeout 2s
    assert_json '.steps[-1] | [.name, .detail]' '["verify","timed out after 2 s"]'
    run -1 --separate-stderr with_mounts sh -c 'mount -t tmpfs -o size=32k small "$1" && cx-restore drill --scratch "$1"' - "$BATS_TEST_TMPDIR"
    assert_output --partial "too little scratch space"
}

@test "of many files a drill restores a share, another one each week, and less where room is short; it loads the dump in any case" {
    local number first
    need_right mount
    need_sandbox
    mkdir "$dir/photos"
    for number in {1..40}; do head -c 100000 /dev/urandom >"$dir/photos/$number.jpg"; done
    jq -n --arg user "$user" --arg path "$dir/photos" '{user: $user, backup: {paths: [$path],
        streams: {dump: {save: ["echo", "rows"], drill: ["grep", "-x", "rows"]}}}}' >"$etc/services/shop.yaml"
    back_up

    run -0 --separate-stderr dr-drill --max-files 1M --no-start
    assert_json '.facts.services[0] | [.ok, .loaded, .share.whole, (.share.bytes | . > 8e5 and . <= 1048576), .share.of_files]' '[true,["dump"],false,true,40]'
    assert_json '.summary | test("a share, [0-9]+ of [0-9]+")' true

    share_in() {
        faketime -f "$1" cx-restore drill --quiet --name shop --max-files 500K --keep --scratch "$BATS_TEST_TMPDIR" >/dev/null
        find "$BATS_TEST_TMPDIR" -name '*.jpg' -printf '%f\n' -delete | sort
    }
    first=$(share_in +0)
    assert_equal "$(share_in +7d | sort - <(echo "$first") | uniq -u | wc -l)" 10

    run -0 --separate-stderr with_mounts sh -c 'mount -t tmpfs -o size=2M small "$1" && cx-restore drill --name shop --scratch "$1"' - "$BATS_TEST_TMPDIR"
    validate_schema cx-restore-drill
    assert_json '[.loaded, (.share.files | . > 5 and . < 20)]' '[["dump"],true]'
}

# bats test_tags=long
@test "a service without a backup is a warning while it is new or its primary is elsewhere, and else a failure" {
    local saved=$data-services/cache.backup.json
    describe true
    echo '{unit: cache.service, backup: {streams: {dump: {save: [echo]}}}}' >"$etc/services/cache.yaml"
    back_up
    run -0 --separate-stderr dr-drill
    assert_json '[.findings[] | [.severity, .subject]]' '[["warning","cache"],["warning","shop"]]' # shop's dump has no drill
    assert_note '[.backups[].name]' '[null,"shop"]'
    mkdir -p "$data-services"
    echo '{"last_success_at":"2026-01-01T00:00:00Z"}' >"$saved"
    dr-drill --if-due
    assert_note '.backups[-1] | [.name, .id, .ok]' '["cache",null,true]'
    echo '{"last_success_at":"2026-01-01T00:00:00Z","streams_saved_at":"2026-01-01T00:00:00Z"}' >"$saved"
    run -1 --separate-stderr dr-drill --if-due
    rm "$saved" "$etc/services/cache.yaml"
    assert_note '[.backups[] | select(.ok | not).name]' '["cache"]'
}

# bats test_tags=long
@test "the backup of another node starts as the drill's user, also on a terminal" {
    ((EUID == 0)) || skip "needs root"
    cx-backup create --no-services --quiet >"$BATS_TEST_TMPDIR/out"
    printf 'node_id: other\ndata_dir: %s\ncluster: %s\n' "$data" "$(cx-config get cluster --raw)" >"$BATS_TEST_TMPDIR/config.yaml"
    script -qec "cx-restore drill --config $BATS_TEST_TMPDIR/config.yaml --repo $dir/backups --node-id node-1 --keep --json \
        --identity $etc/backup/identity.txt --trusted-key $etc/backup/sign.pub >$BATS_TEST_TMPDIR/out" /dev/null </dev/null
    kept=$(jq -r .scratch "$BATS_TEST_TMPDIR/out")
    assert_equal "$(stat -c %u "$kept/node/node.lock")" "$(drill_id)"
}
