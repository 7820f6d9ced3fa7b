#!/usr/bin/env bats
# Three serf agents and three of ours, encrypted: each kind changes the key of all six.
# bats file_tags=long

load ../bats/common
load ../bats/gossip

setup() {
    need serf
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CONFIG=/nonexistent/config.yaml CX_CLUSTER_DIR=$PWD/cluster
    rings=() logs=() serfs=()
}

teardown() {
    end_daemons
    [[ ! -e cluster/cluster.json ]] || local-cluster down --timeout 5
}

ours() { cx-gossip "$@" --run-dir "$run_dir"; }
serf_keys() { serf keys -rpc-addr "${serfs[0]}:7373" "$@"; }
key_in_use() { jq -r '.[0]' "${rings[0]}"; }
all_have_only() { assert_equal "$(jq -c . "${rings[@]}" | uniq -c | xargs)" "6 [$1]"; }

six_are_alive() {
    local address
    for address in "${serfs[@]}"; do
        (($(serf members -rpc-addr "$address:7373" -status alive | wc -l) == 6)) || return
    done
    [[ $(ours status | jq .alive) == 6 ]]
}

start_serfs() {
    local name
    for name in s1 s2 s3; do
        serfs+=("$(free_loopback)") rings+=("$name.keys") logs+=("$name.log")
        cp -p "${rings[0]}" "$name.keys"
        start_daemon "$name" serf agent -node "$name" -bind "${serfs[-1]}:7946" -rpc-addr "${serfs[-1]}:7373" \
            -keyring-file "$name.keys" -join "$(ours status | jq -r .addr)"
    done
    wait_until 40 six_are_alive
}

start_nodes() {
    local-cluster up --base "$CX_NETWORK" --nodes 3 --no-watch
    rings=(cluster/node-*/certs/gossip.keys) logs=(cluster/node-*/log/gossip.log) run_dir=$PWD/cluster/node-1/run
}

count_failures() { cat "${logs[@]}" | grep -cE 'member_failed|EventMemberFailed' || true; }

rotate_by_both() {
    local old new name failures
    failures=$(count_failures)
    for _ in 1 2 3; do
        old=$(key_in_use) new=$(serf keygen)
        serf_keys -install "$new"
        serf_keys -list | grep -F -- "$new" | grep -F '[6/6]'
        serf_keys -use "$new"
        serf_keys -remove "$old"
        wait_until 5 all_have_only "$new"

        run --separate-stderr ours keys rotate
        assert_success
        assert_json '[.steps[].done]' '[6,6,6]'
        wait_until 5 jq -e --arg old "$new" '.[0] != $old' "${rings[0]}"
        wait_until 5 all_have_only "$(key_in_use)"
    done
    for name in s1 s2 s3; do ours ping "$name"; done
    six_are_alive
    assert_equal "$(count_failures)" "$failures"
}

@test "plain agents need no option: serf and cx-gossip each rotate the key of all six" {
    local name ring seed=()
    ring=$(cx-gossip keys generate --raw) run_dir=$PWD/a
    for name in a b c; do
        rings+=("$name.keys") logs+=("$name.log")
        (umask 077 && echo "$ring" >"$name.keys")
        start_member "$name" --profile lan --keyring-file "$name.keys" "${seed[@]}"
        seed=(--join "$member_address:7946")
    done
    start_serfs
    rotate_by_both
}

# bats test_tags=night
@test "nodes with gossip_keys_by: gossip: serf and cx-gossip each rotate the key of all six" {
    local node
    start_nodes
    for node in node-1 node-2 node-3; do
        echo 'gossip_keys_by: gossip' >>"cluster/$node/etc/config.yaml"
        local-cluster restart "$node" gossip
    done
    start_serfs
    rotate_by_both
}

# bats test_tags=night
@test "nodes by default: who has only the gossip key neither changes nor learns a key, and both sides name the setting" {
    local before
    start_nodes
    start_serfs
    before=$(cat "${rings[@]::3}")
    run serf_keys -install "$(serf keygen)"
    assert_failure
    assert_output --partial gossip_keys_by
    assert_equal "$(cat "${rings[@]::3}")" "$before"

    run ours keys rotate
    assert_failure
    assert_output --partial gossip_keys_by
    run serf_keys -list
    assert_success
    refute_output --partial "$(jq -er '.[1]' "${rings[0]}")"
    six_are_alive
}
