#!/usr/bin/env bats
# cx-restore among files that other processes hold: open SQLite databases stay, and the holders of other files are named.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    W=$(pwd -P)
    mkdir -p etc/services src bin
    printf 'cluster: prod\nnode_id: web-1\ndata_dir: %s/data\n' "$W" >etc/config.yaml
    echo "backup: {paths: [$W/src]}" >etc/services/shop.yaml
    export W CX_CONFIG=$W/etc/config.yaml XDG_CACHE_HOME=$W/cache PATH=$W/bin:$PATH
    cx-backup keygen --quiet >.keygen
    echo saved >src/page
    cat >application <<'END'
import os, sqlite3, sys
databases = [sqlite3.connect(path, isolation_level=None) for path in sys.argv[1:]]
while True:
    for database in databases:
        database.execute("SELECT * FROM t").fetchall()
    open("ready", "w").close()
    statement = open("orders").read()
    for database in databases:
        database.execute(statement)
END
    mkfifo orders
}

make_database() { # PATH MODE
    sqlite3 "$1" "PRAGMA journal_mode=$2; CREATE TABLE t (x); INSERT INTO t VALUES ('saved')" >/dev/null
}

# hold COMMAND…: starts it, and waits until it has made the file `ready`.
hold() {
    start_daemon holder "$@"
    wait_until 20 rm ready
}

# tell SQL: the application commits it to each of its databases.
tell() {
    echo "$1" >orders
    wait_until 20 rm ready
}

save() {
    cx-backup create --quiet --repo repo --service shop >/dev/null
}

bring() {
    cx-restore run --repo repo --progress none "$@"
}

# bring_beside GROUP OPTION…: to this restore, the holder is in that control group, on a host with systemd.
bring_beside() {
    echo "0::$1" >group
    with_mounts bash -ec 'mount --bind group "/proc/$0/cgroup" && mount -t tmpfs none /run && mkdir -p /run/systemd/system
        exec cx-restore run --repo repo --progress none "$@"' "$daemon_pid" "${@:2}"
}

left_out='[.left_out[] | select(.holders).name | ltrimstr(env.W + "/src/")] | sort'

