#!/bin/sh
# The part of load-postgresql that loads the dump on stdin into one running server, which the variables of libpq choose.
# With the argument `scratch`, that server is a drill's, and with `fresh` a container has just made it. psql may run in a container, so it
# gets no files. Exit status 75: the dump needs a search_path.
#
# Each database is loaded under a temporary name. When all are complete, one transaction gives them their names, and gives roles
# the passwords and settings of the dump. A database that is replaced stays as NAME.old-TIME and takes no connections. If roles change
# in a restore that can be taken back, cx_roles.old-TIME has what they were. Databases and roles that the dump does not have stay as they are.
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
client=psql
mode=${1-}
is_loaded=false
suffix=${CX_SUFFIX:-$(date -u +%Y%m%dT%H%M%SZ)}
export PGOPTIONS="${PGOPTIONS-} -c client_min_messages=error -c statement_timeout=0 -c default_transaction_read_only=off"
PGOPTIONS="$PGOPTIONS -c synchronous_commit=local" # a new server has no standby yet
PGOPTIONS="$PGOPTIONS -c search_path=pg_catalog"   # for the queries below; a dump sets its own

# Parts of queries: the start of a copy's name, its end, and a statement for each role that gives it its present password and attributes.
short_name="left(datname, CASE WHEN octet_length(left(datname, 37)) <= 37 THEN 37 ELSE 9 END)"
number="'-' || right('000' || to_hex(oid::bigint), 4)"
roles="SELECT rolname, format('ALTER ROLE %I WITH %sSUPERUSER %sINHERIT %sCREATEROLE %sCREATEDB %sLOGIN %sREPLICATION %sBYPASSRLS', VARIADIC rolname::text ||
    ARRAY(SELECT CASE WHEN has THEN '' ELSE 'NO' END FROM unnest(ARRAY[rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls]) has))
    || format(' CONNECTION LIMIT %s PASSWORD %L VALID UNTIL %L;', rolconnlimit, rolpassword, coalesce(rolvaliduntil, 'infinity')) AS statement FROM pg_authid"

# sql DATABASE [OPTION…]: runs stdin.
sql() {
    "$client" --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 --dbname "$@"
}

find_home() {
    if sql postgres </dev/null 2>/dev/null; then home=postgres; else sql template1 </dev/null && home=template1; fi
}

