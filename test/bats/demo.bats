#!/usr/bin/env bats
# The tour that a newcomer takes first: README.md begins with it.
# shellcheck disable=SC2016 # scripts for another user
# bats file_tags=long

load common

setup() {
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
}

teardown() {
    end_daemons
    if [[ -n ${home-} ]]; then
        [[ ! -e $CX_CLUSTER_DIR/cluster.json ]] || as_person 'caxton local-cluster down --timeout 5'
        rm -rf "$home"
    fi
    [[ ! -e $CX_CLUSTER_DIR/cluster.json ]] || local-cluster down --timeout 5
    [[ -z $(processes) ]]
}

processes() {
    pgrep -f -- "--(config|directory) $CX_CLUSTER_DIR" || true
}

no_processes() {
    [[ -z $(processes) ]]
}

log_has() {
    grep -q -- "$1" "$BATS_TEST_TMPDIR/demo.log"
}

# has_come_to WORDS PID: also when the demo has ended before.
has_come_to() {
    log_has "$1" || is_gone "$2"
}

# shop_came_back: it has answered, was paged about, and answers again from its backup.
shop_came_back() {
    assert_success
    assert_output --regexp "node-3 +$CX_NETWORK.13:7946 +alive"
    assert_output --regexp 'has 3 orders.*rm -r shop.*On your phone.*shop.* 404.*caxton restore.*has 3 orders'
    assert_output --partial "local-cluster down"
    assert_equal "$(jq -sc 'map(.alerts[] | select(.name == "service_down"))[0] | [.subject, .status]' "$CX_CLUSTER_DIR/phone")" '["shop","firing"]'
    shop=$(grep -m 1 -oP 'curl -fsS \K.*' <<<"$output")
    curl -fsS --max-time 10 "$shop" | grep '3 orders'
}

# leaves_all_well NODES
leaves_all_well() {
    run --separate-stderr local-cluster status
    assert_json '[.nodes[] | "\(.gossip.state) \(.node.state) \(.alive)"] | unique' "[\"running running $1\"]"
    assert_json '.count' "$1"
}

@test "the demo shows a service, its backup, its loss, the page and its return, briefly and in 80 columns" {
    run demo
    shop_came_back
    assert_output --regexp "node-3 +$CX_NETWORK.13:7946 +failed"
    output=$(sed -n '/^1\. Start/,$p' <<<"$output") # apt and make come before
    assert_equal "$(LC_ALL=C.UTF-8 grep -E '.{81}|^ *\{"' <<<"$output")" ""
    (($(wc -l <<<"$output") <= 100))
    leaves_all_well 3

    local-cluster down
    run ! curl -fsS --max-time 10 "$shop"
}

@test "demo --quick kills no node; run again, it begins with a new cluster" {
    local ca
    run demo --quick
    shop_came_back
    refute_output --partial "kill node-3"
    leaves_all_well 3
    ca=$(<"$CX_CLUSTER_DIR/node-1/certs/ca.crt")

    run demo --quick
    shop_came_back
    leaves_all_well 3
    [[ $(<"$CX_CLUSTER_DIR/node-1/certs/ca.crt") != "$ca" ]]
}

@test "a cluster that the demo did not make is left alone" {
    local-cluster up --nodes 1 >"$BATS_TEST_TMPDIR/up"
    run demo
    assert_failure 73
    local-cluster status | jq -e '.nodes[0].node.state == "running"'
}

@test "Ctrl-C at any step leaves no process behind" {
    local words pid
    for words in "1. Start" "caxton backup create" "rm -r shop"; do
        : >"$BATS_TEST_TMPDIR/demo.log"
        start_daemon demo env --default-signal=INT demo
        pid=$daemon_pid
        wait_until 120 has_come_to "$words" "$pid"
        log_has "$words"
        [[ $words != "1. Start" ]] || wait_until 30 processes_appear

        kill -INT -- "-$pid"
        wait_until 30 is_gone "$pid"

        no_processes || fail "after Ctrl-C at $words: $(pgrep -af -- "--config $CX_CLUSTER_DIR")"
        wait_until 10 session_is_gone "$pid" # the daemons have sessions of their own
        log_has "stopping the cluster"
        stop_daemon demo
        assert_equal "$daemon_status" 130
    done
}