@test "an open SQLite database stays with its journals, however it is asked for, and its later writes last" {
    local way dry before
    make_database src/wal.db wal
    make_database src/plain.db delete
    save
    hold /usr/bin/python3 application src/{wal,plain}.db
    tell 'DELETE FROM t'
    before=$(stat -c '%n %i' src/*.db*)
    for way in "--path=$W/src" "--path=$W/src/*" --service=shop; do
        echo live >src/page
        for dry in --dry-run --quiet; do
            run -1 --separate-stderr bring "$way" "$dry"
            assert_json "$left_out" '["plain.db","wal.db"]'
            assert_json '[.lacking_count, .replaced_count, .left_out[0].holders[].pid, .restart]' "[2,1,$daemon_pid,[]]"
        done
        assert_equal "$(<src/page)" saved
    done
    validate_schema cx-restore-run
    run -1 --separate-stderr bring --path "$W/src/wal.db"
    assert_json '[.changed, .replaced]' '[false,[]]'
    assert_equal "$(stat -c '%n %i' src/*.db*)" "$before"

    tell "INSERT INTO t VALUES ('later')"
    stop_daemon holder KILL
    assert_equal "$(sqlite3 src/wal.db 'SELECT x FROM t') $(sqlite3 src/plain.db 'SELECT x FROM t')" 'later later'
    bring --path "$W/src"
    assert_equal "$(sqlite3 src/wal.db 'SELECT x FROM t')" saved
}

@test "an open database that does not differ stays without a complaint" {
    local before
    make_database src/wal.db wal
    make_database src/plain.db delete
    ((EUID != 0)) || chown nobody src/plain.db
    hold /usr/bin/python3 application src/{wal,plain}.db
    tell "INSERT INTO t VALUES ('in the log')"
    save
    before=$(stat -c '%n %i' src/*.db*)
    run -0 --separate-stderr bring --service shop
    assert_json '[.left_out, .restart, .replaced_count, .unchanged_count]' '[[],[],0,3]'
    assert_equal "$(stat -c '%n %i' src/*.db*)" "$before"
}

@test "an open database also stays if it is damaged, emptied or deleted, or newer than the service's backup" {
    local name dry before
    for name in damaged emptied deleted; do make_database "src/$name.db" delete; done
    save
    mkdir src/new
    make_database src/new/newer.db wal
    hold /usr/bin/python3 application src/*.db src/new/newer.db
    echo 'no database any more' >src/damaged.db
    : >src/emptied.db
    rm src/deleted.db
    before=$(find src -name '*.db*' -printf '%p %i %s\n')
    for dry in --dry-run --quiet; do
        run -1 --separate-stderr bring --service shop "$dry"
        assert_json "$left_out" '["damaged.db","deleted.db","emptied.db","new/newer.db"]'
    done
    assert_equal "$(find src -name '*.db*' -printf '%p %i %s\n')" "$before"
}

@test "any other held file comes back, and the result names who must be restarted" {
    local dry
    head -c 4096 /dev/urandom | tee saved >src/blocks
    cp /bin/sleep src/program
    save
    echo live | tee -a src/{page,blocks} >>src/program
    hold bash -c 'exec <src/page 3<src/blocks; touch ready; exec src/program 600'
    wait_until 20 test "/proc/$daemon_pid/exe" -ef src/program
    for dry in --dry-run --quiet; do
        run -0 --separate-stderr bring --path "$W/src" "$dry"
        assert_json '.restart | map([.pid, .count])' "[[$daemon_pid,3]]"
    done
    validate_schema cx-restore-run
    cmp saved src/blocks
}

@test "a container is named, although it has other names for a database and for a file that is mounted alone" {
    need_right mount
    local group
    group=/system.slice/docker-$(printf 'ab%.0s' {1..32}).scope
    printf '#!/bin/sh\necho "/shop-web-1 shop"\n' | install /dev/stdin bin/docker
    make_database src/wal.db wal
    save
    mkdir inner
    touch 'inner page' 'our page'
    hold unshare --mount bash -ec 'mount --bind src inner; mount --bind src/page "inner page"; mount -t tmpfs none src
        exec /usr/bin/python3 application inner/wal.db'
    tell 'DELETE FROM t'
    echo live >src/page
    run -1 --separate-stderr bring_beside "$group" --path "$W/src"
    assert_json '[.left_out[].holders[].container, (.restart[] | .path, .restart)]' \
        "[\"shop-web-1\",\"$W/src/page\",\"sudo docker restart shop-web-1\"]"

    echo "{unit: compose-project@shop.service, backup: {paths: [$W/src]}}" >etc/services/shop.yaml
    run -0 bring_beside "$group" --service shop --dry-run

    echo live >src/page
    run -0 --separate-stderr with_mounts bash -ec 'mount --bind src/page "our page"; cx-restore run --repo repo --path "$W/src/page"'
    assert_json '[.restart[].mount]' "[\"$W/our page\"]"
}

@test "--database with the path of a SQLite file names --path" {
    make_database src/wal.db wal
    run -66 --separate-stderr cx-restore run --database "$W/src/wal.db"
    assert_regex "$stderr" "use --path $W/src/wal.db"
}

@test "--service: only a unit that is not stopped keeps its database, and the command stops and starts that" {
    need_right mount
    make_database src/wal.db wal
    save
    echo "{unit: shop.service, backup: {paths: [$W/src]}}" >etc/services/shop.yaml
    hold /usr/bin/python3 application src/wal.db
    tell 'DELETE FROM t'
    printf '#!/bin/sh\n' | install /dev/stdin bin/systemctl
    run -1 --separate-stderr bring_beside /system.slice/worker.service --service shop
    assert_json '.left_out[0] | [.holders[].unit, (.command | test("stop worker.service && .*--service shop.*; .* start worker.service$"))]' \
        '["worker.service",true]'
    run -1 --separate-stderr bring_beside /user.slice/user-0.slice/user@0.service/app.slice/shop.service --service shop --dry-run
    assert_json '.left_out[0].holders[] | [.unit, .user]' '["shop.service","root"]'
    run -0 bring_beside /system.slice/shop.service --service shop --dry-run

    printf '#!/bin/sh\n[ "$1" != stop ] || { kill -9 %s; while [ -e /proc/%s/fd/0 ]; do sleep 0.05; done; }\n' "$daemon_pid"{,} >bin/systemctl
    run -0 bring_beside /system.slice/shop.service --service shop
    assert_equal "$(sqlite3 src/wal.db 'SELECT x FROM t')" saved
}

@test "a take-back neither restores an open database that the restore had left, nor replaces one; no copy is discarded meanwhile" {
    local id
    make_database src/wal.db WAL
    save
    hold /usr/bin/python3 application src/wal.db
    tell "UPDATE t SET x = 'before'"
    echo upload >src/added
    run -1 --separate-stderr bring --path "$W/src" --exact --discard-old
    id=$(jq -r '.take_back / " " | last' <<<"$output")
    stop_daemon holder
    run bring --take-back "$id"
    assert_equal "$(sqlite3 src/wal.db 'SELECT x FROM t') $(<src/added)" 'before upload'

    id=$(bring --path "$W/src/wal.db" | jq -r '.take_back / " " | last')
    hold /usr/bin/python3 application src/wal.db
    tell "UPDATE t SET x = 'after'"
    run -75 bring --take-back "$id"
    assert_equal "$(sqlite3 src/wal.db 'SELECT x FROM t')" after
}
