# recover/compare.bash: the end of a recovery, which compares this host with the lost one; sourced by rebuild/host.bash.
# host-facts takes both inventories, and compare.jq judges them. What is missing goes into the result. The rest stays in $kept:
#
#   differences        a line for every difference
#   differences.json   the notes for the result
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# is_skipped_for_hardware UNIT: a condition has kept it from starting. One that misses a file of the team is a lack, though.
is_skipped_for_hardware() {
    [[ $(systemctl show --property ConditionResult,ConditionTimestampMonotonic --value -- "$1" | xargs) == "no "[1-9]* ]] || return 1
    ! systemctl cat -- "$1" | grep -E '^Condition(Path|File|Directory)[A-Za-z]*=[|!]*/(etc|opt|srv|var|home|usr)' >/dev/null
}

# list_excused_units: prints those of the lost host that seem to be absent, but run under another name or are of no use here.
list_excused_units() {
    local unit
    while IFS= read -r unit; do
        if systemctl is-active --quiet -- "$unit" || is_skipped_for_hardware "$unit"; then echo "$unit"; fi
    done < <(old_value '(.running - ($now[0].inventory.unit | keys))[] | select(contains("/") | not)' --slurpfile now "$scratch/inventory.json")
}

# list_named_data: prints the directories in which a program keeps its data under the lost host's name, as RabbitMQ does.
list_named_data() {
    local name path
    name=$(old_value .hostname)
    for path in /var/lib/*/{,*/}*@"${name%%.*}"{,.*}/; do echo "${path%/}"; done
}

# list_filled_volumes: prints the volumes of the lost host's containers that have files here.
list_filled_volumes() {
    local path
    while IFS= read -r path; do
        if [[ -n $(ls -A -- "$path" 2>/dev/null) ]]; then echo "$path"; fi
    done < <(old_value '.inventory.volume[]?')
}

# compare_inventories: writes $scratch/comparison.json. The copy of a rehearsal has no disks or swap of its own, and runs no cron.
# It installs no snaps either, which add_rehearsal names as not tried. A unit that it skips, such as chrony, has no port there.
compare_inventories() {
    read_facts inventory >"$scratch/inventory.json"
    jq -n --rawfile earlier_keys <(list_earlier_keys) --slurpfile old "$facts" --slurpfile new "$scratch/inventory.json" --arg excused "$(list_excused_units)" \
        --arg units "$machine_units" --arg packages "$of_machine" --arg caller "$caller" --arg kept "$kept" \
        --arg named_data "$(list_named_data)" --arg volumes "$(list_filled_volumes)" --argjson is_rehearsal "${option[rehearse]}" '
        def without_snaps: del(.inventory | objects | (.port[]? | select(contains(" snap."))), (.unit | objects | .[keys[] | select(startswith("snap."))]));
        def without_excused_ports: (.inventory | objects | .port | objects) |= with_entries(
            select($new[0].inventory.port[.key] or ((.value / " ")[1] | IN(($excused / "\n")[]) | not)));
        {old: ($old[0] | if $is_rehearsal then .mounts = [] | del((.inventory | objects | .mount, .swap), .listeners[]?.is_lasting)
                                               | without_snaps | without_excused_ports else . end),
         new: $new[0],
         machine: {$units, $packages}, in_charge: ["root", $caller], excused: ($excused / "\n"), named_data: ($named_data / "\n"),
         filled_volumes: ($volumes / "\n"), earlier_keys: ($earlier_keys / "\n"), $kept}' |
        jq -f "$lib/recover/compare.jq" >"$scratch/comparison.json"
}

# waits_for_port: a port may take its time, while no unit has failed.
waits_for_port() {
    jq -e '.missing | any(.is_awaited) and all(.what | startswith("unit ") | not)' "$scratch/comparison.json" >/dev/null
}

# await_comparison: a unit that crashes is active for a moment, so two comparisons in a row must agree.
await_comparison() {
    local deadline=$((SECONDS + timeout)) before=unknown now
    while true; do
        compare_inventories
        now=$(jq -r '.missing[] | "\(.what): \(.reason)"' "$scratch/comparison.json")
        if [[ $now == "$before" ]] && ! waits_for_port; then return 0; fi
        ((SECONDS < deadline)) || return 0
        before=$now
        nap 5
    done
}

# add_compared_missing: each with the ways to go on.
add_compared_missing() {
    local what reason command
    while IFS=$'\x1f' read -r what reason command; do
        if [[ $what == "unit "* && $what != */* ]]; then reason+=". $(quote_units "${what#unit }")"; fi
        command+="; then: $recover_line; or do without: sudo caxton recover --give-up $rest"
        add_missing "$what" "$reason" "$command"
    done < <(jq -r '.missing[] | [.what, .reason, .command] | map(gsub("[[:cntrl:]]"; "?")) | join("\u001f")' "$scratch/comparison.json")
}

# describe_held: prints a sentence on what is off only because other data is not back. The advice for each would mislead.
describe_held() {
    local names
    names=$(jq -r '.missing | map(.what | select(test("^(unit|container|port) "))) | sort_by(startswith("port "))[] | ltrimstr("unit ")' "$scratch/comparison.json" | name_some)
    if [[ -n $names ]]; then echo "Until all data is back or given up, these stay off: $names."; fi
}

# compare_with_lost_host: a step. While the host waits for data, that is what is missing, and the differences are only notes.
compare_with_lost_host() {
    local held=""
    ! is_planned || return 0
    if is_rest_given_up || [[ ! -d /run/systemd/system ]]; then
        outcome=skipped
        return
    fi
    if is_rest_pending; then
        compare_inventories
        held=$(describe_held)
    else
        await_comparison
        add_compared_missing
    fi
    jq -r '.details[] | gsub("[[:cntrl:]]"; "?")' "$scratch/comparison.json" >"$kept/differences"
    jq -c --arg file "$kept/differences" --arg held "$held" --arg unread "$(describe_unread_settings)" '
        [($held, ($unread / "\n")[] | select(. != "")), .notes[]]
        | {notes: (if length > 0 then .[-1] += " All differences: \($file)" else . end), differences: $file}' \
        "$scratch/comparison.json" >"$kept/differences.json"
}

# add_differences KEPT: adds the notes of the last comparison to the result on stdin.
add_differences() {
    if [[ -s $1/differences.json ]]; then
        jq -c --slurpfile compared "$1/differences.json" '.notes += $compared[0].notes | .differences = $compared[0].differences'
    else
        cat
    fi
}
