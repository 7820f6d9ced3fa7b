#!/usr/bin/env bats
# The role owner, the CA's countersignature, and what root pins when a host opts in.
# bats file_tags=default

bats_require_minimum_version 1.5.0

setup() {
    load common
    cd "$BATS_TEST_TMPDIR" || return
    address=$(free_loopback)
    url=https://$address:8443
    export CX_CONFIG=$PWD/first/config.yaml
    make_config first
    cx-ca init >/dev/null
    ca=$(cx-config get ca_dir --raw)
    cx-ca issue --node-id first --output first/certs >/dev/null
}

make_config() {
    mkdir -p "$1"/{data,run,ca}
    printf '%s\n' "cluster: prod" "node_id: $1" "ca_url: $url" "cert_dir: $PWD/$1/certs" "data_dir: $PWD/$1/data" \
        "run_dir: $PWD/$1/run" "log_dir: $PWD/$1/run" >"$1/config.yaml"
}

# add_host: `web`, a host without the CA.
add_host() {
    make_config web
    cx-ca issue --node-id web --output web/certs >/dev/null
}

on_web() { CX_CONFIG=$PWD/web/config.yaml "$@"; }

# serve [ADDRESS]
serve() {
    rm -f serve.log
    start_daemon serve cx-ca serve --listen "${1:-$address}:8443"
    wait_until 10 grep -qs '"event":"ready"' serve.log
}

fingerprints() { cx-ca show "$1" | jq -r '[.items[].fingerprint_sha256] | join(" ")'; }
is_owner() { [[ $(cx-ca show "$1" | jq '.items[0].identity.owner') == true ]]; }
issue() { cx-ca issue --operator "$1" --role "$2" --output "$1" "${@:3}"; }

# order_of PERSON [TEXT]: prints {"order"}.
order_of() {
    local text=${2:-'{"kind":"settings","cluster":"prod","version":1}'}
    jq -nc --arg text "$text" --arg certificate "$(openssl x509 -in "$1/operator.crt" -outform DER | base64 -w0)" \
        --arg signature "$(printf 'cx order 1\n%s' "$text" | openssl dgst -sha256 -sign "$1/operator.key" | base64 -w0)" \
        '{order: {$text, $certificate, $signature}}'
}

countersign() { curl -sS --cacert "$ca/ca.crt" --json "$1" "$url/countersign"; }

# assert_refused CODE BODY
assert_refused() {
    run countersign "$2"
    assert_json .error.code "$1"
}

@test "tables and the CA's audit log call an owner an owner, and programs read what they did" {
    issue alice owner
    issue bob admin
    run cx-ca list --table
    assert_line --regexp ' alice +owner '
    assert_line --regexp ' bob +admin '
    refute_output --partial OWNER
    run cx-ca show --table alice/operator.crt
    assert_output --regexp 'role[=:] *owner'
    run cx-ca list
    assert_json '[.certificates[] | select(.name == "alice") | .role, .owner]' '["admin",true]'
    run jq -c 'select(.name == "alice") | [.role, .owner]' "$ca/audit.log"
    assert_output '["owner",true]'
}

@test "an owner is an admin with a key of its own; renewal keeps the role, and a lower role revokes it" {
    local serial
    issue alice admin
    cp alice/operator.key admin.key
    run --separate-stderr issue alice owner
    validate_schema cx-ca-issue
    assert_json '[.changed, .role, .owner]' '[true,"admin",true]'
    run ! cmp -s alice/operator.key admin.key
    run --separate-stderr issue alice owner
    assert_json .changed false

    serve
    run --separate-stderr cx-ca renew --url "$url" --cert alice/operator.crt --key alice/operator.key --force
    assert_json '[.changed, .owner]' '[true,true]'
    run --separate-stderr cx-ca verify --cert alice/operator.crt
    validate_schema cx-ca-verify
    assert_json '[.valid, .owner]' '[true,true]'
    serial=$(jq -r .serial <<<"$output")

    # The audit log alone knows the role, too.
    stop_daemon serve
    rm "$ca"/ca.db*
    run --separate-stderr issue alice admin
    assert_json "[.owner, any(.revoked[]; .serial == \"$serial\")]" '[null,true]'
    run --separate-stderr cx-ca list --all
    validate_schema cx-ca-list
    assert_json '[.certificates[] | select(.owner) | [.role, .status]]' '[["admin","revoked"],["admin","revoked"]]'
}

@test "a request can't ask for the role owner" {
    local oid
    issue alice owner
    oid=$(openssl x509 -in alice/operator.crt -noout -text | grep -oE '1\.2\.840\.113556[0-9.]+')
    issue bob admin
    openssl req -new -key bob/operator.key -subj /CN=bob/OU=owner -addext "$oid=DER:05:00" -out bob.csr
    cx-ca sign --operator bob --role admin --accept-names --pem bob.csr >signed.crt
    run ! is_owner signed.crt
    serve
    run curl -sS --cacert "$ca/ca.crt" "$url/renew" --json "$(jq -n --rawfile certificate_pem bob/operator.crt \
        --rawfile csr_pem bob.csr '{$certificate_pem, $csr_pem, force: true}')"
    assert_json '[.changed, .role, .owner]' '[true,"admin",null]'
    cx-ca sign --operator bob --role owner --pem bob.csr >signed.crt
    is_owner signed.crt
}

