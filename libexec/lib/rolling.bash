# rolling.bash: changes one host after another, and checks the health after each; sourced by rolling-upgrade, rolling-restart,
# rolling-run and rotate-certs. $node is the node whose turn it is.
#
# The subject of a run is the node itself, or a service (--service). Each host has a copy of it. The procedures are the same
# for both; copies-node.bash and copies-service.bash each have these functions, and copies-host.bash those of rolling-run:
#
#   plan_copies                         sets order_json and known_problems
#   refresh_order                       sorts order again, after time has passed
#   copy_versions                       prints {NODE: VERSION}
#   copy_state NODE                     prints active, drained or another state; nothing without an answer
#   copy_runs_version NODE VERSION      a condition for `await`
#   copy_started_at NODE                prints a TIME for copy_restarted_since NODE TIME, another condition
#   find_copy_problems                  sets problems and busy
#   find_incidents NODES                sets incidents; find_copy_problems and the awaits also fail on them (changed.bash)
#   await_copies [EXCEPT]               waits until all copies are well and in service
#   await_start_of_run, await_turn NODE wait until the run may begin, and until this copy may go out
#   await_copy_ready NODE               waits until a changed copy may go back into service
#   drain_copy, checkpoint_copy, restart_copy, restore_copy, test_copy NODE     fail the step when they fail
#   try_restore_copy NODE               after a failure; false when the copy stays out
#   check_restart, check_versions       refuse a run before it begins
#   verify_version_compatibility, await_consistency                            before and after an upgrade
#   back_up_copy NODE                   makes a backup now, whatever the schedule says, if backups are set up; sets has_backups
#   choose_canary                       prints a node
#   install_version NODE TO FROM NAME   installs and restarts; NAME is upgrade or rollback
#   order_for_rollback NODES            prints the JSON array in the order for a rollback
#   drain_for_rollback NODE             a broken copy may be impossible to drain; it is rolled back all the same
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=changed.bash
source "${BASH_SOURCE[0]%/*}/changed.bash"
# shellcheck source=resume.bash
source "${BASH_SOURCE[0]%/*}/resume.bash"

# load_subject: defines those functions, as --service says.
load_subject() {
    local kind=node name
    if [[ -n ${option[service]}${given[service]-} ]]; then
        kind=service
        is_id "${option[service]}" || give_up usage "not the name of a service: ${option[service]}"
        for name in restart upgrade; do
            [[ -z ${given[${name}_command]-} ]] ||
                give_up usage "--$name-command does not go with --service" "the description on each host has the commands"
        done
    elif [[ -n ${option[without]} ]]; then
        give_up usage "--without goes with --service"
    fi
    # shellcheck source=/dev/null # shellcheck reads each of them by itself
    source "$lib/copies-$kind.bash"
}

# accept_wait: gives the script the option --wait [DUR].
accept_wait() {
    option[wait]="" bare_value[wait]=365d
}

# hold_run_lock PROCEDURE SERVICE [WAIT [FOLDER]]: hold_lock with the lock that such a run needs.
hold_run_lock() {
    if [[ -n $2 || $1 == rolling-@(upgrade|restart) ]]; then hold_change_lock "${@:2}"; else hold_lock cluster "${@:3}"; fi
}

# describe_order: prints the subject and the nodes of the planned run, for a question.
describe_order() {
    echo "${option[service]:+${option[service]} on }$(jq -r '.order | join(", ")' <<<"$parameters")"
}

# load_order: sets order, copies_json and known_problems from run.json, and baseline from the journal.
load_order() {
    local lines
    lines=$(jq -r --arg without "${option[without]-}" '.order |= (. // []) - ($without / ",")
        | (.order, .known // [], .copies // .order | tojson), .order[]' "$run_dir/run.json")
    mapfile -t order <<<"$lines"
    order_json=${order[0]} known_problems=${order[1]} copies_json=${order[2]}
    order=("${order[@]:3}")
    [[ -z ${option[without]-} ]] || ((${#order[@]})) || give_up usage "--without leaves no host"
    load_baseline
}

# upgrade_order: prints the names of the nodes as JSON. The node of this host, or that of a workstation's configuration,
# comes last, because we watch the others through it.
upgrade_order() {
    local nodes own_node
    nodes=$({ cluster_nodes && list_changing_hosts; } | LC_ALL=C sort -u) # a node that restarts has left for a moment
    own_node=$(cx-config get node_id --raw)
    jq -Rnc --arg here "$own_node" '[inputs | select(. != "")] | map(select(. != $here)) + map(select(. == $here))' \
        <<<"$nodes"
}

# only_nodes NODES WANTED: prints the nodes of the JSON array NODES that are in the list WANTED (A,B). Without WANTED, all.
only_nodes() {
    local missing
    missing=$(jq -r --arg wanted "$2" '($wanted | split(",")) - . | join(", ")' <<<"$1")
    [[ -z $missing ]] || give_up invalid "no node has the name $missing" "$(jq -r 'join(", ")' <<<"$1")"
    jq -c --arg wanted "$2" 'if $wanted == "" then . else
        map(select(. as $name | any($wanted | split(",")[]; . == $name))) end' <<<"$1"
}

# ---- options that a run saves

# options_json: prints them as JSON, for run.json.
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
}

# ---- steps on $node

# take_host: begins the turn of $node, or continues it in a resumed run. release_host ends it.
take_host() {
    awaits_turn=true
    hold_host "$node"
    awaits_turn=false
}

while_host_is_busy() { watch_changed_copies; }

wait_for_turn() {
    take_host
    awaits_turn=true
    await_turn "$node"
    awaits_turn=false
}

drain_traffic() {
    wait_for_turn
    note_baseline
    changed=true
    drain_copy "$node"
}

# check_still_drained: for a resumed run that has drained the copy, but not yet changed it. Much may have happened since.
check_still_drained() {
    if [[ $(copy_state "$node") == drained ]]; then wait_for_turn; else still_holds=false; fi
}

checkpoint_state() {
    hold_host "$node"
    checkpoint_copy "$node"
}

# health_check: the copy is well, while it is still out of service.
health_check() {
    hold_host "$node"
    renew_host_checks
    await_copy_ready "$node"
}

# restore_traffic: puts the copy back to work. The next copy must wait until all are well.
restore_traffic() {
    hold_host "$node"
    changed=true
    restore_copy "$node"
    release_host
    await_copies
}

# ---- steps on the cluster

verify_cluster_health() {
    if [[ $phase == @(before|pre_upgrade_validation) ]]; then await_start_of_run; else await_copies; fi
    detail=$(jq -nc --argjson nodes "$order_json" --argjson known "$known_problems" --argjson busy "$busy" \
        '{nodes: $nodes, known: $known, busy: $busy}')
}

# pause_for MS: waits, without holding locks. Every ten seconds it looks at the changed copies.
pause_for() {
    local until_ms watched=$SECONDS
    release_host
    until_ms=$(($(now_ms) + $1))
    while (($(now_ms) < until_ms)); do
        nap $((until_ms - $(now_ms) > 1000 ? 1 : 0)).2
        ((SECONDS - watched >= 10)) || continue
        watch_changed_copies
        watched=$SECONDS
    done
}
