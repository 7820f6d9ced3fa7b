# compat: what the files of test/compat load.
# shellcheck shell=bash

load ../bats/common

RELEASES=${CX_TEST_RELEASES:-$CX_ROOT/test/compat/releases}

# assert_kept RECORDED NOW: the file NOW has every line of the file RECORDED, which is in the directory of a release, but for exceptions.txt.
assert_kept() {
    local lost=$BATS_TEST_TMPDIR/lost name=${1#"$RELEASES/"}
    [[ -s $1 ]] || fail "nothing is recorded in $1" || return
    grep -vxFf "$2" "$1" >"$lost" || (($? == 1)) || return
    lost=$(sed "s/^/${name%%/*} /" "$lost" | grep -vEf <(grep '^[^#]' "$CX_ROOT/test/compat/exceptions.txt")) || (($? == 1)) || return
    [[ -z $lost ]] || fail "$name has $(wc -l <<<"$lost") lines that are no longer true:
$(head -n 100 <<<"$lost")"
}
