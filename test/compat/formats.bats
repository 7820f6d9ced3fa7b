#!/usr/bin/env bats
# A repository that 0.2.0 has begun in format 1 goes on in format 2. The old cx-backup is built from the history of git, once.
# bats file_tags=long

load compat
load ../bats/backup-host

setup_file() {
    need_release 0.2.0
    OLD=$(build_release 0.2.0 build/cx-backup)/build/cx-backup
    export OLD
}

setup() {
    make_host
    mkdir src/photos
    head -c 1500K /dev/urandom >src/photos/large
    ln -s ../a src/photos/link
    ids=()
}

# change_and_save PROGRAM [OPTION…]: a backup with something that no other has, and a copy of what it should hold.
change_and_save() {
    head -c 100K /dev/urandom >src/a
    ids+=("$("$1" create --quiet --path "$PWD/src" --repo "$repo" "${@:2}" | jq -er 'select(.verified).id')")
    cp -a src "as-of-${ids[-1]}"
}

describe() {
    (cd "$1" && find . -printf '%p %y %m %U %T@ %l\n' | sort && find . -type f -exec sha256sum {} + | sort)
}

# assert_holds REPO ID…: exactly these are there, are whole, and restore identically.
assert_holds() {
    local id
    assert_equal "$(cx-backup list --repo "$1" | jq -r '[.backups[].id] | join(" ")')" "${*:2}"
    cx-backup verify --quiet --all --repo "$1" --identity etc/backup/identity.txt
    for id in "${@:2}"; do
        rm -rf out
        cx-restore run --quiet "$id" --repo "$1" --target out
        diff <(describe "as-of-$id") <(describe "out$PWD/src")
    done
}

@test "a repository written by 0.2.0 gets new backups, is pruned, and every backup that is kept restores identically" {
    local program before
    for program in "$OLD" "$OLD" cx-backup cx-backup; do
        change_and_save "$program" --type full
    done
    assert_equal "$(for id in "${ids[@]}"; do cx-backup show "$id" --repo "$repo" | jq .format; done | xargs)" '1 1 2 2'
    assert_holds "$repo" "${ids[@]}"

    before=$(describe "$stored/v2")
    run -0 "$OLD" list --repo "$repo"
    assert_json '[.backups[].id] | join(" ")' "${ids[*]:0:2}"
    run -0 "$OLD" prune --quiet --repo "$repo" --keep-last 2 --grace 0s
    assert_json '[.removed, .segments_removed]' '[[],0]'
    assert_equal "$(describe "$stored/v2")" "$before"

    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 3 --grace 0s
    assert_json '[[.removed[].id], .segments_removed > 0]' "[[\"${ids[0]}\"],true]"
    assert_holds "$repo" "${ids[@]:1}"
    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 1 --grace 0s
    assert_holds "$repo" "${ids[3]}"
    assert_equal "$(find "$stored" -path '*/segments/*' -type f)" ''

    # Where the old release sees no backup at all, too.
    before=$(describe "$stored/v2")
    run -0 "$OLD" prune --quiet --repo "$repo" --keep-last 1 --grace 0s
    assert_equal "$(describe "$stored/v2")" "$before"
}

@test "copy takes backups of both formats, and repairs both" {
    local folder
    change_and_save "$OLD"
    change_and_save cx-backup
    run -0 cx-backup copy --all --repo "$repo" --to second
    assert_json '.copied | join(" ")' "${ids[*]}"
    assert_holds second "${ids[@]}"
    for folder in segments v2/packs; do
        printf damage | dd of="$(find "$stored/$folder" -type f -size +400k -print -quit)" bs=1 seek=300 conv=notrunc status=none
    done
    run -1 cx-backup verify --all --repo "$repo" --identity etc/backup/identity.txt
    validate_schema cx-backup-verify
    assert_json '[.backups[].lost]' "$(jq -nc --arg path "${PWD#/}/src/photos/large" '[[$path], [$path]]')"
    run -0 cx-backup copy --all --repo second --to "$repo"
    validate_schema cx-backup-copy
    assert_json '[.copied, (.repaired | join(" "))]' "[[],\"${ids[*]}\"]"
    assert_holds "$repo" "${ids[@]}"
}

@test "the first new backup knows what the old release has seen: backups, files and directories that are gone" {
    mkdir 'src/"ü"'
    echo text >'src/"ü"/file'
    change_and_save "$OLD"
    mv "$repo" disk
    run --separate-stderr cx-backup create --path src --repo "$repo"
    assert_error unavailable
    rm -rf "$repo"
    mv disk "$repo"

    mv src away
    mkdir src
    run --separate-stderr cx-backup create --path src --repo "$repo"
    assert_error corrupt
    rmdir src
    mv away src

    rm 'src/"ü"/file'
    run -0 cx-backup create --quiet --path src --repo "$repo"
    assert_json '[.emptied[].path | sub(".*/src/"; "")]' '["\"ü\""]'
    assert_equal "$(find cache -name '*.ndjson')" ''
}

@test "the upkeep finds a damaged segment of format 1 within 30 passes, and verify ends that when it is right again" {
    local segment
    set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
    change_and_save "$OLD" --name shop
    segment=$(find "$stored/segments" -type f -size +100k -print -quit)
    cp "$segment" right
    printf damage | dd of="$segment" bs=1 seek=300 conv=notrunc status=none
    for _ in {1..30}; do
        run cx-backup upkeep --quiet
        ((status == 0)) || break
    done
    assert_json '[.ok, .upkeep[0].doubtful[].reason]' '[false,"damaged"]'
    cp right "$segment"
    cx-backup verify --quiet --all
    cx-backup upkeep --quiet
}
