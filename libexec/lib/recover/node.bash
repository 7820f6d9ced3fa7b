# recover/node.bash: the steps of `caxton recover`, which act on what recover/look.bash has decided. Each can run again: it
# looks at the host, or at the progress (recover/progress.bash).
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# at_ca COMMAND…: runs a command as root on the CA's host. Its output may have keys, so it stays out of the run's directory.
at_ca() {
    if [[ $lost == host ]]; then
        run_dir="" as_workstation on_node "$ca_node" "$@"
    else
        with_remote_stdin tool "$@"
    fi
}

# with_ca_key COMMAND…: the same for a command that takes --passphrase-file. Another host has the file for its cx-ca serve.
with_ca_key() {
    if [[ $lost != host ]]; then
        at_ca "$@" ${option[ca_passphrase_file]:+--passphrase-file "${option[ca_passphrase_file]}"}
        return
    fi
    # shellcheck disable=SC2016 # expanded there
    at_ca bash -c 'file=$(sed -n "s/^CX_CA_SERVE=.*--passphrase-file[= ]\([^ \"'\'']*\).*/\1/p" /etc/default/cx 2>/dev/null)
        exec "$@" ${file:+--passphrase-file "$file"}' "$1" "$@"
}

living_names() {
    plan_value '.living[] | select(.api_addr).node_id'
}

# ---- before the node starts

