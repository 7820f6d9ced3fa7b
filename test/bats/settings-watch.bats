#!/usr/bin/env bats
# The watchers and the cluster's settings, on three real nodes: a version is in force without a reload, no alert goes to an
# old receiver, and the checks name a host that differs. Each test has a receiver of its own, and leaves all nodes running.
# bats file_tags=long

load common
load fake
load receiver
load browser

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    local-cluster up --nodes 3 --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
    on 1 cx-health all --all >"$BATS_FILE_TMPDIR/without-settings" || true
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    export CX_CONFIG=$CX_CLUSTER_DIR/node-1/etc/config.yaml CX_CERT_DIR=$CX_CLUSTER_DIR/operator
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p team/{policies,services,secrets}
    new_receiver
    start_receiver
    echo 'health_checks: {node_health: {interval: 1s, timeout: 1s}}' >team/policies/health.yaml
    cat >team/policies/alerts.yaml <<'END'
alerts:
  actions:
    page_oncall: {type: webhook, url_file: secrets/hook}
    send_alert: {type: webhook, url_file: secrets/hook}
  warning:
    - {name: settings_not_in_force, condition: settings, action: send_alert}
    - {name: configuration_bad, condition: configuration, action: send_alert}
  disabled: [high_cpu_usage, disk_space_low, node_down]
END
    send_to old
    is_disturbed=false
}

teardown() {
    end_daemons
    rm -f "$CX_CLUSTER_DIR"/node-*/etc/{policies,services}/*.yaml
    ! $is_disturbed || local-cluster up >/dev/null
}

on() {
    local-cluster exec "node-$1" -- "${@:2}"
}

apply() {
    cx-config apply team --force "$@" >applied
}

# send_to NAME: the receiver is the path /NAME.
send_to() {
    echo "http://$RECEIVER/$1" >team/secrets/hook
}

# broken_service NAME HOSTS
broken_service() {
    printf 'hosts: %s\nchecks: {up: {exec: [/bin/sh, -c, "exit 2"]}}\n' "$2" >"team/services/$1.yaml"
}

# notices: "PATH STATUS NAME SUBJECT WATCHER" for each one that has arrived.
notices() {
    received '.[] | .path as $path | .body.alerts[] | "\($path) \(.status) \(.name) \(.subject) \(.watcher)"' | tr -d '"'
}

has_notice() {
    notices | grep -q "^$1"
}

# check_is NAME NODE STATUS [TEXT]: in the status; NODE "" is the cluster.
check_is() {
    cx-health all --all >status || true
    jq -e --arg name "$1" --arg node "$2" --arg status "$3" --arg text "${4-}" \
        'any(.checks[]; .name == $name and (.node_id // "") == $node and .status == $status and (.message | contains($text)))' status
}

# fires_at NUMBER NAME SUBJECT
fires_at() {
    on "$1" cx-health alerts | jq -e --arg name "$2" --arg subject "$3" \
        'any(.alerts[]; .name == $name and .subject == $subject and .state == "firing")'
}

# return_without_follower: node-3 is off during three changes. Then its watcher starts, with a fault that no other watcher
# can see while the node does not run.
return_without_follower() {
    local name part
    apply
    is_disturbed=true
    local-cluster stop node-3
    for name in first second third; do
        send_to "$name"
        apply
    done
    mkdir -p "$CX_CLUSTER_DIR/node-3/etc/policies"
    echo 'health_checks: [' >"$CX_CLUSTER_DIR/node-3/etc/policies/health.yaml"
    for part in gossip watch; do
        local-cluster start node-3 "$part"
    done
    wait_until 20 fires_at 3 configuration_bad node-3
}

@test "a cluster without settings has no checks of them" {
    run jq -c '[(.checks | length > 10), [.checks[].name | select(IN("settings", "ca_reachable"))]]' "$BATS_FILE_TMPDIR/without-settings"
    assert_output '[true,[]]'
}

@test "one apply changes the receiver, the next alert arrives there, and it ends when the settings remove the service" {
    local number id
    apply
    send_to new
    broken_service shop '[node-2]'
    apply
    id=$(readlink "$CX_CLUSTER_DIR/node-1/data-settings/current")
    for number in 1 2 3; do
        assert_equal "$(cut -d' ' -f2 "$CX_CLUSTER_DIR/node-$number/run/watch.settings")" "${id##*/}"
    done
    assert_equal "$(jq -r .settings_id "$CX_CLUSTER_DIR/node-2/run-services/results.json")" "${id##*/}"
    wait_until 30 has_notice '/new firing service_down shop'
    rm team/services/shop.yaml
    apply
    wait_until 20 has_notice '/new resolved service_down shop'
    assert_equal "$(notices | grep ' shop ' | cut -d' ' -f1-4)" $'/new firing service_down shop\n/new resolved service_down shop'
    wait_until 10 check_is policy_consistency '' ok
    wait_until 10 check_is settings node-2 ok 'is in use'
    run --separate-stderr cat status
    validate_schema cx-health
}

