#!/usr/bin/env bats
# One cluster goes through a join, a drain, a restore and an upgrade, while 100 messages a second flow.
# bats file_tags=long

load common
load load
load versions

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK CX_CLUSTER_WATCH=yes
    local-cluster up >"$BATS_TEST_TMPDIR/up"
    eval "$(local-cluster env node-1)"
    cd "$CX_CLUSTER_DIR" || return
    cx-backup keygen --quiet --output keys
}

teardown() {
    touch "$BATS_TEST_TMPDIR/load/stop" 2>/dev/null || true
    end_daemons
    local-cluster down --timeout 5
}

join_node_4() {
    start_daemon ca cx-ca serve --listen "$CX_NETWORK.11:8443"
    wait_until 20 curl -sS --insecure --max-time 2 "https://$CX_NETWORK.11:8443/ca.crt"
    (umask 077 && cx-ca token create --node-id node-4 | jq -r .token >node-4.token)
    cx-join join --token-file node-4.token --config node-4/etc/config.yaml --bind-addr "$CX_NETWORK.14:7946" \
        --api-addr "$CX_NETWORK.14:8080" --data-dir node-4/data --cert-dir node-4/certs --log-dir node-4/log \
        --run-dir node-4/run --gossip-profile local
    stop_daemon ca
    local-cluster start node-4
    wait_until 60 cx-node status --node node-4
}

# deploy_counter NUMBER: an agent on that node, which writes each message into a ledger and answers with their number.
deploy_counter() {
    jq --arg id "counter-$1" '.id = $id' "$CX_ROOT/share/agents/counter.json" >spec.json
    cx-agents deploy spec.json --node "node-$1" --wait 60s
}

lose_and_restore_node_3() {
    assert_equal "$(cx-queue send --to counter-3 --wait 20s | jq .reply.count)" 1
    local-cluster exec node-3 -- cx-backup create --repo backups --recipients-file keys/recipients.txt --sign-key keys/sign.key
    local-cluster kill node-3
    rm -r node-3/data
    run -0 --separate-stderr local-cluster exec node-3 -- cx-restore run --latest --repo backups --identity keys/identity.txt \
        --trusted-key keys/sign.pub
    assert_json '[.restored, .verified]' '[["agent_registry","agent_state","message_queues"],true]'
    local-cluster start node-3
    assert_equal "$(cx-queue send --to counter-3 --wait 60s | jq .reply.count)" 2
}

@test "a node joins, one is drained, one is restored, and all are upgraded: no message is refused, lost or done twice" {
    local number
    make_versions
    join_node_4
    for number in 2 3 4; do
        deploy_counter "$number"
    done
    start_load "$BATS_TEST_TMPDIR/load" 50 load counter-2/node-1 counter-4/node-1
    wait_until 60 test -s "$BATS_TEST_TMPDIR/load/counter-4.results"

    run -0 --separate-stderr cx-drain enter node-2 --reason "new disk"
    assert_json '[.state, .remaining]' '["drained",0]'
    cx-drain exit node-2
    lose_and_restore_node_3
    rolling-upgrade --to "$NEW" --upgrade-command "$SWITCH" --canary-duration 2s --batch-delay 0s --yes

    end_load "$BATS_TEST_TMPDIR/load"
    wait_until 120 queues_are_empty
    for number in 2 4; do
        run -0 --separate-stderr judge_load "$BATS_TEST_TMPDIR/load" "counter-$number" "node-$number/data/agents/counter-$number/log.ndjson"
        assert_json '[.sent >= 10, .failed, .lost, .twice]' '[true,0,0,0]'
    done
    run -0 --separate-stderr cx-node status --all
    assert_json '[.nodes[].version] | [length, unique[]]' "[4,\"$NEW\"]"
}
