#!/usr/bin/env bats
# cx-health watch against a stand-in for a node, and a receiver of ours.
# bats file_tags=default

load common
load fake
load receiver
load watch

setup_file() {
    make_certs
}

setup() {
    write_config
    new_receiver
}

@test "an alert is pending, firing and resolved, and is told of the last two" {
    write_policies '  warning: [{name: cpu, condition: cpu_usage > 70%, duration: 2s, action: page}]'
    start_receiver
    start_fake "$(all_say)"
    start_watch
    looked 1
    run --separate-stderr cx-health alerts
    assert_json '.alerts, .watched' $'[]\ntrue'

    answers "$(all_say '.system.cpu_percent = 90')"
    wait_until 10 alert_is cpu pending
    assert_equal "$(pages)" ''
    wait_until 10 alert_is cpu firing
    run --separate-stderr cx-health alerts --active
    assert_json '.alerts[0] | .severity, .subject, .value' $'warning\nnode-1\n90'
    validate_schema cx-health-alerts
    wait_until 10 paged 'firing cpu node-1'

    answers "$(all_say)"
    wait_until 10 alert_is cpu resolved
    wait_until 10 paged $'firing cpu node-1\nresolved cpu node-1'
    run --separate-stderr cx-health alerts --active
    assert_json .count 0
    run --separate-stderr cx-health alerts --history 1h
    assert_json '[.alerts[].state]' '["pending","firing","resolved"]'
    validate_schema cx-health-alerts
    validate_schema cx-health-notices "$(received '.[0].body')"
}

@test "a receiver with send_resolved: false gets each alert, and no all-clear" {
    write_policies '  warning: [{name: cpu, condition: cpu_usage > 70%, action: page}, {name: disk, condition: disk_usage > 80%, action: page}]'
    sed -i 's/type: webhook/&, send_resolved: false/' "$ALERTS"
    start_receiver
    start_fake "$(all_say '.system.cpu_percent = 90')"
    start_watch
    wait_until 10 paged 'firing cpu node-1'

    answers "$(all_say)"
    wait_until 10 alert_is cpu resolved
    answers "$(all_say '.system.disk_percent = 82')"

    wait_until 10 paged $'firing cpu node-1\nfiring disk node-1'
}

# bats test_tags=ci
@test "a folder that can't be written to fires the alert of the shipped policy, about its node" {
    write_policies "$(sed '/^#/d; /^alerts:/d' "$CX_ROOT/share/policies/alerts.yaml")"
    start_fake "$(all_say '.disks = [{path: "/data", used_percent: 5, full_by: "blocks", free_bytes: 9,
        problem: "write to /data: Read-only file system"}]')"
    start_watch
    wait_until 10 alert_is disk_not_writable firing
}

# shop STATUS: what a node says of one service, as changes for node_says.
shop() {
    printf '.services = {written_at: (now | todate), services: [{service: "shop", beats: {},
        checks: [{name: "port", status: "%s", message: "connection refused"}]}]}' "$1"
}

@test "a critical check of a service pages without an entry in the policy, about the service, with its runbook" {
    write_policies
    start_receiver
    start_fake "$(all_say "$(shop ok)")"
    start_watch
    looked 1
    answers "$(all_say "$(shop critical)")"
    wait_until 10 paged 'firing service_down shop'
    run --separate-stderr cx-health alerts
    assert_json '.alerts[] | select(.name == "service_down") | .severity, .message' \
        $'critical\nport on node-1: connection refused'
    assert_equal "$(received '.[0].body' | jq -r '.alerts[0].runbook // .runbook // .notices[0].runbook')" \
        'caxton runbook service-down shop'
    run --separate-stderr cx-health services
    assert_failure 1
    assert_json '.checks[0] | .name, .status' $'shop.port\ncritical'
}

@test "a silence keeps quiet; what still fires at its end is told at once" {
    write_policies
    start_receiver
    start_fake "$(all_say '.system.disk_percent = 95')"
    run --separate-stderr cx-health silence disk --subject node-1 --for 1h --reason 'new disk is coming'
    assert_success
    assert_json '.changed, .subject, .reason' $'true\nnode-1\nnew disk is coming'
    validate_schema cx-health-silence
    id=$(jq -r .id <<<"$output")

    start_watch
    wait_until 10 alert_is disk silenced
    looked 3
    assert_equal "$(pages)" ''
    run --separate-stderr cx-health alerts
    assert_json '.silences[0].id == .alerts[0].silence_id' true
    validate_schema cx-health-alerts

    run --separate-stderr cx-health unsilence "$id"
    assert_success
    assert_json .changed true
    validate_schema cx-health-unsilence
    wait_until 10 paged 'firing disk node-1'
    run --separate-stderr cx-health unsilence "$id"
    assert_json .changed false
}

@test "ack: an alert that somebody took is told again only when it is over, and comes back" {
    write_policies '  critical: [{name: disk, condition: disk_usage > 80%, action: page, repeat: 60s}]'
    start_receiver
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 paged 'firing disk node-1'
    run --separate-stderr cx-health ack dusk
    assert_error not_found
    run --separate-stderr cx-health ack disk --reason 'on my way'
    assert_success
    validate_schema cx-health-ack
    run --separate-stderr cx-health alerts
    assert_json '.alerts[0].state, .silences[0].owner, .silences[0].until_over' "silenced
$(id -un)
true"
    validate_schema cx-health-alerts

    answers "$(all_say)"
    wait_until 15 paged $'firing disk node-1\nresolved disk node-1'
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 15 paged $'firing disk node-1\nresolved disk node-1\nfiring disk node-1'
    assert_equal "$(cx-health alerts | jq -c .silences)" '[]'
}

# start_beating: a watcher that calls an outside service each second.
start_beating() {
    write_policies "  heartbeat: {url: 'http://${RECEIVER:?}/beat', every: 1s}"$'\n  critical: [{name: disk, condition: disk_usage > 80%, action: page}]'
    start_receiver
    start_fake "$(all_say)"
    start_watch
    wait_until 15 has_beats 2
}

