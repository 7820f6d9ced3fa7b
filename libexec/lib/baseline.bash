# baseline.bash: the host's own checks ("host": true: disks, failed units, memory and so on) stop a run only on a host that it
# changes, and only when they are worse than before that host's turn: a graver status, or a new part. Sourced by procedure.bash.
#
# The baseline is a record of the journal, so it holds for a resumed run, on any host. What has no baseline stops nothing: a turn
# that an earlier release has begun, or a check that only the new version has.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# load_baseline: sets baseline from the journal. The first record of a host counts: a second turn must not excuse what the first broke.
load_baseline() {
    baseline=$(records "$run_dir" | jq -sc 'map(select(.step == "baseline") | {key: .node_id, value: .detail.checks})
        | reverse | from_entries')
}

has_baseline() { # NODE
    [[ $baseline != "{}" ]] && jq -e --arg node "$1" 'has($node)' <<<"$baseline" >/dev/null
}

# host_checks_of NODE: prints {CHECK: {status, parts}}. A reboot becomes due by time alone, so it is not among them.
host_checks_of() {
    { cx-health node "$1" --json 2>/dev/null || true; } | jq -sc --arg node "$1" '[.[0].checks[]?
        | select(.host and .node_id == $node and .status != "unknown" and .name != "reboot_due")
        | {key: .name, value: {status, parts: (.parts // [])}}] | from_entries'
}

# look_again NODE: its host looks at itself now, and not only within 15 s, when the next host may have had its turn. The checker
# removes the file once it has published the result. If that does not work, its last result counts.
look_again() {
    # shellcheck disable=SC2016 # expanded on the host
    run_dir="" CX_REMOTE_TIMEOUT=15 on_node "$1" bash -c 'file=$(cx-config get run_dir --raw)-services/look && : >"$file" &&
        while [[ -e $file ]] && ((SECONDS < 10)); do sleep 0.1; done' </dev/null >/dev/null 2>&1 || true
    : >"$scratch/reason"
}

# note_baseline: of $node, before it is changed.
note_baseline() {
    local checks
    if ((${#dry[@]})) || has_baseline "$node" || [[ $(host_checks_of "$node") == "{}" ]]; then return; fi
    look_again "$node"
    checks=$(host_checks_of "$node")
    record "$phase" baseline ok "$(jq -c '{checks: ., text: (with_entries(select(.value.status != "ok")) | keys
        | if . == [] then "the host is well" else "not ok before the change: \(join(", "))" end)}' <<<"$checks")"
    load_baseline
}

# renew_host_checks: of $node, after it was changed.
renew_host_checks() {
    ! has_baseline "$node" || look_again "$node"
}

# list_worse: reads what cx-health prints, and prints the checks that are worse than their baseline, in the form of `problems`.
# Nothing may stop a rollback, or the second turn of a host, which may repair it.
list_worse() {
    local except=""
    ! $awaits_turn || except=$node
    jq -sc --argjson baseline "$baseline" --arg phase "$phase" --arg except "$except" '
        def rank: {ok: 0, warning: 1, unknown: 1, critical: 2}[.status];
        [.[].checks[]? | select(.host and .node_id != $except and $phase != "rollback") | ($baseline[.node_id][.name] // empty) as $before
         | select(rank > ($before | rank) or (.parts // []) - $before.parts != [])
         | {check: .name, node_id, status, message: "worse since its change: \(.message)"}]'
}

# ask_for_worse: prints the same for callers that do not read the health of the whole cluster.
ask_for_worse() {
    local status=0
    [[ $baseline != "{}" ]] || { echo '[]' && return; }
    jq 'keys[]' <<<"$baseline" | cx-health node - --json >"$scratch/host-checks" 2>/dev/null || status=$?
    if [[ -s $scratch/host-checks ]]; then
        list_worse <"$scratch/host-checks"
    else
        jq -nc --arg message "cx-health node: exit status $status" '[{check: "health", status: "unknown", message: $message}]'
    fi
}

await_no_worse() { await "$health_timeout" "the changed hosts to be as well as before" is_no_worse; }

# is_no_worse: a condition for `await`.
is_no_worse() {
    problems=$(ask_for_worse)
    blocker=$(problems_text)
    [[ $problems == "[]" ]]
}
