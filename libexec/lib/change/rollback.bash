# change/rollback.bash: gives hosts their old version back, each in a turn; sourced by rolling-upgrade.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

is_rollback_partial=false # a node had no way back

# on_failure REASON: core/journal.bash calls it when a step has failed. The copies that broke after their upgrade get their old
# version back, or else the node of that step. That is done by a new process, which can fail and be resumed like any other run.
on_failure() {
    local nodes names name output_options=()
    mapfile -t names < <(list_broken)
    for name in json table quiet verbose; do
        ! ${option[$name]} || output_options+=("--$name")
    done
    if ((${#names[@]} == 0)); then
        [[ $phase/$parts != rollback/node ]] || put_nodes_back || true
        [[ -n $node ]] && ! $awaits_turn || return 0
        [[ $phase/$parts != rollback/service ]] || put_back || true # its alerts count again
        [[ $phase == @(canary_deployment|rolling_upgrade) ]] || return 0
        names=("$node")
    elif [[ -n $node && " ${names[*]} " != *" $node "* && $(parts_state "$node") == drain* ]]; then
        names=("$node" "${names[@]}") # no copy stays out of service
    fi
    nodes=$(jq -nc --arg reason "$1" '{nodes: $ARGS.positional, reason: $reason}' --args "${names[@]}")
    node="" record rollback begin started "$nodes"
    say "rolling ${names[*]} back"
    rm -rf "$scratch"
    exec "$BASH" "$script" --recover "$run_id" --without="${option[without]}" --yes "${output_options[@]}"
}

# was_touched NODE: true when the upgrade command may have run for this node.
was_touched() {
    local key
    for key in rolling_upgrade/perform_upgrade canary_deployment/upgrade_canary; do
        [[ -z ${step_status["$key/$1"]-} ]] || return 0
    done
    return 1
}

# touched_nodes: prints the nodes that the run may have changed or drained.
touched_nodes() {
    local name drained
    for name in "${order[@]}"; do
        drained=${step_status["rolling_upgrade/drain_traffic/$name"]-}${step_status["canary_deployment/drain_canary_traffic/$name"]-}
        if was_touched "$name" || [[ -n $drained ]]; then echo "$name"; fi
    done
}

# order_for_rollback: prints those nodes as a JSON array: the last one first, as far as the usual order allows.
order_for_rollback() (
    mapfile -t order < <(touched_nodes | tac)
    look hosts
    verdict .order
)

# add_broken_copies NODES: prints NODES with the upgraded copies that have broken during the rollback; nothing without any.
add_broken_copies() {
    ! is_dry_run && look hosts || return 0
    jq -c --argjson broken "$(verdict '[.broken[].node_id]')" 'select($broken - .nodes != []) | .nodes += $broken - .nodes' <<<"$1"
}

# roll_back NODES: brings the nodes back to their old version. NODES: the detail of the record `rollback begin`.
roll_back() {
    local name names key more
    mapfile -t names < <(jq -r --arg without "${option[without]}" '(.nodes - ($without / ","))[]' <<<"$1")
    for name in "${names[@]}"; do
        awaits_turn=true phase=rollback hold_host "$name"
        take_steps rollback "$name" drain_traffic=drain_if_possible perform_rollback restore_traffic=restore_only
        [[ $name != "$(chosen_canary)" ]] || end_watch "$name"
    done
    release_host
    node="" step=""
    more=$(add_broken_copies "$1")
    if [[ -n $more ]]; then
        record rollback begin started "$more"
        roll_back "$more"
        return
    fi
    run_step rollback verify_cluster_health
    for name in "${names[@]}"; do
        if has_no_way_back "$name"; then
            is_rollback_partial=true
        else
            for key in canary_deployment rolling_upgrade; do undo_steps "$key" "$name"; done
        fi
        undo_steps rollback "$name"
    done
    undo_steps rollback ""
    step=""
    record rollback begin ok
}

# drain_if_possible: a copy that still serves goes out with the usual care. A broken one does not wait for the other copies,
# which the new version may have broken as well, and it is rolled back also if it can't be drained.
drain_if_possible() {
    local problem
    was_touched "$node" || { outcome=skipped && return; }
    problem=$(find_way_back_problem "$node")
    if [[ -n $problem ]]; then
        complain "$node can't be rolled back, and stays in service with the version that it has: $problem"
        outcome=skipped detail="no rollback is possible: $problem"
        record rollback way_back skipped "$problem"
        return
    fi
    ! has_no_way_back "$node" || record rollback way_back ok
    changed=true
    ! is_planned || return 0
    if [[ $parts == service ]] && { ! look own || [[ $(verdict .own.may_serve) == true ]]; }; then
        drain_traffic
        return
    fi
    keep_turn
    detail=$(try_drain) || outcome=skipped detail=$(<"$scratch/reason")
    await_work
}

has_no_way_back() { [[ ${step_status["rollback/way_back/$1"]-} == skipped ]]; } # NODE

try_drain() {
    if [[ $parts == service ]]; then
        service_step "$node" drain "${option[service]}" "$(drain_seconds)"
    else
        [[ $(node_state "$node") == @(active|draining) ]] &&
            tool cx-drain enter "$node" --deadline "${option[drain_deadline]}" --reason "$run_id rollback" "${drain_options[@]}" --json >/dev/null
    fi
}

# drain_if_possible_holds: after a rollback that failed, the copy may be back in service.
drain_if_possible_holds() {
    step_is_done rollback perform_rollback "$node" || reopen_step
}

perform_rollback() {
    local from
    from=$(from_version "$node")
    if ! was_touched "$node"; then
        outcome=skipped detail="$node was not changed"
        return
    fi
    ! has_no_way_back "$node" || { outcome=skipped && return; }
    [[ -n $from ]] || fail_step "$node can't be rolled back: its old version is unknown"
    change_version "$from" "${option[to]}" rollback
}

# restore_only: does not wait for the other hosts, which may need their rollback first.
restore_only() {
    [[ $parts == node ]] || is_planned || check_copies
    resume_parts
}

# is_rolling_back: true when the journal has a rollback that is not finished.
is_rolling_back() {
    [[ ${step_status["rollback/begin/"]-} == started ]]
}

# end_rollback STATUS: ends the run and the script. The run is rolled_back when no node has the new version any more.
end_rollback() {
    local versions version state=rolled_back
    versions=$(list_versions)
    while IFS= read -r version; do
        ! is_new_version "$version" || state=failed
    done < <(jq -r '.[]' <<<"$versions")
    end_run "$state" "$(jq -nc --argjson versions "$versions" --arg to "${option[to]}" '
        {versions: $versions, to: $to, summary: ($versions | to_entries | map("\(.key) \(.value)") | join(", "))}')"
    [[ $parts/$state != node/failed ]] || is_dry_run || tell_versions
    ! $is_rollback_partial || exit 1
    exit "$1"
}
