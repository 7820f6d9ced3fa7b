# change/deploy-steps.bash: the steps that bring another version to this host's copy; sourced by service-step, whose functions and
# variables it uses.
# shellcheck shell=bash disable=SC2154
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# find_version: sets version to the installed one; to nothing when it is unknown.
find_version() {
    if has_key version; then
        version=$(ask_version) || version="" # a broken version may lack the program; that must not stand in the way of the rollback
    elif [[ -n $package ]]; then
        version=$(package_version "$package")
    else
        read_notes version
        version=${note[version]}
    fi
    is_service_version "$version" || version=""
}

ask_version() {
    local line=""
    build_command version "$user" && run_limited "$question_seconds" "${words[@]}" || return
    read -r -n 400 line <"$scratch/output" || true
    version_in_line "$line"
}

installed_version() {
    local version
    find_version
    echo "$version"
}

# prepare_version FROM: runs `prepare`, and sets `to` to the version that it names, if any. The installed version comes first,
# so that a command which keeps only one version keeps the new one.
prepare_version() {
    local line
    if [[ -n $1 ]] && ! same_version "$1" "$to"; then
        build_command prepare root "CX_TO_VERSION=$1" "CX_FROM_VERSION=$1"
        if ! run_limited "$command_timeout" "${words[@]}"; then
            say "the installed version $1 can't be prepared: $(last_output)"
            can_roll_back=false
        fi
    fi
    run_described prepare "CX_TO_VERSION=$to" "CX_FROM_VERSION=$1"
    line=$(LC_ALL=C sed -n 's/[[:space:]]*$//; s/^\(\xef\xbb\xbf\)\?\(version=\)/\2/p' "$scratch/output" | tail -n 1)
    [[ -n $line ]] || return 0
    to=${line#version=}
    is_service_version "$to" || give_up invalid "$name: prepare has printed no valid version: $(printf %q "${line:0:200}")" "$version_form"
}

# note_choice: keeps patching away from the package, also on a host that a failed deploy never reaches. `cx-health updates` reads it.
note_choice() {
    [[ -n $package ]] || return 0
    for_others mkdir -p "${notes%/*}/.patch"
    write_file "${notes%/*}/.patch/chosen-$name" 0644 <<<"$package"
}

step_fetch() {
    local from to=${option[to]} can_roll_back=true
    from=$(installed_version)
    [[ -n $from ]] || can_roll_back=false
    ! has_key prepare || prepare_version "$from"
    if ! has_key upgrade && [[ $from != "$to" ]]; then
        fetch_package "$package" "$to"
        if is_package_offered "$package" "$from"; then fetch_package "$package" "$from"; else can_roll_back=false; fi
    fi
    note_choice
    # shellcheck disable=SC2034 # for print_status
    findings=$(jq -nc --argjson can "$can_roll_back" --arg to "$to" --arg asked "${option[to]}" \
        '{can_roll_back: $can} + if $to == $asked then {} else {resolved: $to} end')
}

is_migration_due() {
    read_notes migrated
    [[ -z ${option[run]} || ${note[migrated]} != "${option[run]}" ]]
}

# step_migrate: the caller may be gone when the command ends, so this host remembers for which run it has ended well.
step_migrate() {
    is_migration_due || return 0
    run_described migrate "CX_TO_VERSION=${option[to]}" "CX_FROM_VERSION=$(installed_version)"
    [[ -z ${option[run]} ]] || write_note migrated "${option[run]}"
    changed=true
}

is_upgrade_due() {
    [[ -e $notes/upgrading ]] || ! same_version "$(installed_version)" "${option[to]}"
}

# step_upgrade: the note `upgrading` stays until the units were restarted: an installed version is not yet a running one.
step_upgrade() {
    local from to=${option[to]} version
    note_choice
    is_upgrade_due || return 0
    from=$(installed_version)
    keep_quiet
    read_notes upgrading upgrading-from
    if same_version "$from" "$to"; then from=${note[upgrading]}; fi
    if same_version "$from" "$to"; then from=${note["upgrading-from"]}; fi # the same upgrade once more
    write_note upgrading-from "$from"
    write_note upgrading "$to"
    if has_key upgrade; then
        reset_start_limits
        run_described upgrade "CX_TO_VERSION=$to" "CX_FROM_VERSION=$from"
        write_note version "$to"
    else
        keeping_holds "$notes/holds" install_package "$package" "$to" "${units[@]}"
    fi
    ((${#units[@]} == 0)) || step_restart
    find_version
    same_version "$version" "$to" || { has_key upgrade && may_stand_for "$to" "$version"; } ||
        give_up invalid "$name: after the upgrade the version is ${version:-unknown}, not $to"
    remove_notes upgrading upgrading-from
    changed=true
}
