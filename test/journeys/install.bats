#!/usr/bin/env bats
# doc/install.md and doc/upgrading.md on two machines: install, upgrade, remove, install again, purge. upgrade.bats has the real package of a release.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
export USER_UMASK=077

setup_file() {
    begin_journey 2 --empty
    make_older_package "$BATS_FILE_TMPDIR/older.deb"
}

# make_older_package FILE: today's programs, with the version and the units of 0.1.0: it had no checks of services.
make_older_package() {
    local tree=$BATS_FILE_TMPDIR/older
    dpkg-deb --raw-extract "$PACKAGE" "$tree"
    sed -i 's/^Version: .*/Version: 0.1.0/' "$tree/DEBIAN/control"
    find "$tree" \( -name cx-service-checks.service -o -name 'caxton-certificates.*' -o -name 'cx-jobs.*' \) -delete
    find "$tree" -name caxton.service -exec sed -i 's/ cx-service-checks.service//' {} +
    dpkg-deb --root-owner-group -Znone --build "$tree" "$1" >/dev/null
}

# timers_of NAME: those that will fire, and all that the units of their jobs say.
timers_of() {
    on "$1" systemctl list-units --plain --no-legend --state active 'cx-*.timer' | cut -d' ' -f1
    on "$1" systemctl list-unit-files --no-legend 'cx-*.timer'
    on "$1" bash -c 'cat /etc/systemd/system/cx-*.{service,timer}'
}

is_member() {
    on node-1 cx-gossip members --json | jq -e --arg name "$1" --arg status "$2" 'any(.members[]; .node_id == $name and .status == $status)'
}

# renews NAME: the CA gives that host a new certificate.
renews() {
    local before
    before=$(<"$MACHINES/$1/etc/caxton/certs/node.crt")
    on "$1" cx-ca renew --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key --force >&2
    [[ $(<"$MACHINES/$1/etc/caxton/certs/node.crt") != "$before" ]]
}

@test "install: the package starts nothing, and one command on each host makes a cluster" {
    local name line
    for name in node-{1,2}; do
        cp "$BATS_FILE_TMPDIR/older.deb" "$MACHINES/$name/home/ops/cx_new.deb"
        run -0 follow "$name" doc/install.md "The package" 2
        refute_line --regexp '^cx: '
        run -0 on "$name" systemctl list-units --no-legend --state active,failed 'cx-*' 'caxton*'
        assert_output ""
    done

    line=$(follow node-1 doc/install.md "The cluster" | jq -r 'select(.step == "invite").detail.command')
    as_user node-2 "$line" >&2

    # A busy test machine fails the check of the CPU, and with it the status.
    run -0 --separate-stderr follow node-2 README.md "On your servers" 2 's/^/sudo /; s/caxton status/& || [ $? = 1 ]/'
    assert_json 'select(.members) | [.members[].status]' '["alive","alive"]'
}

