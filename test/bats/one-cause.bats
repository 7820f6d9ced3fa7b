#!/usr/bin/env bats
# One cause, one message: node-1 checks ten sites on node-3. Three real nodes.

load common
load fake

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    cd "$BATS_TEST_TMPDIR" || return
    local-cluster up --nodes 3 --base "$CX_NETWORK" >started
    eval "$(local-cluster env node-1)"
    mkdir -p team/policies www "$CX_CLUSTER_DIR/node-1/etc/services"
    echo 'health_checks: {node_health: {interval: 1s, timeout: 1s}}' >team/policies/health.yaml
    cat >team/policies/alerts.yaml <<END
alerts:
  actions: {send_alert: {type: log}, page_oncall: {type: exec, command: [/bin/sh, -c, 'cat >>$PWD/pages']}}
  critical: [{name: node_down, condition: node_unreachable > 15s, action: page_oncall}]
END
    cx-config apply team >applied
    : >pages
    local number
    for number in {0..9}; do
        echo "checks: {page: {http: 'http://$CX_NETWORK.13:8000/', interval: 2s}}" >"$CX_CLUSTER_DIR/node-1/etc/services/site$number.yaml"
    done
    start_daemon sites /usr/bin/python3 -m http.server --bind "$CX_NETWORK.13" --directory www 8000
    wait_until 10 listens "$CX_NETWORK.13" 8000
    wait_until 30 sites_are_healthy
}

teardown() {
    end_daemons
    local-cluster down --purge >"$BATS_TEST_TMPDIR/down"
}

sites_are_healthy() {
    cx-health services | jq -e '[.checks[] | select(.status == "ok" and (.name | endswith(".page")))] | length == 10'
}

# sites_follow CAUSE: all ten alerts have fired, and follow from node-3.
sites_follow() {
    cx-health alerts | jq -e --arg cause "$1" \
        '[.alerts[] | select(.fired_at and .inhibited_by == $cause and .cause_subject == "node-3" and .name == "service_down")] | length == 10'
}

# paged LINES: name and subject of each firing page.
paged() {
    assert_equal "$(jq -r '.alerts[] | select(.status == "firing") | "\(.name) \(.subject)"' pages | sort)" "$1"
}

@test "a host with ten sites loses power: one page, which names the sites" {
    local-cluster kill node-3 >killed
    stop_daemon sites

    wait_until 30 sites_follow node_down
    wait_until 60 paged 'node_down node-3'

    assert_equal "$(jq -r '.alerts[0] | .headline, (.affected | sort | join(" "))' pages)" $'node-3 is down\n'"$(echo site{0..9})"
    run --separate-stderr cx-health alerts
    validate_schema cx-health-alerts
    run cx-health alerts --table
    assert_line --index 1 --partial 'node-3 is down, since '
    refute_output --partial service_down
}

# bats test_tags=long
@test "sites of a host in maintenance are quiet, and page when they still fail after it" {
    cx-drain enter node-3 --mode maintenance >entered
    stop_daemon sites

    wait_until 30 sites_follow maintenance
    paged ''
    cx-drain exit node-3 >left

    wait_until 60 paged "$(printf 'service_down site%s\n' {0..9})"
}
