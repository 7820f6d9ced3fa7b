#!/usr/bin/env bats
# cx-health against a stand-in for a node.
# bats file_tags=default

load common
load fake
load watch

setup_file() {
    make_certs
}

setup() {
    write_config
}

# node [CHANGES]: what a healthy node says of itself, with changes (jq).
node() {
    node_says "$@"
}

cluster() {
    jq -nc --arg addr "$ADDRESS:$PORT" '{digest: "d1", count: 3, members: ([range(1; 4) | {node_id: "node-\(.)", addr: "x:1",
        status: "alive", since: "2020-01-01T00:00:00Z", tags: {version: "0.1.0"}}] | .[0].tags.api = $addr),
        status: {node_id: "node-1", members: 3, alive: 3, failed: 0, expected: 3, partition: "majority", digest: "d1"}} | '"${1:-.}"
}

agents='{"agents": [{"id": "echo", "state": "running", "responsive": true}], "count": 1}'

start_healthy() {
    start_fake "{\"GET /api/v1/node\": {json: $(node "${1:-.}")}, \"GET /api/v1/agents\": {json: $agents},
        \"GET /api/v1/cluster\": {json: $(cluster "${2:-.}")}}"
}

status_of() {
    jq -r --arg name "$1" '.checks[] | select(.name == $name) | .status' <<<"$output"
}

# ---- a node

@test "node: a healthy node is ok, with values and thresholds" {
    start_healthy

    run --separate-stderr cx-health node

    assert_success
    assert_json '.status, (.checks | map(.name))' \
        $'ok\n["cpu_usage","memory_usage","disk_usage","agent_count","queue_depth"]'
    assert_json '.checks[0] | .scope, .node_id, .value, .unit, .threshold' \
        $'node\nnode-1\n12.5\npercent\n< 80%'
    validate_schema cx-health-node
}

@test "node: load only warns, but holds up procedures; beyond a threshold of one's own it is critical" {
    start_healthy '.system = {cpu_percent: 81, memory_percent: 90, disk_percent: 82} | .agents.total = 100'

    run --separate-stderr cx-health node

    assert_failure 1
    assert_json '.checks | map(.status)' '["warning","warning","warning","warning","ok"]'
    assert_json '.checks | map(.blocking)' '[true,true,null,true,null]'
    validate_schema cx-health-node

    mkdir -p "${CX_CONFIG%/*}/policies"
    echo 'health_checks: {node_health: {checks: [cpu_usage < 80%]}}' >"${CX_CONFIG%/*}/policies/health.yaml"
    run -1 --separate-stderr cx-health node
    assert_json '.checks | map(.status)' '["critical","warning","warning","warning","ok"]'
}

@test "node: thresholds come from the policy that is given" {
    start_healthy '.system.cpu_percent = 50'
    cat >"$BATS_TEST_TMPDIR/health.yaml" <<'END'
health_checks:
  node_health:
    checks:
      - check: cpu_usage < 40%
        critical: < 60%
END

    run --separate-stderr cx-health node --policy "$BATS_TEST_TMPDIR/health.yaml"

    assert_failure 1
    assert_equal "$(status_of cpu_usage)" warning
    assert_equal "$(status_of memory_usage)" ""
}

@test "node: a folder that can't be written to is critical and named; so is what fills the fullest disk" {
    start_healthy '.system.disk_percent = 100 | .disks = [
        {path: "/data", used_percent: 100, full_by: "inodes", free_bytes: 9000, problem: "write to /data: No space left on device"},
        {path: "/log", used_percent: 5, full_by: "blocks", free_bytes: 9000, problem: null}]'

    run --separate-stderr cx-health node

    assert_failure 1
    assert_json '.checks[] | select(.name | startswith("disk")) | [.name, .value, .status] | @csv' \
        $'"disk_usage",100,"critical"\n"disk_failures",1,"critical"'
    assert_json '.checks[] | select(.name == "disk_usage") | .message | contains("inodes of /data")' true
    assert_json '.checks[] | select(.name == "disk_failures") | .message | contains("No space left")' true
    validate_schema cx-health-node
}

