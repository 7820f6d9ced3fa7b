#!/usr/bin/env bats
# The settings of a recovered host get its address and network card. The parts of test/journeys have the same on whole servers.
# shellcheck disable=SC2016 # scripts for the namespaces
# bats file_tags=default

load common
load questions
load recover-host

# The old machine had 10.0.0.1 and 2001:db8::1 on eth0, a VPN and Docker. The new one has 10.0.0.7 and 2001:db8:7::7 on ens3.
need_new_machine() {
    need_host "$@"
    rm -rf host-etc/{ssh,caxton*}
    mkdir srv
    echo '{"pending": [], "done": ["files below /"], "backups": []}' >recovering
    jq -n '{addresses: ([["10.0.0.1", "eth0", true], ["2001:db8::1", "eth0", true], ["10.8.0.1", "wg0", false], ["172.17.0.1", "docker0", false]]
        | map({address: .[0], interface: .[1], is_own: .[2]}))}' >facts
}

# on_new_machine <COMMANDS: the search sees only the test's /etc and /srv.
on_new_machine() {
    {
        cat <<'END'
        mount --bind srv /srv
        ip link add ens3 type veth peer name other
        ip address add 10.0.0.7/24 dev ens3
        ip address add 2001:db8:7::7/64 dev ens3 nodad
        ip link set ens3 up
        ip link set other up
        ip route add default via 10.0.0.254
        timeout() { if [[ $2 == */find-address && $* != *--below* ]]; then "${@:2}" --below /etc --below /srv; else command timeout "$@"; fi; }
        rest_mode=back recover_line=AGAIN option[rehearse]=false option[new_address]=true
END
        cat
    } | on_host
}

put() { # PATH TEXT
    printf '%s\n' "$2" | install -D -m 644 /dev/stdin "$1"
}

replace() {
    LC_ALL=C awk -v mode=replace -v values='10.0.0.1=10.0.0.7 2001:db8::1=2001:db8:7::7 eth0=ens3' -f "$CX_ROOT/libexec/lib/address.awk"
}

@test "address: a whole value is replaced, in each spelling, and a card where it is used as one" {
    cat >old <<'END'
listen 10.0.0.1:80; # was 10.0.0.1
bind-address = 127.0.0.1,10.0.0.1
URL="http://10.0.0.1/shop" HOST=${HOST:-10.0.0.1} mysql -h10.0.0.1
address=/shop.example.org/10.0.0.1
listen [2001:db8::1]:443;
PostUp = iptables -t nat -A POSTROUTING -o eth0 -j SNAT --to 10.0.0.1; ip route add 10.9.0.0/24 dev eth0
iifname { "wg0", "eth0" } ip daddr 10.0.0.1/32 accept
### tuple ### allow tcp 22 10.0.0.1 any 0.0.0.0/0 in_eth0
net.ipv6.conf.eth0.accept_ra = 2
WAN="eth0"
interfaces = lo eth0
    interface eth0
interfaces:
  - eth0
END
    replace <old >new
    diff new <(sed 's/10\.0\.0\.1/10.0.0.7/g; s/was 10.0.0.7/was 10.0.0.1/; s/db8::1/db8:7::7/; s/eth0/ens3/g' old)
    assert_equal "$(replace <<<'2001:0DB8:0:0:0:0:0:1 inet6:2001:db8::0001')" '2001:db8:7::7 inet6:2001:db8:7::7'
    cmp <(printf 'a\xff\r\n\nip=10.0.0.1' | replace) <(printf 'a\xff\r\n\nip=10.0.0.7')
}

@test "address: other addresses, names, paths, comments and words stay" {
    cat >old <<'END'
allow 10.0.0.12 110.0.0.1 10.0.0.1.5 1.10.0.0.1 10.0.0.1-10.0.0.9 10.0.0.1.nip.io
allow 2001:db8::10 2001:db8::1:80 2001:db8:1::1 12001:db8::1
ssl_certificate /etc/ssl/10.0.0.1/cert.pem;
# listen 10.0.0.1; -o eth0
; bind = 10.0.0.1
Description=NAT to 10.0.0.1
The card eth0 is slow, so we have turned on eth0 again.
Interface eth0 is the first one
title = eth0
iptables -A INPUT -i veth0 -i eth01 -i eth0.100 -m comment --comment "as for -i eth0"
END
    replace <old >new
    diff old new
}

# pair OLD NEW: each has words of the form CARD/ADDRESS.
pair() {
    jq -n --arg old "$1" '{addresses: [$old | splits(" ") / "/" | {interface: .[0], address: .[1], is_own: true}]}' |
        jq -r --argjson routes '[]' -f "$CX_ROOT/libexec/lib/rebuild/address.jq" --argjson links "$(jq -n --arg new "$2" '[$new | splits(" ") / "/"
            | {ifname: .[0], link_type: "ether", addr_info: [{local: .[1], scope: "global"}]} + if .[0] == "docker0" then {linkinfo: {info_kind: "bridge"}} else {} end]')" | xargs
}

