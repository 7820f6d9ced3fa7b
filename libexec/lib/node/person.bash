# node/person.bash: makes the person who called the script, directly or by sudo, the owner of a new cluster; sourced by
# bootstrap and recover. give_certificate and join_group are steps (core/journal.bash).
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

person=""                              # name of that user
own_folder=""                          # folder of the person's certificate
new_role="admin"                       # of a certificate that is issued
own_role=""                            # of the one that this run has issued
joined_group=false                     # the person has joined the group caxton in this run
service_config=/etc/caxton/config.yaml # the configuration that the systemd units use
export -n own_folder own_role joined_group

# find_person: sets person, own_folder, and home and name, which are the caller's variables.
find_person() {
    person=${SUDO_USER:-$(id -un)}
    home=${HOME-}
    [[ -z ${SUDO_USER-} && -n $home ]] || home=$(getent passwd "$person" | cut -d: -f6)
    own_folder=$home/.config/caxton
    name=$person
    is_id "$name" || name="admin"
}

# give_certificate: issues a certificate with the role $new_role, into ~/.config/caxton, beside a config.yaml for
# workstations. If that folder has a certificate of another CA, the folder is renamed. The CA notes where an owner's
# key stays, so that a recovery or a move of this host revokes it.
give_certificate() {
    local home name ca old kept_on=()
    find_person
    if is_planned; then
        detail=$own_folder
        [[ -e $own_folder/operator.crt ]] || changed=true
        return
    fi
    ca=$(cx-config get ca_dir --raw)
    if ! cx-config has-ca >/dev/null; then
        outcome=skipped detail="the CA is on another host"
        return
    fi
    [[ -d $home ]] || fail_step "$person has no home directory for a certificate: $home"
    detail=$(jq -nc --arg folder "$own_folder" '{changed: false, folder: $folder}')
    if as_owner "$home" cat "$own_folder/operator.crt" >"$scratch/operator.crt" 2>/dev/null; then
        [[ $(answer cx-ca verify --ca-cert "$ca/ca.crt" --cert "$scratch/operator.crt" --json |
            jq -r '.valid or .code == "cert_expired"') != true ]] || return 0
        old=$own_folder.old-$(date +%Y%m%dT%H%M%S)
        as_owner "$home" mv -T "$own_folder" "$old"
        say "$own_folder had the certificate of another cluster: it is now $old; to use that cluster, set CX_CERT_DIR=$old"
    fi
    [[ $new_role != owner ]] || kept_on=(--kept-on "$(cx-config get node_id --raw)")
    tool cx-ca issue --ca-dir "$ca" --operator "$name" --role "$new_role" "${kept_on[@]}" --output "$scratch/person" --json --quiet >"$scratch/issued"
    own_role=$new_role
    place_certificate
    detail=$(jq -c --arg folder "$own_folder" '{changed: true, folder: $folder, uri, not_after}' "$scratch/issued")
}

# place_certificate: moves the files of $scratch/person to own_folder, as the owner of $home.
place_certificate() {
    # The certificate is moved last. If we are interrupted before, the tools and the next run take the folder for empty.
    # shellcheck disable=SC2016 # expanded there
    (cd "$scratch/person" && tar -c -- *) | as_owner "$home" bash -c 'set -euo pipefail
        umask 077
        mkdir -p "$1"
        rm -rf "$1"/.new-??????
        temp=$(mktemp -d "$1/.new-XXXXXX")
        tar -x --no-same-owner -C "$temp"
        sync "$temp"/*
        for name in config.yaml ca.crt crl.pem operator.key operator.crt; do
            [[ ! -e $temp/$name ]] || mv -T "$temp/$name" "$1/$name"
        done
        rm -rf "$temp"
        sync "$1"' - "$own_folder"
    rm -rf "$scratch/person"
}

# readdress_own_folder OLD NEW: replaces a host in the person's config.yaml, by which a copy of the folder finds the cluster.
readdress_own_folder() {
    local home name
    find_person
    [[ -f $own_folder/config.yaml ]] || return 0
    as_owner "$home" sed -i -E "/^(api_addr|ca_url):/s,([ \"/])${1//[.[]/\\&}:,\1$2:," "$own_folder/config.yaml" </dev/null ||
        say "replace $1 by $2 in $own_folder/config.yaml"
}

# join_group: adds the person to the group caxton. From the next login on, the person can use the tools without sudo.
join_group() {
    person=${SUDO_USER-}
    if [[ -z $person || $EUID != 0 || ! $CX_CONFIG -ef $service_config ]] || ! getent group caxton >/dev/null; then
        outcome=skipped
        return
    fi
    if [[ " $(id -nG "$person") " == *" caxton "* ]]; then
        detail='{"changed":false}'
    elif is_planned; then
        changed=true
    else
        tool usermod -aG caxton "$person"
        joined_group=true detail='{"changed":true}'
    fi
}
