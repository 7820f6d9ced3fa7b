# setup/history.bash: keeps the backups in a storage that `caxton setup` replaces within reach, and copies them to the new one;
# sourced after dialogue.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_asking draft reply living_nodes # of dialogue.bash and setup-cluster
is_moving=false                            # a new place replaces the first storage location
will_copy=false
declare -A old_storage=() new_storage=() # by node, as --repo takes them; only for hosts whose backups are still to be copied

# list_storage NODE: prints its storage locations, one a line. Each host has the keys at paths of its own.
list_storage() {
    on_node "$1" cx-config policy backup --json | jq -r '.backup.destinations[].dest'
}

# ask_about_history PLACE: PLACE is the first storage location before the answer, as JSON.
ask_about_history() {
    local node url reply=y
    [[ -n $1 ]] || return 0
    is_moving=$(read_draft policies/backup.yaml .backup.destinations | jq -L "$lib/setup" --argjson old "$1" 'include "setup"; all(place != ($old | place))')
    $is_moving || return 0
    at_once "$scratch/old-storage" "$living_nodes" list_storage
    for node in $living_nodes; do
        if read -r url <"$scratch/old-storage/$node"; then old_storage[$node]=$url; fi
    done
    # The URL has the server's key and the name of the secret, which the policy is about to forget.
    if ((${#old_storage[@]})); then
        (umask 077 && mkdir -p "$draft/secrets" && printf '%s\n' "${old_storage[@]}" | sort -u >>"$draft/secrets/earlier-storage")
    fi
    tell "The backups so far are at $(jq -r '.host // .bucket // .path' <<<"$1"). Restores look only in the new storage, so keep the old one until they are copied."
    ! $is_asking || prompt "Copy them to the new storage, after its first backups? [Y/n] "
    [[ $reply == [nN]* ]] || will_copy=true
}

# find_new_storage: after the settings have reached the hosts. A host with a backup.yaml of its own does not move.
find_new_storage() {
    local node
    at_once "$scratch/new-places" "${!old_storage[*]}" list_storage
    for node in "${!old_storage[@]}"; do
        new_storage[$node]=$(head -n 1 "$scratch/new-places/$node")
        if [[ -z ${new_storage[$node]} ]] || grep -qFx -e "${old_storage[$node]}" "$scratch/new-places/$node"; then
            note_problem "$node has not taken the new storage, so its earlier backups are not copied"
            unset -v 'old_storage[$node]'
        fi
    done
}

copy_command() { # NODE
    echo "sudo caxton backup copy --all --repo ${old_storage[$1]@Q} --to ${new_storage[$1]@Q}"
}

# tell_copy_commands: comes before the first backups, since a second setup would know of no move. Each command stands in one line.
tell_copy_commands() {
    local node command
    $is_moving && ! is_dry_run || return 0
    for node in $(cluster_nodes | ids_only); do
        [[ -v old_storage[$node] ]] || note_problem "$node did not answer, so its earlier backups stay behind: see /usr/share/doc/cx/doc/backup-storage.md"
    done
    find_new_storage
    for node in $living_nodes; do
        [[ -v old_storage[$node] ]] || continue
        command=$(copy_command "$node")
        tell "This copies the earlier backups of $node, on that host$(! $will_copy || echo ", if setup is interrupted"):"
        ${option[quiet]} || (use_terminal && echo "$command" >&2)
    done
}

list_unmarked() { # NODE
    { on_node "$1" cx-backup records --if-due --json --quiet || true; } | jq -r '.unmarked[]? | "\(.repo) (\(.reason))"'
}

# tell_unmarked: each host marks the storage that it has left, so that an earlier kit refuses it.
tell_unmarked() {
    local node storage
    $is_moving || return 0
    at_once "$scratch/unmarked" "$living_nodes" list_unmarked
    for node in $living_nodes; do
        while IFS= read -r storage; do
            tell "$node can't mark $storage as left, and keeps trying. Until then, an earlier kit would recover the old backups there: use only the new kit."
        done <"$scratch/unmarked/$node"
    done
}

copy_host() { # NODE
    CX_REMOTE_TIMEOUT=21600 on_node "$1" cx-backup copy --all --repo "${old_storage[$1]}" --to "${new_storage[$1]}" --wait 1h --json --quiet
}

copy_history() {
    local node
    $will_copy && ((${#old_storage[@]})) || return 0
    tell "Each host copies its earlier backups..."
    at_once "$scratch/copies" "${!old_storage[*]}" copy_host
    for node in "${!old_storage[@]}"; do
        if [[ $(<"$scratch/copies/$node.status") == 0 ]]; then
            tell "$node: the new storage has its earlier backups."
            unset -v 'old_storage[$node]'
        else
            note_problem "the earlier backups of $node are not all copied: $(<"$scratch/copies/$node.reason")"
        fi
    done
}

# list_copy_commands: prints what is left to do, as JSON.
list_copy_commands() {
    local node
    for node in "${!old_storage[@]}"; do
        [[ -z ${new_storage[$node]-} ]] || jq -n --arg node_id "$node" --arg command "$(copy_command "$node")" '{$node_id, $command}'
    done | jq -sc 'sort_by(.node_id)'
}
