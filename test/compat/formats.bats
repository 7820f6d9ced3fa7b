#!/usr/bin/env bats
# A repository that 0.2.0 has begun in format 1 goes on in format 2.
#
# The cx-backup of 0.2.0 has made test/vectors/host-0.2.0.tar.gz on a host as of make_host, in /tmp/old-host: keys, then twice
# `create --type full --name shop --name shop --path src --repo repo`, and `create --repo node-repo`. as-of-ID is a copy of what src held.

load compat
load ../bats/backup-host

recorded_in=/tmp/old-host

setup() {
    make_host
    rm -r src etc/backup
    tar --no-same-owner -xpzf "$CX_ROOT/test/vectors/host-0.2.0.tar.gz"
    mapfile -t ids < <(ls "$stored/backups")
    cp -a "as-of-${ids[-1]}" src
}

# change_and_save [OPTION…]: a backup with something that no other has, and a copy of what it should hold.
change_and_save() {
    head -c 100K /dev/urandom >src/a
    ids+=("$(save --name shop "$@")")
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
        diff <(describe "as-of-$id") <(describe "$(find out -name src)")
    done
}

# damage FILE
damage() {
    printf damage | dd of="$1" bs=1 seek=300 conv=notrunc status=none
}

# largest_file DIRECTORY: of the segments, that of photos/large.
largest_file() {
    find "$1" -type f -printf '%s %p\n' | sort -n | tail -n 1 | cut -d ' ' -f 2-
}

# adopt_cache: the recorded cache names the paths and the disk of the recording, and gets those of this test.
adopt_cache() {
    local cache=cache/caxton/backup/shop
    sed -Ei "s,${recorded_in#/},${PWD#/},; s/^(\[0,\"[^\"]*\",[0-9]+),[0-9]+/\1,$(stat -c %d src)/" "$cache"/*.ndjson
    mv "$cache"/stored-*.ndjson "$cache/stored-$(printf '%s\nprod\nweb-1' "$repo" | sha256sum | cut -c 1-16).ndjson"
}

@test "a repository written by 0.2.0 gets new backups, is pruned, and every backup that is kept restores identically" {
    rm -r cache
    change_and_save --type full
    change_and_save --type full
    assert_equal "$(for id in "${ids[@]}"; do cx-backup show "$id" --repo "$repo" | jq .format; done | xargs)" '1 1 2 2'
    assert_holds "$repo" "${ids[@]}"

    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 3 --grace 0s
    assert_json '[[.removed[].id], .segments_removed > 0]' "[[\"${ids[0]}\"],true]"
    assert_holds "$repo" "${ids[@]:1}"
    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 1 --grace 0s
    assert_holds "$repo" "${ids[3]}"
    assert_equal "$(find "$stored" -path '*/segments/*' -type f)" ''
}

@test "copy takes backups of both formats, and repairs both" {
    rm -r cache
    head -c 1500K /dev/urandom >src/photos/large
    change_and_save
    run -0 cx-backup copy --all --repo "$repo" --to second
    assert_json '.copied | join(" ")' "${ids[*]}"
    assert_holds second "${ids[@]}"
    damage "$(largest_file "$stored/segments")"
    damage "$(largest_file "$stored/v2/packs")"
    run -1 cx-backup verify --all --repo "$repo" --identity etc/backup/identity.txt
    validate_schema cx-backup-verify
    assert_json '[.backups[].lost]' "$(jq -nc '$ARGS.positional | map([.[1:] + "/src/photos/large"])' --args "$PWD" "$recorded_in" "$recorded_in")"
    run -0 cx-backup copy --all --repo second --to "$repo"
    validate_schema cx-backup-copy
    # The two old backups share the segment, so the repair of the first one mends both.
    assert_json '[.copied, .repaired]' "[[],[\"${ids[0]}\",\"${ids[2]}\"]]"
    assert_holds "$repo" "${ids[@]}"
}

@test "the first new backup knows what the old release has seen: backups, files and directories that are gone" {
    adopt_cache
    mv "$repo" disk
    run --separate-stderr cx-backup create --name shop --path src --repo "$repo"
    assert_error unavailable
    rm -rf "$repo"
    mv disk "$repo"

    mv src away
    mkdir src
    run --separate-stderr cx-backup create --name shop --path src --repo "$repo"
    assert_error corrupt
    rmdir src
    mv away src

    rm 'src/"ü"/file'
    run -0 cx-backup create --quiet --name shop --path src --repo "$repo"
    assert_json '[.emptied[].path | sub(".*/src/"; "")]' '["\"ü\""]'
    assert_equal "$(find cache -name '*.ndjson')" ''
}

@test "the upkeep finds a damaged segment of format 1 within 30 passes, and verify ends that when it is right again" {
    local segment
    set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
    segment=$(largest_file "$stored/segments")
    cp "$segment" right
    damage "$segment"
    for _ in {1..30}; do
        run cx-backup upkeep --quiet
        ((status == 0)) || break
    done
    assert_json '[.ok, .upkeep[0].doubtful[].reason]' '[false,"damaged","damaged"]'
    cp right "$segment"
    cx-backup verify --quiet --all
    cx-backup upkeep --quiet
}

@test "a drill passes a backup of 0.2.0, which has not stored the files that the settings name" {
    repo=$PWD/node-repo set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
    run -0 --separate-stderr cx-restore drill --no-start
    # shellcheck disable=SC2154 # bats sets it
    [[ $stderr == *"its release did not store these"* ]]
}
