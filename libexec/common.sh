# common.sh: functions that all scripts use; to be sourced.
# shellcheck shell=bash

# ---- jq

# jq ARGUMENT…: behaves the same with jq 1.6 of Debian 12 as with later versions:
# - With -e among the first options, no result is a failure. 1.6 takes no input for "true", so a silent tool would say yes.
# - `fromdate` knows no summer time. 1.6 is an hour off in such a time zone.
# - All words after --args are data, also those that begin with a dash. So --args stands after the program.
# Never pass words as raw input with NULs between them: 1.6 drops the NULs at the end.
jq() {
    local words=() output IFS=' '
    while (($#)) && [[ $1 != --args ]]; do
        case $1 in
            --arg | --argjson | --rawfile | --slurpfile) words+=("${@:1:3}") && shift 2 ;;
            *) words+=("$1") ;;
        esac
        shift
    done
    [[ ${2-} != -- ]] || shift
    (($# == 0)) || words+=(--args -- "${@:2}")
    if [[ "${words[*]:0:3} " =~ ^(-[A-Za-z]+ )*-[A-Za-z]*e[A-Za-z]*\  ]]; then
        output=$(TZ=UTC command jq "${words[@]}" && echo .0 || echo ".$?") # $(…) would drop newlines at the end
        [[ $output != .0 ]] || return 4
        printf %s "${output%.*}"
        return "${output##*.}"
    fi
    TZ=UTC command jq "${words[@]}" # as the last command, it takes the place of the subshell of a $(jq …)
}

# typed_name: this script as the person has typed it, such as `caxton backup drill` for dr-drill.
typed_name=${0##*/}
[[ ${CX_WORDS-} != "$typed_name="* ]] || typed_name=${CX_WORDS#*=}

has_function() { declare -F "$1" >/dev/null; }

# print_file FILE: as cat, but it starts no program for a short text.
print_file() {
    local text
    # It is read as bytes. When bash returns to a locale that this host lacks, it warns.
    if [[ ! -r $1 ]] || { LC_ALL=C IFS= read -rd '' -n 65536 text <"$1"; } 2>/dev/null; then cat "$1"; else printf %s "$text"; fi
}

# ---- errors, in the same form as those of the tools (lib/base/err.h)

# exit_status_of CODE: sets status to the exit status of an error code.
exit_status_of() {
    case $1 in
        usage) status=64 ;;
        invalid | cert_expired | cert_invalid) status=65 ;;
        not_found) status=66 ;;
        unavailable) status=69 ;;
        internal) status=70 ;;
        exists | cant_create) status=73 ;;
        io) status=74 ;;
        busy | timeout) status=75 ;;
        permission) status=77 ;;
        *) status=70 ;;
    esac
}

# tell_error CODE MESSAGE [HINT]: prints an error on stderr: as text on a terminal, else as JSON. Sets status to the exit
# status of the code.
tell_error() {
    exit_status_of "$1"
    if [[ -t 2 ]] && has_function fit_error; then # this file also travels alone, without lib/core/terminal.bash
        fit_error "$typed_name: $2" "${3-}" >&2
    elif [[ -t 2 ]]; then
        echo "$typed_name: $2${3:+ ($3)}" >&2
    else
        jq -nc --arg code "$1" --arg message "$2" --arg hint "${3-}" --argjson exit "$status" \
            '{error: {code: $code, message: $message, hint: $hint, exit: $exit}}' >&2
    fi
}

# give_up CODE MESSAGE [HINT]: prints an error, and ends the script with the exit status of the code.
give_up() {
    local status
    tell_error "$@"
    exit "$status"
}

# usage_of FILE: prints the comment at the top of a script. In that of a runbook, the line RUNBOOK OPTIONS stands for the
# options that all runbooks have; without that line they stand at the end.
usage_of() {
    {
        sed -n '2,/^[^#]/{/^# shellcheck /d;/^#/s/^# \?//p}' "$1"
        ! grep -q '^ *run_runbook\b' "$1" || grep -qx '# RUNBOOK OPTIONS' "$1" || printf '\nRUNBOOK OPTIONS\n'
    } | sed -e "/^RUNBOOK OPTIONS$/{r ${BASH_SOURCE[0]%/*}/lib/runbook-options" -e 'd}'
}

# ---- names from the network

# Anybody who has the gossip key or runs a node chooses names. So a script uses a name as a path, an argument or a host only
# if it has this form. cx_check_id and the gossip agent check the same.
id_form='[A-Za-z0-9][A-Za-z0-9._-]{0,127}'

