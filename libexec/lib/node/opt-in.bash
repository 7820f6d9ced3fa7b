# node/opt-in.bash: lets a new host follow the cluster's settings; sourced by bootstrap.
#
# Only the bootstrap that makes a host a node opts it in, and only that one makes its caller an owner. Running bootstrap again
# on a node does neither, because root may have decided otherwise. So that an interrupted bootstrap can finish, a file beside
# the configuration says that the first one is under way. Its text is "out", the fingerprint of the CA, or nothing.
# remove-node leaves that file, too: its opt-out is no decision of root, and ends when the host joins again.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

unfinished_file() {
    echo "$CX_CONFIG.unfinished"
}

# is_first_bootstrap: true from begin_first_bootstrap until the step opt_in has ended.
is_first_bootstrap() {
    [[ -e $(unfinished_file) ]]
}

# note_trust TEXT: writes that file.
note_trust() {
    ! is_dry_run || return 0
    for_others mkdir -p "$(dirname "$CX_CONFIG")"
    write_file "$(unfinished_file)" <<<"$1"
}

# has_been_node: a configuration alone does not say so: somebody may have written it for this bootstrap.
has_been_node() {
    [[ -e $CX_CONFIG ]] || return 1
    [[ -e $(cx-config get cert_dir --raw)/node.crt || -e $(cx-config get ca_dir --raw)/ca.key ||
    -e $(cx-config get data_dir --raw)/registry.db ]]
}

# begin_first_bootstrap: before the first change of this host.
begin_first_bootstrap() {
    if ! is_first_bootstrap && has_been_node; then return; fi
    if ${option[no_settings]}; then
        note_trust out
    elif ! is_first_bootstrap; then
        note_trust ""
    fi
}

# note_ca FILE: FILE is what `cx-ca sign` has answered by ssh. The node's own copy of the CA's certificate proves nothing to
# root, because the node's user can change it.
note_ca() {
    local fingerprint
    is_first_bootstrap && [[ $(<"$(unfinished_file)") != out ]] || return 0
    fingerprint=$(jq -r .ca_certificate_pem "$1" | sed -n '/^-----END/q; /^-----BEGIN/!p' | base64 -d | sha256sum)
    note_trust "${fingerprint%% *}"
}

# opt_in_by IS_SEED TOKEN: the work of the step opt_in. Root pins the CA before the node starts.
opt_in_by() {
    local noted proof=() status=0
    if is_dry_run; then
        if has_been_node || ${option[no_settings]}; then outcome=skipped; else outcome=planned changed=true; fi
        return
    fi
    if ! is_first_bootstrap; then
        outcome=skipped detail="this host was a node before"
        return
    fi
    changed=true
    # Root may still trust the CA of a cluster that this host was in before.
    ! follows_settings || tool cx-config opt-out >/dev/null 2>&1 || fail_step "$(<"$scratch/reason")"
    noted=$(<"$(unfinished_file)")
    if [[ -n $2 ]]; then
        proof=(--token-file -)
    elif [[ -n $noted ]]; then
        proof=(--fingerprint "$noted")
    fi
    if [[ $noted == out ]]; then
        outcome=skipped detail="--no-settings"
    elif ((${#proof[@]} == 0)) && ! { $1 && cx-config has-ca >/dev/null; }; then
        outcome=skipped detail="certificates that were copied do not prove the CA to root"
        say "this host does not follow the cluster's settings. To opt in: sudo caxton config opt-in --fingerprint SHA256" \
            "(sudo caxton security ca-status on the CA's host prints it)"
    else
        detail=$(tool cx-config opt-in "${proof[@]}" --json <<<"$2" 2>/dev/null | jq -c .) || status=$?
        # Refused: the node's user can change what root would rely on. Such a host can be a node, but only without the settings.
        if ((status == 77)); then
            outcome=skipped detail=$(<"$scratch/reason")
            say "this host does not follow the cluster's settings, because caxton config opt-in refuses: $detail"
        elif ((status)); then
            fail_step "$(<"$scratch/reason")"
        fi
    fi
    rm "$(unfinished_file)"
    sync "$(dirname "$CX_CONFIG")"
}

# take_settings: a step. Waits until this host uses the newest version, with its backups and timers.
take_settings() {
    ! is_planned || return 0
    if ! follows_settings; then
        outcome=skipped detail="this host has not opted in"
        return
    fi
    if [[ -n ${option[start_command]} ]] && ! cx-config sync >/dev/null 2>&1; then
        outcome=skipped detail="--start-command has not started cx-config follow"
        say "this host gets the cluster's settings only while \`cx-config follow\` runs as root: start that, too"
        return
    fi
    await "$(seconds_of "${option[timeout]}")" "the cluster's settings" uses_newest_settings
    detail=$(jq -c '{version, id}' "$scratch/settings")
}

uses_newest_settings() {
    local status=0
    : >"$scratch/reason"
    tool cx-config sync --json >/dev/null 2>&1 || status=$?
    tool cx-node status --node "${option[node_id]}" --json 2>/dev/null | jq .settings >"$scratch/settings" || status=$?
    blocker=$(jq -r '.failed.reason // ""' "$scratch/settings")
    [[ -z $blocker ]] || give_up_step unavailable "this host is a node, but can't use the cluster's settings: $blocker" \
        "fix that, and run the same command again"
    blocker=$(<"$scratch/reason")
    ((status == 0)) || return 1
    blocker=$(jq -r '.waiting_for // [] | join(", ")' "$scratch/settings")
    jq -e '.in_use or .id == null' "$scratch/settings" >/dev/null
}
