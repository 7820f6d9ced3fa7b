#!/usr/bin/env bats
# Several people change several services: ops works on node-1, and the owner eve on node-2. Each host logs what is installed there.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey

setup_file() {
    begin_journey 3
    make_cluster 3
    add_service shop
    add_service blog
    add_service wiki
    give_certificate node-2 eve owner
}

# give_certificate NODE NAME ROLE: ops of that host is this person from now on.
give_certificate() {
    as_user node-1 "sudo cx-ca issue --operator $2 --role $3 --output /tmp/$2 >&2; sudo tar -cC /tmp/$2 ." |
        as_user "$1" 'mkdir -p .config/caxton; tar -xC .config/caxton'
}

# add_service NAME: its upgrade waits while there is a file /run/hold-NAME.
add_service() {
    local name
    for name in node-{1,2,3}; do
        echo 1 >"$MACHINES/$name/srv/$1.version"
        printf '%s\n' '[Service]' 'ExecStart=/bin/sleep infinity' '[Install]' WantedBy=multi-user.target \
            >"$MACHINES/$name/etc/systemd/system/$1.service"
        install /dev/stdin "$MACHINES/$name/usr/local/bin/install-version" <<'END'
#!/bin/sh
echo "$CX_SERVICE:$CX_TO_VERSION" >>/srv/installed
while [ -e "/run/hold-$CX_SERVICE" ]; do sleep 0.2; done
echo "$CX_TO_VERSION" >"/srv/$CX_SERVICE.version"
END
        on "$name" systemctl enable --quiet --now "$1"
    done
    printf '%s\n' "unit: $1.service" 'upgrade: [/usr/local/bin/install-version]' "version: [/bin/cat, /srv/$1.version]" 'steps_by: admin' |
        as_user node-1 "sudo caxton edit services/$1 --from -" >&2
}

setup() {
    local name
    for name in node-{1,2,3}; do : >"$MACHINES/$name/srv/installed"; done
    quick="--canary-duration 0s --batch-delay 0s"
}

upgrade() { # NODE WORD…
    as_user "$1" "sudo caxton rolling-upgrade --yes ${*:2}"
}

# start_typing DAEMON NODE COMMAND
start_typing() {
    start_daemon "$1" bash -c "$(declare -f on as_user); as_user \"\$@\"" - "${@:2}"
}

await_line() { # DAEMON PATTERN
    wait_until 180 grep -q "$2" "$BATS_TEST_TMPDIR/$1.log" || fail "$(tail "$BATS_TEST_TMPDIR/$1.log")"
}

await_success() { # DAEMON
    wait "$(pid_of "$1")" || fail "$(tail "$BATS_TEST_TMPDIR/$1.log")"
}

await_install() { # NODE SERVICE:VERSION
    wait_until 180 grep -qx "$2" "$MACHINES/$1/srv/installed"
}

assert_versions() { # SERVICE VERSION…
    assert_equal "$(cat "$MACHINES"/node-{1,2,3}/srv/"$1".version | xargs)" "${*:2}"
}

assert_installed() { # NODE SERVICE:VERSION…
    assert_equal "$(xargs <"$MACHINES/$1/srv/installed")" "${*:2}"
}

# kill_run NODE: kills the run itself, not only its terminal.
kill_run() {
    on "$1" pkill -KILL -u root -f 'rolling-upgrade --yes --service'
}

last_run() { # SERVICE
    as_user node-2 "caxton runs $1" | jq -r '.runs[0].id'
}

# log_in COMMAND: ops types it into a terminal on node-1. The unit `login` ends as a login session does.
log_in() {
    screen=$MACHINES/node-1/srv/screen
    rm -f "$screen"
    on node-1 sh -c 'rm -f /run/keys; mkfifo -m 666 /run/keys'
    on node-1 systemd-run --quiet --collect --unit login --uid ops --property SendSIGHUP=yes --property StandardOutput=file:/srv/screen \
        --setenv "TYPED=$1" sh -c 'exec script -qec "$$TYPED" /dev/null <>/run/keys'
}

press() { # KEYS
    on node-1 sh -c 'printf "$0" >/run/keys' "$1"
}

await_screen() { # PATTERN
    wait_until 90 grep -q "$1" "$screen" || fail "$(tail "$screen")"
}

# has_leftovers CHECK…: exactly these name something in the status on node-3.
has_leftovers() {
    [[ $(as_user node-3 'sudo caxton status' | jq -r '[.checks[] | select(.leftovers).name] | join(" ")') == "$*" ]]
}

has_ended_well() { # SERVICE
    as_user node-2 "caxton runs $1" | jq -e '.runs[0].status == "ok"'
}

