#!/usr/bin/env bats
# `caxton service discover` with reports that the test writes, the links and agents of `cx-backup unsaved`, and the descriptions of
# doc/whole-host.md. test/journeys/discover.bats has real servers.

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster
    local-cluster up --nodes 2 --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    export CX_CONFIG=$CX_CLUSTER_DIR/node-1/etc/config.yaml CX_CERT_DIR=$CX_CLUSTER_DIR/operator
    cd "$BATS_TEST_TMPDIR" || return
    # shellcheck disable=SC2016 # expanded there
    printf '#!/bin/sh\ncat "%s/$1.json" || exit 255\n' "$PWD" >remote
    chmod +x remote
}

# reports NODE FIELDS
reports() {
    jq -n "{unsaved: [], unsafe: [], problems: [], unfinished: [], undescribed: [], described: []} + $2" >"$1.json"
}

discover() {
    CX_REMOTE=$PWD/remote run --separate-stderr timeout 120 caxton service discover "$@" </dev/null
}

check_says() {
    { cx-health all || true; } | jq -e ".checks[] | select(.name == \"recoverable\" and .node_id == \"node-1\").message | debug | $1"
}

@test "discover: the same kind on two hosts gives two descriptions, and nothing is added without a yes" {
    reports node-1 '{undescribed: [{kind: "nginx", name: "nginx"}], unwatched: [{kind: "postfix", name: "postfix"}]}'
    reports node-2 '{undescribed: [{kind: "nginx", name: "nginx"}, {kind: "redis", name: "redis"}]}'
    discover
    assert_success
    validate_schema discover "$output"
    assert_json '[.services[] | [.name, (.description / "\n")[0]]]' \
        '[["nginx-node-1","hosts: [node-1]"],["nginx-node-2","hosts: [node-2]"],["postfix","hosts: [node-1]"],["redis","hosts: [node-2]"]]'
    discover --add
    assert_failure 64
    cx-config pull settings
    [[ ! -e settings/services/redis.yaml ]]
}

@test "discover: --accept PORT/tcp ends the warning of that shut port alone" {
    local note
    note=$(cx-config get data_dir --raw)-services/ports.json
    mkdir -p "${note%/*}"
    jq -n '["80/tcp IPv4", "443/tcp IPv4", "443/tcp IPv6"] | {format: 1, open: ., shut: ., findings: {}}' >"$note"
    discover --accept 80/tcp --dry-run
    assert_json .changed false
    discover --accept 443/tcp
    assert_success
    validate_schema discover "$output"
    run -0 jq -r '.open[], .findings.site_ports.message' "$note"
    assert_output --regexp '^80/tcp IPv4.the firewall .* --accept 80/tcp'
    rm "$note"
}

@test "discover: a report stays text, changes nothing for another host, and a silent host is named" {
    caxton edit services/both --from - <<<$'hosts: [node-1, node-2]\nbackup: {paths: [/srv/both]}'
    caxton edit services/own --from - <<<$'hosts: [node-1]\nbackup:\n  paths:\n    - /srv/own # mine'
    reports node-1 '{undescribed: [{kind: "../unit", name: "a"}, {kind: "nginx", name: "../b"}],
        unsaved: [{path: "/srv/a\"], user: root #", service: "both"}, {path: "/srv/new", service: "own"},
            {path: ("/srv/c\nuser: root", "/etc/ssh", "/srv/../root")}]}'
    discover --add --yes
    assert_failure 1
    assert_json '[.changed, (.problems | group_by(.node_id) | map(length))]' '[true,[5,1]]'
    run cx-config services
    assert_json '[.services[] | [.name, .user, .backup.paths[]]]' \
        '[["both","nobody","/srv/both"],["data-node-1","nobody","/srv/a\"], user: root #"],["own","nobody","/srv/new","/srv/own"]]'
    mkdir empty && cx-config apply empty --allow-empty --force
}

