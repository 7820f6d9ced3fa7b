# node/ca-move.bash: puts the certificate authority (CA) on this host, from an opened recovery kit or from another host; sourced
# after ../procedure.bash by recover, take-over and move-ca.
#
# KIT_DIR is a directory of `cx-backup kit open`, on tmpfs: the functions work in directories below it, so that no key reaches
# a disk on its way. If the CA's key has a passphrase, option[ca_passphrase_file] names its file. A failure ends the step.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../node/ports.bash
source "${BASH_SOURCE[0]%/*}/ports.bash"
# shellcheck source=../node/backups.bash
source "${BASH_SOURCE[0]%/*}/backups.bash"

# kit_owner KIT_DIR OUT: makes OUT a directory for $CX_CERT_DIR, with the certificate of the owner `recovery`, valid for an hour.
# It uses no network and changes nothing but OUT, which belongs on tmpfs, too. It also works in a dry run. Nodes and steps accept
# the certificate. The CA has no record of it, and so countersigns nothing for it: for that, issue one after install_ca.
kit_owner() {
    local copy=$1/.owner-ca
    [[ -n ${option[ca_passphrase_file]-} ]] || ! grep -qs ENCRYPTED "$1/ca/ca.key" ||
        give_up usage "the CA's key in the kit has a passphrase of its own" "--ca-passphrase-file FILE"
    copy_kit_ca "$1" "$copy"
    rm -rf "$2"
    on_copy "$copy" issue --operator recovery --role owner --validity 1h --output "$2" >/dev/null
    rm -rf "$copy" "$2/config.yaml"
}

# fetch_node_lists OWNER_DIR OUT API_ADDRESS…: saves the revocation lists of the nodes that answer as OUT/*.pem, for install_ca.
# OWNER_DIR is that of kit_owner. A list proves itself by the CA's signature, so it does not matter who answers.
fetch_node_lists() {
    local address count=0 pids=()
    mkdir -p "$2"
    for address in "${@:3}"; do
        count=$((count + 1))
        curl --silent --insecure --globoff --noproxy '*' --max-time 3 --max-filesize 8M --cert "$1/operator.crt" --key "$1/operator.key" \
            "https://$address/api/v1/cluster/crl" | jq -r '.crl_pem // empty' >"$2/node-$count.pem" 2>/dev/null &
        pids+=($!)
    done
    ((count == 0)) || wait "${pids[@]}" || true
}

# install_ca KIT_DIR BACKUP_CA_DIR [CRL…]: makes this the host of the CA, and sets detail to {changed, ca_dir, records}. It starts
# no server. It may run again: a CA that is here already only takes in the lists.
#
# Key and certificate are the kit's. BACKUP_CA_DIR is certs/ca of a restored backup, or "". `records` is "backup" if its audit log
# continues the kit's, else "kit". Before the key is in place, the CA has taken in the lists of the kit, the backup and this
# host, and each CRL file; it ignores files that it has not signed. Open tokens are revoked.
# $CX_CONFIG may be a draft, or missing: then the default directories count.
install_ca() {
    local stage=$1/.new-ca target records=kit lists=("${@:3}" "$1/ca/crl.pem")
    target=$(new_ca_directory)
    lists+=("$target/crl.pem") # of a move that was interrupted
    [[ -z $2 ]] || lists+=("$2/crl.pem")
    lists+=("$(host_value data_dir)-settings/trust/crl.pem" "$(host_value cert_dir)/crl.pem")
    detail=$(jq -nc --arg path "$target" '{changed: true, ca_dir: $path}')
    if [[ -e $target/ca.key || -e $target/ca.key.leaving ]]; then
        [[ $(ca_fingerprint "$target") == "$(ca_fingerprint "$1/ca")" ]] ||
            give_up_step exists "$target has another CA than the kit" "move that directory elsewhere, or use the kit of this cluster"
        # A move that was interrupted has left newer records than any copy has.
        is_dry_run || [[ -e $target/ca.key ]] || activate_ca "$target" leaving
        is_dry_run || take_in_lists "$1" "$target" "${lists[@]}"
        detail=$(jq -c '.changed = false' <<<"$detail")
        return
    fi
    copy_kit_ca "$1" "$stage"
    if [[ -n $2 ]] && continue_records "$stage" "$2/audit.log"; then
        records=backup
    else
        [[ -z $2 ]] || say "the CA's records in the backup do not continue those of the kit: the kit's are used"
        copy_kit_ca "$1" "$stage"
    fi
    take_in_lists "$1" "$stage" "${lists[@]}"
    revoke_open_tokens "$stage"
    if ! is_dry_run; then
        place_ca "$stage" "$target"
        activate_ca "$target"
    fi
    rm -rf "$stage"
    detail=$(jq -c --arg records "$records" '.records = $records' <<<"$detail")
}

# find_ca_records DIR: prints the BACKUP_CA_DIR of a backup that was restored to DIR, or nothing. A backup calls it `authority`
# if cert_dir had a directory `ca` of its own.
find_ca_records() {
    local directory
    for directory in "$1"/certs/{authority,ca}; do
        [[ -f $directory/audit.log ]] || continue
        echo "$directory"
        return
    done
}

