#!/usr/bin/env bats
# Agents with placement any in a cluster of real processes: gossip tells who is there.
# bats file_tags=long

load common

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster
    local-cluster up --base "$CX_NETWORK" --nodes 3
}

teardown() {
    local-cluster down --timeout 5
    end_daemons
}

on() {
    local-cluster exec "$1" -- "${@:2}"
}

# copies: the running ones, by the lists of all nodes that answer from NODE.
copies() {
    on "$1" cx-agents list counter --all 2>/dev/null |
        jq -r '.agents[] | select(.state == "running") | .node_id' || true
}

one_copy() {
    [[ $(copies "$1") == node-? ]]
}

# await_host SECONDS ASKED: the node of the one copy. A second list could come while the agent moves, and be empty.
await_host() {
    local file=$BATS_TEST_TMPDIR/host
    note_host() { copies "$1" >"$file" && [[ $(<"$file") == node-? ]]; }
    wait_until "$1" note_host "$2" && cat "$file"
}

# one_copy_elsewhere NODE ASKED: one copy, and not on NODE.
one_copy_elsewhere() {
    one_copy "$2" && [[ $(copies "$2") != "$1" ]]
}

# processes [PATTERN]: what runs of the agent, by the folders that the processes were started in.
processes() {
    pgrep -f "${1:-python3 $CX_ROOT/share/agents/counter}" | while read -r pid; do
        [[ $(readlink "/proc/$pid/cwd") != "$CX_CLUSTER_DIR"/* ]] || echo "$pid"
    done
}

# grants_again NODE: a node that had left counts for a majority only when it has asked the others.
grants_again() {
    on "$1" cx-lock acquire "probe-$RANDOM" --owner test --ttl 2s | jq -e --arg node "$1" '.granted_by | index($node)'
}

other_than() {
    [[ $1 == node-1 ]] && echo node-2 || echo node-1
}

send() {
    on "$1" cx-queue send --to counter --id "$2" --wait 20s --timeout 60s
}

deploy_any() {
    jq '.placement = "any"' "$CX_ROOT/share/agents/counter.json" >"$BATS_TEST_TMPDIR/spec.json"
    on "$1" cx-agents deploy "$BATS_TEST_TMPDIR/spec.json" --wait 20s
}

@test "deployed anywhere it runs once; drained, stopped or killed its node loses it, and messages lose nothing" {
    local host asked
    run --separate-stderr deploy_any node-2
    assert_success
    assert_json '.changed, .agents[0].state' $'true\nrunning'
    validate_schema cx-agents-deploy
    host=$(await_host 15 node-1)
    asked=$(other_than "$host")
    run --separate-stderr on "$asked" cx-agents show counter
    assert_success
    assert_json '.node_id, .placement' "$host"$'\nany'
    validate_schema cx-agents-show
    run --separate-stderr send "$asked" one
    assert_json .status 'done'

    run --separate-stderr on "$asked" cx-drain enter "$host" --deadline 30s
    assert_success
    assert_json .state drained
    wait_until 15 one_copy_elsewhere "$host" "$asked"
    run --separate-stderr send "$asked" two
    assert_json .status 'done'
    on "$asked" cx-drain exit "$host"

    # Stopped: the lease is given back. Its node is the owner again first.
    host=$(await_host 20 "$asked")
    asked=$(other_than "$host")
    local-cluster stop "$host"
    wait_until 30 one_copy_elsewhere "$host" "$asked"
    run --separate-stderr send "$asked" three
    assert_json .status 'done'
    local-cluster start "$host"
    wait_until 30 grants_again "$host"

    # Killed, the gossip agent too.
    host=$(await_host 30 "$asked")
    asked=$(other_than "$host")
    local-cluster kill "$host"
    wait_until 60 one_copy_elsewhere "$host" "$asked"
    run --separate-stderr send "$asked" four
    assert_json .status 'done'
    local-cluster start "$host"
    wait_until 30 one_copy "$asked"
    assert_equal "$(cat "$CX_CLUSTER_DIR"/node-*/data/agents/counter/log.ndjson |
        jq -r .message_id | sort | paste -sd' ')" "four one three two"
    # The agent may be moving back to its owner, and have no process for a moment.
    note_processes() { processes >"$BATS_TEST_TMPDIR/processes" && [[ -s $BATS_TEST_TMPDIR/processes ]]; }
    wait_until 15 note_processes
    assert_equal "$(wc -l <"$BATS_TEST_TMPDIR/processes")" 1
    # Leases of agents are no locks of people.
    run on "$asked" cx-lock list
    assert_json '.leases | map(select(.name | startswith("agent"))) | length' 0
}

# watch_processes: counts the copies all the time; more than one at a time is a line of two.log.
watch_processes() {
    start_daemon two /usr/bin/python3 -c '
import os, sys, time

def is_copy(pid):
    try:
        return (os.readlink(f"/proc/{pid}/cwd").startswith(sys.argv[1])
                and sys.argv[2] in open(f"/proc/{pid}/cmdline").read().replace("\0", " "))
    except OSError:
        return False

while True:
    count = sum(is_copy(pid) for pid in os.listdir("/proc") if pid.isdigit())
    if count == 1:
        open(sys.argv[3], "a").close()
    if count > 1:
        print(count, "copies", flush=True)
    time.sleep(0.02)' "$CX_CLUSTER_DIR/" "python3 $CX_ROOT/share/agents/counter" "$BATS_TEST_TMPDIR/saw-one"
    wait_until 20 test -e "$BATS_TEST_TMPDIR/saw-one"
}

# bats test_tags=night
@test "a node hangs, its host does not: its copy ends before another one starts, and gets nothing from it" {
    local host asked pid
    # Beside it runs a process that has left its group.
    jq --arg program "$CX_ROOT/share/agents/counter" '.placement = "any" |
        .command = ["sh", "-c", "setsid sleep 86399 & exec \"$0\"", $program]' \
        "$CX_ROOT/share/agents/counter.json" >"$BATS_TEST_TMPDIR/spec.json"
    on node-1 cx-agents deploy "$BATS_TEST_TMPDIR/spec.json" --wait 20s
    host=$(await_host 15 node-1)
    asked=$(other_than "$host")
    send "$asked" before
    read -r pid _ <"$CX_CLUSTER_DIR/$host/run/node.pid"
    # A guard that hangs itself is replaced.
    kill -s STOP "$(pgrep -P "$pid" -f 'cx-node guard')"
    wait_until 20 grep -q guard_replaced "$CX_CLUSTER_DIR/$host/log/node.log"

    watch_processes
    local-cluster pause "$host" node
    wait_until 60 one_copy_elsewhere "$host" "$asked"
    run --separate-stderr send "$asked" while
    assert_json .status 'done'
    assert_equal "$(processes 'sleep 86399' | wc -l)" 1
    local-cluster resume "$host" node
    wait_until 30 one_copy "$asked"
    run --separate-stderr send "$asked" after
    assert_json .status 'done'
    stop_daemon two
    assert_equal "$(<"$BATS_TEST_TMPDIR/two.log")" ""
    assert_equal "$(cat "$CX_CLUSTER_DIR"/node-*/data/agents/counter/log.ndjson |
        jq -r .message_id | sort | paste -sd' ')" "after before while"
}

