#!/usr/bin/env bats
# caxton recover: the three disasters on a local cluster, with a directory as the storage.

load common
load recover

# Killing a recovery at each step takes more than twenty runs.
# shellcheck disable=SC2034 # bats reads it
BATS_TEST_TIMEOUT=1500

setup() {
    cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
    end_daemons
    wait_until 20 has_no_processes "$PWD/"
}

# assert_refusal STATUS MESSAGE [OPTION…]: an empty host stays empty.
assert_refusal() {
    run "-$1" --separate-stderr recover_on new/refused 29 "${@:3}"
    assert_regex "$(tail -n 1 <<<"$stderr" | jq -r '.error | "\(.message) (\(.hint))"')" "$2"
    assert_equal "$(find new/refused -mindepth 1)" new/refused/home
}

# issue_eve: a person whom the kit knows as valid.
issue_eve() {
    on old/node-1 cx-ca issue --operator eve --role admin --output eve >/dev/null
}

revoke_eve() {
    on old/node-1 cx-ca revoke --operator eve --reason affiliation_changed >/dev/null
    on old/node-1 distribute-crl >/dev/null
}

@test "the only host comes back at another address, with its CA, settings and service; a second run changes nothing" {
    make_cluster 1
    make_kit
    back_up old/node-1
    lose old/node-1
    run -0 --separate-stderr recover_on new/node-1 21
    assert_result '[.lost, .node_id, .changed, .missing, .next]' '["cluster","node-1",true,[],[]]'
    assert_whole new/node-1 1

    echo changed >srv/shop-1/rows
    run -0 --separate-stderr recover_on new/node-1 21
    assert_result '[.lost, .changed]' '["cluster",false]'
    assert_equal "$(<srv/shop-1/rows)" changed
}

# bats test_tags=long
@test "a lost host comes back with its agent, messages and service, and its old certificate is revoked" {
    make_cluster 3
    make_kit
    add_agent old/node-2 counter
    back_up old/node-2
    cp -a old/node-2/certs stolen
    lose old/node-2

    run -0 --separate-stderr recover_on new/node-2 22 --dry-run
    assert_result '[.lost, .node_id, .changed, .dry_run, [.restored[].what]]' '["host","node-2",false,true,["node","service shop-2"]]'
    local words
    recover_words new/node-2 22
    run -0 script -qec "$(printf '%q ' "${words[@]}" --passphrase-file '' --dry-run)" /dev/null <passphrase
    assert_output --partial "passphrase of the kit:"
    assert_output --partial "This host would become node-2."
    assert_equal "$(find new/node-2 -mindepth 1)" new/node-2/home

    run -0 --separate-stderr recover_on new/node-2 22
    assert_result '[.lost, .node_id, .changed, .missing, .next]' '["host","node-2",true,[],[]]'
    assert_whole new/node-2 3
    assert_equal "$(on new/node-2 cx-queue messages list --agent counter | jq .count)" 1
    [[ ! -e new/node-2/ca && ! -e new/node-2/certs/ca ]]
    run -1 cx-ca verify --ca-cert old/node-3/certs/ca.crt --cert stolen/node.crt
    assert_no_secret_stays
}

