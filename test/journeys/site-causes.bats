#!/usr/bin/env bats
# Six sites of one host fail one after another, each in its own way. The command on each one's page shows its cause, and blames no other site.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

sites=(radio shop blog wiki chat store)

# The application of four sites. It leaks descriptors at /leak, and the shop reads a table.
write_application() {
    on node-1 install -D /dev/stdin "/opt/$1/app.py" <<'END'
import http.server, os, socketserver, subprocess, sys
leaked = []
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status = 200
        try:
            while self.path == "/leak":
                leaked.append(open("/dev/null"))
            with open("/dev/null"), open("/dev/null"), open("/dev/null"), open("/dev/null"):
                if "shop" in __file__:
                    subprocess.run(["psql", "-qc", "TABLE orders", "shop"], stdout=subprocess.DEVNULL, check=True)
        except OSError as error:
            print(repr(error), file=sys.stderr)
            del leaked[-1 if self.path == "/leak" else len(leaked):]
            status = 500
        self.wfile.write(b"HTTP/1.0 %d -\r\n\r\npage" % status)
socketserver.TCPServer.allow_reuse_address = True
if sys.argv[1].isdigit():
    socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Page).serve_forever()
os.umask(0)
socketserver.ThreadingUnixStreamServer(sys.argv[1], Page).serve_forever()
END
    on node-1 tee "/etc/systemd/system/$1.service" <<END
[Service]
User=www-data
RuntimeDirectory=$1
LimitNOFILE=64
WorkingDirectory=/opt/$1
ExecStart=/usr/bin/python3 /opt/$1/app.py $2
END
}

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no PHP and no Docker"
    begin_journey 1
    start_hook
    write_application radio 3001
    write_application shop 3002
    write_application wiki /run/wiki/wiki.sock
    write_application store 3003
    on node-1 bash -ec 'for site in radio=127.0.0.1:3001 shop=127.0.0.1:3002 wiki=unix:/run/wiki/wiki.sock store=127.0.0.1:3003 chat=127.0.0.1:3004 old=127.0.0.1:3005; do
            echo "server { listen 80; server_name ${site%=*}.example.org; location / { proxy_pass http://${site#*=}; } }"
        done >/etc/nginx/sites-enabled/sites
        echo 127.0.0.1 {radio,shop,blog,wiki,chat,store,old}.example.org >>/etc/hosts
        echo "Listen 8088" >/etc/apache2/ports.conf
        printf "%s\n" "StartServers 2" "MaxRequestWorkers 2" >/etc/apache2/mods-available/mpm_prefork.conf
        printf "%s\n" "<VirtualHost *:8088>" "ServerName blog.example.org" "DocumentRoot /var/www/blog" "</VirtualHost>" >/etc/apache2/sites-available/000-default.conf
        install -D -m 644 /dev/stdin /var/www/blog/index.php <<<"<?php sleep((int) (\$_GET[\"wait\"] ?? 0)); echo 1;"
        systemctl start postgresql docker nginx apache2 radio shop wiki store
        runuser -u postgres -- psql -qc "CREATE USER \"www-data\"" -c "CREATE DATABASE shop OWNER \"www-data\""
        runuser -u www-data -- psql -qc "CREATE TABLE orders ()" shop
        mkdir -p /tmp/image/bin; cp /usr/bin/busybox /tmp/image/bin; echo chat >/tmp/image/index.html; tar -C /tmp/image -c . | docker import - chat
        docker run --detach --name chat --publish 127.0.0.1:3004:80 chat /bin/busybox sh -c \
            "/bin/busybox httpd; until test -e /crash; do /bin/busybox sleep 1; done; /bin/busybox rm /crash; echo panic: lost the queue; exit 2"
        echo "ntfy+$0/topic" >/root/notify' "$HOOK" >&2
    put_off_timers node-1
    make_cluster 1
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups, off_host: true}]}'
    as_user node-1 'sudo caxton setup --yes --no-rest-of-host --notify-file /root/notify' >&2
    {
        printf '%s\n' "ready_within: 1s" checks:
        printf '  %s: {interval: 3s, timeout: 3s}\n' {radio,shop,wiki,chat,store}-example-org blog-example-org-8088
    } | as_user node-1 'sudo caxton edit services/websites --merge -' >&2
    as_user node-1 'sudo caxton edit services/code --from -' >&2 <<<'backup: {paths: [/opt/store]}'
    wait_until 60 on node-1 caxton backup now >&2
    wait_until 90 all_sites_have '.status == "ok" and .program'
    on node-1 curl -s http://old.example.org/ >&2 # the older error in the same log
}

