#!/usr/bin/env bats
# What doc/services.md and doc/certificates.md promise, on one machine with its real systemd and sandbox.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
export USER_UMASK=077

setup_file() {
    begin_journey 1
    start_hook
    make_cluster 1
    echo "alerts: {actions: {page_oncall: {type: webhook, url: '$HOOK/page'}, send_alert: {type: webhook, url: '$HOOK/alert'}}}" \
        >"$MACHINES/node-1/etc/caxton/policies/alerts.yaml"
}

describe_service() { # NAME TEXT
    as_user node-1 "sudo install -m 644 /dev/stdin /etc/caxton/services/$1.yaml" <<<"$2" >&2
}

# status_is STATUS CHECK [TEXT]: as the daemon has published it.
status_is() {
    { on node-1 cx-health services "$2" --json || true; } | tee /dev/stderr |
        jq -se --arg status "$1" --arg text "${3-}" '.[0].checks[0] | .status == $status and (.message | contains($text))'
}

# is_notified PATH SERVICE
is_notified() {
    grep "\"/$1\"" "$HOOKED/received" | grep -qw "$2"
}

# add_job NAME PROGRAM: a oneshot with a timer, which runs it at once.
add_job() {
    printf '[Service]\nType=oneshot\nExecStart=%s\n' "$2" >"$MACHINES/node-1/etc/systemd/system/$1.service"
    printf '[Timer]\nOnActiveSec=0\nOnUnitActiveSec=1h\nAccuracySec=1s\n' >"$MACHINES/node-1/etc/systemd/system/$1.timer"
    on node-1 systemctl start "$1.timer"
}

@test "services: --once has the daemon's sandbox, and what the page says allows more" {
    describe_service box '{user: root, checks: {write: {exec: [sh, -c, "touch /var/lib/probe/file || exit 2"], interval: 1h}}}'
    mkdir "$MACHINES/node-1/var/lib/probe"

    run -1 --separate-stderr as_user node-1 'sudo cx-health run-checks box --once'
    assert_json '.services[0].checks[0].status' critical
    [[ ! -e $MACHINES/node-1/var/lib/probe/file ]]
    run --separate-stderr as_user node-1 'cx-health run-checks box --once'
    assert_error permission

    install -D -m 644 /dev/stdin "$MACHINES/node-1/etc/systemd/system/cx-service-checks.service.d/override.conf" \
        <<<"[Service]"$'\n'"$(grep -o 'ReadWritePaths=[^`]*' "$CX_ROOT/doc/reference/services.md")"
    on node-1 bash -ec 'systemctl daemon-reload; systemctl restart cx-service-checks'
    as_user node-1 'sudo cx-health run-checks box --once'
    [[ -e $MACHINES/node-1/var/lib/probe/file ]]
}

@test "services: a timer whose job fails pages, a job that worked does not, and an edit gives a job no new time" {
    local since
    add_job dump /bin/false
    add_job fine /bin/true
    describe_service dump 'unit: dump.timer'
    describe_service fine $'unit: fine.service\nchecks: {report: {beat: 1h}}'

    wait_until 120 is_notified page dump
    status_is ok fine.unit
    run ! is_notified page fine

    since=$(on node-1 cx-health run-checks fine --once | jq -er '.services[0].beats.report.since')
    on node-1 bash -ec 'chmod 644 /etc/caxton/services/fine.yaml; systemctl restart cx-service-checks'
    assert_equal "$(on node-1 cx-health run-checks fine --once | jq -r '.services[0].beats.report.since')" "$since"
}

served_serial() {
    outside openssl s_client -connect 10.0.0.1:4443 -CAfile "$MACHINES/node-1/etc/caxton/certs/ca.crt" -verify_return_error \
        -verify_hostname wiki.internal </dev/null 2>/dev/null | openssl x509 -noout -serial
}

@test "recipes: a service gets a certificate; a renewal that it does not load is a warning, until it is reloaded" {
    local serial number
    for number in 1 2 3; do
        follow node-1 doc/certificates.md "A certificate for a service" $number 's,/etc/shop,/etc/caxton/wiki,; s/shop/wiki/g; /owner:/d' >&2
    done
    # openssl reads its files once, and the unit has no reload.
    printf '[Service]\nExecStart=openssl s_server -quiet -www -accept 4443 -cert %s/tls.crt -key %s/tls.key\n' /etc/caxton/wiki{,} \
        >"$MACHINES/node-1/etc/systemd/system/wiki.service"
    on node-1 systemctl start wiki
    as_user node-1 'sudo caxton edit services/wiki --merge -' <<<'unit: wiki.service' >&2
    wait_until 30 served_serial
    serial=$(served_serial)
    wait_until 60 status_is ok wiki.certificate

    run -1 as_user node-1 'sudo cx-ca refresh --services --force'
    wait_until 60 status_is warning wiki.certificate reload
    assert_equal "$(served_serial)" "$serial"

    as_user node-1 'sudo caxton edit services/wiki --merge -' <<<'certificate: {reload: [systemctl, restart, wiki]}' >&2
    on node-1 systemctl start caxton-certificates # as the timer does
    wait_until 60 status_is ok wiki.certificate
    wait_until 30 served_serial
    [[ $(served_serial) != "$serial" ]]
}

@test "services: a renewal that keeps failing reaches the receiver" {
    rm "$MACHINES/node-1/etc/caxton/wiki/tls.key"
    run ! on node-1 systemctl start caxton-certificates

    wait_until 420 is_notified alert wiki
}
