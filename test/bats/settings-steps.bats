#!/usr/bin/env bats
# Steps by signed order, in one cluster of three nodes that have opted in. There is no ssh: every login is refused.
# shellcheck disable=SC2016 # commands are expanded on the hosts
# bats file_tags=long

load common
load node

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export CLUSTER=$BATS_FILE_TMPDIR/cluster PKI=$BATS_FILE_TMPDIR/pki
    local name
    local-cluster up --no-watch --nodes 3 --dir "$CLUSTER" --base "$CX_NETWORK" >/dev/null
    CA=$(cx-config get ca_dir --raw --config "$CLUSTER/node-1/etc/config.yaml")
    export CA
    for name in owner admin operator; do
        cx-ca issue --ca-dir "$CA" --operator "the-$name" --role "$name" --output "$PKI/$name" >/dev/null
    done
    ln -s "$CLUSTER/node-2/certs" "$PKI/node-2"
    mkdir "$BATS_FILE_TMPDIR/bin"
    printf '#!/bin/sh\necho "root@host: Permission denied (publickey)." >&2\nexit 255\n' >"$BATS_FILE_TMPDIR/bin/ssh"
    chmod +x "$BATS_FILE_TMPDIR/bin/ssh"
}

teardown_file() {
    local-cluster down --dir "$CLUSTER" --purge >/dev/null || true
}

setup() {
    eval "$(local-cluster env node-1 --dir "$CLUSTER")"
    unset CX_REMOTE
    PATH=$BATS_FILE_TMPDIR/bin:$PATH
    export CX_CERT_DIR=$PKI/owner CX_RUNS=$BATS_TEST_TMPDIR/runs
    mark=$BATS_TEST_TMPDIR/mark
}

teardown() {
    rm -f "$CLUSTER"/node-*/etc/services/shop.yaml
}

# text [FILTER]: a step for node-2 that adds a line to $mark.
text() {
    jq -nc --arg mark "$mark" '{kind: "step", format: 1, cluster: "local", node: "node-2", at: (now | todate),
        expires: (now + 60 | todate), timeout_ms: 10000, key: ("58" + "66" * 31), command: ["sh", "-c", "echo ran >>\"$0\"", $mark]}
        | '"${1:-.}"
}

