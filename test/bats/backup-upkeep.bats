#!/usr/bin/env bats
# The daily upkeep of backups, and what the hourly runs do without it.
# bats file_tags=default

load common
load backup-age
load backup-host

setup() {
    need faketime
    today=$(date +%F) # once, since midnight may pass
    make_host
    set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
}

# at DAY HOUR COMMAND…: host and storage have that time. Day 0 was 100 days ago.
at() {
    by_both_clocks "$(date -d "$today $(($1 - 100)) days" +%F) $2:30" "${@:3}"
}

timer() {
    at "$1" "$2" cx-backup run --quiet --services
}

# rot FILE: as a disk does it; size and time stay.
rot() {
    cp -p "$1" right
    printf damage | dd of="$1" bs=1 seek=100 conv=notrunc status=none
    touch -r right "$1"
}

largest_pack() {
    find "$stored/v2/packs" -type f -printf '%s %p\n' | sort -n | sed -n '$s/^[0-9]* //p'
}

verify_newest() {
    cx-backup verify --quiet --name shop --identity etc/backup/identity.txt
}

@test "the first timer of a day prunes the node and its services, and no backup of another name" {
    for day in 0 1; do
        at $day 4 cx-backup create --quiet --path "$PWD/src" --name mine --type full
        at $day 4 cx-backup create --quiet --service shop --type full
        at $day 4 cx-backup create --no-services --quiet --type full
    done
    # The node's backups have stopped, so its old ones stay.
    run -0 cx-backup run --quiet --services
    validate_schema cx-backup-run
    assert_json '[.upkeep[0].due, .upkeep[0].removed[].name, .destinations[0].pruned]' '[true,"shop","shop",2]'
    run -0 cx-backup run --quiet --no-services
    assert_json '[.type, .upkeep[0].due]' '["full",false]'
    run -0 cx-backup upkeep --quiet
    validate_schema cx-backup-upkeep
    assert_json '[.changed, .upkeep[0].removed[].name]' '[true,null,null]'
}

