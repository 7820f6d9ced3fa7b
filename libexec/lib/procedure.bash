# procedure.bash: the base of every procedure, runbook and maintenance task; to be sourced. A script uses it like this:
#
#   option+=([to]="" [batch_size]=1)     its own options with their defaults; --dry-run, --yes, --phase, … are there already
#   parse_options "$@"                   sets option[NAME], given[NAME], arguments and dry
#   hold_lock cluster                    runs the script under a lock of the cluster (lock.bash)
#   begin_run NAME PARAMETERS            starts a run, which has a folder and a journal (journal.bash)
#   run_step PHASE STEP [NODE]           calls the function STEP and records its result
#
# A step that fails ends the script: by `set -e`, or by fail_step, which gives the reason. What a step writes to $detail goes
# into its record. After an interruption a step runs again. So it first checks what is already done, and afterwards checks
# that its change has worked.
#
# variables.bash lists the variables that the files of the library share.
# shellcheck shell=bash

# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# One readlink for both: the folder of this library, and the script.
{ IFS= read -r lib && IFS= read -r script; } < <(readlink -m "${BASH_SOURCE[0]%/*}" "$0")
scripts=${lib%/*}
# shellcheck source=../common.sh
source "$lib/../common.sh"
for file in owner files journal remote lock cluster; do
    # shellcheck source=/dev/null # shellcheck reads each of them by itself
    source "$lib/$file.bash"
done
find_tools "${lib%/*/*}"
script_arguments=("$@")

# ---- options

option=([dry_run]=false [yes]=false [phase]="" [config]="" [help]=false)

# mark_dry_run: adds "dry_run": true to the JSON object on stdin, when this is a dry run.
mark_dry_run() {
    if ((${#dry[@]})); then jq -c '. + {dry_run: true}'; else cat; fi
}

# parse_options WORD…: accepts `--name VALUE` and `--name=VALUE`. An option whose default is true or false takes no value.
parse_options() {
    local name key
    has_parsed=true
    while (($#)); do
        case $1 in
            --)
                arguments+=("${@:2}")
                break
                ;;
            --*=*)
                name=${1#--}
                set -- "--${name%%=*}" "${name#*=}" "${@:2}"
                take_option "$1" is_value
                option[$key]=$2
                shift
                ;;
            --*)
                take_option "$1"
                if is_flag "$key"; then
                    option[$key]=true
                else
                    (($# > 1)) || give_up usage "$1 needs a value" "${0##*/} --help"
                    option[$key]=$2
                    shift
                fi
                ;;
            *) arguments+=("$1") ;;
        esac
        shift
    done
    if ${option[help]}; then
        usage_of "$script"
        exit 0
    fi
    ! ${option[dry_run]} || dry=(--dry-run)
    [[ -z ${option[config]-} ]] || export CX_CONFIG=${option[config]}
}

# no_arguments: refuses what is no option.
no_arguments() {
    ((${#arguments[@]} == 0)) || give_up usage "unexpected argument ${arguments[0]}" "${0##*/} --help"
}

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
    [[ -n ${option[$key]+there} ]] || give_up usage "unknown option $1" "${0##*/} --help"
    [[ -z ${2-} ]] || ! is_flag "$key" || give_up usage "$1 takes no value" "${0##*/} --help"
    given[$key]=true
}

# duration_ms TEXT: prints a duration in milliseconds. TEXT: 250ms, 30s, 5m, 1h, 30d, or a number of seconds.
duration_ms() {
    local factor
    [[ $1 =~ ^([0-9]{1,9})(ms|s|m|h|d|)$ ]] ||
        give_up usage "not a duration: $1" "250ms, 30s, 5m, 1h, 30d"
    case ${BASH_REMATCH[2]} in
        ms) factor=1 ;;
        s | "") factor=1000 ;;
        m) factor=60000 ;;
        h) factor=3600000 ;;
        d) factor=86400000 ;;
    esac
    echo $((10#${BASH_REMATCH[1]} * factor))
}

# seconds_of DURATION: prints it in seconds, rounded up, at least 1.
seconds_of() {
    local ms
    ms=$(duration_ms "$1")
    echo $((ms < 1000 ? 1 : (ms + 999) / 1000))
}

# ---- people

say() {
    echo "${0##*/}: $*" >&2
}

# confirm QUESTION: asks a person at the terminal, and ends the script unless the answer is yes. With --yes, in a dry run and
# without a terminal nobody is asked.
confirm() {
    local reply
    ! ${option[yes]} && ! ${option[dry_run]} && [[ -t 0 && -t 2 ]] || return 0
    read -rp "$1 [y/N] " reply || echo >&2 # the end of input is no yes
    [[ $reply == [yY]* ]] || give_up busy "not confirmed: nothing was done"
}

# ---- tools

# tool COMMAND…: runs it and passes on its output. When it fails, its last line on stderr becomes the reason why the step
# failed.
tool() {
    local status=0 errors=$scratch/stderr
    "$@" 2>"$errors" || status=$?
    [[ ! -s $errors ]] || cat "$errors" >&2
    ((status == 0)) || note_reason "$errors" "$status" "$1"
    return "$status"
}

# answer COMMAND…: as tool, but exit status 1 is no failure: it means that the JSON on stdout says "no".
answer() {
    local status=0
    tool "$@" || status=$?
    ((status <= 1)) || return "$status"
    : >"$scratch/reason"
}

# note_reason FILE STATUS NAME: saves the reason of a failure: the last line of FILE, which is the stderr of the tool NAME. A
# JSON error is turned into text.
note_reason() {
    local line
    line=$(tail -n 1 "$1")
    line=$(jq -r '.error | .message + if (.hint // "") == "" then "" else " (\(.hint))" end' \
        <<<"$line" 2>/dev/null) || line=$(tail -n 1 "$1")
    echo "${line:-$3: exit status $2}" >"$scratch/reason"
}

# fail_step MESSAGE: ends the step and the script; works within $(…), too.
fail_step() {
    echo "$*" >"$scratch/reason"
    say "$*"
    exit 1
}

# give_up_step CODE MESSAGE [HINT]: the same, with an error code: the script prints the error and ends with the exit status
# of that code.
give_up_step() {
    echo "$2" >"$scratch/reason"
    printf '%s\n%s\n' "$1" "${3-}" >"$scratch/code"
    exit 1
}

# ---- waiting

now_ms() {
    echo $((${EPOCHREALTIME/[.,]/} / 1000))
}

# nap SECONDS: sleeps without the descriptors of our locks: a sleep that outlives this script must not hold them.
nap() {
    sleep "$1" 7>&- 8>&- || true
}

# await SECONDS WHAT COMMAND…: waits until COMMAND succeeds; fails the step after SECONDS. COMMAND sets $blocker to what is
# still missing. Every ten seconds a message says what we wait for.
await() {
    local deadline=$((SECONDS + $1)) seconds=$1 what=$2 last_message=$SECONDS last_blocker="" message
    shift 2
    blocker=""
    until "$@"; do
        if ((SECONDS >= deadline)); then
            message="waited $seconds s for $what${blocker:+: $blocker}"
            [[ -z ${await_code-} ]] || give_up_step "$await_code" "$message"
            fail_step "$message"
        fi
        if ((SECONDS - last_message >= 10)); then
            last_message=$SECONDS
            message="waiting for $what, up to $((deadline - SECONDS)) s more"
            [[ $blocker == "$last_blocker" ]] || message+=": $blocker"
            last_blocker=$blocker
            say "$message"
        fi
        nap 0.3
    done
}