beats() {
    received '[.[] | select(.path == "/beat")] | length'
}

has_beats() {
    (($(beats) >= $1))
}

@test "the heartbeat calls an outside service while the watcher works" {
    start_beating
}

# bats test_tags=long
@test "the heartbeat is silent while alerts reach nobody" {
    start_beating
    echo 404 >"$RECEIVED/status"
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 40 alert_is alerts_not_delivered firing
    sleep 0.1 # a call may be under way
    local count
    count=$(beats)
    looked 5
    assert_equal "$(beats)" "$count"
}

@test "a silence that ends by itself" {
    write_policies
    start_receiver
    start_fake "$(all_say '.system.disk_percent = 95')"
    cx-health silence '*' --for 4s
    start_watch
    wait_until 10 alert_is disk silenced
    assert_equal "$(pages)" ''
    wait_until 15 paged 'firing disk node-1'
}

@test "silence, unsilence: another's needs --force; --dry-run changes nothing; wrong names are refused" {
    run --separate-stderr cx-health silence disk --dry-run
    assert_success
    assert_json '.changed, .dry_run' $'true\ntrue'
    run --separate-stderr cx-health alerts
    assert_error not_found

    run --separate-stderr cx-health silence 'no name'
    assert_error invalid
    run --separate-stderr cx-health silence disk --for 0s
    assert_error usage
    run --separate-stderr cx-health unsilence 01ARZ3NDEKTSV4RRFFQ69G5FAV
    assert_error not_found
    run --separate-stderr cx-health unsilence node_dwon
    assert_error not_found

    id=$(cx-health silence disk | jq -r .id)
    sqlite3 "$BATS_TEST_TMPDIR/data/health.db" "UPDATE silence SET document = json_set(document, '$.owner', 'somebody else')"
    run --separate-stderr cx-health unsilence "$id"
    assert_error permission
    run --separate-stderr cx-health unsilence disk
    assert_error permission
    run --separate-stderr cx-health unsilence "$id" --force
    assert_success
}

@test "silence, unsilence: the same words renew one silence, and end it" {
    local first
    first=$(cx-health silence node_down node-2 --for 1h --reason work)
    is_renewed() { cx-health silence node_down node-2 --for 1h --reason work | jq -e ".ends_at > $first.ends_at"; }
    wait_until 10 is_renewed # its times are whole seconds
    run -0 cx-health silence node_down node-2 --for 1h --reason work
    assert_json "[.changed, .id == $first.id, .ends_at > $first.ends_at]" '[false,true,true]'
    run -0 cx-health silence node_down node-2 --for 1m --reason work
    assert_json "[.changed, .ends_at > $first.ends_at]" '[false,true]'
    run -0 cx-health silence node_down node-2 --for 2h --reason work
    assert_json "[.changed, .id == $first.id]" '[true,true]'
    cx-health silence node_down node-2 --reason other
    cx-health silence node_down node-2 --reason third
    cx-health silence node_down --reason all

    run -0 --separate-stderr cx-health unsilence node_down node-2 --reason work
    assert_json "[.changed, .ended == [$first.id]]" '[true,true]'
    validate_schema cx-health-unsilence
    run -0 --separate-stderr cx-health unsilence node_down node-2
    assert_json '.ended | length' 2
    run -0 --separate-stderr cx-health unsilence node_down node-2
    assert_json .changed false
    assert_regex "$stderr" 'all subjects stays'
    run -0 cx-health alerts
    assert_json '[.silences[].reason]' '["all"]'
}

@test "the receiver is down for a while: the page arrives after, once, in order" {
    write_policies
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    answers "$(all_say)"
    wait_until 10 alert_is disk resolved
    run --separate-stderr cx-health alerts
    assert_json .outbox.page 2

    start_receiver
    wait_until 30 paged $'firing disk node-1\nresolved disk node-1'
    assert_equal "$(received length)" 2 # a failure and an all-clear never share a message
    run --separate-stderr cx-health alerts
    assert_json .outbox '{}'
}

# bats test_tags=long
@test "an outbox that fails before a retry is logged, and the page arrives when it works again" {
    local db=$BATS_TEST_TMPDIR/data/health.db
    write_policies
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    # Only the query that drops old alerts before a retry reads this column.
    sqlite3 "$db" 'ALTER TABLE outbox RENAME created_ms TO hidden'
    wait_until 15 grep -q 'outbox_failed.*began.created_ms' "$BATS_TEST_TMPDIR/watch.log"

    sqlite3 "$db" 'ALTER TABLE outbox RENAME hidden TO created_ms'
    start_receiver
    wait_until 30 paged 'firing disk node-1'
}

@test "what waited for over a day is given up, and nothing else of its group" {
    local db=$BATS_TEST_TMPDIR/data/health.db fresh
    write_policies '  critical: [{name: disk, condition: disk_usage > 80%, action: page}, {name: cpu, condition: cpu_usage > 70%, action: page}]'
    start_fake "$(all_say '.system |= (.disk_percent = 95 | .cpu_percent = 75)')"
    start_watch
    waits() { [[ $(cx-health alerts | jq .outbox.page) == 2 ]]; }
    wait_until 10 waits
    fresh=$(sqlite3 "$db" "SELECT json_extract(document, '$.name') FROM outbox ORDER BY id DESC LIMIT 1")
    sqlite3 "$db" "UPDATE outbox SET document = json_set(document, '$.at', '2020-01-01T00:00:00Z') WHERE id = (SELECT min(id) FROM outbox)"
    wait_until 20 grep -q '"event":"gave_up"' "$BATS_TEST_TMPDIR/watch.log"
    assert_equal "$(jq -c 'select(.event == "gave_up") | .notices | length' "$BATS_TEST_TMPDIR/watch.log")" 1

    start_receiver
    wait_until 30 paged "firing $fresh node-1"
}

# state_has FILTER: what the dashboard shows.
state_has() {
    curl_dashboard -sf "http://$listen/api/v1/state" | jq -e "$1" >/dev/null
}

