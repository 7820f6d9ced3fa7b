#!/usr/bin/env bats
# rolling-upgrade over three real nodes, each with programs of its own, while 200 messages a second flow: what it
# does to them is read from the queues and from the ledger of the agents.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell of its own
# bats file_tags=long

load common
load apt
load load
load versions

setup_file() {
    make_versions
}

# use_sick_version: the node of $NEW does what the file $SICK says: it does not start, or it ends when the file says so.
use_sick_version() {
    export HEALTHY_NODE=$VERSIONS/$NEW/cx-node
    cp -as "$VERSIONS" "$BATS_TEST_TMPDIR/sick-versions"
    VERSIONS=$BATS_TEST_TMPDIR/sick-versions
    install /dev/stdin "$VERSIONS/$NEW/cx-node" <<'NODE'
#!/bin/bash
[[ $(<"$SICK") != never ]] || exit 1
"$HEALTHY_NODE" "$@" &
trap 'kill $!' TERM
until [[ $(<"$SICK") == now ]] || ! kill -0 $!; do
    sleep 0.1
done
kill -KILL $!
NODE
}

setup() {
    dir=$BATS_TEST_TMPDIR/cluster
    export SICK=$BATS_TEST_TMPDIR/sick
    echo well >"$SICK"
    local-cluster up --nodes 3 --dir "$dir" --base "$CX_NETWORK" >"$BATS_TEST_TMPDIR/up"
    eval "$(local-cluster env node-1 --dir "$dir")"
    quick=(--upgrade-command "$SWITCH" --canary-duration 2s --batch-delay 0s --backup-command none --yes)
}

teardown() {
    touch "$BATS_TEST_TMPDIR/load/stop" 2>/dev/null || true
    end_daemons
    local-cluster down --dir "$dir" --purge >"$BATS_TEST_TMPDIR/down" || true
}

# deploy_counters: every node gets an agent that keeps a ledger.
deploy_counters() {
    local number
    for number in 1 2 3; do
        jq --arg id "counter-$number" '.id = $id' "$CX_ROOT/share/agents/counter.json" >"$BATS_TEST_TMPDIR/agent"
        cx-agents deploy --node "node-$number" "$BATS_TEST_TMPDIR/agent"
    done >"$BATS_TEST_TMPDIR/deployed"
}

# 200 messages a second, a third to each agent, each through another node than its own.
begin_load() {
    deploy_counters
    wait_until 20 cx-queue send --to counter-1 --node node-2 --wait 5s
    wait_until 20 cx-queue send --to counter-2 --node node-3 --wait 5s
    wait_until 20 cx-queue send --to counter-3 --node node-1 --wait 5s
    start_load "$BATS_TEST_TMPDIR/load" 67 load counter-1/node-2 counter-2/node-3 counter-3/node-1
    wait_until 20 has_lines "$BATS_TEST_TMPDIR/load/counter-1.results" 20
}

# Nothing failed, nothing was lost, nothing was done twice: by what the senders were told, the queues, and the ledgers.
none_failed() {
    loads_are_whole "$dir" '.failed == 0 and .lost == 0 and .twice == 0 and .sent > 300'
    run --separate-stderr cx-queue messages stats --all
    assert_json '[.failed, .lost]' '[0,0]'
}

versions() {
    cx-node status --all | jq -r '[.nodes[].version] | join(" ")'
}

# What runs, as the kernel has it.
programs_are() {
    local path
    for path in "$dir"/node-*; do
        [[ /proc/$(cut -d' ' -f1 "$path/run/gossip.pid")/exe -ef $VERSIONS/$1/cx-gossip ]]
        [[ /proc/$(cut -d' ' -f1 "$path/run/node.pid")/exe -ef $VERSIONS/$1/cx-node ]]
    done
}

states() {
    cx-drain status --all | jq -r '[.nodes[].state] | unique | join(" ")'
}

@test "upgrade: each node that has backups gets a new one although none is due, or the run stops" {
    local node first=(--to "$NEW" --phase pre_upgrade_validation --upgrade-command true --yes --json)
    for node in node-1 node-3; do
        local-cluster exec "$node" -- cx-backup keygen
        install -D -m 644 /dev/stdin "$dir/$node/etc/policies/backup.yaml" <<<"backup: {destinations: [{type: local, path: $dir/$node/saved}]}"
        local-cluster exec "$node" -- cx-backup run
    done

    run -0 --separate-stderr rolling-upgrade "${first[@]}"

    assert_equal "$(jq -c 'select(.step == "backup_critical_state" and .status == "ok").detail.backed_up | sort' <<<"$output")" '["node-1","node-3"]'
    for node in node-1 node-3; do
        assert_equal "$(local-cluster exec "$node" -- cx-backup list --json | jq '.backups | length')" 2
    done
    rm "$dir/node-3/etc/backup/sign.key"
    run -1 --separate-stderr rolling-upgrade "${first[@]}"
    assert_regex "$(jq -c 'select(.step == "backup_critical_state" and .status == "failed")' <<<"$output")" 'node-3.*sign.key'
}

# The next one has it with interruptions, under-load.bats without.
@test "upgrade: three nodes under 200 messages a second: none fails, none is lost, none is done twice" {
    begin_load
    run --separate-stderr rolling-upgrade --to "$NEW" "${quick[@]}"
    assert_success
    validate_schema --lines procedure-record
    programs_are "$NEW"
    assert_equal "$(versions) $(states)" "$NEW $NEW $NEW active"
    none_failed
}

