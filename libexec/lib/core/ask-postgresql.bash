# core/ask-postgresql.bash: lets root ask a PostgreSQL server of this host; needs owner.bash.
# shellcheck shell=bash disable=SC2034 # owner.bash reads run_as

# ask_postgresql OWNER PORT SECONDS SQL: asks the database postgres as the server's owner, and prints each row with blanks between
# its fields. With another search_path than pg_catalog, the superuser would run the functions and operators of other roles.
ask_postgresql() {
    local run_as
    set_run_as_user "$(id -u "$1"):$(id -g "$1")"
    as_chosen_user env -C / PGOPTIONS='-c search_path=pg_catalog' timeout "$3" psql --no-psqlrc --no-password --tuples-only \
        --no-align --field-separator ' ' --port "$2" --dbname postgres --command "$4" </dev/null
}
