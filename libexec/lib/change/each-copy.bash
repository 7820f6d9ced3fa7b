# change/each-copy.bash: the run of rolling-restart and rolling-run, which give each host the usual turn, and roll nothing back.
# shellcheck shell=bash
# shellcheck source=../change/rolling.bash
source "${BASH_SOURCE[0]%/*}/rolling.bash"

option+=([service]="" [without]="" [nodes]="" [batch_delay]=0s [drain_deadline]=60s [start_timeout]=2m [health_timeout]=2m
    [command_timeout]=10m [resume]=false)
saved_options=(service without nodes batch_delay drain_deadline start_timeout health_timeout command_timeout)

# run_turns PHASE CHANGE [AFTER]: the whole run. CHANGE is the step that changes $node; AFTER is called when that host is back.
run_turns() {
    turn_phase=$1 change=$2 after_turn=${3:-true}
    check_options
    load_order
    load_timeouts
    run_step before verify_cluster_health
    each_host "$turn_phase" give_turn
    run_step after verify_cluster_health
    end_run 'done'
}

give_turn() { # NODE IS_LAST
    take_turn "$turn_phase" "$1" "$change"
    "$after_turn"
    $2 || run_step "$turn_phase" batch_delay "$1"
    record "$turn_phase" node ok
}

# check_drain_holds: a resumed run leaves a host alone that it has changed, or that does not answer: it may be restarting.
check_drain_holds() {
    step_is_done "$phase" "$change" "$node" || [[ -z $(parts_state "$node") ]] || wait_again_if_drained
}

# end_failed_turn: a resumed run begins with this host again, and gives another turn to those that broke after theirs.
end_failed_turn() {
    local name broken has_turn=false
    [[ -z $node ]] || $awaits_turn || step_is_done "$turn_phase" restore_traffic "$node" || has_turn=true
    broken=$(list_broken)
    ! $has_turn || broken=${broken:-$node} # the failure of another copy is no reason to change this one twice
    for name in $broken; do
        undo_steps "$turn_phase" "$name"
    done
    $has_turn || return 0
    if put_back; then record rollback restore_traffic ok; else record rollback restore_traffic failed; fi
}