# metric NAME VALUE-PATTERN
metric() {
    curl_dashboard -sf "http://$listen/metrics" | grep -qE "^$1 $2\$"
}

# log_has_told NAME: the action of type log, or the log in place of others, has told of that alert.
log_has_told() {
    jq -se --arg name "$1" 'any(.[]; .event == "told" and .notice.name == $name)' "$BATS_TEST_TMPDIR/watch.log" >/dev/null
}

@test "a page that is refused: seen, counted, told by another action, and told again when the receiver works" {
    write_policies
    start_receiver
    # One that stands in, and the one of the policy, which refuses everything.
    # shellcheck disable=SC2153 # set by start_receiver
    deputy=$RECEIVER refuser=$(free_loopback):$(free_port)
    sed -i "s|page: {type: webhook, url: .*}|page: {type: webhook, url: \"http://$refuser/\", retries: 1}\n    chat: {type: webhook, url: \"http://$deputy/\"}|" "$ALERTS"
    mkdir "$BATS_TEST_TMPDIR/refuser"
    echo 404 >"$BATS_TEST_TMPDIR/refuser/status"
    start_daemon refuser /usr/bin/python3 "$CX_ROOT/test/receiver.py" http "${refuser%:*}" "${refuser##*:}" "$BATS_TEST_TMPDIR/refuser"
    wait_until 10 listens "${refuser%:*}" "${refuser##*:}"
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch --listen "$listen"

    wait_until 20 paged $'firing disk node-1\nfiring alerts_not_delivered node-1'
    assert_equal "$(jq -rc 'select(.event == "gave_up") | .notices[0].name' "$BATS_TEST_TMPDIR/watch.log")" disk
    state_has '(.errors[0] | startswith("page refused: HTTP status 404")) and .status == "critical"'
    state_has '.actions[] | select(.name == "page") | (.error | startswith("refused: HTTP status 404")) and .not_delivered == 1 and .failures > 1'
    metric 'cx_alerts_not_delivered\{action="page"\}' 1
    metric 'cx_action_failures_total\{action="page"\}' '[2-9]'
    validate_schema watch-state "$(curl_dashboard -s "http://$listen/api/v1/state")"
    run --separate-stderr cx-health alerts
    assert_json '.outbox.page' 1

    # A restart forgets nothing and repeats nothing.
    stop_daemon watch KILL
    start_watch --listen "$listen"
    looked 3
    wait_until 10 metric 'cx_alerts_not_delivered\{action="page"\}' 1
    metric 'cx_action_failures_total\{action="page"\}' '([2-9]|[1-9][0-9]+)'
    assert_equal "$(pages)" $'firing disk node-1\nfiring alerts_not_delivered node-1'

    # The receiver works: it is told of what still fires, and of nothing else.
    rm "$BATS_TEST_TMPDIR/refuser/status"
    told=$'firing disk node-1\nfiring alerts_not_delivered node-1\nresolved alerts_not_delivered node-1'
    wait_until 60 paged "$told"
    state_has '.errors == []'
    answers "$(all_say)"
    wait_until 15 paged "$told"$'\nresolved disk node-1'
    RECEIVED=$BATS_TEST_TMPDIR/refuser
    wait_until 15 paged $'firing disk node-1\nresolved disk node-1'
}

# bats test_tags=long
@test "a page that reaches nobody is an alert, whichever way it fails, and the log has it" {
    local name
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say '.system.disk_percent = 95')"
    echo 500 >"$RECEIVED/status"
    start_receiver
    write_policies
    {
        printf 'alerts:\n  actions:\n'
        printf '    %s, retries: 0, timeout: 2s}\n' 'status: {type: exec, command: [/bin/false]' \
            'missing: {type: exec, command: [/no/such/program]' 'late: {type: exec, command: [/bin/sleep, 60]' \
            "http: {type: webhook, url: 'http://$RECEIVER/'" "tls: {type: webhook, url: 'https://$RECEIVER/'" \
            'name: {type: webhook, url: "http://no-such-host.invalid/"' \
            "secret: {type: slack, url_file: $BATS_TEST_TMPDIR/none" \
            'mail: {type: smtp, server: "127.0.0.1:1", from: a@example.org, to: [b@example.org], tls: none'
        printf '  critical:\n'
        printf '    - {name: disk_%s, condition: disk_usage > 80%%, action: %s}\n' status{,} missing{,} late{,} http{,} \
            tls{,} name{,} secret{,} mail{,}
    } >"$ALERTS"
    start_watch --listen "$listen"
    wait_until 40 state_has '[.errors[] | select(test("^[a-z]+ (refused|failed): "))] | length == 8'
    wait_until 10 alert_is alerts_not_delivered firing
    for name in status missing late http tls name secret mail; do
        wait_until 40 log_has_told "disk_$name"
    done
    wait_until 20 log_has_told alerts_not_delivered
}

# bats test_tags=long
@test "one notice that a receiver refuses holds up no other" {
    write_policies '  critical: [{name: disk, condition: disk_usage > 80%, action: page}, {name: cpu, condition: cpu_usage > 70%, action: page}, {name: queue, condition: queue_depth > 1, action: page}]'
    cat >"$BATS_TEST_TMPDIR/picky" <<'END'
#!/bin/sh
# Takes every group of notices but one that is about the disk.
input=$(cat)
case $input in *'"name":"disk"'*) exit 1 ;; esac
echo "$input" >>"$0.took"
END
    chmod +x "$BATS_TEST_TMPDIR/picky"
    sed -i "s|page: {.*}|page: {type: exec, command: [$BATS_TEST_TMPDIR/picky], retries: 0}|" "$ALERTS"
    start_fake "$(all_say '(.system |= (.disk_percent = 95 | .cpu_percent = 75)) | .messages.queued = 9')"
    start_watch
    took() { [[ $(jq -r '.alerts[].name' "$BATS_TEST_TMPDIR/picky.took" | sort | xargs) == "$1" ]]; }
    wait_until 20 took 'cpu queue'
    wait_until 10 alert_is alerts_not_delivered firing
}

