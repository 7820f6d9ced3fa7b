#!/usr/bin/env bats
# What 0.1.0 has left in a data_dir: no starts.db, unsigned agents, and agents that saw the whole host.

load common
load real

setup_file() {
    make_real_certs
}

# A stopped node with the agent roam, as 0.1.0 kept it.
setup() {
    write_real_config 'bootstrap_expect: 1'
    DATA=$BATS_TEST_TMPDIR/data
    start_node
    echo '{"id":"roam","command":["cat"],"protocol":"lines","placement":"any"}' | cx-agents deploy - --wait 0s || true
    stop_daemon node
    rm "$DATA"/starts.db*
}

forget_orders() {
    /usr/bin/python3 -Sc 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute("DROP TABLE placed_order").connection.close()' \
        "$DATA/registry.db"
}

@test "check: a missing starts.db is damage only where a release that has one has run" {
    run cx-node check
    assert_failure 1

    forget_orders

    run cx-node check
    assert_success
    validate_schema cx-node-check
}

@test "unsigned agents are named before and after the start, and one command signs them" {
    forget_orders
    run cx-node agents
    validate_schema cx-node-agents
    assert_json '[.unsigned, .without_paths]' '[["roam"],["roam"]]'
    start_node
    run --separate-stderr cx-health agents
    assert_json '.checks[] | select(.name == "agent_signatures") | [.status, (.message | contains("roam"))]' '["warning",true]'

    run --separate-stderr cx-agents endorse
    assert_json .changed false
    [[ $stderr == *roam*--unsigned* ]]
    run --separate-stderr cx-agents endorse --unsigned --dry-run
    assert_json '.agents[] | [.id, .command]' '["roam",["cat"]]'
    assert_equal "$(cx-node agents | jq -c .unsigned)" '["roam"]'
    run --separate-stderr cx-agents endorse --unsigned
    assert_success
    validate_schema cx-agents-endorse

    assert_equal "$(cx-node agents | jq -c .unsigned)" '[]'
    run --separate-stderr cx-health agents
    assert_json '[.checks[] | select(.name == "agent_signatures")]' '[]'
}

@test "an agent that misses a file gets a hint that names read and write" {
    start_node
    echo '{"id":"price","command":["sh","-c","while read -r _; do cat /srv/no-such-shop/price; echo; done"],"protocol":"lines"}' |
        cx-agents deploy -
    cx-queue send --to price --wait 20s
    has_hint() { cx-agents show price | jq -e '.hint | contains("`read` or `write`")'; }

    wait_until 10 has_hint
}
