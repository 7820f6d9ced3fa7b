# move/take-back.bash: the way back after a finished move, on the old host; sourced by move. taken-back.bash has the new host's part.
#
# This host succeeds the new one as a recovered host would, but restores only the keys that old-keys.bash has deleted. Its progress is
# CONFIG.taking-back: {format: 1, code, addresses, pending, done}, with the hand-over's code, this host's addresses, and the entries of the steps.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- before anything is changed

# is_taking_back: an earlier run has begun. The hand-over's note ends before the last steps.
is_taking_back() {
    [[ -e $CX_CONFIG.taking-back ]] && { [[ -z $note ]] || [[ $(jq -r .code "$CX_CONFIG.taking-back") == "$(hand_over_value .code)" ]]; }
}

need_successor() {
    local successor=no
    if has_code; then look_for_successor; fi
    [[ -n $note ]] || give_up not_found "this host has not handed over" "run this on the old server of a finished move"
    [[ $successor != no ]] || give_up exists "no new server has taken over" "sudo caxton move --undo"
    [[ $successor == yes ]] || give_up unavailable "the storage can't tell whether the new server has taken over: $successor" "run this again when it answers"
}

# look_at_storage: the new server may read any location, and has its revocations in each.
look_at_storage() {
    local others
    need_own_kit "$kit_dir"
    survey_storage
    note_host
    others=$({ list_known_nodes && jq -r '.members // {} | keys[]' "$scratch/host.json"; } | sort -u | grep -vFx -- "${option[node_id]}" | name_some) || true
    [[ -z $others ]] || give_up invalid "a move can't be taken back in a cluster, and this one also has $others" \
        "move the host again, to this machine with a fresh Debian"
}

