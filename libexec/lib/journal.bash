# journal.bash: runs of procedures, which can be resumed after an interruption; sourced by procedure.bash.
#
# Each run has a folder, RUNS/PROCEDURE/RUN_ID, with these files:
#
#   run.json         the parameters of the run
#   journal.ndjson   a record a line; each is on the disk before the next step begins. The state of the run is always
#                    computed from it
#   output/NODE/     what commands on the nodes have printed
#
# RUNS is $CX_RUNS, or runs/ in log_dir. It is a folder in the user's home on a workstation, and if log_dir can't be written
# or is full. Root also uses its home if others may write to log_dir: --resume runs commands from run.json.
# The cluster has a copy of the runs of rolling changes: see cluster-runs.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=cluster-runs.bash
source "${BASH_SOURCE[0]%/*}/cluster-runs.bash"

scratch=$(mktemp -d "${TMPDIR:-/tmp}/cx-procedure-XXXXXX")
# This process holds a lock on the file pid until it ends: remove_dead_scratch removes folders without a lock. The file is
# locked before it gets its name, so that nobody finds it unlocked.
write_pid "$scratch/pid.new"
exec {scratch_lock}<"$scratch/pid.new"
flock "$scratch_lock"
mv "$scratch/pid.new" "$scratch/pid"
trap 'rm -rf "$scratch"' EXIT

# ---- records

