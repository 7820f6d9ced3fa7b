# core/silences.bash: the silences of a procedure; sourced by cluster.bash. Their reason is the id of the run, so a resumed run
# finds them. Each ends by itself if the run is killed.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# add_silence ALERT NODE SECONDS: returns when the watchers that can be reached have stored it.
add_silence() {
    ! is_dry_run || return 0
    cx-health silence "$1" "$2" --for "$3s" --reason "$run_id" --planned --force --json >/dev/null ||
        say "the alerts about $2 can't be silenced: this work may page somebody"
}

# silence_node NODE SECONDS: the alerts that the node or its watcher is down, whatever the policy calls them.
silence_node() {
    local name names
    names=$(cx-config policy alerts --json 2>/dev/null |
        jq -r '.alerts[] | arrays[] | objects | select(.parsed_condition.name | IN("node_unreachable", "watcher")).name') || names=node_down
    for name in $names; do
        add_silence "$name" "$1" "$2"
    done
}

# silence_restart NODE: a restart of cx takes only the node and the watcher away.
silence_restart() {
    silence_node "$1" $((start_timeout + 180))
}

# silence_reboot NODE SECONDS: a reboot takes the host's services and sites away, too.
silence_reboot() {
    add_silence '*' "$1" "$2"
}

# keep_node_silenced NODE: with its services, for work of unknown length. The silence is renewed, so it ends soon after this script does.
keep_node_silenced() {
    ! is_dry_run || return 0
    add_silence '*' "$1" 300
    touch "$scratch/silenced"
    (
        close_inherited
        while true; do
            timeout 120 tail --pid $$ --follow /dev/null || true
            [[ -e /proc/$$ && -e $scratch/silenced ]] || break
            add_silence '*' "$1" 300
        done </dev/null &>/dev/null &
    )
}

is_no_page_held_back() {
    ! jq -ne --arg node "$1" 'any(inputs.alerts[]?; .subject == $node and .severity == "critical" and .state == "silenced")' \
        < <(cx-health alerts --json)
}

# await_watcher NODE: waits until no page about NODE is held back by a silence. Call it before end_silences: the watcher sees only
# in a later round that the node is back.
await_watcher() {
    is_dry_run || poll 45 is_no_page_held_back "$1" || true
}

# end_silences NODE: those of this run.
end_silences() {
    local id ids
    ! is_dry_run || return 0
    rm -f "$scratch/silenced"
    ids=$(cx-health alerts --json 2>/dev/null |
        jq -r --arg node "$1" --arg run "$run_id" '.silences[] | select(.subject == $node and .reason == $run).id') || return 0
    for id in $ids; do
        cx-health unsilence "$id" --force --json >/dev/null || say "the silence $id stays until its time is over"
    done
}
