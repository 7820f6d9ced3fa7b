#!/usr/bin/env bats
# A recovery shuts the ports that the lost host kept from strangers. test/journeys/server-defaults.bats has the unit and a reboot.
# shellcheck disable=SC2016 # scripts for the namespaces

load common
load recover-host

@test "shut ports: those that only the lost host's rules shut are shut to strangers, until the team's firewall does that" {
    need_right firewall
    need_host nft
    jq -n '{inventory: {sshd: {port: "2222"},
        port: {"9200/tcp": "public search.service", "53/udp": "public dns.service", "5432/tcp": "public postgresql.service", "80/tcp": "public nginx.service",
            "6379/tcp": "public docker.service", "2222/tcp": "public init.scope", "68/udp": "public networking.service"},
        reach: ([("\(9200, 5432, 6379, 2222)/tcp", "\(53, 68)/udp") | {"\(.) IPv4": "shut"}] + [{"80/tcp IPv4": "open", "53/udp IPv6": "open"}] | add)}}' >facts

    run -0 on_host <<'END'
        ip link add ens3 up type veth peer name other
        ip link set other up
        ip address add 192.0.2.10/24 dev ens3
        ip address add 2001:db8::10/64 dev ens3 nodad
        ip route add default via 192.0.2.1
        source "$lib/node/ports.bash"
        systemctl() { :; }
        plan_value() { echo 192.0.2.20:7946; }
        list_shut() { "$lib/firewall/reach" {9200,5432,6379,2222,80}/tcp {53,68}/udp | sed '/open$/d; s/ shut//; s/ IPv/:/' | xargs; }
        rest_mode=back
        nft 'table inet team { chain input { type filter hook input priority 0; tcp dport { 5432, 6379 } drop; }; }'
        shut_exposed_ports
        list_shut
        describe_shut_ports
        nft list table inet cx_shut_ports | grep -o 'ip saddr.*'
        nft 'add rule inet team input th dport { 53, 9200 } drop'
        shut_exposed_ports
        describe_shut_ports
END

    assert_line --index 0 "53/udp:4 5432/tcp:4 5432/tcp:6 6379/tcp:4 6379/tcp:6 9200/tcp:4 9200/tcp:6"
    assert_line --index 1 --regexp 'kept 53/udp, 6379/tcp, 9200/tcp from .*systemctl disable --now'
    assert_line --index 2 "ip saddr 192.0.2.20 accept"
    assert_line --index 3 --partial 'kept 6379/tcp from' # Docker would pass the team's rule by
}

@test "shut ports: the clients of each are missing until the team's file names it, and that file outlasts new rules" {
    need_right firewall
    need_host nft
    jq -n '{inventory: {port: {"443/tcp": "public nginx.service", "44/tcp": "public search.service"},
        reach: {"443/tcp IPv4": "shut", "44/tcp IPv4": "shut"}}}' >facts

    run -0 on_host <<'END'
        ip link add ens3 up type veth peer name other
        ip link set other up
        ip address add 192.0.2.10/24 dev ens3
        ip route add default via 192.0.2.1
        source "$lib/node/ports.bash"
        systemctl() { [[ $1 != reload ]] || nft --file /etc/cx-shut-ports.nft; }
        sudo() { "$@"; }
        plan_value() { :; }
        review() { : >"$scratch/missing" && review_shut_ports && jq -sc 'map(.what)' "$scratch/missing"; }
        follow() { eval "$(jq -rs --arg start "$1" 'last.command | capture("\($start): (?<line>[^;]*)").line' "$scratch/missing")" >/dev/null; }
        rest_mode=back option[rehearse]=false
        review
        sed -i s/ADDRESS/198.51.100.7/ "$scratch/missing"
        follow "admit a client"
        review
        follow "has none"
        rm /etc/cx-shut-ports.nft
        review
        nft list table inet cx_shut_ports | grep -o 'tcp dport.*' | uniq | paste -sd ,
END

    assert_output - <<'END'
["clients of 44/tcp","clients of 443/tcp"]
["clients of 44/tcp"]
[]
tcp dport 443 ip saddr 198.51.100.7 accept,tcp dport 44 drop,tcp dport 443 drop
END
}
