#!/usr/bin/env bats
# doc/reference/access.md. node-1 gets the rule for nftables, node-2 that for ufw, and node-9 is a stranger. Both members run sshd
# and a container. Another program has the watcher's port on node-2.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; terminal.bash sets variables
# bats file_tags=long

load servers
load compose

setup_file() {
    local name
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no Docker"
    need socat
    begin_journey 2
    new_machines --empty node-9
    start_mirror
    start_hook
    give_sources node-2
    on node-2 bash -ec 'DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends ufw
        systemd-run --unit squatter socat TCP-LISTEN:9181,fork /dev/null' >&2
    for name in node-{1,2}; do
        put_off_timers "$name"
        import_web "$name"
        on "$name" bash -ec 'systemctl enable --quiet --now ssh
            docker run --detach --name web --restart always --publish 8081:8000 shop/front httpd -f -p 8000 -h /etc' >&2
    done
}

# list_ports NAME: those on which a program of cx listens, other than on loopback.
list_ports() {
    on "$1" ss -Hlntup | awk '/"cx-/ && $5 !~ /^127\./ {sub(/.*:/, "", $5); print $5}' | sort -nu | paste -sd ,
}

reaches() { # FROM NAME PORT
    on "$1" timeout 3 bash -c ": </dev/tcp/10.0.0.${2#node-}/$3"
}

# gets_udp NAME: gossip never answers a stranger, so a counter behind the firewall tells.
gets_udp() {
    on "$1" nft -f - <<<'table ip seen; delete table ip seen
        table ip seen { chain input { type filter hook input priority 100; ip saddr 10.0.0.9 udp dport 7946 counter; }; }'
    on node-9 bash -c "echo hello >/dev/udp/10.0.0.${1#node-}/7946; sleep 1"
    on "$1" nft list table ip seen | grep 'packets [1-9]'
}

type_rule() { # NAME HEADING ADDRESSES
    follow "$1" doc/reference/access.md "$2" 1 "1i $(block doc/reference/access.md "A firewall" |
        sed "/^ports=/s/=.*/=$(list_ports "$1")/; s/,192.*/$3/" | paste -sd ';')" >&2
}

assert_closed() { # NAME
    local port
    for port in $(list_ports "$1" | tr , ' '); do
        run ! reaches node-9 "$1" "$port"
    done
    run ! gets_udp "$1"
    wait_until 60 reaches node-9 "$1" 22
    wait_until 60 on node-9 curl -fsS --max-time 5 "http://10.0.0.${1#node-}:8081/passwd"
    on "$1" timeout 20 docker exec web nc 10.0.0.254 8000 -e true
}

assert_cluster_works() {
    local name other port
    for name in node-{1,2}; do
        other=node-$((3 - ${name#node-}))
        wait_until 120 on "$name" cx-lock run try -- true # a majority of two
        wait_until 60 on "$name" bash -c 'cx-gossip members --status alive | jq -e ".count == 2"'
        for port in $(list_ports "$other" | tr , ' '); do reaches "$name" "$other" "$port"; done
    done
}

@test "ports: bootstrap names those that a stranger reaches, also one that the watcher has chosen" {
    local port ports
    enter node-1 "$(block doc/install.md "The cluster")"
    await_end
    assert_equal "ports=$(list_ports node-1)" "$(block doc/reference/access.md "A firewall" | grep ^ports=)"
    assert_regex "$output" " $(list_ports node-1 | sed 's/,/, /g')\\. .*doc/install.md#ports"

    run -0 --separate-stderr as_user node-2 "$(grep -o 'echo cxj1.*' <<<"$output") --api-addr :8090"
    validate_schema --lines procedure-record
    ports=$(list_ports node-2)
    assert_equal "$(jq -c 'select(.status == "done").detail.open_ports' <<<"$output")" "[$ports]"
    for port in ${ports//,/ }; do reaches node-9 node-2 "$port"; done
    gets_udp node-2

    on node-2 systemctl stop squatter
    as_user node-2 'sudo caxton bootstrap --reconfigure --watcher-addr :9191' >&2
    wait_until 60 reaches node-9 node-2 9191
}

@test "ports: the rule for nftables shuts out all but the hosts that it names, and leaves ssh and Docker alone" {
    type_rule node-1 "With nftables" ""
    run ! reaches node-2 node-1 8080
    type_rule node-1 "With nftables" ,10.0.0.2
    assert_closed node-1
    assert_cluster_works
}

@test "ports: so does the rule for ufw, also where an older rule has opened a port" {
    on node-2 bash -ec 'ufw allow 22; ufw allow 8090; ufw allow 7946; systemctl enable ufw; ufw --force enable'
    type_rule node-2 "With ufw" ""
    run ! reaches node-1 node-2 8090
    type_rule node-2 "With ufw" ,10.0.0.1
    assert_closed node-2
    assert_cluster_works
}

@test "ports: both rules last over a reboot, and that for nftables over a flush by Debian's unit" {
    local name verb
    for name in node-{1,2}; do
        power_off "$name"
        power_on "$name"
    done
    assert_cluster_works
    for name in node-{1,2}; do assert_closed "$name"; done

    for verb in start reload restart; do
        on node-1 systemctl "$verb" nftables
        wait_until 20 on node-1 nft list table inet cx
        run ! reaches node-9 node-1 8080
    done
}
