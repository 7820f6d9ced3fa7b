#!/usr/bin/env bats
# The check `recoverable`, on two real nodes with a directory as the storage. Each reason is caused, seen, and fixed.
# bats file_tags=long

load common
load browser
load s3-mock

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    export STORAGE=$BATS_FILE_TMPDIR/storage
    local-cluster up --nodes 2 --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
    for number in 1 2; do
        on "$number" cx-backup keygen --quiet >"$BATS_FILE_TMPDIR/keys"
        local-cluster stop "$number" checks # the tests start them where they need them
        rm -f "$CX_CLUSTER_DIR/node-$number/run-services/results.json"
    done
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    export CX_CONFIG=$CX_CLUSTER_DIR/node-1/etc/config.yaml CX_CERT_DIR=$CX_CLUSTER_DIR/operator
    cd "$BATS_FILE_TMPDIR" || return
    mkdir -p team/{policies,services}
    echo 'health_checks: {node_health: {interval: 1s, timeout: 1s}}' >team/policies/health.yaml
    echo 'a long passphrase for the kit' >passphrase
    chmod 600 passphrase
}

teardown() {
    end_daemons
}

on() {
    local-cluster exec "node-$1" -- "${@:2}"
}

# back_up_to DESTINATION…: each is the inside of a YAML map.
back_up_to() {
    printf 'backup:\n  destinations:\n' >team/policies/backup.yaml
    printf '    - {%s}\n' "$@" >>team/policies/backup.yaml
    cx-config apply team >applied
    # The installed policy names a bucket at Amazon.
    for number in 1 2; do
        assert_equal "$(on "$number" cx-config policy backup --json | jq -r .origin)" settings
    done
}

# look NUMBER [COMMAND…]: sets $row to the check of that node. COMMAND runs cx-health.
look() {
    { "${@:2}" cx-health all --all || true; } >health
    row=$(jq -ce --arg node "node-$1" '[.checks[] | select(.name == "recoverable" and .node_id == $node)] | select(length == 1)[0]' health)
}

# reasons_are NUMBER REASONS [COMMAND…]: without reasons, the check must be ok.
reasons_are() {
    look "$1" "${@:3}" || return
    echo "$row"
    jq -e --arg reasons "$2" '(.parts // [] | join(" ")) == $reasons and .status == (if $reasons == "" then "ok" else "warning" end)' <<<"$row"
}

alerts_are() {
    { cx-health alerts || true; } | jq -e ".alerts | $1"
}

# page_says TEXT: the hosts and their verdicts.
page_says() {
    # shellcheck disable=SC2016 # jq's variable
    browse --arg text "$1" '{do: "wait", seconds: 60, is: $text,
        script: "return [...document.querySelectorAll(\"#recoverable td:not(:last-child)\")].map((cell) => cell.textContent).join(\" \")"}'
}

make_kit() {
    on 1 cx-backup kit --output "$PWD/kit.age" --passphrase-file "$PWD/passphrase" --timeout 1s >kit.json
}

make_recoverable() {
    back_up_to "type: local, path: $STORAGE, off_host: true"
    [[ -e kit.age ]] || make_kit
    for number in 1 2; do
        on "$number" cx-backup create >created
        on "$number" dr-drill --no-start >drilled
        wait_until 20 reasons_are "$number" ''
    done
}

@test "recoverable fails with the reason: own disk, not for the kit, too old, a failed drill; and passes once it is fixed" {
    need faketime
    reasons_are 2 not_set_up
    back_up_to "type: local, path: $STORAGE"
    on 2 cx-backup run
    reasons_are 2 'own_disk no_kit no_drill'
    [[ $row == *"own disk ($STORAGE)"* ]]
    run cx-health all --all --table
    assert_line --regexp '^node-2 is not recoverable: .*own disk.*caxton backup drill.$'
    assert_equal "$(jq -c '[.informational, .value]' <<<"$row")" '[null,3]'

    back_up_to "type: local, path: $STORAGE, off_host: true"
    on 2 dr-drill --no-start
    reasons_are 2 no_kit
    make_kit
    wait_until 20 reasons_are 2 not_for_kit
    look 2
    assert_equal "$(jq -c '[.informational, .value]' <<<"$row")" '[null,1]'
    validate_schema cx-health-all "$(<health)"
    on 2 cx-backup run
    reasons_are 2 ''
    # node-2 has made no kit, and needs none.
    run on 2 cx-backup status
    assert_json '.kit | [.opens, .of_cluster]' '[true,true]'
    validate_schema cx-backup-status "$output"

    reasons_are 2 too_old faketime -f +27h
    on 2 faketime -f +27h cx-backup run
    reasons_are 2 '' faketime -f +27h
    on 2 cx-backup create

    mv "$STORAGE" "$STORAGE.away"
    run on 2 dr-drill --no-start
    mv "$STORAGE.away" "$STORAGE"
    assert_failure
    wait_until 20 reasons_are 2 drill_failed
    on 2 dr-drill
    wait_until 20 reasons_are 2 ''
}