# bats test_tags=long
@test "a receiver that asks for a pause gets it" {
    write_policies
    start_receiver
    echo 429 >"$RECEIVED/status"
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    local refused=$EPOCHREALTIME
    rm "$RECEIVED/status"
    wait_until 15 paged 'firing disk node-1'
    jq -ne --argjson refused "$refused" --argjson at "$(received '.[0].at')" '$at - $refused > 4'
}

@test "an agent that fails fires an alert that no policy has to name" {
    write_policies
    start_receiver
    start_fake "$(all_say) | .[\"GET /api/v1/agents\"].json.agents = [{id: \"crash\", state: \"failed\"}]"
    start_watch
    wait_until 15 paged 'firing agent_failed node-1'
}

# ---- ends of all kinds

@test "a watcher killed at any moment loses and repeats nothing" {
    local -A troubles=([disk]='.system.disk_percent = 95' [cpu]='.system.cpu_percent = 95' [queue]='.messages.queued = 9')
    local name
    write_policies '  critical: [{name: disk, condition: disk_usage > 80%, action: page}, {name: cpu, condition: cpu_usage > 80%, action: page},
      {name: queue, condition: queue_depth > 5, action: page}]'
    start_receiver
    start_fake "$(all_say)"
    start_watch
    looked 1
    for name in disk cpu queue; do
        answers "$(all_say "${troubles[$name]}")"
        stop_daemon watch KILL
        start_watch
        wait_until 15 alert_is "$name" firing
        stop_daemon watch KILL
        start_watch
        answers "$(all_say)"
        stop_daemon watch KILL
        start_watch
        wait_until 15 alert_is "$name" resolved
    done
    expected=$(printf 'firing %s node-1\nresolved %s node-1\n' disk disk cpu cpu queue queue)
    wait_until 15 paged "$expected"
}

@test "killed while the receiver is down: the page arrives after" {
    write_policies
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    stop_daemon watch KILL
    start_receiver
    start_watch
    wait_until 15 paged 'firing disk node-1'
    looked 3
    assert_equal "$(pages)" 'firing disk node-1'
}

@test "a duration goes on over a restart" {
    write_policies '  warning: [{name: cpu, condition: cpu_usage > 70%, duration: 1h, action: page}]'
    start_fake "$(all_say '.system.cpu_percent = 90')"
    start_watch
    wait_until 10 alert_is cpu pending
    since=$(cx-health alerts | jq -r '.alerts[0].since')
    stop_daemon watch
    assert_equal "$daemon_status" 0
    start_watch
    looked 2
    assert_equal "$(cx-health alerts | jq -r '.alerts[0] | .state + .since')" "pending$since"
}

@test "one watcher at a time; alerts and silence work while none runs" {
    write_policies
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 alert_is disk firing
    run --separate-stderr cx-health watch --policy "$HEALTH" --alerts "$ALERTS" --once
    assert_error busy
    stop_daemon watch KILL
    run --separate-stderr cx-health alerts
    assert_json '.watched, .alerts[0].state' $'false\nfiring'
    # Another such command at the same moment is no watcher.
    run --separate-stderr flock --shared "$BATS_TEST_TMPDIR/data/health.lock" cx-health alerts
    assert_json .watched false
    cx-health silence disk
    run --separate-stderr cx-health alerts
    assert_json '.alerts[0].state' silenced
}

@test "--once: looks, tells and ends; the exit status says whether an alert fires" {
    write_policies
    start_receiver
    start_fake "$(all_say '.system.disk_percent = 95')"
    run --separate-stderr cx-health watch --policy "$HEALTH" --policy "$ALERTS" --once
    assert_failure 1
    assert_json '.status, .alerts[0].name, .alerts[0].state' $'critical\ndisk\nfiring'
    validate_schema cx-health-watch
    assert_equal "$(pages)" 'firing disk node-1'

    answers "$(all_say)"
    cx-health watch --policy "$HEALTH" --policy "$ALERTS" --once >/dev/null || true
    run --separate-stderr cx-health watch --policy "$HEALTH" --policy "$ALERTS" --once
    assert_success
    assert_equal "$(pages)" $'firing disk node-1\nresolved disk node-1'
}

@test "the shipped policies run as they are, and a healthy node fires nothing" {
    start_fake "$(all_say)"
    run --separate-stderr cx-health watch --once
    assert_success
    assert_json '.status, .alerts' $'ok\n[]'
}

@test "a watcher that can't look says so, and not that all is well" {
    write_policies
    listen=$(free_loopback):$(free_port)
    sed -i "s|^cert_dir: .*|cert_dir: $BATS_TEST_TMPDIR/none|" "$CX_CONFIG"
    run --separate-stderr cx-health watch --once
    assert_error not_found

    start_watch --listen "$listen"
    wait_until 10 grep -q round_failed "$BATS_TEST_TMPDIR/watch.log"
    run curl_dashboard -sf "http://$listen/api/v1/state"
    assert_json '.status, (.errors | length > 0)' $'unknown\ntrue'
    validate_schema watch-state
    run curl_dashboard -sf "http://$listen/metrics"
    assert_line --regexp '^cx_watch_rounds_failed [1-9]'
}

# ---- a disk that is full

# small_disk: the watcher's folder is a file system of its own, of 2 MB.
small_disk() {
    need_right mount
    mkdir -p "$BATS_TEST_TMPDIR/data"
    mount -t tmpfs -o size=2m none "$BATS_TEST_TMPDIR/data"
}

fill_disk() {
    dd if=/dev/zero of="$BATS_TEST_TMPDIR/data/full" bs=4k 2>/dev/null || true
}

teardown() {
    end_daemons
    ! mountpoint -q "$BATS_TEST_TMPDIR/data" || umount "$BATS_TEST_TMPDIR/data"
}

