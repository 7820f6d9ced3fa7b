# setup/storage.bash: tries the storage that `caxton setup` is given, and writes it into the draft; sourced after dialogue.bash.
# The functions share `destination`, an entry of backup.destinations as JSON.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_asking draft # of dialogue.bash

destination_value() {
    jq -r --arg key "$1" '.[$key] // ""' <<<"$destination"
}

set_destination_value() {
    destination=$(jq -c --arg key "$1" --arg value "$2" '.[$key] = $value' <<<"$destination")
}

is_storage_box() {
    jq -e -L "$lib/setup" 'include "setup"; .host // "" | is_storage_box' <<<"$destination" >/dev/null
}

# advise_on_server: prints what a provider needs before its server answers.
advise_on_server() {
    ! is_storage_box || echo ". In Hetzner's console, switch on \"SSH support\" for the Storage Box, and \"External reachability\" for a server that is not Hetzner's"
}

confirm_host_key() {
    ! grep -qsFx -e "$1" "$scratch/confirmed" || return 0
    tell "The server's key: $(ssh-keygen -lf - <<<"$1" | awk '{print $2, $NF}')"
    prompt "Is that the fingerprint of your server? [y/N] "
    [[ $reply == [yY]* ]] || refuse invalid "the server's key was not confirmed"
    echo "$1" >"$scratch/confirmed"
}

choose_host_key() {
    local key=${option[host_key]} host port
    host=$(destination_value host) port=$(destination_value port)
    type -P ssh >/dev/null || refuse not_found "SFTP needs the package openssh-client on each host"
    [[ ! -e $key ]] || key=$(question=host_key read_clean "$key")
    [[ -z $key || ($key == *AAAA* && $key != *"PRIVATE KEY"*) ]] ||
        question=host_key refuse invalid "expected the server's public key, like ssh-ed25519 AAAA…, or a file that has it"
    if [[ -z $key ]]; then
        if ! $is_asking; then
            [[ -z $(destination_value host_key)$(destination_value known_hosts_file) ]] || return 0
            refuse usage "an SFTP server needs --host-key: the line of its /etc/ssh/ssh_host_ed25519_key.pub"
        fi
        # Each type of key takes a connection, and OpenSSH shuts out a client that makes many without a login.
        key=$({ ssh-keyscan -T 15 -p "${port:-22}" -t ed25519 -- "$host" || ssh-keyscan -T 15 -p "${port:-22}" -- "$host"; } 2>/dev/null |
            awk '!/^#/ && (key == "" || $2 == "ssh-ed25519") {key = $2 " " $3} END {print key}') || true
        [[ -n $key ]] || refuse unavailable "no ssh server answers at $host, port ${port:-22}$(advise_on_server)"
        [[ $(destination_value host_key) != *"${key#* }"* ]] || return 0
        confirm_host_key "$key"
    fi
    # The output of ssh-keyscan is too long with its names and comments.
    set_destination_value host_key "$(grep -oE '((ssh|ecdsa)-[a-z0-9-]+ )?AAAA[^[:space:],]*' <<<"$key" | paste -sd ,)"
}

# made_key_file: prints where a new ssh key stays until the settings have a storage. The server may know that key already, so it
# outlasts an interruption.
made_key_file() {
    if is_dry_run; then echo "$scratch/made-key"; else echo "$(dirname "${CX_CONFIG:-/etc/caxton/config.yaml}")/setup-ssh-key"; fi
}

# ask_for_ssh_key: prints it.
ask_for_ssh_key() {
    local made line default="make a new key"
    made=$(made_key_file)
    [[ ! -s $made ]] || default="the key that was made before"
    prompt "File with the private ssh key [$default]: "
    if [[ -n $reply ]]; then
        read_clean "$(full_path "$reply")"
        return
    fi
    if [[ -s $made ]]; then
        is_storage_box || tell "If your provider refuses the next line, give it only the part from ssh-ed25519 on."
    else
        ssh-keygen -q -t ed25519 -N '' -C '' -f "$scratch/ssh-key"
        install -m 600 "$scratch/ssh-key" "$made"
    fi
    line=$(ssh-keygen -y -f "$made" | cut -d ' ' -f 1,2)
    if is_storage_box; then
        tell "Run this in another terminal. It asks for the password of the Storage Box:"
        printf -v line "echo '%s' | ssh -p 23 %q@%q install-ssh-key" "$line" "$(destination_value user)" "$(destination_value host)"
    else
        tell "Add this line, which allows only SFTP, to .ssh/authorized_keys of that account:"
        line="restrict,command=\"internal-sftp\" $line"
    fi
    (use_terminal && echo "$line" >&2) # in one line, to be copied
    prompt "Press Enter when it is there: "
    cat "$made"
}

# ask_for_key QUESTION FILE [-s]: prints the answer. FILE keeps it for the next try, since the fault is often in the address.
ask_for_key() {
    prompt "$1$([[ ! -s $2 ]] || echo " [as before]"): " "${@:3}"
    [[ -z $reply ]] || echo "$reply" >"$2"
    [[ ! -e $2 ]] || cat "$2"
}

ask_for_s3_keys() {
    local id secret
    id=$(ask_for_key "Access key id" "$scratch/typed-id")
    secret=$(ask_for_key "Secret access key" "$scratch/typed-secret" -s)
    printf '%s\n' "[default]" "aws_access_key_id = $id" "aws_secret_access_key = $secret"
}

