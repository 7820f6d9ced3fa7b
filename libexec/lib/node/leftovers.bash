# node/leftovers.bash: what bootstrap does with the files that an earlier node has left on this host.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare service_config

# undo_purge: puts back what the package's purge has set aside (cx.postrm), while the node's certificate is there. The
# configuration comes last, so that the next run finishes an interrupted one.
undo_purge() {
    local kept=${service_config%/*}/purged name
    [[ $CX_CONFIG == "$service_config" && ! -e $CX_CONFIG && -O $kept && -e $kept/config.yaml ]] || return 0
    [[ -e $(cx-config get cert_dir --raw --config "$kept/config.yaml")/node.crt ]] || return 0
    say "this host was a node before cx was purged: it gets its configuration and its settings back from $kept"
    changed=true
    if is_dry_run; then
        CX_CONFIG=$kept/config.yaml
        return
    fi
    for name in caxton-settings caxton-services; do
        [[ ! -d $kept/$name ]] || cp -aT --remove-destination "$kept/$name" "/var/lib/$name"
    done
    sync -f /var/lib
    [[ ! -e $kept/config.yaml.unfinished ]] || mv -T "$kept/config.yaml.unfinished" "$CX_CONFIG.unfinished"
    mv -T "$kept/config.yaml" "$CX_CONFIG"
    sync "${kept%/*}"
    rm -rf "$kept"
}

# take_identity CERTIFICATE: without a configuration, a certificate says which node of which cluster this host is.
take_identity() {
    local name cluster
    [[ -f $1 ]] || return 0
    read -r name cluster < <(cx-ca show "$1" --json 2>/dev/null |
        jq -r '.items[0].identity | select(.kind == "node") | [.name, .cluster] | @tsv' | ids_only) || return 0
    [[ ${option[node_id]:-$name} == "$name" || -n ${option[token_file]} ]] ||
        give_up exists "$1 is the certificate of $name, not of ${option[node_id]}" "leave --node-id out; or begin anew: sudo caxton reset"
    option[node_id]=${option[node_id]:-$name}
    [[ -n ${given[cluster]-} ]] || option[cluster]=$cluster
}

# open_public_files: if 0.3.0 or older has written these files under a strict umask, the daemons' users can't read them.
# None has a secret.
open_public_files() {
    local certs ca trust path paths=()
    [[ $EUID == 0 && $CX_CONFIG -ef $service_config ]] || return 0
    certs=$(cx-config get cert_dir --raw) ca=$(cx-config get ca_dir --raw) trust=$(cx-config get data_dir --raw)-settings/trust
    # What the group caxton may read is open enough.
    mapfile -t paths < <(find "$CX_CONFIG" {"$certs","$ca","$trust"}/{ca.crt,crl.pem} "$certs/node.crt" "$trust"/*.json \
        "$(backup_key_directory)"/{sign.pub,recipients.txt,recorded-keys.json} \
        -maxdepth 0 -type f ! -perm -o=r ! \( -group caxton -perm -g=r \) 2>/dev/null)
    for path in "${paths[@]}"; do
        changed=true
        is_dry_run || as_owner "$path" chmod a+r "$path"
    done
}

# make_package_directories: one that somebody has removed would come back as root's, where the daemons can't work.
make_package_directories() {
    [[ ! -d /etc/caxton/certs || ! -d /etc/caxton/ca || ! -d /var/lib/caxton ]] && ! is_dry_run && has_unit caxton.service || return 0
    tool systemd-tmpfiles --create --prefix={/etc,/var/lib,/var/log,/run}/caxton
}
