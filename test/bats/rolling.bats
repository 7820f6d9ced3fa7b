#!/usr/bin/env bats
# rolling-upgrade and rolling-restart over tools that play a cluster: what they do, in which order, and what is
# left when something fails or somebody kills them.
# shellcheck disable=SC2119,SC2120,SC2030,SC2031 # each test is a subshell of its own
# bats file_tags=long

load common

setup_file() {
    gcc -D_GNU_SOURCE -Wall -Wextra -Werror -o "$BATS_FILE_TMPDIR/fake-tool" "$CX_ROOT/test/fake_tool.c" -ljansson
}

setup() {
    FAKE=$BATS_TEST_TMPDIR/fake
    mkdir -p "$FAKE" "$BATS_TEST_TMPDIR/bin"
    export FAKE CX_RUNS=$BATS_TEST_TMPDIR/runs CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml
    local name
    for name in cx-gossip cx-node cx-health cx-drain cx-lock cx-agents cx-queue cx-backup fake-upgrade; do
        ln -s "$BATS_FILE_TMPDIR/fake-tool" "$BATS_TEST_TMPDIR/bin/$name"
    done
    ln -s "$CX_BUILD/cx-config" "$BATS_TEST_TMPDIR/bin/cx-config"
    export CX_BUILD=$BATS_TEST_TMPDIR/bin CX_SHARE=$CX_ROOT/share
    export CX_REMOTE="$BATS_TEST_TMPDIR/bin/remote"
    printf '#!/bin/bash\nshift 2\nexec "$@"\n' >"$CX_REMOTE"
    chmod +x "$CX_REMOTE"
    PATH=$CX_BUILD:$PATH
    cat >"$CX_CONFIG" <<CONFIG
node_id: node-1
log_dir: $BATS_TEST_TMPDIR/log
CONFIG
    cluster 0.1.0 0.1.0 0.1.0
    quick=(--yes --upgrade-command fake-upgrade --canary-duration 300ms --batch-delay 0s --start-timeout 2s --health-timeout 2s)
}

# cluster VERSION…: node-1, node-2, …, all well.
cluster() {
    jq -n '[$ARGS.positional | to_entries[] | {key: "node-\(.key + 1)", value: {version: .value, state: "active",
        status: "alive", started_at: "0", agents: 1, critical: [], upgrades: 0}}] | {nodes: from_entries}' \
        --args "$@" >"$FAKE/cluster.json"
    : >"$FAKE/calls"
    rm -f "$FAKE/behaviour"
}

behaves() {
    jq -n "$1" >"$FAKE/behaviour"
}

# set_node FILTER: of .nodes.
set_node() {
    jq "$1" "$FAKE/cluster.json" >"$FAKE/new" && mv "$FAKE/new" "$FAKE/cluster.json"
}

upgrade() {
    rolling-upgrade --to "${1:-0.1.1}" "${quick[@]}" "${@:2}"
}

versions() {
    jq -r '[.nodes[].version] | join(" ")' "$FAKE/cluster.json"
}

states() {
    jq -r '[.nodes[].state] | unique | join(" ")' "$FAKE/cluster.json"
}

journal() {
    cat "$CX_RUNS"/*/*/journal.ndjson
}

@test "upgrade: every node gets the new version, one at a time and by the policy's steps, the canary first, this host's node last" {
    run --separate-stderr upgrade
    assert_success
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
    assert_equal "$(states)" active
    assert_equal "$(jq -rs '[.[] | select(.status == "ok" and (.step == "perform_upgrade" or .step == "upgrade_canary")) | .node_id] | join(" ")' <<<"$output")" "node-2 node-3 node-1"
    assert_equal "$(jq -r '[.nodes[].upgrades] | max' "$FAKE/cluster.json")" 1
    validate_schema --lines procedure-record
    assert_equal "$(jq -rs 'last | .status' <<<"$output")" 'done'
    [[ -s $(echo "$CX_RUNS"/*/*/report.md) ]]
    run jq -rs '[.[] | select(.status == "started" and .phase != "run" and (.node_id == null or .node_id == "node-2")) | .step] | join(" ")' <<<"$output"
    assert_output "verify_cluster_health backup_critical_state verify_version_compatibility select_canary_node drain_canary_traffic upgrade_canary validate_canary monitor_canary_24h verify_cluster_consistency run_integration_tests update_documentation"
    run awk '/^cx-drain enter/ {open++; if (open > 1) print "two at once"} /^cx-drain exit/ {open--}' "$FAKE/calls"
    assert_output ""
}

