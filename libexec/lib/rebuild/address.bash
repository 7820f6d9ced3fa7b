# rebuild/address.bash: gives the restored settings this machine's address and network card in place of the old one's, and reports
# what still names those; sourced by host.bash. address.jq pairs the values, ../find-address finds the files, and
# ../address.awk replaces. The files as they were restored stay in $kept/originals.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- the values

# pair_lost_values: prints OLD=NEW for each address and card of the old machine that this one lacks. NEW may be empty.
pair_lost_values() {
    has_rest_backup || return 0
    jq -r --argjson links "$(on_network ip -j -details address)" -f "$lib/rebuild/address.jq" "$facts" \
        --slurpfile routes <({ on_network ip -4 -j route show default && on_network ip -6 -j route show default; } | jq -c '.[]')
}

list_lost_values() { pair_lost_values | cut -d = -f 1; }
list_lost_addresses() { list_lost_values | sed -nE '/^[0-9.]+$|:/p'; }

# list_replacements: prints the pairs that are to be replaced.
list_replacements() {
    if ${option[new_address]} && puts_rest_back; then pair_lost_values | sed '/=$/d'; fi
}

# list_uses_in_text VALUES: prints each use on stdin as the value, a tab and the line.
list_uses_in_text() {
    LC_ALL=C awk -v mode=lines -v "values=${1//$'\n'/ }" -f "$lib/address.awk"
}

# replace_in_text PAIRS: copies stdin to stdout, with the new values.
replace_in_text() {
    LC_ALL=C awk -v mode=replace -v "values=${1//$'\n'/ }" -f "$lib/address.awk"
}

# find_uses PAIRS [OPTION…]: prints each old value and a file that uses it, with a tab between them.
find_uses() {
    local values=()
    [[ -n $1 ]] || return 0
    mapfile -t values <<<"$1"
    timeout "${search_seconds:-0}" "$lib/find-address" "${@:2}" "${values[@]%=*}"
}

# describe_pairs: prints those of stdin as words.
describe_pairs() {
    jq -Rrn '[inputs | sub("="; " by ")] | join(", ")'
}

# ---- the question

