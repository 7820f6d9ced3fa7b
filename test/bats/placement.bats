#!/usr/bin/env bats
# Agents with placement any: one copy, on a node that works, and no message lost or done twice.
# bats file_tags=long

load common
load fake
load node

setup_file() {
    make_pki
}

teardown() {
    end_daemons
    ! mountpoint -q "$BATS_TEST_TMPDIR/node-3/data" || umount "$BATS_TEST_TMPDIR/node-3/data"
}

# up NUMBER…: nodes of one cluster. What is in $BATS_TEST_TMPDIR/bin-NUMBER only this node has.
up() {
    local number
    for number; do
        write_node "$number" "bootstrap_expect: $#"
        sed -i '0,/^bootstrap_expect/{//d}' "$BATS_TEST_TMPDIR/node-$number/config.yaml"
        with_gossip "$number"
        PATH=$BATS_TEST_TMPDIR/bin-$number:$PATH start_node "$number"
    done
    for number; do
        NODE=$number wait_until 10 sees_alive $#
    done
}

# deploy_any AGENT [FIELDS]: the counter with placement any.
deploy_any() {
    api adam PUT "/api/v1/agents/$1" --data-binary \
        "$(jq -c --arg id "$1" '.id = $id | .placement = "any" | . + ('"${2:-{\}}"')' "$CX_ROOT/share/agents/counter.json")"
}

# host_of AGENT NUMBER…: the nodes of these on which it runs, by their own lists.
host_of() {
    local number agent=$1
    for number in "${@:2}"; do
        on "$number" figure /api/v1/agents \
            ".agents[] | select(.id == \"$agent\" and .state == \"running\" and .pid) | .node_id"
    done
}

runs_on() {
    [[ $(host_of "$1" 1 2 3) == "$2" ]]
}

runs_somewhere() {
    [[ $(host_of "$@") == node-? ]]
}

other_than() {
    local number
    for number in 1 2 3; do
        [[ node-$number == "$1" ]] || {
            echo "$number"
            return
        }
    done
}

@test "one copy runs, whichever node it was deployed on, and is known everywhere" {
    up 1 2 3
    run on 2 deploy_any counter
    assert_json .changed true
    wait_until 15 runs_somewhere counter 1 2 3
    run on 2 deploy_any counter
    assert_json .changed false
    for number in 1 2 3; do
        run on $number send_message '{"receiver":"counter","message_id":"m-'$number'"}' 10s
        assert_json '.status, .reply.count' $'done\n'$number
        run on $number api vic GET /api/v1/agents/counter
        assert_json '.state, .node_id' "running"$'\n'"$(host_of counter 1 2 3)"
    done
}

# ledger NUMBER AGENT: the ids of the messages that the agent's copy on this node has counted.
ledger() {
    local file=$BATS_TEST_TMPDIR/node-$1/data/agents/$2/log.ndjson
    [[ ! -e $file ]] || jq -r .message_id "$file"
}

ledgers() {
    local number
    for number in 1 2 3; do
        ledger "$number" "$1"
    done
}

# entered STATE
entered() {
    figure_is /api/v1/node/drain .state "$1"
}

@test "400 sends one after another while its node is drained, exited, killed with -9 and started again: none fails, none is lost, none is done twice" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local host other i
    host=$(host_of counter 1 2 3)
    other=$(other_than "$host")
    host=${host#node-}
    for i in {1..400}; do
        case $i in
            50) on "$host" api adam POST /api/v1/node/drain --data '{"mode":"drain"}' ;;
            150) on "$host" api adam POST /api/v1/node/resume ;;
            250) stop_daemon "node-$host" KILL ;;
            255) start_node "$host" ;;
        esac
        cx-queue send --config "$BATS_TEST_TMPDIR/node-$other/config.yaml" --to counter \
            --id "m-$i" --wait 20s --timeout 60s >>"$BATS_TEST_TMPDIR/answers" ||
            fail "m-$i; the last answer: $(tail -n 1 "$BATS_TEST_TMPDIR/answers")"
    done
    assert_equal "$(jq -sc 'map(.status) | [length, unique]' "$BATS_TEST_TMPDIR/answers")" '[400,["done"]]'
    assert_equal "$(ledgers counter | sort | uniq -d)" ""
    assert_equal "$(ledgers counter | sort -u | wc -l)" 400
    assert_equal "$(ledgers counter | wc -l)" 400
}

