# change/deploy.bash: what an upgrade of a service does beyond the turns of its copies: it finds out which version a name means, has
# the hosts prepare it, and runs the migration. Sourced by rolling-upgrade; deploy-steps.bash is the hosts' side.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# ---- which version

# resolve_version PARAMETERS: prints them with the exact version, after plan_turns. The first host prepares --to, and may say what
# that name means now. From then on the run knows only the exact version, so a branch that moves does not split the hosts.
resolve_version() {
    local asked=${option[to]} exact=${option[to]} parameters first
    parameters=$(jq -c --argjson copies "$(verdict .copies)" --arg asked "$asked" '. + {asked: $asked,
        prepares: (.order - (.order - [$copies[] | select(.prepares == true).node_id])),
        migrates: (.order - (.order - [$copies[] | select(.migrates == true).node_id]))}' <<<"$1")
    first=$(jq -r '.prepares[0] // ""' <<<"$parameters")
    if [[ -n $first ]] && ! is_dry_run; then
        say "$first prepares $asked"
        service_step "$first" fetch "${option[service]}" "$(seconds_of "${option[command_timeout]}")" --to "$asked" >"$scratch/fetched-$first" ||
            { show_unprepared && return 1; }
        exact=$(jq -r --arg asked "$asked" '.resolved // $asked' "$scratch/fetched-$first")
        is_service_version "$exact" || fail_step "$first: its answer has no valid version"
        [[ $exact == "$asked" ]] || say "$asked is $exact"
    fi
    jq -ce --arg to "$exact" '.to = $to' <<<"$parameters"
}

# show_unprepared: no run keeps the output of the host yet, so its end is shown.
show_unprepared() {
    tail -n 21 "$output_path.err" | jq -Rr 'select(startswith("{\"error\"") | not) | "    " + (.[:500] | gsub("[[:cntrl:]]"; " "))' | fit >&2 || true
    complain "${option[to]} can't be prepared, and no instance was changed"
}

# all_copies_serve VERSION: as plan_turns has found them.
all_copies_serve() {
    local version
    while read -r version; do
        same_version "$version" "$1" || return 1
    done < <(verdict '.copies[] | if .upgrading_to == null and .state == "active" then .version // "" else "" end')
    [[ $(version_kind "$1") != name ]] || say "if $1 is a branch, cx can't see that it has moved: let \`version\` print the commit"
}

# keep_version: when all copies have --to already. By the step fetch a host learns that patching must leave this version alone.
keep_version() {
    local name
    for name in $(verdict '.copies[] | select(.prepares | not).node_id'); do
        service_step "$name" fetch "${option[service]}" "$command_timeout" --to "${option[to]}" >/dev/null ||
            say "patching may still change the version on $name"
    done
}

# copy_version_gap NODE VERSION: prints why the copy does not count as running this version.
copy_version_gap() {
    local version gap
    { read -r version && read -r gap; } < <(ask_copy "$1" status | jq -r '.version // "",
        .problem // if .upgrading_to then "its upgrade to \(.upgrading_to) is not finished" else "" end') || gap="no answer"
    [[ -n $gap ]] || is_wanted_version "$1" "$version" "$2" || gap="its version is ${version:-unknown}"
    echo "$gap"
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

# install_copy_version NODE TO FROM NAME. Without `prepare`, the first copy shows what a name means. The others are given that hash,
# or the name if their `upgrade` takes only names.
install_copy_version() {
    local first version
    first=$(reported_version)
    if [[ $4 == rollback ]] || same_version "$first" "$2" || ! is_hash "$first" ||
        ! detail=$(service_step "$1" upgrade "${option[service]}" "$command_timeout" --to "$first"); then
        detail=$(service_step "$1" upgrade "${option[service]}" "$command_timeout" --to "$2")
    fi
    version=$(jq -r '.version // ""' <<<"$detail")
    [[ $4 != rollback && $version != "$2" ]] && is_service_version "$version" || return 0
    [[ $first == "$2" ]] || same_version "$version" "$first" || fail_step "$1 has made $version of $2, but the first instance $first"
    record "$phase" version progress "$(jq -nc --arg version "$version" '{version: $version}')"
    [[ $version != "$3" ]] || say "$1 reports $version as before, so a rollback would change nothing: see /usr/share/doc/cx/doc/reference/changes.md"
}

# ---- before the first copy goes out

# fetch_versions: every host has the new version at hand, and the old one for a rollback.
fetch_versions() {
    local name exact no_rollback=()
    for name in "${order[@]}"; do
        detail=$(cat "$scratch/fetched-$name" 2>/dev/null) || detail=""
        [[ -n $detail ]] || detail=$(service_step "$name" fetch "${option[service]}" "$command_timeout" --to "${option[to]}")
        exact=$(jq -r --arg to "${option[to]}" '.resolved // $to' <<<"$detail")
        same_version "$exact" "${option[to]}" || fail_step "$name has prepared $exact, not ${option[to]}"
        [[ $(jq .can_roll_back <<<"$detail") != false ]] || no_rollback+=("$name")
    done
    if ((${#no_rollback[@]})); then
        say "no rollback is possible on ${no_rollback[*]}: the installed version is unknown, or can't be fetched any more"
        confirm "an instance that fails would stay out of service; go on?"
    fi
    detail=$(jq -c '{from, to, no_rollback: $ARGS.positional}' --args "${no_rollback[@]}" <"$run_dir/run.json")
}

# prepare_and_migrate: before each phase that takes copies out. The description asks for these steps, and cx itself needs
# its packages, so no policy can leave them out.
prepare_and_migrate() {
    local place is_prepared=false
    installs_cx || jq -e '.prepares + .migrates | length > 0' "$run_dir/run.json" >/dev/null || return 0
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
    host=$(jq -r --argjson order "$(ids_as_json "${order[*]}")" --arg earlier "$earlier" '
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
    detail=$(service_step "$host" migrate "${option[service]}" "$command_timeout" --to "${option[to]}" --run "$run_id")
    detail=$(jq -c --arg host "$host" '{changed, host: $host}' <<<"$detail")
}
