#!/usr/bin/env bats
# cx-backup prune: it removes what the rules say, and nothing that it can't judge.
# bats file_tags=default

load common
load backup-age
load backup-host

setup() {
    need faketime
    make_host
}

prune() {
    cx-backup prune --quiet --repo "$repo" "$@"
}

# save_at TIME: a backup that was made and has arrived then.
save_at() {
    echo "$1" >src/a
    back_then "$1" save --type incremental
}

@test "prune --keep-last: the newest N stay and restore, the others go with their data" {
    local ids=() day
    for day in 1 2 3 4; do
        ids+=("$(save_at "2024-01-0$day 12:00")")
    done
    run -0 prune --keep-last 2 --grace 0s
    validate_schema cx-backup-prune
    assert_json '[.removed[].id] | join(" ")' "${ids[*]:0:2}"
    assert_json '[.kept[].id] | join(" ")' "${ids[*]:2}"
    assert_json '[.segments_removed > 0, .doubtful]' '[true,[]]'
    cx-restore run --quiet "${ids[2]}" --repo "$repo" --target out
    assert_equal "$(<"out$PWD/src/a")" '2024-01-03 12:00'
    assert_equal "$(backup_count)" 2
}

@test "prune --keep-weekly: the newest of each of the last N weeks stays; a week ends on Sunday" {
    local ids=() day
    for day in 02 09 14 15 17; do # 2024-01-14 is a Sunday
        ids+=("$(save_at "2024-01-$day 12:00")")
    done
    save --type full >.last
    run -0 prune --keep-weekly 3
    assert_json '[.kept[].id] | join(" ")' "${ids[2]} ${ids[4]} $(<.last)"
    assert_json '[.kept[].reason]' '["weekly","weekly","last_full"]'
    assert_equal "$(backup_count)" 3
}

@test "prune --keep-yearly, and yearly of the policy: the newest of each of the last N years stays" {
    local ids=() day
    for day in 2021-06-01 2022-01-01 2022-12-31 2023-01-01; do
        ids+=("$(save_at "$day 12:00")")
    done
    save --type full >.last
    run -0 prune --keep-yearly 3 --dry-run
    validate_schema cx-backup-prune
    assert_json '[.kept[].id] | join(" ")' "${ids[2]} ${ids[3]} $(<.last)"
    set_policy 'keep: {yearly: 4}'
    run -0 prune
    assert_json '[.removed[].id] | join(" ")' "${ids[1]}"
    assert_json '.kept[0].reason' yearly
}

@test "prune, run: backups that another key signed stay, are named, and go only by --discard" {
    local old
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
    set_policy 'keep: {daily: 7, monthly: 12}'
    for old in 1 2; do
        old=$(back_then '100 days ago' cx-backup create --quiet --service shop --type full | jq -r .id)
    done
    mv etc/backup lost
    rm -r cache
    cx-backup keygen --quiet
    run -1 cx-backup run --quiet --services
    validate_schema cx-backup-run
    assert_json '.destinations[0] | [.verified, .pruned, .doubtful[].reason]' '[true,0,"other_key","other_key"]'
    run -1 prune --name shop --keep-last 30 --grace 0s
    validate_schema cx-backup-prune
    assert_json '[.removed, .segments_removed, .doubtful[].reason]' '[[],0,"other_key","other_key"]'
    cx-restore run --quiet "$old" --repo "$repo" --identity lost/identity.txt --trusted-key lost/sign.pub --target out
    cmp src/a "out$PWD/src/a"
    run -1 prune --discard "$old"
    assert_json '[.removed[].id]' "[\"$old\"]"
}

@test "prune: a backup without a signature stays, as does a damaged one after the last good one; neither takes a place" {
    local ids=() number listings
    head -c 1200K /dev/urandom >src/photo
    for number in 1 2 3 4 5; do
        ids+=("$(save_at "2024-01-0$number")")
        [[ $number != 1 ]] || rm src/photo
        [[ $number != 4 ]] || ls "$stored/v2/spare" >spares
    done
    listings=$(find "$stored/v2/spare" -name '*.age' -printf '%f\n' | grep -vxFf spares)
    find "$repo" -name '*.zst.age' -size +400k -delete
    rm "$stored/v2/backups/${ids[3]}"/{manifest.json.minisig,spare} "$stored"/v2/{packs/*,spare}/"$listings"
    run -1 prune --keep-last 1 --grace 0s
    assert_json '[.removed[].id] | join(" ")' "${ids[*]:0:2}"
    assert_json '[.doubtful[].id] | join(" ")' "${ids[3]} ${ids[4]}"
    assert_json '[.doubtful[].problem | match("packs|lost its signature").string]' '["lost its signature","packs"]'
    run -1 prune --keep-full 0s --keep-incremental 0s --grace 0s
    assert_json '.doubtful | length' 2
}

@test "prune, list: segments without any backup, and a destination that is not there, are errors" {
    save
    mv "$stored/v2/backups" away
    run --separate-stderr prune --grace 0s
    assert_error corrupt
    [[ -n $(find "$stored/v2/packs" -type f) ]]
    run -0 prune --grace 0s --allow-missing
    assert_json '.segments_removed > 0' true
    mkdir unmounted
    for repo in "$PWD/misspelt" "$PWD/unmounted"; do
        run --separate-stderr cx-backup list --repo "$repo"
        assert_error not_found
        run --separate-stderr prune
        assert_error not_found
    done
    [[ ! -e misspelt && -z $(ls unmounted) ]]
}

@test "prune: without a --keep option nothing goes that the policy keeps; with --discard, nothing else" {
    local ids=() month
    for month in 1 2 3; do
        ids+=("$(save_at "2024-0$month-05")")
    done
    run -0 prune --discard "${ids[1]}"
    assert_json '[.removed[].id]' "[\"${ids[1]}\"]"
    save --type full
    set_policy 'keep: {monthly: 2}'
    run -0 prune
    assert_json '[.removed[].id]' "[\"${ids[0]}\"]"
}
