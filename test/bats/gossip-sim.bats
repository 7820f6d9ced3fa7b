#!/usr/bin/env bats
# cx-gossip sim: what it reports follows from the faults, and from nothing but its options.
# bats file_tags=default

load common

setup() { export CX_CONFIG=/nonexistent/config.yaml; }

simulate() {
    run --separate-stderr cx-gossip sim "$@"
    assert_success
}

@test "sim: all killed nodes are found and no other, and a seed always gives the same output" {
    simulate --nodes 50 --kill 5 --loss 0.05 --duration 20s --seed 7
    validate_schema cx-gossip-sim
    assert_json '[.killed, .detected, .false_positives]' '[5,5,0]'
    # No suspicion among 45 or more nodes is shorter than 4 s * log10(45).
    assert_json '.detected_first_ms.min > 6600 and .detected_all_ms.max > .detected_first_ms.max' true
    [[ $(cx-gossip sim --nodes 50 --kill 5 --loss 0.05 --duration 20s --seed 7) == "$output" ]]
    [[ $(cx-gossip sim --nodes 50 --kill 5 --loss 0.05 --duration 20s --seed 8 | jq .detected_all_ms) != $(jq .detected_all_ms <<<"$output") ]]
}

@test "sim: what does not happen within the duration is null" {
    simulate --nodes 10 --kill 1 --loss 1 --duration 2s
    validate_schema cx-gossip-sim
    assert_json '[.converged_ms, .detected, .detected_all_ms.max, .simulated_ms]' '[null,0,null,4000]'
}

@test "sim: an update reaches 100 nodes within 3.2 s, and later on a slow network" {
    simulate --nodes 100 --loss 0.01 --duration 4s
    assert_json '.converged_ms > 0 and .converged_ms <= 3200' true
    local fast_ms
    fast_ms=$(jq .converged_ms <<<"$output")
    simulate --nodes 100 --loss 0.01 --duration 4s --latency 200ms
    assert_json ".converged_ms > $fast_ms" true
}

@test "sim: under heavy loss healthy nodes are declared failed, and so are very slow nodes" {
    simulate --nodes 10 --loss 0.9
    assert_json '.false_positives > 0' true
    simulate --nodes 10 --slow 2 --slow-by 20s
    assert_json .slow_failed 2
}

@test "sim: a partition heals, and nodes that restart are not accused" {
    simulate --nodes 20 --partition 0.3
    assert_json '[.cut_off, .false_positives, .healed_ms > 100]' '[6,0,true]'
    simulate --nodes 20 --churn 10 --kill 2
    assert_json '[.restarts > 7, .detected, .false_positives]' '[true,2,0]'
}

@test "sim: a scenario that can't be is refused" {
    local options
    for options in "--nodes 1" "--nodes 10001" "--nodes 5 --kill 5" "--nodes 5 --kill 3 --slow 2" "--loss 5" "--loss nan" \
        "--loss 0.1x" "--partition 1" "--nodes 3 --partition 0.01" "--latency 2m" "--duration 25h" "--churn 60001"; do
        # shellcheck disable=SC2086 # options and their values
        run --separate-stderr cx-gossip sim $options
        assert_error usage
    done
}

@test "sim: gives up at --timeout" {
    run --separate-stderr timeout 60 cx-gossip sim --nodes 200 --duration 24h --timeout 50ms
    assert_error timeout
}
