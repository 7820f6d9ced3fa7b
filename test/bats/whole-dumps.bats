#!/usr/bin/env bats
# Which dumps take a database's files out of the rest of the host: libexec/lib/jq/found.jq, with what find-services would find.
# bats file_tags=default

load common

@test "a dump takes a server's files out of the rest only if all its options are known, but always names the server" {
    local command expected
    cd "$BATS_TEST_TMPDIR"
    printf '%s\x1f%s\x1f%s\x1f%s\n' postgresql 17/main /main 5432 postgresql 17/second /second 5433 postgresql 17/old /old stopped \
        mariadb MariaDB /maria '' >found
    echo '{"kind":"compose","name":"app","unit":"app.service","data":[{"kind":"volume","path":"/volume","stream":"db.sql"}]}' >>found
    while IFS='|' read -r command expected; do
        jq -n --arg command "$command" '($command / " ") as $save
            | [{service: "app", user: "root", unit: ["app.service" | select($command | test("compose"))], backup: {streams: {"db.sql": {$save}}}}]' >described
        run -0 jq -Rn --slurpfile descriptions described -f "$CX_ROOT/libexec/lib/jq/found.jq" found
        assert_json '[.dumped[] | .path + if .keeps_files then "?" else "" end] | join(" ")' "$expected"
    done <<'END'
/usr/share/cx/services/save-postgresql|/main /second
save-postgresql shop|/main?
pg_dumpall -c --if-exists|/main
pg_dumpall --port=5433|/second
pg_dumpall -cg|/main?
pg_dumpall --file /tmp/all.sql|/main?
env PGHOST=other pg_dumpall|/main?
save-mariadb|/maria
mariadb-dump -A --single-transaction|/maria
mariadb-dump --routines|/maria?
mariadb-dump -A -P 3307|/maria?
mariadb-dump -A --where=false|/maria?
/usr/share/cx/services/compose save app db postgresql|/volume
docker compose exec db pg_dump shop|/volume?
END
}

@test "a MySQL without a dump is for setup, and only cx's dump takes its files out of the rest" {
    local command expected
    cd "$BATS_TEST_TMPDIR"
    printf '%s\x1f%s\x1f%s\x1f%s\n' mysql MySQL /my '' process mysqld /my /system.slice/mysql.service >found
    while IFS='|' read -r command expected; do
        jq -n --arg command "$command" '[{service: "app", user: "root", unit: [], backup: {streams: {all: {save: ($command / " ")}}}}]' >described
        run -0 jq -Rn --slurpfile descriptions described -f "$CX_ROOT/libexec/lib/jq/found.jq" found
        assert_json '[.undescribed[].kind, .unsafe[].name, (.dumped[] | .path + if .keeps_files then "?" else "" end)] | join(" ")' "$expected"
    done <<'END'
date|mysql
save-mysql|/my
mysqldump -A|/my?
END
}

@test "a running database is unsafe until it is dumped or stopped for its backup, and the report says what stops it" {
    cd "$BATS_TEST_TMPDIR"
    printf 'process\x1f%s\x1f%s\x1f%s\n' mongod /a /system.slice/mongod.service etcd /b /system.slice/cron.service \
        postgres /c /user.slice/user-7.slice/user@7.service/app.slice/pg.service/payload mongod /d /system.slice/docker-d1d1.scope \
        postgres /e /system.slice/docker-e1e1.scope >found
    jq -nc '{kind: "docker", unit: ""} + ({name: "docs", id: "d1d1", database: "other", path: ""},
        {name: "ledger", id: "e1e1", database: "postgresql", path: "/e"})' >>found
    run -0 jq -Rn --argjson descriptions '[[]]' -f "$CX_ROOT/libexec/lib/jq/found.jq" found
    assert_json '[.unsafe[] | del(.name) | join(" ")]' '["/a mongod.service","/b","/c 7 pg.service","/d docker docs","/e ledger"]'
    assert_json '[.undescribed[].name]' '["ledger"]'

    jq -n '[{service: "a", backup: {paths: ["/a"], stop: ["mongod.service"]}}, {service: "b", backup: {paths: ["/b"]}},
        {service: "e", backup: {streams: {all: {save: ["/services/compose", "save", "--docker", "ledger", "postgresql"]}}}}]' >described
    run -0 jq -Rn --slurpfile descriptions described -f "$CX_ROOT/libexec/lib/jq/found.jq" found
    assert_json '[[.unsafe[].path], [.dumped[].path], .undescribed]' '[["/b","/c","/d"],["/e"],[]]'
    assert_json '[.dumped[].keeps_files]' '[null]'

    sed -i 's/"postgresql"/"mariadb","is_partial":true/' found
    run -0 jq -Rn --slurpfile descriptions described -f "$CX_ROOT/libexec/lib/jq/found.jq" found
    assert_json '[.dumped[].keeps_files]' '[true]'
}

