#!/usr/bin/env bats
# The machines of the benchmark frequent. Writes lines of JSON to $FIGURES.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash

load ../journeys/move
export PARTS="shop ../orders"

setup_file() {
    begin_servers
    start_hook
}

restic="RESTIC_PASSWORD=word /var/tmp/restic --quiet --repo sftp:backups@10.0.0.9:restic"
of_files="$restic backup --one-file-system --exclude /var/lib/postgresql /"
of_dump="cd /; runuser -u postgres pg_dumpall | $restic backup --stdin; $of_files"

count_stored() {
    on node-9 find /home/backups -type f -printf '%s\n' | awk '{sum += $1} END {print sum}'
}

# measure NAME COMMAND: on the server. Two interim backups must not begin in one second, so a run right after another would wait.
measure() {
    local before seconds
    before=$(count_stored)
    sleep 1
    seconds=$(on node-1 bash -ec 'TIMEFORMAT=%R; { time bash -ec "$0" >/dev/null 2>&3; } 3>&2 2>&1' "$2")
    echo "{\"$1\": $seconds, \"$1_bytes\": $(($(count_stored) - before))}" >>"$FIGURES"
}

# measure_both NAME ROUND RESTIC_COMMAND
measure_both() {
    (($2 % 2)) || measure "$1_theirs" "$3"
    measure "$1_ours" 'cx-backup run --interim --json'
    (($2 % 2 == 0)) || measure "$1_theirs" "$3"
}

@test "runs between the full hours beside restic" {
    local round
    build_parts
    set_up_watched_server --backup-every 5m
    install "${RESTIC:?}" "$MACHINES/node-1/var/tmp/restic"
    install -D -m 600 "$BATS_FILE_TMPDIR/visitor" "$MACHINES/node-1/root/.ssh/id_ed25519"
    on node-1 bash -ec "ssh-keyscan 10.0.0.9 >/root/.ssh/known_hosts; $restic init; $restic backup --one-file-system /; cx-backup run --interim"
    for round in {1..5}; do measure_both quiet "$round" "$restic backup --one-file-system /"; done
    add_history
    on node-1 bash -ec "$of_dump; cx-backup run --interim"
    for round in {1..5}; do
        on node-1 curl -fsS "http://127.0.0.1:8090/${round}[00-49]" >/dev/null
        measure_both orders "$round" "$of_dump"
    done
}
