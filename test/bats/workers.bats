#!/usr/bin/env bats
# Several workers share the queue of one agent.
# shellcheck disable=SC2016 # the agent's script
# bats file_tags=default

load common
load real

setup_file() {
    make_real_certs
}

setup() {
    write_real_config
    start_node
}

# deploy_sleeper FIELDS: an agent that sleeps as long as a line says, and answers with the number of its worker.
deploy_sleeper() {
    jq -nc '{id: "sleeper", protocol: "lines", limits: {message_timeout: "5m"},
        command: ["sh", "-c", "while read -r s; do sleep $s; echo ${CX_WORKER-alone}; done"]} + '"$1" | cx-agents deploy - "${@:2}"
}

agent_has() {
    [[ $(cx-agents show sleeper | jq -c "$1") == "$2" ]]
}

send_short_jobs() {
    jq -nc 'range(12) | {content: "0.1"}' | cx-queue send --to sleeper - >/dev/null
}

@test "one job of 120 s and 12 short ones with three workers: the short ones do not wait" {
    deploy_sleeper '{workers: 3}'
    wait_until 10 agent_has '.pids | length' 3
    cx-queue send --to sleeper --text 120 --id long
    send_short_jobs

    wait_until 20 agent_has '[.processed, .in_flight, .queued]' '[12,1,0]'

    run -0 cx-queue messages list --state "done"
    assert_json '[.messages[].reply] | unique | length' 2
    run -0 cx-agents show sleeper
    validate_schema cx-agent
}

@test "a worker that hangs or is killed costs only its own message" {
    local before
    deploy_sleeper '{workers: 3, max_attempts: 1, limits: {message_timeout: "2s"}}'
    wait_until 10 agent_has '.pids | length' 3
    before=$(cx-agents show sleeper | jq -c .pids)
    cx-queue send --to sleeper --text 120 --id hangs
    jq -nc 'range(6) | {content: "0.9"}' | cx-queue send --to sleeper - >/dev/null

    wait_until 20 agent_has '[.processed, .failed, .restarts, (.pids | length)]' '[6,1,1,3]'
    agent_has ".pids - $before | length" 1

    kill -KILL "$(cx-agents show sleeper | jq '.pids[2]')"
    wait_until 10 agent_has '[.restarts, (.pids | length), .state]' '[2,3,"running"]'
}

# bats test_tags=ci
@test "a job that hangs for good leaves no agent unresponsive, and a deploy waits for a busy worker" {
    deploy_sleeper '{workers: 2, max_attempts: 1, limits: {message_timeout: "1s"}}'
    run -1 cx-queue send --to sleeper --text 120 --wait 20s
    wait_until 10 agent_has .responsive true

    deploy_sleeper '{workers: 2}'
    cx-queue send --to sleeper --text 7
    wait_until 10 agent_has .in_flight 1
    deploy_sleeper '{workers: 3}'
    agent_has '[.finishing, .in_flight]' '[false,0]'
}

@test "suspend, resume, restart and another number of workers apply to all, and lose no attempt" {
    local pid before
    deploy_sleeper '{workers: 4, max_attempts: 1}'
    cx-agents suspend sleeper
    for pid in $(cx-agents show sleeper | jq '.pids[]'); do
        wait_until 10 grep -q '^State:.*stopped' "/proc/$pid/status"
    done
    send_short_jobs
    agent_has '[.state, .queued]' '["suspended",12]'
    cx-agents resume sleeper

    deploy_sleeper '{workers: 2, max_attempts: 1}'
    wait_until 10 agent_has '.pids | length' 2
    before=$(cx-agents show sleeper | jq -c .pids)
    send_short_jobs
    cx-agents restart sleeper
    agent_has ".pids - $before | length" 2
    deploy_sleeper '{workers: 5, max_attempts: 1}'
    wait_until 20 agent_has '[.processed, .failed, (.pids | length)]' '[24,0,5]'

    before=$(cx-agents show sleeper | jq '.pids[]')
    cx-agents remove sleeper
    for pid in $before; do
        wait_until 10 test ! -e "/proc/$pid"
    done
}
