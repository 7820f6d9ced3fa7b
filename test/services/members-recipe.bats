#!/usr/bin/env bats
# doc/reference/access.md and a new gossip key, with a real dnsmasq and HAProxy. The test starts what systemd would.

load ../bats/common
load ../bats/pages

setup_file() {
    need dnsmasq haproxy
}

# balanced_to NODES: these answer twelve requests.
balanced_to() {
    assert_equal "$(curl -s --noproxy '*' -m 2 "http://$front:8000/[1-12]" | sort -u | xargs)" "$1"
}

# bats test_tags=long
@test "DNS and HAProxy follow the members, through a new gossip key, a failure and a return" {
    local front number
    cd "$BATS_TEST_TMPDIR"
    front=$(free_loopback)
    sed -n '/^### A new gossip key/,/^## /p' "$CX_ROOT/doc/first-cluster.md" |
        cat <(sed -n '/^## Following the members/,$p' "$CX_ROOT/doc/reference/access.md") - >page.md
    move_host_folders
    moved+="; s,/var/lib\|/etc/systemd\|/etc/dnsmasq.d\|/etc/haproxy,$PWD,g; s,-o caxton,,; s,127.0.0.1:53,$front:5353,; s,:8000,$front&,"
    moved+="; s,sudo systemctl.*,,; s,$PWD/cluster\$,$PWD/dnsmasq.conf,"
    # The shops answer even when their node is dead: only the members can take them out.
    printf '%s\n' defaults 'mode http' 'balance roundrobin' 'timeout '{connect,client,server}' 5s' >haproxy.cfg
    for number in 1 2 3; do
        printf '%s\n' "frontend shop-$number" "bind $CX_NETWORK.1$number:3000" \
            "http-request return content-type text/plain string \"node-$number\\n\"" >>haproxy.cfg
    done
    run_page "$PWD/page.md" --nodes 3 --no-watch
    local-cluster restart node-1 gossip
    start_daemon dnsmasq dnsmasq --no-daemon --conf-file=dnsmasq.conf --no-resolv --bind-interfaces --listen-address "$front" --port 5353
    start_daemon haproxy haproxy -db -f haproxy.cfg

    wait_until 30 balanced_to 'node-1 node-2 node-3'
    grep "^$CX_NETWORK.12 node-2.cluster" cluster-hosts/hosts
    local-cluster kill node-2
    wait_until 40 balanced_to 'node-1 node-3'
    local-cluster start node-2
    wait_until 40 balanced_to 'node-1 node-2 node-3'
}
