#!/usr/bin/env bats
# A hostile agent beside a harmless one, in clusters that root runs, that an ordinary user runs, and that run where
# namespaces are forbidden. It reaches nothing of the node, and the other agent goes on.

load common

setup_file() {
    need bwrap setpriv
    # They share folders, and a hostile agent takes what it gets.
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    PLACE=$(mktemp -d)
    drop_capabilities_in_bwrap "$PLACE/ubuntu"
    export PLACE PATH_BEFORE=$PATH
    chmod 0755 "$PLACE"
    mkdir "$PLACE/refusing"
    printf '#!/bin/sh\necho "bwrap: no namespaces here" >&2\nexit 1\n' >"$PLACE/refusing/bwrap"
    chmod 0755 "$PLACE/refusing/bwrap"
    install -m 0755 "$CX_ROOT/test/hostile_agent.py" "$PLACE/hostile"
}

setup() {
    share_programs "$PLACE/cx"
}

teardown_file() {
    rm -rf "$PLACE"
}

# What a test that failed has left.
teardown() {
    [[ ! -e $BATS_TEST_TMPDIR/way ]] || end
    end_daemons
}

# as_user CMD…: an ordinary user without a name.
as_user() {
    if ((EUID == 0)); then
        setpriv --reuid 61234 --regid 61234 --clear-groups env HOME="$PLACE" "$@"
    else
        "$@"
    fi
}

# The kernel refuses new namespaces to what runs below this.
without_namespaces() {
    as_user bwrap --unshare-user --disable-userns --dev-bind / / -- "$@"
}

as_root() {
    "$@"
}

as_root_without_namespaces() {
    PATH=$PLACE/refusing:$PATH "$@"
}

# begin WAY: a node, a harmless agent and the hostile one; sets $node, its folder.
begin() {
    export CX_CLUSTER_DIR=$PLACE/$1/c CX_CLUSTER_BASE=$CX_NETWORK
    echo "$1" >"$BATS_TEST_TMPDIR/way"
    node=$CX_CLUSTER_DIR/node-1
    mkdir -m 0755 "$PLACE/$1"
    ((EUID != 0)) || [[ $1 == as_root* ]] || chown 61234:61234 "$PLACE/$1"
    "$1" local-cluster up --nodes 1 --no-watch >&2
    chmod 0755 "$CX_CLUSTER_DIR"
    eval "$("$1" local-cluster env node-1)"
    jq -nc '{id: "harmless", command: ["counter"]}' | cx-agents deploy - >&2
    jq -nc --arg program "$PLACE/hostile" '{id: "hostile", command: [$program], max_attempts: 1,
        limits: {processes: 64, memory_bytes: 200000000, tmp_bytes: 4000000}}' | cx-agents deploy - >&2
}

end() {
    local way
    way=$(<"$BATS_TEST_TMPDIR/way")
    rm "$BATS_TEST_TMPDIR/way"
    CX_CLUSTER_DIR=$PLACE/$way/c "$way" local-cluster down --purge >&2
    ! mountpoint --quiet "$PLACE/state" || umount --lazy "$PLACE/state"
    rm -rf "${PLACE:?}/$way"
}

works() {
    [[ $(cx-agents show "$1" --json | jq -r .state) == running ]]
}

is_measured() {
    cx-agents show "$1" --json | jq -e '.rss_bytes > 0'
}

# does DEED ARGUMENT…: the answers of the hostile agent, one a line.
does() {
    jq -nc '[$ARGS.positional | range(0; length; 2) as $at | .[$at:$at + 2]]' --args "$@" |
        cx-queue send --to hostile --content - --wait 60s --json | tee "$BATS_TEST_TMPDIR/answer" | jq -rc '.reply[]?'
    [[ $(jq -r .status "$BATS_TEST_TMPDIR/answer") == "done" ]] || fail "$(<"$BATS_TEST_TMPDIR/answer") $(cx-agents show hostile --json | jq -c .last_error)"
}

reaches_nothing_of_the_node() {
    local pid other deeds=() file
    read -r pid _ <"$node/run/node.pid"
    other=$(cx-agents show harmless --json | jq .pid)
    mkdir -p "$BATS_TEST_TMPDIR/settings/secrets"
    echo hush >"$BATS_TEST_TMPDIR/settings/secrets/token"
    cx-config apply "$BATS_TEST_TMPDIR/settings" >&2
    for file in "$node"/certs/node.key "$node"/certs/gossip.keys "$node"/data/queues.db "$node"/data/agents/harmless/log.ndjson \
        "$node"/data-settings/current/secrets/token "/proc/$pid/mem" "/proc/$pid/environ" "/proc/$other/mem"; do
        [[ -e $file ]] || fail "$file is not there"
        deeds+=(read "$file" write "$file")
    done
    cx-queue send --to harmless --wait 20s >&2
    does "${deeds[@]}" | sort -u >"$BATS_TEST_TMPDIR/answers"
    ! grep -vxE 'FileNotFoundError|PermissionError|ProcessLookupError' "$BATS_TEST_TMPDIR/answers"
}

harms_nobody() {
    local pid before
    read -r pid _ <"$node/run/node.pid"
    before=$(cx-agents show harmless --json | jq -c '[.pid, .restarts]')
    does fork 0 fill_memory 0 fill_tmp /tmp >&2
    cx-queue send --to hostile --content '[["flood", ""]]' --wait 60s >&2 || true # who prints only garbage is ended
    run cx-queue send --to harmless --wait 20s --json
    assert_json .status 'done'
    assert_equal "$(cx-agents show harmless --json | jq -c '[.pid, .restarts]')" "$before"
    is_running "$pid"
}

