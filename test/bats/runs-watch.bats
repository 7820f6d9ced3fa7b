#!/usr/bin/env bats
# What the watchers make of runs: the checks of jobs and of the patching, their alerts, and the dashboard. Three real nodes.
# bats file_tags=long

load common
load browser

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    cd "$BATS_TEST_TMPDIR" || return
    local-cluster up --nodes 3 --base "$CX_NETWORK" >started
    eval "$(local-cluster env node-1)"
    mkdir -p team/policies
    echo 'health_checks: {node_health: {interval: 1s, timeout: 1s}}' >team/policies/health.yaml
    echo "alerts: {actions: {send_alert: {type: log}, page_oncall: {type: exec, command: [/bin/sh, -c, 'cat >>$PWD/pages']}}}" >team/policies/alerts.yaml
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >team/policies/backup.yaml
    cx-config apply team >applied
}

teardown() {
    end_daemons
    local-cluster down --purge >"$BATS_TEST_TMPDIR/down"
}

on() {
    local-cluster exec "node-$1" -- "${@:2}"
}

# describe_job YAML: the job shop.import, on node-3 only.
describe_job() {
    mkdir -p "$CX_CLUSTER_DIR/node-3/etc/services"
    printf 'user: %s\njobs: {import: %s}\n' "$(id -un)" "$1" >"$CX_CLUSTER_DIR/node-3/etc/services/shop.yaml"
    wait_until 30 check_is shop.import ok
}

check_is() {
    { cx-health all --all || true; } | jq -e --arg name "$1" '.checks[] | select(.name == $name)' >check
    [[ $(jq -r .status check) == "$2" ]] || fail "$(<check)"
}

# was_paged ALERT TEXT
was_paged() {
    jq -se --arg name "$1" --arg text "$2" 'any(.[].alerts[]; .name == $name and .status == "firing" and (.message | contains($text)))' pages
}

# save_patch ID STATUS: a run of the patching on node-3, on every node.
save_patch() {
    local number run
    run=$(jq -nc --arg id "$1" --arg status "$2" '{id: $id, name: "patch", kind: "patch", node_id: "node-3", by: "<b>olga</b>",
        started_at: (now | todate), status: $status, summary: "shop is down", rev: 3}')
    for number in 1 2 3; do
        curl -sfk -X PUT --cert "$CX_CERT_DIR/operator.crt" --key "$CX_CERT_DIR/operator.key" --json "$run" \
            "https://$CX_NETWORK.1$number:8080/api/v1/runs/$1"
    done
}

# page_lists TEXT: name, kind, status and node of each run.
page_lists() {
    # shellcheck disable=SC2016 # jq's variable
    browse --arg text "$1" '{do: "wait", seconds: 60, is: $text, script: "return [...document.querySelectorAll(\"#runs tr\")]
        .map((row) => [...row.children].slice(0, 4).map((cell) => cell.textContent).join(\" \")).sort().join(\"; \")"}'
}

@test "a failed job and a failed patching page, also from a drained host; runs are on the dashboard" {
    describe_job "{schedule: '0 3 29 2 *', run: [/bin/sh, -c, 'echo first; echo \"no <i>such</i> table\"; exit 3']}"
    cx-drain enter node-3 >drained
    on 1 cx-backup keygen --quiet >keys

    run on 3 cx-runs start shop.import
    run on 3 cx-runs start shop.import
    save_patch 1-patch failed
    on 1 cx-backup run
    on 1 dr-drill --no-start

    wait_until 60 was_paged service_down 'on node-3 with exit status 3: no <i>such</i> table'
    wait_until 60 was_paged patching_failed 'maintenance patch --resume` on node-3'
    run -1 --separate-stderr cx-health services shop --all
    assert_json '[.checks[] | .name, .status, .advisory]' '["shop.import","critical",true]'
    validate_schema cx-health
    run -0 --separate-stderr on 3 cx-health run-checks shop --once
    validate_schema cx-health-run-checks
    open_page
    page_lists 'backup backup ok node-1; drill drill ok node-1; patch patch failed node-3; shop.import job failed, exit 3 node-3'
    shows 1 '#runs b, #services i' 0
    run -0 curl_dashboard -sf "http://$CX_NETWORK.11:9180/api/v1/state"
    validate_schema watch-state

    save_patch 2-patch ok
    wait_until 30 check_is patching ok
}

@test "a backup and a drill that fail are runs" {
    on 1 cx-backup keygen --quiet >keys
    on 1 cx-backup create >created
    rm -r storage
    touch storage

    run on 1 cx-backup run
    assert_failure
    run -1 on 1 dr-drill --no-start

    run -0 --separate-stderr cx-runs list
    assert_json '[.runs[] | "\(.kind) \(.status) \(.summary != null)"] | sort' '["backup failed true","backup ok false","drill failed true"]'
}

# knows_job NUMBER: the watcher of that node shows the job.
knows_job() {
    curl -sf --oauth2-bearer "$(on "$1" cx-health dashboard --json | jq -r .token)" "http://$CX_NETWORK.1$1:9180/api/v1/state" | grep shop.import
}

@test "a job pages when its only host is dead, also by watchers that were restarted since" {
    local number
    describe_job "{schedule: '* * * * *', run: [/bin/true]}"
    for number in 1 2; do
        wait_until 30 knows_job "$number"
    done

    local-cluster kill node-3
    local-cluster restart node-1 watch
    local-cluster restart node-2 watch

    wait_until 400 was_paged service_down 'has not started on node-3'
}
