#!/usr/bin/env bats
# A job runs once, and its data stays as it is: stops by cx, answers that can't be read, numbers, long lists.
# With CX_TEST_STORE=postgresql the same holds for the shared store.
# bats file_tags=default

load common
load real

setup_file() {
    make_real_certs
}

setup() {
    write_real_config 'drain_timeout: 300ms'
    write_worker
    start_node
}

# write_worker: notes each delivery as "ID ATTEMPT VERSION". {"until": FILE} waits for that file, {"print": TEXT} answers with that
# text, where ID and HUGE stand for the message's id and 3 MB, and {"size": N} fails.
write_worker() {
    WORK=$BATS_TEST_TMPDIR/work
    mkdir -m 777 "$WORK"
    install -m 755 /dev/stdin "$BATS_TEST_TMPDIR/worker" <<END
#!/usr/bin/python3 -S
import json, os, sys, time
for line in sys.stdin:
    message = json.loads(line)
    name, content = message["message_id"], message["content"]
    with open("$WORK/ledger", "a") as ledger:
        print(name, message["attempt"], os.environ.get("VERSION", 1), file=ledger)
    while "until" in content and not os.path.exists("$WORK/" + content["until"]):
        time.sleep(0.02)
    answer = json.dumps({"in_reply_to": name, "performative": "failure" if "size" in content else "inform"})
    print(content.get("print", answer).replace("ID", name).replace("HUGE", "x" * 3000000), flush=True)
END
}

deploy_worker() {
    deploy worker "{write: [\"$WORK\"], max_attempts: 1} + ${1:-{\}}"
}

ledger_is() {
    [[ $(paste -sd, "$WORK/ledger") == "$1" ]]
}

message_is() {
    [[ $(cx-queue messages show "$1" | jq -r '"\(.state) \(.attempts)"') == "$2" ]]
}

is_finishing() {
    cx-agents show worker | jq -e .finishing
}

@test "a restart and a deploy let the running job end, and the next job gets the new process" {
    local changing
    deploy_worker
    cx-queue send --to worker --id a --content '{"until":"a"}'
    cx-queue send --to worker --id b --content '{"until":"b"}'
    cx-queue send --to worker --id c --content '{}'
    wait_until 10 ledger_is 'a 1 1'

    cx-agents restart worker >"$WORK/restarted" 3>&- &
    changing=$!
    wait_until 10 is_finishing
    run cx-agents show worker
    validate_schema cx-agents-show
    touch "$WORK/a"
    wait "$changing"
    assert_equal "$(jq -c '.agents[0] | [.state, .restarts]' "$WORK/restarted")" '["running",1]'

    wait_until 10 ledger_is 'a 1 1,b 1 1'
    deploy_worker '{env: {VERSION: "2"}}' 3>&- &
    changing=$!
    wait_until 10 is_finishing
    touch "$WORK/b"
    wait "$changing"
    wait_until 10 message_is c 'done 1'
    message_is a 'done 1'
    message_is b 'done 1'
    ledger_is 'a 1 1,b 1 1,c 1 2'
}

@test "a job that cx stops costs no attempt, and the agent is told that it had begun" {
    deploy_worker
    cx-queue send --to worker --id a --content '{"until":"a"}'
    wait_until 10 ledger_is 'a 1 1'

    cx-agents restart worker --now
    wait_until 10 ledger_is 'a 1 1,a 2 1'
    stop_daemon node
    start_node
    wait_until 10 ledger_is 'a 1 1,a 2 1,a 3 1'
    touch "$WORK/a"

    wait_until 10 message_is a 'done 1'
}

# bats test_tags=long
@test "a job that hangs ends a restart's wait by its time-out, and costs its neighbour no attempt" {
    deploy_worker '{limits: {in_flight: 2, message_timeout: "6s"}}'
    cx-queue send --to worker --id hangs --content '{"until":"never"}'
    is_old() { cx-agents show worker | jq -e '.oldest_in_flight_seconds > 1'; }
    wait_until 10 is_old
    cx-queue send --to worker --id next --content '{}'

    cx-agents restart worker

    wait_until 10 message_is next 'done 1'
    message_is hangs 'failed 1'
}

