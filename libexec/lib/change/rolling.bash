# change/rolling.bash: a run in which one host after another has its turn: its plan, its saved options, and who is next. Sourced by
# rolling-upgrade, rolling-restart, rolling-run and the rotations of certificates. The turn itself is in turn.bash.
# shellcheck shell=bash
# shellcheck source=../change/turn.bash
source "${BASH_SOURCE[0]%/*}/turn.bash"
# shellcheck source=../change/resume.bash
source "${BASH_SOURCE[0]%/*}/resume.bash"

# choose_parts: a turn takes the service of --service out, or else the node.
choose_parts() {
    local name
    if [[ -n ${option[service]}${given[service]-} ]]; then
        parts=service
        is_id "${option[service]}" || give_up usage "not the name of a service: ${option[service]}"
        for name in restart upgrade; do
            [[ -z ${given[${name}_command]-} ]] ||
                give_up usage "--$name-command does not go with --service" "the service file on each host has the commands"
        done
    elif [[ -n ${option[without]} ]]; then
        give_up usage "--without goes with --service"
    fi
}

# accept_wait: gives the script the option --wait [DUR].
accept_wait() {
    option[wait]="" bare_value[wait]=365d
}

# hold_run_lock PROCEDURE SERVICE [WAIT [FOLDER]]: hold_lock with the lock that such a run needs.
hold_run_lock() {
    if [[ -n $2 || $1 == rolling-@(upgrade|restart) ]]; then hold_change_lock "${@:2}"; else hold_lock cluster "${@:3}"; fi
}

# ---- the plan

# plan_turns: prints the parameters of a new run: all that a resumed one must know. Ends the script if it may not begin.
plan_turns() {
    local nodes wanted known='[]'
    check_options
    nodes=$(list_nodes)
    only_nodes "$(ids_as_json "$nodes")" "${option[without]}" >/dev/null
    if [[ -n ${option[service]} ]]; then
        nodes=$(grep -xF "$(service_nodes "${option[service]}" && list_changing_hosts)" <<<"$nodes") || true
        nodes=$(parts=service plan_order "$nodes")
    else
        nodes=$(leave_out "$nodes")
        known=$(list_known_problems services)
    fi
    wanted=$(only_nodes "$(ids_as_json "$nodes")" "${option[nodes]-}" | jq -r '.[]')
    [[ $parts != host ]] || wanted=$(plan_order "$wanted")
    if [[ $parts != node ]] && verdict_lists remarks; then
        verdict '.remarks[]' | while read -r remark; do say "$remark"; done
    fi
    jq -nc --argjson order "$(ids_as_json "$wanted")" --argjson copies "$(ids_as_json "$nodes")" --argjson known "$known" \
        --argjson options "$(options_json)" '{order: $order, copies: $copies, known: $known} + $options'
}

