# rehearsal/timer.bash: whether this host rehearses by itself, and when; sourced by recover, schedule and setup-cluster.
#
# The choice is the host's own file, and no key of a policy: earlier releases, also the one in a kit, would refuse such settings.
# The node's backup has the file, so it comes back in a recovery or a move.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

rehearsal_choice_file() {
    echo "$(dirname "${CX_CONFIG:-/etc/caxton/config.yaml}")/rehearsals.json"
}

rehearses_by_itself() {
    [[ -e $(rehearsal_choice_file) ]] && jq -e '.format == 1 and .monthly' "$(rehearsal_choice_file)" &>/dev/null
}

# can_rehearse_itself: the CA may have moved since the choice, or the rest may be saved no more.
can_rehearse_itself() {
    cx-config has-ca &>/dev/null && cx-config services --json | jq -e 'any(.services[]; .backup.rest_of_host)' >/dev/null
}

# is_rehearsal_due: the timer asks each night, so each wait is half a day short. A host that was set up or recovered only hours ago
# waits for the next night. A record that can't be read, or whose time is ahead, puts nothing off.
is_rehearsal_due() {
    [[ -z $(find "$(rehearsal_choice_file)" -cmin -360 2>/dev/null) ]] && can_rehearse_itself || return 1
    ! jq -en 'input | select(.format == 1)
        | if .untried then [.untried.at, 3] elif .last.verdict == "came back" then [.last.at, 30] else [.last.at, 7] end
        | ((now - (.[0] | sub("[.][0-9]+"; "") | fromdate)) / 86400) as $days | $days > -1 and $days < .[1] - 0.5' \
        "$(cx-config get data_dir --raw)-services/rehearsal.json" &>/dev/null
}

# leave_unless_due: for --if-due.
leave_unless_due() {
    [[ -z ${option[kit]} && ${option[rehearse]} == true ]] || give_up usage "--if-due needs --rehearse, and does not go with --kit"
    ! is_rehearsal_due || return 0
    say "no rehearsal is due"
    exit 0
}

# note_timed_start: a rehearsal that never comes to its result must not be repeated each night.
note_timed_start() {
    ! is_recorded || write_rehearsal_record '{"verdict": "not tried", "reason": "it is still running, or was cut off"}'
}
