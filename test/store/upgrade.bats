#!/usr/bin/env bats
# The shared store is migrated from schema 1 to schema 2, and keeps due times from then on.
# bats file_tags=night

export CX_TEST_STORE=postgresql
load ../bats/common
load ../bats/fake
load ../bats/node

setup_file() {
    make_pki
}

SINK='{"command":["stdbuf","-oL","sed","s/\"message_id\"/\"in_reply_to\"/"],"limits":{"in_flight":8}}'

is_migrated() {
    figure_is /api/v1/node '.store | "\(.state) \(.schema)"' 'on two hosts 2'
}

state_is() {
    figure_is "/api/v1/messages/$1" .state "$2"
}

# work_as_released STEPS: what node-2 would ask for with a release that knows schema 1.
work_as_released() {
    store sql a "SELECT FROM cx.work('node-2', 1, 1, '$1')"
}

# make_released_store: schema 1, in which the agent `counter` of node-2 has a failed message, one in flight, and one that waits.
make_released_store() {
    store_url >/dev/null
    store sql a "$(<"$CX_ROOT/tools/node/shared/schema_1.sql") INSERT INTO cx.store VALUES (1, 'test')"
    work_as_released '[{"number":1,"verb":"greet","held":[]},{"number":2,"verb":"admit","amount":100}]'
    work_as_released "$(jq -nc --argjson now "$(date +%s%3N)" '{agent: "counter", home: "node-2", fence: 0, at: $now} as $lane |
        [(("failed", "begun", "waits") | {verb: "accept", id: ., receiver: "counter", sender: "test", performative: "request", content: "1"}),
         {verb: "take", amount: 2}] | to_entries | map(.value + $lane + {number: (.key + 1)})')"
    work_as_released '[{"number":1,"verb":"finish","agent":"counter","id":"failed","fence":0,"state":"failed","total":"failed","at":'"$(date -d '2 days ago' +%s%3N)}]"
}

postgres() {
    local programs=(/usr/lib/postgresql/*/bin)
    "${programs[-1]}/$1" -d "$(store_url)" "${@:2}"
}

@test "the first node migrates a store of schema 1, with its waiting, in-flight and failed messages" {
    make_released_store

    nodes_up 1
    wait_until 10 is_migrated

    write_node 2
    with_gossip 2
    start_node 2
    on 2 deploy counter
    wait_until 10 state_is waits 'done'
    figure_is /api/v1/messages/begun '"\(.state) \(.attempts)"' 'done 2'
    on 2 figure_is /api/v1/messages/stats '[.done, .failed, .lost] | @csv' 2,1,0

    # Failed messages have their own retention.
    has_outlived_done() { [[ $(store sql a "SELECT min(done_at) < 0 FROM cx.outcome WHERE state = 'failed'") == t ]]; }
    wait_until 10 has_outlived_done
    store sql a "UPDATE cx.outcome SET done_at = -1000 WHERE state = 'failed'"
    NODE=2 wait_until 10 figure_is /api/v1/messages/stats '[.done, .failed, .lost] | @csv' 2,0,0
}

@test "due times survive a failover of PostgreSQL and a crash of the node; a sender hears of a cancel on another node" {
    nodes_up 1 2
    on 2 deploy counter
    is_accepted() { send_message '{"receiver":"counter","message_id":"soon","delay":"4s"}' | jq -e .status; }
    wait_until 10 is_accepted
    send_message '{"receiver":"counter","message_id":"late","delay":"1h"}' 60s >"$BATS_TEST_TMPDIR/answer" 3>&- &
    local sender=$!
    wait_until 10 state_is late delayed

    store kill a
    kill -KILL "$(pid_of node-2)"
    store promote b
    start_node 2
    wait_until 30 state_is soon 'done'
    figure_is /api/v1/messages/soon '.started_at >= .due_at' true
    on 2 figure_is '/api/v1/messages?state=delayed' '.messages | map(.message_id) | join(" ")' late

    on 2 api olga POST /api/v1/messages/late/cancel
    wait "$sender"
    assert_equal "$(jq -r .status "$BATS_TEST_TMPDIR/answer")" cancelled
    on 2 figure_is /api/v1/messages/stats '[.delayed, .cancelled, .done, .lost] | @csv' 0,1,1,0
}

@test "delayed and cancelled messages of a node's own queue move to the store" {
    CX_TEST_STORE='' write_node 1
    start_node 1
    deploy counter
    api adam POST /api/v1/agents/counter/suspend
    send_message '{"receiver":"counter","message_id":"late","delay":"1h"}'
    send_message '{"receiver":"counter","message_id":"never"}'
    api olga POST /api/v1/messages/never/cancel
    send_message '{"receiver":"counter","message_id":"now"}'
    send_message '{"receiver":"counter","message_id":"soon","delay":"5s"}'
    stop_daemon node-1

    nodes_up 1
    api adam POST /api/v1/agents/counter/resume
    wait_until 20 state_is soon 'done'
    figure_is /api/v1/messages/soon '[.started_at, .accepted_at | sub("\\.[0-9]+"; "") | fromdate] | first - last >= 5' true
    state_is now 'done'
    figure_is /api/v1/node .store.handing_over false
    state_is late delayed
    state_is never cancelled
    figure_is /api/v1/messages/stats '[.delayed, .cancelled, .done, .lost] | @csv' 1,1,2,0
}

@test "a dump of schema 1 is restored over schema 2, and migrates again" {
    make_released_store
    postgres pg_dump -Fc -f "$BATS_TEST_TMPDIR/dump"
    nodes_up 2
    export NODE=2
    deploy counter
    wait_until 10 state_is waits 'done'
    send_message '{"receiver":"counter","message_id":"late","delay":"1h"}'

    wait_until 30 postgres pg_restore --clean --if-exists --single-transaction "$BATS_TEST_TMPDIR/dump"
    wait_until 30 figure_is /api/v1/node .store.state away
    cx-node store accept --config "$BATS_TEST_TMPDIR/node-2/config.yaml"
    wait_until 20 is_migrated
    wait_until 10 figure_is /api/v1/messages/stats '[.delayed, .done, .failed, .lost] | @csv' 0,2,1,0
}

@test "delayed messages follow a change of placement, go to a receiver that comes later, and fail with their agent" {
    nodes_up 1
    deploy teller '{"command":["jq","-c","--unbuffered","{receiver: \"sink\", message_id: \"told\", delay: \"1h\"}, {in_reply_to: .message_id}"]}'
    send_message '{"receiver":"teller"}' 10s
    state_is told delayed
    deploy sink "$SINK"
    has_delayed() { [[ $(store sql a "SELECT agent, home, delayed FROM cx.lane WHERE delayed > 0") == "$1" ]]; }
    wait_until 20 has_delayed 'sink|node-1|1'

    jq -nc 'range(900) | {receiver: "sink", delay: "1h"}' >"$BATS_TEST_TMPDIR/lines"
    send_lines "$BATS_TEST_TMPDIR/lines" >/dev/null
    send_lines "$BATS_TEST_TMPDIR/lines" >/dev/null
    deploy sink "$(jq -c '.placement = "any"' <<<"$SINK")"
    wait_until 30 has_delayed 'sink||1801'

    api adam DELETE '/api/v1/agents/sink?force=1'
    wait_until 30 figure_is /api/v1/messages/stats '[.delayed, .failed, .lost] | @csv' 0,1801,0
    deploy sink "$SINK"
    api olga POST /api/v1/messages/told/retry
    state_is told delayed
}