# bats test_tags=night
@test "upgrade: nodes that are set up for backups are backed up before; without a verified one nothing is touched" {
    install -D /dev/null "$BATS_TEST_TMPDIR/backup/recipients.txt"
    echo '[{"id": "b1", "verified": true}, {"id": null, "verified": false}]' >"$FAKE/backups"
    upgrade >"$BATS_TEST_TMPDIR/out"
    run jq -c 'select(.step == "backup_critical_state" and .status == "ok") | .detail' "$BATS_TEST_TMPDIR/out"
    assert_output '{"backed_up":["node-2","node-3","node-1"]}'
    echo '[{"id": "b1", "verified": false}]' >"$FAKE/backups"
    : >"$FAKE/calls"
    run ! upgrade 0.1.2
    rm "$FAKE/backups"
    run ! upgrade 0.1.3
    assert_output --partial "--backup-command none"
    run ! grep -q '^fake-upgrade' "$FAKE/calls"
}

@test "upgrade: another major version, two minors at once and a downgrade are refused before anything is touched" {
    local version
    for version in 2.0.0 1.1.0 0.3.0 0.0.9 0.1.0-rc1; do
        run --separate-stderr upgrade "$version"
        assert_error invalid
    done
    assert_equal "$(grep -cE '^(cx-drain|fake-upgrade|cx-lock)' "$FAKE/calls" || true)" 0
    [[ ! -e $CX_RUNS ]]
}

# bats test_tags=night
@test "upgrade: 0.x goes to 1.0" {
    run --separate-stderr upgrade 1.0.0
    assert_success
    grep -q '^fake-upgrade' "$FAKE/calls"
}

@test "upgrade: what is no version is a usage error" {
    run --separate-stderr upgrade "0.1"
    assert_error usage
}

@test "upgrade: a sick canary goes back by itself, works again, and nobody else was touched" {
    behaves '{"0.1.1": "sick"}'
    run --separate-stderr upgrade
    assert_failure 1
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
    assert_equal "$(states)" active
    assert_equal "$(jq -r '[.nodes[].upgrades] | add' "$FAKE/cluster.json")" 2
    assert_equal "$(jq -rs 'last | .status' <<<"$output")" rolled_back
    assert_equal "$(rolling-upgrade --status | jq -r .state)" rolled_back
}

# bats test_tags=night
@test "upgrade: a canary that falls sick while it is watched goes back too" {
    quick+=(--canary-duration 20s)
    rolling-upgrade --to 0.1.1 "${quick[@]}" >"$BATS_TEST_TMPDIR/out" 2>&1 &
    local pid=$!
    wait_until 60 grep -q '"step":"monitor_canary_24h","status":"started"' "$BATS_TEST_TMPDIR/out"
    set_node '.nodes["node-2"].critical = ["error_rate"]'
    wait "$pid" && fail "it succeeded"
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
    assert_equal "$(states)" active
}

# bats test_tags=night
@test "upgrade: a canary that starts again by itself goes back, although every check is good" {
    start_daemon upgrade rolling-upgrade --to 0.1.1 "${quick[@]}" --canary-duration 30s
    wait_until 60 eval 'journal | grep monitor_canary'
    set_node '.nodes["node-2"].started_at = "later"'
    wait "$(pid_of upgrade)" || (($? == 1))
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
}

# bats test_tags=night
@test "upgrade: a node that never comes back stops it; it is rolled back, the others keep their version" {
    behaves '{"0.1.1/node-3": "gone"}'
    run --separate-stderr upgrade
    assert_failure 1
    assert_equal "$(versions)" "0.1.0 0.1.1 0.1.0"
    assert_equal "$(states)" active
    assert_equal "$(rolling-upgrade --status | jq -r '.state, .failure.node_id' | xargs)" "failed node-3"

    rm "$FAKE/behaviour"
    run --separate-stderr rolling-upgrade --resume
    assert_success
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
}