@test "a full disk: pages still go out, each once, the trouble is seen, and nothing is repeated by a reload, or when there is room again" {
    small_disk
    write_policies
    listen=$(free_loopback):$(free_port)
    # One notice waits in the outbox while the disk fills.
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch --listen "$listen"
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    metric cx_watch_save_failures 0
    fill_disk
    wait_until 20 metric cx_watch_save_failures '[1-9][0-9]*'
    curl_dashboard -s "http://$listen/api/v1/state" | jq -e '.errors[] | select(contains("health.db"))'
    start_receiver
    wait_until 40 paged 'firing disk node-1'
    # It stands in the outbox still, and the couriers of the new policies find it there.
    kill -HUP "$(pid_of watch)"
    wait_until 10 grep -q '"reloaded"' "$BATS_TEST_TMPDIR/watch.log"
    # These never were on a disk.
    answers "$(all_say)"
    wait_until 20 paged $'firing disk node-1\nresolved disk node-1'
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 20 paged $'firing disk node-1\nresolved disk node-1\nfiring disk node-1'
    looked 7 # longer than until the outbox is tried again
    assert_equal "$(pages)" $'firing disk node-1\nresolved disk node-1\nfiring disk node-1'

    rm "$BATS_TEST_TMPDIR/data/full"
    wait_until 20 metric cx_watch_save_failures 0
    wait_until 20 alert_is disk firing
    is_empty() { [[ $(cx-health alerts | jq -c .outbox) == '{}' ]]; }
    wait_until 20 is_empty
    stop_daemon watch
    start_watch --listen "$listen"
    looked 3
    assert_equal "$(pages)" $'firing disk node-1\nresolved disk node-1\nfiring disk node-1'
    run --separate-stderr cx-health alerts --history 1h
    assert_json '[.alerts[].state]' '["firing","resolved","firing"]'
}

# bats test_tags=long
@test "a full disk while the receiver is away: the page waits in memory, and arrives" {
    small_disk
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say)"
    start_watch --listen "$listen"
    looked 1
    fill_disk
    wait_until 20 metric cx_watch_save_failures '[1-9][0-9]*'
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 20 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    start_receiver
    wait_until 30 paged 'firing disk node-1'
    looked 3
    assert_equal "$(pages)" 'firing disk node-1'
    stop_daemon watch
    run --separate-stderr cx-health watch --policy "$HEALTH" --alerts "$ALERTS" --once
    assert_error io
}

# ---- a folder that is replaced

# bats test_tags=ci
@test "a folder that is replaced under the watcher, as a restore does: nothing is lost, and nothing told again" {
    write_policies
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch
    wait_until 10 grep -q not_sent "$BATS_TEST_TMPDIR/watch.log"
    # The copy waits to tell what is told soon.
    mkdir "$BATS_TEST_TMPDIR/copy"
    sqlite3 "$BATS_TEST_TMPDIR/data/health.db" ".backup $BATS_TEST_TMPDIR/copy/health.db"
    start_receiver
    wait_until 30 paged 'firing disk node-1'
    stop_daemon receiver
    cx-health silence other --force --for 1h
    answers "$(all_say)"
    is_waiting() { [[ $(cx-health alerts | jq -c .outbox) == '{"page":1}' ]]; }
    wait_until 15 is_waiting

    mv "$BATS_TEST_TMPDIR/data" "$BATS_TEST_TMPDIR/old"
    looked 3 # it does not make the folder itself
    [[ ! -e $BATS_TEST_TMPDIR/data ]]
    mv "$BATS_TEST_TMPDIR/copy" "$BATS_TEST_TMPDIR/data"
    wait_until 15 grep -q folder_replaced "$BATS_TEST_TMPDIR/watch.log"
    wait_until 15 is_waiting
    run --separate-stderr cx-health alerts --history 1h
    assert_json '.watched, .silences[0].name, [.alerts[].state]' $'true\nother\n["firing","resolved"]'
    start_receiver
    wait_until 40 paged $'firing disk node-1\nresolved disk node-1'
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 15 paged $'firing disk node-1\nresolved disk node-1\nfiring disk node-1'
}

# ---- what follows from what

@test "a node that is down is told, and nothing that follows from it" {
    write_policies '  critical: [{name: down, condition: node_unreachable > 4s, action: page}]
  warning: [{name: members, condition: cluster_membership, action: page},
    {name: disk, condition: disk_usage > 80%, duration: 3s, action: page}]'
    start_receiver
    two='.members += [{node_id: "node-2", addr: "x:1", status: "alive", since: "2020-01-01T00:00:00Z", tags: {version: "0.1.0", api: "127.0.0.1:1"}}]'
    gone='.members[1] += {status: "failed", since: (now + 60 | todate)}' # a clock ahead: it counts from the first look
    start_fake "$(all_say . "$two | $gone")"
    start_watch
    wait_until 15 alert_is down firing node-2
    assert_equal "$(cx-health alerts --history 1h | jq -c '[.alerts[] | select(.name == "down").state]')" '["pending","firing"]'
    assert_equal "$(alert_state members test)" firing
    wait_until 10 paged 'firing down node-2'
    assert_equal "$(cx-health alerts | jq -r '.alerts[] | select(.name == "members") | .inhibited_by')" down

    answers "$(all_say . .)"
    wait_until 15 alert_is members resolved test
    looked 2
    assert_equal "$(pages)" $'firing down node-2\nresolved down node-2'
}

@test "a node whose answer has a field of the wrong type is down" {
    write_policies '  critical: [{name: down, condition: node_unreachable > 1s, action: page}]'
    start_fake "$(all_say '.system.cpu_percent = "low"')"
    start_watch
    wait_until 15 alert_is down firing
}

# bats test_tags=ci
@test "a node whose API does not answer is down, though its agent is alive, and comes back" {
    write_policies '  critical: [{name: down, condition: node_unreachable > 1s, action: page}]'
    start_receiver
    start_fake "$(all_say)"
    start_watch
    looked 1
    stop_daemon fake KILL
    wait_until 15 paged 'firing down node-1'
    start_fake "$(all_say)"
    wait_until 15 paged $'firing down node-1\nresolved down node-1'
}

