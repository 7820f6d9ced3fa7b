# mysql.bash: what MySQL needs and MariaDB does not; sourced by mariadb.bash.
#
# MySQL has no account for the user mysql. So root reads a password from a file of its own, and hands it to that user in the environment.
# shellcheck shell=bash
# shellcheck disable=SC2154 # mariadb.bash sets the variables

MAINTAINER_FILE=/etc/mysql/debian.cnf

# read_login FILE: sets the account and the password from the file, if it is root's own.
read_login() {
    local settings
    [[ -f $1 && -O $1 ]] && settings=$(HOME=/nonexistent my_print_defaults --defaults-file="$1" --show client mysql) || return
    CX_MYSQL_USER=$(sed -n 's/^--user=//p' <<<"$settings" | tail -n 1)
    MYSQL_PWD=$(sed -n 's/^--password=//p' <<<"$settings" | tail -n 1)
    export CX_MYSQL_USER=${CX_MYSQL_USER:-root} MYSQL_PWD
}

# ask_as_mysql STATEMENT
ask_as_mysql() {
    (become_mysql mysql "${connection[@]}" --user="$CX_MYSQL_USER" --connect-timeout=10 --batch --execute "$1") </dev/null
}

can_mysql_log_in() {
    ask_as_mysql 'DO 1' &>/dev/null
}

# Finds a way in for the user mysql: a password of root's files, or an account of its own.
find_login() {
    local file
    for file in "$MAINTAINER_FILE" /root/.my.cnf; do
        if read_login "$file" && can_mysql_log_in; then return; fi
    done
    unset MYSQL_PWD
    export CX_MYSQL_USER=mysql
    if can_mysql_log_in; then return; fi
    unset CX_MYSQL_USER
    return 1
}

print_hex() {
    printf "x'%s'" "$(printf %s "$1" | od -An -v -tx1 | tr -d ' \n')"
}

# Lets the user mysql in, as root by the socket. A new server has another password than the debian.cnf that a restore has brought.
make_login() (
    if read_login "$MAINTAINER_FILE" && [[ $CX_MYSQL_USER == debian-sys-maint && -n $MYSQL_PWD ]]; then
        if can_mysql_log_in; then return; fi
        account="\`debian-sys-maint\`@localhost" identity="CONCAT('BY ', QUOTE(CONVERT($(print_hex "$MYSQL_PWD") USING utf8mb4)))"
    else
        if find_login; then return; fi
        account=mysql@localhost identity="'WITH auth_socket'"
    fi
    unset CX_MYSQL_USER MYSQL_PWD
    sql <<<"INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'" 2>/dev/null || true # most servers have it
    sql <<<"SET sql_log_bin = 0; CREATE USER IF NOT EXISTS $account ACCOUNT LOCK;
        SET @s = CONCAT('ALTER USER $account IDENTIFIED ', $identity, ' ACCOUNT UNLOCK'); PREPARE s FROM @s; EXECUTE s;
        GRANT ALL ON *.* TO $account WITH GRANT OPTION"
)

has_database_directories() {
    [[ -n $(find "$1/" -mindepth 1 -maxdepth 1 -type d ! -name '[#.]*' ! -name mysql ! -name sys ! -name performance_schema \
        ! -name lost+found -print -quit 2>/dev/null) ]]
}

# Prints what a new server must have before its first start. Nobody gets in without a password, except root by the socket.
print_first_statements() {
    echo "USE mysql;"
    echo "INSERT INTO plugin VALUES ('auth_socket', 'auth_socket.so');"
    echo "UPDATE user SET plugin = 'auth_socket' WHERE User = 'root';"
    if has_named_zone; then "$tzinfo_program" /usr/share/zoneinfo 2>/dev/null; fi
}

# Makes a server anew that has no databases and does not start. Its directory may be gone. Or the package has made it before the
# settings were back: lower_case_table_names can't be changed later, and a named time zone must be in the tables.
make_mysql_server() {
    local data
    data=$(find_data_directory)
    # 2002 is the client's error if no server listens.
    if has_database_directories "$data" || [[ $(sql <<<'DO 1' 2>&1) != 'ERROR 2002 '* ]] || restart_server 2>/dev/null; then return; fi
    systemctl stop mysql.service
    [[ -e $data ]] || install -d -m 700 -o mysql -g mysql "$data"
    # The server takes a directory with only hidden entries for empty. AppArmor lets it read its user's files in /tmp.
    # shellcheck disable=SC2016 # for the inner shell
    print_first_statements | (become_mysql bash -ec 'first=$(mktemp -p /tmp); trap "rm $first" EXIT; cat >"$first"
        mkdir "$1/$2"
        find "$1/" -mindepth 1 -maxdepth 1 ! -name ".*" ! -name lost+found -exec mv -t "$1/$2" {} +
        rmdir --ignore-fail-on-non-empty "$1/$2"
        mysqld --initialize-insecure --datadir="$1" --default-time-zone=SYSTEM --init-file="$first"' \
        initialize "$data" ".old-$(date -u +%Y%m%dT%H%M%SZ)") >/dev/null || fail 70 "mysqld can't make a new server in $data: see its error log"
    restart_server
}

# list_remarks KIND: prints the lines `-- KIND: …` with which the dump begins.
list_remarks() {
    rewind_dump
    LC_ALL=C sed -n -e '/^-- /!q' -e "s/^-- $1: //p"
}

# Turns on the old kind of passwords if the dump's server had accounts with it. 8.4 has it off, and such a hash can't be converted.
allow_native_passwords() {
    local file=/etc/mysql/conf.d/native-password.cnf
    [[ -f /dev/stdin && -d ${file%/*} && $(list_remarks login) == *mysql_native_password* ]] || return 0
    [[ $(find_login && ask_as_mysql 'SHOW PLUGINS') == *$'mysql_native_password\tDISABLED'* ]] || return 0
    printf '%s\n' '# Of a restore by cx: some accounts have passwords of this kind.' '[mysqld]' 'loose-mysql_native_password = ON' |
        install -m 644 /dev/stdin "$file"
    restart_server
    echo "note: some accounts need mysql_native_password, so $file turns it on" >&2
}

# Installs the plugins, components and functions of libraries. As at a start, one that fails keeps no database away.
install_extensions() {
    list_remarks extension | sql --force &>/dev/null || true
}

# Does each SET PERSIST of the dump's server again. A setting may be unknown to this version, or work only from the next start.
persist_settings() {
    local setting
    list_remarks setting | while IFS= read -r setting; do
        sql <<<"SET PERSIST $setting" 2>/dev/null || sql <<<"SET PERSIST_ONLY $setting" 2>/dev/null ||
            echo "note: this server does not take the saved setting ${setting%% *}" >&2
    done
}

note_locked_out() {
    sql <<<"SELECT CONCAT('note: ', QUOTE(User), '@', QUOTE(Host), ' can''t log in until the plugin ', plugin, ' is turned on') FROM mysql.user
        WHERE account_locked = 'N' AND plugin NOT IN (SELECT plugin_name FROM information_schema.plugins WHERE plugin_status = 'ACTIVE')" >&2
}
