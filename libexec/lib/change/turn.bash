# change/turn.bash: the turn of a host, from the top down: wait, drain, change, check, resume. Restarts, upgrades, rollbacks, commands,
# reboots and patches bring only their change. Maintenance mode stops after the drain, and does the rest on `exit`.
#
# A turn takes parts of the host $node out of service. Which ones, `parts` says:
#
#   node      its node
#   service   its copy of the service of --service
#   host      its node and all its copies. With --service the cluster need not be able to spare a node
#
# This file says what comes next, and turn.jq decides. look.bash asks the hosts for it: `await_look QUESTION` waits until
# nothing stands in the way, and `verdict` reads the last decision.
# shellcheck shell=bash
# shellcheck source=../change/look.bash
source "${BASH_SOURCE[0]%/*}/look.bash"

work_seconds=3600 # how long running work is waited for

# take_turn PHASE NODE CHANGE: the usual turn. CHANGE is the function that changes the host.
take_turn() {
    take_steps "$1" "$2" drain_traffic checkpoint_state "$3" health_check restore_traffic
}

# take_steps PHASE NODE STEP[=FUNCTION]…: a turn whose steps a policy lists, or have other names in the journal.
take_steps() {
    local item
    for item in "${@:3}"; do
        run_step "$1" "${item%=*}" "$2" "${item#*=}"
    done
    allow_stop
}

drain_traffic() {
    wait_for_turn
    drain_parts
}

# ---- 1. wait

# wait_for_turn: the copies are judged last, so that their answers are fresh when this one goes.
wait_for_turn() {
    # A dry run has not repaired the first host, which the others may wait for.
    if is_dry_run && [[ $node != "${order[0]}" ]]; then
        [[ $parts != host ]] || look own
        return
    fi
    awaits_turn=true
    await_work
    [[ $parts != host ]] || await_none "$work_seconds" "the jobs of $node" list_job_units
    hold_host "$node"
    await_look turn "the other hosts to be healthy"
    note_failed_copies
    awaits_turn=false
}

# while_host_is_busy: hold_host calls it while another run has its turn there.
while_host_is_busy() { watch_changed_copies; }

# await_work: waits for the jobs, backups and drills that the turn would cut off. A drain holds new ones back, so it is followed
# by another wait. Work delays a rollback only shortly, and does not stop it.
await_work() {
    ! is_dry_run && [[ ${option[force]-} != true ]] || return 0
    if [[ $phase == rollback ]]; then (wait_for_work "$(drain_seconds)") || : >"$scratch/reason"; else wait_for_work "$work_seconds"; fi
}

wait_for_work() { # SECONDS
    case $parts in
        service) wait_for_service_work "$1" ;;
        host) wait_for_leases "$1" --reboots ;;
        node) wait_for_leases "$1" ;;
    esac
}

# wait_for_leases SECONDS [OPTION…]: goes on for a caller without a certificate (66), because the drain refuses that caller.
wait_for_leases() {
    showing_waits "$scratch/stderr" "" tool cx-runs wait "$node" "${@:2}" --timeout "$1s" --json >"$scratch/waited" || (($? == 66))
}

# wait_for_service_work SECONDS: only its own jobs and its own backup count, and a copy that has failed waits for neither. The
# lease of a backup does not say which service is being read, so the host is asked.
wait_for_service_work() {
    if cx-runs wait "$node" --service "${option[service]}" --own-jobs --timeout 1s --json >"$scratch/waited" 2>/dev/null; then
        [[ $(<"$scratch/waited") == *'"other_work":true'* ]] || return 0
    fi
    if look own && [[ $(verdict .own.needs_repair) == true ]]; then return 0; fi
    wait_for_leases "$1" --service "${option[service]}" --own-jobs || return
    await_none "$1" "the backup of ${option[service]} on $node" list_use_of_data
}

list_use_of_data() {
    ask_copy "$node" status | jq -r 'select(.data_in_use) | "it still runs"'
}

# note_failed_copies: the run goes on without these copies until their own turn. One that fails later stops it.
note_failed_copies() {
    verdict_lists passes_over || return 0
    record "$phase" failed_copies progress "$(verdict '.passes_over | {text: "not waiting for the failed \(join(", "))", copies: .}')"
}

# wait_again_if_drained: for a resumed run that has drained the host, but not yet changed it. Much may have happened since.
wait_again_if_drained() {
    if [[ $(parts_state "$node") == drained ]]; then wait_for_turn; else reopen_step; fi
}

# ---- 2. drain

drain_parts() {
    local services
    services=$(list_copies to_drain)
    note_baseline
    keep_turn
    changed=true
    [[ $parts != host ]] || note_drain "$services"
    ! takes_node || drain_node
    [[ $parts == node ]] || is_planned || drain_copies "$services"
    await_work
    [[ $parts != host ]] || detail=$(jq -sc --argjson names "$(ids_as_json "$services")" '.[0] + {services: $names}' <<<"$detail")
}

# keep_turn: keeps other runs off the host, and lets Ctrl-C wait until it is back. A resumed run may begin with any step.
keep_turn() {
    hold_host "$node"
    defer_stop
}

# note_drain SERVICES: a run puts back only what it has drained. Without this record that would look like a person's work.
note_drain() {
    local has_node=true
    ! $is_single_turn && ! is_dry_run || return 0
    [[ -z ${option[service]-} || $(node_state "$node") == active ]] || has_node=false
    record "$phase" "$step" progress "{\"services\":$(ids_as_json "$1"),\"node\":$has_node}"
}

