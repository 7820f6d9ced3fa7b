#!/bin/sh
# The part of load-postgresql that loads the dump on stdin into one running server, which the variables of libpq choose.
# With the argument `scratch`, that server is a drill's. psql may run in a container, so it gets no files.
#
# Each database is loaded under a temporary name. When all are complete, one transaction gives them their names, and gives roles
# the passwords and settings of the dump. A database that is replaced stays as NAME.old-TIME and takes no connections; with
# CX_DISCARD_OLD=1 all such databases are dropped, with `own` those of this load. Databases and roles that the dump does not have stay as they are.
#
# With CX_STEP it takes one of the steps of tools/restore/services/database_steps.h. The side name is closed, so that no backup saves it.
set -eu

here=$(dirname "$(readlink -f "$0")")
# shellcheck source=share/services/search-path.sh
. "$here/search-path.sh"
scratch=$(mktemp -d)
prefix=cx_load_$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')_
work=${prefix}work # the session can't be in a database that gets another name
home=""            # a database that takes connections
mode=${1-}
is_loaded=false
export PGOPTIONS="${PGOPTIONS-} -c client_min_messages=error -c statement_timeout=0 -c default_transaction_read_only=off"
PGOPTIONS="$PGOPTIONS -c synchronous_commit=local" # a new server has no standby yet
PGOPTIONS="$PGOPTIONS -c search_path=pg_catalog"   # for the queries below; a dump sets its own

# sql DATABASE [OPTION…]: runs stdin.
sql() {
    psql --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 --dbname "$@"
}

find_home() {
    if sql postgres </dev/null 2>/dev/null; then home=postgres; else sql template1 </dev/null && home=template1; fi
}

# drop_databases PATTERN
drop_databases() {
    sql "$home" --set "pattern=$1" <<'SQL'
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname), format('DROP DATABASE %I WITH (FORCE)', datname)
FROM pg_database WHERE datname ~ :'pattern' \gexec
SQL
}

finish() {
    status=$?
    set +e
    if [ -n "$home" ]; then
        $is_loaded || [ ! -s "$scratch/reopen.sql" ] || sql "$work" <"$scratch/reopen.sql"
        drop_databases "^$prefix"
    fi
    $is_loaded || [ "$mode" = scratch ] || echo "No database was replaced." >&2
    rm -rf "$scratch"
    exit "$status"
}

# Prints stdin as SQL, and then a line that tells that nothing has failed on the way.
read_dump() {
    dd bs=1 count=5 of="$scratch/magic" 2>/dev/null
    if [ "$(tr -d '\000' <"$scratch/magic")" = PGDMP ]; then
        [ "$mode" != scratch ] || set -- --no-owner --no-privileges --no-tablespaces # such a dump has no roles
        cat "$scratch/magic" - | pg_restore "$@" --create --file - || return
    else
        cat "$scratch/magic" - || return
    fi
    printf '\n%s\n' "-- end of $prefix"
}

# Says why the client has failed. The database that it was loading is the newest one.
fail_load() {
    status=$?
    cat "$scratch/errors" >&2
    sql "$work" --command 'CREATE TABLE public.loaded (temporary name, name name)' </dev/null
    sql "$work" <"$scratch/loaded.sql"
    newest='FROM public.loaded JOIN pg_database ON datname = temporary ORDER BY oid DESC LIMIT 1'
    name=$(sql "$work" --command "SELECT name $newest" </dev/null)
    [ -z "${CX_ONLY_NEW-}" ] || name=""
    explain_search_path "$(cat "$scratch/errors")" "$(sql "$work" --command "SELECT temporary $newest" </dev/null)" "$name" >&2
    exit "$status"
}

load_databases() {
    sql "$home" --command "CREATE DATABASE $work TEMPLATE template0" </dev/null
    sql "$work" --record-separator "$(printf '\001')" >"$scratch/existing" <<'SQL'
SELECT 'ROLE ' || rolname FROM pg_roles UNION ALL SELECT 'TABLESPACE ' || spcname FROM pg_tablespace UNION ALL SELECT '';
SQL
    version=$(sql "$work" --command 'SHOW server_version_num' </dev/null)
    read_dump | choose_search_path | LC_ALL=C awk -v mode="$mode" -v version="$version" -v prefix="$prefix" -v scratch="$scratch" \
        -f "$here/postgresql-dump.awk" -f "$here/load-postgresql.awk" |
        sql "$work" --output /dev/null --set VERBOSITY=verbose 2>"$scratch/errors" || fail_load
    [ -e "$scratch/complete" ] || {
        echo "The dump is not complete, or not one of pg_dumpall or of pg_dump -Fc." >&2
        return 65
    }
}

# Prints the names of the two databases of PostgreSQL itself, as far as nobody has put anything into them.
list_unused() {
    for name in postgres template1; do
        sql "$name" 2>/dev/null <<'SQL' || true
SELECT current_database() WHERE NOT EXISTS (SELECT FROM pg_depend WHERE objid >= 16384) AND NOT EXISTS (SELECT FROM pg_largeobject_metadata);
SQL
    done
}

