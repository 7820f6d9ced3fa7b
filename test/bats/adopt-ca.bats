#!/usr/bin/env bats
# adopt-ca: the CA of an earlier version gets a folder and a user of its own, whenever that is interrupted.

load common

setup() {
    ((EUID == 0)) || skip "only root gives files to others"
    export CX_CONFIG=$BATS_TEST_TMPDIR/etc/config.yaml
    etc=$BATS_TEST_TMPDIR/etc
    timers=$BATS_TEST_TMPDIR/timers
}

# earlier: a host as the version before left it: all belongs to the nodes' user; the new package has made its folder.
earlier() {
    rm -rf "$etc" "$timers"
    mkdir -p "$etc"/{ca,certs} "$timers" "$BATS_TEST_TMPDIR/data"
    printf '%s\n' "cert_dir: $etc/certs" "data_dir: $BATS_TEST_TMPDIR/data" "run_dir: $BATS_TEST_TMPDIR/run" \
        "log_dir: $BATS_TEST_TMPDIR/log" >"$CX_CONFIG"
    chown nobody:nogroup "$etc/certs" "$BATS_TEST_TMPDIR/data"
    chown daemon:daemon "$etc/ca"
    cx-ca init --ca-dir "$etc/certs/ca" --cluster prod >/dev/null
    cx-ca issue --ca-dir "$etc/certs/ca" --node-id node-1 --output "$etc/certs" >/dev/null
}

adopt() {
    "${crash[@]}" adopt-ca --user daemon --timers "$timers" "$@"
}

is_adopted() {
    [[ $1 == crashed ]] || [[ -z $(find "$etc/ca" ! -user daemon) ]]
    [[ $1 == crashed ]] || [[ $(readlink "$etc/certs/ca") == ../ca ]]
    # There is one CA at any moment, and root's tools name it.
    [[ $(cx-ca list --json --ca-dir "$(cx-config has-ca | jq -r '.unproven_dir // .ca_dir')" | jq .count) == 1 ]]
}

@test "adopt-ca: moves the CA, closes it to the nodes' user, keeps the old path, writes the timers again" {
    earlier
    cx-backup keygen --output "$etc/backup" --quiet >/dev/null
    schedule --yes --systemd --output "$timers" --user nobody >/dev/null
    grep -qx User=nobody "$timers/cx-renew.service"
    run --separate-stderr adopt --dry-run
    assert_json .changed true
    [[ ! -e $etc/ca/ca.key ]]

    run --separate-stderr adopt
    assert_success
    validate_schema adopt-ca
    assert_json '[.changed, .ca_dir]' "[true,\"$etc/ca\"]"
    is_adopted 'done'
    assert_equal "$(stat -c '%U %a' "$etc/ca/ca.key" "$etc/ca")" $'daemon 600\ndaemon 755'
    run --separate-stderr cx-ca issue --ca-dir "$etc/certs/ca" --node-id node-1 --output "$etc/certs"
    assert_json .changed false
    # The renewal of all nodes is root's, and so is the backup, which holds the CA's key.
    grep -qx User=root "$timers/cx-renew.service"
    grep -qx User=root "$timers/cx-backup.service"

    run --separate-stderr adopt
    assert_json .changed false
}

# bats test_tags=long
@test "adopt-ca: killed at every durable step, a rerun finishes" {
    # shellcheck disable=SC2034 # crash_at_every_step reads it
    CRASH_CALLS="renameat2 rename fchownat symlinkat symlink"
    crash_at_every_step earlier adopt is_adopted
}

@test "adopt-ca: two CAs, a CA in use, one that is root's: nothing is moved" {
    earlier
    cx-ca init --ca-dir "$etc/ca" --cluster other >/dev/null
    run --separate-stderr adopt
    assert_error exists
    earlier
    chown -R root: "$etc/certs"
    run --separate-stderr adopt
    assert_json .changed false
    [[ -e $etc/certs/ca/ca.key ]]
}

