#!/usr/bin/env bats
# Stopping and starting many units, with a stand-in for the systemctl of systemd 262, which refuses a whole call for one unit.
# shellcheck disable=SC2016 # a script for another shell
# bats file_tags=default

load common

# Each unit is a file in units/ with its LoadState and ActiveState. `needy` needs a unit that is not there, and `broken` fails.
systemctl_262() {
    local verb=$1 properties=$3 unit load active
    while [[ $1 != -- ]]; do shift; done
    shift
    for unit; do
        read -r load active < <(cat "units/$unit" 2>/dev/null || echo not-found inactive)
        if [[ $verb == show ]]; then
            printf '%s\n' "Id=$unit" "LoadState=$load" "ActiveState=$active" "StateChangeTimestampMonotonic=$(grep -cw "$unit" calls)" |
                grep -E "^(${properties//,/|})="
            echo
        elif [[ $load != loaded && $verb/$active != stop/active || $verb/$unit == start/needy.service ]]; then
            echo "Failed to enqueue jobs: Unit $unit not loaded." >&2
            return 5
        fi
    done
    [[ $verb == show ]] || echo "$verb $*" >>calls
    [[ $verb == show || $* != *broken* ]]
}

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir bin units
    touch calls
    printf '%s\n' '#!/bin/bash' "$(declare -f systemctl_262)" 'systemctl_262 "$@"' | install /dev/stdin bin/systemctl
    echo loaded active | tee units/{cron,shop,needy,broken}.service >/dev/null
    echo masked inactive >units/masked.service
    echo not-found active >units/removed.service
}

# assert_calls VERB NAMES CALLS: systemd has carried out these calls.
assert_calls() {
    local names
    read -ra names <<<"$2"
    : >calls
    PATH=$PWD/bin:$PATH bash -euo pipefail -c 'source "$CX_ROOT/libexec/common.sh"; switch_each_unit "$@"' - "$1" "${names[@]/%/.service}"
    assert_equal "$(sed 's/[.]service//g' calls | paste -sd ,)" "$3"
}

@test "an unknown or masked unit does not keep the others from stopping or starting together" {
    assert_calls stop "nothere cron masked removed shop" "stop cron removed shop"
    assert_calls start "nothere cron masked removed shop" "start cron shop"
    assert_calls start "nothere masked" ""
    assert_calls stop "" ""
}

@test "a unit that systemd refuses does not hold the others up, and one that fails makes none run twice" {
    assert_calls start "cron needy shop" "start cron,start shop"
    assert_calls restart "cron broken shop" "restart cron broken shop"
}