@test "a host that was off during three changes sends its alert only to the newest receiver" {
    return_without_follower
    local-cluster start node-3 settings
    wait_until 20 has_notice '/third firing configuration_bad node-3 node-3'
    run notices
    refute_line --regexp '^/(old|first|second) firing configuration_bad'
}

@test "a dead follower delays the alerts of its host once, and other hosts report it to the newest receiver" {
    local holds
    return_without_follower
    wait_until 40 has_notice '/old firing configuration_bad node-3 node-3'
    rm "$CX_CLUSTER_DIR/node-3/etc/policies/health.yaml"
    local-cluster start node-3 node
    wait_until 40 has_notice '/third firing settings_not_in_force node-3 node-[12]'
    check_is settings node-3 warning 'systemctl restart cx-settings'
    holds=$(grep -c notifications_held "$CX_CLUSTER_DIR/node-3/log/watch.log")
    local-cluster restart node-3 watch
    assert_equal "$(grep -c notifications_held "$CX_CLUSTER_DIR/node-3/log/watch.log")" "$holds"
    local-cluster start node-3 settings
    wait_until 30 has_notice '/third resolved settings_not_in_force node-3'
}

@test "a member that announces a version which does not exist can't silence alerts" {
    apply
    is_disturbed=true
    local-cluster kill node-3 node
    on 3 cx-gossip tags set settings=0.999999
    wait_until 20 check_is settings node-1 warning 'node-3 has a newer'
    broken_service liar '[node-2]'
    apply || true # node-3 is alive, and does not answer
    wait_until 60 has_notice '/old firing service_down liar'
}

@test "the status names local overrides, a hosts: that fits no node and a missing service; none of them stops a procedure" {
    printf 'hosts: [node-2, node-9]\nchecks: {up: {exec: [/bin/true]}}\n' >team/services/blog.yaml
    mkdir -p "$CX_CLUSTER_DIR/node-1/etc/policies"
    cp team/policies/health.yaml "$CX_CLUSTER_DIR/node-1/etc/policies/"
    apply
    wait_until 20 check_is settings node-1 ok node-1/etc/policies/health.yaml
    wait_until 20 check_is settings '' warning 'node-9 of blog'
    run --separate-stderr cat status
    validate_schema cx-health
    assert_json '.checks[] | select(.name == "settings" and .scope == "cluster").advisory' true
    wait_until 20 has_notice '/old firing settings_not_in_force local'
    sed -i 's/, node-9//' team/services/blog.yaml
    apply
    wait_until 20 has_notice '/old resolved settings_not_in_force local'
}

@test "both kinds of status name the check that a local description drops on another host" {
    printf 'hosts: [node-2]\nchecks: {up: {exec: [/bin/true]}}\n' >team/services/blog.yaml
    install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/node-2/etc/services/blog.yaml" <<<'user: nobody'
    apply

    run -0 --separate-stderr cx-config status
    validate_schema cx-config-status
    assert_json '[.hosts[].dropped | length]' '[0,1,0]'
    [[ $stderr == *"node-2: "*"/blog.yaml hides "*"drops the check up"* ]]
    wait_until 20 check_is settings node-2 ok blog.yaml
    run cat status
    validate_schema cx-health
    run script -qc 'caxton status' /dev/null </dev/null
    [[ $(tr -s ' \r\n' ' ' <<<"$output") == *"Note node-2: "*"drops the check up"* ]]
}

@test "settings fails for a host that lacks a service, could not apply a version, or has not opted in" {
    local settings=$CX_CLUSTER_DIR/node-3/data-settings
    printf 'checks: {up: {exec: [/bin/true]}}\n' >team/services/blog.yaml
    is_disturbed=true
    local-cluster stop node-3 checks
    apply
    wait_until 30 check_is settings node-3 warning 'give this host blog'
    local-cluster start node-3 checks
    wait_until 10 check_is settings node-3 ok

    mv "$settings/versions" "$settings/versions.kept"
    touch "$settings/versions"
    send_to new
    run apply
    wait_until 20 check_is settings node-3 warning 'could not be applied'
    rm "$settings/versions"
    mv "$settings/versions.kept" "$settings/versions"
    on 3 cx-config sync
    wait_until 20 check_is settings node-3 ok

    mv "$settings/trust" "$settings/trust.kept"
    wait_until 20 check_is settings node-3 warning 'caxton config opt-in'
    mv "$settings/trust.kept" "$settings/trust"
    wait_until 20 check_is settings node-3 ok
}

