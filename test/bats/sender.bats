#!/usr/bin/env bats
# A sender's certificate at real nodes: what it may send, and what it learns. test/services/certificates.bats has its approval.
# bats file_tags=default

load common
load fake
load node

setup_file() {
    local number
    export PKI=$BATS_FILE_TMPDIR/pki
    cx-ca init --cluster test --ca-dir "$PKI/ca"
    for number in 1 2 3; do
        issue "node-$number" --node-id "node-$number"
    done
    issue adam --operator adam --role admin
    issue olga --operator olga --role operator
    issue vic --operator vic --role viewer
    issue shop --service shop --sends-to echo,slow,roaming
    issue shop-2 --service shop --sends-to echo # on another host, with another key
    issue blog --service blog --sends-to echo,roaming
    issue www --service www
}

issue() {
    cx-ca issue --ca-dir "$PKI/ca" --output "$PKI/$1" "${@:2}"
    [[ $2 == --service ]] || return 0
    cp -p "$PKI/$1"/{service,operator}.crt # where `request` looks
    cp -p "$PKI/$1"/{service,operator}.key
}

# post WHO JSON [WAIT]
post() {
    request "$1" POST "/api/v1/messages${3:+?wait=$3}" --json "$2"
}

post_lines() {
    request "$1" POST /api/v1/messages -H 'Content-Type: application/x-ndjson' --data-binary "$(printf '%s\n' "${@:2}")"
}

is_done() {
    request "$1" GET "/api/v1/messages/$2" | jq -e '.state == "done"'
}

# queue_as WHO ARGUMENT…: cx-queue, with nothing but the sender's directory.
queue_as() {
    local folder=$BATS_TEST_TMPDIR/$1
    cp -r "$PKI/$1" "$BATS_TEST_TMPDIR"
    rm "$folder"/operator.*
    jq -n --arg address "$(<"$BATS_TEST_TMPDIR/node-1/address")" '{cluster: "test", node_id: "node-1", api_addr: $address}' >"$folder/config.json"
    cx-queue "${@:2}" --config "$folder/config.json"
}

deploy_echo() { # ID [MORE]
    deploy "$1" "{\"id\": \"$1\", \"protocol\": \"lines\", \"command\": [\"cat\"], \"capabilities\": [\"copy\"]${2:+, $2}}"
}

# keeps_to_its_own AGENT: through node-1, wherever the agent runs.
keeps_to_its_own() {
    local to="\"receiver\": \"$1\"" id
    wait_until 30 answers adam "{$to, \"message_id\": \"$1-adam\", \"content\": \"secret\"}"
    answers blog "{$to, \"message_id\": \"$1-blog\", \"content\": \"secret\"}"

    run post shop "{$to, \"message_id\": \"$1-1\", \"content\": \"mine\"}" 10s
    assert_json '[.status, .reply]' '["done","mine"]'
    run post shop "{$to, \"message_id\": \"$1-1\", \"content\": \"again\"}" 10s
    assert_equal "$(http_status)" 409
    run post shop "{$to, \"message_id\": \"$1-1\", \"content\": \"mine\"}" 10s
    assert_json '[.status, .duplicate, .reply]' '["done",true,"mine"]'
    id=$(post shop "{$to, \"content\": {\"n\": 1.50}}" | jq -r .message_id)
    wait_until 10 is_done shop "$id"
    run request shop-2 GET "/api/v1/messages/$id"
    validate_schema cx-message
    assert_output --partial '"reply":{"n":1.50}'

    run request shop GET /api/v1/messages/unused
    local missing=$output
    for id in "$1-adam" "$1-blog"; do
        run request shop GET "/api/v1/messages/$id"
        assert_equal "$(http_status) $output" "404 ${missing/unused/$id}"
        run post shop "{$to, \"message_id\": \"$id\"}" 10s
        assert_equal "$(http_status)" 409
        refute_output --partial secret
    done
    run post_lines shop "{$to, \"message_id\": \"$1-adam\"}" "{$to, \"message_id\": \"$1-1\", \"content\": \"mine\"}" "{$to, \"message_id\": \"$1-2\"}" '{"receiver": "other"}'
    assert_equal "$(jq -sc 'map(.error.code // .duplicate)' <<<"$output")" '["exists",true,false,"permission"]'
}

answers() {
    post "$1" "$2" 10s | jq -e '.status == "done"'
}

@test "sender: sends to its agents only, under its own name" {
    local message
    nodes_up 1
    deploy_echo echo
    deploy_echo other
    for message in '"receiver": "other"' '"receiver": "capability:copy"' '"receiver": "ech"' '"receiver": "ECHO"' \
        '"receiver": "echo", "sender": "other"' '"receiver": "echo", "sender": "operator/adam"'; do
        run post shop "{$message}"
        assert_equal "$message: $(http_status)" "$message: 403"
    done
    for message in '"receiver": "echo@node-1"' '"receiver": "echo", "reply_to": "other"' '"receiver": "echo", "hops": []' \
        '"receiver": "echo", "by": "operator/adam"' '"receiver": "echo", "receiver": "other"' '"receiver": "echo", "message_id": "stats"'; do
        run post shop "{$message}"
        [[ $(http_status) == 4?? ]] || fail "$message: $output"
    done
    run post www '{"receiver": "echo"}'
    assert_equal "$(http_status)" 403
    assert_output --partial sends_to
    figure_is /api/v1/messages/stats .accepted_total 0
    wait_until 10 audited '.who == "service/shop" and .action == "send" and .target == "other" and .result == "refused"'

    keeps_to_its_own echo
}