@test "node: a policy with a mistake is a config error with its line" {
    start_healthy
    printf 'health_checks:\n  node_health:\n    checks: [cpu_usage << 40%%]\n' >"$BATS_TEST_TMPDIR/bad.yaml"

    run --separate-stderr cx-health node --policy "$BATS_TEST_TMPDIR/bad.yaml"

    assert_error config
    [[ $stderr == *bad.yaml:3* ]]
}

@test "node: one that can't be reached is critical, its values are unknown" {
    start_healthy

    run --separate-stderr cx-health node - < <(
        jq -nc --arg addr "$ADDRESS:$PORT" '{node_id: "node-1", api_addr: $addr}, {node_id: "node-9", api_addr: "127.0.0.1:1"}'
    )

    assert_failure 1
    assert_json .status critical
    assert_json '.checks | map(select(.node_id == "node-9") | .status) | unique' '["critical","unknown"]'
    assert_json '.checks | map(select(.node_id == "node-1") | .status) | unique' '["ok"]'
    assert_json '.checks[] | select(.name == "node_reachable") | .node_id' node-9
    validate_schema cx-health-node
}

@test "node: what a node does not tell is unknown, and an answer of the wrong type is critical" {
    start_fake '{"GET /api/v1/node": {json: {system: {memory_percent: null}}}}'

    run --separate-stderr cx-health node

    assert_failure 1
    assert_json '.checks | map(.status) | unique' '["unknown"]'
    validate_schema cx-health-node

    answers '{"GET /api/v1/node": {json: {system: {cpu_percent: "low"}}}}'
    run -1 --separate-stderr cx-health node
    assert_json '[.checks[] | select(.status != "unknown") | .name, .status]' '["node_reachable","critical"]'
    validate_schema cx-health-node
}

@test "--nagios: one line, performance data, and its own exit statuses" {
    start_healthy

    run --separate-stderr cx-health node --nagios
    assert_success
    [[ ${lines[0]} == "CX OK - 5 checks |"*"'node-1.cpu_usage'=12.5%"* ]]

    answers "{\"GET /api/v1/node\": {json: $(node '.system.disk_percent = 82')}}"
    run --separate-stderr cx-health node --nagios
    assert_failure 1
    answers "{\"GET /api/v1/node\": {json: $(node '.system.disk_percent = 99')}}"
    run --separate-stderr cx-health node --nagios
    assert_failure 2
    [[ ${lines[0]} == "CX CRITICAL - 1 of 5 checks: disk_usage"* ]]
    answers "{\"GET /api/v1/node\": {json: $(node 'del(.system)')}}"
    run --separate-stderr cx-health node --nagios
    assert_failure 3
    CX_CONFIG=/nowhere run --separate-stderr cx-health node --nagios
    assert_failure 3
    [[ ${lines[0]} == "CX UNKNOWN - "* ]]
    # What follows a bar is performance data.
    CX_CONFIG='/nowhere|load=1' run --separate-stderr cx-health node --nagios
    assert_failure 3
    [[ ${lines[0]} == "CX UNKNOWN - "*nowhere* && $output != *'|'* ]]
}

@test "--prometheus: each check as a sample" {
    start_healthy

    run --separate-stderr cx-health node --prometheus

    assert_success
    assert_line 'cx_check_status{scope="node",node_id="node-1",name="cpu_usage"} 0'
    assert_line 'cx_check_value{scope="node",node_id="node-1",name="cpu_usage",unit="percent"} 12.5'
}

# ---- the cluster

@test "cluster: whole, of one mind and of one version" {
    start_healthy

    run --separate-stderr cx-health cluster

    assert_success
    assert_json '.checks | map(.name + "=" + .status)' \
        '["cluster_membership=ok","gossip_convergence=ok","partition_detection=ok","version_consistency=ok"]'
    validate_schema cx-health-cluster
}

