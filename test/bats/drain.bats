#!/usr/bin/env bats
# cx-drain: a node is taken out of service and back, in a cluster of three real nodes.
# bats file_tags=long

load common

setup() {
    dir=$BATS_TEST_TMPDIR/cluster
    local-cluster up --nodes 3 --dir "$dir" --base "$CX_NETWORK" >"$BATS_TEST_TMPDIR/up"
    eval "$(local-cluster env node-1 --dir "$dir")"
}

teardown() {
    local-cluster down --dir "$dir" --purge >"$BATS_TEST_TMPDIR/down" || true
    end_daemons
}

state_is() { [[ $(cx-drain status "$1" | jq -r .state) == "$2" ]]; }
tag_is() { [[ $(cx-gossip members --tag "state=$2" | jq -r '.members[].node_id') == "$1" ]]; }

# messages COUNT MS: so many for the agent slow, each of so long.
messages() {
    jq -nc --argjson n "$1" --argjson ms "$2" \
        'range($n) | {message_id: "m-\(.)", receiver: "slow", content: {sleep_ms: $ms}}'
}

@test "enter, exit: holds new work back, finishes what it has, suspends, comes back" {
    cx-agents deploy "$CX_ROOT/share/agents/slow.json" --node node-2
    messages 30 30 | cx-queue send - >"$BATS_TEST_TMPDIR/sent"
    [[ $(jq -r .status "$BATS_TEST_TMPDIR/sent" | sort | uniq -c | xargs) == '30 accepted' ]]

    run --separate-stderr cx-drain enter node-2 --reason 'new disk' --deadline 60s
    assert_success
    validate_schema cx-drain-enter
    assert_json .changed true
    assert_json .state drained
    assert_json .remaining 0
    assert_json .reason 'new disk'
    assert_json .suspended '["slow"]'
    [[ $(cx-queue messages stats --node node-2 | jq -c '[.done, .failed, .queued]') == '[30,0,0]' ]]
    wait_until 10 tag_is node-2 drained

    # Another node keeps what is new; a second run changes nothing.
    run --separate-stderr cx-queue send --to slow --content 1
    assert_json '[.status, .kept_on]' '["accepted","node-1"]'
    validate_schema cx-queue-send
    [[ $(cx-drain enter node-2 | jq .changed) == false ]]
    run --separate-stderr cx-drain status --all
    validate_schema cx-drain-status
    assert_json '[.nodes[].state]' '["active","drained","active"]'

    # The mark outlives the node's process, even killed.
    local-cluster kill node-2 node --dir "$dir"
    local-cluster start node-2 --dir "$dir"
    wait_until 20 state_is node-2 drained

    run --separate-stderr cx-drain exit node-2
    assert_success
    validate_schema cx-drain-exit
    assert_json .changed true
    assert_json .state active
    [[ $(jq -r '.health.checks | length' <<<"$output") -gt 0 ]]
    state_is node-2 active
    wait_until 10 tag_is $'node-1\nnode-2\nnode-3' active
    [[ $(cx-queue send --to slow --content 1 --wait 20s | jq -r .status) == 'done' ]]
    [[ $(cx-drain exit node-2 | jq .changed) == false ]]
}

# deploy_scribe NODE: an agent that writes each message into the file `written`.
deploy_scribe() {
    [[ -e $BATS_TEST_TMPDIR/written ]] || install -m 666 /dev/null "$BATS_TEST_TMPDIR/written"
    jq -n --arg file "$BATS_TEST_TMPDIR/written" \
        '{id: "scribe", protocol: "lines", capabilities: ["write"], command: ["tee", "-a", $file], write: [$file]}' | cx-agents deploy - --node "$1"
}

has_written() { (($(wc -l <"$BATS_TEST_TMPDIR/written") >= $1)); }
all_is_done() { cx-queue stats --all | jq -e '.total | .queued + .in_flight == 0'; }
write_through() { cx-queue send --node "$1" --to scribe --id "m-$2" --text "$2" "${@:3}"; }

