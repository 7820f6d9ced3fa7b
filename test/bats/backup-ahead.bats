#!/usr/bin/env bats
# A dump and a pause do not wait for the storage: their new pieces wait on the disk. test/bench/backup-locks measures the locks.
# bats file_tags=default

load common
load backup-host
load s3-mock

setup() {
    make_host
    [[ $(stat -f -c %T .) != tmpfs ]] || skip "needs a TMPDIR on a disk"
    (($(df --output=pcent . | tr -dc 0-9) < 78)) || skip "needs a disk that is far from its warning"
    start_s3_mock
    openssl rand -base64 40000000 >rows
    describe shop "streams: {dump: {save: $(shell 'cat rows; touch dumped')}}"
}

# describe SERVICE KEYS: of the service's backup.
describe() {
    echo "{user: $(id -un), backup: {$2}}" >"etc/services/$1.yaml"
}

# shell LINE: as a command of a description.
shell() {
    jq -nc --arg line "cd $PWD; $1" '["/bin/sh", "-c", $line]'
}

# start_backup SERVICE [OPTION…]
start_backup() {
    start_daemon "$1" cx-backup create --repo "$repo" --service "$@"
}

# finish_backup SERVICE: lets the storage answer, and expects success.
finish_backup() {
    rm -f s3/stall
    stop_daemon "$1" 0 60
    # shellcheck disable=SC2154 # of stop_daemon
    ((daemon_status == 0)) || fail "$(<"$1.log")"
}

spool_of() {
    find "/proc/$(pid_of "$1")/fd" -lname '*/spool (deleted)'
}

is_saved() {
    cx-backup dump "$1" --name shop --repo "$repo" | cmp - "$2"
}

@test "dumps end while the storage hangs, wait encrypted, and count once they are uploaded" {
    describe shop "streams: {dump: {save: [cat, $PWD/rows]}, second: {save: $(shell 'head -c 9M rows | rev; touch dumped')}}"
    echo /v2/packs/ >s3/stall

    start_backup shop --progress json

    wait_until 30 test -e dumped
    wait_until 10 grep -q '"progress":"uploading","done":0,"total":4[0-9]\{7\},' shop.log
    (($(stat -L -c %s "$(spool_of shop)") > 5000000))
    run -1 grep -rqF -f <(sed -n '0~5000p' rows) "$(spool_of shop)" cache
    assert_equal "$(backup_count)" 0
    finish_backup shop
    is_saved dump rows
}

@test "a paused service is resumed while one of its storage locations hangs" {
    describe shop "paths: [$PWD/rows], after: $(shell 'touch resumed')"
    echo /v2/packs/ >s3/stall

    start_backup shop --repo "$PWD/near"

    wait_until 30 test -e resumed
    finish_backup shop
    is_saved "$PWD/rows" rows
    repo=$PWD/near is_saved "$PWD/rows" rows
}

# bats test_tags=ci
@test "a killed backup leaves no waiting pieces" {
    echo /v2/packs/ >s3/stall
    start_backup shop
    wait_until 30 test -e dumped

    stop_daemon shop KILL

    (($(du -sk cache | cut -f 1) < 1000))
    assert_equal "$(backup_count)" 0
}

# bats test_tags=ci
@test "a piece that is damaged while it waits fails the backup" {
    echo /v2/packs/ >s3/stall
    start_backup shop
    wait_until 30 test -e dumped

    printf damage | dd of="$(spool_of shop)" bs=1 seek=4000000 conv=notrunc status=none
    run ! finish_backup shop

    assert_output --partial 'changed on the disk'
    assert_equal "$(backup_count)" 0
}

# bats test_tags=ci
@test "a dump waits for the upload if the disk is at its warning, or takes no more" {
    describe shop "streams: {dump: {save: $(shell 'cat rows; du -sm near/prod/web-1/v2/packs >uploaded')}}"
    echo 'alerts: {warning: [{name: filesystem_filling, condition: filesystem_space > 1%, action: send_alert}]}' >etc/policies/alerts.yaml
    run -0 cx-backup create --service shop --repo near --limit-upload 4MiB
    (($(cut -f 1 uploaded) > 15))

    rm -r etc/policies/alerts.yaml near cache
    run -0 prlimit --fsize=3000000 cx-backup create --service shop --repo near --limit-upload 16MiB
    repo=near is_saved dump rows
}

# bats test_tags=ci
@test "the waiting pieces of all backups together take a quarter of the free space" {
    need_right mount
    local free_kb
    truncate -s 64M disk
    mkfs.ext4 -q -m 0 disk
    mkdir cache
    mount -o loop disk cache || skip "needs a loop device"
    # The backups keep the disk through this descriptor, and it goes with the test.
    exec {held}<cache
    umount --lazy cache
    export XDG_CACHE_HOME=/proc/$BASHPID/fd/$held
    free_kb() { echo $(($(stat -f -c '%a * %S' "$XDG_CACHE_HOME/") / 1024)); }
    has_taken_a_fifth() { (($(free_kb) < free_kb * 4 / 5)); }
    free_kb=$(free_kb)
    echo /v2/packs/ >s3/stall
    start_backup shop
    wait_until 30 has_taken_a_fifth
    describe blog "streams: {dump: {save: $(shell "cat rows; stat -f -c '%a * %S' $XDG_CACHE_HOME/ >left")}}"

    run -0 cx-backup create --service blog --repo near --limit-upload 8MiB

    (($(<left) / 1024 > free_kb * 3 / 4 - 300))
    finish_backup shop
    is_saved dump rows
}

# bats test_tags=ci
@test "a dump waits for no listing of the storage, and for no sign of life" {
    need faketime
    has_stored_enough_to_list() { jq -se 'map(.received) | add > 35e6' s3/requests; }
    echo "backup: {destinations: [{type: s3, bucket: backups, endpoint: '$endpoint'}]}" >etc/policies/backup.yaml
    describe shop "streams: {dump: {save: [echo, first]}}"
    run -0 cx-backup run --services
    describe shop "streams: {dump: {save: $(shell 'touch began; cat go rows go-on; head -c 12M rows | rev; touch dumped')}}"
    mkfifo go go-on
    echo +61m >clock
    FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_NO_CACHE=1 NO_FAKE_STAT=1 FAKETIME_DONT_FAKE_MONOTONIC=0 \
        start_daemon shop faketime -m -f +0 env -u FAKETIME cx-backup run --services
    wait_until 30 test -e began

    echo 'prefix=|/v2/running/' >s3/stall
    echo +77m >later
    mv later clock
    wait_until 10 grep /v2/running/ s3/stalled
    : >go
    wait_until 15 has_stored_enough_to_list
    : >go-on

    wait_until 15 test -e dumped
    finish_backup shop
    grep -q '"PUT".*/v2/running/[^"]*\.1"' s3/requests
}

# bats test_tags=ci
@test "a dump that was cut off goes on with what it has stored" {
    need faketime
    has_packs() { (($(find near -size +256k | wc -l) >= 12)); }
    repo=$PWD/near
    mkdir near
    set_policy
    describe shop "streams: {dump: {save: [echo, first]}}"
    NO_FAKE_STAT=1 run -0 faketime -m --exclude-monotonic -f -2h cx-backup run --services
    describe shop "streams: {dump: {save: [cat, $PWD/rows]}}"
    start_daemon shop cx-backup run --services --limit-upload 2MiB
    wait_until 30 has_packs
    stop_daemon shop TERM 30
    assert_equal "$(backup_count)" 1

    run -0 cx-backup run --services

    (($(du -sm near | cut -f 1) < 44))
    is_saved dump rows
}
