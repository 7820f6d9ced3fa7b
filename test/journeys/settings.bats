#!/usr/bin/env bats
# doc/reference/settings.md, typed by the sudo user on the first host. No host runs sshd.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
export USER_UMASK=077

page=doc/reference/settings.md
kept=/var/lib/caxton-settings

setup_file() {
    local name
    begin_journey 4
    start_hook
    on node-2 systemctl enable --quiet --now postgresql
    for name in node-{1,2,3,4}; do
        install -D -m 644 /dev/stdin "$MACHINES/$name/srv/files/note" <<<"of $name"
    done
}

# came PATH TEXT: how many requests for that path had that text in their body.
came() {
    jq -s --arg path "$1" --arg text "$2" 'map(select(.path == $path and (.body | tostring | contains($text)))) | length' "$HOOKED/received"
}

has_come() {
    (($(came "$@") > 0))
}

# edit NAME TEXT
edit() {
    as_user node-1 "sudo caxton edit $1 --from -" <<<"$2"
}

version_of() {
    jq -r .version "$MACHINES/$1$kept/current/version.json"
}

# assert_backed_up NAME: the jobs of its timers save the node and the directory, and the directory comes back.
assert_backed_up() {
    on "$1" systemctl is-active --quiet cx-backup.timer
    on "$1" systemctl is-active --quiet cx-backup-services.timer
    grep -qx 'OnCalendar=\*-\*-\* 02:00' "$MACHINES/$1/etc/systemd/system/cx-backup.timer"
    on "$1" systemctl start cx-backup cx-backup-services || fail "$(on "$1" journalctl --lines 20 --unit 'cx-backup*')"
    assert_equal "$(on "$1" cx-backup list --json | jq -r '.backups[0].state')" complete
    rm "$MACHINES/$1/srv/files/note"
    as_user "$1" 'sudo cx-restore run --service files' >&2
    assert_equal "$(<"$MACHINES/$1/srv/files/note")" "of $1"
}

sql() {
    on node-2 runuser -u postgres -- psql -XAtq -c "$1"
}

