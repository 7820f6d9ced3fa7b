# change/look.bash: asks the hosts, and has turn.jq decide; sourced by turn.bash. For a service, a host is only told
# `caxton service STEP NAME`, and the commands are in its own description.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../core/waits.bash
source "${BASH_SOURCE[0]%/*}/../core/waits.bash"

step_margin_seconds=60 # for the connection, and the work around the commands of a step

# ---- the decision

# look QUESTION: has one of the questions of turn.jq decided by new answers.
look() {
    local facts
    facts=$(ask_health "$1" && ask_hosts "$1") || return
    # Only the results that the nodes publish say since when a copy fails, and which copies a silent host has.
    if [[ $facts == *'"problem":"'* ]]; then facts+=$(list_published null 0); fi
    decide_turn "$1" <<<"$facts"
}

# decide_turn QUESTION: stdin has JSON objects, whose fields are added to the input of turn.jq.
decide_turn() {
    local decision journal_file=/dev/null last=/dev/null
    if [[ -n $run_dir && -e $run_dir/journal.ndjson ]]; then journal_file=$run_dir/journal.ndjson; fi
    if [[ -e $scratch/verdict ]]; then last=$scratch/verdict; fi
    decision=$(jq -sc -f "$lib/change/turn.jq" --arg question "$1" --arg node "$node" --arg parts "$parts" --arg service "${option[service]-}" \
        --arg phase "$phase" --arg to "${option[to]-}" --arg canary "${option[canary]-}" --arg job "${CX_JOB-}" --arg mark "$drain_mark" \
        --argjson is_single "$is_single_turn" --rawfile lines "$journal_file" --slurpfile last "$last" --args "${order[@]}") || return
    echo "$decision" >"$scratch/verdict"
}

# verdict FILTER: prints a part of the last decision.
verdict() {
    jq -rc "$1" "$scratch/verdict"
}

# verdict_lists FIELD: true unless this list of the last decision is empty. Most are, and this starts no jq.
verdict_lists() {
    [[ $(<"$scratch/verdict") != *"\"$1\":[]"* ]]
}

# list_copies KEY: prints the services that the last decision lists for $node, one a line.
list_copies() {
    case $parts in
        service) echo "${option[service]}" ;;
        host) verdict ".own.$1[]" | ids_only ;;
    esac
}

# list_obstacles QUESTION: prints what must be waited for. One good check proves little, so each look also watches the copies
# that the run has changed, and their first incident fails the step. Nothing stops a rollback.
list_obstacles() {
    look "$1" || { echo "the answers of the hosts can't be read" && return 0; }
    if [[ $phase != rollback ]] && ! is_dry_run && verdict_lists broken; then
        verdict '.broken[].node_id' >"$scratch/broken"
        fail_step "$(verdict '[.broken[].text] | join("; ")')"
    fi
    if verdict_lists wait_for; then problems_text "$(verdict .wait_for)"; fi
}

# list_broken: prints the hosts whose incidents have failed the step, one a line.
list_broken() {
    [[ ! -e $scratch/broken ]] || ids_only <"$scratch/broken"
}

# watch_changed_copies: in a subshell, since an `exit` would keep stdout redirected for the records of the rollback.
watch_changed_copies() { (list_obstacles hosts) >/dev/null || exit; }

await_look() { await_none "$health_timeout" "$2" list_obstacles "$1"; } # QUESTION WHAT
await_answer() { await_look own "$node to say how its services are"; }

# await_none SECONDS WHAT FUNCTION…: waits until the function, which prints what is missing, prints nothing.
await_none() {
    await "$1" "$2" prints_nothing "${@:3}"
}

prints_nothing() {
    blocker=$("$@") || exit
    [[ -z $blocker ]]
}

# ---- what the decision needs

# ask_health QUESTION: prints {problems, busy} of the cluster, and {checks} of the changed hosts. A change of a service needs no
# healthy cluster. A node may have its turn in an unhealthy one, which it may repair: cx-drain keeps the majority.
ask_health() {
    local except=$node
    [[ $1 == @(turn|ready|settled) ]] || return 0
    [[ $1 != settled ]] || except=""
    if [[ -z ${option[service]-} && $parts/$1 != node/turn ]] && ! $is_single_turn; then
        list_problems "$(ids_as_json "${order[*]}")" "$except" "$known_problems" || return
    fi
    ask_changed_hosts || return
    [[ $1 != settled || -z $node ]] || ask_other_services_again
}

# ask_hosts QUESTION: prints {hosts}. Hosts without a turn are asked, too: they may have the other copies.
ask_hosts() {
    local names
    if [[ $parts == node ]]; then
        list_published null 0 '{hosts: [.published[] | {node_id, started_at, services: []}]}'
        return $?
    elif [[ $1 == ready ]]; then
        names=""
    elif [[ $1 == own ]] || { $is_single_turn && [[ $1 != turn ]]; }; then
        names=$(leave_out "$node")
    elif [[ $parts == service ]]; then
        names=${copies[*]}
    else
        names=$(list_nodes) && names=$(leave_out "$names ${copies[*]}") || return
    fi
    printf '{"hosts":' && ask_each "$names" look_at_host && echo '}'
}

# list_published SINCE SECONDS [FILTER]: prints {published}, as published_hosts.jq describes it, or what FILTER makes of that.
list_published() {
    { cx-node status --all --json 2>/dev/null || true; } |
        jq -sc --argjson since "$1" --argjson calm "$2" "$(<"$lib/change/published_hosts.jq") | ${3:-.}"
}

