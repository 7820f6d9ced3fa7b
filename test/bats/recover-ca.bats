#!/usr/bin/env bats
# The CA comes back from a kit, and no revocation is undone.

load common

# The CA `old` has made kit/ca, then a token and eve's certificate, then backup/; eve was revoked after that.
setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CONFIG=$PWD/host/config.yaml
    mkdir host kit
    printf 'cert_dir: %s\ndata_dir: %s\n' "$PWD/host/certs" "$PWD/host/data" >"$CX_CONFIG"
    cx-ca init --ca-dir old --cluster caxton >/dev/null
    cx-ca token create --ca-dir old --url https://ca.example:8443 >/dev/null
    cp -r old kit/ca
    cx-ca issue --ca-dir old --operator eve --role owner --output eve >/dev/null
    cp -r old backup
    cx-ca revoke --ca-dir old --operator eve >/dev/null 2>&1
}

# library FUNCTION ARGUMENT…: calls a function of ca-move.bash, and prints its detail.
library() {
    # shellcheck disable=SC2016 # expanded there
    bash -c 'set -euo pipefail; source "$0/procedure.bash"; source "$0/node/ca-move.bash"; "$@"; echo "$detail"' \
        "$BATS_TEST_DIRNAME/../../libexec/lib" "$@"
}

eve_is_refused() {
    [[ $(cx-ca verify --ca-cert host/ca/ca.crt --cert eve/operator.crt | jq -r .code) == revoked ]]
    run --separate-stderr cx-ca renew --cert eve/operator.crt --key eve/operator.key --before-expiry 100d
    assert_error revoked
}

# forge FIELDS: appends a line with a right hash to the backup's audit log.
forge() {
    local last
    last=$(tail -n 1 backup/audit.log)
    jq -c --arg prev "$(printf %s "$last" | sha256sum | cut -c-64)" "{seq: (.seq + 1), time, \$prev} + $1" <<<"$last" >>backup/audit.log
}

@test "the CA of a kit takes the backup's records and every list, revokes open tokens, and survives an old copy of its directory" {
    echo "not a list" >junk.pem
    run --separate-stderr library install_ca "$PWD/kit" "$PWD/backup" junk.pem old/crl.pem
    assert_json '[.changed, .records]' '[true,"backup"]'
    eve_is_refused
    [[ $(cx-ca token list | jq .count) == 0 && $(cx-ca list --all) == *operator/eve* ]]
    cx-ca audit verify
    mv host/ca/ca.key{,.leaving} # as after an interrupted move-ca
    run --separate-stderr library install_ca "$PWD/kit" ""
    assert_json .changed false
    [[ -e host/ca/ca.key && $(cx-ca list --all) == *operator/eve* ]]

    # Only root's pinned list knows of eve, and the records don't know her certificate.
    mkdir -p host/data-settings/trust
    cp host/ca/crl.pem host/data-settings/trust
    rm -r host/ca
    cp -r kit/ca host/ca
    cx-ca crl
    eve_is_refused

    library kit_owner "$PWD/kit" "$PWD/owner"
    run --separate-stderr cx-ca verify --ca-cert old/ca.crt --cert owner/operator.crt
    assert_json .valid true
    [[ $(cx-ca list --all --ca-dir kit/ca) != *recovery* ]]
}

# bats test_tags=long
@test "forged records take nobody off the list, and those that do not fit the kit are not used" {
    local serial long_ago=2001-01-01T00:00:00.000Z
    serial=$(cx-ca verify --ca-cert backup/ca.crt --cert eve/operator.crt | jq -r .serial)
    cp kit/ca/audit.log backup
    forge "{event: \"certificate_issued\", serial: \"$serial\", kind: \"node\", name: \"x\", uri: \"spiffe://caxton/node/x\",
        not_before: \"$long_ago\", not_after: \"$long_ago\"}"
    forge "{event: \"certificate_revoked\", serial: \"$serial\", reason: \"unspecified\", time: \"$long_ago\"}"
    run --separate-stderr library install_ca "$PWD/kit" "$PWD/backup" old/crl.pem
    assert_json .records backup
    eve_is_refused

    rm -r host/ca
    forge "{event: \"crl_signed\", number: 9e18, next_update: \"$long_ago\"}"
    run --separate-stderr library install_ca "$PWD/kit" "$PWD/backup" old/crl.pem
    assert_json .records kit
    eve_is_refused

    rm -r host/ca
    cx-ca init --ca-dir host/ca --cluster caxton
    run ! library install_ca "$PWD/kit" ""
}
