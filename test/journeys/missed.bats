#!/usr/bin/env bats
# doc/hosts.md, "What ran keeps running": one host without any service file.
# shellcheck disable=SC2016 # scripts for the machine
# bats file_tags=long

load journey
load compose

faulty='["bot.container","cron.service","invoices.service (not enabled)","mailer.service","ssh.service","sync.timer","vault.container","wiki.container"]'

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no Docker"
    begin_journey 1
    start_hook
    import_web node-1
    on node-1 bash -ec 'cd /etc/systemd/system
        for name in mailer invoices retired unused; do
            printf "%s\n" [Service] "ExecStart=/bin/sleep infinity" Restart=on-failure [Install] WantedBy=multi-user.target >$name.service
        done
        printf "%s\n" [Service] "ExecStart=/bin/sleep 8" Restart=always [Install] WantedBy=multi-user.target >queue.service
        printf "%s\n" [Service] "ExecStart=/bin/sleep 20" >sync.service
        printf "%s\n" [Timer] OnCalendar=minutely [Install] WantedBy=timers.target >sync.timer
        systemctl enable --quiet --now mailer invoices retired queue sync.timer cron ssh
        systemctl enable --quiet unused
        for name in wiki old; do docker run -d --network none --restart unless-stopped --name $name shop/front sleep 99999; done' >&2
    make_cluster 1
    send_alerts_to_hook
    as_user node-1 'sudo caxton edit health --merge -' >&2 <<<'health_checks: {node_health: {ignore_units: [fwupd*]}}'
}

read_check() {
    { on node-1 cx-health node --json || true; } | jq -c '.checks[] | select(.name == "failed_units")'
}

parts_are() {
    [[ $(read_check | jq -c '.parts // [] | sort' | tee /dev/stderr) == "$1" ]]
}

was_warned_of() {
    jq -r 'select(.path == "/warn").body.alerts[] | select(.status == "firing").message' "$HOOKED/received" | grep -F "$1"
}

@test "missed: what has stopped, is unhealthy, restarts or is not enabled is a warning, and nothing else is" {
    wait_until 90 on node-1 jq -e '.units["cron.service"] and .containers.wiki' /var/lib/caxton-services/roster.json
    on node-1 bash -ec 'systemctl stop cx-service-checks ssh sync.timer
        systemctl kill cron mailer
        systemctl disable invoices
        systemctl disable --now retired
        docker stop wiki
        docker rm --force old
        docker run -d --network none --restart always --name bot shop/front false
        docker run -d --network none --restart always --health-cmd false --health-interval 5s --health-retries 1 --name vault shop/front sleep 99999
        systemctl start cx-service-checks'

    wait_until 360 parts_are "$faulty"
    wait_until 120 was_warned_of 'sudo systemctl disable mailer.service'
}

@test "missed: a reboot ends the warnings of what it starts, and no other" {
    on node-1 docker rm --force bot vault
    power_off node-1
    power_on node-1

    wait_until 180 parts_are '["invoices.service (not enabled)","wiki.container"]'
}

@test "missed: the commands of the message accept it, and keep what was ignored" {
    as_user node-1 "$(read_check | jq -r '.message | scan("(?:accept that with|no more:) `([^`]*)`")[]')"

    wait_until 180 parts_are '[]'
    on node-1 cx-config policy health | grep -F 'fwupd*'
}
