#!/usr/bin/env bats
# remove-node: the nodes count one less afterwards, or it says that they don't.

load common
load fake

teardown() {
    local-cluster down --dir "$BATS_TEST_TMPDIR/cluster" --purge >/dev/null || true
    end_daemons
}

counts() {
    [[ $(cx-lock list --node node-2 | jq .expected) == "$1" ]]
}

has_failed() {
    cx-gossip members | jq -e --arg node "$1" 'any(.members[]; .node_id == $node and .status == "failed")'
}

@test "remove-node: a drain says how many delayed messages stay, and only --force abandons them" {
    embedded_only
    local dir=$BATS_TEST_TMPDIR/cluster
    local-cluster up --no-watch --nodes 2 --dir "$dir" --base "$CX_NETWORK" >/dev/null
    eval "$(local-cluster env node-1 --dir "$dir")"
    cx-agents deploy --node node-2 - <<<'{"id":"nightly","command":["/bin/cat"],"protocol":"lines","placement":"pinned"}'
    cx-queue send --node node-2 --to nightly --content '"x"' --delay 1h

    run -1 --separate-stderr caxton remove-node node-2 --yes
    [[ $stderr == *"1 delayed messages"* ]]
    run -0 --separate-stderr cx-drain enter node-2
    validate_schema cx-drain-enter
    assert_json '[.state, .remaining, .delayed]' '["drained",0,1]'
    run -0 --separate-stderr caxton remove-node node-2 --yes --force
    [[ $stderr == *"1 delayed messages stay on node-2"* ]]
}

@test "remove-node: shell text in the node's answer is not run" {
    local dir=$BATS_TEST_TMPDIR/cluster marker=$BATS_TEST_TMPDIR/marker
    local-cluster up --no-watch --nodes 3 --dir "$dir" --base "$CX_NETWORK" >/dev/null
    eval "$(local-cluster env node-1 --dir "$dir")"
    local-cluster kill node-3 node
    ADDRESS=$CX_NETWORK.13 PORT=8080 CERTS=$dir/node-3/certs TEXT="SECONDS[\$(touch $marker)]" start_fake '
        {json: {node_id: "node-3", state: "drained", remaining: 0}} as $plain | ($plain | .json.delayed = env.TEXT) as $drain
        | {"GET /api/v1/node": $plain, "GET /api/v1/node/drain": $drain, "POST /api/v1/node/drain": $drain}'

    run --separate-stderr caxton remove-node node-3 --yes
    [[ ! -e $marker ]]
    assert_failure
    [[ $stderr == *"delayed is not an integer"* ]]
}

# bats test_tags=long
@test "remove-node: finishes the removal of a node that gossip has forgotten, and changes nothing with a wrong passphrase" {
    local dir=$BATS_TEST_TMPDIR/cluster
    local-cluster up --no-watch --nodes 3 --dir "$dir" --base "$CX_NETWORK" >/dev/null
    local-cluster up --no-watch --nodes 4 --dir "$dir" >/dev/null
    eval "$(local-cluster env node-1 --dir "$dir")"
    wait_until 20 counts 4
    local-cluster kill node-4
    wait_until 30 has_failed node-4

    run --separate-stderr caxton remove-node node-4 --yes --passphrase-file "$BATS_TEST_TMPDIR/missing"
    assert_error not_found
    has_failed node-4

    # A node's certificate can't sign a removal.
    CX_CERT_DIR=$dir/node-2/certs cx-gossip remove node-4 --prune
    cx-ca revoke --node-id node-4
    counts 4
    run --separate-stderr caxton remove-node node-4 --yes
    assert_success
    validate_schema --lines procedure-record
    counts 3
    run --separate-stderr caxton remove-node node-4 --yes
    assert_error not_found
}