# offer_new_address: says what the one question includes. A backup of an earlier release has no list of the files, and that of a
# later one may be a day old.
offer_new_address() {
    local pairs files plain
    pairs=$(pair_lost_values)
    [[ -n $pairs ]] || return 0
    plain=$(sed '/=$/d' <<<"$pairs" | describe_pairs)
    files=$(old_value '[.address_uses[]? | select(.value + "=" | IN($pairs / "\n" | .[] | sub("=.*"; "="))).path] | unique[]
        | gsub("[[:cntrl:]]"; "?")' --arg pairs "$pairs" | name_some)
    if [[ -n $files ]]; then say "these files name the old machine's address or network card, which this one lacks: $files"; fi
    [[ -n $plain ]] && ${option[new_address]} || return 0
    say "in all settings, cx replaces $plain, and keeps the originals. If this host will get the old address later, use --no-new-address"
}

# ---- the replacement

# replace_in_file PAIRS FILE PATH: PATH is where the file belongs. A user may swap it for a link at any time, so it is only copied
# away and moved back, with its owner, mode, ACL and attributes.
replace_in_file() (
    original=$kept/originals$3 copy=$scratch/as-restored draft=$scratch/with-new-address
    enter_parent "$2" || exit
    rm -f "$copy" "$draft"
    cp -a -- "${2##*/}" "$copy" && [[ -f $copy && ! -L $copy ]] && replace_in_text "$1" <"$copy" >"$draft" || exit
    if cmp -s "$copy" "$draft"; then exit 0; fi
    cp --attributes-only --preserve=ownership,mode,xattr "$copy" "$draft" && note_rewrite "$copy" "$draft" || exit
    if ! cmp -s "$copy" "$original"; then
        mkdir -p "${original%/*}" && cp -a --backup=numbered -T "$copy" "$original" && sync "$original" "${original%/*}" || exit
    fi
    if mv -fT "$draft" .cx-new-address~ && sync -f . && mv -fT -- .cx-new-address~ "${2##*/}"; then exit 0; fi
    rm -f .cx-new-address~ "$original"
    exit 1
)

# replace_in_files [OPTION…]: the options are those of find-address. The service that has the paths of --below is stopped.
# report_old_address names a file that can't be written.
replace_in_files() {
    local pairs value path uses
    local -A pairs_of=()
    pairs=$(list_replacements) && uses=$(find_uses "$pairs" "$@") || return
    [[ -n $uses ]] || return 0
    while IFS=$'\t' read -r value path; do
        pairs_of[$path]+=" $(grep "^$value=" <<<"$pairs")"
    done <<<"$uses"
    if [[ ${1-} != --below ]] && has_started_services; then note_restart_needed || return; fi
    for path in "${!pairs_of[@]}"; do
        replace_in_file "${pairs_of[$path]}" "$path" "$path" 2>/dev/null || true
    done
    sync -f /etc "$kept"
}

# take_new_address: a step. The files of a service that are still to come get theirs when they are back.
take_new_address() {
    local name path options=()
    ! is_planned || return 0
    for name in $(list_unfinished_backups | ids_only); do
        if [[ $name == "$rest" ]] || is_part_back "$name" files; then continue; fi
        while IFS= read -r path; do options+=(--without "$path"); done < <(described "$name" '.backup.paths[]?')
    done
    replace_in_files "${options[@]}" || fail_step "the files can't be searched for the old address"
}

# replace_in_service_files NAME
replace_in_service_files() {
    local path options=()
    ${option[new_address]} || return 0
    while IFS= read -r path; do options+=(--below "$path"); done < <(described "$1" '.backup.paths[]?')
    ((${#options[@]} == 0)) || replace_in_files "${options[@]}"
}

# replace_in_untried_files: in the settings of the login and the firewall, which wait for their trial. Those that an earlier run has
# refused for the old address get another one.
replace_in_untried_files() {
    local pairs path
    pairs=$(list_replacements)
    [[ -n $pairs ]] || return 0
    while IFS= read -r path; do
        [[ -f $kept/old$path && ! -L $kept/old$path && -n $(list_uses_in_text "$pairs" <"$kept/old$path") ]] || continue
        forget_refusals "$(<"$kept/tried")"
        set_entry_undone firewall
        if has_started_services; then note_restart_needed; fi
        replace_in_file "$pairs" "$(realpath -- "$kept/old")$path" "$path" || fail_step "$kept/old$path can't be written"
    done < <(sort -u "$kept/tried")
}

# replace_in_loaded_rules: a unit that has added a rule to iptables seldom removes it, and the old rule would come before the new one.
replace_in_loaded_rules() {
    local pairs program rules
    pairs=$(list_replacements)
    for program in iptables ip6tables; do
        rules=$("$program-save" 2>/dev/null) || continue
        [[ -n $(list_uses_in_text "$pairs" <<<"$rules") ]] || continue
        replace_in_text "$pairs" <<<"$rules" | "$program-restore" 2>/dev/null || true # report_old_address names the rule
    done
}

# restart_with_new_address: a step, for a run that has changed files which running programs had read. Nothing says which ones those are.
restart_with_new_address() {
    local unit units=()
    ! is_planned || return 0
    if [[ -d /run/systemd/system ]]; then
        replace_in_loaded_rules
        mapfile -t units < <({ list_restored_units && jq -r '.services[].units[]?' "$scratch/services.json"; } | only_restored | grep -E '\.(service|socket)$')
        systemctl daemon-reload
        switch_each_unit try-restart "${units[@]}" 2>/dev/null # the comparison names what has failed
        while IFS= read -r unit; do
            timeout 5m systemctl --user "--machine=${unit%%/*}@" daemon-reload </dev/null &>/dev/null || continue
            timeout 5m systemctl --user "--machine=${unit%%/*}@" try-restart -- "${unit#*/}" </dev/null &>/dev/null || true
        done < <(old_value '.running[] | select(test("/(?!dbus).*[.](service|socket)$"))')
    fi
    note_restart_done
}

# ---- for the result

# is_switched_off PATH: a site or a setting of a web server to which no link leads.
is_switched_off() {
    local link
    [[ $1 == /etc/*-available/* ]] || return 1
    for link in "${1%-available/*}"-enabled/*; do
        if [[ $link -ef $1 ]]; then return 1; fi
    done
}

# advise_on_value PAIRS VALUE: prints how to get rid of an old value in a file.
advise_on_value() {
    if ! ${option[new_address]} && grep -q "^$2=." <<<"$1"; then
        echo "to replace it: ${recover_line/ --no-new-address/} --new-address"
    else
        echo "put this host's own in its place, and restart what reads the file; then: $recover_line"
    fi
}

# list_live_uses PAIRS: prints the first socket and the first loaded rule that has each old value.
list_live_uses() {
    { ss --no-header --listening --tcp --udp --numeric --processes || true; } 2>/dev/null | tr -s ' ' | list_uses_in_text "$1" | sed 's/^/listener\t/'
    {
        iptables-save || true
        ip6tables-save || true
        nft --stateless list ruleset || true
    } 2>/dev/null | list_uses_in_text "$1" | sed 's/^/rule\t/'
}

# report_live_uses PAIRS WAY_OUT
report_live_uses() {
    local kind value line
    while IFS=$'\t' read -r kind value line; do
        add_missing "$kind with $value" "this host lacks $value, but has this $kind: ${line:0:200}" \
            "change the setting that it comes from, and reboot; then: $recover_line$2"
    done < <(list_live_uses "$1" | awk -F '\t' '!is_told[$1, $2]++')
}

# note_files TEXT LIST: adds a note on the paths of stdin to $scratch/address-notes, and writes them all to the file LIST.
note_files() {
    sort -u >"$2"
    if [[ -s $2 ]]; then echo "$1 (all: $2): $(name_some <"$2")" >>"$scratch/address-notes"; else rm "$2"; fi
}

# report_old_address: searches anew in each run. A rehearsal has no address that would count, and the first step of a move starts nothing.
report_old_address() {
    local pairs uses value path way_out="" is_lack=true
    if is_dry_run || ! puts_rest_back || ! is_disk_back /; then return 0; fi
    if ${option[rehearse]} || is_rest_given_up; then is_lack=false; fi
    pairs=$(pair_lost_values)
    uses=$(find_uses "$pairs")
    if [[ $recovering != "$preparation" ]]; then way_out="; or, if this host gets the old address later: sudo caxton recover --give-up $rest"; fi
    : >"$scratch/address-notes"
    : >"$scratch/named-files"
    while IFS=$'\t' read -r value path; do
        if [[ -z $path ]] || ! $is_lack || is_switched_off "$path"; then continue; fi
        add_missing "file $path" "it names the old machine's $value, which this host lacks" "$(advise_on_value "$pairs" "$value")$way_out"
        echo "$path" >>"$scratch/named-files"
    done <<<"$uses"
    if [[ -n $pairs && -n $way_out ]] && $is_lack; then report_live_uses "$pairs" "$way_out"; fi
    { find "$kept/originals" -type f ! -name '*.~*~' -printf '/%P\n' 2>/dev/null || true; } |
        note_files "These files got this host's address or network card; the originals are in $kept/originals" "$kept/new-address"
    { cut -sf 2 <<<"$uses" && list_mentions; } | { grep -vFxf "$scratch/named-files" || true; } |
        note_files "These files have the old address or network card, and stay as they are" "$kept/old-address"
    set_address_notes "$(<"$scratch/address-notes")"
}

# list_mentions: prints the text files that have an old address. A search of large data would take hours.
list_mentions() {
    { search_seconds=60 find_uses "$(list_lost_addresses)" --all || true; } | cut -f 2
}