pin_backups() {
    local key keys
    draft_progress # again: another run may have gone on before this one had the lock
    detail=$(jq -c '{lost, pending}' "$scratch/recovering") kept=$(jq -r .kept "$scratch/recovering")
    while IFS= read -r key; do
        add_missing "backup ${key%%$'\t'*}" "${key#*$'\t'}" \
            "with the lost host's keys: $recover_line --identity FILE --trusted-key FILE; --force does without that backup"
    done < <(jq -r --slurpfile state "$scratch/recovering" '.[] | select((.opens | not) and ("service \(.name)" | IN($state[0].pending[])))
        | [.name, .reason // "it does not open"] | @tsv' "$scratch/backups.json")
    if is_planned; then
        export CX_CONFIG=$scratch/config.yaml
        return
    fi
    keep_given_up
    save_progress "$CX_CONFIG.recovering"
    # Such a key counts only for backups that are older than its file, so a second run must not write it again.
    ! is_step_done keys || return 0
    keys=$(backup_key_directory)
    while IFS= read -r key; do
        write_public "$keys/earlier-keys/${key##*/}" <"$key"
    done < <(jq -r '.trusted_keys[]' "$scratch/host.json")
    note_step_done keys
}

write_config() {
    detail=$(jq -nc --arg address "$(planned_value advertise_addr)" '{advertise_addr: $address}')
    ! is_planned || return 0
    keep_ports_choice
    cmp -s "$scratch/config.yaml" "$CX_CONFIG" || write_public "$CX_CONFIG" <"$scratch/config.yaml"
    keep_out_of_backups "${option[kit]}" "${option[passphrase_file]}"
}

restore_ca() {
    local lists=() addresses=()
    mapfile -t lists < <(jq -r '.crls[]' "$scratch/survey.json")
    mapfile -t addresses < <(plan_value '.living[].api_addr | strings')
    fetch_node_lists "$scratch/owner" "$scratch/lists" "${addresses[@]}"
    install_ca "$kit_dir" "$(find_ca_records "$scratch/old")" "${lists[@]}" "$scratch"/lists/*.pem "$scratch"/old/certs/crl.pe[m]
    is_planned || true
}

# revoke_lost_node: by name, and by serial number, because a CA from an old copy may not know the newest certificate.
revoke_lost_node() {
    local serial status=0 file=$scratch/old/certs/node.crt serials=()
    step_has_work revocation || return 0
    mapfile -t serials < <(jq -r '.serials[]?' "$scratch/host.json")
    if cx-ca verify --ca-cert "$kit_dir/ca/ca.crt" --cert "$file" --node-id "${option[node_id]}" --config /dev/null >/dev/null 2>&1; then
        serials+=("$(cx-ca show "$file" --json | jq -r '.items[0].serial')")
    fi
    with_ca_key cx-ca revoke --node-id "${option[node_id]}" --reason cessation_of_operation --json >/dev/null 2>&1 || status=$?
    ((status == 0 || status == 66)) || fail_step "$(<"$scratch/reason")"
    for serial in $(printf '%s\n' "${serials[@]}" | sort -u); do
        with_ca_key cx-ca revoke --serial "$serial" --force --reason cessation_of_operation --json >/dev/null 2>&1 || fail_step "$(<"$scratch/reason")"
    done
    note_step_done revocation
}

# certify_node: the key is new, and never leaves this host.
certify_node() {
    local host directory more=()
    step_has_work certificate || return 0
    directory=$(planned_value cert_dir) host=$(host_of_address "$(planned_value advertise_addr)")
    if [[ $host == *:* || $host != *[!0-9.]* ]]; then more=(--san "IP:$host"); else more=(--san "DNS:$host"); fi
    [[ $lost == host ]] || more+=(--no-gossip)
    tool cx-join csr >"$scratch/csr.pem"
    remote_stdin=$scratch/csr.pem with_ca_key cx-ca sign --node-id "${option[node_id]}" "${more[@]}" --json >"$scratch/signed.json"
    [[ $lost != cluster ]] || add_old_gossip_keys
    tool cx-join install --json "$scratch/signed.json" >/dev/null
    [[ -e $directory/gossip.keys || $lost != ca ]] || tool cx-join enroll --timeout "${timeout}s" --json >/dev/null
    [[ -e $directory/gossip.keys ]] || tool cx-join init --no-ca --json >/dev/null
    note_step_done certificate
}

# add_old_gossip_keys: with them, a host that was only switched off can come back.
add_old_gossip_keys() {
    local file
    for file in "$scratch/old/certs/gossip.keys" "$kit_dir/gossip.keys"; do
        jq --slurpfile keys "$file" '.gossip_keyring = $keys[0]' "$scratch/signed.json" >"$scratch/keyed.json" 2>/dev/null || continue
        mv "$scratch/keyed.json" "$scratch/signed.json"
        return
    done
}

# certify_owner DIRECTORY NAME [OPTION…]: makes the directory, with a new key and an owner's certificate that the CA has recorded.
certify_owner() {
    mkdir -m 0700 "$1"
    (umask 077 && tool openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1/operator.key")
    tool openssl req -new -config /dev/null -key "$1/operator.key" -subj "/CN=${2:0:64}" -out "$scratch/csr.pem"
    remote_stdin=$scratch/csr.pem with_ca_key cx-ca sign --operator "$2" --role owner "${@:3}" --json >"$scratch/signed.json"
    jq -j .certificate_pem "$scratch/signed.json" >"$1/operator.crt"
    jq -j .ca_certificate_pem "$scratch/signed.json" >"$1/ca.crt"
}

# wants_owner: an owner is root on all hosts. On the CA's host its key gives nothing that the CA's key does not give.
wants_owner() {
    [[ $lost != host ]] || ${option[owner]}
}

# make_owner: a certificate that the caller has here stays beside the new one: the CA's records may not know it.
make_owner() {
    local home name old new=$scratch/person
    find_person
    if ! wants_owner; then
        outcome=skipped detail="no owner's key stays on this host; --owner asks for one"
        return
    fi
    step_has_work owner || return 0
    [[ -d $home ]] || fail_step "$name has no home directory for a certificate: $home"
    certify_owner "$new" "$name" --kept-on "${option[node_id]}"
    cx-config show --json --config "$scratch/config.yaml" | jq -r '{cluster, node_id, api_addr: .api_advertise_addr, ca_url} | to_entries[]
        | select(.value != "") | "\(.key): \(.value | tojson)"' >"$new/config.yaml"
    if as_owner "$home" [ -e "$own_folder/operator.crt" ]; then
        old=$own_folder.old-$(date +%Y%m%dT%H%M%S)-$$
        as_owner "$home" mv -T "$own_folder" "$old"
        say "$own_folder had a certificate: it is now in $old"
    fi
    place_certificate
    detail=$own_folder
    note_step_done owner
}

# trust_ca: root pins the kit's CA, whatever a backup or a node says.
trust_ca() {
    step_has_work trust || return 0
    if ${option[no_settings]}; then
        note_trust out
    else
        note_trust "$(cx-ca show "$kit_dir/ca/ca.crt" --json | jq -r '.items[0].fingerprint_sha256')"
    fi
    opt_in_by false ""
    if [[ $outcome == skipped ]] && ! ${option[no_settings]}; then
        add_missing settings "$detail" "fix that, then: $recover_line"
    else
        note_step_done trust
    fi
}

restore_files() {
    restore_host_files
    is_planned || true
}

restore_data() {
    restore_node_data
    is_planned || true
}

serve_ca() {
    local words=${CX_CA_SERVE-}
    [[ -z ${option[ca_passphrase_file]} ]] || words+=" --passphrase-file $(realpath "${option[ca_passphrase_file]}")"
    if [[ -n ${option[ca_passphrase_file]} ]] && ! is_dry_run && has_unit cx-ca-serve.service; then
        CX_CA_SERVE="" can_serve_encrypted_key ||
            give_up_step invalid "cx-ca-serve needs the passphrase of the CA's key" "$serve_hint, and run this again"
    fi
    CX_CA_SERVE=$words start_ca
}

# forget_lost_nodes: node/majority.bash says why this comes before the first start.
forget_lost_nodes() {
    step_has_work majority || return 0
    if [[ $lost == cluster ]]; then
        note_epoch_needed
        raise_fences
    else
        as_workstation look_at_majority
        if ! $has_majority; then note_epoch_needed; fi
        if ! needs_new_epoch; then lost_nodes=(); fi
        mapfile -t lost_nodes < <(printf '%s\n' "${option[node_id]}" "${lost_nodes[@]}" | sort -u)
        detail=${lost_nodes[*]}
        as_workstation forget_lost "${lost_nodes[@]}"
    fi
    note_step_done majority
}

# ---- with a running node

join_members() {
    ! is_planned || return 0
    [[ $lost == cluster ]] || tool cx-join wait --expect 2 --timeout "${timeout}s" --json >/dev/null
}

# mark_other_hosts: when all hosts were lost, only the storage knows the others.
mark_other_hosts() {
    local name
    step_has_work others || return 0
    [[ $lost == cluster ]] || outcome=skipped
    while IFS= read -r name; do
        ! is_id "$name" || CX_CERT_DIR=$own_folder await "$timeout" "the node to note that $name is lost" is_member_or_marked "$name"
    done < <(plan_value 'select(.lost == "cluster").others[]')
    note_step_done others
}

# is_member_or_marked NODE: a host that was only switched off may be back by now.
is_member_or_marked() {
    list_members | jq -e --arg node "$1" 'any(.members[]; .node_id == $node)' >/dev/null || mark_lost "$1"
}

# adopt_settings: where no majority was left, the storage may have a newer version than any living host. 65: none is valid,
# which must not keep the services from coming back.
adopt_settings() {
    local status=65
    ! is_planned || return 0
    if needs_new_epoch && follows_settings && ((${#known_packages[@]})); then
        await "$timeout" "the follower of the settings" test -S "$(planned_value data_dir)-settings/socket"
        status=0
        detail=$(tool cx-config adopt "${known_packages[@]}" --json | jq -c .) || status=$?
    fi
    ((status == 65)) || return "$status"
    outcome=skipped
    [[ $lost != cluster || ! -d $kit_dir/cluster-settings || -e $(planned_value data_dir)-settings/current ]] || ${option[no_settings]} ||
        add_missing settings "the storage has no valid version of them that the kit opens" "sudo caxton config apply DIRECTORY && $recover_line"
}

# send_revocations NODE,…: each node that does not take the CA's list is missing, and is in $scratch/unreached.
send_revocations() {
    local result status=0
    result=$(with_ca_key caxton security distribute-crl --nodes "$1") || status=$?
    [[ $status == [01] && -n $result ]] || fail_step "$(<"$scratch/reason")"
    jq -c --arg command "$recover_line" '.nodes[] | select(.ok | not) | {what: "revocations on \(.node_id)", reason, $command}' \
        <<<"$result" >"$scratch/unreached"
    result=$(grep -vFx -f "$scratch/missing" "$scratch/unreached") || return 0 # an earlier step may have named them
    echo "$result" >>"$scratch/missing"
}

# notify_hosts: the living hosts refuse the lost node's certificates at once, and learn where the CA is.
notify_hosts() {
    step_has_work revocations || return 0
    if [[ $lost == cluster ]]; then
        outcome=skipped
        return
    fi
    send_revocations "$(living_names | paste -sd,)"
    if [[ $lost == ca ]]; then
        CX_CERT_DIR=$own_folder announce_ca
        # A host that is down finds the CA by itself, or is among the lost ones.
        jq -c '.nodes[] | select((.ok or .down) | not)
            | {what: "the address of the CA on \(.node_id)", reason, command: "on \(.node_id): \(.command)"}' <<<"$detail" >"$scratch/untold"
        cat "$scratch/untold" >>"$scratch/missing"
    fi
    if [[ ! -s $scratch/unreached && ! -s $scratch/untold ]]; then note_step_done revocations; fi
}

# as_known_owner COMMAND…: changes the settings. The CA countersigns only for an owner that it knows, so not for that of the kit.
# The version outlasts its signer.
as_known_owner() {
    rm -rf "$scratch/signer"
    certify_owner "$scratch/signer" recovery --validity 1h
    CX_CERT_DIR=$scratch/signer "$@"
    with_ca_key cx-ca revoke --serial "$(jq -r .serial "$scratch/signed.json")" --reason cessation_of_operation --json >/dev/null 2>&1 ||
        fail_step "$(<"$scratch/reason")"
}

renew_majority() {
    ! is_planned || return 0
    if needs_new_epoch && follows_settings; then as_known_owner start_epoch; else outcome=skipped; fi
    note_epoch_settled
}

# replace_storage_key: a key of the settings that still works stays, since --credentials-file may have more rights than hosts should.
replace_storage_key() {
    local secret old new
    outcome=skipped
    [[ -n ${option[credentials_file]} ]] || return 0
    ! is_planned || return 0
    settings_have_backups || return 0
    while IFS=$'\t' read -r -u 3 secret old new; do
        ! cx-backup records --repo "$old" --json &>/dev/null || continue
        cx-backup records --repo "$new" --json &>/dev/null || continue
        as_known_owner tool edit "$secret" --from "$scratch/credentials" --message "caxton recover" --json >/dev/null
        await "$timeout" "the new key of the storage" uses_newest_settings
        say "the storage refuses the key in $secret, so all hosts now use that of ${option[credentials_file]}. Then make a new kit, and after a break-in a new bucket: sudo caxton setup"
        outcome=ok detail=$secret
    done 3< <(cx-config policy backup --json | jq -r --arg new "credentials_file=$scratch/credentials" '.backup.destinations[]
        | [(.credentials_file // "" | match("secrets/[^/]+$").string), .dest, (.dest | sub("credentials_file=[^&]*"; $new))] | select(length == 3) | @tsv')
}

restore_all_services() {
    restore_services
    is_planned || true
}

# make_backup_keys: the follower makes them only for the settings' backup.yaml, and only with the units' configuration.
make_backup_keys() {
    ! is_planned || return 0
    if ! has_backups || [[ -e $(backup_key_directory)/recipients.txt ]]; then
        outcome=skipped
    elif settings_have_backups; then
        tool follow-settings >/dev/null
    else
        tool cx-backup keygen --json >/dev/null
    fi
    ! has_backups || [[ -n $(kit_value recovery_recipient) ]] ||
        say "this host has new keys, and the kit does not open its next backups: make a new kit on the CA's host (sudo caxton backup kit)"
}

# start_backups: the next lost host finds this one by its records in the storage, so those are written before the end.
start_backups() {
    ! is_planned || return 0
    save_given_up
    if ! has_backups; then
        outcome=skipped detail="backups are not set up"
    elif ! tool cx-backup records --json >"$scratch/records.json" 2>/dev/null; then
        add_missing backups "$(jq -er 'first(.destinations[].reason | strings)' "$scratch/records.json" 2>/dev/null || cat "$scratch/reason")" \
            "fix the storage (caxton edit backup) or its keys (caxton edit secrets/NAME), then: $recover_line"
        return
    elif has_backup_jobs; then
        start_backup_jobs
    else
        start_in_background "$(planned_value log_dir)" first-backup cx-backup run --config "$CX_CONFIG" --json
    fi
    note_step_done backups
}