# check_credentials FILE: a server would only say that access is denied.
check_credentials() {
    if [[ $(destination_value type) == sftp ]]; then
        ssh-keygen -y -P '' -f "$1" &>/dev/null || refuse invalid "expected a private ssh key without a passphrase"
    else
        grep -qi aws_secret_access_key "$1" || refuse invalid "expected the lines aws_access_key_id = … and aws_secret_access_key = …"
    fi
}

# choose_credentials FILE OTHERS: a new secret replaces only this storage's own, and only if none of the OTHERS, the further
# destinations, uses that. The key of an earlier storage is still needed to read its backups.
choose_credentials() {
    local name=secrets/storage number=1 reply=y
    if [[ -z $1 && -n $(destination_value credentials_file) ]]; then
        ! $is_asking || prompt "Keep the keys for this storage? [Y/n] "
        [[ $reply == [nN]* ]] || return 0
    fi
    while [[ $2 == *"\"$name\""* || (-e $draft/$name && $name != "$(destination_value credentials_file)") ]]; do
        name=secrets/storage-$((++number))
    done
    mkdir -p "$draft/secrets"
    if [[ -n $1 ]]; then
        question=credentials_file read_clean "$1"
    elif ! $is_asking; then
        refuse usage "this storage needs --credentials-file"
    elif [[ $(destination_value type) == sftp ]]; then
        ask_for_ssh_key
    else
        ask_for_s3_keys
    fi >"$draft/$name"
    question=credentials_file check_credentials "$draft/$name"
    set_destination_value credentials_file "$name"
}

# try_server: stores there what each backup stores first.
try_server() {
    local repo note=""
    [[ $(destination_value path) != /* ]] || note=". A path in the account's home directory begins with /~/"
    note+=$(advise_on_server)
    if [[ $(destination_value type) == s3 ]]; then
        note=$(jq -r '". The server was " + (.endpoint // $ENV.AWS_ENDPOINT_URL_S3 // $ENV.AWS_ENDPOINT_URL
            // "Amazon'\''s; for another provider, give https://ENDPOINT/BUCKET")' <<<"$destination")
    fi
    jq --arg draft "$draft" '{backup: {destinations: [with_entries(if (.key | endswith("_file")) and (.value | startswith("/") | not)
        then .value = "\($draft)/\(.value)" else . end)]}}' <<<"$destination" >"$scratch/trial.yaml"
    repo=$(attempt invalid cx-config policy backup --file "$scratch/trial.yaml" --json | jq -r '.backup.destinations[0].dest')
    ! is_dry_run || return 0
    [[ -e $(backup_key_directory)/sign.key ]] || attempt cant_create cx-backup keygen --no-identity --json >/dev/null
    advice=$note attempt unavailable cx-backup records --repo "$repo" --json >/dev/null
    tell "This host can write to the storage."
}

# try_directory PATH: each host makes a missing directory, and gives an empty one to the node's user, unless it is another user's.
try_directory() {
    local existing=$1 run_as=() probe owner
    [[ -z ${option[credentials_file]}${option[host_key]} ]] || refuse usage "a directory takes no --credentials-file and no --host-key"
    until [[ -e $existing ]]; do existing=$(dirname "$existing"); done
    ((EUID != 0)) || set_run_as_user "$(stat -c %u:%g "$(cx-config get data_dir --raw)")"
    if [[ -z $(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit 2>/dev/null) ]] && ! belongs_to_others "$1"; then
        as_chosen_user [ -x "$existing" -o -e "$1" ] </dev/null || refuse cant_create "the node's user can't enter $existing"
        run_as=()
    fi
    probe=$(as_chosen_user mktemp -d -p "$existing" 2>/dev/null) || refuse cant_create "the node can't write to $1: name a new directory, such as /srv/backups"
    rmdir "$probe"
    [[ $(destination_value off_host) != true ]] || return 0
    tell "$1 is on each host itself, and is lost with it, unless another machine's disk is mounted there."
}

take_storage() {
    local destination all index file is_first=false
    [[ $1 != @(\~|.|..)/* ]] || set -- "$(full_path "$1")"
    destination=$(parse_answer destination <<<"$1")
    file=${option[credentials_file]:-$(destination_value credentials_file)}
    all=$(read_draft policies/backup.yaml .backup.destinations)
    jq -e -L "$lib/setup" --argjson new "$destination" 'include "setup"; any(place == ($new | place))' <<<"${all:-[]}" >/dev/null || need_passphrase
    all=$(jq -c -L "$lib/setup" --argjson new "$destination" 'include "setup"; place_destination($new | del(.credentials_file))' <<<"${all:-[]}")
    index=$(jq .index <<<"$all" | integer) destination=$(jq -c '.list[.index]' <<<"$all")
    if [[ $(destination_value type) == local ]]; then
        try_directory "$(destination_value path)"
    else
        touch "$scratch/may-retry"
        [[ $(destination_value type) != sftp ]] || choose_host_key
        choose_credentials "$file" "$(jq -c 'del(.list[.index])' <<<"$all")"
        try_server
    fi
    [[ -s $draft/policies/backup.yaml ]] || is_first=true # a policy that exists keeps its retention
    jq -r --argjson index "$index" --argjson new "$destination" --argjson is_first "$is_first" '.list | .[$index] = $new
        | "backup:", (select($is_first) | "  keep: {monthly: 6}"), "  destinations:", (.[] | "    - " + (to_entries | map("\(.key): \(.value | tojson)") | join("\n      ")))' <<<"$all" |
        merge_into_draft policies/backup.yaml
    diff -rq "$draft" "$draft.before" >/dev/null || touch "$scratch/new-storage"
}
