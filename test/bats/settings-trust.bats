#!/usr/bin/env bats
# Root's pinned trust in a living cluster: it follows the CA, and not the node's files.
# bats file_tags=long

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CLUSTER_DIR=$PWD/c CX_CLUSTER_BASE=$CX_NETWORK CX_CLUSTER_WATCH=no
    url=https://$CX_NETWORK.11:8443
    local-cluster up --nodes 2 >/dev/null
    eval "$(local-cluster env node-1)"
    ca=$(cx-config get ca_dir --raw)
    pinned=c/node-2/data-settings/trust
}

teardown() {
    end_daemons
    local-cluster down --timeout 5
}

on() { local-cluster exec "$1" -- "${@:2}"; }
fingerprints() { cx-ca show "$1" | jq -r '[.items[].fingerprint_sha256] | join(" ")'; }
is_revoked() { [[ $(cx-ca verify --ca-cert "$pinned/ca.crt" --cert "$1/operator.crt" | jq -r .code) == revoked ]]; }
node_has_list() { cmp -s "$ca/crl.pem" c/node-2/certs/crl.pem; }
is_asking_ca() { [[ -n $(ss -Htn state established dst "${url#https://}") ]]; }
uses_version() { [[ $(on "$1" cx-config sync | jq .version) == "$2" ]]; }

# serve NUMBER [OPTION…]: the CA answers at the address of that node.
serve() {
    rm -f ca.log
    start_daemon ca cx-ca serve --listen "$CX_NETWORK.1$1:8443" "${@:2}"
    wait_until 10 grep -qs '"event":"ready"' ca.log
}

set_ca_url() {
    sed -i '/^ca_url:/d' c/node-*/etc/config.yaml
    echo "ca_url: $url" | tee -a c/node-*/etc/config.yaml >/dev/null
}

# apply_as PERSON: a first version, with a secret.
apply_as() {
    mkdir -p settings/secrets
    echo swordfish >settings/secrets/password
    CX_CERT_DIR=$PWD/$1 cx-config apply settings
}

@test "root takes revocations from the CA and the node, but no other CA and no older list; it finds a CA that has moved" {
    local name
    set_ca_url
    serve 1
    for name in alice bob; do cx-ca issue --operator $name --role owner --output $name; done
    CX_CERT_DIR=$PWD/alice cx-node status --node node-2
    cx-ca revoke --operator alice
    cp "$ca/crl.pem" older.pem
    CX_CERT_DIR=$PWD/alice run ! cx-config step node-2 -- true
    # A sync of node-1 may have told alice's own tool first. Then only bob's order reaches root on node-2.
    CX_CERT_DIR=$PWD/bob cx-config step node-2 -- true
    is_revoked alice
    node_has_list
    CX_CERT_DIR=$PWD/alice run ! cx-node status --node node-2

    stop_daemon ca
    cx-ca revoke --operator bob
    cp "$ca/crl.pem" c/node-2/certs/crl.pem
    run --separate-stderr on 2 cx-config sync
    assert_json '.ca_error != null' true
    is_revoked bob
    grep -rq '"event":"ca_unreachable"' c/node-2

    # A file of the node without news does not compete for the lock.
    run --separate-stderr flock "$pinned/.lock" local-cluster exec 2 -- cx-config sync
    assert_json '.ca_error | startswith("the CA at")' true

    # The node's files name another CA, whose server answers at ca_url.
    cp -r "$pinned" expected
    cp c/node-2/certs/ca.crt right.crt
    cx-ca init --ca-dir other
    start_daemon other cx-ca serve --ca-dir other --listen "${url#https://}"
    wait_until 10 grep -qs '"event":"ready"' other.log
    cat other/ca.crt >>c/node-2/certs/ca.crt
    cp older.pem c/node-2/certs/crl.pem
    run --separate-stderr on 2 cx-config sync
    assert_json '.ca_error | test("another CA")' true
    rm c/node-2/certs/crl.pem
    mkfifo c/node-2/certs/crl.pem
    cp right.crt c/node-2/certs/ca.crt
    on 2 cx-config sync --timeout 20s
    rm c/node-2/certs/crl.pem
    cmp expected/ca.crt "$pinned/ca.crt"
    cmp expected/crl.pem "$pinned/crl.pem"

    serve 2
    run --separate-stderr on 2 cx-config sync
    assert_json .ca_error null
    assert_equal "$(on 2 cx-config get ca_url --raw)" "https://$CX_NETWORK.12:8443"
    run --separate-stderr on 2 cx-ca refresh --force
    assert_json '[.ok, .changed]' '[true,true]'
    run --separate-stderr on 2 cx-ca token create --ca-dir "$ca" --node-id node-3
    assert_json .url "https://$CX_NETWORK.12:8443"

    stop_daemon other
    stop_daemon ca
    serve 1
    on 2 cx-config sync
    assert_equal "$(on 2 cx-config get ca_url --raw)" "$url"
}