@test "address: a public one replaces a public one, and a value that is not plain has no replacement" {
    assert_equal "$(pair "eth0/203.0.113.1 eth1/10.0.0.1" "ens4/198.51.100.7 ens3/192.168.0.7 docker0/172.17.0.1")" \
        "10.0.0.1=192.168.0.7 203.0.113.1=198.51.100.7 eth0=ens4 eth1=ens3"
    assert_equal "$(pair "eth0/203.0.113.1 eth0/2001:db8::1" "eth0/10.0.0.7")" "2001:db8::1= 203.0.113.1="
    assert_equal "$(pair eth0/10.0.0.1 "eth0/10.0.0.7 eth0/10.0.0.8")" "10.0.0.1="
    assert_equal "$(pair "eth0/10.0.0.1 eth0/10.0.0.2" eth0/10.0.0.7)" "10.0.0.1= 10.0.0.2="
    assert_equal "$(pair "eth0/203.0.113.1 eth1/10.0.0.1" ens3/10.0.0.7)" "10.0.0.1=10.0.0.7 203.0.113.1= eth0= eth1="
    assert_equal "$(pair eth0/10.0.0.1 "eth0/10.0.0.1 eth0/10.0.0.7")" ""
}

@test "address: settings change and keep their rights, and data, logs, keys and the addresses of a VPN stay" {
    local path changed=(host-etc/{shop/listen,cron.d/shop} srv/shop/{.env,compose.yaml,wp-config.php})
    need_new_machine setfacl python3
    for path in "${changed[@]}" host-etc/{motd,shop/{shop.log,listen.bak},network/interfaces,shop.old-20270101T000000Z-abcd/listen} \
        srv/shop/{uploads/a.conf,data/orders.yaml,shop.sql,notes.txt,.ssh/{known_hosts,authorized_keys}} srv/cloud/ada/files/wg0.conf outside.conf; do
        put "$path" 'host = 10.0.0.1'
    done
    printf 'SQLite format 3\0 10.0.0.1\n' >host-etc/shop/orders.db
    put host-etc/shop/database.conf 'bind-address = 10.8.0.1,172.17.0.1'
    put srv/shop/vpn/wg0.conf 'PostUp = iptables -A FORWARD -o eth0 -j ACCEPT' # the card of a container
    ln -s "$PWD/outside.conf" srv/shop/link.conf
    chown -R 1234:2345 srv/shop
    chmod 400 srv/shop/.env
    setfacl -m u:3456:r srv/shop/.env
    python3 -c 'import os; os.setxattr("srv/shop/.env", "user.origin", b"ada")'
    list_rights() { stat -c '%u %g %a' srv/shop/.env && getfacl -n srv/shop/.env && python3 -c 'import os; print(os.getxattr("srv/shop/.env", "user.origin"))'; }
    list_sums() { find host-etc srv outside.conf -type f -exec md5sum {} + | sort; }
    list_rights >rights
    list_sums >sums
    run -0 on_new_machine <<<'take_new_address; take_new_address; report_old_address'
    assert_output ""
    assert_equal "$(list_sums | comm -3 - sums | awk '{print $2}' | sort -u)" "$(printf '%s\n' "${changed[@]}" | sort)"
    assert_equal "$(cat "${changed[@]}" | uniq)" 'host = 10.0.0.7'
    assert_equal "$(find kept/originals -type f -exec cat {} + | uniq -c | xargs)" '5 host = 10.0.0.1'
    list_rights | diff - rights
    run -0 jq -r '.address_notes[]' recovering
    assert_line -n 0 --partial "/etc/cron.d/shop, /etc/shop/listen, /srv/shop/.env, /srv/shop/compose.yaml, /srv/shop/wp-config.php"
    assert_line -n 1 --regexp ': /etc/motd, /srv/shop/data/orders.yaml, /srv/shop/notes.txt$'
}

@test "address: nothing is written through a link that a user has put on the way, nor into an unchanged file of a package" {
    need_new_machine
    put host-etc/shop/a.conf 'host = 10.0.0.1'
    put host-etc/shop/b.conf 'host = 10.0.0.1 '
    put dpkg/status " /etc/shop/a.conf $(md5sum <host-etc/shop/a.conf | cut -c -32)"
    ln -s /etc/shop srv/shop
    ln -s /etc/shop/a.conf srv/a.conf
    run -0 on_new_machine <<'END'
        mount --bind dpkg /var/lib/dpkg
        for path in /srv/shop/a.conf /srv/a.conf; do
            if replace_in_file 10.0.0.1=10.0.0.7 "$path" "$path"; then echo "$path"; fi
        done
        take_new_address
END
    assert_output ""
    assert_equal "$(cat host-etc/shop/{a,b}.conf | xargs)" 'host = 10.0.0.1 host = 10.0.0.7'
}

