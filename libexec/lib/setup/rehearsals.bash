# setup/rehearsals.bash: the question of `caxton setup` about monthly rehearsals; sourced after rest.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../rehearsal/timer.bash
source "${BASH_SOURCE[0]%/*}/../rehearsal/timer.bash"

declare draft is_asking
wants_rehearsals="" # true, false, or empty: as it is

# is_only_for_rehearsals: true if the options ask for nothing else, on a host that is set up.
is_only_for_rehearsals() {
    ${option[rehearse]} || ${option[no_rehearse]} || return 1
    are_only_given rehearse no_rehearse && [[ -e ${CX_CONFIG:-/etc/caxton/config.yaml} ]] && has_backups
}

has_saved_rest() {
    [[ -e $draft/policies/backup.yaml ]] && has_rest
}

# find_rehearsal_obstacle COMMAND…: prints why this host can't rehearse by itself. COMMAND is true if its rest is saved.
find_rehearsal_obstacle() {
    if is_guest || ! uses_systemd || [[ -e /etc/cron.d/cx-timers ]]; then
        echo "cx has no timers of systemd on this host"
    elif ! cx-config has-ca &>/dev/null; then
        echo "only the host with the CA can rehearse itself"
    elif ! "$@"; then
        echo "the rest of this host is not saved: add --rest-of-host"
    fi
}

# ask_about_rehearsals COMMAND…: only once. Later, the options change the answer.
ask_about_rehearsals() {
    local obstacle free reply=""
    obstacle=$(find_rehearsal_obstacle "$@")
    if ${option[no_rehearse]}; then
        wants_rehearsals=false
    elif ${option[rehearse]}; then
        [[ -z $obstacle ]] || give_up unavailable "--rehearse: $obstacle" "no setting was changed"
        wants_rehearsals=true
    elif [[ -z $obstacle && ! -e $(rehearsal_choice_file) ]]; then
        free=$(df --output=avail --block-size 1 /var/lib | tail -n 1 | tr -d ' ' | integer)
        explain "A rehearsal recovers this host from its backups, in a throwaway copy without network, and shows what would not come back. It runs at night, and installs mmdebstrap. For some minutes, it takes up to half of the free disk space, which is $(numfmt --to si --suffix B "$((free / 2))" | sed -E 's/[0-9.]+/& /') now."
        ! $is_asking || prompt "Rehearse the recovery each month? [Y/n] "
        if [[ $reply == [nN]* ]]; then wants_rehearsals=false; else wants_rehearsals=true; fi
    fi
}

# save_rehearsal_choice: before the settings change, since that makes the timers.
save_rehearsal_choice() {
    local text="{\"format\": 1, \"monthly\": $wants_rehearsals}"
    [[ -n $wants_rehearsals ]] || return 0
    ! cmp -s "$(rehearsal_choice_file)" - <<<"$text" || return 0
    changed=true
    write_file "$(rehearsal_choice_file)" 0644 <<<"$text"
}

# make_rehearsal_timer: or removes it, unless a change of the settings has done that.
make_rehearsal_timer() {
    local is_wanted=false is_there=false
    ! is_dry_run && ! is_guest || return 0
    if rehearses_by_itself; then is_wanted=true; fi
    if [[ -e /etc/systemd/system/cx-rehearse.timer ]]; then is_there=true; fi
    [[ $is_wanted == "$is_there" ]] || change follow-settings
}

# settle_rehearsals: a terminal gets one line in place of the status.
settle_rehearsals() {
    ask_about_rehearsals can_rehearse_itself
    save_rehearsal_choice
    make_rehearsal_timer
    if is_dry_run || ! is_for_people; then
        show_status
    elif $wants_rehearsals; then
        tell "This host rehearses its recovery each month, at night. To do it now: sudo caxton recover --rehearse"
    else
        tell "This host does not rehearse by itself."
    fi
}
