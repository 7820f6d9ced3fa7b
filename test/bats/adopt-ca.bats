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
    # There is one CA at any moment, and root's tools find it.
    [[ $(cx-ca list --json | jq .count) == 1 ]]
}

@test "adopt-ca: moves the CA, closes it to the nodes' user, keeps the old path, writes the timers again" {
    earlier
    cx-backup keygen --output "$etc/backup" --quiet >/dev/null
    schedule --systemd --output "$timers" --user nobody >/dev/null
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
    # The renewal of all nodes is root's; the backup reads the key and writes with the rights of the nodes' user.
    grep -qx User=root "$timers/cx-renew.service"
    grep -qx User=nobody "$timers/cx-backup.service"
    grep -qx AmbientCapabilities=CAP_DAC_READ_SEARCH "$timers/cx-backup.service"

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
