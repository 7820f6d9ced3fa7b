#!/usr/bin/env bats
# What a newcomer types on fresh hosts: one command each, without options.
# bats file_tags=long

load common
load hosts

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # three hosts are enough for one machine
}

# invitation: of the records in $output, the command for the next hosts; here everybody is root already.
invitation() {
    jq -r 'select(.step == "invite").detail.command' <<<"$output" | sed 's/ sudo / /'
}

# well HOST: nothing is wrong there but what a busy machine causes.
well() {
    { on "$1" cx-health all --all || true; } | jq -e '[.checks[] | select(.status != "ok" and (.informational | not))
        | select(.name | IN("cpu_usage", "message_processing_time", "disk_usage", "memory_usage") | not)] | if . == [] then true else halt_error end'
}

@test "three hosts, three commands: one cluster, which counts who has joined" {
    need_hosts
    local next name
    start_hosts alpha beta gamma

    run --separate-stderr on alpha caxton bootstrap
    assert_success
    validate_schema --lines procedure-record
    next=$(invitation)
    [[ $next == "echo cxj1."*" | caxton bootstrap --token-file -" ]]
    # Its caller is an owner, and the starter directory can be applied as it is.
    run -0 --separate-stderr on alpha cx-config apply "$CX_ROOT/share/starter" --dry-run
    assert_json .changed true
    on alpha caxton edit secrets/word --from - <<<first
    # One host alone works fully.
    on alpha cx-lock run try -- true
    # The token stands in no file.
    run ! on alpha grep -rqF "$(cut -d' ' -f2 <<<"$next")" /var/log/caxton /etc/caxton

    for name in beta gamma; do
        run --separate-stderr on "$name" bash -c "$next"
        assert_success
        assert_equal "$(on "$name" cat /var/lib/caxton-settings/current/secrets/word)" first
        # Again, also with a token that has nothing left, it changes nothing.
        run --separate-stderr on "$name" bash -c "$next"
        assert_success
        assert_equal "$(jq -c 'select(.step == "join_cluster" and .status == "ok").detail.changed' <<<"$output")" false
    done
    for name in alpha beta gamma; do
        run --separate-stderr on "$name" cx-gossip status
        assert_success
        assert_json '[.alive, .expected, .partition]' '[3,3,"majority"]'
        wait_until 20 well "$name"
        on "$name" grep -q 'cx-ca renew' /etc/cron.d/cx-timers
    done
    run --separate-stderr on alpha caxton bootstrap
    assert_success
    assert_equal "$(jq -c 'select(.step == "initialize_seed_node" and .status == "ok").detail.changed' <<<"$output")" false
}

@test "on a terminal, bootstrap folds its own steps, ends with the next command, and keeps within 80 columns" {
    need_hosts
    start_hosts alpha

    run -0 on alpha script -qec "caxton bootstrap" /dev/null </dev/null
    output=$(sed 's/\r$//; s/.*\r//; s/\x1b\[K//' <<<"$output") # without what was written over
    assert_equal "$(grep -c '^ok ' <<<"$output")" 2
    refute_output --regexp 'started|changed (true|false)|[{]'
    grep -x '  echo cxj1\..* | sudo caxton bootstrap --token-file -' <<<"$output"
    assert_equal "${output##*$'\n'}" "  sudo caxton setup"
    assert_equal "$(grep -v cxj1 <<<"$output" | grep -E '.{81}')" ""
}

# cluster_of HOST…: three commands.
cluster_of() {
    local next name
    start_hosts "$@"
    next=$(on "$1" caxton bootstrap | jq -r 'select(.step == "invite").detail.command' | sed 's/ sudo / /')
    for name in "${@:2}"; do
        on "$name" bash -c "$next" >"$BATS_TEST_TMPDIR/$name.records"
    done
}

members() {
    on "$1" cx-gossip members | jq -r '[.members[] | "\(.node_id) \(.status)"] | sort | join(", ")'
}

# caxton_ends HOST: its daemons are stopped, as by systemctl stop.
caxton_ends() {
    on "$1" bash -c 'kill -TERM $(pgrep -f "[c]axton server start")' || true
    wait_until 30 on "$1" bash -c '! pgrep -f "[c]axton server start"'
}

@test "remove-node: a node says farewell, a dead one is forgotten; both are trusted no more" {
    need_hosts
    cluster_of alpha beta gamma
    # What a person needs: gamma takes no orders and can't be reached by ssh, and is not stopped behind anybody's back.
    on gamma cx-config opt-out
    run --separate-stderr on alpha caxton remove-node gamma --dry-run
    assert_success
    assert_equal "$(members alpha)" "alpha alive, beta alive, gamma alive"
    run --separate-stderr on alpha caxton remove-node gamma --yes
    assert_failure 1
    validate_schema --lines procedure-record
    [[ $stderr == *"on gamma: sudo caxton cluster leave && sudo systemctl disable --now caxton"* ]]
    assert_equal "$(on alpha cx-ca list | jq -r '[.certificates[] | select(.kind == "node").name] | unique | join(" ")')" "alpha beta ca"
    refused() { ! on gamma cx-node status --node beta; }
    wait_until 20 refused

    on gamma cx-gossip leave
    caxton_ends gamma
    run --separate-stderr on alpha caxton remove-node gamma --yes
    assert_success
    assert_equal "$(members alpha)" "alpha alive, beta alive"
    run --separate-stderr on alpha caxton remove-node gamma --yes
    assert_error not_found

    # Of two nodes one is dead: the rest has no majority, and who removes it must know that.
    kill_host beta
    beta_failed() { [[ $(members alpha) == "alpha alive, beta failed" ]]; }
    wait_until 60 beta_failed
    run --separate-stderr on alpha caxton remove-node beta --yes
    assert_error busy
    run --separate-stderr on alpha caxton remove-node beta --yes --force
    assert_success
    assert_equal "$(members alpha)" "alpha alive"
    on alpha cx-lock run try -- true
}

