#!/usr/bin/env bats
# doc/patching.md: three hosts serve a shop behind HAProxy, and take their updates from a repository outside.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load balancer
load repository

setup_file() {
    local name
    begin_journey 3
    start_hook
    make_cluster 3
    start_balancer shop:8001
    start_repository node-{1,2,3}
    publish shop-base 1
    publish held 1
    for name in node-{1,2,3}; do
        on "$name" bash -ec 'apt-get update -qq; apt-get install -qq shop-base held; apt-mark hold held; echo mine >/etc/shop-base.conf
            mkdir /etc/systemd/system/shop.service.d
            printf "[Service]\nExecStartPre=/usr/lib/shop-base/start\n" >/etc/systemd/system/shop.service.d/base.conf' >&2
    done
    add_server shop 8001
    as_user node-1 'sudo cx-config pull settings; sudo sed -i "s|/\"}}|/\", interval: 2s}}|" settings/services/shop.yaml; sudo cx-config apply settings' >&2
    echo "alerts: {actions: {page_oncall: {type: webhook, url: '$HOOK'}, send_alert: {type: webhook, url: '$HOOK'}}}" |
        as_user node-1 'sudo caxton edit alerts --from -' >&2
}

# set_window BEGIN DURATION: BEGIN is for `date`. A new window makes the hosts refresh their lists.
set_window() {
    follow node-1 doc/patching.md "Turn it on" 1 "s/{.*}/{time: \"$(on node-1 date -d "$1" +%R)\", duration: $2, watch: 3s}/" >&2
}

versions() { # PACKAGE
    local name
    for name in node-{1,2,3}; do on "$name" dpkg-query -W -f '${Version}\n' "$1"; done | sort | xargs
}

has_alert() { # PATTERN
    grep -E "$1" "$HOOKED/received"
}

teardown() {
    local name
    end_daemons
    [[ -z ${BATS_TEST_COMPLETED-} && -z ${BATS_TEST_SKIPPED-} ]] || return 0
    for name in node-{1,2,3}; do
        echo "---- $name"
        on "$name" bash -c 'journalctl -n 15 -o cat -u "cx-patch*"; tail /var/lib/caxton-services/.patch/*
            tail -qn 20 ~/.local/state/cx/runs/*/patch/*/journal.ndjson' 2>&1 | cut -c-400 || true
    done
}

@test "patching: an update that needs a reboot reaches all hosts, and no request fails" {
    local before name
    before=$(cat "$MACHINES"/node-{1,2,3}.pid)
    publish held 2
    publish cx 99
    publish shop-base 2 true 'touch /run/reboot-required'
    start_load 8001 30

    set_window '1 minute ago' 2h
    wait_until 500 turns_are "ok ok ok"

    assert_no_request_failed 8001
    assert_equal "$(versions shop-base), $(versions held)" "2 2 2, 1 1 1"
    [[ $(versions cx) != *99* ]]
    for name in node-{1,2,3}; do
        run -1 grep -x "$(<"$MACHINES/$name.pid")" <<<"$before"
        assert_equal "$(<"$MACHINES/$name/etc/shop-base.conf")" mine
    done
    is_balanced shop
    run -1 has_alert 'service_down|node_down|patch'
    run --separate-stderr follow node-2 doc/patching.md "Check it"
    assert_json '.status // (.runs | map(.node_id) | sort)' $'planned\n["node-1","node-2","node-3"]'
    wait_until 60 status_says "node-1, node-2.* node-3: held: held"
}

@test "patching: an update that breaks the service reaches one host, and an alert says so; after a fix all go on" {
    local broken name
    publish shop-base 3 false
    start_load 8001 30
    set_window '10 minutes ago' 2h
    wait_until 300 turns_are failed
    broken=$(on node-1 cx-runs list --kind patch | jq -r '.runs[0].node_id')
    wait_until 120 has_alert "patch.*$broken"

    set_window '20 minutes ago' 2h
    for name in node-{1,2,3}; do
        [[ $name == "$broken" ]] || run -75 as_user "$name" 'sudo caxton maintenance patch --now --yes'
        as_user "$name" 'sudo systemctl start cx-patch'
    done
    assert_equal "$(versions shop-base | grep -o 3)" 3
    is_balanced shop 2

    publish shop-base 4
    follow "$broken" doc/patching.md "When a turn fails" 1
    set_window '30 minutes ago' 2h
    wait_until 300 turns_are "ok ok ok ok ok ok"
    assert_equal "$(versions shop-base)" "4 4 4"
    assert_no_request_failed 8001
}

@test "patching: a window that is missed raises an alert, and no turn begins after its end" {
    publish shop-base 5 true 'rm -f /srv/shop/index.html; chmod 0 /srv/shop'
    as_user node-3 'sudo caxton service drain shop'
    set_window '1 minute ago' 3m
    wait_until 400 has_alert 'timer_failed.*cx-patch'
    run on node-1 journalctl -u cx-patch
    assert_output --partial "shop on node-3 is out of service"

    as_user node-3 'sudo caxton service resume shop'
    wait_until 30 on node-1 bash -c 'caxton maintenance patch --dry-run | grep "no window is open"'
    run -1 on node-1 caxton maintenance patch
    [[ $(versions shop-base) != *5* ]]
}

@test "patching: the failure of a host that is gone is dismissed on another one" {
    run -1 as_user node-3 'sudo caxton maintenance patch --now --yes'
    power_off node-3
    turns_are failed

    follow node-2 doc/patching.md "When a turn fails" 2
    turns_are "ok failed"
    run --separate-stderr -75 as_user node-1 'sudo caxton maintenance patch --now --yes'
    assert_regex "$stderr" "node-3 does not answer"
}
