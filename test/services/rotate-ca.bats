#!/usr/bin/env bats
# rotate-ca: the CA of a living cluster is replaced. nginx and haproxy use its certificates, and check those of their clients.
# bats file_tags=long

load ../bats/common
load ../bats/load

setup() {
    ((EUID == 0)) || skip "only root gives files to other users"
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CLUSTER_DIR=$PWD/c CX_CLUSTER_BASE=$CX_NETWORK
    url=https://$CX_NETWORK.11:8443
}

teardown() {
    [[ ! -d load ]] || touch load/stop
    end_daemons
    [[ ! -e c/cluster.json ]] || local-cluster down --timeout 5
}

up() {
    local-cluster up --nodes "$1" >/dev/null
    eval "$(local-cluster env node-1)"
}

serve() {
    echo "ca_url: $url" >>"$CX_CONFIG"
    start_daemon ca cx-ca serve --listen "${url#https://}"
    wait_until 10 grep -q ready ca.log
}

# certify NAME NUMBER SIGNAL: a service on that node, with its files in the folder NAME. The signal reloads it.
certify() {
    local folder=$PWD/$1
    mkdir -p "c/node-$2/etc/services"
    echo "certificate: {names: [$CX_NETWORK.1$2], certificate: $folder/tls.pem, key: $folder/tls.pem, ca: $folder/ca.crt,
        crl: $folder/crl.pem, reload: [sh, -c, '! test -e $folder/pid || pkill -$3 -F $folder/pid']}" >"c/node-$2/etc/services/$1.yaml"
    cx-ca token create --service "$1" --san "$CX_NETWORK.1$2" | jq -r .token | local-cluster exec "$2" -- cx-ca certify "$1" --token-file -
}

# start_services: haproxy on node-3 passes requests on to nginx on node-2. Each checks the other.
start_services() {
    "$CX_ROOT/scripts/setup" services
    certify nginx 2 HUP
    certify haproxy 3 USR2
    cat >nginx/conf <<END
daemon off; pid $PWD/nginx/pid; events {}
http { access_log off; server {
    listen $CX_NETWORK.12:4443 ssl; ssl_certificate tls.pem; ssl_certificate_key tls.pem;
    ssl_verify_client on; ssl_client_certificate ca.crt; ssl_crl crl.pem;
    location / { return 200; }
} }
END
    cat >haproxy/conf <<END
listen shop
    mode http
    retries 0
    option httpclose
    bind $CX_NETWORK.13:4443 ssl crt haproxy/tls.pem ca-file haproxy/ca.crt crl-file haproxy/crl.pem verify required
    server nginx $CX_NETWORK.12:4443 ssl crt haproxy/tls.pem ca-file haproxy/ca.crt verify required no-ssl-reuse
END
    start_daemon nginx nginx -e stderr -c "$PWD/nginx/conf"
    start_daemon haproxy haproxy -W -f haproxy/conf -p haproxy/pid
    wait_until 20 asks c/operator "https://$CX_NETWORK.13:4443/"
}

# asks FOLDER URL: the server accepts the certificate of that folder.
asks() { curl -fsS --max-time 10 --insecure --cert "$1/operator.crt" --key "$1/operator.key" "$2"; }
pids() { cx-node status --all | jq -c '[.nodes[].pid]'; }
agents_are() { [[ $(cx-agents list --all | jq -r '[.agents[] | "\(.id):\(.state)"] | unique | join(" ")') == "$1" ]]; }

@test "three nodes and two services under load: no connection fails, and nobody trusts the old root afterwards" {
    local urls=("https://$CX_NETWORK".1{2,3}:4443/ "https://$CX_NETWORK".1{1,2,3}:8080/healthz) number address processes
    up 3
    serve
    start_services
    for number in 1 2 3; do
        jq -n --arg id "counter-$number" --arg program "$CX_ROOT/share/agents/counter" '{id: $id, command: [$program]}' |
            cx-agents deploy --node "node-$number" -
    done
    cp -r c/operator old
    processes=$(pids)
    start_load "$PWD/load" 10 ca counter-1/node-2 counter-2/node-3 counter-3/node-1 3>&-
    start_daemon client /usr/bin/python3 "$BATS_TEST_DIRNAME/tls_load.py" c/operator load/stop "${urls[@]}"

    run --separate-stderr caxton security rotate-ca --yes
    assert_success
    validate_schema --lines procedure-record

    loads_are_whole c '.sent > 100 and .failed + .lost + .twice == 0'
    wait_until 30 test -s client.log
    run cat client.log
    echo "# $output" >&3
    assert_json '[.good > 100, .failures, .issuers]' '[true,[],[2,2,2,2,2]]'
    run -1 grep -r -e tls_refused -e certificates_bad -e bad_file c/node-*/log ca.log
    assert_equal "$(pids)" "$processes"
    for address in "${urls[@]}" "$url/ca.crt"; do
        asks c/operator "$address"
        run ! asks old "$address"
    done
    run -1 grep -rlF --include=ca.crt -e "$(tail -n 3 old/ca.crt | head -n 1)" c nginx haproxy
}