# bats test_tags=ci
@test "damage in any object of a name that is not backed up any more is found within 30 nights, some of them missed" {
    local file files
    sed -i 's/}]/, pruned_elsewhere: true}]/' etc/policies/backup.yaml
    mkdir old
    head -c 6M /dev/urandom >old/contract
    at 0 3 cx-backup create --quiet --path "$PWD/old" --name old
    cp -a "$stored" whole
    mapfile -t files < <(cd whole && find v2/spare v2/backups/*/manifest.json -type f && find v2/packs -type f -size +100k)
    timer 0 4
    for file in "${files[@]}"; do
        rot "$stored/$file"
    done
    for day in 1 2 3 7 8 12 13 14 19 20 24 28 29 30; do
        run timer "$day" 4
        assert_json '[.type, .upkeep[0].due, .upkeep[0].error]' '["full",true,null]'
    done
    for file in "${files[@]}"; do
        case $file in
            v2/packs/*) test -e "$stored/v2/damaged/$(basename "$file" .zst.age)" ;;
            *) cmp "whole/$file" "$stored/$file" ;;
        esac
    done
    run -1 cx-backup status --quiet --all-names
    assert_json '[.findings[] | select(.kind == "damaged").names[]]' '["old"]'
}

@test "full backups by hand read back what only older backups need" {
    head -c 3M /dev/urandom >src/contract
    save --type full
    rot "$(largest_pack)"
    rm src/contract
    for _ in {1..30}; do
        [[ -e $stored/v2/damaged ]] || save --type full
    done
    run -1 cx-backup status --quiet --repo "$repo"
    assert_json '[.findings[].kind]' '["damaged"]'
    run -1 cx-backup prune --quiet --repo "$repo" --keep-last 100
    assert_json '[.doubtful[].reason]' '["damaged"]'
}

@test "the night that finds damage in the newest backup repairs it" {
    head -c 20k /dev/urandom >src/a
    timer 99 4
    rot "$(largest_pack)"
    run -0 cx-backup upkeep --quiet --services
    assert_json '[.upkeep[0].damaged_segments, .upkeep[0].doubtful, .destinations[0].verified]' '[1,[],true]'
    cx-backup verify --quiet --all --identity etc/backup/identity.txt
}

@test "an hourly backup uses nothing that damage, a rollback, prune or rm has taken" {
    head -c 100k /dev/urandom >src/a
    timer 98 4
    rot "$(largest_pack)"
    run -1 verify_newest
    timer 98 5
    verify_newest

    cp -a repo earlier
    head -c 200k /dev/urandom >src/b
    timer 98 6
    rm -r repo
    mv earlier repo
    run -0 timer 98 7
    verify_newest

    cx-backup prune --quiet --name shop --grace 0s --discard "$(jq -r '.destinations[0].id' <<<"$output")"
    timer 98 8
    verify_newest

    rm "$(largest_pack)"
    timer 98 9
    verify_newest
}

# bats test_tags=long
@test "files that come back after an hour are not all stored again" {
    head -c 120M /dev/urandom >src/large
    timer 98 4
    mv src/large .
    timer 98 5
    mv large src
    run -0 timer 98 6
    assert_json '.destinations[0].stored_bytes < 90000000' true
    verify_newest
}

@test "a full backup merges small indexes, and they go with the old backups" {
    local id
    for mail in {1..8}; do
        echo "$mail" >"src/mail-$mail"
        save
    done
    for type in full incremental; do
        id=$(save --type $type)
        assert_equal "$(jq '.indexes | length' "$stored/v2/backups/$id/manifest.json")" 1
    done
    cx-backup verify --quiet --all --identity etc/backup/identity.txt
    cx-backup prune --quiet --repo "$repo" --keep-last 1 --grace 0s
    assert_equal "$(find "$stored/v2/index" -type f | wc -l)" 1
    cx-backup verify --quiet --all --identity etc/backup/identity.txt
}

@test "on S3, an hourly run of five names makes at most 100 requests, and a night lists the packs once" {
    need minisign
    run -0 --separate-stderr "$CX_ROOT/test/bench/backup-requests" --backups 5 --packs 1500
    run -0 jq -sc . <<<"$output"
    assert_json '[.[].met, .[1].ours]' '[true,true,1]'
}

@test "an upkeep by hand fails when backups have vanished, until that is confirmed" {
    cx-backup run --quiet --services
    rm -r "$stored"/v2/backups/*
    run -1 cx-backup upkeep
    [[ $output == *"is gone from"* ]]
    cx-backup confirm
    run -0 cx-backup upkeep
}

@test "--discard-doubtful keeps the damaged backups of a name that has no good one" {
    head -c 300000 /dev/urandom >src/lost
    cx-backup create --quiet --service shop
    rm src/lost "$(largest_pack)"
    cx-backup create --no-services --quiet
    run -1 cx-backup prune --quiet --discard-doubtful
    assert_json '[.removed, .doubtful[].name]' '[[],"shop"]'
    cx-backup create --quiet --service shop
    run -0 cx-backup prune --quiet --discard-doubtful
    assert_json '[.removed[].name]' '["shop"]'
}

@test "a further loss in a backup whose damage is confirmed is a finding again" {
    for file in one two; do
        head -c 300000 /dev/urandom >src/$file
        cx-backup create --quiet --service shop --type full
    done
    rm src/one src/two
    cx-backup create --quiet --service shop
    cx-backup prune --quiet --name shop --keep-last 2
    for _ in 1 2; do
        rm "$(largest_pack)"
        run -1 cx-backup upkeep --quiet
        cx-backup confirm
        run -0 cx-backup upkeep --quiet
    done
}

@test "after an upkeep that took long and failed, the timer rests; by hand it runs at once" {
    timer 0 4
    mv "$stored/v2/packs" packs
    ln -s packs "$stored/v2/packs" # a loop, which can't be listed
    # Each look at this clock takes 61 seconds.
    FAKETIME_DONT_FAKE_MONOTONIC=1 run -1 timeout 60 faketime -f "@$(date -d "$today -99 days" +%F) 05:00:00 i61" cx-backup upkeep --quiet
    rm "$stored/v2/packs"
    mv packs "$stored/v2/packs"

    run -1 timer 1 5
    assert_json '[.destinations[0].verified, .upkeep[0].due, .upkeep[0].error.code]' '[true,false,"unavailable"]'
    run at 1 6 cx-backup upkeep --quiet
    assert_json '[.upkeep[0].due, .upkeep[0].error]' '[true,null]'
}
