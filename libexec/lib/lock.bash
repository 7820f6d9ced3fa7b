# lock.bash: lets one procedure at a time change the cluster; sourced by procedure.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# hold_lock NAME [WAIT [FOLDER]]: starts the script again under `cx-lock run`, which holds the lock NAME of the cluster until
# the script ends, and sends SIGTERM if the lock is lost. WAIT: how long to wait for the lock (default: not at all). FOLDER:
# an interrupted run, whose lock is released if nothing of that run is left. No lock is taken in a dry run, and when the
# script that called us holds it.
hold_lock() {
    local name=$1 wait=${2:-0s} pid start reason="${0##*/} ${script_arguments[*]}"
    ((${#dry[@]} == 0)) || return 0
    if [[ ${CX_LOCK_HELD-} == "$name "* ]]; then
        read -r _ pid start <<<"$CX_LOCK_HELD"
        [[ $(start_time "$pid" || true) != "$start" ]] || return 0
    fi
    type -P cx-lock >/dev/null || give_up unavailable "cx-lock is missing: the cluster can't be locked"
    [[ -z ${3-} ]] || clear_dead_lease "$name" "$3"
    rm -rf "$scratch"
    # exec keeps the process id, so $$ is that of cx-lock. Everybody sees the reason, so a command after `--` is left out.
    CX_LOCK_HELD="$name $$ $(start_time $$)" exec cx-lock run "$name" --ttl 30s --wait "$wait" \
        --reason "$(cut -c1-200 <<<"${reason%% -- *}") by $(current_user)" -- "$BASH" "$script" "${script_arguments[@]}"
}

# clear_dead_lease NAME FOLDER: releases the lock of an interrupted run, if its process and all commands that it started have
# ended. So nobody has to wait until the lease expires.
clear_dead_lease() {
    local owner pid start
    [[ -s $2/holder ]] && flock -n "$2/lock" true || return 0
    read -r _ pid start <"$2/holder"
    # If a node is down, cx-lock list fails, but still prints the leases of the other nodes.
    owner=$({ cx-lock list --json 2>/dev/null || true; } |
        jq -r --arg name "$1" '.leases[] | select(.name == $name).owner') || owner=""
    [[ $owner != *":$pid:$start" ]] || cx-lock clear "$1" >/dev/null 2>&1 || true
}
