#!/usr/bin/env bats
# cx-gossip keys: a cluster changes its gossip key while it runs, and whoever must not have the new one stays out.

load common
load gossip

setup_file() {
    # The tests work on one cluster, one after the other.
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster
    local-cluster up --base "$CX_NETWORK" --nodes 4 --no-watch
}

teardown_file() {
    local-cluster down --timeout 5
}

on() {
    local-cluster exec "$1" -- "${@:2}"
}

# sees NODE OTHER STATUS
sees_member() {
    [[ $(on "$1" cx-gossip members | jq -r --arg id "$2" '.members[] | select(.node_id == $id).status') == "$3" ]]
}

ring_of() {
    sha256sum <"$CX_CLUSTER_DIR/$1/certs/gossip.keys"
}

same_ring() {
    [[ $(ring_of "$1") == "$(ring_of "$2")" ]]
}

# refusals NODE: how often its agent asked for the keys in vain, and why.
refusals() {
    grep -c '"keys_not_fetched".*revoked' "$CX_CLUSTER_DIR/$1/log/gossip.log"
}

@test "rotate: three nodes have a new key under a hostile fourth, which is no member any more" {
    local certs=$CX_CLUSTER_DIR/node-1/certs node old refused
    old=$(ring_of node-1)
    on node-1 cx-ca revoke --node-id node-4
    for node in 2 3; do cp "$certs/ca/crl.pem" "$CX_CLUSTER_DIR/node-$node/certs/"; done
    cp "$certs/ca/crl.pem" "$certs/"

    # Its agent runs on, with the old key, and wants to change the keys of all.
    run --separate-stderr on node-4 cx-gossip keys install
    assert_failure 1
    assert_json .done 1
    assert_equal "$(ring_of node-1)" "$old"

    start_daemon watch local-cluster exec node-1 -- cx-gossip monitor --event member_failed
    wait_until 5 test -e "$BATS_TEST_TMPDIR/watch.log"
    run --separate-stderr on node-1 cx-gossip keys rotate
    assert_success
    validate_schema cx-gossip-keys-rotate
    assert_json '[.steps[].done]' '[3,3,3]'
    assert_json '[.missing[].node_id]' '["node-4"]'
    for node in 2 3; do wait_until 5 same_ring node-1 "node-$node"; done
    [[ $(ring_of node-1) != "$old" && $(ring_of node-4) != "$(ring_of node-1)" ]]

    for node in 1 2 3; do wait_until 20 sees_member "node-$node" node-4 failed; done
    assert_equal "$(jq -r 'select(.event).node_id' "$BATS_TEST_TMPDIR/watch.log" | sort -u)" node-4
    run --separate-stderr on node-1 cx-gossip remove node-4
    assert_success
    [[ $stderr == *'caxton cluster keys rotate'* ]]

    # It starts again, tries every way that it has, and stays out.
    refused=$(refusals node-4)
    local-cluster restart node-4 gossip
    is_refused_again() { (($(refusals node-4) > refused)); }
    wait_until 20 is_refused_again
    for node in 1 2 3; do
        wait_until 20 sees_member "node-$node" node-4 left
        ! sees_member node-4 "node-$node" alive || fail "node-4 still counts node-$node as alive"
    done
}

# bats test_tags=long
@test "rotate: a node that was away has the new key when it is back" {
    local-cluster kill node-3
    wait_until 20 sees_member node-1 node-3 failed
    run --separate-stderr on node-1 cx-gossip keys rotate
    assert_success
    assert_json '[.missing[] | [.node_id, .status]]' '[["node-3","failed"]]'
    local-cluster start node-3
    wait_until 20 sees_member node-1 node-3 alive
    wait_until 5 same_ring node-1 node-3
    run --separate-stderr on node-2 cx-gossip keys list
    assert_success
    validate_schema cx-gossip-keys-list
    assert_json '[.members[].key_ids] | unique | length' 1
}

# bats test_tags=long
@test "install, use, remove: step by step without certificates, and one member is left out" {
    local key node id old keys=$BATS_TEST_TMPDIR
    export CX_CONFIG=/nonexistent/config.yaml
    key=$(cx-gossip keys generate --raw)
    for node in a b c; do
        (umask 077 && echo "$key" >"$keys/$node.keys")
        start_member "$node" --keyring-file "$keys/$node.keys" --join "${member_address-127.0.0.1}:7946"
    done
    wait_until 10 sees a 3 alive
    old=$(ask a keys list | jq -r .key_id)

    run --separate-stderr ask a keys install "$(cx-gossip keys generate | jq -r .key)"
    assert_error not_found # a key is no argument
    run --separate-stderr ask a keys use 0123456789abcdef
    assert_error not_found
    run --separate-stderr ask a keys remove "$old"
    assert_error busy

    run --separate-stderr ask a keys install --without nobody
    assert_error not_found

    run --separate-stderr ask a keys install - --without c < <(cx-gossip keys generate)
    assert_success
    validate_schema cx-gossip-keys-list
    assert_json '[.done, .expected]' '[2,2]'
    id=$(jq -r .key_id <<<"$output")
    [[ $(ask a keys install --dry-run | jq -c '[.dry_run, .changed]') == '[true,true]' ]]
    [[ $(ask a keys use "$old" --dry-run | jq .changed) == false ]]
    [[ $(ask a keys remove "$old" --dry-run | jq .changed) == true ]]
    ask a keys use "$id" --without c
    ask a keys remove "$old" --without c
    [[ $(ask a keys remove "$old" --without c | jq .changed) == false ]]
    wait_until 5 cmp -s "$keys/a.keys" "$keys/b.keys"
    assert_equal "$(<"$keys/c.keys")" "$key"
    wait_until 20 sees_as a c failed
}
