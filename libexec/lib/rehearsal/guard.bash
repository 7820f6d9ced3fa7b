# rehearsal/guard.bash: keeps the copy of a rehearsal from hurting the server; sourced by recover.
#
# The limits of the copy's unit do most of that. A process beside the copy looks for the rest, and ends the rehearsal as "not tried".
# It holds no lock and announces nothing, so nothing waits for it. Each function find_… prints a reason to end, or nothing.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

least_copy_mib=300 # for apt, systemd and a small database
control_groups=/sys/fs/cgroup memory_file=/proc/meminfo
guard_pid="" guarded_runs="" guarded_results="" first_kills="" first_failures=""

# ---- memory and CPU

# read_memory: sets available_mib, and reserve_mib, which stays free for the server's own peaks and its page cache.
read_memory() {
    local name kib
    while read -r name kib _; do
        case $name in
            MemTotal:) reserve_mib=$((kib * 15 / 100 / 1024)) ;;
            MemAvailable:) available_mib=$((kib / 1024)) && break ;;
        esac
    done <"$memory_file"
    ((reserve_mib > 200)) || reserve_mib=200
}

# list_copy_limits: prints properties of the copy's unit. Its memory includes its page cache and its tmpfs mounts. Above MemoryHigh it
# is slowed down, which the guard sees before the kernel kills. If that kills one process, all end: the rest would prove nothing.
# The niceness and the I/O class hold without controllers, too. The policy SCHED_IDLE would keep some programs from starting threads.
list_copy_limits() {
    local available_mib reserve_mib
    read_memory
    printf '%s\n' CPUWeight=idle Nice=19 IOWeight=1 IOSchedulingClass=idle OOMScoreAdjust=1000 OOMPolicy=kill MemorySwapMax=0 \
        "MemoryHigh=$((available_mib - reserve_mib))M" "MemoryMax=$((available_mib - reserve_mib * 3 / 4))M"
}

# is_stalled GROUP/FILE some|full PERCENT: true if so much of the last minute was lost in waiting.
is_stalled() {
    local kind minute
    while read -r kind _ minute _; do
        [[ $kind != "$2" || ! $minute =~ =([0-9]+) ]] || ((BASH_REMATCH[1] < $3)) || return 0
    done 2>/dev/null <"$control_groups/$1"
    return 1
}

count_memory_kills() { grep '^oom_kill ' /proc/vmstat || true; }

# find_shortage: a copy that starves would miss its time limits, and seem to differ.
find_shortage() {
    local available_mib reserve_mib
    read_memory
    if ((available_mib < reserve_mib * 2 / 3)) || is_stalled system.slice/memory.pressure full 10; then
        echo "the server's memory got short: $available_mib MiB were available"
    elif [[ $(count_memory_kills) != "$first_kills" ]] || is_stalled "$copy_unit/memory.pressure" some 50; then
        echo "the copy needs more memory than the server can spare"
    elif is_stalled "$copy_unit/cpu.pressure" full 95; then
        echo "the server is too busy: it left the copy no CPU time"
    fi
}

# offer_copy_to_killer: sshd, Docker and some databases lower their own score, whatever their units say.
offer_copy_to_killer() {
    local pid
    find "$control_groups/$copy_unit" -name cgroup.procs -exec cat {} + | while read -r pid; do
        echo 1000 >"/proc/$pid/oom_score_adj" || true # it may have ended
    done
} 2>/dev/null

# at_lowest_priority COMMAND…: for work outside the copy. It runs in a subshell.
at_lowest_priority() (
    pid=$BASHPID
    renice --priority 19 --pid "$pid" >/dev/null
    ionice --class idle --pid "$pid"
    echo 1000 >"/proc/$pid/oom_score_adj"
    "$@"
)

# ---- the disk, the checks, and other work

# find_full_disk: the room has a fixed size, so it is the server that needs the space.
find_full_disk() {
    df --output=pcent "${copy_changes%/*/*}" | awk '$1 + 0 > 90 {print "the disk got short of space: " $1 " of it was used"}'
}

