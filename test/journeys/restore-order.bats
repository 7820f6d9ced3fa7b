#!/usr/bin/env bats
# An application and its MariaDB in one description that does not say which unit is the database.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

setup_file() {
    begin_journey 1
    make_cluster 1
    on node-1 tee /etc/systemd/system/shop.service <<'END'
[Service]
ExecStartPre=sh -c 'mariadb -Ne "SELECT count(*) FROM shop.orders" >>/run/seen'
ExecStart=sleep infinity
END
    on node-1 tee /etc/systemd/system/importer.service <<'END'
[Service]
ExecStartPre=touch /run/importer-started
ExecStart=sleep infinity
END
    on node-1 install -D -m 644 /dev/stdin /etc/caxton/services/shop.yaml <<'END'
unit: [shop.service, mariadb.service]
user: www-data
backup:
  paths: [/srv/shop]
  stop: [importer.service]
  after_restore: [sh, -c, 'id -un >/srv/shop/last']
  streams:
    db.sql:
      user: root
      save: [sh, -c, '/usr/share/cx/services/save-mariadb shop | sed -f /srv/damage']
      load: [/usr/share/cx/services/load-mariadb]
END
    on node-1 bash -ec 'install -d -o www-data /srv/shop; touch /srv/damage /srv/shop/upload; systemctl start mariadb
        mariadb -e "CREATE DATABASE shop; USE shop; CREATE TABLE orders AS SELECT seq FROM seq_1_to_7"; systemctl start shop importer'
    follow node-1 doc/backup-storage.md "A network mount" 1
    wait_until 60 on node-1 systemctl is-active --quiet cx-backup-drill.timer
    as_user node-1 'sudo cx-backup create --no-services --wait 2m && sudo cx-backup create --wait 2m --service shop'
}

@test "restore order: the timer's drill loads the dump, and the application starts only when its rows are back" {
    on node-1 systemctl start cx-backup-drill || fail "$(on node-1 journalctl --lines 20 --unit cx-backup-drill)"
    on node-1 journalctl --lines 20 --unit cx-backup-drill
    run on node-1 cat /var/lib/caxton-services/drill.json
    assert_json '.backups[1] | [.ok, .verified, .not_loaded]' '[true,true,[]]'

    on node-1 mariadb -e 'DELETE FROM shop.orders'
    on node-1 rm /run/importer-started
    as_user node-1 'sudo cx-restore run --service shop'
    on node-1 test -e /run/importer-started
    assert_equal "$(on node-1 cat /run/seen /srv/shop/last | xargs)" "7 7 www-data"
}

@test "restore order: a dump that does not load fails the drill, and its restore leaves only the database running" {
    on node-1 tee /srv/damage <<<'s/^CREATE TABLE/CREATE NONSENSE/'
    as_user node-1 'sudo cx-backup create --wait 2m --service shop'
    run -1 as_user node-1 'sudo caxton backup drill'
    assert_output --partial NONSENSE
    assert_equal "$(on node-1 pgrep -cx mariadbd)" 1

    run -69 as_user node-1 'sudo cx-restore run --service shop'
    assert_equal "$(on node-1 systemctl is-active shop importer mariadb | xargs)" "inactive inactive active"
}
