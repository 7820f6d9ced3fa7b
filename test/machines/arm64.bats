#!/usr/bin/env bats
# What the tools for arm64 store, those of this host read, and the other way round. Runs only by name: scripts/test arm64,
# which builds them first.

load ../bats/common
load ../bats/backup

setup() {
    need_right mount
    DEBIAN=${CX_DEBIAN:-trixie}
    [[ $DEBIAN != bookworm ]] || skip "backups need openat2, which the qemu of Debian 12 lacks"
    [[ $BATS_TEST_TMPDIR == /tmp/* ]] || fail "the Debian system sees only /tmp: unset TMPDIR"
    make_node
}

# on_arm64 TOOL ARGUMENT…: as $user, or root.
on_arm64() {
    "$CX_ROOT/scripts/in-debian" "$DEBIAN" env CX_CONFIG="$CX_CONFIG" CX_SHARE="$CX_ROOT/share" \
        setpriv --reuid "${user:-root}" qemu-aarch64 "build-arm64-$DEBIAN/$1" "${@:2}"
}

create_on_arm64() {
    on_arm64 cx-backup create --quiet --repo "$repo" --recipients-file "$keys/recipients.txt" --sign-key "$keys/sign.key" "$@"
}

# is_restored FOLDER
is_restored() {
    diff -r "$node/etc/certs" "$1/certs"
    rm -r "$1"/{certs,config}
    diff <(content "$node/data") <(content "$1")
}

@test "arm64: a backup made there, with keys made there, restores on this host" {
    rm -r "$keys"
    on_arm64 cx-backup keygen --quiet --output "$keys" >&2
    create_on_arm64 >&2

    run -0 restore --latest --target "$BATS_TEST_TMPDIR/out"

    assert_json .verified true
    is_restored "$BATS_TEST_TMPDIR/out"
}

@test "arm64: it adds to a backup of this host, and both restore the chain" {
    create >&2
    echo 'Grüße' >>"$node/data/agents/echo/large"
    sqlite3 "$node/data/queues.db" 'DELETE FROM message WHERE id % 7 = 0'
    run -0 create_on_arm64 --type incremental
    assert_json .type incremental

    restore --latest --target "$BATS_TEST_TMPDIR/here" >&2
    # Root would start the program again to read the databases, and under qemu-user it can't start one for arm64.
    chmod go+x "$BATS_RUN_TMPDIR"
    chown -R nobody "$BATS_TEST_TMPDIR"
    user=nobody on_arm64 cx-restore run --quiet --repo "$repo" --identity "$identity" --trusted-key "$trusted" --latest \
        --target "$BATS_TEST_TMPDIR/there" >&2

    is_restored "$BATS_TEST_TMPDIR/here"
    is_restored "$BATS_TEST_TMPDIR/there"
}
