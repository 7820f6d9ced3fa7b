# core/cluster.bash: functions that read the state of the cluster and change its nodes; sourced by ../procedure.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=../core/silences.bash
source "${BASH_SOURCE[0]%/*}/silences.bash"

# ---- reading

# list_members: prints what `cx-gossip members` prints, without names, addresses and tags that could be taken for a path, an
# option or a command. The field left_out counts the members that are missing because their names are invalid.
list_members() {
    local document
    document=$(cx-gossip members --timeout 5s --json) || return
    document=$(jq -c --arg id "\\A$id_form\\z" '
        def address: if type == "string" and test("\\A([A-Za-z0-9][A-Za-z0-9.-]*|\\[[0-9A-Fa-f:.]+\\]):[0-9]+\\z") then . else null end;
        (.members | length) as $all
        | .members |= map(select(.node_id | test($id)) | .addr |= address | .api_addr |= address
            | .tags |= (. // {} | with_entries(select((.key | IN("role", "version", "state", "agents"))
                                                      and (.value | test("\\A[A-Za-z0-9][A-Za-z0-9.+_-]*\\z"))))))
        | .left_out = $all - (.members | length)' <<<"$document")
    echo "$document"
    if [[ $document != *'"left_out":0}' && ! -e $scratch/left_out ]]; then
        touch "$scratch/left_out" # one message is enough
        say "members with invalid names are ignored. Does somebody else have the gossip key? See caxton cluster members"
    fi
}

# cluster_nodes [STATUS]: prints the names of the members that run a node, one a line.
cluster_nodes() {
    tool list_members | jq -r --arg status "${1-}" '
        [.members[] | select(.tags.role == "node" or .tags.version != null)
         | select(if $status == "" then .status != "left" else .status == $status end)
         | .node_id] | sort | .[]'
}

