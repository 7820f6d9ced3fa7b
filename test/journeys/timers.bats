#!/usr/bin/env bats
# What cx does by a timer is watched without any set-up, and so is a node that does not come back after a reboot.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

setup_file() {
    local name
    begin_journey 3
    start_hook
    make_cluster 3
    for name in node-{1,2,3}; do
        as_user "$name" 'sudo tee /etc/caxton/policies/alerts.yaml' >&2 <<END
alerts:
  actions: {page_oncall: {type: webhook, url: "$HOOK/"}, send_alert: {type: webhook, url: "$HOOK/"}}
  disabled: [high_cpu_usage, disk_space_low, filesystem_filling, filesystem_full_soon, memory_pressure_high] # they are about the machine that runs the tests
END
    done
}

# firing: prints "ALERT SUBJECT MESSAGE" for each alert that the receiver was sent.
firing() {
    jq -r '.body.alerts[] | select(.status == "firing") | "\(.name) \(.subject) \(.message)"' \
        "$HOOKED/received"
}

is_notified() {
    firing | grep -E "^$1"
}

# faults: prints "NODE CHECK MESSAGE" for each check of regular work that is not ok.
faults() {
    { on node-1 caxton status --json || true; } | jq -r '.checks[] | select(.status != "ok")
        | select(.name | IN("timers", "renewal", "backup", "watcher", "cert_expiry", "configuration", "node_reachable"))
        | "\(.node_id) \(.name) \(.message)"'
}

has_fault() {
    faults | grep -E "^$1"
}

has_no_fault() {
    local found
    found=$(faults)
    echo "$found"
    [[ -z $found ]]
}

@test "timers: on a new cluster every job works, and a certificate that is due tonight is no fault" {
    local name
    for name in node-{1,2}; do
        on "$name" bash -ec 'for timer in /etc/systemd/system/cx-*.timer; do
            systemctl start "$(basename "$timer" .timer)" || { journalctl -n 30 -u "$(basename "$timer" .timer)"; exit 1; }; done'
    done
    on node-1 bash -ec 'cd /root; cx-ca issue --node-id node-1 --validity 2591000s --output short
        install -o caxton -g caxton -m 600 -t /etc/caxton/certs short/node.key short/node.crt; systemctl reload caxton' >&2

    is_due() { on node-1 cx-health certs --json | jq -e '.checks[] | select(.name == "cert_expiry") | .value < 30 * 86400'; }
    wait_until 30 is_due
    wait_until 30 has_no_fault
    run --separate-stderr on node-1 cx-node status --json
    validate_schema cx-node-status
    assert_json '[.. | objects | select(.by == "systemd").name] | contains(["cx-renew", "caxton-certificates"])' true
}

@test "timers: a failed backup, a stopped and a missing timer, and a failed job of cron each reach the receiver" {
    follow node-2 doc/reference/settings.md "Local files" >&2
    on node-2 systemctl start cx-backup
    on node-2 bash -c 'mv /srv/backups /srv/kept; touch /srv/backups'
    run ! on node-2 systemctl start cx-backup
    on node-2 rm /etc/systemd/system/cx-renew.timer
    on node-1 systemctl stop cx-maintenance-daily.timer
    # node-3 changes to cron. Its line for the samples runs every minute, and fails.
    on node-3 bash -ec 'caxton maintenance schedule --remove --yes; caxton maintenance schedule --cron --yes
        sed -i "s,^\*/15\(.*\) sample,*\1 sample --no-such-option," /etc/cron.d/cx-timers; systemctl start cron' >&2

    wait_until 120 is_notified 'backup_failed node-2 .*gone from /srv/backups'
    wait_until 120 is_notified 'renewal_failed node-2 .*caxton maintenance schedule'
    wait_until 120 is_notified 'timer_failed node-1 .*systemctl enable --now cx-maintenance-daily.timer'
    wait_until 180 is_notified 'timer_failed node-3 .*cx-maintenance-sample failed'
    assert_equal "$(firing | cut -d' ' -f1,2 | sort | xargs)" \
        'backup_failed node-2 renewal_failed node-2 timer_failed node-1 timer_failed node-3'
}

@test "timers: the commands that the status names fix them, and a missing watcher is shown" {
    on node-2 bash -c 'rm /srv/backups; mv /srv/kept /srv/backups'
    on node-3 bash -ec 'caxton maintenance schedule --cron --remove --yes; caxton maintenance schedule --yes' >&2
    as_user node-2 'sudo caxton maintenance schedule --yes; sudo systemctl start cx-backup' >&2
    as_user node-1 'sudo systemctl enable --now cx-maintenance-daily.timer'
    on node-3 systemctl stop cx-health-watch
    wait_until 30 has_fault 'node-3 watcher .*systemctl enable --now caxton cx-health-watch'
    as_user node-3 'sudo systemctl enable --now caxton cx-health-watch'
    wait_until 60 has_no_fault
}

@test "timers: a failed renewal, and a node that can't start after a reboot, reach the receiver" {
    on node-1 systemctl stop cx-ca-serve
    run ! on node-1 systemctl start cx-renew
    power_off node-3
    rm -r "$MACHINES/node-3/var/lib/caxton/agents"
    touch "$MACHINES/node-3/var/lib/caxton/agents"
    boot_machine node-3 10.0.0.3

    wait_until 60 has_fault 'node-3 node_reachable node-3 is up, but cx-node does not run'
    wait_until 120 is_notified 'renewal_failed node-1 .*cx-renew.service failed'
    wait_until 120 is_notified 'certificate_expiring node-1'
    wait_until 150 is_notified 'node_down node-3 .*cx-node does not run'
}