@test "a database can get an automatic service file while it runs, unless the team saves it in some way" {
    cd "$BATS_TEST_TMPDIR"
    printf '%s\x1f%s\x1f%s\x1f%s\n' postgresql 17/main /main 5432 process postgres /main /postgresql@17-main.service mariadb MariaDB /maria '' \
        redis Redis /redis running valkey Valkey /valkey running >found
    echo '{"kind":"compose","name":"app","unit":"app.service","data":[{"kind":"volume","name":"data","path":"/volume","stream":"db.sql"}],
        "databases":[{"service":"db","kind":"postgresql","path":"/volume","container":"app.db","id":"1f"}],
        "other_containers":[{"container":"starting","id":"2e"}]}' | jq -c >>found
    compare() { run -0 jq -Rn --slurpfile descriptions <(jq -n "$1") -f "$CX_ROOT/libexec/lib/jq/found.jq" found; }

    compare '[]'
    assert_json '[.databases[] | select(.is_ready and (.is_described | not)).name]' '["app-db","postgresql","redis","valkey"]'
    assert_json '[.databases[] | select(.is_ready | not).name]' '["mariadb","starting"]'
    assert_json '[.undescribed[].name]' '["mariadb","postgresql","redis","valkey","app"]'
    compare '[{service: "own", backup: {before: ["/services/save-valkey"], streams: {a: {save: ["pg_dump", "shop"]}}}},
        {service: "app", unit: ["app.service"]}]'
    assert_json '[.databases[] | select(.is_described | not).name]' '["mariadb","redis"]'
    compare '[{service: "app-db", backup: {streams: {all: {save: ["/services/compose", "save", "--docker", "app.db", "postgresql"]}}}}]'
    assert_json '[[.dumped[].path], any(.data[]; .path == "/volume")]' '[["/volume"],false]'
}

@test "a server's program that only fills a new data directory is no running database" {
    # shellcheck disable=SC2016 # expanded there
    run -0 env "helpers=$CX_ROOT/share/services" bash -c 'source "$0/lib/host/running-databases.bash"
        ps() { printf "%s\n" "2 1 postgres /bin/postgres --single -F template1" "3 1 postgres /bin/postgres --boot" \
            "4 1 mariadbd mariadbd --no-defaults --bootstrap" "5 1 postgres postgres -D /data --checkpoint_timeout=60"; }
        list_database_processes' "$CX_ROOT/libexec"
    assert_output '5 postgres'
}

@test "the directory of a running database is that of the files which it writes, without its log" {
    cd -P "$BATS_TEST_TMPDIR"
    mkdir -p data/{journal,tables}
    cp "$BASH" mongod
    mkfifo never
    start_daemon database ./mongod -c 'exec 5>data/journal/1 6>data/tables/a 7>server.log; echo $$ >pid; read -r <>never'
    wait_until 10 test -s pid
    # shellcheck disable=SC2016 # expanded there
    run -0 env "helpers=$CX_ROOT/share/services" bash -c 'source "$0/common.sh"; source "$0/lib/host/running-databases.bash"
        find() { command find "$@" | sed "s,^$PWD,/opt/mongo,"; } # files in /tmp would not count
        list_database_processes | grep -x "$1 mongod" && list_written "$1" | find_common_directory' "$CX_ROOT/libexec" "$(<pid)"
    assert_line /opt/mongo/data
}