@test "a stream through the agent's own node outlasts its drain and its restart: all is done once, in order" {
    local sent=$BATS_TEST_TMPDIR/sent stream
    count_up() {
        local number=0
        while [[ -d $dir && ! -e $sent.enough ]]; do
            echo "{\"content\": \"$((++number))\"}"
            sleep 0.03
        done
    }
    has_sent() { (($(wc -l <"$sent") >= $1)); }
    await_sends() { wait_until 30 has_sent $(($(wc -l <"$sent") + 10)); }
    deploy_scribe node-1
    count_up 3>&- | cx-queue send --to scribe - >"$sent" 3>&- &
    stream=$!
    wait_until 20 has_written 3

    cx-drain enter node-1
    await_sends
    cx-drain exit node-1 || state_is node-1 active
    await_sends
    cx-drain enter node-1
    local-cluster kill node-1 node --dir "$dir"
    await_sends
    local-cluster start node-1 --dir "$dir"
    cx-drain exit node-1 || state_is node-1 active
    await_sends
    touch "$sent.enough"
    wait "$stream"

    wait_until 30 has_written "$(wc -l <"$sent")" # the nodes' counts can miss a message that moves between them
    wait_until 30 all_is_done
    assert_equal "$(<"$BATS_TEST_TMPDIR/written")" "$(seq "$(wc -l <"$sent")")"
}

@test "kept messages: one id through three nodes is done once, survives kill -9, and a wait gets its reply" {
    local node waiter
    deploy_scribe node-2
    cx-drain enter node-2
    for node in node-{2,1,3}; do
        write_through "$node" 1
    done
    run -73 cx-queue send --node node-2 --to scribe --id m-1 --text other
    local-cluster kill node-1 node --dir "$dir"
    # With the node's certificate, as under sudo.
    mkdir "$BATS_TEST_TMPDIR/certs"
    cp -p "$dir"/node-1/certs/{ca.crt,node.*} "$BATS_TEST_TMPDIR/certs"
    CX_CERT_DIR=$BATS_TEST_TMPDIR/certs cx-queue send --to capability:write --text 2
    local-cluster start node-1 --dir "$dir"
    write_through node-2 3 --wait 60s >"$BATS_TEST_TMPDIR/reply" 3>&- &
    waiter=$!
    wait_until 20 cx-queue messages show m-3 --all
    assert_equal "$(<"$BATS_TEST_TMPDIR/written")" ""

    cx-drain exit node-2 || state_is node-2 active

    wait "$waiter"
    assert_equal "$(jq -c '[.reply, .duplicate]' "$BATS_TEST_TMPDIR/reply")" '["3",false]'
    wait_until 30 all_is_done

    # The keeper has passed this id on, and gets it again while the agent is away.
    local-cluster kill node-2 node --dir "$dir"
    write_through node-3 1
    local-cluster start node-2 --dir "$dir"
    wait_until 30 all_is_done
    assert_equal "$(sort "$BATS_TEST_TMPDIR/written" | xargs)" "1 2 3"
}

# bats test_tags=night
@test "kept messages outlast the host that took them, and hold up the removal of their keeper but not its drain" {
    deploy_scribe node-2
    cx-drain enter node-2
    write_through node-2 1
    write_through node-3 2
    run -0 --separate-stderr cx-drain enter node-3 --force
    assert_json '[.state, .kept]' '["drained",1]'
    run ! remove-node node-3 --yes --ca-dir "$dir/node-1/certs/ca"
    assert_output --partial "still has 1 messages"

    local-cluster kill node-2 --dir "$dir"
    deploy_scribe node-1

    wait_until 60 has_written 2
}