@test "unit: a command keeps its input, output, status, environment, directory and user, also without the right to a unit" {
    local look='cat; echo "$WORD $PWD $(id -un) $(grep -c cx-run-try /proc/self/cgroup)"; echo oops >&2; exit 7'
    run --separate-stderr as_user node-1 "echo in | sudo WORD=a cx-runs exec try -- sh -c '$look'"
    assert_failure 7
    assert_output --regexp $'^in\na /home/ops root [1-9]$'
    [[ $stderr == *oops ]]
    run --separate-stderr as_user node-1 "echo in | WORD=b cx-runs exec try -- sh -c '$look'"
    assert_failure 7
    assert_output $'in\nb /home/ops ops 0'
    assert_equal "$stderr" oops

    assert_equal "$(as_user node-1 'set -o pipefail; cx-runs exec try -- seq 200000 | head -n 1 && echo whole')" $'1\nwhole'
    assert_equal "$(as_user node-1 'cx-runs exec try -- seq 200000 | cksum')" "$(seq 200000 | cksum)"
}

@test "rolling: Ctrl-C stops with no copy out, the status names the way on, and that outlives its login session" {
    local resume
    on node-2 touch /run/hold-wiki
    on node-3 touch /run/hold-wiki
    log_in "trap : INT; sudo caxton rolling-upgrade --service wiki --to 2 --canary node-2 --batch-delay 0s; echo status \$?"
    await_screen 'y/N'
    press 'y\n'
    await_install node-2 wiki:2
    press '\003'
    await_screen 'stopping when'
    has_leftovers
    on node-2 rm /run/hold-wiki
    await_screen 'status 130'
    assert_versions wiki 1 2 1
    wait_until 10 has_leftovers unfinished_runs service_versions
    run as_user node-3 "script -qec 'sudo caxton status' /dev/null" </dev/null
    assert_failure 1
    assert_output --partial "rolling-upgrade --rollback"
    assert_output --partial "not healthy: wiki"

    run --separate-stderr as_user node-3 'sudo caxton status'
    validate_schema cx-health
    resume=$(jq -r 'first(.advice[] | select(.check == "unfinished_runs")).command' <<<"$output")
    log_in "sudo $resume --canary-duration 0s --timeout 10m"
    await_install node-3 wiki:2
    on node-1 systemctl stop login
    on node-3 rm /run/hold-wiki
    wait_until 120 has_ended_well wiki || fail "$(tail "$screen")"
    assert_versions wiki 2 2 2
    has_leftovers
}

@test "rolling: a second Ctrl-C leaves a copy out, which the status names; without sudo, the rollback outlives its terminal" {
    on node-2 touch /run/hold-wiki
    log_in "trap : INT; caxton rolling-upgrade --service wiki --to 3 --canary node-2 --yes; echo status \$?"
    await_install node-2 wiki:3
    wait_until 30 eval 'grep -q "status 130" "$screen" || ! on node-1 sh -c "printf \\\\003 1<>/run/keys; sleep 1"'
    wait_until 10 has_leftovers unfinished_runs copies_out
    on node-2 rm /run/hold-wiki
    wait_until 30 has_leftovers unfinished_runs copies_out service_versions

    on node-2 touch /run/hold-wiki
    log_in "script -qec 'echo \$PPID >/tmp/terminal; caxton rolling-upgrade --service wiki --rollback --quiet-on-success' /dev/null; sleep infinity"
    await_screen 'y/N'
    press 'y\n'
    await_install node-2 wiki:2
    on node-1 sh -c 'kill -KILL "$(cat /tmp/terminal)"'
    on node-2 rm /run/hold-wiki
    wait_until 120 eval 'as_user node-2 "caxton runs wiki" | jq -e ".runs[0].status == \"rolled_back\""'
    assert_versions wiki 2 2 2
    wait_until 10 has_leftovers
    on node-1 systemctl stop login
}

@test "rolling: an upgrade is killed on node-1, which is powered off; another owner resumes it on node-2, later also for node-1" {
    on node-3 touch /run/hold-shop
    start_typing terminal node-1 "sudo caxton rolling-upgrade --yes --service shop --to 2 $quick"
    await_install node-3 shop:2
    kill_run node-1
    power_off node-1
    on node-3 rm /run/hold-shop

    run --separate-stderr upgrade node-2 --resume
    assert_failure 69
    [[ $stderr == *"--without node-1"* ]]
    follow node-2 doc/rolling.md "Take over" 1 >&2
    assert_versions shop 1 2 2

    power_on node-1
    wait_until 60 as_user node-2 'caxton on-node node-1 -- true'
    wait_until 60 has_leftovers service_versions
    follow node-2 doc/rolling.md "Take over" 2 >&2
    assert_versions shop 2 2 2
    assert_installed node-1 shop:2
    assert_installed node-2 shop:2
    run --separate-stderr upgrade node-1 --status
    assert_json '[.state, .to, .nodes[].version]' '["done","2","2","2","2"]'
}

