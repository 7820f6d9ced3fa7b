# setup-answers.bash: asks the questions of `caxton setup`, tries each answer, and writes it into a draft of the settings.
# Each take_ function runs in a subshell, which `refuse` ends. Secrets reach programs only by stdin and files.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

is_asking=false
draft=""        # the directory of the settings
trial_secret="" # a file that the watcher can read
living_nodes=""

# ---- the dialogue

# tell TEXT: another host's words must not steer this terminal.
tell() {
    if $is_asking; then (use_terminal && fold -s -w 80 <<<"${1//[[:cntrl:]]/ }" >&2); else say "${1//[[:cntrl:]]/ }"; fi
}

explain() {
    ! $is_asking || { tell "" && tell "$1"; }
}

# prompt TEXT [-s]: sets reply. -s hides what is typed.
prompt() {
    reply=$(use_terminal && read -r "${@:2}" -p "$1" line && echo "x${line%$'\r'}") || { tell "" && exit 130; }
    reply=${reply#x}
    [[ -z ${2-} ]] || tell ""
}

# refuse CODE MESSAGE
refuse() {
    $is_asking || give_up "$1" "--${question//_/-}: $2" "no setting was changed"
    tell "That did not work: $2"
    exit 1
}

# attempt CODE COMMAND…: refuses the answer if the command fails.
attempt() {
    local reason
    ! tool "${@:2}" 2>/dev/null || return 0
    reason=$(tail -n 1 "$scratch/stderr" | jq -er '.remark // .error.message' 2>/dev/null) || reason=$(<"$scratch/reason")
    refuse "$1" "$(sed -E "s,$scratch/[^ ]*:[0-9]+: ,,; s,$scratch/,,g; s,$trial_secret,the URL,g" <<<"$reason")"
}

# settle OPTION FUNCTION PROMPT [DEFAULT]: gives FUNCTION the option's value, or what the person types, until it takes one. Sets
# reply to that answer; without one, nothing changes.
settle() {
    local question=$1 status value
    while true; do
        reply=${option[$1]}
        if [[ -z $reply ]] && $is_asking; then
            prompt "$3"
            reply=${reply:-${4-}}
        fi
        [[ -n $reply ]] || return 0
        rm -rf "$draft.before" && cp -a "$draft" "$draft.before"
        set +e # in a condition, the subshell would ignore its own set -e
        (
            set -e
            umask 077
            value=$reply
            [[ $1 != *_file || -z ${option[$1]} ]] || value=$(read_clean "$reply")
            "$2" "$value"
            attempt invalid cx-config apply "$draft" --force --dry-run --quiet >/dev/null
        )
        status=$?
        set -e
        ((status != 0)) || return 0
        $is_asking && ((status < 128)) || exit "$status"
        rm -rf "$draft" && mv "$draft.before" "$draft"
        option[$1]=""
        [[ $1 != storage ]] || option+=([credentials_file]="" [host_key]="")
        [[ $1 != kit ]] || option[passphrase_file]=""
    done
}

# ---- files

# read_clean FILE: prints it without a byte order mark, empty lines, and blanks around the lines. `-` is stdin.
read_clean() {
    [[ $1 == - || (-r $1 && ! -d $1) ]] || refuse not_found "can't read the file ${1/#*:\/\/*/that is named: it is a URL}"
    head -c 65536 -- "$1" | LC_ALL=C sed -E '1s/^\xEF\xBB\xBF//; s/^[[:space:]]+|[[:space:]]+$//g' | LC_ALL=C grep -a . ||
        refuse invalid "$1 is empty"
}

# full_path PATH: no shell has expanded the ~ of an answer, and under sudo it means the caller's home.
full_path() {
    local path=$1
    [[ $path/ != \~/* ]] || path=$(getent passwd "${SUDO_UID:-$EUID}" | cut -d : -f 6)${path:1}
    realpath -ms -- "$path"
}

# read_draft FILE FILTER: prints a value of a file of the draft, if there is one.
read_draft() {
    [[ ! -e $draft/$1 ]] || cx-config merge "$draft/$1" --json | jq -cr ".values | ($2) // empty"
}

# merge_into_draft FILE: merges stdin into it.
merge_into_draft() {
    local merged
    mkdir -p "$draft/${1%/*}"
    touch "$draft/$1"
    merged=$(attempt invalid cx-config merge "$draft/$1" - --json)
    jq -j .text <<<"$merged" >"$draft/$1"
}

# parse_answer FUNCTION: prints what that function of setup.jq makes of stdin.
parse_answer() {
    local parsed
    parsed=$(jq -Rsc -L "$lib/jq" "include \"setup\"; rtrimstr(\"\\n\") | $1")
    [[ $parsed == '{'* ]] || refuse invalid "$(jq -r . <<<"$parsed")"
    echo "$parsed"
}

# ---- alerts

# take_alerts ACTION SECRET PARSED: the watcher sends the test, so that it fails where a real alert would.
take_alerts() {
    if jq -er .url <<<"$3" >"$scratch/url"; then
        install -D -m 600 "$scratch/url" "$draft/secrets/$2"
        write_file "$trial_secret" 0600 <"$scratch/url"
    fi
    jq --arg file "$trial_secret" '{alerts} | del(.alerts.heartbeat.url) | (.. | objects | select(.url_file).url_file) = $file' \
        <<<"$3" >"$scratch/trial.yaml"
    attempt unavailable cx-health test-action "$1" --alerts "$scratch/trial.yaml" --json "${dry[@]}" >/dev/null
    jq '{alerts}' <<<"$3" | merge_into_draft policies/alerts.yaml
}

take_receiver() {
    local parsed
    parsed=$(parse_answer receiver <<<"$1")
    take_alerts page_oncall notify.url "$parsed"
    ((${#dry[@]})) || tell "A test message was sent ($(jq -r .kind <<<"$parsed")). See that it has arrived."
}

take_heartbeat() {
    local parsed
    parsed=$(parse_answer heartbeat <<<"$1")
    take_alerts heartbeat heartbeat.url "$parsed"
    ((${#dry[@]})) || tell "The heartbeat has answered. It is called every minute."
}

# ---- the storage. These functions share `destination`, an entry of backup.destinations as JSON.

destination_value() {
    jq -r --arg key "$1" '.[$key] // ""' <<<"$destination"
}

set_destination_value() {
    destination=$(jq -c --arg key "$1" --arg value "$2" '.[$key] = $value' <<<"$destination")
}

choose_host_key() {
    local key=${option[host_key]} host port
    host=$(destination_value host) port=$(destination_value port)
    type -P ssh >/dev/null || refuse not_found "SFTP needs the package openssh-client on each host"
    [[ ! -e $key ]] || key=$(read_clean "$key")
    [[ $key != *"PRIVATE KEY"* ]] || refuse invalid "--host-key takes the server's public key, not a private one"
    if [[ -z $key ]]; then
        if ! $is_asking; then
            [[ -z $(destination_value host_key)$(destination_value known_hosts_file) ]] || return 0
            refuse usage "an SFTP server needs --host-key: the line of its /etc/ssh/ssh_host_ed25519_key.pub"
        fi
        key=$(ssh-keyscan -T 15 -p "${port:-22}" -- "$host" 2>/dev/null |
            awk '!/^#/ && (key == "" || $2 == "ssh-ed25519") {key = $2 " " $3} END {print key}') || true
        [[ -n $key ]] || refuse unavailable "no ssh server answers at $host, port ${port:-22}"
        [[ $(destination_value host_key) != *"${key#* }"* ]] || return 0
        tell "The server's key: $(ssh-keygen -lf - <<<"$key" | awk '{print $2, $NF}')"
        prompt "Is that the fingerprint of your server? [y/N] "
        [[ $reply == [yY]* ]] || refuse invalid "the server's key was not confirmed"
    fi
    set_destination_value host_key "${key%$'\r'}"
}

# ask_for_ssh_key: prints it. A key that was made here serves the next attempt, too.
ask_for_ssh_key() {
    prompt "File with the private ssh key [make a new key]: "
    if [[ -n $reply ]]; then
        read_clean "$(full_path "$reply")"
        return
    fi
    [[ -e $scratch/ssh-key ]] || ssh-keygen -q -t ed25519 -N '' -C '' -f "$scratch/ssh-key"
    tell "Add this line to .ssh/authorized_keys of that account:"
    tell "$(cut -d ' ' -f 1,2 "$scratch/ssh-key.pub")"
    prompt "Press Enter when it is there: "
    cat "$scratch/ssh-key"
}

ask_for_s3_keys() {
    prompt "Access key id: "
    printf '[default]\naws_access_key_id = %s\n' "$reply"
    prompt "Secret access key: " -s
    echo "aws_secret_access_key = $reply"
}

# choose_credentials FILE OTHERS: the new secret takes no name that one of the OTHERS, the further destinations, uses.
choose_credentials() {
    local name=secrets/storage number=1 reply=y
    if [[ -z $1 && -n $(destination_value credentials_file) ]]; then
        ! $is_asking || prompt "Keep the keys for this storage? [Y/n] "
        [[ $reply == [nN]* ]] || return 0
    fi
    while [[ $2 == *"\"$name\""* ]]; do name=secrets/storage-$((++number)); done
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
    set_destination_value credentials_file "$name"
}

# try_server: stores there what each backup stores first.
try_server() {
    local repo
    jq --arg draft "$draft" '{backup: {destinations: [with_entries(if (.key | endswith("_file")) and (.value | startswith("/") | not)
        then .value = "\($draft)/\(.value)" else . end)]}}' <<<"$destination" >"$scratch/trial.yaml"
    repo=$(attempt invalid cx-config policy backup --file "$scratch/trial.yaml" --json | jq -r '.backup.destinations[0].dest')
    ((${#dry[@]} == 0)) || return 0
    [[ -e $(backup_key_directory)/sign.key ]] || attempt cant_create cx-backup keygen --no-identity --json >/dev/null
    attempt unavailable cx-backup records --repo "$repo" --json >/dev/null
    tell "This host can write to the storage."
}

# try_directory PATH: each host makes a missing directory, and gives an empty one to the node's user.
try_directory() {
    local existing=$1 run_as=() probe
    [[ -z ${option[credentials_file]}${option[host_key]} ]] || refuse usage "a directory takes no --credentials-file and no --host-key"
    until [[ -e $existing ]]; do existing=$(dirname "$existing"); done
    if [[ $EUID == 0 && -n $(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit 2>/dev/null) ]]; then
        set_run_as_user "$(stat -c %u:%g "$(cx-config get data_dir --raw)")"
    fi
    probe=$("${run_as[@]}" mktemp -d -p "$existing" 2>/dev/null) || refuse cant_create "the node can't write to $1: name a new or empty directory"
    rmdir "$probe"
    tell "$1 is on each host itself, and is lost with it, unless another machine's disk is mounted there."
}

take_storage() {
    local destination all index file
    destination=$(parse_answer destination <<<"$1")
    file=${option[credentials_file]:-$(destination_value credentials_file)}
    all=$(read_draft policies/backup.yaml .backup.destinations)
    all=$(jq -c -L "$lib/jq" --argjson new "$destination" 'include "setup"; place_destination($new | del(.credentials_file))' <<<"${all:-[]}")
    index=$(jq .index <<<"$all" | integer) destination=$(jq -c '.list[.index]' <<<"$all")
    if [[ $1 == /* ]]; then
        try_directory "$(destination_value path)"
    else
        [[ $1 != sftp:* ]] || choose_host_key
        choose_credentials "$file" "$(jq -c 'del(.list[.index])' <<<"$all")"
        try_server
    fi
    jq -r --argjson index "$index" --argjson new "$destination" '.list | .[$index] = $new
        | "backup:", "  destinations:", (.[] | "    - " + (to_entries | map("\(.key): \(.value | tojson)") | join("\n      ")))' <<<"$all" |
        merge_into_draft policies/backup.yaml
    diff -rq "$draft" "$draft.before" >/dev/null || touch "$scratch/new-storage"
}

# ---- directories and the kit

# files_service NODE: prints the name of the description with the directories of that host.
files_service() {
    local name=files-${1//./-}
    echo "${name:0:60}"
}

take_directory() {
    local path node file paths hosts=""
    path=$(full_path "$1")
    # shellcheck disable=SC2016 # expanded on the host
    at_once "$scratch/hosts" "$living_nodes" on_node sh -c \
        '[ ! -d "$1" ] || { echo directory; find "$1/" -type f -printf "files\n" -quit; }' look "$path"
    for node in $living_nodes; do
        [[ $(<"$scratch/hosts/$node.status") == 0 ]] || refuse unavailable "$(<"$scratch/hosts/$node.reason")"
        [[ -s $scratch/hosts/$node ]] || continue
        file=services/$(files_service "$node").yaml hosts+=${hosts:+, }$node
        if [[ ! -e $draft/$file ]]; then
            merge_into_draft "$file" <<<"hosts: [\"$node\"]"
            grep -q files "$scratch/hosts/$node" || echo "$node" >>"$scratch/empty"
        fi
        paths=$(read_draft "$file" .backup.paths)
        jq -r --arg path "$path" 'if any(. as $saved | $path + "/" | startswith($saved + "/")) then .
            else map(select(startswith($path + "/") | not)) + [$path] end | "backup:\n  paths: \(tojson)"' <<<"${paths:-[]}" |
            merge_into_draft "$file"
    done
    [[ -n $hosts ]] || refuse not_found "no host has the directory $path"
    tell "$path is on $hosts."
}

take_kit() {
    local path passphrase
    path=$(full_path "$1")
    [[ -d ${path%/*}/ && -w ${path%/*}/ && (! -e $path || -f $path) ]] || refuse cant_create "can't write the file $path"
    if [[ -n ${option[passphrase_file]} ]]; then
        question=passphrase_file
        passphrase=$(read_clean "${option[passphrase_file]}")
    else
        prompt "Passphrase, of 8 characters or more: " -s
        passphrase=$reply
        prompt "The same again: " -s
        [[ $reply == "$passphrase" ]] || refuse invalid "the two passphrases differ"
    fi
    printf '%s\n' "$passphrase" >"$scratch/passphrase"
    attempt invalid cx-backup kit --output "$path" --passphrase-file "$scratch/passphrase" --dry-run --json >/dev/null
    echo "$path" >"$scratch/kit-path"
}
