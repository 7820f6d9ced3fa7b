#!/usr/bin/env bats
# What a node or a step answers is data: a field of the wrong type is an error of that node. lying-node.bats has the procedures.
# shellcheck disable=SC2016,SC2154 # shell text that must not be run; bats sets stderr
# bats file_tags=default

load common
load fake

setup_file() {
    make_certs
}

setup() {
    write_config
}

# drain_says JSON: the node's answer to `cx-drain status`.
drain_says() {
    answers "{\"GET /api/v1/node/drain\": {json: ({node_id: \"node-1\", state: \"drained\", remaining: 0} + $1)}}"
}

# host_prints TEXT [STATUS]: what every command on another host does.
host_prints() {
    export CX_REMOTE=$BATS_TEST_TMPDIR/remote
    printf '%s\n' "$1" >"$CX_REMOTE.out"
    printf '#!/bin/sh\ncat "$0.out"; exit %d\n' "${2:-0}" >"$CX_REMOTE"
    chmod +x "$CX_REMOTE"
}

@test "a field of another type is an error that names the node and the field, and not the value" {
    local value
    start_fake '{}'
    for value in '"x[$(evil)]"' '"1"' 1.5 true '["evil"]' '{evil: 1}'; do
        drain_says "{delayed: $value}"
        run --separate-stderr cx-drain status
        assert_error protocol
        [[ $stderr == *"node-1: invalid answer: delayed is not an integer"* && $stderr != *evil* ]]
    done
    # Fields of the schema's other form don't get it past the check.
    drain_says '{nodes: [], count: 0, delayed: "evil"}'
    run --separate-stderr cx-drain status --table
    assert_error protocol
    drain_says '{suspended: ["a", 1]}'
    run --separate-stderr cx-drain status
    [[ $stderr == *"suspended[1] is not text"* ]]
}

@test "the facts that a node has from files of its host are checked, too" {
    local facts
    start_fake '{}'
    for facts in 'settings: {version: "evil"}' 'services: {pid: "evil"}' 'recovery: {copies: {"/a": {format: "evil"}}}'; do
        answers "{\"GET /api/v1/node\": {json: {node_id: \"node-1\", $facts}}}"
        run --separate-stderr cx-node status
        assert_error protocol
    done
}

@test "answers of earlier and later releases pass: missing and unknown fields, and new words" {
    start_fake '{}'
    drain_says '{state: "hibernating", delayed: null, later: {any: ["thing", 1]}}'
    run -0 cx-drain status
    assert_json '[.state, .later]' '["hibernating",{"any":["thing",1]}]'
}

@test "a wrong field of a stored run is left out, and the node that passes the run on is still heard" {
    start_fake '{"GET /api/v1/node": {json: {node_id: "node-1", runs: [{id: "a", exit: "evil", lease: {fence: "evil"}, rev: 2}]}}}'
    run -0 cx-node status
    assert_json .runs '[{"id":"a","rev":2}]'
}

@test "the result of a bulk send is checked, too" {
    start_fake '{"POST /api/v1/messages": {text: "{\"message_id\":\"m\",\"status\":\"accepted\",\"duplicate\":\"evil\"}\n"}}'
    run --separate-stderr cx-queue send - --to a <<<'{"message_id":"m","content":1}'
    assert_failure
    [[ $output$stderr == *"duplicate is not true or false"* && $output != *evil* ]]
}

@test "on-node prints a tool's JSON only if it has the types of its schema" {
    local text
    for text in '{"delayed":"evil"}' $'{"delayed":0}\n{"delayed":"evil"}' '{"delayed":0,"delayed":"evil"}' '1 {"delayed":"evil"}' evil; do
        host_prints "$text"
        run -76 --separate-stderr caxton on-node node-2 -- cx-drain status node-2 --json
        [[ -z $output && $stderr == *"node-2: cx-drain: invalid answer"* ]]
    done
    host_prints '{"ready_within_seconds":"evil"}' 1
    run -76 caxton on-node node-2 -- caxton service check shop
    host_prints '{"delayed":"evil"}' 69
    run -69 --separate-stderr caxton on-node node-2 -- cx-drain status --json
    [[ -z $output ]]
}

@test "on-node passes on good answers with their exit status, and all output that has no schema" {
    host_prints $'{\n "delayed": 1.0, "later": "x"\n}' 1
    run -1 --separate-stderr caxton on-node node-2 -- cx-drain status --json
    [[ $output == $'{\n "delayed": 1.0, "later": "x"\n}' ]]
    host_prints 'any text'
    for command in 'cx-drain status --help --json' 'cx-backup dump file --json' 'cx-config get node_id --raw' 'cat --json' \
        'cx-lock run dump -- dump --json'; do
        # shellcheck disable=SC2086 # words
        run -0 --separate-stderr caxton on-node node-2 -- $command
        [[ $output == 'any text' ]]
    done
}

@test "integer passes on whole numbers only" {
    local text
    # shellcheck source=../../libexec/common.sh
    source "$CX_ROOT/libexec/common.sh"
    for text in 0 -12 $'7\n'; do
        run -0 integer <<<"$text"
        assert_output "${text%$'\n'}"
    done
    for text in '' null 1.5 010 $'1\n2' '1+x[$(evil)]' 99999999999999999999; do
        run -76 --separate-stderr integer <<<"$text"
        assert_output ''
        run -0 integer 5 <<<"$text"
        assert_output 5
    done
}

@test "each route of node-answers.json is a route of the API" {
    run -0 /usr/bin/python3 -c '
import json, sys, yaml
paths = yaml.safe_load(open(sys.argv[1] + "/node-api.openapi.yaml"))["paths"]
routes = {f"{method.upper()} {path}" for path in paths for method in paths[path]}
print(sorted(set(json.load(open(sys.argv[1] + "/node-answers.json"))["properties"]) - routes))' "$CX_ROOT/share/schemas"
    assert_output '[]'
}
