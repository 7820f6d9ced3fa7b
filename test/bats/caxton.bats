#!/usr/bin/env bats
# The front command: its table, and `server start`, here with stand-ins for the two daemons.

load common

# stand_in NAME STATUS: a daemon that tells what it is asked, and ends with STATUS on SIGTERM.
stand_in() {
    cat >"$BATS_TEST_TMPDIR/bin/$1" <<END
#!/usr/bin/env bash
echo "$1 \$*"
trap 'echo $1 TERM; exit $2' TERM
trap 'echo $1 HUP' HUP
echo \$\$ >"$BATS_TEST_TMPDIR/$1.pid"
while :; do sleep 0.05; done
END
    chmod +x "$BATS_TEST_TMPDIR/bin/$1"
}

start_stand_ins() {
    mkdir "$BATS_TEST_TMPDIR/bin"
    printf '#!/bin/sh\necho "cx-join $*"\n' >"$BATS_TEST_TMPDIR/bin/cx-join"
    chmod +x "$BATS_TEST_TMPDIR/bin/cx-join"
    stand_in cx-gossip 0
    stand_in cx-node "$1"
    export CX_BUILD=$BATS_TEST_TMPDIR/bin
    start_daemon caxton caxton server start --config /c.yaml "${@:2}"
    wait_until 5 test -s "$BATS_TEST_TMPDIR/cx-gossip.pid"
    wait_until 5 test -s "$BATS_TEST_TMPDIR/cx-node.pid"
}

log_has() {
    grep -q "$1" "$BATS_TEST_TMPDIR/caxton.log"
}

# assert_fits: no line of the output is longer than 80 characters.
assert_fits() {
    assert_equal "$(jq -Rr 'select(rtrimstr("\r") | length > 80)' <<<"$output")" ""
}

@test "without a word, one screen has the thirteen everyday words; the help of each names it, and fits a terminal" {
    local word words
    run -0 caxton
    assert_output "$(caxton --help)"
    assert_fits
    (($(wc -l <<<"$output") <= 24))
    mapfile -t words < <(awk '$1 == "caxton" { print $2 }' <<<"$output")
    assert_equal "${#words[@]} ${words[*]:0:2}" "13 setup bootstrap"
    for word in "${words[@]}"; do
        run -0 timeout 60 script -qec "caxton $word --help" /dev/null </dev/null
        assert_line --index 0 --partial "caxton $word"
        assert_fits
    done
}

@test "--all lists the commands by topic, without other spellings" {
    run -0 caxton --all
    assert_fits
    assert_line "Agents and messages:"
    assert_line --regexp '^  backup kit +write'
    refute_line --regexp '^  security gen-cert '
}

@test "a usage error names the words that were typed" {
    local words
    for words in restore "alerts test" "config show" "backup kit check" "backup drill" "runbook disk-full"; do
        # shellcheck disable=SC2086 # words
        run --separate-stderr caxton $words --xyzzy
        assert_error usage
        [[ $(jq -r .error.hint <<<"$stderr") == "caxton $words --help"* ]] || fail "$stderr"
    done
    run -64 timeout 60 script -qec "caxton silence" /dev/null </dev/null
    refute_output --partial cx-health
    # The tools that a script runs keep their names.
    CX_WORDS="dr-drill=caxton backup drill" run -0 cx-restore run --help
    assert_line --index 0 --partial "cx-restore run"
}

@test "the version is told as every tool does" {
    run caxton --version
    assert_output "caxton $(cx-config --version | cut -d' ' -f2)"
}

@test "health alone runs all checks, with the options that follow; a command of cx-health is passed on" {
    mkdir "$BATS_TEST_TMPDIR/bin"
    printf '#!/bin/sh\necho "$*"\n' >"$BATS_TEST_TMPDIR/bin/cx-health"
    chmod +x "$BATS_TEST_TMPDIR/bin/cx-health"
    export CX_BUILD=$BATS_TEST_TMPDIR/bin
    run caxton health
    assert_output "all --all"
    run caxton health --json
    assert_output "all --all --json"
    run caxton health alerts --active
    assert_output "alerts --active"
    run caxton health --help
    assert_output -- "--help"
}

@test "logs: the last lines of this host's daemons, with the options of tail" {
    export CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml
    echo "log_dir: $BATS_TEST_TMPDIR/log" >"$CX_CONFIG"
    mkdir "$BATS_TEST_TMPDIR/log"
    run --separate-stderr caxton logs
    assert_error not_found
    seq 20 >"$BATS_TEST_TMPDIR/log/caxton.log"
    run caxton logs -n 2
    assert_output "$(printf '19\n20')"
    run --separate-stderr caxton logs shop
    assert_error usage
}

@test "logs: a terminal gets words that fit, without control characters, and a pipe gets the records" {
    cd "$BATS_TEST_TMPDIR"
    export CX_CONFIG=$PWD/config.yaml
    echo "log_dir: $PWD" >"$CX_CONFIG"
    jq -nc '{time: "2026-01-02T03:04:05.678Z", level: "warn", program: "cx-node"} + (
        {event: "ready", ok: false, line: "a\u001b[2Jb"},
        {event: "alert", alert: {name: "node_down", subject: "two", state: "firing", message: ("no answer " * 20)}})' >caxton.log
    echo '{"torn' >>caxton.log
    run -0 caxton logs
    assert_output "$(<caxton.log)"
    run -0 timeout 60 script -qec "caxton logs" /dev/null </dev/null
    assert_fits
    assert_line --partial "2026-01-02T03:04:05Z WARN cx-node ready ok=false line=a [2Jb"
    assert_line --partial "node_down two firing: no answer"
    assert_line --partial '{"torn'
}