@test "address: a hand-made backup is no setting, but the files of a user with that name are" {
    need_new_machine
    put root/backup/etc/nginx.conf 'listen 10.0.0.1;'
    put mnt/Backups/shop/.env 'HOST=10.0.0.1'
    put home/backup/.env 'HOST=10.0.0.1'
    run -0 unshare --mount bash -ec 'cp --parents -t srv "$1"/{find-address,address.awk,recover/machine.def}
        for name in mnt home root; do mount --bind "$name" "/$name"; done
        "srv$1/find-address" --below /root --below /mnt --below /home 10.0.0.1' - "$CX_ROOT/libexec/lib"
    assert_output $'10.0.0.1\t/home/backup/.env'
}

@test "address: with --no-new-address each file in use is missing, with a way on, and the next run has a fresh list" {
    need_new_machine
    put srv/shop/.env 'HOST=10.0.0.1'
    put host-etc/shop/nat 'iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE'
    put host-etc/shop/comment '# 10.0.0.1'
    put host-etc/web/sites-available/unused 'listen 10.0.0.1:80;'
    mkdir srv/view
    run -0 on_new_machine <<<'option[new_address]=false recover_line+=" --no-new-address"; mount --bind /srv/shop /srv/view; report_old_address'
    assert_equal "$(jq -r .what <<<"$output" | xargs)" "file /etc/shop/nat file /srv/shop/.env"
    assert_output --partial "AGAIN --new-address"
    run -0 on_new_machine <<<'option[new_address]=false option[rehearse]=true; report_old_address'
    assert_output ""
    grep -q /srv/shop/.env recovering
    rm -r host-etc/{shop,web} srv/shop
    run -0 on_new_machine <<<'option[new_address]=false; report_old_address'
    assert_output ""
    assert_equal "$(jq -c .address_notes recovering)" '[]'
}

# bats test_tags=ci
@test "address: a listener or a loaded rule with an old value is missing, but no listener on the address of a VPN" {
    need_right firewall
    need_new_machine nft iptables python3
    run -0 on_new_machine <<'END'
        echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
        exec 5< <(exec python3 -c 'import socket, time
held = [socket.create_server((address, 3306)) for address in ("10.0.0.1", "10.8.0.1", "172.17.0.1")]
print(flush=True)
time.sleep(60)' 2>listener.log)
        listener=$!
        read -ru 5
        iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE
        nft 'add table inet t; add chain inet t c; add rule inet t c ip6 daddr 2001:db8::1 accept'
        report_old_address
        kill "$listener"
        replace_in_loaded_rules
        iptables -t nat -C POSTROUTING -o ens3 -j MASQUERADE
END
    assert_equal "$(jq -r .what <<<"$output" | paste -sd ,)" "listener with 10.0.0.1,rule with eth0,rule with 2001:db8::1"
}

@test "address: a firewall that was refused for the old address gets the new one, and another trial" {
    need_new_machine
    put kept/old/etc/nftables.conf 'iifname "eth0" ip daddr 10.0.0.1 accept'
    echo /etc/nftables.conf >kept/tried
    run -0 on_new_machine <<'END'
        try_login() { printf '%s\n' ssh tried; }
        option[new_address]=false
        restore_login
        report_refusals
        option[new_address]=true
        restore_login
        report_refusals
END
    assert_json '[.what, (.command | contains("AGAIN --new-address"))]' '["file /etc/nftables.conf",true]'
    assert_equal "$(<host-etc/nftables.conf)" 'iifname "ens3" ip daddr 10.0.0.7 accept'
}

@test "address: the question lists the files that the backup has noted, and --yes takes the name and the address, unless it is told not to" {
    local ask='check_room() { :; }; warn_of_numbers() { :; }; list_absent_packages() { :; }
        option[yes]=true option[same_name]=false option[new_address]=false option[node_id]=node-1
        confirm_rest ""; echo "${option[same_name]} ${option[new_address]}"'
    need_new_machine
    run -0 on_new_machine <<<"$ask"
    assert_output --regexp '10.0.0.1 by 10.0.0.7, 2001:db8::1 by 2001:db8:7::7, eth0 by ens3.*true true$'
    run -0 on_new_machine <<<"option[no_same_name]=true; $ask"
    assert_line "false true"
    jq '.address_uses = [{value: "eth0", path: "/etc/nat"}, {value: "10.0.0.7", path: "/etc/harmless"}]' facts >listed
    run -0 on_new_machine <<<"facts=listed option[no_new_address]=true; $ask"
    assert_output --regexp $': /etc/nat\ntrue false$'
    echo '{"done": ["consent"]}' >recovering # a later run keeps the choices of the first
    run -0 on_new_machine <<<"$ask"
    assert_output "false false"
}

@test "in three ways: the one question leaves the consent, the old name and the new address in the progress" {
    need_new_machine script
    export -f on_host on_new_machine
    cat >steps <<'END'
        check_room() { :; }; warn_of_numbers() { :; }; list_absent_packages() { :; }; note_disks() { :; }
        option[same_name]=false option[new_address]=false option[node_id]=node-1
        parse_options $words
        confirm_rest ""
        keep_facts
END
    cp recovering recovering.first
    three_ways '(words=YES on_new_machine <steps)' 'jq -c "[.done[1], .same_name, .new_address]" recovering' \
        '["consent",true,true]' 'cp recovering.first recovering'
}
