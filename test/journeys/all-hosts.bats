#!/usr/bin/env bats
# Commands about all hosts of a service. shop runs on node-1 and node-2, behind HAProxy; node-3 does not have it.
# shellcheck disable=SC2154 # bats sets stderr
# bats file_tags=long

load journey
load balancer

setup_file() {
    begin_journey 3
    make_cluster 3
    start_balancer shop:8001
    add_server shop 8001
    on node-3 systemctl stop shop
    printf '%s\n' 'hosts: [node-1, node-2]' 'unit: shop.service' 'ready_within: 2s' "$(balancer_keys shop)" |
        as_user node-1 "sudo caxton edit services/shop --from -" >&2
    wait_until 30 is_balanced shop 2
}

has_connection() {
    outside bash -c 'exec 3<>/dev/tcp/10.0.0.4/9999; echo show stat >&3; cat <&3' | grep '^shop,node-1,0,0,1,'
}

is_shop_down() {
    { on node-1 cx-health services shop --json || true; } | jq -e '.status == "critical"'
}

@test "operators: a command runs on all hosts, and logs are merged across time zones" {
    local name
    follow node-1 doc/first-cluster.md "Look at all hosts at once" 1
    run -0 --separate-stderr as_user node-1 "echo hello | sudo caxton on-node --all --table -- cat"
    assert_output "$(printf 'node-%s: hello\n' 1 2 3)"

    on node-1 ln -sf /usr/share/zoneinfo/Asia/Kolkata /etc/localtime
    assert_equal "$(on node-1 date +%z)" +0530
    for name in node-{1,2,1,2}; do on "$name" systemctl restart shop; done
    run -0 --separate-stderr as_user node-1 "sudo caxton service log shop --all --json"
    validate_schema service-log
    assert_json '[.lines[] | select(.line | test("Started")).node_id][-4:] | join(" ")' "node-1 node-2 node-1 node-2"
}

@test "recipes: a drain closes a connection that never ends, and says so" {
    on node-1 mkfifo -m 644 /srv/shop/endless
    on node-2 caxton service drain shop
    wait_until 30 is_balanced shop 1
    on node-3 systemd-run --quiet curl -sN http://10.0.0.4:8001/endless
    wait_until 10 has_connection

    run -0 --separate-stderr as_user node-1 "sudo caxton service drain shop --timeout 6s"

    assert_json '[.state, .closed_connections]' '["drained",1]'
    run -1 has_connection
    as_user node-1 "sudo caxton on-node --service shop -- caxton service resume shop"
}

@test "a host that is down is named, but not for a service that it does not have" {
    on node-3 systemctl stop caxton cx-node cx-gossip
    on node-1 systemctl stop shop
    run -1 --separate-stderr as_user node-1 "sudo caxton on-node --all --json -- true"
    assert_json '[.nodes[].exit, .failed]' '[0,0,69,["node-3"]]'
    run -1 --separate-stderr as_user node-1 "sudo caxton on-node --service shop --json -- systemctl is-active shop"
    assert_json '[.nodes[].stdout, .failed]' '["inactive\n","active\n",["node-1"]]'
    wait_until 60 is_shop_down

    run -0 --separate-stderr as_user node-1 "sudo caxton runbook service-down shop --yes"

    [[ ${stderr##*$'\n'} == *"shop is healthy again"* ]]
    on node-1 systemctl is-active shop
}
