#!/usr/bin/env bats
# Three hosts go from the package of the last release to today's, from an apt repository, while a client sends messages. The old
# package is built from the history of git, once: see test/journeys/package.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load ansible

setup_file() {
    local name
    need_release last
    begin_journey 3 --empty
    move_to_noon node-{1,2,3}
    install_package_of "$(release_commit last)" node-{1,2,3}
    make_cluster 3
    start_hook
    for name in node-{1,2,3}; do
        as_user "$name" 'sudo tee /etc/caxton/policies/alerts.yaml' >&2 <<<"alerts: {actions: {send_alert: {type: webhook, url: '$HOOK/'},
            page_oncall: {type: webhook, url: '$HOOK/'}}}"
    done
    export OLD NEW NEXT
    OLD=$(on node-1 cx-node --version | cut -d' ' -f2) NEW=$(cx-node --version | cut -d' ' -f2)
    NEXT=${NEW%.*}.$((${NEW##*.} + 1))
    serve_repository >&2
    use_repository node-{1,2,3} >&2
}

# move_to_noon NAME…: by the time zone. The maintenance of the night rightly fails on a host that has no backup yet.
move_to_noon() {
    local name zone
    printf -v zone 'Etc/GMT%+d' $(($(date -u +%-H) - 12))
    for name; do on "$name" ln -sf "/usr/share/zoneinfo/$zone" /etc/localtime; done
}

# serve_repository: it has only the new version, under the name that a release gives it.
serve_repository() {
    local work=$BATS_FILE_TMPDIR
    "$CX_ROOT/test/other-version" "$PACKAGE" "$NEW+deb$(cut -d. -f1 "$MACHINES/node-1/etc/debian_version")" "$work/new.deb"
    "$CX_ROOT/scripts/apt-repository" "$work/apt" "$work/apt.key" "$work/new.deb"
    start_outside repository /usr/bin/python3 -m http.server -d "$work/apt" 8080
    wait_until 30 outside bash -c ': </dev/tcp/10.0.0.254/8080'
}

use_repository() { # NAME…
    local name
    for name; do
        : >"$MACHINES/$name/etc/apt/sources.list"
        follow "$name" doc/install.md "From an apt repository" 1 '1i url=http://10.0.0.254:8080'
    done
}

# upgrade OPTION…: typed on node-1, or on $at.
upgrade() {
    as_user "${at:-node-1}" "sudo timeout 600 caxton rolling-upgrade --yes --batch-delay 0s $*" </dev/null
}

# upgrade_until STEP OPTION…: returns when that step has begun. The run goes on as the process $upgrade_pid.
upgrade_until() {
    : >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err"
    upgrade "${@:2}" >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" 3>&- &
    upgrade_pid=$!
    wait_until 400 grep -qE "\"step\":\"$1\",\"status\":\"started\"|\"status\":\"failed\"|\"error\"" "$BATS_TEST_TMPDIR"/{out,err}
    grep -q "\"step\":\"$1\"" "$BATS_TEST_TMPDIR/out" || fail "$(cat "$BATS_TEST_TMPDIR"/{out,err})"
}

# assert_upgrade_fails STATE: sets stderr.
assert_upgrade_fails() {
    local status=0
    wait "$upgrade_pid" || status=$?
    stderr=$(<"$BATS_TEST_TMPDIR/err")
    echo "$stderr"
    assert_equal "$status $(tail -n 1 "$BATS_TEST_TMPDIR/out" | jq -r .status)" "1 $1"
}

# assert_serving VERSION…: of node-1 to node-3.
assert_serving() {
    assert_equal "$(on node-1 cx-node status --all --json | jq -r '.nodes | sort_by(.node_id)[] | .version, .state' | xargs)" "$1 active $2 active $3 active"
}

package_on() { # NAME
    on "$1" dpkg -l cx | awk 'END {sub(/[+].*/, "", $3); print $1, $3}'
}

# deploy_ledgers: an agent on each host, and one that moves. Each writes down the messages that it gets.
deploy_ledgers() {
    local number
    for number in 1 2 3; do
        as_user node-1 "cx-agents deploy --node node-$number --wait 60s -" <<<"{\"id\": \"pinned-$number\", \"command\": [\"counter\"]}"
    done
    as_user node-1 "cx-agents deploy --wait 60s -" <<<'{"id": "roaming", "command": ["counter"], "placement": "any"}'
}

# ledgers: the id of each message that an agent has worked on.
ledgers() {
    cat "$MACHINES"/node-*/var/lib/caxton/agents/{pinned-*,roaming}/log.ndjson 2>/dev/null | jq -r .message_id | sort
}

has_accepted() {
    (($(wc -l <"$BATS_TEST_TMPDIR/accepted") >= $1))
}

# go_on: until 200 more messages are accepted.
go_on() {
    wait_until 120 has_accepted $(($(wc -l <"$BATS_TEST_TMPDIR/accepted") + 200))
}

nothing_is_missing() {
    assert_equal "$(comm -23 <(sort "$BATS_TEST_TMPDIR/accepted") <(ledgers) | head)" ""
}

# has_policies_of_others NAME: as a host with the old release sees it. A difference would notify after ten minutes.
has_policies_of_others() {
    { on node-3 caxton status --json || true; } |
        jq -e --arg alone "($1)" 'all(.checks[]; .name != "policy_consistency" or (.message | contains($alone) | not))'
}

# The machines share the CPUs and the disk of this host, which other tests keep busy.
notifications() {
    jq -r '.body.alerts[] | select(.name | test("^(high_cpu_usage|disk_space_low|filesystem_)") | not) | "\(.name): \(.message)"' "$HOOKED/received"
}

active_timers() {
    on "$1" systemctl list-units --plain --no-legend --state active 'cx-*.timer' | cut -d' ' -f1 | sort
}

# assert_watched NAME: systemd watches each daemon, and has had to restart none.
assert_watched() {
    assert_equal "$1: $(on "$1" systemctl show --property WatchdogUSec,NRestarts cx-{gossip,node,health-watch,service-checks,settings} caxton-agents |
        sort -u | xargs)" "$1: NRestarts=0 WatchdogUSec=1min 30s"
}

# set_job_schedule SCHEDULE: for a job that any one host may run. It writes down its planned time.
set_job_schedule() {
    as_user node-1 'sudo caxton edit services/shop --from -' >&2 <<END
user: root
jobs:
  import: {schedule: "$1", run: [sh, -c, 'echo "\$CX_PLANNED_AT" >>/srv/imports']}
  report: {schedule: "@yearly", run: ["true"]}
END
}

list_imports() {
    cat "$MACHINES"/node-*/srv/imports 2>/dev/null | sort
}

has_import_after() { # TIME
    [[ $(list_imports | tail -n 1) > $1 ]]
}

# knows_report_of NAME NODE: for that host, the last run of the job was on NODE, and has succeeded.
knows_report_of() {
    on "$1" caxton jobs --json | jq -e --arg node "$2" '.jobs[] | select(.name | endswith("report")).last_run | .node_id == $node and .status == "ok"'
}

is_in_state() { # NAME MESSAGE STATE
    on "$1" cx-queue messages show "$2" --json | jq -e --arg state "$3" '.state == $state'
}

@test "upgrade: while the versions are mixed, jobs and delayed messages work, and the upgraded host takes the run back" {
    local name pair from to mixed_at
    for name in node-{1,2,3}; do on "$name" install -d -o caxton /srv/backups; done
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<"backup: {destinations: [{type: local, path: /srv/backups}]}"
    as_user node-2 'sudo apt-mark hold cx; echo "# mine" | sudo tee -a /etc/default/cx' >&2
    copy_certificate node-1 node-2
    deploy_ledgers >&2
    set_job_schedule '* * * * *'
    on node-1 cx-queue send --to pinned-2 --id tomorrow --delay 24h >&2

    upgrade_until monitor_canary_24h --to "$NEW" --canary-duration 9m
    mixed_at=$(date -u +%FT%TZ)
    assert_serving "$OLD" "$NEW" "$OLD"
    grep -F '"backed_up":["node-2","node-3","node-1"]' "$BATS_TEST_TMPDIR/out"
    for pair in 2/3 3/2; do
        from=node-${pair%/*} to=${pair#*/}
        on "$from" cx-queue send --to "pinned-$to" --id "later-$to" --delay 5s >&2
        as_user "$from" 'sudo caxton jobs start report' >&2
        wait_until 60 knows_report_of "node-$to" "$from"
        wait_until 60 is_in_state "node-$to" "later-$to" 'done'
        run -0 --separate-stderr on "node-$to" cx-queue messages show "later-$to" --json
        assert_json '.due_at > .accepted_at and .due_at <= .done_at' true
    done
    is_in_state node-2 tomorrow delayed
    wait_until 150 has_import_after "$mixed_at"
    wait_until 60 has_policies_of_others node-2
    on node-1 systemctl kill --signal KILL 'cx-run*'
    wait "$upgrade_pid" || true

    at=node-2 run -0 upgrade --rollback

    assert_serving "$OLD" "$OLD" "$OLD"
    assert_equal "$(package_on node-2)" "hi $OLD" # which apt does not have
    is_in_state node-2 tomorrow delayed
    assert_no_failed_unit node-2
    assert_watched node-2
    on node-2 timeout 120 systemctl start cx-backup || fail "$(on node-2 journalctl --lines 20 --unit cx-backup)"
}

@test "upgrade: under load no message is lost, no message or job is done twice, nobody is notified, and afterwards every unit and timer is active" {
    local name units
    cd "$BATS_TEST_TMPDIR"
    on node-1 cx-ca issue --operator load --role operator --output /root/load >&2
    cp "$MACHINES"/node-1/root/load/* .
    : >accepted
    start_outside load /usr/bin/python3 "$CX_ROOT/test/journeys/send_messages.py" "$PWD" pinned-{1,2,3} roaming
    go_on

    for name in node-{1,2,3}; do active_timers "$name" >"timers.$name"; done
    follow node-1 doc/upgrading.md "Upgrade" 1 's/caxton rolling-upgrade .*/timeout 900 & --canary-duration 5s --batch-delay 0s/' >&2
    assert_equal "$(package_on node-2) $(tail -n 1 "$MACHINES/node-2/etc/default/cx")" "hi $NEW # mine"
    go_on
    touch stop
    wait_until 120 test -e summary

    wait_until 120 nothing_is_missing
    echo "# $(<summary); $(ledgers | wc -l) in the agents' ledgers" >&3
    assert_equal "$(ledgers | uniq -d)" ""
    assert_equal "$(jq .given_up summary)" 0
    is_in_state node-2 tomorrow delayed
    set_job_schedule @yearly
    assert_equal "$(list_imports | uniq -d)" ""
    assert_serving "$NEW" "$NEW" "$NEW"
    for name in node-{1,2,3}; do
        mapfile -t units < <(on "$name" systemctl list-unit-files --no-legend 'cx-*.timer' 'caxton*.timer' | cut -d' ' -f1)
        units+=(caxton cx-gossip cx-node cx-health-watch cx-service-checks caxton-agents.socket cx-renew.timer)
        [[ $name != node-1 ]] || units+=(cx-ca-serve)
        assert_equal "$name: $(on "$name" systemctl is-active "${units[@]}" | sort -u | xargs)" "$name: active"
        assert_equal "$(comm -23 "timers.$name" <(active_timers "$name"))" ""
        assert_no_failed_unit "$name"
        assert_watched "$name"
        assert_equal "$(on "$name" bash -c 'ls -l /proc/[0-9]*/exe 2>/dev/null | grep "/cx-.*deleted"')" ""
    done
    assert_equal "$(notifications)" ""
}

# make_next SED: puts the next version into ~/next on node-1, beside an empty package for another Debian. SED changes the unit of its node.
make_next() {
    local tree=$BATS_TEST_TMPDIR/tree next=$MACHINES/node-1/home/ops/next
    as_user node-1 'mkdir -p next'
    "$CX_ROOT/test/other-version" "$PACKAGE" "$NEXT+deb$(cut -d. -f1 "$MACHINES/node-1/etc/debian_version")" "$tree.deb"
    dpkg-deb --raw-extract "$tree.deb" "$tree"
    find "$tree" -name cx-node.service -exec sed -i -e "$1" {} +
    dpkg-deb -Zzstd -z3 --build "$tree" "$next" >&2
    install -D -m 644 <(sed "s/^Version: .*/Version: $NEXT+deb99/" "$tree/DEBIAN/control") "$tree.empty/DEBIAN/control"
    dpkg-deb --build "$tree.empty" "$next" >&2
}

@test "upgrade: a dry run changes nothing, and a host goes back by itself when its node does not start or stays down" {
    make_next '/^ExecStart=/i ExecStartPre=/bin/sh -c "test ! -e /etc/sick || { echo sick >&2; sleep 1; false; }"'
    run -1 --separate-stderr upgrade --to "$NEXT" --dry-run
    assert_regex "$stderr" "apt offers no cx $NEXT"
    run -65 upgrade --to "$NEXT" --package /etc/passwd
    run -0 --separate-stderr upgrade --to "$NEXT" --package next --dry-run
    assert_regex "$stderr" "a rollback to $NEW is possible on node-2, node-3, node-1"
    assert_equal "$(on node-3 ls /var/cache/cx-packages | xargs)" "$OLD.deb $NEW.deb"

    upgrade_until monitor_canary_24h --to "$NEXT" --package next --canary node-3 --backup-command none
    on node-3 sh -c 'touch /etc/sick; systemctl kill --signal KILL cx-node'
    assert_upgrade_fails rolled_back
    assert_serving "$NEW" "$NEW" "$NEW"

    upgrade_until upgrade_canary --to "$NEXT" --package next --canary node-3 --backup-command none
    assert_upgrade_fails rolled_back
    assert_regex "$stderr" "cx $NEXT does not start: cx-node.*sick"
    assert_serving "$NEW" "$NEW" "$NEW"
    assert_equal "$(package_on node-3)" "ii $NEW"
    on node-3 rm /etc/sick
}

@test "upgrade: from a .deb, killed while it waits for dpkg, it resumes" {
    upgrade_until monitor_canary_24h --to "$NEXT" --package next --canary node-2 --canary-duration 2s --backup-command none
    on node-3 systemd-run --unit locker python3 -c 'import fcntl, time; file = open("/var/lib/dpkg/lock-frontend", "w")
fcntl.lockf(file, fcntl.LOCK_EX); time.sleep(300)'
    wait_until 200 grep 'node-3: waiting for .*locker' "$BATS_TEST_TMPDIR/err"
    on node-1 systemctl kill --signal KILL 'cx-run*'
    wait "$upgrade_pid" || true
    on node-3 systemctl stop locker

    run -0 upgrade --resume
    assert_serving "$NEXT" "$NEXT" "$NEXT"
    assert_regex "$(on node-2 dpkg-query -W cx)" "deb$(cut -d. -f1 "$MACHINES/node-2/etc/debian_version")"
}

@test "upgrade: with the package installed beforehand there is no way back, and a canary that crashes stays in service" {
    local name
    new_machines --empty node-4 node-5
    truncate -s 0 "$MACHINES"/node-{4,5}/etc/apt/sources.list
    install_package_of "$(release_commit last)" node-4 node-5
    as_user node-5 "$(follow node-4 doc/install.md "The cluster" 1 's/$/ --hosts 1/' | jq -r 'select(.step == "invite").detail.command')" >&2
    for name in node-{4,5}; do follow "$name" doc/upgrading.md "By hand" 1 /restart/d >&2; done

    at=node-4 upgrade_until monitor_canary_24h --to "$NEW"
    on node-5 systemctl kill --signal KILL cx-node

    assert_upgrade_fails failed
    assert_regex "$stderr" "no rollback to $OLD is possible on node-5, node-4.*node-4 runs $OLD and is active, node-5 runs $NEW and is active"
    at=node-4 run -0 upgrade --resume --canary-duration 1s
    assert_equal "$(on node-4 cx-node status --all --json | jq -r '.nodes[] | .version, .state' | xargs)" "$NEW active $NEW active"
    for name in node-{4,5}; do power_off "$name"; done
}

@test "upgrade: a host that runs a release in /opt/caxton keeps it, and the run names the step that leaves it" {
    local step="sudo caxton release activate package --restart"
    new_machines --empty node-6
    install_package_of "$(release_commit last)" node-6
    as_user node-6 'sudo caxton bootstrap; mkdir both; cp cx_new.deb both; sudo cp /root/old.deb both/cx_old.deb' >&2
    as_user node-6 "dpkg-deb -x both/cx_old.deb tree; sudo caxton release install tree --run-unsigned
        sudo caxton release activate $OLD --restart; sudo /opt/caxton/current/bin/caxton maintenance schedule --yes" >&2

    at=node-6 run -1 --separate-stderr upgrade --to "$NEW" --package both

    assert_regex "$stderr" "$step"
    assert_equal "$(package_on node-6) $(on node-6 cx-node status --json | jq -r '.version, .state' | xargs)" "ii $OLD $OLD active"
    run -0 on node-6 dpkg --verify cx
    refute_output --partial /usr/bin
    as_user node-6 "$step" >&2
    run -1 on node-6 grep -r /opt/caxton /etc/systemd/system
}

@test "upgrade: a lone host that starts slowly is upgraded from a .deb, and goes back to the last release only if that reads its data" {
    local queues=/var/lib/caxton/queues.db schema ports
    list_ports() { on node-6 ss -Hlntup | awk '/"cx-/ {print $5}' | sort -u; }
    ports=$(list_ports)
    on node-6 install -D -m 644 /dev/stdin /run/systemd/system/cx-node.service.d/slow.conf <<<$'[Service]\nExecStartPre=sleep 35'

    follow node-6 doc/upgrading.md "Upgrade" 2 's/--package .*/--package both --canary-duration 1s --timeout 10m/' >&2
    assert_equal "$(on node-6 cx-node status --json | jq -r '.version, .state' | xargs)" "$NEW active"
    assert_equal "$(list_ports)" "$ports"
    on node-6 rm /run/systemd/system/cx-node.service.d/slow.conf

    schema=$(on node-6 runuser -u caxton -- sqlite3 "$queues" 'PRAGMA user_version')
    on node-6 runuser -u caxton -- sqlite3 "$queues" 'PRAGMA user_version = 99'
    at=node-6 run -1 --separate-stderr upgrade --rollback
    assert_regex "$stderr" "can't be rolled back.*queues.db has schema 99"
    assert_equal "$(on node-6 cx-node status --json | jq -r '.version, .state' | xargs)" "$NEW active"
    on node-6 runuser -u caxton -- sqlite3 "$queues" "PRAGMA user_version = $schema"

    at=node-6 run -0 upgrade --rollback
    assert_equal "$(on node-6 cx-node status --json | jq -r '.version, .state' | xargs)" "$OLD active"
    on node-6 systemctl is-active cx-ca-serve
}

@test "upgrade: Ansible's cx_upgrade_to brings a host of the last release to the package of apt" {
    need ansible-playbook ssh-keygen
    begin_controller
    start_sshd node-6
    use_repository node-6 >&2
    echo 'cx: {hosts: {node-6: {ansible_host: 10.0.0.6}}}' >"$CLUSTER/inventory.yml"
    choose_variables "$volume"

    play -e "{cx_upgrade_to: $NEW, cx_upgrade_options: [--canary-duration=1s, --timeout=10m]}"

    assert_success
    assert_equal "$(package_on node-6) $(on node-6 cx-node status --json | jq -r '.version, .state' | xargs)" "ii $NEW $NEW active"
    power_off node-6
}

@test "upgrade: timers that a package before 0.3.0 took away without a note come back with the new one" {
    "$CX_ROOT/test/other-version" "$PACKAGE" 0.2.0 "$MACHINES/node-3/root/older.deb"
    on node-3 bash -ec 'dpkg --install /root/older.deb; dpkg --remove cx; rm -r /var/lib/cx-package' >&2
    assert_equal "$(active_timers node-3)" ""

    follow node-3 doc/install.md "Uninstall" 2 >&2

    assert_equal "$(active_timers node-3)" "$(active_timers node-2)"
}