# list_successor_addresses: prints those of the new server, unless it has got this one's. The storage may know only a private one.
list_successor_addresses() {
    local address
    for address in $(hand_over_value '[.forward.address, ($host[0].advertise_addr | strings | sub(":[0-9]+$"; "") | ltrimstr("[") | rtrimstr("]"))]
        | unique[] | strings' --slurpfile host "$scratch/host.json"); do
        [[ " $(hostname -I) $(own_value advertise_addr | sed -E 's/:[0-9]+$//; s/[][]//g') " == *" $address "* || $address == @(127.*|::1) ]] || echo "$address"
    done
}

# list_answers ADDRESS…: prints each port of this host that is open there, and each of its sites that answers where DNS leads.
list_answers() {
    local address port url pids=()
    for address; do
        for port in $(jq -r '[22, (.inventory.port // {} | to_entries[] | select(.value | startswith("public")).key | select(endswith("/tcp"))
            | rtrimstr("/tcp") | tonumber)] | unique[]' "$facts"); do
            if takes_connection "$address" "$port" 3; then echo "port $port of $address"; fi &
            pids+=($!)
        done
    done
    while IFS= read -r url; do
        if curl --disable --silent --fail --insecure --globoff --noproxy '*' --max-time 3 --output /dev/null --url "$url"; then echo "$url"; fi &
        pids+=($!)
    done < <(jq -r '[.worked.sites // {} | keys[] | capture("^(?<site>https?://)([^/?#]*@)?(?<host>[^/?#]+)") | .site + .host] | unique | .[:20][]' "$facts")
    ((${#pids[@]} == 0)) || wait "${pids[@]}"
}

# has_own_ssh_key ADDRESS: a move takes the host keys along, so no stranger has got that address.
has_own_ssh_key() {
    local port
    for port in $(list_ssh_ports); do
        if [[ $(ask_host_key "$1" "$port") == same ]]; then return 0; fi
    done
    return 1
}

refuse_living_successor() {
    local address addresses reason message="the new server still answers" hint="switch it off, and run this again"
    tick "ask whether the new server is off"
    mapfile -t addresses < <(list_successor_addresses)
    reason=$(list_answers "${addresses[@]}" </dev/null | sort | name_some)
    [[ -n $reason ]] || return 0
    for address in "${addresses[@]}"; do
        if has_own_ssh_key "$address"; then give_up busy "$message: $reason" "$hint"; fi
    done
    unless_forced busy "$message" "$hint. If it is off, and that is a cache or a stranger, add --force"
}

confirm_take_back() {
    say "all that the new server has taken since the hand-over stays behind there: this server goes on with its own, older data"
    confirm "Is the new server switched off, and shall ${option[node_id]} serve from here again?"
}

# ---- steps

draft_way_back() {
    hand_over_value '{format: 1, code, addresses: [$facts[0].addresses[] | select(.is_own).address], pending: [], done: []}' -c --slurpfile facts "$facts"
}

note_way_back() {
    end_forwarding
    ! is_planned || return 0
    is_taking_back || draft_way_back | write_public "$recovering"
}

# take_in_revocations: what was revoked on the new server stays so. The CA gets its key from the kit, and goes on with its own records.
take_in_revocations() {
    local lists
    step_has_work "revocations of the new server" || return 0
    mapfile -t lists < <(jq -r '.crls[]' "$scratch/survey.json")
    install_ca "$kit_dir" "$(new_ca_directory)" "${lists[@]}"
    note_step_done "revocations of the new server"
}

# list_new_keys: prints the signing keys in the storage that this host has never had, and has not inherited.
list_new_keys() {
    local keys
    keys=$(backup_key_directory)
    jq -r '.trusted_keys[]' "$scratch/host.json" | xargs -r -d '\n' sed -sn 2p |
        grep -vFx -f <(sed -sn 2p "$keys/sign.pub" "$keys"/earlier-keys/*.pub) | sort -u || true
}

# store_way_back: the CA signs that the new server's keys are taken back. Nothing of the team starts before the storage has that.
# A second run may find no key any more: the CA then has them already.
store_way_back() {
    local words
    step_has_work "way back" || return 0
    if [[ $note == *.handed-over ]]; then rename_note handing-over; fi # else cx-backup stores nothing
    release_units cx-ca-serve.service
    serve_ca
    mapfile -t words < <(list_new_keys | sed 's/^/--take-back=/')
    as_known_owner store_records_with "${words[@]}"
    note_step_done "way back"
}

serve_again() {
    if [[ -n $note ]]; then start_again; else outcome=skipped; fi
}

read_epoch() { # PACKAGE…
    jq -n '[0, (inputs | .order.text | fromjson? | .epoch | numbers)] | max' "$@" </dev/null | integer 0
}

# outrank_settings: a recovery takes the settings with the highest epoch, and the new server has begun one. Anybody who can write to
# the storage can claim an epoch, so the tries are few.
outrank_settings() {
    local packages _
    ! is_planned || return 0
    await "$timeout" "${option[node_id]} to answer" is_running
    send_revocations "${option[node_id]}"
    follows_settings || return 0
    mapfile -t packages < <(jq -r '.settings[]' "$scratch/survey.json")
    for _ in {1..10}; do
        (($(read_epoch "$(own_value data_dir)"-settings/versions/*.json) <= $(read_epoch "${packages[@]}"))) || break
        as_known_owner start_epoch
        [[ $detail == "{"* ]] || break
    done
}

# resume_backups: the node's backup has the CA's new records. The timers make up for those of the services.
resume_backups() {
    ! is_planned || return 0
    back_up_node || add_missing backups "$(<"$scratch/reason")" "fix that, then: $recover_line"
    start_backup_jobs
}

# ---- the command

print_taken_back() { # ADDRESSES
    jq -n --arg node "${option[node_id]}" --slurpfile missing "$scratch/missing" --argjson addresses "$1" '
        {stage: "taken_back", node_id: $node, $missing, notes: [
            "Point the names of this server in DNS back at \($addresses | join(" and ")).",
            "Your owner'\''s certificate in ~/.config/caxton is new. Replace its copies on other machines.",
            "If the new server boots, it stops its services as soon as it reaches the storage, and pages. Copy what you need from it, and erase it.",
            "Its backups stay in the storage, and count for nothing. To delete them: sudo caxton backup prune --discard-taken-back"]}' |
        print_move_result
}

take_back() {
    local addresses
    find_note
    is_taking_back || need_successor
    open_kit
    lock_host 60
    find_note
    is_taking_back || need_successor
    look_at_storage
    lost=cluster recovering=$CX_CONFIG.taking-back
    cp "$CX_CONFIG" "$scratch/config.yaml"
    if ! is_taking_back || ! is_step_done "way back"; then
        refuse_living_successor
        confirm_take_back
    fi
    if is_dry_run && ! is_taking_back; then recovering=$scratch/recovering && draft_way_back >"$recovering"; fi
    keep_out_of_backups "${option[kit]}" "${option[passphrase_file]}"
    begin_run move "$(jq -nc --arg node "${option[node_id]}" '{node_id: $node, stage: "take-back"}')"
    is_dry_run || changed=true
    run_steps take_back
    addresses=$(jq -c .addresses "$recovering")
    is_dry_run || [[ -s $scratch/missing ]] || rm "$recovering"
    end_run 'done'
    print_taken_back "$addresses"
}
