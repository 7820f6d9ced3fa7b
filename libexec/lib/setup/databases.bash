# setup/databases.bash: tells what the backup of a database costs or lacks, and asks about those without a dump;
# sourced after dialogue.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_asking draft living_nodes # of dialogue.bash and setup-cluster
advice_lines_max=21

# advise_on_host KIND: runs on each host. One without that server has nothing to say.
advise_on_host() {
    local top
    top=$(realpath "$(caxton --library)/../..")
    [[ -d $top/services ]] || top+=/share # a checkout
    timeout 30 "$top/services/advise-$1" 2>/dev/null || true
}

# tell_advice NODE KIND: the lines after the first stay whole, so that they can be copied.
tell_advice() {
    local lines line
    mapfile -t lines <"$scratch/advice/$1"
    ((${#lines[@]})) || return 0
    tell "$1: ${lines[0]}"
    for line in "${lines[@]:1:advice_lines_max-1}"; do
        if [[ $2 == @(redis|valkey) ]]; then
            tell "$1: $line"
        elif ! ${option[quiet]}; then
            (use_terminal && echo "${line//[[:cntrl:]]/?}" >&2)
        fi
    done
    ((${#lines[@]} <= advice_lines_max)) || tell "This lists all of them, on $1: sudo /usr/share/cx/services/advise-$2"
}

# tell_about_databases FOUND: for the servers that the settings save, and those in this answer of discover.
tell_about_databases() {
    local kind node
    for kind in mariadb mysql redis valkey; do
        [[ $1 == *"/save-$kind"* ]] || grep -rqsF "/save-$kind" "$draft/services" || continue
        at_once "$scratch/advice" "$living_nodes" on_node bash -c "$(declare -f advise_on_host); advise_on_host \"\$1\"" advise "$kind"
        for node in $living_nodes; do tell_advice "$node" "$kind"; done
    done
}

# tell_about_stops: for the service files from before this run. The question about a new one says the same.
tell_about_stops() {
    local file
    [[ -e $draft/policies/backup.yaml ]] || return 0
    while IFS= read -r file; do
        file=${file##*/}
        [[ -z $(read_draft "services/$file" '.backup.stop | select(. != [])') ]] || tell "cx now stops ${file%.yaml} once, for its backup."
    done < <(grep -ls 'stop:' "$draft"/services/*.yaml)
}

# agrees QUESTION: Enter and --yes mean no.
agrees() {
    local reply=n
    ! $is_asking || prompt "$1 [y/N] "
    [[ $reply == [yY]* ]]
}

# agrees_to_stop NAME REASON
agrees_to_stop() {
    tell "$2 cx can stop it now and each night, and then saves it once a day."
    agrees "Stop $1 for its backups?"
}

# ask_about_database NODE NAME PATH CAN_STOP
ask_about_database() {
    local reason="$2 on $1 has no dump, and a copy of its live files in $3 may not open."
    if ! $4; then
        tell "$reason"
    elif agrees_to_stop "$2" "$reason"; then
        change discover --node "$1" --stop="$3" --yes
        return
    fi
    if agrees "Accept that the backup of $2 may not open?"; then
        change discover --node "$1" --accept="$3" --yes
    else
        tell "$1 is not recoverable until you choose. The status has the commands."
    fi
}

# ask_about_unsafe: comes after the new service files are in force, because only then do the hosts know which databases stay
# without a dump. Whoever has just refused the stop of a project is not asked for that again.
ask_about_unsafe() {
    local databases database fields
    answer discover --no-links --json --quiet </dev/null >"$scratch/unsafe"
    mapfile -t databases < <(jq -r --slurpfile running "$scratch/never-stopped" '.unsafe[] | .path as $path
        | [.node_id, .name, .path, .can_stop and all($running[]; . as $top | $path + "/" | startswith($top + "/") | not)]
        | map(tostring | gsub("[[:cntrl:]]"; "?")) | join("\u001f")' "$scratch/unsafe")
    for database in "${databases[@]}"; do
        IFS=$'\x1f' read -ra fields <<<"$database"
        ask_about_database "${fields[@]}"
    done
}

# decline_on_host NAME: runs on that host. See tools/backup/host/later.h.
decline_on_host() {
    local config=${CX_CONFIG:-/etc/caxton/config.yaml} file notes
    file=${config%/*}/known-databases.json notes=$(cx-config get data_dir --raw) || return
    notes=${notes%/}-services
    [[ -d $notes ]] || install -d -m 755 "$notes"
    lock_file 9 "$notes/known-databases.json.data.lock" 20 || return
    { cat "$file" 2>/dev/null || echo '{"format":1}'; } | jq -c --arg name "$1" '.names |= (. + [$name] | unique)' >"$file.new" &&
        chmod 644 "$file.new" && sync "$file.new" && mv "$file.new" "$file"
}

# note_declined "NAME on NODE"…: so that the host does not take that database for a new one.
note_declined() {
    local line name node
    for line; do
        read -r name _ node <<<"$line"
        on_node "$node" bash -c "$(declare -f lock_file decline_on_host); decline_on_host \"\$1\"" decline "${name%-"${node//./-}"}" </dev/null &>/dev/null ||
            tell "$node could not note that you have declined $name, and may save its database all the same."
    done
}
