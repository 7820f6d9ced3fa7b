#!/usr/bin/env bats
# What has worked on a host must work after its recovery: libexec/lib/what-works, and the step of the recovery that runs it.
# The host has only loopback, and its sites are those of one small server, whose answers are files.
# shellcheck disable=SC2016 # scripts for another shell
# bats file_tags=default

load common

# The file `answers/NAME` has the status, and then the page or the target of a redirect.
server='
import http.server, pathlib, ssl, sys

class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        file = pathlib.Path("answers", self.headers["Host"].split(":")[0] + self.path.replace("/", "-").rstrip("-"))
        status, _, text = (file.read_text() if file.exists() else "200 default").strip().partition(" ")
        self.send_response(200 if self.headers["Token"] == "open \"up\"" else int(status))
        self.send_header("Location", text[:100])
        self.end_headers()
        self.wfile.write(text.encode())

http.server.ThreadingHTTPServer.request_queue_size = 64
server = http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Site)
if sys.argv[3:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(sys.argv[3])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()'

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    cp -rL "$CX_ROOT/libexec" .
    shared=$(mktemp -d) # curl runs as nobody
    chmod 755 "$shared"
    unset SSL_CERT_FILE # curl refuses the empty one of common.bash, which it inherits unless root starts it
    mkdir answers services cache
    touch served
    printf '#!/bin/sh\ncat %s/served\n' "$PWD" >libexec/lib/find-websites
    here=$(free_loopback)
    printf '#!/bin/sh\necho 2: eth0 inet %s/24\n' "$here" | install /dev/stdin "$shared/ip"
    # On busy CPUs, a handshake may outlast the limits of a visit.
    printf '#!/bin/sh\nexec %s "$@" --connect-timeout 100 --max-time 100\n' "$(type -P curl)" | install /dev/stdin "$shared/curl"
    export PATH=$shared:$PATH CX_CONFIG=$PWD/config.yaml
    printf 'node_id: node-1\ndata_dir: %s/data\nrun_dir: %s/run\n' "$PWD" "$PWD" >config.yaml
    port=$(free_port)
    serve sites "$here" "$port"
}

teardown() {
    rm -rf "$shared"
    end_daemons
}

serve() { # NAME ADDRESS PORT [CERTIFICATE]
    start_daemon "$1" python3 -c "$server" "${@:2}"
    wait_until 10 bash -c ": </dev/tcp/$2/$3"
}

# site NAME ANSWER [PLACE]: a site that the web server has.
site() {
    echo "$2" >"answers/$1"
    grep -q "^$1 " served || echo "$1 ${3:-*:$port}" >>served
}

back_up() {
    libexec/lib/what-works note cache >host.json
}

# recover [SETTINGS] [THEN]: runs the step, and sets output to the result. Only a test that sets `hurry` to false waits for sites.
recover() {
    "${hurry:-true}" && sed -i 's/^def usual_wait: .*/def usual_wait: 0;/' libexec/lib/jq/what_works.jq
    { sed '/^cx=/d; /caxton --library/d; /^main "/d' libexec/recover && cat; } >libexec/inside <<END
recovering=\$scratch/recovering facts=host.json rest_mode=back others='[]'
echo '{"pending": []}' >"\$recovering"
touch "\$scratch/missing"
add_checks() { jq -c --slurpfile verdicts <(cat "\$scratch/verdicts.json" 2>/dev/null) '.checks = [\$verdicts[].checks[]]'; }
${1-}
echo "{\"others\": \$others}" >"\$scratch/recovery.json"
check_services
${2:-jq -s '{missing: ., next: []\}' "\$scratch/missing" | add_verdicts | add_checks}
END
    lib=$PWD/libexec/lib run -0 --separate-stderr bash libexec/inside
}

assert_missing() {
    assert_equal "$(jq -r '[.missing[].what] | sort | join(", ")' <<<"$output" | sed -E 's,https?://,,g; s,:[0-9]+/,,g')" "$1"
}

