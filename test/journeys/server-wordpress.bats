#!/usr/bin/env bats
# The server of servers/wordpress is lost, and comes back on a bare host.
# bats file_tags=night

load servers
export SERVER=wordpress

setup_file() {
    begin_servers
}

@test "server: WordPress on Apache comes back" {
    lose_and_recover mariadb
}
