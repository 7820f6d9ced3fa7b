#!/usr/bin/env bats
# doc/compose.md, with real Docker. node-1 runs the projects, node-2 is a plain SFTP server, and node-3 replaces node-1.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; compose.bash sets variables
# bats file_tags=long

load journey
load compose

setup_file() {
    begin_shop
}

@test "compose: one database comes back alone, also under another name" {
    shop_sql node-1 'CREATE DATABASE wiki'
    run_timer cx-backup cx-backup-services
    back_up shop
    shop_sql node-1 'DROP TABLE uploads'
    shop_sql node-1 'DROP DATABASE wiki'

    as_user node-1 'sudo caxton restore --database shop --as shop_then'
    run ! shop_sql node-1 'TABLE uploads'
    as_user node-1 'sudo caxton restore --database shop --discard-old'

    assert_equal "$(shop_sql node-1 'TABLE uploads')" 1
    assert_equal "$(shop_sql node-1 "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE datname !~ '^template'")" 'postgres shop shop_then'
    shop_sql node-1 'DROP DATABASE shop_then'
    list_starts >"$BATS_FILE_TMPDIR/starts"
}

@test "compose: a project that is written to during its backup comes back on a fresh host, and every row has its file" {
    local names rows
    # An upload is a file, and then its row.
    on node-1 systemd-run --quiet --unit uploads --expand-environment=no bash -c 'for ((n = 2; ; n++)); do
            echo $n >$0/$n && echo "INSERT INTO uploads VALUES ($n);" && sleep 0.1
        done | docker exec -i -e "PGPASSWORD=s3 cret" shop-db-1 psql -qU shop' "$uploads"
    wait_until 30 shop_sql node-1 "SELECT 1 / count(*) FROM uploads WHERE name = '2'"
    : >"$HOOKED/received" # the restore of the first test has stopped the project, which may page
    run_timer cx-backup cx-backup-services
    back_up shop
    on node-1 systemctl stop uploads
    rows=$(shop_sql node-1 'SELECT count(*) FROM uploads')
    run_timer cx-backup-drill cx-backup-drill   # the first may join one that has begun before the backup
    as_user node-1 'sudo cx-backup records' >&2 # it changes its user before it connects
    wait_until 90 recoverable_says '.status == "ok"'
    assert_equal "$(list_starts)" "$(<"$BATS_FILE_TMPDIR/starts")"
    run ! was_paged FIRING

    on node-1 bash -ec 'docker volume create invoices && echo 1 >/var/lib/docker/volumes/invoices/_data/first'
    as_user node-1 'sudo cx-backup unsaved' || true # looks now, not within a minute
    wait_until 90 recoverable_says '.status == "warning" and (tostring | test("invoices") and test("caxton service discover"))'

    replace_host web postgresql

    assert_equal "$(fetch 3 '')" "the shop"
    assert_equal "$(shop_sql node-3 "SELECT count(*) BETWEEN 2 AND $rows FROM uploads")" t
    names=$(shop_sql node-3 'TABLE uploads')
    assert_equal "$(fetch 3 "uploads/{${names//$'\n'/,}}")" "$names"
    assert_equal "$(on node-3 stat -c %u:%g "$uploads")" 33:999
    on node-3 systemctl is-enabled compose-project@shop
}
