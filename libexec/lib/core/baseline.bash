# core/baseline.bash: notes the checks of a host before its turn, and asks for them afterwards; change/turn.jq stops the run if one is worse.
# They are the host's own checks (disks, failed units and so on), and those of the services that are no part of the turn.
#
# The baseline is a record of the journal, so it holds for a resumed run, on any host. What has no baseline stops nothing: a host that
# gave no answer, a turn in the journal of an earlier release, or a check that only the new version has.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

has_baselines() {
    [[ -e $run_dir/journal.ndjson && $(<"$run_dir/journal.ndjson") == *'"baseline"'* ]] 2>/dev/null # bash warns of the NULs that a crash leaves
}

# list_baselines: prints these records.
list_baselines() {
    has_baselines || return 0
    jq -cR 'fromjson? | objects | select(.step == "baseline")' "$run_dir/journal.ndjson"
}

# note_baseline: of $node, before its first turn: a second turn must not excuse what the first has broken.
note_baseline() {
    local checks
    ! is_dry_run && [[ $(list_baselines) != *"\"node_id\":\"$node\""* ]] || return 0
    renew_host_checks
    checks=$({ ask_host_checks && { ask_other_services || true; }; } | jq -sc 'INDEX(.[][]; .name) | map_values({status, parts: (.parts // [])})')
    : >"$scratch/reason"
    [[ $checks == "{}" ]] || record "$phase" baseline ok "$(jq -c '{checks: ., text: (with_entries(select(.value.status != "ok")) | keys
        | if . == [] then "the host is well" else "not ok before the change: \(join(", "))" end)}' <<<"$checks")"
}

# ask_host_checks: prints those of $node, as a JSON array. Reboots and updates become overdue by time alone, so they are not among them.
ask_host_checks() {
    cx-health node "$node" --json >"$scratch/host-checks" 2>/dev/null || true
    jq -sc --arg node "$node" '[.[0].checks[]?
        | select(.host and .node_id == $node and .status != "unknown" and (.name | IN("reboot_due", "updates") | not))]' "$scratch/host-checks"
}

# renew_host_checks: the host of $node looks at itself now, and not only within 15 s, when the next host may have had its turn.
# The checker removes the file once it has published the result. If that does not work, its last result counts.
renew_host_checks() {
    [[ $(ask_host_checks) != "[]" ]] || return 0
    # shellcheck disable=SC2016 # expanded on the host
    run_dir="" CX_REMOTE_TIMEOUT=15 on_node "$node" bash -c 'file=$(cx-config get run_dir --raw)-services/look && : >"$file" &&
        while [[ -e $file ]] && ((SECONDS < 10)); do sleep 0.1; done' </dev/null >/dev/null 2>&1 || true
    : >"$scratch/reason"
}

# ask_changed_hosts: prints {checks} of the hosts that have a baseline.
ask_changed_hosts() {
    local baselines
    has_baselines || return 0
    baselines=$(list_baselines)
    [[ -n $baselines ]] || return 0
    { jq .node_id <<<"$baselines" | cx-health node - --json 2>/dev/null || true; } |
        jq -sc '{checks: (if . == [] then [{message: "cx-health node has no answer"}] else [.[].checks[]? | select(.host)] end)}'
}

# ask_other_services: runs the checks of the services on $node that are no part of the turn, and prints them as a JSON array.
# In the turn of a service it uses the step `others`, because an admin may order only steps of that service.
ask_other_services() {
    local document="" run_dir=""
    case $parts in
        service) document=$(on_node "$node" caxton service others "${option[service]}" 2>/dev/null) || true ;;
        node)
            node_document "$node" 2>/dev/null | jq -e '.services.services[0]' >/dev/null || return
            document=$(on_node "$node" cx-health run-checks --once --json --quiet 2>/dev/null) || true
            ;;
        host) document='{"others":[]}' ;;
    esac
    jq -ce --arg node "$node" --arg service "${option[service]-}" -f "$lib/core/other_services.jq" <<<"$document" 2>/dev/null
}

# ask_other_services_again: prints {others}, if the baseline of $node has any.
ask_other_services_again() {
    has_baselines && [[ $(list_baselines | grep -F "\"node_id\":\"$node\"") == *'.description":'* ]] || return 0
    { ask_other_services || true; } | jq -sc --arg node "$node" '{others: (.[0] // [{node_id: $node, message: "its other services give no results"}])}'
}