# takes_node: true when the node is a part of this turn.
takes_node() {
    [[ -n ${option[service]-} ]] || return 0
    [[ $parts == host ]] && records "$run_dir" | jq -se --arg node "$node" 'any(.[]; .node_id == $node and .detail.node?)' >/dev/null
}

drain_node() {
    local force=()
    if $is_single_turn; then # it needs no lock while its node is away, so one of two hosts may go
        (($(cluster_nodes | wc -l) != 2)) || force=(--force)
        answer cx-drain enter "$node" --reason "$run_id" "${force[@]}" --json >/dev/null
        await "$(drain_seconds)" "$node to be drained" is_in_state "$node" drained
    elif [[ -z ${option[service]-} ]]; then
        drain "$node"
    elif ! (drain "$node") 2>/dev/null; then
        say "the node $node is not drained, only its services: $(sed 's/ (.*//' "$scratch/reason")"
        : >"$scratch/reason"
    fi
}

# drain_copies SERVICES: the drain of a failed copy may fail, too. That must not keep the fix from it, unless it is a primary.
drain_copies() {
    local name names result
    names=$(in_drain_order "$1")
    for name in $names; do
        if result=$(service_step "$node" drain "$name" "$(drain_seconds)" ${drain_mark:+--run "$drain_mark"}); then
            [[ $result != *closed_connections* ]] || say "$node: closed $(jq .closed_connections <<<"$result") connections that were still open"
            [[ $parts == host ]] || detail=$result
        else
            grep -qxF "$name" <<<"$(verdict '.own.need_no_drain[]')" || exit 1
            say "$node: $name serves nobody, so its turn goes on without a drain"
        fi
    done
}

checkpoint_state() {
    keep_turn
    if [[ -z ${option[service]-} ]]; then checkpoint "$node"; else outcome=skipped; fi # a service saves its state when it stops
}

# ---- 3. change: the script's own step. It begins with keep_turn, and with renew_drains if it may take long

# renew_drains SECONDS [OPTION…]: repeats the drains that a reboot may have undone, and keeps the copies quiet for SECONDS.
# A drain may fail while its service starts, so each gets a second try.
renew_drains() {
    local name
    for name in $(list_copies out); do
        service_step "$node" drain "$name" "$@" >/dev/null 2>&1 || service_step "$node" drain "$name" "$@" >/dev/null ||
            say "$node: $name may get traffic before the host is healthy"
    done
    : >"$scratch/reason"
}

# ---- 4. check

# health_check: all parts are healthy, and the host is no worse than before, while it is still out of service.
health_check() {
    ! is_planned || return 0
    keep_turn
    check_copies
    renew_host_checks
    await_look ready "the cluster to be healthy"
}

check_copies() {
    local name seconds
    await_answer
    if [[ $(verdict .own.has_rebooted) != false ]]; then renew_drains "$(drain_seconds)"; fi
    [[ -n $(verdict .own.problem) ]] || return 0
    seconds=$(verdict .own.ready_seconds | integer)
    for name in $(list_copies to_await); do
        CX_REMOTE_TIMEOUT=$((seconds + command_timeout)) on_node "$node" caxton service wait "$name" >/dev/null 2>&1 || break
    done
    await_answer
    [[ -z $(verdict .own.problem) ]] || fail_step "$node is not healthy after $seconds s: $(verdict .own.problem)"
}

# ---- 5. resume

restore_traffic() {
    resume_parts
    release_host
    await_settled
}

resume_parts() {
    keep_turn
    changed=true
    ! takes_node || restore "$node"
    [[ $parts == node ]] || is_planned || resume_copies
    end_silences "$node"
}

# resume_copies: all or none, because a proxy must get no traffic for a backend that is down.
resume_copies() {
    local name names result
    if [[ $parts == host ]]; then
        await_answer
        [[ -z $(verdict .own.problem) ]] || fail_step "$node: $(verdict .own.problem)"
    fi
    names=$(in_drain_order "$(list_copies to_resume)" | tac)
    for name in $names; do
        result=$(service_step "$node" resume "$name" "$command_timeout")
        [[ $parts == host ]] || detail=$result
    done
}

# await_settled: waits until all is back in service, and no check of a changed host is worse than before.
await_settled() {
    is_dry_run || await_look settled "the changed hosts to be healthy"
}

# ---- after a failure

# put_back: returns the parts of $node to service that are fit for it; false when one stays out. An unhealthy copy refuses its
# `resume`, which makes its alerts count again.
put_back() {
    local name fit out=()
    end_silences "$node"
    ! takes_node || cx-drain exit "$node" --json >/dev/null 2>&1 || (($? == 1)) || out+=("the node")
    if [[ $parts == host ]]; then
        look hosts && [[ $(verdict .own.has_answered) == true ]] || return
        [[ -z $(verdict .own.problem) ]] || renew_drains "$(drain_seconds)"
    fi
    fit=$(list_copies to_put_back)
    for name in $(in_drain_order "$(list_copies to_resume)" | tac); do
        grep -qxF "$name" <<<"$fit" && service_step "$node" resume "$name" "$command_timeout" >/dev/null || out+=("$name")
    done
    ((${#out[@]} == 0)) || complain "$node: still out of service: ${out[*]}"
    ((${#out[@]} == 0))
}
