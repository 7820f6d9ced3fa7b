#!/usr/bin/env bats
# The server of servers/shop is lost, and comes back on a bare host.
# bats file_tags=long

load servers
export SERVER=shop

setup_file() {
    begin_servers
}

@test "server: a shop comes back with its certificates, secrets, people, packages and firewall" {
    lose_and_recover nginx postgresql redis
}
