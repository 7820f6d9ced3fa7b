#!/usr/bin/env bats
# Rolling procedures of a service on three real nodes: order, gates, failures. The service is a few files, and a stand-in for
# systemctl restarts it; test/journeys/rolling.bats has real ones.
# shellcheck disable=SC2016,SC2154 # scripts for the hosts; bats sets stderr
# bats file_tags=long

load ../bats/common
load ../bats/shop

setup() {
    local name
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    make_shop "$BATS_TEST_TMPDIR/shop"
    local-cluster up --nodes 3 >/dev/null
    eval "$(local-cluster env node-1)"
    for name in node-{1,2,3}; do
        mkdir -p "$CX_CLUSTER_DIR/$name/etc/services"
        describe_shop >"$(description_of "$name")"
    done
    quick=(--yes --service shop --canary-duration 0s --batch-delay 0s --backup-command none --health-timeout 1s)
}

teardown() {
    end_daemons
    rm -f "$shop"/node-*/hold-*
    local-cluster down --timeout 5
}

description_of() { echo "$CX_CLUSTER_DIR/$1/etc/services/shop.yaml"; }

@test "restart: a copy that is down goes first, the primary last; a warning stops nothing; no command travels" {
    touch "$shop"/{node-1/down,node-2/primary,node-3/warns}
    printf '#!/bin/bash\necho "${*:3}" >>%s\nexec %s "$@"\n' "$shop/sent" "$CX_REMOTE" >"$shop/bin/remote"
    chmod +x "$shop/bin/remote"
    caxton rolling-restart --service shop --dry-run
    assert_log

    CX_REMOTE=remote run --separate-stderr caxton rolling-restart --yes --service shop

    assert_success
    validate_schema --lines procedure-record
    assert_log "$(turns 1 3 2)"
    run -1 grep -vE '^caxton service [a-z]+ shop( --timeout [0-9]+s)?( --dry-run)?$' "$shop/sent"
}

# bats test_tags=night
@test "restart: no copy goes out while another is down or drained, also one that --nodes leaves alone" {
    touch "$shop/node-3/down"
    run -1 rolling-restart --yes --service shop --nodes node-2 --health-timeout 1s
    assert_output --partial "node-3: page"
    rm "$shop/node-3/down"
    caxton service drain shop
    run -1 rolling-restart --resume
    assert_output --partial "node-1: is drained"
    caxton service resume shop
    rolling-restart --resume
    assert_log drain@1 resume@1 "$(turns 2)"
}

# bats test_tags=night
@test "restart: a host that is down, or has a bad description, stops all; one without the service does not" {
    echo "drain: [/no/such/program]" >"$(description_of node-2)"
    run --separate-stderr rolling-restart --yes --service shop
    assert_error unavailable
    rm "$(description_of node-2)"
    local-cluster kill node-3
    printf '#!/bin/bash\n[[ $1 == node-1 ]] || exit 255\nexec %s "$@"\n' "$CX_REMOTE" >"$shop/bin/remote"
    chmod +x "$shop/bin/remote"
    CX_REMOTE=remote run --separate-stderr rolling-restart --yes --service shop
    assert_error unavailable
    [[ $stderr == *"--without node-3"* ]]
    assert_log

    CX_REMOTE=remote rolling-restart --yes --service shop --without node-3
    assert_log "$(turns 1)"
}

# bats test_tags=night
@test "restart: --resume without any run begins one" {
    run -66 rolling-restart --service shop --resume no-such-run
    rolling-restart --service shop --nodes node-2 --resume
    assert_log "$(turns 2)"
}

# bats test_tags=night
@test "restart: a drain that fails or hangs restarts nothing, and the copy goes back" {
    touch "$shop/node-2/fail-drain"
    run -1 rolling-restart --yes --service shop
    assert_output --partial "no drain today"
    mv "$shop"/node-2/{fail,hold}-drain
    run -1 rolling-restart --resume --drain-deadline 1s
    assert_log drain@2 resume@2 drain@2 resume@2
}