# ask_each NAMES FUNCTION [ARGUMENT…]: prints what `FUNCTION NAME ARGUMENT…` prints for each name, as a JSON array. Hosts are
# asked often, so the run's directory does not keep these answers.
ask_each() {
    local name list=""
    run_dir="" at_once "$scratch/answers" "$@" || return
    for name in $1; do
        [[ -s $scratch/answers/$name ]] || return 1
        list+=${list:+,}$(<"$scratch/answers/$name")
    done
    echo "[$list]"
}

# look_at_host NODE: prints {node_id, services}, or {node_id, problem}.
look_at_host() {
    local names services silence
    if [[ $parts == service ]]; then
        services=[$(ask_copy "$1" check)] || return
    elif names=$(list_descriptions "$1" | jq -r '.[].name' | ids_only); then
        services=$(hosts_at_once=4 ask_each "$names" check_service "$1") || return
    else
        explain_silence "$1"
        jq -nc --arg node "$1" --arg problem "$silence" '{node_id: $node, problem: $problem}'
        return $?
    fi
    echo "{\"node_id\":\"$1\",\"services\":$services}"
}

check_service() { ask_copy "$2" check "$1"; } # SERVICE NODE

# ask_copy NODE STEP [SERVICE]: prints the answer to `status` or `check`; without one, {node_id, service, exit, problem}.
ask_copy() {
    local status=0 service=${3:-${option[service]}} silence
    : >"$scratch/reason"
    run_dir="" on_node "$1" caxton service "$2" "$service" >"$scratch/copy" 2>/dev/null || status=$?
    explain_silence "$1"
    jq -Rsc --arg node "$1" --arg service "$service" --argjson status "$status" --arg problem "$silence" '
        ((fromjson? | objects | select($status <= 1 and .state != null)) // {exit: $status, problem: $problem})
        | map_values((strings | .[:500] | gsub("[[:cntrl:]]"; " ")) // scalars) + {node_id: $node, service: $service}' "$scratch/copy"
}

# explain_silence NODE: sets silence to the reason why it has not answered.
explain_silence() {
    silence=$(<"$scratch/reason")
    silence=${silence#"$1: "}
    silence=${silence:-its answer is unreadable}
}

# list_descriptions NODE: prints the descriptions of its services, as a JSON array.
list_descriptions() {
    local document status=0
    document=$(run_dir="" on_node "$1" cx-config services --json 2>/dev/null) || status=$?
    ((status <= 1)) && jq -ce .services <<<"$document"
}

# list_job_units: prints the jobs that systemd still runs on $node though no description has them. cx-runs judges the others.
list_job_units() {
    local unit
    ! is_dry_run || return 0
    for unit in $(run_dir="" on_node "$node" systemctl list-units --plain --no-legend --state=activating,running,deactivating \
        'cx-job-*.service' 2>/dev/null | cut -d' ' -f1 | ids_only); do
        list_descriptions "$node" | jq -r '.[] | "cx-job-\(.name).\(.jobs // {} | keys[])-"' | grep -qFf - <(echo "$unit") || echo "$unit still runs"
    done
}

# parts_state NODE: prints active, drained or another state; nothing without an answer.
parts_state() {
    local current
    if [[ $parts == service ]]; then current=$(ask_copy "$1" status | jq -r '.state // ""'); else current=$(node_state "$1"); fi
    if [[ $parts == host && -n $current ]]; then
        node=$1 look own && [[ $(verdict .own.has_answered) == true ]] || return 0
        [[ -z ${option[service]-} ]] || current=drained
        [[ $(verdict .own.is_drained) == true ]] || current=active
    fi
    echo "$current"
}

# ---- steps of a copy

# service_step NODE STEP SERVICE SECONDS [OPTION…]: changes a copy, and prints the result. Each command of the step has SECONDS.
# A step may wait for an earlier one, and an upgrade both installs and restarts.
service_step() {
    local relay=() status=0 seconds=$((3 * $4 + step_margin_seconds))
    if [[ $2 == @(fetch|upgrade) ]]; then
        choose_output_path "$1" caxton # as on_node will
        relay=(showing_waits "$output_path.err" "$1: ")
    fi
    # In a subshell, for the reason that `poll` gives.
    (CX_REMOTE_TIMEOUT=$((seconds < 86400 ? seconds : 86400)) "${relay[@]}" on_node "$1" caxton service "$2" "$3" --timeout "$4s" "${@:5}" "${dry[@]}") \
        >"$scratch/copy" || status=$?
    jq -c '{changed, state, version, can_roll_back, resolved, closed_connections} | with_entries(select(.value != null))' "$scratch/copy" || return
    return "$status"
}

drain_seconds() { seconds_of "${option[drain_deadline]}"; }

# in_drain_order SERVICES: prints these services of $node, one a line, as jq/drain_order.jq sorts them.
in_drain_order() {
    local units
    [[ $1 == *$'\n'* ]] || { echo "$1" && return 0; }
    list_descriptions "$node" >"$scratch/descriptions" || { echo "$1" && return 1; }
    mapfile -t units < <(jq -r '.[].units[]?' "$scratch/descriptions")
    # shellcheck disable=SC2016 # expanded on the host
    run_dir="" on_node "$node" sh -c 'for unit; do echo "$unit" $(systemctl show --property=After --value -- "$unit" 2>/dev/null); done' sh "${units[@]}" |
        jq -Rnr --slurpfile descriptions "$scratch/descriptions" --arg names "$1" -f "$lib/jq/drain_order.jq"
}
