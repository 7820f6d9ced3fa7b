#!/usr/bin/env bats
# What the procedures and runbooks stand on (libexec/lib), tried by small ones of the tests' own, without a cluster.
# shellcheck disable=SC2016 # what is in single quotes is expanded in the small scripts
# bats file_tags=default

load common

setup() {
    export CX_RUNS=$BATS_TEST_TMPDIR/runs CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml TMPDIR=$BATS_TEST_TMPDIR/tmp
    mkdir -p "$TMPDIR"
    printf '%s\n' 'cluster: test' 'node_id: node-1' "data_dir: $BATS_TEST_TMPDIR/data" "log_dir: $BATS_TEST_TMPDIR/log" \
        "run_dir: $BATS_TEST_TMPDIR/run" "cert_dir: $BATS_TEST_TMPDIR/certs" >"$CX_CONFIG"
}

# procedure LINE…: a script of these lines, over the library, as the program $small.
procedure() {
    small=$BATS_TEST_TMPDIR/small
    {
        printf '%s\n' '#!/usr/bin/env bash' 'set -euo pipefail' 'shopt -s inherit_errexit nullglob' \
            "source $CX_ROOT/libexec/lib/procedure.bash"
        printf '%s\n' "$@"
    } >"$small"
    chmod +x "$small"
}

@test "a tool that a signal ends is a failure of its step, and what is done after one is done" {
    local signal
    procedure 'parse_options "${@:2}"' 'dies() { bash -c "kill -s $signal \$\$"; }' 'signal=$1' \
        'on_failure() { echo "then: $1"; }' 'begin_run small "{}"' 'run_step a dies' 'end_run done'
    for signal in KILL TERM SEGV; do
        run --separate-stderr "$small" "$signal"
        assert_failure 1
        assert_output --partial "then: "
        refute_output --partial "interrupted"
    done
    [[ -z $(ls "$TMPDIR") ]]
}

@test "a failure after a step that was done already is not recorded for that step, so a resumed run does not repeat it" {
    procedure 'parse_options "$@"' 'works() { :; }' 'begin_run small "{}"' 'run_step a works' 'run_step a works' false
    run -1 --separate-stderr "$small"
    assert_equal "$(jq -r '"\(.step) \(.status)"' <<<"$output" | paste -sd,)" "small started,works started,works ok,small failed"
}

@test "a run that is stopped between two steps names its host, and no step" {
    procedure 'parse_options "$@"' 'begin_run small "{}"' 'node=node-2' 'kill -s TERM $$'
    run --separate-stderr "$small"
    assert_failure 143
    assert_regex "$stderr" "failed on node-2;"
}

@test "on a terminal a step says what came out in words, not in JSON" {
    procedure 'parse_options "$@"' 'looks() { detail='"'"'{"changed":false,"folder":"/srv","checks":[{"ok":true}]}'"'"'; }' \
        'counts() { detail='"'"'[{"ok":true}]'"'"'; }' 'begin_run small "{}"' 'run_step a looks' 'run_step a counts' 'end_run done'
    run script -qec "$small" /dev/null
    assert_success
    assert_output $'ok       looks\r\nok       counts\r\nDone, with no change.\r'
    run -0 "$small" --table
    assert_output --partial "a looks: ok  changed false, folder /srv"
    refute_output --partial '{'
}

@test "a procedure that a signal ends keeps everything as it is" {
    procedure 'parse_options "$@"' 'waits() { kill -s TERM $$; nap 60; }' \
        'on_failure() { echo "then: $1"; }' 'begin_run small "{}"' 'run_step a waits' 'end_run done'
    run --separate-stderr "$small"
    assert_failure 143
    refute_output --partial "then: "
    assert_output --partial "interrupted by a signal"
    [[ -z $(ls "$TMPDIR") ]]
}

@test "poll: a script that is interrupted while it asks still prints its last words" {
    run -143 --separate-stderr bash -euc 'source "$0/libexec/common.sh"
        trap "echo report; echo reason >&2" EXIT
        trap "exit 143" TERM
        interrupt() { kill $$; false; }
        poll 5 interrupt' "$CX_ROOT"
    assert_output report
    assert_equal "$stderr" reason
}

@test "of runs that begin within one second, the last one is found" {
    procedure 'parse_options "$@"' 'for _ in {1..8}; do' 'begun=$(cx-runs journal begin small --raw <<<"{}")' \
        '[[ $(find_run small) == "$begun" ]] || echo "$begun is not found"' 'done'
    run "$small"
    assert_success
    assert_output ""
}

@test "a run goes on when cx-runs is replaced by a release that has no journal" {
    mkdir "$BATS_TEST_TMPDIR/bin"
    cp "$CX_BUILD/cx-runs" "$BATS_TEST_TMPDIR/bin"
    procedure 'parse_options "$@"' 'ln -sf /bin/false "$CX_BUILD/cx-runs"' 'looks() { detail=$(find_run small); }' \
        'begin_run small "{}"' 'run_step a looks' 'end_run done'
    CX_BUILD=$BATS_TEST_TMPDIR/bin run -0 --separate-stderr "$small"
    assert_output "$(cat "$CX_RUNS"/small/*/journal.ndjson)"
    assert_line --index 2 --partial "$CX_RUNS/small/"
}