# kill_run PID HOW: with all that it started, as when the host's memory is gone, or the script alone.
kill_run() {
    local pids
    if [[ $2 == all ]]; then
        kill -KILL -- "-$1"
    else
        # The lease's keeper has its id; the script is its child.
        pids=$(pgrep -P "$1" -f rolling-upgrade) || pids=$1
        # shellcheck disable=SC2086 # a list of process ids
        kill -KILL $pids
    fi 2>/dev/null || true
    wait "$1" 2>/dev/null || true
    wait_until 30 session_is_gone "$1"
}

# read_lines COUNT: from the fifo open as $records, to the file out; fails when there are no more. What is polled
# for would be long past on a busy machine.
read_lines() {
    local line number
    for ((number = 0; number < $1; number++)); do
        IFS= read -r -t 120 -u "$records" line || return 1
        echo "$line" >>"$BATS_TEST_TMPDIR/out"
    done
}

@test "upgrade: killed with -9 at ten random moments it resumes and finishes; nothing fails, nothing is lost" {
    local number pid records command=(rolling-upgrade --to "$NEW" "${quick[@]}")
    mkfifo "$BATS_TEST_TMPDIR/records"
    RANDOM=${CX_TEST_SEED:-20251123}
    begin_load
    for ((number = 1; number <= 10; number++)); do
        setsid "${command[@]}" >"$BATS_TEST_TMPDIR/records" 2>"$BATS_TEST_TMPDIR/err" 3>&- &
        pid=$!
        exec {records}<"$BATS_TEST_TMPDIR/records"
        read_lines $((2 + RANDOM % 7)) ||
            fail "$number: it ended: $(tail -n 2 "$BATS_TEST_TMPDIR/out" "$BATS_TEST_TMPDIR/err")"
        if ((number % 2)); then kill_run "$pid" all; else kill_run "$pid" script; fi
        echo "# killed after: $(tail -n 1 "$BATS_TEST_TMPDIR/out" | cut -c1-200)" >&3
        exec {records}<&-
        command=(rolling-upgrade --resume "${quick[@]}")
    done
    run --separate-stderr "${command[@]}"
    assert_success
    programs_are "$NEW"
    assert_equal "$(versions) $(states)" "$NEW $NEW $NEW active"
    # What is done was not done again: each node was restarted by one activation, unless that was cut off.
    assert_equal "$(rolling-upgrade --status | jq -r .state)" 'done'
    none_failed
}

# fall_sick: as soon as the canary is watched.
fall_sick() {
    wait_until 120 grep -q '"step":"monitor_canary_24h","status":"started"' "$BATS_TEST_TMPDIR/out"
    echo now >"$SICK"
}

@test "upgrade: a version that does not start, or dies under watch, goes back by itself; nothing is lost" {
    local kind pid
    use_sick_version
    begin_load
    for kind in never watched; do
        echo "$kind" >"$SICK"
        rolling-upgrade --to "$NEW" "${quick[@]}" --canary-duration 60s >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" 3>&- &
        pid=$!
        [[ $kind == never ]] || fall_sick
        wait "$pid" && fail "$kind: it succeeded"
        assert_equal "$(tail -n 1 "$BATS_TEST_TMPDIR/out" | jq -r .status)" rolled_back
        assert_equal "$(jq -rs '[.[] | select(.step == "drain_traffic" or .step == "drain_canary_traffic") | .node_id] | unique | length' \
            "$BATS_TEST_TMPDIR/out")" 1
        programs_are "$OLD"
        assert_equal "$(versions) $(states)" "$OLD $OLD $OLD active"
    done
    none_failed
}

# What an upgrade could have changed.
everything() {
    cx-node status --all | jq -c '[.nodes[] | {node_id, version, state, started_at}]'
    cat "$dir"/node-*/data/audit.log
}

@test "upgrade: versions that don't go together, or a host without the package and without a command: refused, nothing is touched" {
    local version
    deploy_counters
    everything >"$BATS_TEST_TMPDIR/before"
    for version in 2.0.0 "${OLD%%.*}.99.0" 0.0.0 "$OLD-rc1"; do
        run --separate-stderr rolling-upgrade --to "$version" "${quick[@]}"
        assert_error invalid
    done
    [[ ! -e $dir/node-1/log/runs ]]

    run --separate-stderr rolling-upgrade --to "$NEW" --backup-command none --yes
    assert_failure 1
    [[ $stderr == *node-2*--upgrade-command* ]]
    assert_equal "$(jq -rs 'map(select(.status == "failed")) | .[0].phase' <<<"$output")" pre_upgrade_validation
    # Leases come and go; what nodes do to themselves and their agents does not.
    diff <(grep -v '"lease' "$BATS_TEST_TMPDIR/before") <(everything | grep -v '"lease')
}

@test "upgrade: the quarterly planning names the newest version of apt that the cluster can take" {
    make_apt_root
    publish cx "$OLD+deb13"
    publish cx "$NEW+deb13"
    publish cx 9.0.0
    apt-get update -qq

    run --separate-stderr "$CX_ROOT/libexec/tasks/upgrade_planning"

    assert_json '.facts | [(.candidates[] | .version, .possible), .command]' "[\"$NEW\",true,\"9.0.0\",false,\"rolling-upgrade --to $NEW\"]"
}
