#!/usr/bin/env bats
# What somebody can do who has the key of one node: a stand-in with the certificate of node-3 lies to the others.

load common
load fake
load node

setup_file() {
    # They share the revocation list of node-1.
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    make_pki
    make_cert "$PKI/ca" "$PKI/gone" operator spiffe://test/operator/gone admin
    make_cert "$PKI/ca" "$PKI/early" operator spiffe://test/operator/early admin
}

# revoke WHO…: on the list that all nodes have.
revoke() {
    local who serials=()
    for who; do
        serials+=("R	300101000000Z	260101000000Z	$(openssl x509 -in "$PKI/$who/operator.crt" -noout -serial | cut -d= -f2)	unknown	/CN=$who")
    done
    printf '%s\n' "${serials[@]}" >"$BATS_TEST_TMPDIR/index.txt"
    echo 01 >"$BATS_TEST_TMPDIR/crlnumber"
    printf '%s\n' '[ca]' 'default_ca = own' '[own]' "database = $BATS_TEST_TMPDIR/index.txt" \
        "crlnumber = $BATS_TEST_TMPDIR/crlnumber" 'default_md = sha256' 'default_crl_days = 30' >"$BATS_TEST_TMPDIR/ca.cnf"
    openssl ca -config "$BATS_TEST_TMPDIR/ca.cnf" -gencrl -keyfile "$PKI/ca/ca.key" -cert "$PKI/ca/ca.crt" \
        -out "$BATS_TEST_TMPDIR/crl.pem" 2>/dev/null
    cp "$BATS_TEST_TMPDIR/crl.pem" "$PKI/node-1/crl.pem"
}

# deployment AGENT VERSION: the text of an order.
deployment() {
    jq -nc --arg agent "$1" --argjson version "$2" \
        '{agent: $agent, version: $version, suspended: false, spec: {command: ["echo"], placement: "any"}}'
}

