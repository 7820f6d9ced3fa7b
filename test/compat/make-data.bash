# make-data: a release's own programs store a little of everything in $SCENE; sourced by record, after questions.bash.
# shellcheck shell=bash

# has_release VERSION: the release that is recorded is this one or a later one.
has_release() {
    dpkg --compare-versions "$version" ge "$1"
}

write_policies() {
    local name
    for name in node-1 node-2 node-3; do
        mkdir -p "$SCENE/cluster/$name/etc/policies"
        # Nothing in them depends on how busy this machine is.
        cat >"$SCENE/cluster/$name/etc/policies/health.yaml" <<'END'
health_checks:
  cluster_health: {interval: 2s, checks: [cluster_membership]}
  node_health: {interval: 2s, checks: [agent_count < max_agents, cpu_usage <= 100%, memory_usage <= 100%, disk_usage <= 100%]}
  agent_health: {interval: 2s, checks: [error_rate <= 100%, message_processing_time < 1h, agent_responsiveness < 1h]}
END
        cat >"$SCENE/cluster/$name/etc/policies/alerts.yaml" <<'END'
alerts:
  warning:
    - {name: many_agents, condition: agent_count > 2, action: send_alert}
END
    done
}

make_agents() {
    local number
    jq -nc '{id: "tally", command: ["counter"], capabilities: ["count"], priority: "critical", placement: "pinned", env: {A: "b"},
        max_attempts: 2, limits: {in_flight: 2, memory_bytes: 1073741824, open_files: 128, message_timeout: "50s"}}' >"$SCENE/specs/tally.json"
    jq -nc '{id: "held", command: ["counter"], priority: "low"}' >"$SCENE/specs/held.json"
    jq -nc '{id: "roam", command: ["echo"], placement: "any"}' >"$SCENE/specs/roam.json"
    # Answers with all that the node has told it, or as its message says.
    jq -nc --arg program '(.content.send // empty), {in_reply_to: .message_id, performative: (.content.answer // "inform"),
            content: {message: ., env: (env | {CX_AGENT_ID, CX_NODE_ID, CX_CLUSTER, SHADE})}}' \
        '{id: "mirror", command: ["jq", "-c", "--unbuffered", $program], env: {SHADE: "blue"}}' >"$SCENE/specs/mirror.json"
    ! has_release 0.2.0 || jq -nc '{id: "upper", command: ["tr", "a-z", "A-Z"], protocol: "lines", read: ["/etc/passwd"], write: ["/var/tmp"],
        limits: {processes: 64, tmp_bytes: 1048576, state_bytes: 1048576, cpu_percent: 100}}' >"$SCENE/specs/upper.json"
    cx-agents deploy "$SCENE"/specs/*.json --wait 60s
    for number in 1 2 3; do
        cx-queue send --to tally --id "done-$number" --conversation talk --content "{\"n\": $number, \"text\": \"größe\"}" --wait 60s
    done
    cx-queue send --to roam --id roamed --content '"far"' --wait 60s
    cx-queue send --to tally --id refused --content '{"fail": true}' --wait 60s || (($? == 1))
    cx-agents suspend held
    for number in 1 2 3; do
        cx-queue send --to held --id "queued-$number" --content "$number"
    done
}

make_ca() {
    cx-ca issue --operator vera --role viewer --output "$SCENE/viewer"
    cx-ca issue --operator gone --role admin --output "$SCENE/revoked"
    cx-ca revoke --operator gone --reason key_compromise
    cx-ca token create --node-id node-4 --ttl 1h --url "https://$NETWORK.11:8443" | jq -r .token >"$SCENE/token"
}

alert_fires() {
    cx-health alerts --json | grep -q many_agents
}

make_marks() {
    cx-lock acquire kept --ttl 1h --owner ann --reason "a migration"
    cx-lock acquire freed --owner ann
    cx-lock release freed --owner ann
    retry alert_fires
    cx-health silence node_down --subject node-3 --for 20h --reason "a new disk"
}

make_backups() {
    local keys=$SCENE/keys
    cx-backup keygen --output "$keys"
    set -- --repo "$SCENE/repo" --recipients-file "$keys/recipients.txt" --sign-key "$keys/sign.key"
    # The first is pruned, and leaves segments that nothing uses.
    echo first >"$SCENE/cluster/node-1/data/agents/tally/note"
    cx-backup create "$@" --type full
    echo second >"$SCENE/cluster/node-1/data/agents/tally/note"
    sleep 2 # prune compares whole seconds
    cx-backup create "$@" --type full
    cx-backup prune --repo "$SCENE/repo" --trusted-key "$keys/sign.pub" --keep-full 1s --keep-incremental 1s
    echo third >"$SCENE/cluster/node-1/data/agents/tally/later"
    cx-backup create "$@" --type incremental
    (umask 077 && echo 'a passphrase for the tests only' >"$SCENE/passphrase")
    cx-backup kit --output "$SCENE/kit" --passphrase-file "$SCENE/passphrase" --identity "$keys/identity.txt" --trusted-key "$keys/sign.pub"
    # Without /proc, the bundle says little about the machine that records it.
    CX_SHARE=$tree/share unshare --map-root-user --mount sh -c 'mount -t tmpfs none /proc && exec "$@"' sh \
        cx-bundle collect --include-config --output "$SCENE/bundle.tar.zst"
}

# make_runs: two procedures that have failed.
# shellcheck disable=SC2016 # expanded there
make_runs() {
    rolling-upgrade --to "${version%.*}.99" --canary none --backup-command none --upgrade-command '[ "${CX_TO_VERSION##*.}" != 99 ]' \
        --start-timeout 2s --yes || (($? == 1))
    rolling-restart --nodes node-3 --restart-command '[ -e "$CX_CLUSTER_DIR/may-restart" ] && local-cluster restart "$CX_NODE" node' \
        --yes || (($? == 1))
}

# make_store: a node of its own, with its messages in PostgreSQL.
make_store() {
    local url
    url=$(store_up)
    use_node shared node-1
    local-cluster up --base "$NETWORK" --nodes 1 --no-watch --store "$url" --timeout 120
    cx-agents deploy "$SCENE"/specs/{tally,held}.json --wait 60s
    cx-queue send --to tally --id done-1 --content '{"n": 1}' --wait 60s
    cx-queue send --to tally --id refused --content '{"fail": true}' --wait 60s || (($? == 1))
    cx-agents suspend held
    cx-queue send --to held --id queued-1 --content 1
    local-cluster down
    "$(postgres_program pg_dump)" --no-owner --schema 'cx*' "$url" | grep -v '^\\\(un\)\?restrict ' >"$SCENE/store.sql"
    store_down
}

make_data() {
    mkdir -p "$SCENE/specs"
    write_policies
    local-cluster up --dir "$SCENE/cluster" --base "$NETWORK" --nodes 3 --timeout 120
    use_node cluster node-1
    make_agents
    make_ca
    make_marks
    make_backups
    make_runs
    stop_cluster
    ! has_release 0.2.0 || make_store
}
