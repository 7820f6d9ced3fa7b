#!/usr/bin/env bats
# A node uses only its own cluster's store, on the server that commits, and notices when that has lost messages.

export CX_TEST_STORE=postgresql
load ../bats/common
load ../bats/fake
load ../bats/node

setup_file() {
    make_pki
}

store_is() {
    figure_is /api/v1/node .store.state "$1"
}

store_says() {
    [[ $(figure /api/v1/node '.store | "\(.state): \(.problem)"') == away:*"$1"* ]]
}

up() {
    write_node "$1"
    start_node "$1"
    NODE=$1 wait_until 30 store_is 'on two hosts'
}

accept() {
    cx-node store accept --config "$BATS_TEST_TMPDIR/node-1/config.yaml" "$@"
}

# write_stranger: node-1 of another cluster of the same name, with the same store.
write_stranger() {
    make_cert "$PKI/other-ca" "$BATS_TEST_TMPDIR/stranger" node spiffe://test/node/node-1 node
    write_node 3
    STRANGER=$BATS_TEST_TMPDIR/node-3/config.yaml
    sed -i "s/^node_id: .*/node_id: node-1/; s|^cert_dir: .*|cert_dir: $BATS_TEST_TMPDIR/stranger|" "$STRANGER"
}

# postgres PROGRAM [ARGUMENT…]: pg_dump or pg_restore, with the database.
postgres() {
    local programs=(/usr/lib/postgresql/*/bin)
    "${programs[-1]}/$1" -d "$(store_url)" "${@:2}"
}

@test "a second cluster of the same name is refused, also by a store that 0.2.0 has made" {
    write_node 1
    start_node 1
    wait_until 30 store_is 'on two hosts'
    write_stranger

    run --separate-stderr timeout 20 cx-node run --config "$STRANGER"
    assert_error config
    [[ $stderr == *'does not belong'* ]]
    run --separate-stderr cx-node store accept --config "$STRANGER"
    assert_error config

    store sql a 'ALTER TABLE cx.store DROP COLUMN label'
    start_daemon stranger cx-node run --config "$STRANGER"
    wait_until 20 logged stranger '.event == "store_away" and (tostring | contains("another node-1"))'
    stop_daemon stranger

    # The upgrade: a node that remembers no store takes this one, and labels it.
    stop_daemon node-1
    rm "$BATS_TEST_TMPDIR/node-1/data/store.json"
    up 1
    assert_equal "$(store sql a 'SELECT label IS NOT NULL FROM cx.store')" t
}

is_connected_to() {
    [[ -n $(ss -Htn state established dst "$1") ]]
}

@test "a node that is asked to end while it waits for the store at its start ends" {
    local address port config=$BATS_TEST_TMPDIR/node-1/config.yaml
    address=$(free_loopback) port=$(free_port)
    start_squatter silent "$address" "$port"
    CX_TEST_STORE="" write_node 1
    echo "store: postgresql://cx@$address:$port/cx" >>"$config"
    start_daemon node-1 cx-node run --config "$config"
    wait_until 20 is_connected_to "$address"

    stop_daemon node-1 TERM 20
}

# bats test_tags=long
@test "the store follows a new CA, so a node that knows only that one is let in" {
    write_node 1
    cp -r "$PKI/node-1" "$BATS_TEST_TMPDIR/certs"
    sed -i "s|^cert_dir: .*|cert_dir: $BATS_TEST_TMPDIR/certs|" "$BATS_TEST_TMPDIR/node-1/config.yaml"
    start_node 1
    wait_until 30 store_is 'on two hosts'
    write_stranger
    sed -i 's/^node_id: .*/node_id: node-3/' "$STRANGER"
    make_cert "$PKI/other-ca" "$BATS_TEST_TMPDIR/stranger" node spiffe://test/node/node-3 node

    cat "$PKI/other-ca/ca.crt" >>"$BATS_TEST_TMPDIR/certs/ca.crt"
    has_two() { [[ $(store sql a "SELECT json_array_length(label::json -> 'authorities') FROM cx.store") == 2 ]]; }
    wait_until 30 has_two

    start_daemon joined cx-node run --config "$STRANGER"
    wait_until 30 logged joined '.event == "store_on_two_hosts"'
}

@test "an emptied store and an older copy are refused until somebody accepts them, once for all nodes" {
    nodes_up 1 2
    on 2 deploy counter
    is_done() { send_message '{"receiver":"counter","message_id":"'"$1"'"}' 10s | jq -e '.status == "done"'; }
    wait_until 30 is_done first

    store sql a 'DROP SCHEMA cx CASCADE'
    for NODE in 2 1; do wait_until 30 store_says 'is empty'; done
    run api olga GET /api/v1/messages/stats
    assert_json .error.code unavailable
    accept --dry-run
    assert_equal "$(store sql a "SELECT count(*) FROM pg_tables WHERE schemaname = 'cx'")" 0
    run --separate-stderr accept
    validate_schema cx-node-store-accept
    wait_until 30 is_done second

    # The dump has that acceptance, which must not count a second time.
    postgres pg_dump -Fc -f "$BATS_TEST_TMPDIR/dump"
    wait_until 30 is_done third
    # node-2 keeps its connection through the restore, and node-1 starts afterwards.
    stop_daemon node-1
    wait_until 30 postgres pg_restore --clean --single-transaction "$BATS_TEST_TMPDIR/dump"
    start_node 1
    for NODE in 2 1; do wait_until 30 store_says 'older copy'; done
    accept
    wait_until 30 is_done fourth
}

@test "a failover loses nothing, and nodes that start pass over the old primary" {
    nodes_up 1 2
    deploy counter
    api adam POST /api/v1/agents/counter/suspend
    is_accepted() { send_message '{"receiver":"counter","message_id":"m"}' | jq -e '.status'; }
    wait_until 30 is_accepted

    store kill a
    store promote b
    wait_until 30 store_is 'on one disk'
    store start a
    # Without a memory of the store, only the failing writes tell. The first greeting waits there, and keeps its locks.
    for NODE in 2 1; do
        stop_daemon "node-$NODE"
        rm -f "$BATS_TEST_TMPDIR/node-$NODE/data/store.json"
        start_node "$NODE"
        wait_until 40 store_is 'on one disk'
    done

    api adam POST /api/v1/agents/counter/resume
    wait_until 20 figure_is /api/v1/messages/m .state 'done'
}