# bats test_tags=long
@test "the agents of a dead node are unknown, also after a restart of the watcher" {
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say)"
    start_watch --listen "$listen"
    wait_until 10 state_has '.nodes[0].agent_list[0] | .id == "echo" and .state == "running"'
    looked 2 # it is saved
    stop_daemon fake KILL
    wait_until 15 state_has '.nodes[0].agent_list[0] | .id == "echo" and .state == "unknown" and .queued == null'
    stop_daemon watch KILL
    start_watch --listen "$listen"
    wait_until 15 state_has '.nodes[0].agent_list[0] | .id == "echo" and .state == "unknown"'
    validate_schema watch-state "$(curl_dashboard -s "http://$listen/api/v1/state")"
}

# ---- what is not well on purpose

# bats test_tags=ci
@test "a node with planned work is quiet, failed or not, over restarts; what still fires afterwards is told then" {
    write_policies '  critical: [{name: down, condition: node_unreachable > 1s, action: page}, {name: disk, condition: disk_usage > 80%, action: page}]'
    start_receiver
    start_fake "$(all_say '.system.disk_percent = 95' '.members[0].tags.state = "maintenance"')"
    listen=$(free_loopback):$(free_port)
    mkdir -p "$BATS_TEST_TMPDIR/data"
    id=$(cx-health silence '*' node-1 --planned --force | jq -r .id)
    start_watch --listen "$listen"
    wait_until 10 alert_is disk silenced
    assert_equal "$(cx-health alerts | jq -r '.alerts[0].silence_id')" "$id"
    [[ $(curl_dashboard -s "http://$listen/metrics") == *'cx_member_quiet{node_id="node-1"} 1'* ]]
    stop_daemon fake
    wait_until 15 alert_is down silenced
    stop_daemon watch KILL
    start_watch --listen "$listen"
    wait_until 10 grep -q '"round_failed"\|"alert"\|"ready"' "$BATS_TEST_TMPDIR/watch.log"
    start_fake "$(all_say '.system.disk_percent = 95' '.members[0].tags.state = "maintenance"')"
    wait_until 15 alert_is down resolved
    looked 2
    assert_equal "$(pages)" ''

    cx-health unsilence "$id" # the tag stays, and keeps nothing quiet
    wait_until 15 paged 'firing disk node-1'
    [[ $(curl_dashboard -s "http://$listen/metrics") != *'cx_member_quiet{'* ]]
}

# ---- policies

@test "SIGHUP brings new policies; a bad one is logged and the old one stays" {
    write_policies
    start_receiver
    start_fake "$(all_say '.system.cpu_percent = 60')"
    start_watch
    looked 1
    cp "$ALERTS" "$BATS_TEST_TMPDIR/good.yaml"
    echo 'alerts: {critical: [{name: x}]}' >"$ALERTS"
    kill -HUP "$(pid_of watch)"
    wait_until 10 grep -q reload_failed "$BATS_TEST_TMPDIR/watch.log"
    looked 2
    sed 's/disk_usage > 80%/cpu_usage > 50%/' "$BATS_TEST_TMPDIR/good.yaml" >"$ALERTS"
    kill -HUP "$(pid_of watch)"
    wait_until 10 paged 'firing disk node-1'
}

@test "a policy with a mistake is a config error with its place" {
    write_policies '  critical: [{name: x, condition: disk_usage >> 1%, action: page}]'
    run --separate-stderr cx-health watch --policy "$HEALTH" --alerts "$ALERTS"
    assert_error config
    [[ $stderr == *alerts.yaml:4* ]]
}

# bats test_tags=ci
@test "a bad policy is seen at once, and an alert; a restart goes on with the last good one" {
    mkdir "$BATS_TEST_TMPDIR/policies"
    write_policies
    mv "$HEALTH" "$ALERTS" "$BATS_TEST_TMPDIR/policies/"
    ALERTS=$BATS_TEST_TMPDIR/policies/alerts.yaml
    listen=$(free_loopback):$(free_port)
    start_receiver
    start_fake "$(all_say)"
    start_daemon watch cx-health watch --listen "$listen"
    looked 1
    cp "$ALERTS" "$BATS_TEST_TMPDIR/good.yaml"
    sed -i 's/condition/conditoin/' "$ALERTS"
    kill -HUP "$(pid_of watch)"
    wait_until 10 state_has '.errors[] | select(contains("alerts.yaml:4"))'
    wait_until 25 paged 'firing configuration_bad node-1'

    stop_daemon watch
    start_daemon watch cx-health watch --listen "$listen"
    wait_until 10 state_has '.errors[] | select(contains("alerts.yaml:4"))'
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 15 paged $'firing configuration_bad node-1\nfiring disk node-1'
    # Mended, it is in force without another word.
    cp "$BATS_TEST_TMPDIR/good.yaml" "$ALERTS"
    wait_until 15 paged $'firing configuration_bad node-1\nfiring disk node-1\nresolved configuration_bad node-1'
    state_has '.errors == []'
}

# bats test_tags=long
@test "without any good policy, with damaged state, or where it can't write, it watches all the same" {
    local folder=$BATS_TEST_TMPDIR/data
    mkdir "$BATS_TEST_TMPDIR/policies" "$folder"
    echo 'alerts: [' >"$BATS_TEST_TMPDIR/policies/alerts.yaml"
    echo 'this is no database, and it is long enough to be read as one' >"$folder/health.db"
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say)"
    start_daemon watch cx-health watch --listen "$listen"
    wait_until 10 state_has '[.errors[] | select(contains("alerts.yaml") or contains("damaged"))] | length == 2'
    wait_until 25 log_has_told configuration_bad
    [[ -e $folder/health.db.damaged ]]
    stop_daemon watch

    # Not even root writes below a file.
    rm -r "$folder" "$BATS_TEST_TMPDIR/policies"
    echo >"$folder"
    answers "$(all_say '.system.disk_percent = 95')"
    start_daemon watch cx-health watch --listen "$listen"
    wait_until 20 log_has_told disk_space_low
    wait_until 10 metric cx_watch_save_failures '[1-9][0-9]*'
    rm "$folder"
    mkdir "$folder"
    wait_until 30 metric cx_watch_save_failures 0
    wait_until 10 alert_is disk_space_low firing
}

