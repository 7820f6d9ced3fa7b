#!/usr/bin/env bats
# node-3 works, but puts shell text into its answers and into the output of commands on its host (test/lying_node.py).
# Nothing runs that text, and the other nodes are still heard.
# shellcheck disable=SC2016,SC2154 # shell text that must not be run; bats sets stderr

load common
load fake

# shellcheck disable=SC2034 # bats reads it: a test runs two dozen procedures, and some wait for the truth
BATS_TEST_TIMEOUT=1500

is_behind_liar() {
    cx-gossip members | jq -e 'any(.members[]; .api_addr // "" | endswith(":8081"))' && cx-node status --all
}

setup() {
    local name bin=$BATS_TEST_TMPDIR/bin liar=(/usr/bin/python3 -S "$CX_ROOT/test/lying_node.py")
    cluster=$BATS_TEST_TMPDIR/cluster marker=$BATS_TEST_TMPDIR/marker
    # A runbook that believes a lie must not repair the host of the tests.
    mkdir "$bin"
    for name in systemctl journalctl apt-get apt reboot shutdown ssh sudo logrotate; do
        ln -s /bin/false "$bin/$name"
    done
    PATH=$bin:$PATH
    local-cluster up --nodes 3 --dir "$cluster" --base "$CX_NETWORK" >/dev/null
    eval "$(local-cluster env node-1 --dir "$cluster")"
    echo "api_advertise_addr: $CX_NETWORK.13:8081" >>"$cluster/node-3/etc/config.yaml"
    start_daemon liar "${liar[@]}" api "$cluster" node-3 "$CX_NETWORK.13" 8081 8080
    wait_until 10 listens "$CX_NETWORK.13" 8081
    local-cluster restart node-3 node >/dev/null
    wait_until 20 is_behind_liar
    export CX_REMOTE="${liar[*]} step $cluster node-3"
    cx-agents deploy --node node-3 - <<<'{"id":"echo","command":["/bin/cat"],"protocol":"lines","placement":"pinned"}' >/dev/null
    wait_until 20 cx-queue send --node node-3 --to echo --content '"x"' --wait 5s
}

teardown() {
    rm -f "$cluster/lie"
    local-cluster down --dir "$cluster" --timeout 5 --purge >/dev/null || true
    end_daemons
}

# lie INTO [ROLE]: the text makes the marker as a number, as a name, and as code within any quotes.
lie() {
    local code="\$(touch $marker)"
    [[ $1 != texts ]] || code+="];touch $marker;'$code'\"$code\"#["
    jq -n --arg text "SECONDS[$code]" --arg into "$1" --arg only "${2-}" '{$text, $only, into: ($into | tonumber? // .)}' >"$cluster/lie.new"
    mv "$cluster/lie.new" "$cluster/lie"
}

all_check_shop() {
    { cx-health services shop --all --json || true; } | jq -e '[.checks[] | select(.name == "shop.page")] | length == 3'
}

# add_service: each host has `shop`, whose check fails while the file `down` exists.
add_service() {
    local name
    for name in node-{1,2,3}; do
        mkdir -p "$cluster/$name/etc/services"
        cat >"$cluster/$name/etc/services/shop.yaml" <<END
user: $(id -un)
ready_within: 1s
checks: {page: {exec: [/usr/bin/test, "!", -e, $cluster/down], interval: 1s}}
unit: shop
version: [/bin/echo, "1.0"]
$(for key in upgrade drain resume; do echo "$key: [/bin/true]"; done)
END
    done
    printf '#!/bin/sh\n[ "$1" = restart ]\n' | install /dev/stdin "$BATS_TEST_TMPDIR/bin/systemctl.new"
    mv "$BATS_TEST_TMPDIR/bin/systemctl"{.new,}
    for name in node-{1,2,3}; do
        start_daemon "checks-$name" cx-health run-checks --config "$cluster/$name/etc/config.yaml"
    done
    wait_until 30 all_check_shop
}

# survives COMMAND…: whatever it makes of the lies, and even if it is still waiting for the truth after a while.
survives() {
    : >"$cluster/lies"
    run --separate-stderr timeout -k 5 "$((20 * $(patience)))" "$@" </dev/null
    echo "$*: exit status $status after $(wc -l <"$cluster/lies") lies: $(tail -n 1 <<<"$stderr" | cut -c1-200)"
    cat "$cluster/lies" >>"$cluster/all-lies"
    [[ ! -e $marker ]] || fail "$* has run the node's text"
    ((status != 64 && status != 127)) || fail "$* did not start: $stderr"
    # The next one begins with a cluster in service.
    mv "$cluster/lie" "$cluster/lie.off"
    cx-drain exit --all >/dev/null 2>&1 || true
    cx-lock clear --force >/dev/null 2>&1 || true
    mv "$cluster/lie.off" "$cluster/lie"
}