@test "a step does not begin when its record can't be stored" {
    procedure 'parse_options "$@"' 'changes() { touch "$CX_RUNS/changed"; }' 'begin_run small "{}"' 'ln -sf /dev/full "$journal"' \
        'run_step a changes' 'end_run done'
    run -1 --separate-stderr "$small"
    [[ $stderr == *"journal.ndjson"*"No space"* && ! -e $CX_RUNS/changed ]]
}

@test "root's runs on a host have one place, whatever the environment says" {
    a_service
    local words place=(cx-runs journal place --raw --log-dir "$BATS_TEST_TMPDIR/log" --cluster test)
    for words in --unset=HOME "HOME=$HOME" "XDG_STATE_HOME=$XDG_STATE_HOME"; do
        run -0 env -u CX_CONFIG -u XDG_STATE_HOME "$words" "${place[@]}"
        assert_output ~root/.local/state/cx/runs/test
    done
}

@test "a run is found in a place that new runs don't go to" {
    local begun
    begun=$(CX_RUNS=$HOME/.local/state/cx/runs/test cx-runs journal begin moved --raw <<<"{}")
    run -0 env -u CX_RUNS cx-runs journal find moved
    validate_schema cx-runs-journal-find
    assert_json .directory "$begun"
    assert_json '[.state, .interrupted]' '["failed",true]'
}