@test "upgrade: a copy that fails gets its old version back; --rollback does the rest, and its dry run nothing" {
    touch "$shop/node-3/bad-2.0"
    run -1 rolling-upgrade "${quick[@]}" --to 2.0
    assert_log {drain,upgrade:1.0:2.0,restart,resume}@2 {drain,upgrade:1.0:2.0,restart,upgrade:2.0:1.0,restart,resume}@3
    : >"$shop/log"
    rolling-upgrade --rollback --dry-run
    assert_log
    run --separate-stderr rolling-upgrade --status
    validate_schema rolling-upgrade-status
    assert_json '[.service, .state, .nodes[].version]' '["shop","failed","2.0","1.0","1.0"]'
    run --separate-stderr rolling-upgrade --yes --service other --rollback
    assert_error not_found

    rolling-upgrade --yes --service shop --rollback
    assert_log {drain,upgrade:2.0:1.0,restart,resume}@2
}

# bats test_tags=night
@test "upgrade: a version that breaks all copies later can still be rolled back, the primary last" {
    touch "$shop/node-3/primary"
    rolling-upgrade "${quick[@]}" --to 2.0
    : >"$shop/log"
    rolling-upgrade "${quick[@]}" --to 2.0 # changes nothing, and is not the run to roll back
    assert_log
    touch "$shop"/node-{1,2,3}/bad-2.0
    rolling-upgrade --yes --rollback
    assert_running 1.0 1.0 1.0
    assert_equal "$(tail -n 1 "$shop/log")" resume@3
}

# during_turn STEP NUMBER CMD…: starts the run, and returns while that node takes the step. end_turn lets it go on.
during_turn() {
    touch "$shop/node-$2/hold-$1"
    start_daemon terminal "${@:3}"
    wait_until 90 grep -q "^$1.*@$2" "$shop/log"
    : >"$shop/log"
}

# end_turn: the run must fail.
end_turn() {
    local status=0
    rm "$shop"/node-*/hold-*
    wait "$(pid_of terminal)" || status=$?
    assert_equal "$status" 1
}

# bats test_tags=night
@test "upgrade: a canary that crashes once during the next copy's turn is rolled back, and the run fails" {
    during_turn resume 3 rolling-upgrade "${quick[@]}" --to 2.0
    echo 1 >"$shop/node-2/restarts"
    end_turn
    assert_log {drain,upgrade:2.0:1.0,restart,resume}@2
    assert_running 1.0 1.0 2.0
}

# bats test_tags=night
@test "upgrade: when the canary breaks during the next copy's turn, that copy stays in service until the canary is back" {
    during_turn resume 3 rolling-upgrade "${quick[@]}" --to 2.0
    touch "$shop/node-2/bad-2.0"
    end_turn
    rolling-upgrade --yes --rollback
    assert_log {drain,upgrade:2.0:1.0,restart,resume}@2 {drain,upgrade:2.0:1.0,restart,resume}@3
}

has_failed_check() { # NODE
    jq -e 'any(.services[].checks[]; .last_failure)' "$CX_CLUSTER_DIR/$1"/run-services/results.json
}

# bats test_tags=night
@test "upgrade: a check that fails for a moment in the last turn, while the run does not look, rolls that copy back" {
    start_daemon checks env CX_CONFIG="$CX_CLUSTER_DIR/node-3/etc/config.yaml" cx-health run-checks
    during_turn resume 1 rolling-upgrade "${quick[@]}" --to 2.0
    touch "$shop/node-3/down"
    wait_until 20 has_failed_check node-3
    rm "$shop/node-3/down"
    end_turn
    assert_running 2.0 2.0 1.0
}

# bats test_tags=night
@test "restart: a crash before the run stops nothing; one after a copy's turn does, and --resume gives it another turn" {
    echo 5 | tee "$shop"/node-{1,2,3}/restarts
    during_turn resume 3 rolling-restart --yes --service shop
    echo 1 >"$shop/node-2/restarts"
    end_turn
    rolling-restart --resume
    assert_equal "$(grep ^restart "$shop/log" | sort | xargs)" "restart@1 restart@2"
}

# kill_at STEP CMD…: kills all processes of its terminal while node-2 takes that step.
kill_at() {
    touch "$shop/node-2/hold-$1"
    start_daemon terminal "${@:2}"
    wait_until 60 grep -q "^$1.*@2" "$shop/log"
    end_daemons
    rm "$shop/node-2/hold-$1"
}

