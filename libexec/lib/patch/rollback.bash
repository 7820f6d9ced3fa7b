# patch/rollback.bash: takes back the updates of this host's last turn, in a run of its own; sourced by patch.
# shellcheck shell=bash disable=SC2154 # turn.bash sets own, notes and the limits
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# is_rollback: tells the direction of the run in $run_dir. A journal that 0.6.0 has left shows it only by its steps.
is_rollback() {
    [[ $(parameter to) == earlier ]] || records "$run_dir" | jq -se 'any(.[]; .phase == "rollback")' >/dev/null
}

# drain_for_rollback: the update may have broken a service's drain, which must not keep the repair from it.
drain_for_rollback() {
    await_work
    await_answer
    keep_turn
    changed=true
    write_file "$notes/out" <<<"$run_id"
    (drain_copies "$(list_copies to_drain)") || true
}

# install_and_hold: the scripts of the packages may stop daemons, as in a turn.
install_and_hold() {
    local units
    mapfile -t units < <(list_left_down)
    note_running_daemons 2>/dev/null || true # there may be no room for it
    install_earlier_packages "${units[@]}"
    detail=$(list_kept_packages | xargs)
}

restart_for_rollback() {
    local stale units
    stale=$(list_stale_units)
    units=$(list_units_to_restart "$stale")
    restart_concerned "$(list_kept_packages)" "$units"
}

check_rollback() {
    local stale
    await_daemons
    health_check
    stale=$(list_stale_units | paste -sd ' ')
    detail=${stale:+"left to you or the next turn: replaced code in $stale"}
}

# roll_back_host NAMES: the holds are only on this host, so the run must keep the other hosts from the same updates.
roll_back_host() {
    local text="the earlier versions are installed and held; when a fix is out: \`sudo apt-mark unhold $1\`"
    take_steps rollback "$own" drain=drain_for_rollback install=install_and_hold restart=restart_for_rollback \
        check=check_rollback resume=step_resume
    if (($(cluster_nodes | wc -l) == 1)); then
        end_run 'done' "$text"
    else
        record rollback other_hosts failed "the other hosts need the holds, too: \`sudo apt-mark hold $1\`"
        end_run rolled_back "$text. No host is patched until \`sudo caxton maintenance patch --dismiss\`"
    fi
    forget_earlier_packages # not before the end: a resumed run needs them
    forget_daemons
    tell_cluster
}
