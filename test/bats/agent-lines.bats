#!/usr/bin/env bats
# Agents with protocol lines: a filter as it is, and what happens when it is none.

load common
load fake
load node

setup_file() {
    make_pki
}

setup() {
    write_node 1
    start_node 1
}

# deploy_filter LIMITS WORD…: the agent `filter`.
deploy_filter() {
    deploy filter "$(/usr/bin/python3 -c 'import json, sys
print(json.dumps({"protocol": "lines", "limits": json.loads(sys.argv[1]), "max_attempts": 1, "command": sys.argv[2:]}))' "$@")"
}

# ask CONTENT: the agent's answer: status, reply, error.
ask() {
    send_message "$(jq -nc --argjson content "$1" '{receiver: "filter", content: $content}')" 20s |
        jq -c '[.status, .reply, .error]'
}

@test "filters are agents as they are, whatever they do with their output's buffer" {
    deploy_filter '{}' tr a-z A-Z
    assert_equal "$(ask '"hello"')" '["done","HELLO",null]'
    assert_equal "$(ask '"ä 1.10"')" '["done","ä 1.10",null]'
    assert_equal "$(ask '""')" '["done","",null]'
    deploy_filter '{}' sed 's/a/b/'
    assert_equal "$(ask '"a"')" '["done","b",null]'
    deploy_filter '{}' sh -c 'cut -d: -f1 | rev'
    assert_equal "$(ask '"ab:c"')" '["done","ba",null]'
    deploy_filter '{}' python3 -c $'import sys\nfor line in sys.stdin: print(len(line))'
    assert_equal "$(ask '"four"')" '["done","5",null]'
    run api vic GET /api/v1/agents/filter
    assert_json .protocol lines
    validate_schema cx-agent
}

@test "the sample in shell counts words" {
    deploy words
    run send_message '{"receiver":"words","content":"-n two  \\three"}' 20s
    assert_json .reply 3
}

@test "text answers text, and JSON answers JSON, or text that is no JSON" {
    local row
    deploy_filter '{}' cat
    for row in '"{\"a\":1}"' '"12"' '"\"quoted\""' '"  "' '{"a":[1.1,true,null,"ä"]}' 12 0.1 true null '[]'; do
        assert_equal "$(ask "$row")" "[\"done\",$row,null]"
    done
    deploy_filter '{}' jq .name
    assert_equal "$(ask '{"name":"ann"}')" '["done","ann",null]'
    deploy_filter '{}' tr -d '{}'
    assert_equal "$(ask '{"a":1}')" '["done","\"a\":1",null]'
}

# bats test_tags=long
@test "messages are answered in order, each by its own line" {
    deploy_filter '{}' cat
    jq -nc 'range(300) | {receiver: "filter", message_id: "m\(.)", content: .}' >"$BATS_TEST_TMPDIR/lines"
    send_lines "$BATS_TEST_TMPDIR/lines" >"$BATS_TEST_TMPDIR/answers"
    wait_until 30 figure_is /api/v1/messages/stats .processed_total 300
    run api olga GET '/api/v1/messages?agent=filter&limit=300'
    assert_json '[.messages[] | select(.reply == .content)] | length' 300
    assert_json '[.messages | sort_by(.content)[].done_at | rtrimstr("Z")] | . == sort' true
}

# error_is PART: the agent's last error has it.
error_is() {
    [[ $(figure /api/v1/agents/filter .last_error) == *"$1"* ]]
}

@test "a text with a line break is refused, and the next message is answered" {
    deploy_filter '{}' cat
    [[ $(ask '"two\nlines"') == '["failed",null,"'*'line break'* ]]
    assert_equal "$(ask '["two\nlines"]')" '["done",["two\nlines"],null]'
}

# bats test_tags=long
@test "no answer, two answers, an endless one, an end: the message and the agent say what is wrong" {
    local soon='{"message_timeout":"500ms"}'
    deploy_filter "$soon" sh -c 'while read -r line; do printf "%s" "$line"; done'
    [[ $(ask '"x"') == '["failed",null,"'*'no line within message_timeout'*buffer* ]]
    wait_until 10 error_is buffer

    deploy_filter "$soon" jq .
    [[ $(ask '{"a":1}') == '["failed",null,"'*'more than one line'* ]]
    error_is 'more than one line'
    assert_equal "$(ask 7)" '["done",7,null]'

    deploy_filter '{}' sh -c 'read -r line; head -c 3000000 /dev/zero | tr "\0" x; echo; cat'
    [[ $(ask '"x"') == '["failed",null,"'*'1 MiB'* ]]
    assert_equal "$(ask '"y"')" '["done","y",null]'

    deploy_filter '{}' sh -c 'read -r line; echo "the disk is full" >&2; exit 3'
    [[ $(ask '"x"') == '["failed",null,"'*'exit 3'* ]]
    error_is 'the disk is full'

    deploy_filter '{}' head -n 1
    assert_equal "$(ask '"x"')" '["done","x",null]'
    wait_until 10 error_is 'ended by itself'
}

# bats test_tags=long
@test "a program that prints unasked is started anew, less and less often, and counts as failed" {
    deploy_filter '{}' yes
    wait_until 20 figure_is /api/v1/agents/filter .state failed
    error_is 'answers no message'
    figure_is /api/v1/agents/filter '.restarts < 6' true
}

@test "another protocol for an agent at work: what the old program answers is read as the old one's" {
    # It finishes what it has when it is asked to end.
    deploy filter "$(jq -nc '{command: ["sh", "-c", $text]}' --arg text \
        'trap "" TERM; read -r line; sleep 0.7; echo "{\"in_reply_to\":\"m\",\"content\":\"old\"}"')"
    send_message '{"receiver":"filter","message_id":"m","content":1}'
    wait_until 5 figure_is /api/v1/messages/m .state in_flight
    deploy_filter '{}' cat
    wait_until 10 figure_is /api/v1/messages/m '"\(.state) \(.reply)"' 'done old'
    assert_equal "$(ask '"new"')" '["done","new",null]'
}

@test "a spec for lines has one message in flight, and no protocol that is none" {
    run deploy_filter '{"in_flight":2}' cat
    assert_json '.error | .code, (.message | test("in_flight"))' $'invalid\ntrue'
    run deploy filter '{"command":["cat"],"protocol":"line"}'
    assert_json '.error | .code, (.message | test("protocol is line, not json or lines"))' $'invalid\ntrue'
    run deploy filter '{"command":"cat -u"}'
    assert_json '.error | .code, (.hint | test("sh"))' $'invalid\ntrue'
}
