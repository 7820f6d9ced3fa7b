#!/usr/bin/env bats
# doc/reference/services.md, "A consistent backup": whatever happens to a backup that has stopped a service, the service runs again.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
load backup-stop

steps=(read-only stop dump start writable)

setup_file() {
    begin_journey 2
    make_cluster 2
    start_hook
    send_alerts_to_hook
    follow node-1 doc/backup-storage.md "A network mount" 1 >&2
    for name in node-1 node-2; do
        wait_until 60 on "$name" systemctl is-active --quiet cx-backup-services.timer
        on "$name" bash -c 'mkdir /etc/systemd/system/cx-backup-.service.d
            printf "[Unit]\nConditionPathExists=/run/timers-wanted\n" >/etc/systemd/system/cx-backup-.service.d/test.conf'
        install_wiki "$name"
    done
    describe_wiki 's/\[node-1\]/[node-1, node-2]/'
    wait_until 60 on node-2 cx-config services wiki
}

is_paged() {
    grep /page "$HOOKED/received" | grep service_ | grep wiki
}

release() {
    on "$1" rm -f /srv/wiki/held
}

is_idle() {
    ! on "$1" pidof cx-backup
}

@test "stop: the timer's backup is killed with all its processes" {
    on node-1 touch /run/timers-wanted
    hold_backup node-1 dump "systemctl start cx-backup-services"
    on node-1 rm /run/timers-wanted
    on node-1 systemctl kill --signal KILL cx-backup-services
    wait_until 20 is_wiki_back node-1
    on node-1 systemctl reset-failed
}

@test "stop: a backup by hand is killed at each step, and its guard too" {
    for step in "${steps[@]}"; do
        hold_backup node-1 "$step"
        signal_backups node-1 KILL wiki
        [[ $step != st* ]] || release node-1 # systemd runs those
        wait_until 20 is_wiki_back node-1
        wait_until 20 is_idle node-1
    done
}

@test "stop: one host at a time, no change meanwhile, and nobody is paged for a long stop" {
    local until
    hold_backup node-1 dump
    on node-2 bash -c ': >/srv/wiki/steps; setsid --fork cx-backup create --service wiki </dev/null &>/root/backup.log'
    wait_until 30 grep -q "waiting to stop" "$MACHINES/node-2/root/backup.log"
    run -75 on node-1 cx-lock run cx-change.service.wiki -- true
    until=$((SECONDS + 60)) # an outage pages in half of that
    while ((SECONDS < until)) && ! is_paged; do sleep 1; done
    assert_equal "$(wiki_steps node-2)" ""
    # The turn of a host would wait for this backup, which waits for the lock.
    on node-1 cx-runs wait node-2 --timeout 20s
    release node-1
    wait_until 60 grep -q '"verified":true' "$MACHINES/node-2/root/backup.log"
    assert_equal "$(wiki_steps node-2)" "${steps[*]}"
    run ! is_paged
}

@test "stop: the backup that is a step of a change does not wait for that change" {
    on node-1 timeout 90 cx-lock run cx-change.service.wiki --wait 30s -- caxton service backup wiki
    is_wiki_back node-1
}

@test "stop: the host loses its power at each step, and is rebooted" {
    for step in "${steps[@]}" reboot; do
        wait_until 90 on node-1 cx-lock run trial -- true
        # cx starts only what it has stopped.
        if [[ $step == read-only ]]; then on node-1 systemctl add-wants multi-user.target wiki; else on node-1 systemctl disable wiki; fi
        hold_backup node-1 "${step/reboot/dump}"
        if [[ $step == reboot ]]; then
            on node-1 touch /run/old-boot
            on node-1 systemctl reboot || true
            wait_until 120 on node-1 test ! -e /run/old-boot
        else
            power_off node-1
            power_on node-1
        fi
        wait_until 30 is_wiki_back node-1 || fail "$step: $(on node-1 journalctl --lines 40 --unit wiki --unit caxton --unit "cx-resume-*")"
    done
    wait_until 90 on node-1 cx-lock run trial -- true
    run ! is_paged
}

@test "stop: a unit that depends on the service comes back, and one that did not run is not started" {
    on node-1 bash -ec 'for name in busy idle; do
        printf "[Unit]\nRequires=wiki.service\n[Service]\nExecStart=/usr/bin/sleep infinity\n" >/etc/systemd/system/$name.service; done
        systemctl daemon-reload; systemctl start busy'
    describe_wiki 's/stop: true/stop: [wiki, idle]/'
    on node-1 timeout 120 cx-backup create --service wiki
    assert_equal "$(on node-1 systemctl is-active wiki busy idle | xargs)" "active active inactive"
}

@test "stop: a backup during which somebody starts the service has failed" {
    hold_backup node-1 dump
    on node-1 systemctl start wiki
    release node-1
    wait_until 30 grep -q 'was started while.*"verified":false' "$MACHINES/node-1/root/backup.log"
}

@test "stop: without a majority, a service of two hosts is saved while it runs, and a service of one is stopped" {
    describe_wiki 's/\[node-1\]/[node-1, node-2]/'
    on node-2 systemctl stop cx-node
    on node-1 truncate --size 0 /srv/wiki/steps
    run -1 on node-1 timeout 120 cx-backup create --service wiki
    assert_equal "$(wiki_steps node-1)" "read-only dump writable"
    on node-1 bash -c 'sed "s/, node-2//" /var/lib/caxton-settings/current/services/wiki.yaml >/etc/caxton/services/wiki.yaml; : >/srv/wiki/steps'
    run -0 on node-1 timeout 120 cx-backup create --service wiki
    assert_equal "$(wiki_steps node-1)" "${steps[*]}"
    on node-1 rm /etc/caxton/services/wiki.yaml
    on node-2 systemctl start cx-node
    wait_until 90 on node-1 cx-lock run trial -- true
}

@test "stop: a backup that is frozen keeps the service down only until the time limit" {
    describe_wiki 's/stop: true/&\n  stop_timeout: 15s/'
    hold_backup node-1 dump
    signal_backups node-1 STOP create
    wait_until 40 is_wiki_back node-1
    signal_backups node-1 CONT create
    wait_until 30 grep -q stop_timeout "$MACHINES/node-1/root/backup.log"
}

@test "stop: a service that does not start again pages" {
    run ! is_paged
    on node-1 touch /srv/wiki/fail-start
    run -1 on node-1 timeout 120 cx-backup create --service wiki
    assert_output --partial "systemctl start"
    wait_until 120 is_paged
}
