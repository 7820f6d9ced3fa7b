#!/usr/bin/env bats
# What somebody meets who installed the package today: why a daemon does not start, and which command helps on this host.
# bats file_tags=default

load common
load fake

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true FOLDER=$BATS_FILE_TMPDIR ADDRESS
    ADDRESS=$(free_loopback)
    cx-join init --config "$FOLDER/config.yaml" --cluster test --node-id node-1 --bind-addr "$ADDRESS:7946" \
        --api-addr "$ADDRESS:8080" --data-dir "$FOLDER/data" --cert-dir "$FOLDER/certs" --log-dir "$FOLDER/log" \
        --run-dir "$FOLDER/run" --bootstrap-expect 1 --quiet >&2
}

teardown() {
    end_daemons
    [[ ! -e $BATS_TEST_TMPDIR/cluster/cluster.json ]] || local-cluster down --purge --dir "$BATS_TEST_TMPDIR/cluster"
}

# as_unit CMD…: as systemd starts a daemon whose log is a file: stdout is that file, stderr is the journal.
as_unit() {
    local stream status=0
    : >"$BATS_TEST_TMPDIR/journal"
    : >"$BATS_TEST_TMPDIR/log"
    stream=$(stat -c %d:%i "$BATS_TEST_TMPDIR/journal")
    JOURNAL_STREAM=$stream timeout 20 "$@" 2>"$BATS_TEST_TMPDIR/journal" >>"$BATS_TEST_TMPDIR/log" || status=$?
    return "$status"
}

# says_why DAEMON WORDS STATUS: the journal has one line for people, the log the same as JSON.
says_why() {
    local message
    message=$(jq -r 'select(.error) | .error.message' "$BATS_TEST_TMPDIR/log")
    [[ $message == *"$2"* ]] || fail "$1: the log: $(<"$BATS_TEST_TMPDIR/log")"
    [[ $(<"$BATS_TEST_TMPDIR/journal") == "<3>$1: $message"* ]] || fail "$1: the journal: $(<"$BATS_TEST_TMPDIR/journal")"
    assert_equal "$(wc -l <"$BATS_TEST_TMPDIR/journal")" 1
    assert_equal "$(jq -s 'last.error.exit' "$BATS_TEST_TMPDIR/log")" "$3"
}

# each_daemon CONFIG: their names and commands, one a line.
each_daemon() {
    printf '%s\n' "cx-gossip agent --config $1" "cx-node run --config $1" "cx-health watch --config $1" \
        "cx-ca serve --config $1 --listen $ADDRESS:8443"
}

# fails_with CONFIG STATUS WORDS [EXCEPT]: each daemon does, and says it in both places.
fails_with() {
    local words status
    while read -ra words; do
        status=0
        as_unit "${words[@]}" || status=$?
        assert_equal "${words[0]} $status" "${words[0]} $2"
        says_why "${words[0]}" "$3" "$2"
    done < <(each_daemon "$1" | grep -v "^${4:-nothing} ")
}

@test "a daemon that can't read its configuration says so in the journal and in the log" {
    sed s/bind_addr/bnd_addr/ "$FOLDER/config.yaml" >"$BATS_TEST_TMPDIR/bad.yaml"
    fails_with "$BATS_TEST_TMPDIR/bad.yaml" 78 'unknown key "bnd_addr"'
}

# bats test_tags=long
@test "a daemon whose port is taken names the process that has it" {
    local port
    for port in 7946 8080 8443; do
        start_daemon "port-$port" /usr/bin/python3 -c "import socket, time
s = socket.create_server(('$ADDRESS', $port)); time.sleep(600)"
        wait_until 10 listens "$ADDRESS" "$port"
    done
    fails_with "$FOLDER/config.yaml" 69 "Address already in use" cx-health
    [[ $(<"$BATS_TEST_TMPDIR/journal") == *"python3, process $(pid_of port-8443), listens there"* ]]
    # Who pages people does it without a dashboard, too.
    run --separate-stderr cx-health watch --config "$FOLDER/config.yaml" --once --listen "$ADDRESS:8080"
    ((status <= 1))
    jq -se 'any(.[]; .event == "no_dashboard" and (tojson | test("already in use")))' <<<"$stderr"
}

