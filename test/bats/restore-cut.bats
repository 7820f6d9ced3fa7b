#!/usr/bin/env bats
# What backups do while a restore has not ended, and whom a restore stops. test/journeys/undo.bats has real units, and a boot.
# shellcheck disable=SC2154 # variables of bats and common.bash
# bats file_tags=default

load common
load backup-host

setup() {
    make_host
    set_policy
    WWW=$(pwd -P)/www
    mkdir -p www/{shop,blog}
    echo saved | tee www/shop/{a,b} www/blog/a >/dev/null
    echo "backup: {paths: [$WWW]}" >etc/services/www.yaml
}

# restore_shop [VARIABLE…]: it is killed when it has replaced one of the two files.
restore_shop() {
    cx-backup create --quiet --service www >/dev/null
    echo deployed | tee www/shop/{a,b} www/blog/a >/dev/null
    gcc -shared -fPIC -o crash.so "$CX_ROOT/test/crash.c"
    printf '\002' >plan && truncate -s 32 plan
    exec env "LD_PRELOAD=$PWD/crash.so" "CX_CRASH=$PWD/plan" "CX_CRASH_CALLS=linkat " "ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0" \
        "$@" cx-restore run --progress none --path "$WWW/shop"
}

list_saved() { # ID
    cx-backup ls "$1" | jq -r .path | grep -E '(shop|blog|link)/|cx-restore[.](unfinished|.*hold)' | grep -o '[^/]*/[^/]*$' | xargs
}

@test "after a cut restore, each backup saves all else, names the path, and ends with 1" {
    run ! restore_shop
    assert_equal "$(cat www/shop/{a,b} | xargs)" "saved deployed"

    run -1 --separate-stderr cx-backup create --service www
    assert_json '[.missing[].path, .emptied_count]' "[\"${WWW#/}/shop\",0]"
    assert_equal "$(list_saved "$(jq -r .id <<<"$output")")" blog/a

    ln -s www/shop link
    run -1 --separate-stderr cx-backup create --repo "$repo" --path link --path www/blog --path data-services
    assert_json '[.missing[].path]' "[\"${PWD#/}/link\"]"
    assert_equal "$(list_saved "$(jq -r .id <<<"$output")")" blog/a

    cx-restore run --path "$WWW/shop"
    cx-backup create --service www
}

@test "while the restore of a database has not ended, the last dump of its service stays the newest" {
    echo "backup: {streams: {all.sql: {save: [echo, rows]}}}" >etc/services/store.yaml
    cx-backup create --service store
    echo '{"version": 1, "id": "x", "command": "restore --database shop", "stopped": [], "paths": [], "databases": [{"service": "store"}]}' \
        >data-services/cx-restore.unfinished.x.json

    run -75 cx-backup create --service store
    assert_output --partial "has not ended"
    assert_equal "$(backup_count)" 1
    cx-backup create --service www
}

@test "the backups of a service and of a path wait for a switch, and one of other files does not" {
    restore_shop CX_CRASH_STOPS=1 >result 3>&- &
    restore=$!
    wait_until 30 grep -q '^State:.T' "/proc/$restore/status"
    cx-backup create --service www >service 2>service.log 3>&- &
    service=$!
    cx-backup create --repo "$repo" --path "$WWW" >path 2>path.log 3>&- &
    path=$!
    wait_until 30 grep -q waiting service.log && wait_until 30 grep -q waiting path.log && save || waited=false
    kill -CONT "$restore"

    wait "$restore" && wait "$service" && wait "$path" && ${waited-true}
    for result in service path; do
        assert_equal "$(cx-backup dump "$(jq -r .id "$result")" "$WWW/shop/b")" saved
    done
}

# find_users QUESTION: on a host with PHP, a script that runs the client of MariaDB, and the job of a timer.
find_users() {
    printf '%s\nActiveState=active\n\n' Id=apache2.service Id=till.service Id=report.timer $'Id=passing.service\nTransient=yes' >units
    printf '%s\nActiveState=inactive\n\n' $'Id=report.service\nExecStart=/opt/report\nTriggeredBy=report.timer' \
        $'Id=off.service\nExecStart=/srv/shop/run' >>units
    printf '/proc/%s\n' 2/cgroup:0::/system.slice/apache2.service 2/maps:/lib{php,pq} 3/cgroup:0::/system.slice/till.service \
        '3/cmdline:mariadb shop' 4/cgroup:0::/system.slice/passing.service '4/cmdline:mariadb shop' >processes
    jq -r -L "$CX_ROOT/libexec/lib/jq" --rawfile units units --rawfile processes processes 'include "restore_users";
        {paths: [], sqlite: [], databases: [], container_databases: [], units: []} + .
        | find_users({$units, $processes, clues: "/opt/report\t/srv/data/app.db", containers: [], sockets: "", mariadb: "\n", held: [], services: [], own_pid: "1"})
        | map(.unit + if .is_idle then "(idle)" else "" end) | sort | join(" ")' <<<"$1"
}

@test "those who connect only for moments are users, by their driver and by what they name" {
    assert_equal "$(find_users '{"databases": ["shop"], "units": ["mariadb.service"]}')" till.service
    assert_equal "$(find_users '{"databases": ["blog"], "units": ["mariadb.service"]}')" ""
    assert_equal "$(find_users '{"databases": [""], "units": ["mariadb.service"]}')" till.service
    assert_equal "$(find_users '{"databases": ["shop"], "units": ["postgresql.service"]}')" apache2.service
    assert_equal "$(find_users '{"sqlite": ["/srv/data/app.db"]}')" "report.service(idle) report.timer"
    assert_equal "$(find_users '{"paths": ["/srv/shop"]}')" "off.service(idle)"
}