@test "restore: the word alone restores nothing, and names the choices" {
    run --separate-stderr caxton restore --json --config "$BATS_TEST_TMPDIR/none.yaml"
    assert_error usage
    [[ $stderr == *--path*--service*--latest* ]]
}

@test "every row of the table runs a program of ours and a command that it has" {
    local words command program PATH=$PATH:$CX_ROOT/runbooks
    while IFS='|' read -r words command _; do
        read -r program _ <<<"$command"
        [[ $program != @(server_start|show_logs) ]] || continue
        type -P "$program" >/dev/null || fail "$words: $program is not there"
        # shellcheck disable=SC2086 # words
        run caxton $words --help
        assert_success
    done < <(caxton --table)
}

@test "help WORDS explains those words" {
    run -0 caxton help restore
    assert_output "$(caxton restore --help)"
    run -0 caxton help backup
    assert_output --partial "backup now"
}

@test "a link to the dashboard on loopback comes with the tunnel that leads there" {
    cd "$BATS_TEST_TMPDIR"
    echo "run_dir: $PWD" >config.yaml
    echo '{"url": "http://127.0.0.1:9190/", "key": null}' >dashboard.json
    run -0 timeout 60 script -qec "caxton dashboard --config config.yaml" /dev/null </dev/null
    assert_output --partial "ssh -L 9190:127.0.0.1:9190 HOST"
}

@test "a person who types only --discard-old gets no restore of the node" {
    run -64 timeout 60 script -qec "caxton restore --discard-old" /dev/null </dev/null
    assert_output --partial "say what to restore"
}

@test "an unknown word is a usage error" {
    run --separate-stderr caxton cluster dance
    assert_error usage
    run --separate-stderr caxton server start --bootstrap --join a:1
    assert_error usage
    run --separate-stderr caxton server start --config
    assert_error usage
}

@test "half a command lists what may follow, a mistyped word the nearest one" {
    run caxton queue --help
    assert_success
    assert_output --partial "queue stats"
    assert_output --partial "queue drain"
    refute_output --partial "cluster members"

    local words message hint
    while IFS='|' read -r words message hint; do
        # shellcheck disable=SC2086 # words
        run --separate-stderr caxton $words
        assert_error usage
        [[ $(jq -r .error.message <<<"$stderr") == *"$message"* ]] || fail "$words: $stderr"
        [[ $(jq -r .error.hint <<<"$stderr") == *"$hint"* ]] || fail "$words: $stderr"
    done <<'END'
cluster|'cluster' alone|leave, members, ping
cluster upgrade|'cluster upgrade' alone|one of rollback, status
cluster upgrade stetus --json|cluster upgrade stetus|did you mean 'cluster upgrade status'?
clustr members|clustr|did you mean 'cluster'?
cluster membres --json|cluster membres|did you mean 'cluster members'?
xyzzy plugh|xyzzy|caxton --all
deploy x.json|deploy|did you mean 'agents deploy'?
watch https://example.org|watch|setup --yes --website URL
backup usage|backup usage|backup list
members|members|did you mean 'cluster members'?
runs stop shop.import|runs stop|did you mean 'jobs stop'?
cluster --json|'cluster' alone|members
--versoin|no such command: --versoin|did you mean '--version'?
END
}

@test "server start: runs agent and node with the same configuration, and joins every address" {
    start_stand_ins 0 --join a.example:7946,b.example:7946

    log_has "cx-gossip agent --config /c.yaml --join a.example:7946 --join b.example:7946"
    log_has "cx-node run --config /c.yaml"
    # Before both: what a host that is to join may lack.
    assert_equal "$(head -n 1 "$BATS_TEST_TMPDIR/caxton.log")" \
        "cx-join enroll --config /c.yaml --seed a.example:7946 --seed b.example:7946"
}

@test "server start: a host that can't become a member starts nothing, and ends with the reason's status" {
    export CX_CONFIG=$BATS_TEST_TMPDIR/none.yaml
    cat >"$CX_CONFIG" <<<"cert_dir: $BATS_TEST_TMPDIR/none"
    run --separate-stderr caxton server start --join "$(free_loopback):7946"
    assert_error not_found
}

@test "server start: SIGTERM ends the node, then the agent, with the node's status" {
    start_stand_ins 3 --bootstrap

    stop_daemon caxton TERM

    assert_equal "$daemon_status" 3
    run grep TERM "$BATS_TEST_TMPDIR/caxton.log"
    assert_line --index 0 "cx-node TERM"
    assert_line --index 1 "cx-gossip TERM"
}

@test "server start: SIGHUP reaches both, and both go on" {
    start_stand_ins 0 --bootstrap

    kill -HUP "$daemon_pid"

    wait_until 5 log_has "cx-node HUP"
    wait_until 5 log_has "cx-gossip HUP"
    is_running "$daemon_pid"
}

@test "server start: the end of one ends the other" {
    local victim other
    for victim in cx-gossip cx-node; do
        rm -rf "${BATS_TEST_TMPDIR:?}"/{bin,cx-*.pid}
        start_stand_ins 0 --bootstrap
        other=cx-node
        [[ $victim != cx-node ]] || other=cx-gossip

        kill -KILL "$(<"$BATS_TEST_TMPDIR/$victim.pid")"

        wait_until 5 is_gone "$(<"$BATS_TEST_TMPDIR/$other.pid")"
        wait_until 5 is_gone "$daemon_pid"
        stop_daemon caxton
        assert_equal "$daemon_status" 137
    done
}

@test "server start: killed itself, it leaves neither behind" {
    start_stand_ins 0 --bootstrap

    kill -KILL "$daemon_pid"

    wait_until 5 is_gone "$(<"$BATS_TEST_TMPDIR/cx-gossip.pid")"
    wait_until 5 is_gone "$(<"$BATS_TEST_TMPDIR/cx-node.pid")"
}
