# resume.bash: takes over a rolling run for --resume or --rollback. The run may have begun long ago, on another host and by
# another person, so nothing that it has saved is believed without a look. Sourced by rolling.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# resume_last_run [PROCEDURE]: continues the last run, or the one named on the command line, by the script's continue_run.
resume_last_run() {
    local procedure=${1:-${0##*/}}
    find_last_run "$procedure" "${arguments[0]-}"
    [[ -n $run_dir ]] || give_up not_found "there is no run to resume" "caxton runs lists them"
    await_live_run "$procedure"
    end_if_done "$procedure"
    lock_run "$procedure"
    refuse_after_later_run "$procedure"
    if [[ $procedure == rolling-restart ]]; then
        load_options
        load_subject
        load_order
        check_copies_answer
    fi
    resume_run
    note_left_out
    continue_run
}

# ---- a run that is still under way

is_run_live() { # PROCEDURE
    fetch_run "$1" "${run_dir##*/}"
    [[ -n $run_dir ]] || give_up unavailable "the cluster does not answer for the run any more" "try again"
    read_run_state "$run_dir"
    [[ $state == running ]]
}

# await_live_run PROCEDURE: sets state. If a process works on the run, waits for it, and ends the script if the run fails there.
# A host that has died looks alive until its lock has expired.
await_live_run() {
    local deadline_ms="" last
    read_run_state "$run_dir"
    [[ $state == running && ${#dry[@]} == 0 && -z $(held_lock) ]] || return 0
    [[ -z ${option[wait]-} ]] || deadline_ms=$(($(now_ms) + $(duration_ms "${option[wait]}")))
    say "run ${run_dir##*/} is under way, or its host has just died: waiting for its end"
    while is_run_live "$1"; do
        [[ -z $deadline_ms ]] || (($(now_ms) < deadline_ms)) || give_up busy "run ${run_dir##*/} is still under way" "caxton runs show ${run_dir##*/}"
        nap 1
    done
    last=$(records "$run_dir" | tail -n 1)
    [[ $state != 'done' && $interrupted == false && $last != *'"interrupted by a signal"'* ]] || return 0
    show_record "$(jq -c '.changed = false' <<<"$last")"
    complain "run ${run_dir##*/} has failed meanwhile; see \`caxton runs show ${run_dir##*/}\`"
    exit 1
}

# is_wait_worthwhile: lock.bash asks at its deadline. Another process may have resumed the run just before us.
is_wait_worthwhile() {
    [[ ${option[resume]-} == true && -z ${option[wait]-} && -n $run_dir ]] && is_run_live "$(run_id=${run_dir##*/} procedure_name)"
}

# end_if_done PROCEDURE: ends the script, unless there is something to resume.
end_if_done() {
    local other
    [[ $state == 'done' && -z $(list_left_out "${option[without]-}") ]] || return 0
    show_done_run
    if [[ -z ${option[service]-}${arguments[0]-} ]] && is_cluster_procedure "$1"; then
        for other in $(ask_runs list --kind "$1" --limit "$runs_listed" |
            jq -r '.runs | group_by(.name)[] | max_by(.id) | select(.status | IN("lost", "failed")).id' | ids_only); do
            say "run $other is not finished; --resume $other continues it"
        done
    fi
    exit 0
}

# lock_run PROCEDURE: takes the lock of the run in $run_dir. The script then starts again, and reads the same run anew.
lock_run() {
    local service=""
    need_trusted_run
    ((${#arguments[@]})) || script_arguments+=("${run_dir##*/}")
    [[ $(parameter whole_host) == true ]] || service=$(parameter service) # a reboot concerns all services
    hold_run_lock "$1" "$service" 60s "$run_home"
}

# ---- stale runs

# list_later_runs KIND: prints the ids of the runs that came after the one in $run_dir, for the same subject, the newest first.
list_later_runs() {
    local id path service
    service=$(parameter service)
    {
        list_cluster_runs "$1" "${service:-$1}"
        for path in "$runs"/*/*/run.json ${other_runs:+"$other_runs"/*/*/run.json}; do
            path=${path%/run.json}
            [[ ${path##*/} =~ Z-($1)-....$ ]] || continue
            is_later_run "${path##*/}" "${run_dir##*/}" || continue
            [[ $(run_dir=$path parameter service) != "$service" ]] || echo "${path##*/}"
        done
    } | LC_ALL=C sort -ru | while read -r id; do
        ! is_later_run "$id" "${run_dir##*/}" || echo "$id"
    done
}

# describe_change ID: prints who has changed what in that run; nothing when it has ended before it changed a copy.
describe_change() (
    fetch_run "$(run_id=$1 procedure_name)" "$1"
    [[ -n $run_dir || -z $bad_signature ]] || exit 0
    [[ -n $run_dir ]] || exec echo "run $1"
    records "$run_dir" | jq -rs --slurpfile run "$run_dir/run.json" --arg id "$1" '
        select(any(.[]; .step | IN("upgrade_canary", "perform_upgrade", "migrate", "perform_restart", "perform_command")))
        | "run \($id) by \($run[0].by)\($run[0].to | if . then ", to \(.)" else "" end)" | .[:300] | gsub("[[:cntrl:]]"; " ")'
)

# refuse_after_later_run PROCEDURE: only another upgrade outdates an upgrade, as people restart what they must meanwhile.
refuse_after_later_run() {
    local id change kind=$1 service
    is_cluster_procedure "$1" || return 0
    service=$(parameter service)
    [[ $1 == rolling-upgrade || -z $service ]] || kind='rolling-[a-z]+'
    for id in $(list_later_runs "$kind"); do
        change=$(describe_change "$id")
        [[ -z $change ]] || give_up invalid "run ${run_dir##*/} is stale: a later run has changed ${service:-the hosts} ($change)" \
            "nothing was changed; name that run, or begin a new one"
    done
}

# ---- hosts that are down

# check_copies_answer: for a service, sets answers.
check_copies_answer() {
    local silent
    [[ -n ${option[service]} ]] || return 0
    [[ -z ${given[without]-} ]] || only_nodes "$(jq -c --argjson nodes "$(upgrade_order)" '.order + $nodes | unique' "$run_dir/run.json")" \
        "${option[without]}" >/dev/null
    ask_copies status "$copies_json"
    silent=$(jq -r 'map(select(.state == null).node_id) | join(",")' <<<"${answers-}")
    [[ -z $silent ]] || give_up unavailable \
        "$silent does not say how ${option[service]} is: $(jq -r 'first(.[] | select(.state == null)).problem' <<<"$answers")" \
        "nothing was changed; --without ${given[without]:+${option[without]},}$silent goes on without it"
}

# list_left_out [EXCEPT]: prints the hosts that the last --resume has left out, as A,B.
list_left_out() {
    records "$run_dir" | jq -rs --arg except "${1-}" '
        (map(select(.phase == "resume" and .step == "without")) | last.detail.nodes // []) - ($except / ",") | join(",")'
}

# note_left_out: a run that was resumed with --without can be resumed again when it is done, for those hosts.
note_left_out() {
    local nodes earlier
    earlier=$(list_left_out)
    [[ -n $earlier${given[without]-} ]] || return 0
    nodes=$(records "$run_dir" | jq -cs --slurpfile run "$run_dir/run.json" --arg without "${option[without]}" '
        ($run[0].order - ($run[0].order - ($without / ","))) - map(select(.step == "node").node_id)')
    node="" record resume without skipped "$(jq -c '{nodes: .}' <<<"$nodes")"
    [[ $nodes == "[]" ]] || say "when $(jq -r 'join(", ")' <<<"$nodes") is back, \`caxton $(procedure_name) --resume $run_id\` gives it its turn"
    [[ -z $earlier ]] || for earlier in after post_upgrade_validation; do undo_steps "$earlier" ""; done
}
