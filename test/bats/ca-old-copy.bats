#!/usr/bin/env bats
# A CA whose directory is put back from an old copy, or was written by an earlier release.

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
    [[ ! -e cluster ]] || local-cluster down --dir cluster --purge >/dev/null || true
    end_daemons
}

# start_cluster COUNT: sets ca to the CA's directory. eve and bob are administrators, and `copy` knows both as valid.
start_cluster() {
    local name
    local-cluster up --no-watch --nodes "$1" --dir "$PWD/cluster" --base "$CX_NETWORK" >/dev/null
    eval "$(local-cluster env node-1 --dir "$PWD/cluster")"
    ca=$(cx-config get ca_dir --raw)
    for name in eve bob; do
        cx-ca issue --operator $name --role admin --output $name >/dev/null
    done
    cp -a "$ca" copy
}

put_back() {
    find "$ca" -mindepth 1 -delete
    cp -a copy/. "$ca"
}

# reads NAME NODE: curl, because cx itself would refuse to show a revoked certificate.
reads() {
    curl --silent --fail --insecure --cert "$1/operator.crt" --key "$1/operator.key" "https://$CX_NETWORK.1${2#node-}:8080/api/v1/node" >/dev/null
}

# is_refused NAME NODE: while that node lets others in.
is_refused() {
    cx-node status --node "$2" >/dev/null && ! reads "$@"
}

# alone COMMAND…: cx-ca as on a host that reaches no node.
alone() {
    CX_CONFIG=/dev/null cx-ca "$@" --ca-dir "$ca"
}

@test "old copy: what only another node knows stays revoked, and a later revocation reaches every node" {
    start_cluster 2
    cx-ca token create --hosts 1 --url https://ca.invalid:8443 >/dev/null
    cp -a "$ca/." copy
    cx-ca revoke --operator eve --reason key_compromise >/dev/null
    caxton security distribute-crl --nodes node-2 >/dev/null
    put_back

    run --separate-stderr cx-ca renew --cert eve/operator.crt --key eve/operator.key --force --dry-run
    assert_error revoked
    run --separate-stderr cx-ca renew --cert eve/operator.crt --key eve/operator.key --force
    assert_error revoked
    run --separate-stderr cx-ca issue --operator eve --role admin --output eve
    assert_error revoked
    assert_equal "$(cx-ca token list | jq .count)" 0

    reads bob node-1
    cx-ca revoke --operator bob >/dev/null
    run --separate-stderr caxton security distribute-crl
    assert_success
    validate_schema distribute-crl
    assert_json .revoked 2
    for node in node-1 node-2; do
        is_refused eve $node
        is_refused bob $node
    done
    cx-ca audit verify
}

# bats test_tags=long
@test "old copy: a node takes no list that lacks one of its revocations, whatever its number" {
    start_cluster 2
    cx-ca revoke --operator eve >/dev/null
    caxton security distribute-crl >/dev/null
    put_back

    alone crl --force >/dev/null
    alone crl --force >/dev/null
    run --separate-stderr cx-node revocations "$ca/crl.pem" --all
    assert_success
    validate_schema cx-node-revocations
    assert_json .changed false
    alone revoke --operator bob >/dev/null
    run --separate-stderr cx-node revocations "$ca/crl.pem" --all
    assert_failure 1
    assert_json '[.nodes[].ok]' '[false,false]'
    # Nor do the other ways by which a list reaches a node's directory.
    alone issue --node-id node-2 --output cluster/node-2/certs >/dev/null
    alone crl --output cluster/node-1/certs/crl.pem >/dev/null
    for node in node-1 node-2; do
        openssl crl -in cluster/$node/certs/crl.pem -noout -text | grep -q "$(openssl x509 -in eve/operator.crt -noout -serial | cut -d= -f2)"
    done
}

# bats test_tags=long
@test "old copy: distribute-crl merges the list of a node that is down, and fails if it can't get it" {
    start_cluster 2
    cx-ca revoke --operator eve >/dev/null
    caxton security distribute-crl --nodes node-2 >/dev/null
    local-cluster stop node-2 node >/dev/null
    put_back
    cx-ca revoke --operator bob >/dev/null

    CX_REMOTE=false run --separate-stderr caxton security distribute-crl --nodes node-1,node-2
    assert_failure 1
    assert_json '[.nodes[].ok]' '[true,false]'
    run --separate-stderr caxton security distribute-crl --nodes node-1,node-2
    assert_success
    assert_json .revoked 2
    is_refused eve node-1
    cmp "$ca/crl.pem" cluster/node-2/certs/crl.pem
}