# tells AGENT VERSION [ORDERS]: node-3 says from now on that it has this version, too.
tells() {
    ANSWER=$(jq -c --arg id "$1" --argjson version "$2" --arg orders "${3-}" '
        .revision += 1 |
        .placed += [{id: $id, version: $version, by: "node-3", suspended: false, changed_at: "2026-11-24T10:00:00Z",
                     spec: {command: ["echo"], placement: "any"}}] |
        if $orders != "" then .orders[$id] = $orders else . end' <<<"$ANSWER")
}

# tells_signed AGENT VERSION WHO [TEXT]
tells_signed() {
    tells "$1" "$2" "$(jq -c '{deploy: .}' <<<"$(order "$3" "${4-$(deployment "$1" "$2")}")")"
}

# show_answer: node-3's registry is now what was told, and node-1 hears of it.
show_answer() {
    answers '{"GET /api/v1/registry": {json: '"$ANSWER"'}}'
    jq -n --arg api "$ADDRESS:$PORT" --arg revision "$(jq .revision <<<"$ANSWER")" \
        '{node_id: "node-3", addr: "127.0.0.1:1", status: "alive", tags: {role: "node", api: $api, state: "active", rev: $revision}}' \
        >"$BATS_TEST_TMPDIR/.node-3"
    mv "$BATS_TEST_TMPDIR/.node-3" "$BATS_TEST_TMPDIR/gossip/node-3.json"
}

knows() {
    [[ $(api node-1 GET /api/v1/registry | jq -r '[.placed[].id] | sort | join(" ")') == "$*" ]]
}

@test "no node takes an agent that no administrator signed; the audit log names who told it, and who signed the others" {
    local now
    now=$(date +%s%3N)
    write_node 1
    with_gossip 1
    revoke gone
    start_node 1
    ADDRESS=$(free_loopback) PORT=$(free_port) CERTS=$PKI/node-3
    ANSWER='{"node_id":"node-3","revision":1,"agents":[],"unable":{},"placed":[],"orders":{}}'
    start_fake '{}'
    tells unsigned "$now"
    tells_signed no-admin "$now" olga
    tells_signed no-operator "$now" node-3
    tells_signed other-ca "$now" stranger
    tells_signed revoked "$now" gone
    tells_signed other-agent "$now" adam "$(deployment another "$now")"
    tells_signed not-valid-then $((now - 86400000 * 30)) adam
    tells_signed far-ahead $((now + 86400000 * 2)) adam
    tells_signed pinned "$now" adam '{"agent":"pinned","version":'"$now"',"suspended":false,"spec":{"command":["echo"]}}'
    tells changed "$now" "$(jq -nc --argjson order "$(order adam "$(deployment changed "$now")")" \
        '{deploy: ($order | .text |= sub("echo"; "evil"))}')"
    tells half "$now" "$(jq -nc --argjson order "$(order adam '{"agent":"half","version":'"$now"',"suspended":true,"of":7}')" \
        '{suspend: $order}')"
    tells_signed good "$now" adam
    show_answer
    wait_until 10 knows good
    wait_until 5 audited '.who == "operator/adam" and .role == "admin" and .action == "deploy" and .target == "good"
        and .from == "node-3"'
    for agent in unsigned no-admin no-operator other-ca revoked other-agent not-valid-then far-ahead pinned changed half; do
        wait_until 5 audited '.who == "node/node-3" and .result == "refused" and .target == "'$agent'"'
    done
    knows good
}

# bats test_tags=long
@test "what an administrator deployed stays when he is revoked; he deploys nothing more, another one can, and suspend it" {
    write_node 1
    start_node 1
    api early PUT /api/v1/agents/kept --data-binary '{"command":["echo"],"placement":"any"}'
    wait_until 10 figure_is /api/v1/agents/kept .state running
    revoke early
    stop_daemon node-1
    start_node 1
    wait_until 10 figure_is /api/v1/agents/kept .state running
    run api early PUT /api/v1/agents/more --data-binary '{"command":["echo"],"placement":"any"}'
    refute_output --partial '"changed"'
    run api olga POST /api/v1/agents/kept/suspend
    assert_json .changed true
    wait_until 10 figure_is /api/v1/agents/kept .state suspended
    run api adam PUT /api/v1/agents/kept --data-binary '{"command":["counter"],"placement":"any"}'
    assert_json .changed true
}

@test "a node's own certificate deploys pinned agents only, and changes none of the cluster's" {
    write_node 1
    start_node 1
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml
    deploy all '{"command":["echo"],"placement":"any"}'
    wait_until 10 figure_is /api/v1/agents/all .state running
    run --separate-stderr cx-agents deploy - <<<'{"id":"other","command":["echo"],"placement":"any"}'
    assert_error permission
    [[ $stderr == *'caxton security issue --operator NAME --role admin'* ]]
    run --separate-stderr cx-agents remove all
    assert_error permission
    run --separate-stderr cx-agents deploy - <<<'{"id":"all","command":["counter"]}' # pinned, in its place
    assert_error permission
    figure_is /api/v1/agents/all .placement any
    cx-agents deploy - <<<'{"id":"mine","command":["echo"]}'
    run --separate-stderr cx-agents suspend all # the copy that runs here
    assert_success
    knows all
    cx-agents resume all
    CX_CERT_DIR=$PKI/adam cx-agents deploy - <<<'{"id":"all","command":["counter"]}'
    figure_is /api/v1/agents/all .placement pinned
    ! knows all || [[ $(api node-1 GET /api/v1/registry | jq '.placed[0].spec') == null ]]
}

# bats test_tags=long
@test "what an earlier release has stored stays, and can be suspended and signed; a version that none could follow is replaced" {
    local db=$BATS_TEST_TMPDIR/node-1/data/registry.db spec='{"id":"old","command":["echo"],"placement":"any"}'
    write_node 1
    start_node 1
    stop_daemon node-1
    sqlite3 "$db" "INSERT INTO placed VALUES ('old', 7, 'node-1', '$spec', 0, 7), ('high', 9007199254740992, 'node-3', '$spec', 0, 7)"
    start_node 1
    wait_until 10 figure_is /api/v1/agents/old .state running
    run api olga POST /api/v1/agents/old/suspend
    assert_json .changed true
    stop_daemon node-1
    start_node 1
    wait_until 10 figure_is /api/v1/agents/old .state suspended
    api olga POST /api/v1/agents/old/resume
    wait_until 10 figure_is /api/v1/agents/old .state running
    run deploy old "$spec"
    assert_json .changed true
    run deploy old "$spec"
    assert_json .changed false
    run api vic GET /api/v1/agents/high
    assert_json .error.code not_found
    deploy high '{"command":["echo"],"placement":"any"}'
    stop_daemon node-1
    start_node 1
    wait_until 10 figure_is /api/v1/agents/high .state running
    knows high old
}

# bats test_tags=long
@test "agents that an earlier release deployed run on nodes that have them, not on one that joined since" {
    write_node 1
    start_node 1
    stop_daemon node-1
    for agent in {1..8}; do
        printf "INSERT INTO placed VALUES ('old-%s', 7, 'node-1', '%s', 0, 7);\n" "$agent" '{"command":["echo"],"placement":"any"}'
    done | sqlite3 "$BATS_TEST_TMPDIR/node-1/data/registry.db"
    nodes_up 1 2
    wait_until 20 figure_is /api/v1/agents '[.agents[] | select(.state == "running")] | length' 8
    NODE=2 figure_is /api/v1/agents '.agents | length' 0
    deploy old-1 '{"command":["echo"],"placement":"any"}'
    NODE=2 wait_until 10 knows old-1
}

@test "members that gossip invents neither stop locks and placed agents nor count as nodes" {
    write_node 1
    write_node 2
    with_gossip 1
    with_gossip 2
    start_node 1
    start_node 2
    NODE=1 wait_until 10 figure_is /api/v1/leases .expected 2
    deploy counter '{"command":["counter"],"placement":"any"}'
    for number in {10..19}; do
        jq -n --arg id "node-$number" '{node_id: $id, addr: "127.0.0.1:1", status: "alive",
            tags: {role: "node", api: "127.0.0.1:1", state: "active", stores: "yes", rev: "1"}}' \
            >"$BATS_TEST_TMPDIR/gossip/node-$number.json"
    done
    wait_until 10 figure_is /api/v1/debug/state '.peers | length' 11
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml
    CX_CERT_DIR=$PKI/olga cx-lock acquire deploy --ttl 1m --owner olga >"$BATS_TEST_TMPDIR/lock"
    run on 2 send_message '{"receiver":"counter","message_id":"m-1"}' 10s
    assert_json '.status, .reply.count' $'done\n1'
    stop_daemon node-1
    start_node 1
    figure_is /api/v1/leases .expected 2
    wait_until 10 figure_is /api/v1/debug/state '.placement | .majority, .there, (.candidates | length)' $'true\n2\n2'
    for number in {10..19}; do
        rm "$BATS_TEST_TMPDIR/gossip/node-$number.json"
    done
    figure_is /api/v1/leases .expected 2
}

