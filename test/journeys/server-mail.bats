#!/usr/bin/env bats
# The server of servers/mail is lost, and comes back on a bare host.
# bats file_tags=night

load servers
export SERVER=mail

setup_file() {
    begin_servers
}

@test "server: Postfix and Dovecot come back, with their mail and their certificate" {
    lose_and_recover
}
