#!/usr/bin/env bats
# What saves time with a distant storage, and its limits. test/bench/backup-distant measures the times.

load common
load backup-host
load sshd

setup() {
    make_host
}

teardown() {
    end_daemons
}

@test "a run logs in once for its backup and its upkeep" {
    start_sshd
    printf '%s\n' backup: "  destinations:" \
        "    - {type: sftp, host: $sshd_host, port: $sshd_port, user: $(id -un), path: far, host_key: $host_key, credentials_file: $sshd_key}" \
        >etc/policies/backup.yaml
    echo "{user: $(id -un), backup: {paths: [$PWD/src]}}" >etc/services/shop.yaml
    run -0 --separate-stderr cx-backup run --services
    assert_json '[.destinations[].verified, .upkeep[].due]' '[true,true]'
    assert_equal "$(logins)" 1
}

@test "a server with fewer handles than there are new directories syncs each of them" {
    local directory
    printf '%s\n' '#!/bin/sh' 'ulimit -n 32' "exec /usr/lib/openssh/sftp-server -e -l DEBUG \"\$@\" 2>>'$PWD/requests'" >server
    chmod +x server
    start_sshd "$PWD/server"
    repo=$(sftp_url "$PWD/far")
    head -c 42M /dev/urandom | split -b 600k - src/ # each is a pack
    save
    (($(find far/prod/web-1/v2/packs -type d | wc -l) > 32))
    for directory in far/prod/web-1/v2/packs/*/; do
        grep -qF "fsync \"$PWD/$directory\"" requests
    done
}

@test "a restore of many paths with large files keeps few of them open" {
    local file
    mkdir src/{1..8}
    head -c 300k /dev/urandom >photo
    for file in src/{1..8}/{1..16}; do cp photo "$file"; done
    echo "{user: $(id -un), backup: {paths: [$(printf '%s,' "$PWD"/src/{1..7})$PWD/src/8]}}" >etc/services/shop.yaml
    cx-backup create --quiet --service shop --repo "$repo"
    rm src/*/*
    (ulimit -n 100 && cx-restore run --quiet --repo "$repo" --service shop)
    for file in src/{1..8}/{1..16}; do cmp photo "$file"; done
}

@test "a server that admits one connection is asked for at most one more" {
    printf '%s\n' '#!/bin/sh' "exec flock -n '$PWD/only-one' /usr/lib/openssh/sftp-server \"\$@\"" >server
    chmod +x server
    start_sshd "$PWD/server"
    start_slow_link 150
    repo=$(sftp_url "$PWD/far" "$link_port")
    head -c 16M /dev/urandom >src/large
    save
    (($(logins) <= 2)) # on busy CPUs, the first may never be full
}
