# setup/dialogue.bash: how `caxton setup` gets an answer, from an option or a person, into a draft of the settings.
# The take_ function of a question runs in a subshell, which `refuse` ends. Secrets reach programs only by stdin and files.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

is_asking=false
draft=""        # the directory of the settings
trial_secret="" # a file that the watcher can read

# are_only_given OPTION…: true if the command has no others, but for those that every command takes.
are_only_given() {
    local name
    for name in "${!given[@]}"; do
        [[ " $* " == *" $name "* || $name == @(yes|dry_run|json|table|quiet|quiet_on_success|verbose|config|timeout) ]] || return 1
    done
}

# ---- the dialogue

# tell TEXT: another host's words must not steer this terminal.
tell() {
    if $is_asking; then (use_terminal && fit <<<"${1//[[:cntrl:]]/ }" >&2); else say "${1//[[:cntrl:]]/ }"; fi
}

explain() {
    ! $is_asking || { tell "" && tell "$1"; }
}

# prompt TEXT [-s]: sets reply. -s hides what is typed.
prompt() {
    pause_ticker
    reply=$(use_terminal && read -r "${@:2}" -p "$1" line && echo "x${line%$'\r'}") || exit 130
    reply=${reply#x}
    [[ -z ${2-} ]] || tell ""
}

# refuse CODE MESSAGE
refuse() {
    $is_asking || give_up "$1" "--${question//_/-}: $2" "no setting was changed"
    tell "That did not work: $2"
    exit 1
}

# attempt CODE COMMAND…: refuses the answer if the command fails, with its reason and $advice.
attempt() {
    local reason
    ! tool "${@:2}" 2>/dev/null || return 0
    reason=$(tail -n 1 "$scratch/stderr" | jq -er .remark 2>/dev/null) || reason=$(<"$scratch/reason")
    refuse "$1" "$(sed -E "s,^action [a-z_]+: ,,; s/ to [*]+:[*0-9]+/ to its server/; s,$scratch/[^ ]*:[0-9]+: ,,; s,$scratch/,,g; s,$trial_secret,the URL,g" <<<"$reason")${advice-}"
}

# settle OPTION FUNCTION PROMPT [DEFAULT]: gives FUNCTION the option's value, or what the person types, until it takes one. Sets
# reply to that answer; without one, nothing changes. A FUNCTION that makes $scratch/may-retry lets Enter repeat a refused answer.
settle() {
    local question=$1 status value text=$3 default=${4-}
    while true; do
        reply=${option[$1]}
        if [[ -z $reply ]] && $is_asking; then
            prompt "$text"
            reply=${reply:-$default}
            [[ $reply != @(skip|none|nobody) ]] || reply=""
        fi
        [[ -n $reply ]] || return 0
        rm -rf "$draft.before" "$scratch/may-retry" && cp -a "$draft" "$draft.before"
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
        option[$1]="" text=$3 default=${4-}
        [[ ! -e $scratch/may-retry ]] || text="${3%% [*} [try again; or type skip]: " default=$reply
        [[ $1 != storage ]] || option+=([credentials_file]="" [host_key]="")
        [[ $1 != kit ]] || option[passphrase_file]=""
    done
}

# settle_each OPTION FUNCTION LABEL NOTHING VALUE…: settles each value that the option has given. Without the option, it asks until the
# answer is empty. NOTHING: the word for no answer.
settle_each() {
    local each reply=more
    for each in "${@:5}"; do
        option[$1]=$each
        settle "$1" "$2" "$3 [$4]: "
    done
    while [[ -z ${given[$1]-} && -n $reply ]]; do
        settle "$1" "$2" "$3 [no more]: "
    done
}

# ---- files

# read_clean FILE: prints it without a byte order mark, empty lines, and blanks around the lines. `-` is stdin.
read_clean() {
    if [[ $1 != - && (! -r $1 || -d $1) ]]; then
        # What stands in place of the file may be the secret itself.
        [[ $1 != *[:=[:space:]]* && ($question != passphrase_file || $1 == */*) ]] || refuse not_found "this is not the name of a readable file"
        refuse not_found "can't read the file $1"
    fi
    head -c 65536 -- "$1" >"$scratch/text"
    # A passphrase in another encoding would not open its kit when typed, and bash drops the zero bytes of UTF-16.
    cmp -s "$scratch/text" <(tr -d '\0' <"$scratch/text" | iconv -c -f UTF-8 -t UTF-8 2>/dev/null) ||
        refuse invalid "$1 is not UTF-8 text: save it as UTF-8"
    LC_ALL=C sed -E '1s/^\xEF\xBB\xBF//; s/^[[:space:]]+|[[:space:]]+$//g' "$scratch/text" | LC_ALL=C grep -a . ||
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

# merge_into_draft FILE: merges stdin into it, and notes its name in $scratch/answered.
merge_into_draft() {
    local merged
    mkdir -p "$draft/${1%/*}"
    touch "$draft/$1"
    merged=$(attempt invalid cx-config merge "$draft/$1" - --json)
    jq -j .text <<<"$merged" >"$draft/$1"
    echo "${1##*/}" >>"$scratch/answered"
}

# parse_answer FUNCTION: prints what that function of setup.jq makes of stdin.
parse_answer() {
    local parsed
    parsed=$(jq -Rsc -L "$lib/setup" "include \"setup\"; trimmed | $1")
    [[ $parsed == '{'* ]] || refuse invalid "$(jq -r . <<<"$parsed")"
    echo "$parsed"
}
