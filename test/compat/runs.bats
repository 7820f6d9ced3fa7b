#!/usr/bin/env bats
# Runs and jobs while a cluster is upgraded from the last release. Its programs are built from the history of git, once.
# shellcheck disable=SC2016,SC2154 # the job's script; bats sets stderr
# bats file_tags=long

load compat

setup_file() {
    local program
    need faketime
    need_release last
    for program in node runs; do
        OLD=$(build_release last "build/cx-$program")/build
    done
    export OLD
}

teardown() {
    end_daemons
    local-cluster down --purge >/dev/null
}

# on NUMBER CMD…: with the node's own certificate, as a timer.
on() {
    local-cluster exec "$1" -- env -u CX_CERT_DIR "${@:2}" 3>&-
}

# job_at MINUTE NUMBER PROGRAM
job_at() {
    on "$2" env FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -f "$(printf %+d $((first + $1 * 60 + 2 - EPOCHSECONDS)))" "$3" job shop.job
}

all_answer() {
    local number
    for number in 1 2 3; do on "$number" cx-node status >/dev/null || return; done
}

# start_mixed_cluster: three hosts with a job for each minute. The nodes of the second and third are of the last release.
start_mixed_cluster() {
    local number
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster
    cd "$BATS_TEST_TMPDIR" || return
    local-cluster up --nodes 3 --no-watch --base "$CX_NETWORK" >started 3>&-
    for number in 1 2 3; do
        install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/node-$number/etc/services/shop.yaml" \
            <<<"{user: $(id -un), jobs: {job: {schedule: '* * * * *', timezone: UTC, run: [/bin/sh, -c, 'echo \$CX_NODE >>$PWD/ledger']}}}"
    done
    for number in 2 3; do
        local-cluster stop "node-$number" node >stopped
        start_daemon "old-$number" "$OLD/cx-node" run --config "$CX_CLUSTER_DIR/node-$number/etc/config.yaml"
    done
    wait_until 30 all_answer
}

@test "runs: nodes and clients of the last release and of today start each planned time once, and read each other's runs" {
    local program first=$((EPOCHSECONDS / 60 * 60 + 60))
    start_mixed_cluster

    job_at 0 2 "$OLD/cx-runs"
    job_at 0 1 cx-runs
    job_at 1 1 cx-runs
    job_at 1 3 "$OLD/cx-runs"
    stop_daemon old-2
    local-cluster start node-2 node >started 3>&-
    wait_until 30 all_answer
    job_at 1 2 cx-runs
    job_at 2 3 "$OLD/cx-runs"
    job_at 2 2 cx-runs

    assert_equal "$(xargs <ledger)" "node-2 node-1 node-3"
    for program in cx-runs "$OLD/cx-runs"; do
        run -0 --separate-stderr on 2 "$program" list shop.job
        assert_json '[.runs[] | select(.status != "missed") | [.status, .by, .ignored]] | [length, unique]' '[3,[["ok","schedule",null]]]'
    done
}
