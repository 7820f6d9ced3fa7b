# backup-age: backups of other times. Their age is signed, so `touch` alone does not change it.
# shellcheck shell=bash

# by_clock TIME CMD…: runs a command or function on a host whose clock says TIME. The storage's clock is right.
by_clock() {
    local offset
    printf -v offset %+d $(($(date -d "$1" +%s) - EPOCHSECONDS))
    (
        # shellcheck disable=SC2317 # CMD calls it
        cx-backup() { FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -f "$offset" cx-backup "$@"; }
        "${@:2}"
    )
}

# by_both_clocks TIME CMD…: what it stores in $repo also arrives at TIME.
by_both_clocks() {
    local status=0
    by_clock "$@" || status=$?
    # shellcheck disable=SC2154 # the test sets it
    find "$repo" -type f -mmin -60 -exec touch -d "$1" {} +
    return $status
}

# back_then TIME CMD…: the backups that it adds to $repo were made and have arrived at TIME.
back_then() {
    # shellcheck disable=SC2154 # the test sets it
    local folder before=("$repo"/*/*/v2/backups/*)
    by_clock "$@" || return
    for folder in "$repo"/*/*/v2/backups/*; do
        [[ " ${before[*]} " == *" $folder "* ]] || touch -d "$1" "$folder"/*
    done
}
