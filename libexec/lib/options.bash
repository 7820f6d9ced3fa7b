# options.bash: the command line of every script, with the options that all tools have; sourced by procedure.bash, and by the
# scripts that need no more than this.
# shellcheck shell=bash

# shellcheck source=core/variables.bash
source "${BASH_SOURCE[0]%/*}/core/variables.bash"

# is_real_path PATH: true when it is absolute, and realpath would print it as it is.
is_real_path() {
    [[ -z $1 ]] || { [[ $1 == /* && ${1##*/} != @(|.|..) && ! -L $1 ]] && is_real_path "${1%/*}"; }
}

lib=${0%/*}/lib script=$0 # as when caxton has started the script
if [[ ! $lib -ef ${BASH_SOURCE[0]%/*} || -L $script ]] || ! is_real_path "$lib"; then
    { IFS= read -r lib && IFS= read -r script; } < <(realpath -m "${BASH_SOURCE[0]%/*}" "$0")
fi
scripts=${lib%/*}
# shellcheck source=../common.sh
source "$lib/../common.sh"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "$lib/core/terminal.bash"
# shellcheck source=core/again.bash
source "$lib/core/again.bash"
find_tools "${lib%/*/*}"
script_arguments=("$@")

# A script that gives timeout a default keeps that time itself.
option=([config]="" [json]=false [table]=false [quiet]=false [quiet_on_success]=false [verbose]=false [timeout]="" [help]=false)

# ---- reading

is_flag() {
    [[ ${flags-} == *" $1 "* ]]
}

