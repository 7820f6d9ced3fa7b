#!/usr/bin/env bats
# The alert messages_failed, by messages that fail on real nodes, and what delayed messages must not raise.
# bats file_tags=default

load common
load fake
load receiver
load watch

setup() {
    dir=$BATS_TEST_TMPDIR/cluster
    new_receiver
    start_receiver
}

teardown() {
    end_daemons
    local-cluster down --dir "$dir" --purge >/dev/null 2>&1 || true
}

# watched NODES: a cluster, and a watcher on node-1 that sends the built-in alerts to the receiver.
watched() {
    local-cluster up --no-watch --nodes "$1" --dir "$dir" --base "$CX_NETWORK" >/dev/null
    eval "$(local-cluster env node-1 --dir "$dir")"
    write_policies '  warning: [{name: disk, condition: disk_usage > 100%, action: page}]'
    echo 'health_checks: {node_health: {interval: 1s, checks: [agent_count]}, agent_health: {interval: 1s, checks: [agent_responsiveness]}}' >"$HEALTH"
    start_watch
}

# deploy_parrot ID [SPEC]: the content of a message is the agent's answer.
deploy_parrot() {
    jq -nc --arg id "$1" '{id: $id, command: ["/bin/cat"], protocol: "lines", status_word: true, placement: "pinned"} + '"${2:-"{}"}" |
        cx-agents deploy - >/dev/null
}

send() {
    cx-queue send --to "$1" --content "\"$2\"" "${@:3}" >/dev/null
}

notified() {
    [[ $(received '[.[].body.alerts[] | select(.name == "messages_failed")] | length') == "$1" ]]
}

last_message() {
    received '[.[].body.alerts[] | select(.name == "messages_failed")][-1].message' | jq -r .
}

# paste_command WORD: runs that command of the last notification.
paste_command() {
    local words
    read -ra words < <(last_message | grep -o "caxton messages $1 [^\`]*")
    "${words[@]}"
}

# bats test_tags=ci
@test "failed messages notify, also those of a removed agent after an acknowledgement; the commands of the message end it" {
    watched 1
    deploy_parrot hook
    deploy_parrot mail
    send mail 'later 1h'
    send hook 'failed no such address'
    wait_until 20 notified 1
    [[ $(last_message) == "1 failed message: 1 for hook. "* ]]
    run -0 --separate-stderr paste_command list
    assert_json '[.messages[].receiver]' '["hook"]'

    run -0 --separate-stderr cx-health node --policy "$HEALTH"
    validate_schema cx-health
    assert_json '[.status, (.checks[] | select(.name == "failed_messages") | .status, .parts)]' '["ok","warning",["hook"]]'
    run script -qec 'caxton status' /dev/null
    assert_line --regexp '^ +caxton messages cancel --failed --node node-1 --agent hook.?$'
    run -0 --separate-stderr cx-node status
    validate_schema cx-node-status

    cx-health ack messages_failed --subject node-1
    cx-agents remove mail --force
    wait_until 20 notified 2
    [[ $(last_message) == *"1 for mail (not on this node)"* ]]
    run -0 --separate-stderr cx-queue stats
    assert_json '[.queues[] | select(.failed > 0).agent] | sort' '["hook","mail"]'

    paste_command cancel
    wait_until 20 notified 3
    assert_equal "$(pages | tail -n 1)" 'resolved messages_failed node-1'
}

# bats test_tags=long
@test "a failed message is reported for one node, though in a shared store every node finds it" {
    watched 2
    deploy_parrot hook
    wait_until 20 send hook failed --node node-2
    wait_until 20 notified 1
    run --separate-stderr cx-health node --all
    assert_json '[.checks[] | select(.name == "failed_messages") | [.node_id, .value]] | sort' '[["node-1",1],["node-2",0]]'
}

hosted_elsewhere() {
    cx-agents list --all | jq -e --arg node "$1" '[.agents[] | select(.state == "running").node_id] | length == 1 and .[0] != $node'
}

has_attempt_on() {
    cx-queue messages list --state failed --node "$1" | jq -e '.count == 1'
}

@test "retry by id finds the message from another node, and tries it once" {
    watched 2
    deploy_parrot hook
    run -1 send hook failed --id once --wait 20s
    run -0 --separate-stderr cx-queue messages retry once --all
    assert_json '[.changed, .count, .errors]' '[true,1,null]'
    run -0 --separate-stderr cx-queue drain --agent hook --node node-2
    [[ $stderr == *'no queue of hook on this node'* ]]
}

# bats test_tags=ci
@test "a message that has moved with its agent is shown as it stands there, and never as done while that node is off" {
    embedded_only
    local first second
    watched 3
    deploy_parrot hook '{placement: "any"}'
    first=$(cx-agents list --all | jq -r '.agents[0].node_id')
    send hook 'done' --node "$first" --id far --delay 1h
    cx-drain enter "$first"
    wait_until 30 hosted_elsewhere "$first"
    second=$(cx-agents list --all | jq -r '.agents[0].node_id')
    is_there() { cx-queue messages show far "$@" | jq -e --arg node "$second" '.state == "delayed" and .node_id == $node'; }
    wait_until 30 is_there --all
    eval "$(local-cluster env "$first" --dir "$dir")"
    is_there

    local-cluster kill "$second" --dir "$dir"
    run -69 cx-queue messages show far
    run -69 cx-queue messages cancel far
}

# bats test_tags=long
@test "a failed message holds up no drain, and its retry follows the agent that has moved" {
    embedded_only
    local first second
    watched 3
    deploy_parrot hook '{placement: "any"}'
    first=$(cx-agents list --all | jq -r '.agents[0].node_id')
    send hook failed --node "$first"
    wait_until 20 notified 1
    cx-drain enter "$first"
    wait_until 30 hosted_elsewhere "$first"
    second=$(cx-agents list --all | jq -r '.agents[0].node_id')
    paste_command retry
    wait_until 20 has_attempt_on "$second"
}

# bats test_tags=long
@test "an agent that answers later raises nothing; one whose workers all hang does" {
    watched 1
    deploy_parrot patient '{retry: {pause: "100ms", max_pause: "200ms"}, max_attempts: 100, workers: 2}'
    deploy_parrot stuck '{command: ["/bin/sleep", "600"], workers: 2, limits: {message_timeout: "2s"}, retry: {pause: "1h"}}'
    send patient 'later 300ms'
    send stuck one
    send stuck two
    wait_until 30 paged 'firing agent_failed node-1'
    run --separate-stderr cx-health agents
    assert_json '[.checks[] | select(.status != "ok") | [.name, .status, .parts]]' '[["agent_responsiveness","warning",["stuck"]]]'
}
