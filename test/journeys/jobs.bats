#!/usr/bin/env bats
# doc/jobs.md, typed by the sudo user on the first host. What the jobs did is read from the hosts' disks.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

page=doc/jobs.md
# shellcheck disable=SC2034 # bats reads it
BATS_TEST_TIMEOUT=2700

setup_file() {
    local name
    begin_journey 3
    start_hook
    make_cluster 3
    for name in node-{1,2,3}; do
        on "$name" install -o www-data -m 644 /dev/null /srv/ledger
        install -m 755 /dev/stdin "$MACHINES/$name/usr/local/bin/import" <<'END'
#!/bin/sh
echo "$1 $CX_PLANNED_AT $CX_NODE $(id -un)" >>/srv/ledger
case $1 in
    hang) echo "waiting for the database"; setsid sleep 7777 & sleep 7777 ;;
    begun) sleep 20; exec "$0" ended ;;
esac
END
    done
    edit alerts <<END
alerts:
  actions: {page_oncall: {type: webhook, url: "$HOOK/page"}, send_alert: {type: webhook, url: "$HOOK/alert"}}
  disabled: [high_cpu_usage, disk_space_low, filesystem_filling, filesystem_full_soon, memory_pressure_high] # they are about the machine that runs the tests
END
}

# edit NAME: the text comes from stdin.
edit() {
    as_user node-1 "sudo caxton edit $1 --from -" >&2
}

# ledger WORD: prints "PLANNED NODE USER" for each time that `import WORD` ran on any host, oldest first. Fails if it never did.
ledger() {
    sed -n "s/^$1 //p" "$MACHINES"/node-?/srv/ledger | sort | grep ''
}

# is_paged PATTERN [SINCE]: the pager got such an alert, at or after that second since 1970.
is_paged() {
    jq -r --argjson since "${2:-0}" 'select(.path == "/page" and .at >= $since).body.alerts[] | select(.status == "firing")
        | "\(.subject) \(.message)"' "$HOOKED/received" | grep -E "$1"
}

@test "jobs: another host pauses and stops a job that was started by hand, and the status shows the pause" {
    edit secrets/seconds <<<8888
    edit services/shop <<'END'
hosts: [node-1]
jobs:
  import: {schedule: "@yearly", user: www-data, env: {FILE: secrets/seconds}, run: [sh, -c, "sleep $(cat $FILE) &"]}
END
    as_user node-1 'sudo caxton jobs start import' 3>&- &
    wait_until 30 on node-1 pgrep -u www-data -fx 'sleep 8888'
    as_user node-2 'sudo caxton jobs pause import'
    run as_user node-3 'sudo caxton status --table'
    assert_output --partial "sudo caxton jobs resume shop.import"

    follow node-3 "$page" "Pause and stop" >&2

    run ! on node-1 pgrep -fx 'sleep 8888'
    run -0 --separate-stderr as_user node-2 'sudo caxton jobs --json'
    assert_json '.jobs[] | [.hosts, .paused, .last_run.status]' '[["node-1"],false,"stopped"]'
}

@test "jobs: the timer runs a job once as its user; a hung job ends at its limit, and pages with host, status and last line" {
    local planned host name
    edit services/shop <<'END'
user: www-data
jobs:
  quick: {schedule: "* * * * *", run: [import, quick]}
  stuck: {schedule: "* * * * *", run: [import, hang], timeout: 2s}
END

    wait_until 130 ledger hang
    read -r planned host _ < <(ledger hang)
    wait_until 60 is_paged "^shop .*stuck: "

    run -0 is_paged "^shop .*stuck: "
    assert_output --partial "$host"
    assert_output --regexp 'time(d )?out|time limit'
    assert_output --partial "waiting for the database"
    assert_regex "$(ledger quick | grep "^$planned")" '^[^ ]+ node-[123] www-data$'
    assert_equal "$(ledger hang | grep -c "^$planned")" 1
    run ! is_paged "quick: "
    no_sleep_is_left() { ! on "$host" pgrep -f 'sleep 7777'; }
    wait_until 10 no_sleep_is_left
    run -0 on "$host" journalctl --unit 'cx-job-shop.stuck*'
    assert_output --partial "waiting for the database"
    for name in node-{1,2,3}; do
        run -0 on "$name" journalctl --quiet --unit cx-jobs.service
        assert_output ""
    done
}