is_id() {
    [[ $1 =~ ^$id_form$ ]]
}

# ids_only: passes on the lines of stdin whose fields, separated by tabs, are all valid names. The lines come from jq's @tsv.
ids_only() {
    grep -xE "$id_form("$'\t'"$id_form)*" || true # no such line is no failure
}

# integer [DEFAULT]: prints stdin if it is a whole number, else DEFAULT; without a DEFAULT it then fails. Bash runs text that it
# finds in the place of a number, so each number from jq or from another host passes here. `make style` checks that.
integer() {
    local text
    read -rd '' text || true # it ends with its input
    if [[ $text =~ ^-?(0|[1-9][0-9]{0,17})$ ]]; then
        echo "$text"
    elif (($#)); then
        echo "$1"
    else
        echo "a whole number was expected, not ${text@Q}" | cut -c 1-200 >&2
        return 76
    fi
}

# ---- waiting

# poll SECONDS COMMAND…: waits until COMMAND succeeds. False when it has not done so after SECONDS.
# COMMAND runs in a subshell. Else a signal's trap could run inside its redirection, and the script would end without a word.
poll() {
    local deadline=$((SECONDS + $1)) pause_ms=20
    shift
    until ("$@") >/dev/null 2>&1; do
        ((SECONDS < deadline)) || return 1
        sleep "${pause_ms}e-3"
        ((pause_ms >= 200)) || pause_ms=$((pause_ms + 20))
    done
}

# lock_file DESCRIPTOR FILE SECONDS: opens FILE as that descriptor, 6 to 9, and locks it. False if another process still holds it
# after SECONDS. Whoever can open a file can hold its lock, so only its owner can open this one. Its directory must be the caller's.
lock_file() {
    (umask 077 && : >>"$2" && chmod 600 "$2") || give_up cant_create "the lock $2 can't be made"
    case $1 in
        6) exec 6>>"$2" ;;
        7) exec 7>>"$2" ;;
        8) exec 8>>"$2" ;;
        9) exec 9>>"$2" ;;
    esac
    flock --wait "$3" "$1"
}

# ---- processes. Process ids are used again, so a process is identified by its id, its start time and the boot.

# find_process PID: sets process to `PID START_TIME BOOT_ID`; START_TIME is in clock ticks since boot. Fails when the process
# does not run (any more).
find_process() {
    local stat fields boot
    [[ $1 =~ ^[1-9][0-9]*$ ]] || return 1 # it may come from a damaged file
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
    read -ra fields <<<"${stat##*) }"
    [[ ${fields[0]} != [ZX] ]] || return 1
    read -r boot </proc/sys/kernel/random/boot_id
    process="$1 ${fields[19]} $boot"
}

