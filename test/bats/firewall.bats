#!/usr/bin/env bats
# libexec/lib/firewall/reach says which ports a stranger reaches. Each host of these tests is a network namespace that leads nowhere.
# shellcheck disable=SC2016 # scripts for that host

load common

export lib=$CX_ROOT/libexec/lib

setup() {
    need_right network
    need_right firewall
    cd "$BATS_TEST_TMPDIR" || return
}

# on_host <SCRIPT: runs it on a new host with the card ens3. There, `shut PORT…` prints those that are not open, in one line.
on_host() {
    unshare --net --pid --mount-proc --fork --kill-child bash -euo pipefail -c 'mount -t tmpfs run /run
        add_link() { ip link add "$1" up type veth peer name "to-$1" && ip link set "to-$1" up && ip address add "$2" dev "$1"; }
        shut() { "$lib/firewall/reach" "$@" | sed "/ open$/d; s/ shut$//; s/ IPv/:/" | xargs | sed "s/^$/none/"; }
        ip link set lo up
        add_link ens3 192.0.2.10/24
        ip route add default via 192.0.2.1
        source /dev/stdin'
}

@test "firewall: each way to shut a port with nftables is seen, for TCP and UDP, and for IPv4 and IPv6" {
    run -0 on_host <<'END'
try() {
    nft "flush ruleset; table ${3:-inet} t { chain rest { drop; }; chain c { type filter hook ${2:-input} priority 0; $1; }; }"
    shut 53/udp 80/tcp 5432/tcp
}
shut 80/tcp
try 'tcp dport 5432 ip saddr != 192.0.2.7 reject with tcp reset'
try 'meta l4proto . th dport vmap { tcp . 80 : accept, udp . 53 : accept }; goto rest'
try 'udp dport 1-100 drop' 'ingress device "ens3"' netdev
try 'iifname "eth0" drop; ip saddr 198.51.100.0/24 drop'
try 'tcp dport 80 accept; iif "ens3" ip daddr 192.0.2.10 drop' prerouting
try 'policy drop; limit rate 1/hour burst 1 packets accept'
ip address add 2001:db8::10/64 dev ens3 nodad
try 'tcp dport 5432 drop' input ip
try 'meta nfproto ipv6 udp dport 53 drop'
END
    assert_output "$(printf '%s\n' none 5432/tcp:4 5432/tcp:4 53/udp:4 none '53/udp:4 5432/tcp:4' none 5432/tcp:4 53/udp:6)"
}

@test "firewall: so are both kinds of iptables beside nftables, and the rules for a port that Docker has published" {
    need iptables-nft iptables-legacy ipset
    run -0 on_host <<'END'
ip address add 2001:db8::10/64 dev ens3 nodad
add_link docker0 172.17.0.1/16
iptables-nft -P INPUT DROP
iptables-nft -A INPUT -m recent --set
iptables-nft -A INPUT -m recent --update --seconds 30 --hitcount 2 -j REJECT
ipset create web bitmap:port range 1-1000
ipset add web 80-82
iptables-nft -A INPUT -p tcp -m set --match-set web dst -j ACCEPT
iptables-legacy -A INPUT -p tcp --dport 81 -j DROP
ip6tables-nft -A INPUT -p tcp --dport 80 -j REJECT
nft 'table inet t { chain c { type filter hook input priority 0; tcp dport 82 drop; }; }'
shut {80..83}/tcp
for port in 8080 8081; do iptables-nft -t nat -A PREROUTING -p tcp --dport $port -m addrtype --dst-type LOCAL -j DNAT --to 172.17.0.2:80; done
iptables-nft -A FORWARD -i ens3 -o docker0 -p tcp -m conntrack --ctorigdstport 8081 -j DROP
shut 0.0.0.0:{8080..8082}/tcp
END
    assert_output $'80/tcp:6 81/tcp:4 82/tcp:4 82/tcp:6 83/tcp:4\n8081/tcp:4 8082/tcp:4'
}

@test "firewall: a port counts where it listens, and rules that can't be tried give no verdict" {
    need iptables-nft
    run -0 on_host <<'END'
ip address add 2001:db8::10/64 dev ens3 nodad
add_link wg0 10.9.0.1/24
nft 'table inet t { chain c { type filter hook input priority 0; policy drop; }; }'
shut 127.0.0.1:1/tcp 10.9.0.1:2/tcp 192.0.2.10:3/tcp '[::]:4/tcp' '*:5/tcp' '[::1]:6/tcp' 0.0.0.0%ens3:7/udp
iptables-nft -A INPUT -j NFQUEUE
shut 0.0.0.0:80/tcp 2>/dev/null
iptables-nft -F
setpriv --bounding-set -sys_admin "$lib/firewall/reach" 0.0.0.0:80/tcp 2>/dev/null
END
    assert_output $'3/tcp:4 4/tcp:6 5/tcp:4 5/tcp:6 7/udp:4\n80/tcp:4 unknown\n80/tcp IPv4 unknown'
    run -64 "$lib/firewall/reach" 70000/tcp
    assert_output --partial 70000/tcp
}

@test "firewall: the trial leaves the host as it is, and is repeated for new rules, but not for counters and bans" {
    need iptables-nft
    run -0 on_host <<'END'
look() { nft list ruleset 2>&1 && ip -o link; }
nft 'table inet t { set banned { type ipv4_addr; }; set closed { type inet_service; }
    chain c { type filter hook input priority 0; counter; ip saddr @banned drop; tcp dport @closed drop; }; }'
