#!/usr/bin/env bats
# doc/compose.md, when things go wrong. node-1 runs the projects, node-2 is a plain SFTP server, and node-3 replaces node-1.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; compose.bash sets variables
# bats file_tags=long

load journey
load compose

setup_file() {
    begin_shop
}

has_logged() {
    as_user node-1 'sudo caxton service log shop' | grep -F "$1"
}

@test "compose: stop, start, restart and the log work, also after a prune and a reboot" {
    on node-1 docker container prune --force
    on node-1 systemctl stop compose-project@shop
    assert_equal "$(on node-1 docker ps --quiet)" ""
    follow node-1 "$page" "Stop, start and logs" 1 s/photos/shop/
    fetch 1 uploads/1
    wait_until 30 has_logged url:/uploads/1

    power_off node-1
    power_on node-1
    wait_until 60 fetch 1 uploads/1
    wait_until 60 shop_sql node-1 'TABLE uploads' # it has no restart policy
    # An hourly backup would save the small projects of later tests, and the recovery would miss them.
    put_off_timers node-1
    on node-1 systemctl daemon-reload
}

@test "compose: a restore on the living host brings back rows, settings, files and containers, and keeps the old database" {
    shop_sql node-1 'ALTER SYSTEM SET max_connections = 77'
    back_up shop
    shop_sql node-1 'DROP TABLE uploads'
    as_user node-1 "sudo rm $uploads/1 && cd site && echo PORT=8082 >.env && sudo docker compose -p shop up --detach web"

    follow node-1 "$page" Restore 1 s/photos/shop/

    assert_equal "$(fetch 1 uploads/1)" 1
    assert_equal "$(shop_sql node-1 'TABLE uploads; SHOW max_connections')" $'1\n77'
    compgen -G "$MACHINES/node-1/var/lib/docker/volumes/shop_rows/_data.old-*/PG_VERSION"
}

@test "compose: a dump that does not load fails the drill, and its restore is taken back" {
    shop_sql node-1 "CREATE TABLE broken (id int CHECK (current_setting('shop.open') = 'yes')); SET shop.open = yes; INSERT INTO broken VALUES (1)"
    run_timer cx-backup cx-backup-services
    back_up shop
    shop_sql node-1 "DROP TABLE broken; INSERT INTO uploads VALUES ('later')"

    run ! as_user node-1 'sudo caxton backup drill'
    assert_output --partial shop.open
    wait_until 120 on node-1 bash -c '! docker volume ls --quiet | grep -v ^shop_' # the timer may drill, too

    run ! as_user node-1 'sudo cx-restore run --service shop'
    as_user node-1 "$(grep -oP 'to take this restore back: \K[^"]+' <<<"$output")"
    assert_equal "$(shop_sql node-1 'TABLE uploads')" $'1\nlater'
}

# start_small NAME: a project of one container in /srv/NAME.
start_small() {
    on node-1 bash -ec 'mkdir -p /srv/$0 && cd /srv/$0 && cat >>compose.yaml && docker compose up --detach' "$1" <<'END'
services:
  web:
    image: shop/front
    command: [sh, -c, "until test -e /crash; do sleep 1; done; exit 1"]
    restart: always
    healthcheck: {test: [CMD, test, "!", -e, /sick], interval: 5s, retries: 1}
END
}

remove_small() {
    as_user node-1 "sudo cx-config pull without-$1 && sudo rm without-$1/services/$1.yaml && sudo cx-config apply without-$1
        sudo systemctl disable --now compose-project@$1 && sudo docker compose -p $1 down"
}

@test "compose: a stopped, a restarting and an unhealthy container each page, and the runbook starts the stopped one" {
    local name
    for name in one two three; do start_small "$name"; done
    add_projects one
    for name in two three; do wait_until 60 on node-1 cx-health run-checks "$name" --once; done

    on node-1 docker stop one-web-1
    on node-1 docker exec two-web-1 touch /crash
    on node-1 docker exec three-web-1 touch /sick

    wait_until 240 was_paged "one-web-1 is stopped"
    wait_until 120 was_paged "two-web-1 keeps restarting"
    wait_until 120 was_paged "three-web-1 is unhealthy"
    as_user node-1 'sudo caxton runbook service-down one --yes'
    on node-1 docker exec one-web-1 true
    for name in one two three; do remove_small "$name"; done
}

