# recover/hold.bash: how the hold of a recovering host ends (lib/config/recovery.h); sourced by recover, after recover/data.bash.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

release_work() {
    ! is_planned || return 0
    if [[ -n $(list_awaited) ]]; then
        outcome=skipped detail="this host waits for: $(list_awaited | paste -sd,)"
    elif is_held; then
        note_hold_ended
    fi
}

verify_unless_held() {
    if ! is_dry_run && is_held; then outcome=skipped; else verify_cluster_health; fi
}

# ---- giving up

# keep_given_up: tells cx-backup which backups must stay. The node's backups have that file, so it outlasts this host, too.
keep_given_up() {
    local file
    file=$(config_home)/given-up.json
    [[ -n ${option[give_up]} ]] || return 0
    { cat "$file" 2>/dev/null || cat "$old_host/config/given-up.json" 2>/dev/null || echo '{"format":1}'; } |
        jq --slurpfile state "$scratch/recovering" --arg names "${option[give_up]}" --arg now "$(utc_time)" \
            '.nodes[$state[0].node_id][$names | split(",")[]] = $now' >"$scratch/given-up.json"
    write_public "$file" <"$scratch/given-up.json"
}

# save_given_up: a backup from the time of the hold lacks given-up.json, and would fail its drill until the next one is due.
save_given_up() {
    [[ -n ${option[give_up]} ]] && is_step_done backups && has_backups || return 0
    timeout 3m cx-backup create --no-services --wait 2m --quiet &>/dev/null ||
        add_note "no backup of the node knows yet what was given up: sudo caxton backup create"
}

has_node_noticed() {
    ! cx-node status --timeout 3s --json 2>/dev/null | jq -e 'any(.nodes[]?, .; .recovering)' >/dev/null
}

# give_up_without_kit: needs neither keys nor the storage, whose loss may be the reason.
give_up_without_kit() {
    local file=$CX_CONFIG.recovering
    [[ -e $file ]] || file=$CX_CONFIG.recovered
    [[ -e $file ]] || give_up not_found "this host is not being recovered" "to begin without that service, add --kit"
    option[log_dir]=$(own_value log_dir) option[cluster]=$(own_value cluster)
    lock_host
    recovering=$scratch/recovering old_host=$scratch/old kept=$(jq -r .kept "$file") facts=$kept/host.json
    cp "$file" "$recovering"
    mark_given_up
    touch "$scratch"/{restored,missing}
    if [[ $file == *.recovering ]] && has_consent; then
        rest_mode=back
        widen_machine
        read_descriptions
        start_host_units
        restore_flags
    fi
    release_work
    echo '[]' >"$scratch/backups.json"
    jq '{lost, node_id, others: []}' "$recovering" >"$scratch/recovery.json"
    report_unfinished
    if is_dry_run || jq -es 'map([.pending, .given_up]) | .[0] == .[1]' "$file" "$recovering" >/dev/null; then return 0; fi
    changed=true
    keep_given_up
    save_progress "$file"
    read_descriptions
    start_other_services
    save_given_up
    is_held || await "$timeout" "the node to take work" has_node_noticed
}