# ask_root ORDER: hands it to the follower of node-2, as a node that was broken into could.
ask_root() {
    jq -c '{op: "step", order: .}' <<<"$1" | (cd "$CLUSTER/node-2/data-settings" && /usr/bin/python3 -c '
import socket, sys
connection = socket.socket(socket.AF_UNIX)
connection.connect("socket")
connection.sendall(sys.stdin.buffer.read())
print(connection.makefile().readline(), end="")')
}

# assert_refused WHO FILTER MESSAGE
assert_refused() {
    run ask_root "$(order "$1" "$(text "$2")")"
    assert_regex "$(jq -r .error.message <<<"$output")" "$3"
}

describe_shop() { # NODE STEPS_BY
    mkdir -p "$CLUSTER/$1/etc/services"
    cat >"$CLUSTER/$1/etc/services/shop.yaml" <<END
steps_by: $2
drain: [sh, -c, "echo drain \$CX_NODE >>$mark"]
upgrade: [sh, -c, "echo upgrade \$CX_NODE \$CX_TO_VERSION >>$mark"]
END
}

@test "a step gets stdin and its words as they are, and gives back its output and exit status" {
    run --separate-stderr cx-config step node-2 -- sh -c 'cat; cx-config get node_id --raw; printf %s "$0" | od -An -tx1 >&2; exit 7' $'\xe9 $' <<<in
    assert_equal "$status" 7
    assert_output $'in\nnode-2'
    assert_equal "$(xargs <<<"$stderr")" "e9 20 24"

    head -c 1500000 /dev/urandom >"$mark"
    on-node node-3 -- cat <"$mark" >"$mark.back"
    cmp "$mark" "$mark.back"

    run -127 cx-config step node-2 -- no-such-program </dev/null
    run -0 cx-config step --dry-run node-2 -- rm "$mark"
    validate_schema cx-config-step
    assert [ -e "$mark" ]
}

@test "the audit log calls an owner an owner, and names a step by the id in root's log" {
    local id
    cx-config step node-2 -- logname-of-this-test </dev/null || true
    id=$(grep -h '"step_started".*logname-of-this-test' "$CLUSTER"/node-2/log/settings.log | jq -er .id)
    run jq -c --arg id "$id" 'select(.target == $id) | [.who, .role, .action]' "$CLUSTER/node-2/data/audit.log"
    assert_output '["operator/the-owner","owner","step"]'
}

@test "output comes while the command runs, a stdin that never ends does no harm, and the time limit stops the command" {
    mkfifo "$mark.stdin"
    on-node node-2 -- sh -c 'echo early; until [ -e "$0" ]; do sleep 0.1; done' "$mark" <>"$mark.stdin" >"$mark.out" 3>&- &
    wait_until 10 grep -q early "$mark.out"
    touch "$mark"
    wait $!

    run --separate-stderr cx-config step --timeout 1s node-2 -- sh -c 'echo $$ >"$0"; exec sleep 100' "$mark" </dev/null
    assert_error timeout
    assert [ ! -e "/proc/$(<"$mark")" ]
}

@test "an order runs once, and a step outlives its follower and its node" {
    local signed
    signed=$(order owner "$(text)")
    run ask_root "$signed"
    assert_json .changed true
    run ask_root "$signed"
    assert_json .changed false

    cx-config step node-2 -- sh -c 'echo before; until [ -e "$0" ]; do sleep 0.1; done; echo after' "$mark.go" </dev/null >"$mark.out" 3>&- &
    wait_until 10 grep -q before "$mark.out"
    local-cluster kill node-2 settings
    local-cluster kill node-2 node
    touch "$mark.go"
    local-cluster start node-2
    wait $!
    assert_equal "$(<"$mark.out")" $'before\nafter'
    run ask_root "$signed"
    assert_json .changed false
    assert_equal "$(<"$mark")" ran
}

@test "root refuses an order that is not for this node and now, or not an owner's" {
    assert_refused owner '.node = "node-3"' "is for node-3"
    assert_refused owner '.cluster = "other"' "of the cluster other"
    assert_refused owner '.at = (now - 120 | todate) | .expires = (now - 60 | todate)' "has expired"
    assert_refused owner '.kind = "settings"' "not a step"
    assert_refused node-2 . "not an operator's"
    assert_refused operator . "needs the role owner"
    assert_refused admin . "only an owner may order this command"
    describe_shop node-2 owner
    assert_refused admin '.command = ["caxton", "service", "drain", "shop"]' "only an owner may order the steps of shop"
    run ask_root "$(order owner "$(text)" | jq '.text |= sub("ran"; "other")')"
    assert_json .error.code cert_invalid

    cx-ca issue --ca-dir "$CA" --operator gone --role owner --output "$PKI/gone"
    cx-ca revoke --ca-dir "$CA" --operator gone
    distribute-crl
    assert_refused gone . revoked
    CX_CERT_DIR=$PKI/operator run -77 cx-config step node-2 -- touch "$mark"
    CX_CERT_DIR=$PKI/node-2 CX_CONFIG=$CLUSTER/node-2/etc/config.yaml run -77 cx-config step node-2 -- touch "$mark"
    assert [ ! -e "$mark" ]
}

@test "when neither an order nor ssh is possible, the message has both reasons and the command that helps" {
    run -0 on-node node-3 -- cx-config opt-out </dev/null
    run -69 on-node node-3 -- true </dev/null
    cp "$CLUSTER/node-1/certs/ca.crt" "$CLUSTER/node-3/data-settings/trust/"
    assert_output --regexp "node-3 has not opted in.*caxton config opt-in.*Permission denied"
    CX_CERT_DIR=$PKI/admin run -69 on-node node-3 -- true </dev/null
    assert_output --regexp "only an owner.*--role owner.*Permission denied"
    CX_SSH=ssh run -69 on-node node-3 -- true </dev/null
    refute_output --partial order
}

@test "rolling-restart restarts a node that carries its orders" {
    local before
    before=$(cx-node status --all --json | jq -c '[.nodes[].started_at]')
    # Nothing begins while one of the hosts can't be reached.
    CX_SSH=ssh run -69 rolling-restart --yes --nodes node-1,node-2
    assert_output --regexp "node-2.*nothing was changed"
    CX_SSH=ssh run -69 rolling-upgrade --yes --to "$(cx-node status --json | jq -r '.. | .version? | strings' | head -n 1)"
    assert_output --partial "nothing was changed"
    CX_SSH=ssh rolling-restart --dry-run --nodes node-2
    rolling-restart --yes --nodes node-2
    run cx-node status --all --json
    assert_json "[.nodes[].started_at] - $before | length" 1
    assert_json '[.nodes[].state] | unique' '["active"]'
}

@test "caxton runbook finds the team's runbooks" {
    local settings=$BATS_TEST_TMPDIR/settings
    run -64 caxton runbook who node-3
    printf '#!/bin/sh\nexec caxton on-node "$1" -- cx-config get node_id --raw\n' | install -D /dev/stdin "$settings/files/runbooks/who"
    cx-config apply "$settings"
    run -0 caxton runbook who node-3 </dev/null
    assert_output node-3
}

# bats test_tags=night
@test "an admin upgrades a service whose description allows it, and may run no other command" {
    describe_shop node-2 admin
    describe_shop node-3 admin
    export CX_CERT_DIR=$PKI/admin
    rolling-upgrade --service shop --to 2.0 --canary-duration 1s --batch-delay 0s --yes
    assert_equal "$(sort "$mark" | xargs)" "drain node-2 drain node-3 upgrade node-2 2.0 upgrade node-3 2.0"
    rm "$mark"
    run -69 rolling-run --service shop --yes -- touch "$mark"
    assert_output --partial "only an owner may order this command"
    assert [ ! -e "$mark" ]
}

# bats test_tags=night
@test "a command runs on when its caller is interrupted" {
    on-node node-2 -- sh -c 'echo begun; until [ -e "$0.go" ]; do sleep 0.1; done; echo more; touch "$0"' "$mark" </dev/null >"$mark.out" 3>&- &
    wait_until 10 grep -q begun "$mark.out"
    kill $!
    wait $! || true
    touch "$mark.go"
    wait_until 10 test -e "$mark"
}

# bats test_tags=night
@test "an owner restarts the node that a workstation asks first" {
    [[ ! -e /etc/caxton/config.yaml ]] || skip "this host is a node"
    cx-ca issue --operator eve --role owner --output "$HOME/.config/caxton"
    unset CX_CONFIG CX_CERT_DIR CX_RESTART
    run -0 caxton on-node node-1 -- cx-config get node_id --raw </dev/null
    assert_output node-1
    caxton rolling-restart --yes --nodes node-1 --health-timeout 30s
}

# bats test_tags=night
@test "node-failure does not take a host for gone that only refuses ssh" {
    local-cluster kill node-2 node
    run --separate-stderr caxton runbook node-failure node-2 --yes --incident-dir "$BATS_TEST_TMPDIR/incidents"
    local-cluster start node-2
    assert_equal "$status" 1
    assert_equal "$(jq -r .cause "$BATS_TEST_TMPDIR"/incidents/*.json)" no_login
}

# bats test_tags=night
@test "rolling-run, rotate-certs, a runbook and remove-node need no ssh, and a removed host takes no orders" {
    rolling-run --yes --nodes node-2 -- sh -c 'echo "$CX_NODE" >"$0"' "$mark"
    assert_equal "$(<"$mark")" node-2
    rotate-certs --yes
    cx-node checkpoint --node node-2
    printf 'not a database' | dd of="$CLUSTER/node-2/data/leases.db" conv=notrunc status=none
    caxton runbook data-corruption node-2 --yes --incident-dir "$BATS_TEST_TMPDIR/incidents" \
        --stop-command "local-cluster stop node-2 node" --start-command "local-cluster start node-2 node"
    compgen -G "$CLUSTER/node-2/data/leases.db.damaged-*"
    remove-node node-3 --yes
    assert [ ! -e "$CLUSTER/node-3/data-settings/trust/ca.crt" ]
    assert [ -e "$CLUSTER/node-3/etc/config.yaml.unfinished" ]
}
