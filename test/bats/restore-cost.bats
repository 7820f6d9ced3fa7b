#!/usr/bin/env bats
# A restore costs what differs: its room, what it fetches, and how it goes on after a cut.
# shellcheck disable=SC2016 # scripts for inner shells

load common
load backup
load backup-host

setup() {
    make_host
    echo "{user: $(id -un), backup: {paths: [$PWD/src]}}" >etc/services/shop.yaml
}

bring() {
    cx-restore run --repo "$repo" --progress none "$@"
}

add_photos() {
    local number
    for number in $(seq "$1"); do head -c 1M /dev/urandom >"src/$number.jpg"; done
}

# cut_restore OPTION…: interrupts a slow restore when 7 MB are in its stage.
cut_restore() {
    has_fetched() { find . -path '*.new-*' -type f -printf '%k\n' | jq -se 'add > 7000'; }
    start_daemon restore cx-restore run --repo "$repo" --progress none --limit-download 4MiB "$@"
    wait_until 5 has_fetched
    stop_daemon restore "${signal:-TERM}" 30
}

# bats test_tags=default
@test "on a disk that is over half full, two files come back; what does not fit is refused first, also by --dry-run" {
    need_right mount
    run -0 --separate-stderr with_mounts bash -ec 'mkdir disk && mount -t tmpfs -o size=10M none disk && mkdir disk/shop && cd disk/shop
        restore() { cx-restore run --repo "$0" --progress none --path "$PWD" "$@"; }
        for number in {1..6}; do head -c 1M /dev/urandom >$number.jpg; done
        cx-backup create --quiet --repo "$0" --path "$PWD" >/dev/null
        sums=$(sha256sum *)
        head -c 1M /dev/urandom >2.jpg && rm 5.jpg
        restore | jq -c "[.replaced_count, .unchanged_count, .fetched_bytes]"
        sha256sum --quiet --check <<<"$sums"
        find .. -path "*old-*" -type f -printf "%f\n"

        for file in *.jpg; do head -c 1M /dev/urandom >$file; done
        sums=$(sha256sum *)
        restore --dry-run || echo $?
        restore || echo $?
        sha256sum --quiet --check <<<"$sums"' "$repo"
    assert_output $'[1,4,2097152]\n2.jpg\n74\n74'
    assert_regex "$stderr" 'needs 6\.3 MB, and 3\.[0-9] MB are free'
}

# bats test_tags=default
@test "a file that is right stays, and gets its mode and time back; one that only looks right is replaced" {
    local inode
    echo other >src/b
    ln src/b src/b-too
    echo third >src/c
    cx-backup create --quiet --service shop >/dev/null --repo "$repo"
    cp -a src saved
    inode=$(stat -c %i src/a src/b)
    chmod 777 src/a && touch src/a
    echo THIRD >src/c && touch -r saved/c src/c
    echo new >src/d

    run -0 --separate-stderr bring --service shop

    validate_schema cx-restore-run
    assert_json '[.unchanged_count, .adjusted_count, .fetched_bytes]' '[3,1,6]'
    assert_equal "$(stat -c %i src/a src/b)" "$inode"
    assert_equal "$(content src)" "$(content saved)"
    assert_equal "$(cat src.old-*/*)" $'THIRD\nnew'
}

@test "a file that was right, and is written to before the service stops, comes back too" {
    echo "{user: $(id -un), backup: {paths: [$PWD/src], streams: {dump: {save: [echo, rows], load: [cat], unit: []}}}}" >etc/services/shop.yaml
    add_photos 4
    cx-backup create --quiet --service shop --repo "$repo" >/dev/null
    rm src/*.jpg
    start_daemon restore cx-restore run --repo "$repo" --progress none --limit-download 2MiB --service shop
    has_begun() { find . -path '*new-*' -name '*.jpg' | grep .; }
    wait_until 30 has_begun
    echo FIRST >src/a
    wait_until 60 has_ended "$(pid_of restore)"
    assert_equal "$(<src/a)" first
}

@test "a restore that was interrupted or killed leaves the old state, and goes on where it has stopped" {
    local signal
    add_photos 12
    cx-backup create --quiet --service shop --repo "$repo" >/dev/null
    cp -a src saved
    for signal in TERM KILL; do
        rm src/*.jpg
        cut_restore --service shop
        assert_equal "$(ls src)" a

        run -0 --separate-stderr bring --service shop --discard-old
        assert_json '.fetched_bytes | . > 0 and . <= 8 * 1048576' true
        assert_equal "$(content src)" "$(content saved)"
        run ! compgen -G 'src.*'
    done
}

@test "a restore goes on in the middle of a large file, and fetches it anew if that part is wrong" {
    local harm
    head -c 20M /dev/urandom >src/video
    save
    cp -a src saved
    for harm in none damage; do
        rm src/video
        cut_restore --path "$PWD/src"
        [[ $harm == none ]] || printf damage | dd of="$(find . -path '*new-*' -name video)" conv=notrunc status=none

        strace -f -qq -e trace=openat -o trace cx-restore run --quiet --repo "$repo" --path "$PWD/src" >/dev/null
        cmp src/video saved/video
        grep -o '[0-9a-f]*\.zst\.age' trace | sort -u | wc -l >"$harm"
    done
    (($(<none) < $(<damage)))
}