@test "cluster: a member that failed a minute ago is critical, one that just failed a warning" {
    start_healthy . '.members[2].status = "failed" | .status.alive = 2'
    run --separate-stderr cx-health cluster
    assert_failure 1
    assert_equal "$(status_of cluster_membership)" critical
    [[ $(jq -r '.checks[0].message' <<<"$output") == *node-3* ]]

    answers "{\"GET /api/v1/cluster\": {json: $(cluster '.members[2] += {status: "failed", since: (now - 5 | todate)}')}}"
    run --separate-stderr cx-health cluster
    assert_equal "$(status_of cluster_membership)" warning
}

@test "cluster: before the other nodes have joined there is no partition" {
    start_healthy . '.members |= .[:1] | .status |= (.members = 1 | .alive = 1 | .partition = "isolated")'

    run --separate-stderr cx-health cluster

    assert_equal "$(status_of partition_detection)" warning
}

@test "cluster: the minority of a partition is critical" {
    start_healthy . '.members[1,2].status = "failed" | .status.partition = "minority"'

    run --separate-stderr cx-health cluster

    assert_failure 1
    assert_equal "$(status_of partition_detection)" critical
}

@test "cluster: different versions are a warning that names them" {
    start_healthy . '.members[1].tags.version = "0.2.0"'

    run --separate-stderr cx-health cluster

    assert_failure 1
    assert_equal "$(status_of version_consistency)" warning
    [[ $(jq -r '.checks[3].message' <<<"$output") == *0.2.0* ]]
}

@test "cluster: views that differ may settle" {
    start_fake "{\"GET /api/v1/cluster\": [
        {json: $(cluster)}, {json: $(cluster '.digest = "d2"')}, {json: $(cluster)}]}"
    run --separate-stderr cx-health cluster
    assert_success

    # They differ at more looks than fit into the two seconds.
    answers "{\"GET /api/v1/cluster\": [range(20) | {json: $(cluster)}, {json: $(cluster '.digest = "d2"')}]}"
    stop_daemon fake
    start_fake "$(<"$FAKE/answers.json")"
    run --separate-stderr cx-health cluster
    assert_failure 1
    assert_equal "$(status_of gossip_convergence)" warning
}

@test "cluster: a member that is alive and can't be asked leaves convergence unknown" {
    start_healthy . '.members[1].tags.api = "127.0.0.1:1"'

    run --separate-stderr cx-health cluster

    assert_failure 1
    assert_equal "$(status_of gossip_convergence)" unknown
}

@test "cluster: without any membership it is critical" {
    run --separate-stderr cx-health cluster

    assert_failure 1
    assert_json '.checks | map(.status)' '["critical","unknown","unknown","unknown"]'
    validate_schema cx-health-cluster
}

# ---- agents, certificates, all