processes_appear() {
    [[ -n $(processes) ]]
}

# as_person COMMANDS: an ordinary user types them in $home, and knows nothing of this checkout.
as_person() {
    local user=()
    ((EUID != 0)) || user=(setpriv --reuid nobody --regid nogroup --clear-groups)
    "${user[@]}" env -i -C "$home" HOME="$home" LANG=C.UTF-8 PATH="$home/.local/bin:/usr/bin:/bin" \
        CX_CLUSTER_DIR="$CX_CLUSTER_DIR" CX_CLUSTER_BASE="$CX_CLUSTER_BASE" bash -o pipefail -ec "$1" 3>&-
}

# clone_sources: sets home. The repository has the files of this checkout as they are, committed or not.
clone_sources() {
    home=$(mktemp -d /tmp/cx-person.XXXXXX)
    CX_CLUSTER_DIR=$home/cluster
    mkdir "$home/origin"
    tar -C "$CX_ROOT" --exclude ./.git --exclude './build*' -c . | tar -C "$home/origin" -x
    ((EUID != 0)) || chown -R nobody: "$home"
    as_person 'git -C origin init -q; git -C origin add -A
        git -C origin -c user.name=test -c user.email=test@example.com commit -qm sources
        git clone -q "file://$HOME/origin" cx'
}

# installed_cluster_runs: three nodes, the loss of one, and an agent and a runbook of the installation.
installed_cluster_runs() {
    local enter='eval "$(caxton local-cluster env node-1)"; '
    as_person 'make -s -j2 -C cx install PREFIX="$HOME/.local"; rm -rf cx origin'
    run ! grep -rlIF "$home/cx" "$home/.local"

    run -0 --separate-stderr as_person "caxton local-cluster up >&2; $enter caxton cluster members"
    assert_json '[.members[].status]' '["alive","alive","alive"]'
    run -0 --separate-stderr as_person "$enter"'caxton agents deploy .local/share/cx/agents/counter.json --wait 60s >&2
        caxton queue send --to counter --wait 60s'
    assert_json .reply.count 1
    as_person 'caxton local-cluster status' | jq -r '.nodes[0].watch.url' | xargs curl -fsS | grep -i '<html'
    as_person "$enter caxton runbook node-failure node-2 --dry-run"

    run -0 --separate-stderr as_person "$enter"'jq -n "{id: \"greeter\", command: [\"echo\"], placement: \"any\"}" | cx-agents deploy - --wait 60s >&2
        victim=$(cx-agents list --all | jq -r ".agents[] | select(.id == \"greeter\").node_id")
        caxton local-cluster kill "$victim" >&2
        [[ $victim != node-1 ]] || eval "$(caxton local-cluster env node-2)"
        cx-queue send --to greeter --content 7 --wait 90s'
    assert_json .reply 7
}

@test "installed from a git URL into a user's prefix, the demo's cluster runs without the checkout" {
    clone_sources
    # What this checkout has compiled spares the compiler. All of it gets one time, later than that of the sources.
    mkdir "$home/cx/build"
    cp -R "$CX_BUILD"/{lib,tools,libcx.a,said,compiler,cx-*} "$home/cx/build"
    find "$home/cx/build" -exec touch -d "@$(date +%s.%N)" {} +
    ((EUID != 0)) || chown -R nobody: "$home/cx/build"
    installed_cluster_runs
}

# bats test_tags=night
@test "cloned, compiled and installed by a user, the demo's cluster runs without the checkout" {
    clone_sources
    installed_cluster_runs
}
