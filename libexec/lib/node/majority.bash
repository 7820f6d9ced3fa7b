# node/majority.bash: gives a cluster that has lost hosts a majority again; sourced after ../procedure.bash.
#
# The functions use the cluster that $CX_CONFIG names, as a living host's or a workstation's configuration, with an owner's
# certificate ($CX_CERT_DIR). They honour a dry run, can run again, and fail as a step does.
#
# A lost node comes back with its old name, an empty leases.db and any address, and grants within seconds, in this order:
#
#   1. look_at_majority, and forget_lost BEFORE the new node first starts: with a majority only its own name, else all of
#      lost_nodes. A node that has once counted a removed one waits an hour for its word (tools/node/leases/recovery_rules.h).
#   2. The new config.yaml has only living hosts as seeds, and a bootstrap_expect of at most the living nodes plus one: each
#      seed and each expected node that is missing counts as one that may know of a lease.
#   3. If there was no majority: start_epoch, once the CA answers.
#
# When all hosts are lost, the first one has no seeds and bootstrap_expect 1. raise_fences comes before its node first
# starts, then `cx-config adopt` and start_epoch. The others follow as above: nobody counts them, so mark_lost is enough.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

living_nodes=()    # those that answer
lost_nodes=()      # those that count for the majority, or that gossip lists, and that do not answer
has_majority=false # the living nodes are one. forget_lost makes it true, so a caller that can be interrupted notes it first
export -n lost_nodes

# look_at_majority: sets the variables above.
look_at_majority() {
    local leases nodes
    leases=$(answer cx-lock list --json)
    nodes=$(answer cx-node status --all --timeout 5s --json)
    mapfile -t living_nodes < <(jq -r '.nodes[] | select(.error | not).node_id' <<<"$nodes")
    mapfile -t lost_nodes < <(jq -r --arg id "\\A$id_form\\z" \
        '[.errors[]?.node_id, .unlisted_nodes[]?] - $ARGS.positional | unique[] | select(test($id))' \
        --args "${living_nodes[@]}" <<<"$leases")
    has_majority=false
    ((${#living_nodes[@]} < $(jq .majority <<<"$leases" | integer))) || has_majority=true
}

# await_silence NODE…: waits until gossip has noticed that their hosts are down.
await_silence() {
    await_code=busy await 45 "gossip to find that $* is down" are_silent "$@"
}

are_silent() {
    blocker=$(list_members | jq -r '[.members[] | select((.node_id | IN($ARGS.positional[])) and (.status | IN("failed", "left") | not))
        | "the host of \(.node_id) is \(.status): switch it off, or start its node"] | join("; ")' --args "$@") && [[ -z $blocker ]]
}

# forget_lost NODE…: the living nodes count their majority without these. Revoke their certificates first, if they are lost
# for good. If there is no majority, each living node first gets higher fences, and a bootstrap_expect that the living ones
# can reach.
forget_lost() {
    local name
    ! is_dry_run || return 0
    await_silence "$@"
    look_at_majority
    $has_majority || prepare_survivors
    for name; do
        mark_lost "$name" || fail_step "$name still counts for the majority: $blocker"
    done
    await 30 "the living nodes to grant locks" grants_locks
}

# mark_lost NODE: it counts for no majority, but stays critical until it is recovered or removed.
mark_lost() {
    blocker=$(cx-gossip remove "$1" --lost --prune 2>&1 >/dev/null)
}

prepare_survivors() {
    local name
    for name in "${living_nodes[@]}"; do
        on_node "$name" bash -c "$(declare -f raise_fences lower_expected)
            lower_expected ${#living_nodes[@]} && raise_fences ${#living_nodes[@]}" >/dev/null
    done
}

# grants_locks: only a part of a procedure gets a lock on a host that is being recovered.
grants_locks() {
    blocker=$(CX_IN_TURN=1 cx-lock run "majority-$$" --ttl 5s -- true 2>&1 </dev/null)
}

# raise_fences [COUNT]: this host's node grants fences above all that the lost nodes can have granted: fences count holders, and
# no lock has had one in each second since 1970. Other nodes learn it from this one. A node that runs takes COUNT for its
# bootstrap_expect. Not for a dry run.
raise_fences() {
    local file=${CX_CONFIG:-/etc/caxton/config.yaml}.fence
    echo "{\"format\":1,\"fence\":$EPOCHSECONDS${1:+,\"nodes\":$1}}" >"$file.new" &&
        chmod 0644 "$file.new" && sync "$file.new" && mv -T "$file.new" "$file" && sync "$(dirname "$file")"
}

# lower_expected COUNT: this host's bootstrap_expect becomes at most COUNT. Nodes that are known count all the same.
lower_expected() {
    local file=${CX_CONFIG:-/etc/caxton/config.yaml} expected
    expected=$(cx-config get bootstrap_expect --raw) || return
    ((expected > $1)) || return 0
    file=$(readlink -f "$file")
    cp -p "$file" "$file.new" &&
        awk -v line="bootstrap_expect: $1" 'sub(/bootstrap_expect[ \t]*:[^#,}\r]*[^ #,}\r]/, line) && !/^[ \t]*#/ {done = 1}
            {print} END {if (!done) print line}' "$file" >"$file.new" &&
        [[ $(cx-config get bootstrap_expect --raw --config "$file.new") == "$1" ]] &&
        sync "$file.new" && mv -T "$file.new" "$file"
}

# start_epoch: the newest settings of the living hosts outrank every version that a lost host may have. The CA must answer.
# Sets detail. Each call starts another epoch, which does no harm.
start_epoch() {
    local status=0
    ! is_dry_run || return 0
    detail=$(cx-config start-epoch --json 2>"$scratch/stderr") || status=$?
    case $status in
        0) detail=$(jq -c '{version, hosts}' <<<"$detail") ;;
        1) fail_step "$(jq -r '[.hosts[] | select(.state == "failed") | "\(.node_id): \(.reason)"] | join("; ")' <<<"$detail")" ;;
        66) detail="the settings have no version" ;;
        *) note_reason "$scratch/stderr" "$status" cx-config && fail_step "$(<"$scratch/reason")" ;;
    esac
}
