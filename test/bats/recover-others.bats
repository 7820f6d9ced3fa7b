#!/usr/bin/env bats
# What a recovery and a move say about DNS and the other hosts, when the address changes.
# shellcheck disable=SC2016 # scripts for the namespaces
# bats file_tags=default

load common
load recover-host

# certify FILE NAMES
certify() {
    mkdir -p "${1%/*}"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /dev/null -subj /CN=x -addext "subjectAltName=$2" -out "$1" 2>/dev/null
}

# with_names: a host whose nginx is enabled and does not run, with Caddy, Postfix and certificates.
with_names() {
    need_host nginx openssl
    rm -rf host-etc/{nginx,apache2,caddy,postfix,dovecot,exim4,haproxy,letsencrypt}
    mkdir -p host-etc/{nginx/sites-enabled,caddy/sites,postfix,systemd/system/multi-user.target.wants}
    ln -sf /dev/null host-etc/systemd/system/multi-user.target.wants/nginx.service
    printf '%s\n' '[Service]' 'ExecStart=/usr/bin/caddy run --config /etc/caddy/Caddyfile' >host-etc/systemd/system/caddy.service
    echo 'http { include sites-enabled/*; }' >host-etc/nginx/nginx.conf
    echo 'server { server_name shop.example.org www.example.org; }' >host-etc/nginx/sites-enabled/shop
    printf '%s\n' '{' 'email ada@example.org' '}' '# old.example.org {' 'https://wiki.example.org:8443,' 'Docs.example.org {' \
        'reverse_proxy backend.example.org:80' '}' ':8090 {' '}' 'import sites/*' >host-etc/caddy/Caddyfile
    printf '%s\n' 'blog.example.org {' 'reverse_proxy backend.example.org' '}' >host-etc/caddy/sites/blog
    echo example.org >host-etc/mailname
    printf '%s\n' 'myhostname = mail.example.org' 'smtpd_tls_cert_file=/etc/postfix/mail.pem' >host-etc/postfix/main.cf
    certify host-etc/postfix/mail.pem DNS:imap.example.org,IP:192.0.2.1
    certify host-etc/letsencrypt/live/chat/fullchain.pem 'DNS:chat.example.org,DNS:*.example.org'
    mkfifo host-etc/caddy/sites/pipe
    all_names="blog chat docs example imap mail shop wiki www"
}

# tell FACTS [PLAN] <COMMANDS: prints the fields of the result on a host with the address 192.0.2.7, after these commands.
tell() {
    local lone='{"living": [], "others": []}'
    echo "$1" >facts
    echo "${2-$lone}" >plan
    mkdir -p data-settings/current/services
    run -0 --separate-stderr on_host <<END
        for file in sites/websites node/start recover/{look,others}; do source "\$lib/\$file.bash"; done
        ip link add card type veth && ip address add 192.0.2.7/24 dev card && ip link set card up && ip route add default dev card
        planned_value() { echo "\$PWD/data"; }
        mkdir "\$scratch/owner" && touch "\$scratch"/owner/{operator.crt,config.yaml}
        cp plan "\$scratch/recovery.json"
        echo {} >"\$scratch/host.json"
        rest_mode=back lost=host host_config=/etc/caxton/config.yaml
        $(cat)
        add_addresses <<<'{"node_id": "node-3", "lost": "host", "changed": true, "missing": [], "notes": [], "next": ["next"], "vpn": [], "restored": []}'
END
}

# assert_pages REGEX: each of the three results has it.
assert_pages() {
    local stage
    for stage in prepared finished; do
        assert_regex "$(jq --arg stage "$stage" '. + {$stage, as_of: "2027"}' <<<"$output" | jq -rf "$CX_ROOT/libexec/lib/move/page.jq")" "$1"
    done
    assert_regex "$(jq -r --argjson dry false -f "$CX_ROOT/libexec/lib/recover/page.jq" <<<"$output")" "$1"
}

# bats test_tags=ci
@test "names: the backup notes those of web servers, mail and certificates, and a new one within the hour" {
    with_names
    run -0 on_host <<'END'
        mount -t tmpfs none /var/lib # no packages: they take long
        note() { "$lib/host-facts" look "$PWD/cache" | jq -r '.names | map(split(".")[0]) | join(" ")'; }
        note
        echo 'server { server_name zoo.example.org; }' >/etc/nginx/sites-enabled/zoo
        note
        printf '%s\n' 'zulu.example.org {' '}' >/etc/caddy/sites/zulu
        note
END
    assert_output "$all_names"$'\n'"$all_names zoo"$'\n'"$all_names zoo zulu"
}

