# deploy.bash: what an upgrade of a service does beyond the turns of its copies: it finds out which version a name means, has
# the hosts prepare it, and runs the migration. Sourced by copies-service.bash; deploy-steps.bash is the hosts' side.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

declare -gA fetched # the answer of the host that resolve_version has asked; it outlasts another load_subject

# ---- which version

# resolve_version: before the run begins, after plan_copies. The first host prepares --to, and may say what that name means
# now. From then on the run knows only the exact version, so a branch that moves does not split the hosts.
resolve_version() {
    local asked=${option[to]} first exact detail=""
    parameters=$(jq -c --argjson answers "${answers-[]}" --arg asked "$asked" '. + {asked: $asked,
        prepares: (.order - (.order - [$answers[] | select(.prepares == true).node_id])),
        migrates: (.order - (.order - [$answers[] | select(.migrates == true).node_id]))}' <<<"$parameters")
    first=$(jq -r '.prepares[0] // ""' <<<"$parameters")
    [[ -n $first ]] && ((${#dry[@]} == 0)) || return 0
    say "$first prepares $asked"
    take_step "$first" fetch "$(seconds_of "${option[command_timeout]}")" --to "$asked" ||
        give_up_unprepared "$(<"$scratch/reason")"
    exact=$(jq -r --arg asked "$asked" '.resolved // $asked' <<<"$detail")
    is_service_version "$exact" || give_up_unprepared "$first: its answer has no valid version"
    [[ $exact == "$asked" ]] || say "$asked is $exact"
    fetched[$first]=$detail option[to]=$exact
    parameters=$(jq -c --arg to "$exact" '.to = $to' <<<"$parameters")
}

# give_up_unprepared REASON: exit status 1, as when another host fails to prepare. No run keeps the output yet, so its end is shown.
give_up_unprepared() {
    tail -n 21 "$output_path.err" | jq -Rr 'select(startswith("{\"error\"") | not) | "    " + (.[:500] | gsub("[[:cntrl:]]"; " "))' >&2 || true
    complain "${option[to]} can't be prepared, and no copy was changed"
    end_without_run failed "$1"
    exit 1
}

# reported_version: prints what a copy calls the version of the run in $run_dir: `main` may turn out as 9f3c2ab.
reported_version() {
    records "$run_dir" | jq -rs --arg to "$(parameter to)" 'first(.[] | select(.step == "version").detail.version | strings) // $to'
}

# is_wanted_version NODE REPORTED WANTED: a name counts as what the first copy has made of it. Only a hash says that of a copy
# which the run has not changed: two commits may call themselves 1.4.
is_wanted_version() {
    ! same_version "$2" "$3" || return 0
    [[ -n $run_dir && $3 == "${option[to]}" && $2 == "$(reported_version)" ]] || return 1
    is_hash "$2" || [[ -n ${step_status["canary_deployment/version/$1"]-}${step_status["rolling_upgrade/version/$1"]-} ]]
}

# install_version NODE TO FROM NAME. Without `prepare`, the first copy shows what a name means. The others are given that hash,
# or the name if their `upgrade` takes only names.
install_version() {
    local first version
    first=$(reported_version)
    if [[ $4 == rollback ]] || same_version "$first" "$2" || ! is_hash "$first" ||
        ! take_step "$1" upgrade "$command_timeout" --to "$first"; then
        take_step "$1" upgrade "$command_timeout" --to "$2"
    fi
    version=$(jq -r '.version // ""' <<<"$detail")
    [[ $4 != rollback && $version != "$2" ]] && is_service_version "$version" || return 0
    [[ $first == "$2" ]] || same_version "$version" "$first" || fail_step "$1 has made $version of $2, but the first copy $first"
    record "$phase" version progress "$(jq -nc --arg version "$version" '{version: $version}')"
    [[ $version != "$3" ]] || say "$1 reports $version as before, so a rollback would change nothing: see deploy.md"
}

# ---- before the first copy goes out

# verify_version_compatibility: every host has the new version at hand, and the old one for a rollback.
verify_version_compatibility() {
    local name exact no_rollback=()
    for name in "${order[@]}"; do
        detail=${fetched[$name]-}
        [[ -n $detail ]] || take_step "$name" fetch "$command_timeout" --to "${option[to]}"
        exact=$(jq -r --arg to "${option[to]}" '.resolved // $to' <<<"$detail")
        same_version "$exact" "${option[to]}" || fail_step "$name has prepared $exact, not ${option[to]}"
        [[ $(jq .can_roll_back <<<"$detail") != false ]] || no_rollback+=("$name")
    done
    if ((${#no_rollback[@]})); then
        say "no rollback is possible on ${no_rollback[*]}: the installed version is unknown, or can't be fetched any more"
        confirm "a copy that fails would stay out of service; go on?"
    fi
    detail=$(jq -c '{from, to, no_rollback: $ARGS.positional}' --args "${no_rollback[@]}" <"$run_dir/run.json")
}

# prepare_and_migrate: before each phase that takes copies out. The description asks for these steps, so no policy can leave
# them out.
prepare_and_migrate() {
    local place is_prepared=false
    jq -e '.prepares + .migrates | length > 0' "$run_dir/run.json" >/dev/null || return 0
    for place in "${!step_status[@]}"; do
        [[ $place != */verify_version_compatibility/ || ${step_status[$place]} != ok ]] || is_prepared=true
    done
    $is_prepared || run_step pre_upgrade_validation verify_version_compatibility
    if jq -e '.migrates | length > 0' "$run_dir/run.json" >/dev/null && [[ ${step_status["pre_upgrade_validation/migrate/"]-} != planned ]]; then
        run_step pre_upgrade_validation migrate "" migrate_once
    fi
    step=""
}

# migrate_once: a resumed run asks the same host again, which knows whether the migration of this run has ended well.
migrate_once() {
    local host earlier
    earlier=$(step_progress host)
    host=$(jq -r --argjson order "$order_json" --arg earlier "$earlier" '
        first(($earlier, .migrates[]) | select(IN($order[]))) // ""' "$run_dir/run.json")
    [[ -n $host ]] || fail_step "--without leaves no host that has the migration"
    if is_planned; then
        detail=$(jq -nc --arg host "$host" '{host: $host}')
        return
    fi
    if [[ -n $earlier && $host != "$earlier" ]]; then
        say "the migration began on $earlier, which is left out now; it may have ended there"
        confirm "run it again, on $host?"
    fi
    record "$phase" "$step" progress "$(jq -nc --arg host "$host" '{host: $host}')"
    changed=true
    take_step "$host" migrate "$command_timeout" --to "${option[to]}" --run "$run_id"
    detail=$(jq -c --arg host "$host" '{changed, host: $host}' <<<"$detail")
}

# ---- after a failure

# show_unit_logs: journal.bash calls it before any rollback. A host that has no answer must not hide the failure itself.
show_unit_logs() {
    local name log names=("${broken_copies[@]}")
    ((${#names[@]})) || [[ -z $node ]] || $awaits_turn || names=("$node")
    for name in "${names[@]}"; do
        mkdir -p "$scratch/look-$name" # so that the reason of the failure stays
        log=$(CX_REMOTE_TIMEOUT=15 scratch=$scratch/look-$name on_node "$name" caxton service log "${option[service]}" 2>/dev/null |
            jq -ce '{lines: [.log[-20:][] | strings | .[:500] | gsub("[[:cntrl:]]"; " ")]} | select(.lines != [])' 2>/dev/null) || continue
        node=$name record "${phase:-failure}" unit_log progress "$log"
        complain "the log of ${option[service]} on $name ends with:"
        jq -r '"    " + .lines[]' <<<"$log" >&2
    done
}
