# runbook/looks.bash: tells "nothing is wrong" from "nothing could be seen"; sourced by ../runbook.bash.
#
# A runbook goes on when a tool fails, because the other nodes may show the incident. So the frame notes each failed look of detect
# by itself, also in a runbook of the team. A detect that has missed a look, and has found no symptom, proves nothing.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../runbook/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# could_not_look STATUS TEXT: notes what detect has not seen. STATUS: that of the tool; 66 is a caller without a certificate.
could_not_look() {
    local code=unavailable
    [[ $1 != @(66|77) ]] || code=permission
    echo "$code ${2//[[:cntrl:]]/ }" >>"$scratch/unseen" || true # on a full disk, the empty file says enough
}

# note_failed_look STATUS OUTPUT ERRORS PROGRAM: a "no" is an answer, unless it comes from a node that was not reached. So is "not
# found", unless the node can't be asked at all.
note_failed_look() {
    local status text
    if (($1 == 1)); then
        while read -r status text; do
            could_not_look "$status" "$text"
        done < <(jq -r -f "$lib/jq/silent_nodes.jq" "$2" 2>/dev/null)
    elif (($1 >= 64 && $1 != 141)) && ! { (($1 == 66)) && command cx-node status --json &>/dev/null; }; then
        note_reason "$3" "$1" "$4"
        could_not_look "$1" "$(<"$scratch/reason")"
        : >"$scratch/reason"
    fi
}

# take_look PROGRAM ARGUMENT…: runs a tool for detect. The library's own calls don't count: they have other ways, or tell their caller.
take_look() {
    local status=0 file=$scratch/seen-$BASHPID
    if [[ ${BASH_SOURCE[2]%/*} -ef $lib || ${BASH_SOURCE[2]%/*}/.. -ef $lib ]]; then
        command "$@"
        return
    fi
    command "$@" 2>"$file.err" | tee "$file" 2>/dev/null || status=${PIPESTATUS[0]}
    print_file "$file.err" >&2
    note_failed_look "$status" "$file" "$file.err" "$1"
    return "$status"
}

# find_symptoms: calls detect, in which these functions stand for the tools that ask the nodes.
# shellcheck disable=SC2317 # detect calls them
find_symptoms() {
    caxton() { take_look caxton "$@"; }
    cx-agents() { take_look cx-agents "$@"; }
    cx-gossip() { take_look cx-gossip "$@"; }
    cx-health() { take_look cx-health "$@"; }
    cx-node() { take_look cx-node "$@"; }
    cx-queue() { take_look cx-queue "$@"; }
    rm -f "$scratch/unseen"
    detect
    unset -f caxton cx-agents cx-gossip cx-health cx-node cx-queue
}

# lacks_evidence: true if the last detect has found no symptom, but has missed a look. Sets code and reason.
lacks_evidence() {
    [[ ${#wrong[@]} == 0 && -e $scratch/unseen ]] || return
    read -r code reason <"$scratch/unseen" || code=unavailable reason="a tool has failed"
    reason="not known whether something is wrong: $reason"
}

# need_evidence: ends the script if the last detect proves nothing.
need_evidence() {
    local code
    ! lacks_evidence || give_up "$code" "$reason" "$([[ $code == permission ]] && echo "use sudo" || echo "caxton status")"
}

# need_rights: without the configuration each look fails, which some runbooks would take for a node that is down.
need_rights() {
    cx-config get cluster &>/dev/null || (($? != 77)) || cx-config get cluster
}
