#!/usr/bin/env bats
# The scripts for MariaDB in share/services, with a real server. mysql.bats runs these tests with MySQL, too.
# shellcheck disable=SC2016 # the quotes of SQL

load ../bats/common
load mariadb-server

odd="\`it's \`\`ödd\`\`\`"
[[ $ENGINE == mariadb ]] || odd=${odd/\'/} # mysqldump fails at the routines of a database with that character

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # each test goes on where the one before ended
    export DUMP=$BATS_FILE_TMPDIR/all.sql
    start_server --max-allowed-packet=1M
    sql -e "CREATE DATABASE $odd; CREATE TABLE $odd.plain (id int) ENGINE MyISAM; INSERT INTO $odd.plain VALUES (1)"
    sql <<'SQL'
CREATE DATABASE my_shop CHARACTER SET utf8mb4;
CREATE USER app@localhost IDENTIFIED BY 'first', clerk@localhost, other@localhost;
CREATE ROLE reader;
GRANT ALL ON `my\_shop`.* TO app@localhost;
USE my_shop;
CREATE TABLE notes (line text, image longblob, size int AS (length(image)));
INSERT INTO notes (line, image) VALUES ('🙂\r\n-- Dump completed', repeat(x'00ff', 400000));
CREATE TABLE dropped (id int);
GRANT SELECT ON dropped TO reader;
DROP TABLE dropped;
SET GLOBAL log_bin_trust_function_creators = 1;
CREATE DEFINER = app@localhost FUNCTION count_notes() RETURNS int RETURN (SELECT count(*) FROM notes);
SET GLOBAL log_bin_trust_function_creators = 0;
CREATE DEFINER = app@localhost VIEW total AS SELECT count_notes() AS notes;
CREATE TRIGGER trimmed BEFORE INSERT ON notes FOR EACH ROW SET NEW.line = trim(NEW.line);
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DELETE FROM notes;
GRANT SELECT ON total TO reader;
GRANT reader TO clerk@localhost;
SQL
    sql -e "SET DEFAULT ROLE reader $([[ $ENGINE == mysql ]] && echo TO || echo FOR) clerk@localhost"
    "save-$ENGINE" >"$DUMP"
}

shop_state() {
    local dump=(mariadb-dump --no-defaults)
    [[ $ENGINE == mariadb ]] || dump=(mysqldump --no-defaults --set-gtid-purged=OFF)
    "${dump[@]}" --skip-comments --routines --events --hex-blob my_shop | sha256sum
}

@test "mariadb: a named database comes back with its routines, events and accounts, and with no others" {
    local before
    before=$(shop_state)
    run -66 "save-$ENGINE" my_shop absent
    "save-$ENGINE" my_shop >"$BATS_TEST_TMPDIR/shop.sql"
    sql -e 'DROP DATABASE my_shop; DROP USER app@localhost, clerk@localhost, other@localhost; DROP ROLE reader'

    "load-$ENGINE" <"$BATS_TEST_TMPDIR/shop.sql"

    assert_equal "$(shop_state)" "$before"
    assert_equal "$(sql -u app -pfirst my_shop -e 'SELECT left(line, 1) FROM notes')" 🙂
    assert_equal "$(sql -u clerk -e 'SELECT * FROM my_shop.total')" 1
    run ! sql -u other -e 'DO 1'
}

@test "mariadb: the time zones come back with all databases" {
    local query="SELECT CONVERT_TZ('2025-07-01 08:00', '+00:00', 'Ship/Time')"
    sql mysql -e "INSERT INTO time_zone VALUES (7, 'N'); INSERT INTO time_zone_name VALUES ('Ship/Time', 7);
        INSERT INTO time_zone_transition_type VALUES (7, 0, 7200, 0, 'SHIP')"
    "save-$ENGINE" >"$BATS_TEST_TMPDIR/zones.sql"
    sql mysql -e "UPDATE time_zone_name SET Name = 'Other/Time'; DELETE FROM time_zone_transition_type"
    "load-$ENGINE" <"$BATS_TEST_TMPDIR/zones.sql"
    assert_equal "$(sql -e "$query")" "2025-07-01 10:00:00"
}

