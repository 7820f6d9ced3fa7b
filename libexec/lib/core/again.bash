# core/again.bash: what a script does by running itself again: --quiet-on-success, --timeout, and `-` for ids. Sourced by
# ../options.bash. The functions run_… end the script.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

ending_seconds=30 # for an interrupted script to write its last record

# The options that take `-`: the kind of id, and what take_ids does with several.
id_kind_of=([nodes]="node list" [without]="node list" [service]="service each" [canary]="node one" [node_id]="node one")

# run_quietly WORD…: replaces this process.
run_quietly() {
    [[ -z $scratch ]] || rm -rf "$scratch"
    exec cx-config exec --quiet-on-success -- "$BASH" "$script" "$@"
}

# start_child WORD…: starts the script in the background, and sets child. Only so can bash pass a signal on at once.
start_child() {
    setpriv --pdeathsig TERM env --default-signal=INT,QUIT "$BASH" "$script" "$@" <&0 &
    child=$!
    trap 'signal_unit HUP || stop_child TERM; exit 129' HUP
    trap 'signal_unit INT || stop_child INT; exit 130' INT
    trap 'signal_unit TERM || stop_child TERM; exit 143' TERM
}

# is_in_unit: true under run_in_unit. A daemon may have inherited the variable from a run that has ended.
is_in_unit() {
    [[ -n ${CX_UNIT-} && $(readlink "$CX_UNIT") == /memfd:cx-unit* ]]
}

# signal_unit SIGNAL: if the child has called run_in_unit, leaves it to cx-runs what the signal means, and waits.
signal_unit() {
    grep -qsx cx-runs "/proc/$child/comm" && kill "-$1" "$child" 2>/dev/null || return 1
    wait "$child" || true
}

# list_family PID: prints it and the ids of all its descendants, parents first.
list_family() {
    { grep -sH '^PPid:' /proc/[0-9]*/status || true; } | awk -F '[/\t]' -v top="$1" '{children[$NF] = children[$NF] " " $3}
        function show(pid, list, n, i) { print pid; n = split(children[pid], list, " "); for (i = 1; i <= n; i++) show(list[i]) }
        END { show(top) }'
}

have_ended() { # PID…
    local pid
    for pid; do
        ! find_process "$pid" || return 1
    done
}

# stop_child TERM|INT: interrupts the child, and waits for its end. The signal goes to all descendants, since bash handles none
# while it waits for a command.
stop_child() {
    local family
    trap '' HUP INT TERM
    mapfile -t family < <(list_family "$child")
    # Ctrl-C has reached them already.
    [[ $1 == INT && -t 2 ]] || kill -TERM "${family[@]}" 2>/dev/null || true
    poll "$ending_seconds" have_ended "${family[@]}" || kill -KILL "${family[@]}" 2>/dev/null || true
}

# run_until_deadline WORD…: ends this script with the status of the other one, or after $deadline_option.
run_until_deadline() {
    local child timer ended="" status=0
    (close_inherited && exec setpriv --pdeathsig KILL sleep "$(duration_ms "$deadline_option")e-3") </dev/null >/dev/null 2>&1 &
    timer=$!
    start_child "$@"
    wait -n -p ended "$child" "$timer" || status=$?
    if [[ ${ended-} != "$timer" ]] || have_ended "$child"; then
        [[ ${ended-} == "$child" ]] || { status=0 && wait "$child"; } || status=$?
        exit "$status"
    fi
    stop_child TERM
    give_up timeout "${0##*/} did not end within $deadline_option" "it was interrupted; run it again to finish"
}

# ---- ids on stdin

# run_for_each HOW ID…: runs the script for one id after another, also after a failure, and ends with the status of the first
# failure. Where the runs print records, one more sums them up.
run_for_each() {
    local id child copier status result=0 failed=() word=${script_arguments[dash_at]%-} sums_up=false
    [[ $1 != each ]] || is_for_people || sums_up=true
    for id in "${@:2}"; do
        script_arguments[dash_at]=$word$id status=0
        if $sums_up; then
            exec 5> >(trap '' INT && exec tee --output-error=warn-nopipe "$scratch/records")
            copier=$!
            start_child "${script_arguments[@]}" >&5 5>&-
            exec 5>&-
            wait "$child" || status=$?
            wait "$copier" || true
            ! tail -n 1 "$scratch/records" | jq -e .changed >/dev/null 2>&1 || changed=true
        else
            start_child "${script_arguments[@]}"
            wait "$child" || status=$?
        fi
        ((status == 0)) || failed+=("$id")
        ((result != 0)) || result=$status
    done
    ! $sums_up || end_without_run "$( ((result == 0)) && echo 'done' || echo failed)" \
        "$(jq -nc --arg ids "${*:2}" --arg failed "${failed[*]}" '{ids: ($ids / " "), failed: ($failed / " ")}')"
    exit "$result"
}

# take_ids KIND HOW [--needs-input]: if an argument is `-`, reads ids of this kind from stdin (cx-config ids). One id takes the place of the `-`,
# and none ends the script. HOW says what several mean: `each`, a run for each; `apart`, the same for a script that prints no
# records; `list`, A,B,C; `one`, an error.
take_ids() {
    local text ids=() i
    [[ -n $dash_at ]] || return 0
    text=$(cx-config ids "$1" "${@:3}") || exit
    [[ -z $text ]] || mapfile -t ids <<<"$text"
    for i in "${ids[@]}"; do
        [[ $1 != node ]] || is_id "$i" || give_up invalid "stdin has the address $i, but the name of a node is needed"
    done
    if has_tty; then exec <>/dev/tty; else exec </dev/null; fi # for an editor, and for a person's own commands
    if [[ $2 == @(each|apart) && ${#ids[@]} != 1 ]] || [[ ${#ids[@]} == 0 && $dash_key != without ]]; then
        run_for_each "$([[ $2 == apart ]] && echo apart || echo each)" "${ids[@]}"
    fi
    [[ $2 != one || ${#ids[@]} == 1 ]] || give_up invalid "this takes one $1, and stdin names ${#ids[@]}" "pick one with jq"
    text=${text//$'\n'/,}
    script_arguments[dash_at]=${script_arguments[dash_at]%-}$text
    if [[ -n $dash_key ]]; then
        option[$dash_key]=$text
    else
        for i in "${!arguments[@]}"; do
            [[ ${arguments[i]} != - ]] || { arguments[i]=$text && break; }
        done
    fi
    dash_at="" dash_key=""
}
