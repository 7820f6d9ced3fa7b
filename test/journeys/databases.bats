#!/usr/bin/env bats
# doc/databases.md: a host of Debian 12 with two servers of PostgreSQL 15 and MariaDB is lost, and comes back on Debian 13.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

recover='sudo timeout 900 caxton recover --kit recovery-kit.age --passphrase-file passphrase --node-id node-1 --yes'

setup_file() {
    grep -q '^12' /etc/debian_version || skip "only a package that is built on Debian 12 runs on both systems"
    CX_DEBIAN=bookworm begin_journey 1
    make_cluster 1
}

# sql MACHINE PORT DATABASE STATEMENT…
sql() {
    printf '%s;\n' "${@:4}" | on "$1" runuser -u postgres -- timeout 60 psql -XAtq -v ON_ERROR_STOP=1 -p "$2" "$3"
}

check_of() {
    { on "$1" cx-health run-checks --once --json || true; } | jq -r --arg name "$2" '.services[] | select((.service // .name) == $name).checks[] | select(.name == "sql").status'
}

# The applications log in with their passwords, and PostgreSQL's by the host's address.
assert_data_is_back() {
    assert_equal "$(on node-2 psql -XAt 'host=10.0.0.2 user=app password=secret dbname=shop' -c 'SELECT count(*) FROM orders' \
        -c 'SHOW max_connections' -c 'SHOW work_mem' | xargs)" '1000 217 7MB'
    assert_equal "$(sql node-2 5433 library 'SELECT count(*) FROM books')" 500
    assert_equal "$(on node-2 mariadb -N -u blog -psecret blog -e 'SELECT count_posts(), @@max_connections' | xargs)" '300 77'
}

@test "databases: each server is checked, saved and drilled; one that is down fails check and backup" {
    on node-1 bash -e <<'END'
localedef -i en_US -f UTF-8 en_US.UTF-8
install -d -o postgres /srv/fast
pg_createcluster 15 books -- --no-sync
pg_createcluster 15 retired --start-conf manual -- --no-sync
echo 'host shop app 10.0.0.0/24 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
printf '%s\n' 'work_mem = 7MB' 'vacuum_defer_cleanup_age = 5' >/etc/postgresql/15/main/conf.d/team.conf
printf '%s\n' '[mysqld]' 'max_connections = 77' >/etc/mysql/mariadb.conf.d/90-team.cnf
systemctl enable --quiet --now postgresql mariadb
mariadb -e "CREATE DATABASE blog; GRANT ALL ON blog.* TO blog@localhost IDENTIFIED BY 'secret'; USE blog;
    CREATE TABLE posts SELECT seq FROM seq_1_to_300; CREATE FUNCTION count_posts() RETURNS int RETURN (SELECT count(*) FROM posts)"
END
    sql node-1 5432 postgres "CREATE ROLE app LOGIN PASSWORD 'secret'" "CREATE TABLESPACE fast LOCATION '/srv/fast'" \
        "CREATE DATABASE shop OWNER app TEMPLATE template0 ENCODING UTF8 LOCALE 'en_US.UTF-8' TABLESPACE fast" \
        "ALTER SYSTEM SET listen_addresses = '*'" 'ALTER SYSTEM SET max_connections = 217' 'ALTER SYSTEM SET force_parallel_mode = off' \
        'CREATE ROLE boss SUPERUSER' 'SET ROLE boss' 'CREATE ROLE staff ROLE app'
    sql node-1 5432 shop 'CREATE EXTENSION citext' 'SET ROLE app' 'CREATE TABLE orders AS SELECT generate_series(1, 1000)::text::citext'
    sql node-1 5433 postgres 'CREATE DATABASE library'
    sql node-1 5433 library 'CREATE TABLE books AS SELECT generate_series(1, 500)'
    on node-1 runuser -u postgres -- pg_dumpall --clean --if-exists >"$BATS_FILE_TMPDIR/plain.sql"
    follow node-1 doc/reference/databases.md "Describe a database"
    as_user node-1 'sudo mkdir /srv/backups; sudo caxton edit backup --from -' <<<'backup: {destinations: [{type: local, path: /srv/backups}]}'
    follow node-1 doc/reference/recovery.md "The kit"

    on node-1 systemctl stop postgresql@15-books
    run -2 on node-1 runuser -u postgres /usr/share/cx/services/check-postgresql
    assert_output --partial 15/books
    run ! as_user node-1 'sudo cx-backup create --service postgresql --wait 5m'
    assert_output --partial 15/books
    on node-1 systemctl start postgresql@15-books

    assert_equal "$(check_of node-1 postgresql) $(check_of node-1 mariadb)" 'ok ok'
    as_user node-1 'for name in postgresql mariadb; do sudo cx-backup create --service $name --wait 5m; done; sudo cx-backup create --wait 5m'
    on node-1 timeout 600 systemctl start cx-backup-drill || true # one that was under way may not have had these backups
    as_user node-1 'sudo caxton backup drill --timeout 10m'
    run on node-1 cat /var/lib/caxton-services/drill.json
    assert_json '[.ok, [.backups[].name], [.backups[].not_loaded[]?]]' '[true,[null,"mariadb","postgresql"],[]]'
}

