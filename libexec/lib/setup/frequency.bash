# setup/frequency.bash: the option --backup-every; sourced by setup-cluster.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2016 # setup-cluster declares the variables; jq has its own

is_frequent() { [[ ${option[backup_every]} == *m ]]; }

check_frequency() {
    [[ ${option[backup_every]} != @(1h|60m) ]] || option[backup_every]=hourly
    [[ ${option[backup_every]} == @(|5m|10m|15m|30m|hourly) ]] ||
        give_up usage "--backup-every: ${option[backup_every]@Q} is none of 5m, 10m, 15m, 30m and hourly"
}

# time_interim_run: runs on each host. The first run leaves what the second one, which is measured, need not look up.
time_interim_run() {
    cx-backup run --interim --quiet >/dev/null
    { cx-backup run --interim --json && cx-config services --json; } | jq -s '.[0] + {slower: [.[1].services[]
        | select(.backup | .frequency or (.before + .stop | length > 0)).name]}'
}

# tell_frequency_cost: a host rests ten times as long as a run took, and then waits for its timer.
tell_frequency_cost() {
    local node
    is_frequent || return 0
    CX_REMOTE_TIMEOUT=21600 at_once "$scratch/runs" "$living_nodes" on_node bash -euo pipefail -c "$(declare -f time_interim_run); time_interim_run"
    for node in $living_nodes; do
        if [[ $(<"$scratch/runs/$node.status") != 0 ]]; then
            note_problem "$(<"$scratch/runs/$node.reason")"
            continue
        fi
        tell "$(jq -r --arg node "$node" --argjson wanted "${option[backup_every]%m}" '
            ([(.duration_seconds * 11 / 60 / $wanted | ceil) * $wanted, 60] | min) as $minutes
            | "\($node): a run took \(.duration_seconds * 10 | round / 10) s and \(.requests) requests. "
            + if $minutes == 60 then "That is too long to repeat, so this host stays hourly."
              else "It now makes one every \($minutes) minutes: about \(.requests * 43.2 / $minutes | ceil),000 requests a month, which a bucket may bill."
                + if .slower == [] then "" else " Saved no more often than before, because of `before`, `stop` or `frequency` in the service file: \(.slower | join(", "))." end end' "$scratch/runs/$node")"
    done
}