# bats test_tags=ci
@test "names: they come from the backup, and from the recovered host where an earlier backup lacks them" {
    with_names
    tell '{"addresses": []}' </dev/null
    assert_json '.names | map(split(".")[0]) | join(" ")' "$all_names"

    install -D /dev/stdin proxy/acme.json <<<'{"le": {"Certificates": [{"domain": {"main": "d.example.org", "sans": ["e.example.org"]}}]}}'
    tell '{"addresses": [], "names": ["a.example.org"]}' </dev/null
    assert_json '.names | join(" ")' a.example.org

    # A backup of 0.7.0 lacks the names of containers.
    jq -n --arg path "$PWD/proxy" '[
        {Name: "/b", Config: {Image: "b", Labels: {"traefik.http.routers.b.rule": "Host(`b.example.org`) && Path(`/x.html`)"}}},
        {Name: "/c", Config: {Image: "c", Env: ["VIRTUAL_HOST=c.example.org"]}},
        {Name: "/f", Config: {Image: "f", Labels: {"traefik.tcp.routers.f.rule": "HostSNI(`f.example.org`)"}}},
        {Name: "/proxy", Config: {Image: "traefik:3"}, Mounts: [{Source: $path, Destination: "/acme"}]}]' >containers
    printf '%s\n' '#!/bin/sh' "cat $PWD/containers" | install -D /dev/stdin engine/docker
    tell '{"addresses": [], "names": ["a.example.org"], "containers": [{}]}' <<'END'
        touch /run/docker.pid && PATH=$PWD/engine:$PATH
END
    assert_json '.names | map(split(".")[0] | select(length == 1)) | join(" ")' "a b c d e f"
    assert_pages 'a.example.org.*e.example.org'
}

@test "the result has both addresses, and speaks of AAAA records and of mail only where they must change" {
    need_host
    local old='{"names": [], "addresses": [{"address": "192.0.2.3", "is_own": true}, {"address": "2001:db8::3", "is_own": true}],
        "inventory": {"port": {"25/tcp": "public postfix.service"}}}'
    tell "$old" </dev/null
    assert_pages '192.0.2.3 [a-z]+ 2001:db8::3.*192.0.2.7'
    assert_pages 'AAAA.*SPF'
    validate_schema move "$(jq -c '.stage = "prepared" | del(.lost, .restored)' <<<"$output")"

    tell "${old/public/local}" <<<'ip address add 2001:db8::7/64 dev card nodad'
    assert_json '[.has_lost_ipv6, .has_moved_mail]' '[false,false]'
}

@test "in a cluster, the result names the files with an old address on each host, and the hosts that could not be asked" {
    need_host
    mkdir -p host-etc/shop data-settings/current/services
    echo 'DATABASE=192.0.2.3:5432' >host-etc/shop/shop.env
    echo 'CACHE=192.0.2.33' >host-etc/shop/cache.env
    echo 'QUEUE=192.0.2.1' >host-etc/shop/queue.env
    echo '192.0.2.3 db' >>host-etc/hosts
    echo 'checks: {db: {tcp: "192.0.2.3:5432"}}' >data-settings/current/services/db.yaml
    printf '%s\n' '#!/bin/sh' '[ "$1" = node-1 -a -e "$CX_CONFIG" ] || { echo "no route" >&2; exit 255; }' 'shift 2; exec "$@"' | install /dev/stdin remote

    tell '{"names": [], "addresses": [{"address": "192.0.2.3", "is_own": true}]}' \
        '{"lost": "host", "living": [{"node_id": "node-1", "api_addr": "192.0.2.8:8080"}, {"node_id": "node-2"}], "others": ["node-4"]}' <<'END'
        export CX_REMOTE=$PWD/remote
        echo '{"members": {"node-1": "192.0.2.1:8080"}}' >"$scratch/host.json"
        mkdir own-lib && cp -rL "$lib"/{find-address,address.awk,recover,rebuild} own-lib && lib=$PWD/own-lib
        sed -i 's,^((${#roots\[@\]})) || roots=.*,roots=(/etc),' own-lib/find-address # not all of this machine
END

    assert_json '.other_hosts | map(.files // "not asked")' '[["/etc/hosts","/etc/shop/shop.env"],"not asked","not asked"]'
    assert_pages 'node-1.*192.0.2.3.*/etc/shop/shop.env.*node-2 could not .*no route.*node-4 could not.*services/db.yaml.*192.0.2.8.*/etc/shop/queue.env'
}
