# rehearsal/room.bash: how much of the disk the copy of a rehearsal gets, and what is lent to it; sourced by recover.
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2030,SC2031 # jq has its own variables, and the measuring its own $scratch
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# may_lend: today's directories can't stand in for those of another host, or of an earlier time.
may_lend() {
    is_own_rehearsal && [[ -z ${option[at]}${option[as_of]} ]] && ! ${option[data_only]}
}

# as_in_copy TOOL…: it reaches only the storage, and can't change that. A survey would otherwise ask the living CA.
as_in_copy() {
    CX_REHEARSAL_NETWORK=/proc/$$/ns/net unshare --net "$@"
}

# measure_for_bare_system: prints what measure_needs will say in the copy, and what may be lent. It chooses the backups as the
# recovery does, in a $scratch of its own, and leaves it to the recovery to judge them.
# shellcheck disable=SC2034,SC2317 # for the functions that it calls
measure_for_bare_system() (
    local words=()
    mkdir "$scratch/measuring" && cp "$scratch/kit.json" "$scratch/measuring" || exit
    scratch=$scratch/measuring
    recovering=$scratch/recovering facts=$scratch/old-host.json kept=$scratch
    backup_identity=$kit_dir/identity.txt backup_cluster=$(kit_value cluster)
    mapfile -t all_repos < <(list_repo_options)
    echo '{"members": []}' >"$scratch/members.json"
    touch "$scratch/answers"
    cx-backup() { as_in_copy cx-backup "$@"; }
    survey_storage && [[ -s $scratch/survey.json ]] && decide "" || exit
    jq --arg node_id "${option[node_id]}" '{$node_id, backups: [.backups[] | select(.opens)]}' "$scratch/host.json" >"$recovering"
    if choose_backup "$rest"; then
        fetch_facts "$facts"
        rest_mode=back
    fi
    list_installed() { :; }
    if may_lend; then words=(--loans); fi
    # What was made before this rehearsal must be in its backups. A dry run makes none.
    is_dry_run || words+=(--fresh "$((SECONDS + 60))s")
    # Only the rest of the host says how large the packages are. This much holds a database server and Docker.
    measure_needs "${words[@]}" | if puts_rest_back; then cat; else jq -c '.bytes += 500e6'; fi
)

# list_storages: prints the storage locations that are directories of this host. The restore may bring back a link on their way.
list_storages() {
    local repo
    while IFS= read -r repo; do
        if [[ $repo == /* && -d $repo ]]; then realpath -s -- "$repo" && realpath -- "$repo"; fi
    done < <(list_repos) | sort -u
}

as_size() { echo "$(numfmt --to si "$1")B"; }

# plan_room: writes $scratch/room.json. False if the rehearsal must not begin.
plan_room() {
    local needs disk needed_bytes limit_bytes is_own=true words=() directory=${copy_changes%/*}
    if ! needs=$(tool measure_for_bare_system 2>/dev/null); then
        # On a spare host, the kit or --node-id may be wrong. verdict.jq tells that from an outage.
        if is_own_rehearsal || ! grep '^{"error"' "$scratch/stderr" >"$scratch/copy.errors"; then stop_rehearsal "$(<"$scratch/reason")"; fi
        return 1
    fi
    [[ -d $directory ]] || directory=${directory%/*}
    if ! is_own_rehearsal; then is_own=false words=(--config /dev/null); fi
    disk=$(tool cx-backup room "$directory" "${words[@]}" --json 2>/dev/null) || stop_rehearsal "$(<"$scratch/reason")" || return
    jq --argjson disk "$disk" --argjson is_own "$is_own" --argjson lends_all "${option[if_due]:-false}" -f "$lib/rehearsal/room.jq" <<<"$needs" |
        jq --arg storages "$(list_storages)" '.storages = $storages / "\n"' >"$scratch/room.json" || return
    needed_bytes=$(jq .needed_bytes "$scratch/room.json" | integer) limit_bytes=$(jq .limit_bytes "$scratch/room.json" | integer)
    ((needed_bytes > limit_bytes)) || return 0
    rm "$scratch/room.json" # nothing is lent
    stop_rehearsal "too little room: the copy needs about $(as_size "$needed_bytes"), and may take $(as_size "$limit_bytes") of the $(
        as_size "$(jq .free_bytes <<<"$disk")"
    ) that are free in $directory. Make room, or mount a disk at ${copy_changes%/*}"
}