# bats test_tags=night
@test "a sender's config.json keeps a node that is away, and loses one that is removed" {
    export CX_SENDERS=$BATS_TEST_TMPDIR/senders
    lists() {
        cx-ca refresh --services && [[ $(jq -r '[.nodes[].node_id] | join(" ")' "$CX_SENDERS/shop/config.json") == "$1" ]]
    }
    mkdir -p "${CX_CONFIG%/*}/services"
    echo "certificate: {sends_to: [scribe], owner: $(id -un), reload: [touch, $CX_SENDERS/reloaded]}" >"${CX_CONFIG%/*}/services/shop.yaml"
    cx-ca certify shop --approve
    rm "$CX_SENDERS/reloaded"
    local-cluster kill node-2 --dir "$dir"
    lists "node-1 node-2 node-3"

    wait_until 30 cx-gossip remove node-2 --prune

    wait_until 20 lists "node-1 node-3"
    [[ ! -e $CX_SENDERS/reloaded ]]
}

@test "enter: a second node, a lost majority, a dry run: refused or nothing changed" {
    [[ $(cx-drain enter node-2 --dry-run | jq -c '[.changed, .state]') == '[true,"active"]' ]]
    state_is node-2 active
    cx-drain enter node-2 >"$BATS_TEST_TMPDIR/out"
    wait_until 10 tag_is node-2 drained
    run --separate-stderr cx-drain enter node-3
    assert_error busy
    [[ $stderr == *node-2* ]]
    run --separate-stderr cx-drain enter node-2 --mode maintenance --allow fly
    assert_error invalid
    [[ $(jq -r .error.message <<<"$stderr") == "drain: node-2: "* ]] # its name once
    # One of no length would be one without an end; a plain drain has none at all.
    run --separate-stderr cx-drain enter node-3 --mode maintenance --duration 0s
    assert_error usage
    run --separate-stderr cx-drain enter node-3 --mode maintenance --duration soon
    assert_error usage
    run --separate-stderr cx-drain enter node-3 --duration 1h
    assert_error usage
    state_is node-3 active
    [[ $(cx-drain enter node-3 --force | jq -r .state) == drained ]]
    cx-drain exit node-3 >"$BATS_TEST_TMPDIR/out"
    cx-drain exit node-2 >"$BATS_TEST_TMPDIR/out"

    local-cluster kill node-3 --dir "$dir"
    one_failed() { [[ $(cx-gossip members --status failed | jq .count) == 1 ]]; }
    wait_until 20 one_failed
    run --separate-stderr cx-drain enter node-2
    assert_error no_majority
    state_is node-2 active
}

# Both at the same moment, again and again: one drains, the other is told who was first.
@test "enter: of two at once one drains and one is refused, again and again" {
    local round first second
    for ((round = 1; round <= ${CX_TEST_ROUNDS:-5}; round++)); do
        cx-drain enter node-2 --reason "round $round" >"$BATS_TEST_TMPDIR/2" 2>"$BATS_TEST_TMPDIR/2.err" &
        first=$!
        cx-drain enter node-3 --reason "round $round" >"$BATS_TEST_TMPDIR/3" 2>"$BATS_TEST_TMPDIR/3.err" &
        second=$!
        status=0 other=0
        wait "$first" || status=$?
        wait "$second" || other=$?
        echo "round $round: $status $other $(cat "$BATS_TEST_TMPDIR"/{2,3}.err)"
        [[ "$status $other" == @("0 75"|"75 0") ]]
        # The holder of the lease, or the node that is out already.
        cat "$BATS_TEST_TMPDIR"/{2,3}.err | jq -e '.error | .code == "busy"
            and (.message | test("held by .*cx-drain enter node-|node-[23] is drain"))' >/dev/null
        assert_equal "$(cx-drain status --all | jq -c '[.nodes[].state] | sort')" '["active","active","drained"]'
        cx-drain exit node-2 >"$BATS_TEST_TMPDIR/out"
        cx-drain exit node-3 >"$BATS_TEST_TMPDIR/out"
    done
    # A slow node may get a release before its claim, and keep that grant until it expires. A majority must not.
    [[ $(cx-lock list | jq -c '[.leases[] | select(.name == "drain" and .held)]') == '[]' ]]
}