# bats test_tags=long
@test "nodes that gossip calls left count on; a farewell counts when the node itself or an operator signed it, and comes back once" {
    local order
    nodes_up 1 2 3
    for number in 1 2 3; do
        NODE=$number wait_until 10 figure_is /api/v1/leases .expected 3
    done
    stop_daemon node-2
    stop_daemon node-3
    gossip_status node-2 left
    gossip_status node-3 left
    wait_until 10 sees_alive 1
    figure_is /api/v1/leases .expected 3
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml
    CX_CERT_DIR=$PKI/olga run --separate-stderr cx-lock acquire alone --ttl 1m --owner olga
    assert_error no_majority

    # One node's word about another one, and a text that was changed.
    run farewell node-3 node-2 olga
    assert_json .error.code permission
    run farewell stranger node-2 olga
    refute_output --partial '"changed"'
    order olga "$(jq -nc --argjson now "$(date +%s%3N)" '{farewell: "node-9", at_ms: $now}')" |
        jq -c '.text |= sub("node-9"; "node-2")' >"$BATS_TEST_TMPDIR/changed"
    run request olga POST /api/v1/cluster/farewells --data-binary "@$BATS_TEST_TMPDIR/changed"
    assert_json .error.code cert_invalid
    figure_is /api/v1/leases .expected 3

    run farewell node-3 node-3 # its own word
    assert_json '[.changed, .expected]' '[true,2]'
    audited '.action == "farewell" and .target == "node-3" and .who == "node/node-3" and .result == "ok"'
    # node-2 was off, hears from gossip that node-3 left, and gets the proof from node-1.
    start_node 2
    gossip_status node-2 alive
    NODE=2 wait_until 20 figure_is /api/v1/leases .expected 2
    # node-3 is back. Who kept its farewell can't use it again.
    order=$(<"$BATS_TEST_TMPDIR/farewell")
    start_node 3
    gossip_status node-3 alive
    wait_until 40 figure_is /api/v1/leases .expected 3
    run request olga POST /api/v1/cluster/farewells --data-binary "$order"
    assert_json '[.changed, .expected]' '[false,3]'
}

