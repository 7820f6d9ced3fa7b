#!/usr/bin/env bats
# cx-agents endorse --unsigned in a cluster: whose word for a spec is enough.

load common
load fake
load node

setup_file() {
    make_pki
}

deploy_any() {
    api adam PUT "/api/v1/agents/$1" --data-binary '{"id":"'"$1"'","command":["cat"],"protocol":"lines","placement":"any"}'
}

unsigned_on() {
    cx-node agents --config "$BATS_TEST_TMPDIR/node-$1/config.yaml" | jq -e --argjson wanted "$2" '.unsigned == $wanted'
}

@test "--all signs the specs of this host's node for all nodes, and none that only another node has" {
    nodes_up 1 2
    deploy_any roam
    has_roam() { cx-node agents --config "$BATS_TEST_TMPDIR/node-2/config.yaml" | jq -e '.without_paths == ["roam"]'; }
    wait_until 20 has_roam
    stop_daemon node-1
    on 2 deploy_any stray
    stop_daemon node-2
    for number in 1 2; do
        /usr/bin/python3 -Sc 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute("DROP TABLE placed_order").connection.close()' \
            "$BATS_TEST_TMPDIR/node-$number/data/registry.db"
    done
    start_node 1
    start_node 2
    unsigned_on 2 '["roam","stray"]'
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml CX_CERT_DIR=$PKI/adam

    run --separate-stderr cx-agents endorse --unsigned --all

    assert_failure 1
    validate_schema cx-agents-endorse
    assert_json '[.agents[].id], [.errors[] | .id, .node_id]' $'["roam"]\n["stray","node-2"]'
    wait_until 20 unsigned_on 2 '["stray"]'

    cx-agents endorse --unsigned --node node-2
    unsigned_on 2 '[]'
}