@test "jobs: a job and a backup that a drain holds back start after a reboot and the resume" {
    has_backup() { as_user node-1 'sudo caxton runs backup --json' | jq -e --arg since "$since" 'any(.runs[]; .node_id == "node-2" and .ended_at > $since)'; }
    local since
    as_user node-2 'sudo cx-drain enter'
    since=$(date -u +%FT%T)
    edit backup <<<'backup: {destinations: [{type: local, path: /var/backups/held}]}'
    edit services/shop <<<'{hosts: [node-2], user: www-data, jobs: {held: {schedule: "* * * * *", run: [import, held]}}}'
    wait_until 60 on node-2 systemctl start --no-block cx-backup.service
    wait_until 90 on node-2 ls /var/lib/caxton-services/{shop.held.held,cx-backup.service.waits}
    power_off node-2
    power_on node-2
    wait_until 60 on node-2 cx-drain status
    run ! ledger held
    run ! has_backup

    as_user node-2 'sudo cx-drain exit'

    wait_until 130 ledger held
    wait_until 130 has_backup
    run -0 --separate-stderr as_user node-1 'sudo caxton runs shop.held --json'
    assert_json 'any(.runs[]; .status == "missed")' false
}

# shift_clock NAME SECONDS: all units of the host get this clock, and its timer fires when that clock shows a full minute.
shift_clock() {
    install -D -m 644 /dev/stdin "$MACHINES/$1/etc/systemd/system.conf.d/clock.conf" <<END
[Manager]
DefaultEnvironment=LD_PRELOAD=$(on "$1" find /usr/lib -name libfaketimeMT.so.1) FAKETIME=$2
DefaultEnvironment=FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1 NO_FAKE_STAT=1
END
    install -D -m 644 /dev/stdin "$MACHINES/$1/etc/systemd/system/cx-jobs.timer.d/clock.conf" <<END
[Timer]
OnCalendar=
OnCalendar=*:*:$(((60 - $2) % 60))
END
    power_off "$1"
    power_on "$1"
    wait_until 60 on "$1" systemctl is-active cx-node
    assert_equal "$(on "$1" systemd-run --quiet --pipe printenv FAKETIME)" "$2"
}

has_begun_after() {
    [[ $(ledger begun | tail -n 1) > "$1" ]]
}

has_ended_run() {
    ledger ended | grep "^$1"
}

# last_all_clear BEFORE: a service that fails again within 5 minutes keeps its alert, and pages only once.
last_all_clear() {
    jq -s --argjson before "$1" '[.[] | select(.at < $before and any(.body.alerts[]; .subject == "shop" and .status == "resolved")).at]
        | max // 0' "$HOOKED/received"
}

is_accounted_for() {
    as_user node-1 'sudo caxton runs shop.ledger --limit 1000 --json' >"$BATS_TEST_TMPDIR/runs"
    jq -e --arg minute "$1" 'any(.runs[]; (.planned_at | startswith($minute)) and .status != "running")' "$BATS_TEST_TMPDIR/runs"
}

@test "jobs: every minute while hosts are killed and clocks differ by 20 s, each time runs once, or is lost and paged" {
    local count=${CX_JOB_MINUTES:-30} first round line="" planned host off="" minute status lost=0
    shift_clock node-2 +10
    shift_clock node-3 -10
    edit services/shop <<<'{user: www-data, jobs: {ledger: {schedule: "* * * * *", run: [import, begun]}}}'

    # Of five minutes, the job's host dies during the first run and after the third. It is back a minute later.
    for ((round = 0; round < count; round++)); do
        wait_until 200 has_begun_after "$line"
        line=$(ledger begun | tail -n 1)
        read -r planned host _ <<<"$line"
        if [[ -n $off ]]; then power_on "$off" && off=""; fi
        ((round % 5 != 2)) || wait_until 60 has_ended_run "$planned"
        if ((round % 5 == 0 || round % 5 == 2)) && ((round < count - 1)); then power_off "$host" && off=$host; fi
    done

    wait_until 90 is_accounted_for "${planned%:*}"
    read -r first _ < <(ledger begun)
    for ((first = $(date -d "$first" +%s); first <= $(date -d "$planned" +%s); first += 60)); do
        minute=$(date -u -d "@$first" +%FT%R)
        status=$(jq -r --arg minute "$minute" '.runs[] | select(.planned_at | startswith($minute)).status' "$BATS_TEST_TMPDIR/runs")
        echo "# $minute $status $(ledger begun | grep "^$minute" | cut -d' ' -f2 | xargs)" >&3
        assert_equal "$minute $(ledger begun | grep -c "^$minute")" "$minute 1"
        if [[ $status == lost ]]; then
            wait_until 120 is_paged "^shop .*ledger: .* lost" "$(last_all_clear $((first - 10)))"
            lost=$((lost + 1))
        else
            assert_equal "$minute $status $(has_ended_run "$minute" | wc -l)" "$minute ok 1"
        fi
    done
    ((lost > 0)) || fail "no run was lost, although hosts died during runs"
}
