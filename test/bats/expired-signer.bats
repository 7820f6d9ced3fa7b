#!/usr/bin/env bats
# Specs and farewells after their signer's certificate has expired: those that were signed in time stay, and no new one counts.
# No CA runs in these tests.

load common
load fake
load node

setup_file() {
    make_pki
}

setup() {
    BRIEF=brief-$BATS_TEST_NUMBER
}

# issue_brief SECONDS: another certificate of adam, in $PKI/$BRIEF, that expires so soon.
issue_brief() {
    local home=$PKI/$BRIEF
    mkdir "$home"
    END=$((EPOCHSECONDS + $1))
    : >"$home/index.txt"
    printf '%s\n' '[ca]' 'default_ca = own' '[own]' "database = $home/index.txt" "new_certs_dir = $home" 'rand_serial = yes' \
        'default_md = sha256' 'policy = any' 'x509_extensions = leaf' '[any]' 'OU = supplied' 'CN = supplied' '[leaf]' \
        'subjectAltName = URI:spiffe://test/operator/adam' 'basicConstraints = critical,CA:false' \
        'keyUsage = critical,digitalSignature' 'extendedKeyUsage = clientAuth' >"$home/ca.cnf"
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$home/operator.key" -subj /OU=admin/CN=adam \
        -out "$home/request" 2>/dev/null
    openssl ca -batch -notext -config "$home/ca.cnf" -keyfile "$PKI/ca/ca.key" -cert "$PKI/ca/ca.crt" -in "$home/request" \
        -startdate "$(date -u -d '-1 hour' +%y%m%d%H%M%SZ)" -enddate "$(date -u -d "@$END" +%y%m%d%H%M%SZ)" \
        -out "$home/operator.crt" 2>/dev/null
}

has_expired() {
    ((EPOCHSECONDS > END))
}

SPEC='{"command":["echo"],"placement":"any"}'

# backdated FILTER: an order of the brief certificate; $at is a time before its end.
backdated() {
    order "$BRIEF" "$(jq -nc --argjson at "$((END * 1000 - 1))" --argjson spec "$SPEC" "$1")"
}

# store NUMBER DATABASE SQL [VALUE…]: while that node is stopped.
store() {
    /usr/bin/python3 -Sc 'import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as db:
    db.execute(sys.argv[2], sys.argv[3:])' "$BATS_TEST_TMPDIR/node-$1/data/$2" "${@:3}"
}

# store_backdated NUMBER AGENT
store_backdated() {
    local at=$((END * 1000 - 1))
    store "$1" registry.db "INSERT INTO placed (id, version, changed_by, spec, suspended, changed_at) VALUES (?, $at, 'adam', ?, 0, $at)" \
        "$2" "$SPEC"
    store "$1" registry.db "INSERT INTO placed_order VALUES (?, $at, ?)" "$2" \
        "$(backdated '{agent: "'"$2"'", version: $at, suspended: false, spec: $spec}' | jq -c '{deploy: .}')"
}

# knows NUMBER AGENT…
knows() {
    [[ $(NODE=$1 api node-1 GET /api/v1/registry | jq -r '[.placed[].id] | sort | join(" ")') == "${*:2}" ]]
}

counts() {
    NODE=$1 figure_is /api/v1/leases .expected "$2"
}

join_node() {
    write_node "$1"
    sed -i '/^bootstrap_expect/s/1/2/' "$BATS_TEST_TMPDIR/node-$1/config.yaml"
    with_gossip "$1"
    start_node "$1"
}

has_refused() {
    NODE=$1 audited '.result == "refused" and .target == "'"$2"'" and (.detail | test("expired"))'
}

@test "the API takes no spec, suspension, removal or farewell that an expired key has dated back" {
    write_node 1
    start_node 1
    issue_brief 3
    deploy kept "$SPEC"
    local version
    version=$(api node-1 GET /api/v1/registry | jq '.placed[0].version')
    wait_until 10 has_expired

    run request adam PUT /api/v1/agents/late --data-binary \
        "$(backdated '{agent: "late", version: $at, suspended: false, spec: $spec}' | jq --argjson spec "$SPEC" '{order: ., spec: $spec}')"
    assert_json .error.code cert_expired
    run request adam POST /api/v1/agents/kept/suspend --data-binary \
        "$(backdated '{agent: "kept", version: $at, suspended: true, of: '"$version"'}' | jq '{order: .}')"
    assert_json .error.code cert_expired
    run request adam DELETE /api/v1/agents/kept --data-binary \
        "$(backdated '{agent: "kept", version: $at, suspended: false, spec: null}' | jq '{order: .}')"
    assert_json .error.code cert_expired
    run request node-3 POST /api/v1/cluster/farewells --data-binary "$(backdated '{farewell: "node-2", at_ms: $at}')"
    assert_json .error.code cert_expired
    knows 1 kept
}

