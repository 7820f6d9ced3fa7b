# runbook.bash: the frame of all runbooks. doc/runbooks.md says how to write one, and which names stay stable.
#
# A runbook defines detect and what else it needs of these functions, and calls run_runbook:
#
#   detect          checks whether something is wrong. Sets found, and calls is_wrong for each symptom
#   diagnose_NAME   looks for the cause; what it writes to $detail is kept as evidence. The list diagnoses has the names in
#                   order
#   conclude        sets cause and explained, and calls add_action, leaves and advise. Without it: add_all_actions
#   mitigate_NAME   does an action. It may run twice, so it first checks what is done already
#   recover_NAME    checks whether the incident is over. The list recoveries has the names in order
#
# Nothing is changed until somebody has agreed to the list of actions: a person at the terminal, or --yes.
# runbook-options has the options and exit statuses of all runbooks.
# shellcheck shell=bash
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=/dev/null # the variables are enough
declare -F parse_options >/dev/null || source "${BASH_SOURCE[0]%/*}/procedure.bash"
# shellcheck source=core/variables.bash
source "${BASH_SOURCE[0]%/*}/core/variables.bash"
# shellcheck source=runbook/variables.bash
source "${BASH_SOURCE[0]%/*}/runbook/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/runbook/steps.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/runbook/looks.bash"

