#!/usr/bin/env bats
# "Move the CA" of doc/certificates.md. No host runs sshd.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
export USER_UMASK=077

setup_file() {
    begin_journey 4
}

serial_of() { openssl x509 -noout -serial -in "$MACHINES/$1$2"; }
uses_new_address() { [[ $(on "$1" cx-config get ca_url --raw) == https://10.0.0.2:8443 ]]; }
sees_down() { on node-2 cx-gossip members --json | jq -e --arg node "$1" 'any(.members[]; .node_id == $node and .status != "alive")'; }

# assert_renews NAME: the command of the host's timer, as its user, gets a new certificate when the old one is due.
assert_renews() {
    local before command
    before=$(serial_of "$1" /etc/caxton/certs/node.crt)
    command=$(sed -En 's/--before-expiry [^ ]+/--before-expiry 100d/; s/^ExecStart=//p' "$MACHINES/$1/etc/systemd/system/cx-renew.service")
    on "$1" runuser -u caxton -- sh -c "$command" >&2
    [[ $(serial_of "$1" /etc/caxton/certs/node.crt) != "$before" ]]
}

@test "move-ca: the CA moves while a host is off, and renewals, services, tokens, settings and backups follow" {
    local name key before keys=/etc/caxton/backup
    make_cluster 3
    copy_certificate node-1 node-2
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups}]}'
    install -D /dev/stdin "$MACHINES/node-1/etc/caxton/services/web.yaml" <<<'certificate: {names: [web.example.com],
        certificate: /srv/web/web.crt, key: /srv/web/web.key, reload: ["true"]}'
    chmod 644 "$MACHINES/node-1/etc/caxton/services/web.yaml"
    as_user node-1 'sudo mkdir -p /srv/web; sudo cx-ca certify web --approve' >&2
    as_user node-1 'sudo caxton maintenance schedule --systemd --ca-url https://10.0.0.1:8443 --yes' >&2
    key=$(sed -n 2p "$MACHINES/node-1/etc/caxton/ca/ca.key")
    power_off node-3
    wait_until 60 sees_down node-3

    follow node-2 doc/certificates.md "Move the CA" >&2

    run -1 on node-1 grep -rlF --devices=skip "$key" /etc/caxton /var/lib/caxton /var/lib/caxton-settings /var/log /root /tmp
    run on node-2 grep -rlF --devices=skip "$key" /etc/caxton /var/lib/caxton /var/lib/caxton-settings /var/log /root /tmp /run
    assert_output /etc/caxton/ca/ca.key
    run ! on node-1 systemctl is-enabled cx-ca-serve
    on node-2 systemctl is-enabled cx-ca-serve
    on node-1 curl --fail --silent --cacert /etc/caxton/certs/ca.crt https://10.0.0.2:8443/ca.crt

    # The node's user can open no backup that has the CA's key, on either host.
    for name in node-{1,2}; do
        on "$name" cx-backup keygen
        assert_equal "$(on "$name" stat -c '%U %a' $keys/identity.txt)" "root 600"
    done
    on node-2 systemctl start cx-backup
    on node-2 cx-restore run --target /root/restored >&2
    on node-2 grep -rqF "$key" /root/restored

    assert_renews node-1
    assert_renews node-2
    before=$(serial_of node-1 /srv/web/web.crt)
    on node-1 cx-ca refresh --services --force
    [[ $(serial_of node-1 /srv/web/web.crt) != "$before" ]]

    power_on node-3
    wait_until 90 uses_new_address node-3
    assert_renews node-3

    as_user node-2 'sudo cx-ca token create --json' | jq -r .token | as_user node-4 'sudo caxton bootstrap --token-file -' >&2
    uses_new_address node-4
    as_user node-1 'sudo caxton edit secrets/note --from -' <<<"after the move" >&2
    assert_equal "$(on node-2 grep -c settings_countersigned /etc/caxton/ca/audit.log)" 2

    run -0 --separate-stderr as_user node-2 'sudo cx-ca revoke --service web'
    assert_json .stored true
}
