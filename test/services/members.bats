#!/usr/bin/env bats
# cx-gossip for other programs: the command that follows the members, and what an agent says about names and addresses.
# bats file_tags=long

load ../bats/common
load ../bats/gossip

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CONFIG=/nonexistent/config.yaml CX_CLUSTER_DIR=$PWD/cluster
    write_hook ''
}

teardown() {
    end_daemons
    [[ ! -e cluster/cluster.json ]] || local-cluster down --timeout 5
}

# write_hook LINE: the program ./hook runs LINE, then adds its input to ./runs.
write_hook() {
    printf '#!/bin/sh\ncd %s\n%s\ncat >>runs\n' "$PWD" "$1" >hook
    chmod +x hook
}

# told FILTER JSON: about the last input of the hook.
told() { assert_equal "$(tail -n 1 runs | jq -c "$1")" "$2"; }
warns() { ask "$1" status | jq -r '.warnings[]?' | grep -- "$2"; }
is_quiet() { ask "$1" status | jq -e '.warnings == null'; }
join_a() { start_member "$@" --join "$(<a/address):7946"; }
on() { local-cluster exec "$1" -- "${@:2}"; }
reload() { kill -HUP "$(cut -d' ' -f1 "cluster/node-1/run/$1.pid")"; }

# start_as FOLDER NAME [OPTION…]: one more agent with that name.
start_as() {
    mkdir "$1"
    free_loopback >"$1/address"
    start_daemon "$1" cx-gossip agent --bind "$(<"$1/address"):7946" --node-id "$2" --run-dir "$PWD/$1" --profile local "${@:3}"
}

@test "the command hears of a join, new tags, a leave and a failure; a restart hides no member" {
    start_member a --on-members-change "$PWD/hook"
    wait_until 10 told '[.members[].node_id]' '["a"]'
    join_a b --tag 'role=$(web)'
    wait_until 10 told '.members[1] | [.host, .tags.role]' "[\"$member_address\",\"\$(web)\"]"
    ask b tags set role=db
    wait_until 10 told .changes '[{"event":"member_updated","node_id":"b"}]'
    join_a c
    wait_until 10 told .changes '[{"event":"member_joined","node_id":"c"}]'
    run tail -n 1 runs
    validate_schema cx-gossip-agent

    wait_until 10 grep -qF "$member_address" a/gossip.state
    stop_daemon a
    rm runs
    start_member a --on-members-change "$PWD/hook"
    wait_until 10 test -s runs
    assert_equal "$(head -n 1 runs | jq -c '[.members[].node_id]')" '["a","b","c"]'

    ask c leave
    wait_until 10 told .changes '[{"event":"member_left","node_id":"c"}]'
    stop_daemon b KILL
    wait_until 30 told '[.changes[].event, .members[].node_id]' '["member_failed","a"]'
}

@test "a command that fails is a warning, and is tried again with all that it missed" {
    write_hook 'test -e mended || { echo no balancer >&2; exit 3; }'
    start_member a --on-members-change "$PWD/hook"
    wait_until 10 warns a 'status 3'
    grep 'members_command_failed.*no balancer' a.log
    run ask a status
    validate_schema cx-gossip-status
    join_a b
    wait_until 10 sees a 2 alive
    touch mended
    wait_until 20 told '[.changes[].node_id]' '["a","b"]'
    wait_until 5 is_quiet a
}

# bats test_tags=night
@test "a command that hangs runs alone, does not delay gossip, and is ended by its time limit and with the agent" {
    write_hook 'echo $$ >>pids; exec sleep 1000'
    start_member a --on-members-change "$PWD/hook"
    wait_until 10 test -s pids
    join_a b
    wait_until 10 sees b 2 alive
    ask b ping a
    assert_equal "$(wc -l <pids)" 1
    wait_until 40 warns a '30 s'
    wait_until 10 awk 'END {exit NR != 2}' pids
    stop_daemon a
    run ps -p "$(paste -sd, pids)"
    assert_failure
}

# bats test_tags=night
@test "on a node, the gossip key puts no address into the members: not by a new name, a node's name, or a revoked certificate" {
    local api seed lists='[[.members[].node_id], [.unconfirmed[].node_id]]'
    local-cluster up --base "$CX_NETWORK" --nodes 3 --no-watch
    echo "on_members_change: [$PWD/hook]" >>cluster/node-1/etc/config.yaml
    reload gossip
    wait_until 20 told "$lists" '[["node-1","node-2","node-3"],[]]'
    seed=$(tail -n 1 runs | jq -r '.members[0].addr')
    api=$(tail -n 1 runs | jq -r '.members[2].tags.api')
    cp -p cluster/node-1/certs/gossip.keys stolen

    # A proof outlasts a stop of that node, and a restart of our agent.
    local-cluster stop node-2 node
    kill "$(cut -d' ' -f1 cluster/node-1/run/gossip.pid)"
    wait_until 10 test ! -S cluster/node-1/run/gossip.sock
    rm runs
    local-cluster restart node-1 gossip
    wait_until 20 told "$lists" '[["node-1","node-2","node-3"],[]]'
    local-cluster start node-2 node

    # The real node-3 is cut off from gossip, and its API answers with its certificate.
    local-cluster kill node-3 gossip
    start_daemon alone cx-gossip agent --plain --node-id node-3 --bind "$(free_loopback):7946" --run-dir "$PWD/cluster/node-3/run"
    wait_until 30 told "$lists" '[["node-1","node-2"],[]]'
    start_as thief node-3 --keyring-file stolen --join "$seed" --tag "api=$api"
    start_as ghost ghost --keyring-file stolen --join "$seed" --tag "api=$api"
    wait_until 30 grep 'member_unconfirmed.*the node says' cluster/node-1/log/gossip.log
    wait_until 10 told "$lists" '[["node-1","node-2"],["ghost","node-3"]]'
    run jq -r '.members[].host' runs
    refute_line "$(<thief/address)"

    local-cluster kill node-2 gossip
    on node-1 cx-ca revoke --node-id node-2
    cp cluster/node-1/certs/{ca/,}crl.pem
    wait_until 40 told '[.members[].node_id]' '["node-1"]'
    local-cluster start node-2 gossip
    wait_until 30 grep 'member_unconfirmed.*node-2.*revoked' cluster/node-1/log/gossip.log
    wait_until 10 told "$lists" '[["node-1"],["ghost","node-2","node-3"]]'
}

