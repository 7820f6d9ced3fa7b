#!/usr/bin/env bats
# doc/whole-host.md: `caxton service discover` and the warning about data in no backup, with real servers on two hosts.
# bats file_tags=long

load journey

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no Docker"
    begin_journey 2
    make_cluster 2
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups}]}'
}

discover() {
    run --separate-stderr as_user node-1 "sudo caxton service discover $*"
}

# warning_of_second_host TEST
warning_of_second_host() {
    { on node-1 caxton status --json || true; } | jq -e ".checks[] | select(.name == \"recoverable\" and .node_id == \"node-2\").message | debug | $1"
}

@test "discover: each host gets descriptions of its own servers, with their data where it really is" {
    on node-1 bash -ec 'echo "server { listen 80; return 444; }" >/etc/nginx/sites-enabled/default && systemctl start nginx'
    on node-2 bash -ec 'install -D /etc/hostname /srv/site/releases/1/public/index.html && ln -s releases/1 /srv/site/current
        echo "server { listen 80; return 404; }" >/etc/nginx/sites-enabled/default
        echo "server { listen 81; root /srv/site/current/public; }" >/etc/nginx/conf.d/site.conf
        install -d -o redis /srv/redis && echo "dir /srv/redis" >>/etc/redis/redis.conf
        printf "[Service]\nReadWritePaths=/srv/redis\n" | install -D -m 644 /dev/stdin /etc/systemd/system/redis-server.service.d/dir.conf
        systemctl daemon-reload && systemctl start nginx postgresql redis-server'
    discover --add --yes
    assert_success
    assert_json '[.services[] | [.name, .node_id]]' \
        '[["nginx-node-1","node-1"],["nginx-node-2","node-2"],["postgresql","node-2"],["redis","node-2"]]'
    assert_json '.services[1].description | contains("\"/srv/site\"")' true
    wait_until 30 on node-1 cx-health run-checks nginx-node-1 --once
    wait_until 30 on node-2 cx-health run-checks nginx-node-2 --once
    discover --add --yes
    assert_json '[.changed, .services, .unsaved]' '[false,[],[]]'
    as_user node-2 'sudo cx-backup run && sudo caxton backup drill --no-start'
}

@test "discover: a database that no dump names is in no backup" {
    on node-2 runuser -u postgres -- psql -c 'CREATE DATABASE shop' -c 'CREATE DATABASE wiki'
    as_user node-1 'sudo caxton edit services/postgresql --from -' <<<'{hosts: [node-2], unit: postgresql.service, user: postgres,
        backup: {streams: {shop.sql: {save: [pg_dump, shop], load: [psql, shop]}}}}'
    wait_until 90 warning_of_second_host 'contains("database wiki") and (contains("shop") | not)'
    discover --ignore wiki --yes
    warning_of_second_host 'contains("no backup has") | not'
}

@test "discover: new volumes are named without a command, until they are saved or need no backup" {
    on node-2 bash -ec 'systemctl start docker && docker volume create cache && docker volume create photos
        tar -C /usr -c bin/busybox | docker import - box && install -D /etc/hostname /srv/box/data
        docker run --detach --network none --name box --volume /srv/box:/data box /bin/busybox sleep 600'
    wait_until 150 warning_of_second_host 'contains("volume cache") and contains("volume photos") and contains("/srv/box")'
    follow node-1 doc/whole-host.md "Data in no backup"
    follow node-1 doc/whole-host.md "Find what runs"
    warning_of_second_host 'contains("no backup has") | not'
    run on node-2 cx-config services data-node-2 --json
    assert_json '.services[0].backup.paths | sort' '["/srv/box","/var/lib/docker/volumes/photos/_data"]'
}
