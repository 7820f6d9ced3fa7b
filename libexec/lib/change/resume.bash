# change/resume.bash: takes over a rolling run for --resume or --rollback. The run may have begun long ago, on another host and by
# another person, so nothing that it has saved is believed without a look. Sourced by rolling.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# resume_last_run [PROCEDURE]: continues the last run, or the one named on the command line, by the script's continue_run.
resume_last_run() {
    local procedure=${1:-${0##*/}}
    run_dir=$(find_run "$procedure" "${arguments[0]-}")
    [[ -n $run_dir ]] || give_up not_found "there is no run to resume" "caxton runs lists them"
    await_live_run "$procedure"
    end_if_done
    lock_run "$procedure"
    refuse_after_later_run
    if [[ $procedure == rolling-restart ]]; then
        load_options
        choose_parts
        load_order
        check_copies_answer
    fi
    resume_run
    note_left_out
    continue_run
}

# ---- a run that is still under way

# await_live_run PROCEDURE: if a process works on the run in $run_dir, waits for it, and ends the script if the run fails there.
# A host that has died looks alive until its lock has expired.
await_live_run() {
    local deadline_ms="" last id=${run_dir##*/}
    [[ $(run_fact state) == running ]] && ! is_dry_run && [[ -z $(held_lock) ]] || return 0
    [[ -z ${option[wait]-} ]] || deadline_ms=$(($(now_ms) + $(duration_ms "${option[wait]}")))
    say "run $id is under way, or its host has just died: waiting for its end"
    while [[ $(run_fact state) == running ]]; do
        [[ -z $deadline_ms ]] || (($(now_ms) < deadline_ms)) || give_up busy "run $id is still under way" "caxton runs show $id"
        nap 1
        run_dir=$(find_run "$1" "$id")
        [[ -n $run_dir ]] || give_up unavailable "the cluster does not answer for the run any more" "try again"
    done
    last=$(records "$run_dir" | tail -n 1)
    [[ $(run_fact state) != 'done' && $(run_fact interrupted) == false && $last != *'"interrupted by a signal"'* ]] || return 0
    show_record "$(jq -c '.changed = false' <<<"$last")"
    complain "run $id has failed meanwhile; see \`caxton runs show $id\`"
    exit 1
}

# end_if_done: ends the script, unless there is something to resume.
end_if_done() {
    local other
    [[ $(run_fact state) == 'done' && -z $(list_left_out "${option[without]-}") ]] || return 0
    show_done_run
    for other in $(run_fact unfinished); do
        [[ $other == "${run_dir##*/}" ]] || say "run $other is not finished; --resume $other continues it"
    done
    exit 0
}

# lock_run PROCEDURE: takes the lock of the run in $run_dir. The script then starts again, and reads the same run anew.
lock_run() {
    local service=""
    need_trusted_run
    ((${#arguments[@]})) || script_arguments+=("${run_dir##*/}")
    [[ $(parameter whole_host) == true ]] || service=$(parameter service) # a reboot concerns all services
    hold_run_lock "$1" "$service" 60s "$(run_fact home)"
}

refuse_after_later_run() {
    local change service
    change=$(run_fact outdated_by) service=$(parameter service)
    [[ -z $change ]] || give_up invalid "run ${run_dir##*/} is stale: a later run has changed ${service:-the hosts} ($change)" \
        "nothing was changed; name that run, or begin a new one"
}

# ---- hosts that are down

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