@test "a daemon whose certificate has ended says so, and how to renew it" {
    as_unit faketime -f +100d cx-node run --config "$FOLDER/config.yaml" || assert_equal "$?" 65
    says_why cx-node "certificate has expired" 65
    grep -q "caxton security renew --cert $FOLDER/certs/node.crt --key $FOLDER/certs/node.key" "$BATS_TEST_TMPDIR/journal"
}

@test "a daemon that may not read its key says so, and whose the key has to be" {
    ((EUID == 0)) || skip "another user takes root"
    local folder=$BATS_TEST_TMPDIR/own
    cp -a "$FOLDER" "$folder"
    sed -i "s,$FOLDER,$folder," "$folder/config.yaml"
    chown -R daemon "$folder" && chown root "$folder/certs/node.key"
    chmod 755 "$BATS_RUN_TMPDIR" "$BATS_FILE_TMPDIR" "$BATS_TEST_TMPDIR" 2>/dev/null || true
    as_unit setpriv --reuid daemon --regid daemon --clear-groups cx-node run --config "$folder/config.yaml" || assert_equal "$?" 77
    says_why cx-node "node.key: Permission denied" 77
    grep -q "as root: chown daemon $folder/certs/node.key" "$BATS_TEST_TMPDIR/journal"
}

@test "a log that is no file gets the error once, as JSON" {
    run --separate-stderr cx-node run --config "$BATS_TEST_TMPDIR/none.yaml"
    assert_error not_found
    # As cx-ca-serve has it: both streams are the journal's.
    : >"$BATS_TEST_TMPDIR/both"
    JOURNAL_STREAM=$(stat -c %d:%i "$BATS_TEST_TMPDIR/both") run --separate-stderr cx-node run --config "$BATS_TEST_TMPDIR/none.yaml"
    assert_error not_found
}

@test "in a unit, the file that gets a command's document gets neither its errors nor its remarks" {
    as_unit cx-config get no_such_key --config "$FOLDER/config.yaml" || true
    assert_equal "$(<"$BATS_TEST_TMPDIR/log")" ""
    jq -e .error "$BATS_TEST_TMPDIR/journal"
}

# ---- the same host with the package installed, in mounts of its own

# make_host: /etc and /run of a host that has the package and runs systemd. alice has no right there yet.
make_host() {
    need_right mount
    HOST=$BATS_TEST_TMPDIR/host
    mkdir -p "$HOST/run/systemd/system" "$HOST/run/systemd/units" "$HOST/run/caxton" "$HOST/home"
    cp -a /etc "$HOST/etc"
    echo "caxton:x:4320:caxton" >>"$HOST/etc/group"
    printf '%s\n' "caxton:x:432:4320::/var/lib/caxton:/bin/false" "alice:x:4321:4321::$HOST/home:/bin/bash" >>"$HOST/etc/passwd"
    chmod 755 "$BATS_RUN_TMPDIR" "$BATS_TEST_TMPDIR" 2>/dev/null || true
    share_programs "$BATS_FILE_TMPDIR/cx"
}

# configure_host: it is a node, whose daemons are down.
configure_host() {
    install -d -m 0750 -g 4320 "$HOST/etc/caxton"
    install -d -m 0750 -o 432 -g 4320 "$HOST/etc/caxton/certs" "$HOST/run/caxton"
    printf '%s\n' "node_id: node-1" "api_addr: $(free_loopback):8080" >"$HOST/etc/caxton/config.yaml"
    install -m 0600 -o 432 /dev/null "$HOST/etc/caxton/certs/node.key"
}

# hint_for USER:GROUP CMD…: the hint of the error that this user gets there.
hint_for() {
    local who=$1
    shift
    # shellcheck disable=SC2016 # expanded there
    run --separate-stderr unshare --mount --propagation private bash -c 'mount --bind "$1/etc" /etc && mount --bind "$1/run" /run &&
        HOME=$1/home exec setpriv --reuid "${2%:*}" --regid "${2#*:}" --clear-groups "${@:3}"' bash "$HOST" "$who" "$@"
    ((status >= 64)) || fail "$* ended with $status: $stderr"
    hint=$(jq -r .error.hint <<<"$stderr")
}

# hints USER:GROUP CMD HINT
hints() {
    local words
    read -ra words <<<"$2"
    hint_for "$1" "${words[@]}"
    assert_equal "$hint" "$3"
}