@test "a runbook whose step fails leaves a whole incident record, as JSON and as a page" {
    local page
    procedure "source $CX_ROOT/libexec/lib/runbook.bash" 'detect() { is_wrong "it is bad"; }' \
        'conclude() { cause=bad explained="it is bad"; add_action help "help it"; }' \
        'mitigate_help() { fail_step "no help"; }' 'parse_options "$@"' 'run_runbook'
    run --separate-stderr "$small" --yes --incident-dir "$BATS_TEST_TMPDIR/incidents"
    assert_failure 1
    page=$(echo "$BATS_TEST_TMPDIR"/incidents/*.md)
    grep -qF 'mitigate help: no help' "$page"
    output=$(<"${page%.md}.json")
    validate_schema incident
    assert_json '[.outcome, .cause, .unresolved]' '["not_ended","bad",["mitigate help: no help"]]'
    [[ $stderr == *"not ended; $page"* ]]
}

@test "a host keeps the newest 1,000 incident records, and files of other kinds" {
    local folder=$BATS_TEST_TMPDIR/data/incidents
    mkdir -p "$folder"
    touch -d '1 day ago' "$folder"/{1..999}.json
    touch -d '2 days ago' "$folder"/{oldest.json,oldest.md,notes.md}
    procedure "source $CX_ROOT/libexec/lib/runbook.bash" 'detect() { is_wrong "it is bad"; }' \
        'conclude() { cause=bad explained="it is bad"; add_action help "help it"; }' \
        'mitigate_help() { fail_step "no help"; }' 'parse_options "$@"' 'run_runbook'
    run -1 "$small" --yes
    assert_equal "$(find "$folder" -name '*.json' | wc -l)" 1000
    [[ ! -e $folder/oldest.json && ! -e $folder/oldest.md && -e $folder/notes.md ]]
}

# bats test_tags=ci
@test "security_audit warns before the CA's records outgrow a recovery kit" {
    local ca=$BATS_TEST_TMPDIR/ca
    mkdir "$BATS_TEST_TMPDIR/data"
    printf '%s\n' "ca_dir: $ca" "api_addr: $(free_loopback):$(free_port)" >>"$CX_CONFIG"
    cx-ca init
    cx-ca issue --node-id node-1 --output "$BATS_TEST_TMPDIR/certs"
    run --separate-stderr timeout 120 "$CX_ROOT/libexec/tasks/security_audit"
    assert_json 'any(.findings[]; .message | contains("recovery kit"))' false
    truncate -s 48M "$ca/ca.db"
    run --separate-stderr timeout 120 "$CX_ROOT/libexec/tasks/security_audit"
    assert_json '[.findings[] | select(.message | contains("recovery kit")).severity]' '["warning"]'
}

@test "a backup policy that can't be read is an error of the drill and of backup-failure, and not nothing wrong" {
    mkdir -p "$BATS_TEST_TMPDIR/policies"
    echo 'backup: {destinations: none}' >"$BATS_TEST_TMPDIR/policies/backup.yaml"
    touch "$BATS_TEST_TMPDIR/identity"
    run --separate-stderr dr-drill --identity "$BATS_TEST_TMPDIR/identity"
    assert_error config
    run --separate-stderr "$CX_ROOT/runbooks/backup-failure" --yes --incident-dir "$BATS_TEST_TMPDIR/incidents"
    assert_error config
}

# without_rights COMMAND…: also root must then obey the modes of files.
without_rights() {
    if ((EUID == 0)); then setpriv --inh-caps=-all --bounding-set=-dac_override,-dac_read_search "$@"; else "$@"; fi
}

@test "every runbook ends with 77 if it may not read the configuration, and so does a task that may not list its directory" {
    local file words
    mkdir -m 0 "$BATS_TEST_TMPDIR"/{data,log}
    for file in compact_database review_error_logs rotate_logs security_audit; do
        run --separate-stderr without_rights "$CX_ROOT/libexec/tasks/$file"
        assert_error permission
    done
    chmod 700 "$BATS_TEST_TMPDIR"/{data,log}
    chmod 0 "$CX_CONFIG"
    for file in "$CX_ROOT"/runbooks/*.md; do
        words=()
        if grep -q '^ *run_runbook needs_' "${file%.md}"; then words=(node-1); fi
        run --separate-stderr without_rights "${file%.md}" "${words[@]}"
        assert_error permission
    done
}

@test "review_error_logs names a log that it can't unpack" {
    mkdir -p "$BATS_TEST_TMPDIR"/{data,log}
    touch "$BATS_TEST_TMPDIR/log/node.log"
    echo damaged >"$BATS_TEST_TMPDIR/log/node.log.1.gz"
    run --separate-stderr "$CX_ROOT/libexec/tasks/review_error_logs"
    assert_json '[.findings[] | .severity, (.subject | sub(".*/"; ""))]' '["warning","node.log.1.gz"]'
}

@test "figures of a node that does not answer: the task says so, and those of before stay as they are" {
    local before
    mkdir -p "$BATS_TEST_TMPDIR"/{data,log/reports}
    before='{"node_id":"node-1","time":"2026-01-01T00:00:00Z"}'
    echo "$before" >"$BATS_TEST_TMPDIR/log/reports/samples.ndjson"
    run --separate-stderr "$CX_ROOT/libexec/tasks/analyze_performance_trends"
    assert_success
    assert_json '[.findings[] | select(.subject == "sample") | .severity]' '["warning"]'
    assert_equal "$(<"$BATS_TEST_TMPDIR/log/reports/samples.ndjson")" "$before"
}

# bats test_tags=ci
@test "security_audit: an API that answers strangers and speaks an old TLS is found, every time; without logs it waits for nobody" {
    local address number
    load fake
    mkfifo "$BATS_TEST_TMPDIR/stdin"
    make_ca "$BATS_TEST_TMPDIR/certs"
    make_cert "$BATS_TEST_TMPDIR/certs" "$BATS_TEST_TMPDIR/certs" node spiffe://test/node/node-1 node
    mkdir -p "$BATS_TEST_TMPDIR/data"
    address=$(free_loopback):$(free_port)
    echo "api_addr: $address" >>"$CX_CONFIG"
    start_daemon api openssl s_server -accept "$address" -cert "$BATS_TEST_TMPDIR/certs/node.crt" \
        -key "$BATS_TEST_TMPDIR/certs/node.key" -www -quiet
    wait_until 10 listens "${address%:*}" "${address#*:}"
    for number in 1 2 3; do
        # Its stdin never ends.
        run --separate-stderr timeout 30 "$CX_ROOT/libexec/tasks/security_audit" <>"$BATS_TEST_TMPDIR/stdin"
        assert_failure 1
        assert_json '[.facts.checks[] | select(.check | test("TLS|strangers")) | .ok]' '[true,false,false]'
    done
}

# here_is_there: the hosts of all nodes are this one.
here_is_there() {
    printf '%s\n' '#!/bin/bash' 'shift 2' 'exec "$@"' >"$BATS_TEST_TMPDIR/remote"
    chmod +x "$BATS_TEST_TMPDIR/remote"
    export CX_REMOTE=$BATS_TEST_TMPDIR/remote
}

# bats test_tags=long
@test "disk-full: what is large is found among thousands of folders, too" {
    need_right mount
    here_is_there
    mkdir -p "$BATS_TEST_TMPDIR"/{log,data}
    run --separate-stderr unshare --mount --propagation private bash -c 'mount -t tmpfs -o size=1m data "$1" && cd "$1"
        seq -f "agent-with-a-long-name-%g" 4000 | xargs mkdir && fallocate -l 1M agent-with-a-long-name-7/state
        "$0" node-1 --threshold 99 --dry-run' "$CX_ROOT/runbooks/disk-full" "$BATS_TEST_TMPDIR/data"
    assert_success
    output=$(tail -n 1 <<<"$output")
    assert_json '.detail | [.outcome, (.text | contains("name-7/state 1 MiB"))]' '["planned",true]'
}

# bats test_tags=long
@test "disk-full: on other disks it names blocks or inodes, the largest files and a deleted open one, and removes nothing" {
    need_right mount
    here_is_there
    mkdir -p "$BATS_TEST_TMPDIR"/{log,data,"my disk",small,scratch,policies}
    cd "$BATS_TEST_TMPDIR"
    echo "health_checks: {node_health: {ignore_mounts: ['$PWD/scr*']}}" >policies/health.yaml
    touch -d "3 days ago" log/node.log.1
    run --separate-stderr unshare --mount --propagation private bash -c '
        mount -t tmpfs -o size=10m disk "my disk" && mount -t tmpfs -o size=1m,nr_inodes=50 small small
        mount -t tmpfs -o size=1m scratch scratch && fallocate -l 1M scratch/all
        mkdir -p "my disk/shop/uploads" small/sessions
        touch small/sessions/{1..48}
        fallocate -l 6M "my disk/shop/uploads/video"
        fallocate -l 3M "my disk/shop/old.log.1"
        exec 5<"my disk/shop/old.log.1" && rm "my disk/shop/old.log.1"
        "$0" node-1 --threshold 89 --yes | tail -n 1
        test -s "my disk/shop/uploads/video" && test -e small/sessions/48' "$CX_ROOT/runbooks/disk-full"
    assert_success
    assert_json .detail.outcome not_ended
    assert_output --partial "90 % of the blocks of $PWD/my disk is used"
    assert_output --partial "100 % of the inodes of $PWD/small is used"
    assert_output --partial "$PWD/my disk/shop/uploads/video 6 MiB"
    assert_output --partial "most files: $PWD/small/sessions 49"
    assert_output --partial "deleted, but still open: $PWD/my disk/shop/old.log.1 3 MiB by "
    refute_output --partial "$PWD/scratch"
    [[ -e log/node.log.1 ]]
}

# stand_in NAME FILTER: a tool that prints this as its document.
stand_in() {
    local program
    mkdir -p "$BATS_TEST_TMPDIR/bin"
    for program in "$CX_BUILD"/cx-*; do
        [[ -e $BATS_TEST_TMPDIR/bin/${program##*/} ]] || ln -s "$program" "$BATS_TEST_TMPDIR/bin/"
    done
    jq -nc "$2" >"$BATS_TEST_TMPDIR/$1.json"
    rm -f "$BATS_TEST_TMPDIR/bin/$1"
    printf '%s\n' '#!/bin/bash' "exec cat '$BATS_TEST_TMPDIR/$1.json'" >"$BATS_TEST_TMPDIR/bin/$1"
    chmod +x "$BATS_TEST_TMPDIR/bin/$1"
}

# bats test_tags=long
@test "more agents, and more kinds of errors, than an argument of a program may hold: they are looked at all the same" {
    mkdir -p "$BATS_TEST_TMPDIR"/{data,log/reports}
    stand_in cx-agents '{agents: [range(3000) | {id: "an-agent-of-a-rather-long-name-\(. + 100000)", node_id: "node-1", state: "running", placement: "pinned",
        priority: "normal", capabilities: [], queued: 1, in_flight: 1, oldest_in_flight_seconds: 20, latency_ms: {p99: 1},
        processed: 1, failed: 0}]}'
    stand_in cx-gossip '{expected: 1, members: [{node_id: "node-1", status: "alive", addr: "127.0.0.1:1", tags: {role: "node"}}]}'
    stand_in cx-node '{nodes: [{node_id: "node-1", latency_ms: {p99: 1}, messages: {queued: 3000}, agents: {total: 3000, max: 10000}}]}'
    export CX_BUILD=$BATS_TEST_TMPDIR/bin
    run --separate-stderr "$CX_ROOT/libexec/tasks/architecture_review"
    assert_success
    assert_json '.facts.single_points | length' 3000
    run --separate-stderr "$CX_ROOT/runbooks/performance-degradation" --queue-limit 10 --slow-threshold 60s --dry-run --phase detect
    assert_failure 1
    assert_equal "$(tail -n 1 <<<"$output" | jq -r .detail.outcome)" found

    jq -nc 'range(500) | {time: (now - 60 | todate), level: "error", program: "cx-node", code: "io", message: ("x y z " * 60),
        event: (tostring | explode | map(. + 49) | implode)}' >"$BATS_TEST_TMPDIR/log/node.log"
    run --separate-stderr "$CX_ROOT/libexec/tasks/review_error_logs"
    assert_success
    assert_json '[(.findings | length), .facts.groups[0].new]' '[500,true]'
    rm "$BATS_TEST_TMPDIR/log/node.log"
    jq -nc '{time: (now - 50 | todate), level: "error", program: "cx-node", event: "a", code: "io", message: ("x y z " * 60)}' >"$BATS_TEST_TMPDIR/log/node.log"
    run --separate-stderr "$CX_ROOT/libexec/tasks/review_error_logs"
    assert_json '.facts.groups[0].new' false
}

