#!/usr/bin/env bats
# scripts/apt-repository, read over HTTP by real apt in a root directory of its own. test/hosts/release.bats has `make release`.
# shellcheck disable=SC2154 # bats sets stderr; make_apt_root sets apt
# bats file_tags=long

load common
load apt

setup() {
    need apt-ftparchive gpg gpgv sqv faketime
    cd "$BATS_TEST_TMPDIR" || return
    make_apt_root
    rm "$apt/etc/apt/sources.list"
    echo 'Acquire::http::Proxy "DIRECT"; Acquire::http::Timeout "20"; Acquire::Retries "0";' >>"$APT_CONFIG"
    make_packages 1.0+deb{12,13}_{amd64,arm64}
    (umask 077 && add site key 1.0*.deb)
    cp site/cx.asc trusted.asc
    address=$(free_loopback) port=$(free_port)
    start_daemon web /usr/bin/python3 -m http.server -d site -b "$address" "$port"
    wait_until 20 bash -c ": </dev/tcp/$address/$port"
}

add() { timeout 120 "$CX_ROOT/scripts/apt-repository" "$@" 3>&-; }

make_packages() { # VERSION_ARCHITECTURE…
    local name
    for name; do
        printf '%s\n' "Package: cx" "Version: ${name%_*}" "Architecture: ${name#*_}" "Maintainer: ops" "Description: ${text:-cx}" |
            install -D -m 644 /dev/stdin tree/DEBIAN/control
        dpkg-deb -Znone -b tree "$name.deb" >/dev/null
    done
}

# become_host SUITE ARCHITECTURE: apt is that of a new host, which has the key of the first release.
become_host() {
    find "$apt/var/lib/apt/lists" "$apt/var/cache" -type f -delete
    printf '#clear APT::Architectures;\nAPT::Architecture "%s";\nAPT::Architectures {"%s";};\n' "$2" "$2" >"$apt/etc/apt/apt.conf.d/cpu"
    printf '%s\n' "Types: deb" "URIs: http://$address:$port" "Suites: $1" "Components: main" "Signed-By: $PWD/trusted.asc" \
        >"$apt/etc/apt/sources.list.d/cx.sources"
}

assert_offers() { # SUITE ARCHITECTURE VERSION…
    local version
    become_host "$1" "$2"
    run -0 apt-get update -q
    refute_line --regexp '^([WEN]|Ign|Err):'
    assert_equal "$(apt-cache madison cx | cut -d'|' -f2 | xargs)" "${*:3}"
    for version in "${@:3}"; do
        rm -f cx_*.deb
        apt-get download -qq "cx=$version"
        cmp cx_*.deb "${version}_$2.deb"
    done
}

@test "apt repository: each Debian and CPU gets its package, also after the next release and in twelve years" {
    local architecture
    run find site ! -perm -444 -o -type d ! -perm -111 -o -type l
    assert_output ""
    assert_equal "$(stat -c %a key)" 600
    run -1 grep -r PRIVATE site

    make_packages 1.1+deb{12,13}_{amd64,arm64} 0.9_{amd64,arm64}
    add site key 1.1*.deb 0.9*.deb 1.0+deb12_amd64.deb

    for architecture in amd64 arm64; do
        assert_offers bookworm "$architecture" 1.1+deb12 1.0+deb12 0.9
        assert_offers trixie "$architecture" 1.1+deb13 1.0+deb13 0.9
    done
    become_host trixie amd64
    faketime -f +12y apt-get update -qq --error-on=any
    faketime -f +12y sqv --keyring trusted.asc site/dists/trixie/Release{.gpg,}
}

@test "apt repository: apt refuses a changed package, index or release file" {
    become_host trixie amd64
    apt-get update -qq
    sed -i 's/Maintainer: ops/Maintainer: eve/' site/pool/trixie/*amd64.deb
    run -100 apt-get download cx
    assert_output --partial "Hash Sum mismatch"

    become_host trixie amd64
    find site/dists/trixie/main -type f -size +0 -exec truncate -s -1 {} +
    run -100 apt-get update
    assert_output --regexp "Hash Sum mismatch|unexpected size"

    become_host bookworm amd64
    sed -i 's/^Label: cx/Label: xc/' site/dists/bookworm/InRelease
    run -100 apt-get update
    assert_output --partial "is not signed"
}

@test "apt repository: a wrong key or package is refused, and changes nothing" {
    local code key package
    add other other-key
    text=rebuilt make_packages 1.0+deb13_arm64 2_amd64 2_i386 2+deb11_amd64
    head -c -2000 2_amd64.deb >cut.deb
    cp -r site before
    while read -r code key package; do
        run --separate-stderr add site "$key" 2_amd64.deb ${package:+"$package"}
        assert_error "$code"
        diff -r before site
    done <<<"invalid other-key
        invalid lost-key
        invalid trusted.asc
        exists key 1.0+deb13_arm64.deb
        invalid key 2_i386.deb
        invalid key 2+deb11_amd64.deb
        invalid key cut.deb"
    run --separate-stderr add new new/key
    assert_error invalid

    mkdir -m 700 g
    gpg --homedir g --batch --passphrase '' --quick-generate-key short ed25519 sign 2y 3>&-
    gpg --homedir g --export-secret-keys >expiring-key
    gpgconf --homedir g --kill gpg-agent
    run --separate-stderr add new expiring-key
    assert_error invalid
    [[ $stderr == *expires* && ! -e new && ! -e lost-key ]]
}

@test "apt repository: a release that fails at its last files leaves the old one, and a second run finishes it" {
    make_packages 1.1+deb13_amd64
    mkdir -p site/dists/{bookworm,trixie}/InRelease.new/InRelease
    run ! add site key 1.1*.deb
    assert_offers trixie amd64 1.0+deb13

    rm -r site/dists/*/InRelease.new
    add site key 1.1*.deb
    assert_offers trixie amd64 1.1+deb13 1.0+deb13
}
