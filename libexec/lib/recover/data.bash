# recover/data.bash: puts the files, the data and the services of a lost host back; sourced by recover after procedure.bash.
#
#   restore_host_files   once config.yaml is written: local policies and secrets, and the programs of agents
#   restore_node_data    before the node first starts: agents, their state and their messages
#   restore_services     once the host uses the cluster's settings: local descriptions, and each service with its certificate
#
# Each adds JSON lines to $scratch/restored, {what, id, from}, and to $scratch/missing, {what, reason, command}. They change
# nothing in a dry run, and can run again: recover/progress.bash notes what they finish, so nothing is restored twice.
# Only restore_node_data ends the script when it fails.
#
# An intruder on the lost host could sign any backup. So what root would run or obey comes back only after a person
# has confirmed it, or with --yes. A service's files go only where its description on this host says.
#
# The caller sets what variables.bash declares, and defines `at_ca COMMAND…`, which runs a command as root on the CA's host, and
# `with_ca_key COMMAND…`, which does the same for a command that needs the CA's key.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

for file in steps progress files needs services ../rebuild/host verdict; do
    # shellcheck source=/dev/null # shellcheck reads each of them by itself
    source "${BASH_SOURCE[0]%/*}/$file.bash"
done

# write_public FILE: writes stdin to a file of the caller that everybody may read.
write_public() {
    (umask 022 && mkdir -p "${1%/*}" && cat >"$1.new")
    sync "$1.new"
    mv -T "$1.new" "$1"
    sync "${1%/*}"
}

# ---- results

# add_restored WHAT: it came from the backup that choose_backup has chosen.
add_restored() {
    jq -nc --arg what "$1" --arg id "$backup_id" --arg from "${backup_repo%%\?*}" '{what: $what, id: $id, from: $from}' >>"$scratch/restored"
}

# add_missing WHAT REASON COMMAND
add_missing() {
    jq -nc --arg what "$1" --arg reason "$2" --arg command "$3" '{what: $what, reason: $reason, command: $command}' >>"$scratch/missing"
}

# ---- backups

# choose_backup NAME: sets backup_id, backup_repo and backup_options to the pinned backup of that name; "" is the node's own.
# False if there is none.
choose_backup() {
    local node_id key
    { read -r backup_id && read -r backup_repo && read -r key && read -r node_id; } < <(jq -r --arg name "$1" \
        '.node_id as $node | first(.backups[] | select((.name // "") == $name)) | .id, .repo, .trusted_key, $node' "$recovering") || return 1
    backup_options=("$backup_id" --repo "$backup_repo" "${all_repos[@]}" --cluster "$backup_cluster" --node-id "$node_id"
        --identity "$backup_identity" --trusted-key "$key" --json)
}

# restore_chosen OPTION…: runs cx-restore on the chosen backup. Its result is in $scratch/restore.json. A new host has nothing
# better than the intact part of a damaged backup, so that is no failure here: report_losses names the rest.
restore_chosen() {
    answer cx-restore run "${backup_options[@]}" --partial --progress none --yes "$@" >"$scratch/restore.json" 2>/dev/null && return
    [[ $(jq '.lost_count > 0' "$scratch/restore.json") == true ]] && : >"$scratch/reason"
}

# read_sizes: prints {ID: {bytes, earlier}} for the backups of services. `earlier` has the three before it and the largest, so that
# a person sees when the newest backup is of emptied data.
read_sizes() {
    local repo
    while IFS= read -r repo; do
        cx-backup list --repo "$repo" --cluster "$backup_cluster" --node-id "$(jq -r .node_id "$recovering")" --json \
            --config /dev/null 2>/dev/null || true
    done < <(jq -r '[.backups[] | select(.name).repo] | unique[]' "$recovering") | jq -cs --slurpfile state "$recovering" '
        ([.[].backups[] | select(.name and .bytes)] | unique_by([.created_at, .id])) as $all
        | [$all[] | select(.id | IN($state[0].backups[].id)) | . as $chosen
           | [$all[] | select(.name == $chosen.name and .id != $chosen.id and .created_at <= $chosen.created_at) | {id, created_at, bytes}]
           | {key: $chosen.id, value: {bytes: $chosen.bytes, earlier: (.[-3:] + [max_by(.bytes) | values] | unique | sort_by(.created_at) | reverse)}}]
        | from_entries'
}