@test "a reload names the keys that need a restart, and the agent's warnings are in the health check" {
    local daemon
    local-cluster up --base "$CX_NETWORK" --nodes 1 --no-watch
    sed -i 's/expect: 1/expect: 2/; $a on_members_change: [/no/such/program]' cluster/node-1/etc/config.yaml
    for daemon in gossip node; do
        reload "$daemon"
        wait_until 10 grep 'config_needs_restart.*"keys":\["bootstrap_expect"\]' "cluster/node-1/log/$daemon.log"
    done
    wait_until 10 grep members_command_failed cluster/node-1/log/gossip.log
    run --separate-stderr on node-1 cx-health cluster
    assert_json '.checks[] | select(.name == "cluster_membership") | [.status, .advisory, (.message | test("/no/such/program"))]' '["warning",true,true]'
    validate_schema cx-health
}

# bats test_tags=night
@test "a second host with the name of a living member ends, and a warning names both addresses" {
    local status=0
    start_member a
    join_a web
    wait_until 10 sees a 2 alive
    start_as copy web --join "$(<a/address):7946"
    wait_until 10 grep 'belongs to a living member' copy.log
    wait "$daemon_pid" || status=$?
    assert_equal "$status" 78
    warns a "$(<web/address):.*$(<copy/address):"
    ask a ping web
}

# bats test_tags=night
@test "a node whose name was taken while it was away warns, and does not end" {
    local-cluster up --base "$CX_NETWORK" --nodes 2 --no-watch
    local-cluster kill node-2
    cp -p cluster/node-1/certs/gossip.keys stolen
    start_as thief node-2 --keyring-file stolen --join "$CX_NETWORK.11:7946" --tag who=thief
    is_taken() { ask cluster/node-1/run members --tag who=thief | jq -e '.count == 1'; }
    wait_until 40 is_taken
    local-cluster start node-2 gossip
    wait_until 20 warns cluster/node-2/run "$(<thief/address):"
}

# bats test_tags=night
@test "a rotation goes on only when each member has the new key on disk, and no error shows a key" {
    local old
    mkdir disk
    (umask 077 && cx-gossip keys generate --raw | tee a.keys >disk/b.keys)
    old=$(jq -r '.[0]' a.keys)
    start_member a --keyring-file a.keys
    join_a b --keyring-file disk/b.keys
    wait_until 10 sees a 2 alive
    mv disk away
    run --separate-stderr ask a keys rotate
    assert_error busy
    assert_equal "$(jq -r '.[0]' a.keys)" "$old"
    warns b b.keys

    mv away disk
    ask a keys rotate
    cmp a.keys disk/b.keys
    jq -e --arg old "$old" 'length == 1 and .[0] != $old' a.keys
    is_quiet b
    grep 'keys_changed.*"node_id":"a"' b.log

    run ask a keys use "$old"
    assert_failure
    refute_output --partial "${old::8}"
    run ask a keys rotate --without a
    assert_failure 64
}

# bats test_tags=night
@test "a host that crashed and has another address is a member again within seconds" {
    has_moved() { ask a members --status alive | grep -F "$(<moved/address):"; }
    start_member a
    join_a web
    wait_until 10 sees a 2 alive
    stop_daemon web KILL
    SECONDS=0
    start_as moved web --join "$(<a/address):7946"
    wait_until 20 has_moved
    ((SECONDS < 18)) # the dead are listed for 15 s, after 4 s of suspicion
    is_quiet a
    is_quiet moved
}

# bats test_tags=night
@test "an advertised address that nobody reaches is named, and UDP is not blamed" {
    local wrong
    wrong=$(free_loopback):7946
    start_member a
    join_a b --advertise "$wrong"
    wait_until 30 warns b "nobody reaches $wrong"
    run cat b.log
    assert_output --partial address_unreached
    refute_output --partial UDP
    is_quiet a
}

@test "join tells the outcome for each address, and changes nothing the second time" {
    local bad changed
    bad=$(free_loopback):7946
    start_member a
    start_member b
    for changed in true false; do
        run --separate-stderr ask a join "$bad" "$member_address:7946" no:such:host
        assert_success
        validate_schema cx-gossip-join
        assert_json '[.changed, .joined, [.addresses[] | .joined, has("reason")]]' "[$changed,1,[false,true,true,false,false,true]]"
        assert_json '.addresses[0].address' "$bad"
    done
}

# bats test_tags=night
@test "the state of a failed member is marked as old, also after the agent's restart" {
    start_member a --tag state=active
    join_a b --tag state=active
    wait_until 10 sees a 2 alive
    stop_daemon b KILL
    wait_until 20 sees_as a b failed
    ask a members --table | grep 'failed.*was active'
    stop_daemon a
    start_member a
    run ask a members
    validate_schema cx-gossip-members
    assert_json '[.members[].tags_are_old]' '[null,true]'
}