@test "upgrade: a command that fails is rolled back, its words are in the record" {
    behaves '{"0.1.1/node-3": "refused"}'
    run --separate-stderr upgrade
    assert_failure 1
    assert_equal "$(versions)" "0.1.0 0.1.1 0.1.0"
    journal | jq -es 'any(.[]; .status == "failed" and .step == "perform_upgrade" and (.detail | contains("exit status 65")))'
}

@test "upgrade: a node that can't be drained stops it, goes back to work, and was not upgraded" {
    set_node '.nodes["node-2"].stuck = true'
    run --separate-stderr upgrade
    assert_failure 1
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
    assert_equal "$(states)" active
    assert_equal "$(grep -c ^fake-upgrade "$FAKE/calls" || true)" 0
    journal | jq -es 'any(.[]; .status == "failed" and (.detail | contains("3 messages")))'
}

@test "upgrade: an unhealthy cluster is not touched" {
    set_node '.nodes["node-3"].critical = ["error_rate"]'
    run --separate-stderr upgrade
    assert_failure 1
    assert_equal "$(grep -cE '^(cx-drain|fake-upgrade)' "$FAKE/calls" || true)" 0
}

# bats test_tags=night
@test "upgrade: a full disk that was there before is not blamed on the version; a busy CPU only when it lasts" {
    set_node '.nodes["node-3"].critical = ["disk_usage", "cpu_usage"]'
    run --separate-stderr upgrade
    assert_success
}

# bats test_tags=night
@test "upgrade: what was wrong with a host before stops nothing, nor does a due reboot, a unit that is not enabled, or a check that only the new version has" {
    set_node '.nodes["node-2"] += {host: [{name: "failed_units", status: "warning", parts: ["a.service", "b.service"]},
            {name: "filesystem_space", status: "critical", parts: ["/srv"]}, {name: "reboot_due", status: "ok"}]}
        | .nodes["node-2"] |= (.host_after = (.host | .[0] += {parts: ["b.service", "c"], latent_parts: ["c"]} | .[2].status = "warning"))
        | .nodes["node-3"].host_after = [{name: "raid", status: "critical", parts: ["md0"]}]'

    run -0 --separate-stderr upgrade

    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
    validate_schema --lines procedure-record
}

# bats test_tags=night
@test "upgrade: one more failed unit after the change, or a graver status, stops the run, but not the rollback" {
    local change
    for change in '.parts += ["new.service"]' '.status = "critical"'; do
        cluster 0.1.0 0.1.0 0.1.0
        set_node '.nodes["node-2"] |= (.host = [{name: "failed_units", status: "warning", parts: ["old.service"]}]
            | .host_after = [.host[0] | '"$change"'])'

        run -1 --separate-stderr upgrade 0.1.1 --health-timeout 1s

        [[ $stderr == *"node-2: worse since its change"* ]]
        assert_equal "$(jq -c '[.nodes["node-1", "node-3"].upgrades]' "$FAKE/cluster.json")" '[0,0]'
        run -0 rolling-upgrade --yes --rollback
        assert_equal "$(versions) $(states)" "0.1.0 0.1.0 0.1.0 active"
    done
}

# bats test_tags=night
@test "restart: --resume does not excuse the unit that the run has broken; a journal without a baseline resumes" {
    set_node '.nodes["node-2"] += {host: [{name: "failed_units", status: "ok"}],
        host_after: [{name: "failed_units", status: "warning", parts: ["new.service"]}]}'
    run -1 rolling-restart --yes --restart-command 'CX_TO_VERSION=0.1.0 fake-upgrade' --health-timeout 1s

    run -1 rolling-restart --resume
    assert_output --partial "node-2: worse since its change"

    sed -i '/"step":"baseline"/d' "$CX_RUNS"/*/*/journal.ndjson
    run -0 rolling-restart --resume
}

@test "upgrade: a held lock is a refusal that names the holder" {
    exec 6>"$FAKE/lock"
    flock 6
    echo "ann" >"$FAKE/holder"
    run --separate-stderr upgrade
    assert_failure 75
    [[ $stderr == *"held by ann"* ]]
    assert_equal "$(grep -cE '^(cx-drain|fake-upgrade)' "$FAKE/calls" || true)" 0
}

