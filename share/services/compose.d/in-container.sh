# in-container.sh KIND ACTION [ARGUMENT…]: what compose does inside a database's container, by `sh -c`. Passwords never leave the container.
# The text of mariadb-readable.sh and dump-locks.sh comes before it.
#
#   owner    prints the server's UID:GID
#   server   prints the server's pid, if it answers and can be dumped. The temporary server of a first start does not count
#   dump     prints all databases and their users
#   save     prints the databases of MariaDB that follow, to which nobody can write
#   pack     prints a tar archive of the files of MariaDB that match the patterns that follow
#   user     prints the account that dumps MariaDB
#   sql      runs stdin; the arguments go to the client
#   configure   adds stdin to the settings of PostgreSQL
#   put_back    takes stdin as the saved lines of the file of PostgreSQL that follows
# shellcheck shell=sh
# shellcheck disable=SC2154 # mariadb-readable.sh sets dump_status
set -e
kind=$1

fail() {
    echo "$1" >&2
    exit 1
}

is_server() {
    read -r name 2>/dev/null <"/proc/$1/comm" || return
    case $kind:$name in postgresql:postgres | postgresql:postmaster | mariadb:mariadbd | mariadb:mysqld) ;; *) return 1 ;; esac
}

# Sets pid, uid and gid.
find_server() {
    for process in /proc/[0-9]*; do
        pid=${process#/proc/}
        is_server "$pid" || continue
        while read -r field value _; do
            case $field in State:) state=$value ;; PPid:) parent=$value ;; Uid:) uid=$value ;; Gid:) gid=$value ;; esac
        done <"$process/status" || continue
        [ "$state" = Z ] || is_server "$parent" || return 0
    done
    fail "no $kind server runs in the container"
}

# setting VALUE FILE: the images take each variable from NAME or from the file in NAME_FILE.
setting() {
    if [ -n "$1" ] || [ -z "$2" ]; then printf %s "$1"; else cat "$2" 2>/dev/null || true; fi
}

server_arguments() {
    tr '\0' '\n' <"/proc/$pid/cmdline"
}

# The images' entrypoint starts a server without a network, and replaces itself by the real one when it is done.
is_temporary() {
    [ "$pid" != 1 ] && server_arguments | grep -qxE -e '--skip-networking|listen_addresses=' && grep -qs '^docker-entry' /proc/[0-9]*/comm
}

# ---- PostgreSQL

# The entrypoint may have read secrets as root. The server's environment has their values.
server_variable() {
    tr '\0' '\n' <"/proc/$pid/environ" | sed -n "s/^$1=//p"
}

postgresql_login() {
    cd "/proc/$pid/cwd"
    program=$(readlink "/proc/$pid/exe") || true
    { read -r _ && read -r _ && read -r _ && read -r port && read -r socket; } <postmaster.pid
    user=$(setting "$POSTGRES_USER" "$POSTGRES_USER_FILE")
    password=$(setting "$POSTGRES_PASSWORD" "$POSTGRES_PASSWORD_FILE")
    [ -n "$user" ] || user=$(server_variable POSTGRES_USER) || true
    [ -n "$password" ] || password=$(server_variable POSTGRES_PASSWORD) || true
    export PATH="${program%/*}:$PATH" PGHOST="${socket:-127.0.0.1}" PGPORT="$port" PGCONNECT_TIMEOUT=20 PGPASSWORD="${password:-$PGPASSWORD}" \
        PGOPTIONS='-c client_min_messages=error -c statement_timeout=0 -c search_path=pg_catalog'
    dumper=pg_dumpall
    for PGUSER in "${user:-${PGUSER:-postgres}}" postgres; do
        export PGUSER
        answer=$(postgresql_sql -c 'SHOW is_superuser' 2>&1) && [ "$answer" = on ] && return
    done
    fail "neither POSTGRES_USER nor postgres can log in as a superuser: $answer"
}

