# lock.bash: keeps procedures out of each other's way; sourced by procedure.bash. The locks are leases of the cluster:
#
#   cluster               a change of whole hosts, of members or certificates, and every change by an earlier release
#   cx-change.service.S   a change of the service S. The nodes grant no cx-change.* together with `cluster`
#   cx-change.cx          a restart or upgrade of cx
#   cx-host.NODE          the turn of a host in one of those two changes
#   cx-waiting.*          a place in the queue for one of the first three
#
# Commands that a procedure starts inherit its locks, in $CX_LOCK_HELD and $CX_HOST_HELD.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

lock_ttl=30s
lock_message_seconds=30 # between two messages about the same wait

# ---- who holds what

# held_lock: prints the name of the lock under which this script runs; nothing without one.
held_lock() {
    local name pid start
    read -r name pid start <<<"${CX_LOCK_HELD-}"
    [[ -z $start || $(start_time "$pid" || true) != "$start" ]] || echo "$name"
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

# list_rivals NAME: prints the leases that keep NAME from us, and the places of those who wait for NAME or such a lease.
list_rivals() {
    list_leases | jq -c --arg name "$1" 'map(select(
        (if .name | startswith("cx-waiting.") then .reason // "" | split(" ")[0] // "" else .name end) as $other
        | $other == $name or ([$other, $name] | sort | .[0] == "cluster" and (.[1] | startswith("cx-change.")))))'
}

# describe_lease: prints who holds the first lease of the array on stdin.
describe_lease() {
    jq -r '.[0] // empty | (.name | if startswith("cx-waiting.") then "an earlier place in the queue"
            elif startswith("cx-change.service.") then "the lock of the service \(.[18:])" elif . == "cx-change.cx" then "the lock of cx itself"
            elif startswith("cx-host.") then "the lock of the host \(.[8:])" else "the lock \(.)" end)
        + " is held by process \(.pid) on \(.host): \(.reason)" | gsub("[[:cntrl:]]"; " ")'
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

# ---- a lease beside the script

# start_holder NAME REASON: sets holder to `PID START_TIME` of a process that holds the lease until stop_holder, or until this
# script ends. Sets it to nothing when the lease was refused; the error is then in $scratch/holder.err.
start_holder() {
    local pid line="" pipe=$scratch/holder.pipe
    holder=""
    rm -f "$pipe"
    mkfifo "$pipe"
    (close_inherited && exec setpriv --pdeathsig TERM env --default-signal=TERM cx-lock run "$1" --ttl "$lock_ttl" --reason "$2" \
        -- sh -c 'echo held; exec sleep infinity') </dev/null >"$pipe" 2>"$scratch/holder.err" &
    pid=$!
    read -r line <"$pipe" || true
    if [[ $line == held ]]; then holder="$pid $(start_time "$pid")"; else wait "$pid" || true; fi
}