describe_sites() { jq -r -L libexec/lib/recover 'include "sites"; describe_sites' <<<"$output"; }

# age_memory HOURS
age_memory() {
    jq -c --argjson hours "$1" '(.asked_at, .sites[].passed_at) -= $hours * 3600' cache/worked.json >aged
    mv aged cache/worked.json
}

# describe NAME CHECKS
describe() {
    printf 'user: %s\nready_within: 0s\nchecks: {%s}\n' "$(id -un)" "$2" >"services/$1.yaml"
}

# keep_checks_from_dns: cx-health gets only the check crm-app.
keep_checks_from_dns() {
    mkdir -p own/{services,build}
    cp config.yaml own
    (cd own && describe websites "crm-app: {exec: [sh, -c, 'test ! -e $BATS_TEST_TMPDIR/broken || exit 2']}")
    printf '#!/bin/sh\nCX_CONFIG=%s/own/config.yaml exec %s "$@"\n' "$PWD" "$(type -P cx-health)" | install /dev/stdin own/build/cx-health
    export CX_BUILD=$PWD/own/build
}

has_result() { jq -e "[.services[].checks[]] | $1" run-services/results.json; }

@test "what works: a host without curl names its sites as not tried" {
    site shop.test "200 page"
    back_up
    printf '#!/bin/sh\necho "curl: not found" >&2\nexit 127\n' | install /dev/stdin "$shared/curl"
    recover
    assert_missing ""
    assert_json '[.sites[].verdict, (.notes[0] | contains("curl does not run"))]' '["not tried",true]'
}

@test "what works: the records of visits that end at the same moment stay apart" {
    run -0 bash -ec 'source libexec/lib/sites/ask.bash
        work=$PWD
        visit() {
            printf %s "$1"
            touch "begun-$1"
            until [[ -e begun-0 && -e begun-1 ]]; do sleep 0.05; done
            echo
        }
        seq 0 1 | ask_sites'
    assert_output $'0\n1'
}

@test "what works: a site that has broken is missing, and one that is as before, ignored or was broken is not" {
    mkdir -p data-settings/current/files
    echo '{"format": 1, "names": ["ignored.test"]}' >data-settings/current/files/ignored-websites.json
    for name in shop empty shut gone fine ignored circle; do site "$name.test" "200 $(head -c 100000 /dev/zero | tr '\0' x)"; done
    site login.test 401
    site api.test 404
    site broken.test 500
    site www.test "301 http://shop.test:$port/"
    site away.test "302 https://elsewhere.test/"
    back_up
    recover
    assert_missing ""
    assert_regex "$(describe_sites)" "^cx has asked.*broken.test:$port/: failed.*shop.test:$port/: it answers 200"

    site shop.test 502
    site empty.test 200
    site shut.test 403
    site api.test 502
    site ignored.test 502
    site circle.test "302 /"
    sed -i /^gone/d served
    recover

    assert_missing "site api.test, site circle.test, site empty.test, site gone.test, site shop.test, site shut.test, site www.test"
    assert_json '.missing[] | select(.what | contains("shop")) | [(.reason | contains("502")), (.command | contains("--give-up"))]' '[true,true]'
    recover 'echo "{\"pending\": [], \"given_up\": [\"rest-of-host\"]}" >"$recovering"'
    assert_missing ""
}

@test "what works: a site on one address is asked there, and a slow start is waited for, also where it brings the name" {
    local address
    address=$(free_loopback)
    serve other "$address" "$port"
    site shop.test "200 shop" "$address:$port"
    back_up
    stop_daemon other
    recover
    assert_missing "site shop.test"

    cp "$CX_ROOT/libexec/lib/jq/what_works.jq" libexec/lib/jq
    serve other "$address" "$port"
    site shop.test 502
    mv served later
    touch served
    printf '#!/bin/sh\necho 2: eth0 inet %s/24\n' "$address" >"$shared/ip"
    start_daemon fix bash -c 'until grep -q " 502 " other.log; do sleep 0.1; done; echo "200 shop" >fixed; mv fixed answers/shop.test; mv later served'
    hurry=false recover
    assert_missing ""
    assert_regex "$(describe_sites)" "^The sites work"
}

