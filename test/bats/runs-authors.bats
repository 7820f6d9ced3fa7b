#!/usr/bin/env bats
# Who may store, change and remove a run or a beat, and whose counts. Three real nodes; only node-1 has the jobs.
# shellcheck disable=SC2016,SC2154 # jq's variables; bats sets stderr
# bats file_tags=long

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true NETWORK=$CX_NETWORK CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster
    local name
    cd "$BATS_FILE_TMPDIR" || return
    local-cluster up --nodes 3 --no-watch --base "$CX_NETWORK" >started 3>&-
    for name in olga:operator otto:owner; do
        cx-ca issue --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --operator "${name%:*}" --role "${name#*:}" --output "$CX_CLUSTER_DIR/${name%:*}" >issued
    done
    eval "$(local-cluster env node-1)"
    mkdir -p team/services "$CX_CLUSTER_DIR/node-1/etc/services"
    echo "{hosts: [node-1], user: $(id -un), checks: {import: {beat: 1h}},
        jobs: {bad: {schedule: '0 3 29 2 *', run: [/bin/false]}}}" >team/services/pay.yaml
    cx-config apply team >applied
}

teardown_file() {
    local-cluster down --purge >/dev/null
}

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    eval "$(local-cluster env node-1)"
    export CX_RUNS=$PWD/runs
}