iptables-nft -A INPUT -p tcp -m multiport --dports 81 -j DROP
before=$(look)
shut --cache cache 80/tcp 81/tcp
[[ $(look) == "$before" ]]
before=$(stat -c %i cache)
echo >/dev/udp/127.0.0.1/9
nft add element inet t banned '{ 198.51.100.1 }'
iptables-nft -I INPUT -s 198.51.100.2 -j REJECT
shut --cache cache 80/tcp 81/tcp
[[ $(stat -c %i cache) == "$before" ]]
nft add element inet t closed '{ 80 }'
shut --cache cache 80/tcp 81/tcp
END
    assert_output $'81/tcp:4\n81/tcp:4\n80/tcp:4 81/tcp:4'
}

@test "firewall: the inventory says which listening ports a stranger reaches" {
    on_host >facts.json <<'END'
nft 'table ip t { chain c { type filter hook input priority 0; tcp dport 5432 drop; }; }'
for listener in 80 5432 6379,bind=127.0.0.1; do socat "TCP4-LISTEN:$listener" /dev/null & done
until [[ $(ss -Hlt | wc -l) == 3 ]]; do sleep 0.05; done
"$lib/host-facts" inventory
END
    run -0 cat facts.json
    assert_json '[.firewall, .inventory.reach]' '[false,{"5432/tcp IPv4":"shut","80/tcp IPv4":"open","other IPv4":"open"}]'
}

# open_ufw_for HOST: prints the question's line, the commands that ufw gets, and the notes. The ufw has the rules of the file `added`.
open_ufw_for() {
    jq -n "{enabled: [], packages: [], addresses: [], firewall: false, has_ufw: false} + $1" >host.json
    bash -euo pipefail -c 'source "$0/rebuild/firewall.bash"
        lib=$0
        machine_units="^(cx-node|networking)[.]"
        old_value() { jq -r "${@:2}" "$1" host.json; }
        is_ufw_added() { :; }; list_refused_paths() { :; }; on_network() { :; }; quietly() { "$@"; }; say() { echo "$1"; }; add_note() { echo "$1"; }
        sshd() { printf "listenaddress %s\n" {0.0.0.0,[::]}:{22,2222}; }
        ufw() { if [[ $1 == show ]]; then cat added; else echo "ufw $*"; fi; }
        announce_ufw
        open_ufw' "$lib"
}

@test "firewall: an image's ufw allows sshd first, and then what strangers reached, but no database, and no port that has a rule" {
    printf 'ufw %s\n' 'limit OpenSSH' 'deny 81/tcp' 'allow from 192.0.2.80 to any port 82 proto tcp' 'allow 53/tcp' >added
    run -0 open_ufw_for '{addresses: [{interface: "eth0", is_own: true}, {interface: ("wg9", "br-0123456789ab"), is_own: false}], inventory: {
        port: {"5433/tcp": "public postgresql@17-b.service", "3000/tcp": "public login", "68/udp": "public networking.service", "8080/tcp": "public cx-node.service"},
        reach: ([("53/udp", "68/udp", "\(22, 80, 81, 82, 3000, 5433, 6379, 8080)/tcp", "other") | {"\(.) IPv4": "open"}]
            + [{"443/tcp IPv4": "shut", "443/tcp IPv6": "open", "9000/tcp IPv4": "shut", "9001/tcp IPv4": "unknown"}] | add)}}'
    assert_equal "$(grep -E '^ufw (allow|route)' <<<"$output")" "$(printf 'ufw %s\n' 'allow proto '{'tcp to any port 2222','udp to any port 53','tcp to any port 80'} \
        'allow proto tcp to '{'::/0 port 443','any port 8080'} {,route\ }'allow in on br-+' {,route\ }'allow in on wg9' 'route allow out on wg9')"
    assert_line --index 0 --regexp '53/udp, 80/tcp.*wg9.*shut: 5433/tcp, 6379/tcp$'
    assert_line --partial 'sudo ufw allow 5433/tcp'
    assert_line --regexp '9000/tcp, 9001/tcp .*sudo ufw allow from'

    # The restored nftables.conf lets only a proxy reach the sites.
    run -0 open_ufw_for '{enabled: ["nftables.service"], addresses: [], inventory: {port: {}, reach: {"443/tcp IPv4": "shut", "9000/tcp IPv4": "shut"}}}'
    assert_equal "$(grep -oP '^ufw allow .* \K\d+$' <<<"$output" | xargs)" "2222 443"

    # 0.6.0 has not noted for whom a rule was.
    local earlier='{firewall: true, inventory: {port: {"80/tcp": "public a", "445/tcp": "public b", "9000/tcp": "public c"}, opening: {"80/tcp in t": "", "445/tcp in t": ""}}}'
    run -0 open_ufw_for "$earlier"
    assert_equal "$(grep -oP '^ufw allow .* \K\d+$' <<<"$output" | xargs)" "2222 80"
    run -0 open_ufw_for "$earlier"' + {enabled: ["nftables.service"]}'
    assert_equal "$(grep -oP '^ufw allow .* \K\d+$' <<<"$output" | xargs)" "2222 80 445"
}
