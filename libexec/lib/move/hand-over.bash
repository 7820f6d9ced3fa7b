# move/hand-over.bash: the second command of a move, on the old host: stops what writes, and makes the last backups; sourced by move.
#
# Its note is CONFIG.handing-over, and CONFIG.handed-over once there is a code. cx-backup asks which of them exists
# (lib/config/recovery.h). The keys:
#
#   format              1
#   units, containers   the plan of writers.jq, which is also what --undo starts
#   drained             see rebuild/drain.bash
#   has_ended_cron_jobs, stays_behind
#   page_at, is_paged   in seconds: when undo.bash pages unless there is a successor; and whether it has
#   code, backups       the last backups. In CONFIG.handing-over, an --undo has yet to make this code void
#   has_successor       the storage has shown it
#   identities          see old-keys.bash
#   forward             see forward.bash
#
# CONFIG.handing-over.facts is the host.json of the last backups, from before anything was drained or stopped.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

note="" # its path; empty if there is none

# ---- the note

find_note() {
    local file
    [[ -e $(own_value cert_dir)/node.crt ]] || give_up not_found "this host is no node" \
        "run this on the old server. On the new one: sudo caxton move --kit FILE, and in the end --finish CODE"
    [[ ! -e $CX_CONFIG.recovering ]] || give_up exists "a move or a recovery is still bringing this host its data" "run this on the old server"
    option[log_dir]=$(own_value log_dir) option[cluster]=$(own_value cluster) option[node_id]=$(own_value node_id)
    note="" facts=$CX_CONFIG.handing-over.facts
    for file in "$CX_CONFIG".hand{ing,ed}-over; do
        if [[ -e $file ]]; then note=$file; fi
    done
    [[ -z $note || $(hand_over_value .format) == 1 ]] || give_up invalid "$note was written by another release" "go on with that release"
    touch "$scratch/missing"
}

# hand_over_value FILTER [OPTION…]
hand_over_value() {
    jq -r "${@:2}" "$1" "$note"
}

# change_note FILTER [OPTION…]
change_note() {
    jq -c "${@:2}" "$1" "$note" >"$scratch/note"
    write_public "$note" <"$scratch/note"
}

rename_note() { # SUFFIX
    mv -T "$note" "$CX_CONFIG.$1"
    sync "${CX_CONFIG%/*}"
    note=$CX_CONFIG.$1
}

has_code() { [[ -n $note && $(hand_over_value .code) != null ]]; }

# ---- before anything is stopped

# check_ready: what can be known beforehand must not cost the services any time.
check_ready() {
    local reason
    read_descriptions
    { [[ -n $(described "$rest" '.backup.rest_of_host // empty') ]] && has_backups; } ||
        give_up unavailable "a move needs the backup of the rest of this host" "sudo caxton setup --rest-of-host"
    reason=$(jq -r 'first(.services[] | select(.error) | "\(.name): \(.error.message)")' "$scratch/services.json")
    [[ -z $reason ]] || give_up invalid "a service file can't be used, so its last backup would fail: $reason" "sudo caxton config check"
    ! grep -qFf <(list_managers | sed 's,.*,/&/,') "/proc/$$/cgroup" ||
        give_up unavailable "this terminal runs under a user's manager, which the hand-over stops" "run it in a plain ssh login, not in tmux"
    reason=$(cx-backup records "${dry[@]}" --json 2>&1 | jq -rs 'first(.[] | (.error.message?, .destinations[]?.reason) | strings) // ""') || true
    [[ -z $reason ]] || give_up unavailable "the storage can't take the last backups, so nothing was stopped: $reason" "run this again when it works"
    cx-backup unsaved --json >"$scratch/unsaved.json" || (($? == 1))
}

