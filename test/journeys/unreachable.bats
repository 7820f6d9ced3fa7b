#!/usr/bin/env bats
# Nodes that run and can't be talked to page; a short cut and a busy minute don't. Three hosts with one receiver.
# bats file_tags=long

load journey

setup_file() {
    begin_journey 3
    start_hook
    make_cluster 3
    # Other tests keep the CPUs and the disk of this host busy for longer than these two warnings wait.
    as_user node-1 'sudo caxton edit alerts --from -' >&2 <<<"alerts: {disabled: [high_cpu_usage, filesystem_full_soon],
        actions: {page_oncall: {type: webhook, url: '$HOOK/page'}}}"
}

messages() {
    jq -r '.body.alerts[] | "\(.status) \(.name) \(.subject): \(.headline)"' "$HOOKED/received"
}

has_message() {
    messages | grep -E "$1"
}

# firewall NAME RULES: replaces the rules of that machine.
firewall() {
    on "$1" nft "flush ruleset; add table inet cut
        add chain inet cut in {type filter hook input priority 0;}; add chain inet cut out {type filter hook output priority 0;}; $2"
}

sees_nothing_coming() {
    on "$1" cx-health alerts --json | jq -e 'all(.alerts[]; .severity != "critical" or .state == "resolved")'
}

@test "unreachable: 15 seconds without network and a minute of full CPU notify nobody" {
    firewall node-3 'add rule inet cut in iif != lo drop; add rule inet cut out oif != lo drop'
    sleep 15 # the length of the fault
    firewall node-3 ''
    on node-2 bash -c 'for _ in $(seq "$(nproc)"); do timeout 60 sha256sum /dev/zero & done; wait'

    for name in node-1 node-2 node-3; do
        wait_until 60 sees_nothing_coming "$name"
    done
    assert_equal "$(messages)" ""
}

@test "unreachable: a path that is blocked for one host pages in those words, and hides no failure behind it" {
    firewall node-3 'add rule inet cut in ip saddr 10.0.0.2 tcp dport 8080 drop'
    for number in {1..9}; do
        as_user node-1 "sudo caxton edit services/x$number --from -" >&2 <<<"{hosts: [node-3], checks: {port: {tcp: '127.0.0.1:9', interval: 10s}}}"
    done

    for number in {1..9}; do
        wait_until 120 has_message "^firing service_down x$number:"
    done
    wait_until 180 has_message "^firing node_down node-3: node-2 can't reach node-3"
    assert_equal "$(messages | wc -l)" 10
    firewall node-3 ''
    wait_until 120 has_message "^resolved node_down node-3: node-3 answers again"
}

let_expire() {
    on "$1" cx-ca renew --force --validity 15s --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key >&2
}

@test "unreachable: a node whose certificate has expired is down, also when all have, and after a restart of its watcher" {
    : >"$HOOKED/received"
    let_expire node-3
    wait_until 180 has_message '^firing node_down node-3'
    run messages
    refute_line --regexp 'node_down node-[12]'

    let_expire node-2
    let_expire node-1
    wait_until 60 on node-2 bash -c '! openssl x509 -checkend 0 -in /etc/caxton/certs/node.crt'
    on node-2 systemctl restart cx-health-watch
    wait_until 180 has_message '^firing node_down node-1'
    wait_until 180 has_message '^firing node_down node-2'
    run messages
    refute_line --regexp '^resolved'
}