# ---- for others to read

@test "--listen: metrics and the whole state, for reading only" {
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch --listen "$listen"
    wait_until 10 alert_is disk firing
    run curl_dashboard -sf "http://$listen/metrics"
    assert_success
    assert_line 'cx_alert_firing{name="disk",subject="node-1",severity="critical",silenced="false"} 1'
    assert_line 'cx_alerts{state="firing"} 1'
    assert_line --partial 'cx_check_value{scope="node",node_id="node-1",name="disk_usage"'
    run curl_dashboard -sf "http://$listen/api/v1/state"
    assert_json '.watcher, .members[0].node_id, .alerts[0].name' $'node-1\nnode-1\ndisk'
    validate_schema watch-state
    assert_equal "$(curl -s -o "$BATS_TEST_TMPDIR/answer" -w '%{http_code}' "http://$listen/nothing")" 404
    assert_equal "$(curl_dashboard -s -o "$BATS_TEST_TMPDIR/answer" -w '%{http_code}' -X POST "http://$listen/metrics")" 403
}

# ---- the dashboard; test/bats/dashboard.bats has a browser

# status_of OPTION… PATH: of a request to $listen.
status_of() {
    curl -s -o "$BATS_TEST_TMPDIR/answer" -w '%{http_code}' "${@:1:$#-1}" "http://$listen${!#}"
}

@test "the dashboard's page, its files and its data are served, to names of ours only" {
    local pass
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch --listen "$listen" --allow-host ops.example.com
    wait_until 10 alert_is disk firing
    for path in / /dashboard.js /dashboard.css /icon.svg; do
        assert_equal "$(status_of "$path")" 200
    done
    run curl -si "http://$listen/"
    assert_line --partial "Content-Security-Policy: default-src 'none'; script-src 'self'"
    refute_output --regexp '(src|href)="(https?:)?//'
    assert_equal "$(status_of /../config.yaml)" 404
    run curl_dashboard -s "http://$listen/api/v1/history"
    assert_json '[.history[] | .name + " " + .state] | last' 'disk firing'
    validate_schema watch-history
    run curl_dashboard -s "http://$listen/api/v1/samples"
    assert_json '.samples["node-1"][0][1:]' '[1,20,0]'
    validate_schema watch-samples

    pass=(--oauth2-bearer "$(dashboard_token)")
    for path in / /api/v1/state /api/v1/events; do
        assert_equal "$(status_of "${pass[@]}" -H 'Host: evil.example.com' "$path")" 403
    done
    assert_equal "$(status_of "${pass[@]}" -H 'Host: evil.example.com' /metrics)" 200
    assert_equal "$(status_of "${pass[@]}" -H 'Host: ops.example.com:1' /api/v1/state)" 200
}