# bats test_tags=long
@test "a node that says that the cluster is larger than it is, or that a fence is used up, costs its own vote only" {
    nodes_up 1 2
    ADDRESS=$(free_loopback) PORT=$(free_port) CERTS=$PKI/node-3
    ANSWER='{"expected": 9000, "memory": {"birth": 7, "remembers": true, "grants": true,
        "your_birth": 0, "leases": [], "farewells": [{"text": "{}"}, 7], "members": '$(jq -nc '[range(100; 200) | {node_id: "node-\(.)", birth: 5}]')'}}'
    start_fake '{"POST /api/v1/leases": {claims: '"$ANSWER"'},
        "POST /api/v1/leases/deploy": {json: {name: "deploy", node_id: "node-3", outcome: "granted", fence: 0, last_fence: 9007199254740990,
            expected: 9000, expires_in_seconds: 60, holder: null}}}'
    jq -n --arg api "$ADDRESS:$PORT" '{node_id: "node-3", addr: "127.0.0.1:1", status: "alive",
        tags: {role: "node", api: $api, state: "draining", rev: "1"}}' >"$BATS_TEST_TMPDIR/gossip/node-3.json"
    for number in 1 2; do
        NODE=$number wait_until 10 figure_is /api/v1/leases .expected 3
    done
    # Nor does it use up the fences of a name as its holder.
    run api node-3 POST /api/v1/leases/deploy --data '{"owner":"x","ttl":"1s","fence":9007199254740990}'
    assert_json .error.code invalid
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml
    CX_CERT_DIR=$PKI/olga cx-lock acquire deploy --ttl 1m --owner olga >"$BATS_TEST_TMPDIR/lock"
    CX_CERT_DIR=$PKI/olga run cx-lock list
    assert_json '[.expected, .leases[0].held]' '[3,true]'
    deploy counter '{"command":["counter"],"placement":"any"}'
    answers() { send_message '{"receiver":"counter","message_id":"m-1"}' 10s | jq -e '.reply.count == 1'; }
    wait_until 20 answers
    # A node with an emptied disk asks it, too.
    stop_daemon node-2
    rm -r "$BATS_TEST_TMPDIR/node-2/data"
    start_node 2
    NODE=2 wait_until 20 figure_is /api/v1/leases .expected 3
}

@test "beside the name that a sender gives itself stands the one that was proved, also on other nodes" {
    nodes_up 1 2
    printf '%s\n' '#!/usr/bin/python3' 'import json, sys' 'for line in sys.stdin:' '    m = json.loads(line)' \
        '    print(json.dumps({"in_reply_to": m["message_id"], "content": [m["sender"], m["by"]]}), flush=True)' \
        >"$BATS_TEST_TMPDIR/whoever"
    chmod +x "$BATS_TEST_TMPDIR/whoever"
    on 2 deploy whoever '{"command":["'"$BATS_TEST_TMPDIR"'/whoever"]}'
    for number in 1 2; do
        run on $number send_message '{"receiver":"whoever","message_id":"m-'$number'","sender":"operator/adam"}' 10s
        assert_json '.reply | join(" ")' 'operator/adam operator/olga'
    done
    run send_message '{"receiver":"whoever","by":"operator/adam"}'
    assert_json .error.code invalid
    export CX_CONFIG=$BATS_TEST_TMPDIR/node-1/config.yaml CX_CERT_DIR=$PKI/olga
    run cx-debug trace m-1
    assert_json '.sender, .by' $'operator/adam\noperator/olga'
    run cx-queue messages show m-1 --node node-2
    assert_json '.by, .content, .hidden' $'operator/olga\nnull\nnull'
    validate_schema cx-message
}

@test "a viewer sees how things are, not what they say" {
    write_node 1
    start_node 1
    deploy echo '{"command":["env","TOKEN=secret-word","'"$CX_ROOT"'/share/agents/echo"]}'
    send_message '{"receiver":"echo","message_id":"m","content":"secret-word"}' 10s
    for path in agents agents/echo messages messages/m debug/state; do
        run api vic GET "/api/v1/$path"
        refute_output --partial secret-word
        run api olga GET "/api/v1/$path"
        assert_output --partial secret-word
    done
    run api vic GET /api/v1/messages/m
    assert_json '.state, .content, .reply, (.hidden | join(" "))' $'done\n(hidden)\n(hidden)\ncontent reply'
    validate_schema cx-message
    deploy sayer '{"command":["cat"],"protocol":"lines","status_word":true}'
    send_message '{"receiver":"sayer","message_id":"bad","content":"failed secret-word"}' 10s
    run api vic GET /api/v1/messages/bad
    assert_json '.state, .error' $'failed\n(hidden)'
    run api vic GET /api/v1/agents/echo
    assert_json '.state, (.command | join(" "))' $'running\nenv (hidden)'
    validate_schema cx-agent
}