all_runbooks_survive() {
    local path name words
    for path in "$CX_ROOT"/runbooks/*.md; do
        name=$(basename "$path" .md) words=()
        case $(sed -n 2p "${path%.md}") in
            "# $name NODE:"*) words=(node-3) ;;
            "# $name SERVICE"[:\|]*) words=(shop) ;;
        esac
        survives caxton runbook "$name" "${words[@]}" --yes --incident-dir "$BATS_TEST_TMPDIR/incidents"
    done
}

rolling_procedures_survive() {
    local quick=(--yes --batch-delay 0s --health-timeout 2s)
    survives caxton rolling-run --yes --health-timeout 2s -- true
    survives caxton rolling-restart "${quick[@]}"
    survives caxton rolling-restart --service shop "${quick[@]}"
    survives caxton rolling-upgrade --to 9.9.9 --upgrade-command true --backup-command none --canary-duration 0s --start-timeout 2s "${quick[@]}"
    survives caxton rolling-upgrade --service shop --to 2.0 --backup-command none --canary-duration 0s "${quick[@]}"
}

all_procedures_survive() {
    local period
    survives caxton status
    survives caxton health all
    survives caxton maintenance mode enter node-3 --duration 1m --yes --health-timeout 2s
    survives caxton maintenance mode status node-3
    survives caxton maintenance mode exit node-3 --yes --health-timeout 2s
    survives caxton maintenance patch --now --dry-run
    for period in daily weekly monthly quarterly; do
        survives caxton maintenance "$period" --dry-run
    done
    rolling_procedures_survive
    survives caxton cluster upgrade status
    survives caxton backup drill --dry-run
    survives caxton complete-node --dry-run
    survives caxton recover --take-over --dry-run
    survives caxton security distribute-crl
    survives caxton security rotate-certs --yes --start-timeout 2s
    survives caxton security rotate-ca --dry-run
    survives local-cluster exec node-2 -- env "CX_REMOTE=$CX_REMOTE" caxton security move-ca node-3 --dry-run
    survives caxton remove-node node-3 --yes --deadline 2s
}

# hears_others COMMAND…: it prints a result with the two honest nodes.
hears_others() {
    run --separate-stderr "$@" --json
    [[ $output == *node-1* && $output == *node-2* ]] || fail "$* with $(jq -c .into "$cluster/lie"): exit status $status: $stderr"
}

@test "shell text in place of a node's numbers: a script that trusts the tools makes no marker, and the others are heard" {
    local trusting='(($(cx-drain status node-3 --json | jq -r .remaining) + $(cx-node status node-3 --json | jq -r .nodes[0].pid)))
        (($(caxton on-node node-3 -- cx-gossip status --json | jq -r .alive)))'
    bash -ec "$trusting"
    lie numbers
    survives bash -c "$trusting"
    survives caxton runbook memory-exhaustion node-3 --yes --incident-dir "$BATS_TEST_TMPDIR/incidents"
    grep -q api "$cluster/lies"
    hears_others cx-node status --all
    assert_json '[.nodes[] | .error.code // .state]' '["active","active","protocol"]'
    hears_others cx-agents count --all
    assert_json '[.errors[] | .node_id, .error.code]' '["node-3","protocol"]'
    run -1 cx-health all --all --json
    assert_json '[.checks[] | select(.name == "node_reachable" and .status != "ok").node_id] | unique' '["node-3"]'
}

# bats test_tags=night
@test "no single field of a node's answer hides the other nodes" {
    local command field
    add_service
    cx-runs report nightly </dev/null
    cx-lock acquire held --ttl 10m
    for command in 'cx-node status --all' 'cx-agents count --all' 'cx-queue messages stats --all' 'cx-debug dump --all'; do
        echo 1 >"$cluster/fields"
        for ((field = 0; field < $(sort -n "$cluster/fields" | tail -n 1); field++)); do
            lie "$field"
            # shellcheck disable=SC2086 # words
            hears_others $command
        done
        ((field > 5))
    done
    for command in 'cx-agents list --all' 'cx-agents slow --all' 'cx-queue stats --all' 'cx-queue messages list --all' 'cx-health all --all' 'cx-lock list' 'cx-runs list'; do
        echo 1 >"$cluster/fields"
        for ((field = 0; field < $(sort -n "$cluster/fields" | tail -n 1); field++)); do
            lie "$field"
            # shellcheck disable=SC2086 # words
            run --separate-stderr $command --json
            [[ $status == [01] && -n $output ]] || fail "$command with field $field: exit status $status: $stderr"
        done
    done
}

# bats test_tags=night
@test "shell text in place of every number of a node: no runbook makes the marker" {
    add_service
    touch "$cluster/down"
    lie numbers
    all_runbooks_survive
}

# bats test_tags=night
@test "shell text in place of every number of a node: no procedure makes the marker" {
    add_service
    lie numbers
    all_procedures_survive
}

# bats test_tags=night
@test "shell text in every text of a node: no runbook makes the marker" {
    add_service
    touch "$cluster/down"
    lie texts
    all_runbooks_survive
}

# bats test_tags=night
@test "shell text in every text of a node: no procedure makes the marker" {
    add_service
    lie texts
    all_procedures_survive
}

# bats test_tags=night
@test "shell text in place of every field of a node: no runbook makes the marker" {
    add_service
    touch "$cluster/down"
    lie all
    all_runbooks_survive
}

# bats test_tags=night
@test "shell text in place of every field of a node: no procedure makes the marker" {
    add_service
    lie all
    all_procedures_survive
}

# With false answers, most procedures and runbooks stop at their first look. Here they get as far as the node's host.
# bats test_tags=night
@test "a node whose API is honest, and whose steps print shell text: no rolling procedure makes the marker" {
    local into
    add_service
    for into in numbers texts; do
        lie "$into" step
        rolling_procedures_survive
    done
    grep -q step "$cluster/all-lies"
}

# bats test_tags=night
@test "a node whose API is honest, and whose steps print shell text: no runbook makes the marker" {
    add_service
    touch "$cluster/down"
    lie numbers step
    all_runbooks_survive
    grep -q step "$cluster/all-lies"
}