@test "a kit that lies on its host for a day ends recoverable, as the other hosts see it too, until it is taken away" {
    make_recoverable
    touch -d '25 hours ago' kit.age
    on 1 cx-backup unsaved >found # the timers do that each hour
    run -1 on 2 cx-health all --all
    assert_json '.checks[] | select(.name == "recoverable" and .node_id == "node-1").parts' '["kit_on_host"]'
    assert_output --regexp "copy $PWD/kit.age .* only then run .sudo rm $PWD/kit.age"
    mv kit.age kept.age
    reasons_are 1 ''
    on 1 cx-backup unsaved >found
}

@test "damage and an emptied storage end recoverable, and the command of each finding brings it back" {
    make_recoverable
    find "$STORAGE"/*/node-2/v2/packs -type f -exec truncate -s 100 {} +
    run -1 on 2 dr-drill --no-start
    run -1 on 2 cx-backup verify
    wait_until 20 reasons_are 2 damaged
    look 2
    [[ $row == *"sudo caxton backup create"* ]]
    on 2 cx-backup create
    on 2 cx-backup confirm
    on 2 dr-drill
    wait_until 20 reasons_are 2 ''

    mv "$STORAGE"/*/node-2 lost
    run -1 on 2 cx-backup run
    wait_until 20 reasons_are 2 emptied
    on 2 cx-backup confirm
    wait_until 20 reasons_are 2 unusable
    on 2 cx-backup run
    wait_until 20 reasons_are 2 ''
}