@test "delayed messages follow their agent to another node, and keep their due times" {
    up 1 2 3
    on 1 deploy_any counter '{"workers":2}'
    wait_until 15 runs_somewhere counter 1 2 3
    local host next due_at
    host=$(host_of counter 1 2 3)
    next=$(other_than "$host")
    host=${host#node-}
    jq -nc 'range(120) | {receiver: "counter", message_id: "m-\(.)", delay: (if . == 0 then "4s" else "1h" end)}' \
        >"$BATS_TEST_TMPDIR/lines"
    on "$host" send_lines "$BATS_TEST_TMPDIR/lines" >/dev/null
    due_at=$(on "$host" figure /api/v1/messages/m-119 .due_at)

    on "$host" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    NODE=$host wait_until 20 entered drained
    NODE=$host wait_until 10 figure_is /api/v1/messages/stats .delayed 0
    wait_until 15 runs_somewhere counter 1 2 3
    stop_daemon "node-$host" KILL || true

    next=$(host_of counter $((host % 3 + 1)) $(((host + 1) % 3 + 1)))
    export NODE=${next#node-}
    wait_until 15 figure_is /api/v1/messages/m-0 .state "done"
    assert_equal "$(figure /api/v1/messages/m-0 '.started_at[:19] >= .due_at[:19]')" true
    assert_equal "$(figure /api/v1/messages/m-119 '.state, .due_at')" "delayed"$'\n'"$due_at"
    assert_equal "$(figure /api/v1/messages/stats .delayed)" 119
}

@test "a drain hands over what is queued, in order, and says how much" {
    up 1 2 3
    on 1 deploy_any slow '{"command":["slow"],"limits":{"in_flight":1}}'
    wait_until 15 runs_somewhere slow 1 2 3
    local host other
    host=$(host_of slow 1 2 3)
    other=$(other_than "$host")
    host=${host#node-}
    jq -nc 'range(20) | {receiver: "slow", message_id: "m-\(.)", content: {sleep_ms: 300}}' \
        >"$BATS_TEST_TMPDIR/lines"
    run on "$other" send_lines "$BATS_TEST_TMPDIR/lines"
    assert_equal "$(jq -s 'map(select(.status == "accepted")) | length' <<<"$output")" 20
    on "$host" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    NODE=$host wait_until 20 entered drained
    run on "$host" api adam GET /api/v1/node/drain
    assert_json '.handed_over > 10, .remaining' $'true\n0'
    assert_equal "$(($(jq .handed_over <<<"$output") + $(on "$host" figure /api/v1/messages/stats .processed_total)))" 20
    all_done() {
        local number sum=0
        for number in 1 2 3; do
            sum=$((sum + $(on "$number" figure /api/v1/messages/stats .processed_total)))
        done
        ((sum == 20))
    }
    wait_until 30 all_done
    assert_equal "$(host_of slow 1 2 3 | wc -l)" 1
    refute_on "$host" slow
    # What was handed over was done in the order in which it was sent.
    local now
    now=$(host_of slow 1 2 3)
    now=${now#node-}
    run on "$now" api vic GET '/api/v1/messages?agent=slow&limit=100'
    # A time at a whole second has no fraction: as text it would come after those that have one.
    assert_json '[.messages | sort_by(.done_at | if test("[.]") then . else sub("Z$"; ".000Z") end)[]
        | .message_id[2:] | tonumber] | . == sort' true
}

refute_on() {
    [[ -z $(host_of "$2" "$1") ]]
}

# bats test_tags=night
@test "what is queued goes along from node to node, also back to where it was first" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local first second i
    first=$(host_of counter 1 2 3)
    first=${first#node-}
    on "$first" api adam POST /api/v1/agents/counter/suspend
    NODE=$first wait_until 10 figure_is /api/v1/agents/counter .state suspended
    for i in 1 2 3; do
        run on "$first" send_message '{"receiver":"counter","message_id":"m-'$i'"}'
        assert_json .status accepted
    done
    on "$first" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    NODE=$first wait_until 20 entered drained
    second=$(holder_of counter)
    [[ -n $second && $second != "$first" ]]
    NODE=$second wait_until 10 figure_is /api/v1/agents/counter .queued 3
    on "$second" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    NODE=$second wait_until 20 entered drained
    on "$first" api adam POST /api/v1/node/resume
    waits_on_first() { [[ $(holder_of counter) == "$first" ]] && NODE=$first figure_is /api/v1/agents/counter .queued 3; }
    wait_until 20 waits_on_first
    on "$first" api adam POST /api/v1/agents/counter/resume
    counted_all() { [[ $(ledger "$first" counter | paste -sd' ') == "m-1 m-2 m-3" ]]; }
    wait_until 20 counted_all
    assert_equal "$(ledgers counter | wc -l)" 3
}

# holder_of AGENT: the number of the node whose own list has it, running or suspended.
holder_of() {
    local number
    for number in 1 2 3; do
        on "$number" figure /api/v1/agents ".agents[] | select(.id == \"$1\" and has(\"restarts\")) | .node_id[5:]"
    done
}

@test "the node dies: the agent comes up elsewhere, and its messages when the node is back" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local host other
    host=$(host_of counter 1 2 3)
    other=$(other_than "$host")
    host=${host#node-}
    # The other node may not have heard yet where the agent runs.
    sent() { on "$other" send_message '{"receiver":"counter","message_id":"before"}' 10s | jq -e '.status == "done"'; }
    wait_until 20 sent
    # Three that it has durably, and has not done.
    on "$host" api adam POST /api/v1/agents/counter/suspend
    NODE=$host wait_until 10 figure_is /api/v1/agents/counter .state suspended
    for i in 1 2 3; do
        run on "$other" send_message '{"receiver":"counter","message_id":"kept-'$i'"}'
        assert_json .status accepted
    done
    # A node that has not yet heard of the suspension would have nothing to resume.
    would_resume() { on "$other" request adam POST '/api/v1/agents/counter/resume?dry_run=1' | jq -e .changed; }
    wait_until 10 would_resume
    stop_daemon "node-$host" KILL
    run on "$other" api adam POST /api/v1/agents/counter/resume
    assert_json .changed true
    alive() { [[ -n $(host_of counter "$@") ]]; }
    local rest=()
    for i in 1 2 3; do [[ $i == "$host" ]] || rest+=("$i"); done
    wait_until 30 alive "${rest[@]}"
    run on "$other" send_message '{"receiver":"counter","message_id":"after"}' 20s
    assert_json .status 'done'
    start_node "$host"
    counted() { [[ $(ledgers counter | sort | paste -sd' ') == "after before kept-1 kept-2 kept-3" ]]; }
    wait_until 30 counted
    wait_until 20 runs_somewhere counter 1 2 3
}

@test "a minority stops its copies before others start theirs" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local host pid
    host=$(host_of counter 1 2 3)
    host=${host#node-}
    pid=$(on "$host" figure /api/v1/agents/counter .pid)
    # The two others are gone: what is left is a minority.
    local rest=()
    for i in 1 2 3; do [[ $i == "$host" ]] || rest+=("$i"); done
    for i in "${rest[@]}"; do stop_daemon "node-$i" KILL; done
    process_gone() { [[ ! -e /proc/$pid ]]; }
    wait_until 15 process_gone
    refute_on "$host" counter
    run on "$host" api olga POST '/api/v1/messages?keep=false' --data '{"receiver":"counter"}'
    # A shared store keeps the message for whichever node runs the agent next.
    assert_json '.status // .error.code' "$(by_store unavailable accepted)"
    assert_equal "$(http_status)" "$(by_store 503 202)"
    start_node "${rest[0]}"
    wait_until 30 runs_somewhere counter "$host" "${rest[0]}"
}

# bats test_tags=night
@test "a gossip agent that starts again, and knows nobody yet, moves nothing" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local host pid now
    host=$(host_of counter 1 2 3)
    host=${host#node-}
    pid=$(on "$host" figure /api/v1/agents/counter .pid)
    mkdir "$BATS_TEST_TMPDIR/away"
    for i in 1 2 3; do
        [[ $i == "$host" ]] || mv "$BATS_TEST_TMPDIR/gossip/node-$i.json" "$BATS_TEST_TMPDIR/away/"
    done
    NODE=$host wait_until 10 figure_is /api/v1/debug/state '[.peers[] | select(.alive)] | length' 0
    # Its lease lives for 6 s: one that ends 12 s from now was renewed all the time.
    now=$(date +%s)
    renewed() {
        on "$host" figure '/api/v1/leases?agents=1' \
            '[.leases[] | select(.name == "agent/counter").expires_at | sub("\\.[0-9]+"; "") | fromdate] | max' |
            jq -e ". > $now + 12" >/dev/null
    }
    wait_until 20 renewed
    assert_equal "$(on "$host" figure /api/v1/agents/counter .pid)" "$pid"
    mv "$BATS_TEST_TMPDIR"/away/* "$BATS_TEST_TMPDIR/gossip/"
    NODE=$host wait_until 10 figure_is /api/v1/debug/state '[.peers[] | select(.alive)] | length' 2
    run on "$host" send_message '{"receiver":"counter","message_id":"m"}' 5s
    assert_json .status 'done'
    assert_equal "$(on "$host" figure /api/v1/agents/counter .pid)" "$pid"
}

# all_run_on NODES PREFIX COUNT: agents PREFIX-1 to PREFIX-COUNT, each once, and on these nodes (a pattern).
all_run_on() {
    local each
    for ((each = 1; each <= $3; each++)); do
        # shellcheck disable=SC2053 # a pattern
        [[ $(host_of "$2-$each" 1 2 3) == $1 ]] || return
    done
}

# bats test_tags=night
@test "a program that one node alone has, and max_agents: the agent runs where it can, and has a node when none can" {
    mkdir "$BATS_TEST_TMPDIR/bin-2"
    ln -s "$CX_ROOT/share/agents/counter" "$BATS_TEST_TMPDIR/bin-2/only-here"
    up 1 2 3
    local each
    for each in 1 2 3 4; do
        on 1 deploy_any "found-$each" '{"command":["only-here"]}'
        on 1 deploy_any "started-$each" '{"command":["env","only-here"]}'
    done
    on 1 deploy_any nowhere '{"command":["no-such-program"]}'
    wait_until 30 all_run_on node-2 found 4
    wait_until 30 all_run_on node-2 started 4
    fails_somewhere() { on 3 figure_is /api/v1/agents/nowhere .state failed; }
    wait_until 30 fails_somewhere

    echo 'max_agents: 1' >>"$BATS_TEST_TMPDIR/node-3/config.yaml"
    kill -HUP "$(pid_of node-3)"
    wait_until 10 logged node-3 '.event == "config_reloaded"'
    for each in {1..8}; do
        on 1 deploy_any "many-$each"
    done
    wait_until 30 all_run_on 'node-?' many 8
    (($(on 3 figure /api/v1/node .agents.total) <= 1))
}

# bats test_tags=night
@test "a node whose disk is full gives its agents with placement any to others, and takes none; the log says so once" {
    need_right mount
    mkdir -p "$BATS_TEST_TMPDIR/node-3/data"
    mount -t tmpfs -o size=16m none "$BATS_TEST_TMPDIR/node-3/data"
    up 1 2 3
    local each
    for each in {1..6}; do
        on 1 deploy_any "before-$each"
    done
    wait_until 30 all_run_on 'node-?' before 6
    [[ -n $(on 3 figure /api/v1/agents '.agents[] | select(.node_id == "node-3").id') ]]
    dd if=/dev/zero of="$BATS_TEST_TMPDIR/node-3/data/full" bs=4k 2>/dev/null || true
    for each in {1..6}; do
        on 1 deploy_any "after-$each"
    done
    wait_until 30 all_run_on 'node-[12]' before 6
    wait_until 30 all_run_on 'node-[12]' after 6
    run on 1 send_message '{"receiver":"before-1"}' 10s
    assert_json .status 'done'
    NODE=3 wait_until 10 figure_is /api/v1/node '[.disks[] | select(.problem)] | length' 2
    # Two databases, two folders, and what could not be learnt.
    (($(grep -c '"level":"error"' "$BATS_TEST_TMPDIR/node-3.log") <= 6))
}

@test "suspended, resumed and removed through any node" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    local other
    other=$(other_than "$(host_of counter 1 2 3)")
    run on "$other" api adam POST /api/v1/agents/counter/suspend
    assert_json .changed true
    NODE=$other wait_until 10 figure_is /api/v1/agents/counter .state suspended
    on "$other" send_message '{"receiver":"counter","message_id":"m"}'
    run on "$other" api adam DELETE /api/v1/agents/counter
    assert_json .error.code busy
    on "$other" api adam POST /api/v1/agents/counter/resume
    NODE=$other wait_until 10 figure_is /api/v1/agents/counter .state running
    wait_until 10 counted_one
    run on "$other" api adam DELETE /api/v1/agents/counter
    assert_json .changed true
    for number in 1 2 3; do
        NODE=$number wait_until 10 figure_is /api/v1/agents/counter .error.code not_found
    done
    run on "$other" api adam DELETE /api/v1/agents/counter
    assert_json .changed false
    # A node that was off at that time does not bring it back.
    stop_daemon "node-$other" KILL
    start_node "$other"
    wait_until 10 figure_is /api/v1/agents .count 0
    NODE=$other wait_until 10 figure_is /api/v1/agents .count 0
}

counted_one() {
    [[ $(ledgers counter) == m ]]
}

@test "a cluster of one runs it at once, also after a restart" {
    up 1
    on 1 deploy_any counter
    wait_until 5 runs_somewhere counter 1
    stop_daemon node-1 KILL
    start_node 1
    wait_until 5 runs_somewhere counter 1
    run send_message '{"receiver":"counter","message_id":"m"}' 5s
    assert_json .status 'done'
}

# bats test_tags=night
@test "a filter with protocol lines answers from every node" {
    up 1 2
    run on 1 api adam PUT /api/v1/agents/upper --data-binary \
        '{"command":["tr","a-z","A-Z"],"protocol":"lines","placement":"any"}'
    assert_json .changed true
    wait_until 10 runs_somewhere upper 1 2
    for number in 1 2; do
        NODE=$number run send_message '{"receiver":"upper","content":"abc"}' 10s
        assert_json .reply ABC
    done
}

@test "pinned where it was placed, placed where it was pinned" {
    up 1 2 3
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    run on 2 deploy counter
    assert_json '.changed, .agent.placement' $'true\npinned'
    wait_until 15 runs_on counter node-2
    run on 3 send_message '{"receiver":"counter","message_id":"m"}' 10s
    assert_json .status 'done'
    on 3 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2 3
    for number in 1 2 3; do
        NODE=$number wait_until 10 figure_is /api/v1/agents/counter .placement any
    done
}

# bats test_tags=night
@test "a message whose host died is done at once elsewhere, marked, when it is sent again; and once when that node is back" {
    up 1 2 3
    write_ledger_agent
    on 1 deploy_any slow '{"command":["'"$BATS_TEST_TMPDIR"'/ledger"],"write":["'"$BATS_TEST_TMPDIR"'/counted"],"limits":{"in_flight":1}}'
    wait_until 15 runs_somewhere slow 1 2 3
    local host other third
    host=$(host_of slow 1 2 3)
    other=$(other_than "$host")
    host=${host#node-}
    third=$((6 - host - other))
    run on "$other" send_message '{"receiver":"slow","message_id":"finished"}' 5s
    assert_json .status 'done'
    start_daemon sender curl --silent --max-time 60 --insecure --cert "$PKI/olga/operator.crt" \
        --key "$PKI/olga/operator.key" --request POST --header 'Content-Type: application/json' \
        --data '{"receiver":"slow","message_id":"begun","content":{"sleep_ms":5000}}' \
        "https://$(<"$BATS_TEST_TMPDIR/node-$other/address")/api/v1/messages?wait=30s"
    NODE=$host wait_until 10 figure_is /api/v1/messages/begun .state in_flight
    run on "$host" send_message '{"receiver":"slow","message_id":"waiting"}'
    assert_json .status accepted
    stop_daemon "node-$host" KILL
    answered() { [[ -s $BATS_TEST_TMPDIR/sender.log ]]; }
    # The sender goes on waiting, and gets the reply of the next host.
    wait_until 30 answered
    assert_equal "$(jq -r '.status // .error.code' "$BATS_TEST_TMPDIR/sender.log")" 'done'
    # The entry node knows nothing more of what it has forwarded.
    stop_daemon "node-$other" KILL
    start_node "$other"

    done_by() {
        run on "$1" send_message '{"receiver":"slow","message_id":"'"$2"'"}' 5s
        [[ $(jq -r .status <<<"$output") == 'done' ]]
    }
    wait_until 40 done_by "$other" begun
    for number in "$other" "$third"; do
        wait_until 10 done_by "$number" finished
        wait_until 10 done_by "$number" waiting
    done
    assert_equal "$(paste -sd' ' "$BATS_TEST_TMPDIR/counted")" "finished/1 begun/2 waiting/1"

    # What was queued and in flight on the dead node is recognised when it comes back.
    start_node "$host"
    nothing_waits() {
        local number
        for number in 1 2 3; do
            NODE=$number figure_is /api/v1/node '.messages | .queued + .in_flight' 0 || return
        done
    }
    wait_until 40 done_by "$host" last
    wait_until 20 nothing_waits
    assert_equal "$(paste -sd' ' "$BATS_TEST_TMPDIR/counted")" "finished/1 begun/2 waiting/1 last/1"
}

# bats test_tags=night
@test "an agent that goes and comes back takes its queue along both times, and nothing is done twice" {
    up 1 2 3
    write_ledger_agent
    on 1 deploy_any slow '{"command":["'"$BATS_TEST_TMPDIR"'/ledger"],"write":["'"$BATS_TEST_TMPDIR"'/counted"]}'
    wait_until 15 runs_somewhere slow 1 2 3
    local host
    host=$(host_of slow 1 2 3)
    host=${host#node-}
    jq -nc 'range(60) | {receiver: "slow", message_id: "m-\(.)", content: {sleep_ms: 150}}' \
        >"$BATS_TEST_TMPDIR/lines"
    run on "$host" send_lines "$BATS_TEST_TMPDIR/lines"
    assert_equal "$(jq -s 'map(select(.status == "accepted")) | length' <<<"$output")" 60
    on "$host" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    NODE=$host wait_until 20 entered drained
    on "$host" api adam POST /api/v1/node/resume
    wait_until 20 runs_on slow "node-$host"
    counted_all() { (($(wc -l <"$BATS_TEST_TMPDIR/counted") >= 60)); }
    wait_until 40 counted_all
    assert_equal "$(sort "$BATS_TEST_TMPDIR/counted" | uniq -d)" ""
    assert_equal "$(paste -sd' ' "$BATS_TEST_TMPDIR/counted")" "$(printf 'm-%d/1\n' {0..59} | paste -sd' ')"
    for number in 1 2 3; do
        NODE=$number wait_until 10 figure_is /api/v1/node '.messages | .queued + .in_flight' 0
    done
    # Sent again, also where others have been since, nothing is done again.
    for number in 1 2 3; do
        run on "$number" send_message '{"receiver":"slow","message_id":"m-'"$number"'"}' 10s
        assert_json '.status, .duplicate' $'done\ntrue'
    done
    assert_equal "$(wc -l <"$BATS_TEST_TMPDIR/counted")" 60
    # Some came back to where they had been.
    run on "$host" api vic GET '/api/v1/messages?agent=slow&limit=100'
    assert_json '[.messages[] | select(.hops | map(.node_id) | unique | length > 1)] | length > 0' true
}

# write_ledger_agent: an agent whose copies on all nodes write into one file what they have done.
write_ledger_agent() {
    cat >"$BATS_TEST_TMPDIR/ledger" <<END
#!/usr/bin/python3
import json, sys, time
for line in sys.stdin:
    message = json.loads(line)
    time.sleep((message.get("content") or {}).get("sleep_ms", 0) / 1000)
    with open("$BATS_TEST_TMPDIR/counted", "a") as log:
        log.write("%s/%d\n" % (message["message_id"], message["attempt"]))
    print(json.dumps({"in_reply_to": message["message_id"], "performative": "inform", "content": None}), flush=True)
END
    chmod +x "$BATS_TEST_TMPDIR/ledger"
    : >"$BATS_TEST_TMPDIR/counted"
    chmod 0666 "$BATS_TEST_TMPDIR/counted"
}

@test "a node that ends while an agent is leaving it does not wait for what that has in flight" {
    up 1 2
    for number in 1 2; do
        echo 'drain_timeout: 1s' >>"$BATS_TEST_TMPDIR/node-$number/config.yaml"
        kill -HUP "$(pid_of "node-$number")"
        wait_until 10 logged "node-$number" '.event == "config_reloaded"'
    done
    on 1 deploy_any slow '{"command":["slow"],"limits":{"in_flight":1,"message_timeout":"3m"}}'
    wait_until 15 runs_somewhere slow 1 2
    local host
    host=$(host_of slow 1 2)
    host=${host#node-}
    on "$host" send_message '{"receiver":"slow","message_id":"m","content":{"sleep_ms":170000}}'
    NODE=$host wait_until 10 figure_is /api/v1/messages/m .state in_flight
    on "$host" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    wait_until 10 logged "node-$host" '.event == "agent_leaves"'
    stop_daemon "node-$host" TERM 30
}

@test "a cancelled message that is sent again after its agent has moved is delivered" {
    embedded_only
    local host other
    up 1 2
    on 1 deploy_any counter
    wait_until 15 runs_somewhere counter 1 2
    host=$(host_of counter 1 2)
    other=$(other_than "$host")
    on "${host#node-}" send_message '{"receiver":"counter","message_id":"gone","delay":"1d"}'
    run on "${host#node-}" api olga POST /api/v1/messages/gone/cancel
    assert_json .state cancelled
    on "${host#node-}" api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    wait_until 30 runs_somewhere counter "$other"

    on "$other" send_message '{"receiver":"counter","message_id":"gone"}'
    on "$other" send_message '{"receiver":"counter","message_id":"after"}' 20s

    assert_equal "$(ledgers counter | sort | xargs)" "after gone"
}
