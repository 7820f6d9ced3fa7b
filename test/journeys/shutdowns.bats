#!/usr/bin/env bats
# A soak test of doc/alerts.md: a host that is shut down pages, unless it is in maintenance. Three hosts; node_down fires after 20 s.
# bats file_tags=long

load journey

export BATS_TEST_TIMEOUT=3000

setup_file() {
    begin_journey 3
    start_hook
    make_cluster 3
    send_alerts_to_hook
    as_user node-1 'sudo caxton edit alerts --merge -' >&2 \
        <<<'alerts: {critical: [{name: node_down, condition: node_unreachable > 20s, action: page_oncall}]}'
    touch "$HOOKED/received"
    as_user node-1 'sudo cx-agents deploy --node node-2 -' >&2 \
        <<<'{"id":"slow","protocol":"lines","command":["sh","-c","while read -r l; do sleep 3; echo done; done"]}'
}

# pages STATUS: prints name and subject of each.
pages() {
    jq -r --arg status "$1" 'select(.path == "/page").body.alerts[] | select(.status == $status) | "\(.name) \(.subject)"' "$HOOKED/received"
}

has_paged() { # STATUS COUNT
    (($(pages "$1" | grep -cx 'node_down node-2') == $2))
}

node_down_is() { # STATE
    on node-1 cx-health alerts --json | jq -e --arg state "$1" 'any(.alerts[]; .name == "node_down" and .subject == "node-2" and .state == $state)'
}

shut_down() {
    on node-2 systemctl poweroff || true # the shutdown may end the command
    wait_until 120 is_gone "$(<"$MACHINES/node-2.pid")"
    outside ip link delete node-2 2>/dev/null || true # it may have gone with the machine
    rm "$MACHINES/node-2.pid"
}

@test "ten reboots in maintenance page never" {
    for _ in {1..10}; do
        as_user node-1 'sudo cx-drain enter node-2 --mode maintenance'
        shut_down
        wait_until 150 node_down_is silenced
        power_on node-2
        wait_until 60 as_user node-1 'sudo cx-drain exit node-2'
        wait_until 120 node_down_is resolved

        assert_equal "$(pages firing)" ""
    done
}

@test "five shutdowns of a busy host, each after the all-clear, page five times" {
    local round
    for round in {1..5}; do
        wait_until 30 as_user node-1 'sudo cx-queue send --to slow --text work'
        shut_down
        wait_until 150 has_paged firing "$round"
        power_on node-2
        wait_until 450 has_paged resolved "$round" # a host that has failed again must stay well for 5 minutes
    done

    assert_equal "$(pages firing | wc -l)" 5
}
