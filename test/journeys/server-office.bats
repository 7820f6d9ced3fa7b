#!/usr/bin/env bats
# The server of servers/office is lost, and comes back on a bare host.
# bats file_tags=night

load servers
export SERVER=office

setup_file() {
    begin_servers
}

@test "server: OpenVPN, DNS and Samba come back" {
    lose_and_recover
}
