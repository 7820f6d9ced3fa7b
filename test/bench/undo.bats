#!/usr/bin/env bats
# The machine of the benchmark undo. Writes lines of JSON to $FIGURES.
# shellcheck disable=SC2016 # scripts for the machines

load ../journeys/journey

setup_file() {
    begin_journey 1
    put_off_timers node-1
    make_cluster 1
}

read_clock() { # EVENT
    on node-1 date --reference "/run/$1" +%s%6N
}

@test "the stop for ten files among 1 GB" {
    on node-1 bash -ec 'for part in {0..99}; do mkdir -p /srv/shop/$part; head -c 10000000 /dev/urandom | split -d -b 100000 - /srv/shop/$part/; done
        printf "[Service]\nWorkingDirectory=/srv/shop\nExecStartPre=touch /run/started\nExecStart=sleep infinity\nExecStop=touch /run/stopped\n" >/etc/systemd/system/shop.service
        systemctl start shop
        cx-backup keygen --quiet
        cx-backup create --quiet --path /srv/shop --repo /srv/backups; sync'
    for _ in 1 2 3; do
        on node-1 bash -ec 'for part in {0..9}; do echo deployed >>/srv/shop/$part/00; done'
        run -0 --separate-stderr as_user node-1 'sudo caxton restore --repo /srv/backups --path /srv/shop --exact'
        assert_json '[.replaced_count, .stopped]' '[10,["the unit shop.service"]]'
        echo "{\"stopped_us\": $(($(read_clock started) - $(read_clock stopped)))}" >>"$FIGURES"
    done
}
