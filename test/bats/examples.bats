#!/usr/bin/env bats
# The files of share/examples, on one local cluster.
# bats file_tags=ci

load common
load shop

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_WATCH=yes CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    cd "$BATS_FILE_TMPDIR" || return
    make_shop "$PWD/shop"
    local-cluster up >up.log
    mkdir -p settings/services
    describe_shop >settings/services/shop.yaml
    echo 'checks: {nightly: {beat: 25h}}' >settings/services/files.yaml
    local-cluster exec node-1 -- cx-config apply settings >applied
}

teardown_file() {
    local-cluster down --timeout 10
}

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster
    eval "$(local-cluster env node-1)"
    PATH=$shop/bin:$PATH
    examples=$CX_ROOT/share/examples
    wait_until 60 cx-health services shop --all --wait 0s
}

@test "examples: rolling-restart restarts each node while only that one is drained, and leaves no mark" {
    local before
    before=$(cx-node status --all | jq -c '[.nodes[].pid]')
    cx-health all --all --wait 1m

    # shellcheck disable=SC2016 # the new shell expands it
    "$examples/rolling-restart" sh -c 'cx-drain status --all | jq -r ".nodes[] | select(.state != \"active\").node_id" >>out
        local-cluster stop "$0" && { local-cluster start "$0" >/dev/null & }'

    assert_equal "$(sort out | xargs)" "node-1 node-2 node-3"
    run -0 cx-node status --all
    assert_json "[.nodes[] | select(.pid | IN(${before}[]) | not).state]" '["active","active","active"]'
    run -0 cx-health alerts
    assert_json .silences '[]'
}

@test "examples: the Ansible task passes when the service is healthy again, and ends its silence" {
    need ansible-playbook
    touch "$shop/node-1/down" # until its restart
    echo "[{hosts: all, gather_facts: false, tasks: [{import_tasks: $examples/restart-task.yml, vars: {service: shop}}]}]" >play.yml

    run -0 env PYTHONDONTWRITEBYTECODE=1 timeout 300 ansible-playbook -i here, -c local -e ansible_python_interpreter=/usr/bin/python3 play.yml </dev/null

    assert_log restart@1
    run -0 cx-health alerts
    assert_json .silences '[]'
}

@test "examples: backup-from-cron is silent about a good backup, and a failed one is a critical check" {
    mkdir files
    echo data >files/file
    cx-backup keygen >/dev/null

    run -0 "$examples/backup-from-cron" files.nightly --path "$PWD/files" --repo "$PWD/backups"
    assert_output ''
    run -0 cx-backup list --repo backups
    assert_json '.backups | length' 1

    run ! "$examples/backup-from-cron" files.nightly --path "$PWD/gone" --repo "$PWD/backups"
    assert_output --partial "$PWD/gone"
    run -1 cx-health services files
    assert_json '[.checks[] | .name, .status]' '["files.nightly","critical"]'
}

@test "examples: bundle-sick-hosts has the logs of the host with a critical check, and of no other" {
    echo "the disk is on fire" >"$CX_CLUSTER_DIR/node-3/log/own.log"
    touch "$shop/node-3/down"
    wait_until 30 eval '{ cx-health services shop --node node-3 || true; } | jq -e ".status == \"critical\""'

    run -0 --separate-stderr "$examples/bundle-sick-hosts" evidence

    assert_equal "$(echo evidence/*)" "evidence/cluster.tar.gz evidence/node-3.tar.gz"
    tar -xzOf evidence/node-3.tar.gz --wildcards '*/own.log' | grep "on fire"
}