@test "upgrade: --rollback brings all nodes back, the last one first" {
    upgrade >/dev/null
    run --separate-stderr rolling-upgrade --yes --rollback
    assert_success
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
    assert_equal "$(states)" active
    assert_equal "$(jq -rs 'last | .status' <<<"$output")" rolled_back
    assert_equal "$(jq -rs '[.[] | select(.step == "perform_rollback" and .status == "ok") | .node_id] | join(" ")' <<<"$output")" "node-1 node-3 node-2"
}

@test "upgrade: a run goes on when it has installed a cx-health without --wait, as a rollback to 0.7.0 does" {
    printf '#!/bin/bash\n[[ $* != *--wait* ]] || exit 64\nexec -a cx-health %q "$@"\n' "$BATS_FILE_TMPDIR/fake-tool" >"$FAKE/old"
    chmod +x "$FAKE/old"
    run -0 upgrade 0.1.1 --canary none --upgrade-command "ln -sf $FAKE/old $CX_BUILD/cx-health; fake-upgrade"
}

@test "upgrade: --dry-run plans every step and changes nothing" {
    cp "$FAKE/cluster.json" "$BATS_TEST_TMPDIR/before"
    run --separate-stderr upgrade 0.1.1 --dry-run --canary-duration 24h
    assert_success
    assert_regex "$stderr" "watched for 24 hours; --canary-duration 2m"
    cmp "$FAKE/cluster.json" "$BATS_TEST_TMPDIR/before"
    [[ ! -e $CX_RUNS ]]
    assert_equal "$(jq -rs '[.[] | select(.step == "perform_upgrade" or .step == "upgrade_canary") | .status] | unique | join(" ")' <<<"$output")" "planned started"
    assert_equal "$(grep 'cx-drain' "$FAKE/calls" | grep -vc -- --dry-run || true)" 0
}

# bats test_tags=night
@test "upgrade: --canary none goes straight to the nodes; a named one is taken" {
    run --separate-stderr upgrade 0.1.1 --canary none
    assert_success
    assert_equal "$(jq -rs '[.[] | select(.phase == "canary_deployment") | .status] | unique | join(" ")' <<<"$output")" skipped
    cluster 0.1.0 0.1.0 0.1.0
    run --separate-stderr upgrade 0.1.1 --canary node-3
    assert_success
    assert_equal "$(jq -rs '[.[] | select(.step == "upgrade_canary" and .status == "ok") | .node_id] | join(" ")' <<<"$output")" node-3
    run --separate-stderr upgrade 0.1.2 --canary node-9
    assert_error invalid
}

# bats test_tags=night
@test "upgrade: again to the same version changes nothing" {
    upgrade >/dev/null
    : >"$FAKE/calls"
    run --separate-stderr upgrade
    assert_success
    assert_equal "$(grep -c ^fake-upgrade "$FAKE/calls" || true)" 0
}

# killed_after RECORDS: the script and all it started end by -9 after so many lines; a resumed one finishes.
killed_after() {
    local number=$1 pid
    setsid rolling-upgrade --to 0.1.1 "${quick[@]}" >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" &
    pid=$!
    wait_until 60 has_lines "$BATS_TEST_TMPDIR/out" "$number"
    kill -KILL -- "-$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
    assert_equal "$(rolling-upgrade --status | jq -r '.state, .interrupted' | xargs)" "failed true"
    run --separate-stderr rolling-upgrade --to 0.1.1 "${quick[@]}" --resume
    [[ $status == 0 ]] || fail "after $number records: $output $stderr"
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
    assert_equal "$(states)" active
    assert_equal "$(rolling-upgrade --status | jq -r .state)" 'done'
    # What the journal has as done was not done again, but for the drain of a node under way.
    assert_equal "$(journal | jq -rs '[.[] | select(.status == "ok" and .phase != "run") | "\(.step)/\(.node_id)"]
        | group_by(.) | map(select(length > 1) | .[0] | select(startswith("drain_") | not)) | join(" ")')" ""
}

# bats test_tags=night
@test "upgrade: killed with -9 while it validates, it resumes and finishes" {
    killed_after 5
}

