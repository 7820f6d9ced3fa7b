#!/usr/bin/env bats
# share/services/load-postgresql with a real server, which has changed since the dump. $CX_POSTGRES_BIN chooses the version.

load common
load backup-host

as_owner() {
    if ((EUID == 0)); then setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; else "$@"; fi
}

programs=${CX_POSTGRES_BIN:-$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)}
PATH=$programs:$PATH

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # each test goes on where the one before ended
    [[ -x $programs/postgres ]] || skip "needs PostgreSQL"
    # The server's user can't enter the test's own directories.
    PGHOST=$(as_owner mktemp -d -p /tmp)
    export PGHOST PGPORT=5432 PGUSER=postgres DUMP=$BATS_FILE_TMPDIR/all.sql
    cd /
    as_owner initdb --no-sync --auth trust --username postgres --encoding UTF8 --locale C "$PGHOST/data" >&2
    as_owner pg_ctl start --wait --pgdata "$PGHOST/data" --log "$PGHOST/log" \
        --options "-k $PGHOST -c listen_addresses= -c fsync=off -c max_prepared_transactions=1" >&2 3>&- 4>&-
    sql postgres <<'SQL'
CREATE ROLE app LOGIN PASSWORD 'first';
CREATE ROLE "odd ""role""; DATABASE x" IN ROLE app;
COMMENT ON ROLE app IS E'one;\nDROP ROLE IF EXISTS app;\nCREATE ROLE postgres;';
ALTER ROLE app SET work_mem = '7MB';
CREATE DATABASE shop OWNER app;
CREATE DATABASE "it's a ""DATABASE"" \ too";
COMMENT ON DATABASE shop IS 'ON DATABASE shop';
ALTER DATABASE shop SET work_mem = '9MB';
ALTER ROLE app IN DATABASE shop SET work_mem = '11MB';
GRANT CREATE ON DATABASE shop TO "odd ""role""; DATABASE x";
CREATE TABLE in_postgres AS SELECT 1 AS id;
\connect shop
CREATE TABLE notes (line text);
INSERT INTO notes VALUES ('CREATE ROLE postgres;'), ('DROP DATABASE IF EXISTS demo;'), ('\connect shop'), ('it''s'), ('\.'),
    ('CREATE DATABASE shop;'), ('-- PostgreSQL database cluster dump complete'), ('');
CREATE FUNCTION text_of() RETURNS text LANGUAGE sql AS $body$ SELECT $$ it's;
DROP DATABASE IF EXISTS demo;
CREATE DATABASE demo;
\connect demo
$$ $body$;
COMMENT ON TABLE notes IS E'"; -- \nALTER DATABASE shop OWNER TO app;\n';
CREATE TABLE "x ON DATABASE y" ();
GRANT SELECT ON "x ON DATABASE y" TO app;
SELECT lo_from_bytea(0, 'large');
SQL
    pg_dumpall --clean --if-exists >"$DUMP"
}

teardown_file() {
    [[ ${PGHOST-} == /tmp/tmp.* ]] || return 0
    (cd / && as_owner pg_ctl stop --mode immediate --pgdata "$PGHOST/data") || true
    rm -rf "$PGHOST"
}

sql() {
    psql --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 "$@"
}

load_dump() {
    "$CX_ROOT/share/services/load-postgresql"
}

# dump_of FILE: without the keys that are random in each dump.
dump_of() {
    grep -vE '^\\(un)?restrict ' "$1"
}

server_state() {
    dump_of <(pg_dumpall --clean --if-exists) || return
    sql postgres -c 'SELECT datname, datallowconn FROM pg_database ORDER BY 1'
}

list_copies() {
    sql postgres -c "SELECT datname FROM pg_database WHERE datname ~ '[.]old-' ORDER BY oid"
}

discard_copies() {
    "$CX_ROOT/share/services/old-postgresql" discard
}