# With another search_path, the superuser would run the functions and operators of other roles.
postgresql_sql() {
    PGOPTIONS="${PGOPTIONS-} -c search_path=pg_catalog" \
        psql --no-psqlrc --no-password --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 --dbname postgres "$@"
}

postgresql_row() {
    postgresql_sql -c "$1"
}

# A carriage return would end a comment of SQL.
print_active_lines() {
    [ ! -r "$1" ] || tr -d '\r' <"$1" | grep -avE '^[[:space:]]*(#|$)' || true
}

# The settings and the rules for logins lie in the data directory, so they go into the dump as comments.
postgresql_dump() {
    [ ! -e postgresql.auto.conf ] || while read -r line; do
        case $line in '#'* | '') ;; *) printf '%s\n' "-- setting: $line" ;; esac
    done <postgresql.auto.conf
    for file in postgresql.conf pg_ident.conf pg_hba.conf; do
        print_active_lines "$file" | sed "s/^/-- file $file: /"
    done
    dump_postgresql pg_dumpall --no-password --clean --if-exists
}

postgresql_configure() {
    cat >>postgresql.auto.conf
}

# use_saved_rules FILE: a rule that this server can't read would keep it from starting again.
use_saved_rules() {
    mv "$1" "$1.image" || return
    if cp "$1.saved" "$1" && [ "$(postgresql_sql -c 'SELECT count(*) FROM pg_hba_file_rules WHERE type IS NULL')" = 0 ]; then
        kill -HUP "$pid"
    else
        mv "$1.image" "$1"
        return 1
    fi
}

# postgresql.conf may name keys that no dump has, or settings of another major version. Only a start would tell, so it stays aside.
postgresql_put_back() {
    umask 077
    cat >"$1.saved"
    if [ "$(cat "$1.saved")" = "$(print_active_lines "$1")" ] || { [ "$1" != postgresql.conf ] && use_saved_rules "$1"; }; then
        rm "$1.saved"
    else
        echo "note: the saved $1 differs from the one that is in force now: see $(pwd -P)/$1.saved in the container" >&2
    fi
}

# ---- MariaDB and MySQL

# try_login USER PASSWORD
try_login() {
    user=$1
    export MYSQL_PWD="$2"
    [ -n "$user" ] && answer=$(mariadb_sql -e 'SELECT 1' 2>&1)
}

# Where root's password is random or only a hash, the application's user saves what it can read.
mariadb_login() {
    client=$(command -v mariadb || echo mysql)
    dumper=$(command -v mariadb-dump || echo mysqldump)
    socket=$(server_arguments | grep -e '^--socket=') || socket=--protocol=socket
    password=$(setting "${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}" "${MARIADB_ROOT_PASSWORD_FILE:-$MYSQL_ROOT_PASSWORD_FILE}")
    if [ -n "$CX_FENCE_PASSWORD" ] && try_login root "$CX_FENCE_PASSWORD"; then return; fi # see mariadb-replace.bash
    if try_login root "$password" || try_login root ""; then return; fi
    [ -n "$MARIADB_RANDOM_ROOT_PASSWORD$MYSQL_RANDOM_ROOT_PASSWORD$MARIADB_ROOT_PASSWORD_HASH$MARIADB_ROOT_PASSWORD_HASH_FILE" ] ||
        fail "root can't log in with the password of the container's variables: $answer"
    try_login "$(setting "${MARIADB_USER:-$MYSQL_USER}" "${MARIADB_USER_FILE:-$MYSQL_USER_FILE}")" \
        "$(setting "${MARIADB_PASSWORD:-$MYSQL_PASSWORD}" "${MARIADB_PASSWORD_FILE:-$MYSQL_PASSWORD_FILE}")" || fail "$answer"
}

mariadb_user() {
    echo "$user"
}

mariadb_sql() {
    "$client" --user="$user" --host=localhost "$socket" --default-character-set=utf8mb4 --max-allowed-packet=1G --batch --raw --skip-column-names "$@"
}

