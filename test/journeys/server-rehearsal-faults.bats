#!/usr/bin/env bats
# A server that passes its drill, and would not come back for six reasons. Its rehearsal names each. node-9 has its storage, its vendor's
# packages and its registry.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load drawn

build_visitor() {
    on node-9 env DEBIAN_FRONTEND=noninteractive bash -e <<'END'
apt-get install -qy --no-install-recommends docker-registry busybox-static </dev/null
sed -i '/^auth:/,/path:/d' /etc/docker/registry/config.yml
systemctl restart docker-registry
install -D /dev/stdin /tmp/invoicer/usr/bin/invoicer <<<'#!/bin/sh'
printf '%s\n' 'Package: invoicer' 'Version: 1.0' 'Architecture: all' 'Maintainer: vendor' 'Description: a tool' | install -D -m 644 /dev/stdin /tmp/invoicer/DEBIAN/control
mkdir /srv/vendor && cd /srv/vendor
dpkg-deb --build /tmp/invoicer invoicer.deb
{ dpkg-deb --field invoicer.deb && printf 'Filename: ./invoicer.deb\nSize: %s\nSHA256: %s\n' "$(stat -c %s invoicer.deb)" "$(sha256sum <invoicer.deb | cut -c -64)"; } >Packages
systemd-run --unit vendor busybox httpd -f -p 8000 -h /srv/vendor
until curl -fs http://127.0.0.1:8000/Packages && curl -fs http://127.0.0.1:5000/v2/; do sleep 1; done
END
}

# With mmdebstrap there, the rehearsal does not renew apt's lists, from which the backups would learn that the package must be saved.
build_fragile_server() {
    on node-1 env DEBIAN_FRONTEND=noninteractive bash -e <<'END'
echo 'deb [trusted=yes] http://10.0.0.9:8000 ./' >/etc/apt/sources.list.d/vendor.list
echo 'Acquire::http::Proxy::10.0.0.9 "DIRECT";' >/etc/apt/apt.conf.d/90vendor
install -D -m 644 /dev/stdin /etc/docker/daemon.json <<<'{"storage-driver": "vfs", "insecure-registries": ["10.0.0.9:5000"]}'
apt-get update -q
apt-get install -qy --no-install-recommends invoicer nginx docker.io docker-cli busybox-static socat mmdebstrap e2fsprogs </dev/null

add_unit() { printf '%s\n' '[Service]' "ExecStart=$2" '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/$1.service" && systemctl enable --now "$1"; }
install -D /dev/stdin /srv/scratch/worker <<<$'#!/bin/sh\nexec sleep infinity'
add_unit worker /srv/scratch/worker
mkdir /run/tickets
add_unit tickets '/usr/bin/socat UNIX-LISTEN:/run/tickets/api.sock,fork EXEC:/bin/true'
echo 'queue="mail"' >/etc/mailer.conf
add_unit mailer '/bin/sh -ec ". /etc/mailer.conf; exec sleep infinity"'

tar -c -C /usr bin/busybox | docker import - 10.0.0.9:5000/papers
docker push 10.0.0.9:5000/papers
docker run --detach --name papers --init --restart always 10.0.0.9:5000/papers /bin/busybox sleep 99d

install -D -m 644 /dev/stdin /srv/blog/index.html <<<blog
echo 'server { listen 80; server_name www.example.org; root /srv/blog; }
    server { listen 80; server_name blog.example.org; location / { proxy_pass http://127.0.0.1:3000; } }' >/etc/nginx/sites-enabled/default
systemctl restart nginx
END
}

setup_file() {
    local log=$BATS_FILE_TMPDIR/build.log
    begin_servers
    new_bare_machine node-1 ops
    { build_visitor && build_fragile_server; } &>"$log" || fail "$(tail -n 30 "$log")"
    on node-9 ssh -n -o StrictHostKeyChecking=no ops@10.0.0.1 'setsid busybox httpd -p 127.0.0.1:3000 -h /srv/blog &>/dev/null'
    seen=$BATS_FILE_TMPDIR set_up_unasked --leave-out /srv/scratch
    on node-1 systemctl start cx-backup-services
}

# rehearse STATUS [OPTIONS]: by ssh, as people do. Sets output to the result.
rehearse() {
    run --separate-stderr on node-9 ssh -n -o BatchMode=yes -o StrictHostKeyChecking=no ops@10.0.0.1 \
        "sudo timeout 1500 caxton recover --rehearse --yes ${2-}"
    ((status == $1)) || fail "exit status $status: ${lines[-1]-} $stderr"
    output=$(jq -c 'del(.time, .run_id, .phase, .step, .status, .detail)' <<<"${lines[-1]}")
    validate_schema recover
}

assert_missing() { # WHAT PATTERN
    assert_regex "$(jq -r --arg what "$1" '.missing[] | select(.what | startswith($what)).reason' <<<"$output")" "$2"
}

@test "a rehearsal names six faults that the drill does not see, each with its program's error, and the owner accepts or fixes them" {
    local accepted
    on node-9 bash -ec ': >/srv/vendor/Packages && rm -r /srv/vendor/invoicer.deb /var/lib/docker-registry/docker'
    on node-9 systemctl restart docker-registry
    echo 'queue="mail' >"$MACHINES/node-1/etc/mailer.conf"
    as_user node-1 'sudo caxton backup create --all-names --wait 10m && sudo caxton backup drill' >&2

    rehearse 1

    assert_json .verdict differs
    assert_missing "package invoicer" "Unable to locate package|no installation candidate"
    assert_missing "unit worker.service" "/srv/scratch/worker.*No such file"
    assert_missing "unit tickets.service" "/run/tickets/api.sock.*No such file"
    assert_missing "image " "manifest unknown|not found"
    assert_missing "unit mailer.service" "Syntax error"
    assert_missing "site http://blog.example.org" "502.*Connection refused.*by hand"
    assert_json '[.sites[] | select(.verdict == "passed").site]' '["http://www.example.org/"]'
    refute_output --partial /var/lib/lost-host
    on node-1 grep -q 'Syntax error' "$(jq -r .log <<<"$output")"
    accepted=$(jq -r '[.missing[] | select(.accept and .what != "container papers") | "--accept \(.what | @sh)"] | join(" ")' <<<"$output")
    status_says 'worker.service|invoicer|papers'
    assert_equal "$(on node-1 find /var/log/caxton /etc/caxton /var/lib -maxdepth 2 -name '*-recover-*' -o -name '*.recover*' -o -name lost-host)" ""

    on node-1 bash -ec 'docker rm --force papers && docker rmi 10.0.0.9:5000/papers && : >/etc/mailer.conf'
    rehearse 0 "$accepted"

    assert_json '[.verdict, (.accepted | length)]' '["came back",4]'
    assert_equal "$(jq -c '.accepted' "$MACHINES/node-1/var/lib/caxton-services/rehearsal.json")" \
        '["package invoicer","site http://blog.example.org/","unit tickets.service","unit worker.service"]'
    status_says 'Rehearsed .*1 of 2 sites answered'
}