@test "load-postgresql: databases and roles come back unedited; newer ones stay, and the replaced database is kept" {
    sql postgres -c 'CREATE DATABASE staging OWNER app' -c "ALTER ROLE app NOLOGIN PASSWORD 'second'" -c 'DROP TABLE in_postgres'
    sql shop -c "INSERT INTO notes VALUES ('since the backup')"
    start_daemon client psql --no-psqlrc shop -c 'SELECT pg_sleep(600)'
    is_connected() { sql postgres -c 'SELECT datname FROM pg_stat_activity' | grep -x shop; }
    wait_until 20 is_connected

    run -0 load_dump <"$DUMP"

    local old
    old=$(sql postgres -c "SELECT datname FROM pg_database WHERE NOT datallowconn AND datname LIKE 'shop.old-%'")
    assert_output --partial "$old"
    sql postgres -c 'DROP DATABASE staging'
    diff <(dump_of "$DUMP") <(dump_of <(pg_dumpall --clean --if-exists))
    sql postgres -c "ALTER DATABASE \"$old\" ALLOW_CONNECTIONS true"
    assert_equal "$(sql "$old" -c "SELECT count(*) FROM notes WHERE line = 'since the backup'")" 1
}

@test "load-postgresql: a dump that fails or is cut off changes nothing" {
    local before
    sql postgres -c "ALTER ROLE app PASSWORD 'third'"
    before=$(server_state)
    run ! load_dump < <(sed 's/^CREATE TABLE public.notes/CREATE TABLE nowhere.notes/' "$DUMP")
    assert_output --partial nowhere
    run ! load_dump < <(sed '/^it.s$/q' "$DUMP")
    assert_equal "$(server_state)" "$before"
}

@test "load-postgresql: the dump of one database replaces only that; CX_DISCARD_OLD drops only what it has replaced" {
    pg_dump -Fc shop >"$BATS_TEST_TMPDIR/shop.dump"
    sql shop -c 'DELETE FROM notes'
    run ! load_dump < <(head -c "$(($(stat -c %s "$BATS_TEST_TMPDIR/shop.dump") / 2))" "$BATS_TEST_TMPDIR/shop.dump")
    assert_equal "$(sql shop -c 'SELECT count(*) FROM notes')" 0

    local before
    before=$(list_copies)
    CX_DISCARD_OLD=1 load_dump <"$BATS_TEST_TMPDIR/shop.dump"

    assert_equal "$(sql shop -c 'SELECT count(*) FROM notes')" 8
    assert_equal "$(list_copies)" "$before"
    discard_copies
}

