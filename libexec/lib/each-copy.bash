# each-copy.bash: takes one copy after another out of service, does something with it, and puts it back; sourced by
# rolling-restart and rolling-run.
# shellcheck shell=bash
# shellcheck source=rolling.bash
source "${BASH_SOURCE[0]%/*}/rolling.bash"

option+=([service]="" [without]="" [nodes]="" [batch_delay]=0s [drain_deadline]=60s [start_timeout]=2m [health_timeout]=2m
    [command_timeout]=10m [resume]=false)
saved_options=(service without nodes batch_delay drain_deadline start_timeout health_timeout command_timeout)

# plan_run: sets parameters, which has all that a resumed run must know.
plan_run() {
    check_options
    plan_copies
    copies_json=$order_json
    order_json=$(only_nodes "$copies_json" "${option[nodes]}")
    parameters=$(jq -nc --argjson order "$order_json" --argjson copies "$copies_json" --argjson known "$known_problems" \
        --argjson options "$(options_json)" '{order: $order, copies: $copies, known: $known} + $options')
}

# has_changed_copy: true when an interrupted action has had its effect on $node. A script may have its own.
has_changed_copy() { false; }

drain_traffic_holds() {
    step_is_done "$phase" "$action" "$node" || has_changed_copy || [[ -z $(copy_state "$node") ]] || check_still_drained
}

batch_delay() {
    ((${#dry[@]})) || pause_for "$(duration_ms "${option[batch_delay]}")"
}

# load_copies: defines the functions for the subject of the run in $run_dir. A script may have its own.
load_copies() { load_subject; }

# after_copy: is called when the copy on $node is back in service, or has failed. A script may have its own.
after_copy() { :; }

# on_failure: puts the copy back into service, if it is fit for that. A resumed run begins with this copy again, and
# gives another turn to the copies that broke after theirs.
on_failure() {
    local name has_turn=false
    [[ -z $node ]] || $awaits_turn || step_is_done "$turn_phase" restore_traffic "$node" || has_turn=true
    ! $has_turn || after_copy
    for name in "${broken_copies[@]}"; do
        [[ $name == "$node" && $has_turn == true ]] || undo_steps "$turn_phase" "$name"
    done
    $has_turn || return 0
    # The failure of another copy is no reason to change this one twice.
    [[ ${#broken_copies[@]} -gt 0 && " ${broken_copies[*]} " != *" $node "* ]] || undo_steps "$turn_phase" "$node"
    if try_restore_copy "$node"; then
        record rollback restore_traffic ok
    else
        record rollback restore_traffic failed
    fi
}

# change_each_copy PHASE ACTION: the whole run. ACTION is the step that changes the copy on $node.
change_each_copy() {
    local name item action=$2
    turn_phase=$1
    load_options
    check_options
    load_copies
    load_order
    load_timeouts
    ! ${option[resume]} || refresh_order
    run_step before verify_cluster_health
    for name in "${order[@]}"; do
        ! step_is_done "$1" node "$name" || continue
        for item in drain_traffic checkpoint_state "$action" health_check restore_traffic; do
            run_step "$1" "$item" "$name"
        done
        after_copy
        [[ $name == "${order[-1]}" ]] || run_step "$1" batch_delay "$name"
        node=$name record "$1" node ok
        node=""
    done
    run_step after verify_cluster_health
    end_run 'done'
}
