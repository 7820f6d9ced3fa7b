#!/usr/bin/env bats
# rolling-run on whole hosts, with three real nodes: order, gates, failures. The services are a few files;
# test/journeys/reboot.bats has real ones, and real reboots.
# shellcheck disable=SC2016,SC2154 # scripts for the hosts; bats sets stderr
# bats file_tags=long

load ../bats/common

setup() {
    local name
    [[ $BATS_TEST_DESCRIPTION != "a reboot is"* ]] || return 0
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    state=$BATS_TEST_TMPDIR/state
    mkdir -p "$state"/{bin,node-{1,2,3}}
    write_programs
    PATH=$state/bin:$PATH
    local-cluster up --nodes 3 >/dev/null
    eval "$(local-cluster env node-1)"
    describe db 2 3
    describe web 1 2
    : >"$state/log"
    for name in node-{1,2,3}; do
        start_daemon "checks-$name" cx-health run-checks --config "$CX_CLUSTER_DIR/$name/etc/config.yaml"
    done
}

teardown() {
    end_daemons
    [[ -z ${CX_CLUSTER_DIR-} ]] || local-cluster down --timeout 5
}

# write_programs: a file SERVICE.down, .primary or .restarts in a node's directory changes that copy. `change` is the command
# of a run; it also runs the node's file `effect`.
write_programs() {
    cat >"$state/bin/copy" <<'END'
#!/bin/bash
cd "${0%/bin/*}/$CX_NODE" || exit 3
case $1 in
    check) [[ ! -e $CX_SERVICE.down ]] || exit 2 ;;
    primary) [[ -e $CX_SERVICE.primary ]] ;;
    *) echo "$1:$CX_SERVICE@${CX_NODE#node-}" >>../log ;;
esac
END
    cat >"$state/bin/change" <<'END'
#!/bin/bash
cd "${0%/bin/*}/$CX_NODE" && echo "change@${CX_NODE#node-}" >>../log
[[ ! -e effect ]] || . ./effect
END
    cat >"$state/bin/systemctl" <<'END'
#!/bin/bash
[[ $1 == show ]] || exit 0
unit=${*: -1}
if [[ $2 == --property=After ]]; then
    [[ $unit != web.service ]] || echo basic.target db.service
