#!/usr/bin/env bats
# A server with backups every five minutes takes orders until its power is cut. $CX_SEED draws the moment.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load move
export PARTS="../orders ../ledger"

setup_file() {
    begin_servers
    start_hook
    build_parts
    set_up_watched_server
    run_part node-9 ../orders visit 10.0.0.1 >&2 # a SQLite database is captured first from its second change on
    as_ops "$(block doc/backups.md "Back up more often")" </dev/null &>"$BATS_FILE_TMPDIR/setup.log"
    take_new_host
}

list_backups() { # NAME
    on node-9 bash -c 'cd /home/backups/caxton/*/node-1/v2/backups && printf "%s\n" *-node-1-"$0"-*/spare' "$1" | cut -d / -f 1
}

has_backup_after() { # NAME ID
    [[ $(list_backups "$1" | tail -n 1) > $2 ]]
}

@test "frequent: setup says what a run costs, and the timer makes one without a drill or a row in the history" {
    local rows
    grep -E 'a run took [0-9.]+ s and [0-9]+ requests.*requests a month' "$BATS_FILE_TMPDIR/setup.log"
    start_orders
    on node-1 bash -ec 'rm /run/systemd/system/cx-backup-services.timer.d/later.conf; systemctl daemon-reload; systemctl restart cx-backup-services.timer'
    wait_until 700 has_backup_after rest-of-host "$(list_backups rest-of-host | tail -n 1)"
    on node-1 systemctl stop cx-backup-services.timer
    on node-1 systemctl start cx-backup-services
    rows=$(on node-1 cx-runs list --kind backup --json | jq '.runs | length')
    on node-1 cx-backup run --interim --quiet >&2
    assert_equal "$(on node-1 cx-runs list --kind backup --json | jq '.runs | length')" "$rows"
    assert_equal "$(on node-1 systemctl show --value --property OnSuccess cx-backup-services)" ""
}

# The runs follow each other without their pause, so the cut meets one. An even seed cuts it between the dumps and the files.
@test "frequent: after a power cut, each order from before the last whole run is there, and no row lacks its file" {
    local seed=${CX_SEED:-2} database began seen=$BATS_TEST_TMPDIR
    start_orders
    on node-1 systemd-run --quiet bash -c 'while :; do cx-backup run --services --interim; done'
    wait_until 120 has_backup_after rest-of-host "$(date -u -d '10 seconds' +%Y%m%dT%H%M%SZ)"
    if ((seed % 2)); then
        sleep "$((seed * 7 % 5)).$((seed * 3 % 10))"
    else
        on node-1 flock /root/.cache/caxton/backup/rest-of-host/lock sleep infinity 3>&- &
        wait_until 60 on node-1 pgrep -fx 'sleep infinity'
        for database in postgresql mariadb; do wait_until 120 has_backup_after "$database" "$(list_backups rest-of-host | tail -n 1)"; done
    fi
    power_off node-1
    stop_daemon orders # the new server would take its orders between the two listings below
    began=$(list_backups rest-of-host | tail -n 1)

    recover 0 --yes

    run_part node-2 ../ledger list files | sort >"$seen/files"
    for database in postgresql mariadb sqlite; do
        run_part node-2 ../ledger list "$database" | sort >"$seen/rows"
        assert_equal "$database lacks files: $(comm -23 "$seen"/{rows,files} | xargs)" "$database lacks files: "
        { list_backups "${database/sqlite/rest-of-host}" | awk -v last="${began:0:16}" 'substr($0, 1, 16) <= last' | tail -n 1; } |
            sed -E 's/^(.{8})T(..)(..)(..).*/\1 \2:\3:\4/' | date -u -f - +%s >"$seen/began"
        awk -v began="$(<"$seen/began")" '$2 < began {print $1}' "$book" | sort >"$seen/due"
        [[ -s $seen/due ]]
        assert_equal "$database has lost: $(comm -23 "$seen"/{due,rows} | xargs)" "$database has lost: "
    done
}
