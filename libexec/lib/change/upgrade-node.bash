# change/upgrade-node.bash: what an upgrade of cx itself does beyond the turns; sourced by rolling-upgrade. deploy.bash is for services.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# ---- the hosts' side

# installs_cx: true when the run is for cx itself, and has no --upgrade-command.
installs_cx() { [[ $parts == node && ${option[upgrade_command]} == auto ]]; }

load_node_run() {
    # One of two hosts is no majority, but the run's lock outlasts a restart of the daemons.
    ! installs_cx || ((${#order[@]} != 2)) || drain_options=(--force)
    # The run replaces this host's package, and with it the files that the loaded functions read.
    [[ ! -d $scratch/scripts ]] || return 0
    mkdir -p "$scratch/scripts/packages"
    cp -R "$lib" "$lib/../common.sh" "$scratch/scripts"
    lib=$scratch/scripts/lib
    exec {first_health}<"$(type -P cx-health)"
}

# host_step NODE STEP TO FROM [ARGUMENT]: runs a step of upgrade-host there. A rollback waits for a node that has crashed.
host_step() {
    local status seconds=$((3 * command_timeout)) deadline=$((SECONDS + start_timeout))
    local files=(common.sh lib/upgrade-host lib/core/{variables,owner,files,own-unit,waits}.bash lib/change/package.bash)
    [[ $2 != fetch ]] || files+=(packages)
    [[ $2 != restart ]] || seconds=300 # for a start that fails, and the way back
    tar -C "$scratch/scripts" -chf "$scratch/sent.tar" "${files[@]}" || return
    while :; do
        status=0
        choose_output_path "$1" bash # as on_node will
        # shellcheck disable=SC2016 # expanded on the host
        CX_REMOTE_TIMEOUT=${CX_REMOTE_TIMEOUT:-$seconds} remote_stdin=$scratch/sent.tar showing_waits "$output_path.err" "$1: " \
            on_node "$1" bash -ec 'sent=$(mktemp -d); trap "rm -rf \"\$sent\"" EXIT; tar -C "$sent" -xmo; bash "$sent/lib/$0" "$@"' \
            upgrade-host "${@:2:3}" "$command_timeout" "${@:5}" || status=$?
        [[ $status == 69 && $phase == rollback ]] && ((SECONDS < deadline)) || return "$status"
        nap 3
        poll $((deadline - SECONDS)) node_document "$1" || true
    done
}

# ---- before the run

# list_package_files: prints the files of --package, one a line.
list_package_files() {
    local file path=${option[package]} files=("${option[package]}")
    [[ ! -d $path ]] || files=("$path"/cx_*.deb)
    [[ -e ${files[0]-} ]] || give_up not_found "--package $path: there is no such file, or no cx_*.deb in it"
    for file in "${files[@]}"; do
        [[ $(dpkg-deb -f -- "$file" Package 2>/dev/null) == cx ]] || give_up invalid "--package: $file is no Debian package of cx"
        realpath -- "$file"
    done
}

# list_version_problems: prints why nodes can't be upgraded directly to --to.
list_version_problems() {
    local name from problem
    node_versions | jq -r 'to_entries[] | [.key, .value] | @tsv' | while IFS=$'\t' read -r name from; do
        problem=$(upgrade_problem "$from" "${option[to]}")
        [[ -z $problem ]] || echo "$name: $problem"
    done
}

check_node_versions() {
    local problem
    split_version "${option[to]}" || give_up usage "not a version: ${option[to]}" "--to MAJOR.MINOR.PATCH; a .deb goes with --package"
    problem=$(list_version_problems)
    [[ -z $problem ]] || give_up invalid "${problem%%$'\n'*}" "nothing was changed"
    [[ $(node_versions) != "{}" ]] || give_up unavailable "the cluster has no node"
}

verify_node_versions() {
    local problem
    problem=$(list_version_problems)
    [[ -z $problem ]] || fail_step "${problem%%$'\n'*}"
    detail=$(node_versions | jq -c --arg to "${option[to]}" '{from: ., to: $to}')
    ! installs_cx || fetch_node_versions
}

# fetch_node_versions: every host has the new version at hand, and says whether it could go back.
fetch_node_versions() {
    local name from file files hosts="" number=0
    : "${option[package]:=$(parameter package)}"
    if [[ -n ${option[package]} ]]; then
        files=$(list_package_files)
        while IFS= read -r file; do ln -sf "$file" "$scratch/scripts/packages/$((++number)).deb"; done <<<"$files"
    fi
    for name in "${order[@]}"; do
        from=$(from_version "$name")
        [[ $from != "${option[to]}" ]] || continue
        hosts+=$(host_step "$name" fetch "${option[to]}" "$from" "${dry[@]}" | jq -ce --arg node "$name" --arg from "$from" '
            {$node, $from, has_ca: (.has_ca == true), reason: (.no_way_back[:400] | gsub("[[:cntrl:]]"; " "))}')
    done
    while read -r name; do say "$name"; done < <(jq -rs 'group_by([.reason, .from])[] | (map(.node) | join(", ")) as $nodes | .[0]
        | if .reason == "" then "a rollback to \(.from) is possible on \($nodes)" else "no rollback to \(.from) is possible on \($nodes): \(.reason)" end' <<<"$hosts")
    detail=$(jq -sc '.[0] + (.[1:] | {no_rollback: map(select(.reason != "").node), ca_host: map(select(.has_ca).node)[0]})' <<<"$detail$hosts")
    [[ $(jq -c .no_rollback <<<"$detail") == "[]" ]] || confirm "such a host keeps ${option[to]} even if it fails; go on?"
}

# back_up_node NODE: prints false if it is not set up for backups, else true.
# One verified copy that lacks no file is enough; other destinations may fail. The host may run the previous
# release, so it gets the functions that it needs. A user who can't see the keys must fail, and not be told that there are none.
back_up_node() {
    local status=0 document
    # shellcheck disable=SC2016 # expanded on the host
    document=$(on_node "$1" bash -c "$(<"$lib/../common.sh")
$(<"$lib/node/backups.bash")"'
        keys=$(backup_key_directory)
        cx-config get data_dir >/dev/null || exit
        if has_backups || [[ -d $keys && ! -x $keys ]]; then echo true; else echo false; fi' has-backups)
    [[ $document != false ]] || { echo false && return; }
    document=$(CX_REMOTE_TIMEOUT=$command_timeout on_node "$1" cx-backup create --no-services --wait "${command_timeout}s" --progress none --json) || status=$?
    ((status <= 1)) || fail_step "no backup: $(<"$scratch/reason"); --backup-command none upgrades without backups"
    jq -e 'any(.destinations[]?; .verified)' <<<"$document" >/dev/null || fail_step "$1 has no verified backup"
    jq -e '(.missing_count // 0) == 0' <<<"$document" >/dev/null ||
        fail_step "the backup of $1 lacks files that can't be read: \`sudo caxton backup create\` on that host names them"
    echo true
}

choose_canary_node() {
    tool list_members | jq -r --argjson order "$(ids_as_json "${order[*]}")" --arg here "$(local_node)" \
        --argjson fetched "${step_detail["pre_upgrade_validation/verify_version_compatibility/"]:-null}" -f "$lib/change/canary_node.jq"
}

# ---- the turn

install_node_version() { # NODE TO FROM NAME
    local watch=()
    if ! installs_cx; then
        silence_restart "$1"
        run_command "$1" "$4" "${option[upgrade_command]}" CX_REMOTE_TIMEOUT="${CX_REMOTE_TIMEOUT:-300}" CX_TO_VERSION="$2" CX_FROM_VERSION="$3"
        return
    fi
    install_on_host "$@"
    silence_restart "$1"
    [[ $phase != canary_deployment ]] || watch=($(($(seconds_of "${option[canary_duration]}") + start_timeout + health_timeout)))
    host_step "$1" restart "$2" "$3" "${watch[@]}" >/dev/null
}

# install_on_host NODE TO FROM: passes on what the package has to say, except that the daemons need a restart.
install_on_host() {
    local line
    installs_cx && [[ $2 != "$3" ]] || return 0
    host_step "$1" install "$2" "$3" >/dev/null
    while read -r line; do
        say "$1: $line"
    done < <(sed -n '/the earlier programs run\|or node by node/d; s/[[:cntrl:]]//g; s/^cx: //p' "$output_path.err" | head -n 40)
}

# end_watch NODE: from here on its host leaves a stopped node alone. The watch also ends by itself.
end_watch() {
    installs_cx && [[ -n $1 ]] && ! is_dry_run || return 0
    host_step "$1" unwatch "" "" >/dev/null || true
}

# find_way_back_problem NODE: prints why it can't get its old version; nothing when it can.
find_way_back_problem() {
    installs_cx || return 0
    host_step "$1" check "$(from_version "$1")" "${option[to]}" | tr -d '[:cntrl:]' | cut -c-400
}

# put_nodes_back: after a rollback that has failed, its nodes serve with the version that they have.
put_nodes_back() {
    local name
    for name in $(jq -r '.nodes[]' <<<"${step_detail["rollback/begin/"]}" | ids_only); do
        poll 20 node_document "$name" || true
        node=$name put_back || complain "$name: start it with \`sudo systemctl restart caxton\` on its host, then run \`caxton drain exit $name\`"
    done
    tell_versions
}

tell_versions() {
    complain "$({ cx-node status --all --json 2>/dev/null || true; } | jq -r '[.nodes[]
        | "\(.node_id) \(if .version then "runs \(.version) and is \(.state)" else "does not answer" end)"] | join(", ") | gsub("[[:cntrl:]]"; " ")')"
}

# node_version_gap NODE VERSION: prints what differs, unless both the node's API and the list of members have this version.
node_version_gap() {
    local api tag
    api=$({ node_document "$1" | jq -r '.version // ""'; } 2>/dev/null) || api=""
    tag=$({ list_members | jq -r --arg node "$1" '.members[] | select(.node_id == $node)
        | if .status == "alive" then .tags.version // "" else .status end'; } 2>/dev/null) || tag=""
    [[ $api == "$2" && $tag == "$2" ]] || echo "its API says ${api:-nothing}, the cluster ${tag:-nothing}"
}

list_inconsistencies() {
    read_health
    jq -r '[.checks[] | select((.scope // "cluster") == "cluster" and .status != "ok" and (.advisory | not))
        | "\(.name): \(.message)"] | join("; ")' "$scratch/health" || echo "the health checks can't be read"
}