# bats test_tags=night
@test "upgrade: killed between installation and restart, --resume leaves no old version running, and a new primary to the end" {
    kill_at restart rolling-upgrade "${quick[@]}" --to 2.0
    touch "$shop/node-3/primary"
    rolling-upgrade --resume
    assert_running 2.0 2.0 2.0
    assert_equal "$(tail -n 1 "$shop/log")" resume@3
}

# bats test_tags=night
@test "upgrade: killed in a drain, --resume looks at the other copies again, and --rollback puts the copy back" {
    kill_at drain rolling-upgrade "${quick[@]}" --to 2.0
    touch "$shop/node-3/down"
    run -1 rolling-upgrade --resume
    rm "$shop/node-3/down"
    rolling-upgrade --yes --rollback
    assert_log drain@2 resume@2
}

# bats test_tags=night
@test "upgrade: without a known version it says that there is no way back, and remembers the new one" {
    rm "$(description_of node-2)" "$(description_of node-3)"
    sed -i /^version/d "$(description_of node-1)"
    run -0 rolling-upgrade "${quick[@]}" --to 2.0
    assert_output --partial '"no_rollback":["node-1"]'
    run -1 rolling-upgrade --yes --rollback
    run --separate-stderr caxton service status shop
    assert_json '[.version, .state]' '["2.0","active"]'
}

@test "run: the words arrive as they are; a command that breaks a copy stops the run, and the copy stays out" {
    run -1 caxton rolling-run --yes --service shop -- sh -c 'printf "[%s]" "$CX_SERVICE" "$@" >"$0/$CX_NODE/down"' "$shop" 'a b' '' --yes '$x' ''
    assert_equal "$(<"$shop/node-2/down")" '[shop][a b][][--yes][$x][]'
    assert_log drain@2
    run --separate-stderr cx-health alerts --json
    assert_json .silences '[]'
    run --separate-stderr local-cluster exec node-2 -- caxton service check shop
    assert_failure 1
    validate_schema service-step
    assert_json '[.state, .well]' '["drained",false]'
}