@test "settings: ten commands give three new hosts paging, nightly backups and a rolling restart" {
    local line started name
    wait_until 60 sql 'CREATE TABLE orders AS SELECT 7 AS id'
    started=$(sql 'SELECT pg_postmaster_start_time()')

    line=$(follow node-1 doc/install.md "The cluster" 1 's/$/ --hosts 3/')
    jq -r 'select(.step == "invite").detail.command' <<<"$line" >"$BATS_FILE_TMPDIR/invitation"
    for name in node-{2,3}; do
        as_user "$name" "$(<"$BATS_FILE_TMPDIR/invitation")" >&2
    done
    follow node-1 "$page" "Start from a directory" 1 "s,https://ntfy.sh,$HOOK," >&2

    # A line is one command: none has a second one behind `;` or `&&`.
    run -0 cat <(block doc/install.md "The cluster") "$BATS_FILE_TMPDIR"/invitation{,} <(block "$page" "Start from a directory")
    refute_output --regexp ';|&&'
    ((${#lines[@]} <= 10))
    has_come /your-secret-topic test
    [[ $(sql 'SELECT pg_postmaster_start_time()') != "$started" ]]
    for name in node-{1,2,3}; do
        assert_backed_up "$name"
    done
    on node-1 systemctl start cx-backup-drill || fail "$(on node-1 journalctl --lines 20 --unit cx-backup-drill)"
    sql 'DROP TABLE orders'
    as_user node-2 'sudo cx-restore run --service postgresql' >&2
    assert_equal "$(sql 'SELECT id FROM orders')" 7
}

@test "settings: an owner silences alerts without sudo, and works from a machine that has only the package" {
    local id
    id=$(as_user node-1 'cx-health silence node_down --subject node-9 --force' | jq -r .id)
    on node-1 cx-health alerts | jq -e --arg id "$id" 'any(.silences[]; .id == $id and .owner == "ops")'
    as_user node-1 "cx-health alerts; cx-health unsilence $id" >&2

    copy_certificate node-1 node-4
    run -0 as_user node-4 'caxton on-node node-2 -- id -un; rm -r .config/caxton'
    assert_output root
}

@test "settings: one command changes the receiver, and the next real alert arrives there" {
    local before
    before=$(came /your-secret-topic "service_down postgresql") # on a busy machine, the restore takes long enough to page
    follow node-1 "$page" "Replace a whole file" 1 "s,https://ntfy.sh,$HOOK," >&2

    on node-2 systemctl stop postgresql
    wait_until 180 has_come /another-topic "FIRING] service_down postgresql"

    assert_equal "$(came /your-secret-topic "service_down postgresql")" "$before"
    on node-2 systemctl start postgresql
}

@test "settings: a host that was off during three changes has the newest version before it sends an alert" {
    local number
    power_off node-3
    edit secrets/pager "$HOOK/newest" >&2
    edit services/web '{hosts: {tag: role=web}, checks: {note: {exec: [test, -e, /srv/files/note]}}}' >&2
    run -0 --separate-stderr edit alerts 'alerts: {actions: {page_oncall: {type: webhook, url_file: secrets/pager}}}'
    assert_json '[.hosts[] | "\(.node_id) \(.state)"] | sort | join(", ")' "node-1 applied, node-2 applied, node-3 pending"
    # They fail from the boot on. Of so many, some are for the watcher of node-3 to send.
    for number in {1..9}; do
        echo '{ready_within: 1s, checks: {port: {tcp: "127.0.0.1:1"}}}' >"$MACHINES/node-3/etc/caxton/services/shop$number.yaml"
    done

    power_on node-3

    for number in {1..9}; do
        wait_until 120 has_come /newest "shop$number"
    done
    assert_equal "$(came /another-topic shop)" 0
    jq -se 'any(.[]; .path == "/newest" and .body.watcher == "node-3")' "$HOOKED/received"
    assert_equal "$(version_of node-3)" "$(version_of node-1)"
    rm "$MACHINES"/node-3/etc/caxton/services/shop?.yaml
}

has_no_fault_of_settings() {
    { on node-1 caxton status --json || (($? == 1)); } | jq -e '[.checks[] | select(.name == "settings")] | debug | length > 0 and all(.status == "ok")'
}

has_service() { # NAME SERVICE
    on "$1" cx-health services "$2" --json | jq -e '.checks | length > 0 and all(.status == "ok")'
}

@test "settings: a fourth host takes one line, and has receivers, checks, backups and timers when that ends" {
    as_user node-4 "$(<"$BATS_FILE_TMPDIR/invitation") --tag role=web" >&2

    assert_equal "$(version_of node-4)" "$(version_of node-1)"
    as_user node-4 'sudo cx-health test-action page_oncall' >&2
    has_come /newest "this is a test"
    assert_backed_up node-4
    wait_until 30 has_service node-4 web
    run ! on node-3 cx-config services web
    assert_equal "$(on node-1 cx-gossip members --json | jq -r '.members[] | select(.tags.role == "web").node_id')" node-4
    as_user node-1 'sudo cx-config status' >&2
    wait_until 60 has_no_fault_of_settings
}

as_node() {
    on node-2 runuser -u caxton -- "$@"
}

# status_of_request METHOD URL: as node-2, with its key.
status_of_request() {
    as_node curl --silent --insecure --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key --request "$1" \
        --header 'Content-Type: application/json' --data-binary @- --output /dev/null --write-out '%{http_code}' "$2"
}

@test "settings: the user caxton, with the node's key, changes no settings, orders no step, and writes no file of root's" {
    local before number path
    before=$(version_of node-1)
    cp -r "$MACHINES/node-2/usr/share/cx/starter" "$MACHINES/node-2/srv/other"

    run --separate-stderr as_node cx-config apply /srv/other
    assert_failure 77
    run --separate-stderr as_node cx-config rollback
    assert_failure 77
    run --separate-stderr as_node cx-config opt-out
    assert_failure 77
    for number in 1 2; do
        run --separate-stderr as_node cx-config step "node-$number" -- touch /root/ordered
        assert_failure 77
        assert_equal "$(status_of_request PUT "https://10.0.0.$number:8080/api/v1/settings" <"$MACHINES/node-2$kept/versions/$(
            basename "$(readlink "$MACHINES/node-2$kept/current")"
        ).json")" 403
        [[ ! -e $MACHINES/node-$number/root/ordered ]]
        assert_equal "$(version_of "node-$number")" "$before"
    done
    # Another node does not even carry its orders. Its own node does, and root has refused them above.
    assert_equal "$(status_of_request POST https://10.0.0.1:8080/api/v1/steps <<<'{}')" 403

    # find names each file and directory that this user may write, or owns and so may make writable.
    run as_node find "$kept" /etc/caxton/{config.yaml,policies,services} /etc/systemd/system ! -type l ! -type s \( -writable -o -user caxton \)
    assert_equal "$(grep -v 'Permission denied' <<<"$output")" ""
    for path in "$kept/trust/ca.crt" "$kept/current/policies/alerts.yaml" "$kept/current/secrets/pager"; do
        as_node test -r "$path"
    done
    run ! as_user node-2 "cat $kept/current/secrets/pager" # ops is in the group caxton
}

@test "settings: a host that hears of a version while it is setting that one up still gives the new directory to the node" {
    local script=$MACHINES/node-3/usr/share/cx/scripts/follow-settings
    # The next set-up is slow: a sync, such as the node asks for, comes and ends before it.
    mv "$script" "$script.real"
    install /dev/stdin "$script" <<'END'
#!/bin/bash
socat -t 60 - UNIX:/var/lib/caxton-settings/socket <<<'{"op": "sync", "poke": true}' >/root/synced
while pgrep --exact cx-backup >/dev/null; do sleep 0.1; done
mv "$0.real" "$0" && exec "$0"
END

    edit backup 'backup: {destinations: [{type: local, path: /srv/first}]}' >&2

    jq -e .version "$MACHINES/node-3/root/synced"
    assert_equal "$(on node-3 stat -c %U /srv/first)" caxton
}

@test "settings: a host that can't make the directory of its backups says why, and without backup.yaml the timers go" {
    touch "$MACHINES/node-2/srv/second"

    run -1 --separate-stderr edit backup 'backup: {destinations: [{type: local, path: /srv/second}]}'

    assert_json '[.hosts[] | select(.state != "applied") | [.node_id, .state, (.reason | contains("/srv/second"))]]' '[["node-2","failed",true]]'
    assert_equal "$(on node-3 stat -c %U /srv/second)" caxton

    as_user node-1 'sudo cx-config pull pulled; sudo rm pulled/policies/backup.yaml; sudo cx-config apply pulled' >&2

    run -0 find "$MACHINES"/node-{1,2,3,4}/etc/systemd/system/ -name 'cx-backup*'
    assert_output ""
    [[ -e $MACHINES/node-2/etc/caxton/backup/identity.txt ]]
}

node_processes() {
    for name in node-{1,2,3,4}; do on "$name" systemctl show --property MainPID --value cx-node; done
}

@test "settings: an owner restarts all nodes without sudo and ssh, though each node carries the answer of its own restart" {
    local before
    before=$(node_processes)

    as_user node-1 'caxton rolling-restart --yes' >&2

    paste <(echo "$before") <(node_processes) | awk '$1 != $2 && $2 > 0 {restarted++} END {exit restarted != 4}'
}

# write_round NUMBER: fifty files that all have this number.
write_round() {
    as_user node-1 "mkdir -p rounds/files; for file in {1..50}; do echo $1 >rounds/files/part-\$file; done"
}

# round_of NAME: the number in that host's files, if it has all fifty, and all have the same.
round_of() {
    cat "$MACHINES/$1$kept"/current/files/part-* | uniq -c | awk '{print $1 == 50 ? $2 : "mixed"}'
}

all_have_round() {
    assert_equal "$(for name in node-{1,2,3,4}; do round_of "$name"; done | xargs)" "$1 $1 $1 $1"
}

@test "settings: after a power cut during an apply, a host has the old version or the new one, whole" {
    local round=1 name mark=$BATS_TEST_TMPDIR/mark deadline
    write_round 1
    as_user node-1 'sudo cx-config apply rounds --force' >&2
    for name in node-2 node-1; do # a host that takes the version, then the host that applies it
        write_round $((++round))
        touch "$mark"
        start_daemon "apply-$round" bash -c "$(declare -f on as_user); as_user node-1 'sudo cx-config apply rounds --timeout 30s'"
        # No pause between two looks: the host writes the new version within milliseconds.
        deadline=$((SECONDS + 60))
        until [[ $MACHINES/$name$kept/trees -nt $mark ]]; do ((SECONDS < deadline)); done
        power_off "$name"

        [[ $(round_of "$name") == @($((round - 1))|$round) ]]
        wait "$(pid_of "apply-$round")" || true
        power_on "$name"
        wait_until 120 as_user node-1 'sudo cx-config apply rounds'
        wait_until 60 all_have_round "$round"
    done
}

@test "settings: bootstrap opts in after an interruption, but not with --no-settings, and not when it is run again" {
    local line
    new_machines node-5 node-6
    line=$(as_user node-1 'sudo caxton bootstrap' | jq -r 'select(.step == "invite").detail.command')

    as_user node-5 "$line --no-settings" >&2
    as_user node-5 "$line" >&2
    [[ ! -e $MACHINES/node-5$kept/trust/ca.crt ]]

    # The first run ends after the host has its certificate, where root would pin the CA.
    rm -rf "$MACHINES/node-6$kept"
    touch "$MACHINES/node-6$kept"
    run ! as_user node-6 "$line"
    [[ -e $MACHINES/node-6/etc/caxton/certs/node.crt ]]
    rm "$MACHINES/node-6$kept"
    as_user node-6 "$line" >&2
    assert_equal "$(version_of node-6)" "$(version_of node-1)"

    as_user node-6 "sudo cx-config opt-out; $line" >&2
    [[ ! -e $MACHINES/node-6$kept/trust/ca.crt ]]
}
