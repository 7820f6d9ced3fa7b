#!/usr/bin/env bats
# A server comes back by `recover --kit … --passphrase-file … --yes` and nothing else, on an image whose own user has the number 1000.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load drawn

# The user ops has a unit that listens on the server's own address, and a typed rule keeps another port from strangers.
setup_file() {
    begin_servers
    seen=$BATS_FILE_TMPDIR
    new_bare_machine node-1 ops
    on node-1 bash -ec 'apt-get install -qqy --no-install-recommends iptables socat
        printf "%s\n" [Service] "ExecStart=/usr/bin/socat TCP-LISTEN:9200,fork,reuseaddr EXEC:hostname" [Install] WantedBy=multi-user.target \
            >/etc/systemd/system/search.service
        systemctl enable --quiet --now search
        iptables -A INPUT ! -i lo -p tcp --dport 9200 -j DROP' >&2
    as_user node-1 'mkdir -p ~/.config/systemd/user/default.target.wants; cd ~/.config/systemd/user
        printf "%s\n" [Service] "ExecStart=/usr/bin/socat TCP-LISTEN:8000,bind=10.0.0.1,fork,reuseaddr EXEC:id" [Install] WantedBy=default.target >shop.service
        ln -s ../shop.service default.target.wants
        sudo install -D /dev/null /var/lib/systemd/linger/ops; sudo systemctl start user@1000'
    wait_until 60 ask_port 10.0.0.1 8000
    make_cluster() { :; } # setup makes a lone node, with closed ports of its own
    set_up_unasked
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    take_new_host
}

ask_port() { # ADDRESS PORT
    on node-9 timeout 3 bash -c 'cat <"/dev/tcp/$0/$1"' "$@"
}

assert_as_before() {
    wait_until 60 ask_port 10.0.0.2 8000
    assert_regex "$(ask_port 10.0.0.2 8000)" '^uid=1000\(ops\) gid=1000\(ops\)'
    assert_equal "$(on node-2 socat -u TCP:127.0.0.1:9200 -)" node-1
    run -124 ask_port 10.0.0.2 9200
}

@test "server: a recovery refuses while the old server lives" {
    run -73 as_admin "$recover_command --yes" </dev/null
    assert_output --partial "10.0.0.1, port 22, with its host keys"
    on node-2 test ! -e /etc/caxton/config.yaml.recovering
}

@test "server: it comes back with its name, its numbers and its shut port, at the new address, also after a logout and a reboot" {
    power_off node-1

    recover 1 --yes

    assert_json '[.missing[].what]' '["clients of 9200/tcp"]'
    assert_json '[.notes[] | select(test("log in again|9200/tcp"))] | length' 2
    as_admin "$(jq -r '.missing[0].command | capture("has none: (?<line>[^;]*)").line' <<<"$output")" </dev/null
    recover 0 --yes
    as_admin 'cat passphrase && sudo true && test "$(id -u)" != 1000' </dev/null
    wait_until 60 on node-2 bash -c '! pgrep --uid admin'
    assert_as_before
    reboot_machine node-2
    assert_as_before
    on node-2 systemctl restart nftables
    assert_as_before
    as_admin "$(block doc/reference/recovery.md "Ports that were shut")" </dev/null
    ask_port 10.0.0.2 9200
}