@test "a second cluster revokes a living host in the storage: every judge says so, until the host has a new certificate" {
    local certs=$CX_CLUSTER_DIR/node-2/certs id
    make_recoverable
    # What a takeover on the wrong side leaves, under the name of the other host.
    cx-backup kit open kit.age --passphrase-file passphrase --output second >opened
    cx-ca revoke --config /dev/null --ca-dir second/ca --node-id node-2 --reason cessation_of_operation
    on 1 cx-backup records --crl "$PWD/second/ca/crl.pem"
    id=$(on 2 cx-backup create --quiet | jq -er .id)
    touch -d '2 seconds' "$STORAGE"/*/node-2/v2/backups/"$id"/*
    on 2 cx-backup confirm
    wait_until 20 reasons_are 2 revoked
    assert_equal "$(jq -c '[.checks[] | select(.name == "second_cluster").status]' health)" '["ok","critical"]'
    wait_until 30 alerts_are 'any(.name == "second_cluster" and .subject == "node-2" and .severity == "critical")'
    run -1 on 2 dr-drill --no-start
    assert_output --partial "revocation of this host's certificate"
    run -1 on 2 cx-backup kit check "$PWD/kit.age" --passphrase-file "$PWD/passphrase"

    on 1 cx-ca renew --force --cert "$certs/node.crt" --key "$certs/node.key"
    on 2 cx-backup records
    on 2 dr-drill
    wait_until 20 reasons_are 2 ''
    on 2 cx-backup kit check "$PWD/kit.age" --passphrase-file "$PWD/passphrase"
    wait_until 30 alerts_are 'all(.name != "second_cluster" or .state == "resolved")'
}

@test "kit check fails on a backup that the kit does not open, and the host is not recoverable until the next one" {
    make_recoverable
    mkdir other
    touch other/config.yaml
    cx-backup keygen --config other/config.yaml
    on 2 cx-backup create --recipients-file "$PWD/other/backup/recipients.txt"
    run -1 on 2 cx-backup kit check "$PWD/kit.age" --passphrase-file "$PWD/passphrase"
    wait_until 20 reasons_are 2 'kit not_for_kit'
    on 2 cx-backup create
    wait_until 20 reasons_are 2 ''
}

@test "a new destination needs a new kit, S3 at an own address is not off the host, and the alert names the reasons" {
    local address port
    make_recoverable
    address=$(free_loopback) port=$(free_port)
    mkdir -p s3 team/secrets
    start_daemon s3 /usr/bin/python3 "$CX_ROOT/test/s3-mock.py" "$address" "$port" "$PWD/s3"
    wait_until 10 test -e s3/requests
    printf '%s\n' 'aws_access_key_id = test' 'aws_secret_access_key = test' | tee team/secrets/s3 >s3/credentials
    echo 'alerts: {warning: [{name: not_recoverable, condition: recoverable, action: send_alert}]}' >team/policies/alerts.yaml
    back_up_to "type: s3, bucket: backups, endpoint: 'http://$address:$port', credentials_file: secrets/s3"
    wait_until 20 reasons_are 2 'no_backup old_kit'
    on 2 cx-backup run
    wait_until 20 reasons_are 2 'own_disk old_kit'
    wait_until 30 alerts_are 'any(.name == "not_recoverable" and .subject == "node-2" and .state == "firing" and .headline == "not recoverable on node-2" and (.message | contains("own disk")))'

    back_up_to "type: local, path: $STORAGE, off_host: true"
    wait_until 20 reasons_are 2 ''
    wait_until 20 alerts_are 'all(.name != "not_recoverable" or .state != "firing")'
}

@test "a service counts: it needs a backup and a drill of its own, but no broken view; so does a recovery that is pending" {
    local etc=$CX_CLUSTER_DIR/node-2/etc
    make_recoverable
    mkdir -p shop "$etc/services"
    echo rows >shop/orders
    echo "{backup: {paths: [$PWD/shop], verify: [grep, -q, rows, .$PWD/shop/orders]}}" >"$etc/services/shop.yaml"
    wait_until 30 reasons_are 2 services_unknown
    start_daemon checks cx-health run-checks --config "$etc/config.yaml"
    wait_until 30 reasons_are 2 no_backup
    look 2
    [[ $row == *"service shop"* ]]
    on 2 cx-backup run --services
    on 2 cx-backup create # with the new description
    wait_until 20 reasons_are 2 no_drill
    on 2 dr-drill --no-start
    reasons_are 2 ''

    printf '%s\n' '#!/bin/sh' 'echo rows' "printf 'left out: view blog.v\\tit is broken\\n' >&2" >save
    chmod +x save
    echo "{user: $(id -un), backup: {streams: {all.sql: {save: [$PWD/save]}}}}" >"$etc/services/shop.yaml"
    on 2 cx-backup create
    wait_until 30 eval 'look 2 && grep -qF "leaves out view blog.v" health'
    validate_schema cx-health-all "$(<health)"
    reasons_are 2 ''

    echo '{"format":1,"pending":["service shop"]}' >"$etc/config.yaml.recovering"
    reasons_are 2 recovering
    rm "$etc/config.yaml.recovering"
    reasons_are 2 ''
    stop_daemon checks
    rm -f "$etc/services/shop.yaml" "$CX_CLUSTER_DIR/node-2/run-services/results.json"
}

# overdue_are [SERVICE…]: by the check backup_age of four services. recoverable names the first.
overdue_are() {
    look 2 && jq -e --arg names "$*" '[.checks[] | select((.name | endswith(".backup_age")) and (.message | startswith("last backup")))]
        | length == 4 and (map(select(.status != "ok").name | rtrimstr(".backup_age")) | join(" ")) == $names' health || return
    echo "$row"
    if (($#)); then [[ $row == *"service $1 off this host is too old"* ]]; else [[ $row != *too_old* ]]; fi
}

# save_hours_ago SERVICE HOURS
save_hours_ago() {
    on 2 env FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -f "-$2h" cx-backup create --service "$1" --quiet >created
}

@test "backup_age and recoverable judge a service by its own frequency" {
    need faketime
    local etc=$CX_CLUSTER_DIR/node-2/etc name
    local -A limits=([hourly]=3 [daily]=26 [weekly]=170 [monthly]=746)
    make_recoverable
    mkdir -p wiki "$etc/services"
    echo text >wiki/page
    for name in "${!limits[@]}"; do
        echo "{backup: {paths: [$PWD/wiki], frequency: $name}}" >"$etc/services/$name.yaml"
        save_hours_ago "$name" $((limits[$name] + 1))
    done
    set -- daily hourly monthly weekly
    while true; do
        start_daemon checks cx-health run-checks --config "$etc/config.yaml" # it reads the notes at its start
        wait_until 60 overdue_are "$@"
        stop_daemon checks
        (($#)) || break
        save_hours_ago "$1" $((limits[$1] - 1))
        shift
    done
    # The last backup is judged by the schedule that has made it.
    sed -i s/monthly/hourly/ "$etc/services/monthly.yaml"
    rm "$CX_CLUSTER_DIR/node-2/run-services/results.json"
    start_daemon checks cx-health run-checks --config "$etc/config.yaml"
    wait_until 60 test -e "$CX_CLUSTER_DIR/node-2/run-services/results.json"
    wait_until 60 overdue_are
    stop_daemon checks
    rm -f "$etc"/services/*ly.yaml "$CX_CLUSTER_DIR/node-2/run-services/results.json"
    make_recoverable
}

@test "a cap on downloads does not put the stored records in doubt" {
    rm -rf s3 # the tests of this file share their directory
    start_s3_mock
    back_up_to "type: s3, bucket: backups, endpoint: \"$endpoint\", off_host: true, credentials_file: $PWD/s3/credentials"
    rm -f kit.age
    make_kit
    wait_until 20 on 1 cx-backup records
    touch s3/cap
    run -1 on 1 cx-backup records
    on 1 cx-backup create >created
    look 1
    jq -e '.parts | index("records") == null' <<<"$row"
    rm kit.age # it knows only the bucket
}

@test "the dashboard has a row for each host, and a host that is down is not recoverable there or in the status" {
    make_recoverable
    open_page
    page_says 'node-1 yes node-2 yes'
    on 1 cx-backup create --component agent_state
    page_says 'node-1 no node-2 yes'
    reasons_are 1 incomplete
    local-cluster kill node-2
    page_says 'node-1 no node-2 unknown'
    look 2
    assert_equal "$(jq -r .status <<<"$row")" unknown
}
