#!/usr/bin/env bats
# The shared store: what only it does. That messages, agents, placement and drain work as ever is shown by their own tests.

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

up_one() {
    write_node 1 "${1-}"
    start_node 1
    wait_until 10 figure_is /api/v1/node '.store | "\(.state) \(.schema)"' 'on two hosts 2'
}

sql_is() {
    [[ $(store sql "$1" "$2") == "$3" ]]
}

# node_fails CONFIG_LINE WORDS: node-1 does not start with this store.
node_fails() {
    CX_TEST_STORE='' write_node 1 "$1"
    run --separate-stderr timeout 20 cx-node run --config "$BATS_TEST_TMPDIR/node-1/config.yaml"
    assert_error config
    [[ $stderr == *"$2"* && $stderr != *secret* ]] || fail "$stderr"
}

counted() {
    jq -r .message_id "$BATS_TEST_TMPDIR/node-1/data/agents/counter/log.ndjson" | paste -sd' '
}

has_counted() {
    [[ $(counted) == "$1" ]]
}

@test "only cx-node with a store loads libpq" {
    local program
    for program in "$CX_BUILD"/cx-*; do
        run ! grep libpq <(ldd "$program")
    done
    CX_TEST_STORE='' write_node 1
    start_node 1
    run ! grep libpq "/proc/$(pid_of node-1)/maps"
    figure_is /api/v1/node 'has("store")' false
}

# bats test_tags=night
@test "refused: a password, a server that is not verified, another cluster, a newer schema" {
    node_fails 'store: postgresql://cx:secret@127.0.0.1/cx' password
    node_fails 'store: postgresql://cx@127.0.0.1/cx?pass%77ord=secret' password
    node_fails 'store: postgresql://cx@127.0.0.1,192.0.2.1/cx?sslmode=require' sslmode
    node_fails 'store: postgresql:///cx' 'no host'
    node_fails 'store: mysql://cx@127.0.0.1/cx' postgresql://

    up_one
    store sql a 'UPDATE cx.store SET schema = 99'
    wait_until 10 figure_is /api/v1/node '.store.problem // "" | contains("schema 99")' true
    stop_daemon node-1
    node_fails "$(store_line)" 'schema 99'
    store sql a "UPDATE cx.store SET schema = 2, cluster = 'other'"
    node_fails "$(store_line)" 'does not belong'
}

# bats test_tags=night
@test "nodes that start together make the tables once" {
    local number
    for number in 1 2 3; do write_node "$number"; done
    for number in 1 2 3; do
        start_daemon "node-$number" cx-node run --config "$BATS_TEST_TMPDIR/node-$number/config.yaml"
    done
    for number in 1 2 3; do NODE=$number wait_until 20 store_is 'on two hosts'; done
    sql_is a 'SELECT count(*) FROM cx.store' 1
    run ! grep 'already exists' "$BATS_TEST_TMPDIR/.store/a.log"
}

@test "no answer without the standby: not to a message, not to its repeat, not when the wait is cancelled" {
    up_one
    deploy counter
    store kill b
    run send_message '{"receiver":"counter","message_id":"m"}'
    assert_json .error.code unavailable
    # The commits go through on the primary alone, and say so by a warning.
    cancel_and_send() {
        store sql a "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'" >/dev/null
        send_message '{"receiver":"counter","message_id":"m"}' >>"$BATS_TEST_TMPDIR/answers"
        (($(grep -c 'canceling wait for synchronous' "$BATS_TEST_TMPDIR/.store/a.log") >= 4))
    }
    wait_until 30 cancel_and_send
    assert_equal "$(jq -r .error.code "$BATS_TEST_TMPDIR/answers" | sort -u)" unavailable
    store start b
    wait_until 20 store_is 'on two hosts'
    run send_message '{"receiver":"counter","message_id":"m"}' 10s
    assert_json .status 'done'
    has_counted m
}