# take_option --NAME [is_value]: sets key, the name with underscores.
take_option() {
    local name
    if [[ -z ${flags-} ]]; then # first call: the defaults tell which options are flags
        flags=" "
        for name in "${!option[@]}"; do
            [[ ${option[$name]} != @(true|false) ]] || flags+="$name "
        done
    fi
    key=${1#--}
    key=${key//-/_}
    [[ -n $key && -n ${option[$key]+there} ]] || give_up usage "unknown option $1" "$typed_name --help"
    [[ -z ${2-} ]] || ! is_flag "$key" || give_up usage "$1 takes no value" "$typed_name --help"
}

# set_option KEY VALUE: a second value adds to a list, and is refused where the option chooses what the script acts on. Elsewhere
# the last value counts, since wrappers put their defaults before the caller's words.
set_option() {
    local value=$2 twice="--${1//_/-} is given twice"
    if [[ $1 == "$repeating_option" ]]; then
        repeated_values+=("$2")
    elif [[ -n ${given[$1]-} && ${option[$1]} != "$2" ]]; then
        if [[ ${id_kind_of[$1]-} == *list || $1 == @(allow|give_up|leave_out|seed|seeds|tag|without_disk|without_stop) ]]; then
            [[ $2 != - && ${option[$1]} != - ]] || give_up usage "$twice, once as \`-\`" "put all into the list on stdin"
            value=${option[$1]}${option[$1]:+${2:+,}}$2
        elif [[ -n ${id_kind_of[$1]-} || $1 == @(from|host|task|to) ]]; then
            give_up usage "$twice, and takes one value" "run the command once for each"
        else
            remarks+=("$twice: the last value counts")
        fi
    fi
    option[$1]=$value given[$1]=true
}

# read_words WORD…: sets option, given, arguments and deadline_option. script_arguments gets the words, but for the options that
# core/again.bash carries out around the script.
read_words() {
    local key words remark remarks=() own_timeout=${option[timeout]}
    script_arguments=() deadline_option=""
    while (($#)); do
        [[ $1 != - || -z ${option[nodes]+there} || -z ${id_kind_of[nodes]-} ]] || set -- --nodes "$@"
        words=("$1") key=""
        case $1 in
            --)
                arguments+=("${@:2}") script_arguments+=("$@")
                break
                ;;
            -h) option[help]=true ;;
            --*=*)
                take_option "${1%%=*}" is_value
                set_option "$key" "${1#*=}"
                ;;
            --*)
                take_option "$1"
                if is_flag "$key"; then
                    set_option "$key" true
                elif [[ -n ${bare_value[$key]-} && ${2---} == --* ]]; then
                    set_option "$key" "${bare_value[$key]}"
                else
                    (($# > 1)) || give_up usage "$1 needs a value" "$typed_name --help"
                    set_option "$key" "$2"
                    words+=("$2")
                fi
                ;;
            -?*) give_up usage "unknown option $1" "$typed_name --help" ;;
            *) arguments+=("$1") ;;
        esac
        shift "${#words[@]}"
        if [[ $key == timeout && -z $own_timeout ]]; then
            deadline_option=${option[timeout]}
        elif [[ $key != quiet_on_success ]]; then
            script_arguments+=("${words[@]}")
        fi
        # Of `-` for ids, core/again.bash replaces the last word of script_arguments.
        if [[ -z $key && ${words[0]} == - ]] || [[ -n $key && -n ${id_kind_of[$key]-} && ${option[$key]} == - ]]; then
            [[ -z $dash_at ]] || give_up usage "stdin can be read only once, so only one \`-\` is allowed"
            dash_at=$((${#script_arguments[@]} - 1)) dash_key=$key
        fi
    done
    for remark in "${remarks[@]}"; do ${option[quiet_on_success]} || say "$remark"; done
}

# obey_options: carries out the common options. For some of them the script runs again, and this does not return.
obey_options() {
    [[ ${option[json]}${option[table]} != truetrue ]] || give_up usage "--json and --table exclude each other"
    [[ ${option[dry_run]-} != true ]] || dry=(--dry-run)
    [[ -z $deadline_option ]] || duration_ms "$deadline_option" >/dev/null
    [[ ${option[quiet_on_success]} != true ]] || run_quietly ${deadline_option:+"--timeout=$deadline_option"} "${script_arguments[@]}"
    [[ -z $deadline_option ]] || (($(duration_ms "$deadline_option") == 0)) || run_until_deadline "${script_arguments[@]}"
    [[ -z ${option[config]-} ]] || export CX_CONFIG=${option[config]}
    [[ -z $dash_key ]] || take_ids "${id_kind_of[$dash_key]% *}" "${id_kind_of[$dash_key]#* }"
}

# parse_options WORD…: accepts `--name VALUE` and `--name=VALUE`. An option whose default is true or false takes no value.
parse_options() {
    local usage omitted=${option[timeout]:+--timeout}
    has_parsed=true
    read_words "$@"
    if ${option[help]}; then
        usage=$(usage_of "$script" && echo && grep -v -e "^  ${omitted:---none} " "$lib/common-options")
        usage=$'\n'$usage
        usage=${usage//$'\n'"${0##*/} "/$'\n'"$typed_name "}
        usage=${usage/#$'\n'"${0##*/}:"/$'\n'"$typed_name:"}
        if [[ -t 1 ]]; then fit_help; else cat; fi <<<"${usage:1}"
        exit 0
    fi
    obey_options
}

# no_arguments: refuses what is no option.
no_arguments() {
    ((${#arguments[@]} == 0)) || give_up usage "unexpected argument ${arguments[0]}" "$typed_name --help"
}

# parse_duration TEXT: sets ms, and seconds: rounded up, at least 1. TEXT: 250ms, 30s, 5m, 1h, 30d, or a number of seconds.
parse_duration() {
    local -A ms_of=([ms]=1 [s]=1000 [m]=60000 [h]=3600000 [d]=86400000)
    [[ $1 =~ ^([0-9]{1,9})(ms|s|m|h|d|)$ ]] || give_up usage "not a duration: $1" "250ms, 30s, 5m, 1h, 30d"
    ms=$((10#${BASH_REMATCH[1]} * ${ms_of[${BASH_REMATCH[2]:-s}]}))
    seconds=$((ms < 1000 ? 1 : (ms + 999) / 1000))
}

duration_ms() { # TEXT
    local ms seconds
    parse_duration "$1"
    echo "$ms"
}

seconds_of() { # TEXT
    local ms seconds
    parse_duration "$1"
    echo "$seconds"
}

# ---- printing as the options say

# is_for_people: true with --table, and on a terminal without --json.
is_for_people() {
    [[ ${option[table]} == true || (-t 1 && ${option[json]} != true) ]]
}

# is_on_terminal: true when the lines for people go to a terminal.
is_on_terminal() {
    [[ -t 1 ]] && is_for_people
}

# has_tty: true when /dev/tty opens. It does not in a unit, nor under `su -c`, where stdin may still be a terminal.
has_tty() {
    (: </dev/tty) 2>/dev/null
}

# can_ask: true when a person at a terminal can answer `ask`, wherever stdin and the output lead.
can_ask() {
    pause_ticker
    [[ -t 0 ]] || has_tty
}

# use_terminal: makes the terminal stdin and stderr, if there is one. For a subshell that talks to the person.
use_terminal() {
    can_ask || return 0
    [[ -t 0 ]] || exec <>/dev/tty
    [[ -t 2 ]] || if has_tty; then exec 2>/dev/tty; else exec 2>&0; fi
}

# ask TEXT: sets reply to the line that the person types. Call it only if can_ask. The end of input gives an empty reply.
ask() {
    (use_terminal && printf %s "$1" | fit >&2)
    ! is_in_unit || kill -USR1 "$(cut -d / -f 3 <<<"$CX_UNIT")"
    if [[ -t 0 ]]; then read -r reply; else read -r reply </dev/tty; fi || { reply="" && (use_terminal && echo >&2); }
}

# complain TEXT…: says on stderr why something has failed.
complain() {
    if [[ -t 2 ]]; then fit <<<"$typed_name: $*" >&2; else echo "${0##*/}: $*" >&2; fi
}

# say TEXT…: a remark on stderr, unless --quiet.
say() {
    [[ ${option[quiet]} == true ]] || complain "$@"
}

# say_more TEXT…: a remark for --verbose.
say_more() {
    [[ ${option[verbose]} != true ]] || say "$@"
}

# mark_result: completes the JSON object on stdin: "changed" if it has none, and "dry_run" in a dry run.
mark_result() {
    jq -c --argjson changed "$changed" --argjson dry "${#dry[@]}" '.changed = (if has("changed") then .changed else $changed end)
        | if $dry > 0 then .dry_run = true else . end'
}

# print_document [SENTENCES]: prints the JSON object on stdin as the result of a script. SENTENCES: a jq filter that makes the lines
# for a terminal; without it, a terminal gets the fields that have a value.
# shellcheck disable=SC2120 # the argument is optional
print_document() {
    # shellcheck disable=SC2016 # for jq
    local each_field='(paths(scalars | . != null and . != "") as $path | select($path[0] | IN("changed", "dry_run") | not)
        | "\($path | map(strings) | join(" ") | gsub("_"; " ")): \(getpath($path) | (booleans | if . then "yes" else "no" end) // .)")
        // if .changed then "Done." else "Done, with no change." end'
    if [[ ${option[table]} == true ]]; then
        mark_result | jq -r 'to_entries[] | "\(.key): \(.value)"' | fit
    elif is_on_terminal; then
        ! is_dry_run || echo "Dry run: nothing is changed. This would be the result:"
        mark_result | jq -r "(${1:-$each_field})"' | gsub("[[:cntrl:]]"; " ")' | fit
    else
        mark_result
    fi
}