# bats test_tags=long
@test "every refusal leaves the host as it was" {
    make_cluster 3
    make_kit
    back_up old/node-{1,2,3}
    (umask 077 && echo "another passphrase" >wrong)
    assert_refusal 77 "passphrase" --passphrase-file wrong
    assert_refusal 66 "can't be read" --kit nothing.age
    assert_refusal 73 "no node is lost"
    assert_refusal 73 "node-2 is alive" --node-id node-2
    assert_refusal 66 "has no node node-9" --node-id node-9
    mv storage away
    assert_refusal 69 "storage"
    mv away storage

    run -73 --separate-stderr on old/node-3 caxton recover --kit kit.age --passphrase-file passphrase --node-id node-2
    [[ $stderr == *"this host is the node node-3 already"* ]]

    mkdir other
    on other cx-join init --cluster local --node-id node-2 --data-dir other/data --cert-dir other/certs --log-dir other/log \
        --run-dir other/run --bind-addr "$CX_NETWORK.40:7946" --api-addr "$CX_NETWORK.40:8080" >/dev/null
    run -73 --separate-stderr on other caxton recover --kit kit.age --passphrase-file passphrase
    [[ $stderr == *"belongs to another cluster"* ]]
    on other cx-backup keygen >/dev/null 2>&1
    on other cx-backup kit --output other.age --passphrase-file passphrase >/dev/null 2>&1
    assert_refusal 66 "nothing there is signed by the kit.s CA" --kit other.age --repo "$PWD/storage"

    lose old/node-{2,3}
    assert_refusal 64 "several nodes are lost: node-2, node-3"
    lose old/node-1
    assert_refusal 69 "first: sudo caxton recover .* --node-id node-1" --node-id node-2

    # Without the options for its directories, the backup would choose where root writes.
    run -77 --separate-stderr on new/refused caxton recover --kit kit.age --passphrase-file passphrase
    [[ $stderr == *"unusual directories: data_dir"* && ! -e old/node-1 ]]
}

# bats test_tags=long
@test "the lost CA comes back: hosts renew at its new address, and a revoked person stays refused" {
    make_cluster 3
    issue_eve
    make_kit
    back_up old/node-1
    revoke_eve
    lose old/node-1

    run -0 --separate-stderr recover_on new/node-1 21
    assert_result '[.lost, .node_id, .missing]' '["ca","node-1",[]]'
    assert_whole new/node-1 3
    assert_refused eve new/node-1
    run ! cx-ca renew --cert eve/operator.crt --key eve/operator.key --before-expiry 100d --url "https://$CX_NETWORK.21:8443"
    run -0 --separate-stderr on old/node-3 cx-ca renew --cert old/node-3/certs/node.crt --key old/node-3/certs/node.key --before-expiry 100d
    assert_json .changed true
    mkdir settings/files
    echo later >settings/files/note
    on new/node-1 cx-config apply settings >/dev/null
    assert_no_secret_stays
}

# bats test_tags=long
@test "the lost cluster comes back host by host, with the newest settings and revocations" {
    local before
    make_cluster 3
    issue_eve
    make_kit
    add_agent old/node-3 counter
    back_up old/node-{1,2,3}
    revoke_eve
    mkdir settings/files
    echo newest >settings/files/note
    on old/node-1 cx-config apply settings >/dev/null
    on old/node-1 cx-backup records >/dev/null
    # shellcheck disable=SC2016 # expanded under the lock
    before=$(on old/node-1 cx-lock run job -- sh -c 'echo $CX_LOCK_FENCE')
    lose old/node-{1,2,3}

    run -0 --separate-stderr recover_on new/node-1 21
    assert_result '[.lost, .node_id, .missing, [.next[] | split(" ")[-1]]]' '["cluster","node-1",[],["node-2","node-3"]]'
    assert_whole new/node-1 1
    assert_equal "$(<new/node-1/data-settings/current/files/note)" newest
    assert_refused eve new/node-1
    # shellcheck disable=SC2016 # expanded under the lock
    (($(on new/node-1 cx-lock run job -- sh -c 'echo $CX_LOCK_FENCE') > before))

    run -0 --separate-stderr recover_on new/node-2 22 --node-id node-2
    assert_result '[.lost, [.next[] | split(" ")[-1]]]' '["host",["node-3"]]'
    run -0 --separate-stderr recover_on new/node-3 23
    assert_result '[.lost, .node_id, .next]' '["host","node-3",[]]'
    assert_whole new/node-3 3
    assert_equal "$(on new/node-3 cx-queue messages list --agent counter | jq .count)" 1
    assert_refused eve new/node-3
    echo later >settings/files/note
    on new/node-3 cx-config apply settings >/dev/null
    assert_equal "$(<new/node-1/data-settings/current/files/note)" later
    assert_no_secret_stays
}

