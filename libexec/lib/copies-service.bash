# copies-service.bash: what the rolling procedures do when their subject is a service. rolling.bash says what each function is
# for; copies-node.bash has the same ones. Hosts are only told `caxton service STEP NAME`: the commands are in their own
# descriptions. They are asked each time, since the results that the nodes publish may be a minute old.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=waits.bash
source "${BASH_SOURCE[0]%/*}/waits.bash"
# shellcheck source=deploy.bash
source "${BASH_SOURCE[0]%/*}/deploy.bash"

service=${option[service]}
answers='[]'     # see ask_copies
asked_at_once=16 # hosts
second_check_seconds=5
margin_seconds=60 # for the connection, and the work around the commands of a step

# ---- asking hosts

# ask_copy STEP NODE: prints the answer to `status` or `check`, or {node_id, exit, problem}. Hosts are asked often, so the run's
# folder does not keep these answers.
ask_copy() {
    local status=0 run_dir="" scratch=$scratch/look-$2
    mkdir -p "$scratch"
    : >"$scratch/reason"
    on_node "$2" caxton service "$1" "$service" >"$scratch/answer" 2>/dev/null || status=$?
    jq -Rsc --arg node "$2" --argjson status "$status" --rawfile reason "$scratch/reason" '
        ((fromjson? | objects | select($status <= 1 and .state != null))
         // {exit: $status, problem: ($reason | ltrimstr($node + ": ") | rtrimstr("\n") | if . == "" then "its answer is unreadable" else . end)})
        | map_values(if type == "string" then .[:500] | gsub("[[:cntrl:]]"; " ") else scalars end) + {node_id: $node}' "$scratch/answer"
    rm -rf "$scratch"
}

# ask_copies STEP NODES: sets answers, a JSON array with the answers of these hosts, except those of --without.
ask_copies() {
    local name names pids=() files=()
    mapfile -t names < <(jq -r --arg without "${option[without]}" '(. - ($without / ","))[]' <<<"$2")
    for name in "${names[@]}"; do
        files+=("$scratch/copy-$name")
        ask_copy "$1" "$name" >"${files[-1]}" 7>&- 8>&- &
        pids+=($!)
        ((${#pids[@]} < asked_at_once)) || wait "${pids[-asked_at_once]}" || true
    done
    ((${#pids[@]} == 0)) || wait "${pids[@]}" || true # a missing answer is noticed below
    answers=$(jq -sce --argjson count "${#names[@]}" 'select(length == $count)' /dev/null "${files[@]}") ||
        fail_step "the answers of the hosts can't be read"
}

# take_step NODE STEP SECONDS [OPTION…]: changes a copy, and sets detail. Each command of the step has SECONDS. A step may
# wait for an earlier one, and an upgrade both installs and restarts.
take_step() {
    local answer relay=()
    if [[ $2 == @(fetch|upgrade) ]]; then
        choose_output_path "$1" caxton # as on_node will
        relay=(showing_waits "$output_path.err" "$1: ")
    fi
    answer=$(CX_REMOTE_TIMEOUT=$((3 * $3 + margin_seconds)) "${relay[@]}" on_node "$1" caxton service "$2" "$service" --timeout "$3s" \
        "${@:4}" "${dry[@]}") || return
    detail=$(jq -c '{changed, state, version, can_roll_back, resolved} | with_entries(select(.value != null))' <<<"$answer")
}

# ---- looking

# lacks_service NODE: true when the node's API says that its host has no such service.
lacks_service() {
    local document
    document=$(node_document "$1" 2>/dev/null) || return 1
    jq -e --arg service "$service" 'has("services") and (.services | . == null
        or (.error == null and all(.services[]; .service != $service)))' <<<"$document" >/dev/null
}

# order_answers: prints the nodes of answers. A copy that is down or out comes first, since no other may go before it is back.
order_answers() {
    jq -c '[to_entries | sort_by([.value.well == true and .value.state == "active", .value.primary == true, .key])[].value.node_id]' <<<"$answers"
}

# plan_copies: a host that does not answer may have the service, and then counts as a copy that is down.
plan_copies() {
    local nodes name problem
    nodes=$(upgrade_order)
    only_nodes "$nodes" "${option[without]}" >/dev/null
    ask_copies check "$nodes"
    while IFS=$'\t' read -r name problem; do
        lacks_service "$name" || give_up unavailable "$name may have $service, but does not say how it is: $problem" \
            "nothing was changed; --without $name leaves this host out"
    done < <(jq -r '.[] | select(.state == null and .exit != 66) | [.node_id, .problem] | @tsv' <<<"$answers")
    answers=$(jq -c 'map(select(.state != null))' <<<"$answers")
    [[ $answers != "[]" ]] || give_up not_found "no host has the service $service" "cx-health services --all lists the services"
    order_json=$(order_answers)
    copies_json=$order_json
    if [[ $order_json != *,* ]]; then
        say "only one host has $service: nobody serves while that copy is out"
    elif jq -e --arg canary "${option[canary]-}" 'any(.[]; .node_id == $canary and .primary == true)' <<<"$answers" >/dev/null; then
        give_up invalid "${option[canary]} has the primary, which goes last" "choose another canary"
    elif [[ -n ${option[to]-} ]] && jq -e 'any(.[]; .primary == true and .well != true)' <<<"$answers" >/dev/null; then
        give_up unavailable "the primary is not healthy, and must not be upgraded first" "cx-health services $service --all"
    fi
    for name in $(jq -r '.[] | select(.state != "active").node_id' <<<"$answers"); do
        say "the copy on $name is out of service; its turn puts it back"
    done
}

# refresh_order: the primary may be on another host by now.
refresh_order() {
    ask_copies check "$order_json"
    order_json=$(order_answers)
    mapfile -t order < <(jq -r '.[]' <<<"$order_json")
}

# all_copies_serve VERSION: as plan_copies has found them.
all_copies_serve() {
    local version
    while read -r version; do
        same_version "$version" "$1" || return 1
    done < <(jq -r '.[] | if .upgrading_to == null and .state == "active" then .version // "" else "" end' <<<"$answers")
    [[ $(version_kind "$1") != name ]] || say "if $1 is a branch, cx can't see that it has moved: let \`version\` print the commit"
}

copy_versions() {
    ask_copies status "$order_json"
    jq -c 'map({key: .node_id, value: (.version // "" | tostring)}) | sort_by(.key) | from_entries' <<<"$answers"
}

copy_state() {
    ask_copy status "$1" | jq -r '.state // ""'
}

copy_runs_version() {
    local version
    blocker="no answer"
    { read -r version && read -r blocker; } < <(ask_copy status "$1" | jq -r '.version // "",
        .problem // if .upgrading_to then "its upgrade to \(.upgrading_to) is not finished" else "" end') || return 1
    [[ -n $blocker ]] || is_wanted_version "$1" "$version" "$2" || blocker="its version is ${version:-unknown}"
    [[ -z $blocker ]]
}

copy_started_at() {
    on_node "$1" caxton service status "$service" | jq -r '.restarted_at // "never"'
}

copy_restarted_since() {
    ask_copy status "$1" | jq -e --arg before "$2" '.restarted_at | . != null and . != $before' >/dev/null
}

# read_incidents ANSWERS: sets incidents.
read_incidents() {
    incidents='{}'
    [[ $1 != *'"incident":"'* ]] || incidents=$(jq -c 'map(select(.incident != null)
        | {key: .node_id, value: (.incident | tostring | .[:500] | gsub("[[:cntrl:]]"; " "))}) | from_entries' <<<"$1")
}

find_incidents() {
    ask_copies check "$1"
    read_incidents "$answers"
}

read_problems() { # [EXCEPT]
    find_incidents "$(jq -c --arg except "${1-}" '. - [$except]' <<<"$copies_json")"
    fail_on_incidents
    problems=$(jq -c --arg service "$service" --argjson worse "$(ask_for_worse)" '$worse + map(select(.well != true or .state != "active") | {check: $service, node_id,
        status: (if .state then "critical" else "unknown" end), message: (.problem // "is \(.state)")})' <<<"$answers")
}

# find_copy_problems: a problem that is no incident, such as a lost connection, counts when a second check finds it, too.
find_copy_problems() {
    read_problems ""
    [[ $problems != "[]" ]] || return 0
    nap "$second_check_seconds"
    read_problems ""
}

copies_are_well() {
    read_problems "$1"
    blocker=$(problems_text)
    [[ $problems == "[]" ]]
}

# await_copies: a dry run has not mended the first copy, if that one is down.
await_copies() {
    ((${#dry[@]})) || await "$health_timeout" "the ${1:+other }copies of $service to be healthy" copies_are_well "${1-}"
}

await_start_of_run() {
    await "$health_timeout" "the copies of $service to be healthy" copies_are_well "${order[0]}"
}

await_turn() { await_copies "$1"; }

await_copy_ready() {
    local seconds answer
    ! is_planned || return 0
    seconds=$(ask_copy status "$1" | jq '[(.ready_within_seconds | numbers | floor), 0] | [max, 86400] | min' | integer)
    if answer=$(CX_REMOTE_TIMEOUT=$((seconds + command_timeout)) on_node "$1" caxton service wait "$service" 2>/dev/null); then
        read_incidents "$(jq -c --arg node "$1" '[{node_id: $node, incident}]' <<<"$answer")"
        fail_on_incidents
        return
    fi
    [[ -n $answer ]] || fail_step "$(<"$scratch/reason")"
    fail_step "$1: $service is not healthy after $seconds s: $(jq -r '.problem | tostring | .[:500] | gsub("[[:cntrl:]]"; " ")' <<<"$answer")"
}

# ---- changing

drain_copy() {
    is_planned || take_step "$1" drain "$(seconds_of "${option[drain_deadline]}")"
}

checkpoint_copy() { outcome=skipped; } # a service saves its own state when it stops
restart_copy() { take_step "$1" restart "$command_timeout"; }
restore_copy() { is_planned || take_step "$1" resume "$command_timeout"; }
try_restore_copy() { restore_copy "$1"; }

# check_restart: a description without a unit is refused before any copy goes out.
check_restart() {
    local name
    for name in $(jq -r '.[]' <<<"$order_json"); do
        take_step "$name" restart "$command_timeout" --dry-run 2>/dev/null || give_up invalid "$(<"$scratch/reason")" "nothing was changed"
    done
}

# ---- upgrades

check_versions() {
    is_service_version "${option[to]}" || give_up usage "not a version: ${option[to]}" "${version_form-}"
}

back_up_copy() {
    take_step "$1" backup "$command_timeout"
    has_backups=$(jq -s '.[0].changed == true' <<<"$detail")
}

# choose_canary: the first copy that does not have the new version yet.
choose_canary() {
    jq -r '. as $run | first((.order[] | select($run.from[.] != $run.to)), .order[0])' "$run_dir/run.json"
}

await_consistency() { :; } # the checks of the description say all that is known
test_copy() { await_copy_ready "$1"; }

order_for_rollback() {
    ask_copies check "$(jq -c reverse <<<"$1")"
    order_answers
}

# drain_for_rollback: a copy that still serves goes out with the usual care. A broken one does not wait for the other copies,
# which the new version may have broken as well.
drain_for_rollback() {
    if ask_copy check "$1" | jq -e '.state == null or (.well == true and .state == "active")' >/dev/null; then
        drain_traffic
    elif ! drain_copy "$1"; then
        outcome=skipped detail=$(<"$scratch/reason")
    fi
}
