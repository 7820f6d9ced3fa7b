#!/usr/bin/env bats
# scripts/packages, which `make release` runs, without a compiler. test/hosts/release.bats has the real build.
# bats file_tags=long

load common

@test "make release: without a key that signs it says how to get one, before anything is built" {
    local key code
    while read -r key code; do
        run --separate-stderr env VERSION=1.2.3 OUTPUT="$BATS_TEST_TMPDIR/out" RELEASE_KEY="$key" "$CX_ROOT/scripts/packages"
        assert_error "$code"
        [[ $(jq -r .error.hint <<<"$stderr") == *"minisign -G"* ]]
    done <<<"$(printf '%s\n' "/nowhere not_found" "/etc/hostname invalid")"
    run --separate-stderr env VERSION=1.2.3 "$CX_ROOT/scripts/packages"
    assert_error usage
    [[ ! -e $BATS_TEST_TMPDIR/out ]]
}

@test "make release: UNSIGNED=1 gives the packages and their sums alone, and takes no key" {
    ((EUID == 0)) || skip "needs root"
    need git debootstrap minisign apt-ftparchive gpg
    cd "$BATS_TEST_TMPDIR"
    mkdir -p sources/scripts
    cp "$CX_ROOT"/scripts/{packages,apt-repository} sources/scripts
    ln -s "$CX_ROOT/libexec" sources
    # This stand-in makes an empty package where the compiler would leave the real one.
    cat >sources/scripts/in-debian <<'BUILD'
#!/bin/bash -e
cat >/dev/null
mkdir -p "$DEBIAN_ROOTS/$1/build/cx/build/tree/DEBIAN"
cd "$DEBIAN_ROOTS/$1/build/cx/build"
printf '%s\n' 'Package: cx' "Version: ${*: -2:1}+deb12" "Architecture: ${*: -1}" 'Maintainer: a' 'Description: b' >tree/DEBIAN/control
dpkg-deb --build tree .
BUILD
    chmod +x sources/scripts/in-debian
    git -C sources init -q
    git -C sources add .
    git -C sources -c user.name=a -c user.email=a@example.org commit -qm a
    minisign -G -W -s key -p key.pub
    unset APT_KEY RELEASE_KEY
    export VERSION=1.2.3 OUTPUT=$PWD/out DEBIAN_ROOTS=$PWD/roots APT_REPOSITORY=$PWD/apt DEBIANS=bookworm ARCHITECTURES="amd64 arm64"

    run --separate-stderr env UNSIGNED=1 RELEASE_KEY="$PWD/key" sources/scripts/packages
    assert_error usage

    # The signature of an earlier build must not stay beside the new sums.
    RELEASE_KEY=$PWD/key sources/scripts/packages
    minisign -Vm out/SHA256SUMS -p key.pub
    rm -r apt
    UNSIGNED=1 sources/scripts/packages
    assert_equal "$(LC_ALL=C ls out)" "$(printf '%s\n' SHA256SUMS cx_1.2.3+deb12_{amd64,arm64}.deb)"
    (cd out && sha256sum -c SHA256SUMS)
    [[ ! -e apt ]]
}
