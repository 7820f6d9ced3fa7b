#!/usr/bin/env bats
# The host is watched without a description: the daemon reads a root directory of the test, and a watcher judges its facts.

load common
load fake
load receiver
load watch

setup_file() {
    make_certs
}

setup() {
    write_config
    new_receiver
    root=$BATS_TEST_TMPDIR/root
    results=$BATS_TEST_TMPDIR/run-services
}

# look: the daemon looks at the host now, as it does for a procedure.
look() {
    touch "$results/look"
    wait_until 20 test ! -e "$results/look"
}

# disks DATA_PERCENT LOGS_PERCENT: what a node says whose own directory is on /srv/data, as changes for node_says.
disks() {
    echo "def disk(\$path; \$percent): {path: \$path, percent: \$percent, available_bytes: 1000, device_number: (\$path | length)};
        .system.disk_percent = $1
        | .disks = [{path: \"/srv/data/cx\", used_percent: $1, full_by: \"blocks\", device_number: 9,
            problem: (if $1 == 100 then \"No space left on device\" else null end)}]
        | .services = {written_at: (now | todate), services: [], host: {filesystems: [disk(\"/srv/data\"; $1), disk(\"/logs\"; $2)]}}"
}

@test "the daemon finds what is mounted, fails and is killed after its start, and a host without it is not ok" {
    mkdir -p "$root"/{proc/1,etc,run/systemd/system,bin,"srv/my data"}
    echo '1 0 8:1 / / rw - ext4 /dev/sda1 rw' >"$root/proc/1/mountinfo"
    echo '90000.00 1.00' >"$root/proc/uptime"
    echo 'oom_kill 7' >"$root/proc/vmstat"
    printf '#!/bin/sh\ncat "%s"\n' "$root/units" >"$root/bin/systemctl"
    printf '#!/bin/sh\ncat "%s"\n' "$root/journal" >"$root/bin/journalctl"
    chmod +x "$root"/bin/*
    touch "$root"/{units,journal}
    mkdir "$root/proc/7"
    echo 0::/system.slice/db.service >"$root/proc/7/cgroup"
    echo "9 $((500000000 / $(getconf PAGESIZE) + 7)) 7" >"$root/proc/7/statm"
    # shellcheck disable=SC2016 # the inner shell expands it
    start_daemon checks env "PATH=$root/bin:$PATH" sh -c 'exec cx-health run-checks <"$0"' "$root"
    wait_until 20 test -s "$results/results.json"
    look
    run jq -c . "$results/results.json"
    assert_json '.host | [.filesystems[].path], .failed_units, .memory_kills' $'["/"]\n[]\n0'

    printf '%s\n' '2 1 8:2 / /srv/my\040data ro - ext4 /dev/sda2 ro' >>"$root/proc/1/mountinfo"
    printf '%s\n' '/dev/sda2 /srv/my\040data ext4 defaults 0 2' '/dev/sdb /gone ext4 defaults' >"$root/etc/fstab"
    echo 'oom_kill 8' >"$root/proc/vmstat"
    printf '%s loaded failed failed Text\n' dump.service fwupd.service >"$root/units"
    jq -nc '{_PID: "1", UNIT: "db.service", MESSAGE_ID: "fe6faa94e7774663a0da52717891d8ef", __REALTIME_TIMESTAMP: "\(now | floor)000000"}' >"$root/journal"
    look
    run jq -c 'del(.pid)' "$results/results.json"
    validate_schema cx-health-run-checks
    start_fake "$(all_say ".services = $output")"
    echo 'health_checks: {node_health: {disabled: [clock, filesystem_space], ignore_units: ["fwupd*"]}}' >"$BATS_TEST_TMPDIR/own.yaml"
    run --separate-stderr cx-health node --policy "$BATS_TEST_TMPDIR/own.yaml"
    assert_json '[.checks[] | select(.host and .status != "ok") | [.name, .status, .parts[]]]' \
        '[["filesystem_readonly","critical","/srv/my data"],["filesystem_mounted","warning","/gone"],["failed_units","warning","dump.service"],["memory_kills","warning","memory"]]'
    assert_json 'any(.checks[]; .name == "clock")' false
    validate_schema cx-health
    run --separate-stderr cx-health node
    assert_json '.checks[] | select(.name == "memory_usage").message | endswith("(most is used by db.service 500 MB)")' true
    write_policies ''
    start_watch
    wait_until 20 alert_is out_of_memory firing
    run --separate-stderr cx-health alerts --history 1h
    assert_json '.events[].message' 'a process of db.service was killed for lack of memory'
    validate_schema cx-health-alerts

    answers "$(all_say '.expects_host_checks = true')"
    run -1 --separate-stderr cx-health node
    assert_json '.checks[] | select(.host) | .name, .status' $'host_watch\nwarning'
}

@test "a disk that fills up at once makes one message; cx's own disk makes one, too" {
    write_policies '  critical: [{name: filesystem_full, condition: filesystem_space > 95%, action: page}]
  warning: [{name: filesystem_filling, condition: filesystem_space > 80%, action: page},
    {name: disk_space_low, condition: disk_usage > 80%, action: page}]'
    start_receiver
    start_fake "$(all_say "$(disks 10 100)")"
    start_watch
    wait_until 20 paged 'firing filesystem_full node-1'
    run --separate-stderr cx-health alerts
    assert_json '.alerts[] | .name, .message' $'filesystem_full\n/logs is 100% full (1.0 kB left)'

    answers "$(all_say "$(disks 82 100)")"
    wait_until 20 paged $'firing filesystem_full node-1\nfiring filesystem_filling node-1'
    run --separate-stderr cx-health alerts
    assert_json '.alerts[] | select(.name == "disk_space_low") | .state, .inhibited_by' $'firing\nfilesystem_filling'
}

@test "a check that is switched off raises no installed alert" {
    write_policies '  disabled: [node_down]'
    sed -i 's/node_health: {/&disabled: [filesystem_space, disk_usage], /; s/, disk_usage < 85%//' "$HEALTH"
    start_fake "$(all_say "$(disks 100 100)")"
    start_watch
    wait_until 20 alert_is disk_not_writable firing
    assert_equal "$(alert_state filesystem_full)" ''
    assert_equal "$(alert_state disk_space_low)" ''
}

@test "a mount point or unit that can match nothing is refused, with its place" {
    echo 'health_checks: {node_health: {ignore_mounts: [srv], ignore_units: [nginx]}}' >"$BATS_TEST_TMPDIR/health.yaml"
    run --separate-stderr cx-config policy health --file "$BATS_TEST_TMPDIR/health.yaml"
    assert_error config
    [[ $stderr == *'ignore_mounts[0]'* ]]
}

# units_fail NAME…: the stand-in for the node reports these units as failed.
units_fail() {
    answers "$(all_say ".services = {written_at: (now | todate), services: [], host: {failed_units: $(jq -nc '$ARGS.positional' --args "$@")}}")"
}

history_is() {
    [[ $(cx-health alerts --history 1h | jq -r '[.parts[] | "\(.part) \(.state)"] | join(", ")') == "$1" ]]
}

@test "host: each unit has its own line in the status, and its own beginning and end in a history that outlives the watcher" {
    write_policies '  warning: [{name: unit_failed, condition: failed_units, duration: 0s, action: page}]'
    start_fake "$(all_say)"
    units_fail a.service
    start_watch
    wait_until 20 history_is 'a.service firing'
    units_fail a.service b.service
    wait_until 20 history_is 'a.service firing, b.service firing'
    run timeout 20 script -qec 'cx-health all' /dev/null </dev/null
    assert_line --regexp '^ +a.service has failed, since [0-9:]+ UTC'
    assert_line --regexp '^ +b.service has failed, since [0-9:]+ UTC'

    stop_daemon watch KILL
    units_fail a.service
    start_watch
    wait_until 20 history_is 'a.service firing, b.service firing, b.service resolved'
    run --separate-stderr cx-health alerts --history 1h
    validate_schema cx-health-alerts
    assert_json '.parts[1].since == .parts[2].since and .parts[0].since < .parts[1].since' true
    assert_json '[.alerts[] | select(.name == "unit_failed").state], .events' $'["firing"]\n[]'
    run timeout 20 script -qec 'cx-health alerts --history 1h' /dev/null </dev/null
    assert_output --partial 'b.service has no warning any more'
}
