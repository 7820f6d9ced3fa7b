# rebuild/repairs.bash: what people have changed on the new host of a move; sourced by host.bash. cx-restore lets such repairs
# stay (tools/restore/recover/repairs.h). These files are in $kept:
#
#   repairs/SUBJECT        the repairs that the last restore of a disk or a service has found
#   changed-on-both/       this host's versions of the files that the old host has changed, too, and their `list`
#   changed-on-both/told   the lines of that list that a result has shown
#   work/rewritten         the changes that cx has made itself
#   work/prepared          its time is the end of the first run
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- for cx-restore

# name_placed_list SUBJECT: for a move, gives the plan the list of what it has put in place of that service or disk.
name_placed_list() {
    is_move || return 0
    jq -c --arg kept "$kept" --arg subject "${1//\//%}" --argjson since "$(date -r "$kept/work/prepared" +%s.%N 2>/dev/null || echo null)" '
        .placed = "\($kept)/work/placed-\($subject)"
        | .repairs = {conflicts: "\($kept)/changed-on-both", rewritten: "\($kept)/work/rewritten", waiting: "\($kept)/old", $since}' \
        "$scratch/fates.json" >"$scratch/fates.new"
    mv "$scratch/fates.new" "$scratch/fates.json"
}

# note_rewrite BEFORE AFTER: call it with both versions before cx changes a fetched file, so that this does not count as a repair.
note_rewrite() {
    local before after
    [[ -d $kept/work ]] || return 0
    before=$(sha256sum <"$1") && after=$(sha256sum <"$2") || return
    echo "${before%% *} ${after%% *}" >>"$kept/work/rewritten" && sync "$kept/work/rewritten"
}

# note_prepared: what has appeared until now is the machine's, the packages' or cx's.
note_prepared() {
    if ! is_dry_run && [[ ! -e $kept/work/prepared ]]; then touch "$kept/work/prepared"; fi
}

# note_repairs SUBJECT: after a restore in place.
note_repairs() {
    is_move || return 0
    mkdir -p "$kept/repairs"
    jq -c '.recovery.repairs[]' "$scratch/restore.json" >"$kept/repairs/${1//\//%}"
}

# ---- for the result

# list_untold_conflicts: prints a line of JSON for each.
list_untold_conflicts() {
    local directory=$kept/changed-on-both told=0
    [[ -s $directory/list ]] && ! is_dry_run || return 0
    if [[ -e $directory/told ]]; then told=$(wc -l <"$directory/told" | integer); fi
    tail -n "+$((told + 1))" "$directory/list"
}

# report_conflicts: they are missing until a result has shown them.
report_conflicts() {
    list_untold_conflicts | jq -Rcn --arg line "$recover_line" '[inputs | fromjson?] | reverse | unique_by(.path)[] | {what: "file \(.path)",
        reason: ("it has changed on both servers, and the old one has won. "
            + if .kept then "The version of this server is \(.kept)" else "It was removed or replaced here, and is back" end),
        command: "repeat your change if it is still needed; then: \($line)"}' >>"$scratch/missing"
}

note_conflicts_told() {
    if [[ -n $(list_untold_conflicts) ]]; then cp "$kept"/changed-on-both/{list,told}; fi
}

# add_repairs KEPT: adds `repairs`, `changed_on_both` and their notes to the result on stdin.
add_repairs() {
    if [[ ! -d $1/repairs ]]; then
        cat
        return
    fi
    jq -c --arg kept "$1" --rawfile repairs <(cat "$1"/repairs/* /dev/null) --rawfile conflicts <(cat "$1/changed-on-both/list" 2>/dev/null) '
        def entries: [(. / "\n")[] | fromjson?] | reverse | unique_by(.path);
        def name_some: (.[:12] | join(", ")) + (if length > 12 then " and \(length - 12) more" else "" end);
        .repairs = ($repairs | entries) | .changed_on_both = ($conflicts | entries)
        | .notes += [
            (.repairs | select(. != []) | map(.path + if .change == "changed" then "" else " (\(.change))" end)
                | "These have changed only on this server, and stay so (all: \($kept)/repairs): \(name_some)"),
            (.changed_on_both | select(. != []) | map(.path)
                | "These have changed on both servers, and are as on the old one (see \($kept)/changed-on-both/list): \(name_some)")]'
}