# bats test_tags=night
@test "run: a lost connection without a reboot is a failure; without --service the node is drained" {
    run -1 caxton rolling-run --yes --service shop -- sh -c 'exit 255'
    assert_log drain@2 resume@2
    rm "$CX_CLUSTER_DIR"/node-*/etc/services/*
    caxton rolling-run --yes --nodes node-3 -- sh -c 'cx-node status --json >"$0"' "$shop/seen"
    assert_equal "$(jq -c '[.node_id, .state]' "$shop/seen")" '["node-3","drained"]'
}

@test "run: a command that breaks another service of the host stops at the first host" {
    local name
    for name in node-{1,2,3}; do
        echo "{user: $(id -un), checks: {file: {exec: [/bin/sh, -c, 'test ! -e $shop/$name/no-cache || exit 2']}}}" \
            >"$CX_CLUSTER_DIR/$name/etc/services/cache.yaml"
    done
    touch "$shop/node-2/no-cache" # what was broken before stops nothing

    run -1 rolling-run --yes --service shop --health-timeout 1s -- sh -c 'touch "$0/$CX_NODE/no-cache"' "$shop"

    assert_output --partial "node-3: worse since its change: cache: file"
    assert_log {drain,resume}@2 {drain,resume}@3
}

@test "upgrade: a service that is down on all hosts gets its fix after a minute, one copy at a time and the primary last" {
    local name
    touch "$shop"/{node-{1,2,3}/bad-1.0,node-2/primary,node-1/fail-drain}
    for name in node-{1,2,3}; do
        start_daemon "checks-$name" cx-health run-checks --config "$CX_CLUSTER_DIR/$name/etc/config.yaml"
    done
    for name in node-{1,2,3}; do
        wait_until 120 is_down_for_a_minute "$name"
    done
    # Not even the service's own backup holds a repair.
    mkdir -p "$CX_CLUSTER_DIR/node-1/data-services"
    start_daemon backup flock "$CX_CLUSTER_DIR/node-1/data-services/shop.data.lock" \
        bash -c 'read -r _ < <(cx-runs announce backup); touch "$0"; sleep 600' "$shop/announced"
    wait_until 20 test -e "$shop/announced"

    run -0 --separate-stderr rolling-upgrade "${quick[@]}" --to 2.0

    validate_schema --lines procedure-record
    assert_log {drain,upgrade:1.0:2.0,restart,resume}@3 {drain,upgrade:1.0:2.0,restart,resume}@1 {drain,upgrade:1.0:2.0,restart,resume}@2
}

is_down_for_a_minute() { # NODE
    sleep 2
    cx-node status --node "$1" --json | jq -e 'def seconds: .[:19] + "Z" | fromdate; .services
        | (.written_at | seconds) - (.services[].checks[] | select(.status == "critical").since | seconds) >= 60'
}

# bats test_tags=night
@test "a running job keeps a restart and maintenance mode from its host, until it has ended" {
    echo "jobs: {import: {schedule: '@yearly', run: [$shop/bin/shop, import]}}" >>"$(description_of node-1)"
    touch "$shop/node-1/hold-import"
    start_daemon job caxton jobs start shop.import
    wait_until 30 grep -q import "$shop/log"

    run -1 caxton maintenance mode enter --yes --deadline 1s
    assert_output --partial shop.import
    start_daemon terminal rolling-restart --yes --service shop --nodes node-1
    wait_until 60 grep -q 'waiting for.*shop.import' "$BATS_TEST_TMPDIR/terminal.log"
    assert_log import@1
    rm "$shop/node-1/hold-import"

    wait "$(pid_of job)"
    wait "$(pid_of terminal)"
    assert_log import@1 "$(turns 1)"
}

is_published() { # CHECK STATUS TEXT
    { cx-health services shop --json || true; } | jq -e --arg name "shop.$1" --arg status "$2" --arg text "${3-}" \
        'any(.checks[]; .name == $name and .status == $status and (.message | contains($text)))'
}

@test "a restart waits for the backup of its own service, but for no other work" {
    local lock=$CX_CLUSTER_DIR/node-1/data-services/shop.data.lock held
    start_daemon backup bash -c 'read -r _ < <(cx-runs announce backup); touch "$0"; sleep 600' "$shop/announced"
    wait_until 20 test -e "$shop/announced"
    rolling-restart --yes --service shop --nodes node-1 --drain-deadline 2s

    exec {held}>"$lock"
    flock "$held"
    run -1 rolling-restart --yes --service shop --nodes node-1 --drain-deadline 2s
    assert_output --partial "the backup of shop on node-1"
    assert_log "$(turns 1)"
}

@test "step: a drained copy raises no alert, until its quiet time is over" {
    start_daemon checks cx-health run-checks
    caxton service drain shop
    touch "$shop/node-1/down"
    wait_until 20 is_published page ok "on purpose"
    echo "$EPOCHSECONDS" >"$CX_CLUSTER_DIR/node-1/data-services/shop/quiet-until"
    wait_until 20 is_published page critical
    is_published in_service warning "caxton service resume shop"
}

# bats test_tags=night
@test "upgrade: the service is backed up first where backups are set up; when that fails, no copy goes out" {
    rm "$(description_of node-2)" "$(description_of node-3)"
    echo "backup: {streams: {dump: {save: [cat, $shop/dump]}}}" >>"$(description_of node-1)"
    touch "$shop"/{dump,node-1/primary}
    run --separate-stderr caxton service backup shop
    assert_json .changed false
    cx-backup keygen
    install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/node-1/etc/policies/backup.yaml" \
        < <(sed "/type: s3/,/region/d; s,/backup/caxton,$shop/backups," "$CX_ROOT/share/policies/backup.yaml")
    run --separate-stderr caxton service backup shop
    assert_json .changed true
    mv "$CX_CLUSTER_DIR"/node-1/etc/backup/sign.{key,away}
    run ! caxton service backup shop
    mv "$CX_CLUSTER_DIR"/node-1/etc/backup/sign.{away,key}
    rm "$shop/node-1/primary"
    run -0 --separate-stderr caxton service backup shop
    assert_json .changed false
    touch "$shop/node-1/primary"
    rm "$shop/dump"
    run -1 rolling-upgrade "${quick[@]}" --backup-command auto --to 2.0
    assert_output --regexp "no verified backup.*--backup-command none"
    assert_log
}

@test "step: the words of a description's command arrive as they are" {
    cat >"$(description_of node-1)" <<END
drain: [sh, -c, 'printf "[%s]" "\$@" >$shop/words', sh, '', " a\tb\n", '\x41\c ä']
ready_within: 1500ms
END
    run -0 --separate-stderr caxton service drain shop
    assert_json '[.state, .ready_within_seconds]' '["drained",2]'
    assert_equal "$(<"$shop/words")" $'[][ a\tb\n][\\x41\\c ä]'
}

@test "step: each can be run twice, and what is wrong is refused before anything runs" {
    local step
    for step in drain "upgrade --to=1:2.0~rc+1" resume; do
        # shellcheck disable=SC2086 # two words
        assert_equal "$({ caxton service $step shop && caxton service $step shop; } | jq .changed | xargs)" "true false"
    done
    : >"$shop/log"
    run -64 caxton service stop shop
    run -64 caxton service drain ../shop
    run -64 caxton service upgrade shop --to '-o x'
    run -64 rolling-upgrade --service shop --to '1;id'
    run -64 rolling-restart --service shop --restart-command true
    run -64 rolling-restart --service ''
    run -64 rolling-run --service shop
    run -64 rolling-run shop -- true
    run -64 rolling-run --service shop -- 'echo a; echo b'
    run -66 rolling-restart --service shoop
    touch "$shop/node-2/primary"
    run -65 rolling-upgrade --service shop --to 2 --canary node-2
    touch "$shop/node-2/down"
    run -69 rolling-upgrade --service shop --to 2
    sed -i /^unit/d "$(description_of node-3)"
    run -65 rolling-restart --yes --service shop
    chmod g+w "$shop/bin/shop"
    run -65 caxton service drain shop
    assert_log
}

# bats test_tags=night
@test "doc/reference/changes.md works as it stands" {
    awk '/^```/ {inside = /sh$/; next} inside' "$CX_ROOT/doc/reference/changes.md" | sed 's/^sudo //' >"$BATS_TEST_TMPDIR/page"
    bash -eu "$BATS_TEST_TMPDIR/page"
    assert_log "$(turns 1)"
}

# save_as_node FILTER RECORD: node-2 makes up an interrupted upgrade, newer than all before. FILTER changes its parameters.
save_as_node() {
    local folder=$BATS_TEST_TMPDIR/made-up id
    printf -v id '%s-rolling-upgrade-%04x' "$(date -u +%Y%m%dT%H%M%SZ)" $((++made_up))
    mkdir -p "$folder"
    jq -n --arg id "$id" '{run_id: $id, procedure: "rolling-upgrade", started_at: (now | todate), by: "eve", service: "shop", to: "2.0",
        from: {"node-2": "1.0"}, order: ["node-2"], canary: "none", canary_duration: "0s", batch_size: "1", batch_delay: "0s",
        backup_command: "none", drain_deadline: "1m", start_timeout: "1m", health_timeout: "1m", command_timeout: "1m",
        phases: [{name: "rolling_upgrade", steps: [{foreach_node: ["perform_upgrade"]}]}]} | '"$1" >"$folder/run.json"
    jq -nc '{phase: "run", step: "rolling-upgrade", status: "started"} | ., . + '"$2" >"$folder/journal.ndjson"
    env -u CX_CERT_DIR CX_CONFIG="$CX_CLUSTER_DIR/node-2/etc/config.yaml" cx-lock run made-up -- cx-runs save "$folder"
}

@test "upgrade: a run that only a node has signed is resumed when it is plain data, and refused when it has more" {
    local made_up=0 change
    for change in '.backup_command = "true" # {}' '.service = "" # {}' '.phases[0].steps = ["reboot"] # {}' '.to = "2 0" # {}' \
        '.unknown = 1 # {}' '. # {step: "a b"}' '. # {detail: {watched_ms: "soon"}}'; do
        save_as_node "${change%#*}" "${change#*#}"
        run --separate-stderr rolling-upgrade --resume
        assert_error permission
    done
    assert_log

    save_as_node . {}
    rolling-upgrade --resume
    assert_running 1.0 2.0 1.0
}
