#!/usr/bin/env bats
# Jobs of descriptions on a cluster of three. No timer runs: each test calls `cx-runs tick` at the minutes that it chooses.
# shellcheck disable=SC2016 # scripts of the jobs

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster
    need faketime
    local-cluster up --nodes 3 --no-watch --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up" 3>&-
}

teardown_file() {
    local-cluster down --purge >/dev/null
}

setup() {
    service=s$BATS_TEST_NUMBER first=$((EPOCHSECONDS / 60 * 60 + 60))
    work=$(mktemp -d /tmp/cx-jobs.XXXXXX) # the job's user must reach it
    chmod 777 "$work"
    install -m 666 /dev/null "$work/ledger"
    eval "$(local-cluster env 1)"
}

teardown() {
    workers | xargs -r kill 2>/dev/null || true
    wait_until 30 is_idle
    rm -rf "$work" "$CX_CLUSTER_DIR"/node-*/etc/services
    end_daemons
    local-cluster up >/dev/null 3>&-
}

# at MINUTE NODE CMD…: on that node, whose clock shows two seconds after this minute of the test.
at() {
    local-cluster exec "$2" -- env FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 \
        faketime -f "$(printf %+d $((first + $1 * 60 + 2 - EPOCHSECONDS)))" "${@:3}" 3>&-
}

# tick MINUTE NODE…: all at the same time.
tick() {
    local number pids=()
    for number in "${@:2}"; do
        at "$1" "$number" cx-runs tick >>"$BATS_TEST_TMPDIR/ticks" 2>&1 &
        pids+=($!)
    done
    wait "${pids[@]}" || true
}

planned() {
    date -u -d "@$((first + $1 * 60))" +%FT%R
}

# describe_job SCHEDULE SCRIPT [KEYS]: the job writes a line to its ledger, and then runs SCRIPT.
describe_job() {
    local number
    printf '%s\n' "cd $work" 'echo "${CX_PLANNED_AT%:*} $CX_ATTEMPT $CX_NODE $(id -un)" >>ledger' "$2" >"$work/script"
    chmod 644 "$work/script"
    for number in 1 2 3; do
        install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/node-$number/etc/services/$service.yaml" \
            <<<"jobs: {job: {schedule: '$1', timezone: UTC, run: [sh, $work/script]${3:+, $3}}}"
    done
}

# only_at MINUTE: prints a schedule for that minute of the test.
only_at() {
    date -u -d "@$((first + $1 * 60))" '+%M %H * * *'
}

# workers: prints the pids of this cluster's `cx-runs job`.
workers() {
    pgrep -f "cx-runs job .*--config=$CX_CLUSTER_DIR/"
}

is_idle() {
    ! workers
}

# has_runs NAME STATUSES: oldest first.
has_runs() {
    local statuses
    statuses=$(caxton runs "$1" --json | jq -r '[.runs[].status] | reverse | join(" ")')
    echo "$statuses"
    [[ $statuses == "$2" ]]
}

ledger() {
    cut -d' ' -f"$1" "$work/ledger" | xargs
}

@test "each planned time runs once, as the description's user, also when a slow clock reaches it later" {
    describe_job '* * * * *' 'echo "imported for $CX_SERVICE"'
    tick 0 1 2 3
    wait_until 20 has_runs "$service.job" ok
    wait_until 20 is_idle
    tick 1 1
    wait_until 20 has_runs "$service.job" "ok ok"
    tick 0 2
    tick 1 2 3
    wait_until 20 is_idle

    assert_equal "$(ledger 1)" "$(planned 0) $(planned 1)"
    assert_equal "$(grep -c "^imported for" "$BATS_TEST_TMPDIR/ticks")" 2
    ((EUID != 0)) || assert_equal "$(ledger 4)" "nobody nobody"
    run -0 --separate-stderr caxton runs show "$(caxton runs "$service" --json | jq -r '.runs[0].id')" --json
    assert_json '[.kind, .node_id, .exit]' '["job","node-1",0]'
    assert_output --partial "imported for $service"
}

@test "a failed job is tried again as often as retries says, also by another host" {
    describe_job "$(only_at 0)" 'echo "no luck"; exit 3' 'retries: 2'
    tick 0 1
    wait_until 20 has_runs "$service.job" failed
    tick 1 2
    wait_until 20 has_runs "$service.job" "failed failed"
    tick 2 3
    wait_until 20 has_runs "$service.job" "failed failed failed"
    tick 3 1 2 3
    wait_until 20 is_idle

    assert_equal "$(ledger 1,2)" "$(planned 0) 1 $(planned 0) 2 $(planned 0) 3"
    run -0 --separate-stderr caxton runs "$service.job" --json
    assert_json '.runs[0] | [.exit, .attempt, .summary]' '[3,3,"no luck"]'
}

@test "at its time limit a job ends, with the processes that it has left behind" {
    describe_job "$(only_at 0)" '(setsid sleep 600 & echo $! >daemon); echo waiting; sleep 600' 'timeout: 1s'

    tick 0 1

    wait_until 30 has_runs "$service.job" timeout
    wait_until 5 is_gone "$(<"$work/daemon")"
}

@test "without a majority nothing runs, and the time counts as missed afterwards" {
    describe_job "$(only_at 0)" true
    local-cluster kill 2 node
    local-cluster kill 3 node
    tick 0 1
    run --separate-stderr at 0 1 timeout 3 cx-runs job "$service.job"
    assert_failure
    workers | xargs -r kill
    wait_until 20 is_idle
    local-cluster up >/dev/null 3>&-

    tick 3 1

    wait_until 60 has_runs "$service.job" missed
    assert_equal "$(ledger 1)" ""
}

@test "cx-lock run --once leaves a run, and kill -9 of all nodes loses none" {
    local number
    run -4 cx-lock run "$service" --once 1m -- sh -c 'echo "disk full"; exit 4'
    for number in 1 2 3; do local-cluster kill "$number" node; done
    for number in 2 3; do local-cluster start "$number" node 3>&-; done
    eval "$(local-cluster env 3)"

    wait_until 20 has_runs "$service" failed
    run -0 --separate-stderr caxton runs "$service" --json
    assert_json '.runs[0] | [.kind, .node_id, .exit, .summary]' '["job","node-1",4,"disk full"]'
}

# bats test_tags=long
@test "a run whose host dies is lost, and repeats only with retries" {
    local keys expected
    for keys in "retries: 0" "retries: 1"; do
        service+=x
        describe_job "$(only_at 0)" '[ "$CX_ATTEMPT" = 2 ] || exec sleep 600' "$keys"
        tick 0 1
        wait_until 60 has_runs "$service.job" running
        wait_until 10 test -s "$work/ledger"
        local-cluster kill 1
        workers | xargs kill -KILL
        eval "$(local-cluster env 2)"
        wait_until 60 has_runs "$service.job" lost

        tick 1 2 3
        wait_until 60 is_idle

        expected=("lost" "1 node-1")
        [[ $keys == *0 ]] || expected=("lost ok" "1 node-1 2 node-[23]")
        has_runs "$service.job" "${expected[0]}"
        assert_regex "$(ledger 2,3)" "^${expected[1]}$"
        : >"$work/ledger"
        local-cluster up >/dev/null 3>&-
    done
}

# bats test_tags=long
@test "the jobs part of local-cluster starts jobs by the real clock" {
    describe_job '* * * * *' true

    local-cluster start 2 jobs 3>&-

    wait_until 130 has_runs "$service.job" "ok ok"
    local-cluster stop 2 jobs
}
