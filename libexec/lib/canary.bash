# canary.bash: watches the first copy with the new version, on $node; sourced by rolling-upgrade.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

watch_interval_ms=10000 # between two checks of the canary
busy_limit=300          # seconds that the canary may be busy: as long as the alert for a busy CPU waits
unknown_limit=3         # how many times in a row the state of the canary may be unknown

# monitor_canary: watches the canary for --canary-duration. The journal keeps how long that was, so that a resumed run only
# watches for the rest.
monitor_canary() {
    local canary_ms watched_ms last_ms current_ms recorded_ms record_interval_ms unknown=0 problem_since="" busy_since=""
    ! is_planned || return 0
    release_host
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
    await_no_worse
    detail=$(jq -nc --argjson ms "$watched_ms" '{watched_ms: $ms}')
}

# inspect_canary: fails the step
# - at once, when a check of the canary is critical, or the error rate of any node;
# - when the state of the canary is unknown several times in a row;
# - when the canary stays busy, or another node keeps a problem.
inspect_canary() {
    local own is_unknown
    find_copy_problems
    if [[ $problems == "[]" && $busy == "[]" ]]; then
        unknown=0 problem_since="" busy_since=""
        return
    fi
    own=$(jq -r --arg canary "$node" 'map(select(.status == "critical" and (.node_id == $canary or .check == "error_rate"
        or .check == "health"))) | map("\(.check) \(.message)") | join("; ")' <<<"$problems")
    [[ -z $own ]] || fail_step "the canary $node: $own"
    is_unknown=$(jq -r --arg canary "$node" 'any(.[]; .status == "unknown" and (.node_id // $canary) == $canary)' <<<"$problems")
    if [[ $is_unknown == true ]]; then unknown=$((unknown + 1)); else unknown=0; fi
    ((unknown < unknown_limit)) || fail_step "the canary $node: $(problems_text)"
    if [[ $problems == "[]" ]]; then problem_since=""; else : "${problem_since:=$SECONDS}"; fi
    [[ -z $problem_since ]] || ((SECONDS - problem_since < health_timeout)) ||
        fail_step "while the canary was watched: $(problems_text)"
    if jq -e --arg canary "$node" 'any(.[]; endswith("/" + $canary))' <<<"$busy" >/dev/null; then
        : "${busy_since:=$SECONDS}"
    else
        busy_since=""
    fi
    [[ -z $busy_since ]] || ((SECONDS - busy_since < busy_limit)) ||
        fail_step "the canary $node has been busy for $busy_limit s: $busy"
}
