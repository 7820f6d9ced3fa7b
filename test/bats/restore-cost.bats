#!/usr/bin/env bats
# A restore costs what differs: its room, what it fetches, and how it goes on after a cut.
# shellcheck disable=SC2016 # scripts for inner shells

load common
load backup
load backup-host
load s3-mock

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

# begin_restore FILE KILOBYTES OPTION…: starts a restore from the mock, which holds the end of FILE back. Waits until its stage has so much.
begin_restore() {
    has_fetched() { find . -path '*.new-*' -type f -printf '%k\n' | jq -se "add > $1"; }
    cx-backup ls --repo "$repo" --path "$PWD/$1" | jq -c '{method: "GET", match: .segments[-1], status: 503}' >s3/faults
    start_daemon restore cx-restore run --repo "$repo" --progress none "${@:3}"
    wait_until 5 has_fetched "$2"
}

# cut_restore SIGNAL: the requests are counted from here.
cut_restore() {
    stop_daemon restore "$1"
    : >s3/faults
    : >s3/requests
}

served_megabytes() {
    jq -s 'map(.served) | add / 1048576 | floor' s3/requests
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
    cx-backup create --quiet --service shop --repo "$repo" >/dev/null
    cp -a src saved
    inode=$(stat -c %i src/a src/b)
    chmod 777 src/a && touch src/a
    echo THIRD >src/c && touch -r saved/c src/c
    echo new >src/d
    run -1 cx-restore verify --repo "$repo" --service shop --identity etc/backup/identity.txt
    assert_output --partial src/c

    run -0 --separate-stderr bring --service shop

    validate_schema cx-restore-run
    assert_json '[.unchanged_count, .adjusted_count, .fetched_bytes]' '[3,1,6]'
    assert_equal "$(stat -c %i src/a src/b)" "$inode"
    assert_equal "$(content src)" "$(content saved)"
    assert_equal "$(cat src.old-*/*)" $'THIRD\nnew'
}

@test "a file gets a new inode if it has a writer that loses its rights, or has become one with another" {
    local writer
    echo same | tee src/b >src/c
    touch -r src/b src/c
    save
    chmod 666 src/a
    exec {writer}>>src/a
    ln -f src/b src/c

    bring --path "$PWD/src"

    echo later >&"$writer"
    echo later >>src/b
    assert_equal "$(cat src/a src/c)" $'first\nsame'
}

@test "a file that was right, and is written to before the service stops, comes back too" {
    start_s3_mock
    add_photos 2
    cx-backup create --quiet --service shop --repo "$repo" >/dev/null
    rm src/*.jpg
    begin_restore src/2.jpg 500 --service shop
    echo FIRST >src/a
    : >s3/faults
    wait_until 10 has_ended "$(pid_of restore)"
    assert_equal "$(<src/a)" first
}

@test "a restore that was interrupted or killed leaves the old state, and goes on where it has stopped" {
    local signal
    start_s3_mock
    add_photos 9
    cx-backup create --quiet --service shop --repo "$repo" >/dev/null
    cp -a src saved
    for signal in TERM KILL; do
        rm src/*.jpg
        begin_restore src/9.jpg 7000 --service shop
        cut_restore "$signal"
        assert_equal "$(ls src)" a

        bring --service shop --discard-old
        (($(served_megabytes) <= 3))
        assert_equal "$(content src)" "$(content saved)"
        run ! compgen -G 'src.*'
    done
}

@test "a backup after the cut saves no stage, and the next restore names the backup that was begun" {
    local id
    start_s3_mock
    mkdir src/photos
    head -c 9M /dev/urandom >src/photos/video
    id=$(save)
    rm src/photos/video
    begin_restore src/photos/video 2000 --path "$PWD/src/photos"
    cut_restore TERM
    save
    run -0 cx-backup ls --repo "$repo"
    refute_output --partial video

    run -0 --separate-stderr bring --path "$PWD/src/photos"
    assert_regex "$stderr" "a restore of backup $id was cut off here"
    bring --path "$PWD/src/photos" "$id"
    [[ -s src/photos/video ]]
}

@test "a restore goes on in the middle of a large file, and fetches it anew if that part is wrong" {
    local harm
    start_s3_mock
    head -c 16M /dev/urandom >src/video
    save
    cp -a src saved
    for harm in none damage; do
        rm src/video
        begin_restore src/video 10000 --path "$PWD/src"
        cut_restore TERM
        [[ $harm == none ]] || printf damage | dd of="$(find . -path '*new-*' -name video)" conv=notrunc status=none

        bring --path "$PWD/src"
        cmp src/video saved/video
        [[ $harm == damage ]] || (($(served_megabytes) <= 12))
    done
}

@test "large files share packs; a restore reads each once after scattered changes, and holds none for a second copy" {
    local at
    head -c 96M /dev/urandom >src/image
    save >/dev/null
    (($(find "$stored" -type f -size +300k | wc -l) < 40))
    for at in 20 35 50 65 80; do echo changed | dd of=src/image bs=1M seek="$at" conv=notrunc status=none; done
    save >/dev/null
    count_opened() { # prints how often a pack of several pieces is opened beyond its first time
        strace -f -y -e trace=openat,openat2 -o calls cx-restore run --repo "$repo" --progress none --target "$1" >/dev/null
        diff -r src "$1$PWD/src"
        grep -Ff <(find "$stored" -type f -size +5M -printf '%f\n') calls | grep -oE '[0-9a-f]{64}' | uniq | sort | uniq -d | wc -l
    }
    assert_equal "$(count_opened once)" 0

    cp src/image src/copy
    save >/dev/null
    (($(count_opened twice) > 5))
}