@test "prometheus-rules: an option without its value is told" {
    run --separate-stderr prometheus-rules --file
    assert_error usage
}

# a_service: log_dir and data_dir belong to somebody else, as the package makes them; runs of root go to $XDG_STATE_HOME.
a_service() {
    ((EUID == 0)) || skip "only root writes into folders of others"
    unset CX_RUNS
    export XDG_STATE_HOME=$BATS_TEST_TMPDIR/state
    mkdir -p "$BATS_TEST_TMPDIR"/{log,data,victim}
    echo precious >"$BATS_TEST_TMPDIR/victim/file"
    chown 65534:65534 "$BATS_TEST_TMPDIR"/{log,data}
    chmod o+x "$BATS_RUN_TMPDIR" "$BATS_RUN_TMPDIR/test" "$BATS_TEST_TMPDIR" # they come as far as to their folders
}

@test "root keeps its runs out of a folder that a service owns, and follows no link that the service has put there" {
    a_service
    # As a service would do it that knows what root writes, and where.
    mkdir -p "$BATS_TEST_TMPDIR/log/runs"
    ln -s "$BATS_TEST_TMPDIR/victim" "$BATS_TEST_TMPDIR/log/runs/small"
    ln -s "$BATS_TEST_TMPDIR/victim/file" "$BATS_TEST_TMPDIR/log/runs/.lock"
    ln -s "$BATS_TEST_TMPDIR/victim/file" "$BATS_TEST_TMPDIR/log/runs/.bootstrap-lock"
    ln -s "$BATS_TEST_TMPDIR/victim" "$BATS_TEST_TMPDIR/data/incidents"
    chown -hR 65534:65534 "$BATS_TEST_TMPDIR"/{log/runs,data/incidents}
    procedure "source $CX_ROOT/libexec/lib/runbook.bash" 'detect() { is_wrong "it is bad"; }' \
        'conclude() { cause=bad explained="it is bad"; add_action help "help it"; }' \
        'mitigate_help() { fail_step "no help"; }' 'parse_options "$@"' 'run_runbook'
    run --separate-stderr "$small" --yes
    assert_failure 1
    run --separate-stderr bootstrap --log-dir "$BATS_TEST_TMPDIR/log" --cluster test --start-command false --bind-addr 0.0.0.0:1x
    assert_failure
    run find "$BATS_TEST_TMPDIR/victim"
    assert_output "$(printf '%s\n' "$BATS_TEST_TMPDIR/victim" "$BATS_TEST_TMPDIR/victim/file")"
    assert_equal "$(<"$BATS_TEST_TMPDIR/victim/file")" precious
    run find "$BATS_TEST_TMPDIR"/{log,data} ! -user 65534
    assert_output ""
    [[ -s $(echo "$XDG_STATE_HOME"/cx/runs/test/small/*/journal.ndjson) ]]
    # The record that could not be where it belongs is beside the journal.
    [[ -s $(echo "$XDG_STATE_HOME"/cx/runs/test/small/*/*-small-*.md) ]]
}

