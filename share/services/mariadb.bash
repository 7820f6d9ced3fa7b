# mariadb.bash: what the scripts for MariaDB share. $MYSQL_UNIX_PORT chooses another server than that of /etc/mysql.
# shellcheck shell=bash

# shellcheck source=share/services/dump.bash
source "${BASH_SOURCE[0]%/*}/dump.bash"

PATH=$PATH:/usr/sbin
connection=(--default-character-set=utf8mb4 --max-allowed-packet=1G ${MYSQL_UNIX_PORT:+"--socket=$MYSQL_UNIX_PORT"})
# shellcheck disable=SC2034 # for the scripts
tables_without_transactions="information_schema.tables JOIN information_schema.engines USING (engine) WHERE transactions <> 'YES' AND engine <> 'MEMORY'"

# leave_root ARGUMENT…: runs this script again as mysql. That account has all rights by the socket, whatever root's password is.
leave_root() {
    ((EUID == 0)) && [[ -z ${MYSQL_UNIX_PORT-} ]] || return 0
    become_user mysql env -C / HOME=/nonexistent USER=mysql LOGNAME=mysql "$(readlink -f "$0")" "$@"
}

# sql [OPTION…]: runs stdin. In binary mode the client changes no line ends, and starts no programs.
# shellcheck disable=SC2120 # few callers have options
sql() {
    mariadb "${connection[@]}" --connect-timeout=10 --batch --raw --skip-column-names --binary-mode --comments --local-infile=0 \
        --skip-force --skip-reconnect --skip-print-query-on-error --init-command='SET max_statement_time = 0, innodb_strict_mode = 0' "$@"
}

list_databases() {
    sql <<<"SELECT schema_name FROM information_schema.schemata
        WHERE BINARY schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
        AND schema_name NOT LIKE '#mysql50#%' AND schema_name <> 'lost+found' ORDER BY 1"
}

find_data_directory() {
    local directory
    directory=$(my_print_defaults --mysqld | sed -n 's/^--datadir=//p' | tail -n 1)
    realpath -m -- "${directory:-/var/lib/mysql}"
}

# True if the settings name a time zone of the server's tables. The server does not start while those are empty.
has_named_zone() {
    local zone
    zone=$(my_print_defaults --mysqld | sed -n 's/^--default.time.zone=//p' | tail -n 1)
    [[ $zone == [A-Za-z]* && ${zone^^} != SYSTEM ]]
}

# Gives the server this host's time zones if it needs some: a dump of single databases, or of an earlier release, has none.
fill_time_zones() {
    if has_named_zone && [[ -z $(sql <<<'SELECT 1 FROM mysql.time_zone_name LIMIT 1') ]]; then
        { echo 'USE mysql;' && mariadb-tzinfo-to-sql /usr/share/zoneinfo 2>/dev/null; } | sql >/dev/null
    fi
}
