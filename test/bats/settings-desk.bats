#!/usr/bin/env bats
# A workstation: a person's directory in ~/.config/caxton, and no daemon.
# bats file_tags=long

bats_require_minimum_version 1.5.0

load common

setup() {
    [[ ! -e /etc/caxton/config.yaml ]] || skip "this host is a node"
    dir=$BATS_TEST_TMPDIR/cluster
    HOME=$BATS_TEST_TMPDIR/home
    own=$HOME/.config/caxton
    CX_CLUSTER_WATCH=yes local-cluster up --dir "$dir" --base "$CX_NETWORK" >/dev/null
    on 1 cx-ca issue --operator eve --role operator --output "$own" >/dev/null
}

teardown() {
    local-cluster down --dir "$dir" --purge >/dev/null || true
}

on() { local-cluster exec "$1" --dir "$dir" -- "${@:2}"; }
has_silence() { cx-health alerts --node "$1" | jq -e --arg id "$2" 'any(.silences[]; .id == $id)'; }
has_status() { cx-gossip members --status "$2" | jq -e --arg node "$1" 'any(.members[]; .node_id == $node)'; }

@test "a workstation asks the nodes, says what needs a host, and goes on when its node is down" {
    local id words as_person=()
    run caxton cluster members
    validate_schema cx-gossip-members
    assert_json .count 3
    run caxton cluster ping
    assert_json '[.sent, .lost]' '[2,0]'

    # The package's cert_dir is closed to a person who is not in the group caxton.
    mkdir -m 0 "$HOME/closed"
    echo "cert_dir: $HOME/closed" | cat "$own/config.yaml" - >"$own/closed.yaml"
    ((EUID != 0)) || as_person=(setpriv --bounding-set '-dac_override,-dac_read_search')
    CX_CONFIG=$own/closed.yaml run -0 "${as_person[@]}" cx-gossip members
    rmdir "$HOME/closed"

    id=$(caxton health silence node_down --subject node-9 --force | jq -r .id)
    on 1 cx-health alerts | jq -e --arg id "$id" '.silences[] | select(.id == $id) | .owner == "eve"'
    run caxton health unsilence node_down node-9
    assert_json .changed true
    run caxton health alerts
    validate_schema cx-health-alerts
    assert_json '[.watched, .silences]' '[true,[]]'

    run caxton runbook node-failure node-2
    assert_output --partial "nothing is wrong with node-2"
    [[ -d $HOME/.local/state/cx/runs/local/node-failure ]]

    for words in logs "cluster leave" "backup status" "maintenance daily" "security cert-status" "health dashboard"; do
        # shellcheck disable=SC2086 # several words
        run caxton $words
        assert_failure
        assert_output --partial "caxton on-node NODE -- "
    done
    # A daemon never takes the person's file.
    run cx-node run
    assert_output --partial "/etc/caxton/config.yaml"
    refute_output --partial "caxton bootstrap"

    local-cluster kill node-1 --dir "$dir" >/dev/null
    run caxton cluster status
    assert_json .node_id node-2
    caxton lock run desk -- true
    # A command about one node does not move to another one.
    run --separate-stderr cx-drain enter
    assert_error unavailable
    # On a host, a dead gossip agent is reported as such.
    run --separate-stderr on 1 cx-gossip members
    assert_error unavailable
    [[ $stderr == *gossip.sock* ]]
}

# bats test_tags=night
@test "a workstation: roles, bad input, seeds, and another cluster's directory" {
    local id
    on 1 cx-ca issue --operator val --role viewer --output "$BATS_TEST_TMPDIR/val" >/dev/null
    on 1 cx-ca issue --operator bob --role operator --output "$BATS_TEST_TMPDIR/bob" >/dev/null
    id=$(cx-health silence '*' | jq -r .id)
    wait_until 20 has_silence node-3 "$id"
    cx-lock list --all-marks | grep -q "$id"

    export CX_CONFIG=$BATS_TEST_TMPDIR/val/config.yaml
    has_silence node-1 "$id"
    run --separate-stderr cx-health silence node_down
    assert_error permission
    run --separate-stderr cx-gossip remove node-3 --dry-run
    assert_error permission

    CX_CONFIG=$BATS_TEST_TMPDIR/bob/config.yaml
    run --separate-stderr cx-health unsilence "$id"
    assert_error permission
    cx-health unsilence "$id" --force --dry-run
    has_silence node-1 "$id"
    run --separate-stderr cx-health silence node_down --for 100d
    assert_error usage
    run --separate-stderr cx-health ack nothing_fires
    assert_error not_found

    local-cluster kill node-1 --dir "$dir" >/dev/null
    echo damaged >"$BATS_TEST_TMPDIR/bob/members.json"
    run --separate-stderr caxton runbook node-failure node-2
    assert_error unavailable
    echo "seeds: [$CX_NETWORK.13]" >>"$CX_CONFIG"
    run cx-gossip status
    assert_json .node_id node-3
}

