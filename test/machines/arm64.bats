#!/usr/bin/env bats
# What the tools for arm64 store, those of this host read, and the other way round. The stage arm64 of scripts/test runs it,
# and builds them first.

load ../bats/common
load ../bats/backup

setup() {
    need_right mount
    DEBIAN=${CX_DEBIAN:-trixie}
    [[ $DEBIAN != bookworm ]] || skip "backups need openat2, which the qemu of Debian 12 lacks"
    [[ $BATS_TEST_TMPDIR == /tmp/* ]] || fail "the Debian system sees only /tmp: unset TMPDIR"
    make_node
}

has_own_users() { # PID
    [[ $(readlink "/proc/$1/ns/user") != "$(readlink /proc/self/ns/user)" ]]
}

# with_emulator COMMAND…: below it, the kernel starts programs for arm64 through qemu; a restore starts itself again to read a
# database. The rule holds only in a user namespace, so this host stays as it is. That needs Linux 6.7.
with_emulator() {
    # shellcheck disable=SC2016 # expanded there
    unshare --user bash -c 'until grep -q . /proc/self/uid_map; do sleep 0.05; done; exec "$@"' - \
        unshare --mount --pid --fork --mount-proc bash -ec 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
            echo ":arm64:M:18:\xb7\x00::/usr/bin/qemu-aarch64:" >/proc/sys/fs/binfmt_misc/register
            "$@"' - "$@" 3>&- &
    wait_until 10 has_own_users $!
    echo "0 0 65536" >"/proc/$!/gid_map"
    echo "0 0 65536" >"/proc/$!/uid_map"
    wait $!
}

# on_arm64 TOOL ARGUMENT…: below the function $wrapper, if that is set.
on_arm64() {
    ${wrapper-} "$CX_ROOT/scripts/in-debian" "$DEBIAN" env CX_CONFIG="$CX_CONFIG" CX_SHARE="$CX_ROOT/share" \
        qemu-aarch64 "build-arm64-$DEBIAN/$1" "${@:2}"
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
    with_emulator true || skip "this kernel has no binfmt_misc for a user namespace"
    create >&2
    echo 'Grüße' >>"$node/data/agents/echo/large"
    sqlite3 "$node/data/queues.db" 'DELETE FROM message WHERE id % 7 = 0'
    run -0 create_on_arm64 --type incremental
    assert_json .type incremental

    restore --latest --target "$BATS_TEST_TMPDIR/here" >&2
    wrapper=with_emulator on_arm64 cx-restore run --quiet --repo "$repo" --identity "$identity" --trusted-key "$trusted" --latest \
        --target "$BATS_TEST_TMPDIR/there" >&2

    is_restored "$BATS_TEST_TMPDIR/here"
    is_restored "$BATS_TEST_TMPDIR/there"
}