@test "the CA countersigns a version only for a valid owner, and again for its next authority" {
    local version earlier
    issue brief owner --validity 1s
    issue alice owner
    issue bob admin
    serve
    version=$(order_of alice)
    earlier=$(countersign "$version" | jq -ce .countersignature)
    countersign "$version" | jq -e .countersignature
    assert_equal "$(grep -c settings_countersigned "$ca/audit.log")" 1

    assert_refused permission "$(order_of bob)"
    assert_refused invalid "$(order_of alice '{"kind":"step","cluster":"prod"}')"
    assert_refused invalid "$(order_of alice '{"kind":"settings","cluster":"test"}')"
    assert_refused cert_invalid "$(jq -c '.order.text |= sub("1"; "2")' <<<"$version")"
    assert_refused permission "$(order_of bob | jq -c ".countersignature = $earlier")"
    assert_refused invalid '{"order": 7}'
    has_expired() { ! cx-ca verify --cert brief/operator.crt >/dev/null; }
    wait_until 10 has_expired
    assert_refused cert_expired "$(order_of brief)"
    cx-ca revoke --operator alice
    assert_refused revoked "$version"

    cx-ca authority add
    cx-ca authority switch
    run countersign "$(jq -c ".countersignature = $earlier" <<<"$version")"
    assert_json ".countersignature.authority | . != null and . != $(jq .authority <<<"$earlier")" true
    cx-ca authority retire --force
    # The server shows its new certificate within a second.
    wait_until 10 countersign '{}'
    assert_refused cert_invalid "$(jq -c ".countersignature = $earlier" <<<"$version")"
    cx-ca audit verify
}

@test "opt-in pins only the CA that a fingerprint or a token names; opt-out undoes it" {
    local fingerprint
    fingerprint=$(fingerprints "$ca/ca.crt")
    run --separate-stderr cx-config opt-in
    validate_schema cx-config-opt-in
    assert_json '[.changed, .fingerprint_sha256]' "[true,\"$fingerprint\"]"

    add_host
    cx-ca init --ca-dir other
    cat other/ca.crt "$ca/ca.crt" >web/certs/ca.crt
    run --separate-stderr on_web cx-config opt-in
    assert_error usage
    run --separate-stderr on_web cx-config opt-in --fingerprint "${fingerprint}0"
    assert_error usage
    run --separate-stderr on_web cx-config opt-in --fingerprint "$(tr 0-9a-f 1-9a-f0 <<<"$fingerprint")"
    assert_error cert_invalid
    on_web cx-config opt-in --fingerprint "$fingerprint" --dry-run
    [[ ! -e web/data-settings ]]

    printf '\xef\xbb\xbf%s \r\n' "$(cx-ca token create --node-id any | jq -r .token)" >token
    run --separate-stderr on_web cx-config opt-in --token-file - <token
    assert_json .changed true
    assert_equal "$(fingerprints web/data-settings/trust/ca.crt)" "$fingerprint"
    run --separate-stderr on_web cx-config opt-in --fingerprint "$(openssl x509 -in "$ca/ca.crt" -noout -fingerprint -sha256 | cut -d= -f2)"
    assert_json .changed false

    run --separate-stderr on_web cx-config opt-out
    validate_schema cx-config-opt-out
    assert_json .changed true
    run --separate-stderr on_web cx-config opt-out
    assert_json .changed false

    # A CA that lies on this host does not count while another one answers at ca_url.
    serve
    cp -r other/. web/ca
    run --separate-stderr on_web cx-config opt-in
    assert_error cert_invalid
    [[ ! -e web/data-settings/trust/ca.crt ]]
}

@test "on the CA's host, the node's user gets neither the CA's key nor an owner's" {
    ((EUID == 0)) || skip "only root gives files to other users"
    local path
    for path in "$BATS_RUN_TMPDIR" "${BATS_TEST_TMPDIR%/*}" "$BATS_TEST_TMPDIR"; do chmod o+x "$path"; done
    chown -R nobody first/{certs,data}
    cx-backup keygen
    assert_equal "$(stat -c %U first/backup/* | sort -u)" root
    chown nobody first/backup/{identity.txt,sign.key} # as up to 0.3.0

    run --separate-stderr cx-ca issue --operator alice --role owner --output first/certs
    assert_error permission
    for path in "$ca" "$ca/ca.key" "$ca/ca.db" first/config.yaml first; do
        chown nobody "$path"
        run --separate-stderr cx-config opt-in
        assert_error permission
        chown root "$path"
    done
    chmod 644 "$ca/ca.key"
    run --separate-stderr cx-config opt-in
    assert_error permission
    [[ ! -e first/data-settings ]]
    cx-config opt-in --force --dry-run

    chmod 600 "$ca/ca.key"
    cx-config opt-in
    assert_equal "$(stat -c '%U %a' first/backup/identity.txt)" "root 600"
    cx-backup keygen
    assert_equal "$(stat -c %U first/backup/{identity.txt,sign.key} | xargs)" "root root"
}