@test "rolling: --rollback undoes a colleague's newer upgrade, only once; the older run is stale" {
    local first
    upgrade node-1 --service blog --to 2 "$quick" >&2
    first=$(last_run blog)
    upgrade node-2 --service blog --to 3 "$quick" >&2

    run --separate-stderr upgrade node-1 --rollback "$first"
    assert_error invalid
    [[ $stderr == *"$(last_run blog)"* ]]
    assert_versions blog 3 3 3

    upgrade node-1 --service blog --rollback >&2
    run --separate-stderr upgrade node-2 --service blog --rollback
    assert_success
    assert_json '[.status, .changed]' '["rolled_back",false]'
    assert_versions blog 2 2 2
    assert_installed node-3 blog:2 blog:3 blog:2
}

@test "rolling: --resume is refused after a version was installed by hand, and after a later upgrade" {
    local killed
    start_typing terminal node-1 "sudo caxton rolling-upgrade --yes --service blog --to 4"
    await_line terminal monitor_canary
    run --separate-stderr upgrade node-2 --service blog --status
    assert_json .state running
    kill_run node-1
    killed=$(last_run blog)
    assert_equal "$(as_user node-2 "caxton runs show $killed" | jq -r .parameters.canary_duration)" 120s

    echo 9 >"$MACHINES/node-3/srv/blog.version"
    run --separate-stderr upgrade node-1 --service blog --resume
    assert_error invalid
    [[ $stderr == *"node-3 has the version 9"* ]]

    upgrade node-2 --service blog --to 5 "$quick" >&2
    run --separate-stderr upgrade node-1 --resume "$killed"
    assert_error invalid
    [[ $stderr == *"a later run"* ]]
    assert_versions blog 5 5 5
}

@test "rolling: two services change at once, but not on one host; --wait queues in order; --resume waits for a live run" {
    on node-2 touch /run/hold-shop
    start_typing first node-1 "sudo caxton rolling-upgrade --yes --service shop --to 6 $quick"
    await_install node-2 shop:6
    run --separate-stderr upgrade node-2 --service shop --to 7
    assert_error busy
    [[ $stderr == *"--to 6"*"by ops@node-1"* ]]
    start_typing watcher node-2 "sudo caxton rolling-upgrade --service shop --resume"
    await_line watcher "under way"

    start_typing blog node-1 "sudo caxton rolling-upgrade --yes --service blog --to 6 --canary node-3 $quick"
    await_line blog "waiting: the lock of the host node-2"
    assert_installed node-3 blog:6
    assert_installed node-2 shop:6
    start_typing second node-2 "sudo caxton rolling-upgrade --yes --service shop --to 7 --wait $quick"
    await_line second waiting
    start_typing third node-1 "sudo caxton rolling-upgrade --yes --service shop --to 8 --wait 10m $quick"
    await_line third waiting
    on node-2 rm /run/hold-shop

    for name in first watcher blog second third; do await_success "$name"; done
    assert_installed node-3 blog:6 shop:6 shop:7 shop:8
    assert_versions shop 8 8 8
    assert_versions blog 6 6 6
}

@test "rolling: a service's run excludes the lock of the cluster, and outlasts a restart of all nodes" {
    start_typing shop node-1 "sudo caxton rolling-upgrade --yes --service shop --to 9 --canary-duration 20s --batch-delay 0s"
    await_line shop verify_cluster_health
    run --separate-stderr as_user node-2 "cx-lock run cluster -- true"
    assert_error busy
    as_user node-2 "sudo caxton rolling-restart --yes --restart-command 'on-node \$CX_NODE -- sh -c \"systemctl stop caxton; sleep 8; systemctl start caxton\"'" >&2
    await_success shop
    assert_versions shop 9 9 9
}

@test "rolling: an owner takes over an admin's upgrade, but not one that has a command" {
    give_certificate node-3 ada admin
    upgrade node-3 --service blog --to 10 "$quick" >&2
    upgrade node-1 --service blog --rollback >&2
    assert_installed node-2 blog:10 blog:6

    upgrade node-3 --service blog --to 11 --backup-command true "$quick" >&2
    run --separate-stderr upgrade node-1 --service blog --rollback
    assert_error permission
    assert_versions blog 11 11 11
}