@test "on a host that is no node yet every tool names the command that makes it one" {
    make_host
    local command
    for command in "cx-gossip members" "cx-agents list" "cx-queue stats" "cx-node run" "cx-join verify"; do
        # shellcheck disable=SC2086 # words
        hint_for 0:0 $command
        [[ $hint == "this host is not a node yet: caxton setup;"* ]] || fail "$command: $hint"
    done
}

@test "who is not in the group is told how to get into it, and who is but for this session, to log in again" {
    make_host
    configure_host
    local join="use sudo; or join the group: sudo usermod -aG caxton alice, and log in again"
    hints 4321:4321 "cx-gossip members" "$join"
    hints 4321:4321 "cx-agents list" "$join"
    hints 4321:4321 "cx-config show" "$join"
    # The group of the shadow file would be too much.
    hints 4321:4321 "cx-ca show /etc/shadow" "run it as root"
    sed -i 's/^caxton:x:4320:.*/&,alice/' "$HOST/etc/group"
    hints 4321:4321 "cx-gossip members" "log in again: this session is older than your place in the group caxton"
}

@test "who may not change this host is told so first, and what to type" {
    make_host
    hints 4321:4321 "bootstrap" "sudo caxton bootstrap, with the same options"
    hints 0:0 "bootstrap cxj1.secret" "echo TOKEN | sudo caxton bootstrap --token-file -"
    [[ $stderr != *secret* ]]
    configure_host
    echo "data_dir: /run/caxton" >>"$HOST/etc/caxton/config.yaml"
    install -d -m 0755 -o 432 "$HOST/etc/caxton/ca"
    install -m 0600 -o 432 /dev/null "$HOST/etc/caxton/ca/ca.key"
    install -m 0600 -o 432 /dev/null "$HOST/etc/caxton/ca/ca.db"
    hints 4321:4320 "remove-node node-2" "sudo caxton remove-node node-2"
    hint_for 4321:4320 cx-ca list
    [[ $hint == *"run it as root"* ]]
    hints 4321:4320 "cx-health silence node_down" "run it as root"
    hints 4321:4320 "maintenance daily" "use sudo"
}

@test "when the daemons are down the hint starts them: all, or the one that is missing" {
    make_host
    configure_host
    hints 0:0 "cx-gossip members" "systemctl start caxton"
    hints 4321:4320 "cx-gossip members" "as root: systemctl start caxton"
    ln -s 0123 "$HOST/run/systemd/units/invocation:caxton.service"
    hints 0:0 "cx-gossip members" "systemctl start cx-gossip"
}

# bats test_tags=long
@test "an operator without a certificate, or with too small a role, gets it by the command of the hint" {
    make_host
    configure_host
    local issue="as root on the CA's host: caxton security issue --operator NAME --role operator --output ~/.config/caxton"
    # The rights of one name are those of its latest certificate: who has one elsewhere copies it.
    hint_for 4321:4320 cx-agents list
    [[ $hint == "copy that directory from the host where you have your certificate;"* ]]

    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=${ADDRESS%.*} HOME=$BATS_TEST_TMPDIR/home
    local-cluster up --nodes 1 >&2
    export CX_CONFIG=$CX_CLUSTER_DIR/node-1/etc/config.yaml
    rm "$CX_CLUSTER_DIR"/node-1/certs/operator.*
    mkdir "$HOME"
    cx-ca issue --operator olga --role viewer --output ~/.config/caxton >&2
    run --separate-stderr cx-drain enter node-1 --force
    assert_error permission
    assert_equal "$(jq -r .error.hint <<<"$stderr")" "${issue/NAME/olga}"
    issue=$(jq -r '.error.hint | split(": ")[1]' <<<"$stderr")
    run bash -c "$issue"
    assert_success
    run --separate-stderr cx-drain enter node-1 --force
    assert_success
    run --separate-stderr cx-node run
    assert_error busy
    [[ $(jq -r .error.hint <<<"$stderr") == "it runs already; caxton local-cluster restart node-1 "* ]]
    local-cluster stop node-1 >&2
    run --separate-stderr cx-gossip members
    assert_error unavailable
    run bash -c "$(jq -r .error.hint <<<"$stderr")"
    assert_success
    cx-gossip members
}
