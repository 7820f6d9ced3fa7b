#!/usr/bin/env bats
# Backups of one host that meet: none waits for a slow one, and a slow one keeps what it has stored.

load common
load backup-age
load backup-host

setup() {
    make_host
    set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/files.yaml
    echo "{user: $(id -un), backup: {streams: {dump: {save: [date, +%N]}}}}" >etc/services/store.yaml
}

has_backups() {
    [[ $(cx-backup list --repo "$repo" --name "$1" | jq '[.backups[] | select(.state == "complete")] | length') == "$2" ]]
}

has_packs() {
    (($(find "$stored/v2/packs" -size +256k | wc -l) >= $1))
}

# bats test_tags=default
@test "a dump comes first, and keeps its hour while files are uploaded" {
    head -c 30M /dev/urandom >src/video
    echo +0 >clock
    FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_NO_CACHE=1 NO_FAKE_STAT=1 \
        start_daemon timer faketime -m --exclude-monotonic -f +0 env -u FAKETIME cx-backup run --services --limit-upload 256KiB
    wait_until 20 has_backups store 1

    echo +61m >clock

    wait_until 20 has_backups store 2
    has_backups files 0
}

@test "what a first upload has stored is kept for days, until it ends" {
    head -c 20M /dev/urandom >src/video
    start_daemon timer cx-backup run --services --limit-upload 4MiB
    wait_until 30 has_packs 8
    stop_daemon timer TERM 30
    has_backups files 0
    find "$stored"/v2/{packs,index,running} -type f -exec touch -d '5 days ago' {} +
    run -0 cx-backup upkeep

    run -0 --separate-stderr cx-backup create --quiet --service files

    assert_json '.stored_bytes < 19.5e6' true
}

@test "runs that start together on a new host all find their backups" {
    local round pids=() pid
    for round in 1 2 3; do
        rm -rf "$repo" data/.cx-backup data-services data/backup.json cache
        mkdir "$repo"
        pids=()
        for _ in 1 2 3; do
            cx-backup run --quiet >"out.$round" 3>&- &
            pids+=($!)
        done
        for pid in "${pids[@]}"; do wait "$pid"; done
    done
}