option+=([incident_dir]="" [resume]=false [bundle]=false [recover_timeout]=2m)
runbook_phases="detect diagnose mitigate recover post_incident"
is_about_service=false
wrong_max=100 # symptoms that are listed
pages=${scripts%/*}/runbooks
# The name of its runs. A file may have any name, and under the lock a link is started again by the name of its target.
runbook_name=${script##*/}
runbook_name=${runbook_name//[^A-Za-z0-9._-]/_}

# ---- what conclude and the later functions call

# add_action NAME TEXT…: the function mitigate_NAME will run. The operator is asked to agree to TEXT.
add_action() {
    local IFS=' '
    actions+=("$1")
    action_text["$1"]=${*:2}
}

# leaves TEXT…: the incident is not over, because of TEXT.
leaves() {
    local IFS=' '
    unresolved+=("$*")
}

# advise TEXT…: something that people should do afterwards.
advise() {
    local IFS=' '
    follow_up+=("$*")
}

# is_wrong TEXT: adds a symptom. After wrong_max of them, the others are only mentioned.
is_wrong() {
    if ((${#wrong[@]} < wrong_max)); then
        wrong+=("$1")
    else
        wrong[wrong_max - 1]="and more of the same kind"
    fi
}

# json_list TEXT…: prints a JSON array.
json_list() {
    jq -nc '$ARGS.positional' --args -- "$@"
}

# ---- inspecting nodes and hosts

# inspect_node NODE: sets document to the status that the node's API returns, or reason.
inspect_node() {
    local status=0
    reason=""
    document=$(cx-node status --node "$1" --timeout 5s --json 2>"$scratch/look") || status=$?
    if ((status != 0)) || [[ -z $document ]]; then
        document=null
        note_reason "$scratch/look" "$status" cx-node
        reason=$(<"$scratch/reason")
        : >"$scratch/reason"
    fi
}

# ping_host NODE: sets ping to answers, silent, or untried (no address or no program ping).
ping_host() {
    local address
    ping=untried
    address=$(address_of "$1" 2>/dev/null) || address=""
    : >"$scratch/reason"
    if [[ -n $address ]] && type -P ping >/dev/null; then
        ping=answers
        ping -n -c 1 -W 2 "$address" >/dev/null 2>&1 || ping=silent
    fi
}

# ask_host NODE SECONDS: sets host to the report of the node's host (lib/host-look), or reason. Sets is_late to true when the
# host did not answer in time.
ask_host() {
    local status=0
    reason=""
    is_late=false
    send_host_look
    host=$(CX_REMOTE_TIMEOUT=$2 on_node "$1" bash -s 2>"$scratch/look") || status=$?
    remote_stdin=""
    if ((status != 0)) || ! jq -e . >/dev/null 2>&1 <<<"$host"; then
        host=null
        reason=$(<"$scratch/reason")
        : >"$scratch/reason"
        ((status != 75)) || is_late=true
    fi
}

# inspect_host NODE: sets host, reason and slow. A host that answers ping but is late gets a second try, with four times as
# long.
inspect_host() {
    local seconds=$host_timeout ping is_late
    slow=""
    ask_host "$1" "$seconds"
    $is_late || return 0
    ping_host "$1"
    [[ $ping == answers ]] || return 0
    slow="the host of $1 is slow: it answers ping, but sent no report within $seconds s"
    say "$slow; trying again, for $((4 * seconds)) s"
    ask_host "$1" "$((4 * seconds))"
    ! $is_late || slow="the host of $1 is slow: it answers ping, but sent no report within $((4 * seconds)) s"
}

# on_each SECONDS NODES COMMAND…: runs a command on the hosts of all NODES (names in one word, separated by spaces or
# newlines) at the same time. The output of each is in $scratch/each/NODE; it is empty if there was no answer within SECONDS.
# Never fails.
on_each() {
    CX_REMOTE_TIMEOUT=$1 at_once "$scratch/each" "$2" on_node "${@:3}"
}

# answers_again: true when the API of the node answers.
answers_again() {
    inspect_node "$target"
    blocker=$reason
    [[ $document != null ]]
}

# wait_for_network CONDITION NODES: waits for --heal-timeout until CONDITION sets answer to true. If the network is still cut
# then, tells NODES to rejoin, and tries again.
wait_for_network() {
    local seconds
    seconds=$(seconds_of "${option[heal_timeout]}")
    detail="the network works again" is_change=false
    await_quietly "$seconds" "$1"
    ! $answer || return 0
    on_each 10 "$2" cx-gossip rejoin --timeout 5s --json
    await_quietly "$((seconds < 15 ? seconds : 15))" "$1"
    is_change=$answer
    detail="the network was still cut after ${option[heal_timeout]}; the nodes were asked to rejoin"
}

# member_of NODE: sets member to alive, suspect, failed, left, leaving, or absent when there is no such member. Empty when
# the gossip agent of this host does not answer.
member_of() {
    member=$({ list_members | jq -r --arg node "$1" \
        '[.members[] | select(.node_id == $node).status][0] // "absent"'; } 2>/dev/null) || member=""
}

# await_quietly SECONDS COMMAND…: calls COMMAND until it sets answer to true, or SECONDS have passed. Then answer is false,
# and nothing fails.
await_quietly() {
    local deadline=$((SECONDS + $1)) last_message=$SECONDS
    shift
    answer=false
    while :; do
        "$@"
        if $answer || ((SECONDS >= deadline)); then
            return 0
        fi
        if ((SECONDS - last_message >= 10)); then
            last_message=$SECONDS
            say "waiting${blocker:+: $blocker}"
        fi
        nap 0.3
    done
}

# ---- messages: none that was acknowledged may be lost

# count_messages: sets counts to
# {"nodes":{NODE:{source,accepted_total,lost,queued,in_flight,done,failed,delayed,cancelled}},"unknown":[NODE…]}. The numbers come from the
# node's API, or from its databases when it does not run (`cx-node check` on its host). A runbook about a service does not wait
# for such a host, and ends well without its numbers.
count_messages() {
    local name row list missing
    list=$({ list_members | jq -r '.members[] | select(.tags.role == "node" or .tags.version != null)
        | select(.status != "left") | .node_id'; } 2>/dev/null) || list=""
    counts=$({ cx-queue messages stats --all --timeout 10s --json 2>/dev/null || true; } | jq -c '
        {nodes: ([.nodes[]? | {key: .node_id, value: ({source: "api"} + {accepted_total, lost, queued, in_flight, done, failed}
            + ({delayed, cancelled} | map_values(. // 0)))}]
            | from_entries), unknown: []}')
    [[ -n $counts ]] || counts='{"nodes":{},"unknown":[]}'
    missing=$(jq -r --arg list "$list" '($list | split("\n")) - (.nodes | keys) | .[]' <<<"$counts")
    for name in $missing; do
        row=$({ $is_about_service || CX_REMOTE_TIMEOUT=15 on_node "$name" cx-node check --json || true; } 2>/dev/null |
            jq -c '.messages | if . then {source: "disk", accepted_total, lost, queued, in_flight, done, failed}
                + ({delayed, cancelled} | map_values(. // 0)) else empty end' 2>/dev/null) || row=""
        : >"$scratch/reason"
        if [[ -n $row ]]; then
            counts=$(jq -c --arg node "$name" --argjson row "$row" '.nodes[$node] = $row' <<<"$counts")
        else
            counts=$(jq -c --arg node "$name" '.unknown += [$node]' <<<"$counts")
        fi
    done
}

# judge_messages BEFORE AFTER: compares two results of count_messages. Sets verdict to {"lost":N,"text":…}; lost is null when
# a node could not be read. Lost are messages that a node had accepted, but that it has neither kept nor purged, and messages
# that are missing in its total.
judge_messages() {
    verdict=$(jq -nc --argjson before "$1" --argjson after "$2" -f "$lib/runbook/lost_messages.jq")
}

recover_messages() {
    count_messages
    messages_after=$counts
    judge_messages "$messages_before" "$messages_after"
    [[ $(type -t amend_verdict) != function ]] || amend_verdict # of the runbook, if it has one
    detail=$(jq -nc --argjson verdict "$verdict" --argjson after "$messages_after" '$verdict + {after: $after}')
    jq -e --argjson is_about_service "$is_about_service" '.lost == 0 or (.lost == null and $is_about_service)' <<<"$verdict" >/dev/null ||
        leaves "$(jq -r .text <<<"$verdict")"
}

# ---- the lock

# take_lock [FOLDER]: locks the cluster, so that no other procedure changes it. FOLDER: that of the run to resume. Without a
# majority the cluster can't be locked, but runbooks are needed there, too. Then only this host is locked, with a message.
take_lock() {
    local status=0 code wait=0s runs
    [[ -z ${1-} ]] || wait=40s # until the lock of the interrupted run has expired
    if ! holds_lock cluster; then
        [[ -z ${1-} ]] || clear_dead_lease "$1"
        cx-lock run cluster --ttl 10s --wait "$wait" --reason "runbook" -- true 2>"$scratch/lock" || status=$?
        if ((status != 0)); then
            code=$(tail -n 1 "$scratch/lock" | jq -r '.error.code // ""' 2>/dev/null) || code=""
            if [[ $code == busy ]]; then
                give_up busy "$(jq -r .error.message <"$scratch/lock")" "try again when it has ended"
            fi
            runs=$(runs_directory)
            mkdir -p "$runs"
            lock_file 7 "$runs/.lock" 0 || give_up busy "another runbook is running on this host" "$runs/.lock"
            say "the cluster can't be locked (${code:-status $status}); only this host is locked"
            return
        fi
    fi
    hold_lock cluster 5s
}

# ---- the phases

# may_change: true when this call may run actions.
may_change() {
    ! is_dry_run && [[ ${option[phase]} == @(|mitigate) ]]
}

# ask_for_consent: sets agreed: by --yes, or by asking the person at the terminal. A program without --yes has not agreed: it
# can't know what the runbook will do.
ask_for_consent() {
    local reply name text="${0##*/}: ${explained:-$cause}. These actions are planned:"
    agreed=true
    ! ${option[yes]} || return 0
    agreed=false
    can_ask || return 0
    ! is_on_terminal || text="These actions are planned:" # the cause stands above
    for name in "${actions[@]}"; do
        text+=$'\n'"  - ${action_text[$name]}"
    done
    ask "$text"$'\n'"Go on? [y/N] "
    [[ $reply != [yY]* ]] || agreed=true
}

record_found() {
    detail=$(wrong_and_found)
}

# wrong_and_found: prints both as JSON. It uses no arguments: for many agents the text would be too long.
wrong_and_found() {
    jq -c --rawfile wrong <(printf '%s\n' "${wrong[@]}") '{wrong: (($wrong | split("\n")) - [""]), found: .}' <<<"$found"
}

record_cause() {
    detail=$(jq -nc --arg cause "$cause" --arg text "$explained" --argjson actions "$(action_list)" \
        --argjson unresolved "$(json_list "${unresolved[@]}")" \
        '{cause: (if $cause == "" then null else $cause end), text: $text, actions: $actions, unresolved: $unresolved}')
}

action_list() {
    local name texts=()
    for name in "${actions[@]}"; do
        texts+=("${action_text[$name]}")
    done
    json_list "${texts[@]}"
}

record_messages() {
    count_messages
    detail=$counts
    [[ -n $messages_before ]] || messages_before=$counts # a resumed run has its first numbers already
}

collect_bundle() {
    local result status=0
    result=$(answer cx-bundle collect --all --output "$run_dir/debug-$run_id.tar.gz" --json) || status=$?
    if ((status == 0)); then
        detail=$(jq -c '{output, bytes, sha256}' <<<"$result")
    else
        outcome=skipped detail=$(<"$scratch/reason") # go on without it: the incident is more urgent
        : >"$scratch/reason"
    fi
}

# list_naming_checks: prints the messages of the failing checks for which `caxton status` names this runbook, in one line.
# Nothing if the caller has set limits or places other than those of the checks.
list_naming_checks() {
    local name
    for name in "${!given[@]}"; do
        [[ $name != @(*threshold|*limit|latency|max_age|policy|repo|before) ]] || return 0
    done
    { cx-health all --all --json 2>/dev/null || true; } | jq -r --arg command "caxton runbook $runbook_name${target:+ $target}" \
        --arg node "$($is_about_service || echo "$target")" --arg here "$(local_node)" '
        [(.advice[]? | select((.command | ltrimstr("sudo ")) == $command and (.node_id // $here) == $here)) as $advice
            | .checks[] | select(.name == $advice.check and .status != "ok" and (($advice.node_id // $node) as $id | $id == "" or $id == .node_id))
            | "\(.name)\(if .node_id then " on \(.node_id)" else "" end): \(.message)"] | unique | join("; ") | gsub("[[:cntrl:]]"; " ")'
}

phase_detect() {
    local failing
    run_step detect symptoms "$target" record_found
    run_step detect messages "" record_messages
    if [[ ${#wrong[@]} == 0 ]] && ! ${resumed:-false}; then
        failing=$(list_naming_checks)
        [[ -z $failing ]] || finish found "this runbook finds nothing to repair, but a check still fails: $failing"
        finish nothing_wrong "nothing is wrong${target:+ with $target}; nothing was changed"
    fi
    [[ ${option[phase]} != detect ]] || finish found "$(join_list "${wrong[@]}")"
}

# add_all_actions: each mitigate_NAME is an action, in the order of the file, and its NAME says what it does.
add_all_actions() {
    local name
    explained=$(join_list "${wrong[@]}")
    for name in $(
        shopt -s extdebug # declare then prints the line of a function
        for action in $(compgen -A function mitigate_); do declare -F "$action"; done | sort -sn -k 2,2 | cut -d ' ' -f 1
    ); do
        name=${name#mitigate_}
        add_action "$name" "${name//_/ }"
    done
}

phase_diagnose() {
    local name
    for name in "${diagnoses[@]}"; do
        run_step diagnose "$name" "$target" "diagnose_$name"
    done
    if declare -F conclude >/dev/null; then conclude; else add_all_actions; fi
    run_step diagnose cause "$target" record_cause
    [[ ${option[phase]} != diagnose ]] || finish found "${explained:-$cause}"
}

# run_action: an action counts as a change, also when it fails halfway, unless it says that it was none.
run_action() {
    local before=$changed
    changed=true is_change=true
    "mitigate_$step"
    if ! $is_change || [[ $outcome == skipped || $detail == "[]" ]] || jq -e '.changed == false' <<<"$detail" >/dev/null 2>&1; then
        changed=$before
    fi
}

phase_mitigate() {
    local name
    if is_dry_run; then
        for name in "${actions[@]}"; do
            node=$target record mitigate "$name" planned "${action_text[$name]}"
            changed=true
        done
        finish planned "${explained:-$cause}"
    fi
    if ((${#actions[@]} == 0)); then
        recover_seconds=0 # nothing was changed, so waiting does not help
        return
    fi
    ask_for_consent
    if ! $agreed; then
        for name in "${actions[@]}"; do
            node=$target record mitigate "$name" planned "${action_text[$name]}"
        done
        finish not_confirmed "nobody agreed to: $(join_list "$(action_list | jq -r 'join("; ")')")"
    fi
    ! ${option[bundle]} || run_step diagnose bundle "" collect_bundle
    for name in "${actions[@]}"; do
        mitigated=true
        run_step mitigate "$name" "$target" run_action
    done
    [[ ${option[phase]} != mitigate ]] || finish mitigated "the actions are done; --phase recover checks the result"
}

phase_recover() {
    local name
    for name in "${recoveries[@]}"; do
        run_step recover "$name" "$target" "recover_$name"
    done
    run_step recover messages "" recover_messages
    if ((${#unresolved[@]})); then
        finish not_ended "$(join_list "${unresolved[@]}")"
    fi
    ! $is_about_service || finish ended "$target is healthy again: the incident is over${explained:+ ($explained)}"
    finish ended "the incident is over${explained:+ ($explained)}; $(jq -r .text <<<"$verdict")"
}

# join_list TEXT…: prints all, separated by semicolons.
join_list() {
    local text
    printf -v text '%s; ' "$@"
    printf '%s\n' "${text%; }"
}

# recover_symptoms: waits until detect finds nothing wrong, for --recover-timeout at most.
recover_symptoms() {
    await_quietly "$recover_seconds" detect_again
    detail=$(wrong_and_found)
    $answer || {
        outcome=failed
        leaves "$(join_list "${wrong[@]}")"
    }
}

# detect_again: sets answer to true when detect finds nothing wrong.
detect_again() {
    local code
    wrong=()
    find_symptoms
    ! lacks_evidence || is_wrong "$reason"
    answer=false
    [[ ${#wrong[@]} != 0 ]] || answer=true
    blocker=$(join_list "${wrong[@]}")
}

# ---- the end

# finish OUTCOME TEXT: writes the incident record and the last record of the run, and ends the script.
finish() {
    local status=0 state='done' page=""
    step=""
    case $1 in
        found | not_ended) status=1 ;;
    esac
    [[ $1 != not_ended ]] || state=failed
    case $1 in
        nothing_wrong | planned | found) ;;
        *)
            write_incident "$1" "$2"
            page=$incident
            ;;
    esac
    end_run "$state" "$(jq -nc --arg outcome "$1" --arg text "$2" --arg page "$page" \
        '{outcome: $outcome, text: $text, incident: (if $page == "" then null else $page end)}')"
    if is_on_terminal; then
        print_verdict "$1" "$2" "$page"
        [[ $1 != not_confirmed ]] || set -- "$1" "nobody agreed to these actions"
    else
        "$( ((status == 0)) && echo say || echo complain)" "$2${page:+; incident record: $page}"
    fi
    if [[ $1 == not_confirmed ]]; then
        can_ask || give_up usage "$2" "add --yes, which agrees to all actions"
        give_up busy "$2" "--yes agrees to all actions"
    fi
    exit "$status"
}

# on_failure REASON: core/journal.bash calls it when a step has failed. The incident record then says that the incident is not
# over.
on_failure() {
    [[ -n ${messages_before-} ]] || return 0
    unresolved+=("${phase} ${step:-}: ${1:-failed}")
    if write_incident not_ended "$(join_list "${unresolved[@]}")"; then
        say "not ended; $incident"
    else
        say "not ended; no incident record could be written"
    fi
}

# write_incident OUTCOME TEXT: writes the incident record, as a page in Markdown and as JSON. Sets incident to the path of
# the page. Returns an error status also where `set -e` is off.
write_incident() {
    local folder=${option[incident_dir]}
    incident=""
    ! is_dry_run || return 0
    [[ -n $folder ]] || ! is_workstation || folder=$run_dir
    [[ -n $folder ]] || folder=$(cx-config get data_dir --raw)/incidents || return
    records "$run_dir" | jq -s --slurpfile run "$run_dir/run.json" --arg outcome "$1" --arg text "$2" \
        --arg runbook "$runbook_name" --arg cause "$cause" --arg explained "$explained" --arg cluster "$(cx-config get cluster --raw)" \
        --arg now "$(utc_time)" --arg node "$target" --arg run_dir "$run_dir" \
        --argjson before "${messages_before:-null}" --argjson after "${messages_after:-null}" \
        --argjson verdict "${verdict:-null}" --argjson wrong "$(json_list "${first_wrong[@]}")" \
        --argjson texts "$(action_texts)" --argjson unresolved "$(json_list "${unresolved[@]}")" \
        --argjson follow_up "$(json_list "${follow_up[@]}")" -f "$lib/runbook/incident.jq" >"$scratch/incident" || return
    incident_page "$scratch/incident" >"$scratch/page" || return
    # When the folder can't be written, as on a full disk, the record goes into the folder of the run.
    save_incident "$folder" 2>/dev/null || save_incident "$run_dir" || return
    [[ -n ${option[incident_dir]} ]] || keep_newest_records "$folder" 1000 2>/dev/null || true # the next runbook tries again
}

save_incident() { # FOLDER
    write_file "$1/$run_id.json" <"$scratch/incident" && write_file "$1/$run_id.md" <"$scratch/page" || return
    incident=$1/$run_id.md
}

action_texts() {
    local name pairs=()
    for name in "${!action_text[@]}"; do
        pairs+=("$name" "${action_text[$name]}")
    done
    jq -nc '[$ARGS.positional | range(0; length; 2) as $at | .[$at:$at + 2] | select(. != []) | {key: .[0], value: .[1]}] | from_entries' \
        --args -- "${pairs[@]}"
}

# incident_page FILE: prints the incident record in Markdown.
incident_page() {
    jq -r -f "$lib/runbook/incident_page.jq" "$1"
}

# ---- main

# check_arguments [needs_node|needs_service]: sets target and recover_seconds.
check_arguments() {
    local kind=${1-} list="caxton cluster members"
    [[ $kind != needs_service ]] || is_about_service=true
    recover_seconds=$(seconds_of "${option[recover_timeout]}")
    if [[ -n ${option[phase]} && " $runbook_phases " != *" ${option[phase]} "* ]]; then
        give_up usage "no such phase: ${option[phase]}" "one of ${runbook_phases// /, }"
    fi
    if ${option[resume]}; then
        return
    fi
    if [[ -n $kind ]]; then
        kind=${kind#needs_}
        if [[ ${option[phase]} == detect ]]; then take_ids "$kind" each --needs-input; else take_ids "$kind" each; fi
        target=${arguments[0]-}
        [[ $kind == node ]] || list="caxton health services --all"
        is_id "$target" || give_up usage "which $kind?" "$typed_name ${kind^^}; $list names them"
        ((${#arguments[@]} == 1)) || give_up usage "unexpected argument ${arguments[1]}" "$typed_name --help"
    else
        no_arguments
    fi
}

# print_last_incident: prints the incident record of the last run as JSON.
print_last_incident() {
    run_dir=$(find_run "$runbook_name")
    [[ -n $run_dir ]] || give_up not_found "this runbook has not run yet" "$(runs_directory)"
    local file
    file=$(records "$run_dir" | jq -rs 'map(select(.phase == "run")) | last | .detail.incident? // ""')
    [[ -n $file && -e $file ]] || give_up not_found "the last run has written no incident record" "$run_dir"
    as_owner "$file" cat "${file%.md}.json" | print_document
}

# run_runbook [needs_node|needs_service]: runs all phases. The script takes the name of a node, or of a service.
# shellcheck disable=SC2120 # the argument is optional
run_runbook() {
    $has_parsed || parse_options "${script_arguments[@]}"
    declare -F detect >/dev/null || give_up invalid "$script has no function detect" "/usr/share/doc/cx/doc/runbooks.md shows a whole runbook"
    check_arguments "$@"
    resumed=false messages_after=null first_wrong=()
    if [[ ${option[phase]} == post_incident ]]; then
        print_last_incident
        return
    fi
    need_rights
    # A workstation sees the cluster only through a node. If none answers, that error is all that can be said.
    ! is_workstation || cx-gossip status --json >/dev/null
    if ${option[resume]}; then
        resume_runbook
    else
        find_symptoms
        need_evidence
        # detect needs no lock. If there is something to do, the script starts again under the lock, and detects again.
        if ((${#wrong[@]})) && may_change && { ${option[yes]} || can_ask; }; then
            take_lock
        fi
        begin_run "$runbook_name" "$(jq -nc --arg node "$target" --arg phase "${option[phase]}" '{node_id: $node, phase: $phase}')"
    fi
    first_wrong=("${wrong[@]}")
    if [[ ${option[phase]} == recover ]]; then
        run_step detect messages "" record_messages
        phase_recover
    fi
    phase_detect
    if ((${#wrong[@]})); then # nothing is wrong any more if an interrupted run has done its work
        phase_diagnose
        phase_mitigate
    fi
    phase_recover
}

# resume_runbook: starts from the beginning, since much may have changed. Only the message counts from before the first
# change are taken from the interrupted run.
resume_runbook() {
    run_dir=$(find_run "$runbook_name" "${arguments[0]-}")
    [[ -n $run_dir ]] || give_up not_found "there is no run to resume" "$(runs_directory)"
    [[ $(run_fact state) != 'done' ]] || { show_done_run && exit 0; }
    target=$(parameter node_id)
    take_lock "$run_dir"
    resume_run
    step_status=()
    resumed=true
    messages_before=$(records "$run_dir" | jq -cs '[.[] | select(.phase == "detect" and .step == "messages" and .status == "ok").detail][0] // empty')
    find_symptoms
}