@test "install: an upgrade starts the new units, restarts no node, and names the policies and agents that need a look" {
    local pid
    as_user node-1 'sudo cx-agents deploy -' <<<'{"id": "prices", "command": ["cat"], "protocol": "lines"}' >&2
    echo 'alerts: {warning: [{name: hot, condition: cpu_usag > 5%, action: send_alert}]}' >"$MACHINES/node-2/etc/caxton/policies/alerts.yaml"
    # What the operator has decided: no monthly maintenance, and no timer for backups yet.
    as_user node-2 'sudo systemctl disable --now cx-maintenance-monthly.timer; sudo cx-backup keygen' >&2
    rm "$MACHINES"/node-2/etc/systemd/system/cx-maintenance-weekly.{service,timer} # as if that timer were new
    pid=$(on node-2 systemctl show --property MainPID cx-node)
    install -m 644 "$PACKAGE" "$MACHINES/node-1/home/ops/cx_new.deb"
    install -m 644 "$PACKAGE" "$MACHINES/node-2/home/ops/cx_new.deb"

    run -0 follow node-2 doc/upgrading.md "By hand" 1 /restart/d
    assert_line --regexp '^cx: error: /etc/caxton/policies/alerts.yaml:1: .*cpu_usag'
    assert_line --regexp '^cx: .*cx-node.*systemctl restart caxton'
    assert_line --regexp '^cx: .*keys for backups, but no backup.yaml.*nowhere'
    assert_equal "$(on node-2 systemctl show --property MainPID cx-node)" "$pid"
    run on node-2 systemctl is-active cx-service-checks caxton-certificates.timer cx-jobs.timer cx-maintenance-{weekly,monthly}.timer cx-backup.timer
    assert_equal "${lines[*]}" "active active active active inactive inactive"
    rm "$MACHINES/node-2/etc/caxton/policies/alerts.yaml"
    run -0 follow node-2 doc/upgrading.md "By hand" 1 /apt/d
    assert_output "" # systemctl warns of units that it has not read again

    run -0 follow node-1 doc/upgrading.md "By hand"
    assert_line --regexp '^cx: look at these agents.*: prices'
    run on node-1 bash -c 'ls -l /proc/[0-9]*/exe 2>/dev/null | grep "/cx-.*deleted"'
    assert_output ""
    run -0 --separate-stderr on node-2 cx-queue send --to prices --text 7 --wait 60s --json
    assert_json .reply 7
}

@test "install: a host that leaves and removes the package is not missed, and nothing of cx runs there" {
    timers_of node-2 >"$BATS_FILE_TMPDIR/timers"

    follow node-2 doc/install.md "Uninstall" >&2

    wait_until 30 is_member node-2 left
    run -0 on node-2 systemctl list-units --no-legend --state active,failed 'cx-*' 'caxton*'
    assert_output ""
}

@test "install: with the package the timers come back as they were, and the package claims no running daemon" {
    run -0 follow node-2 doc/install.md "Uninstall" 2

    assert_line --regexp '^cx: .*does not run.*systemctl start caxton'
    refute_output --partial "restart caxton"
    assert_equal "$(timers_of node-2)" "$(<"$BATS_FILE_TMPDIR/timers")"
    on node-2 systemctl is-active cx-renew.timer
    on node-2 systemctl start cx-renew.service
    wait_until 60 is_member node-2 alive
}

@test "install: on the first host the backups and the CA come back, too" {
    local before
    follow node-1 doc/backup-storage.md "A network mount" 1 >&2
    before=$(timers_of node-1)
    as_user node-1 'sudo apt remove --yes cx' >&2

    follow node-1 doc/install.md "Uninstall" 2 >&2

    assert_equal "$(timers_of node-1)" "$before"
    on node-1 systemctl start cx-backup.service
    [[ -n $(find "$MACHINES/node-1/srv/backups/" -name 'manifest.json*') ]]
    renews node-2
}

@test "install: AppArmor, installed later, accepts the profile; from version 4 on that allows user namespaces" {
    as_user node-2 'sudo dpkg --install /srv/apparmor_*.deb' >&2

    on node-2 apparmor_parser --skip-kernel-load --skip-cache /etc/apparmor.d/cx-starter
    run -0 on node-2 apparmor_parser --preprocess /etc/apparmor.d/cx-starter
    if [[ ${CX_DEBIAN-} == bookworm ]]; then refute_line userns,; else assert_line userns,; fi
}

@test "install: a purge leaves the data and the keys, and no timer for a later installation" {
    run -0 as_user node-2 'sudo apt purge --yes cx'

    assert_output --partial "cx: kept: /var/lib/caxton"
    [[ ! -e $MACHINES/node-2/etc/caxton/config.yaml && -e $MACHINES/node-2/etc/caxton/certs/node.key ]]
    [[ ! -e $MACHINES/node-2/var/lib/cx-package && ! -e $MACHINES/node-2/var/lib/caxton-settings ]]
    run -0 find "$MACHINES"/node-2/etc/{systemd,apparmor.d}/ -name 'cx-*'
    assert_output ""
}