# node_versions: prints the version that each node announces, as a JSON object.
node_versions() {
    tool list_members | jq -c '
        [.members[] | select(.tags.role == "node" or .tags.version != null) | select(.status != "left")
         | {key: .node_id, value: (.tags.version // "")}] | sort_by(.key) | from_entries'
}

# local_node: prints the name of this host's node; nothing on a workstation.
local_node() {
    cx-config get node_id --raw --on-host || (($? == 1))
}

node_document() {
    cx-node status --node "$1" --json
}

# node_state NODE: prints active, draining, drained or maintenance; nothing when the node does not answer.
node_state() {
    { node_document "$1" | jq -r '.state // ""'; } 2>/dev/null || true
}

# list_nodes: prints the names of the nodes, one a line. The node of this host, or that of a workstation's configuration,
# comes last, because we watch the others through it. A node that restarts has left for a moment, and counts.
list_nodes() {
    local nodes own_node
    nodes=$({ cluster_nodes "" && list_changing_hosts; } | LC_ALL=C sort -u) && own_node=$(cx-config get node_id --raw) || return
    grep -vxF "$own_node" <<<"$nodes" || true
    grep -xF "$own_node" <<<"$nodes" || true
}

# leave_out NODES: prints each of them once, one a line, except those of --without.
leave_out() {
    local name seen=,${option[without]-},
    for name in $1; do
        [[ $seen == *,"$name",* ]] || echo "$name"
        seen+=$name,
    done
}

# ids_as_json NAMES: prints these ids as a JSON array.
ids_as_json() {
    local name list=""
    for name in $1; do list+=${list:+,}\"$name\"; done
    echo "[$list]"
}

# ---- health

# list_problems NODES EXCEPT [KNOWN]: prints {problems, busy} of the whole cluster, by the rule of `cx-health all --wait`.
#
# NODES   JSON array of the nodes that must answer and be active
# EXCEPT  one of them, which may be out of service
# KNOWN   JSON array of CHECK/NODE that were critical before the procedure began. They are ignored: a full disk, for example,
#         is not the fault of the new version
#
# For the host's own checks see baseline.bash.
list_problems() {
    local lines words=() status=0
    lines=$(jq -nr --argjson wanted "$1" --arg except "$2" --argjson known "${3:-[]}" \
        '"--ignore=\($known[])", "--", ($wanted - [$except])[] | gsub("[[:cntrl:]]"; " ")') || return
    mapfile -t words <<<"$lines"
    words=(all --all --wait 0s --json "${words[@]}")
    cx-health "${words[@]}" >"$scratch/fitness" 2>/dev/null || status=$?
    if [[ $status == 64 && -n $first_health ]]; then # a rollback has installed 0.7.0, which has no --wait
        status=0
        (exec -a cx-health "/proc/$$/fd/$first_health" "${words[@]}") >"$scratch/fitness" 2>/dev/null || status=$?
    fi
    if ((status <= 1)) && [[ -s $scratch/fitness ]]; then
        echo "$(<"$scratch/fitness")"
    else
        jq -nc --arg message "cx-health all: exit status $status" '{problems: [{check: "health", status: "unknown", $message}], busy: []}'
    fi
}

# find_problems NODES EXCEPT [KNOWN]: sets problems to those of list_problems.
find_problems() {
    problems=$(list_problems "$@" | jq -c .problems)
}

# read_health: writes the health checks of the whole cluster to $scratch/health. If cx-health fails, that is the only check
# in the file.
read_health() {
    local status=0
    cx-health all --all --json >"$scratch/health" 2>/dev/null || status=$?
    if ((status > 1)) || [[ ! -s $scratch/health ]]; then
        jq -nc --arg message "cx-health all: exit status $status" \
            '{checks: [{name: "health", status: "unknown", message: $message}]}' >"$scratch/health"
    fi
}

# list_known_problems [services]: prints what known_problems.jq finds before the run changes anything.
list_known_problems() {
    read_health
    jq -c --arg with_services "${1-}" -f "$lib/core/known_problems.jq" "$scratch/health"
}

# problems_text [PROBLEMS]: prints the problems for people, each once. Of a node that can't be reached, only that is printed.
problems_text() {
    [[ ${1-$problems} != "[]" ]] || return 0
    jq -er '[.[] | select(.check == "node_reachable").node_id] as $gone
        | map(select(.check == "node_reachable" or (.node_id as $id | any($gone[]; . == $id) | not))
              | .text // "\(if .node_id then .node_id + ": " else "" end)\(.message // .check)" | .[:600] | gsub("[[:cntrl:]]"; " "))
        | reduce .[] as $text ([]; if any(.[]; . == $text) then . else . + [$text] end) | join("; ")' \
        <<<"${1-$problems}"
}

is_healthy() {
    find_problems "$@"
    blocker=$(problems_text "$problems")
    [[ $problems == "[]" ]]
}

# await_health NODES [EXCEPT [KNOWN]]: waits until find_problems finds none.
await_health() {
    await "$health_timeout" "the cluster to be healthy" is_healthy "$1" "${2-}" "${3:-[]}"
}

# ---- changing a node

# drain NODE: moves the work of a node to the others, and waits until none is left.
drain() {
    local result status
    result=$(answer cx-drain enter "$1" --deadline "${option[drain_deadline]:-60s}" --reason "$run_id" --json \
        "${drain_options[@]}" "${dry[@]}") || {
        status=$?
        # The procedures have no --force: their own lock needs the majority.
        sed -i "s/(--force drains the node anyway)/(this procedure needs a majority without that node; by hand: caxton drain enter $1 --force, your change, caxton drain exit $1)/" \
            "$scratch/reason"
        return "$status"
    }
    detail=$result
    if is_dry_run; then return 0; fi
    [[ $(jq -r '.remaining // 0' <<<"$result") == 0 ]] ||
        fail_step "$1 still has $(jq -r .remaining <<<"$result") messages after ${option[drain_deadline]:-60s}"
    [[ $(node_state "$1") == drained ]] || fail_step "$1 is not drained, though cx-drain says so"
}

# restore NODE: puts a drained node back to work, and waits until it is active.
restore() {
    local result
    result=$(answer cx-drain exit "$1" --json "${dry[@]}") # exit 1: not healthy; the caller checks that
    if is_dry_run; then
        detail=$result
        return 0
    fi
    await 60 "$1 to be active" is_in_state "$1" active
    detail=$(jq -c 'del(.health)' <<<"$result")
}

is_in_state() {
    local current
    current=$(node_state "$1")
    blocker="its state is ${current:-unknown}"
    [[ $current == "$2" ]]
}

checkpoint() {
    detail=$(tool cx-node checkpoint --node "$1" --json "${dry[@]}")
}

# run_command NODE NAME COMMAND [VARIABLE=VALUE…]: runs a command that the operator gave as an option, by bash on this host.
# It gets the node in CX_NODE, and the variables. Its output is saved in the run's folder under NAME.
run_command() {
    local target=$1 name=$2 command=$3 output_path status=0
    shift 3
    choose_output_path "$target" "$name"
    deadlined "$command_timeout" env CX_NODE="$target" CX_RUN_ID="$run_id" CX_RUN_DIR="$run_dir" "$@" \
        bash -c "$command" </dev/null >"$output_path.out" 2>"$output_path.err" || status=$?
    ((status == 0)) && return
    if ((status == 124 || status == 137)); then
        fail_step "$target: the command for $name did not end within $command_timeout s"
    fi
    fail_step "$target: the command for $name: exit status $status: $(tail -n 1 "$output_path.err")"
}

# smoke NODE: tests whether the node can run an agent: deploys one, sends it a message, waits for the reply, and removes it.
smoke() {
    local agent=cx-smoke-${run_id##*-}-$1 spec reply status reason=""
    # The agent is jq, which is always installed.
    spec=$(jq -nc --arg id "$agent" '{id: $id, placement: "pinned",
        command: ["jq", "-c", "--unbuffered", "{in_reply_to: .message_id, performative: \"inform\", content}"]}')
    tool cx-agents deploy --node "$1" --json - >/dev/null <<<"$spec"
    reply=$(answer cx-queue send --node "$1" --to "$agent" --content '{"smoke":true}' --wait 10s --json)
    status=$(jq -r .status <<<"$reply")
    [[ $status == 'done' ]] ||
        reason=$(cx-agents show --node "$1" --json "$agent" 2>/dev/null | jq -r '.last_error // .last_exit // "it does not answer"') || true
    tool cx-agents remove --node "$1" --json --force "$agent" >/dev/null
    [[ $status == 'done' ]] || fail_step "$1: the smoke message is $status, not done; its agent: $reason"
}
