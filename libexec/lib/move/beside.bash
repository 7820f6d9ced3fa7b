# move/beside.bash: runs work side by side, since most of it waits for a distant storage; sourced by move.
#
# Each piece of work has a $scratch of its own, for the files that a command overwrites. All other files are shared by links.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2030,SC2031 # journal.bash declares $scratch, and each subshell has its own

beside_max=6 # storage providers allow about ten connections
declare -gA beside_pids=()

# start_beside NAME COMMAND…
start_beside() {
    local own=$scratch/beside-$1 path shared=()
    while (($(jobs -pr | wc -l) > beside_max)); do nap 0.1; done
    rm -rf "$own"
    for path in "$scratch"/*; do
        [[ ${path##*/} == @(beside-*|reason|stderr|code|noted|fates.json|restore.json|reloaded|awaits-disk) ]] || shared+=("$path")
    done
    mkdir "$own"
    ln -s -t "$own" "${shared[@]}" "$scratch/awaits-disk"
    (
        scratch=$own beside_pids=()
        "${@:2}"
    ) </dev/null &
    beside_pids[$1]=$!
}

# await_beside [NAME…]: by default all. Their new files are then ours. If one has failed, this ends the script with its reason.
await_beside() {
    local name own status failure=0
    (($#)) || set -- "${!beside_pids[@]}"
    for name; do
        own=$scratch/beside-$name status=0
        wait "${beside_pids[$name]}" || status=$?
        unset -v 'beside_pids[$name]'
        if ((status != 0 && failure == 0)); then failure=$status; else rm -f "$own"/{reason,code}; fi
        rm -f "$own/reloaded"
        find "$own" -mindepth 1 -maxdepth 1 -type f -exec mv -t "$scratch" {} +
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
