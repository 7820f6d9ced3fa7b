# move/forward.bash: the old host of a move passes its visitors on to the new one, until DNS has followed; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

forward_units=/etc/systemd/system/cx-forward@

# end_forwarding: frees the ports, and forgets --forward-to. The caller has the host's lock. It does no harm twice, or without a note.
end_forwarding() {
    ! is_dry_run || return 0
    if [[ -e $forward_units.socket ]]; then
        systemctl disable --quiet --now cx-forward@{80,443}.socket
        systemctl stop cx-forward@{80,443}.service
        systemctl reset-failed 'cx-forward@*'
        rm -f "$forward_units".{service,socket}
        systemctl daemon-reload
    fi
    if [[ -n $note && $(hand_over_value .forward) != null ]]; then change_note 'del(.forward)'; fi
}