@test "upgrade: killed with -9 while it drains and upgrades the canary, it resumes and finishes" {
    killed_after 10
}

# bats test_tags=night
@test "upgrade: killed with -9 while it watches the canary, it resumes and finishes" {
    killed_after 14
}

# bats test_tags=night
@test "upgrade: killed with -9 in the middle of the nodes, it resumes and finishes" {
    killed_after 22
}

# bats test_tags=night
@test "upgrade: killed with -9 at the last node and near the end, it resumes and finishes" {
    killed_after 45
}

# bats test_tags=night
@test "upgrade: killed with -9 before the first record, --resume with --to starts" {
    run --separate-stderr rolling-upgrade --to 0.1.1 "${quick[@]}" --resume
    assert_success
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
}

has_lines() {
    (($(wc -l <"$1") >= $2))
}

# bats test_tags=night
@test "upgrade: killed while it rolls a sick canary back, it goes on with that" {
    behaves '{"0.1.1": "sick"}'
    setsid rolling-upgrade --to 0.1.1 "${quick[@]}" >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" &
    local pid=$!
    wait_until 60 grep -q '"phase":"rollback"' "$BATS_TEST_TMPDIR/out"
    kill -KILL -- "-$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
    run --separate-stderr rolling-upgrade --resume
    assert_failure 1
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
    assert_equal "$(states)" active
    assert_equal "$(rolling-upgrade --status | jq -r .state)" rolled_back
}

# bats test_tags=night
@test "upgrade: SIGTERM ends it where it is, and --resume goes on" {
    quick+=(--canary-duration 60s)
    rolling-upgrade --to 0.1.1 "${quick[@]}" >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" &
    local pid=$! ended=0
    wait_until 60 grep -q '"step":"monitor_canary_24h","status":"started"' "$BATS_TEST_TMPDIR/out"
    kill -TERM "$pid"
    wait "$pid" || ended=$?
    assert_equal "$ended" 143
    assert_equal "$(versions)" "0.1.0 0.1.1 0.1.0"
    run --separate-stderr rolling-upgrade --resume --canary-duration 300ms
    assert_success
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
}

# bats test_tags=night
@test "upgrade: a signal to all its processes, as Ctrl-C sends it, is told in the journal, and --resume goes on" {
    quick+=(--canary-duration 60s)
    setsid rolling-upgrade --to 0.1.1 "${quick[@]}" >"$BATS_TEST_TMPDIR/out" 2>"$BATS_TEST_TMPDIR/err" &
    local pid=$! ended=0
    wait_until 60 grep -q '"step":"monitor_canary_24h","status":"started"' "$BATS_TEST_TMPDIR/out"
    kill -TERM -- "-$pid"
    wait "$pid" || ended=$?
    assert_equal "$ended" 143
    assert_equal "$(tail -n 1 "$BATS_TEST_TMPDIR/out" | jq -c '[.phase, .status, .detail]')" \
        '["run","failed","interrupted by a signal"]'
    run --separate-stderr rolling-upgrade --resume --canary-duration 300ms
    assert_success
}

# failed_at STEP…: cuts the journal of a whole run at each of these steps, as Ctrl-C does, and resumes it on nodes of the old version.
failed_at() {
    local name file
    upgrade >/dev/null
    file=$(echo "$CX_RUNS"/*/*/journal.ndjson)
    cp "$file" "$BATS_TEST_TMPDIR/journal"
    for name; do
        jq -cs --arg name "$name" '.[:(map(.step) | index($name)) + 1] | .[], ((last, first) | .status = "failed" | .detail = "interrupted by a signal")' \
            "$BATS_TEST_TMPDIR/journal" >"$file"
        cluster 0.1.0 0.1.0 0.1.0
        run --separate-stderr rolling-upgrade --resume
        [[ $status == 0 ]] || fail "at $name: $stderr"
        assert_equal "$name: $(versions) $(states)" "$name: 0.1.1 0.1.1 0.1.1 active"
    done
}

# bats test_tags=night
@test "upgrade: a run that was once resumed with --canary none goes on without a canary" {
    local file
    upgrade >/dev/null
    file=$(echo "$CX_RUNS"/*/*/journal.ndjson)
    sed -i '/select_canary_node/,$d' "$file"
    rolling-upgrade --resume --canary none >/dev/null
    sed -i '/"phase":"rolling_upgrade"/,$d' "$file"
    cluster 0.1.0 0.1.0 0.1.0
    run -0 --separate-stderr rolling-upgrade --resume
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
    refute_output --partial upgrade_canary
}

