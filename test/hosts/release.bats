#!/usr/bin/env bats
# `make release` of what is committed, read by the apt of each Debian. Runs in the stage package, as root, and
# needs a Debian mirror. It compiles cx four times; $DEBIANS and $ARCHITECTURES choose fewer.
# bats file_tags=night

load ../bats/common

setup_file() {
    need debootstrap minisign apt-ftparchive gpg
    need_right mount
    git -C "$CX_ROOT" diff --quiet HEAD -- || skip "a release needs a checkout without changes"
    [[ $BATS_FILE_TMPDIR == /tmp/* ]] || fail "the Debian systems see only /tmp: unset TMPDIR"
    export OUTPUT=$BATS_FILE_TMPDIR/release KEY=$BATS_FILE_TMPDIR/key DEBIANS=${DEBIANS:-bookworm trixie} ARCHITECTURES=${ARCHITECTURES:-amd64 arm64}
    unset APT_KEY APT_REPOSITORY
    minisign -G -W -s "$KEY" -p "$KEY.pub" >&2
    (umask 077 && timeout 3000 make -s -C "$CX_ROOT" release RELEASE_KEY="$KEY") >"$OUTPUT.log" 2>&1 3>&- || fail "$(tail -n 30 "$OUTPUT.log")"
}

@test "release: the files are signed, and everybody can read them" {
    cd "$OUTPUT"
    minisign -Vm SHA256SUMS -p "$KEY.pub"
    run -0 sha256sum -c SHA256SUMS
    assert_equal "${#lines[@]}" $(($(wc -w <<<"$DEBIANS") * $(wc -w <<<"$ARCHITECTURES")))
    run find . ! -perm -444
    assert_output ""
}

@test "release: the apt of each Debian fetches its package for each CPU, and apt-listchanges shows the notes" {
    local debian architecture host address port
    address=$(free_loopback) port=$(free_port)
    start_daemon web /usr/bin/python3 -m http.server -d "$OUTPUT/apt" -b "$address" "$port"
    wait_until 20 bash -c ": </dev/tcp/$address/$port"
    for debian in $DEBIANS; do
        "$CX_ROOT/scripts/in-debian" "$debian" sh -c 'apt-get update -qq &&
            DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends apt-listchanges' >&2
        for architecture in $ARCHITECTURES; do
            host=$BATS_TEST_TMPDIR/$debian-$architecture
            mkdir -p "$host"/{etc/apt/{apt.conf,preferences,sources.list}.d,var/lib/apt/lists/partial,var/cache/apt}
            printf '%s "%s";\n' Dir "$host" APT::Architecture "$architecture" APT::Architectures "$architecture" APT::Sandbox::User root >"$host/config"
            printf '%s\n' "Types: deb" "URIs: http://$address:$port" "Suites: $debian" "Components: main" "Signed-By: $OUTPUT/apt/cx.asc" \
                >"$host/etc/apt/sources.list.d/cx.sources"
            # shellcheck disable=SC2016 # expanded there
            run -0 "$CX_ROOT/scripts/in-debian" "$debian" env -C "$host" bash -ec 'APT_CONFIG=config apt-get update --error-on=any
                APT_CONFIG=config apt-get download cx
                cmp cx_*.deb "$1"/cx_*+deb"$(cut -d. -f1 /etc/debian_version)_$2.deb"
                apt-listchanges --frontend=text --which=news --since=0.3.0 cx_*.deb' - "$OUTPUT" "$architecture"
            refute_line --regexp '^W:'
            assert_output --partial /usr/share/doc/cx/CHANGELOG.md
        done
    done
}