# bats test_tags=long
@test "mariadb: servers and functions of libraries come back, and a library that is gone keeps no database away" {
    echo 'char answer_init(void) { return 0; } long long answer(void) { return 42; }' | cc -shared -fPIC -o "$(sql -e 'SELECT @@plugin_dir')/answer.so" -x c -
    sql -e "CREATE FUNCTION answer RETURNS INTEGER SONAME 'answer.so'; INSERT INTO mysql.func VALUES ('gone', 0, 'gone.so', 'function');
        CREATE SERVER branch FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'localhost')"
    "save-$ENGINE" >"$BATS_TEST_TMPDIR/own.sql"
    sql -e 'DROP FUNCTION answer; DROP SERVER branch'
    "load-$ENGINE" <"$BATS_TEST_TMPDIR/own.sql"
    assert_equal "$(sql -e 'SELECT answer()')" 42
    sql -e 'DROP SERVER branch'
}

@test "mariadb: a dump that fails or is cut off changes nothing" {
    local before
    sql my_shop -e "INSERT INTO notes (line, image) VALUES ('since the backup', ''); CREATE TABLE newer (id int); ALTER USER app@localhost IDENTIFIED BY 'second'"
    before=$("save-$ENGINE" | sha256sum)
    run -65 "load-$ENGINE" < <(sed 's/^INSERT INTO `notes`/INSERT INTO nowhere/' "$DUMP")
    assert_output --partial nowhere
    run -65 "load-$ENGINE" < <(sed '/^UNLOCK TABLES/q' "$DUMP")
    assert_equal "$("save-$ENGINE" | sha256sum)" "$before"
}

@test "mariadb: a load replaces the dump's databases and keeps the old ones; other databases stay" {
    sql -e 'CREATE DATABASE staging'

    run -0 "load-$ENGINE" <"$DUMP"

    assert_output --partial 's `ödd`'
    grep -q 'since the backup' "$(grep -o '/[^ ]*\.sql' <<<"$output")"
    assert_equal "$(sql -u app -pfirst my_shop -e 'SELECT * FROM total; SHOW TABLES' | xargs)" '1 notes total'
    assert_equal "$(sql staging -e 'SELECT @@max_allowed_packet')" 1048576
    assert_equal "$(sql mysql -e "SELECT n_rows FROM innodb_table_stats WHERE database_name = 'my_shop' AND table_name = 'notes'")" 1
    sql -u other -e 'DO 1'
}

