#!/usr/bin/env bats
# "When a certificate ends" and "A new address" of doc/reference/access.md.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

setup_file() {
    begin_journey 1
    make_cluster 1
    start_hook
    send_alerts_to_hook
}

OWN=/home/ops/.config/caxton

lasts_a_month() { on node-1 openssl x509 -checkend $((30 * 86400)) -in "$1/operator.crt"; }
has_ended() { ! on node-1 openssl x509 -checkend 0 -in "$1/operator.crt"; }
shorten() { on node-1 cx-ca renew --force --validity "$2" --cert "$1/operator.crt" --key "$1/operator.key" >&2; }
was_sent() { grep -F /page "$HOOKED/received" | grep -F "$1" | grep -F "$2"; }
all_answer() { as_user "$1" 'sudo cx-node status --all' | jq -e --argjson count "$2" '[.nodes[] | select(.state)] | length == $count'; }

# change_address NAME OLD NEW
change_address() {
    on "$1" bash -ec 'device=$(ip -j address show to "$1" | jq -r ".[].ifname // empty")
        ip address delete "$1/24" dev "$device"; ip address add "$2/24" dev "$device"' - "$2" "$3"
}

# follow_first_advice NAME OLD
follow_first_advice() {
    run -1 --separate-stderr as_user "$1" 'sudo caxton status --json'
    assert_output --partial "this host no longer has the address $2;"
    as_user "$1" "$(jq -r '.advice[0].command' <<<"$output")" >&2
}

@test "the timer renews the people of a host, but not a revoked one, and writes through no link" {
    local name
    for name in eve bob; do
        on node-1 useradd --create-home "$name"
        on node-1 cx-ca issue --operator "$name" --role operator --validity 1m --output "/home/$name/.config/caxton"
    done
    on node-1 cx-ca revoke --operator eve
    on node-1 bash -c 'echo mine >/root/file; runuser -u bob -- ln -sf /root/file /home/bob/.config/caxton/ca.crt'
    shorten $OWN 1s
    wait_until 10 has_ended $OWN

    on node-1 systemctl start caxton-certificates

    lasts_a_month $OWN
    assert_equal "$(on node-1 find $OWN ! -user ops)" ""
    run ! lasts_a_month /home/eve/.config/caxton
    assert_equal "$(on node-1 cat /root/file)" mine
}

@test "root sees the status whatever has expired, with the command back" {
    local days
    on node-1 systemctl stop cx-ca-serve
    shorten $OWN 1s
    wait_until 10 has_ended $OWN
    run -1 --separate-stderr as_user node-1 'sudo caxton status --json'
    validate_schema cx-health
    assert_json '[.checks[] | select(.name | IN("access", "cert_expiry")).status]' '["warning","ok"]'
    as_user node-1 "$(jq -r '.advice[] | select(.check == "access").command' <<<"$output")"
    as_user node-1 'cx-node status'
    on node-1 systemctl start cx-ca-serve

    for days in 122:renew-host 3660:rotate-ca; do
        run -1 --separate-stderr as_user node-1 "sudo faketime -f +${days%:*}d caxton status --json"
        assert_json '.checks[0] | [.name, .status]' '["access","critical"]'
        assert_json 'any(.checks[]; .host)' true
        assert_json ".advice[0].command | contains(\"${days#*:}\")" true
    done
}

@test "the end of the last owner and of a program on another machine is announced" {
    names_owner() {
        { on node-1 faketime -f +85d cx-health certs --all || true; } |
            jq -e 'any(.checks[]; [.name, .status, .parts] == ["issued_expiry", "critical", ["ops"]])'
    }
    on node-1 cx-config sync
    wait_until 30 names_owner
    on node-1 cx-ca issue --service printer --validity 5d --output /root/printer
    on node-1 cx-config sync
    wait_until 90 was_sent issued_certificate_about_to_expire 'caxton security revoke'
    run -1 --separate-stderr on node-1 cx-health certs
    as_user node-1 "sudo $(jq -r '.checks[] | select(.name == "issued_expiry").message | split("`")[1] | sub("DIR"; "/root/printer")' <<<"$output")"
    on node-1 cx-config sync
    wait_until 30 on node-1 cx-health certs
}

@test "a lone host with a new address says so, and one command moves its node and its CA" {
    change_address node-1 10.0.0.1 10.0.0.11
    run -1 as_user node-1 'sudo caxton runbook node-failure node-1 --yes'
    assert_output --partial "this host no longer has the address 10.0.0.1;"
    echo "${lines[-1]}" >&3
    follow_first_advice node-1 10.0.0.1
    run -1 on node-1 grep -F 10.0.0.1: /etc/caxton/config.yaml $OWN/config.yaml
    on node-1 curl -fsS -m 10 --cacert $OWN/ca.crt https://10.0.0.11:8443/ca.crt
    on node-1 curl -fsS -m 10 --cacert $OWN/ca.crt --cert $OWN/operator.crt --key $OWN/operator.key https://10.0.0.11:8080/api/v1/node
}

@test "a runbook that finds nothing to repair names the check that still fails" {
    renewal_fails() { { on node-1 caxton status --json || true; } | jq -e 'any(.advice[]; .command == "caxton runbook certificate-expiry node-1")'; }
    on node-1 systemctl disable --now cx-renew.timer
    wait_until 90 renewal_fails
    run -1 as_user node-1 'sudo caxton runbook certificate-expiry node-1 --phase detect'
    assert_output --partial cx-renew
    on node-1 systemctl enable --now cx-renew.timer
}

@test "a member that listens at its old address moves, then the CA's host, then both" {
    local old
    old=$(on node-1 cx-config get advertise_addr --raw) old=${old%:*}
    new_machines node-2
    on node-1 cx-ca token create | jq -r .token |
        as_user node-2 'sudo caxton bootstrap --token-file - --bind-addr 10.0.0.2 --api-addr 10.0.0.2' >&2
    change_address node-2 10.0.0.2 10.0.0.12
    follow_first_advice node-2 10.0.0.2
    wait_until 60 all_answer node-1 2

    change_address node-1 "$old" 10.0.0.21
    wait_until 180 was_sent node_down "no longer has the address $old;"
    on node-2 sh -c "echo $old db >>/etc/hosts"
    follow_first_advice node-1 "$old" 2>"$BATS_TEST_TMPDIR/moved"
    grep -F /etc/hosts "$BATS_TEST_TMPDIR/moved"
    wait_until 60 all_answer node-2 2
    on node-2 grep -F https://10.0.0.21:8443 /etc/caxton/config.yaml

    change_address node-1 10.0.0.21 10.0.0.31
    change_address node-2 10.0.0.12 10.0.0.32
    follow_first_advice node-1 10.0.0.21
    as_user node-2 'sudo caxton bootstrap --reconfigure --advertise-addr 10.0.0.32 --seeds 10.0.0.31' >&2
    wait_until 60 all_answer node-1 2
    wait_until 90 on node-2 cx-ca refresh --force
}