is_holder_alive() { # PID START_TIME
    [[ -n ${2-} && $(start_time "$1" || true) == "$2" ]]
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
    local name=$1 wait_ms deadline_ms holder=""
    wait_ms=$(duration_ms "${option[wait]:-${2:-0s}}")
    ((${#dry[@]} == 0)) || return 0
    if holds_lock "$name"; then
        # shellcheck disable=SC2086 # two words
        stop_holder ${CX_LOCK_PLACE-}
        unset CX_LOCK_PLACE
        return
    fi
    type -P cx-lock >/dev/null || give_up unavailable "cx-lock is missing: the cluster can't be locked"
    [[ -z ${3-} ]] || clear_dead_lease "$name" "$3"
    deadline_ms=$(($(now_ms) + wait_ms))
    await_lock "$name" "$deadline_ms"
    wait_ms=$((deadline_ms - $(now_ms)))
    wait_ms=$((wait_ms < 0 ? 0 : wait_ms > 86400000 ? 86400000 : wait_ms))
    rm -rf "$scratch"
    # exec keeps the process id, so $$ is that of cx-lock.
    CX_LOCK_PLACE=$holder CX_LOCK_HELD="$name $$ $(start_time $$)" exec cx-lock run "$name" --ttl "$lock_ttl" --wait "${wait_ms}ms" \
        --reason "$(lock_reason)" -- "$BASH" "$script" "${script_arguments[@]}"
}

# await_lock NAME DEADLINE_MS: returns when the lock is free, and all who came earlier have had it: so of two queued deployments
# the later one stays. Sets holder to our place in the queue, if we had to wait. Ends the script at the deadline.
await_lock() {
    local rivals earlier latest place=cx-waiting.$$-$SRANDOM hint="try again when it has ended" said=$((SECONDS - lock_message_seconds))
    [[ -z ${option[wait]+there} || -n ${option[wait]} ]] || hint="--wait DUR waits for it"
    rivals=$(list_rivals "$1")
    earlier=$(jq -c 'map(.name)' <<<"$rivals")
    while [[ $rivals != "[]" ]]; do
        (($(now_ms) < $2)) || { [[ $(type -t is_wait_worthwhile) == function ]] && is_wait_worthwhile; } ||
            give_up busy "$(describe_lease <<<"$rivals")" "$hint"
        [[ -n $holder ]] || start_holder "$place" "$1 for $(lock_reason)"
        if ((SECONDS - said >= lock_message_seconds)); then
            said=$SECONDS
            say "waiting: $(describe_lease <<<"$rivals")"
        fi
        nap 1
        latest=$(list_rivals "$1")
        # shellcheck disable=SC2086 # two words
        [[ $latest == *"\"$place\""* ]] || ! is_holder_alive $holder || continue # too few nodes have answered
        rivals=$(jq -c --argjson earlier "$earlier" 'map(select(.name | (startswith("cx-waiting.") | not) or IN($earlier[])))' <<<"$latest")
    done
}

# hold_change_lock SERVICE [WAIT [FOLDER]]: hold_lock for a change of this service; of cx itself, if SERVICE is empty.
hold_change_lock() {
    local name=cx-change.cx
    [[ -z $1 ]] || name=$(lease_name "cx-change.service.$1")
    # Nodes of earlier releases would grant it together with `cluster`.
    if ((${#dry[@]} == 0)) && [[ $(held_lock) != @(cluster|cx-change.*) ]]; then
        { cx-runs list --limit 1 --json 2>/dev/null || true; } | jq -e .all_nodes_keep_runs >/dev/null || name=cluster
    fi
    hold_lock "$name" "${@:2}"
}

# lease_name TEXT: prints it, shortened to the 64 characters that the name of a lease may have.
lease_name() {
    if ((${#1} <= 64)); then echo "$1"; else echo "${1:0:47}-$(sha256sum <<<"$1" | cut -c 1-16)"; fi
}

# clear_dead_lease NAME FOLDER: releases the lock of an interrupted run, if its process and all commands that it started have
# ended. So nobody has to wait until the lease expires. NAME counts only for a folder that does not name the lock.
clear_dead_lease() {
    local name pid start
    [[ -s $2/holder ]] && flock -n "$2/lock" true || return 0
    read -r name pid start <"$2/holder"
    list_leases | jq -e --arg name "${name:-$1}" --arg owner ":$pid:$start" 'any(.[]; .name == $name and (.owner | endswith($owner)))' \
        >/dev/null || return 0
    cx-lock clear "${name:-$1}" >/dev/null 2>&1 || true
}

# ---- the lock of a host

# hold_host NODE: waits until no other change has a turn on this host, and keeps the others off until release_host, the next
# hold_host, or the end of the script. A run holds one host at a time, so two runs never wait for each other. Under the lock
# `cluster` there is no other change.
hold_host() {
    local name holder rivals held pid start refused=0 said=$((SECONDS - lock_message_seconds))
    [[ ${#dry[@]} == 0 && $(held_lock) == cx-change.* ]] || return 0
    read -r held pid start _ <<<"${CX_HOST_HELD-}"
    [[ $held != "$1" ]] || ! is_holder_alive "$pid" "$start" || return 0
    release_host
    name=$(lease_name "cx-host.$1")
    while start_holder "$name" "$(lock_reason)" && [[ -z $holder ]]; do
        rivals=$(list_rivals "$name")
        if [[ $rivals == "[]" ]]; then
            note_reason "$scratch/holder.err" 75 cx-lock
            ((++refused < 30)) || fail_step "$1 can't be locked: $(sed 's/ (.*--wait.*//' "$scratch/reason")"
            : >"$scratch/reason"
        elif jq -e '.[0].alive == false' <<<"$rivals" >/dev/null && cx-lock clear "$name" >/dev/null 2>&1; then
            continue
        elif ((SECONDS - said >= lock_message_seconds)); then
            said=$SECONDS refused=0
            say "waiting: $(describe_lease <<<"$rivals")"
        fi
        nap 0.5
        [[ $(type -t while_host_is_busy) != function ]] || while_host_is_busy
    done
    export CX_HOST_HELD="$1 $holder $$"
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
    [[ $(held_lock) == cx-change.* ]] || return 0
    # A name of full length may have been shortened.
    list_leases | jq -r '.[].name | select(startswith("cx-host.") and length < 64)[8:]' | ids_only
}

# outlast_restart NODE: after a step could not be sent. If cx itself is being changed beside our service, this node or our own
# may just be restarting: then it waits for the node, and is true.
outlast_restart() {
    [[ $(held_lock) == cx-change.service.* ]] || return 1
    poll "$start_timeout" is_restart_over "$1" && list_leases | jq -e 'any(.[]; .name == "cx-change.cx")' >/dev/null
}

# is_restart_over NODE: true, too, when nobody restarts it. While our own node is down, not even our own lease is listed.
is_restart_over() {
    [[ -n $(node_state "$1") ]] ||
        list_leases | jq -e --arg host "$(lease_name "cx-host.$1")" 'map(.name) | . != [] and (index("cx-change.cx") and index($host) | not)'
}
