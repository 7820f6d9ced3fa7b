#!/usr/bin/env bats
# The undo of a deploy brings back the image that wrote the data. Release 2 of the shop drops a column whenever it starts.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of terminal.bash
# bats file_tags=long

load journey
load terminal
load compose

# build RELEASE NAME
build() {
    on node-1 bash -ec 'id=$(docker create shop/base x) && cd "$(mktemp -d)" && echo $0 >release && docker cp release $id:/
        docker commit $id $1 && docker rm $id' "$@" >&2
}

# deploy RELEASE TAG: as its owner does.
deploy() {
    build "$1" "shop/app:$2"
    on node-1 bash -ec 'cd /opt/shop && echo TAG=$0 >.env && docker compose up --detach' "$2" >&2
    wait_until 60 is_started
}

is_started() {
    on node-1 docker exec shop-app-1 pidof sleep >/dev/null
}

# Prints the release that runs, and the columns of its table.
describe_shop() {
    wait_until 60 is_started
    echo "$(on node-1 docker exec shop-app-1 cat /release)" \
        "$(shop_sql node-1 "SELECT string_agg(attname, ',' ORDER BY attnum) FROM pg_attribute WHERE attrelid = 'orders'::regclass AND attnum > 0 AND NOT attisdropped")"
}

describe_other() {
    on node-1 docker inspect --format '{{.Id}} {{.Image}} {{.State.StartedAt}}' other-app-1
    on node-1 docker image inspect --format '{{.Id}}' shop/app:latest
}

# restore OPTION…: of the time before the deploys.
restore() {
    run -0 --separate-stderr as_user node-1 "sudo caxton restore $* --at $NOON"
}

undo() {
    restore --path /opt/shop --database shop --exact "$@"
}

take_back() {
    run -0 --separate-stderr as_user node-1 "$1"
}

list_kept() {
    as_user node-1 'sudo caxton restore old' | jq -r '.copies[] | select(.path | startswith("/var/lib/cx-images/")) | select(.bytes > 0).restore'
}

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "Debian 12 has no docker compose"
    begin_journey 1
    put_off_timers node-1
    make_cluster 1
    import_postgresql node-1
    import_image node-1 shop/base '/usr/lib/postgresql/*/bin/psql' <<'END'
#!/bin/sh
trap "exit 0" TERM
if [ "$(cat /release)" = 2 ] && [ -n "$PGHOST" ]; then
    until psql -U shop -c 'ALTER TABLE orders DROP COLUMN IF EXISTS address'; do usleep 200000; done
fi
sleep 1000000 &
wait $!
END
    on node-1 bash -ec 'mkdir -p /opt/shop/init /opt/other && cd /opt/shop && cat >compose.yaml
        echo "s3 cret" >password
        echo "CREATE TABLE orders (id int, address text);" >init/tables.sql
        echo "services: {app: {image: shop/app, network_mode: none, restart: always}}" >/opt/other/compose.yaml' <<'END'
services:
  app:
    image: shop/app:${TAG}
    restart: unless-stopped
    environment: {PGHOST: db, PGPASSWORD: s3 cret}
    depends_on: [db]
  db:
    image: shop/store
    restart: unless-stopped
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD_FILE: /password}
    volumes: [rows:/var/lib/postgresql/data, ./init:/docker-entrypoint-initdb.d, ./password:/password]
volumes:
  rows:
END
    deploy 1 latest
    wait_until 120 on node-1 docker exec shop-db-1 grep -x postgres /proc/1/comm
    wait_until 60 shop_sql node-1 'TABLE orders'
    on node-1 bash -ec 'cd /var/lib/docker/volumes/shop_rows/_data && echo "listen_addresses = db" >>postgresql.conf
        echo "host all all all scram-sha-256" >>pg_hba.conf && docker restart shop-db-1' >&2
    wait_until 60 shop_sql node-1 'TABLE orders'
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups, off_host: true}]}'
    add_projects shop
    on node-1 bash -ec 'mkdir /srv/notes && echo 1 >/srv/notes/first
        docker run --detach --name notes --network none --volume /srv/notes:/data shop/app' >&2
    on node-1 tee /etc/caxton/services/rest-of-host.yaml >/dev/null <<<'backup: {rest_of_host: true, exclude: [/usr, /home, /var/lib/mysql, /var/lib/postgresql, /var/lib/docker]}'
    as_user node-1 'sudo caxton backup now' >&2
    export NOON
    NOON=$(date -u +%FT%T.%3NZ)
    deploy 2 latest
    on node-1 bash -ec 'docker compose --project-directory /opt/other up --detach
        docker rm --force notes && docker run --detach --name notes --network none --volume /srv/notes:/data shop/app' >&2
}