# bats test_tags=night
@test "a workstation restarts all nodes, and removes one as far as that needs no CA key" {
    export CX_CLUSTER_DIR=$dir CX_REMOTE="local-cluster exec"
    run caxton rolling-restart --yes
    assert_success
    [[ -d $HOME/.local/state/cx/runs/local/rolling-restart ]]

    local-cluster kill node-3 >/dev/null
    wait_until 30 has_status node-3 failed
    echo "ca_url: https://$CX_NETWORK.11:8443" >>"$own/config.yaml"
    run --separate-stderr caxton remove-node node-1 --yes
    assert_error invalid
    run caxton remove-node node-3 --yes
    assert_failure 1
    assert_output --partial "caxton on-node NODE -- caxton remove-node node-3"
    [[ $(cx-gossip members | jq .count) == 2 ]]
    run on 1 caxton remove-node node-3 --yes
    assert_success
    [[ $(on 1 cx-ca list --all | jq -r '.certificates[] | select(.name == "node-3").status') == revoked ]]
}

@test "a workstation uses the cluster's policies, and keeps no secret" {
    local team=$BATS_TEST_TMPDIR/team
    on 1 cx-ca issue --operator eve --role owner --output "$own" >/dev/null
    mkdir -p "$team"/{policies,secrets}
    echo https://hooks.example/hunter2 >"$team/secrets/hook"
    echo 'alerts: {actions: {page_oncall: {type: webhook, url_file: secrets/hook}}}' >"$team/policies/alerts.yaml"
    echo 'health_checks: {node_health: {checks: [memory_usage < 0.001%]}}' >"$team/policies/health.yaml"
    sed 's/batch_size: 1/batch_size: 2/' "$BATS_TEST_DIRNAME/../../share/policies/upgrade.yaml" >"$team/policies/upgrade.yaml"
    cx-config apply "$team" >/dev/null

    run caxton status
    assert_json '[.checks[] | select(.name == "memory_usage").status] | unique' '["critical"]'
    run cx-config policy upgrade
    assert_json '[.origin, .batch_size]' '["settings",2]'
    run ! grep -r hunter2 "$own"

    rm "$team/policies/upgrade.yaml"
    cx-config apply "$team" >/dev/null
    run cx-config policy upgrade
    assert_json '[.origin, .batch_size]' '["installed",1]'

    local-cluster down --dir "$dir" >/dev/null
    run --separate-stderr cx-config policy health
    assert_json .origin settings
    [[ $stderr == *"may not be the cluster's newest"* ]]
    cp -r "$team/policies" "$own"
    run --separate-stderr cx-config policy health
    assert_json '[.origin, .overrides]' "[\"local\",\"$own/settings.cache/policies/health.yaml\"]"
}

# bats test_tags=night
@test "a role that gossip was given stays only on a host that has opted in" {
    tags_of() { cx-gossip members | jq -c --arg node "$1" '.members[] | select(.node_id == $node).tags'; }
    has_tags() { tags_of "$1" | jq -e "$2"; }
    on 2 cx-config opt-out >/dev/null
    for number in 2 3; do
        on "$number" cx-gossip tags set role=web >/dev/null
        cx-drain enter "node-$number" --force >/dev/null # the node sets its tags again
    done
    wait_until 20 has_tags node-2 '.state != "active" and .role == "node"'
    wait_until 20 has_tags node-3 '.state != "active" and .role == "web"'
}
