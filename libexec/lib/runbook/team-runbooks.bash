# runbook/team-runbooks.bash: finds and lists the team's own runbooks for `caxton runbook`; sourced by caxton, which has here, rows and run_own.
#
# As with policies, a local file hides one of the settings, and both hide an installed runbook of that name.
# shellcheck shell=bash
# shellcheck disable=SC2154 # here and id_form are caxton's

declare -A runbook_path=() runbook_origin=() # by name
unreadable=""                                # why the team's runbooks can't be seen

# find_team_runbooks ARGUMENT…: sets runbook_path and runbook_origin, for the configuration that the arguments name.
find_team_runbooks() {
    local config=${CX_CONFIG:-/etc/caxton/config.yaml} data beside
    while (($#)) && [[ $1 != -- ]]; do
        [[ $1 != --config=* ]] || config=${1#*=}
        [[ $1 != --config ]] || config=${2-}
        shift
    done
    [[ $config == /etc/caxton/config.yaml ]] || local -x CX_CONFIG=$config
    if ! data=$(cx-config get data_dir --raw 2>/dev/null); then
        unreadable="the configuration $config can't be read"
        return
    fi
    ! follows_settings || add_runbooks settings "$data-settings/current/files/runbooks"
    beside=$(dirname "$config")
    [[ ! -k $beside ]] || return 0 # anybody may write to /tmp
    add_runbooks local "$beside/files/runbooks"
    add_runbooks local "$beside/runbooks"
}

# add_runbooks ORIGIN DIRECTORY
add_runbooks() {
    local path
    for path in "$2"/*; do
        [[ -f $path && $path != *.md && ${path##*/} =~ ^$id_form$ ]] || continue
        runbook_path[${path##*/}]=$path runbook_origin[${path##*/}]=$1
    done
}

# refuse_foreign PATH: root runs no file that another user can change or put there. That of the person who has typed sudo is
# accepted in a directory of root: root has put it there. Elsewhere, --config would let that person choose any program.
refuse_foreign() {
    local owner
    # shellcheck source=../core/owner.bash
    source "$here/lib/core/owner.bash"
    belongs_to_others "$1" || return 0
    [[ ${owner%:*} == 0 || ${owner%:*} != "${SUDO_UID-}" ]] || belongs_to_others "${1%/*}" || return 0
    give_up permission "root does not run $1: another user can change it, or a directory above it" \
        "make them root's, and writable only by root; or run it without sudo"
}

# run_team_runbook NAME ARGUMENT…: replaces this process by the runbook. Returns if the team has none of that name.
run_team_runbook() {
    local path=${runbook_path[$1]-}
    [[ -n $path ]] || return 0
    if [[ -e ${here%/*}/runbooks/$1 ]]; then # it may call the installed runbook that it hides
        [[ " ${CX_HIDING_RUNBOOKS-} " != *" $1 "* ]] || return 0
        export CX_HIDING_RUNBOOKS="${CX_HIDING_RUNBOOKS-} $1"
    fi
    [[ -x $path || ${runbook_origin[$1]} == local ]] ||
        give_up permission "$path is not executable" "begin files/runbooks/$1 with #!/usr/bin/env bash, and apply the settings again"
    [[ -x $path ]] || give_up permission "$path is not executable" "sudo chmod +x $path"
    refuse_foreign "$path"
    exec "$path" "${@:2}"
}

# summary_of FILE: prints the first sentence of the comment that begins in its second line, without `NAME ARGUMENT: `.
summary_of() {
    sed -nE '1d; /^# *[^ ]/!q; /^# shellcheck /q; s/[[:cntrl:]|]//g; s/^# *//p; 3q' "$1" | paste -sd ' ' |
        sed -E 's/^[^ ]+( [][A-Z…]+)*: //; s/\. .*/./' | cut -c-200
}

# add_runbook_rows: the team's runbooks take their place in the table.
add_runbook_rows() {
    local name summary
    while IFS= read -r name; do
        [[ -x ${runbook_path[$name]} ]] || continue
        summary=$(summary_of "${runbook_path[$name]}") || summary=""
        rows=$(sed "/^runbook ${name//./\\.} /d" <<<"$rows")$'\n'"runbook $name  | $name | $summary"
    done < <(printf '%s\n' "${!runbook_path[@]}" | LC_ALL=C sort | ids_only)
}

# list_runbooks WORD…: for run_own.
list_runbooks() {
    local words summary name fields=()
    (($# == 0)) || give_up usage "unknown option $1" "caxton runbook NAME $1"
    while IFS='|' read -r words _ summary; do
        read -r words name <<<"$words"
        [[ $words == runbook ]] || continue
        fields+=("$name" "${runbook_origin[$name]-installed}" "${runbook_path[$name]-${here%/*}/runbooks/$name}" "${summary# }")
    done <<<"$rows"
    if is_for_people; then
        printf '%-25s %-10s %.0s%s\n' NAME ORIGIN "" SUMMARY "${fields[@]}" | fit
    else
        jq -nc '[$ARGS.positional | range(0; length; 4) as $at | .[$at:] | {name: .[0], origin: .[1], path: .[2], summary: .[3]}]
            | {runbooks: ., count: length}' --args "${fields[@]}"
    fi
    [[ -z $unreadable ]] || say "the team's runbooks are left out: $unreadable"
}

# choose_runbook WORD…: runs the team's runbook, or lists all runbooks. Returns for an installed one, for help and for a mistake.
choose_runbook() {
    find_team_runbooks "$@"
    ! is_id "${1-}" || run_team_runbook "$@"
    ! is_id "${1-}" || [[ ! -x ${here%/*}/runbooks/$1 ]] || return 0
    add_runbook_rows
    [[ ${1-} != list ]] || shift
    if (($# == 0)) || [[ $1 == -* && $1 != @(--help|-h) ]]; then
        run_own list_runbooks runbook "$@"
        exit 0
    fi
    [[ $1 == @(--help|-h|help) ]] && return 0
    [[ -z $unreadable ]] || give_up permission "$1 is no installed runbook, and the team's can't be seen: $unreadable" "use sudo"
    ! is_workstation || give_up usage "$1 is no installed runbook, and those of the settings run only on a host" \
        "caxton on-node NODE -- caxton runbook $1 …"
}
