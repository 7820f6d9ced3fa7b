# change/canary.bash: the phase canary_deployment, which upgrades the first host and watches it; sourced by rolling-upgrade.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

watch_interval_ms=10000 # between two checks of the canary
busy_limit=300          # seconds that the canary may be busy: as long as the alert for a busy CPU waits
second_look_seconds=5   # after a problem of a service that is no incident, such as a lost connection
unknown_limit=3         # how many times in a row the state of the canary may be unknown

run_canary_phase() { # PHASE STEP…
    local steps=("${@:2}") name canary="" changed_before=$changed is_current=false
    if [[ ${option[canary]} == none ]] || has_skipped_canary; then
        for name in "${steps[@]}"; do
            step_is_done "$1" "$name" || record "$1" "$name" skipped "--canary none"
        done
        return
    fi
    canary=$(chosen_canary)
    if [[ -n $canary ]] && is_left_out "$canary"; then # another copy becomes the canary, unless this one has passed
        ! step_is_done "$1" "${steps[-1]}" "$canary" && ! step_is_done "$1" "${steps[-1]}" || return 0
        undo_steps "$1" ""
    fi
    for name in "${steps[@]}"; do
        case $name in
            drain_canary_traffic | upgrade_canary | validate_canary | monitor_canary_*)
                canary=$(chosen_canary)
                [[ -n $canary ]] || fail_step "$name comes before select_canary_node"
                if [[ $name == drain_canary_traffic ]] && serves_new_version "$canary"; then
                    is_current=true
                fi
                run_step "$1" "$name" "$canary" "${name/#monitor_canary_*/monitor_canary}"
                node=""
                ;;
            *) run_step "$1" "$name" ;;
        esac
    done
    allow_stop
    end_watch "$canary"
    ! $is_current || changed=$changed_before # the canary is as it was
}

is_left_out() {
    [[ ,${option[without]}, == *,$1,* ]]
}

has_skipped_canary() { [[ ${step_status["canary_deployment/select_canary_node/"]-} == skipped ]]; }

chosen_canary() {
    ! has_skipped_canary || return 0
    jq -r '.canary? // ""' <<<"${step_detail["canary_deployment/select_canary_node/"]:-null}"
}

select_canary_node() {
    local chosen=${option[canary]}
    case $chosen/$parts in
        auto/node) chosen=$(choose_canary_node) ;;
        auto/service) chosen=$(jq -r '. as $run | first((.order[] | select($run.from[.] != $run.to)), .order[0])' "$run_dir/run.json") ;;
    esac
    [[ -n $chosen ]] || fail_step "no node is alive"
    ! is_left_out "$chosen" || chosen=${order[0]}
    detail=$(jq -nc --arg canary "$chosen" '{canary: $canary}')
}

drain_canary_traffic() { drain_traffic; }
drain_canary_traffic_holds() { drain_traffic_holds; }
upgrade_canary() { perform_upgrade; }
upgrade_canary_holds() { perform_upgrade_holds; }

# validate_canary: puts the canary back to work, since only work shows whether the new version is good.
validate_canary() {
    health_check
    restore_traffic
}

# monitor_canary: watches the canary for --canary-duration. The journal keeps how long that was, so that a resumed run only
# watches for the rest.
monitor_canary() {
    local canary_ms watched_ms last_ms current_ms recorded_ms record_interval_ms unknown=0 problem_since="" busy_since=""
    ! is_planned || return 0
    release_host
    allow_stop
    canary_ms=$(duration_ms "${option[canary_duration]}")
    watched_ms=$(jq -r '.watched_ms? // 0' <<<"${step_detail["$phase/$step/$node"]:-null}" 2>/dev/null | integer 0) ||
        watched_ms=0
    ((watch_interval_ms <= canary_ms / 10)) || watch_interval_ms=$((canary_ms / 10))
    recorded_ms=$watched_ms
    record_interval_ms=$((canary_ms / 20))
    ((record_interval_ms >= 1000)) || record_interval_ms=1000
    ((record_interval_ms <= 300000)) || record_interval_ms=300000
    last_ms=$(now_ms)
    while :; do
        inspect_canary
        current_ms=$(now_ms)
        watched_ms=$((watched_ms + current_ms - last_ms))
        last_ms=$current_ms
        ((watched_ms < canary_ms)) || break
        if ((watched_ms - recorded_ms >= record_interval_ms)); then
            recorded_ms=$watched_ms
            record "$phase" "$step" progress "{\"watched_ms\":$watched_ms}"
        fi
        nap "$(printf '%d.%03d' $((watch_interval_ms / 1000)) $((watch_interval_ms < 200 ? 200 : watch_interval_ms % 1000)))"
    done
    await_settled
    detail=$(jq -nc --argjson ms "$watched_ms" '{watched_ms: $ms}')
}

# inspect_canary: fails the step
# - at once, when a check of the canary is critical, or the error rate of any node;
# - when the state of the canary is unknown several times in a row;
# - when the canary stays busy, or another node keeps a problem.
inspect_canary() {
    local text troubles
    text=$(node="" list_obstacles settled)
    if [[ -n $text && $parts == service ]]; then
        nap "$second_look_seconds"
        text=$(node="" list_obstacles settled)
    fi
    troubles=$(verdict . | jq -r --arg canary "$node" -f "$lib/change/canary.jq")
    if [[ $troubles == *unknown* ]]; then unknown=$((unknown + 1)); else unknown=0; fi
    if [[ -n $text ]]; then : "${problem_since:=$SECONDS}"; else problem_since=""; fi
    if [[ $troubles == *busy* ]]; then : "${busy_since:=$SECONDS}"; else busy_since=""; fi
    [[ $troubles != *critical* && $unknown -lt $unknown_limit ]] || fail_step "the canary $node: ${text#"$node: "}"
    [[ -z $problem_since ]] || ((SECONDS - problem_since < health_timeout)) || fail_step "while the canary was watched: $text"
    [[ -z $busy_since ]] || ((SECONDS - busy_since < busy_limit)) ||
        fail_step "the canary $node has been busy for $busy_limit s: $(verdict .busy)"
}