# bats test_tags=long
@test "one of two hosts is lost: the other one has no majority, and the recovery needs none" {
    make_cluster 2
    make_kit
    back_up old/node-{1,2}
    lose old/node-2
    run -0 --separate-stderr recover_on new/node-2 22
    assert_whole new/node-2 2

    lose old/node-1
    run -0 --separate-stderr recover_on new/node-1 21
    assert_result .lost '"ca"'
    assert_whole new/node-1 2
}

# kill_at STEP: runs the recovery of node-1 until that step has begun, and kills it with all that it has started but daemons.
kill_at() {
    local words
    recover_words new/node-1 21
    : >recovery.log
    start_daemon recovery "${words[@]}"
    until grep -q "\"step\":\"$1\"" recovery.log; do
        is_running "$daemon_pid" || grep -q "\"step\":\"$1\"" recovery.log || fail "$1 was not reached: $(<recovery.log)" || return
        nap_ms 10
    done
    kill -KILL -- "-$daemon_pid" 2>/dev/null || true
    wait_until 20 session_is_gone "$daemon_pid"
}

# bats test_tags=long
@test "killed at each step, the recovery goes on, and leaves no key behind" {
    local step steps
    make_cluster 1
    make_kit
    add_agent old/node-1 counter
    back_up old/node-1
    lose old/node-1
    steps=$(recover_on new/node-1 21 --dry-run 2>/dev/null | jq -r 'select(.status == "started" and .phase != "run").step')
    [[ $steps == *restore_ca* ]]
    for step in $steps; do
        [[ ! -e new/node-1/etc/config.yaml.recovered ]] || break # the last steps may be quicker than the signal
        kill_at "$step"
        if [[ $step == certify_node ]]; then
            run -75 on new/node-1 caxton bootstrap
            assert_output --partial "caxton recover"
        fi
    done
    run -0 --separate-stderr recover_on new/node-1 21
    assert_whole new/node-1 1
    assert_equal "$(on new/node-1 cx-queue messages list --agent counter | jq .count)" 1
    assert_no_secret_stays
}

@test "bootstrap makes no new CA over the data of an old cluster" {
    mkdir -p host/data
    touch host/data/registry.db
    run -73 --separate-stderr on host caxton bootstrap --node-id node-1 --bind-addr "$CX_NETWORK.11:7946" \
        --api-addr "$CX_NETWORK.11:8080" --data-dir "$PWD/host/data" --cert-dir "$PWD/host/certs" --log-dir "$PWD/host/log" --run-dir "$PWD/host/run"
    [[ $stderr == *"caxton recover --kit"* ]]
    assert_equal "$(find host -mindepth 1)" $'host/data\nhost/data/registry.db'
}

# bats test_tags=long
@test "a kit and a backup of release 0.2.0 bring their host back" {
    local words apart=(unshare --net)
    ((EUID == 0)) || apart+=(--map-current-user --keep-caps)
    "${apart[@]}" true 2>/dev/null || skip "no network namespaces here"
    mkdir scene
    tar -xzf "$CX_ROOT/test/compat/releases/0.2.0/data.tar.gz" -C scene --no-same-owner
    cp scene/kit kit.age
    install -m 0600 scene/passphrase passphrase
    recover_words new/node-1 21
    # The kit names addresses that are not this test's.
    # shellcheck disable=SC2016 # expanded there
    run -0 --separate-stderr "${apart[@]}" bash -ec 'ip link set lo up
        "$@" 3>&-
        CX_CONFIG=$PWD/new/node-1/etc/config.yaml cx-agents list >agents' - "${words[@]}" --repo "$PWD/scene/repo" --yes
    assert_result '[.lost, .node_id, any(.restored[]; .what == "node"), .missing]' '["cluster","node-1",true,[]]'
    cmp {scene/cluster,new}/node-1/certs/ca.crt
    jq -e '.count > 0' agents
}