# ---- copies of the CA

copy_kit_ca() {
    [[ -f $1/ca/ca.key && -f $1/ca/ca.crt ]] || give_up_step invalid "the kit has no CA" "use a kit that was made on the host of the CA"
    rm -rf "$2"
    (umask 077 && cp -r "$1/ca" "$2")
}

# on_copy DIR WORD…: runs cx-ca for the CA in DIR, with a configuration that leads to no file of this host and to no node.
on_copy() {
    local more=()
    [[ -z ${option[ca_passphrase_file]-} ]] || more=(--passphrase-file "${option[ca_passphrase_file]}")
    jq -n --arg path "$scratch/no-host" '{cert_dir: $path, data_dir: $path}' >"$scratch/no-host.yaml"
    tool cx-ca "${@:2}" --ca-dir "$1" "${more[@]}" --config "$scratch/no-host.yaml" --json
}

ca_fingerprint() {
    openssl x509 -in "$1/ca.crt" -noout -fingerprint -sha256
}

# continue_records DIR AUDIT_LOG: adds the later lines of this log to the records in DIR. After a failure, DIR is of no use.
#
# The node's user has signed a backup of 0.3.0 or older, and could have forged its records. So its database is never opened: it could
# hold tokens, or triggers that undo revocations. The log holds neither, and a role comes only from a signed certificate.
continue_records() {
    [[ -f $2 && -f $1/audit.log ]] && cmp -s -n "$(stat -c %s "$1/audit.log")" "$1/audit.log" "$2" || return 1
    # After a list with the highest possible number, the CA could sign no other.
    jq -nRe 'all(inputs | fromjson?; (.number // 0) < 1e12)' "$2" >/dev/null 2>&1 || return 1
    head -n "$(wc -l <"$2")" "$2" >"$1/audit.log" && on_copy "$1" crl >/dev/null 2>&1
}

# take_in_lists KIT_DIR DIR FILE…: the CA in DIR records the revocations of these files. They may be the node's user's.
take_in_lists() {
    local file list=$1/.list.pem
    for file in "${@:3}"; do
        [[ -f $file ]] || continue
        as_owner "$file" timeout 10 head -c 8M "$file" >"$list" 2>/dev/null </dev/null || continue
        on_copy "$2" crl --merge "$list" >/dev/null 2>&1 || [[ $(<"$scratch/reason") == --merge:* ]] || fail_step "$(<"$scratch/reason")"
    done
    : >"$scratch/reason"
    on_copy "$2" crl >/dev/null
}

# revoke_open_tokens DIR: they may have been used or revoked since the copy was made.
revoke_open_tokens() {
    local ids id
    ids=$(tool cx-ca token list --ca-dir "$1" --json | jq -r '.tokens[].id')
    for id in $ids; do
        on_copy "$1" token revoke "$id" >/dev/null
    done
}

# ---- this host

# host_value KEY [OPTION…]: of the configuration, or the default where there is none yet.
host_value() {
    local config=${CX_CONFIG:-/etc/caxton/config.yaml}
    [[ -e $config ]] || config=/dev/null
    cx-config get "$1" "${2:---raw}" --config "$config"
}

# is_our_ca DIR: this host trusts the CA in DIR; by root's own copy, where there is one.
is_our_ca() {
    local trusted
    trusted=$(host_value cert_dir)/ca.crt
    ! follows_settings || trusted=$(host_value data_dir)-settings/trust/ca.crt
    cx-ca show "$trusted" --json | jq -e --argjson new "$(cx-ca show "$1/ca.crt" --json)" \
        'any(.items[]; .fingerprint_sha256 == $new.items[0].fingerprint_sha256)' >/dev/null
}

# need_own_kit KIT_DIR: ends the script unless the kit has the CA that this host trusts.
need_own_kit() {
    [[ -f $1/ca/ca.key ]] || give_up invalid "this kit has no CA" "use a kit that was made on the host of the CA"
    is_our_ca "$1/ca" || give_up invalid "the kit has another CA than this cluster" "use the newest kit of this cluster"
}

# can_serve_encrypted_key: true when cx-ca serve will get a passphrase on this host. $serve_hint says how it gets one.
can_serve_encrypted_key() {
    [[ ${CX_CA_SERVE-} == *--passphrase-file* ]] || grep -qs '^CX_CA_SERVE=.*--passphrase-file' /etc/default/cx
}
export -n serve_hint='write CX_CA_SERVE="--passphrase-file FILE" to /etc/default/cx, with a file that caxton-ca can read'

# new_ca_directory: prints ca_dir if the configuration sets it, else the directory beside cert_dir. The tools would also accept
# one within cert_dir, but the node's user can make that.
new_ca_directory() {
    if [[ $(host_value ca_dir --json | jq -r .origin) == *:* ]]; then
        host_value ca_dir
    else
        echo "$(dirname "$(host_value cert_dir)")/ca"
    fi
}