# bats test_tags=long
@test "old copy: a node that got its certificate after the copy can be revoked by its name" {
    start_cluster 2
    cx-ca renew --cert cluster/node-2/certs/node.crt --key cluster/node-2/certs/node.key --force >/dev/null
    put_back

    run --separate-stderr cx-ca revoke --node-id node-2
    assert_success
    assert_json .count 2
    run --separate-stderr cx-ca verify --cert cluster/node-2/certs/node.crt
    assert_json .code revoked
}

@test "old copy: the list of the CA's own host counts without any daemon, and an unknown successor is not renewed" {
    export CX_CONFIG=$PWD/config.yaml
    ca=$PWD/ca
    printf '%s\n' "cert_dir: $PWD/certs" "ca_dir: $ca" "run_dir: $PWD/run" "api_addr: $(free_loopback):8080" >config.yaml
    cx-ca init --cluster caxton >/dev/null
    cx-ca issue --node-id node-1 --output certs >/dev/null
    cx-ca issue --operator eve --role admin --output eve >/dev/null
    cx-ca issue --operator bob --role admin --output bob >/dev/null
    cp -a ca copy
    cx-ca renew --cert bob/operator.crt --key bob/operator.key --force >/dev/null
    cx-ca revoke --operator eve >/dev/null
    cx-ca crl --output certs/crl.pem >/dev/null
    put_back

    run --separate-stderr cx-ca renew --cert eve/operator.crt --key eve/operator.key --force
    assert_error revoked
    run --separate-stderr cx-ca revoke --operator bob
    assert_json .crl_number 3
    [[ $stderr == *"--serial"* ]]
    run --separate-stderr cx-ca renew --cert bob/operator.crt --key bob/operator.key --force
    assert_error revoked
}

@test "a CA of the first release is read, and tried with --dry-run, without a change of its files" {
    local before
    export CX_CONFIG=/dev/null
    cx-ca init --cluster prod --ca-dir ca >/dev/null
    cx-ca issue --ca-dir ca --node-id node-1 --output certs >/dev/null
    cx-ca token create --ca-dir ca --node-id node-2 --url https://ca.invalid:8443 >/dev/null
    /usr/bin/python3 - <<'END'
import sqlite3
db = sqlite3.connect("ca/ca.db")
db.executescript("""ALTER TABLE tokens DROP COLUMN hosts; ALTER TABLE tokens DROP COLUMN joined;
                    ALTER TABLE issued DROP COLUMN token_id; PRAGMA user_version = 1""")
db.close()
END
    before=$(sha256sum ca/ca.db ca/audit.log)

    run -0 --separate-stderr cx-ca list --ca-dir ca
    assert_json '[.certificates[].name]' '["node-1"]'
    run -0 --separate-stderr cx-ca token list --ca-dir ca
    assert_json '[.tokens[] | [.node_id, .hosts, .joined]]' '[["node-2",1,0]]'
    run -0 cx-ca verify --ca-dir ca --cert certs/node.crt
    run -0 cx-ca audit verify --ca-dir ca
    run -0 cx-ca revoke --ca-dir ca --node-id node-1 --dry-run
    assert_equal "$(sha256sum ca/ca.db ca/audit.log)" "$before"
}

@test "a user who does not own the CA is told whose it is, and to run the command as root" {
    local words shared
    ((EUID == 0)) || skip "only root becomes another user"
    shared=$(mktemp -d /tmp/cx-test-ca-XXXXXX)
    chmod 755 "$shared"
    share_programs "$shared/programs"
    install -d -o daemon "$shared/ca"
    cx-ca init --cluster prod --ca-dir "$shared/ca" >/dev/null
    for words in list "token create --node-id n" "crl --dry-run"; do
        # shellcheck disable=SC2086 # words
        run --separate-stderr setpriv --reuid 65534 --regid 65534 --clear-groups cx-ca $words --ca-dir "$shared/ca" --config /dev/null
        assert_error permission
        [[ $(jq -r .error.hint <<<"$stderr") == *daemon*root* ]] || fail "$words: $stderr"
    done
    rm -rf "$shared"
}