@test "databases: one database comes back alone, also under another name" {
    sql node-1 5432 postgres 'CREATE DATABASE wiki'
    sql node-1 5432 shop 'DROP TABLE orders'
    on node-1 mariadb -e 'DROP TABLE blog.posts; CREATE DATABASE forum'

    as_user node-1 'sudo caxton restore --database library --as library_then'
    as_user node-1 'sudo caxton restore --database shop --discard-old && sudo caxton restore --database blog'

    assert_equal "$(sql node-1 5432 shop 'SELECT count(*) FROM orders') $(sql node-1 5433 library_then 'SELECT count(*) FROM books')" '1000 500'
    assert_equal "$(on node-1 mariadb -N -u blog -psecret blog -e 'SELECT count_posts()')" 300
    sql node-1 5432 postgres 'DROP DATABASE wiki'
    sql node-1 5433 postgres 'DROP DATABASE library_then'
    on node-1 mariadb -e 'DROP DATABASE forum'
}

@test "databases: the restore of all servers is taken back, with passwords and settings" {
    local name
    sql node-1 5433 library 'INSERT INTO books VALUES (0)'
    sql node-1 5432 postgres "ALTER ROLE app PASSWORD 'newer'" "ALTER SYSTEM SET lock_timeout = '7min'"
    on node-1 mariadb blog -e "INSERT INTO posts VALUES (0); ALTER USER blog@localhost IDENTIFIED BY 'newer'"
    for name in postgresql mariadb; do
        run -0 --separate-stderr as_user node-1 "sudo caxton restore --service $name"
        as_user node-1 "$(jq -r .take_back <<<"$output")"
    done

    assert_equal "$(sql node-1 5433 library 'SELECT count(*) FROM books')" 501
    assert_equal "$(on node-1 psql -XAt 'host=10.0.0.1 user=app password=newer dbname=shop' -c 'SHOW lock_timeout')" 7min
    assert_equal "$(on node-1 mariadb -N -u blog -pnewer blog -e 'SELECT count_posts()')" 301
    run -0 --separate-stderr as_user node-1 'sudo caxton restore old --discard-databases >&2 && sudo caxton restore old --json'
    assert_json .databases '[]'
}

@test "databases: a host of Debian 12 comes back on Debian 13, with every server and its settings" {
    BASE_DISK=$("$CX_ROOT/test/journeys/base-disk" trixie) new_machines node-2
    on node-1 tar -c srv/backups home/ops/{recovery-kit.age,passphrase} | on node-2 tar -x
    power_off node-1
    on node-2 systemctl enable --quiet --now postgresql mariadb

    run as_user node-2 "$recover --dry-run"
    local plan=$output
    on node-2 bash -ec 'localedef -i en_US -f UTF-8 en_US.UTF-8; install -d -o postgres /srv/fast'
    run -0 as_user node-2 "$recover"

    assert_data_is_back
    assert_regex "$plan" en_US.UTF-8
    assert_regex "$plan" /srv/fast
    assert_output --partial vacuum_defer_cleanup_age
    assert_output --partial 15/retired
    run ! on node-2 bash -c 'ls /etc/postgresql.old-*/17/main/postgresql.conf'
    on node-2 systemctl is-active postgresql@17-books
    assert_equal "$(check_of node-2 postgresql) $(check_of node-2 mariadb)" 'ok ok'
}

@test "databases: they are there after a reboot, and come back from the new host's backup when their data is destroyed" {
    power_off node-2
    power_on node-2
    assert_data_is_back
    as_user node-2 'for name in postgresql mariadb; do sudo cx-backup create --service $name --wait 5m; done'
    on node-2 bash -ec 'systemctl stop mariadb "postgresql@*"; rm -r /var/lib/mysql /var/lib/postgresql/17/books'

    as_user node-2 'for name in postgresql mariadb; do sudo timeout 600 cx-restore run --service $name; done'
    assert_data_is_back

    on node-2 mariadb blog -e 'DELETE FROM posts'
    as_user node-2 'sudo timeout 600 cx-restore run --service mariadb'
    assert_data_is_back
}

@test "databases: a dump of pg_dumpall loads on the newer system, and the server that it lacks does not come back empty" {
    on node-2 bash -ec 'systemctl stop "postgresql@*"; rm -r /etc/postgresql/* /var/lib/postgresql/17/books'
    on node-2 tar -x --no-same-owner < <(tar -C "$MACHINES/node-1/" -c etc/postgresql/15)
    on node-2 chown -R postgres: /etc/postgresql

    run -0 on node-2 runuser -u postgres -- timeout 300 /usr/share/cx/services/load-postgresql <"$BATS_FILE_TMPDIR/plain.sql"

    assert_output --partial 15/books
    assert_output --partial shop.old-
    assert_equal "$(sql node-2 5432 shop 'SELECT count(*) FROM orders')" 1000
    run -2 on node-2 runuser -u postgres /usr/share/cx/services/check-postgresql
    assert_output --partial 15/books
}