# bats test_tags=night
@test "remove-node: a host without systemd is stopped by an owner's order" {
    need_hosts
    cluster_of alpha beta gamma

    run --separate-stderr on alpha caxton remove-node gamma --yes

    assert_success
    assert_equal "$(members alpha)" "alpha alive, beta alive"
    caxton_ends gamma
}

# tick HOST: the timer that renews certificates there, as cron runs it.
tick() {
    # shellcheck disable=SC2016 # expanded there
    on "$1" bash -c 'env -i CX_CONFIG=/etc/caxton/config.yaml "$(grep ^PATH= /etc/cron.d/cx-timers)" \
        sh -c "$(grep "cx-ca renew" /etc/cron.d/cx-timers | cut -d" " -f7-)"'
}

serial_of() {
    on "$1" openssl x509 -noout -serial -in "$2"
}

# bats test_tags=night
@test "certificates that live for 20 s: after ten lives the cluster works, and nobody has touched it" {
    need_hosts
    local life=20 begin name first own passes=0
    cluster_of alpha beta gamma
    # From now on the CA gives short ones: bootstrap starts again what does not run.
    # shellcheck disable=SC2016 # expanded there
    on alpha bash -c 'kill $(pgrep -f "[c]x-ca serve") && while pgrep -f "[c]x-ca serve"; do :; done' >/dev/null
    CX_CA_SERVE="--validity ${life}s" on alpha caxton bootstrap >/dev/null
    for name in beta gamma; do
        on "$name" cx-ca renew --force --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key >/dev/null
    done
    own=$HOME/.config/caxton
    on alpha cx-ca issue --operator root --role admin --validity ${life}s --force --output "$own" >/dev/null
    first="$(serial_of beta /etc/caxton/certs/node.crt) $(serial_of alpha "$own/operator.crt")"
    is_due() { ! on beta openssl x509 -noout -checkend $((life * 2 / 3)) -in /etc/caxton/certs/node.crt; }

    begin=$SECONDS
    while ((SECONDS - begin < 10 * life)); do
        wait_until $life is_due
        for name in beta gamma; do
            tick "$name"
        done
        # The person only uses the tools.
        run --separate-stderr on alpha cx-node status --all
        assert_success
        assert_json '[.nodes[] | .node_id] | sort | join(" ")' "alpha beta gamma"
        passes=$((passes + 1))
    done

    echo "# $(((SECONDS - begin) / life)) lives, $passes renewals" >&3
    run ! on beta openssl x509 -noout -checkend $((life * 2)) -in /etc/caxton/certs/node.crt
    [[ $first != "$(serial_of beta /etc/caxton/certs/node.crt) $(serial_of alpha "$own/operator.crt")" ]]
    for name in alpha beta gamma; do
        run --separate-stderr on "$name" cx-gossip status
        assert_json '[.alive, .partition]' '[3,"majority"]'
    done
    on gamma cx-node status --node beta
}

# blocks_of LANGUAGE: those of doc/first-cluster.md from "Your certificate" on, each with a line `%%` after it.
blocks_of() {
    sed -n '/^## Your certificate/,$p' "$CX_ROOT/doc/first-cluster.md" |
        awk -v fence="\`\`\`$1" '$0 == "```" && inside {inside = 0; print "%%"} inside; $0 == fence {inside = 1}'
}

# bats test_tags=night
@test "doc/first-cluster.md: every block about people and hosts runs as it stands" {
    need_hosts
    local block="" line count=0
    cluster_of node-1 node-2 node-3
    gone() { [[ $(members node-1) == *"node-3 failed" ]]; }
    while IFS= read -r line; do
        if [[ $line != %% ]]; then
            block+=$line$'\n'
            continue
        fi
        if [[ $block == *remove-node* ]]; then
            kill_host node-3
            wait_until 60 gone
        fi
        run --separate-stderr on node-1 bash -ec "cd && $(add_yes <<<"${block//sudo /}")" </dev/null # on-node would read the other blocks
        assert_success
        # From a host that is no node, with eve's certificate; it is revoked next.
        [[ $block != *"--operator eve --role"* ]] || eve_works
        block="" count=$((count + 1))
    done < <(blocks_of sh | grep -vw shop) # these hosts have no systemd: journeys/all-hosts.bats types those lines
    assert_equal "$count" 7
    assert_equal "$(members node-1)" "node-1 alive, node-2 alive"
}

eve_works() {
    blocks_of yaml | sed -e /%%/d -e 's/10\.0\.0\.1/10.77.0.1/' -e 's/: test/: caxton/' >"$hosts/eve.yaml"
    run --separate-stderr on node-1 bash -c "cd && CX_CONFIG=$hosts/eve.yaml CX_CERT_DIR=eve-certificate cx-agents list --all"
    assert_success
}
