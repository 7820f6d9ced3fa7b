#!/usr/bin/env bats
# A bare Debian gets only the kit and its passphrase, and the commands of the kit's own page bring the server back.
# shellcheck disable=SC2016,SC2034,SC2154 # scripts for the machines; variables of servers.bash and terminal.bash
# bats file_tags=long

load drawn

setup_file() {
    begin_servers
}

# lose_shop SUITE: of a server whose dpkg leaves the manuals out, and whose owner has changed a file of settings of the package.
lose_shop() {
    begin_story "kit-$1"
    new_bare_machine node-1 ops "$1"
    on node-1 bash -ec 'printf "path-exclude=/usr/share/%s/*\n" man doc >/etc/dpkg/dpkg.cfg.d/minimal
        install -D -m 644 -o ops /dev/stdin /srv/shop/orders <<<precious'
    install_cx node-1
    on node-1 sh -c 'echo "# ours" >>/etc/logrotate.d/cx'
    set_up_unasked --rest-of-host
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    power_off node-1
}

# take_empty_host SUITE: the bare disk has what cx depends on, and a provider's has not.
take_empty_host() {
    new_bare_machine node-2 ops "$1"
    on node-2 dpkg --purge bubblewrap jq libjq1 minisign zstd libjansson4 libsodium23 libyaml-0-2 \
        libarchive13{,t64} libevent{,-core,-openssl}-2.1-7{,t64} >&2
    run ! on node-2 sh -c 'command -v age || command -v caxton || ldconfig -p | grep -E "sodium|jansson|libevent"'
    as_user node-2 'cat >recovery-kit.age' <"$BATS_FILE_TMPDIR/kit"
}

assert_page_is_enough() { # SUITE
    local page=$MACHINES/node-2/home/ops/start-here/recover.txt
    lose_shop "$1"
    take_empty_host "$1"
    enter node-2 "set -e; $(block doc/your-server.md "Install cx from the kit" | sed '/cx\.deb/d')"
    reply "Enter passphrase:" 'correct horse'
    await_end
    grep -E "^  System .*\\($1\\)" "$page"

    enter node-2 "set -e; $(sed -n 's/^    //p' "$page")"
    reply "Enter passphrase:" 'correct horse'
    reply "passphrase of the kit:" 'correct horse'
    reply "[y/N]" y
    await_end

    assert_output --partial "This host is node-1 again"
    assert_equal "$(on node-2 tail -qn 1 /srv/shop/orders /etc/logrotate.d/cx /etc/hostname | xargs)" "precious # ours node-1"
    run -0 --separate-stderr as_user node-2 'sudo caxton backup kit --output next.age --passphrase-file - --timeout 1ms <<<"correct horse"'
    assert_json .cx.has_package true
}

@test "server: the kit and its passphrase are enough on Debian 13" {
    assert_page_is_enough trixie
}

@test "server: the kit and its passphrase are enough on Debian 12" {
    assert_page_is_enough bookworm
}
