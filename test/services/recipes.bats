#!/usr/bin/env bats
# The commands of doc/recipes.md as they stand: with three nodes, a real PostgreSQL, S3 and a receiver of pages.

load ../bats/common
load ../bats/fake
load ../bats/pages
load ../bats/receiver

setup_file() {
    ((EUID == 0)) || skip "the dump runs as the user postgres: needs root"
    need radosgw
    local port
    port=$(free_port)
    export AWS_ENDPOINT_URL=http://127.0.0.1:$port AWS_ACCESS_KEY_ID=testkey AWS_SECRET_ACCESS_KEY=testsecret
    "$CX_ROOT/test/s3-rgw.sh" start "$BATS_FILE_TMPDIR/s3" "$port" 3>&- 4>&-
    # The user postgres can't enter the test's own folders.
    PGHOST=$(runuser -u postgres -- mktemp -d -p /tmp)
    export PGHOST PGPORT=5432
}

teardown_file() {
    ((EUID == 0)) || return 0
    "$CX_ROOT/test/s3-rgw.sh" stop "$BATS_FILE_TMPDIR/s3"
    [[ ${PGHOST-} != /tmp/tmp.* ]] || rm -rf "$PGHOST"
}

# sql DATABASE STATEMENT
sql() {
    psql --username postgres --no-psqlrc --quiet --tuples-only --no-align "$1" --command "$2"
}

start_postgresql() {
    local folders=(/usr/lib/postgresql/*/bin) as=(env -C / setpriv --reuid postgres --regid postgres --init-groups)
    "${as[@]}" "${folders[-1]}/initdb" --no-sync --auth trust "$PGHOST/data" >/dev/null
    start_daemon postgres "${as[@]}" "${folders[-1]}/postgres" -F -D "$PGHOST/data" -k "$PGHOST" -h ''
    wait_until 30 sql postgres 'SELECT 1'
}

was_paged() {
    [[ $(received '.[].body') == *"[FIRING] service_down $1"* ]]
}

# bats test_tags=long
@test "doc/recipes.md works as it stands" {
    local node
    move_host_folders
    moved+="; /install -d.*cluster-hosts/,/restart haproxy/s/.*//"                      # members-recipe.bats runs these
    moved+="; /cat .*services.nginx.yaml/,/rolling-restart --service postgresql/s/.*//" # and test/journeys/rolling.bats these
    cp -r "$CX_ROOT/share/services" "$PGHOST/services"
    moved+="; s,/usr/share/cx/services/load,$PGHOST/services/load,"
    start_postgresql
    sql postgres 'CREATE DATABASE shop'
    sql shop 'CREATE TABLE orders AS SELECT 1 AS id'
    new_receiver
    start_receiver
    moved+="; s,https://ntfy.sh,http://$RECEIVER,; s,127.0.0.1:3000,$CX_NETWORK.99:3000,; s,hosts: .node-2.,hosts: [node-1],"
    run -1 grep reboot <(script_of "$CX_ROOT/doc/recipes.md" | sed "$moved") # never on this machine
    run_page doc/recipes.md --nodes 3 --no-watch
    grep -q '"reply":"resized dog.jpg"' "$BATS_TEST_TMPDIR/page.log"
    cx-config check

    # As cron does it on each host: one of them runs the job, and its failure is known.
    printf '#!/bin/sh\necho "$CX_NODE_ID" >>%s\nexit 3\n' "$BATS_TEST_TMPDIR/ran" >"$BATS_TEST_TMPDIR/bin/import"
    chmod +x "$BATS_TEST_TMPDIR/bin/import"
    for node in node-1 node-2 node-3; do
        local-cluster exec "$node" -- sh -c "$(cut -d' ' -f7- "$BATS_TEST_TMPDIR/cron.d/import")" || [[ $? == 3 ]]
    done
    assert_equal "$(wc -l <"$BATS_TEST_TMPDIR/ran")" 1
    run cx-node status
    assert_json '[.beats[] | .name, .failed]' '["jobs.import",true]'

    # The nightly dump has what came after the first one.
    sql shop 'INSERT INTO orders VALUES (2)'
    sh -c "$(cut -d' ' -f7- "$BATS_TEST_TMPDIR/cron.d/shop-db")"
    sql postgres 'DROP DATABASE shop'
    sh -c "$(grep -o 'cx-restore run.*' "$CX_ROOT/doc/recipes.md")"
    assert_equal "$(sql shop 'SELECT sum(id) FROM orders')" 3

    # The shop that is down and the job that has failed both page.
    start_daemon checks cx-health run-checks
    start_daemon watch cx-health watch
    wait_until 60 was_paged shop
    wait_until 60 was_paged jobs
}
