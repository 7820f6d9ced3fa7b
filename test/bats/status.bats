#!/usr/bin/env bats
# What `caxton status` shows a person at a terminal. Three real nodes; the tests build on each other.
# bats file_tags=default

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    cd "$BATS_FILE_TMPDIR" || return
    local-cluster up --nodes 3 --base "$CX_NETWORK" >started 3>&-
    mkdir -p team/{policies,secrets}
    # The load of the machine that runs the tests must not count.
    echo 'health_checks: {node_health: {checks: [cpu_usage <= 100%, memory_usage <= 100%, disk_usage <= 100%]}}' >team/policies/health.yaml
    echo 'alerts: {disabled: [high_cpu_usage, disk_space_low]}' >team/policies/alerts.yaml
    local-cluster exec node-1 -- cx-config apply team >applied
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    cd "$BATS_FILE_TMPDIR" || return
    eval "$(local-cluster env node-1)"
}

teardown() {
    end_daemons
}

# on_terminal COMMAND: sets output and lines to what a terminal gets, and status.
on_terminal() {
    run bash -o pipefail -c 'script -qec "$1" /dev/null </dev/null | sed "s/\r$//"' - "$1"
}

# status_shows REGEX
status_shows() {
    on_terminal "caxton status"
    [[ $output =~ $1 ]] || fail "$output"
}

has_sound_backup() {
    { cx-health all || true; } | jq -e '.checks[] | select(.name == "backup" and .node_id == "node-1").status == "ok"'
}

assert_fits() {
    (($(LC_ALL=C.UTF-8 wc -L <<<"$output") <= 80)) || fail "wider than 80 columns: $output"
}

@test "a healthy cluster takes a few lines, which say that nobody is paged" {
    wait_until 30 status_shows '^OK .*nobody is paged: `sudo caxton setup`'
    on_terminal "caxton status"
    assert_success
    assert_fits
    ((${#lines[@]} <= 7))
    assert_line 'Hosts     3 of 3 up: node-1, node-2, node-3'
    assert_line --regexp '^Backups +✗ not set up'
    assert_line 'Settings  version 1'
}

@test "--full and --table show every check in words, and a pipe gets JSON" {
    local command
    for command in "caxton status --full" "caxton status --full | cat" "caxton status --table" "cx-health certs node-2"; do
        on_terminal "$command"
        assert_line --regexp 'node-2 +cert_expiry +90 days '
    done
    for command in "caxton status | cat" "caxton status --json" "caxton status --full --json"; do
        on_terminal "$command"
        assert_json '[.checks[] | select(.name == "cert_expiry") | .unit == "seconds" and .value > 7000000]' '[true,true,true]'
    done
}

@test "receivers are named by type, without their secrets" {
    echo "http://$CX_NETWORK.11:9/hunter2" >team/secrets/hook
    echo 'alerts: {disabled: [high_cpu_usage, disk_space_low], actions: {page_oncall: {type: ntfy, url_file: secrets/hook}}}' >team/policies/alerts.yaml
    cx-config apply team >applied
    wait_until 30 status_shows 'Alerts +pages go to ntfy \(page_oncall\)'
    on_terminal "caxton status"
    refute_output --partial hunter2
}

@test "a backup that was found damaged is a problem until the next one is made, and its loss is confirmed" {
    local pack
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >team/policies/backup.yaml
    cx-config apply team >applied
    cx-backup keygen >keys
    cx-backup create >created
    wait_until 30 status_shows 'Backups +✗ .*; [0-9]+ seconds? old; none\s+yet\s+of\s+node-2,\s+node-3'
    while read -r pack; do
        dd if=/dev/zero of="$pack" bs=1 seek=300 count=20 conv=notrunc status=none
    done < <(find storage -name '*.zst*')
    run -1 cx-backup verify
    wait_until 30 status_shows 'WARNING   backup on node-1.*damaged'
    on_terminal "caxton status"
    assert_failure 1
    assert_fits

    cx-backup create >created
    cx-backup verify
    cx-backup confirm # the first backup lacks what has changed since
    wait_until 30 has_sound_backup
    rm team/policies/backup.yaml # without a kit, the hosts would stay not recoverable
    cx-config apply team --force >applied
    wait_until 30 status_shows '^OK '
}

@test "a service that fails on two hosts is the first entry, and its plugin's text stays text" {
    local node
    printf '#!/bin/sh\nprintf "\\033[2Jno database %s"; exit 2\n' "$(printf '日本語%.0s' {1..20})" >plugin
    chmod +x plugin
    for node in node-2 node-3; do
        mkdir -p "$CX_CLUSTER_DIR/$node/etc/services"
        printf 'user: %s\nchecks: {page: {exec: [%s]}}\n' "$(id -un)" "$PWD/plugin" >"$CX_CLUSTER_DIR/$node/etc/services/shop.yaml"
    done
    wait_until 60 status_shows '^Backups [^A-Z]*No restore[^A-Z]*CRITICAL  shop.page on node-2, node-3, since '
    on_terminal "caxton status"
    assert_failure 1
    assert_fits
    assert_output --partial 'no database'
    refute_output --partial $'\e'
    assert_line --regexp '^ +Run: caxton runbook service-down shop$'
}

@test "a task's warning is in its run, and in the report and the status of another host, but hidden from a viewer" {
    cx-ca issue --operator eve --role viewer --validity 10d --output eve >issued
    run -0 caxton maintenance monthly --task certificate_rotation_check --table
    assert_line --regexp '^warning +operator eve: '

    eval "$(local-cluster env node-2)"
    run -0 --separate-stderr caxton maintenance report
    validate_schema cx-health-tasks
    assert_json '[.tasks[] | .node_id, .task, .status, .findings[].subject]' '["node-1","certificate_rotation_check","warning","operator eve"]'
    run --separate-stderr caxton status
    assert_json '[.task_warnings[] | .node_id, .subject]' '["node-1","operator eve"]'
    status_shows 'certificate_rotation_check on node-1'
    CX_CERT_DIR=$PWD/eve run -0 --separate-stderr caxton maintenance report
    assert_json '[.tasks[] | .status, .findings[].message]' '["warning","(hidden)"]'

    echo '{' >"$CX_CLUSTER_DIR/node-1/log/reports/certificate_rotation_check/9999.json"
    run -1 --separate-stderr caxton maintenance report node-1
    assert_json '[.tasks[].status]' '["failed"]'
    rm -r "$CX_CLUSTER_DIR/node-1/log/reports"
}

@test "a dead host is one entry" {
    local-cluster kill node-3 >killed
    wait_until 60 status_shows '^Backups [^A-Z]*No restore[^A-Z]*CRITICAL  node-3 is down, since '
    on_terminal "caxton status"
    assert_failure 1
    assert_fits
    assert_line --regexp '^ +Run: caxton runbook node-failure node-3$'
    assert_line 'Hosts     2 of 3 up; down: node-3'
    refute_line --regexp '^[A-Z]+ +(cluster_membership|.* on .*node-3)'
}

@test "upgrade_planning does not count a dead node as there" {
    local-cluster kill node-3 >killed
    run -0 --separate-stderr "$CX_ROOT/libexec/tasks/upgrade_planning"
    assert_json '[.facts.preconditions[] | select(.name | IN("every node is there", "one node may be away")).ok]' '[false,false]'
}
