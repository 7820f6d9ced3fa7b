#!/usr/bin/env bats
# A cluster that has lost hosts: the survivor takes over, and new hosts take the places of lost ones.
# shellcheck disable=SC2016 # with_majority takes shell code
# bats file_tags=long

load common
load questions

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CLUSTER_DIR=$PWD/c CX_CLUSTER_BASE=$CX_NETWORK CX_CLUSTER_WATCH=no
}

teardown() {
    local pid
    end_daemons
    # A takeover starts the CA's server by itself.
    pid=$(ss -Hlntp "src $CX_NETWORK.12:8443" | grep -oP 'pid=\K[0-9]+') || true
    [[ -z $pid ]] || kill "$pid"
    local-cluster down --timeout 5
}

on() { local-cluster exec "$1" -- "${@:2}"; }
epoch_of() { jq .epoch "c/node-$1/data-settings/current/version.json"; }
# shellcheck disable=SC2016 # expanded under the lock
fence_on() { on "$1" cx-lock run job --wait 20s -- sh -c 'echo $CX_LOCK_FENCE'; }
locks_on() { fence_on "$1" >/dev/null; }

# serve NUMBER: the CA answers at the address of that node.
serve() {
    rm -f ca.log
    start_daemon ca cx-ca serve --config "$PWD/c/node-$1/etc/config.yaml" --listen "$CX_NETWORK.1$1:8443"
    wait_until 10 grep -qs '"event":"ready"' ca.log
}

# start_cluster COUNT: with the CA on node-1, and a first version of the settings.
start_cluster() {
    local-cluster up --nodes "$1" >/dev/null
    echo "ca_url: https://$CX_NETWORK.11:8443" | tee -a c/node-*/etc/config.yaml >/dev/null
    rm c/node-1/certs/operator.* # as after bootstrap: jobs use the node's certificate
    serve 1
    mkdir -p settings/files
    echo first >settings/files/note
    wait_until 20 locks_on 1
    on 1 cx-config apply settings >/dev/null
}

# with_majority NUMBER CODE: runs shell code on that node's host, with the functions of majority.bash.
with_majority() {
    printf '%s\n' 'set -euo pipefail' "source '$CX_ROOT/libexec/lib/procedure.bash'" 'source "$lib/node/majority.bash"' "$2" >procedure
    on "$1" bash ./procedure
}

# replace NUMBER EXPECT [SEED NUMBER…]: an empty host with that node's name, at another address. node-1 has the CA.
replace() {
    local home=$PWD/c/node-$1 seeds=() seed
    for seed in "${@:3}"; do seeds+=(--seed "$(on "$seed" cx-config get bind_addr --raw)"); done
    rm -rf "$home"
    mkdir -p "$home"/{etc,certs,data-settings/trust}
    cp -p gossip.keys "$home/certs"
    cx-ca issue --ca-dir ca --node-id "node-$1" --san "IP:$CX_NETWORK.2$1" --output "$home/certs" >/dev/null
    cp ca/ca.crt "$home/data-settings/trust"
    cx-join init --config "$home/etc/config.yaml" --cluster local --node-id "node-$1" --bind-addr "$CX_NETWORK.2$1:7946" \
        --api-addr "$CX_NETWORK.2$1:8080" --data-dir "$home/data" --cert-dir "$home/certs" --log-dir "$home/log" \
        --run-dir "$home/run" --bootstrap-expect "$2" --gossip-profile local --no-ca "${seeds[@]}" >/dev/null
    echo "ca_url: https://$CX_NETWORK.11:8443" >>"$home/etc/config.yaml"
}

# is_full_member NUMBER COUNT: that node has granted a lock, and all count that many nodes.
is_full_member() {
    on "$1" cx-lock run full -- cx-lock list | jq -e --argjson count "$2" \
        '.expected == $count and (.errors | not) and (.leases[] | select(.name == "full").granted_by | length == $count)'
}

# come_back NUMBER COUNT SEED…: the node is replaced, and is a full member of so many within seconds.
come_back() {
    replace "$@"
    local-cluster start "$1" >/dev/null
    wait_until 20 is_full_member "$1" "$2"
}

# lose NUMBER…: their disks are gone. What a kit has is kept.
lose() {
    local number
    cp -p c/node-1/certs/gossip.keys .
    cp -r c/node-1/certs/ca .
    for number; do local-cluster kill "$number" >/dev/null; done
}

# bats test_tags=night
@test "one of three is replaced without an epoch" {
    start_cluster 3
    lose 3
    with_majority 1 'look_at_majority; $has_majority; [[ ${lost_nodes[*]} == node-3 ]]; forget_lost node-3'
    come_back 3 3 1 2
    [[ ! -e c/node-1/etc/config.yaml.fence ]]
    (($(fence_on 3) < 100))
}

