# setup/answers.bash: tries the receiver, the heartbeat, the directories and the kit that `caxton setup` is given, and writes them
# into the draft; sourced after dialogue.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_asking draft trial_secret reply # of dialogue.bash
living_nodes=""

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
    local parsed current
    parsed=$(parse_answer receiver <<<"$1")
    # The same receiver keeps what was added to it by hand, such as a token.
    if jq -r .url <<<"$parsed" | cmp -s - "$draft/secrets/notify.url"; then
        current=$(read_draft policies/alerts.yaml .alerts.actions.page_oncall)
        parsed=$(jq -c 'input as $old | .alerts.actions.page_oncall |= if [.type, .url_file] == [$old.type, $old.url_file]
            then . + $old else . end' <<<"$parsed ${current:-null}")
    fi
    take_alerts page_oncall notify.url "$parsed"
    is_dry_run || tell "A test message was sent ($(jq -r .kind <<<"$parsed")). See that it has arrived."
}

take_heartbeat() {
    local parsed
    parsed=$(parse_answer heartbeat <<<"$1")
    take_alerts heartbeat heartbeat.url "$parsed"
    is_dry_run || tell "The heartbeat has answered, and is called every minute. See that its check turns green, with a period of 1 minute and a grace time of 5."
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

# need_passphrase: for a new storage. No earlier kit knows it, and without questions nobody can be asked for a passphrase.
need_passphrase() {
    local hint="add --kit FILE and --passphrase-file FILE"
    ! $is_asking && [[ -z ${option[passphrase_file]} ]] || return 0
    needs_node || cx-config has-ca &>/dev/null || hint="run this on the host of the CA, and $hint"
    give_up usage "--storage: a new storage needs a recovery kit, or nothing opens its backups when a host is lost" "$hint"
}

# make_passphrase: prints one of 120 bits. Only the terminal shows it, never a stderr that may be a log.
make_passphrase() {
    local made
    made=$(head -c 15 /dev/urandom | base32 | sed -E 's/..../\L&-/g; s/-$//')
    tell "Store this passphrase in your password manager. cx keeps no copy, and the kit is useless without it:"
    (use_terminal && printf '\n    %s\n\n' "$made" >&2)
    prompt "Press Enter when it is stored: " -s
    printf '%s\n' "$made"
}

# ask_for_passphrase: prints it. After a mistake people type it again at once, so no question that echoes may come next.
ask_for_passphrase() {
    local first
    tell "Press Enter for a long passphrase that cx makes and shows, or type your own."
    while true; do
        prompt "Passphrase, of 8 characters or more: " -s
        first=$reply
        if [[ -z $first ]]; then
            make_passphrase
            return
        elif ((${#first} < 8)); then
            tell "That is too short."
            continue
        fi
        prompt "The same again: " -s
        [[ $reply != "$first" ]] || break
        tell "The two passphrases differ."
    done
    printf '%s\n' "$first"
}

take_kit() {
    local path passphrase
    path=$(full_path "$1")
    [[ -d ${path%/*}/ && -w ${path%/*}/ && (! -e $path || -f $path) ]] || refuse cant_create "can't write the file $path"
    [[ ! -s $path ]] || grep -qaE '^age-encryption.org/|BEGIN AGE ENCRYPTED FILE' <(head -c 100 "$path") ||
        refuse cant_create "$path exists, and is no recovery kit"
    if [[ -n ${option[passphrase_file]} ]]; then
        # shellcheck disable=SC2034 # `refuse` names it
        question=passphrase_file
        passphrase=$(read_clean "${option[passphrase_file]}")
    else
        passphrase=$(ask_for_passphrase)
    fi
    printf '%s\n' "$passphrase" >"$scratch/passphrase"
    attempt invalid cx-backup kit --output "$path" --passphrase-file "$scratch/passphrase" --dry-run --json >/dev/null
    echo "$path" >"$scratch/kit-path"
}
