#!/usr/bin/env bats
# Due times: delayed messages, pauses between attempts, "later" and "failed", cancelling.
# shellcheck disable=SC2016 # the agents' scripts
# bats file_tags=default

load common
load real

setup_file() {
    make_real_certs
}

setup() {
    write_real_config
    start_node
    export AGENT_LOG=$BATS_TEST_TMPDIR/calls
    install -m 666 /dev/null "$AGENT_LOG"
}

# deploy_sayer FIELDS: an agent that notes each line with its time, and answers with it. `exit` ends it.
deploy_sayer() {
    jq -nc --arg log "$AGENT_LOG" --arg script 'while read -r line; do
        echo "$(date +%s%3N) $line" >>"$0"; [ "$line" != exit ] || exit 3; echo "$line"; done' \
        '{id: "sayer", protocol: "lines", command: ["sh", "-c", $script, $log], write: [$log]} + '"$1" | cx-agents deploy -
}

say() {
    cx-queue send --to sayer --id "$1" --text "${@:2}"
}

field() {
    cx-queue messages show "$1" | jq -r "$2"
}

is() {
    [[ $(field "$1" .state) == "$2" ]]
}

# calls LINE: the times at which the agent got it.
calls() {
    sed -n "s/ $1\$//p" "$AGENT_LOG"
}

has_calls() {
    (($(calls "$1" | wc -l) >= $2))
}

@test "a delayed message holds up no other, survives kill -9, and does not come early" {
    local at=$((EPOCHSECONDS + 3))
    deploy_sayer '{}'
    say far far --delay 3650d
    say at at --at "$(TZ=Asia/Tokyo date -Iseconds -d "@$at")"
    run -0 say past past --at 2020-01-01 --wait 20s
    run -0 cx-queue messages show far
    assert_json '.state, .attempts' $'delayed\n0'
    validate_schema cx-message

    stop_daemon node KILL || true
    start_node
    wait_until 20 is at "done"

    (($(calls at) >= at * 1000))
    run -0 cx-queue drain
    assert_json .delayed 1
    validate_schema cx-queue-drain
    run -0 cx-queue messages stats
    assert_json '[.delayed, .queued, .done, .lost]' '[1,0,2,0]'
    validate_schema cx-queue-messages-stats
    run -75 cx-agents remove sayer --dry-run
    run -75 cx-agents remove sayer
    cx-agents remove sayer --force
    wait_until 10 is far failed
}

@test "a bad due time is refused by its name, and lines of stdin have their own or the default" {
    deploy_sayer '{}'
    run -64 say a a --at tomorrow
    assert_output --partial --at
    run -64 say a a --at 2040-01-01 --delay 1s
    run -65 say a a --delay 3651d
    assert_output --partial delay
    run -1 --separate-stderr cx-queue send --to sayer --delay 1h - <<'END'
{"message_id": "default", "content": "x"}
{"message_id": "own", "content": "x", "due_at": "2040-01-01T01:00:00+01:00"}
{"message_id": "now", "content": "x", "delay": "0"}
{"message_id": "bad", "content": "x", "delay": 60}
END
    assert_line --index 3 --regexp 'delay.*"refused"'
    wait_until 10 is now "done"
    is default delayed
    assert_equal "$(field own .due_at)" 2040-01-01T00:00:00Z
}

@test "a BOM or a CR changes nothing, and a follow-up with a bad delay fails its job" {
    deploy_sayer '{status_word: true}'
    run -0 say cr $'done x\r' --wait 20s
    assert_json '.reply | tojson' '"x"'

    jq -nc '{id: "teller", command: ["jq", "-c", "--unbuffered", "{receiver: \"sayer\", delay: .content}, {in_reply_to: .message_id}"]}' |
        sed '1s/^/\xef\xbb\xbf/; s/$/\r/' | cx-agents deploy -
    printf '\xef\xbb\xbf{"message_id": "bad", "content": "3x"}\r\n' | cx-queue send --to teller -
    wait_until 10 is bad failed
    [[ $(field bad .error) == *refused*delay* ]]
}

@test "later: the pauses grow, others pass, and the last attempt fails; the program never ends" {
    local times
    deploy_sayer '{status_word: true, retry: {pause: "200ms", max_pause: "500ms"}, max_attempts: 4}'
    say busy 'later too busy'
    say hour 'later 1h come back'
    run -1 say bad 'failed no such user' --wait 20s
    assert_json '.status, .error' $'failed\nthe agent answered failed: no such user'
    run -1 say odd 'hello' --wait 20s
    assert_output --partial 'not done, failed or later'
    run -0 say good 'done fine' --wait 20s
    assert_json .reply fine
    wait_until 20 is busy failed

    mapfile -t times < <(calls 'later too busy')
    assert_equal "${#times[@]}" 4
    ((times[1] - times[0] >= 200 && times[2] - times[1] >= 400 && times[3] - times[2] >= 500))
    assert_equal "$(field busy .error)" 'attempt 4: the agent answered later: too busy'
    assert_equal "$(field hour '.state, (.due_at[:19] + "Z" | fromdate) - now > 3000')" $'delayed\ntrue'
    run -0 cx-agents show sayer
    assert_json '[.restarts, .state, .delayed, .order]' '[0,"running",1,"any"]'
    validate_schema cx-agent
}