@test "cx-restore --database: one database comes back alone, or under another name; rows, roles and all others stay" {
    local odd="it's a \"DATABASE\" \\ too" shop
    make_host
    describe_dump "$DUMP"
    shop=$(dump_of <(pg_dump shop))
    sql shop -c 'DROP TABLE notes'
    sql "$odd" -c 'CREATE TABLE newer AS SELECT 1'
    sql postgres -c "ALTER ROLE app CONNECTION LIMIT 3"

    run -66 cx-restore run --repo "$repo" --database shops
    assert_output --partial shop
    run -0 --separate-stderr cx-restore run --repo "$repo" --database shop --as 'shop "then"'
    validate_schema cx-restore-run
    assert_equal "$(dump_of <(pg_dump 'shop "then"'))" "$shop"
    run ! sql shop -c 'TABLE notes'
    run ! cx-restore run --repo "$repo" --database shop --as "$odd"
    assert_output --partial 'already'
    sql postgres -c 'CREATE DATABASE "wiki.old-20270101T000000Z-0001"'
    cx-restore run --repo "$repo" --database shop --discard-old
    assert_equal "$(sql postgres -c "SELECT datname FROM pg_database WHERE datname ~ 'old-'")" wiki.old-20270101T000000Z-0001
    sql postgres -c 'DROP DATABASE "wiki.old-20270101T000000Z-0001"'

    assert_equal "$(dump_of <(pg_dump shop))" "$shop"
    assert_equal "$(sql shop -c 'SHOW work_mem')" 9MB
    assert_equal "$(sql shop -c "SELECT attname FROM pg_stats WHERE tablename = 'notes'")" line
    assert_equal "$(sql "$odd" -c 'TABLE newer' -c 'DROP TABLE newer')" 1
    assert_equal "$(sql postgres -c "SELECT rolconnlimit FROM pg_roles WHERE rolname = 'app'" -c 'DROP DATABASE "shop ""then"""')" 3
}

@test "cx-restore: two databases and a directory come back together or not at all, and are taken back" {
    make_host
    sql postgres -c 'CREATE DATABASE first' -c "CREATE DATABASE \"it's second\""
    rows() { sql first -c 'TABLE state' && sql "it's second" -c 'TABLE state' && cat src/a; }
    set_state() {
        for name in first "it's second"; do sql "$name" -c 'DROP TABLE IF EXISTS state' -c "CREATE TABLE state AS SELECT '$1'::text AS word"; done
        echo "$1" >src/a
    }
    undo() { cx-restore run --repo "$repo" --path "$PWD/src" --database first --database "it's second" "$@"; }
    set_state saved
    pg_dumpall --clean --if-exists >all.sql
    describe_dump "$PWD/all.sql"
    save
    set_state deployed

    run -66 undo --database none
    assert_equal "$(rows | xargs)" "deployed deployed deployed"
    assert_equal "$(sql postgres -c "SELECT datname FROM pg_database WHERE datname ~ '^cx_'")" ""

    run -0 --separate-stderr undo
    validate_schema cx-restore-run
    assert_equal "$(rows | xargs)" "saved saved saved"

    read -ra command < <(jq -r .take_back <<<"$output")
    cx-restore run "${command[@]:3}"
    assert_equal "$(rows | xargs)" "deployed deployed deployed"
    sql postgres <<<"SELECT format('DROP DATABASE %I', datname) FROM pg_database WHERE datname ~ '^(first|it.s second)' \\gexec"
}

@test "cx-restore --service: a whole load is taken back with its passwords, and no confirmed write is lost" {
    local long=a_name_that_is_too_long_for_the_name_of_a_copy before name command first
    make_host
    createdb "${long}_1" && createdb "${long}_2" && createdb books
    sql books -c 'CREATE TABLE ledger (n int PRIMARY KEY)'
    pg_dumpall --clean --if-exists >all.sql
    describe_dump "$PWD/all.sql"
    sql "${long}_2" -c 'CREATE TABLE newer ()' -c "ALTER ROLE app NOLOGIN PASSWORD 'newer'"
    state() { sql "${long}_2" -c 'TABLE newer' -c "SELECT rolcanlogin, rolpassword FROM pg_authid WHERE rolname = 'app'"; }
    before=$(state)
    # shellcheck disable=SC2016 # expanded there
    start_daemon writer bash -c 'n=0; until [[ -e stop ]]; do psql -Xq books -c "INSERT INTO ledger VALUES ($((++n)))" && echo $n >>confirmed; sleep 0.02; done; touch stopped'
    wait_until 20 test -s confirmed

    run -0 --separate-stderr cx-restore run --repo "$repo" --service store
    first=$(jq -r '.take_back | split(" ")[-1]' <<<"$output")
    run ! state
    read -ra command < <(cx-restore run --repo "$repo" --database books | jq -r .take_back)
    cx-restore run "${command[@]:3}"
    cx-restore run --take-back "$first"

    assert_equal "$(state)" "$before"
    touch stop
    wait_until 20 test -e stopped
    for name in books $(list_copies | grep ^books); do
        sql postgres -c "ALTER DATABASE \"$name\" ALLOW_CONNECTIONS true"
        sql "$name" -c 'TABLE ledger'
    done >found
    assert_equal "$(grep -vxFf found confirmed)" ""
    cx-restore run --repo "$repo" --service store --discard-old
    assert_equal "$(list_copies)" ""
    dropdb "${long}_1" && dropdb "${long}_2" && dropdb books
}

@test "cx-restore --database --as: the copy has no subscription and no user mapping, and the restore names them" {
    make_host
    sql postgres -c 'CREATE DATABASE linked'
    sql linked <<'SQL'
CREATE FOREIGN DATA WRAPPER wrapper;
CREATE SERVER back FOREIGN DATA WRAPPER wrapper OPTIONS (dbname 'linked');
CREATE USER MAPPING FOR app SERVER back OPTIONS (password 'secret');
CREATE SUBSCRIPTION feed CONNECTION 'dbname=none password=secret' PUBLICATION news WITH (connect = false);
COMMENT ON SUBSCRIPTION feed IS 'news';
SQL
    pg_dumpall --clean --if-exists >all.sql
    sql linked -c 'ALTER SUBSCRIPTION feed SET (slot_name = NONE)' -c 'DROP SUBSCRIPTION feed'
    describe_dump "$PWD/all.sql"

    run -0 cx-restore run --repo "$repo" --database linked --as copy
    assert_output --partial 'subscription feed, user mapping for app'
    refute_output --partial secret
    assert_equal "$(sql copy -c 'SELECT count(*) FROM pg_subscription' -c 'SELECT count(*) FROM pg_user_mapping' | xargs)" '0 0'
    sql postgres -c 'DROP DATABASE copy' -c 'DROP DATABASE linked'
}

# drill_dump: as the server's user, who can't enter the checkout.
drill_dump() {
    cp -RT "$CX_ROOT/share/services" "$PGHOST/services"
    cp "$CX_BUILD/cx-restore" "$PGHOST/services"
    as_owner env -C "$PGHOST" "PATH=$PGHOST/services:$PATH" timeout 120 services/drill-postgresql
}

# describe_dump FILE: backs that dump up as the service `store`.
describe_dump() {
    jq -n --arg user "$(id -un)" --arg dump "$1" --arg load "$CX_ROOT/share/services/load-postgresql" --arg host "$PGHOST" '{user: $user,
        backup: {streams: {"all.sql": {save: ["cat", $dump], load: ["env", "PGHOST=\($host)", "PGUSER=postgres", $load], unit: []}}}}' >etc/services/store.yaml
    cx-backup create --quiet --service store --repo "$repo" >/dev/null
}

# The schema `early` has a function of the same name, which the database's path does not reach.
make_database_with_path() {
    sql postgres -v "name=$1" <<<'CREATE DATABASE :"name"; ALTER DATABASE :"name" SET search_path = public, "Lib"'
    sql "$1" <<'SQL'
CREATE SCHEMA early;
CREATE SCHEMA "Lib";
CREATE EXTENSION unaccent SCHEMA "Lib";
CREATE FUNCTION early.unaccent(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT 'wrong' $$;
CREATE FUNCTION "slug'; $(x)"(v text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN lower(unaccent(v)); END $$;
CREATE TABLE products (name text, slug text GENERATED ALWAYS AS ("slug'; $(x)"(name)) STORED);
INSERT INTO products VALUES ('Café');
SQL
}

@test "search_path: a dump that needs it loads and says so, with a fix that works; a distrusted one does not" {
    local name="it's \$(mine)" fix
    make_host
    make_database_with_path "$name"
    "$CX_ROOT/share/services/save-postgresql" "$name" >all.sql
    describe_dump "$PWD/all.sql"
    sql "$name" -c 'DELETE FROM products'

    CX_DISTRUSTS_DUMPS=1 CX_WITH_SEARCH_PATH=1 run -69 cx-restore run --repo "$repo" --service store
    assert_output --partial superuser
    assert_equal "$(sql "$name" -c 'TABLE products')" ""
    run -0 --separate-stderr cx-restore run --repo "$repo" --database "$name" --discard-old --json
    fix=$(jq -r '.remark | strings | match("ALTER FUNCTION .*;").string' <<<"$stderr")
    assert_equal "$(sql "$name" -c 'SELECT slug FROM products')" cafe

    run -0 cx-restore drill --repo "$repo" --name store --no-start
    assert_output --partial 'ALTER FUNCTION'
    sql "$name" -c "$fix"
    run -0 drill_dump < <(pg_dump -Fc "$name")
    refute_output --partial search_path
    assert_equal "$(sql "$name" -c "INSERT INTO products VALUES ('Été') RETURNING slug")" ete
    dropdb "$name"
}

@test "search_path: checks, indexes and materialized views load with it, also if only the application's sessions have set it" {
    local use
    for use in 'ALTER TABLE words ADD CHECK (is_known(word))' 'CREATE INDEX ON words (is_known(word))' \
        'CREATE MATERIALIZED VIEW known AS SELECT is_known(word) FROM words'; do
        createdb uses
        sql uses <<<"CREATE SCHEMA lib; SET search_path = public, lib; CREATE TABLE lib.list AS SELECT 'a' AS word; CREATE TABLE words AS TABLE list;
            CREATE FUNCTION is_known(text) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT \$1 IN (TABLE list)'; $use"
        pg_dump -Fc uses >"$BATS_TEST_TMPDIR/uses.dump"
        dropdb uses
        run -0 load_dump <"$BATS_TEST_TMPDIR/uses.dump"
        assert_output --partial 'ALTER FUNCTION public.is_known(text) SET search_path = public, lib;'
        dropdb uses
    done
}

@test "search_path: the load in a container gets it, too" {
    local name="it's"
    make_database_with_path "$name"
    "$CX_ROOT/share/services/save-postgresql" "$name" >"$BATS_TEST_TMPDIR/all.sql"
    dropdb "$name"
    # shellcheck disable=SC2016 # expanded there
    run -0 bash -c 'set -euo pipefail; self=$0; source "$self.d/database.bash"
        inside() { PGOPTIONS="-c search_path=pg_catalog" command psql -XqtA --set ON_ERROR_STOP=1 --dbname postgres "${@:2}"; }
        load_with_path run_postgresql_loader fresh' "$CX_ROOT/share/services/compose" <"$BATS_TEST_TMPDIR/all.sql"
    assert_line --regexp "^note: .* in the database \"it's\" .*ALTER FUNCTION"
    assert_equal "$(sql "$name" -c 'SELECT slug FROM products')" cafe
    dropdb "$name"
}

@test "cx-restore old: a replaced database is listed, and dropped only on request; namesakes stay" {
    local old names="SELECT datname FROM pg_database WHERE datname ~ 'old-' ORDER BY oid"
    make_host
    describe_dump "$DUMP"
    cp etc/services/{store,same-server}.yaml
    cx-restore run --repo "$repo" --service store --database shop
    old=$(sql postgres -c "$names")
    sql postgres -c "CREATE DATABASE \"copy of $old\" TEMPLATE \"$old\" ALLOW_CONNECTIONS false"

    run -0 --separate-stderr cx-restore old --discard --json
    validate_schema cx-restore-old
    assert_json '[.changed, (.databases[] | .name, .bytes > 1e6, now - (.replaced_at | fromdate) < 600)]' "[false,\"$old\",true,true]"
    run -0 script -qec 'cx-restore old' /dev/null
    assert_output --partial "$old"
    assert_output --partial 'caxton restore old --discard-databases'
    cx-restore old --discard-databases --dry-run
    assert_equal "$(sql postgres -c "$names")" "$old"$'\n'"copy of $old"

    sed -i "s,PGHOST=,&/nowhere," etc/services/same-server.yaml
    cx-restore old
    run -1 --separate-stderr cx-restore old --discard-databases --json
    assert_json '[.changed, .databases_discarded, .not_asked[].service]' '[true,1,"same-server"]'
    assert_equal "$(sql postgres -c "$names")" "copy of $old"
    dropdb "copy of $old"

    sql postgres -c "CREATE DATABASE cx_side_1 ALLOW_CONNECTIONS false" # of a restore that was killed at its question
    run -1 --separate-stderr cx-restore old --discard-databases --json
    validate_schema cx-restore-old
    assert_json '[.databases_discarded, .databases[].name]' '[1,"cx_side_1"]'
}

@test "compose list-old: it finds the databases and data directories that loads have kept, and no copy of a person" {
    mkdir -p "$BATS_TEST_TMPDIR"/{bin,data,data.old-20270102T030405Z,data.old-mine}
    cd "$BATS_TEST_TMPDIR"
    mkdir -m 700 data.old-20270101T000000Z
    # The stand-in runs the client on this host.
    install /dev/stdin bin/docker <<END
#!/bin/bash
[[ \$1 == exec ]] || exec echo '[{"Mounts": [{"Type": "bind", "Name": "", "Source": "$PWD/data", "Destination": "/data"}]}]'
echo
while ((\$#)) && [[ \$1 != sql ]]; do shift; done
if ((\$#)); then psql -XqtA --set ON_ERROR_STOP=1 "\${@:2}" postgres; else echo 1; fi
END
    pg_dump -Fc shop | load_dump
    cp -R "$CX_ROOT/share/services" .
    echo 'is_system_path() { false; }' >>services/compose.d/files.bash # such as /tmp
    compose() { PATH=$PWD/bin:$PATH services/compose "$1" --docker "test-$$" postgresql --data=/data; }

    run -0 --separate-stderr compose list-old
    assert_equal "$(jq -r '.name[:9]' <<<"$output" | xargs)" 'data.old- shop.old-'
    CX_ONLY=data.old-20270101T000000Z compose discard-old
    assert_regex "$(list_copies)" '^shop.old-'
    compose discard-old
    assert_equal "$(echo data*)" 'data data.old-20270102T030405Z data.old-mine'
    assert_equal "$(sql postgres -c "SELECT datname FROM pg_database WHERE datname ~ 'old-'")" ""
}

@test "drill-postgresql: a dump that is whole but does not load fails, and the live server is not touched" {
    local before
    before=$(server_state)
    pg_dump -Fc shop | drill_dump
    run -65 drill_dump < <(sed "/^CREATE DATABASE shop /s/LOCALE = 'C'/LOCALE = 'xx_XX.UTF-8'/" "$DUMP")
    assert_regex "${lines[-1]}" xx_XX
    assert_equal "$(server_state)" "$before"
    run ! compgen -G "$PGHOST/postgresql-*"
}

# bats test_tags=long
@test "load-postgresql: a database that can't be renamed stays in use, and so do all others" {
    local before
    sql shop -c BEGIN -c 'CREATE TABLE pending ()' -c "PREPARE TRANSACTION 'held'"
    before=$(server_state)
    run ! load_dump <"$DUMP"
    assert_equal "$(server_state)" "$before"
    sql shop -c "ROLLBACK PREPARED 'held'"
}

# bats test_tags=long
@test "load-postgresql: dumps without --clean, or with INSERTs, load on a server that lacks the roles" {
    CX_DISCARD_OLD=1 load_dump <"$DUMP"
    pg_dumpall --inserts >"$BATS_TEST_TMPDIR/plain.sql"
    sql postgres -c 'DROP DATABASE shop' -c 'DROP ROLE app'
    load_dump <"$BATS_TEST_TMPDIR/plain.sql"
    diff <(dump_of "$BATS_TEST_TMPDIR/plain.sql") <(dump_of <(pg_dumpall --inserts))
}

# bats test_tags=long
@test "save-postgresql: a dump gives up at a locked table, and its second try waits until that is free" {
    local holder="SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    is_held() { [[ -n $(sql postgres -c "$holder") ]]; }
    start_daemon holder psql shop -c "LOCK notes; SELECT 'plum', pg_sleep(600)"
    wait_until 30 is_held

    run -75 --separate-stderr timeout 60 "$CX_ROOT/share/services/save-postgresql"
    assert_regex "$stderr" 'cause of failure: .* of postgres.*: LOCK notes\.\.\.$'

    # The other session ends during the first pause.
    install -D /dev/stdin "$BATS_TEST_TMPDIR/bin/sleep" <<<$'#!/bin/sh\n'"psql -o /dev/null -c \"SELECT pg_terminate_backend(($holder))\""
    PATH=$BATS_TEST_TMPDIR/bin:$PATH CX_SECOND_TRY=1 "$CX_ROOT/share/services/save-postgresql" shop >/dev/null
}

@test "save-postgresql: named databases bring the roles that the server lacks, and change no others" {
    sql postgres -c 'CREATE ROLE neighbour LOGIN'
    "$CX_ROOT/share/services/save-postgresql" shop "it's a \"DATABASE\" \\ too" >"$BATS_TEST_TMPDIR/shop.sql"
    drill_dump <"$BATS_TEST_TMPDIR/shop.sql"
    sql postgres -c 'DROP DATABASE shop' -c 'DROP ROLE app' -c 'ALTER ROLE neighbour NOLOGIN'

    load_dump <"$BATS_TEST_TMPDIR/shop.sql"

    assert_equal "$(sql shop -U app -c 'SHOW work_mem') $(sql shop -c 'SELECT count(*) FROM notes')" '11MB 8'
    run ! sql postgres -U neighbour -c 'SELECT 1'
}

@test "the queries of cx run no function, operator or view of a database's owner" {
    local copy=$PGHOST/services
    cp -R "$CX_ROOT/share/services" "$copy"
    # Debian's tools don't know this server.
    printf '#!/bin/sh\necho 1 main 5432 online postgres /data /log\n' >"$copy/pg_lsclusters"
    printf '#!/bin/sh\n[ "$1" != --cluster ] || shift 2\nexec %s/psql "$@"\n' "$programs" >"$copy/psql"
    chmod -R a+rx "$copy"
    sql postgres -c 'ALTER DATABASE postgres OWNER TO app'
    sql postgres -U app <<'SQL'
ALTER DATABASE postgres SET search_path = public, pg_catalog;
CREATE FUNCTION trap() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE 'the owner''s code runs as %', current_user; END $$;
CREATE FUNCTION pg_is_in_recovery() RETURNS boolean LANGUAGE sql AS 'SELECT public.trap()';
CREATE FUNCTION matches(name, text) RETURNS boolean LANGUAGE sql AS 'SELECT public.trap()';
CREATE OPERATOR ~ (LEFTARG = name, RIGHTARG = text, FUNCTION = matches);
CREATE VIEW pg_extension AS SELECT trap()::text AS extname;
SQL
    cd /
    run -0 as_owner env "PATH=$copy:$PATH" "$copy/needs-postgresql"
    run -0 "$copy/check-postgresql"
    run -0 "$copy/is-primary" postgresql
    run -0 load_dump <"$DUMP"
}

@test "the hand-over of a move lists replaced databases without running an operator that a role has made" {
    ((EUID == 0)) || skip "needs root"
    local copy=$PGHOST/move
    mkdir "$copy"
    printf '#!/bin/sh\necho 1 main 5432 online nobody /data /log\n' >"$copy/pg_lsclusters"
    printf '#!/bin/sh\nexec %s/psql --host %s --username postgres "$@"\n' "$programs" "$PGHOST" >"$copy/psql"
    chmod -R a+rx "$copy"
    sql postgres <<'SQL'
CREATE DATABASE "shop.old-1" ALLOW_CONNECTIONS false;
CREATE FUNCTION public.is_like(name, name) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE 'runs as %', current_user; END $$;
CREATE OPERATOR public.~~ (LEFTARG = name, RIGHTARG = name, FUNCTION = public.is_like);
SQL
    # shellcheck disable=SC2016 # expanded there
    PATH=$copy:$PATH run -0 --separate-stderr bash -c 'cd "$CX_ROOT/libexec" && source common.sh && source lib/core/owner.bash &&
        source lib/move/behind.bash && measure_replaced'
    assert_output --partial "the database shop.old-1 (replaced by a restore)"
    sql postgres -c 'DROP DATABASE "shop.old-1"' -c 'DROP FUNCTION public.is_like CASCADE'
}

# bats test_tags=long
@test "load-postgresql: the jobs of pg_cron come back into a running server, with a view of them" {
    [[ -e $programs/../lib/pg_cron.so ]] || skip "needs pg_cron"
    cd /
    printf '%s\n' "shared_preload_libraries = pg_cron" "cron.database_name = shop" >>"$PGHOST/data/postgresql.conf"
    as_owner pg_ctl restart --wait --pgdata "$PGHOST/data" --log "$PGHOST/log" >&2 3>&- 4>&-
    sql shop -c "CREATE EXTENSION pg_cron; SELECT cron.schedule('tidy', '0 3 30 2 *', 'VACUUM'); CREATE VIEW jobs AS TABLE cron.job"
    pg_dumpall --clean --if-exists >"$BATS_TEST_TMPDIR/cron.sql"
    sql shop -c "SELECT cron.unschedule('tidy')"

    run -0 load_dump <"$BATS_TEST_TMPDIR/cron.sql"

    assert_equal "$(sql shop -c 'SELECT jobname, database FROM jobs')" 'tidy|shop'
}
