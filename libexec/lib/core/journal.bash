# core/journal.bash: runs of procedures, which can be resumed after an interruption; sourced by ../procedure.bash.
# `cx-runs journal` stores and finds them. Commands on the nodes leave their output in output/NODE of a run's folder.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/steps.bash"

scratch=$(mktemp -d "${TMPDIR:-/tmp}/cx-procedure-XXXXXX")
# This process holds a lock on the file pid until it ends: remove_dead_scratch removes folders without a lock. The file is
# locked before it gets its name, so that nobody finds it unlocked.
write_pid "$scratch/pid.new"
exec {scratch_lock}<"$scratch/pid.new"
flock "$scratch_lock"
mv "$scratch/pid.new" "$scratch/pid"
trap 'pause_ticker; rm -rf "$scratch"' EXIT

# A run may replace cx by another release. So the cx-runs that belongs to this library stays open.
runs_program=""
hash cx-runs 2>/dev/null && runs_program=${BASH_CMDS["cx-runs"]} && exec {runs_program_fd}<"$runs_program"

# exec_runs ARGUMENT…: replaces this process by that cx-runs.
exec_runs() {
    local quiet=() kept=/proc/$$/fd/${runs_program_fd-}
    [[ -n $runs_program ]] || give_up unavailable "cx-runs is missing"
    [[ $runs_program -ef $kept || ! -x $kept ]] || runs_program=$kept
    ! ${option[quiet]} || quiet=(--quiet)
    exec -a cx-runs "$runs_program" "$1" "$2" "${quiet[@]}" "${@:3}"
}

# ---- records

utc_time() {
    local now_us=${EPOCHREALTIME/[.,]/}
    TZ=UTC printf '%(%Y-%m-%dT%H:%M:%S)T.%sZ\n' "${now_us:0:-6}" "${now_us: -6:3}"
}

# record PHASE STEP STATUS [DETAIL [CHANGED]]: writes a record to the journal and syncs it, then prints it. STATUS: started, progress,
# ok, skipped, planned, failed, undone, or a word of the step's own.
record() {
    local tag=$SRANDOM answered="" remark line text=${4-}
    [[ -n ${writer_pid-} ]] || start_writer
    printf -v line '%s\037' "$tag" "${journal%/*}" "${dry[*]}" "$run_id" "$1" "$2" "$3" "$node" "${5-}"
    printf '%s\n' "$line${text//[$'\n\037']/ }" >&"${writer[1]}"
    until [[ $answered == "$tag" ]]; do # a signal may have left the last answer unread
        IFS=$'\037' read -r answered remark line <&"${writer[0]}" || give_up io "the writer of the journal has ended"
    done
    [[ -n $line ]] || { complain "$remark" && return 1; }
    [[ -z $remark ]] || say "$remark; its journal is in ${journal%/*}"
    note_step "$1/$2/$node" "$3" "$text"
    show_record "$line"
}

# note_step PLACE STATUS DETAIL: a failed step has no detail. Its record has the reason, which later steps must not take for a result.
note_step() {
    step_status[$1]=$2
    if [[ $2 == failed ]]; then
        step_detail[$1]=""
    elif [[ -n $3 ]]; then
        step_detail[$1]=$3
    fi
}

start_writer() {
    coproc writer {
        trap '' INT TERM HUP # Ctrl-C reaches it, too, but there are more records to write
        exec_runs journal write 7>&- 8>&- 9>&-
    }
    writer_pid=$!
}