all_sites_have() { # FILTER
    { on node-1 caxton services websites --all --json || true; } | tee /dev/stderr | jq -e "[.checks[] | select(.site and $1)] | length == ${#sites[@]}"
}

# page_of SITE: prints the last page whose command is about that site.
page_of() {
    jq -ers --arg site "$1" 'map(.body | select(test("runbook: caxton runbook service-down (websites.)?" + $site))) | last | values' "$HOOKED/received"
}

# follow_page SITE PROGRAM: runs the command of the site's page, which names PROGRAM. The screen names no other site.
follow_page() {
    local page other
    wait_until 240 page_of "$1"
    page=$(page_of "$1")
    [[ $page == *"served by $2"* ]] || fail "$page"
    run as_user node-1 "sudo $(grep -o 'caxton runbook service-down [^ ]*[a-z0-9]' <<<"$page") --dry-run 2>&1"
    for other in old "${sites[@]}"; do
        [[ $other == "$1" ]] || refute_output --regexp "${other}[.-](example|service)"
    done
}

@test "site causes: leaked descriptors" {
    on node-1 curl -s http://radio.example.org/leak
    follow_page radio radio.service
    assert_output --regexp 'radio.service has run out of file descriptors.*Too many open files'
    as_user node-1 'sudo caxton runbook service-down radio.example.org --yes'
}

# follow_advice WORDS: runs the command that the screen advises after these words.
follow_advice() {
    as_user node-1 "$(sed -n "s/^service-down: next: $1[^:]*: sudo /sudo /p" <<<"$output")${2-}"
}

@test "site causes: a locked table" {
    on node-1 systemd-run --quiet --uid postgres sh -c '{ echo "BEGIN; LOCK orders;"; sleep 600; } | psql shop'
    follow_page shop shop.service
    assert_output --regexp 'shop.service waits for the database: the session [0-9]+ of PostgreSQL .idle in transaction'
    refute_output --partial restart_programs
    follow_advice "end that session"
    on node-1 curl -fsS --max-time 20 http://shop.example.org/
}

@test "site causes: PHP's workers are used up" {
    on node-1 systemd-run --quiet --unit crawler sh -c 'for n in 1 2 3; do curl -s "http://blog.example.org:8088/?wait=600" & done; wait'
    follow_page blog apache2.service
    assert_output --partial "all of PHP's workers in apache2.service are busy"
    refute_output --partial restart_programs
    on node-1 bash -c 'systemctl stop crawler; systemctl kill --signal KILL apache2; systemctl restart apache2'
}

@test "site causes: a wrong socket" {
    on node-1 bash -ec 'sed -i s/wiki.sock/wiki2.sock/ /etc/nginx/sites-enabled/sites; systemctl reload nginx'
    follow_page wiki wiki.service
    assert_output --partial 'asks /run/wiki/wiki2.sock, where nothing listens; wiki.service listens at /run/wiki/wiki.sock'
    refute_output --partial restart_programs
    on node-1 bash -ec 'sed -i s/wiki2.sock/wiki.sock/ /etc/nginx/sites-enabled/sites; systemctl reload nginx'
}

@test "site causes: a crashed container" {
    on node-1 docker exec chat /bin/busybox touch /crash
    follow_page chat "the container chat"
    assert_output --regexp 'the container chat is down; it ended with exit status 2.*panic: lost the queue'
    run ! grep -F panic "$HOOKED/received"
    as_user node-1 'sudo caxton runbook service-down chat.example.org --yes'
}

@test "site causes: a bad deploy" {
    on node-1 bash -ec 'sed -i "1i import left_pad" /opt/store/app.py; systemctl restart store'
    follow_page store store.service
    assert_output --regexp "a deploy has changed /opt/store/app.py.*No module named 'left_pad'"
    refute_output --partial restart_programs
    follow_advice "undo the deploy" ""
    wait_until 30 on node-1 curl -fsS http://store.example.org/
}
