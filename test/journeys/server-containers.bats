#!/usr/bin/env bats
# The server of servers/containers is lost, and comes back on a bare host.
# bats file_tags=night

load servers
export SERVER=containers

setup_file() {
    begin_servers
}

@test "server: containers come back with the images that they had" {
    lose_and_recover data-node-1 nginx papers
}