# bats test_tags=night
@test "nodes that join or lose their disk get a spec that was signed in time, and none that one node has dated back" {
    nodes_up 1
    issue_brief 4
    api "$BRIEF" PUT /api/v1/agents/timely --data-binary "$SPEC"
    wait_until 10 has_expired

    join_node 2
    join_node 3
    wait_until 40 knows 2 timely
    wait_until 40 knows 3 timely
    run ! has_refused 2 timely

    stop_daemon node-3
    store_backdated 3 late
    start_node 3
    stop_daemon node-2
    rm -r "$BATS_TEST_TMPDIR/node-2/data"
    start_node 2
    wait_until 40 knows 2 timely
    wait_until 20 has_refused 1 late
    wait_until 60 has_refused 2 late
    knows 1 timely
    knows 2 timely
    NODE=2 run api olga POST /api/v1/agents/timely/suspend
    assert_json .changed true
}

# bats test_tags=night
@test "a node that was off learns of the spec and the farewell that were signed in time" {
    nodes_up 1 2 3
    wait_until 20 counts 1 3
    wait_until 20 counts 2 3
    wait_until 20 grants 2
    stop_daemon node-2
    stop_daemon node-3
    issue_brief 4
    api "$BRIEF" PUT /api/v1/agents/timely --data-binary "$SPEC"
    farewell "$BRIEF" node-3
    gossip_status node-3 left
    wait_until 10 has_expired

    start_node 2

    wait_until 20 counts 2 2
    wait_until 20 knows 2 timely
    run request olga POST /api/v1/cluster/farewells --data-binary "@$BATS_TEST_TMPDIR/farewell"
    assert_json .changed false
}

grants() {
    NODE=$1 api olga POST "/api/v1/leases/probe-$1" --data '{"owner":"olga","ttl":"1s"}' | jq -e '.outcome == "granted"'
}

# bats test_tags=night
@test "a farewell that one node has dated back does not make the cluster smaller, also not after a restart" {
    nodes_up 1 2 3
    wait_until 20 counts 1 3
    wait_until 20 grants 1
    wait_until 20 grants 3
    issue_brief 1
    wait_until 10 has_expired
    stop_daemon node-2
    stop_daemon node-3
    store 3 leases.db "INSERT INTO farewell VALUES ('node-2', $((END * 1000 - 1)), ?)" "$(backdated '{farewell: "node-2", at_ms: $at}')"
    store 3 leases.db "UPDATE member SET gone = 1 WHERE node_id = 'node-2'"
    stop_daemon node-1
    gossip_status node-2 left
    start_node 3
    start_node 1

    wait_until 20 logged node-1 '.event == "farewell_refused" and (.reason | test("expired"))'
    counts 1 3
}

# bats test_tags=night
@test "endorse signs an expired signer's spec that most nodes have, and none that one node has dated back" {
    nodes_up 1 2
    issue_brief 5
    api "$BRIEF" PUT /api/v1/agents/timely --data-binary "$SPEC"
    wait_until 10 knows 2 timely
    wait_until 10 has_expired
    stop_daemon node-1
    store_backdated 1 late
    start_node 1
    # This host has the next authority first in its ca.crt, as during a change.
    cp -r "$PKI/node-1" "$BATS_TEST_TMPDIR/certs"
    cat "$PKI/other-ca/ca.crt" "$PKI/ca/ca.crt" >"$BATS_TEST_TMPDIR/certs/ca.crt"
    sed "s|^cert_dir: .*|cert_dir: $BATS_TEST_TMPDIR/certs|" "$BATS_TEST_TMPDIR/node-1/config.yaml" >"$BATS_TEST_TMPDIR/config.yaml"
    wait_until 10 sees_alive 2

    CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml CX_CERT_DIR=$PKI/adam run --separate-stderr cx-agents endorse

    assert_failure 1
    assert_json '[.agents[].id], [.errors[].id]' $'["timely"]\n["late"]'
    knows 2 timely
}