# show_record RECORD: prints it. For people, a script may have a function show_step of its own, which takes the record.
show_record() {
    if is_for_people && has_function show_step; then
        show_step "$1" || true
    elif is_on_terminal; then
        print_step "$1" || true
    elif is_for_people; then
        # Of a document people get the plain values; the journal has all of it.
        jq -r '(.detail | if type == "object" then .text // .summary // . else . end
                | if type == "object" then [to_entries[] | select(.value | scalars != null) | "\(.key) \(.value)"] | join(", ")
                  elif type == "array" or . == null then "" else tostring end
                | if length > 100 then .[:99] + "…" else . end) as $detail
            | "\(.time[11:19])  \(if .dry_run then "dry run: " else "" end)\(.phase) \(.step)\(if .node_id then " " + .node_id else "" end): \(.status)"
              + if $detail == "" then "" else "  " + $detail end | gsub("[[:cntrl:]]"; " ")' <<<"$1" || true
    else
        printf '%s\n' "$1" 2>/dev/null || true # whoever read stdout may have ended; the journal has the record
    fi
}

# records FOLDER: prints the journal of a run, without a line that a crash has cut off.
records() {
    [[ -e $1/journal.ndjson ]] || return 0
    jq -cR 'fromjson? // empty' "$1/journal.ndjson"
}

current_user() {
    echo "${SUDO_USER:-$(id -un)}@$(</proc/sys/kernel/hostname)"
}

# ---- earlier runs

# runs_directory [OPTION…]: prints the folder that new runs go to.
runs_directory() (exec_runs journal place --raw "$@")

# find_run PROCEDURE [RUN_ID] [--turn-of NODE]: prints the folder of the latest run of this host or the cluster, or of the one with
# this id; nothing when there is none. With the script's --service, only runs for that service count. If the cluster knows more
# of the run, the folder is a temporary copy: the run's own folder changes only under the lock, in resume_run.
find_run() {
    (exec_runs journal find "$@" --subject "${option[service]-}" --copies "$scratch/fetched" --json) >"$scratch/found" || return
    jq -r 'to_entries[] | "\(.key) \([.value | values] | flatten[])" | gsub("[[:cntrl:]]"; " ")' "$scratch/found" >"$scratch/run-facts" || return
    run_fact directory
}

# run_fact NAME: prints this field of what the last find_run has learned; see share/schemas/cx-runs-journal-find.json.
run_fact() {
    sed -n "s/^$1 //p" "$scratch/run-facts"
}

# parameter NAME: prints this parameter of the run in $run_dir; empty when there is none.
parameter() {
    jq -r --arg name "$1" '.[$name] // ""' "$run_dir/run.json"
}

