# move/beside.bash: runs work side by side, since most of it waits for a distant storage; sourced by move.
#
# Each piece of work has a $scratch of its own, with links to the files that recover/scratch.bash lists as shared.
# shellcheck shell=bash
# shellcheck disable=SC2030,SC2031 # each subshell has its own $scratch
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/../recover/scratch.bash"

beside_max=6 # storage providers allow about ten connections
declare -gA beside_pids=()

# is_named_among PATH PATTERN…
is_named_among() {
    local pattern
    for pattern in "${@:2}"; do
        # shellcheck disable=SC2053 # it is a pattern
        [[ ${1##*/} != $pattern ]] || return 0
    done
    return 1
}

# start_beside NAME COMMAND…
start_beside() {
    local own=$scratch/beside-$1 path shared=()
    while (($(jobs -pr | wc -l) > beside_max)); do nap 0.1; done
    rm -rf "$own"
    for path in "$scratch"/*; do
        if is_named_among "$path" "${scratch_shared[@]}"; then shared+=("$path"); fi
    done
    mkdir "$own"
    ln -s -t "$own" "${shared[@]}" "${scratch_appended[@]/#/"$scratch/"}"
    (
        scratch=$own beside_pids=()
        "${@:2}"
    ) </dev/null &
    beside_pids[$1]=$!
}

# await_beside [NAME…]: by default all. Their new shared files are then ours. If one has failed, this ends the script with its reason.
await_beside() {
    local name own path status failure=0 taken
    (($#)) || set -- "${!beside_pids[@]}"
    for name; do
        own=$scratch/beside-$name status=0
        wait "${beside_pids[$name]}" || status=$?
        unset -v 'beside_pids[$name]'
        taken=("${scratch_shared[@]}" "${scratch_returned[@]}")
        if ((status != 0 && failure == 0)); then failure=$status taken+=(reason code); fi
        for path in "$own"/*; do
            if [[ -f $path && ! -L $path ]] && is_named_among "$path" "${taken[@]}"; then mv -t "$scratch" "$path"; fi
        done
    done
    ((failure == 0)) || exit "$failure"
}

# end_beside: ends what is still at work, with its children.
end_beside() {
    local pid
    for pid in "${beside_pids[@]}"; do end_family "$pid"; done
    for pid in "${beside_pids[@]}"; do wait "$pid" || true; done
    beside_pids=()
}

end_family() {
    local child children
    children=$(cat "/proc/$1"/task/*/children /dev/null 2>/dev/null) || true # it may have ended
    kill "$1" 2>/dev/null || true
    for child in $children; do end_family "$child"; done
}