teardown() {
    end_daemons
    rm -f "$CX_CLUSTER_DIR"/node-1/etc/services/*
}

as() { # PERSON COMMAND…
    CX_CERT_DIR=$CX_CLUSTER_DIR/$1 "${@:2}"
}

# call_all WHO METHOD PATH BODY: prints the HTTP status of each node.
call_all() {
    local number pair=$CX_CLUSTER_DIR/$1/operator
    [[ $1 != node-* ]] || pair=$CX_CLUSTER_DIR/$1/certs/node
    for number in 1 2 3; do
        curl -sk -o /dev/null -w '%{http_code}\n' -X "$2" --cert "$pair.crt" --key "$pair.key" --json "$4" "https://$NETWORK.1$number:8080/api/v1/$3"
    done | xargs
}

# put WHO FILTER [RUN]: stores that run, or a new one of patching, as the filter changes it.
put() {
    local record
    record=$(jq -c "$2" <<<"${3:-$(jq -nc --arg id "$RANDOM-$RANDOM" '{id: $id, name: "patch", kind: "patch", by: "ada", status: "ok", rev: 3, started_at: (now | todate)}')}")
    call_all "$1" PUT "runs/$(jq -r .id <<<"$record")" "$record"
}

is_shut_out() { # NODE
    [[ $(call_all "$1" GET node '{}') != 200* ]]
}

check_is() {
    { cx-health all --all || true; } | jq -e --arg name "$1" --arg status "$2" '.checks[] | select(.name == $name) | debug | .status == $status'
}

@test "only its author changes a run, and no other node or operator clears a job's failure" {
    local failed who
    start_daemon checks cx-health run-checks
    run -1 --separate-stderr as olga cx-runs start pay.bad
    failed=$(cx-runs list pay.bad | jq -c '.runs[0]')

    for who in node-2 olga otto; do
        assert_equal "$(put "$who" '.status = "ok" | .by = "ada" | .rev = 9' "$failed")" "403 403 403"
    done
    assert_equal "$(put node-2 '.status = "ok" | .node_id = "node-2" | .rev = 9' "$failed")" "403 403 403"
    assert_equal "$(put node-2 '.status = "lost" | .rev = 2' "$failed")" "200 200 200"
    assert_equal "$(put node-2 '.id = "a" | .status = "ok" | .rev = 3' "$failed")" "403 403 403"
    assert_equal "$(put node-2 '.id = "b" | .node_id = null | .status = "ok" | .rev = 3 | .started_at = (now + 60 | todate)' "$failed")" "200 200 200"
    assert_equal "$(put olga '.id = "c" | .status = "ok" | .rev = 3 | .started_at = (now + 70 | todate)' "$failed")" "200 200 200"

    run -0 --separate-stderr cx-runs list pay.bad
    assert_json '.runs | map([.status, .by, .ignored != null])' '[["ok","olga",true],["ok","node-2",true],["failed","node-1",false]]'
    validate_schema cx-runs-list
    wait_until 30 check_is pay.bad critical
    grep -rq '"store_run".*"refused"' "$CX_CLUSTER_DIR/node-1"
}

@test "a node without the job can't keep it from running, also not by taking the ids of its runs" {
    local minute
    echo "{user: $(id -un), jobs: {dump: {schedule: '* * * * *', timezone: UTC, run: [/bin/true]}}}" >"$CX_CLUSTER_DIR/node-1/etc/services/db.yaml"
    for minute in 0 1 9; do
        run put node-2 "((now / 60 | floor) + $minute) * 60 | todate | {id: (gsub(\"[-:]\"; \"\") + \"-db.dump\"), name: \"db.dump\", kind: \"job\",
            service: \"db\", node_id: \"node-2\", status: \"ok\", rev: 3, planned_at: ., started_at: ., ended_at: .}"
        assert_output "200 200 200"
    done

    cx-runs job db.dump

    run -0 --separate-stderr cx-runs list db.dump
    assert_json '[.runs[] | select(.ignored | not) | [.status, .node_id, .by]] | unique' '[["ok","node-1","schedule"]]'
}

@test "a run of a wrong date is refused, or passed over if it is stored already; an owner removes it for good" {
    local node id=20990101T000000Z-patch-0001
    run -65 cx-runs report patch --started 2099-01-01T00:00:00Z </dev/null
    assert_equal "$(put node-2 '.started_at = "2099-01-01T00:00:00Z"')" "400 400 400"
    put node-2 '.id = "old" | .status = "failed"'
    for node in node-1 node-2 node-3; do
        sqlite3 "$CX_CLUSTER_DIR/$node/data/runs.db" "UPDATE run SET id = '$id', order_ms = 4070908800000,
            fields = json_set(fields, '$.id', '$id', '$.started_at', '2099-01-01T00:00:00Z') WHERE id = 'old'"
    done

    run -0 caxton maintenance patch --dismiss --yes
    assert_output --partial "no failure stops the hosts"
    run -77 as olga caxton runs remove "$id"
    assert_equal "$(put olga ".id = \"$id\" | .removed = true")" "403 403 403"
    run -0 --separate-stderr as otto caxton runs remove "$id"
    assert_json .changed true
    validate_schema cx-runs-remove
    run -0 --separate-stderr as otto caxton runs remove "$id"
    assert_json .changed false
    run -66 caxton runs show "$id"
    grep -rq "otto.*remove_run.*$id" "$CX_CLUSTER_DIR/node-3"
}

@test "--dismiss ends a stop or fails, and an operator's run neither ends nor makes one" {
    put node-2 '.id = "ahead" | .status = "failed" | .started_at = (now + 300 | todate)'
    run -75 caxton maintenance patch --dismiss --yes
    assert_output --partial "caxton runs remove ahead"
    caxton runs remove ahead

    put node-2 '.status = "failed" | .started_at = (now - 5 | todate)'
    as olga cx-runs report patch </dev/null
    check_is patching critical
    as olga caxton maintenance patch --dismiss --yes # she can read the key of this host's node
    as olga cx-runs report patch --exit 1 </dev/null
    check_is patching ok
}

@test "an owner sends the end of a turn that its node has begun, and another node can't" {
    local id
    id=$(date -u +%Y%m%dT%H%M%SZ)-patch-0001
    mkdir turn
    jq -nc --arg id "$id" '{run_id: $id, procedure: "patch", started_at: (now | todate)}' >turn/run.json
    echo '{"phase": "run", "status": "started"}' >turn/journal.ndjson
    as olga cx-runs save turn # the node signs for her
    echo '{"phase": "run", "status": "done"}' >>turn/journal.ndjson

    run -77 bash -c 'eval "$(local-cluster env node-2)" && cx-runs save turn'
    as otto cx-runs save turn

    run -0 --separate-stderr cx-runs show "$id"
    assert_json '[.status, .by, .ignored]' '["ok","otto",null]'
}

@test "a beat names its author, and only hosts of its service follow their own" {
    assert_equal "$(call_all node-2 POST beats/pay.import '{}')" "200 200 200"
    assert_equal "$(call_all node-1 POST beats/pay.import '{"failed": true}')" "200 200 200"
    assert_equal "$(call_all node-2 POST beats/pay.import '{}')" "403 403 403"
    run -0 --separate-stderr cx-node status
    assert_json '[.. | .beats? | arrays[] | [.failed, .author.name]]' '[[true,"node-1"]]'
}

@test "the runs and beats of a revoked certificate stop counting" {
    put node-2 '.status = "failed" | .started_at = (now + 1 | todate)'
    put otto '.started_at = (now + 2 | todate)'
    call_all otto POST beats/pay.import '{}'
    check_is patching ok

    cx-ca revoke --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --operator otto
    caxton security distribute-crl --yes

    wait_until 30 check_is patching critical
    start_daemon checks cx-health run-checks
    wait_until 30 check_is pay.import warning
}

@test "the lost turn and the beat of a node that was removed still count, until its key is called stolen" {
    local revoke=(cx-ca revoke --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --node-id node-3 --reason)
    start_daemon checks cx-health run-checks
    call_all olga POST beats/pay.import '{}'
    call_all node-3 POST beats/pay.import '{}'
    put node-3 '.id = "unbootable" | .node_id = "node-3" | .status = "running" | .rev = 1 | .started_at = (now + 4 | todate)'
    local-cluster stop node-3

    "${revoke[@]}" cessation_of_operation
    run caxton security distribute-crl --yes
    wait_until 30 is_shut_out node-3

    wait_until 30 check_is pay.import ok
    run -0 --separate-stderr cx-runs list --kind patch
    assert_json '.runs[0] | [.id, .status, .ignored]' '["unbootable","lost",null]'
    # A host that is new has it only from the others.
    sqlite3 "$CX_CLUSTER_DIR/node-1/data/runs.db" "DELETE FROM run WHERE id = 'unbootable'"
    run -0 --separate-stderr cx-runs list --kind patch
    assert_json '.runs[0] | [.id, .proof, .ignored]' '["unbootable","hearsay",null]'

    "${revoke[@]}" key_compromise
    run caxton security distribute-crl --yes
    wait_until 30 check_is pay.import warning
    run -0 --separate-stderr cx-runs list --kind patch
    assert_json '.runs[0] | [.id, .ignored]' '["unbootable","its certificate is revoked"]'
}