# report_lost_files WHAT RESULT: names each file that damage in the storage has cost a restore.
report_lost_files() {
    jq -c --arg what "$1" '.lost[] | {$what, reason: "\(.path | tojson) is lost: \(.reason)",
        command: "take it from an older backup or another storage location: sudo caxton restore --path \(.path | @sh) --target DIR"}' "$2" >>"$scratch/missing"
}

# report_left_files WHAT: names what the last restore had to leave, for a read-only mount or an open database. A database of the rest
# that only the new machine's own units hold is nothing of the team's.
report_left_files() {
    local of_team=null name
    if [[ $1 == "service $rest" ]]; then of_team=$(old_value '.enabled[], .running[]' | only_restored | jq -Rcn '[inputs]'); fi
    jq -c --arg what "$1" --argjson units "$of_team" '.left_out[]? | select(.command) | {$what, reason: "\(.name): \(.reason)", command}
        + if $units and .holders and all(.holders[]; .unit and (.user | not) and (.unit | IN($units[]) | not)) then {own: .name} else {} end' \
        "$scratch/restore.json" >"$scratch/left-files"
    # The restore of each disk names all paths that no backup has.
    jq -c --slurpfile named "$scratch/missing" 'select(.own or IN($named[]) | not)' "$scratch/left-files" >"$scratch/unnamed-files"
    cat "$scratch/unnamed-files" >>"$scratch/missing"
    while IFS= read -r name; do
        add_note "$name was not restored: a program of this machine has that database open."
    done < <(jq -r '.own // empty' "$scratch/left-files")
}

# report_losses WHAT: names what the last restore could not bring back as it was.
report_losses() {
    local loss
    report_lost_files "$1" "$scratch/restore.json"
    report_left_files "$1"
    while IFS= read -r loss; do
        add_missing "$1" "$loss" "compare the files with what the host needs: backup $backup_id has no more"
    done < <(jq -r '(.missing_count - ([.unread[]? | select(.id == null)] | length) | select(. > 0) | "\(.) files could not be read when the backup was made"),
        (select(.lost_count == 0 and (.verified | not)) | "a database was damaged before the backup was made")' "$scratch/restore.json")
    jq -r --arg what "$1" '(select(.withheld_count > 0) | "\($what): \(.withheld_count) files have fewer rights than in the backup, such as "
        + (.withheld[0] | "\(.path | tojson): \(.reason)")),
        ([.unread[]? | select(.id)] | group_by(.id)[] | "\($what): the backup could not read \(.[0].path | tojson)\(if length > 1 then " and further paths" else "" end)."
            + " An earlier one stands in, as of \(.[0].local_time).")' "$scratch/restore.json" | while IFS= read -r loss; do add_note "$loss"; done
}

restore_node_data() {
    local had_data=false
    touch "$scratch"/{restored,missing}
    is_node_data_pending || return 0
    if ! choose_backup ""; then
        add_missing node "the storage has no backup of this node" "deploy its agents again: caxton agents deploy FILE"
    elif is_dry_run; then
        add_restored node
    else
        [[ ! -e $(cx-config get data_dir --raw)/registry.db ]] || had_data=true
        restore_chosen --no-services || fail_step "the node's data can't be restored: $(<"$scratch/reason")"
        ! $had_data || say "data_dir was not empty, and may have been newer than the backup: its files are in $(jq -r .previous "$scratch/restore.json")"
        note_previous
        report_losses node
        add_restored node
    fi
    note_node_data_back
}