# place_ca FROM TARGET: copies a CA to its directory, as the owner of that. Its key is ca.key.arriving, so it signs nothing yet.
place_ca() {
    local names=() name
    for name in ca.crt ca.db audit.log crl.pem ca.key; do
        [[ ! -f $1/$name ]] || names+=("$name")
    done
    renew_backup_identity
    # shellcheck disable=SC2016 # expanded there
    tar -c -C "$1" "${names[@]}" | tool as_owner "$2" bash -c 'set -euo pipefail
        umask 022
        mkdir -p "$1"
        cd "$1"
        rm -rf .arriving
        mkdir -m 0700 .arriving
        tar -x --no-same-owner -C .arriving
        chmod 0600 .arriving/*
        find .arriving -name ca.crt -exec chmod 0644 {} + -o -name crl.pem -exec chmod 0644 {} +
        sync .arriving/*
        rm -rf arrival.json ca.db ca.db-wal ca.db-shm audit.log crl.pem serve
        mv -T .arriving/ca.key ca.key.arriving
        mv -t . .arriving/*
        rmdir .arriving
        sync . ..' place_ca "$2"
}

# activate_ca TARGET [leaving]: from here on, the CA that place_ca has copied signs; or the one that move-ca has stopped.
activate_ca() {
    tool mv -T "$1/ca.key.${2:-arriving}" "$1/ca.key"
    rm -f "$1"/{ca.key.leaving,move.json,arrival.json}
    sync "$1"
}

# renew_backup_identity: the node's user may know the identity that an earlier release gave it, and must not open a backup with
# the CA's key.
renew_backup_identity() {
    [[ $EUID != 0 || ! -f $(backup_key_directory)/identity.txt ]] || tool cx-backup keygen --new-identity --json >/dev/null 2>&1
}

# ---- the new address

# own_ca_url: prints the CA's address on this host. Without --ca-url the port stays the same, because hosts that were off look for
# the CA there.
own_ca_url() {
    local address port=8443
    [[ ! $(host_value ca_url) =~ :([0-9]+)/?$ ]] || port=${BASH_REMATCH[1]}
    address=$(host_value advertise_addr)
    echo "${option[ca_url]:-https://${address%:*}:$port}"
}

# serve_ca_here: a step for a host whose node is set up. Makes ca_url name this host, and starts cx-ca serve.
serve_ca_here() {
    local url
    url=$(own_ca_url)
    detail=$url
    ! is_planned || return 0
    set_ca_url "$url"
    ! ca_answers "$url" || return 0
    changed=true
    serve_ca_at "$url" 30
}

# set_ca_url URL: in config.yaml; the rest of the file stays as it is.
set_ca_url() {
    local config temp
    config=$(readlink -f "${CX_CONFIG:-/etc/caxton/config.yaml}")
    temp=$config.new
    ! grep -qxF "ca_url: $1" "$config" || return 0
    cp --preserve --remove-destination "$config" "$temp"
    printf '%s\n' "$(sed -E '/^"?ca_url"? *:/d' "$config")" "ca_url: $1" >"$temp"
    if ! cx-config get ca_url --config "$temp" >/dev/null 2>&1; then
        rm -f "$temp"
        fail_step "$config can't be changed by a script: set ca_url there to $1"
    fi
    sync "$temp"
    mv -T "$temp" "$config"
    sync "${config%/*}"
}

# announce_ca: a step after serve_ca_here, for an owner. Every living host takes the CA's new address. Sets detail to {url,
# nodes: [{node_id, ok, down?, reason?, command?}]}; a host that is down or can't be told is no failure of the step.
announce_ca() {
    local url name living all results=() reason is_down words
    url=$(own_ca_url)
    words=(caxton security move-ca --use "$url")
    all=$(cluster_nodes)
    living=$(cluster_nodes alive)
    for name in $all; do
        reason="" is_down=false
        if ! grep -qxF "$name" <<<"$living"; then
            is_down=true
            reason="it is down; if it follows the settings, it finds the CA when it is back"
        elif ! is_planned && ! on_node "$name" "${words[@]}" >/dev/null 2>&1; then
            reason=$(<"$scratch/reason")
            reason=${reason:-it has not answered}
        fi
        results+=("$(jq -nc --arg node "$name" --argjson down "$is_down" --arg reason "$reason" --arg command "sudo ${words[*]}" \
            '{node_id: $node, ok: ($reason == "")} + if $reason == "" then {} else {$down, $reason, $command} end')")
    done
    : >"$scratch/reason"
    detail=$(printf '%s\n' "${results[@]}" | jq -sc --arg url "$url" '{$url, nodes: .}')
}

# back_up_ca: a step. The backups of this host don't have the CA yet. A failure does not stop the procedure: the CA has moved, and
# the storage may have been on a lost host.
back_up_ca() {
    if ! has_backups; then
        outcome=skipped detail="backups are not set up on this host"
    elif ! is_planned && ! tool cx-backup create --no-services --wait 10m --progress none --json >/dev/null; then
        outcome=skipped detail="the backup has failed, in at least one storage location: $(<"$scratch/reason")"
        : >"$scratch/reason"
        say "$detail. To save the CA, fix that and run: sudo caxton backup create"
    fi
}