@test "an answer that can't be read fails its job at once, with the reason" {
    local number=0 line reason
    deploy_worker '{max_attempts: 5, limits: {in_flight: 4}}'
    while IFS='|' read -r line reason; do
        run --separate-stderr cx-queue send --to worker --id "m$((++number))" --wait 20s \
            --content "$(jq -nc --arg line "$line" '{print: $line}')"
        assert_json .status failed
        assert_output --partial "$reason"
    done <<'END'
{"in_reply_to":"ID","content":18446744073709551615}|too big integer
{"content":"a\u0000b", "in_reply_to": "ID"}|u0000
{"in_reply_to":"ID","content":NaN}|NaN
{"in_reply_to":"ID","content":{"a":1,"a":2}}|duplicate
{"in_reply_to":"ID","performative":"Done"}|performative
{'in_reply_to': 'ID', 'content': None}|refused
{"in_reply_to":"ID","content":"HUGE"}|1 MiB
{"content":"HUGE","in_reply_to":"ID"}|1 MiB
END
    ledger_is "$(seq -s, -f 'm%g 1 1' 8)"

    # Chatter that quotes an answer is no answer.
    run cx-queue send --to worker --wait 20s --content '{"print":"sending {\"in_reply_to\":\"ID\"}\n{\"in_reply_to\":\"ID\"}"}'
    assert_json .status 'done'
}

@test "numbers reach the agent, and come back, digit for digit" {
    local numbers='[1766755200.123456,0.1,0.12345678901234567890123,1.10,1E3,-0,9223372036854775807]'
    echo '{"id":"cat","command":["cat"],"protocol":"lines"}' | cx-agents deploy -

    run cx-queue send --to cat --id one --content "$numbers" --wait 20s
    assert_output --partial "\"reply\":$numbers"
    echo "{\"receiver\":\"cat\",\"message_id\":\"two\",\"content\":$numbers}" | cx-queue send -
    wait_until 10 message_is two 'done 1'

    for command in 'show one' 'show two' list; do
        # shellcheck disable=SC2086 # words
        run cx-queue messages $command
        assert_output --partial "\"content\":$numbers,\"reply\":$numbers"
    done
}

@test "a viewer is told that content and reply are hidden" {
    echo '{"id":"cat","command":["cat"],"protocol":"lines"}' | cx-agents deploy -
    cx-queue send --to cat --id one --text secret --wait 20s

    CX_CERT_DIR=$CERTS/viewer run cx-queue messages show one

    assert_json '.hidden, .reply' $'["content","reply"]\n(hidden)'
}

# fail_large COUNT: so many messages of 200 kB.
fail_large() {
    deploy_worker '{limits: {in_flight: 4}}'
    /usr/bin/python3 -Sc 'for n in range('"$1"'): print(f"""{{"receiver":"worker","message_id":"m{n}","content":{{"size":"{"x" * 200000}"}}}}""")' |
        cx-queue send - --timeout 5m >/dev/null
    cx-queue drain --agent worker --timeout 5m
}

@test "a list of large messages is bounded on the node, and whole in cx-queue" {
    fail_large 30

    run curl -sk --cert "$CERTS/operator.crt" --key "$CERTS/operator.key" -o "$WORK/list" "https://$ADDRESS:8080/api/v1/messages"
    assert_equal "$(jq -c '[.count, ([.messages[] | select(.omitted)] | length), .messages[0].message_id]' "$WORK/list")" '[30,10,"m29"]'
    cx-queue messages list --state failed >"$WORK/list"
    assert_equal "$(jq -c '[.messages[] | [(.content.size | length), .omitted]] | [length, unique]' "$WORK/list")" '[30,[[200000,null]]]'
}

# bats test_tags=long
@test "400 failed messages of 200 kB are retried together, in bounded memory" {
    fail_large 400
    cx-agents suspend worker

    run --separate-stderr cx-queue messages retry --failed --agent worker --timeout 90s

    assert_success
    assert_json .count 400
    # The address sanitizer keeps what was freed for a while.
    [[ $CX_BUILD == *address* ]] || (($(awk '/VmHWM/ {print $2}' "/proc/$(pid_of node)/status") < 150000))
}

@test "a file that the command names stays writable when the spec says so" {
    install -m 666 /dev/null "$WORK/ledger"
    jq -n --arg work "$WORK" '{id: "tee", command: ["tee", "-a", "\($work)/ledger"], protocol: "lines", write: [$work]}' |
        cx-agents deploy -

    cx-queue send --to tee --text kept --wait 20s

    wait_until 5 ledger_is kept
}
