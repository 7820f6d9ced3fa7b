# ca.bash: uses the certificate authority (CA) of this host; sourced by scripts with the options --ca-dir, --passphrase-file
# and --listen.
# shellcheck shell=bash
# shellcheck source=core/variables.bash
source "${BASH_SOURCE[0]%/*}/core/variables.bash"

ca=()        # options of cx-ca for this CA: --ca-dir, its folder, …
ca_url=""    # address of the server that start_ca_server has started
ca_server="" # its process id

# set_ca_options: sets ca.
set_ca_options() {
    local folder=${option[ca_dir]}
    [[ -n $folder ]] || folder=$(cx-config get ca_dir --raw)
    ca=(--ca-dir "$folder")
    [[ -z ${option[passphrase_file]-} ]] || ca+=(--passphrase-file "${option[passphrase_file]}")
}

# need_ca_key [WORDS]: ends the script if the CA is not on this host. WORDS follow `caxton` in its command.
need_ca_key() {
    local verdict
    [[ -e ${ca[1]}/ca.key ]] || need_host "${1:-security ${0##*/}}" "the CA"
    if [[ -z ${option[ca_dir]} ]] && ! verdict=$(cx-config has-ca --json) && jq -e .unproven_dir <<<"$verdict" >/dev/null; then
        give_up permission "$(jq -r .reason <<<"$verdict")" "$(jq -r .hint <<<"$verdict")"
    fi
    [[ -e ${ca[1]}/ca.key ]] || give_up not_found "the CA's key is not on this host: there is no ${ca[1]}/ca.key" \
        "run this on the host of the CA, or name its directory: --ca-dir. If that host is lost: caxton recover --help"
}

# start_ca_server: runs `cx-ca serve` at --listen, by default port 8443 of this host's node, until stop_ca_server. Without
# options, the cluster's own server is used if it answers: a host that joins keeps this address.
start_ca_server() {
    local listen=${option[listen]} address
    if [[ -z $listen${option[ca_dir]-} ]]; then
        ca_url=$(cx-config get ca_url --raw)
        [[ -z $ca_url ]] || ! cx-ca crl --url "$ca_url" --output "$scratch/served.pem" --timeout 3s --dry-run &>/dev/null || return 0
    fi
    if [[ -z $listen ]]; then
        address=$(address_of "$(local_node)")
        [[ $address != *:* ]] || address="[$address]"
        listen=$address:8443
    fi
    ca_url=https://$listen
    setpriv --pdeathsig TERM cx-ca serve --listen "$listen" "${ca[@]}" </dev/null >"$run_dir/ca-serve.out" \
        2>"$run_dir/ca-serve.err" 7>&- 8>&- &
    ca_server=$!
    await 15 "cx-ca serve at $listen" ca_server_answers
}

# ca_server_answers: does not check the certificate of the server. The host that joins does that, by the hash in its token.
ca_server_answers() {
    start_time "$ca_server" >/dev/null || fail_step "cx-ca serve has ended: $(tail -n 1 "$run_dir/ca-serve.err")"
    curl --silent --insecure --max-time 2 --output /dev/null "$ca_url/ca.crt"
}

stop_ca_server() {
    [[ -z $ca_server ]] || kill "$ca_server" 2>/dev/null || true
}