@test "split: the minority stops its copy before the majority starts one, and heals to one" {
    need_right firewall
    local host asked
    deploy_any node-1
    host=$(await_host 15 node-1)
    asked=$(other_than "$host")
    send "$asked" before
    watch_processes
    local-cluster partition "$host"
    wait_until 60 one_copy_elsewhere "$host" "$asked"
    run --separate-stderr send "$asked" while
    assert_json .status 'done'
    # In the minority nothing runs, and nobody is served: but a shared store takes the message to the majority.
    run --separate-stderr on "$host" cx-queue send --node "$host" --to counter --id minority --timeout 2s
    if has_shared_store; then assert_json .status accepted; else assert_error unavailable; fi
    none_listed() { [[ $(on "$host" cx-agents list counter | jq '.agents | length') == 0 ]]; }
    wait_until 20 none_listed
    local-cluster heal
    healed() { [[ $(on "$host" cx-gossip status | jq -r .partition) == majority ]]; }
    wait_until 60 healed
    wait_until 60 one_copy "$asked"
    wait_until 30 one_copy "$host"
    run --separate-stderr send "$host" after
    assert_json .status 'done'
    stop_daemon two
    assert_equal "$(cat "$BATS_TEST_TMPDIR/two.log")" ""
    assert_equal "$(cat "$CX_CLUSTER_DIR"/node-*/data/agents/counter/log.ndjson |
        jq -r .message_id | sort | paste -sd' ')" "after before $(by_store '' 'minority ')while"
}
