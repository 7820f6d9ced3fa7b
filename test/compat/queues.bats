#!/usr/bin/env bats
# The migration of queues.db, on the recorded data of 0.2.0, the last release without due times. make-data.bash says what is in it.
# bats file_tags=long

load compat
load questions
load ../bats/fake
load ../bats/node

setup_file() {
    need faketime sqlite3
    make_pki
}

setup() {
    embedded_only
    cd "$BATS_TEST_TMPDIR" || return
    # shellcheck disable=SC2153 # compat.bash sets it
    RELEASE=$RELEASES/0.2.0 SCENE=$PWD/scene
    data=$PWD/node-1/data
    mkdir released
    tar -C released --strip-components 4 --no-same-owner -xzf "$RELEASE/data.tar.gz" ./cluster/node-1/data/{queues,registry,leases,starts}.db{,-wal}
    # The recording has no message in flight, and a node would purge those that are over for their age.
    sqlite3 released/queues.db "UPDATE message SET state = 'in_flight', attempts = 1, started_at = accepted_at WHERE id = 'queued-1';
        UPDATE message SET done_at = ${EPOCHSECONDS}000 WHERE lane <> 'held'"
    cp -a released read
}

teardown() {
    end_daemons
    end_scene
}

# lay_out_old_queues: a node with the release's databases.
lay_out_old_queues() {
    write_node 1
    rm -rf "$data"
    cp -a released "$data"
}

# as_admin PROGRAM WORD…
as_admin() {
    CX_CONFIG=$PWD/node-1/config.yaml CX_CERT_DIR=$PKI/adam "$@"
}

# rows DIRECTORY: what no delivery changes, and all of the messages that are over.
rows() {
    sqlite3 "$1/queues.db" "SELECT seq, id, lane, receiver, sender, performative, content, accepted_at FROM message;
        SELECT state, reply, error, attempts, started_at, done_at FROM message WHERE lane <> 'held'"
}

@test "queues: those of 0.2.0 migrate whole, go on in order, and take delays and cancels" {
    lay_out_old_queues
    run -0 as_admin cx-node check
    assert_json '.messages | [.done, .failed, .in_flight, .queued]' '[4,1,1,2]'

    start_node 1

    api adam POST /api/v1/agents/held/resume
    wait_until 20 figure_is /api/v1/messages/queued-3 .state "done"
    run -0 api olga GET /api/v1/messages/stats
    assert_json '[.accepted_total, .done, .failed, .queued, .in_flight, .delayed, .lost]' '[8,7,1,0,0,0,0]'
    assert_equal "$(rows "$data")" "$(rows read)"
    assert_equal "$(sqlite3 "$data/queues.db" 'PRAGMA user_version; PRAGMA integrity_check' | xargs)" '3 ok'
    assert_equal "$(sqlite3 "$data/queues.db" "SELECT attempts, reply ->> 'count' FROM message WHERE lane = 'held' ORDER BY seq" | xargs)" '2|1 1|2 1|3'
    as_admin cx-queue send --to held --id tomorrow --delay 1d
    figure_is /api/v1/messages/tomorrow .state delayed
    run -0 --separate-stderr as_admin cx-queue messages cancel refused
    assert_json '.messages[0].state' cancelled
}

answers_or_is_dead() {
    is_gone "$(pid_of node-1)" || answers_health 1
}

# shellcheck disable=SC2154 # crash_at_every_step sets crash
migrate() {
    start_daemon node-1 "${crash[@]}" cx-node run --config node-1/config.yaml
    wait_until 20 answers_or_is_dead
    stop_daemon node-1
}

# check_migration crashed|done: one version or the other, never between. It reads a copy, so that the node finds the log as it was left.
check_migration() {
    local found
    rm -rf left
    cp -a "$data" left
    found=$(sqlite3 left/queues.db "PRAGMA user_version; PRAGMA integrity_check;
        SELECT sql LIKE '%CHECK%', sql LIKE '%due_at%' FROM sqlite_schema WHERE name = 'message'" | xargs)
    [[ $found == '3 ok 0|1' || ($1 == crashed && $found == '2 ok 1|0') ]]
    assert_equal "$(rows left)" "$(rows read)"
    echo "${found%% *}" >>versions
}

@test "queues: a node that is killed at any step of the migration loses nothing" {
    CRASH_CALLS='fsync fdatasync' crash_at_every_step lay_out_old_queues migrate check_migration
    assert_equal "$(sort -u versions | xargs)" '2 3'
}

# has_message ID FILTER VALUE: on the recorded node.
has_message() {
    assert_equal "$(cx-queue messages show "$1" --json | jq -r "$2")" "$3"
}

start_recorded_node() {
    start_daemon node-1 cx-node run
    wait_until 20 has_message done-1 .state "done"
}

@test "queues: a backup of 0.2.0 is restored over migrated queues, and what it lacks is kept as failed, with its due time" {
    unpack_scene
    use_node cluster node-1
    start_recorded_node
    cx-agents resume held
    wait_until 20 has_message queued-3 .state "done"
    cx-queue send --to held --id tomorrow --delay 1d
    cx-queue messages cancel refused
    stop_daemon node-1

    cx-restore run --repo "$SCENE/repo" --identity "$SCENE/keys/identity.txt" --trusted-key "$SCENE/keys/sign.pub"

    start_recorded_node
    cx-agents resume held
    wait_until 20 has_message queued-3 '"\(.state) \(.attempts > 1)"' 'done true'
    has_message refused .state cancelled
    has_message tomorrow .error 'undone by a restore'
    cx-queue messages retry tomorrow
    has_message tomorrow .state delayed
    run -0 cx-queue messages stats --json
    assert_json '.nodes[0].lost' 0

    # The replaced queues may be the release's, too.
    sqlite3 read/queues.db "DELETE FROM message WHERE lane = 'held'"
    run -0 cx-node keep-undone read released
    assert_json .undone 3
}