# for_accounts EXPRESSION: runs the statement that it makes of each account, and prints the answers as statements. The image makes
# its own accounts anew; healthcheck gets another password each time. A role of MariaDB has no host.
for_accounts() {
    [ "$user" = root ] || return 0
    statements=$(mariadb_sql -e "SELECT CONCAT($1, ';') FROM (
        SELECT host, CONCAT(QUOTE(user), IF(host = '', '', CONCAT('@', QUOTE(host)))) AS account FROM mysql.user
        WHERE user NOT IN ('', 'root', 'mysql', 'healthcheck', 'mariadb.sys', 'PUBLIC') AND user NOT LIKE 'mysql.%') accounts")
    statements=$(mariadb_sql -e "/*!80017 SET print_identified_with_as_hex = 1 */; $statements")
    printf '%s\n' "$statements" | sed 's/..*/&;/'
}

dump_databases() {
    gtid=--set-gtid-purged=OFF
    case $("$dumper" --version) in *MariaDB*) gtid="" ;; esac
    "$dumper" --user="$user" --host=localhost "$socket" --default-character-set=utf8mb4 --max-allowed-packet=1G ${gtid:+"$gtid"} \
        --single-transaction --routines --events --hex-blob --no-tablespaces --add-drop-database --databases "$@"
}

mariadb_save() {
    dump_readable dump_databases "$@"
    exit "$dump_status"
}

mariadb_pack() {
    cd "$(mariadb_sql -e 'SELECT @@datadir')"
    pack_matching "$@"
}

# report_hidden NAME…: names each database that has tables in the data directory, and is not among these. The name of a directory has
# codes with @ for all but letters, digits and _.
report_hidden() {
    datadir=$(mariadb_sql -e 'SELECT @@datadir')
    for path in "$datadir"/*/; do
        directory=$(basename "$path")
        case $directory in mysql | sys | performance_schema) continue ;; esac
        find "$path" -name '*.frm' -o -name '*.ibd' -o -name '*.MYD' 2>/dev/null | grep -q . || continue
        pattern=$(printf '%s\n' "$directory" | sed -E 's/@([0-9a-f]{4}|..)/*/g')
        for name; do
            # shellcheck disable=SC2254 # it is a pattern
            case $name in $pattern) continue 2 ;; esac
        done
        printf 'missing: database %s\t%s\n' "$directory" "the user $user can't see it: GRANT it to that user, or set MYSQL_ROOT_PASSWORD. The log of the container's first start has root's password" >&2
        dump_status=3
    done
}

mariadb_dump() {
    names=$(mariadb_sql -e 'SHOW DATABASES')
    set --
    while IFS= read -r name; do
        case $name in mysql | sys | information_schema | performance_schema | '#mysql50#'*) ;; *) set -- "$@" "$name" ;; esac
    done <<END
$names
END
    echo 'SET NAMES utf8mb4;'
    for_accounts "IF(host = '', CONCAT('SELECT ', QUOTE(CONCAT('CREATE ROLE IF NOT EXISTS ', account))),
        CONCAT('SELECT ', QUOTE(CONCAT('DROP USER IF EXISTS ', account)), '; SHOW CREATE USER ', account))"
    method=dump_one_moment
    [ "$user" = root ] || method=dump_readable # the application's user has no right to the lock
    [ $# = 0 ] || "$method" dump_databases "$@"
    for_accounts "'SHOW GRANTS FOR ', account"
    [ "$user" = root ] || report_hidden "$@"
    echo '-- MariaDB database cluster dump complete'
    exit "$dump_status"
}

find_server
case $2 in
    owner) echo "$uid:$gid" ;;
    server)
        ! is_temporary || fail "the image is still setting up the database"
        "${kind}_login"
        command -v "$dumper" >/dev/null || fail "the container has no $dumper"
        echo "$pid"
        ;;
    *)
        "${kind}_login" </dev/null
        action=$2
        shift 2
        "${kind}_$action" "$@"
        ;;
esac