# Programs that connect again at once would keep a database from being renamed, so it is closed first.
switch_databases() {
    unused=$(list_unused | tr '\n' ' ')
    sql "$work" >"$scratch/reopen.sql" <<SQL
CREATE TABLE public.loaded (temporary name, name name);
$(cat "$scratch/loaded.sql")
CREATE TABLE public.replaced AS
SELECT oid, datname, datallowconn, left(datname, CASE WHEN octet_length(left(datname, 37)) <= 37 THEN 37 ELSE 9 END) ||
    '.old-' || coalesce(nullif('${CX_SUFFIX-}', ''), to_char(now() AT TIME ZONE 'UTC', 'YYYYMMDD"T"HH24MISS"Z"')) || '-' || right('000' || to_hex(oid::bigint), 4) AS old
FROM pg_database JOIN public.loaded ON datname = name;
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS true;', datname) FROM public.replaced WHERE datallowconn;
SQL
    if [ -n "${CX_ONLY_NEW-}" ] && [ -n "$(sql "$work" --command 'TABLE public.replaced' </dev/null)" ]; then
        echo "there is a database of that name already: choose another name, or drop it first" >&2
        return 73
    fi
    cat - "$scratch/late.sql" >"$scratch/switch.sql" <<'SQL'
UPDATE public.replaced SET old = :'prefix' || 'unused_' || datname WHERE datname = ANY (string_to_array(:'unused', ' '));
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS false', datname) FROM public.replaced \gexec
SELECT count(pg_terminate_backend(pid)) AS ended FROM pg_stat_activity WHERE datid IN (SELECT oid FROM public.replaced) \gset
BEGIN;
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname), format('ALTER DATABASE %I RENAME TO %I', datname, old) FROM public.replaced \gexec
SELECT format('ALTER DATABASE %I RENAME TO %I', temporary, name) FROM public.loaded \gexec
SELECT format('note: the database %s was replaced; the old one is kept as %I, closed, until you drop it or restore again with --discard-old', datname, old)
FROM public.replaced WHERE NOT starts_with(old, :'prefix');
SQL
    echo 'COMMIT;' >>"$scratch/switch.sql"
    sql "$work" --set "unused=$unused" --set "prefix=$prefix" <"$scratch/switch.sql" >"$scratch/notes"
}

quote_text() {
    printf "'%s'" "$(printf %s "$1" | sed "s/'/''/g")"
}

# plan_switch FROM TO ALLOWS_CONNECTIONS: for switch_databases.
plan_switch() {
    echo "INSERT INTO public.loaded VALUES ($(quote_text "$1"), $(quote_text "$2"));" >"$scratch/loaded.sql"
    printf '%s\n' "SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS $3', name) FROM public.loaded \\gexec" >>"$scratch/late.sql"
}

# put_in_place NAME: makes that database CX_DATABASE.
put_in_place() {
    sql "$home" --command "CREATE DATABASE $work TEMPLATE template0" </dev/null
    plan_switch "$1" "$CX_DATABASE" true
}

find_kept() {
    sql "$home" --set "name=$CX_DATABASE" --set "kept=$CX_KEPT" <<'SQL'
SELECT datname FROM pg_database WHERE NOT datallowconn AND datname = left(:'name', CASE WHEN octet_length(left(:'name', 37)) <= 37 THEN 37 ELSE 9 END)
    || '.old-' || :'kept' || '-' || right('000' || to_hex(oid::bigint), 4) LIMIT 1;
SQL
}

trap finish EXIT
trap 'exit 143' HUP INT TERM
find_home
kept="" side=cx_side_$(printf %s "${CX_DATABASE-}" | cksum | cut -d ' ' -f 1)
case ${CX_STEP-} in
    look) kept=$(find_kept) ;;
    drop | prepare) drop_databases "^$side\$" ;;
esac
if [ "${CX_STEP-}" = look ] || [ "${CX_STEP-}" = drop ]; then
    is_loaded=true home=""
    echo "${kept:+kept}"
    exit
fi
drop_databases '^cx_load_[0-9a-f]{8}_' # of a load that was killed
case ${CX_STEP-} in
    prepare)
        load_databases
        plan_switch "${prefix}1" "$side" false
        echo "${PGCLUSTER-}"
        ;;
    switch) put_in_place "$side" ;;
    back) put_in_place "$(find_kept)" ;;
    *) load_databases ;;
esac
switch_databases
is_loaded=true
if [ "${CX_DISCARD_OLD-}" = own ]; then
    sql "$work" <<'SQL'
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', old), format('DROP DATABASE %I WITH (FORCE)', old) FROM public.replaced \gexec
SQL
elif [ -n "${CX_DISCARD_OLD-}" ]; then
    drop_databases '\.old-[0-9]{8}T[0-9]{6}Z-[0-9a-f]{4}$'
else
    cat "$scratch/notes" >&2
fi
