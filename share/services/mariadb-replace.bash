# mariadb-replace.bash: keeps the databases of MariaDB or MySQL that a load replaces, and keeps their users out meanwhile. The caller
# defines three commands, which log in with $CX_FENCE_PASSWORD if that is set:
#
#   run_sql [OPTION…]       runs stdin
#   save_replaced NAME…     prints a dump, with the exit status of mariadb-readable.sh
#   pack_files PATTERN…     prints a tar archive of these files of the data directory
#
# No lock of the server lasts through DROP DATABASE, and read_only does not hold for root. So the fence locks the accounts that have rights
# in the databases, and ends their sessions. If the loader's account is one that people use, it gets another password instead.
# All that is only in the server's memory, so a restart ends it. So does the end of this script, however it ends: one session holds a
# named lock, and a second one has sent the statements that wait for that lock and then read the accounts again.
# shellcheck shell=bash

# shellcheck source=share/services/mariadb-readable.sh
source "${BASH_SOURCE[0]%/*}/mariadb-readable.sh"

fence_guard="" # the pid of the second session's client
own_accounts="'mysql', 'debian-sys-maint', 'mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema'"

# analyze_tables [DATABASE…]: of these, or of all. InnoDB would renew its statistics only some time after a load. A table that
# can't be analyzed has its data all the same.
analyze_tables() {
    run_sql <<<"SELECT CONCAT('ANALYZE LOCAL TABLE ', $(quote_name table_schema table_name), ';') FROM information_schema.tables
        WHERE engine = 'InnoDB' AND table_schema <> 'mysql' AND ($# = 0 OR CAST(table_schema AS BINARY) IN ($(list_hex "$@")))" |
        run_sql >/dev/null || true
}

# ask_holder STATEMENT: runs it in the first session, and sets `said` to its one row. If a container's client has ended, only more
# input shows that.
ask_holder() {
    local line
    said=""
    [[ -n ${holder[1]-} ]] && printf '%s\n' "$1;" "SELECT 'end';" >&"${holder[1]}" || return
    while [[ -n ${holder[0]-} ]]; do
        if IFS= read -rt 5 line <&"${holder[0]}"; then
            [[ $line != end ]] || return 0
            said=$line
        else
            (($? > 128)) && echo >&"${holder[1]}" || return
        fi
    done
    return 1
}

# find_fenced_users ROLES NAME…: sets @users to the names, in hex, of those that have rights in these databases, or in any without a NAME.
# ROLES is a query with the columns `member` and `role`.
find_fenced_users() {
    local name names=NULL is_granted=FALSE
    (($# > 1)) || is_granted=TRUE
    for name in "${@:2}"; do
        name="CONVERT(x'$(printf %s "$name" | od -An -v -tx1 | tr -d ' \n')' USING utf8)"
        names+=", $name" is_granted+=" OR $name LIKE Db"
    done
    ask_holder "SET @users = (WITH RECURSIVE grantees AS (
        SELECT User FROM mysql.user WHERE $# = 1
            OR 'Y' IN (Select_priv, Insert_priv, Update_priv, Delete_priv, Create_priv, Drop_priv, Alter_priv, Execute_priv)
        UNION SELECT User FROM mysql.db WHERE $is_granted
        UNION SELECT User FROM mysql.tables_priv WHERE Db IN ($names)
        UNION SELECT User FROM mysql.procs_priv WHERE Db IN ($names)
        UNION SELECT roles.member FROM ($1) roles JOIN grantees ON roles.role = grantees.User
    ) SELECT GROUP_CONCAT(DISTINCT HEX(User)) FROM mysql.user WHERE User NOT IN ($own_accounts)
        AND (User IN (SELECT User FROM grantees) OR EXISTS (SELECT 1 FROM grantees WHERE User IN ('', 'PUBLIC'))))"
}

# print_guard PRODUCT USERS LOCK: the statements of the second session. Those between the lines DELIMITER reach the server together, so it
# runs them all, also if the client is killed. The last two are for an error among them. SLEEP is in the argument, or the server
# would ask for the lock only once.
print_guard() {
    local table=user is_fenced="FIND_IN_SET(HEX(User), '$2')" is_own="BINARY CONCAT(User, '@', Host) = BINARY CURRENT_USER()"
    local lock="account_locked = 'Y'" change_password="DO 0" rows=information_schema.collations
    if [[ $1 == mariadb ]]; then
        table=global_priv lock="Priv = JSON_SET(Priv, '\$.account_locked', TRUE)"
        change_password="UPDATE global_priv SET Priv = JSON_SET(JSON_REMOVE(Priv, '\$.auth_or'), '\$.plugin', 'mysql_native_password',
            '\$.authentication_string', CONCAT('*', UPPER(SHA1(UNHEX(SHA1('$password')))))) WHERE $is_own AND $is_fenced"
    elif [[ -n $password ]]; then
        change_password="ALTER USER CURRENT_USER() IDENTIFIED WITH caching_sha2_password BY '$password'"
    fi
    cat <<SQL
SET sql_mode = '', sql_log_bin = 0, sql_safe_updates = 0, sql_big_selects = 1, autocommit = 1 /*M! , max_statement_time = 0 */;
USE mysql;
DO GET_LOCK('cx_fence', 86400);
DELIMITER //
CREATE TEMPORARY TABLE cx_accounts SELECT * FROM $table WHERE $is_fenced;
$change_password;
UPDATE $table SET $lock WHERE $is_fenced AND NOT $is_own;
FLUSH LOCAL PRIVILEGES;
REPLACE INTO $table SELECT * FROM cx_accounts;
DROP TEMPORARY TABLE cx_accounts;
DO GET_LOCK('$3 stands', 0);
DO (SELECT 1 FROM $rows a, $rows b, $rows c WHERE IS_FREE_LOCK(IF(SLEEP(0.1), NULL, '$3')) LIMIT 1);
FLUSH LOCAL PRIVILEGES//
DELIMITER ;
REPLACE INTO $table SELECT * FROM cx_accounts;
FLUSH LOCAL PRIVILEGES;
SQL
}

