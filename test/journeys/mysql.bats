#!/usr/bin/env bats
# A server with MySQL 8.0 takes orders while it is dumped. It is lost, and comes back on a machine that has 8.4.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

# install_mysql NAME VERSION: in place of the disk's MariaDB.
install_mysql() {
    need_mysql_package "$2"
    install -m 644 "$MYSQL_PACKAGE" "$MACHINES/$1/root/mysql.deb"
    on "$1" bash -ec 'rm -rf /var/lib/mysql
        DEBIAN_FRONTEND=noninteractive apt-get purge -qq -y "mariadb-server*" "mariadb-client*" mariadb-common mysql-common
        rm -rf /etc/mysql; dpkg --install /root/mysql.deb' >&2
}

setup_file() {
    need_mysql_package 8.0
    begin_journey 1
    install_mysql node-1 8.0
    # The names of tables lose their case only in a server that is made so.
    on node-1 bash -e >&2 <<'END'
systemctl stop mysql
printf '%s\n' '[mysqld]' 'lower_case_table_names = 1' >/etc/mysql/mysql.conf.d/team.cnf
rm -r /var/lib/mysql
dpkg-reconfigure mysql-server
mysql <<'SQL'
CREATE DATABASE shop;
USE shop;
CREATE TABLE Orders (id int AUTO_INCREMENT PRIMARY KEY, note text);
CREATE TABLE stock (sold int);
INSERT INTO stock VALUES (0);
CREATE USER app@localhost IDENTIFIED BY 'secret', clerk@localhost IDENTIFIED WITH mysql_native_password BY 'reads';
CREATE ROLE reader;
GRANT ALL ON shop.* TO app@localhost;
GRANT SELECT ON shop.* TO reader;
GRANT reader TO clerk@localhost;
SET DEFAULT ROLE reader TO clerk@localhost;
SET PERSIST max_connections = 77;
ALTER USER root@localhost IDENTIFIED WITH caching_sha2_password BY 'chief';
SQL
END
    put_off_timers node-1
    make_cluster 1
}

# ask NAME USER PASSWORD STATEMENTS
ask() {
    on "$1" env MYSQL_PWD="$3" mysql --batch --skip-column-names --user "$2" shop --execute "$4"
}

has_orders() { # MORE_THAN
    (($(ask node-1 app secret 'SELECT sold FROM stock') > $1))
}

@test "mysql: setup finds it, and dumps and drills it while orders are written" {
    on node-1 tee /etc/systemd/system/till.service <<'END'
[Service]
Environment=MYSQL_PWD=secret
ExecStart=sh -c 'yes "BEGIN; INSERT INTO orders (note) VALUES (repeat(7, 500)); UPDATE stock SET sold = sold + 1; COMMIT; DO sleep(0.005);" | mysql -u app shop'
END
    on node-1 systemctl start till
    wait_until 60 has_orders 100
    on node-1 mkdir /srv/backups
    as_user node-1 'install -m 600 /dev/stdin passphrase <<<"a long passphrase of this test"
        sudo caxton setup --yes --storage "file:///srv/backups?off_host=true" --kit recovery-kit.age --passphrase-file passphrase'

    on node-1 systemctl is-active till
    run on node-1 cat /var/lib/caxton-services/drill.json
    assert_json '[.ok, any(.backups[]; .name == "mysql"), [.backups[].not_loaded[]?]]' '[true,true,[]]'
    run --separate-stderr on node-1 cx-health run-checks --once --json
    assert_json '[.services[] | select((.service // .name) == "mysql").checks[] | select(.name == "sql").status]' '["ok"]'
}

@test "mysql: a database comes back by its name together with a directory, and that is taken back" {
    on node-1 sh -c 'mkdir /srv/shop; echo old >/srv/shop/code'
    as_user node-1 'sudo caxton backup now'
    on node-1 sh -c 'echo new >/srv/shop/code'
    ask node-1 app secret 'CREATE TABLE deployed (id int)'

    run -0 --separate-stderr as_user node-1 'sudo caxton restore --path /srv/shop --database shop'
    assert_json .stopped '["the unit till.service"]'
    assert_equal "$(ask node-1 app secret 'SHOW TABLES' | xargs) $(on node-1 cat /srv/shop/code)" 'orders stock old'

    as_user node-1 "$(jq -r .take_back <<<"$output")"
    assert_equal "$(ask node-1 app secret 'SHOW TABLES' | xargs) $(on node-1 cat /srv/shop/code)" 'deployed orders stock new'
    run -0 --separate-stderr as_user node-1 'sudo caxton restore old --json'
    validate_schema cx-restore-old
    assert_json '[.databases[].kind] | unique' '["mysql"]'
}

@test "mysql: the recovered server has the orders of one moment, and the accounts with their passwords and rights" {
    local sold
    sold=$(ask node-1 app secret 'SELECT sold FROM stock')
    wait_until 60 has_orders "$sold"
    as_user node-1 'sudo caxton backup now'
    on node-1 systemctl is-active till
    new_machines node-2
    on node-1 tar -c srv/backups home/ops/{recovery-kit.age,passphrase} | on node-2 tar -x
    power_off node-1
    install_mysql node-2 8.4

    as_user node-2 'sudo timeout 900 caxton recover --kit recovery-kit.age --passphrase-file passphrase --node-id node-1 --yes'

    assert_equal "$(ask node-2 app secret "SELECT count(*) = sold, sold > $sold, @@max_connections FROM ORDERS, stock GROUP BY sold" | xargs)" '1 1 77'
    ask node-2 clerk reads 'TABLE stock'
    run ! ask node-2 clerk reads 'DELETE FROM stock'
    assert_output --partial 'DELETE command denied'
    ask node-2 root chief 'DO 1'
    run ! ask node-2 root '' 'DO 1'
    on node-2 mysql --defaults-file=/etc/mysql/debian.cnf --execute 'DO 1'
    as_user node-2 'sudo caxton backup now'
}

@test "mysql: without debian.cnf root's socket is the way in, and a data directory that is gone is made anew" {
    ask node-2 root chief 'ALTER USER root@localhost IDENTIFIED WITH auth_socket; DROP USER `debian-sys-maint`@localhost'
    on node-2 rm /etc/mysql/debian.cnf
    on node-2 /usr/share/cx/services/check-mysql
    as_user node-2 'sudo caxton backup create --service mysql'
    on node-2 sh -c 'systemctl stop mysql; rm -r /var/lib/mysql'

    as_user node-2 'sudo caxton restore --service mysql'

    ask node-2 app secret 'TABLE stock'
    ask node-2 root '' 'DO 1'
    run ! as_user node-2 'mysql --user root --execute "DO 1"'
}
