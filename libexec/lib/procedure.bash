# procedure.bash: the base of every procedure, runbook and maintenance task; to be sourced. A script uses it like this:
#
#   option+=([to]="" [batch_size]=1)     its own options with their defaults; --dry-run, --yes, --phase, … are there already
#   parse_options "$@"                   sets option[NAME], given[NAME], arguments and dry (options.bash)
#   hold_lock cluster                    runs the script under a lock of the cluster (core/lock.bash)
#   begin_run NAME PARAMETERS            starts a run, which has a folder and a journal (core/journal.bash)
#   run_step PHASE STEP [NODE]           calls the function STEP and records its result
#
# A step that fails ends the script: by `set -e`, or by fail_step, which gives the reason. What a step writes to $detail goes
# into its record. After an interruption a step runs again. So it first checks what is already done, and afterwards checks
# that its change has worked. A step that changes something, or would in a dry run, sets changed=true or has "changed":true in
# $detail. The last record of the run says whether any did.
#
# core/variables.bash lists the variables that the files of the library share.
# shellcheck shell=bash

# shellcheck source=options.bash
source "${BASH_SOURCE[0]%/*}/options.bash"
for file in owner files journal remote lock cluster baseline; do
    # shellcheck source=/dev/null # shellcheck reads each of them by itself
    source "$lib/core/$file.bash"
done
option+=([dry_run]=false [yes]=false [phase]="")

# ---- a unit of its own (tools/runs/unit.h)

# may_need_terminal: true when a person's own commands run on this host without root. Their sudo or ssh may ask for a password.
may_need_terminal() {
    [[ $EUID != 0 && (${!given[*]} == *_command* || -n ${CX_REMOTE-}${CX_SSH-}) ]] && has_tty
}

# run_in_unit: starts the script again, so that it outlives its terminal. Call it after parse_options, and before any lock.
run_in_unit() {
    ! is_dry_run && uses_systemd || return 0
    ! is_in_unit && ! may_need_terminal || return 0
    rm -rf "$scratch"
    if ! ${option[yes]} && [[ ! -t 0 ]] && has_tty; then exec <>/dev/tty; fi # the unit has no /dev/tty, and asks on its stdin
    exec cx-runs exec -- "${0##*/}" "$BASH" "$script" "${script_arguments[@]}"
}

# defer_stop, allow_stop: between them the caller's first Ctrl-C or SIGTERM waits. A calling procedure keeps its own mark.
defer_stop() { ! is_in_unit || [[ -s $CX_UNIT ]] || echo $$ >"$CX_UNIT"; }
allow_stop() { ! is_in_unit || [[ $(<"$CX_UNIT") != "$$" ]] || : >"$CX_UNIT"; }

# ---- people

# need_answer QUESTION: ends the script with 64 if `confirm` would find nobody to ask. For a script that changes something
# before it can ask.
need_answer() {
    ! ${option[yes]} && ! is_dry_run && ! can_ask || return 0
    set -- usage "there is no terminal to ask: $1" "add --yes"
    if [[ -n ${step-} ]]; then give_up_step "$@"; else give_up "$@"; fi
}

# confirm QUESTION: asks the person at the terminal, and ends the script unless the answer is yes. With --yes and in a dry run
# nobody is asked. Each question has a row in test/questions.txt.
confirm() {
    local reply
    ! ${option[yes]} && ! is_dry_run || return 0
    need_answer "$1"
    ask "$1 [y/N] "
    [[ $reply == [yY]* ]] || give_up busy "not confirmed: nothing was done"
}

# ---- tools

# tool COMMAND…: runs it and passes on its output. When it fails, its last line on stderr becomes the reason why the step
# failed.
tool() {
    local status=0 errors=$scratch/stderr
    say_more "running ${*:1:3}"
    "$@" 2>"$errors" || status=$?
    [[ ! -s $errors || ($status == 0 && ${option[quiet]} == true) ]] || relay_errors "$errors"
    ((status == 0)) || note_reason "$errors" "$status" "$1"
    [[ $status == 0 || ! -s $errors ]] || note_shown "$(<"$scratch/reason")"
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
    if [[ $line == "{"* ]]; then
        line=$(jq -r '.error | .message + if (.hint // "") == "" then "" else " (\(.hint))" end' <<<"$line" 2>/dev/null || echo "$line")
    fi
    echo "${line:-$3: exit status $2}" >"$scratch/reason"
}

# fail_step MESSAGE: ends the step and the script; works within $(…), too.
fail_step() {
    local news=$*
    echo "$*" >"$scratch/reason"
    [[ ! -t 2 ]] || find_news "$*"
    [[ -z $news ]] || complain "$news"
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