@test "what works: sites are asked once a day, and what failed for more than a day is forgotten" {
    site shop.test "200 shop"
    back_up
    site shop.test 502
    back_up
    assert_equal "$(grep -c GET sites.log)" 1
    for hours in 21:1 4:0; do
        age_memory "${hours%:*}"
        back_up
        assert_equal "$(jq '.worked.sites | length' host.json)" "${hours#*:}"
    done
}

@test "what works: a new site is asked at the next backup, again after an hour if it fails, and is kept while the list can't be read" {
    list_worked() { back_up && jq -r '[.worked.sites | keys[] | scan("[a-z]+[.]test")] | join(" ")' host.json; }
    back_up
    site shop.test "200 shop"
    site slow.test 502
    assert_equal "$(list_worked)" shop.test
    site slow.test "200 page"
    age_memory 2
    assert_equal "$(list_worked)" "shop.test slow.test"

    echo 'exit 1' >>libexec/lib/find-websites
    sed -i /^shop/d served
    assert_equal "$(list_worked)" "shop.test slow.test"
    sed -i /^exit/d libexec/lib/find-websites
    assert_equal "$(list_worked)" slow.test
}

@test "what works: the reason of a failure has the state and the last words of the container, or says that nothing listens" {
    install /dev/stdin "$shared/docker" <<'END'
#!/bin/sh
case "$*" in
    *inspect*" store") echo exited ;;
    logs*" store") echo "no table orders" >&2 ;;
    *) exit 1 ;;
esac
END
    site store.test "200 store" "*:$port docker:store:80"
    site gone.test "200 page" "*:$port docker:gone:80"
    site crm.test "200 crm" "*:$port 127.0.0.1:1"
    back_up
    for name in store gone crm; do site "$name.test" 502; done
    recover
    assert_json '[.missing[].reason | ltrimstr("it answers 502. ")] | join("; ")' \
        "Nothing listens at 127.0.0.1:1; The container gone is not there; The container store is exited: no table orders"
}

# bats test_tags=ci
@test "what works: Traefik takes TLS on each port, and its sites are watched and asked by their own scheme" {
    local proxy_port
    need_traefik
    proxy_port=$(free_port)
    cat >routes.yaml <<END
http:
  routers:
    plain: {rule: "Host(\`plain.test\`)", service: app}
    private: {rule: "Host(\`private.test\`)", service: app, tls: {}}
    api: {rule: "Host(\`api.test\`)", service: app, tls: {}}
  services:
    app: {loadBalancer: {servers: [{url: "http://$here:$port"}]}}
END
    start_daemon traefik "$TRAEFIK" --global.checkNewVersion=false --entryPoints.web.address="$here:$proxy_port" --providers.file.filename=routes.yaml
    wait_until 60 curl --fail --header 'Host: plain.test' "http://$here:$proxy_port/"
    site plain.test "200 page" "*:$proxy_port"
    site private.test "200 page" "*:$proxy_port"
    site api.test 404 "*:$proxy_port"
    back_up
    recover
    assert_json '[.sites[] | "\(.site | sub(":[0-9]+/"; "")) \(.verdict)"] | join(", ")' "https://api.test passed, http://plain.test passed, https://private.test passed"
    run -0 bash -c 'for file in common.sh lib/{core/owner,sites/checks}.bash; do source "libexec/$file"; done
        curl() { command -p curl --noproxy "*" --connect-to "::$0:" "$@"; }
        for name in plain api; do visit_site "$name.test" "$name.test $1"; done' "$here" "$proxy_port"
    assert_output "200 http://plain.test:$proxy_port/"$'\n'"404 https://api.test:$proxy_port/ private"

    stop_daemon sites
    recover
    assert_missing "site plain.test, site api.test, site private.test"
}