# list_failing_checks: prints their messages by their names, as JSON. A backup may pause a service.
list_failing_checks() {
    jq -c '[.services[] | select(.state == "active") | .service as $service | .checks[]? | select(.status == "critical")
        | {"\($service).\(.name)": (.message // "")}] | add // {}' "$guarded_results" 2>/dev/null || echo '{}'
}

find_new_failure() {
    list_failing_checks | jq -r --argjson before "$first_failures" '
        first(to_entries[] | select(.key | in($before) | not)) | "the live check \(.key) began to fail: \(.value[:200])"'
}

# find_other_work: it needs the disk and the memory, and it changes what the copy is compared with.
find_other_work() {
    local file name
    for file in "$guarded_runs"/*-{move,patch,recover,take-over,rolling-{upgrade,restart,run}}-*/pid; do
        read_pid "$file" >/dev/null || continue
        name=${file%-*} name=${name##*/}
        echo "other work goes first: ${name#*-}"
        return
    done
    pgrep --ns $$ --nslist pid --euid 0 --list-full --exact 'cx-restore|dpkg' | awk '
        $2 ~ /cx-restore$/ && $3 == "run" && !/ --dry-run/ {print "other work goes first: a restore"; exit}
        $2 ~ /dpkg$/ && / (-i|--install|--unpack|--configure)( |$)/ {print "other work goes first: an installation of packages"; exit}' || true
}

# ---- the guard

# may_begin: also notes how the server is without the copy.
may_begin() {
    local available_mib reserve_mib reason
    if is_own_rehearsal; then
        guarded_runs=$(runs_directory) guarded_results=$(cx-config get run_dir --raw)-services/results.json
    fi
    first_kills=$(count_memory_kills) first_failures=$(list_failing_checks)
    reason=$(find_other_work)
    [[ -z $reason ]] || stop_rehearsal "$reason" || return
    read_memory
    ((available_mib >= least_copy_mib + reserve_mib)) ||
        stop_rehearsal "too little memory: $available_mib MiB are available, and it takes $least_copy_mib for the copy and $reserve_mib in reserve"
}

# find_reason_to_end: after six hours, systemd would end the timer's job as a failed unit.
find_reason_to_end() {
    local longest_hours=12
    if ${option[if_due]:-false}; then longest_hours=5; fi
    find_other_work
    if is_own_rehearsal; then # a spare host has no work to protect, and gives nearly all of its disk
        find_shortage
        find_full_disk
    fi
    if [[ $guarded_results -nt $scratch/guarded ]]; then
        : >"$scratch/guarded"
        find_new_failure
    fi
    ((SECONDS < longest_hours * 3600)) || echo "it did not end within $longest_hours hours"
}

# guard_host: ends with the command, too. A look that fails must not end it. Each look takes its CPU time from the copy.
guard_host() {
    local reason
    close_inherited
    while read_pid "$scratch/pid" >/dev/null; do
        reason=$(find_reason_to_end) || true
        if [[ -n $reason ]]; then
            stop_rehearsal "${reason%%$'\n'*}" || systemctl stop "$copy_unit"
            return
        fi
        offer_copy_to_killer || true
        sleep 5
    done
}

start_guard() {
    guard_host </dev/null &>/dev/null &
    guard_pid=$!
}

# end_guard: a copy that has ended by itself proves nothing. The cause of that goes before the errors that it has led to.
end_guard() {
    local reasons
    [[ -n $guard_pid ]] || return 0
    kill "$guard_pid" 2>/dev/null || return 0 # it has ended the copy
    wait "$guard_pid" || true
    ! in_copy true 2>/dev/null || return 0
    reasons=$(find_reason_to_end && cat "$scratch/stopped") || true
    echo "${reasons:-the copy was stopped from outside}" >"$scratch/stopped"
}

# forget_keys_after_kill: no trap runs after kill -9. This process has a session of its own, so a kill of the whole job misses it.
# Children of the killed one may make the folder again; they hold its lock until they end.
forget_keys_after_kill() (
    close_inherited
    setsid --fork sh -c 'while [ -e "$1/pid" ] && read -r stat <"/proc/$0/stat" && [ "${stat##*) [ZX] }" = "$stat" ]; do sleep 1; done
        rm -rf "$1"; flock 0; rm -rf "$1"' $$ "$scratch" <"$scratch/pid" &>/dev/null
)