@test "a hostile agent reaches nothing of the node and harms no other agent" {
    local way ways=(as_user) sockets
    run cx-starter check
    validate_schema cx-starter-check
    assert_json .namespaces true
    ((EUID != 0)) || ways+=(as_root)
    for way in "${ways[@]}"; do
        begin "$way"
        run cx-agents show hostile --json
        validate_schema cx-agent
        assert_json '.isolation | .namespaces, (.missing | length)' $'true\n0'
        run cx-health agents --json
        assert_json '.checks[] | select(.name == "agent_isolation") | .status' ok
        cx-queue send --to harmless --wait 20s >&2
        reaches_nothing_of_the_node
        sockets=$(find "$node/run" -type s -printf 'connect %p ')
        # shellcheck disable=SC2086 # words
        run does signal_it "$(cx-agents show harmless --json | jq .pid)" $sockets
        refute_output --regexp 'signalled|connected'
        run does look 0 compile_code 0
        assert_output "$(printf '%s\n' '{"privileges":"","sealed":"1","descriptors":[0,1,2],"terminal":"OSError"}' compiled)"
        harms_nobody
        end
    done
}

# bats test_tags=long
@test "where namespaces are forbidden, the node's files and memory stay closed, and show and health tell what does not" {
    begin without_namespaces
    run cx-agents show hostile --json
    assert_json '.isolation | .namespaces, .user, (.missing | length > 0)' $'false\nnull\ntrue'
    run cx-health agents --json
    assert_json '.checks[] | select(.name == "agent_isolation") | .status' warning
    cx-queue send --to harmless --wait 20s >&2
    reaches_nothing_of_the_node
    harms_nobody
    end
    ((EUID == 0)) || return 0
    begin as_root_without_namespaces
    run cx-agents show hostile --json
    assert_json '.isolation | .namespaces, (.user > 0)' $'false\ntrue'
    cx-queue send --to harmless --wait 20s >&2
    reaches_nothing_of_the_node
    run does signal_it "$(cx-agents show harmless --json | jq .pid)"
    refute_output --partial signalled
    harms_nobody
    end
}

# bats test_tags=long
@test "by a service of its own, as the package has it, agents are another user's, and their state folders stay the node's" {
    ((EUID == 0)) || skip "only root may show folders as another user's"
    need systemd-socket-activate
    begin as_user
    as_user local-cluster stop node-1 node >&2
    chmod 0700 "$CX_CLUSTER_DIR"
    cx-starter share --config "$node/etc/config.yaml" daemon "$PLACE/state"
    install -d -o daemon "$PLACE/socket"
    start_daemon service setpriv --reuid daemon --regid daemon --clear-groups systemd-socket-activate --seqpacket \
        --listen "$PLACE/socket/starter" --setenv CX_STATE_FOLDERS="$PLACE/state" --setenv PATH cx-starter serve
    wait_until 10 test -S "$PLACE/socket/starter"
    chown 61234 "$PLACE/socket/starter" # for the node's user alone
    CX_STARTER=$PLACE/socket/starter as_user local-cluster start node-1 node >&2
    wait_until 20 works harmless
    wait_until 20 works hostile
    run cx-agents show hostile --json
    assert_json '.isolation | .namespaces, (.missing | length)' $'true\n0'
    assert_equal "$(ps -o user= -p "$(jq .pid <<<"$output")")" daemon
    reaches_nothing_of_the_node
    assert_equal "$(stat -c %u "$node/data/agents/harmless/log.ndjson")" 61234
    harms_nobody
    # Its lease is renewed all the time, which keeps nobody from measuring it.
    jq -nc '{id: "placed", command: ["counter"], placement: "any"}' | cx-agents deploy - >&2
    wait_until 20 is_measured placed
    run cx-agents restart harmless --json
    assert_json '.agents[].state' running
    local pid
    pid=$(cx-agents show harmless --json | jq .pid)
    as_user local-cluster kill node-1 node >&2
    wait_until 10 is_gone "$pid"
    end
}

@test "a starter that is killed while it prepares an agent's own user leaves no process behind" {
    need strace
    ((EUID == 0)) && grep -q 4294967295 /proc/self/uid_map && unshare --user --mount true ||
        skip "needs root, all user ids, and namespaces"
    mkdir -p "$BATS_TEST_TMPDIR/agents/one"
    jq -n --arg folder "$BATS_TEST_TMPDIR/agents/one" '{program: "/usr/bin/true", command: ["true"], folder: $folder,
        has_namespaces: true, limits: {open_files: 64, processes: 8, memory_bytes: 0, tmp_bytes: 4096, cpu_percent: 0}}' \
        >"$BATS_TEST_TMPDIR/order"
    # strace kills the starter at its first kill(2), which would have ended the child that holds a user namespace open.
    # shellcheck disable=SC2016 # the inner shell expands it
    start_daemon starter bash -c 'exec strace -e trace=kill -e inject=kill:error=EPERM:signal=KILL cx-starter start 4<>"$1"' \
        - "$BATS_TEST_TMPDIR/order"
    wait_until 10 grep -q 'killed by SIGKILL' "$BATS_TEST_TMPDIR/starter.log"
    wait_until 5 session_is_gone "$daemon_pid"
}
