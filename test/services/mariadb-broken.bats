#!/usr/bin/env bats
# Backups of a real MariaDB that has views and tables which can't be dumped, or which make writers wait. mysql.bats runs some with MySQL, too.
# shellcheck disable=SC2016 # the quotes of SQL

load ../bats/common
load ../bats/backup-host
load mariadb-server

services=$CX_ROOT/share/services

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # they share the server
    start_server --myisam-recover-options=OFF
}

setup() {
    make_host
    set_policy
    sql -e 'DROP DATABASE IF EXISTS blog; CREATE DATABASE blog; CREATE TABLE blog.posts (id int, old int); INSERT INTO blog.posts VALUES (7, 0)'
    describe "$services/save-$ENGINE"
}

# describe SAVE
describe() {
    echo "{user: $USER, backup: {streams: {all.sql: {save: [$1]}}}}" >etc/services/db.yaml
}

# load_newest: replaces the database by that of the newest backup.
load_newest() {
    sql -e 'DROP DATABASE blog'
    cx-backup dump all.sql --name db --repo "$repo" | sql
}

add_broken_views() {
    sql blog <<'SQL'
CREATE VIEW v AS SELECT id, old FROM posts;
CREATE VIEW `it's.$(ö) ``x``
y` AS SELECT * FROM v;
ALTER TABLE posts DROP COLUMN old;
CREATE FUNCTION gone() RETURNS int NO SQL RETURN 1;
CREATE VIEW calls AS SELECT gone() AS one;
DROP FUNCTION gone;
CREATE USER gone;
GRANT SELECT ON blog.* TO gone;
CREATE DEFINER = gone VIEW orphan AS SELECT id FROM posts;
CREATE DEFINER = gone VIEW upon AS SELECT id FROM orphan;
DROP USER gone;
CREATE VIEW good AS SELECT id FROM posts;
SQL
}

assert_views_left_out() {
    validate_schema cx-backup-create
    assert_json '[.left_out[] | select(.on_purpose | not).path] | sort' \
        '["view blog.calls","view blog.it'"'"'s.$(ö) `x`?y","view blog.upon","view blog.v"]'
    load_newest
    assert_equal "$(sql -e 'SELECT * FROM blog.good')" 7
    assert_equal "$(sql -e "SELECT table_name FROM information_schema.views WHERE definer = 'gone@%'")" orphan
}

@test "mariadb: broken views are left out and named, and the rest of the dump loads" {
    add_broken_views
    run -0 --separate-stderr cx-backup create --service db
    assert_views_left_out
}

# Dumps as in a container, which has only its own server among its processes.
describe_container() {
    {
        echo '#!/bin/sh'
        cat "$services"/{mariadb-readable,dump-locks}.sh
        sed '/^find_server$/,$d' "$services/compose.d/in-container.sh"
        echo "client=$ENGINE dumper=$([[ $ENGINE == mysql ]] && echo mysqldump || echo mariadb-dump) user=$USER socket=--socket=$MYSQL_UNIX_PORT; mariadb_dump"
    } | install /dev/stdin in-container
    describe "/bin/sh, $PWD/in-container, mariadb"
}

@test "mariadb: the dump in a container leaves broken views out, too" {
    add_broken_views
    describe_container
    run -0 --separate-stderr cx-backup create --service db
    assert_views_left_out
}

@test "mariadb: a damaged table costs no other table, and the backup is incomplete" {
    sql blog -e "CREATE TABLE halfway ENGINE MyISAM SELECT seq, repeat('x', seq % 200) FROM seq_1_to_2000; CREATE VIEW above AS SELECT seq FROM halfway;
        CREATE TABLE closed ENGINE MyISAM SELECT 1 AS id; CREATE TABLE Closed (id int); CREATE TABLE foreign_engine (id int) ENGINE MEMORY; FLUSH TABLES"
    truncate -s 100000 "$DATA/blog/halfway.MYD"
    truncate -s 100 "$DATA/blog/closed.MYI"
    sed -i s/MEMORY/ABSENT/ "$DATA/blog/foreign_engine.frm"

    run -1 --separate-stderr cx-backup create --service db

    assert_json '[.verified, ([.missing[].path] | sort), (.left_out[] | select(.on_purpose | not).path)]' \
        '[false,["table blog.Closed","table blog.closed","table blog.foreign_engine","table blog.halfway"],"view blog.above"]'
    load_newest
    assert_equal "$(sql blog -e 'SHOW TABLES; SELECT id FROM posts' | xargs)" 'posts 7'
}

