# move/trial.bash: the end of the first command of a move, which tries the prepared host in a throwaway copy of it; sourced by move.
#
# The command runs itself again in the copy of a rehearsal (recover/rehearse.bash). There it rehearses the steps of a recovery that the
# preparation has left. rehearsal/failures.bash says what their failures mean. Both halves meet in $scratch/trial.json:
#
#   {status: passed, failed or "not tried", reason: why it was not tried, not_tried: [{what, reason}], notes, pause_seconds}
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

trial_link=$copy_run/trial # in the copy, it leads to the $scratch that was handed in
hand_over_seconds=10       # for its stops and its backups of files

# ---- in the copy

is_in_trial() { [[ -e $trial_link ]]; }

# look_for_trial: goes on from the preparation, with its backups. No other host answers here, so the copy is a cluster of its own.
look_for_trial() {
    local key
    rm -r "$scratch"
    scratch=$(readlink "$trial_link") kit_dir=$scratch/kit
    recall_options
    for key in seed advertise_addr bind_addr api_addr ca_url; do option[$key]=""; done
    option[rehearse]=true
    settle_in_copy
    write_public "$CX_CONFIG.recovering" <"$preparation"
    check_this_host
    echo '{"members":[]}' >"$scratch/members.json"
    touch "$scratch/answers"
    decide ""
    choose_backups
    look_at_backups
}

# rehearse_finish: prints the judgement after the records.
rehearse_finish() {
    local result
    look_for_trial
    lock_host
    begin_run move '{"stage": "trial"}'
    run_steps begin node services
    if [[ $(list_awaited) == *"data of "* ]]; then
        fail_step "the backups lack the $(list_awaited | grep '^data of ' | name_some)"
    fi
    go_on_without_services
    run_steps units comparison verdict
    result=$(judge_failures)
    end_run 'done'
    echo "$result"
}

# ---- on the prepared host

# skip_trial REASON
skip_trial() {
    outcome=skipped detail=$1
    jq -nc --arg reason "$1" '{status: "not tried", $reason, not_tried: [], notes: ["Your services were not tried: \($reason)."]}' >"$scratch/trial.json"
}