@test "the owner's certificate expires and the CA is rotated: a host that joins afterwards gets the settings" {
    local number seconds
    has_expired() { ! cx-ca verify --cert brief/operator.crt >/dev/null; }
    set_ca_url
    # apply renews a certificate that ends so soon. The new one must outlast the apply, whose time depends on the load.
    for seconds in 8 32 96; do
        serve 1 --validity ${seconds}s
        rm -rf brief
        cx-ca issue --operator brief --role owner --validity 1s --output brief
        run apply_as brief
        stop_daemon ca
        ((status != 0)) && [[ $output == *expired* ]] || break
    done
    assert_success
    serve 1
    wait_until $((seconds * 2)) has_expired

    # Without CX_REMOTE and ssh, only signed orders reach the other host.
    mkdir bin
    ln -s /bin/false bin/ssh
    run --separate-stderr env -u CX_REMOTE PATH="$PWD/bin:$PATH" rotate-ca --reload-delay 0s --yes
    assert_success
    validate_schema --lines procedure-record
    assert_equal "$(cx-ca verify --cert "$CX_CERT_DIR/operator.crt" | jq -c '[.valid, .owner]')" '[true,true]'
    for number in 1 2; do cmp "$ca/ca.crt" "c/node-$number/data-settings/trust/ca.crt"; done

    stop_daemon ca
    local-cluster up --nodes 3
    wait_until 20 uses_version 3 1
    cmp settings/secrets/password c/node-3/data-settings/current/secrets/password
}

# bats test_tags=night
@test "without ca_url, rotate-ca has the settings countersigned, and keeps the old CA until they are" {
    cx-ca issue --operator gone --role owner --output gone
    apply_as gone
    cx-ca revoke --operator gone --reason key_compromise

    run -1 --separate-stderr rotate-ca --reload-delay 0s --yes
    [[ $stderr == *"does not countersign version 1"* ]]
    assert_equal "$(cx-ca authority status | jq -r .state)" switched

    echo changed >settings/secrets/password
    cx-config apply settings
    rotate-ca --resume
    run --separate-stderr on 2 cx-config sync
    assert_json '[.version, .countersigned_by]' "[2,$(cx-ca authority status | jq '.authorities[0].key_sha256')]"
    cmp "$ca/ca.crt" "$pinned/ca.crt"
    assert_equal "$(on 2 cx-config get ca_url --raw)" ""
}

# bats test_tags=night
@test "a node gets revocations at a sync, and soon after a start at which the CA came later" {
    local name started
    set_ca_url
    for name in alice bob; do cx-ca issue --operator $name --role owner --output $name; done
    kill "$(local-cluster status | jq '.nodes[1].settings.pid')"
    wait_until 10 flock -n "$pinned/../follow.lock" true
    cx-ca revoke --operator alice
    rm "$pinned/../state.json"
    started=$SECONDS
    start_daemon follower cx-config follow --config c/node-2/etc/config.yaml
    wait_until 20 jq -e '.synced_at and .ca_error' "$pinned/../state.json"
    serve 2 # not at ca_url, where a poke of the node would find it, too
    wait_until 15 node_has_list
    ((SECONDS - started < 55)) # it was not the sync of every minute

    cx-ca revoke --operator bob
    on 2 cx-config sync
    node_has_list
}

# bats test_tags=night
@test "an answer of the CA is dropped when root has pinned another CA meanwhile" {
    local sync
    set_ca_url
    serve 1
    cx-ca init --ca-dir other
    kill -STOP "$(pid_of ca)"
    on 2 cx-config sync 3>&- &
    sync=$!
    wait_until 10 is_asking_ca
    cp other/ca.crt "$pinned/ca.crt"
    kill -CONT "$(pid_of ca)"
    wait "$sync"
    cmp other/ca.crt "$pinned/ca.crt"
}
