# host.bash: takes all services of this host out of service and puts them back, for a change of the whole host. It needs only
# common.sh and `caxton service`, so copies-host.bash can send it to other hosts, also to those of an earlier release.
#
# The steps take the names of the services, in the order of host_services. Each prints one document, and returns 1 when
# `problem` is not null:
#
#   services   the answer of `caxton service check` for each name; without an answer, {service, problem}
#   primary    true when one of them is a primary
#   problem    why the step has failed, or which copies are not healthy; else null
#   incident   restarts and failed checks since the copies were drained; else null
# shellcheck shell=bash

# host_descriptions: prints the descriptions of this host, as a JSON array.
host_descriptions() {
    local document status=0
    document=$(cx-config services --json) || status=$?
    ((status != 64)) || document='{"services":[]}' # a release from before services
    ((status <= 1 || status == 64)) || return "$status"
    jq -ce .services <<<"$document"
}

# host_services: prints the names of the services, one a line, in the order of a drain. A service goes out before those that
# systemd starts before it (After=), as a proxy must before its backend. Of the rest, those with a primary go out last.
host_services() {
    local descriptions unit
    descriptions=$(host_descriptions) || return
    while IFS= read -r unit; do
        echo "$unit $(systemctl show --property=After --value -- "$unit" 2>/dev/null | paste -sd ' ')"
    done < <(jq -r 'select(length > 1) | .[].units[]?' <<<"$descriptions") | jq -Rnr --argjson all "$descriptions" '
        ([inputs / " " | {key: .[0], value: .[1:]}] | from_entries) as $after
        | def with_earlier: (. + map($after[.][]? | select($after[.])) | unique) as $more
            | if $more == . then . else $more | with_earlier end;
        $all | sort_by([(.units // [] | length - (with_earlier | length)), .primary != null, .name])[].name'
}

# host_ask STEP NAME [OPTION…]: prints the answer of one service, or {service, problem}.
host_ask() {
    { caxton service "$@" </dev/null 2>&1 || true; } | jq -Rsc --arg service "$2" '
        (split("\n") | map(select(. != ""))) as $lines
        | ($lines | map(fromjson? | objects | select(.service == $service or .error != null)) | last) as $answer
        | if $answer.state then $answer
          else {service: $service, problem: ($answer.error.message? // $lines[-1] // "no answer" | ltrimstr($service + ": "))} end'
}

# host_report: makes the document from the answers on stdin.
host_report() {
    local document
    document=$(jq -sc 'def list($key): map(select(.[$key] != null) | "\(.service): \(.[$key])") | if . == [] then null else join("; ") end;
        {services: ., primary: any(.[]; .primary == true), problem: list("problem"), incident: list("incident")}') || return
    echo "$document"
    jq -e '.problem == null' <<<"$document" >/dev/null
}

# host_check NAME…: runs all their checks now. A copy that is starting is not healthy.
host_check() {
    local name fd fds=()
    for name; do
        exec {fd}< <(host_ask check "$name")
        fds+=("$fd")
    done
    for fd in "${fds[@]}"; do cat <&"$fd"; done | host_report
    set -- "$?"
    for fd in "${fds[@]}"; do exec {fd}<&-; done
    return "$1"
}

# host_wait NAME…: waits until all are healthy at the same time. Each has its ready_within. The slowest comes first, since the
# checks of another service may need it.
host_wait() {
    local name
    for name in $(host_descriptions | jq -r 'sort_by(0 - (.ready_within_seconds // 0))[].name
        | select(IN($ARGS.positional[]))' --args "$@"); do
        host_ask wait "$name" | host_report >/dev/null || break
    done
    host_check "$@"
}

# host_each STEP SECONDS NAME…: takes the step with one service after another, until one fails.
host_each() {
    local name answer
    for name in "${@:3}"; do
        answer=$(host_ask "$1" "$name" --timeout "$2s")
        echo "$answer"
        jq -e '.problem == null' <<<"$answer" >/dev/null || break
    done | host_report
}

# host_drain SECONDS NAME…: each command has SECONDS. Called again, it repeats only the drains that a reboot may have undone,
# and keeps the alerts about the copies quiet for SECONDS more.
host_drain() {
    host_each drain "$@"
}

# host_drain_again SECONDS NAME…: after a reboot, which may have undone the drains. A drain may fail while its service starts,
# so each is tried. The watch for incidents begins again.
host_drain_again() {
    local name
    for name in "${@:2}"; do
        host_ask drain "$name" --timeout "$1s"
    done | host_report
}

# host_await_jobs SECONDS: waits until no job runs on this host, except the one that we may be a part of.
host_await_jobs() {
    local deadline=$((SECONDS + $1)) jobs
    while :; do
        jobs=$(systemctl list-units --plain --no-legend --state=activating,running,deactivating 'cx-job-*.service' 2>/dev/null |
            awk -v own="$(</proc/self/cgroup)" '!index(own, "/" $1) {print $1}' | paste -sd ' ') || jobs=""
        [[ -n $jobs && $SECONDS -lt $deadline ]] || break
        sleep 0.5
    done
    jq -nc --arg jobs "$jobs" --arg seconds "$1" 'select($jobs != "") | {service: "jobs", problem: "\($jobs) still runs after \($seconds) s"}' |
        host_report
}

# host_resume SECONDS NAME…: puts them back in the reverse order, if all are healthy: a proxy must get no traffic for a backend
# that is down. Otherwise all stay out, also after a reboot, and the failing checks raise alerts again.
host_resume() {
    local document name names=()
    if document=$(host_check "${@:2}"); then
        for name in "${@:2}"; do names=("$name" "${names[@]}"); done
        host_each resume "$1" "${names[@]}"
        return
    fi
    mapfile -t names < <(jq -r '.services[] | select(.state != "active").service' <<<"$document")
    host_drain_again "$1" "${names[@]}" >/dev/null || true
    for name in $(jq -r '.services[] | select(.problem != null).service' <<<"$document"); do
        host_ask resume "$name" --timeout "$1s" >/dev/null # it refuses, and ends the quiet time
    done
    echo "$document"
    return 1
}