# bats test_tags=long
@test "root reads nothing by a link that a service has put into its folders" {
    local secret="secret of root" run
    a_service
    here_is_there
    procedure "source $CX_ROOT/libexec/lib/runbook.bash" 'detect() { is_wrong "it is bad"; }' \
        'conclude() { cause=bad explained="it is bad"; leaves "it is bad"; }' 'parse_options "$@"' 'run_runbook'
    run --separate-stderr "$small" --yes --recover-timeout 1s
    assert_failure 1
    yes "$secret" | head -n 7 >"$BATS_TEST_TMPDIR/victim/file"
    chmod 600 "$BATS_TEST_TMPDIR/victim/file"
    mkdir "$BATS_TEST_TMPDIR/certs"
    ln -sf "$BATS_TEST_TMPDIR/victim/file" "$BATS_TEST_TMPDIR/log/node.log"
    ln -sf "$BATS_TEST_TMPDIR/victim/file" "$BATS_TEST_TMPDIR/log/gossip.log"
    ln -sf "$BATS_TEST_TMPDIR/victim/file" "$BATS_TEST_TMPDIR/certs/node.crt"
    ln -sf "$BATS_TEST_TMPDIR/victim/file" "$(echo "$BATS_TEST_TMPDIR"/data/incidents/*.json)"
    chown -hR 65534:65534 "$BATS_TEST_TMPDIR"/{log,certs,data}

    "$small" --phase post_incident >"$BATS_TEST_TMPDIR/shown" 2>&1 || true
    "$CX_ROOT/runbooks/node-failure" node-1 --dry-run >>"$BATS_TEST_TMPDIR/shown" 2>&1 || true
    procedure 'on_node_in node-1 cert_dir cat node.crt' 'echo unreachable'
    "$small" >>"$BATS_TEST_TMPDIR/shown" 2>&1 || true
    grep -q '"step":"logs","status":"ok"' "$BATS_TEST_TMPDIR/shown"
    run grep -rl "$secret" "$BATS_TEST_TMPDIR"/{shown,state}
    assert_output ""
}