# bats test_tags=night
@test "upgrade: a run that has failed at any step up to the canary's watch can be resumed" {
    failed_at verify_cluster_health backup_critical_state verify_version_compatibility select_canary_node \
        drain_canary_traffic upgrade_canary validate_canary monitor_canary_24h
}

# bats test_tags=night
@test "upgrade: a journal whose last line is torn is read and continued" {
    behaves '{"0.1.1/node-3": "gone"}'
    upgrade >/dev/null 2>&1 || true
    rm "$FAKE/behaviour"
    printf '{"time":"2025' >>"$(echo "$CX_RUNS"/*/*/journal.ndjson)"
    run --separate-stderr rolling-upgrade --resume
    assert_success
    assert_equal "$(versions)" "0.1.1 0.1.1 0.1.1"
}

@test "upgrade: unknown options, missing values and absent runs have their exit statuses" {
    run --separate-stderr rolling-upgrade --too 0.1.1
    assert_error usage
    run --separate-stderr rolling-upgrade --to
    assert_error usage
    run --separate-stderr rolling-upgrade
    assert_error usage
    run --separate-stderr rolling-upgrade --resume
    assert_error not_found
    run --separate-stderr rolling-upgrade --status
    assert_error not_found
    run --separate-stderr upgrade 0.1.1 --batch-delay soon
    assert_error usage
}

@test "upgrade: two wishes at once, a stray word and an unknown phase are refused, and leave no run behind" {
    run --separate-stderr upgrade 0.1.1 --resume --rollback
    assert_error usage
    run --separate-stderr rolling-upgrade status
    assert_error usage
    run --separate-stderr rolling-upgrade --status one two
    assert_error usage
    run --separate-stderr upgrade 0.1.1 --phase canary
    assert_error usage
    run --separate-stderr rolling-upgrade --status
    assert_error not_found
    assert_equal "$(versions)" "0.1.0 0.1.0 0.1.0"
}

@test "restart: every node is restarted once, one after another" {
    run --separate-stderr rolling-restart --yes --restart-command "CX_TO_VERSION=0.1.0 fake-upgrade"
    assert_success
    assert_equal "$(jq -r '[.nodes[].upgrades] | join(" ")' "$FAKE/cluster.json")" "1 1 1"
    assert_equal "$(states)" active
    validate_schema --lines procedure-record
}

@test "add-node: where ssh refuses, it names the way without ssh" {
    printf '#!/bin/sh\necho "Permission denied (publickey)." >&2\nexit 255\n' >"$CX_REMOTE"
    run ! "$CX_ROOT/libexec/add-node" node-8 --url https://127.0.0.1:1 --yes
    assert_output --partial "sudo caxton bootstrap --hosts 1 here prints a line to run on that host"
}

@test "restart: a command that does nothing is noticed, and the node is put back to work" {
    run --separate-stderr rolling-restart --yes --restart-command true --start-timeout 1s
    assert_failure 1
    assert_equal "$(states)" active
}

# Whoever has the gossip key chooses names, tags and addresses of members; who runs a node those of its agents and messages.
hostile=('../../victim' '../../../victim' '/tmp/victim' '..' '.' '-oProxyCommand=hostile' '--all=hostile' '*hostile' "hostile's" 'a"hostile'
    '$(touch hostile)' '`touch hostile`' ';touch hostile' '|hostile' $'node-9\nhostile' $'\thostile' 'hostile b' 'hostilé' '')