need_trusted_run() {
    local distrust id=${run_dir##*/}
    distrust=$(run_fact distrust)
    [[ -z $distrust ]] || give_up permission "run $id can't be taken over: $distrust" \
        "nothing was changed; run this on the host where it ran last, as the same user, or begin a new run. Or read its commands (caxton runs show $id --json) and make them yours: caxton runs fetch $id $(run_fact home) --allow-untrusted"
}

# confirm_commands: another person's commands run only when the caller has seen them.
confirm_commands() {
    local other_signer
    other_signer=$(run_fact other_signer)
    [[ -n $other_signer ]] || return 0
    (
        use_terminal
        complain "run ${run_dir##*/}: $other_signer. It has these commands and parameters:"
        jq -ac -f "$lib/core/run_commands.jq" "$run_dir/run.json" | sed 's/^{/  /; s/}$//' >&2
    )
    confirm "run these commands of another person with your rights?"
}

# ---- beginning and end

# begin_run PROCEDURE PARAMETERS: starts a new run. PARAMETERS: a JSON object. The folder of a dry run is temporary.
begin_run() {
    pause_ticker
    run_dir=$(exec_runs journal begin "$1" --raw "${dry[@]}" <<<"$2")
    run_id=${run_dir##*/}
    if is_dry_run; then
        run_dir=$scratch/run
        mkdir -p "$run_dir"
        echo "$2" >"$run_dir/run.json"
    else
        remove_dead_scratch
    fi
    open_run started
}

# resume_run: continues the run in $run_dir, which find_run has found.
resume_run() {
    local home=$scratch/run # a dry run must not mark steps as done
    need_trusted_run
    confirm_commands
    is_dry_run || home=$(run_fact home)
    run_id=${run_dir##*/}
    run_dir=$(exec_runs journal adopt "$run_dir" "$home" --raw)
    open_run resumed
}

# show_done_run: for --resume of a run that is done: says so, and prints its last record.
show_done_run() {
    say "run ${run_dir##*/} is done: nothing to resume"
    show_record "$(records "$run_dir" | tail -n 1 | jq -c '.changed = false')"
}

# open_run STATUS: opens the run for this process, and writes its first record.
open_run() {
    exec 8>>"$run_dir/lock"
    if ! flock -n 8; then
        say "waiting for commands that an interrupted run has started"
        flock -w 120 8 || give_up busy "another process works on run $run_id" "$run_dir"
    fi
    write_pid "$run_dir/pid"
    echo "${CX_LOCK_HELD-}" >"$run_dir/holder" # clear_dead_lease reads it
    is_dry_run || journal=$run_dir/journal.ndjson
    load_steps
    trap '' PIPE
    trap 'on_signal 130' INT
    trap 'on_signal 143' TERM
    trap 'on_signal 129' HUP
    trap 'on_exit $?' EXIT
    say_more "run $run_id${journal:+; journal: $journal}"
    node="" record run "$(procedure_name)" "$1"
}

# procedure_name: prints the part of the run id between the time and the last dash.
procedure_name() {
    local name=${run_id#*-}
    echo "${name%-*}"
}

# load_steps: sets step_status and step_detail from the journal.
load_steps() {
    local place status text
    [[ -s $run_dir/journal.ndjson ]] || return 0
    while IFS=$'\t' read -r place status text; do
        if [[ $status == undone ]]; then
            forget_steps "${place%%/*}" "${place##*/}"
        else
            note_step "$place" "$status" "$text"
        fi
    done < <(records "$run_dir" | jq -r '
        ["\(.phase)/\(.step)/\(.node_id // "")", .status,
         (.detail | if . == null then "" elif type == "string" then . else tojson end)]
        | map(gsub("[\t\n]"; " ")) | join("\t")')
}

# forget_steps PHASE NODE: the steps of this node count as not done.
forget_steps() {
    local place
    for place in "${!step_status[@]}"; do
        [[ $place != "$1/"*"/$2" ]] || unset -v 'step_status[$place]' 'step_detail[$place]'
    done
}

# end_run STATE [DETAIL]: writes the last record of the run. STATE: done, failed or rolled_back.
end_run() {
    phase="" step="" node="" ended=yes
    if is_dry_run && [[ $1 != failed ]]; then
        record run "$(procedure_name)" planned "${2-}" "$changed"
    else
        record run "$(procedure_name)" "$1" "${2-}" "$changed"
    fi
}

# end_without_run STATE [DETAIL]: prints the last record of a call that has begun no run of its own.
end_without_run() {
    run_id=none-${0##*/}-0 journal="" end_run "$@"
}

# on_signal STATUS: a signal often comes twice, as cx-lock passes it on. The second must not end on_exit before its first line.
on_signal() {
    trap '' INT TERM HUP
    caught=yes
    exit "$1"
}

# on_exit STATUS: the EXIT trap. If a step was under way, it has failed: the record says so, and the script's own function
# on_failure is called, if it has one. If a signal has ended this script, on_failure is not called: everything stays as it is
# until the run is resumed. (A tool that a signal has ended is a failure like any other.)
on_exit() {
    local status=$1 reason="" place=${step:+ at $step}${node:+ on $node} code="" hint="" next_step=""
    trap '' INT TERM HUP
    trap - EXIT
    pause_ticker
    if [[ -n ${ended-} || $status == 0 ]]; then
        release_host
        rm -rf "$scratch"
        exit "$status"
    fi
    [[ ! -s $scratch/reason ]] || reason=$(<"$scratch/reason")
    [[ -z ${caught-} ]] || reason="interrupted by a signal"
    if [[ -s $scratch/code ]]; then
        { read -r code && read -r hint; } <"$scratch/code"
    fi
    if [[ -n $step ]]; then
        note_step_change
        record "$phase" "$step" failed "${reason:-exit status $status}"
    fi
    if [[ -z ${caught-} ]] && has_function show_unit_logs; then show_unit_logs || true; fi
    if [[ -z ${caught-} ]] && has_function on_failure && ! is_dry_run; then
        on_failure "$reason"
    fi
    release_host
    load_shown
    rm -rf "$scratch"
    end_run failed "${reason:-exit status $status}"
    next_step="run it again"
    [[ -z ${option[resume]+there} ]] || next_step="\`--resume\` continues it"
    [[ -z $journal ]] || complain "run $run_id failed$place; $next_step; journal: $run_dir"
    if has_function tell_of_old_login; then tell_of_old_login; fi
    if [[ -n $code && -t 2 ]] && is_on_terminal; then # the failed step has shown the reason
        [[ -z $hint ]] || complain "$hint"
        exit_status_of "$code"
    elif [[ -n $code ]]; then
        tell_error "$code" "$reason" "$hint" # sets status
    elif [[ -z ${caught-} ]]; then
        status=1
    fi
    exit "$status"
}

# ---- steps

# note_step_change: sets changed if $detail says so. Evidence does not count, nor does what a tool would do in a real run.
note_step_change() {
    ! $changed && [[ $detail == *'"changed"'* && $phase != @(detect|diagnose) ]] || return 0
    ! jq -e --argjson dry "${#dry[@]}" '.changed == true and ($dry > 0 or .dry_run != true)' <<<"$detail" >/dev/null 2>&1 ||
        changed=true
}

step_is_done() { # PHASE STEP [NODE]
    [[ ${step_status["$1/$2/${3-}"]-} == @(ok|skipped) ]]
}

# reopen_step: the step counts as not done, and runs again.
reopen_step() { step_status["$phase/$step/$node"]=undone; }

# run_step PHASE STEP [NODE] [FUNCTION]: calls FUNCTION (default: STEP), unless the journal says that the step is done. If
# there is a function FUNCTION_holds, it checks whether that is still true; if not, it calls reopen_step.
run_step() {
    local run=${4:-$2}
    phase=$1 step=$2 node=${3-} detail="" outcome=ok
    if step_is_done "$phase" "$step" "$node" && has_function "${run}_holds"; then
        "${run}_holds"
    fi
    if ! step_is_done "$1" "$2" "${3-}"; then
        : >"$scratch/reason"
        record "$phase" "$step" started
        "$run"
        note_step_change
        record "$phase" "$step" "$outcome" "$detail"
    fi
    step=""
}

# step_progress KEY: prints this value of the last `progress` record of the step under way, also when the step was interrupted
# since; nothing when there is none, or the step was undone.
step_progress() {
    [[ -e $run_dir/journal.ndjson ]] || return 0
    jq -Rnr --arg phase "$phase" --arg step "$step" --arg node "$node" --arg key "$1" '[inputs | fromjson?]
        | map(select(.phase == $phase and (.node_id // "") == $node and (.status == "undone" or (.step == $step and .status == "progress"))))
        | last | .detail[$key] // ""' "$run_dir/journal.ndjson"
}

# is_planned: true in a dry run. The step's record then says `planned`, and the step must change nothing.
is_planned() {
    is_dry_run || return 1
    outcome=planned
}

# undo_steps PHASE NODE: records that the steps of this node are undone, so that a resumed run does them again.
undo_steps() {
    node=$2 record "$1" all undone
    forget_steps "$1" "$2"
}

# is_phase_wanted PHASE: true without --phase, and when it names this phase.
is_phase_wanted() {
    [[ -z ${option[phase]} || ${option[phase]} == "$1" ]]
}