else
    restarts=${0%/bin/*}/$(cx-config get node_id --raw)/${unit%.service}.restarts
    printf '%s\n' "Id=$unit" LoadState=loaded ActiveState=active "NRestarts=$(cat "$restarts" 2>/dev/null)"
fi
END
    chmod 755 "$state"/bin/*
}

describe() { # SERVICE NUMBER…
    local number
    for number in "${@:2}"; do
        install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/node-$number/etc/services/$1.yaml" <<END
unit: $1
user: $(id -un)
ready_within: 1s
checks: {page: {exec: [$state/bin/copy, check], interval: 5s}}
$(for key in primary drain resume; do echo "$key: [$state/bin/copy, $key]"; done)
END
    done
}

is_published_down() {
    { cx-health all --all --json || true; } | jq -e 'any(.checks[]; .name == "db.page" and .status == "critical")'
}

assert_log() { assert_equal "$(xargs <"$state/log")" "$*"; }

# bats test_tags=night
@test "all services go out, the one in front first, and come back in reverse; the host of a primary goes last" {
    touch "$state/node-2/db.primary"

    run --separate-stderr caxton rolling-run --yes -- change

    assert_success
    validate_schema --lines procedure-record
    assert_log drain:db@3 change@3 resume:db@3 drain:web@1 change@1 resume:web@1 drain:{web,db}@2 change@2 resume:{db,web}@2
}

# bats test_tags=night
@test "a command that breaks one service leaves its host out and reaches no other host; --resume repairs that host first" {
    echo 'touch db.down' >"$state/node-2/effect"
    caxton rolling-run --dry-run -- change
    assert_log

    run -1 caxton rolling-run --yes -- change

    assert_output --partial "node-2 is not healthy"
    assert_output --partial "still out of service: db web"
    assert_log drain:{web,db}@2 change@2
    echo 'rm db.down' >"$state/node-2/effect"
    caxton rolling-run --resume
    assert_log drain:{web,db}@2 change@2 change@2 resume:{db,web}@2 drain:db@3 change@3 resume:db@3 drain:web@1 change@1 resume:web@1
}

# bats test_tags=night
@test "no host goes while another copy of one of its services is down; a crash on a changed host stops the run" {
    touch "$state/node-3/db.down"
    wait_until 30 is_published_down
    run -1 caxton rolling-run --yes --nodes node-2 --health-timeout 1s -- change
    assert_output --partial "node-3: db: page"
    assert_log
    rm "$state/node-3/db.down"

    echo 'echo 1 >../node-2/web.restarts' >"$state/node-3/effect"
    run -1 caxton rolling-run --yes -- change

    assert_output --partial "node-2, since its change: web: web.service has ended"
    run -1 grep @1 "$state/log"
}

# bats test_tags=night
@test "a copy that a person has drained stays out, and keeps the other copies in" {
    local-cluster exec node-3 -- caxton service drain db

    run --separate-stderr caxton rolling-run --yes -- change
    assert_error unavailable
    caxton rolling-run --yes --nodes node-3 -- change

    assert_log drain:db@3 change@3
    run -0 caxton rolling-run --yes --without node-3 -- change
    assert_output --partial "only one host has db"
    run -1 grep resume:db@3 "$state/log"
}

@test "maintenance mode drains the services unless another copy is down, and its exit resumes only those" {
    has_published() { cx-config services --all | jq -e '[.services[] | select(.node_id == "node-2")] | length == 2'; }
    wait_until 30 has_published
    run -0 --separate-stderr caxton drain enter node-2 --dry-run
    assert_json .still_serving '["db","web"]'
    caxton maintenance mode enter node-2 --no-services --yes
    caxton maintenance mode exit node-2
    touch "$state/node-3/db.down"
    run -1 caxton maintenance mode enter node-2 --health-timeout 1s --yes
    assert_log
    rm "$state/node-3/db.down"

    caxton maintenance mode enter node-2 --yes
    assert_log drain:{web,db}@2
    caxton maintenance mode exit node-2
    assert_log drain:{web,db}@2 resume:{db,web}@2

    : >"$state/log"
    local-cluster exec node-2 -- caxton service drain web
    caxton maintenance mode enter node-2 --yes
    caxton maintenance mode exit node-2
    assert_log drain:{web,db}@2 resume:db@2
    caxton maintenance mode exit node-2 --services
    assert_log drain:{web,db}@2 resume:{db,web}@2
}

@test "services warn as soon as the maintenance has run out, and its exit still resumes them" {
    has_published() { cx-config services --all | jq -e '[.services[] | select(.node_id == "node-2")] | length == 2'; }
    warns() { { cx-health services web.in_service --all --json || true; } | jq -e 'any(.checks[]?; .status == "warning")'; }
    wait_until 30 has_published
    caxton maintenance mode enter node-2 --duration 20s --yes

    wait_until 60 warns

    assert_equal "$(cx-drain status node-2 --json | jq -r .state)" active
    caxton maintenance mode exit node-2
    assert_log drain:{web,db}@2 resume:{db,web}@2
}

@test "maintenance mode needs no command on a host whose services are not concerned, and its exit always brings the node back" {
    publishes() { cx-node status --all --json | jq -e "any(.nodes[] | select(.node_id == \"$1\").services.services[]?; $2)"; }
    refused() { CX_REMOTE=false caxton maintenance mode "$@" --yes; }
    sed -i '/^drain:/d; /^resume:/d' "$CX_CLUSTER_DIR/node-3/etc/services/db.yaml"
    wait_until 30 publishes node-3 '.outline.has_drain == false'
    wait_until 30 publishes node-2 .outline.has_drain

    refused enter node-3
    refused exit node-3
    run -1 refused enter node-2 --health-timeout 1s
    refused enter node-2 --no-services
    refused exit node-2
    assert_log

    caxton maintenance mode enter node-2 --yes
    wait_until 30 publishes node-2 '.state == "drained"'
    run -1 refused exit node-2 --health-timeout 1s
    assert_equal "$(cx-drain status node-2 --json | jq -r .state)" active
}

@test "the quarterly reviews count the members, and name the service that has only one host" {
    # `caxton bootstrap` leaves this key at 1.
    sed -i 's/^bootstrap_expect:.*/bootstrap_expect: 1/' "$CX_CLUSTER_DIR"/node-*/etc/config.yaml
    local-cluster restart node-1
    describe mail 3
    names_mail() { "$CX_ROOT/libexec/tasks/architecture_review" | jq -e '[.findings[].subject | select(startswith("service "))] == ["service mail"]'; }
    wait_until 60 names_mail
    run -0 --separate-stderr "$CX_ROOT/libexec/tasks/architecture_review"
    assert_json '.facts.topology | [.alive, .expected, .may_fail]' '[3,3,1]'
    assert_json '[.facts.single_points[] | select(.what == "service mail").where]' '["node-3"]'
    run --separate-stderr "$CX_ROOT/libexec/tasks/upgrade_planning"
    assert_json '.facts.preconditions[] | select(.name == "every node is there").detail' "3 of 3"
}

@test "the runbook of a dead host names its services, and leads to caxton recover before remove-node" {
    names_db() {
        CX_REMOTE=false caxton runbook node-failure node-3 --yes --incident-dir "$state/incidents" </dev/null || true
        grep -h 'node-3 had these services: db' "$state"/incidents/*.json
    }
    start_daemon watch cx-health watch
    watcher_has_seen_db() { grep -rlE '"services": ?\["db"\]' "$CX_CLUSTER_DIR/node-1/data"; }
    wait_until 60 watcher_has_seen_db
    local-cluster kill node-3
    wait_until 120 names_db
    run -0 jq -c '[.follow_up[] | scan("`(sudo caxton re[^`]*)`")[0]]' "$(grep -l 'had these services' "$state"/incidents/*.json)"
    assert_output '["sudo caxton recover --kit FILE --node-id node-3","sudo caxton remove-node node-3"]'
}

@test "a reboot is told from a command that only names one" {
    local line
    # shellcheck source=../../libexec/lib/change/boot.bash
    source "$CX_ROOT/libexec/lib/change/boot.bash"
    for line in reboot '/sbin/reboot -f' 'sudo -n systemctl --no-wall kexec' 'shutdown -r now' 'shutdown +1 --reboot' \
        'sh -c apt-get -y upgrade&&reboot' 'bash -e -c if test -e x; then systemctl reboot; fi' $'sh -ec true\n  reboot'; do
        plainly_reboots "$line" || fail "$line"
    done
    for line in 'grep -c reboot /var/log/syslog' 'last reboot' 'test -e /run/reboot-required' 'sh -c echo reboot' 'shutdown -c' \
        'systemctl restart reboot-notifier' 'sh -c shutdown -c; ls -r'; do
        ! plainly_reboots "$line" || fail "$line"
    done
}