@test "what root starts as a service's user has neither root's terminal nor its environment, and ends with Ctrl-C" {
    a_service
    mkfifo "$BATS_TEST_TMPDIR/keys"
    procedure 'tty' 'exec 5<"$0"' 'as_owner "$1/data" bash -c "tty; env; ls -l /proc/self/fd; ps -o sid= -p \$\$ >\"\$1\"; sleep 60" - "$1/data/session"'
    TOKEN=precious SSH_AUTH_SOCK=/precious timeout --foreground 60 script -qec "$small $BATS_TEST_TMPDIR" /dev/null \
        <>"$BATS_TEST_TMPDIR/keys" >"$BATS_TEST_TMPDIR/shown" 3>&- &
    wait_until 20 test -s "$BATS_TEST_TMPDIR/data/session"
    printf '\003' >"$BATS_TEST_TMPDIR/keys"
    wait_until 20 session_is_empty "$(xargs <"$BATS_TEST_TMPDIR/data/session")"
    wait $! || true
    run grep -aE "precious|small" "$BATS_TEST_TMPDIR/shown"
    assert_output ""
    assert_equal "$(grep -a ^/dev/ "$BATS_TEST_TMPDIR/shown" | sort -u | wc -l)" 2 # two terminals
}

# session_is_empty PID: stricter than session_is_gone: not even a zombie is left.
session_is_empty() {
    [[ -z $(ps -o pid= -s "$1") ]]
}