# confirm_hand_over: --yes does not agree to the end of a process that nothing can start again.
confirm_hand_over() {
    local strays reason=""
    list_staying_behind >"$scratch/behind.json"
    list_strays >"$scratch/strays"
    strays=$(awk '{print $2 " (process " $1 ", port " $3 ")"}' "$scratch/strays" | name_some)
    if ! ${option[quiet]}; then
        plan_stops | jq --slurpfile behind "$scratch/behind.json" '. + {stage: "asking", stays_behind: $behind[0]}' | jq -r -f "$lib/move/page.jq" | fit >&2
    fi
    if [[ -n $strays ]]; then
        reason="these listen on a port, and no unit would start them, here or on the new server: $strays"
        ${option[force]} || is_dry_run || ! ${option[yes]} ||
            give_up busy "$reason" "end them, or give each a unit; or --force ends them"
        say "$reason"
    fi
    confirm "Stop the services of ${option[node_id]}${strays:+, end those processes}, and hand over to the new server?"
}

# ---- steps

# note_hand_over: cx's timers stop first, since a backup of theirs would write the same cache as host-facts.
note_hand_over() {
    local drained cache
    ! is_planned || return 0
    drained=$(plan_drains) cache=$(own_value data_dir)-services/$rest.cache
    plan_stops | jq -c --slurpfile behind "$scratch/behind.json" --argjson at $((EPOCHSECONDS + page_seconds)) --argjson drained "$drained" \
        --argjson forward "$forward" '{format: 1, stays_behind: $behind[0], page_at: $at, $drained, $forward} + .' >"$scratch/note"
    end_forwarding # a reset may have left the units of an earlier move
    rm -f "$facts"
    note=$CX_CONFIG.handing-over
    write_public "$note" <"$scratch/note"
    start_watch
    run_id=move add_silence '*' "${option[node_id]}" "$page_seconds"
    hold_writers "cx timers"
    stop_units "cx timers"
    end_backup_jobs
    CX_ASK_SITES=1 tool "$lib/host-facts" save "$cache" </dev/null 9>&- |
        jq -c --slurpfile behind "$scratch/behind.json" --argjson drained "$drained" '. + {stays_behind: $behind[0], $drained}' | write_file "$facts" 0600
}

# has_no_running_job: a job of a timer is at work until its unit is active or has ended.
has_no_running_job() {
    blocker=$(systemctl list-units --plain --no-legend --type service --state activating | awk '$4 == "start" && $1 !~ /^cx-hand-over/ {print $1}' | name_some)
    [[ -z $blocker ]] || return 1
    blocker="a job of cx"
    if is_running; then cx-runs wait "${option[node_id]}" --timeout 1s --quiet &>/dev/null; fi
}

# stop_timers: the services still run meanwhile. What cron has started may be a daemon, so it gets only a minute.
stop_timers() {
    local groups
    ! is_planned || return 0
    hold_writers timers
    stop_units timers
    if ${option[force]}; then
        poll "$timeout" has_no_running_job || true
    else
        await "$timeout" "running jobs to end (--force ends them then)" has_no_running_job
    fi
    mapfile -t groups < <(list_units timers '.group != ""' group)
    if ! poll 3 has_no_process "${groups[@]}"; then
        say "waiting up to a minute for what cron has started"
        poll 57 has_no_process "${groups[@]}" || change_note '.has_ended_cron_jobs = true'
    fi
    end_leftovers timers
}

are_strays_gone() {
    blocker=$(list_strays | awk '{print $2 " (process " $1 ")"}' | name_some)
    [[ -z $blocker ]]
}

# stop_writers: a socket or a timer may have started a unit or a container since the plan was made.
stop_writers() {
    ! is_planned || return 0
    plan_stops >"$scratch/plan.json"
    change_note '.units = ($new[0].units + (.units | map(select(.when | endswith("timers")))) | reverse | unique_by(.name)) | .containers = $new[0].containers' \
        --slurpfile new "$scratch/plan.json"
    hold_writers first cx last
    cut -d ' ' -f 1 "$scratch/strays" | xargs -r kill 2>/dev/null || true # one may have ended
    start_beside containers stop_containers first
    stop_units first
    await_beside
    end_leftovers first
    stop_units cx
    await 10 "the end of what listens" are_strays_gone
}

