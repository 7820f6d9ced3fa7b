#!/usr/bin/env bats
# doc/procedures.md from top to bottom, typed in a terminal. Three hosts begin with the last release, so that the upgrade is a real one.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; terminal.bash sets variables
# bats file_tags=long

load journey
load terminal

page=doc/procedures.md

setup_file() {
    need_release last
    begin_journey 3 --empty
    install_package_of "$(release_commit last)" node-{1,2,3}
    start_hook
}

# type_in COMMANDS: on node-1, with yes to its question. Sets output to the screen.
type_in() {
    enter node-1 "$(add_yes <<<"$1")"
    await_end
}

@test "procedures: bootstrap" {
    local name
    for name in node-{1,2,3}; do put_off_timers "$name"; done
    type_in "$(block "$page" Bootstrap)"
    for name in node-{2,3}; do as_user "$name" "$(grep -o 'echo cxj1.*' <<<"$output")" >&2; done
    send_alerts_to_hook
    type_in "$(block "$page" Bootstrap 2)"
    assert_equal "$(grep -c ' alive ' <<<"$output")" 3
}

@test "procedures: rolling upgrade" {
    local name version
    version=$(cx-node --version | cut -d' ' -f2)
    type_in "$(block "$page" "Rolling upgrade" | sed "s/VERSION/$version --canary-duration 0s --batch-delay 0s/")"
    for name in node-{1,2,3}; do assert_equal "$(on "$name" cx-node status --json | jq -r .version)" "$version"; done
}

@test "procedures: backup and recovery" {
    on node-1 bash -ec 'echo "correct horse" >/root/passphrase; install -D -m 644 /dev/stdin /srv/shop/prices <<<dear'
    as_user node-1 'sudo caxton setup --yes --storage /var/backups/cx --kit /root/kit --passphrase-file /root/passphrase --no-rehearse' >&2 || (($? == 1))
    type_in "$(block "$page" "Backup and recovery")"
    on node-1 rm /srv/shop/prices
    type_in "$(block "$page" "Backup and recovery" 2)"
    assert_equal "$(on node-1 cat /srv/shop/prices)" dear
}

@test "procedures: an alert, and its runbook" {
    on node-3 systemctl stop cx-node
    wait_until 240 grep -q node_down "$HOOKED/received"
    type_in "$(block "$page" Alerts)"
    assert_output --partial node_down
    # These hosts have no ssh between them.
    run -1 as_user node-1 "$(block "$page" Runbooks) --yes" </dev/null
    assert_output --partial "log in there"
    enter node-3 "$(block "$page" Runbooks) --yes"
    await_end
    on node-3 systemctl is-active cx-node
}

@test "procedures: maintenance" {
    type_in "$(block "$page" Maintenance)"
    assert_equal "$(on node-2 cx-drain status --json | jq -r .state)" active
    type_in "$(block "$page" Maintenance 2)"
    assert_output --partial verify_backups
}

@test "procedures: debugging" {
    type_in "$(block "$page" Debugging)"
    assert_output --partial "lacks the logs of node-3"
    run -0 on node-1 tar -tf /home/ops/bundle.tar.gz
    assert_output --partial node-3
}