# bats test_tags=night
@test "a commit whose answer was lost is settled by the message's id" {
    up_one
    deploy counter
    local port url
    port=$(free_port) url=$(store_url)
    url=${url#*@} url=${url%%,*}
    start_daemon cutter /usr/bin/python3 "$CX_ROOT/test/store/cutter.py" "${url%:*}" "$port" "${url#*:}"
    wait_until 10 grep -q listening "$BATS_TEST_TMPDIR/cutter.log"
    stop_daemon node-1
    CX_TEST_STORE='' up_one "store: postgresql://cx@${url%:*}:$port/postgres"

    run send_message '{"receiver":"counter","message_id":"cut-1"}' 10s
    # On a busy machine connecting again may take longer than a sender is kept waiting.
    [[ $(http_status) == 503 ]] || assert_json '.status, .duplicate' $'done\nfalse'
    wait_until 20 figure_is /api/v1/messages/cut-1 .state 'done'
    has_counted cut-1
    # The answers to the accept, the take and the finish were lost.
    assert_equal "$(grep -c ^cut "$BATS_TEST_TMPDIR/cutter.log")" 3
    figure_is /api/v1/messages/stats '[.accepted_total, .processed_total, .in_flight, .lost] | @csv' 1,1,0,0
}

# bats test_tags=night
@test "the store hangs: sends are refused within a second, answers are kept, a waiting sender gets its reply" {
    nodes_up 1 2
    on 2 deploy slow
    start_daemon sender bash -c "$(declare -f send_message api request); send_message \"\$1\" 60s" - \
        '{"receiver":"slow","message_id":"begun","content":{"sleep_ms":3000}}'
    NODE=2 wait_until 10 figure_is /api/v1/agents/slow .in_flight 1
    store pause a

    run request olga POST /api/v1/messages --data '{"receiver":"slow"}' --dump-header "$BATS_TEST_TMPDIR/headers" \
        --write-out '%{stderr}%{time_appconnect} %{time_total}'
    assert_json .error.code unavailable
    grep -qi '^Retry-After: 1' "$BATS_TEST_TMPDIR/headers"
    awk -v patience="$(patience)" '{ exit $2 - $1 > patience }' "$BATS_TEST_TMPDIR/http"
    NODE=2 wait_until 20 figure_is /api/v1/node '.store.away_seconds > 5' true

    store resume a
    wait_until 30 test -s "$BATS_TEST_TMPDIR/sender.log"
    assert_equal "$(jq -r .status "$BATS_TEST_TMPDIR/sender.log")" 'done'
    figure_is /api/v1/messages/begun .attempts 1
}

# bats test_tags=night
@test "a node hands over what its own queue holds, in order, also when the store comes later; and goes back by a drain" {
    CX_TEST_STORE='' write_node 1
    start_node 1
    deploy counter
    send_message '{"receiver":"counter","message_id":"old"}' 10s
    api adam POST /api/v1/agents/counter/suspend
    jq -nc 'range(450) | {receiver: "counter", message_id: "m-\(.)"}' >"$BATS_TEST_TMPDIR/lines"
    send_lines "$BATS_TEST_TMPDIR/lines" >/dev/null
    stop_daemon node-1

    write_node 1
    store kill a
    start_node 1
    api adam POST /api/v1/agents/counter/resume
    figure_is /api/v1/node '.store | "\(.state) \(.handing_over)"' 'away true'
    store start a
    wait_until 20 store_is 'on two hosts'
    send_message '{"receiver":"counter","message_id":"new"}'
    wait_until 60 has_counted "old $(echo m-{0..449}) new"
    run send_message '{"receiver":"counter","message_id":"old"}' 10s
    assert_json '.duplicate, .reply.count' $'true\n1'
    run cx-node check --config "$BATS_TEST_TMPDIR/node-1/config.yaml"
    assert_json '.messages | .queued + .done, .lost' $'0\n0'

    api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    wait_until 10 figure_is /api/v1/node/drain .state drained
    stop_daemon node-1
    CX_TEST_STORE='' write_node 1
    start_node 1
    api adam POST /api/v1/node/resume
    run send_message '{"receiver":"counter"}' 10s
    assert_json .reply.count 453
}

# bats test_tags=night
@test "an older fence is refused; an agent whose granters have forgotten the fences runs again, with a higher one" {
    up_one
    deploy slow '{"command":["slow"],"placement":"any"}'
    wait_until 10 figure_is /api/v1/agents/slow '.pid != null' true
    send_message '{"receiver":"slow","message_id":"m","content":{"sleep_ms":2000}}'
    wait_until 10 figure_is /api/v1/messages/m .state in_flight
    store sql a "INSERT INTO cx.node (id, session) VALUES ('node-9', 1);
        SELECT FROM cx.work('node-9', 2, 1, '[{\"number\":1,\"verb\":\"claim\",\"agent\":\"slow\",\"home\":\"\",\"fence\":500}]')"
    # node-9 is no member, and takes nothing. The answer of node-1 does not count.
    api adam PUT /api/v1/agents/slow --data-binary '{"command":["slow"],"placement":"any","max_attempts":9}'
    wait_until 30 figure_is /api/v1/messages/m '"\(.state) \(.attempts)"' 'done 2'
    sql_is a "SELECT holder, fence FROM cx.lane WHERE home = ''" 'node-1|501'
}

# bats test_tags=night
@test "what an agent sends to a receiver that is not there yet, or drains, waits and keeps its order" {
    nodes_up 1 2
    on 2 deploy echo
    forward() { on 2 send_message '{"receiver":"echo","message_id":"'"$1"'","content":{"forward_to":"counter"}}' 10s; }
    forward a
    deploy counter
    forward b
    wait_until 30 has_counted 'a.fwd b.fwd'
    api adam POST /api/v1/node/drain --data '{"mode":"drain","suspend_below":"low"}'
    wait_until 10 figure_is /api/v1/node/drain .state drained
    forward c
    NODE=2 wait_until 10 figure_is /api/v1/queues '.queues[] | select(.agent == "to:counter") | .queued + .in_flight' 1
    api adam POST /api/v1/node/resume
    forward d
    wait_until 30 has_counted 'a.fwd b.fwd c.fwd d.fwd'
}

# bats test_tags=night
@test "an agent with a long queue is removed in small commits, and all its messages fail" {
    up_one
    deploy counter
    api olga POST /api/v1/agents/counter/suspend
    jq -nc 'range(2500) | {receiver: "counter", content: .}' >"$BATS_TEST_TMPDIR/all"
    split -l 500 "$BATS_TEST_TMPDIR/all" "$BATS_TEST_TMPDIR/part-"
    local part
    for part in "$BATS_TEST_TMPDIR"/part-*; do
        jq -c --arg part "${part##*-}" '.message_id = "\($part)-\(.content)"' "$part" >"$part.ids"
        is_stored() { send_lines "$part.ids" | jq -se 'length == 500 and all(.status == "accepted")'; }
        wait_until 30 is_stored
    done

    run api adam DELETE '/api/v1/agents/counter?force=1'
    assert_json .changed true
    sql_is a 'SELECT count(DISTINCT xmin::text) FROM cx.outcome' 3
    wait_until 10 figure_is /api/v1/messages/stats '[.queued, .failed, .lost] | @csv' 0,2500,0
}

# bats test_tags=night
@test "a busy queue does not bloat, without any autovacuum; old messages are purged; a message that is gone counts as lost" {
    up_one
    store sql a 'ALTER SYSTEM SET autovacuum = off'
    store sql a 'SELECT pg_reload_conf()'
    deploy sink '{"command":["stdbuf","-oL","sed","s/\"message_id\"/\"in_reply_to\"/"],"limits":{"in_flight":100}}'
    jq -nc 'range(10000) | {receiver: "sink"}' >"$BATS_TEST_TMPDIR/lines"
    local round sizes=()
    for round in 1 2 3 4; do
        cx-queue send - --config "$BATS_TEST_TMPDIR/node-1/config.yaml" --timeout 5m <"$BATS_TEST_TMPDIR/lines" >/dev/null
        wait_until 120 figure_is /api/v1/node .messages.done $((round * 10000))
        # A vacuum follows the last message of each round. (reltuples does not tell: it is a guess for the pages that it skips.)
        wait_until 40 sql_is a "SELECT last_vacuum > (SELECT to_timestamp(max(done_at) / 1000.0) FROM cx.outcome)
            FROM pg_stat_user_tables WHERE relid = 'cx.waiting'::regclass" t
        sizes+=("$(store sql a "SELECT pg_total_relation_size('cx.waiting') + pg_total_relation_size('cx.lane')")")
    done
    echo "# bytes after each 10,000 messages: ${sizes[*]}" >&3
    ((sizes[3] < sizes[0] * 2))

    store sql a 'UPDATE cx.outcome SET done_at = done_at - 2 * 86400000'
    wait_until 60 figure_is /api/v1/messages/stats '[.done, .lost] | @csv' 0,0
    sql_is a 'SELECT count(*) FROM cx.message' 0
    api adam POST /api/v1/agents/sink/suspend
    send_message '{"receiver":"sink"}'
    store sql a 'DELETE FROM cx.waiting'
    api adam POST /api/v1/agents/sink/resume
    wait_until 10 figure_is /api/v1/messages/stats '[.queued, .lost] | @csv' 0,1
}