@test "the alert about a service ends when the settings remove it while its host is down" {
    broken_service wiki '[node-3]'
    apply
    wait_until 30 has_notice '/old firing service_down wiki'
    is_disturbed=true
    local-cluster kill node-3
    rm team/services/wiki.yaml
    apply
    wait_until 30 has_notice '/old resolved service_down wiki'
}

@test "a service that moves to another host raises no alert" {
    printf 'hosts: [node-2]\nuser: %s\nchecks: {up: {exec: [/bin/ls, %s], interval: 1s}}\n' "$(id -un)" "$PWD/runs" >team/services/mail.yaml
    touch runs
    apply
    wait_until 20 check_is mail.up node-2 ok
    sed -i 's/node-2/node-3/' team/services/mail.yaml
    apply
    wait_until 20 check_is mail.up node-3 ok
    assert_equal "$(jq -c '[.checks[] | select(.name == "mail.up").node_id]' status)" '["node-3"]'
    # The first alert about the service is that of a real fault on its new host.
    rm runs
    wait_until 30 has_notice '/old firing service_down mail'
    assert_equal "$(received '[.[].body.alerts[] | select(.subject == "mail").message | contains("node-2")]')" '[false]'
}

@test "ca_reachable warns when the CA has stopped, until it is back" {
    local url
    url=https://$(free_loopback):$(free_port)
    serve_ca() {
        start_daemon ca cx-ca serve --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --listen "${url#https://}"
        wait_until 10 on 2 cx-config sync --url "$url"
        wait_until 30 check_is ca_reachable node-2 ok 'the CA answers'
    }
    echo "ca_url: $url" >>"$CX_CLUSTER_DIR/node-2/etc/config.yaml"
    local-cluster restart node-2
    apply
    serve_ca
    stop_daemon ca
    wait_until 180 check_is ca_reachable node-2 warning 'cx-ca-serve'
    check_is ca_reachable node-1 ok
    serve_ca
}

@test "cx-backup run fetches the newest policy first, and goes on without a follower" {
    is_disturbed=true
    on 3 cx-backup keygen >/dev/null
    printf 'backup:\n  destinations: [{type: local, path: %s}]\n' "$PWD/old" >team/policies/backup.yaml
    apply
    local-cluster stop node-3 settings
    local-cluster stop node-3 node
    sed -i 's|/old|/new|' team/policies/backup.yaml
    apply || true # node-3 is alive, and does not answer
    on 3 cx-backup run >backup 2>errors &
    local-cluster start node-3 settings
    wait $!
    [[ -e new/local/node-3/repo.json && ! -e old/local/node-3/repo.json ]] # the follower has put recovery records into both
    local-cluster stop node-3 settings
    run --separate-stderr on 3 cx-backup run
    assert_success
    [[ $stderr == *"may lack the newest settings"* ]]
}

@test "timed maintenance fetches the newest settings first, and goes on without a follower" {
    is_disturbed=true
    echo 'maintenance: {daily: [rotate_logs]}' >team/policies/maintenance.yaml
    apply
    local-cluster stop node-3 settings
    local-cluster stop node-3 node
    run --separate-stderr on 3 "$CX_ROOT/libexec/maintenance" daily --scheduled
    assert_success
    [[ $stderr == *"may lack the newest settings"* ]]
    local-cluster start node-3 settings
    run --separate-stderr on 3 "$CX_ROOT/libexec/maintenance" daily --scheduled
    assert_success
    [[ $stderr != *"may lack the newest settings"* ]]
}

@test "the dashboard shows overrides, a host that differs, and a hosts: that fits no node" {
    local text
    printf 'hosts: {tag: role=none}\nchecks: {up: {exec: [/bin/true]}}\n' >team/services/blog.yaml
    mkdir -p "$CX_CLUSTER_DIR/node-1/etc/policies"
    cp team/policies/health.yaml "$CX_CLUSTER_DIR/node-1/etc/policies/"
    apply
    is_disturbed=true
    local-cluster stop node-3 settings
    open_page
    for text in '[data-node=node-1]|local overrides: policies/health.yaml' '[data-node=node-3]|restart cx-settings' '#errors|role=none'; do
        # shellcheck disable=SC2016 # jq's variables
        browse --arg css "${text%|*}" --arg text "${text#*|}" '{do: "wait", seconds: 60, is: true,
            script: "return (document.querySelector(\($css | tojson))?.textContent ?? \"\").includes(\($text | tojson))"}'
    done
}
