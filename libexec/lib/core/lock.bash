# core/lock.bash: keeps procedures out of each other's way; sourced by ../procedure.bash. `cx-runs queue` decides whose turn it is.
# Commands that a procedure starts inherit its locks, in $CX_LOCK_HELD and $CX_HOST_HELD.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# ---- who holds what

# is_locked_by PATTERN: true when this script runs under a lock whose name matches.
is_locked_by() {
    local name pid start
    read -r name pid start <<<"${CX_LOCK_HELD-}"
    # shellcheck disable=SC2053 # a pattern
    [[ $name == $1 ]] && is_holder_alive "$pid" "$start"
}

# held_lock: prints the name of the lock under which this script runs; nothing without one.
held_lock() {
    if is_locked_by '*'; then echo "${CX_LOCK_HELD%% *}"; fi
}

# holds_lock NAME: true when this script, or the one that called it, holds NAME, or a lock that would keep NAME from it forever.
holds_lock() {
    case $(held_lock)/$1 in
        "$1/$1" | cluster/cx-change.* | cx-change.*/cluster) ;;
        *) return 1 ;;
    esac
}

# list_leases: prints the leases in force, as a JSON array. If a node is down, cx-lock fails, but still prints those of the others.
list_leases() {
    { cx-lock list --json 2>/dev/null 7>&- 8>&- || true; } | jq -cs '[.[0].leases[]? | select(.held)]'
}

# lock_reason: everybody sees it. So it has no command, neither after `--` nor in an option, and no address, which may hold a password.
lock_reason() {
    local words=${0##*/} word is_private=false
    for word in "${script_arguments[@]}"; do
        [[ $word != -- ]] || break
        if $is_private; then
            is_private=false
        elif [[ ${word%%=*} == --@(*command|*url|repo|store|token) ]]; then
            words+=" ${word%%=*} …"
            [[ $word == *=* ]] || is_private=true
        else
            words+=" $word"
        fi
    done
    echo "${words:0:200} by $(current_user)"
}

is_holder_alive() { # PID START_TIME
    local process
    [[ -n ${2-} ]] && find_process "$1" && [[ $process == "$1 $2 "* ]]
}

stop_holder() { # PID START_TIME
    is_holder_alive "$@" || return 0
    kill -TERM "$1" 2>/dev/null || true
    poll 5 have_ended "$1" || true # else the lease expires
}

# ---- the lock of a run

# hold_lock NAME [WAIT [FOLDER]]: starts the script again under `cx-lock run`, which holds the lock NAME of the cluster until
# the script ends, and sends SIGTERM if the lock is lost. WAIT: how long to wait for the lock (default: not at all), unless the
# script has the option --wait and it was given. FOLDER: an interrupted run, whose lock is released if nothing of that run is
# left. No lock is taken in a dry run, and when the script that called us holds it.
hold_lock() {
    local name=$1 wait_ms words=()
    wait_ms=$(duration_ms "${option[wait]:-${2:-0s}}")
    ! is_dry_run || return 0
    if holds_lock "$name"; then
        # shellcheck disable=SC2086 # two words
        stop_holder ${CX_LOCK_PLACE-}
        unset CX_LOCK_PLACE
        return
    fi
    [[ -z ${3-} ]] || clear_dead_lease "$3"
    # With one or two nodes, no majority renews the lock while one of them restarts.
    [[ $name != cx-change.cx ]] || (($(cluster_nodes 2>/dev/null | wc -l) > 2)) || words+=(--ttl 5m)
    if [[ -z ${option[wait]-} ]]; then
        [[ -z ${option[wait]+there} ]] || words+=("--hint=--wait DUR waits for it")
        # Another process may have resumed the run just before us.
        [[ ${option[resume]-} != true || -z $run_dir ]] || words+=(--behind "${run_dir##*/}")
    fi
    rm -rf "$scratch"
    exec_runs queue run "$name" --wait "${wait_ms}ms" --reason "$(lock_reason)" "${words[@]}" -- "$BASH" "$script" "${script_arguments[@]}"
}

# hold_change_lock SERVICE [WAIT [FOLDER]]: hold_lock for a change of this service; of cx itself, if SERVICE is empty.
hold_change_lock() {
    local name=cx-change.cx
    [[ -z $1 ]] || name=$(lease_name "cx-change.service.$1")
    hold_lock "$name" "${@:2}"
}

# lease_name TEXT: prints it, shortened to the 64 characters that the name of a lease may have.
lease_name() {
    if ((${#1} <= 64)); then echo "$1"; else echo "${1:0:47}-$(sha256sum <<<"$1" | cut -c 1-16)"; fi
}

# clear_dead_lease FOLDER: releases the lock of an interrupted run, if all its processes have ended.
clear_dead_lease() (exec_runs queue clear "$1" >/dev/null)

# ---- the lock of a host

# hold_host NODE: waits until no other change has a turn on this host, and keeps the others off until release_host, the next
# hold_host, or the end of the script. A run holds one host at a time, so two runs never wait for each other. Under the lock
# `cluster` there is no other change.
hold_host() {
    local held pid start pipe part answer=""
    if is_dry_run || ! is_locked_by 'cx-change.*'; then return 0; fi
    read -r held pid start _ <<<"${CX_HOST_HELD-}"
    if [[ $held == "$1" ]] && is_holder_alive "$pid" "$start"; then return 0; fi
    release_host
    exec {pipe}< <(trap '' INT && close_inherited && exec_runs queue hold "$(lease_name "cx-host.$1")" --reason "$(lock_reason)" --json </dev/null)
    export CX_HOST_HELD
    CX_HOST_HELD="- $! $(start_time $! || echo 0) $$" # no host yet, but release_host ends the wait
    # The status of `read` is above 128 when its time is over.
    until IFS= read -rt 2 -u "$pipe" part || (($? <= 128)); do
        answer+=$part
        if has_function while_host_is_busy; then while_host_is_busy; fi
    done
    answer+=$part
    exec {pipe}<&-
    [[ $answer == '{"held":true'* ]] || fail_step "$1 can't be locked: $(jq -r .problem <<<"$answer")"
    CX_HOST_HELD=$1${CX_HOST_HELD#-}
}

# release_host: leaves the lock of a calling procedure alone.
release_host() {
    local pid start taker
    read -r _ pid start taker <<<"${CX_HOST_HELD-}"
    [[ $taker == "$$" ]] || return 0
    stop_holder "$pid" "$start"
    unset CX_HOST_HELD
}

# list_changing_hosts: prints the nodes that have their turn in a change beside ours, one a line.
list_changing_hosts() {
    is_locked_by 'cx-change.*' || return 0
    # A name of full length may have been shortened.
    list_leases | jq -r '.[].name | select(startswith("cx-host.") and length < 64)[8:]' | ids_only
}

# outlast_restart NODE: after a step could not be sent. If cx itself is being changed beside our service, this node or our own
# may just be restarting: then it waits for the node, and is true.
outlast_restart() {
    is_locked_by 'cx-change.service.*' || return 1
    poll "$start_timeout" is_restart_over "$1" && list_leases | jq -e 'any(.[]; .name == "cx-change.cx")' >/dev/null
}

# is_restart_over NODE: true, too, when nobody restarts it. While our own node is down, not even our own lease is listed.
is_restart_over() {
    [[ -n $(node_state "$1") ]] ||
        list_leases | jq -e --arg host "$(lease_name "cx-host.$1")" 'map(.name) | . != [] and (index("cx-change.cx") and index($host) | not)'
}
