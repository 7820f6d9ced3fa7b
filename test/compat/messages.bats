#!/usr/bin/env bats
# Messages while a cluster is upgraded from the last release. Its programs are built from the history of git, once.
# shellcheck disable=SC2016 # the agent's script
# bats file_tags=long

load compat
load ../bats/fake
load ../bats/node

setup_file() {
    local program
    need_release last
    for program in node starter; do
        OLD=$(build_release last "build/cx-$program")/build
    done
    export OLD
    make_pki
}

setup() {
    embedded_only
    cd "$BATS_TEST_TMPDIR" || return
}

# start_mixed_nodes: node-1 is today's, and node-2 is of the last release.
start_mixed_nodes() {
    local number
    for number in 1 2; do
        write_node "$number"
        sed -i "s/^bootstrap_expect.*/bootstrap_expect: 2/" "node-$number/config.yaml"
        with_gossip "$number"
    done
    start_node 1
    PATH=$OLD:$PATH start_node 2
    for number in 1 2; do
        on "$number" wait_until 10 sees_alive 2
    done
}

# deploy_roaming: the agent `roams` notes each line with the time, and answers with it.
deploy_roaming() {
    deploy roams "$(jq -nc --arg script 'while read -r line; do echo "$line ${EPOCHREALTIME/./}" >>seen; echo "$line"; done' \
        '{protocol: "lines", command: ["bash", "-c", $script], placement: "any"}')"
}

# tell NUMBER WORD [OPTION…]: through that node. The word is the id, too.
tell() {
    CX_CONFIG=$PWD/node-$1/config.yaml CX_CERT_DIR=$PKI/adam cx-queue send --to roams --id "$2" --content "\"$2\"" "${@:3}"
}

# move_to NUMBER: the agent `roams`, by a drain of the other node.
move_to() {
    on "$1" api adam POST /api/v1/node/resume
    on $((3 - $1)) api adam POST /api/v1/node/drain --data '{"mode":"drain"}'
    on "$1" wait_until 30 figure_is /api/v1/agents/roams '"\(.state) \(.node_id)"' "running node-$1"
    on $((3 - $1)) wait_until 30 figure_is /api/v1/node/drain .remaining 0
}

# assert_on_time WORD SECONDS: the agent gets it once, and not before that time.
assert_on_time() {
    local times
    wait_until 30 grep -q "^$1 " node-{1,2}/data/agents/roams/seen
    times=$(sed -n "s/^$1 //p" node-*/data/agents/roams/seen)
    [[ $times =~ ^[0-9]+$ ]] && ((times >= $2 * 1000000))
}

@test "messages: delayed ones come when they are due, also if they or their agent pass between the last release and today's" {
    local number due
    start_mixed_nodes
    deploy_roaming
    move_to 1
    tell 1 tomorrow --delay 1d

    for number in 2 1; do
        due=$((EPOCHSECONDS + 4 * $(patience)))
        tell "$number" "to-$number" --at "$(date -u -d "@$due" +%FT%TZ)"

        move_to "$number"

        assert_on_time "to-$number" "$due"
        on "$number" wait_until 20 figure_is /api/v1/queues '.queues[] | select(.agent == "roams").delayed' 1
        on "$number" figure_is /api/v1/messages/stats .lost 0
    done
}