@test "undo-images: a plain --database, a dry run and the undo of a lone container name the newer image, and leave it" {
    undo --dry-run
    assert_json '[.images[] | [.container, .is_replaced]]' '[["shop-app-1",true]]'
    restore --database shop
    assert_json '[.images[] | [.container, .is_replaced]]' '[["shop-app-1",false]]'
    assert_equal "$(describe_shop)" "2 id"
    restore --path /srv/notes --exact
    assert_json '[.images[] | [.container, .is_replaced]]' '[["notes",false]]'
}

@test "undo-images: the README's line brings a pruned image back under the same tag, for that project alone, and is taken back" {
    local other command
    other=$(describe_other)
    on node-1 docker exec shop-app-1 sh -c 'mkdir /own && echo upload >/own/file && chown 33 /own/file'
    on node-1 docker image prune --force
    as_user node-1 'sudo caxton backup now' # only an older backup has the image now

    enter node-1 "sudo $(grep -o 'caxton restore --path /opt/shop[^`]*--exact --at' "$CX_ROOT/README.md") $NOON"
    reply "[y/N]" y
    await_end
    assert_output --regexp 'shop-app-1 gets the image.*Go on.*ok +the container shop-app-1'
    command=$(sed -n '/^To take this restore back:/,$p' <<<"$output" | sed 's/^To take this restore back://')
    assert_equal "$(describe_shop)" "1 id,address"
    assert_equal "$(describe_other)" "$other"
    assert_equal "$(list_kept)" "$(grep -o '[0-9]\{8\}T[^ ]*' <<<"${command//$'\r'/}")"

    take_back "$command"
    assert_equal "$(describe_shop)" "2 id"
    assert_equal "$(on node-1 docker exec shop-app-1 sh -c 'cat /own/file; stat -c %u /own/file' | xargs)" "upload 33"
    assert_equal "$(describe_other)" "$other"
}

@test "undo-images: --service brings the image back, and so does its take-back" {
    local other
    other=$(describe_other)
    restore --service shop
    assert_equal "$(describe_shop)" "1 id,address"
    take_back "$(jq -r .take_back <<<"$output")"
    assert_equal "$(describe_shop)" "2 id"
    assert_equal "$(on node-1 docker exec shop-app-1 cat /own/file)" upload
    assert_equal "$(describe_other)" "$other"
}

@test "undo-images: a restore that is killed while the tag is lent ends with the same command" {
    local other
    other=$(describe_other)
    on node-1 install -D /dev/stdin /root/.docker/cli-plugins/docker-compose <<<$'#!/bin/sh
        case "$*" in *" up --pull"*) rm "$0"; exec systemctl kill --signal KILL cut-undo ;; esac
        exec /usr/libexec/docker/cli-plugins/docker-compose "$@"'
    run ! on node-1 systemd-run --wait --collect --unit cut-undo caxton restore --path /opt/shop --database shop --exact --at "$NOON"
    undo --discard-old
    assert_equal "$(describe_shop)" "1 id,address"
    assert_equal "$(describe_other)" "$other"
    assert_equal "$(list_kept)" ""
}

@test "undo-images: neither a reboot nor cx's start brings the later image back, but the next deploy works" {
    on node-1 docker rm --force shop-app-1
    on node-1 sync
    power_off node-1
    power_on node-1
    put_off_timers node-1
    on node-1 bash -ec 'systemctl daemon-reload && systemctl start compose-project@shop'
    assert_equal "$(describe_shop)" "1 id,address"
    deploy 3 latest
    assert_equal "$(describe_shop)" "3 id,address"
}

@test "undo-images: a tag in .env and an added service are undone, and come back after both images were pruned" {
    local command
    on node-1 sed -i 's/^services:/&\n  worker: {image: "shop\/app:${TAG}", environment: {PGHOST: db, PGPASSWORD: s3 cret}}/' /opt/shop/compose.yaml
    deploy 2 2
    on node-1 docker image prune --all --force
    undo
    command=$(jq -r .take_back <<<"$output")
    assert_equal "$(describe_shop)" "1 id,address"
    run ! on node-1 docker container inspect shop-worker-1

    on node-1 docker image prune --all --force
    take_back "$command"
    assert_equal "$(describe_shop)" "2 id"
    assert_equal "$(on node-1 docker exec shop-worker-1 cat /release)" 2
    as_user node-1 'sudo caxton restore old --discard'
    assert_equal "$(on node-1 find /var/lib/cx-images -mindepth 1 -type d)" ""
}

@test "undo-images: without the image nothing changes" {
    local before
    on node-1 docker tag shop/app:2 shop/base
    deploy 4 4
    back_up shop
    NOON=$(date -u +%FT%T.%3NZ)
    deploy 5 4
    on node-1 docker image prune --force
    before=$(on node-1 docker inspect --format '{{.Id}} {{.State.StartedAt}}' shop-{app,db}-1)
    run -69 as_user node-1 "sudo caxton restore --service shop --at $NOON"
    assert_output --partial shop/app:4
    assert_equal "$(on node-1 docker inspect --format '{{.Id}} {{.State.StartedAt}}' shop-{app,db}-1)" "$before"
}