# look_by PROGRAM: runs it while it sees them. What changes agents does so; the others only plan.
look_by() {
    local turn=() words=(--dry-run) quick=(--recover-timeout 1s --incident-dir "$BATS_TEST_TMPDIR/incidents")
    case ${1##*/} in
        rolling-upgrade) words+=(--to 0.1.1) ;;
        rolling-restart) words+=(--health-timeout 1s) ;;
        add-node) words+=(node-8 --url https://127.0.0.1:1) ;;
        maintenance) words+=(quarterly) ;;
        maintenance-mode) words+=(enter node-2) ;;
        on-node) words=("${hostile[0]}" -- true) ;;
        node-failure | certificate-expiry | data-corruption | disk-full) words+=(node-2) ;;
        memory-exhaustion) words=(node-1 "${quick[@]}") ;;
        network-partition) words=(--heal-timeout 1s "${quick[@]}") ;;
        high-error-rate) words=(--try-timeout 1s "${quick[@]}") ;;
        performance-degradation) words=("${quick[@]}") ;;
    esac
    [[ ${1##*/} == on-node || $1 == */tasks/* ]] || words+=(--yes)
    # Runbooks that act take turns: all but one would find the cluster locked, and do nothing.
    [[ ${words[*]} != *--incident-dir* ]] || turn=(flock -o "$BATS_TEST_TMPDIR/turn")
    "${turn[@]}" timeout 60 "$1" "${words[@]}" </dev/null >"$BATS_TEST_TMPDIR/out-${1##*/}" 2>&1 || true
}

# bats test_tags=night
@test "no script or runbook takes a name, tag or address that others choose for a path, an option or a command" {
    local name program pids=()
    cluster 0.1.0 0.1.0 0.1.0
    set_node '.nodes["node-2"] += {status: "failed", mute: true} | .nodes["node-3"] += {version: "$(touch hostile)", addr: "-oProxyCommand=hostile:22"}'
    jq '.nodes["node-1"] as $good | .nodes["node-1"].error_rate_percent = 50 | .nodes += ([$ARGS.positional[]
        | {key: ., value: ($good + {addr: "\(.):7946", version: ., state: ., error_rate_percent: 50})}] | from_entries)' \
        --args -- "${hostile[@]}" <"$FAKE/cluster.json" >"$FAKE/new"
    mv "$FAKE/new" "$FAKE/cluster.json"
    # A good agent on a good node, and every bad one there, and the good one on every bad node.
    jq -nc '(("good", $ARGS.positional[]) | [., "node-1"]), ($ARGS.positional[] | ["good", .])' \
        --args -- "${hostile[@]}" | jq -sc 'map({id: .[0], node_id: .[1], state: "running", restarts: 1, queued: 1, in_flight: 1, processed: 1, failed: 1,
            oldest_in_flight_seconds: 100, latency_ms: {p99: 90000}, rss_bytes: 100, limits: {memory_bytes: 100}})' >"$FAKE/agents"
    jq -c 'map({message_id: .id, node_id, receiver: .id, sender: .id, error: .id, done_at: (now | todate), attempts: 1})' "$FAKE/agents" >"$FAKE/messages"
    unset CX_REMOTE
    export CX_SSH=$BATS_TEST_TMPDIR/bin/ssh TMPDIR=$BATS_TEST_TMPDIR/tmp
    printf '#!/bin/bash\necho "ssh ${*:1:6} … ${*: -1:1}" | sed "s/# common.sh.*as_owner//" >>"$FAKE/calls"\n' >"$CX_SSH"
    chmod +x "$CX_SSH"
    mkdir -p "$TMPDIR" "$BATS_TEST_TMPDIR/here" && cd "$BATS_TEST_TMPDIR/here"
    echo whole | tee "$TMPDIR/victim" >"$BATS_TEST_TMPDIR/victim"

    while IFS= read -r program; do
        look_by "$program" &
        pids+=($!)
    done < <(grep -lsE '(procedure|task).bash"' "$CX_ROOT"/{libexec,libexec/tasks,runbooks}/*)
    ((${#pids[@]} > 25))
    wait "${pids[@]}"

    assert_equal "$(cat "$TMPDIR/victim" "$BATS_TEST_TMPDIR/victim")" "$(printf 'whole\nwhole')"
    run grep -E "hostil|victim| \.{1,2}( |$)" <(sed "s#$CX_ROOT/##g" "$FAKE/calls") # neither ssh nor a tool was given one
    assert_output ""
    grep -q '^ssh ' "$FAKE/calls" # they were about to
    grep -q '^cx-agents restart good --node node-1' "$FAKE/calls"
    run ls -A . "$TMPDIR"
    refute_output --partial hostil
}
