#!/usr/bin/env bats
# A new site is watched by itself: libexec/lib/look-at-sites, with real pages and a list of sites of the test's own.
# test/journeys/new-sites.bats has a running web server, and the daemon that starts the look.
# shellcheck disable=SC2016 # scripts of stand-ins
# bats file_tags=ci

load common

# The first word of a site's name is its status.
server='
import http.server, ssl, sys

class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(self.headers["Host"].split(".")[0]))
        self.end_headers()

server = http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Site)
if sys.argv[3:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(sys.argv[3] + ".crt", sys.argv[3] + ".key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()'

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    cp -rL "$CX_ROOT/libexec" .
    ln -s "$CX_ROOT/share" .
    mkdir -p bin policies services data-settings/current/policies
    touch served listening
    here=$(free_loopback) port=$(free_port)
    install /dev/stdin libexec/lib/find-websites <<END
#!/bin/sh
if [ "\$1" = --routes ]; then awk '{print \$1, \$2, "server", "'\${SERVER:-web.service}'"}' $PWD/served; else cat $PWD/served; fi
[ ! -e $PWD/unreadable ]
END
    printf '#!/bin/sh\n[ ! -e %s/stopped ]\n' "$PWD" | install /dev/stdin bin/systemctl
    printf '#!/bin/sh\ncat %s/listening\n' "$PWD" | install /dev/stdin bin/ss
    shared=$(mktemp -d) # curl runs as nobody
    chmod 755 "$shared"
    install /dev/stdin "$shared/curl" <<END
#!/bin/bash
[ \$(id -u) != 0 ] || exit
[ ! -e $shared/known.crt ] || export CURL_CA_BUNDLE=$shared/known.crt
exec $(type -P curl) "\$1" --noproxy '*' --connect-to ::$here: "\${@/#10/100}" # busy CPUs need more time
END
    printf '#!/bin/sh\n[ ! -e %s/deaf ] && cat >>%s/messages\n' "$PWD" "$PWD" | install /dev/stdin bin/receive
    echo "alerts: {actions: {page_oncall: {type: exec, command: [$PWD/bin/receive]}}}" >policies/alerts.yaml
    printf 'node_id: node-1\ndata_dir: %s/data\nrun_dir: %s/run\npolicy_dir: %s/policies\n' "$PWD" "$PWD" "$PWD" >config.yaml
    export PATH=$PWD/bin:$shared:$PATH CX_CONFIG=$PWD/config.yaml
    unset SSL_CERT_FILE # curl refuses the empty one of common.bash
    note=data-services/new-sites.json
    serve sites "$port"
}

teardown() {
    rm -rf "$shared"
    end_daemons
}

serve() { # NAME PORT [CERTIFICATE]
    start_daemon "$1" python3 -c "$server" "$here" "${@:2}"
    wait_until 60 bash -c ": </dev/tcp/$here/$2"
}

add_sites() { printf "%s $port\n" "$@" >>served; }
look() { libexec/lib/look-at-sites; }

# look_for_an_hour: two looks, between which the noted times grow older.
look_for_an_hour() {
    look
    jq -c '.trials[].since -= 3600' "$note" >aged && mv aged "$note"
    look
}

assert_checks() { # NAMES
    run -0 cx-config services --json
    assert_json "[.services[] | .name as \$service | .checks[] | \"\(\$service).\(.name | sub(\"-$port\"; \"\"))\"] | sort | join(\" \")" "$1"
}

assert_messages() { # HEADLINES
    assert_equal "$(jq -rs '[.[].alerts[].headline] | join(", ")' messages)" "$1"
}

@test "a new site is watched after an hour of good answers, until it leaves its running server, with one message each time" {
    look
    add_sites 200.test 502.test 404.test
    look
    assert_checks ""
    run -0 cat "$note"
    assert_json '[.websites[] | select(.is_new and .fails).name]' '["404.test","502.test"]'

    touch deaf
    look_for_an_hour
    assert_checks websites.200-test
    rm deaf
    look
    assert_messages "200.test is watched now"

    : >served
    for reason in unreadable stopped; do
        touch "$reason"
        look
        assert_checks websites.200-test
        rm "$reason"
    done
    look
    look
    assert_checks ""
    assert_messages "200.test is watched now, 200.test is no longer watched"
}

@test "a site keeps its check while its server's container is stopped, and loses it when that is removed" {
    export SERVER=podman:front
    printf '#!/bin/sh\ncat %s/state\n' "$PWD" | install /dev/stdin bin/podman
    add_sites 200.test
    look_for_an_hour

    : >served
    echo exited >state
    look
    assert_checks websites.200-test
    : >state
    look
    assert_checks ""
}

@test "automatic checks join the team's, and yield to them and to the ignored names; what 0.7.0 has left out stays so" {
    mkdir -p data-services data-settings/current/files
    echo '{"format": 1, "names": ["200.left-out"]}' >data-services/first-websites.json
    echo 'checks: {own: {http: "http://200.own/"}}' >services/websites.yaml
    add_sites 200.left-out 200.own 200.taken 200.ignored
    echo "401.login $port $here:$port" >>served
    look_for_an_hour
    assert_checks "websites.200-ignored websites.200-taken websites.401-login websites.401-login-app websites.own"

    echo 'checks: {own: {http: "http://200.own/"}, taken: {http: "http://200.taken/health"}}' >services/websites.yaml
    echo '{"format": 1, "names": ["200.ignored"]}' >data-settings/current/files/ignored-websites.json
    rm -r data-services services/newsites.yaml # a recovered host has only known-websites.json
    look_for_an_hour
    assert_checks "websites.401-login websites.401-login-app websites.own websites.taken"
}

@test "a certificate of a private CA is watched, but no expired one, and no faulty one of a public CA" {
    local name ports=()
    issue() { openssl req -config /dev/null -x509 -newkey ed25519 -nodes -keyout "$1.key" -out "$1.crt" -subj "/CN=200.$1" "${@:2}" 2>/dev/null; }
    issue known -addext basicConstraints=critical,CA:TRUE
    issue unknown -addext basicConstraints=critical,CA:TRUE
    issue self-signed
    issue private -CA unknown.crt -CAkey unknown.key
    issue wrong-name -CA known.crt -CAkey known.key -subj /CN=other
    issue short-chain -CA unknown.crt -CAkey unknown.key -addext certificatePolicies=2.23.140.1.2.1
    issue public -CA known.crt -CAkey known.key
    faketime -f -40d openssl req -config /dev/null -x509 -newkey ed25519 -nodes -keyout expired.key -out expired.crt -subj /CN=200.expired 2>/dev/null
    install -m 644 known.crt "$shared"
    for name in self-signed private wrong-name short-chain expired public; do
        ports+=("$(free_port)")
        serve "$name" "${ports[-1]}" "$name"
        echo "200.$name ${ports[-1]}" >>served
    done

    look_for_an_hour

    run -0 cx-config services websites --json
    assert_json '[.services[].checks[] | [(.name | sub("-[0-9]+$"; "")), .insecure == true]] | sort' \
        '[["200-private",true],["200-public",false],["200-self-signed",true]]'
}

@test "a port 80 or 443 without a known site is noted, until a check asks there" {
    echo 'LISTEN 0 511 0.0.0.0:80 0.0.0.0:*' >listening
    echo '- 443' >served
    look
    run -0 cat "$note"
    assert_json '[.unnamed_ports[].port]' '[443,80]'

    echo 'checks: {shop: {http: "https://shop.test/"}}' >services/websites.yaml
    look
    run -0 cat "$note"
    assert_json .unnamed_ports '[]'
}