@test "compose: a project is refused while only a shell has the values of its variables" {
    on node-1 bash -ec 'mkdir /srv/mail && cd /srv/mail && cat >compose.yaml && WORD=plum KEY=pear docker compose up --detach' <<'END'
services:
  web:
    image: shop/front
    command: [sleep, "1000"]
    environment: ["URL=smtp://mail:${WORD}@example.org", KEY, UNUSED, "PRICE=5$$", LEVEL=debug]
END
    on node-1 sed -i s/=debug/=info/ /srv/mail/compose.yaml # an edit that no `up` has followed is no such value
    run as_user node-1 'sudo caxton service discover --add --yes'
    assert_output --regexp 'only a shell has set .* in KEY, URL,.*/srv/mail/\.env'
    refute_output --regexp 'plum|pear'
    run ! on node-1 cx-config services mail

    on node-1 sh -c 'printf "%s\n" WORD=plum KEY=pear >/srv/mail/.env'
    add_projects mail
    remove_small mail
}

@test "compose: root runs no file that an ordinary user can change" {
    local path
    on node-1 bash -ec 'useradd eve && mkdir -p /srv/{open,parts,far} && cd /srv
        printf "%s\r\n" include: "- path: [\"../parts/more one.yaml\"] # of eve" >open/compose.yaml
        echo "services: {more: {extends: {file: link.yaml, service: base}}}" >"parts/more one.yaml"
        echo "services: {base: {env_file: base.env, image: \"\${IMAGE}\", profiles: [more]}}" >far/base.yaml
        ln -s ../far/base.yaml parts/link.yaml
        echo IMAGE=shop/front | tee open/.env parts/.env parts/base.env
        echo "services: {}" >open/compose.override.yaml'
    start_small open
    on node-1 chown eve /srv/open/compose.yaml
    run as_user node-1 'sudo caxton service discover --add --yes'
    assert_output --partial "eve can change /srv/open/compose.yaml"
    run ! on node-1 cx-config services open
    on node-1 chown root /srv/open/compose.yaml
    add_projects open
    on node-1 bash -ec 'systemctl stop compose-project@open && docker rm open-web-1'

    for path in /srv{,/open{,/.env,/compose.yaml,/compose.override.yaml},/parts/{"more one.yaml",.env,base.env},/far{,/base.yaml}}; do
        on node-1 chown eve "$path"
        run ! on node-1 /usr/share/cx/services/compose start open
        assert_output --regexp "eve can change [^,]*/${path##*/},"
        on node-1 chown root "$path"
    done
    on node-1 chmod 1777 /srv/open
    run ! on node-1 systemctl start compose-project@open
    on node-1 install -d -g eve -m 775 /srv/open
    run ! on node-1 systemctl start compose-project@open
    run ! on node-1 docker inspect open-web-1

    on node-1 usermod --append --groups docker eve
    on node-1 systemctl start compose-project@open
    on node-1 docker exec open-web-1 true
    remove_small open
}

@test "compose: MariaDB on a bind mount and on an anonymous volume, and Redis on an external one, come back on a fresh host" {
    local name started
    import_mariadb node-1
    import_redis node-1
    start_blog node-1
    for name in db comments; do
        blog_sql node-1 "$name" "CREATE TABLE posts AS SELECT '$name' AS title"
    done
    blog_sql node-1 db "CREATE ROLE reading; GRANT SELECT ON blog.* TO reading;
        CREATE USER ada IDENTIFIED BY 'word'; GRANT reading TO ada; SET DEFAULT ROLE reading FOR ada" -u root '-pr00t word'
    on node-1 docker exec blog-cache-1 sh -c 'redis-cli set visits 7 && redis-cli save'
    started=$(on node-1 docker inspect --format '{{.State.StartedAt}}' blog-cache-1)
    add_projects blog
    run_timer cx-backup cx-backup-services
    back_up shop
    back_up blog
    as_user node-1 'sudo caxton backup drill'
    assert_equal "$(on node-1 docker inspect --format '{{.State.StartedAt}}' blog-cache-1)" "$started"
    run ! was_paged blog

    blog_sql node-1 db 'DROP TABLE posts'
    blog_sql node-1 comments "CREATE TABLE newer AS SELECT 'stays' AS title"
    run -64 as_user node-1 'sudo caxton restore --service blog --database blog'
    assert_output --partial --stream
    as_user node-1 'sudo caxton restore --service blog --database blog --stream db.sql'
    wait_until 30 blog_sql node-1 comments 'DO 1' # the whole project has been restarted
    assert_equal "$(blog_sql node-1 db 'SELECT * FROM posts' -u ada) $(blog_sql node-1 comments 'SELECT * FROM newer')" "db stays"

    replace_host web postgresql mariadb redis

    assert_equal "$(blog_sql node-3 db 'SELECT * FROM posts' -u ada) $(blog_sql node-3 comments 'SELECT * FROM posts')" "db comments"
    assert_equal "$(on node-3 docker exec blog-cache-1 redis-cli get visits)" 7
}