# set_utc_time VARIABLE: sets it to the time, as 2026-01-31T23:59:59.123Z.
set_utc_time() {
    local now=$EPOCHREALTIME fraction
    fraction=${now#*[.,]}
    TZ=UTC printf -v "$1" '%(%Y-%m-%dT%H:%M:%S)T.%sZ' "${now%[.,]*}" "${fraction:0:3}"
}

utc_time() {
    local time
    set_utc_time time
    echo "$time"
}

# record PHASE STEP STATUS [DETAIL [CHANGED]]: writes a record to the journal and syncs it, then prints it. STATUS: started, progress,
# ok, skipped, planned, failed, undone, or a word of the step's own.
record() {
    local line time text=${4-}
    [[ -n ${writer_pid-} ]] || start_writer
    set_utc_time time
    printf '%s\037' "$time" "$run_id" "$1" "$2" "$3" "$node" "${5-}" "${text//[$'\n\037']/ }" >&"${writer[1]}"
    echo >&"${writer[1]}"
    IFS= read -r line <&"${writer[0]}"
    if [[ -n $journal ]]; then
        printf '%s\n' "$line" >>"$journal"
        sync "$journal"
        [[ $3 == @(ok|skipped) && $2 != node ]] || save_run # those go with the start of the next step
    fi
    step_status["$1/$2/$node"]=$3
    [[ -z $text ]] || step_detail["$1/$2/$node"]=$text
    show_record "$line"
}

# start_writer: starts one jq that makes all records of the run, since starting a jq for each of them is slow. It reads a
# line of fields and prints the record.
start_writer() {
    coproc writer {
        trap '' INT TERM HUP # Ctrl-C reaches it, too, but there are more records to write
        exec jq -Rc --unbuffered --argjson dry "$((${#dry[@]}))" 'split("\u001f") as [$time, $run, $phase, $step, $status, $node, $changed, $detail]
            | {time: $time, run_id: $run, phase: $phase, step: $step, status: $status,
               detail: (if $detail == "" then null else ($detail | fromjson? // $detail) end)}
            + if $changed == "" then {} else {changed: ($changed == "true")} end
            + if $node == "" then {} else {node_id: $node} end + if $dry > 0 then {dry_run: true} else {} end' 7>&- 8>&- 9>&-
    }
    writer_pid=$!
}

# show_record RECORD: prints it. For people, a script may have a function show_step of its own, which takes the record.
show_record() {
    if is_for_people && [[ $(type -t show_step) == function ]]; then
        show_step "$1" || true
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
    [[ ! -e $1/journal.ndjson ]] || jq -cR 'fromjson? // empty' "$1/journal.ndjson"
}

# ---- folders

run_bytes=1048576  # free space that a journal needs
runs_kept_days=400 # as long as maintenance keeps its reports by default

# find_runs_folder: sets runs.
find_runs_folder() {
    runs=${CX_RUNS-}
    [[ -n $runs ]] || choose_runs_folder "$(cx-config get log_dir --raw)" "$(cx-config get cluster --raw)"
}

# choose_runs_folder LOG_DIR CLUSTER: sets runs and other_runs.
choose_runs_folder() {
    local state=${XDG_STATE_HOME:-${HOME:-}/.local/state} owner
    ! belongs_to_others "$state" || state=~root/.local/state # `sudo -E` keeps the HOME of the caller
    other_runs=$state/cx/runs/$2
    runs=$1/runs
    if belongs_to_others "$runs" || is_workstation; then
        runs=$other_runs
    elif ! mkdir -p "$runs" 2>/dev/null || [[ ! -w $runs ]] || ! has_room "$runs"; then
        other_runs=$runs
        runs=$state/cx/runs/$2
    fi
}

# has_room FOLDER: true when a journal fits on the file system, or when its free space is unknown.
has_room() {
    local blocks size free=%a
    ((EUID != 0)) || free=%f # root may also use the reserved blocks
    read -r blocks size < <(stat -f -c "$free %S" "$1" 2>/dev/null) || return 0
    ((blocks * size >= run_bytes))
}

# remove_old_runs PROCEDURE: removes runs older than runs_kept_days, and folders of runs that never began.
remove_old_runs() {
    local path
    while IFS= read -r -d '' path; do
        read_pid "$path/pid" >/dev/null || rm -rf --one-file-system -- "$path"
    done < <(find -P "$runs/$1" -mindepth 1 -maxdepth 1 -type d -uid "$EUID" \
        \( -mtime "+$runs_kept_days" -o -name '*.new' -mtime +1 \) -print0)
}

# new_run PROCEDURE PARAMETERS: makes the folder of a run. That of a dry run is temporary.
new_run() {
    local now_us=${EPOCHREALTIME/[.,]/}
    # The id ends with the fraction of the second, so that the ids sort by time: find_last_run relies on it.
    TZ=UTC printf -v run_id "%(%Y%m%dT%H%M%SZ)T-$1-%04x" $((now_us / 1000000)) $((now_us % 1000000 * 65536 / 1000000))
    if ${option[dry_run]}; then
        run_dir=$scratch/run
        mkdir -p "$run_dir"
        echo "$2" >"$run_dir/run.json"
        return
    fi
    follow_last_run "$1" "${option[service]-}"
    find_runs_folder
    (umask 077 && mkdir -p "$runs/$1" && mkdir "$runs/$1/$run_id.new")
    remove_dead_scratch
    remove_old_runs "$1"
    jq -n --arg run "$run_id" --arg procedure "$1" --argjson parameters "$2" --arg by "$(current_user)" \
        --arg time "$(utc_time)" \
        '{run_id: $run, procedure: $procedure, started_at: $time, by: $by} + $parameters' \
        >"$runs/$1/$run_id.new/run.json"
    : >"$runs/$1/$run_id.new/journal.ndjson"
    sync "$runs/$1/$run_id.new"/*
    mv "$runs/$1/$run_id.new" "$runs/$1/$run_id"
    sync "$runs/$1"
    run_dir=$runs/$1/$run_id
    journal=$run_dir/journal.ndjson
}

current_user() {
    echo "${SUDO_USER:-$(id -un)}@$(</proc/sys/kernel/hostname)"
}

# find_last_run PROCEDURE [RUN_ID]: sets run_dir to the latest run of this host or the cluster, or to the one with this id; empty
# when there is none. With --service, only runs for that service count.
find_last_run() {
    local id ids=${2-} service=${option[service]-}
    find_runs_folder
    run_dir=""
    [[ -n $ids ]] || ids=$(list_run_ids "$1" "$service")
    while read -r id; do
        is_id "$id" && [[ $id == *-"$1"-???? ]] || return 0
        fetch_run "$1" "$id" </dev/null
        [[ -z $run_dir ]] || break
        [[ -z ${2-} || -z $bad_signature ]] ||
            give_up invalid "the cluster's copy of run $id can't be used: $bad_signature" "run this where it began, as the same user"
        [[ -z ${2-} ]] || return 0
        # An older run of this host must not stand in for the newest, unless anybody may have made that up.
        [[ -n $bad_signature ]] || give_up unavailable "the cluster lists the run $id, but can't hand it out" "try again"
        say "passing over $bad_signature"
    done <<<"$ids"
    [[ -z $run_dir || -z $service || $(parameter service) == "$service" ]] || run_dir=""
}

# list_run_ids PROCEDURE SERVICE: prints the ids of the runs of the cluster and the last of this host, the newest first.
list_run_ids() {
    local path id=""
    for path in "$runs/$1"/*/run.json ${other_runs:+"$other_runs/$1"/*/run.json}; do
        [[ -e $path && $path != *.new/run.json ]] || continue
        path=${path%/run.json}
        is_later_run "${path##*/}" "$id" || continue
        [[ -n $2 && $(run_dir=$path parameter service) != "$2" ]] || id=${path##*/}
    done
    {
        ! is_cluster_procedure "$1" || list_cluster_runs "$1" "$2"
        [[ -z $id ]] || echo "$id"
    } | LC_ALL=C sort -ru
}

# parameter NAME: prints this parameter of the run in $run_dir; empty when there is none.
parameter() {
    jq -r --arg name "$1" '.[$name] // ""' "$run_dir/run.json"
}

# read_run_state FOLDER: sets state and interrupted.
read_run_state() {
    local last
    last=$(records "$1" | jq -rs 'map(select(.phase == "run")) | last | .status // "started"')
    interrupted=false
    case $last in
        done | failed | rolled_back) state=$last ;;
        *)
            state=running
            if [[ $fetched_status != running ]] && ! read_pid "$1/pid" >/dev/null; then
                state=failed
                interrupted=true
            fi
            ;;
    esac
}

# ---- beginning and end

# begin_run PROCEDURE PARAMETERS: starts a new run. PARAMETERS: a JSON object.
begin_run() {
    new_run "$1" "$2"
    open_run started
}

# resume_run: continues the run in $run_dir.
resume_run() {
    need_trusted_run
    confirm_commands
    run_id=${run_dir##*/}
    if ((${#dry[@]})); then # a dry run must not mark steps as done
        mkdir "$scratch/run"
        cp "$run_dir"/{run.json,journal.ndjson} "$scratch/run"
        run_dir=$scratch/run
    else
        adopt_run
        journal=$run_dir/journal.ndjson
    fi
    # If a crash has cut off the last line, the next record must begin on a new one.
    [[ ! -s $journal || -z $(tail -c 1 "$journal") ]] || echo >>"$journal"
    open_run resumed
}

# show_done_run: for --resume of a run that is done: says so, and prints its last record.
show_done_run() {
    say "run ${run_dir##*/} is done: nothing to resume"
    show_record "$(records "$run_dir" | tail -n 1 | jq -c '.changed = false')"
}

# find_run_to_resume [PROCEDURE]: sets run_dir to the last run, or to the one named on the command line. Ends the script if there is
# none, or if it is done. Copies of released scripts give no PROCEDURE.
find_run_to_resume() {
    find_last_run "${1:-${0##*/}}" "${arguments[0]-}"
    [[ -n $run_dir ]] || give_up not_found "there is no run to resume" "$runs"
    read_run_state "$run_dir"
    [[ $state == 'done' ]] || return 0
    show_done_run
    exit 0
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
    load_steps
    trap '' PIPE
    trap 'caught=yes; exit 130' INT
    trap 'caught=yes; exit 143' TERM
    trap 'caught=yes; exit 129' HUP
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
            continue
        fi
        step_status[$place]=$status
        [[ -z $text ]] || step_detail[$place]=$text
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
    if ((${#dry[@]})) && [[ $1 != failed ]]; then
        record run "$(procedure_name)" planned "${2-}" "$changed"
    else
        record run "$(procedure_name)" "$1" "${2-}" "$changed"
    fi
}

# end_without_run STATE [DETAIL]: prints the last record of a call that has begun no run of its own.
end_without_run() {
    run_id=none-${0##*/}-0 journal="" end_run "$@"
}

# on_exit STATUS: the EXIT trap. If a step was under way, it has failed: the record says so, and the script's own function
# on_failure is called, if it has one. If a signal has ended this script, on_failure is not called: everything stays as it is
# until the run is resumed. (A tool that a signal has ended is a failure like any other.)
on_exit() {
    local status=$1 reason="" place=$step${node:+ on $node} code="" hint="" next_step=""
    trap '' INT TERM HUP
    trap - EXIT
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
    [[ -n ${caught-} || $(type -t show_unit_logs) != function ]] || show_unit_logs || true
    if [[ -z ${caught-} && $(type -t on_failure) == function ]] && ((${#dry[@]} == 0)); then
        on_failure "$reason"
    fi
    release_host
    rm -rf "$scratch"
    end_run failed "${reason:-exit status $status}"
    next_step="run it again"
    [[ -z ${option[resume]+there} ]] || next_step="\`--resume\` continues it"
    [[ -z $journal ]] || complain "run $run_id failed${place:+ at $place}; $next_step; journal: $run_dir"
    if [[ -n $code ]]; then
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

# run_step PHASE STEP [NODE] [FUNCTION]: calls FUNCTION (default: STEP), unless the journal says that the step is done. If
# there is a function FUNCTION_holds, it checks whether that is still true; if not, the step runs again.
run_step() {
    local run=${4:-$2}
    phase=$1 step=$2 node=${3-} detail="" outcome=ok
    if step_is_done "$phase" "$step" "$node"; then
        [[ $(type -t "${run}_holds") == function ]] || return 0
        still_holds=true
        "${run}_holds"
        ! $still_holds || return 0
    fi
    : >"$scratch/reason"
    record "$phase" "$step" started
    "$run"
    note_step_change
    record "$phase" "$step" "$outcome" "$detail"
    step=""
}

# step_progress KEY: prints this value of the last `progress` record of the step under way, also when the step was interrupted
# since; nothing when there is none, or the step was undone.
step_progress() {
    records "$run_dir" | jq -rs --arg phase "$phase" --arg step "$step" --arg node "$node" --arg key "$1" '
        map(select(.phase == $phase and (.node_id // "") == $node
                   and (.status == "undone" or (.step == $step and .status == "progress")))) | last | .detail[$key] // ""'
}

# is_planned: true in a dry run. The step's record then says `planned`, and the step must change nothing.
is_planned() {
    ((${#dry[@]})) || return 1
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