# bats test_tags=night
@test "two of three are replaced one after the other" {
    start_cluster 3
    lose 2 3
    with_majority 1 'look_at_majority; [[ $has_majority == false ]]; forget_lost "${lost_nodes[@]}"; start_epoch'
    come_back 2 2 1
    is_shown_as_lost 2 3
    come_back 3 3 1 2
    run ! is_shown_as_lost 1 3
    wait_until 20 test -e c/node-3/data-settings/current
    [[ $(epoch_of 1) == 1 && $(epoch_of 3) == 1 ]]
}

# bats test_tags=night
@test "after all hosts were lost, the saved settings come back, and no host grants a lower fence" {
    local before
    start_cluster 3
    echo second >settings/files/note
    on 1 cx-config apply settings
    before=$(fence_on 1)
    cp -r c/node-1/data-settings/versions saved
    echo '{"order":1}' >saved/junk.json
    lose 1 2 3
    end_daemons
    replace 1 1
    cp -r ca c/node-1/certs/
    with_majority 1 raise_fences
    local-cluster start 1
    run -65 on 1 cx-config adopt saved/junk.json
    run -0 on 1 cx-config adopt saved/*.json
    validate_schema cx-config-adopt
    assert_json '[.changed, .version, [.refused[].file]]' '[true,2,["saved/junk.json"]]'
    on 1 cx-config adopt saved/*.json | jq -e '.changed == false'

    run ! on 1 cx-config start-epoch
    [[ $output == *"does not countersign"* && $(epoch_of 1) == 0 ]]
    serve 1
    with_majority 1 start_epoch
    [[ $(epoch_of 1) == 1 && $(<c/node-1/data-settings/current/files/note) == second ]]
    on 1 cx-config history | jq -e '[.versions[].version] == [3, 2, 1]'

    jq 'del(.countersignature)' "c/node-1/data-settings/versions/$(on 1 cx-config sync | jq -r .id).json" >unconfirmed.json
    replace 2 2 1
    run -65 on 2 cx-config adopt unconfirmed.json
    [[ $output == *"the CA has not countersigned it"* ]]

    come_back 2 2 1
    come_back 3 3 1 2
    # The lock was not used since, so only the least fence tells the two others of it.
    local-cluster kill 1
    (($(fence_on 2) > before))
}

# keep_ledger NUMBER: that host tries a lock for ever. Each holder writes its fence when it begins and when it ends.
keep_ledger() {
    # shellcheck disable=SC2016 # expanded there
    start_daemon "ledger-$1" local-cluster exec "$1" -- env -u CX_CERT_DIR bash -c 'while :; do
        cx-lock run ledger --ttl 5s --wait 1s -- sh -c "echo in \$CX_LOCK_FENCE $0 >>ledger; sleep 0.1; echo out \$CX_LOCK_FENCE $0 >>ledger"
        echo >>"tries-$0"
        sleep 0.3
    done' "$1"
}

has_lines() { (($(grep -c "$2" "$1" 2>/dev/null) >= $3)); }

# A holder may be ended before it writes "out", but never writes it after another one has begun.
ledger_has_one_holder() {
    awk '$1 == "in" {if ($2 <= fence) exit 1; fence = $2} $1 == "out" && $2 != fence {exit 1}' ledger
}

# lose_one_of_two LOST: while both hosts take turns with a lock.
lose_one_of_two() {
    lost=$1 survivor=$((3 - $1))
    keep_ledger 1
    keep_ledger 2
    wait_until 20 has_lines ledger "out .* $lost\$" 1
    stop_daemon "ledger-$lost" KILL
    local-cluster kill "$lost"
    run -75 on "$survivor" cx-lock run other -- true
    [[ $output == *"1 of 2 nodes answer"*"caxton recover --take-over"* ]]
}

# has_taken_over [OPTION…]
has_taken_over() {
    on "$survivor" caxton recover --take-over --yes "$@" >records
    tail -n 1 records | jq -e --arg lost "node-$lost" '.status == "done" and .detail.changed and .detail.lost == [$lost]'
    on "$survivor" cx-gossip status | jq -e '.partition == "majority" and .expected == 1'
    (($(epoch_of "$survivor") > 0))
    echo second >settings/files/note
    on "$survivor" cx-config apply settings
}

# switch_on_again: the lost host gets no lock and learns why, and the survivor goes on.
switch_on_again() {
    local count
    count=$(grep -c "in .* $lost\$" ledger)
    # `start` waits in vain if the node learns of its revocation before it has answered.
    local-cluster start "$lost" --timeout 3 || local-cluster status | jq -e ".nodes[$lost - 1].node.state == \"running\""
    rm -f "tries-$lost"
    keep_ledger "$lost"
    wait_until 30 has_lines "tries-$lost" '' 2
    wait_until 30 is_told_why
    wait_until 20 has_lines ledger "out .* $survivor\$" $(($(grep -c "out .* $survivor\$" ledger) + 2))
    (($(grep -c "in .* $lost\$" ledger) == count))
    ledger_has_one_holder
    on "$survivor" cx-lock list | jq -e '.expected == 1'
    [[ $(<"c/node-$survivor/data-settings/current/files/note") == second ]]
}

is_told_why() { [[ $(on "$lost" env -u CX_CERT_DIR caxton status --json 2>&1) == *"certificate is revoked"* ]]; }
agent_runs_on() { on "$1" cx-agents list --node "node-$1" | jq -e 'any(.agents[]; .id == "placed" and .state == "running")'; }
has_one_agent() { (($(pgrep -fc "^jq --arg test $PWD ") == 1)); }

@test "the survivor of two takes over, and the lost host gets no lock when it is switched on again" {
    start_cluster 2
    lose_one_of_two 2
    sed -i 's/^ca_url: \(.*\)/ca_url: "\1" # ours/' c/node-1/etc/config.yaml
    has_taken_over
    grep -q '# ours' c/node-1/etc/config.yaml
    switch_on_again
}

@test "in three ways: a takeover" {
    lose_second() { start_cluster 2 && lose 2; }
    state() {
        echo "epoch $(epoch_of 1), revoked: $(on 1 cx-ca list --all | jq -c '[.certificates[] | select(.status == "revoked").name]')," \
            "of $(on 1 cx-gossip status | jq .expected), $(find c/node-1/etc -name 'config.yaml*' -printf '%f\n' | sort | xargs)"
    }
    lose_second
    three_ways 'local-cluster exec 1 -- caxton recover --take-over YES' state 'epoch 1, revoked: ["node-2"], of 1, config.yaml config.yaml.fence' \
        'stop_daemon ca; local-cluster down --purge; lose_second'
}

is_shown_as_lost() {
    { on "$1" caxton status --json || true; } | jq -e --arg node "node-$2" 'any(.checks[]; .node_id == $node and .status == "critical"
        and (.message | contains("is lost and not yet recovered") and contains("--node-id \($node)")))'
}

@test "after a takeover the lost host is critical, also after a restart, until it is removed" {
    start_cluster 2
    run ! on 1 cx-gossip remove node-2 --lost
    on 1 cx-lock list | jq -e '.expected == 2'
    lose 2
    on 1 take-over --yes >/dev/null
    is_shown_as_lost 1 2
    # Gossip saves its members a moment later. After a kill before that, node-2 is critical as one that does not answer.
    wait_until 20 grep '^gone: node-2 ' c/node-1/data/gossip.state
    local-cluster kill 1
    local-cluster start 1
    wait_until 20 is_shown_as_lost 1 2
    wait_until 20 locks_on 1
    with_majority 1 'find_problems "[]" ""; echo "$problems"; [[ $problems != *node-2* ]]'
    on 1 caxton remove-node node-2 --yes
    on 1 caxton status --json | jq -e 'all(.checks[]; .node_id != "node-2")'
}

# bats test_tags=night
@test "a takeover is refused while the other host lives, goes on after an interruption, and the host can be replaced" {
    start_cluster 2
    on 1 take-over | tail -n 1 | jq -e '.detail.changed == false'
    local-cluster kill 1 node
    run -69 on 1 take-over
    run -65 on 2 take-over
    [[ $output == *"its host is not lost"* ]]
    local-cluster start 1 node
    wait_until 20 locks_on 1

    lose 2
    on 1 take-over --dry-run
    [[ -z $(find c/node-1/etc -name 'config.yaml.*') && $(on 1 cx-ca list --all) != *'"revoked"'* ]]
    start_daemon takeover local-cluster exec 1 -- take-over --yes
    wait_until 60 grep -q '"forget_nodes","status":"started"' takeover.log
    kill -KILL -- "-$daemon_pid"
    lost=2 survivor=1
    has_taken_over
    come_back 2 2 1
}

# bats test_tags=night
@test "the survivor takes over the CA too, and shuts out a certificate that is newer than the kit and the backup" {
    start_cluster 2
    on 1 cx-backup keygen
    mkdir settings/policies
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >settings/policies/backup.yaml
    on 1 cx-config apply settings
    (umask 077 && echo 'a long passphrase' >passphrase)
    on 1 cx-backup kit --output kit --passphrase-file passphrase --timeout 3s
    on 1 cx-backup run
    on 1 cx-ca issue --node-id node-1 --san "IP:$CX_NETWORK.11" --output c/node-1/certs --force
    local-cluster restart 1
    on 1 cx-backup records
    wait_until 20 locks_on 1
    jq -n --arg test "$PWD" '{id: "placed", placement: "any", command: ["jq", "--arg", "test", $test, "."]}' | on 1 cx-agents deploy -

    stop_daemon ca KILL
    lose_one_of_two 1
    run -64 on 2 take-over
    [[ $output == *"the recovery kit is needed"* ]]
    has_taken_over --kit kit --passphrase-file passphrase
    [[ $(on 2 cx-config get ca_url --raw) == "https://$CX_NETWORK.12:8443" ]]
    wait_until 60 agent_runs_on 2

    serve 1
    switch_on_again
    agent_runs_on 2
    has_one_agent
}
