# rebuild/drain.bash: takes the services of a moving host out of their load balancer, and puts them back on whichever host serves
# in the end; sourced by host.bash. `drained` of the hand-over's note and of host.json names them, in the order of the drain.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# plan_drains: prints `drained`. What a person has drained stays theirs. The drain of a primary would give its role to another host,
# and the new server would load an older dump as a second primary.
plan_drains() {
    local name unit names=()
    for name in $(jq -r '.services[] | select(.drain and (.primary | not)).name' "$scratch/services.json"); do
        if [[ $(tool service-step status "$name" --json | jq -r .state) == active ]]; then names+=("$name"); fi
    done
    if ((${#names[@]})); then
        jq -r '.services[].units[]?' "$scratch/services.json" |
            while IFS= read -r unit; do echo "$unit $(systemctl show --property After --value -- "$unit" 2>/dev/null)"; done |
            jq -Rnr --slurpfile descriptions <(jq .services "$scratch/services.json") --arg names "$(printf '%s\n' "${names[@]}")" -f "$lib/jq/drain_order.jq"
    fi | jq -Rcn '[inputs]'
}

# drain_services: a step of the hand-over.
drain_services() {
    local name
    ! is_planned || return 0
    outcome=skipped
    for name in $(hand_over_value '.drained[]'); do
        outcome=ok
        if ! tool service-step drain "$name" --timeout "${timeout}s" --json >/dev/null 9>&-; then
            ${option[force]} || fail_step "$(<"$scratch/reason"). With --force, the hand-over does without the drain"
        fi
    done
}

# resume_drained FILE: those that it names, once they are healthy. After a failure the others stay out, too, since a proxy must get
# no traffic for a backend that is down.
resume_drained() {
    local name reason=""
    for name in $(jq -r '.drained // [] | reverse[]' "$1" | ids_only); do
        [[ $(service-step status "$name" --json 2>/dev/null | jq -r .state) != active ]] || continue
        if [[ -z $reason ]]; then
            service-step wait "$name" &>/dev/null || true # the resume says what is wrong
            if tool service-step resume "$name" --json >/dev/null 2>&1 9>&-; then continue; fi
            reason=$(<"$scratch/reason")
        fi
        add_missing "service $name" "it is still drained: $reason" "sudo caxton service resume $name"
    done
}

# adopt_drains: no backup has the notes of service-step, which resumes only what they call drained.
adopt_drains() {
    local name notes
    notes=$(cx-config get data_dir --raw)-services
    for_others mkdir -p "$notes"
    for name in $(old_value '.drained[]' | ids_only); do
        install -d -m 0700 "$notes/$name"
        write_file "$notes/$name/state" 0640 <<<drained
    done
    note_step_done drains
}

# resume_services: a step, before the verdict, since a drain may have switched a site off.
resume_services() {
    ! is_planned || return 0
    if [[ $(old_value '.drained | length') == 0 || -n $(list_awaited) ]]; then
        outcome=skipped
        return
    fi
    is_step_done drains || adopt_drains
    resume_drained "$facts"
}
