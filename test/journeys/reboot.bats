#!/usr/bin/env bats
# A rolling reboot of three hosts with two services each, behind HAProxy, typed by the sudo user on one of those hosts.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load balancer

setup_file() {
    local name
    begin_journey 3
    start_hook
    make_cluster 3
    start_balancer shop:8001 search:8002
    add_server shop 8001
    add_server search 8002 "ready_within: 90s"
    for name in node-{1,2,3}; do
        echo "alerts: {actions: {send_alert: {type: log}, page_oncall: {type: webhook, url: '$HOOK'}}}" >"$MACHINES/$name/etc/caxton/policies/alerts.yaml"
    done
    # Other units reload systemd during a boot. This does so while the unit that continues the run is starting.
    install -D -m 644 /dev/stdin "$MACHINES/node-1/usr/lib/systemd/system/cx-resume.service.d/reload.conf" \
        <<<$'[Service]\nExecStartPre=+systemctl daemon-reload'
}

# delay_search SECONDS: from its next start on.
delay_search() {
    echo "$1" | tee "$MACHINES"/node-{1,2,3}/etc/search.delay
}

# start_typing COMMAND: on node-1. It returns at once, since node-1 will reboot.
start_typing() {
    : >"$HOOKED/received"
    mapfile -t boots < <(cat "$MACHINES"/node-{1,2,3}.pid)
    on node-1 systemd-run --quiet --uid ops --property StandardOutput=truncate:/var/log/typed bash -ec "$1"
}

has_rebooted() { # NUMBER
    [[ $(<"$MACHINES/node-$1.pid") != "${boots[$1 - 1]}" ]] && is_up "node-$1"
}

# journal: of the newest run.
journal() {
    local files=("$MACHINES"/node-1/{root,home/ops}/.local/state/cx/runs/*/rolling-run/*/journal.ndjson)
    cat "$(realpath -se -q "${files[@]}" | awk -F/ '{print $(NF - 1) "\t" $0}' | sort | tail -n 1 | cut -f 2)"
}

has_ended_after_boot() {
    has_rebooted 1 && journal | jq -se 'map(select(.phase == "run").status) | index("resumed") and last != "resumed"'
}

# reboot_all COMMAND [RATE]: while each service gets RATE requests a second (50). Nobody types --resume.
reboot_all() {
    start_load 8001 "${2:-50}"
    start_load 8002 "${2:-50}"

    start_typing "$1"
    wait_until 600 has_ended_after_boot || fail "$(on node-1 sh -c 'tail -n 30 /var/log/typed; journalctl -u cx-resume')"

    run journal
    jq -se 'last.status == "done"' <<<"$output" || fail "$(tail <<<"$output")"
    has_rebooted 2
    has_rebooted 3
    is_balanced shop
    is_balanced search
    assert_no_request_failed 8001
    assert_no_request_failed 8002
    grep "the run continues by itself" "$MACHINES/node-1/var/log/typed"
    assert_equal "$(find "$MACHINES/node-1/etc/systemd/" -name 'cx-resume*')" ""
    run -1 grep -E 'service_down|node_down' "$HOOKED/received"
}

@test "a rolling reboot, the caller's own host included: no request fails, nobody is paged, nobody resumes it" {
    delay_search 5
    reboot_all "sudo caxton rolling-run --yes -- systemctl reboot" 20
}

@test "the same with a service that needs 40 s to start, without sudo, and with --service for the other service" {
    delay_search 40
    reboot_all "caxton rolling-run --yes --service shop -- sh -c 'sync && systemctl reboot'"
}

@test "a reboot that nobody could foresee: the other service is awaited, and drained on the next host" {
    delay_search 15
    install -m 755 /dev/stdin "$MACHINES/node-2/usr/local/bin/update" <<<$'#!/bin/sh\nsystemctl reboot'
    cp -p "$MACHINES"/node-{2,3}/usr/local/bin/update

    run --separate-stderr as_user node-1 "sudo caxton rolling-run --yes --service shop --nodes node-2,node-3 -- update"

    assert_success
    assert_json 'select(.step == "drain_traffic" and .status == "progress") | [.node_id, .detail.services]' '["node-3",["search","shop"]]'
    on node-3 caxton service check search
}

@test "a running job is awaited; one that outlasts the drain deadline stops the run, and the host serves again" {
    on node-2 systemd-run --quiet --unit cx-job-shop.import sleep infinity

    run -1 as_user node-1 "sudo caxton rolling-run --yes --nodes node-2 --drain-deadline 5s -- touch /run/changed"

    assert_output --partial "cx-job-shop.import.service still runs"
    on node-2 test ! -e /run/changed
    is_balanced shop
    on node-2 systemctl stop cx-job-shop.import
    as_user node-1 "sudo caxton rolling-run --resume"
    on node-2 test -e /run/changed
}