# end_sessions LOCK: returns when they are gone. One that is logging in may have been let in before the fence stood.
end_sessions() {
    local said entering="user = 'unauthenticated user'" deadline=$((SECONDS + 600))
    while ((SECONDS < deadline)); do
        ask_holder "SELECT COALESCE(GROUP_CONCAT('KILL ', id SEPARATOR '; '), 'none') FROM information_schema.processlist
            WHERE (FIND_IN_SET(HEX(user), @users) OR $entering) AND id NOT IN (CONNECTION_ID(), IS_USED_LOCK('$1 stands'))" || return
        [[ $said != none ]] || return 0
        [[ -n $said ]] && ask_holder "$said; DO SLEEP(0.05)" || return
        entering=FALSE
    done
    return 1
}

try_fence() {
    local said input product=mysql lock password="" roles='SELECT TO_USER AS member, FROM_USER AS role FROM mysql.role_edges'
    lock=cx_$(od -An -N8 -tx1 /dev/urandom | tr -d ' ')
    coproc holder { run_sql --force --unbuffered 2>/dev/null; }
    ask_holder "SET sql_mode = '', wait_timeout = 2000000, group_concat_max_len = 1000000; DO GET_LOCK('$lock', 0); SELECT VERSION()" || return
    if [[ $said == *MariaDB* ]]; then product=mariadb roles='SELECT User AS member, Role AS role FROM mysql.roles_mapping'; fi
    find_fenced_users "$roles" "$@" && ask_holder "SELECT FIND_IN_SET(HEX(SUBSTRING_INDEX(CURRENT_USER(), '@', 1)), @users) > 0, @users" || return
    [[ $said == [01]$'\t'* ]] || return
    if [[ $said == 1* ]]; then password=Cx-1$(od -An -N14 -tx1 /dev/urandom | tr -d ' '); fi
    input=${holder[1]}
    { print_guard "$product" "${said#*$'\t'}" "$lock" | run_sql --force --sigint-ignore; } &>/dev/null {input}>&- &
    fence_guard=$!
    until ask_holder "SELECT IS_USED_LOCK('$lock stands') IS NOT NULL" && [[ $said == 1 ]]; do
        [[ -n $said ]] && kill -0 "$fence_guard" 2>/dev/null || return
        sleep 0.05
    done
    export CX_FENCE_PASSWORD=$password
    run_sql <<<'DO 1' 2>/dev/null && end_sessions "$lock"
}

lower_fence() {
    local input=${holder[1]-}
    unset CX_FENCE_PASSWORD
    if [[ -n $input ]]; then exec {input}>&-; fi
    if [[ -n $fence_guard ]]; then wait "$fence_guard" || true; fi
    fence_guard=""
}

# raise_fence [NAME…]: around these databases, or around all. An account without root's rights can't, and neither can a very old server.
raise_fence() {
    if try_fence "$@" </dev/null; then return; fi
    lower_fence
    echo "note: cx can't lock this server's accounts, so a program that it has not stopped can write during the load" >&2
}

# keep_databases FILE NAME…: dumps them. A table that can't be read is named, and its files go into FILE.tar. Only a whole dump gets the
# name by which a restore is taken back.
keep_databases() {
    local part=${1%.old-*}.part status=0 errors tables patterns
    errors=$(umask 077 && save_replaced "${@:2}" 2>&1 >"$part") || status=$?
    if ((status == 75)); then
        status=0
        errors=$(CX_SECOND_TRY=1 save_replaced "${@:2}" 2>&1 >"$part") || status=$?
    fi
    if ((status == 3)); then
        status=0 tables=$(sed -n 's/^missing: table \([^\t]*\).*/\1/p' <<<"$errors")
        # The server writes other characters as codes in the names of its files.
        mapfile -t patterns < <(LC_ALL=C sed 's,[.],/,; s,[^A-Za-z0-9_/],*,g; s,.*,./&[.#]*,' <<<"$tables")
        if (umask 077 && pack_files "${patterns[@]}" >"$1.tar") && sync "$1.tar"; then
            echo "note: the kept copy lacks what can't be read: ${tables//$'\n'/, }. The damaged files are in $1.tar" >&2
        else
            rm -f "$1.tar"
            echo "note: the kept copy lacks what can't be read: ${tables//$'\n'/, }" >&2
        fi
    fi
    if ((status == 0)) && sync "$part" && mv -T "$part" "$1" && sync "${1%/*}"; then return; fi
    printf '%s\n' "$errors" >&2
    rm -f "$part" "$1.tar"
    return 1
} </dev/null

# True if the copy that this load has made is to go. With CX_SUFFIX, cx-restore removes it when the restore has succeeded.
discards_own_copy() {
    [[ -n ${CX_DISCARD_OLD-} && -z ${CX_SUFFIX-} ]]
}