@test "adopt-ca: a CA that root has copied into its directory is given to the CA's user" {
    earlier
    cp -R "$etc/certs/ca/." "$BATS_TEST_TMPDIR/kit"
    rm -r "$etc/certs/ca"
    cp -a "$BATS_TEST_TMPDIR/kit/." "$etc/ca"
    chown 4321 "$etc/ca/audit.log" # the CA's user had another number on the lost host
    run --separate-stderr adopt
    assert_json .changed true
    is_adopted 'done'
}

pin() {
    install -D -m 0644 "$1" "$BATS_TEST_TMPDIR/data-settings/trust/ca.crt"
}

# replace_ca: the CA in cert_dir, and the node's copy of its certificate, become those of another one. The first is in real/.
replace_ca() {
    mv "$etc/certs/ca" "$BATS_TEST_TMPDIR/real"
    cx-ca init --ca-dir "$etc/certs/ca" --cluster prod >/dev/null
    cp "$etc/certs/ca/ca.crt" "$etc/certs/ca.crt"
}

assert_not_taken() {
    run -1 --separate-stderr cx-config has-ca
    validate_schema cx-config-has-ca
    assert_json '[.has_ca, .unproven_dir]' "[false,\"$etc/certs/ca\"]"
    run --separate-stderr adopt --starting
    assert_error permission
    [[ ! -e $etc/ca/ca.key ]]
    run --separate-stderr distribute-crl --dry-run
    assert_error permission
}

@test "root takes no CA that the nodes' user can have made, also after it has opted out" {
    earlier
    pin "$etc/certs/ca/ca.crt"
    replace_ca
    assert_not_taken
    assert_equal "$(cx-config get ca_dir --raw)" "$etc/ca"
    run --separate-stderr cx-ca issue --operator eve --role admin --output "$BATS_TEST_TMPDIR/eve"
    assert_error permission
    [[ $stderr == *adopt-ca* ]]

    cx-config opt-out
    assert_not_taken
    run --separate-stderr cx-config opt-in --force
    assert_error permission
    [[ ! -e $BATS_TEST_TMPDIR/data-settings/trust/ca.crt ]]
    run --separate-stderr adopt --fingerprint "$(cx-ca show "$BATS_TEST_TMPDIR/real/ca.crt" | jq -r '.items[0].fingerprint_sha256')"
    assert_error permission
}

@test "a copy of the pinned certificate proves no CA, alone or beside another" {
    earlier
    pin "$etc/certs/ca/ca.crt"
    replace_ca
    cat "$BATS_TEST_TMPDIR/real/ca.crt" >>"$etc/certs/ca/ca.crt"
    assert_not_taken
    cat "$BATS_TEST_TMPDIR/real/ca.crt" >"$etc/certs/ca/ca.crt"
    assert_not_taken
}

@test "a CA below cert_dir counts when root has pinned it, named it, or gives its fingerprint" {
    earlier
    run -1 cx-config has-ca
    pin "$etc/certs/ca/ca.crt"
    cx-config has-ca
    cx-ca list
    run --separate-stderr adopt --dry-run
    assert_json .changed true

    cx-config opt-out
    assert_not_taken
    cat "$CX_CONFIG" - <<<"ca_dir: $etc/certs/ca" >"$etc/named.yaml"
    cx-config has-ca --config "$etc/named.yaml"
    adopt --fingerprint "$(cx-ca show "$etc/certs/ca.crt" | jq -r '.items[0].fingerprint_sha256')"
    is_adopted 'done'
    cx-config has-ca
}

@test "a CA counts for root when one user has it and the configuration" {
    earlier
    chown -R nobody "$etc"
    run --separate-stderr cx-config has-ca
    assert_json '[.has_ca, .ca_dir]' "[true,\"$etc/certs/ca\"]"
}

@test "a CA in the CA's own directory does not count if root has pinned another" {
    earlier
    pin "$etc/certs/ca/ca.crt"
    rm -r "$etc/certs/ca"
    cx-ca init --cluster prod >/dev/null
    run -1 --separate-stderr cx-config has-ca
    assert_json .unproven_dir "$etc/ca"
    run --separate-stderr cx-ca issue --operator eve --role owner --output "$BATS_TEST_TMPDIR/eve"
    assert_error permission
    [[ $stderr == *"root has pinned another"* ]]
}
