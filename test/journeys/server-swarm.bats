#!/usr/bin/env bats
# What a backup notes about a server's containers reaches its status.
# shellcheck disable=SC2034 # servers.bash reads PARTS
# bats file_tags=long

load servers

setup_file() {
    begin_servers
}

status_says() {
    as_user node-1 'script --quiet --command "caxton status" /dev/null' | grep -F "$1"
}

@test "server: the status of a member of a swarm says that Swarm is not supported" {
    PARTS=docker-run
    build_parts
    set_up_server
    on node-1 docker swarm init --advertise-addr 10.0.0.1 # after the bootstrap, since both want port 7946
    on node-1 cx-backup create --service rest-of-host --wait 5m --quiet
    wait_until 60 status_says "node-1: Docker Swarm is not supported"
}