@test "enter: while another holds the lease it is refused with the holder's name; --force goes past" {
    cx-lock acquire drain --ttl 60s --reason 'a long look' --owner ann >"$BATS_TEST_TMPDIR/out"
    run --separate-stderr cx-drain enter node-2
    assert_error busy
    [[ $stderr == *ann*'a long look'* ]]
    state_is node-2 active
    [[ $(cx-drain enter node-2 --force | jq -r .state) == drained ]]
}

@test "enter: past its deadline it says what is left, and wait waits for the rest" {
    cx-agents deploy "$CX_ROOT/share/agents/slow.json" --node node-2
    messages 4 1500 | cx-queue send - >"$BATS_TEST_TMPDIR/sent"
    run --separate-stderr cx-drain enter node-2 --deadline 500ms
    assert_failure 1
    assert_json .state draining
    (($(jq .remaining <<<"$output") > 0))
    run --separate-stderr cx-drain wait node-2 --state drained --timeout 200ms
    assert_error timeout
    [[ $(cx-drain wait node-2 --state drained --timeout 60s | jq -r .state) == drained ]]
    [[ $(cx-queue messages stats --node node-2 | jq .done) == 4 ]]
}

has_one_in_flight() { cx-queue stats --node "$1" | jq -e '.total.in_flight == 1'; }

@test "a node that hangs: --timeout and the deadline hold, and its state is as it was" {
    local started=$SECONDS command
    cx-agents deploy "$CX_ROOT/share/agents/slow.json" --node node-2
    local-cluster pause node-2 node --dir "$dir"
    for command in status enter exit; do
        run --separate-stderr cx-drain "$command" node-2 --timeout 300ms
        assert_error timeout
    done
    local-cluster resume node-2 node --dir "$dir"
    state_is node-2 active
    messages 1 55000 | cx-queue send - >"$BATS_TEST_TMPDIR/sent"
    wait_until 5 has_one_in_flight node-2
    cx-drain enter node-2 --deadline "$((5 * ${CX_TEST_PATIENCE:-1}))s" 2>"$BATS_TEST_TMPDIR/late" &
    local drain_pid=$!
    wait_until 5 state_is node-2 draining
    local-cluster pause node-2 node --dir "$dir"
    wait "$drain_pid" || true
    local-cluster kill node-2 node --dir "$dir" # a stop would wait for the message
    [[ $(jq -r .error.code "$BATS_TEST_TMPDIR/late") == timeout ]]
    ((SECONDS - started < 20 * $(patience)))
}

@test "maintenance: allows what its list says, others see it, and it ends by itself" {
    run --separate-stderr cx-drain enter node-3 --mode maintenance --duration 6s --allow restart,retry
    assert_success
    assert_json .state maintenance
    wait_until 5 tag_is node-3 maintenance
    run --separate-stderr cx-agents deploy "$CX_ROOT/share/agents/echo.json" --node node-3
    assert_error draining
    run --separate-stderr cx-drain enter node-3 --mode maintenance --allow restrat
    [[ $status == 0 && $(jq .changed <<<"$output") == false ]] || [[ $stderr == *restrat* ]]
    wait_until 20 state_is node-3 active
    cx-agents deploy "$CX_ROOT/share/agents/echo.json" --node node-3
    grep -q maintenance_over "$dir/node-3/data/audit.log"
}

@test "a viewer may look and not drain; the refusal is audited" {
    cx-ca issue --ca-dir "$dir/node-1/certs/ca" --operator vic --role viewer --output "$BATS_TEST_TMPDIR/vic"
    export CX_CERT_DIR=$BATS_TEST_TMPDIR/vic
    state_is node-2 active
    run --separate-stderr cx-drain enter node-2
    assert_error permission
    grep -q '"action":"drain"' "$dir/node-2/data/audit.log"
    state_is node-2 active
}
