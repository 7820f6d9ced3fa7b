# changed.bash: one good check proves little, so every copy that a run has changed is watched until the run ends. Its first
# incident fails the run: a restart that the run did not ask for, or a failed check. Sourced by rolling.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# list_changed: prints the nodes whose copies the run has changed, as a JSON array; their names are ids.
list_changed() {
    local name place names=""
    for name in "${order[@]}"; do
        for place in canary_deployment/upgrade_canary rolling_upgrade/perform_upgrade rolling_restart/perform_restart rolling_run/perform_command; do
            [[ ${step_status["$place/$name"]-} == ok ]] || continue
            names+=${names:+,}\"$name\"
            break
        done
    done
    echo "[$names]"
}

# is_watching: false while a rollback is under way, which nothing may stop, and when there is nothing to watch.
is_watching() {
    [[ $phase != rollback && $(list_changed) != "[]" ]] && ((${#dry[@]} == 0))
}

# fail_on_incidents: fails the step when `incidents` has one of a changed copy. on_failure finds those copies in broken_copies.
fail_on_incidents() {
    local broken
    [[ $incidents != "{}" ]] && is_watching || return 0
    broken=$(jq -c --argjson changed "$(list_changed)" 'with_entries(select(.key | IN($changed[])))' <<<"$incidents")
    [[ $broken != "{}" ]] || return 0
    mapfile -t broken_copies < <(jq -r 'keys_unsorted[]' <<<"$broken")
    fail_step "$(jq -r 'to_entries | map("\(.key), since its change: \(.value)") | join("; ")' <<<"$broken")"
}

watch_changed_copies() {
    is_watching || return 0
    find_incidents "$(list_changed)"
    fail_on_incidents
}