@test "mariadb: the dump of the replaced databases is listed and discarded, and a namesake stays" {
    local kept=("$BATS_FILE_TMPDIR"/data/replaced.old-*.sql) namesake=$BATS_FILE_TMPDIR/data/replaced.old-20270101T000000Z-1.sql
    echo 'SELECT 1;' >"$namesake"
    run -0 "old-$ENGINE" list
    assert_equal "$(jq -r 'select(.bytes > 0) | "\(.where)/\(.name)"' <<<"$output")" "$(printf '%s\n' "${kept[@]}")"
    CX_ONLY=${kept[0]##*/} "old-$ENGINE" discard
    [[ ! -e ${kept[0]} && -e ${kept[1]} ]]
    "old-$ENGINE" discard
    assert_equal "$(echo "$BATS_FILE_TMPDIR"/data/*.sql)" "$namesake"
    rm "$namesake"
}

@test "mariadb: one database of the whole dump comes back alone, or as a copy that leaves the original in peace" {
    local before
    before=$(shop_state)
    sql -e 'DROP TABLE my_shop.notes; INSERT INTO '"$odd"'.plain VALUES (2); ALTER USER app@localhost IDENTIFIED BY "third"'
    run -66 pick-database shop <"$DUMP"
    assert_output --partial my_shop

    pick-database my_shop copy <"$DUMP" | "load-$ENGINE"
    assert_equal "$(sql copy -e 'SELECT left(line, 1) FROM notes; SELECT status FROM information_schema.events WHERE event_schema = "copy"' | xargs)" '🙂 DISABLED'
    run ! sql -e 'SELECT * FROM my_shop.notes'
    CX_ONLY_NEW=1 run -73 "load-$ENGINE" < <(pick-database my_shop staging <"$DUMP")
    sql -e 'CREATE TABLE my_shop.gone (id int); CREATE VIEW my_shop.broken AS SELECT * FROM my_shop.gone; DROP TABLE my_shop.gone'
    pick-database my_shop <"$DUMP" | "load-$ENGINE"

    assert_equal "$(shop_state)" "$before"
    assert_equal "$(sql -e 'SELECT count(*) FROM '"$odd"'.plain; DROP DATABASE copy')" 2
    sql -u app -pthird my_shop -e 'SELECT * FROM total'
}

@test "mariadb: no trigger, routine, event or view of a copy writes into the original, and the copy says what it lacks" {
    local before views="" lacking='.*above.*joined'
    # Only MariaDB writes the name of a view's own database into a view that joins another one.
    if [[ $ENGINE == mysql ]]; then views='above joined ' lacking=""; fi
    sql <<'SQL'
CREATE DATABASE app;
USE app;
CREATE TABLE orders (id int);
CREATE TABLE log (id int);
INSERT INTO orders VALUES (1);
create trigger app.logged after update on app.orders for each row insert into app.log values (1);
CREATE EVENT sweep ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM `app` . log;
CREATE DEFINER = app@localhost FUNCTION app_total() RETURNS int READS SQL DATA RETURN (SELECT count(*) FROM orders);
CREATE VIEW joined AS SELECT id FROM orders JOIN my_shop.notes;
CREATE VIEW above AS SELECT id FROM joined;
CREATE VIEW own AS SELECT id FROM orders;
DELIMITER //
CREATE PROCEDURE wipe() BEGIN
    DO 1;
    SET @wipe = concat('DELETE FROM ', 'app', '.orders');
    PREPARE wipe FROM @wipe;
    EXECUTE wipe;
END//
SQL
    before=$("save-$ENGINE" app | tee "$BATS_TEST_TMPDIR/app.sql" | sha256sum)
    pick-database app copy <"$BATS_TEST_TMPDIR/app.sql" 2>"$BATS_TEST_TMPDIR/said" | "load-$ENGINE"

    assert_equal "$(sql copy -e 'UPDATE own SET id = 2; SHOW TABLES; SHOW TRIGGERS; SELECT routine_name FROM information_schema.routines WHERE routine_schema = "copy"; SHOW EVENTS' | xargs)" \
        "${views}log orders own app_total"
    [[ -z $views ]] || sql copy -e 'UPDATE joined SET id = 3'
    assert_equal "$("save-$ENGINE" app | sha256sum)" "$before"
    assert_regex "$(<"$BATS_TEST_TMPDIR/said")" "^note: .*sweep.*wipe.*logged$lacking"
    sql -e 'DROP DATABASE app; DROP DATABASE copy'
}

# bats test_tags=long
@test "mariadb: a load that fails only on the real server is undone; CX_DISCARD_OLD removes only its own copy" {
    local before
    sql my_shop -e 'DELETE FROM notes; CREATE DATABASE IF NOT EXISTS staging; CREATE TABLE staging.taken (id int)'
    before=$(shop_state)
    run -65 "load-$ENGINE" < <(sed '$i CREATE SCHEMA IF NOT EXISTS staging; CREATE TABLE staging.taken (id int);' "$DUMP")
    assert_equal "$(shop_state)" "$before"

    before=$("old-$ENGINE" list)
    CX_DISCARD_OLD=1 "load-$ENGINE" <"$DUMP"
    assert_equal "$("old-$ENGINE" list)" "$before"
}

# take_step STEP DATABASE: of the restore with a fixed suffix.
take_step() {
    CX_STEP=$1 CX_DATABASE=$2 CX_KEPT=20270101T000000Z "load-$ENGINE"
}

@test "mariadb: no confirmed write is lost in a switch, a whole load or their take-back, and another database is in use meanwhile" {
    cd "$BATS_TEST_TMPDIR"
    sql -e "CREATE DATABASE books; USE books; CREATE TABLE ledger (n int PRIMARY KEY); CREATE TABLE more (n int);
        CREATE USER writer@localhost IDENTIFIED BY 'first'; CREATE ROLE writes; GRANT ALL ON books.* TO writes; GRANT writes TO writer@localhost;
        SET DEFAULT ROLE writes $([[ $ENGINE == mysql ]] && echo TO || echo FOR) writer@localhost"
    "save-$ENGINE" books >books.sql
    sql -e "CREATE DATABASE apart; CREATE USER neighbour@localhost; GRANT ALL ON apart.* TO neighbour@localhost"
    # Root has short connections, and the account has a lasting one. Neither may meet a missing table.
    install /dev/stdin write <<'END'
#!/bin/bash
sql() { "$0" --no-defaults --batch --skip-column-names --unbuffered --skip-reconnect "$@"; }
BASH_ARGV0=$1 n=0
echo 'SELECT SLEEP(0.1);' | while read -r line; do until [[ -e stop ]]; do echo "$line"; sleep 0.1; done; done | sql -u neighbour apart >/dev/null 2>disturbed &
for ((round = 1; ; round++)); do
    [[ ! -e stop ]] || break
    for ((m = round * 100000; ; m++)); do echo "INSERT INTO ledger VALUES ($m); SELECT $m; DO SLEEP(0.02);" && [[ ! -e stop ]] && sleep 0.02 || break; done |
        sql -u writer -pfirst books >>confirmed 2>>errors
done &
until [[ -e stop ]]; do
    sql books -e "INSERT INTO ledger VALUES ($((++n)))" 2>>errors && echo $n >>confirmed
    sleep 0.02
done
wait
touch stopped
END
    start_daemon writers ./write "$ENGINE"
    writes_again() { : >>confirmed && cat confirmed >before && wait_until 30 eval '(($(grep -vxFf before confirmed | wc -l) > 5))'; }
    "old-$ENGINE" discard
    writes_again

    pick-database books <books.sql | CX_SUFFIX=20270101T000000Z take_step switch books
    writes_again
    take_step back books
    writes_again
    CX_SUFFIX=20270101T000000Z "load-$ENGINE" <books.sql
    writes_again
    assert_equal "$(take_step look "")" kept
    take_step back ""
    writes_again

    touch stop
    wait_until 30 test -e stopped
    {
        sql books -e 'SELECT n FROM ledger'
        sed -n '/^INSERT INTO `ledger`/,/;$/p' "$DATA"/replaced.old-*.sql | grep -oE '[0-9]+'
    } >found
    assert_equal "$(grep -vxFf found confirmed)" ""
    run ! grep -E '^ERROR (1146|1049)' errors
    assert_equal "$(<disturbed)" ""
}

@test "mariadb: the take-back of a whole load brings the passwords back, and discard removes only its copy" {
    sql -e "ALTER USER other@localhost IDENTIFIED BY 'newer'"
    CX_SUFFIX=20270101T000000Z CX_DISCARD_OLD=1 "load-$ENGINE" <"$DUMP"
    sql -u other -e 'DO 1'
    take_step back ""
    sql -u other -pnewer -e 'DO 1'

    local before
    before=$("old-$ENGINE" list)
    pick-database my_shop <"$DUMP" | CX_SUFFIX=20270101T000000Z take_step switch my_shop
    take_step discard my_shop
    assert_equal "$(take_step look my_shop)$("old-$ENGINE" list)" "$before"
}

@test "mariadb: the fence is in no table, and ends when all processes of the load are killed" {
    local accounts='SELECT * FROM mysql.user ORDER BY 1, 2' before
    cd "$BATS_TEST_TMPDIR"
    before=$(sql -e "$accounts")
    { printf '%s\n' '-- One database: books' 'CREATE DATABASE IF NOT EXISTS `books`;' 'DO SLEEP(600);' '-- Dump completed'; } >slow.sql
    # shellcheck disable=SC2016 # expanded there
    setsid bash -c 'echo $$ >pid; exec "$0"' "load-$ENGINE" <slow.sql 3>&- 4>&- &
    is_shut() { ! sql -u writer -pfirst -e 'DO 1' && ! sql -e 'DO 1'; }
    wait_until 60 is_shut
    sql -u neighbour apart -e 'CREATE TABLE meanwhile (n int)'

    kill -KILL -- "-$(<pid)"

    wait_until 30 sql -e 'DO 1'
    sql -u writer -pfirst books -e 'INSERT INTO more VALUES (1)'
    assert_equal "$(sql -e "$accounts")" "$before"
}
