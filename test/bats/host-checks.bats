#!/usr/bin/env bats
# What the checks say of a real host whose files or daemons are not as they should be.
# bats file_tags=default

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER=$BATS_FILE_TMPDIR/cluster
    local-cluster up --nodes 3 --no-watch --dir "$CLUSTER" --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up" 3>&-
}

teardown_file() {
    local-cluster down --dir "$CLUSTER" --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    eval "$(local-cluster env node-1 --dir "$CLUSTER")"
    etc=$CLUSTER/node-2/etc
}

# check_of NAME COMMAND…: prints status and message of that check.
check_of() {
    { cx-health "${@:2}" --json || true; } | jq -r --arg name "$1" '.checks[] | select(.name == $name) | "\(.status) \(.message)"'
}

check_is() {
    check_of "${@:2}" | grep -E "^$1"
}

@test "a cluster that is not the host's own has no checks of timers" {
    run --separate-stderr cx-health all --all --json
    validate_schema cx-health
    assert_json '[.checks[] | select(.name | IN("timers", "renewal", "backup", "watcher"))]' '[]'
    assert_json '[.checks[] | select(.name == "configuration").status]' '["ok","ok","ok"]'
}

@test "of two alerts about one value, the one that fires first draws the line of the check" {
    echo 'alerts: {warning: [{name: early, condition: cert_expiry < 100d, action: send_alert},
        {name: late, condition: cert_expiry < 10d, action: send_alert}]}' >"$BATS_TEST_TMPDIR/alerts.yaml"
    check_is 'warning .*< 100d' cert_expiry certs --alerts "$BATS_TEST_TMPDIR/alerts.yaml"
}

@test "a revocation list of another CA is named by the very next check, also on its own host" {
    cx-ca init --ca-dir "$BATS_TEST_TMPDIR/other" >/dev/null
    cx-ca crl --ca-dir "$BATS_TEST_TMPDIR/other" >/dev/null
    cp "$BATS_TEST_TMPDIR/other/crl.pem" "$CLUSTER/node-2/certs"
    check_is 'critical .*node-2/certs/crl.pem' configuration certs node-2
    CX_CONFIG=$etc/config.yaml check_is 'critical .*node-2/certs/crl.pem' configuration all
    rm "$CLUSTER/node-2/certs/crl.pem"
    check_is ok configuration certs node-2
}

@test "a changed configuration is a warning until it is in force, and critical if the next start would fail" {
    cp "$etc/config.yaml" "$BATS_TEST_TMPDIR/kept"
    echo 'max_agents: 7' >>"$etc/config.yaml"
    check_is 'warning .*not in force: max_agents' configuration node node-2
    sed -i "s|^cert_dir: .*|cert_dir: $CLUSTER/node-3/certs|" "$etc/config.yaml"
    check_is 'critical .*is of node-3' configuration node node-2
    cp "$BATS_TEST_TMPDIR/kept" "$etc/config.yaml"
    check_is ok configuration node node-2
}

@test "a policy with a near name, and a secret that is not there, are named" {
    local name
    mkdir -p "$etc/policies"
    for name in alerts.yml alert.yaml Alerts.yaml; do
        echo 'alerts: {}' >"$etc/policies/$name"
        check_is "warning .*$name" configuration node node-2
        CX_CONFIG=$etc/config.yaml run --separate-stderr -1 cx-config check
        assert_json '.errors[0].file' "$etc/policies/$name"
        mv "$etc/policies/$name" "$etc/policies/alerts.yaml.bak"
    done
    check_is ok configuration node node-2

    echo "alerts: {actions: {send_alert: {type: slack, url_file: $etc/slack.url}}}" >"$etc/policies/alerts.yaml"
    check_is 'warning .*slack.url' configuration node node-2
    CX_CONFIG=$etc/config.yaml run --separate-stderr -1 cx-config check
    assert_json '.errors[0].message | contains("slack.url")' true
    rm "$etc"/policies/alerts.yaml*
}

@test "a host with a backup policy and no recent backup raises an alert" {
    mkdir -p "$etc/policies"
    echo "backup: {destinations: [{type: local, path: $BATS_TEST_TMPDIR}]}" >"$etc/policies/backup.yaml"
    check_is ok backup all node-2
    jq -n '{last_success_at: (now - 27 * 3600 | todate)}' >"$CLUSTER/node-2/data/backup.json"
    run --separate-stderr cx-health watch --once
    assert_json '[.alerts[] | select(.name == "backup_failed").subject]' '["node-2"]'
    run --separate-stderr cx-node status --node node-2
    validate_schema cx-node-status
    rm "$etc/policies/backup.yaml" "$CLUSTER/node-2/data/backup.json"
}

@test "a host whose node has not started is critical and down, also as seen from itself" {
    local-cluster kill node-3 --dir "$CLUSTER" >/dev/null
    local-cluster start node-3 gossip --dir "$CLUSTER" >/dev/null 3>&-
    wait_until 30 check_is 'critical node-3 is up, but cx-node does not run' node_reachable all --all
    wait_until 30 check_is 'critical .*cx-node does not run on node-3' cluster_membership cluster
    CX_CONFIG=$CLUSTER/node-3/etc/config.yaml wait_until 30 check_is 'critical node-3 is up' node_reachable all --all
    run --separate-stderr cx-health watch --once
    assert_json '[.alerts[] | select(.name == "node_down").subject]' '["node-3"]'
    run --separate-stderr cx-gossip members
    validate_schema cx-gossip-members

    local-cluster start node-3 --dir "$CLUSTER" >/dev/null 3>&-
    wait_until 30 check_is ok cluster_membership cluster
}
