#!/usr/bin/env bats
# The server of servers/virtualenv is lost, and comes back on a bare host.

load servers
export SERVER=virtualenv

setup_file() {
    begin_servers
}

@test "server: an application in a virtualenv, under a user's own unit, comes back behind its firewall" {
    lose_and_recover nginx
}