# hand_in_files: the copy has a /run and a /dev/shm of its own, and careful people keep the kit there.
hand_in_files() {
    local key path
    in_copy mkdir -p "$PWD"
    for key in kit passphrase_file credentials_file identity trusted_key ca_passphrase_file; do
        [[ -f ${option[$key]} ]] || continue
        path=$(realpath -m -- "${option[$key]}")
        # shellcheck disable=SC2094 # two file systems
        [[ $path != /@(run|dev/shm)/* ]] || in_copy install -D -m 0600 /dev/stdin "$path" <"${option[$key]}"
    done
}

# run_trial: writes the output of the copy's half to $scratch/trial.out, until that ends or the room runs out.
run_trial() {
    local pid words=(--yes --json --timeout "${timeout}s")
    if ${option[force]}; then words+=(--force); fi
    in_copy mkdir -m 0700 "$scratch" # comes first, because a typed passphrase is handed into it
    hand_in_files
    tar -c -C "$scratch" kit kit.json survey survey.json old-host.json | in_copy tar -x -C "$scratch"
    in_copy ln -s "$scratch" "$trial_link"
    (close_inherited && run_in_copy "$PWD" "${SUDO_USER-}" "$(find_connection)" "${words[@]}") \
        </dev/null >"$scratch/trial.out" 2>"$scratch/trial.errors" &
    pid=$!
    while has_copy_room; do
        kill -0 "$pid" 2>/dev/null || return 0
        nap 0.5
    done
    touch "$scratch/no-room"
}

# take_judgement: what this host has found already stays as it is.
take_judgement() {
    local advice="fix it on this server; the trial's log is $kept/trial.log"
    jq -c --slurpfile known "$scratch/missing" --arg advice "$advice" '.missing[] | select(IN(.what, .alias; $known[].what) | not)
        | {what, reason, command: (.command // $advice)}' <<<"$1" >"$scratch/failures"
    cat "$scratch/failures" >>"$scratch/missing"
    jq -c '{status: (if .missing == [] then "passed" else "failed" end), not_tried, notes}' <<<"$1" >"$scratch/trial.json"
}

# measure_dumps: prints the seconds of the slowest last dump. The hand-over makes them side by side.
measure_dumps() {
    local name
    for name in $(list_saved_services); do
        if ! choose_backup "$name" || ! read_plan "$name" || ! has_component "$name" streams; then continue; fi
        cx-backup ls "${backup_options[@]}" --component streams --config /dev/null 2>/dev/null </dev/null |
            jq --arg id "$backup_id" '(.mtime[:19] + "Z" | fromdate) - ($id[:16] | strptime("%Y%m%dT%H%M%SZ") | mktime)' || true
    done | jq -s '. + [0] | max'
}

# add_pause: the trial has taken the steps of --finish, with the same storage and the same dumps, until the units had started.
add_pause() {
    local trial
    trial=$(jq -c --rawfile out "$scratch/trial.out" --argjson more "$(($(measure_dumps | integer 0) + hand_over_seconds))" '
        [$out / "\n" | .[] | fromjson? | {step, at: (.time[:19] + "Z" | fromdate)}?] as $records
        | .pause_seconds = (last($records[] | select(.step == "start_host_units")).at - $records[0].at + $more)' "$scratch/trial.json") || return 0
    echo "$trial" >"$scratch/trial.json"
}

# try_services: a step.
try_services() {
    local judgement snap_units
    ! is_planned || return 0
    rm -f "$kept/trial.log"
    snap_units=$(list_serving_snap_units | name_some)
    if ! has_all_files || [[ -s $scratch/lacking-images ]]; then
        skip_trial "this server does not have all their files and images yet"
        return
    elif [[ -n $snap_units ]]; then
        skip_trial "they need $snap_units, and no snap runs in a copy of this server"
        return
    elif ! start_copy_unit; then
        skip_trial "$(<"$scratch/reason")"
        return
    elif ! await_copy; then
        stop_copy
        skip_trial "$(<"$scratch/reason")"
        return
    fi
    run_trial
    in_copy journalctl --no-pager --lines 5000 >"$scratch/trial.log" 2>&1 || true # the copy may have ended
    stop_copy
    install -m 0600 "$scratch/trial.log" "$kept/trial.log"
    judgement=$(tail -n 1 "$scratch/trial.out" | jq -c 'select(.not_tried)' 2>/dev/null) || true
    if [[ -e $scratch/no-room ]] || grep -qF 'No space left on device' "$scratch"/trial.{out,errors}; then # the words of the C library
        skip_trial "the copy of this server has too little room. Mount a disk at ${copy_changes%/*}"
    elif [[ -z $judgement ]]; then
        note_reason "$scratch/trial.errors" 1 "the copy"
        skip_trial "$(jq -Rrn 'first(inputs | fromjson? | select(.status == "failed").detail | strings)' "$scratch/trial.out" | grep . || cat "$scratch/reason")"
    else
        take_judgement "$judgement"
        add_pause
    fi
}

was_tried() {
    jq -e '.status != "not tried"' "$scratch/trial.json" >/dev/null
}

# add_trial: completes the result on stdin.
add_trial() {
    touch "$scratch/trial.json"
    jq -c --slurpfile trial "$scratch/trial.json" 'if $trial == [] then . else .trial = ($trial[0] | del(.notes)) | .notes += $trial[0].notes end'
}

# ---- without a copy

# report_units_without_file: false if there is none, other than the accepted ones.
report_units_without_file() {
    local unit status=1 advice="install its package, or copy its file"
    if is_no_upgrade; then advice="use a server with $old_system, or install its program from a source that has it for $own_system"; fi
    for unit in $(list_units_without_file); do
        ! is_accepted "unit $unit" || continue
        add_missing "unit $unit" "it ran on the old host, and has no unit file here" "$advice; then: $recover_line"
        status=0
    done
    return "$status"
}