# Debian's psql is a script that takes longer than most queries. It starts the newest client, with the place of the server.
skip_wrapper() {
    newest=$(printf '%s\n' /usr/lib/postgresql/*/bin/"$client" | sort -V | tail -n 1)
    [ "$(readlink -f "/$(command -v "$client")")" = /usr/share/postgresql-common/pg_wrapper ] && [ -x "$newest" ] || return 0
    place=$(printf '%s\n' '\echo :PORT :HOST' | sql "$home")
    export PGPORT="${place%% *}" PGHOST="${place#* }"
    client=$newest
}

# drop_databases PATTERN
drop_databases() {
    sql "$home" --set "pattern=$1" <<'SQL'
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname),
    format('DO $$ BEGIN PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid = %s; END $$', oid), format('DROP DATABASE %I', datname)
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
    $is_loaded || [ "$mode" = scratch ] || [ "$status" = 75 ] || echo "No database was replaced." >&2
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
    { echo 'CREATE TABLE public.loaded (temporary name, name name);' && cat "$scratch/loaded.sql"; } | sql "$work" || cat "$scratch/errors" >&2
    newest='FROM public.loaded JOIN pg_database ON datname = temporary ORDER BY oid DESC LIMIT 1'
    name=$(sql "$work" --command "SELECT name $newest" </dev/null)
    [ -z "${CX_ONLY_NEW-}" ] || name=""
    reason=$(explain_search_path "$(cat "$scratch/errors")" "$(sql "$work" --command "SELECT temporary $newest" </dev/null)" "$name")
    if [ -n "$reason" ]; then
        printf '%s\n' "$reason" >&2
        exit 75
    fi
    cat "$scratch/errors" >&2
    exit "$status"
}

# Prints the settings for the sessions of a load. The switch's commit makes all earlier ones durable. Indexes get an eighth of the
# memory that the server's host or container has to spare, and its CPUs. pgvector takes that memory from /dev/shm.
choose_settings() {
    echo 'SET synchronous_commit = off;'
    sql "$work" 2>/dev/null <<'SQL' || true
SELECT format('SET %s = %s;', name, wanted) FROM pg_settings JOIN (VALUES
    ('maintenance_work_mem', least(2 ^ 20, substring(pg_read_file('/proc/meminfo', 0, 4096) FROM 'MemAvailable: *([0-9]+)')::bigint / 8,
        substring(pg_read_file('/proc/mounts', 0, 1000000) FROM ' /dev/shm [^ ]+ [^ ]*size=([0-9]+)k')::bigint / 2,
        substring(pg_read_file(format('/sys/fs/cgroup%s/memory.max', substring(pg_read_file('/proc/self/cgroup', 0, 4096) FROM '(?n)^0::(.*)')), 0, 30, true)
            FROM '[0-9]+')::bigint / 1024 / 8)::int),
    ('max_parallel_maintenance_workers', (SELECT least(count(*) - 1, 8) FROM regexp_matches(pg_read_file('/proc/cpuinfo', 0, 100000), '^processor', 'gn')))
) bulk (name, wanted) USING (name) WHERE wanted > setting::bigint;
SQL
}

# Without statistics, the first queries would get bad plans. A table that can't be analyzed has its data all the same.
analyze_databases() {
    cut -d "'" -f 2 "$scratch/loaded.sql" | grep -x "${prefix}[0-9]*" | while read -r name; do
        printf '%s\n' "\\connect $name" 'SET synchronous_commit = off;' \
            "SELECT format('ANALYZE %s', oid::regclass) FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm', 'p') AND NOT relispartition \\gexec"
    done | sql "$work" --set ON_ERROR_STOP=0 2>/dev/null || true
}

load_databases() {
    sql "$work" --record-separator-zero >"$scratch/existing" <<'SQL'
SELECT 'ROLE ' || rolname FROM pg_roles UNION ALL SELECT 'TABLESPACE ' || spcname FROM pg_tablespace;
SQL
    version=$(sql "$work" --command 'SHOW server_version_num' </dev/null)
    settings=$(choose_settings | tr -d '\n')
    read_dump | split_dump | LC_ALL=C awk -v mode="$mode" -v version="$version" -v settings="$settings" -v prefix="$prefix" -v scratch="$scratch" \
        -f "$here/postgresql-dump.awk" -f "$here/load-postgresql.awk" |
        sql "$work" --output /dev/null --set VERBOSITY=verbose 2>"$scratch/errors" || fail_load
    [ -e "$scratch/complete" ] || {
        echo "The dump is not complete, or not one of pg_dumpall or of pg_dump -Fc." >&2
        return 65
    }
    [ "$mode" = scratch ] || analyze_databases
}

# Prints the numbers of the databases that are not worth a copy: the two of PostgreSQL itself, as far as nobody has put anything into
# them. Of a fresh server, these are all that have no rows.
list_unused() {
    names="'postgres', 'template1'" objects='pg_depend WHERE objid >= 16384'
    if [ "$mode" = fresh ]; then
        names=datname
        objects="pg_class WHERE oid >= 16384 AND relkind = 'r' AND pg_relation_size(oid) > 0 AND oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')"
    fi
    echo "SELECT datname FROM pg_database WHERE datallowconn AND datname IN ($names)" | sql "$home" | while IFS= read -r name; do
        sql "$name" 2>/dev/null <<SQL || true
SELECT oid FROM pg_database WHERE datname = current_database() AND NOT EXISTS (SELECT FROM $objects) AND NOT EXISTS (SELECT FROM pg_largeobject_metadata);
SQL
    done
}

# Notes the roles in a database of its own, since only there the passwords are hidden. The switch keeps it if it has changed a role.
keep_roles() {
    sql "$work" --command "CREATE DATABASE ${prefix}roles TEMPLATE template0" --command "CREATE TABLE public.roles AS $roles" </dev/null
    sql "${prefix}roles" --command "CREATE TABLE public.roles AS $roles" </dev/null
    cat >>"$scratch/late.sql" <<SQL
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS false', datname), format('ALTER DATABASE %I RENAME TO %I', datname, 'cx_roles.old-$suffix' || $number)
FROM pg_database WHERE datname = '${prefix}roles' AND EXISTS (TABLE public.roles EXCEPT $roles) \\gexec
SQL
}

# Programs that connect again at once would keep a database from being renamed, so it is closed first.
switch_databases() {
    unused=$(list_unused | tr '\n' ' ')
    if [ -z "$mode" ] && [ -n "${CX_SUFFIX-}${CX_KEPT-}" ] && grep -q '^ALTER ROLE .* WITH ' "$scratch/late.sql"; then keep_roles; fi
    sql "$work" >"$scratch/reopen.sql" <<SQL
CREATE TABLE public.loaded (temporary name, name name);
$(cat "$scratch/loaded.sql")
CREATE TABLE public.replaced AS
SELECT oid, datname, datallowconn, datistemplate, $short_name || '.old-$suffix' || $number AS old FROM pg_database JOIN public.loaded ON datname = name;
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS true;', datname) FROM public.replaced WHERE datallowconn;
SQL
    if [ -n "${CX_ONLY_NEW-}" ] && [ -n "$(sql "$work" --command 'TABLE public.replaced' </dev/null)" ]; then
        echo "there is a database of that name already: choose another name, or drop it first" >&2
        return 73
    fi
    cat - "$scratch/late.sql" >"$scratch/switch.sql" <<'SQL'
UPDATE public.replaced SET old = :'prefix' || 'unused_' || oid WHERE oid::text = ANY (string_to_array(:'unused', ' '));
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS false', datname) FROM public.replaced \gexec
SELECT count(pg_terminate_backend(pid)) AS entering FROM pg_locks WHERE classid = 'pg_database'::regclass AND objid IN (SELECT oid FROM public.replaced) \gset
SELECT count(pg_terminate_backend(pid)) AS ended FROM pg_stat_activity
WHERE datid IN (SELECT oid FROM public.replaced) OR datname IN (SELECT temporary FROM public.loaded) \gset
BEGIN;
SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname), format('ALTER DATABASE %I RENAME TO %I', datname, old) FROM public.replaced \gexec
SELECT format('ALTER DATABASE %I RENAME TO %I', temporary, name) FROM public.loaded \gexec
SELECT format('ALTER DATABASE %I SET cx.name = %L', old, datname) FROM public.replaced WHERE strpos(old, datname || '.old-') <> 1 \gexec
SELECT format('note: the database %s was replaced; the old one is kept as %I, closed, until you discard it', datname, old)
FROM public.replaced WHERE strpos(old, :'prefix') <> 1;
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

# Prints an SQL condition for the copies that CX_KEPT names: that of CX_DATABASE, or all.
print_is_kept() {
    printf '%s\n' "datname = coalesce((SELECT $short_name FROM (SELECT nullif($(quote_text "$CX_DATABASE"), '') AS datname) wanted), left(datname, -26))
        || '.old-' || $(quote_text "$CX_KEPT") || $number"
}

# Plans the switch to the kept copies. One whose name was cut short has the whole name in a setting.
plan_way_back() {
    sql "$home" --set "name=$CX_DATABASE" >"$scratch/loaded.sql" <<SQL
SELECT format('INSERT INTO public.loaded VALUES (%L, %L);', datname, coalesce(nullif(:'name', ''), (SELECT substr(setting, length('cx.name=') + 1)
    FROM pg_db_role_setting, unnest(setconfig) setting WHERE setdatabase = pg_database.oid AND setrole = 0 AND setting LIKE 'cx.name=%'), left(datname, -26)))
FROM pg_database WHERE $(print_is_kept) AND datname !~ '^cx_roles[.]';
SQL
    cat >"$scratch/late.sql" <<'SQL'
SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS true', name), format('ALTER DATABASE %I RESET cx.name', name) FROM public.loaded \gexec
SELECT format('ALTER DATABASE %I IS_TEMPLATE true', datname) FROM public.replaced WHERE datistemplate \gexec
SQL
    kept_roles=$(printf '%s\n' "$kept" | grep '^cx_roles[.]') || return 0
    sql "$home" --command "ALTER DATABASE \"$kept_roles\" ALLOW_CONNECTIONS true" </dev/null
    sql "$kept_roles" --command "SELECT statement FROM (TABLE public.roles EXCEPT $roles) changed JOIN pg_roles USING (rolname)" </dev/null >>"$scratch/late.sql"
    sql "$home" --command "ALTER DATABASE \"$kept_roles\" ALLOW_CONNECTIONS false" </dev/null
    echo "ALTER DATABASE \"$kept_roles\" RENAME TO ${prefix}used_roles;" >>"$scratch/late.sql"
}

# With CX_SUFFIX, cx-restore removes the copies when the restore has succeeded.
discards_own_copies() {
    [ -n "${CX_DISCARD_OLD-}" ] && [ -z "${CX_SUFFIX-}" ]
}

trap finish EXIT
trap 'exit 143' HUP INT TERM
find_home
skip_wrapper
kept="" side=cx_side_$(printf %s "${CX_DATABASE-}" | cksum | cut -d ' ' -f 1)
case ${CX_STEP-} in
    look | back) kept=$(printf '%s\n' "SELECT datname FROM pg_database WHERE $(print_is_kept)" | sql "$home") ;;
    discard) printf '%s\n' "SELECT format('DROP DATABASE %I', datname) FROM pg_database WHERE $(print_is_kept) \\gexec" | sql "$home" ;;
    drop | prepare) drop_databases "^$side\$" ;;
esac
case ${CX_STEP-}:$kept in
    look:* | drop: | discard: | back:)
        is_loaded=true home=""
        [ -z "$kept" ] || echo kept
        exit 0
        ;;
esac
drop_databases '^cx_load_[0-9a-f]{8}_' # of a load that was killed
sql "$home" --command "CREATE DATABASE $work TEMPLATE template0" </dev/null
case ${CX_STEP-} in
    prepare)
        load_databases
        plan_switch "${prefix}1" "$side" false
        echo "${PGCLUSTER-}"
        ;;
    switch) plan_switch "$side" "$CX_DATABASE" true ;;
    back) plan_way_back ;;
    *) load_databases ;;
esac
switch_databases
is_loaded=true
if discards_own_copies; then
    printf '%s\n' "SELECT format('DROP DATABASE %I', old) FROM public.replaced \\gexec" | sql "$work"
elif [ -z "${CX_DISCARD_OLD-}" ]; then
    cat "$scratch/notes" >&2
fi