@test "mariadb: a load keeps the healthy rows beside damaged tables, and the files of those" {
    save-mariadb blog | pick-database blog >blog.sql
    sql blog -e "INSERT INTO posts VALUES (4711, 0); CREATE TABLE \`lö g\` ENGINE MyISAM SELECT 1 AS id;
        CREATE TABLE halfway ENGINE MyISAM SELECT seq, repeat('x', seq % 200) FROM seq_1_to_2000; FLUSH TABLES"
    truncate -s 10 "$DATA"/blog/l*g.MYI
    truncate -s 100000 "$DATA/blog/halfway.MYD"

    run -0 load-mariadb <blog.sql

    assert_output --regexp 'lacks.*(lö g.*halfway|halfway.*lö g)'
    assert_equal "$(sql blog -e 'SHOW TABLES; SELECT id FROM posts' | xargs)" 'posts 7'
    grep -q 4711 "$DATA"/replaced.old-*.sql
    assert_equal "$(tar -tf "$DATA"/replaced.old-*.sql.tar | grep -c 'MYD$')" 2
    old-mariadb discard
    run ! compgen -G "$DATA/replaced.*"
}

@test "mariadb: a dump that a TRUNCATE has ended is tried again" {
    sql blog -e "CREATE TABLE big SELECT repeat('x', 1000) FROM seq_1_to_5000; CREATE TABLE cache SELECT 1 AS id"
    # The dump waits for its reader, who truncates a later table meanwhile.
    install /dev/stdin save <<END
#!/bin/bash
set -o pipefail
$services/save-mariadb | {
    sed -u '/^CREATE TABLE .big/q'
    ! mkdir $PWD/once 2>/dev/null || mariadb --no-defaults -e 'TRUNCATE blog.cache'
    cat
}
END
    describe "/bin/bash, $PWD/save"

    run -0 cx-backup create --service db

    assert_output --partial 1412
    load_newest
    assert_equal "$(sql blog -e 'SELECT count(*) FROM big')" 5000
}

# hold_table STATEMENT: starts it, and waits until it sleeps.
hold_table() {
    sql blog -e 'CREATE TABLE log (n int, word text) ENGINE MyISAM; INSERT INTO log VALUES (1, NULL); CREATE TABLE visits (n int) ENGINE MyISAM'
    start_daemon holder "$ENGINE" --no-defaults blog -e "$1"
    wait_until 30 find_holder
    # The dump's pauses only cost time here.
    install -D /dev/stdin quick/sleep <<<$'#!/bin/sh\nexec /bin/sleep 0.05'
    printf '#!/bin/bash\nPATH=%q exec %q\n' "$PWD/quick:$PATH" "$services/save-$ENGINE" | install /dev/stdin save
    describe "$PWD/save"
}

find_holder() {
    sql -e "SELECT id FROM information_schema.processlist WHERE state = 'User sleep'" | grep .
}

end_holder() {
    sql -e "KILL $(find_holder)"
}

# bats test_tags=long
@test "mariadb: no writer stays behind a dump whose lock a statement keeps away, and the status has that statement without its values" {
    hold_table $'/* plum-1 */ UPDATE log\nSET word = "plum-2", n = SLEEP(600)'
    start_daemon backup cx-backup create --service db
    wait_until 30 bash -c "$ENGINE --no-defaults -e 'SHOW PROCESSLIST' | grep -q 'WITH READ LOCK'"

    timeout 60 "$ENGINE" --no-defaults blog -e 'INSERT INTO posts VALUES (8, 0); INSERT INTO visits VALUES (1)'

    wait_until 60 grep -q 'UPDATE log SET word = \.\.\.; tables in use: blog.log' data-services/db.backup.json
    run ! grep plum data-services/db.backup.json
    end_holder
    cx-backup create --service db
}

@test "mariadb: a long SELECT and a dump keep no writer from its table" {
    hold_table 'SELECT SLEEP(600) FROM posts'

    run cx-backup create --service db

    assert_equal "$status" "$([[ $ENGINE == mysql ]] && echo 69 || echo 0)"
    timeout 60 "$ENGINE" --no-defaults blog -e 'INSERT INTO posts VALUES (8, 0)'
    end_holder
}

@test "mariadb: the advice converts the tables that make writers wait, and no others" {
    sql blog -e 'CREATE TABLE `o``ld` (id int) ENGINE MyISAM; CREATE TABLE search (id int) ENGINE Aria; CREATE TABLE heap (id int) ENGINE MEMORY'
    run -0 advise-mariadb
    assert_equal "${#lines[@]}" 3
    sed 1d <<<"$output" | sql
    run -0 advise-mariadb
    assert_output ""
}
