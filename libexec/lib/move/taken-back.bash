# move/taken-back.bash: the new host of a move stops when the old one has taken that move back (take-back.bash); sourced by move.
#
# cx-backup finds that out whenever it stores its records, and makes CONFIG.taken-back. That file starts cx-way-back.service, and so
# does each boot. The host then is held as after a hand-over, with such a note.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

way_back_units=/etc/systemd/system/cx-way-back
way_to_data="its files are in their places. To start a database, see /usr/share/doc/cx/doc/reference/moves.md#the-way-back"

is_taken_back() { [[ -e $CX_CONFIG.taken-back ]]; }

# watch_way_back: a step before the claim, so no host serves without it. No boot waits for a service of this type.
watch_way_back() {
    if [[ $lost != cluster ]]; then outcome=skipped && return; fi
    ! is_planned || return 0
    printf '%s\n' '[Unit]' 'Description=Caxton: stop if the move to this server is taken back' '[Service]' Type=exec \
        "Environment=PATH=$unit_path" EnvironmentFile=-/etc/default/cx 'ExecStart=-/usr/bin/env caxton move --watch-way-back' \
        '[Install]' WantedBy=multi-user.target | write_public "$way_back_units.service"
    printf '%s\n' '[Path]' "PathChanged=$CX_CONFIG.taken-back" '[Install]' WantedBy=multi-user.target | write_public "$way_back_units.path"
    tool systemctl enable --quiet cx-way-back.{service,path}
    tool systemctl start cx-way-back.path
}

end_way_back_watch() {
    systemctl disable --quiet cx-way-back.{service,path}
    systemctl stop cx-way-back.path
    rm -f "$way_back_units".{service,path}
}

# has_storage_answered: also true if there is nothing to ask, or if the move has not come to its claim.
has_storage_answered() {
    local answer
    answer=$(cx-backup records --json 2>&1) || true
    is_taken_back || jq -Rne '[inputs | fromjson? | objects] | any(.ok or .error.code == "busy" or any(.destinations[]?; .key_refused))' <<<"$answer" >/dev/null
}

page_of_way_back() {
    [[ $(hand_over_value .is_paged) != true ]] || return 0
    send_page --headline "The new server of ${option[node_id]} has stopped, because its move was taken back" \
        --message "the old server serves again. What this one has taken is only here and in its backups: $way_to_data" \
        --runbook "on the new server: copy what you need, and erase it" || return
    change_note '.is_paged = true'
}

# stop_for_way_back: the page may need a mail server of this host, so it is tried before the stop, too.
stop_for_way_back() {
    local when
    note=$CX_CONFIG.handed-over
    read_descriptions
    [[ -e $note ]] || plan_stops | jq -c '{format: 1} + .' | write_public "$note"
    hold_writers "cx timers" timers first cx last engines
    (page_of_way_back) &
    poll 20 has_no_background_job || true
    for when in "cx timers" timers first cx last engines; do
        stop_containers "$when"
        (stop_units "$when" && end_leftovers "$when") || true # one that hangs must not keep the others running
    done
    wait
}

has_no_background_job() { [[ -z $(jobs -pr) ]]; }

# retry COMMAND…: for ten minutes. After that, the next backup or boot looks again.
retry() {
    local deadline=$((SECONDS + 600))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        nap 10
    done
}

look_for_way_back() {
    ! is_dry_run || return 0
    if [[ ! -e $CX_CONFIG ]]; then
        end_way_back_watch
        return
    fi
    is_taken_back || retry has_storage_answered || true
    is_taken_back || return 0
    option[log_dir]=$(own_value log_dir) option[cluster]=$(own_value cluster) option[node_id]=$(own_value node_id)
    lock_host 3600
    stop_for_way_back
    retry page_of_way_back
    end_way_back_watch
}

refuse_after_way_back() {
    if is_taken_back; then give_up exists "the move to this host was taken back, so cx and your services stay off" "$way_to_data"; fi
}