@test "agents: failures, slowness and errors" {
    start_healthy '.latency_ms.p99 = 15000 | .error_rate_percent = 2'
    run --separate-stderr cx-health agents
    assert_failure 1
    assert_json '.checks | map(.name + "=" + .status)' \
        '["agent_responsiveness=ok","message_processing_time=warning","error_rate=warning"]'
    validate_schema cx-health-agents

    # One of six messages failed.
    answers "{\"GET /api/v1/node\": {json: $(node '.error_rate_percent = 16.7 | .latency_ms.count = 6')}, \"GET /api/v1/agents\": {json: $agents}}"
    run --separate-stderr cx-health agents
    assert_equal "$(status_of error_rate)" ok
    assert_json '.checks[] | select(.name == "error_rate").value' null # high_error_rate would page

    # Three of nine failed, and the node has rounded that down.
    answers "{\"GET /api/v1/node\": {json: $(node '.error_rate_percent = 33.333 | .latency_ms.count = 9')}, \"GET /api/v1/agents\": {json: $agents}}"
    run --separate-stderr cx-health agents
    assert_equal "$(status_of error_rate)" critical

    answers "{\"GET /api/v1/node\": {json: $(node '.error_rate_percent = 6')}, \"GET /api/v1/agents\": {json: {agents: [
        {id: \"a\", state: \"failed\"}, {id: \"b\", state: \"running\", responsive: false}, {id: \"c\", state: \"running\", failed_recently: 6}]}}}"
    run --separate-stderr cx-health agents
    assert_equal "$(status_of agent_responsiveness)" warning
    assert_equal "$(status_of error_rate)" critical
    assert_json '.checks[] | select(.name == "error_rate").message | contains("6 of c")' true
}

@test "agents: responsiveness is a time, by the operators' threshold, and an alert's" {
    start_healthy
    printf 'health_checks:\n  agent_health:\n    checks:\n      - agent_responsiveness < 10s\n' >"$BATS_TEST_TMPDIR/h.yaml"
    local row
    for row in '9 ok' '11 warning'; do
        answers "{\"GET /api/v1/node\": {json: $(node)}, \"GET /api/v1/agents\": {json: {agents: [
            {id: \"a\", state: \"running\", responsive: true, unanswered_seconds: ${row% *}}, {id: \"b\", state: \"running\"}]}}}"
        run --separate-stderr cx-health agents --policy "$BATS_TEST_TMPDIR/h.yaml"
        assert_json '.checks[] | select(.name == "agent_responsiveness") | "\(.value) \(.unit) \(.threshold) \(.status)"' \
            "${row% *} seconds < 10s ${row#* }"
    done
    printf 'alerts: {critical: [{name: a, condition: agent_responsiveness > 10s, action: page_oncall}]}\n' >"$BATS_TEST_TMPDIR/a.yaml"
    run --separate-stderr cx-health agents --alerts "$BATS_TEST_TMPDIR/a.yaml"
    assert_equal "$(status_of agent_responsiveness)" critical
    # One that failed will not answer in time, whatever the threshold.
    answers "{\"GET /api/v1/node\": {json: $(node)}, \"GET /api/v1/agents\": {json: {agents: [
        {id: \"a\", state: \"failed\", unanswered_seconds: 2}]}}}"
    run --separate-stderr cx-health agents --policy "$BATS_TEST_TMPDIR/h.yaml"
    assert_equal "$(status_of agent_responsiveness)" warning
}

@test "agents: no traffic is no fault" {
    start_healthy '.latency_ms = {p50: null, p99: null, count: 0}'

    run --separate-stderr cx-health agents

    assert_success
}

@test "certs: thirty days are a warning, seven are critical" {
    start_healthy
    run --separate-stderr cx-health certs
    assert_success
    validate_schema cx-health-certs
    answers "{\"GET /api/v1/node\": {json: $(node '.certificate.not_after = (now + 20 * 86400 | todate)')}}"
    run --separate-stderr cx-health certs
    assert_equal "$(status_of cert_expiry)" warning
    answers "{\"GET /api/v1/node\": {json: $(node '.certificate.not_after = (now - 5 | todate)')}}"
    run --separate-stderr cx-health certs
    assert_equal "$(status_of cert_expiry)" critical
}

@test "certs: certificates on the node's disk that can't be loaded are critical, a bad policy is not theirs" {
    start_healthy '.bad_files = [{kind: "certificates", file: "/c", message: "/c/ca.crt: no certificate", since: "2020-01-01T00:00:00Z"},
        {kind: "policy", file: "/p/alerts.yaml", message: "/p/alerts.yaml:1", since: "2020-01-01T00:00:00Z"}]'
    run --separate-stderr cx-health certs
    assert_failure 1
    assert_json '.status, (.checks[] | select(.name == "configuration") | .value, .message)' $'critical\n1\n/c/ca.crt: no certificate'
    validate_schema cx-health-certs
    run --separate-stderr cx-health node
    assert_json '.checks[] | select(.name == "configuration") | .value' 2
}

@test "all: every check; a missing backup is a warning" {
    start_healthy '.backup.last_success_at = null'

    run --separate-stderr cx-health all

    assert_failure 1
    assert_json '.checks | map(.name) | unique | length' 15
    assert_json '[.checks[] | select(.status != "ok" and (.informational | not)) | .name]' '["backup_age"]'
    validate_schema cx-health-all
}

@test "--wait: load and a missing backup hold nothing up; a lack of memory does, unless it is ignored" {
    start_healthy '.system += {cpu_percent: 99, memory_percent: 95} | .backup.last_success_at = null'

    run -1 --separate-stderr cx-health all --wait 0s
    assert_json '[.fit, .busy, (.problems[] | .check, .node_id, .status)]' '[false,["cpu_usage/node-1"],"memory_usage","node-1","critical"]'
    validate_schema cx-health-all
    run -1 cx-health all --wait 0s --ignore memory_usage/node-2
    run -0 cx-health all --wait 1h --ignore memory_usage/node-1
    run --separate-stderr cx-health all --wait 2
    assert_error usage
}

@test "--wait: a node must be in service if it is named, and with --all only then" {
    start_healthy '.state = "drained"'

    run -1 --separate-stderr cx-health all node-1 --wait 0s
    assert_json '[.problems[].message]' '["is drained"]'
    run -0 cx-health all node-1 --wait 0s --ignore drained
    run -0 cx-health all --all --wait 0s
    run -1 --separate-stderr cx-health all --all node-1 node-9 --wait 0s
    assert_json '[.problems[].message]' '["is drained","does not answer"]'
}

# shellcheck disable=SC2016 # variables of jq
@test "services --wait: a result is no proof if it is older than the wait, excused by a start, or a first failure" {
    start_healthy '(now | todate) as $now | .host_time = $now | .services = {written_at: $now, services: [(
        {service: "old", checks: [{checked_at: (now - 5 | todate)}]}, {service: "new", checks: [{checked_at: $now}]},
        {service: "starts", checks: [{starting: true}]}, {service: "fails", checks: [{status: "warning", in_doubt: true}]})
        | .state = "active" | .checks[0] |= {name: "up", status: "ok", message: ""} + .]}'

    run -1 --separate-stderr cx-health services --wait 1ms
    assert_json '[.problems[].check]' '["old.up","starts.up","fails.up"]'
    run -0 cx-health services new --wait 1h
    run -0 cx-health services old --wait 0s
}