# save_last NAME: for start_beside; "" is the node. Of a service whose primary is elsewhere, this host may have nothing to save.
save_last() {
    local status=0 words=(--no-services) result=$scratch/last-$1.json
    [[ -z $1 ]] || words=(--service "$1")
    CX_IN_TURN=1 tool cx-backup create "${words[@]}" --type incremental --wait 10m --quiet --json >"$result" 2>/dev/null || status=$?
    if ((status == 66)) && jq -e '.failure == null' "$(own_value data_dir)-services/$1.backup.json" &>/dev/null; then return 0; fi
    ((status == 0)) || fail_step "the last backup of ${1:-the node} has failed: $(jq -r 'first((.destinations[].error.message | strings),
        (.missing[] | "\(.path): \(.reason)"))' "$result" | grep . || cat "$scratch/reason")"
}

# save_services CONDITION: those whose `backup` meets it.
save_services() {
    local name
    for name in $(jq -r '.services[] | select(.backup | values | (.paths + (.streams | keys) != []) and ('"$1"')).name' "$scratch/services.json"); do
        start_beside "last-$name" save_last "$name"
    done
    await_beside
}

save_databases() {
    is_planned || save_services '.before or .streams != {}'
}

stop_databases() {
    ! is_planned || return 0
    hold_writers engines
    stop_units last
    stop_containers last
    [[ -z $(describe_containers) ]] || fail_step "a container still runs: $(describe_containers | jq -r .Name | name_some)"
    stop_units engines
    end_leftovers last
}

save_files() {
    ! is_planned || return 0
    start_beside last- save_last ""
    save_services '(.before or .streams != {}) | not'
}

seal_hand_over() {
    local ids
    ! is_planned || return 0
    mapfile -t ids < <(jq -r .id "$scratch"/last-*.json)
    change_note '. + {$code, backups: ($ids / " "), page_at: $at}' --arg code "$(make_code "${ids[@]}")" --arg ids "${ids[*]}" \
        --argjson at $((EPOCHSECONDS + page_seconds))
    rename_note handed-over
}

# ---- the command

# take_hand_over_back: after a failure or a signal. Nobody has seen a code yet.
take_hand_over_back() {
    [[ $note == *.handing-over ]] || return 0
    complain "starting everything again"
    start_again
    jq -r '"\(.what): \(.reason): \(.command)"' "$scratch/missing" | while IFS= read -r line; do complain "$line"; done
    complain "nothing has moved, and ${option[node_id]} serves again"
}

print_hand_over() {
    jq -c --arg node "${option[node_id]}" --arg visitors "$("$lib/move/describe-forwarding" "$note")" '{stage: "handed_over", node_id: $node, code, backups, stays_behind,
        next: [select(.has_successor | not) | "sudo caxton move --finish \(.code)"],
        notes: [if .has_successor then "The new server has taken over."
                else "To go back: sudo caxton move --undo. This server pages if the new one has not taken over by \(.page_at | strftime("%H:%M")) UTC." end,
                ($visitors | select(. != ""))]}' \
        "$note" | print_move_result
}

hand_over() {
    local page_seconds
    page_seconds=$(seconds_of "${option[page_after]}")
    find_note
    run_in_unit
    lock_host 60
    find_note
    if [[ $note == *.handed-over ]]; then
        check_forward_address
        add_forwarding
        print_hand_over
        return
    fi
    if has_code; then give_up busy "an --undo was interrupted" "finish it first: sudo caxton move --undo"; fi
    if [[ -n $note ]] && ! is_dry_run; then
        need_answer "Hand over to the new server?"
        say "an earlier hand-over was interrupted, so everything is started again first"
        start_again
    fi
    tick "check the storage, and what stays behind"
    check_forward_address
    check_ready
    confirm_hand_over
    begin_run move "$(jq -nc --arg node "${option[node_id]}" '{node_id: $node, stage: "hand-over"}')"
    trap 'trap "" INT TERM HUP; echo "interrupted by a signal" >"$scratch/reason"; exit 1' INT TERM HUP
    is_dry_run || changed=true
    is_dry_run || say "this goes on if its terminal closes. If it is cut off, run it again; or start everything again: sudo caxton move --undo"
    run_steps hand_over
    end_run 'done'
    if is_dry_run; then
        jq --arg node "${option[node_id]}" '{stage: "handed_over", node_id: $node, stays_behind: .}' "$scratch/behind.json" | print_move_result
        return
    fi
    is_on_terminal || say "the code is $(hand_over_value .code). On the new server: sudo caxton move --finish $(hand_over_value .code)"
    print_hand_over
}