# The ssh of these tests: the host at ADDRESS has the key `key-ADDRESS` and the configuration $BATS_TEST_TMPDIR/ADDRESS.yaml.
make_ssh() {
    printf '%s\n' '#!/bin/bash' "folder=$BATS_TEST_TMPDIR" >"$BATS_TEST_TMPDIR/ssh"
    cat >>"$BATS_TEST_TMPDIR/ssh" <<'SSH'
declare -A option=()
while [[ $1 == -* ]]; do
    [[ $1 != -G ]] || { echo "userknownhostsfile $folder/known_hosts"; exit; }
    [[ -n ${option[${2%%=*}]-} ]] || option[${2%%=*}]=${2#*=}
    shift 2
done
name=${option[HostKeyAlias]:-$1} known=${option[UserKnownHostsFile]:-$folder/known_hosts}
if [[ $(grep -s "^$name " "$known") != "$name key-$1" ]]; then
    if grep -qs "^$name " "$known"; then
        echo "Host key verification failed." >&2
        exit 255
    elif [[ ${option[StrictHostKeyChecking]} != accept-new ]]; then
        printf '%s\n' "No ED25519 host key is known for $name and you have requested strict checking." "Host key verification failed." >&2
        exit 255
    fi
    echo "$name key-$1" >>"$known"
fi
CX_CONFIG=$folder/$1.yaml exec bash -c "$2"
SSH
    chmod +x "$BATS_TEST_TMPDIR/ssh"
    export CX_SSH=$BATS_TEST_TMPDIR/ssh
}

# node_is_at ADDRESS: what gossip says of node-2.
node_is_at() {
    jq -nc --arg addr "$1:7946" '{members: [{node_id: "node-2", status: "alive", addr: $addr, tags: {}}]}' >"$BATS_TEST_TMPDIR/cx-gossip.json"
}

# bats test_tags=long
@test "on-node: a host gets a command and its stdin only once it has shown that it is the node's, whatever gossip says" {
    local number
    load fake
    make_ssh
    stand_in cx-gossip null
    make_ca "$BATS_TEST_TMPDIR/ca"
    for number in 1 2 3; do
        make_cert "$BATS_TEST_TMPDIR/ca" "$BATS_TEST_TMPDIR/certs-$number" node "spiffe://test/node/node-$number" node
        printf '%s\n' "cert_dir: $BATS_TEST_TMPDIR/certs-$number" "node_id: node-$number" >"$BATS_TEST_TMPDIR/10.0.0.$number.yaml"
    done
    export CX_CONFIG=$BATS_TEST_TMPDIR/10.0.0.1.yaml CX_BUILD=$BATS_TEST_TMPDIR/bin
    node_is_at 10.0.0.3
    run --separate-stderr on-node node-2 -- tee "$BATS_TEST_TMPDIR/got" <<<identity
    assert_failure 69
    [[ $stderr == *"has not shown that it is node-2"*"ssh -o HostKeyAlias=node-2 10.0.0.3"* ]]
    cp "$BATS_TEST_TMPDIR/certs-2/node.crt" "$BATS_TEST_TMPDIR/certs-3/" # everybody may have that
    run --separate-stderr on-node node-2 -- tee "$BATS_TEST_TMPDIR/got" <<<identity
    assert_failure 69
    [[ ! -e $BATS_TEST_TMPDIR/got && ! -e $BATS_TEST_TMPDIR/known_hosts ]]

    # Everybody can also make a request with the node's public key and the right number, but not its signature.
    node_is_at 10.0.0.2
    install /dev/stdin "$BATS_TEST_TMPDIR/bin/openssl" <<'END'
#!/bin/bash
[[ $2 == -new ]] || exec /usr/bin/openssl "$@"
{ /usr/bin/openssl "$@" -outform der | head -c -6 && printf forged; } | /usr/bin/openssl req -inform der
END
    run --separate-stderr on-node node-2 -- true
    assert_failure 69
    [[ $stderr == *"does not have the key"* ]]
    rm "$BATS_TEST_TMPDIR/bin/openssl"

    run --separate-stderr on-node node-2 -- cat <<<identity
    assert_success
    assert_output identity
    assert_equal "$(<"$BATS_TEST_TMPDIR/known_hosts")" "node-2 key-10.0.0.2"

    node_is_at 10.0.0.3
    run --separate-stderr on-node node-2 -- tee "$BATS_TEST_TMPDIR/got" <<<identity
    assert_failure 69
    [[ $stderr == *"ssh-keygen -R node-2"* && ! -e $BATS_TEST_TMPDIR/got ]]
}

@test "on-node: a login that ssh refuses at the first contact is not blamed on the host key" {
    load fake
    stand_in cx-gossip null
    node_is_at 10.0.0.2
    echo "node_id: node-1" >"$BATS_TEST_TMPDIR/config.yaml"
    install /dev/stdin "$BATS_TEST_TMPDIR/ssh" <<'END'
#!/bin/bash
if [[ $* == *accept-new* ]]; then
    printf 'ops@10.0.0.2: Permission denied (publickey).\r\n'
else
    printf '%s\n' "No ED25519 host key is known for node-2 and you have requested strict checking." "Host key verification failed."
fi >&2
exit 255
END
    export CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml CX_BUILD=$BATS_TEST_TMPDIR/bin CX_SSH=$BATS_TEST_TMPDIR/ssh
    run --separate-stderr on-node node-2 -- true </dev/null
    assert_failure 69
    [[ $stderr == *"ssh refused the login: ops@10.0.0.2: Permission denied (publickey). ("*sudo* && $stderr != *"host key"* ]]
}

@test "root's incident record in a service's folder belongs to the service" {
    a_service
    procedure "source $CX_ROOT/libexec/lib/runbook.bash" 'detect() { is_wrong "it is bad"; }' \
        'conclude() { cause=bad explained="it is bad"; leaves "it is bad"; }' 'parse_options "$@"' 'run_runbook'
    run --separate-stderr "$small" --yes --recover-timeout 1s
    assert_failure 1
    run stat -c '%u:%g %a' "$BATS_TEST_TMPDIR/data/incidents" "$BATS_TEST_TMPDIR"/data/incidents/*
    assert_output "$(printf '%s\n' "65534:65534 750" "65534:65534 640" "65534:65534 640")"
}

@test "what killed procedures left in the temporary folder goes with the next one of the same user" {
    local boot
    boot=$(</proc/sys/kernel/random/boot_id)
    mkdir -p "$TMPDIR"/cx-procedure-{aaaaaa,bbbbbb,cccccc} "$CX_RUNS/small/20200101T000000Z-small-0000" "$CX_RUNS/small/new"
    echo "999999999 1 $boot" >"$TMPDIR/cx-procedure-aaaaaa/pid"
    echo "$$ $(cut -d' ' -f22 /proc/$$/stat) $boot" >"$TMPDIR/cx-procedure-bbbbbb/pid"
    ln -s "$BATS_TEST_TMPDIR/data" "$TMPDIR/cx-procedure-dddddd"
    touch -d '401 days ago' "$CX_RUNS/small/20200101T000000Z-small-0000"
    procedure 'parse_options "$@"' 'works() { :; }' 'begin_run small "{}"' 'run_step a works' 'end_run done'
    run "$small" --dry-run
    [[ -e $TMPDIR/cx-procedure-aaaaaa ]]
    run "$small"
    assert_success
    assert_equal "$(cd "$TMPDIR" && echo *)" "cx-procedure-bbbbbb cx-procedure-cccccc cx-procedure-dddddd"
    [[ -e $CX_RUNS/small/new && ! -e $CX_RUNS/small/20200101T000000Z-small-0000 ]]
}

@test "host-look: a daemon's last words are found in the log that the units of systemd share" {
    mkdir -p "$BATS_TEST_TMPDIR/log"
    jq -nc '["cx-gossip", "cx-node", "cx-health"][] as $program | range(20) | {time: (now | todate), level: "info", program: $program, event: "e\(.)"}' \
        >"$BATS_TEST_TMPDIR/log/caxton.log"
    echo "Segmentation fault" >>"$BATS_TEST_TMPDIR/log/caxton.log"
    run --separate-stderr bash "$CX_ROOT/libexec/lib/host-look"
    assert_success
    assert_json '.logs | [.gossip, .node | map(select(type == "object" and .program != "cx-health")) | [.[0].program, .[0].event, length]]' \
        '[["cx-gossip","e8",12],["cx-node","e8",12]]'
    assert_json '.logs.node | last' "Segmentation fault"
}

# concludes CAUSE RUNBOOK…: what it finds out, with nothing but ssh to reach others.
concludes() {
    run --separate-stderr env -u CX_REMOTE CX_SSH="$BATS_TEST_TMPDIR/ssh" "$CX_ROOT/runbooks/$2" "${@:3}" --dry-run
    assert_success
    output=$(jq -c 'select(.step == "cause" and .status == "ok") | .detail' <<<"$output")
    assert_json .cause "$1"
}

# bats test_tags=ci
@test "while the gossip agent of this host is down, runbooks take no other host for gone, and mend this one without ssh" {
    printf '%s\n' '#!/bin/bash' 'echo "ssh: Could not resolve hostname" >&2' 'exit 255' >"$BATS_TEST_TMPDIR/ssh"
    chmod +x "$BATS_TEST_TMPDIR/ssh"
    mkdir -p "$BATS_TEST_TMPDIR"/{data,log,run}
    stand_in cx-node '{ok: true, databases: []}' # whole
    export CX_BUILD=$BATS_TEST_TMPDIR/bin
    concludes process_crashed node-failure node-1
    assert_json '.actions | length' 1
    concludes agent_here node-failure node-2
    concludes node_down network-partition
}

@test "disk-full: on the very host whose logs have filled the disk it makes room, and is found again" {
    need_right mount
    here_is_there
    unset CX_RUNS
    export XDG_STATE_HOME=$BATS_TEST_TMPDIR/state
    mkdir -p "$BATS_TEST_TMPDIR"/{log,data}
    # shellcheck disable=SC2016 # expanded there
    run --separate-stderr unshare --mount --propagation private bash -c 'mount -t tmpfs -o size=1m tmpfs "$1/log"
        head -c 2M /dev/zero >"$1/log/node.log.1" 2>/dev/null
        touch -d "3 days ago" "$1/log/node.log.1"
        "$2" node-1 --yes
        echo "status $?"
        ls "$1/log"
        "$2" node-1 --phase post_incident' bash "$BATS_TEST_TMPDIR" "$CX_ROOT/runbooks/disk-full"
    assert_line "status 1" # room there is; the node does not answer
    refute_line node.log.1
    output=$(sed '1,/^runs$/d' <<<"$output")
    assert_json '[.cause, .changes[0].step]' '["logs","remove_logs"]'
}

@test "on-node: stdin is passed on, also when it is a socket" {
    here_is_there
    # shellcheck disable=SC2016 # python
    run --separate-stderr /usr/bin/python3 -c '
import socket, subprocess
here, there = socket.socketpair()
there.send(b"said\n")
there.close()
print(subprocess.run(["on-node", "node-1", "--", "cat"], stdin=here, capture_output=True, text=True, check=True).stdout)'
    assert_success
    assert_output said
}

@test "on-node: a command for this host's own node runs without ssh, network or membership" {
    export CX_SSH=false
    run --separate-stderr on-node node-1 -- echo here
    assert_success
    assert_output here
}

@test "bootstrap: on a host without a configuration the node has the host's name" {
    local address
    address=$(free_loopback)
    rm "$CX_CONFIG"
    run --separate-stderr bootstrap --dry-run --yes --bind-addr "$address:7946" --api-addr "$address:8080" \
        --data-dir "$BATS_TEST_TMPDIR/data" --cert-dir "$BATS_TEST_TMPDIR/certs" --log-dir "$BATS_TEST_TMPDIR/log" \
        --run-dir "$BATS_TEST_TMPDIR/run"
    assert_success
    output=$(jq -c 'select(.step == "initialize_seed_node" and .status == "ok").detail' <<<"$output")
    assert_json .node_id "$(uname -n | cut -d. -f1)"
}

@test "a damaged pid file names no process, and ends no script" {
    local text
    for text in '' . 'self 1 2' '../tmp 1 2' "$$"; do
        echo "$text" >"$BATS_TEST_TMPDIR/pid"
        run bash -c 'set -euo pipefail; source "$1"; read_pid "$2" || echo none' - "$CX_ROOT/libexec/common.sh" "$BATS_TEST_TMPDIR/pid"
        assert_output none
    done
}

@test "the owner of a folder is found behind a link that only root may write" {
    ((EUID == 0)) || skip "needs root"
    mkdir -p "$BATS_TEST_TMPDIR/theirs/below"
    chown 1234:1234 "$BATS_TEST_TMPDIR/theirs"
    run bash -c 'source "$1"; exec 7<"$2"; find_owner "/proc/$$/fd/7/file"; echo "$owner"' - \
        "$CX_ROOT/libexec/lib/core/owner.bash" "$BATS_TEST_TMPDIR/theirs/below"
    assert_output 1234:1234
}