@test "what works: another certificate is missing, an expired one is a note, and one that was never trusted is neither" {
    local name tls_port
    tls_port=$(free_port)
    certify() { # FILE NAME DAYS
        openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$2" -keyout "$1" 2>/dev/null |
            openssl x509 -req -CA "$shared/ca" -CAkey ca.key -days "$3" >certificate 2>/dev/null
        cat certificate >>"$1"
    }
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out "$shared/ca" 2>/dev/null
    chmod 644 "$shared/ca"
    sed -i "2s,\$, --cacert $shared/ca," "$shared/curl"
    certify good shop.test 1
    certify other other.test 1
    certify expired shop.test -1
    site shop.test "200 shop" "*:$tls_port"
    site untrusted.test "200 page" "*:$tls_port"
    describe websites "far: {http: 'https://far.test:$tls_port/'}"
    serve tls "$here" "$tls_port" good
    back_up

    for name in other:failed expired:expired; do
        stop_daemon tls
        serve tls "$here" "$tls_port" "${name%:*}"
        recover
        assert_json '[.sites[].verdict]' "[\"${name#*:}\",\"passed\"]"
        assert_missing "$([[ $name == expired* ]] || echo site shop.test)"
    done
}

@test "what works: a watched site is asked as its check says, and only those that pass are silenced after a move" {
    echo 'Token: open "up"' >headers
    site shop.test "200 our shop"
    site admin.test "401 login"
    site crm.test 401
    describe websites "shop: {http: 'http://shop.test:$port/', text: our shop}, admin: {http: 'http://admin.test:$port/', headers_file: $PWD/headers},
        crm: {http: 'http://crm.test:$port/', status: [200, 401]}, crm-app: {exec: [/bin/true]},
        far: {http: 'http://far.test:1/'}"
    keep_checks_from_dns
    back_up
    recover "" list_passed_site_checks
    assert_equal "$(xargs <<<"$output")" "websites.admin websites.crm websites.shop"

    site shop.test "200 welcome to nginx"
    touch broken
    recover "" list_passed_site_checks
    assert_output '"websites.admin"'
    recover
    assert_missing "site shop.test"
}

@test "what works: a check that has passed in the last day counts, but not while another host is awaited, or without a record" {
    describe shop "page: {exec: [sh, -c, 'cat $PWD/error && exit 2; exit 0'], interval: 1s}, never: {exec: [sh, -c, 'exit 2']}"
    start_daemon checks cx-health run-checks
    wait_until 20 has_result 'length == 2'
    echo 'no pg_hba.conf entry' >error
    wait_until 20 has_result 'all(.status != "ok")'
    back_up
    stop_daemon checks
    rm run-services/results.json
    start_daemon checks cx-health run-checks # as after a boot
    wait_until 20 has_result 'length == 2'
    back_up

    recover
    assert_missing "check page of shop"
    assert_json '.missing[0].reason | contains("pg_hba")' true
    for settings in "others='[\"db\"]'" "facts=/dev/null" "rest_mode=none"; do
        recover "$settings"
        assert_json '[.missing, any(.notes[]; contains("pg_hba"))]' '[[],true]'
    done
    recover "option[rehearse]=true others='[\"db\"]'"
    assert_missing "check page of shop"
    recover "option[rehearse]=true rest_mode=none"
    assert_missing "check never of shop, check page of shop"

    echo 'connection to server at "db" failed: Network is unreachable' >error
    recover "option[rehearse]=true"
    assert_json '[.missing, (.checks[] | select(.name == "page").verdict)]' '[[],"not tried"]'
    recover
    assert_missing "check page of shop"
}