@test "later: pauses are spread, and max_waits of those with a duration use up no attempt" {
    deploy_sayer '{status_word: true, retry: {pause: "1000s"}, max_attempts: 2, max_waits: 3}'
    jq -nc 'range(12) | {content: ("later", "later 1000s")}' | cx-queue send --to sayer -
    run -1 say limited 'later 10ms' --wait 20s
    assert_equal "$(calls 'later 10ms' | wc -l)" 5

    run -0 cx-queue messages list --state delayed
    assert_json '.messages | group_by(.content) | map(map(.attempts) | unique)' '[[1],[0]]'
    assert_json '.messages | group_by(.content) | map(map([.due_at, .started_at] | map(.[:19] + "Z" | fromdate) | .[0] - .[1])
        | min >= 1000 and max < 1220 and max - min > 40)' '[true,true]'
}

@test "a message that ends the program waits by itself; without the new keys, later and failed are replies" {
    deploy_sayer '{}'
    run -0 say word 'later 1h' --wait 20s
    assert_json .reply 'later 1h'
    deploy_sayer '{retry: {pause: "1h"}}'
    say crash exit
    run -0 say next failed --wait 20s
    assert_equal "$(field crash '.state, .attempts')" $'delayed\n1'
}

@test "strict order: a pause holds up those behind it, also after a restart, until the message is cancelled" {
    deploy_sayer '{status_word: true, order: "strict", retry: {pause: "100ms"}, max_attempts: 3}'
    say first 'later short'
    run -0 say second 'done second' --wait 20s
    assert_equal "$(cut -d' ' -f3 "$AGENT_LOG" | paste -s)" $'short\tshort\tshort\tsecond'

    say third 'later 1h'
    say fourth 'done fourth'
    wait_until 10 has_calls 'later 1h' 1
    wait_until 10 is third queued
    stop_daemon node
    start_node
    run -1 say fourth 'done fourth' --wait 1500ms
    cx-queue messages cancel third
    wait_until 10 is fourth "done"
    assert_equal "$(calls 'later 1h' | wc -l)" 1

    # A deploy with another order ends the wait too.
    say fifth 'later 2h'
    say sixth 'done sixth'
    wait_until 10 has_calls 'later 2h' 1
    deploy_sayer '{status_word: true, workers: 2}'
    wait_until 10 is sixth "done"
    wait_until 10 is fifth delayed
}

@test "an agent of protocol json answers later, and sends a message for later" {
    jq -nc '{id: "sayer", retry: {pause: "10ms"}, command: ["jq", "-c", "--unbuffered", "
        if .attempt == 1 then {in_reply_to: .message_id, later: .content}
        else {receiver: \"sayer\", message_id: \"again\", delay: \"1h\"}, {in_reply_to: .message_id, content: .attempt} end"]}' |
        cx-agents deploy -
    run -0 cx-queue send --to sayer --content true --wait 20s
    assert_json .reply 2
    is again delayed
    run -1 say odd soon --wait 20s
    assert_output --regexp 'answer was refused: later'
}

@test "cancel takes back what waits, gives up what has failed, and says no to the rest" {
    local waiter
    deploy_sayer '{status_word: true}'
    say over "done" --wait 20s
    run -1 say bad failed --wait 20s
    say late "done late" --delay 1h --wait 60s >"$BATS_TEST_TMPDIR/waited" &
    waiter=$!
    wait_until 10 is late delayed

    run -0 --separate-stderr cx-queue messages cancel late --dry-run
    assert_json .changed true
    is late delayed
    run -0 --separate-stderr cx-queue messages cancel late
    assert_json '.changed, .messages[0].state' $'true\ncancelled'
    validate_schema cx-queue-messages-cancel
    wait "$waiter" || true
    assert_equal "$(jq -r .status "$BATS_TEST_TMPDIR/waited")" cancelled
    run -0 --separate-stderr cx-queue messages cancel late
    assert_json .changed false

    run -1 cx-queue messages cancel over
    run -66 cx-queue messages cancel none
    run -0 --separate-stderr cx-queue messages cancel --failed --agent sayer
    assert_json '[.messages[].message_id]' '["bad"]'
    run -0 cx-queue messages list --state cancelled
    assert_json '[.messages[].message_id]' '["late","bad"]'
    assert_equal "$(calls 'done late')" ""
    run -0 say late "done late" --wait 5s
    assert_json '.status, .duplicate' $'done\nfalse'
}

@test "failed messages stay for 30 days, or for a message_retention that is set" {
    assert_equal "$(cx-config get failed_retention --raw)" 30d
    write_real_config 'message_retention: 24h'
    assert_equal "$(cx-config get failed_retention --raw)" 1d
    write_real_config 'message_retention: 24h' 'failed_retention: 3d'
    assert_equal "$(cx-config get failed_retention --raw)" 3d
}

@test "a restore keeps due times, and does not undo a cancel" {
    embedded_only "it restores queues.db"
    local data=$BATS_TEST_TMPDIR/data due_at
    deploy_sayer '{}'
    say kept kept --at 2040-01-01
    say gone gone --delay 1h
    stop_daemon node
    cp -a "$data" "$data.backup"
    start_node
    cx-queue messages cancel gone
    say newer newer --delay 1h
    due_at=$(field newer .due_at)
    stop_daemon node

    cx-node keep-undone "$data.backup" "$data"
    rm -r "$data"
    mv "$data.backup" "$data"
    start_node

    assert_equal "$(field kept '.state, .due_at')" $'delayed\n2040-01-01T00:00:00Z'
    is gone cancelled
    cx-queue messages retry newer
    assert_equal "$(field newer '.state, .due_at')" "delayed"$'\n'"$due_at"
}
