# move/undo.bash: what the old host of a move does after its hand-over: it looks for its successor, pages without one, and takes the
# move back; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

watch_units=/etc/systemd/system/cx-hand-over
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
reminder_seconds=$((4 * 3600))

# look_for_successor: sets `successor` to yes, no, or why the storage can't tell. A successor has stored this node's revocation.
look_for_successor() {
    successor=yes
    [[ $(hand_over_value .has_successor) != true ]] || return 0
    tick "look for the new server in the storage"
    successor=$({ cx-backup records --dry-run --json 2>&1 || true; } | jq -rs '
        if any(.[].destinations[]?; .key_refused or (.reason // "" | contains("its certificate is revoked"))) then "yes" elif any(.ok) then "no"
        else first(.[] | (.error.message?, .destinations[]?.reason) | strings) // "it gives no answer" end')
    if [[ $successor == yes ]] && ! is_dry_run; then change_note '.has_successor = true'; fi
}

# ---- the timer

# start_watch: before a forwarding, each run does its own waiting.
start_watch() {
    local pause=1min
    if awaits_forwarding; then pause=1s; fi
    printf '%s\n' '[Unit]' 'Description=Caxton: page unless the new server of a move takes over' '[Service]' Type=oneshot \
        "Environment=PATH=$unit_path" 'ExecStart=-/usr/bin/env caxton move --watch' TimeoutStartSec=10min | write_public "$watch_units.service"
    printf '%s\n' '[Timer]' "OnActiveSec=$pause" "OnUnitInactiveSec=$pause" AccuracySec=1s '[Install]' WantedBy=timers.target | write_public "$watch_units.timer"
    tool systemctl enable --quiet --now cx-hand-over.timer
}

end_watch() {
    systemctl disable --quiet --now cx-hand-over.timer 2>/dev/null || true # a kill may have come before it
    rm -f "$watch_units".{service,timer}
}

# send_page OPTION…: as the watcher's user, who also runs the receivers that are commands.
send_page() {
    as_owner "$(own_value data_dir)" cx-health page "$@" --json >/dev/null
}

send_all_clear() { # HEADLINE
    [[ $(hand_over_value .is_paged) != true ]] || send_page --resolved --headline "$1" --message "the move has ended"
}

page_for_successor() {
    local message="its hand-over was interrupted" next="sudo caxton move --hand-over"
    if [[ $note == *.handed-over ]]; then
        message="no new server has shown itself in the storage" next="on the new server: sudo caxton move --finish $(hand_over_value .code)"
        [[ $successor == no ]] || message="the storage can't tell whether the new server has taken over: $successor"
    fi
    send_page --headline "${option[node_id]} is stopped for a move that is not finished" --message "$message" \
        --runbook "$next; or on the old one: sudo caxton move --undo"
    change_note '.is_paged = true | .page_at = $at' --argjson at $((EPOCHSECONDS + reminder_seconds))
}

# watch_for_successor: a hand-over or an --undo that is at work has the lock.
watch_for_successor() {
    local successor=no
    if [[ ! -e $CX_CONFIG.handing-over && ! -e $CX_CONFIG.handed-over ]]; then
        is_dry_run || end_watch
        return
    fi
    find_note
    if awaits_forwarding && ! is_dry_run; then await_new_host; fi
    lock_host
    find_note
    [[ -n $note ]] && ! is_dry_run || return 0
    if has_code; then look_for_successor; fi
    begin_forwarding "$successor"
    if [[ $successor == yes ]]; then
        delete_old_keys
        send_all_clear "${option[node_id]} has moved to its new server"
        change_note 'del(.is_paged)'
        awaits_forwarding || end_watch
    elif ((EPOCHSECONDS >= $(hand_over_value .page_at | integer))); then
        page_for_successor
    fi
}

# ---- steps

claimed_hint="if it has not ended there, run sudo caxton move --finish again. To serve from here again without that data, switch it off, and run sudo caxton move --take-back --kit FILE. If it is lost, sudo caxton recover on an empty host brings its data back"

back_up_node() {
    CX_IN_TURN=1 tool cx-backup create --no-services --type incremental --wait 10m --quiet --json >/dev/null 2>&1
}

# void_code: a newer backup does that. finish.bash says why the second look is needed.
void_code() {
    local reason=""
    if ! has_code; then outcome=skipped && return; fi
    ! is_planned || return 0
    if [[ $note == *.handed-over ]]; then rename_note handing-over; fi
    if [[ $successor != no ]]; then
        reason=$successor
    elif back_up_node; then
        look_for_successor
    else
        reason=$(<"$scratch/reason")
    fi
    if [[ $successor == yes ]]; then
        rename_note handed-over
        give_up_step exists "the new server has taken over in this moment" "there: sudo caxton move --finish $(hand_over_value .code) --force"
    fi
    [[ -n $reason || $successor == no ]] || reason=$successor
    if [[ -n $reason ]]; then
        ${option[force]} || give_up_step unavailable "the code can't be made void: $reason" "$storage_hint"
        touch "$scratch/code-stays"
    fi
    change_note 'del(.code)'
}

storage_hint="run sudo caxton move --undo again when the storage answers. If the new server is switched off for good, add --force"

start_again() {
    if is_dry_run; then outcome=planned && return; fi
    end_forwarding
    start_writers
    rm -f "$facts"
    send_all_clear "${option[node_id]} has taken its move back" || true # the services matter more
    end_watch
    rm "$note"
    sync "${CX_CONFIG%/*}"
    note=""
    run_id=move end_silences "${option[node_id]}"
}

# ---- the command

undo_hand_over() {
    local successor=no notes=()
    find_note
    run_in_unit
    lock_host 60
    find_note
    if [[ -n $note ]] && is_taking_back; then give_up exists "a --take-back was interrupted" "finish it: sudo caxton move --take-back --kit FILE"; fi
    if has_code; then
        look_for_successor
        if [[ $successor == yes ]]; then
            delete_old_keys
            give_up exists "the new server has taken over, and may have data that this one lacks" "$claimed_hint"
        fi
        [[ $successor == no ]] || ${option[force]} || give_up unavailable "the storage can't tell whether the new server has taken over: $successor" "$storage_hint"
        confirm "Is the move unfinished on the new server, or is that server off?"
        notes=("The code is void. If --finish has begun on the new server, switch that server off, or run sudo caxton move --kit FILE there.")
    fi
    if [[ -n $note ]]; then
        begin_run move "$(jq -nc --arg node "${option[node_id]}" '{node_id: $node, stage: "undo"}')"
        is_dry_run || changed=true
        run_steps undo
        end_run 'done'
    fi
    [[ ! -e $scratch/code-stays ]] || notes=("The code is NOT void until the next backup: don't use it. Run sudo caxton backup now when the storage answers.")
    jq -n --arg node "${option[node_id]}" --slurpfile missing "$scratch/missing" '{stage: "undone", node_id: $node, $missing, notes: $ARGS.positional}' \
        --args "${notes[@]}" | print_move_result
}