@test "sender: every other route of the API refuses it" {
    local method path count=0
    nodes_up 1
    while read -r method path; do
        [[ "$method $path" != "POST /api/v1/messages" && "$method $path" != "GET /api/v1/messages/{id}" && $path != */cancel ]] || continue
        run request shop "$method" "${path/\{id\}/echo}"
        assert_equal "$method $path $(http_status)" "$method $path 403"
        count=$((count + 1))
    done < <(sed -n 's/^ *{"\([A-Z]*\)", "\([^"]*\)".*/\1 \2/p' "$CX_ROOT/tools/node/routes/routes.c")
    ((count > 40))
}

# bats test_tags=ci
@test "sender: reads its own answers and no others when the agent is on another node, or has placement any" {
    nodes_up 1 2
    on 2 deploy_echo echo
    on 2 deploy_echo roaming '"placement": "any"'
    keeps_to_its_own echo
    keeps_to_its_own roaming

    run --separate-stderr queue_as shop send --to echo --text hello --id by-tool --wait 10s
    assert_json .reply hello
    run --separate-stderr queue_as shop messages show by-tool
    assert_json '[.state, .reply, .by]' '["done","hello","service/shop"]'
    run --separate-stderr queue_as shop send --to echo - < <(seq 300 | jq -c '{content: .}')
    assert_success
    assert_equal "$(jq -s 'map(select(.status == "accepted")) | length' <<<"$output")" 300
}

# The node that gave a message away takes it back, with its old content, when its id comes from the node that got it.
@test "sender: does not get a message by the id that an agent has sent away" {
    nodes_up 1 2
    deploy_echo vault
    on 2 deploy_echo echo
    on 2 deploy teller '{"id": "teller", "command": ["sh", "-c",
        "echo \"{\\\"receiver\\\": \\\"vault\\\", \\\"message_id\\\": \\\"told\\\", \\\"content\\\": \\\"secret\\\"}\"; exec cat"]}'
    wait_until 20 is_done adam told
    on 2 wait_until 20 is_done adam told

    run post shop '{"receiver": "echo", "message_id": "told"}' 10s
    assert_equal "$(http_status)" 409
    refute_output --partial secret
}

@test "sender: sees its delayed message on another node, and none is called missing while that node is away" {
    embedded_only
    nodes_up 1 2
    on 2 deploy_echo echo
    wait_until 20 answers shop '{"receiver": "echo", "message_id": "away"}'
    queue_as shop send --to echo --id later --delay 1h
    run --separate-stderr queue_as shop messages show later
    assert_json .state delayed
    stop_daemon node-2

    run request shop GET /api/v1/messages/away
    assert_equal "$(http_status)" 503
}

@test "sender: a drained node passes its messages on, and tells it nothing of another's" {
    nodes_up 1 2
    deploy_echo echo
    request adam POST /api/v1/node/drain --json '{}'
    is_kept() { post blog '{"receiver": "echo", "message_id": "blog", "content": "secret"}' | jq -e '.kept_on == "node-2"'; }
    wait_until 20 figure_is /api/v1/debug/state '.peers[0].fetched_revision >= 0' true
    wait_until 20 is_kept

    run post shop '{"receiver": "echo", "message_id": "blog"}' 10s
    assert_equal "$(http_status)" 409
    request adam POST /api/v1/node/resume
    wait_until 20 is_done blog blog
}

# bats test_tags=ci
@test "an id names one message: another receiver or content is refused, and its sender can cancel it and use the id again" {
    local agent
    nodes_up 1 2
    deploy_echo slow
    on 2 deploy_echo echo
    on 2 deploy_echo roaming '"placement": "any"'
    on 2 deploy_echo other
    for agent in slow echo roaming; do
        wait_until 30 answers shop "{\"receiver\": \"$agent\", \"message_id\": \"$agent\", \"content\": {\"a\": 1, \"b\": \"ä\"}}"
        run -0 --separate-stderr queue_as shop send --to "$agent" --id "$agent" --content '{"b": "\u00e4", "a": 1}'
        assert_json .duplicate true
        run -73 queue_as shop send --to "$agent" --id "$agent" --content '{"a": 2, "b": "ä"}' --wait 10s

        queue_as shop send --to "$agent" --id "$agent-later" --text first --delay 1h
        run request blog POST "/api/v1/messages/$agent-later/cancel"
        assert_equal "$(http_status)" 404
        run -0 --separate-stderr queue_as shop messages cancel "$agent-later"
        assert_json '[.changed, .messages[0].state]' '[true,"cancelled"]'
        run -0 --separate-stderr queue_as shop send --to "$agent" --id "$agent-later" --text second --wait 10s
        assert_json '[.status, .duplicate, .reply]' '["done",false,"second"]'
        run -1 queue_as shop messages cancel "$agent-later"
    done
    run post_lines adam '{"receiver": "echo", "message_id": "x"}' '{"receiver": "other", "message_id": "x"}' '{"receiver": "echo", "message_id": "x"}'
    assert_equal "$(jq -sc 'map(.error.code // .duplicate)' <<<"$output")" '[false,"exists",true]'
    on 2 figure_is /api/v1/messages/stats .lost 0
}

@test "sender: a revocation ends it" {
    cp -r "$PKI" "$BATS_TEST_TMPDIR/pki"
    PKI=$BATS_TEST_TMPDIR/pki
    nodes_up 1
    deploy_echo echo
    answers shop '{"receiver": "echo"}'

    cx-ca revoke --ca-dir "$PKI/ca" --service shop
    cp "$PKI/ca/crl.pem" "$PKI/node-1/crl.pem"

    wait_until 10 is_shut_out shop
    is_shut_out shop-2
    answers blog '{"receiver": "echo"}'
}

# is_shut_out WHO: the node ends the handshake, or refuses the request. A slow agent is no refusal.
is_shut_out() {
    post "$1" '{"receiver": "echo"}' || true
    [[ $(http_status) == @(000|401|403) ]]
}