# start_time PID: prints when the process has started. Fails when it does not run.
start_time() {
    local process
    find_process "$1" || return 1
    process=${process#* }
    echo "${process% *}"
}

# write_pid FILE: writes `PID START_TIME BOOT_ID` of this process.
write_pid() {
    local process
    find_process "$BASHPID"
    echo "$process" >"$1"
}

# read_pid FILE: prints the process id, if the process that wrote the file still runs; otherwise it fails.
read_pid() {
    local written process
    [[ -r $1 ]] && read -r written <"$1" || return 1
    find_process "${written%% *}" && [[ $process == "$written" ]] || return 1
    echo "${written%% *}"
}

# close_inherited: closes all descriptors except 0, 1 and 2. A daemon must not keep our locks and pipes open.
# It also drops the mark by which a lock's guard finds and kills all that is left of a killed run (lib/lease/guarded.h).
close_inherited() {
    local path fd
    unset CX_RUN_ID
    for path in "/proc/$BASHPID/fd/"*; do
        fd=${path##*/}
        ((fd < 3 || fd == 255)) || exec {fd}>&- # bash uses 255 itself, and closes it
    done
}

# follows_settings: true when this host has opted in to the cluster's settings.
follows_settings() {
    [[ -e $(cx-config get data_dir --raw)-settings/trust/ca.crt ]] && ! is_workstation
}

# ---- this host

# for_others COMMAND…: runs a command that makes files or directories which other users must read, whatever the caller's umask.
# All else keeps that umask: secrets, the caller's own files, and the commands of users.
for_others() {
    (umask 022 && "$@")
}

# uses_systemd: true when systemd runs here, and our configuration is the one that its units use. That file need not exist yet.
uses_systemd() {
    local own=/etc/caxton/config.yaml
    [[ -d /run/systemd/system && (${CX_CONFIG:-$own} == "$own" || $CX_CONFIG -ef $own) ]]
}

# start_units start|restart|try-restart UNIT…: as systemctl. After a failure, the last line on stderr names a unit that does not
# run, with its last log line. It needs no other function, so `declare -f` can send it to another host.
start_units() {
    local since=$EPOCHSECONDS status=0 suspects=("${@:2}") match unit line
    timeout "${start_seconds:-600}" systemctl "$1" -- "${suspects[@]}" || status=$?
    ((status != 0)) || return 0
    # The unit caxton only starts these.
    [[ ${2%.service} != caxton ]] || suspects=(cx-gossip cx-node cx-health-watch cx-settings cx-service-checks "${suspects[@]}")
    timeout 5 journalctl --sync 2>/dev/null || true
    for match in _SYSTEMD_UNIT UNIT; do # what the program has said, else what systemd says about it
        for unit in "${suspects[@]}"; do
            ! systemctl is-active --quiet -- "$unit" || continue
            unit=$(systemctl show --property Id --value -- "$unit") || continue
            line=$(timeout 10 journalctl --quiet --output cat --lines 1 --since "@$since" "$match=$unit" 2>/dev/null) || continue
            [[ -n $line ]] || continue
            line=$(jq -Rr '(fromjson? | .error? | objects | .message) // .' <<<"$line")
            echo "$unit did not start: ${line//[[:cntrl:]]/ }" >&2
            return "$status"
        done
    done
    return "$status"
}

# switch_each_unit VERB UNIT…: as systemctl, for a caller that judges the units' states afterwards. systemd 262 refuses a whole call
# if it refuses one of its units. So this leaves out the units that systemd can't load, unless they are to stop. The others share one
# call, which keeps their order. If that call fails and has touched none of them, each gets a call of its own.
switch_each_unit() {
    local unit before loaded=() call=(timeout "${start_seconds:-900}" systemctl "$1" --)
    local look=(systemctl show --property StateChangeTimestampMonotonic --)
    (($# > 1)) || return 0
    mapfile -t loaded < <(printf '%s\n' "${@:2}" | grep -vFx -f <(systemctl show --property Id,LoadState,ActiveState -- "${@:2}" 2>/dev/null |
        awk -v RS= -v verb="$1" '/LoadState=/ && !/LoadState=loaded/ && (verb != "stop" || /ActiveState=(inactive|failed)/) {
            sub(/^(.*\n)?Id=/, ""); print $1 }'))
    ((${#loaded[@]})) || return 0
    before=$("${look[@]}" "${loaded[@]}" 2>&1) || true
    if "${call[@]}" "${loaded[@]}" || ((${#loaded[@]} == 1)) || [[ $("${look[@]}" "${loaded[@]}" 2>&1) != "$before" ]]; then return 0; fi
    for unit in "${loaded[@]}"; do "${call[@]}" "$unit" || true; done
}

# ---- workstations: machines with a person's certificate and no node

is_workstation() {
    local status=0
    cx-config get node_id --on-host >/dev/null 2>&1 || status=$?
    ((status == 1))
}

# need_host WORDS [WHOSE]: ends the script on a workstation. WORDS follow `caxton` in its command.
need_host() {
    ! is_workstation ||
        give_up unavailable "this needs the host of ${2:-a node}, and this machine is a workstation" "caxton on-node NODE -- caxton $1 …"
}

# ---- tools

# is_automatic FILE: see lib/config/automatic.h.
is_automatic() {
    [[ $(head -n 1 "$1") == "# automatic: "* ]]
}

# has_docker_pid: Docker runs, from a package or from its snap. A question would start one that somebody has stopped.
has_docker_pid() {
    [[ -e /run/docker.pid || -e /run/snap.docker/docker.pid ]]
}

# find_tools FOLDER: puts the tools and scripts that belong to FOLDER first in PATH. FOLDER: a checkout with a folder build
# ($CX_BUILD: another one), or PREFIX/share/cx of an installation; as an absolute path without links.
find_tools() {
    local build=${CX_BUILD:-$1/build}
    [[ $build == /* ]] || build=$PWD/$build
    [[ ! -x ${1%/*/*}/bin/cx-node ]] || PATH=${1%/*/*}/bin:$PATH # PREFIX/bin
    [[ ! -d $build ]] || PATH=$build:$PATH
    [[ ! -d /snap/bin ]] || PATH+=:/snap/bin # Docker may come from its snap
    # What a checkout has in libexec is installed as scripts.
    if [[ -d $1/libexec ]]; then PATH=$1/libexec:$PATH; else PATH=$1/scripts:$PATH; fi
    export PATH
}
