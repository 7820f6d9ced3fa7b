#!/usr/bin/env bats
# cx-ca and the files of other programs: names, owners, modes and links stay, and a message names the real cause.

load ../bats/common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml
    echo 'cluster: prod' >config.yaml
    cx-ca init --ca-dir ca --validity 20d
    issue --san DNS:www.example.com
}

issue() { cx-ca issue --ca-dir ca --node-id web --output web "$@"; }
renew() { cx-ca renew --cert web/node.crt --key web/node.key "$@"; }
names() { openssl x509 -in web/node.crt -noout -ext subjectAltName; }

# serve: sets url. curl checks the address in the server's certificate.
serve() {
    url=https://$(free_loopback):8443
    start_daemon serve cx-ca serve --ca-dir ca --listen "${url#https://}"
    wait_until 10 curl -fsS --noproxy '*' --cacert ca/ca.crt "$url/ca.crt"
}

@test "a renewal that can't add time changes nothing and names the CA's end, here and at a server that curl trusts" {
    local way
    serve
    cp web/node.crt before
    for way in --ca-dir=ca "--url=$url"; do
        run --separate-stderr renew "$way"
        assert_success
        assert_json .changed false
        [[ $stderr == *"CA ends on $(jq -r '.not_after[:10]' <<<"$output")"* ]]
        cmp before web/node.crt
    done
    [[ $(renew --ca-dir ca --force | jq .changed) == true ]]
}

@test "a CA whose clock is before its own start signs nothing" {
    need faketime
    run --separate-stderr faketime 2020-01-01 cx-ca issue --ca-dir ca --node-id old --output old
    assert_error cert_invalid
    [[ $stderr == *clock* && ! -e old/node.crt ]]
}

@test "issue without --san keeps the names; with other names it says which are lost" {
    [[ $(issue | jq .changed) == false ]]
    issue --new-key
    [[ $(names) == *www.example.com* ]]
    run --separate-stderr issue --san DNS:shop.example.com
    [[ $stderr == *www.example.com* && $(names) != *www.example.com* ]]
}

@test "a group may read a key, and a new key keeps owner and mode, unless all could read it" {
    ((EUID == 0)) || skip "only root gives files away"
    chown nobody:daemon web/node.key
    chmod 640 web/node.key
    renew --ca-dir ca --force
    issue --new-key
    assert_equal "$(stat -c '%U:%G %a' web/node.key)" 'nobody:daemon 640'

    chmod 644 web/node.key
    run --separate-stderr renew --ca-dir ca --force
    assert_error permission
    issue --new-key
    assert_equal "$(stat -c %a web/node.key)" 600
}

@test "our own links to a certificate and a key are followed, those of another user are not" {
    mkdir real
    mv web/node.{crt,key} real
    ln -s ../real/node.{crt,key} web
    issue --new-key
    renew --ca-dir ca --force
    [[ -L web/node.crt && -L web/node.key ]]
    cx-ca verify --ca-dir ca --cert real/node.crt --key real/node.key

    ((EUID == 0)) || return 0
    cp -r real before
    chown -h nobody web/node.{crt,key}
    run renew --ca-dir ca --force
    assert_failure
    issue --new-key
    diff -r before real
}

@test "a passphrase comes from stdin or a pipe, but not for serve, which needs it again" {
    echo secret | cx-ca init --ca-dir sealed --passphrase-file -
    cx-ca issue --ca-dir sealed --passphrase-file <(echo secret) --node-id a --output a
    run --separate-stderr cx-ca serve --ca-dir sealed --passphrase-file - <<<secret
    assert_failure 64
}

@test "the refusal of a short RSA key says which length is accepted" {
    openssl req -newkey rsa:1024 -nodes -keyout short.key -subj /CN=short -out short.csr
    run cx-ca sign --ca-dir ca short.csr
    assert_failure
    assert_output --partial 2048
}

@test "a full disk of the CA is called so" {
    mkdir small
    unshare --mount mount -t tmpfs none small || skip "no mounts here"
    run unshare --mount sh -c 'mount -t tmpfs -o size=300k none small && cx-ca init --ca-dir small/ca
        cat /dev/zero >small/fill 2>/dev/null
        cx-ca issue --ca-dir small/ca --node-id a --output a'
    assert_failure
    assert_output --partial 'No space left on device'
}