@test "discover: a database without a dump is stopped for its backup, or accepted without a change to any backup" {
    caxton edit services/data-node-1 --from - <<<$'hosts: [node-1]\nbackup: {paths: [/srv/flags]}'
    reports node-2 '{}'
    reports node-1 '{unsafe: [{name: "mongod", path: "/srv/mongo", unit: "mongod.service"},
        {name: "etcd", path: "/srv/flags", engine: "sh", container: "flags"}],
        unsaved: [{kind: "layer", name: "web", path: "/var/lib/cx-layers/web/data"}]}'
    discover --stop /srv/flags --yes
    assert_failure 1
    discover --accept /srv/other --yes
    assert_error not_found
    discover --stop /srv/mongo --yes
    validate_schema discover "$output"
    discover --accept /srv/flags --yes
    discover --accept web --yes
    run cx-config services
    assert_json '[.services[] | [.name, (.backup | .paths, .exclude, .stop)]]' \
        '[["accepted-node-1",[],["/var/lib/cx-layers/web/data","/srv/flags"],null],["data-node-1",["/srv/flags"],[],null],["mongod",["/srv/mongo"],[],["mongod.service"]]]'
    mkdir empty && cx-config apply empty --allow-empty --force
}

@test "unsaved: the target of a link and an agent's directory are named until they are saved or need no backup" {
    mkdir -p site/inner big/{media,old} work
    touch site/index big/media/photo
    ln -s ../big/media ../big/old /usr/share /nowhere site/
    ln -s inner site/current
    caxton edit backup --from - <<<"backup: {destinations: [{type: local, path: $PWD/storage}]}"
    caxton edit services/site --from - <<<"{hosts: [node-1], backup: {paths: [$PWD/site], exclude: [old]}}"
    cx-agents deploy - <<<"{\"id\": \"writer\", \"command\": [\"cat\"], \"protocol\": \"lines\", \"write\": [\"$PWD/work\"]}"
    cx-backup keygen
    run -0 --separate-stderr cx-backup create --service site
    assert_json '[.left_out[].path]' "[\"$PWD/big/media\"]"
    wait_until 20 check_says "contains(\"$PWD/big/media\") and contains(\"agent writer\") and contains(\"discover --add\")"

    reports node-2 '{}'
    cx-backup unsaved >node-1.json
    validate_schema cx-backup-unsaved "$(<node-1.json)"
    discover --ignore "$PWD/wrok" --yes
    assert_error not_found
    discover --ignore "$PWD/work" --yes
    cx-backup unsaved >node-1.json
    discover --add --yes
    assert_success
    wait_until 70 check_says 'contains("no backup has") | not'
    run cx-config services data-node-1
    assert_json '.services[0].backup | [.paths, .exclude]' "[[\"$PWD/big/media\"],[\"$PWD/work\"]]"

    caxton edit services/site --from - <<<"{hosts: [node-1], backup: {paths: [$PWD/site, $PWD/big]}}"
    cx-backup create --no-services
    check_says 'contains("caxton backup create --service site")'
    cx-backup create --service site
    check_says 'contains("caxton backup create --service site") | not'
}

@test "unsaved: a database counts as saved only by a command that reaches it" {
    local command expected
    printf '%s\x1f%s\x1f%s\x1f%s\n' postgresql 17/main /main 5432 postgresql 17/second /second 5433 postgresql 17/standby '' 5434 \
        database shop /shop 17/main database wiki /wiki 17/main mariadb MariaDB /maria '' database blog /blog MariaDB >found
    while IFS='|' read -r command expected; do
        jq -n --arg command "$command" '[{service: "app", unit: [], backup: {streams: {dump: {save: ($command / " ")}}}}]' >described
        run -0 jq -Rn --slurpfile descriptions described -f "$CX_ROOT/libexec/lib/jq/found.jq" found
        assert_json '[.data[].path] | join(" ")' "$expected"
    done <<'END'
date|/main /second /maria
save-postgresql|/maria
save-postgresql shop|/wiki /second /maria
pg_dumpall --clean|/second /maria
pg_dumpall -p 5433|/main /maria
pg_dump --dbname=wiki|/shop /second /maria
docker exec db pg_dumpall|/main /second /maria
save-mariadb|/main /second
save-mariadb blogs|/main /second /blog
mysqldump blog|/main /second
END
}

@test "applications.md: cx accepts the description of each of the five applications" {
    mkdir -p page/services
    awk '/^### / {name = tolower($2)} /^(```|END)/ {inside = 0} /^hosts:/ {inside = 1}
        inside {print >("page/services/" name ".yaml")}' "$CX_ROOT/doc/reference/applications.md"
    assert_equal "$(cd page/services && echo *)" "$(echo {gitea,mastodon,nextcloud,vaultwarden,wordpress}.yaml)"
    cx-config apply page --dry-run --force
}