# bats test_tags=ci
@test "all --all: nodes that hang take no time from a node that answers" {
    local silent
    silent=$(free_loopback)
    start_daemon silent socat -u "TCP-LISTEN:$PORT,bind=$silent,fork" /dev/null
    wait_until 10 listens "$silent" "$PORT"
    start_healthy . ".members[1:][].tags.api = \"$silent:$PORT\""

    run --separate-stderr cx-health all --all --timeout 6s

    assert_failure 1
    assert_json '[.checks[] | select(.name == "node_reachable") | .node_id] | unique' '["node-2","node-3"]'
    assert_json '[.checks[] | select(.node_id == "node-1" and (.informational | not)) | .status] | unique' '["ok"]'
    assert_json '[.checks[] | select(.name == "recoverable") | .status, .parts]' '["warning",["not_set_up"],"unknown",null,"unknown",null]'
    assert_equal "$(status_of agent_responsiveness | head -1)" ok
    grep -q 'members=false' "$FAKE/requests"
}

@test "--all asks failed members too" {
    start_healthy . '.members[1] += {status: "failed", tags: {api: "127.0.0.1:1"}}'

    run --separate-stderr cx-health node --all

    assert_failure 1
    assert_json '[.checks[] | select(.name == "node_reachable") | .node_id]' '["node-2"]'
}
