#!/usr/bin/env bats
# The shop of parts/shop is lost with Debian 12, and comes back on Debian 13.
# bats file_tags=long

load servers
export PARTS=shop

setup_file() {
    begin_servers
}

@test "server: on a newer Debian it comes back as after an upgrade" {
    build_server bookworm
    set_up_server nginx postgresql redis
    lose_server
    take_new_host trixie
    recover 0 --yes
    sed -i 's/^700$/755/' "$BATS_FILE_TMPDIR/visit" # an upgrade also gives a new program the mode of its package
    assert_server_is_back
    run -0 on node-2 bash -c 'cat /etc/debian_version; dpkg --audit; grep -r bookworm /etc/apt/sources.list*; true'
    assert_output --regexp '^13[.0-9]*$'
}