# plan_order NODES: prints those that get a turn, in their order.
plan_order() {
    local order copies refusal
    mapfile -t order < <(leave_out "$1")
    copies=("${order[@]}")
    look plan || give_up unavailable "the answers of the hosts can't be read" "nothing was changed"
    mapfile -t refusal < <(verdict '.refuse // empty | .code, .message, .hint')
    ((${#refusal[@]} == 0)) || give_up "${refusal[@]}"
    verdict '.order[]'
}

# describe_order PARAMETERS: prints the subject and the nodes of the planned run, for a question.
describe_order() {
    echo "${option[service]:+${option[service]} on }$(jq -r '.order | join(", ")' <<<"$1")"
}

# check_reach PARAMETERS: refuses a run before it begins, if one of its hosts takes no command.
check_reach() {
    local name
    for name in $(jq -r '.order[]' <<<"$1"); do
        run_dir="" on_node "$name" true 2>/dev/null || give_up unavailable "$(<"$scratch/reason")" "nothing was changed"
    done
}

# check_default_reach PARAMETERS: for the default commands. A user's own way to the hosts may take only those that it expects.
check_default_reach() {
    [[ -n ${CX_REMOTE-} ]] || is_dry_run || check_reach "$1"
}

# check_copies_answer: refuses to take over a run for a service while one of its hosts is silent.
check_copies_answer() {
    local silent names
    [[ -n ${option[service]} ]] || return 0
    [[ -z ${given[without]-} ]] || only_nodes "$(jq -c --argjson nodes "$(upgrade_order)" '.order + $nodes | unique' "$run_dir/run.json")" \
        "${option[without]}" >/dev/null
    silent=$(ask_each "${copies[*]}" ask_copy status | jq -c 'map(select(.state == null))')
    names=$(jq -r 'map(.node_id) | join(",")' <<<"$silent")
    [[ -z $names ]] || give_up unavailable "$names does not say how ${option[service]} is: $(jq -r '.[0].problem' <<<"$silent")" \
        "nothing was changed; --without ${given[without]:+${option[without]},}$names goes on without it"
}

# upgrade_order: prints list_nodes as a JSON array.
upgrade_order() {
    local nodes
    nodes=$(list_nodes)
    ids_as_json "$nodes"
}

# only_nodes NODES WANTED: prints the nodes of the JSON array NODES that are in the list WANTED (A,B). Without WANTED, all.
only_nodes() {
    local missing
    missing=$(jq -r --arg wanted "$2" '($wanted | split(",")) - . | join(", ")' <<<"$1")
    [[ -z $missing ]] || give_up invalid "no node has the name $missing" "$(jq -r 'join(", ")' <<<"$1")"
    jq -c --arg wanted "$2" 'if $wanted == "" then . else
        map(select(. as $name | any($wanted | split(",")[]; . == $name))) end' <<<"$1"
}

# ---- what a run saves

# options_json: prints the options as JSON, for run.json.
options_json() {
    local name pairs=()
    for name in "${saved_options[@]}"; do
        pairs+=("$name" "${option[$name]}")
    done
    jq -nc '[$ARGS.positional | range(0; length; 2) as $at | .[$at:$at + 2] | {key: .[0], value: .[1]}] | from_entries' --args "${pairs[@]}"
}

# load_options: sets options from run.json, except those that stand on the command line.
load_options() {
    local name values=()
    mapfile -d '' -t values < <(jq -j '. as $run | $ARGS.positional[] | ($run[.] // "" | tostring) + "\u0000"' \
        --args "${saved_options[@]}" <"$run_dir/run.json")
    ((${#values[@]} == ${#saved_options[@]})) || give_up invalid "$run_dir/run.json: can't be read" "start a new run"
    for name in "${saved_options[@]}"; do
        [[ -n ${given[$name]-} ]] || option["$name"]=${values[0]}
        values=("${values[@]:1}")
    done
}

# check_options: refuses malformed values before a run begins.
check_options() {
    local name
    for name in "${saved_options[@]}"; do
        [[ -n ${option[$name]} ]] || continue
        case $name in
            *_duration | *_delay | *_deadline | *_timeout) duration_ms "${option[$name]}" >/dev/null ;;
            batch_size)
                [[ ${option[$name]} =~ ^[1-9][0-9]{0,3}$ ]] || give_up usage "--batch-size: 1 to 9999"
                ;;
        esac
    done
}

load_timeouts() {
    start_timeout=$(seconds_of "${option[start_timeout]}")
    health_timeout=$(seconds_of "${option[health_timeout]}")
    command_timeout=$(seconds_of "${option[command_timeout]}")
    # A deadline that a person has chosen, also at the start of a resumed run, counts for running work, too.
    [[ -z ${given[drain_deadline]-} && ${option[drain_deadline]} == 60s ]] || work_seconds=$(drain_seconds)
}

# load_order: sets order, copies and known_problems from run.json.
load_order() {
    local lines
    mapfile -t lines < <(jq -rc --arg id "\\A$id_form\\z" \
        '(.order, .copies // .order | [.[]? | strings | select(test($id))] | join(" ")), .known // []' "$run_dir/run.json")
    mapfile -t order < <(leave_out "${lines[0]-}")
    mapfile -t copies < <(leave_out "${lines[1]-}")
    known_problems=${lines[2]-}
    [[ -z ${option[without]-} ]] || ((${#order[@]})) || give_up usage "--without leaves no host"
}

# ---- one host after another

# each_host PHASE FUNCTION: calls `FUNCTION NODE IS_LAST` for each host that the phase is not done with. Copies recover and
# primaries move, so the latest decision says who is next.
each_host() {
    local name is_last
    local -A waiting=()
    for name in "${order[@]}"; do
        step_is_done "$1" node "$name" || waiting[$name]=yes
    done
    [[ -e $scratch/verdict ]] || look hosts
    while ((${#waiting[@]})); do
        for name in $(verdict '.order[]') "${order[@]}"; do
            [[ -z ${waiting[$name]-} ]] || break
        done
        unset -v 'waiting[$name]'
        if ((${#waiting[@]})); then is_last=false; else is_last=true; fi
        "$2" "$name" "$is_last"
        node="" step=""
    done
}

# verify_cluster_health: at the start of a run for a service, it is enough that the first copy may go.
verify_cluster_health() {
    if [[ $phase != @(before|pre_upgrade_validation) ]]; then
        await_settled
    elif [[ $parts == service ]]; then
        await_look turn "the instances of ${option[service]} to be healthy"
    else
        await_look settled "the cluster to be healthy"
    fi
    detail=$(jq -c --argjson busy "$(verdict .busy 2>/dev/null || echo '[]')" '{nodes: $ARGS.positional, known: (.known // []), busy: $busy}' \
        --args "${order[@]}" <"$run_dir/run.json")
}

batch_delay() {
    is_planned || pause_for "$(duration_ms "${option[batch_delay]}")"
}

# pause_for MS: waits, without holding locks. Every ten seconds it looks at the changed copies.
pause_for() {
    local until_ms watched=$SECONDS
    release_host
    until_ms=$(($(now_ms) + $1))
    while (($(now_ms) < until_ms)); do
        nap $((until_ms - $(now_ms) > 1000 ? 1 : 0)).2
        ((SECONDS - watched >= 10)) || continue
        ((${#order[@]} == 0)) || watch_changed_copies
        watched=$SECONDS
    done
}

# show_unit_logs: core/journal.bash calls it before any rollback. A host that has no answer must not hide the failure itself.
show_unit_logs() {
    local name log names
    [[ -n ${option[service]-} ]] || return 0
    mapfile -t names < <(list_broken)
    ((${#names[@]})) || [[ -z $node ]] || $awaits_turn || names=("$node")
    for name in "${names[@]}"; do
        mkdir -p "$scratch/look-$name" # so that the reason of the failure stays
        log=$(CX_REMOTE_TIMEOUT=15 scratch=$scratch/look-$name on_node "$name" caxton service log "${option[service]}" 2>/dev/null |
            jq -ce '{lines: [.log[-20:][] | strings | .[:500] | gsub("[[:cntrl:]]"; " ")]} | select(.lines != [])' 2>/dev/null) || continue
        node=$name record "${phase:-failure}" unit_log progress "$log"
        complain "the log of ${option[service]} on $name ends with:"
        jq -r '"    " + .lines[]' <<<"$log" | fit >&2
    done
}
