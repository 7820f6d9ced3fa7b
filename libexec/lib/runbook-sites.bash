# runbook-sites.bash: what the runbook service-down does for websites. site-look gathers and judges the evidence on a site's host.
# shellcheck shell=bash
# shellcheck source=core/variables.bash
source "${BASH_SOURCE[0]%/*}/core/variables.bash"
# shellcheck source=runbook/variables.bash
source "${BASH_SOURCE[0]%/*}/runbook/variables.bash"

sites_max=8 # that are looked at; when more fail, they have one cause

# find_site_checks NAME: prints {checks} of a site, which is named as in a browser or by a check. False if there is none.
find_site_checks() {
    { cx-health services websites --all --json 2>/dev/null || true; } | jq -ce --arg name "$1" '
        ($name | ascii_downcase | sub("^https?://"; "") | sub("/*([?#].*)?$"; "")) as $wanted | [.checks[] | select(.site)]
        | first(map(select((.site | ascii_downcase) == $wanted or (.name | IN($name, "websites." + $name)))),
                map(select(.site | ascii_downcase | sub("[:/].*"; "") == $wanted)) | select(. != []) | map(.site)) as $sites
        | {checks: map(select(.site | IN($sites[])))}'
}

# refuse_unwatched NAME: a site that was added after the setup has no check.
refuse_unwatched() {
    local host=${1#*://}
    give_up not_found "no check watches a service or a site with the name $1" \
        "caxton services --all lists the checks. To watch a site: sudo caxton setup --watch-site $(printf %q "${host%%[:/]*}")"
}

# ask_sites_now FILE: runs the checks of the sites in FILE, and puts their failures there. What the hosts publish may be a minute old.
ask_sites_now() {
    local name checks
    for name in $(jq -r '[.checks[] | select(.site).node_id] | unique[]' "$1" | ids_only); do
        checks=$({ on_node "$name" bash -c 'cx-health run-checks websites --once --json || (($? == 1))' 2>/dev/null || true; } </dev/null |
            jq -c --slurpfile published "$1" --arg node "$name" '
                ([.services[].checks[]? | select(.status == "critical") | {"websites.\(.name)": {status, message}}] | add) as $failures
                | $published[0] | .checks[] |= if .node_id == $node then . + $failures[.name] else . end') || checks=""
        if [[ -n $checks ]]; then echo "$checks" >"$1"; fi
    done
    : >"$scratch/reason"
}

# find_visitor_errors NAME: prints {checks} for the warning that the site's visitors get errors. False if there is none.
find_visitor_errors() {
    { command cx-health node --all --timeout 10s --json 2>/dev/null || true; } | jq -sce --arg name "$1" '
        ($name | ascii_downcase | sub("^https?://"; "") | sub("[:/].*"; "")) as $site
        | [.[].checks[]? | select(.name == "visitor_errors") | . as $check | .findings[]? | select((.part | IN($check.parts[]?)) and any(.hosts[]?; . == $site))
           | {name: $check.name, node_id: $check.node_id, status: $check.status, message, $site}] | select(. != []) | {checks: .}'
}

has_only_sites() {
    jq -e '.checks != [] and all(.checks[]; .site and .node_id)' <<<"$found" >/dev/null
}

# find_last_pass NODE SITE: prints when all checks of the site last passed. 0: that is not known.
find_last_pass() {
    # shellcheck disable=SC2016 # expanded on the host
    { on_node "$1" bash -c 'cat "$(cx-config get run_dir --raw)-services/results.json"' 2>/dev/null || true; } | jq -r --arg site "$2" '
        [.services[].checks[]? | select(.site == $site).passed_at | strings | .[:19] + "Z" | fromdate] | min' 2>/dev/null |
        integer 0
}

# find_alert_start SITE: prints a time just before the site's failure, by its alert, which begins up to three minutes later. 0: none fires.
find_alert_start() {
    { cx-health alerts --json 2>/dev/null || true; } | jq -r --arg site "$1" '
        [.alerts[] | select(.name == "service_down").parts[]? | select(.part == $site).since[:19] + "Z" | fromdate - 180] | min' 2>/dev/null |
        integer 0
}

# look_at_site NODE SITE SYMPTOM: prints the answer of site-look, with node_id. NODE checks the site, and another host may serve it.
look_at_site() {
    local since name look problem="no web server or other program of the hosts is known to serve it"
    since=$(find_last_pass "$1" "$2")
    ((since > 0)) || since=$(find_alert_start "$2") # a restart makes the daemon of the checks forget
    for name in "$1" $(cluster_nodes | grep -vxF "$1" || true); do
        # shellcheck disable=SC2016 # expanded on the host
        if ! look=$(CX_REMOTE_TIMEOUT=120 on_node "$name" bash -c 'exec "$(caxton --library)/site-look" "$@"' look "$2" "$since" "$3"); then
            problem="$name can't be looked at: $(<"$scratch/reason")"
        elif jq -ce --arg node "$name" 'objects | .node_id = $node' <<<"$look"; then
            return
        fi
    done
    jq -nc --arg node "$1" --arg site "$2" --arg problem "$problem" '{node_id: $node, $site, cause: "unknown", text: "cx does not know the cause: \($problem)"}'
}

# diagnose_sites: the evidence keeps the form that it has for a service, and each host's gains `sites`.
diagnose_sites() {
    local name site symptom label text
    : >"$scratch/sites"
    while IFS=$'\t' read -r name site symptom; do
        if [[ $symptom == *certificate\ @(ends\ in|has\ expired)* ]]; then
            look_at_site "$name" "$site" "$symptom" </dev/null | jq -c 'select(.cause == "certificate")
                // {node_id, site, cause: "certificate", text: "its certificate ends, or has ended: renew it, as by sudo certbot renew, and reload its web server"}'
        elif [[ $symptom == *"its name can't be resolved"* && $symptom != *" leads to "* ]]; then # after a redirect, the name is another one
            jq -nc --arg node "$name" --arg site "$site" '{node_id: $node, $site, cause: "dns",
                text: "DNS gives no address for it, so the check has not reached its web server. Its record is gone, its domain has expired, or DNS fails on \($node)",
                advice: ["if this finds other names, but not this one, see to its record or domain: getent hosts \($site | sub("[:/].*"; "") | @sh)"]}'
        else
            look_at_site "$name" "$site" "$symptom" </dev/null
        fi | jq -c -L "$lib/jq" 'include "log_text"; (.text, .advice[]?, .screen[]?[]) |= harmless' >"$scratch/site"
        : >"$scratch/reason"
        cat "$scratch/site" >>"$scratch/sites"
        while IFS=$'\t' read -r label text; do
            if is_on_terminal; then print_labeled "$label" "$text"; else say "$label: $text"; fi
        done < <(jq -r 'select(.screen) | ["site", "\(.site) on \(.node_id)"], .screen[] | join("\t")' "$scratch/site")
    done < <(jq -r --argjson max "$sites_max" '.checks | group_by(.site)[:$max][] | [.[0].node_id, .[0].site, (map(.message) | join("; "))] | @tsv' <<<"$found")
    detail=$(jq -sc 'group_by(.node_id) | map({key: .[0].node_id, value: {units: [], log: [], own_lines: [], others: [], sites: .}}) | from_entries' "$scratch/sites")
}

conclude_sites() {
    local line restarts
    local sentence='"\(.site): \(.text)"'
    cause=$(jq -rs '.[0].cause' "$scratch/sites")
    # Programs know these words for the service as a whole. The evidence has the cause of each site.
    if [[ $target == websites && $cause != certificate ]]; then
        cause=$(jq -r 'if all(.checks[]; .message | test(" answers 50[24]")) then "behind_proxy" else "no_unit" end' <<<"$found")
    fi
    explained=$(jq -rs "map($sentence) | join(\"; \")" "$scratch/sites")
    while IFS= read -r line; do leaves "$line"; done < <(jq -r "select(.restart | length == 0) | $sentence" "$scratch/sites")
    while IFS= read -r line; do advise "$line"; done < <(jq -rs --arg here "$(local_node)" '.[] | .node_id as $node | .advice[]?
        | sub("disk-full NODE$"; "disk-full " + $node) | if $node == $here then . else "on \($node), " + . end' "$scratch/sites")
    if ! is_on_terminal; then # a terminal gets these at the end
        for line in "${follow_up[@]}"; do say "next: $line"; done
    fi
    restarts=$(jq -rs '[.[] | select(.restart | length > 0) | (.restart[-1] | if index("reload-or-restart") then "reload" else "restart" end) + " \(.restart[-1][-1]) on \(.node_id)"]
        | unique | join(", ")' "$scratch/sites")
    [[ -z $restarts ]] || add_action restart_programs "$restarts"
}

# fail_restart TEXT: the action has failed, so nobody waits for its effect.
fail_restart() {
    leaves "$1"
    : >"$scratch/reason"
    outcome=failed detail=$1 recover_seconds=0
}

# Each command goes back to the host that has proposed it. systemd and Docker call a start good although the program ends a moment later.
mitigate_restart_programs() {
    local words state
    detail=$(jq -sc 'map(select(.restart | length > 0).node_id) | unique' "$scratch/sites")
    while IFS=$'\t' read -ra words; do
        on_node "${words[@]}" >/dev/null </dev/null || [[ ${words[*]} == *reset-failed* ]] || fail_restart "${words[0]}: $(<"$scratch/reason")"
        : >"$scratch/reason"
    done < <(jq -rs 'map({node_id, restart}) | unique[] | [.node_id] + .restart[]? | @tsv' "$scratch/sites")
    [[ $outcome != failed ]] || return 0
    nap 3
    while IFS=$'\t' read -ra words; do
        state=$(on_node "${words[@]}" </dev/null 2>/dev/null) || true
        : >"$scratch/reason"
        [[ $state != @(failed|inactive|activating|exited|restarting) ]] || fail_restart "${words[0]}: ${words[-1]} has ended again right after its start"
    done < <(jq -rs 'map(select(.confirm) | [.node_id] + .confirm) | unique[] | @tsv' "$scratch/sites")
}