@test "without a person's certificate to sign the agents again, it does not begin" {
    up 1
    cx-agents deploy - <<<'{"id": "roams", "command": ["cat"], "protocol": "lines", "placement": "any"}'
    rm c/node-1/certs/operator.*

    run --separate-stderr -77 env -u CX_CERT_DIR -u SUDO_USER HOME="$PWD" rotate-ca --yes

    assert_error permission
    assert_equal "$(cx-ca authority status | jq -r .state)" single
}

# bats test_tags=night
@test "killed in every round, it is resumed; agents that were deployed before survive a restart" {
    local moment resume=() id
    up 2
    for id in kept removed resting; do
        cx-agents deploy - <<<"{\"id\": \"$id\", \"command\": [\"cat\"], \"protocol\": \"lines\", \"placement\": \"any\"}"
    done
    cx-agents suspend --all resting
    cx-agents remove --force removed
    for moment in trust.*add_authority trust.*node-2 renew.*switch renew.*node-2 renew.*endorse retire.*retire_ retire.*node-2; do
        : >rotate.log
        start_daemon rotate rotate-ca --yes --reload-delay 0s "${resume[@]}"
        wait_until 60 grep -q "\"phase\":\"$moment" rotate.log
        end_daemons
        cx-node status --all >/dev/null
        resume=(--resume)
    done
    rotate-ca --resume

    assert_equal "$(grep authority_added c/node-1/certs/ca/audit.log | tail -n 1 | jq .fingerprint_sha256)" \
        "$(cx-ca show c/node-2/certs/ca.crt | jq '.items[].fingerprint_sha256')"
    local-cluster restart node-1
    local-cluster restart node-2
    wait_until 60 agents_are "kept:running resting:suspended"
    run -1 grep -r agent_unreadable c/node-*/log
}

# bats test_tags=night
@test "it waits for a host that is away, and for a colleague, whose certificate follows by itself" {
    up 2
    serve
    cx-ca issue --operator bob --role viewer --output bob/.config/caxton
    as_bob() { env -u CX_CERT_DIR -u SUDO_USER HOME="$PWD/bob" cx-node status --all >/dev/null; }

    run -75 --separate-stderr rotate-ca --yes --reload-delay 0s
    [[ $stderr == *"operator bob"* ]]
    CX_REMOTE=false run -1 rotate-ca --resume
    assert_equal "$(cx-ca authority status | jq -r .state)" added
    run -75 rotate-ca --resume
    as_bob
    rotate-ca --resume
    as_bob
    cx-ca verify --cert bob/.config/caxton/operator.crt
}

# bats test_tags=night
@test "an agent that a thief of the old key has deployed is not signed again" {
    up 1
    cp -r c/node-1/certs/ca stolen
    cx-ca issue --ca-dir stolen --operator thief --role admin --output thief
    CX_CERT_DIR=$PWD/thief cx-agents deploy - <<<'{"id": "spy", "command": ["cat"], "protocol": "lines", "placement": "any"}'
    run -1 --separate-stderr rotate-ca --yes --reload-delay 0s
    [[ $stderr == *spy*thief* ]]
    cx-agents remove --force spy
    rotate-ca --resume
}

@test "a root that ends within a year is a warning, and an alert" {
    CX_CLUSTER_WATCH=yes up 1
    run cx-health certs
    assert_json '.checks[] | select(.name == "ca_expiry").status' ok
    rotate-ca --yes --validity 360d --reload-delay 0s
    run cx-health certs
    validate_schema cx-health-certs
    assert_json '.checks[] | select(.name == "ca_expiry").status' warning
    local-cluster restart node-1 watch
    wait_until 60 grep -r 'ca_expiring' c/node-1/log
}

# bats test_tags=night
@test "doc/certificates.md works as it stands" {
    up 2
    serve
    mkdir bin
    ln -s /bin/true bin/systemctl
    caxton edit services/shop --from - <<<'{hosts: [node-1], unit: shop.service}'
    {
        sed -n '/^```sh/,/^```$/{/^```/!p}' "$CX_ROOT/doc/certificates.md"
        sed -n '/^```sh/,/^```$/{/^```/!p}' "$CX_ROOT/doc/reference/certificates.md"
    } | add_yes |
        sed "s,^sudo ,,; s,/etc/shop,$PWD/shop,; s,/etc/caxton/certs,c/node-1/certs,; s,/etc/caxton,c/node-1/etc,
             s,https://ca-host:8443,$url,; s,--cluster caxton,--cluster local," >page
    PATH=$PWD/bin:$PATH bash -ex -o pipefail page

    openssl verify -CAfile root/root.crt -untrusted shop/tls.crt -verify_hostname shop.internal shop/tls.crt
    run -64 rotate-ca --dry-run # that would leave the offline root
    local-cluster restart node-2
    local-cluster up --nodes 3
    cx-health certs --all
}
