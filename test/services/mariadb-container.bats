#!/usr/bin/env bats
# `compose load` for MariaDB, with a real server. A stand-in for Podman runs it in a namespace of its own, as the images do.
# shellcheck disable=SC2016 # the quotes of SQL

load ../bats/common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true HERE=$BATS_FILE_TMPDIR PATH=$BATS_FILE_TMPDIR/bin:$PATH:/usr/sbin
    need mariadbd
    has_right mount || skip "needs namespaces"
    cd "$HERE" || return
    mkdir bin data backups tmp
    mariadb-install-db --no-defaults --datadir="$HERE/image" --tmpdir="$HERE/tmp" --innodb-log-file-size=8M --debug-no-sync --skip-test-db \
        --force --auth-root-authentication-method=normal >&2
    cp -R "$CX_ROOT/share/services" .
    echo 'is_system_path() { false; }' >>services/compose.d/files.bash # such as /tmp
    echo "SET PASSWORD FOR root@localhost = PASSWORD('chief');" >first.sql
    install /dev/stdin bin/podman <<'END'
#!/bin/bash
cd "$HERE"
server=$(pgrep --parent "$(cat pid 2>/dev/null || echo 1)" --full -- "--datadir=$HERE/data")
case $1 in
    container)
        [[ $3 != --format ]] || exec echo "${server:+running}"
        echo '[{"Mounts": [{"Type": "bind", "Name": "", "Source": "'"$HERE"'/data", "Destination": "/data"}]}]'
        ;;
    start)
        [[ -z $server ]] || exit 0
        [[ -d data/mysql ]] || cp -RT image data
        setsid unshare --pid --fork --mount-proc mariadbd --no-defaults --datadir="$HERE/data" --socket="$HERE/socket" --user=root \
            --tmpdir="$HERE/tmp" --skip-networking --innodb-log-file-size=8M --debug-no-sync --init-file="$HERE/first.sql" &>log 3>&- 4>&- &
        echo $! >pid
        until pgrep --parent $! >/dev/null; do sleep 0.1; done
        ;;
    stop) [[ -z $server ]] || { kill "$server" && tail --pid "$server" --sleep-interval 0.1 --follow /dev/null; } ;;
    exec)
        while [[ $1 != sh ]]; do shift; done
        exec env ${LOGIN:-MARIADB_ROOT_PASSWORD=chief} nsenter --target "$server" --pid --mount "$@"
        ;;
esac
END
    podman start
    wait_until 60 sql -e 'CREATE DATABASE books; CREATE TABLE books.ledger (n int PRIMARY KEY)'
    compose save >all.sql
}

teardown_file() {
    [[ ! -e ${HERE-}/pid ]] || podman stop
}

setup() {
    cd "$HERE" || return
}

sql() {
    mariadb --no-defaults --socket="$HERE/socket" --user=root --password=chief --batch --skip-column-names "$@"
}

compose() {
    unshare --mount sh -c 'mount --bind "$HERE/backups" /var/backups && exec "$@"' sh "$HERE/services/compose" "$1" --podman db mariadb --data=/data
}

# take_step STEP DATABASE: of the restore with a fixed suffix.
take_step() {
    CX_STEP=$1 CX_DATABASE=$2 CX_KEPT=20270101T000000Z compose load
}

@test "container: a switch and its take-back lose no confirmed write of root, and no healthy row beside a damaged table" {
    sql books -e 'CREATE TABLE log (n int) ENGINE MyISAM; FLUSH TABLES'
    truncate -s 10 data/books/log.MYI
    export -f sql
    start_daemon writer bash -c 'n=0; until [[ -e stop ]]; do sql books -e "INSERT INTO ledger VALUES ($((++n)))" 2>>errors && echo $n >>confirmed; sleep 0.05; done; touch stopped'
    wait_until 20 test -s confirmed

    services/pick-database books <all.sql | CX_SUFFIX=20270101T000000Z take_step switch books
    assert_regex "$(tar -tf backups/*.sql.tar)" log.MYD
    assert_equal "$(take_step look books </dev/null)" kept
    take_step back books </dev/null

    touch stop
    wait_until 30 test -e stopped
    { sql books -e 'SELECT n FROM ledger' && sed -n '/^INSERT INTO `ledger`/,/;$/p' backups/*.sql | grep -oE '[0-9]+'; } >found
    assert_equal "$(grep -vxFf found confirmed)" ""
    run ! grep -E '^ERROR (1146|1049)' errors
    compose discard-old
    assert_equal "$(ls backups)" ""
}

@test "container: a whole load is taken back while the container is stopped, and what it had is kept" {
    sql books -e 'INSERT INTO ledger VALUES (-1)'
    CX_SUFFIX=20270101T000000Z CX_DISCARD_OLD=1 compose load <all.sql
    assert_equal "$(sql books -e 'SELECT count(*) FROM ledger')" 0
    podman stop

    assert_equal "$(take_step look "" </dev/null)" kept
    take_step back "" </dev/null

    wait_until 60 sql -e 'DO 1'
    assert_equal "$(sql books -e 'SELECT min(n) FROM ledger')$(take_step look "" </dev/null)" -1
    assert_equal "$(compose list-old | jq -r '.name[:9]')" data.old-
}

@test "container: tables without transactions are dumped as of one moment" {
    sql -e "CREATE DATABASE forum; USE forum; CREATE TABLE a (n int) ENGINE MyISAM; CREATE TABLE z (n int) ENGINE Aria;
        CREATE TABLE big SELECT repeat('x', 1000) FROM seq_1_to_5000"
    # The dump waits for its reader, who writes between the two tables.
    compose save | {
        sed -u '/^CREATE TABLE .big/q' >/dev/null
        sql forum -e 'SET lock_wait_timeout = 0; INSERT INTO a VALUES (4711); INSERT INTO z VALUES (4711)' || true
        cat
    } >rest.sql

    grep -q 'cluster dump complete' rest.sql
    run ! grep -F '(4711)' rest.sql
    sql forum -e 'INSERT INTO z VALUES (1); DROP DATABASE forum'
}

@test "container: without root's password, a database that the application's user can't see makes the dump incomplete" {
    export LOGIN="MYSQL_RANDOM_ROOT_PASSWORD=1 MYSQL_USER=blog MYSQL_PASSWORD=word"
    sql -e 'CREATE DATABASE `my-blög`; CREATE TABLE `my-blög`.posts (n int); CREATE DATABASE unused;
        GRANT ALL ON `my-blög`.* TO blog@localhost IDENTIFIED BY "word"' --default-character-set=utf8mb4

    run -3 --separate-stderr compose save

    assert_output --regexp 'CREATE TABLE .posts.*cluster dump complete'
    assert_equal "$(grep ^missing <<<"$stderr" | cut -f 1)" "missing: database books"
    sql -e 'GRANT ALL ON books.* TO blog@localhost'
    compose save >/dev/null
}
