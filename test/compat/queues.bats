#!/usr/bin/env bats
# The embedded queues of 0.2.0, which has no due times: its queues.db, and its nodes and clients beside today's. Its programs are
# built from the history of git, once.
# shellcheck disable=SC2016,SC2154 # scripts for agents; bats sets stderr
# bats file_tags=long

load compat
load ../bats/fake
load ../bats/node

setup_file() {
    local program
    need sqlite3
    need_release 0.2.0
    for program in node starter queue agents backup; do
        OLD=$(build_release 0.2.0 "build/cx-$program")/build
    done
    export OLD
    make_pki
}

setup() {
    embedded_only
    cd "$BATS_TEST_TMPDIR" || return
    data=$PWD/node-1/data
}

# old CMD…: with the programs of the release.
old() {
    PATH=$OLD:$PATH "$@"
}

# at NUMBER PROGRAM WORD…: as an admin on that node.
at() {
    CX_CONFIG=$BATS_TEST_TMPDIR/node-$1/config.yaml CX_CERT_DIR=$PKI/adam "${@:2}"
}

# up old|new…: node-1, node-2, … of one cluster.
up() {
    local number
    for ((number = 1; number <= $#; number++)); do
        write_node "$number"
        sed -i "s/^bootstrap_expect.*/bootstrap_expect: $#/" "node-$number/config.yaml"
        with_gossip "$number"
        if [[ ${!number} == old ]]; then old start_node "$number"; else start_node "$number"; fi
    done
    for ((number = 1; number <= $#; number++)); do
        on "$number" wait_until 10 sees_alive $#
    done
}

# scribe ID [FIELDS]: a spec that the release takes. The agent notes each line with the time, and answers with it. It ends at
# "crash", and does not answer "hold" until its directory has the file `go`.
scribe() {
    jq -nc --arg id "$1" --arg script 'while read -r line; do
        echo "$line ${EPOCHREALTIME/./}" >>seen
        [[ $line != crash ]] || exit 1
        [[ $line != hold || -e go ]] || read -r _
        echo "$line"
    done' '{id: $id, protocol: "lines", command: ["bash", "-c", $script], max_attempts: 2} + '"${2:-{\}}"
}

# seen AGENT [NUMBER]: its lines on that node, else on node-1.
seen() {
    cut -d' ' -f1 "node-${2:-1}/data/agents/$1/seen" | xargs
}

has_seen() { # LINES AGENT [NUMBER]
    assert_equal "$(seen "${@:2}")" "$1"
}

# tell NUMBER AGENT WORD [OPTION…]: the word is the id, too.
tell() {
    at "$1" cx-queue send --to "$2" --id "$3" --content "\"$3\"" "${@:4}"
}

# make_old_queues: the release is killed with a message in each state, and leaves its write-ahead log.
make_old_queues() {
    local word
    up old
    deploy scribe "$(scribe scribe)"
    for word in first crash hold w3 w1 w2; do
        old tell 1 scribe "$word"
    done
    wait_until 20 has_seen 'first crash crash hold' scribe
    stop_daemon node-1 KILL
    touch "$data/agents/scribe/go"
    cp -a "$data" released
    cp -a "$data" read
    assert_equal "$(sqlite3 read/queues.db 'PRAGMA user_version; SELECT state FROM message ORDER BY seq' | xargs)" \
        '2 done failed in_flight queued queued queued'
}

# rows DIRECTORY: what no delivery changes, and all of the messages that are over.
rows() {
    sqlite3 "$1/queues.db" "SELECT seq, id, lane, receiver, sender, performative, content, accepted_at FROM message;
        SELECT state, reply, error, attempts, started_at, done_at FROM message WHERE id IN ('first', 'crash')"
}

assert_goes_on() {
    wait_until 20 figure_is /api/v1/messages/w2 .state "done"
    run -0 api olga GET /api/v1/messages/stats
    assert_json '[.accepted_total, .done, .failed, .queued, .in_flight, .delayed, .lost]' '[6,5,1,0,0,0,0]'
    assert_equal "$(rows "$data")" "$(rows read)"
    assert_equal "$(sqlite3 "$data/queues.db" 'PRAGMA user_version; PRAGMA integrity_check' | xargs)" '3 ok'
}

@test "queues: those of 0.2.0 migrate whole and go on in order; then the release refuses them and changes nothing" {
    local before
    make_old_queues
    run -0 at 1 cx-node check
    assert_json '.messages | [.done, .failed, .in_flight, .queued]' '[1,1,1,3]'

    start_node 1

    assert_goes_on
    has_seen 'first crash crash hold hold w3 w1 w2' scribe
    figure_is /api/v1/messages/hold .attempts 2
    run -0 tell 1 scribe first
    assert_json .duplicate true
    tell 1 scribe tomorrow --delay 1d
    run -0 at 1 cx-queue messages cancel crash
    assert_json '.messages[0].state' cancelled

    stop_daemon node-1
    before=$(sha256sum <"$data/queues.db")
    run ! at 1 timeout 20 "$OLD/cx-node" run
    assert_output --regexp 'queues.db.*3'
    assert_equal "$(sha256sum <"$data/queues.db")" "$before"
    start_node 1
    figure_is /api/v1/messages/tomorrow .state delayed
}

# As after a clean stop: the new log then has a header to sync before the migration is committed.
lay_out_old_queues() {
    rm -rf "$data"
    cp -a released "$data"
    sqlite3 "$data/queues.db" 'PRAGMA wal_checkpoint(TRUNCATE)'
}

answers_or_is_dead() {
    is_gone "$(pid_of node-1)" || answers_health 1
}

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
    make_old_queues
    CRASH_CALLS='fsync fdatasync' crash_at_every_step lay_out_old_queues migrate check_migration
    assert_equal "$(sort -u versions | xargs)" '2 3'
}

@test "queues: a backup of 0.2.0 is restored over migrated queues, and what it lacks is kept as failed, with its due time" {
    make_old_queues
    cx-backup keygen --output keys
    old at 1 cx-backup create --repo repo --recipients-file keys/recipients.txt --sign-key keys/sign.key
    start_node 1
    assert_goes_on
    tell 1 scribe tomorrow --delay 1d
    at 1 cx-queue messages cancel crash
    stop_daemon node-1

    at 1 cx-restore run --repo repo --identity keys/identity.txt --trusted-key keys/sign.pub

    start_node 1
    wait_until 20 figure_is /api/v1/messages/w2 '"\(.state) \(.attempts > 1)"' 'done true'
    figure_is /api/v1/messages/crash .state cancelled
    figure_is /api/v1/messages/tomorrow .error 'undone by a restore'
    at 1 cx-queue messages retry tomorrow
    figure_is /api/v1/messages/tomorrow .state delayed
    figure_is /api/v1/messages/stats .lost 0

    # The replaced queues may be the release's, too.
    mkdir empty
    cp read/queues.db empty
    sqlite3 empty/queues.db "DELETE FROM message WHERE id LIKE 'w_'"
    run -0 at 1 cx-node keep-undone empty released
    assert_json .undone 3
}

@test "queues: old and new nodes and clients work together, and due times and the new keys wait for the last upgrade" {
    local number word
    up new old
    for number in 1 2; do
        scribe "on-$number" | old at "$number" cx-agents deploy --wait 20s -
        wait_until 20 old tell $((3 - number)) "on-$number" "first-$number" --wait 20s
    done

    # An old spec means the same on both: these words are replies, and a message that fails holds up the next one.
    for number in 1 2; do
        for word in failed later; do
            run -0 at $((3 - number)) cx-queue send --to "on-$number" --content "\"$word\"" --wait 20s
            assert_json '[.status, .reply]' "[\"done\",\"$word\"]"
        done
        at $((3 - number)) cx-queue send --to "on-$number" --content '"crash"'
        tell $((3 - number)) "on-$number" "last-$number" --wait 20s
        has_seen "first-$number failed later crash crash last-$number" "on-$number" "$number"
    done
    tell 1 on-1 tomorrow --delay 1d
    run -0 old at 2 cx-queue messages list --all
    assert_json '[.messages[] | select(.message_id == "tomorrow").state]' '["delayed"]'
    old at 1 cx-queue stats --all
    run -0 old at 1 cx-agents list --all
    assert_json '[.agents[].id] | sort' '["on-1","on-2"]'

    scribe jobs '{placement: "any", workers: 2}' >jobs.json
    run --separate-stderr tell 1 on-2 soon --delay 1s
    assert_error invalid
    [[ $stderr == *'upgrade node-2'* ]]
    run --separate-stderr tell 2 on-1 soon --delay 1s
    assert_error invalid
    run --separate-stderr at 1 cx-agents deploy jobs.json
    assert_error invalid
    [[ $stderr == *node-2* ]]

    stop_daemon node-2
    start_node 2

    wait_until 20 tell 1 on-2 soon --delay 1s
    wait_until 20 at 1 cx-agents deploy --wait 20s jobs.json
    wait_until 20 tell 2 jobs job --wait 20s
    on 2 wait_until 20 figure_is /api/v1/messages/soon .state "done"
}

# move_to NUMBER: the agent `roams`, by a drain of the other node.
move_to() {
    on "$1" api adam POST /api/v1/node/resume
    on $((3 - $1)) api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    on "$1" wait_until 30 figure_is /api/v1/agents/roams '"\(.state) \(.node_id)"' "running node-$1"
    on $((3 - $1)) wait_until 30 figure_is /api/v1/node/drain .remaining 0
}

# assert_on_time WORD SECONDS: the agent got it once, and not before that time.
assert_on_time() {
    local times
    times=$(sed -n "s/^$1 //p" node-*/data/agents/roams/seen)
    [[ $times =~ ^[0-9]+$ ]] && ((times >= $2 * 1000000))
}

@test "queues: delayed messages of an agent that moves to a node of 0.2.0 and back come when they are due" {
    local due
    up new old
    on 1 deploy roams "$(scribe roams '{placement: "any"}')"
    move_to 1
    due=$((EPOCHSECONDS + 4 * $(patience)))
    tell 1 roams soon --at "$(date -u -d "@$due" +%FT%TZ)"
    tell 1 roams tomorrow --delay 1d

    move_to 2

    tell 2 roams plain --wait 20s
    on 2 wait_until 30 figure_is /api/v1/messages/soon .state "done"
    has_seen 'plain soon' roams 2
    assert_on_time soon "$due"
    on 1 figure_is /api/v1/messages/tomorrow .state delayed

    move_to 1

    tell 1 roams back --wait 20s
    has_seen back roams 1
    on 1 wait_until 20 figure_is /api/v1/queues '.queues[] | select(.agent == "roams").delayed' 1
    on 1 figure_is /api/v1/messages/stats .lost 0
}
