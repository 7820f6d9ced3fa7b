#!/usr/bin/env bats
# What the phone shows for the two sites of one host. The shop needs 20 seconds to start, and the hook is the host's ntfy.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
load guides

setup_file() {
    begin_journey 1
    start_hook
    on node-1 bash -ec 'echo "127.0.0.1 shop.example.org old.example.org" >>/etc/hosts
        mkdir /var/www/old; echo old >/var/www/old/index.html
        echo "server { listen 80; server_name shop.example.org; location / { proxy_pass http://127.0.0.1:3000; } }
            server { listen 80; server_name old.example.org; root /var/www/old; }" >/etc/nginx/sites-enabled/sites
        printf "%s\n" [Service] "ExecStart=/bin/sh -ec \"test ! -e /etc/broken; sleep 20; exec python3 -m http.server -d /var/www 3000\"" \
            Restart=always RestartSec=5 [Install] WantedBy=multi-user.target >/etc/systemd/system/shop.service
        systemctl enable --quiet --now nginx shop
        echo "ntfy+$0/topic" >/root/notify' "$HOOK"
    make_cluster 1
    wait_until 60 on node-1 curl -fsS http://shop.example.org/
    as_user node-1 'sudo caxton setup --yes --no-rest-of-host --notify-file /root/notify' >&2
    wait_until 60 shop_is ok
    : >"$HOOKED/received"
}

shop_is() { # STATUS
    { on node-1 caxton services --all --json || true; } | jq -e --arg status "$1" 'any(.checks[]; .site == "shop.example.org" and .status == $status)'
}

# pages TITLE: prints the texts of the pages whose title begins so, and fails without any.
pages() {
    jq -ers --arg title "$1" '.[] | select(.headers | with_entries(.key |= ascii_downcase) | .priority == "high" and (.title | startswith($title))).body' \
        "$HOOKED/received"
}

# paste_from_page TITLE WORD: runs the command of the line that begins with WORD.
paste_from_page() {
    as_user node-1 "$(pages "$1" | sed -n "s/^$2 [^:]*: //p")"
}

@test "site pages: a reboot, a queued start and a deploy page nobody" {
    on node-1 bash -ec 'cd /etc/systemd/system
        printf "%s\n" [Service] Type=oneshot "ExecStart=/bin/sleep 100" [Install] WantedBy=multi-user.target >slow.service
        printf "%s\n" [Unit] After=slow.service [Service] "ExecStart=/bin/sleep infinity" [Install] WantedBy=multi-user.target >late.service
        systemctl enable --quiet slow late; systemctl start late'
    as_user node-1 'sudo caxton edit services/late --from -' <<<'unit: late.service'
    before=$(<"$MACHINES/node-1.pid")
    on node-1 systemctl reboot || true # the shutdown may end the command
    wait_until 200 has_rebooted node-1 "$before"
    wait_until 200 on node-1 systemctl is-active late
    wait_until 120 shop_is ok

    on node-1 systemctl stop shop
    wait_until 120 shop_is critical
    on node-1 systemctl start shop
    wait_until 120 shop_is ok

    run ! pages ""
}

@test "site pages: beside a silenced site, another pages with its name and its unit" {
    on node-1 caxton silence service_down shop.example.org --dry-run
    on node-1 rm -r /var/www/old
    wait_until 240 pages "old.example.org is failing"
    paste_from_page old.example.org silence

    on node-1 bash -c 'touch /etc/broken; systemctl restart shop'
    wait_until 240 pages "shop.example.org is failing"

    run -0 pages shop.example.org
    assert_line --index 0 --regexp 'answers 502.*shop.service'
    refute_output --partial old.example.org
}

@test "site pages: the printed commands drop the sites" {
    paste_from_page old.example.org drop
    paste_from_page shop.example.org drop

    run -0 on node-1 cx-backup unsaved --json
    assert_json .websites '[]'

    run -0 on node-1 cx-config services websites --json
    assert_json '[.services[].checks[]]' '[]'
}

@test "site pages: a resolver that does not answer is named" {
    on node-1 systemd-run --quiet --unit deaf --socket-property ListenDatagram=127.0.0.77:53 sleep 600

    run on node-1 unshare --mount bash -ec 'echo "nameserver 127.0.0.77" >/run/deaf.conf; mount --bind /run/deaf.conf /etc/resolv.conf
        caxton health probe http://blog.example.org/ --timeout 2s'

    assert_output --partial "its name can't be resolved, since DNS does not answer"
}
