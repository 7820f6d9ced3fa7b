# search-path.sh: for a dump of PostgreSQL whose functions name things without their schema. pg_dump loads with an empty
# search_path, so that the superuser runs nothing that another role has put in its way. The second try of a load gives that up:
# see load_with_path of dump.bash. Whoever sources this has `here`, the directory of this file, and `sql DATABASE [OPTION…]`, which runs stdin.
# shellcheck shell=sh
# shellcheck disable=SC2154 # here

# Prints the dump on stdin for postgresql-dump.awk, in the second try with a path.
split_dump() {
    if [ -n "${CX_WITH_SEARCH_PATH-}" ]; then
        cx-restore split | LC_ALL=C awk -f "$here/postgresql-dump.awk" -f "$here/search-path.awk" | cx-restore split
    else
        cx-restore split
    fi
}

# explain_search_path ERRORS DATABASE NAME: if a function has failed to find something, prints a line that says
# so. ERRORS is what the client has said with VERBOSITY=verbose, in any language. DATABASE is the half-loaded one, and NAME is
# what people call it, or empty for a copy.
explain_search_path() {
    [ -z "${CX_WITH_SEARCH_PATH-}" ] || return 0
    # These codes say that a function, an operator, a table, a type or the like does not exist.
    lack=$(printf '%s\n' "$1" | LC_ALL=C sed -nE 's/^[^ ]+ ?: +(42883|42P01|42704): //p' | head -n 1)
    [ -n "$lack" ] || return 0
    context=$(printf '%s\n' "$1" | LC_ALL=C grep -aE -m 20 'SQL|PL/') || return 0
    sql "$2" --set "lack=$lack" --set "context=$context" --set "name=$3" 2>/dev/null <<'SQL' || true
WITH failed AS (
    SELECT oid, pronamespace FROM pg_proc,
        unnest(ARRAY[' ' || oid::regprocedure, '"' || proname || '"', '»' || proname || '«', '« ' || proname || ' »', '«' || proname || '»']) form
    WHERE oid >= 16384 AND strpos(:'context', form) > 0
    ORDER BY strpos(:'context', form), strpos(prosrc, substring(:'lack' FROM '(\w+)[("]')) = 0 LIMIT 1
), own AS (
    SELECT replace(substr(setting, length('search_path=') + 1), '"$user"', datdba::regrole::text) AS path
    FROM pg_database, pg_db_role_setting, unnest(setconfig) setting
    WHERE datname = current_database() AND setdatabase IN (0, pg_database.oid) AND setrole IN (0, datdba) AND setting LIKE 'search\_path=%'
    ORDER BY setdatabase = 0, setrole = 0 LIMIT 1
), schemas AS (
    SELECT string_agg(quote_ident(nspname), ', ' ORDER BY array_position(string_to_array((TABLE own), ', '), quote_ident(nspname)),
        nspname <> 'public', nspname) AS path
    FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
)
SELECT 'note: ' || regexp_replace(format('the function %s in %s needs a search_path (%s). %s',
    oid::regprocedure, coalesce('the database ' || quote_ident(nullif(:'name', '')), 'the original database'), left(:'lack', 70),
    coalesce(
        (SELECT format('It is part of the extension %I, so only a newer version of that can fix later backups.', extname)
         FROM pg_depend JOIN pg_extension ON refobjid = pg_extension.oid
         WHERE classid = 'pg_proc'::regclass AND objid = failed.oid AND deptype = 'e'),
        CASE WHEN length(path) <= 100 THEN format('To fix later backups, run there: ALTER FUNCTION %s SET search_path = %s;', oid::regprocedure, path)
        ELSE format('To fix later backups, run there with the path of your application: ALTER FUNCTION %s SET search_path FROM CURRENT;',
            oid::regprocedure) END)), '[[:cntrl:]]', '?', 'g')
FROM failed, schemas;
SQL
}
