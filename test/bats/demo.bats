#!/usr/bin/env bats
# The tour that a newcomer takes first: README.md begins with it.

load common

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
}

teardown() {
    end_daemons
    [[ ! -e $CX_CLUSTER_DIR/cluster.json ]] || local-cluster down --timeout 5
    [[ -z $(processes) ]]
}

processes() {
    pgrep -f -- "--config $CX_CLUSTER_DIR" || true
}

no_processes() {
    [[ -z $(processes) ]]
}

log_has() {
    grep -q -- "$1" "$BATS_TEST_TMPDIR/demo.log"
}

# has_come_to WORDS PID: also when the demo has ended before.
has_come_to() {
    log_has "$1" || is_gone "$2"
}

# part_1_ran: three nodes; one is killed, and its agent answers from another one.
part_1_ran() {
    local first second
    assert_success
    assert_output --regexp "node-3 +$CX_NETWORK.13:7946 +alive "
    assert_output --regexp "node-[1-3] +$CX_NETWORK.1[1-3]:7946 +failed "
    assert_output --partial '"are you still there?"'
    first=$(grep -oP '^  \Knode-[1-3]$' <<<"$output")
    second=$(grep -oP 'answer comes from \Knode-[1-3]' <<<"$output")
    [[ $first != "$second" ]]
    assert_output --partial "local-cluster down"
}

# part_2_ran: the lines that say how each step ended.
part_2_ran() {
    assert_output --regexp "node-4 +$CX_NETWORK.14:7946 +alive "
    assert_output --partial '"state":"drained","remaining":0'
    assert_output --partial '"restored":["agent_registry","agent_state","message_queues"],"verified":true'
    # An agent counts on where its backup ended.
    assert_output --regexp $'\n  1\n.*\n  2\n'
    assert_equal "$(grep -cE '^  counter(-4)?: [1-9][0-9]+ sent, 0 refused, 0 lost, 0 done twice$' <<<"$output")" 2
}

# leaves_all_well NODES
leaves_all_well() {
    run --separate-stderr local-cluster status
    assert_json '[.nodes[] | "\(.gossip.state) \(.node.state) \(.alive)"] | unique' "[\"running running $1\"]"
    assert_json '.count' "$1"
}

@test "the demo shows every step, loses no message, and leaves four upgraded nodes" {
    run demo
    part_1_ran
    part_2_ran
    leaves_all_well 4
    run --separate-stderr local-cluster exec node-1 -- cx-node status --all
    assert_json '[.nodes[].version] | unique | length' 1
    [[ "cx-node $(jq -r '.nodes[0].version' <<<"$output")" != "$(cx-node --version)" ]]
}

# bats test_tags=long
@test "demo --quick ends after the first part; run again, it begins with a new cluster" {
    local ca
    run demo --quick
    part_1_ran
    refute_output --partial "node-4"
    leaves_all_well 3
    ca=$(<"$CX_CLUSTER_DIR/node-1/certs/ca.crt")

    run demo --quick
    part_1_ran
    leaves_all_well 3
    [[ $(<"$CX_CLUSTER_DIR/node-1/certs/ca.crt") != "$ca" ]]
}

@test "a cluster that the demo did not make is left alone" {
    local-cluster up --nodes 1 >"$BATS_TEST_TMPDIR/up"
    run demo
    assert_failure 73
    local-cluster status | jq -e '.nodes[0].node.state == "running"'
}

@test "Ctrl-C at any step leaves no process behind" {
    local words pid
    for words in "1. Start" "cx-join join" "rolling-upgrade --to"; do
        : >"$BATS_TEST_TMPDIR/demo.log"
        start_daemon demo env --default-signal=INT demo
        pid=$daemon_pid
        wait_until 120 has_come_to "$words" "$pid"
        log_has "$words"
        [[ $words != "1. Start" ]] || wait_until 30 processes_appear

        kill -INT -- "-$pid"
        wait_until 30 is_gone "$pid"

        no_processes || fail "after Ctrl-C at $words: $(pgrep -af -- "--config $CX_CLUSTER_DIR")"
        wait_until 10 session_is_gone "$pid" # the daemons have sessions of their own
        log_has "stopping the cluster"
        stop_daemon demo
        assert_equal "$daemon_status" 130
    done
}

processes_appear() {
    [[ -n $(processes) ]]
}