@test "the dashboard gives no data without the token of a link, which outlives a boot but not its key" {
    local pass path paths
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say)"
    start_watch --listen "$listen"
    wait_until 10 curl -sf "http://$listen/healthz"
    pass=(--oauth2-bearer "$(dashboard_token)")
    mapfile -t paths < <(sed -nE '/healthz/d; s/^ +\{"GET", "([^"]+)".*/\1/p' "$CX_ROOT/tools/health/dashboard/dashboard.c")
    ((${#paths[@]} >= 7))
    for path in "${paths[@]}"; do
        assert_equal "$path $(status_of --max-time 20 "$path")" "$path 401"
        assert_equal "$path $(status_of --head "${pass[@]}" "$path")" "$path 200"
    done

    stop_daemon watch
    rm -f "$BATS_TEST_TMPDIR"/run/dashboard.*
    start_watch --listen "$listen"
    wait_until 10 curl -sf "http://$listen/healthz"
    assert_equal "$(status_of "${pass[@]}" /api/v1/state)" 200
    assert_equal "$(stat -c %a "$BATS_TEST_TMPDIR/data/dashboard.key")" 600
    stop_daemon watch
    rm "$BATS_TEST_TMPDIR/data/dashboard.key"
    start_watch --listen "$listen"
    wait_until 10 curl -sf "http://$listen/healthz"
    assert_equal "$(status_of "${pass[@]}" /api/v1/state)" 401
}

@test "events: the whole state at once and at each change, again after a reconnect; clients are bounded" {
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say)"
    start_watch --listen "$listen"
    wait_until 10 curl -sf "http://$listen/healthz"
    token=$(dashboard_token)
    start_daemon events curl -sN --oauth2-bearer "$token" -H 'Last-Event-ID: 999' "http://$listen/api/v1/events"
    fires() { sed -n 's/^data: //p' "$BATS_TEST_TMPDIR/events.log" | jq -es 'any(.alerts[] | .name == "disk" and .state == "firing")'; }
    wait_until 10 grep -q '^event: state' "$BATS_TEST_TMPDIR/events.log"
    answers "$(all_say '.system.disk_percent = 95')"
    wait_until 10 fires
    validate_schema watch-state "$(sed -n 's/^data: //p' "$BATS_TEST_TMPDIR/events.log" | head -n 1)"

    # A HEAD takes no place; what is beyond the last place is told so.
    assert_equal "$(status_of --oauth2-bearer "$token" --head /api/v1/events)" 200
    start_daemon crowd /usr/bin/python3 -c '
import signal, socket, sys
host, port = sys.argv[1].rsplit(":", 1)
crowd = [socket.create_connection((host, int(port))) for _ in range(31)]
for each in crowd:
    each.sendall(b"GET /api/v1/events HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n" % sys.argv[2].encode())
    each.recv(4096)
print("sitting", flush=True)
signal.pause()' "$listen" "$token"
    wait_until 10 grep -q sitting "$BATS_TEST_TMPDIR/crowd.log"
    assert_equal "$(status_of --oauth2-bearer "$token" /api/v1/events)" 503
    stop_daemon crowd KILL
    has_room() { [[ $(status_of --oauth2-bearer "$token" --max-time 1 /api/v1/events) == 200 ]]; }
    wait_until 10 has_room
}

@test "silences from the page: only from itself, with a pass or the token, and bounded" {
    write_policies
    listen=$(free_loopback):$(free_port)
    ask=(-H 'X-CX-Dashboard: 1' --json '{"name": "disk", "subject": "node-1", "for_seconds": 60}')
    start_fake "$(all_say '.system.disk_percent = 95')"
    start_watch --listen "$listen"
    wait_until 10 alert_is disk firing
    # To be on the host is no right.
    assert_equal "$(status_of "${ask[@]}" /api/v1/silence)" 401
    run --separate-stderr cx-health dashboard
    assert_success
    validate_schema cx-health-dashboard
    assert_json '[.may_silence, (.url | split("#")[0])]' "[true,\"http://$listen/\"]"
    person=$(jq -r .person <<<"$output")
    pass=(-H "Authorization: Bearer $(jq -r '.url | split("token=")[1]' <<<"$output")")
    page_file=$(find "$BATS_TEST_TMPDIR" -name dashboard.json)
    assert_equal "$(stat -c %a "$page_file")" 600
    ask+=("${pass[@]}")
    assert_equal "$(status_of "${pass[@]}" --json '{"name": "disk", "for_seconds": 60}' /api/v1/silence)" 403
    assert_equal "$(status_of "${ask[@]}" -H 'Origin: http://evil.example.com' /api/v1/silence)" 403
    assert_equal "$(status_of "${ask[@]}" -H 'Host: evil.example.com' /api/v1/silence)" 403
    assert_equal "$(status_of /api/v1/silence)" 403
    for wrong in '{"name": "disk"}' '{"name": "no name", "for_seconds": 60}' '{"name": "disk", "for_seconds": 0}' \
        '{"name": "disk", "for_seconds": 60, "id": "x"}' '[]' '{'; do
        assert_equal "$(status_of "${pass[@]}" -H 'X-CX-Dashboard: 1' --json "$wrong" /api/v1/silence)" 400
    done
    run cx-health alerts
    assert_json .silences '[]'

    run curl -s "${ask[@]}" -H "Origin: http://$listen" "http://$listen/api/v1/silence"
    assert_json '[.changed, .owner]' "[true,\"$person\"]"
    validate_schema cx-health-silence
    wait_until 10 alert_is disk silenced
    # Its own it ends; a person's only when it is told to.
    run curl -s "${pass[@]}" -H 'X-CX-Dashboard: 1' --json "$(jq -c '{id}' <<<"$output")" "http://$listen/api/v1/unsilence"
    assert_json .changed true
    wait_until 10 alert_is disk firing
    if ((EUID == 0)); then # only root can act for another person
        id=$(SUDO_USER=somebody cx-health silence disk | jq -r .id)
        assert_equal "$(status_of "${pass[@]}" -H 'X-CX-Dashboard: 1' --json "{\"id\": \"$id\"}" /api/v1/unsilence)" 403
        assert_equal "$(status_of "${pass[@]}" -H 'X-CX-Dashboard: 1' --json "{\"id\": \"$id\", \"force\": true}" /api/v1/unsilence)" 200
    fi
    stop_daemon watch
    run cx-health dashboard # its link would lead nowhere
    assert_failure 66
    unset 'ask[-1]' 'ask[-1]'

    start_watch --listen "$listen" --token-file "$(secret_file token 0123456789abcdef0123)"
    wait_until 10 curl -sf "http://$listen/healthz"
    assert_equal "$(status_of "${ask[@]}" /api/v1/silence)" 401
    assert_equal "$(status_of "${ask[@]}" -H 'Authorization: Bearer 0123456789abcdef0124' /api/v1/silence)" 401
    assert_equal "$(status_of "${ask[@]}" -H 'Authorization: Bearer 0123456789abcdef0123' /api/v1/silence)" 200
    assert_equal "$(curl_dashboard -s "http://$listen/api/v1/state" | jq -r .silencing)" token
    stop_daemon watch

    start_watch --listen "0.0.0.0:${listen##*:}"
    wait_until 10 curl -sf "http://$listen/healthz"
    assert_equal "$(status_of "${ask[@]}" /api/v1/silence)" 403
    assert_equal "$(curl_dashboard -s "http://$listen/api/v1/state" | jq -r .silencing)" off
    run --separate-stderr cx-health dashboard
    assert_json .may_silence false
    assert_equal "$(status_of /api/v1/state)" 401
    assert_equal "$(status_of /metrics)" 200 # for Prometheus
}

# bats test_tags=long
@test "--peer-listen: other watchers are served there, and an address in use is an error" {
    local peer_port
    peer_port=$(free_port)
    write_policies
    start_fake "$(all_say)"
    run --separate-stderr timeout 10 cx-health watch --policy "$HEALTH" --alerts "$ALERTS" --peer-listen "$ADDRESS:$PORT"
    assert_failure
    [[ $stderr == *"$ADDRESS:$PORT"* ]]
    start_watch --peer-listen "$ADDRESS:$peer_port"
    wait_until 10 listens "$ADDRESS" "$peer_port"
}

@test "the dashboard's state names the check that explains another one" {
    write_policies
    listen=$(free_loopback):$(free_port)
    start_fake "$(all_say '.certificate.not_after = (now + 86400 | todate) | .certificate.ca_not_after = .certificate.not_after')"
    start_watch --listen "$listen"
    wait_until 10 state_has '[.checks[] | select(.explained_by) | .name, .explained_by] == ["cert_expiry", "ca_expiry"]'
    validate_schema watch-state "$(curl_dashboard -sf "http://$listen/api/v1/state")"
}
