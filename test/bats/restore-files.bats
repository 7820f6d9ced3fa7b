#!/usr/bin/env bats
# cx-restore among files that are not the node's: directories in use, single files, several names, SQLite, descriptions.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    W=$(pwd -P)
    mkdir -p etc/services src
    printf 'cluster: prod\nnode_id: web-1\ndata_dir: %s/data\n' "$W" >etc/config.yaml
    export W CX_CONFIG=$W/etc/config.yaml XDG_CACHE_HOME=$W/cache
    cx-backup keygen --quiet >.keygen
}

save() {
    cx-backup create --quiet --repo repo --path "$W/src" "$@"
}

bring() {
    cx-restore run --repo repo --progress none "$@"
}

# state DIRECTORY: what tells that nothing in it was moved, copied or written to.
state() {
    find "$1" -printf '%p %y %i %n %m %s %T@\n' | sort
    find "$1" -type f -exec sha256sum {} + | sort
}

@test "--target: what is there and not in the backup stays untouched; what is replaced is kept" {
    local before previous
    echo saved | tee src/a >src/b
    save
    mkdir -p srv/shop "srv$W/src"
    echo live | tee srv/shop/db "srv$W/src/a" >"srv$W/src/new"
    ln srv/shop/db srv/shop/link
    mkfifo srv/shop/pipe
    chmod 4755 srv/shop/db
    before=$(state srv/shop)

    run -0 --separate-stderr bring --target srv --dry-run
    assert_json '[.changed, .replaced_count]' '[false,1]'
    run -0 --separate-stderr bring --target srv
    validate_schema cx-restore-run
    previous=$(jq -r .previous <<<"$output")
    assert_equal "$(cat "srv$W"/src/{a,b,new})" $'saved\nsaved\nlive'
    assert_equal "$(find "$previous" -type f -exec cat {} +)" live

    bring --target srv --discard-old
    assert_equal "$(state srv/shop)" "$before"
    [[ -e srv$W/src/new && ! -e $previous && -z $(find srv* -name '*cx-restore*') ]]
}

@test "--target: a file as target, or a directory or link in the way, is refused before anything is written" {
    local target before
    echo saved >src/a
    save
    mkdir -p t/elsewhere "t/directory$W/src/a" "t/link$W"
    echo mine | tee t/file >"t/directory$W/src/a/kept"
    ln -s "$W/t/elsewhere" "t/link$W/src"
    before=$(state t)
    for target in file directory link; do
        run --separate-stderr bring --target "t/$target"
        assert_error exists
    done
    assert_equal "$(state t)" "$before"
}

@test "--target: a mount point works, and so does a disk that is mounted in the target" {
    need_right mount
    mkdir src/disk out
    echo saved | tee src/a >src/disk/b
    save
    run -0 with_mounts bash -ec 'mount -t tmpfs none out
        cx-restore run --quiet --repo repo --target out >/dev/null
        mount -t tmpfs none "out$W/src/disk"
        echo live | tee "out$W/src/disk/b" >"out$W/src/disk/c"
        cx-restore run --quiet --repo repo --target out --discard-old >/dev/null
        cat "out$W"/src/{a,disk/b,disk/c}
        find . -name "*.old-*"'
    assert_output $'saved\nsaved\nlive'
}

@test "a read-only mount stays as it is and stops no restore; what is saved below it is named" {
    need_right mount
    local way before
    mkdir -p src/{snap,same,data/disk} other/disk
    echo saved | tee src/{a,file,same/b,data/c,data/disk/d} >other/new
    ln src/data/c src/link
    echo "backup: {paths: [$W/src]}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    chmod 700 other
    before=$(state other)
    export -f bring
    for way in "--path=$W/src" --service=shop; do
        echo live | tee src/a >src/link
        run -1 --separate-stderr with_mounts bash -ec 'mount -o bind,ro other src/snap
            for path in src/{same,file}; do mount -o bind,ro "$path" "$path"; done
            mount -o bind,ro other src/data
            mount -t tmpfs none src/data/disk
            bring "$0" || status=$?
            cp src/data/disk/d inner
            exit "$status"' "$way"
        assert_json '[.left_out[] | [(.name | ltrimstr(env.W)), has("command")]] | sort' '[["/src/data",true],["/src/file",false],["/src/same",false]]'
        assert_equal "$(cat src/a src/link inner)" $'saved\nsaved\nsaved'
        assert_equal "$(state other)" "$before"
    done
    run -1 --separate-stderr with_mounts bash -ec 'mount -o bind,ro other src && bring --service shop'
    assert_json '[.left_out[].name]' "[\"$W/src\"]"
}

@test "--path: a file or directory goes back in its place, and nothing else changes" {
    mkdir -m 750 src/www
    echo saved | tee src/a src/b >src/www/index
    save
    echo changed | tee src/a src/b >src/www/new
    rm src/www/index
    chmod 777 src/www
    chmod 711 src

    bring --path "$W/src/a"
    assert_equal "$(cat src/a src/b)" $'saved\nchanged'
    bring --path "$W/src/www/"
    assert_equal "$(
        cat src/www/index src/www/new
        stat -c %a src src/www
    )" $'saved\nchanged\n711\n750'
    rm -r src
    bring --target /
    assert_equal "$(cat src/a src/b src/www/index)" $'saved\nsaved\nsaved'
    run --separate-stderr bring --path ''
    assert_error usage
}

@test "--path: the backup that has the path is found among several names, also when the newest ones lack it" {
    mkdir more
    echo first | tee src/a src/gone >more/b
    save
    cx-backup create --quiet --repo repo --path "$W/more"
    echo second >src/a
    rm src/gone
    save
    bring --path "$W/src" --target out
    bring --path "$W/more/b" --target out
    assert_equal "$(cat "out$W"/{src/*,more/b})" $'second\nfirst'

    run -0 --separate-stderr bring --path "$W/src/gone"
    [[ $(<src/gone) == first && $stderr == *"$(jq -r .id <<<"$output")"* ]]
    run --separate-stderr bring --path "$W/src/gone" --latest
    assert_error not_found
    run --separate-stderr bring --path "$W/never"
    assert_error not_found
}

@test "--path: . is the working directory; neither it nor / restores the whole node" {
    mkdir data
    echo saved | tee data/state >src/a
    cx-backup create --quiet --repo repo
    save
    echo live | tee data/state >src/a
    run --separate-stderr bring --path /
    assert_error usage
    (cd src && cx-restore run --repo ../repo --path .)
    assert_equal "$(cat data/state src/a)" $'live\nsaved'
}

@test "a merge that was killed while it removed its stage does not stop the next one" {
    echo saved >src/a
    save
    mkdir -p out/.cx-restore.{new,old}-20260101T000000Z-1a2b/directory
    bring --target out
    [[ -e out$W/src/a && -d out/.cx-restore.old-20260101T000000Z-1a2b/directory && -z $(find out -name '*.new-*') ]]
}

@test "--at: the last backup up to a time, as the page writes it, in local time" {
    local time at
    need faketime
    for time in '2025-11-30 23:00' '2025-12-01 09:30' '2025-12-01 10:30' '2025-12-02 09:00'; do
        echo "$time" >src/a
        TZ=UTC ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 NO_FAKE_STAT=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \
            faketime "$time" cx-backup create --quiet --type full --repo repo --path "$W/src"
    done
    content_at() {
        TZ=EET-2 bring --quiet --at "$@" --target out >.restored && cat "out$W/src/a"
    }
    at=$(grep -o -m 1 -- "--at '[^']*'" "$CX_ROOT/doc/backups.md" | cut -d "'" -f 2)
    assert_equal "$(content_at "${at/2026/2025}")" '2025-12-01 09:30'
    assert_equal "$(content_at 2025-12-01T12:00:00Z)" '2025-12-01 10:30'
    assert_equal "$(content_at 2025-12-01)" '2025-12-01 10:30'
    assert_equal "$(content_at '2025-12-01 11:29:59' --path "$W/src/a")" '2025-11-30 23:00'
    for at in yesterday today 0:00 23:59:59 5m; do assert_equal "$(content_at "$at")" '2025-12-02 09:00'; done
    at=$((($(date +%s) - $(date -ud '2025-12-01 10:00' +%s)) / 60))m
    assert_equal "$(content_at "$at")" '2025-12-01 09:30'
    run --separate-stderr bring --at 2025-11-29 --target out
    assert_error not_found
    run --separate-stderr bring --at '2025-02-30 12:00' --target out
    assert_error invalid
}

@test "--service: excluded files and mounted disks stay in place; other new files are kept with the old ones" {
    need_right mount
    echo "backup: {paths: [$W/src], exclude: [uploads/], exclude_file: $W/skip, exclude_caches: true}" >etc/services/shop.yaml
    echo '*.log' >skip
    mkdir src/uploads src/cache
    echo 'Signature: 8a477f597d28d172789f06886806bc55' >src/cache/CACHEDIR.TAG
    echo saved >src/a
    cx-backup create --quiet --repo repo --service shop
    mkdir -p src/new/disk
    echo live | tee src/a src/b.log src/cache/c src/new/file >src/uploads/photo
    run -0 with_mounts bash -ec 'mount -t tmpfs none src/new/disk
        echo live >src/new/disk/file
        cx-restore run --quiet --repo repo --service shop >/dev/null
        grep -r --exclude=CACHEDIR.TAG . src | sort'
    assert_output $'src/a:saved\nsrc/b.log:live\nsrc/cache/c:live\nsrc/new/disk/file:live\nsrc/uploads/photo:live'
    assert_equal "$(cat src.old-*/a src.old-*/new/file)" $'live\nlive'
}

@test "--service: a new file does not stay for its name, unless only root can have made it" {
    ((EUID == 0)) || skip "needs root"
    echo "backup: {paths: [$W/src], exclude_caches: true}" >etc/services/shop.yaml
    mkdir src/{uploads,static}
    echo saved >src/a
    chown -R nobody src
    cx-backup create --quiet --repo repo --service shop
    mkdir -m 700 src/lost+found src/uploads/lost+found src/.cx-restore.old-1
    mkdir -p src/static/lost+found/renamed
    echo 'Signature: 8a477f597d28d172789f06886806bc55' >src/static/CACHEDIR.TAG
    install -o nobody -m 600 /dev/null src/x.cx-restore.php
    touch src/uploads/lost+found/y.php src/static/{,lost+found/renamed/}z.php
    chown -R nobody src/uploads src/static/lost+found/renamed
    bring --service shop
    assert_equal "$(cd src && find . -mindepth 1 | LC_ALL=C sort | xargs)" './.cx-restore.old-1 ./a ./lost+found ./static ./uploads'
}

# make_team: a shared directory with root's files in it, saved on a host whose node has a user of its own.
make_team() {
    ((EUID == 0)) || skip "needs root"
    install -d -o nobody data
    install -d -m 2775 -o nobody src/team src/team/up
    install -m 640 /dev/null src/team/up/.htaccess
    install -m 4755 /dev/null src/team/up/program
    echo "backup: {paths: [$W/src/team]}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    saved_rights=$(rights)
}

rights() {
    find src/team -printf '%p %u %g %m\n' | sort
}

@test "owners and modes come back whole from a backup that root has signed, also at the top of a service's path" {
    make_team
    chown -R daemon: src/team
    chmod -R 700 src/team
    run -0 --separate-stderr bring --service shop
    assert_json .withheld '[]'
    assert_equal "$(rights)" "$saved_rights"
    rm -r src/team
    bring --service shop
    assert_equal "$(rights)" "$saved_rights"
}

@test "a backup that others may have signed withholds only new rights, and names the option for these" {
    make_team
    chmod 644 etc/backup/sign.key
    touch src/team/up/program
    rm src/team/up/.htaccess
    run -0 --separate-stderr bring --path "$W/src/team/up"
    assert_equal "$(rights)" "$saved_rights"
    rm src/team/up/program
    run -0 --separate-stderr bring --path "$W/src/team/up"
    assert_json '.withheld | map([.path, (.reason | contains("--with-rights"))])' '[["up/program",true]]'
    [[ ! -u src/team/up/program ]]
    bring --path "$W/src/team/up" --with-rights
    assert_equal "$(rights)" "$saved_rights"
}

@test "the top of a mount gets its owner back, unless it is only on the way" {
    need_right mount
    make_team
    chown daemon src/team
    rm src/team/up/program
    export -f bring
    run -0 with_mounts bash -ec 'mount --bind src/team src/team
        for path in team/up team; do
            bring --quiet --path "$W/src/$path" >/dev/null
            stat -c "%U %a" src/team
        done'
    assert_output $'daemon 2775\nnobody 2775'
}

@test "old files are kept outside of another user's directories, closed; --discard-old takes only its own" {
    local previous other
    make_team
    echo live | tee src/team/up/.htaccess >src/team/up/program
    previous=$(bring --quiet --path "$W/src/team/up/.htaccess" | jq -r .previous)
    other=$(bring --quiet --service shop | jq -r .previous)
    assert_equal "$(rights)" "$saved_rights"
    [[ $(stat -c '%U %a' "$previous") == 'root '*700 && $(<"$previous/.htaccess") == live ]]
    bring --path "$W/src/team/up/.htaccess" --discard-old
    [[ ! -e $previous && -e $other/up/program ]]
}

@test "old: lists the copies that are left, with their room, and removes them" {
    local gone
    echo saved >src/a
    save
    echo live >src/a
    gone=$(bring --quiet --path "$W/src/a" | jq -r .previous)
    head -c 100000 /dev/urandom >src/a
    bring --path "$W/src/a"
    rm -r "$gone"
    run -0 cx-restore old --discard --dry-run
    run -0 cx-restore old
    validate_schema cx-restore-old
    assert_json '[.copies[].of, .bytes >= 100000]' "[\"$W/src/a\",true]"
    run -0 cx-restore old --discard
    assert_json .discarded 1
    assert_equal "$(ls -A src)" a
}

@test "--service: a dump of several segments comes back byte for byte, also on a host that lacks the description" {
    openssl rand 9000001 >state
    printf '%s\n' '#!/bin/sh' "cat >'$W/loaded'" >load
    chmod 755 load
    echo saved >src/a
    cat >etc/services/shop.yaml <<YAML
user: $(id -un)
backup:
  paths: [$W/src]
  streams:
    shop.dump: {save: [/bin/cat, $W/state], load: [$W/load]}
    notes: {save: [/bin/echo, notes]}
YAML
    cp etc/services/shop.yaml shop.yaml
    run -0 cx-backup create --quiet --repo repo --service shop
    assert_json '.components[] | select(.name == "streams").segments > 5' true
    rm -r etc/services src load

    bring --service shop --dry-run
    [[ ! -e etc/services && ! -e load ]]
    if ((EUID == 0)); then # who else can sign here must not choose what root runs
        chown nobody etc/backup/sign.key
        run --separate-stderr bring --service shop
        assert_error permission
        [[ ! -e etc/services && ! -e load && ! -e src ]]
    fi
    run -0 --separate-stderr bring --service shop --trusted-key etc/backup/sign.pub --yes

    validate_schema cx-restore-run
    assert_json '[.loaded, [.left_out[] | .kind, .name]]' '[["shop.dump"],["stream","notes"]]'
    [[ $stderr == *"$W/load"* && $(<src/a) == saved ]]
    cmp state loaded
    cmp shop.yaml etc/services/shop.yaml
}

@test "--service: who else can sign backups can't make root write outside the paths of the host's description" {
    ((EUID == 0)) || skip "needs root"
    chown nobody etc/backup/sign.key
    echo saved >src/a
    echo "backup: {paths: [$W/src]}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    rm -r src etc/services/shop.yaml
    run --separate-stderr bring --service shop
    assert_error permission
    run --separate-stderr bring --service shop --target /.
    assert_error not_found
    [[ ! -e src && ! -e etc/services/shop.yaml ]]

    # --target / writes what the host's description names, and nothing else.
    mkdir src other
    echo saved | tee src/a >other/a
    echo "backup: {paths: [$W/src, $W/other]}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    rm -r src other
    echo "backup: {paths: [$W/src]}" >etc/services/shop.yaml
    bring --service shop --target /
    [[ -e src/a && ! -e other ]]
    rm -r src

    # A link in the place of a described path: the next restore would follow it.
    mkdir src outside
    ln -s "$W/outside" src/inner
    save --name shop --allow-missing
    rm src/inner
    echo "backup: {paths: [$W/src/inner]}" >etc/services/shop.yaml
    run --separate-stderr bring --service shop
    assert_error invalid
    [[ ! -L src/inner ]]

    # The same link, put there by the restore of another service.
    mkdir src/inner
    echo saved >src/inner/a
    cx-backup create --quiet --repo repo --service shop
    rm -r src/inner
    ln -s "$W/outside" src/inner
    echo "backup: {paths: [$W/src]}" >etc/services/site.yaml
    run --separate-stderr bring --service shop
    assert_error permission
    [[ ! -e outside/a ]]
}

# bats test_tags=long
@test "--service: a description of plain data comes back without --trusted-key, unless a link leads out" {
    need_right mount
    chown nobody etc/backup/sign.key
    echo "backup: {paths: [/mnt/files]}" >etc/services/shop.yaml
    export -f bring
    # shellcheck disable=SC2016 # expanded there
    unshare --mount bash -ec 'mount -t tmpfs mnt /mnt
        mkdir /mnt/files outside && echo saved >/mnt/files/a
        cx-backup create --quiet --repo repo --service shop
        rm -r /mnt/files etc/services/shop.yaml
        ln -s "$PWD/outside" /mnt/files
        bring --service shop && exit 1
        rm /mnt/files
        bring --service shop
        test -e /mnt/files/a'
    [[ -e etc/services/shop.yaml && ! -e outside/a ]]
}

@test "--service: the certificate's files come back if the host's description names them, and no other named file" {
    mkdir tls
    echo saved | tee src/a tls/crt tls/key >other
    printf '%s\n' "backup: {paths: [$W/src]}" "certificate: {certificate: $W/tls/crt, key: $W/tls/key}" \
        "checks: {up: {exec: [/bin/sh, $W/other]}}" >etc/services/shop.yaml
    chmod 600 tls/key
    cx-backup create --quiet --repo repo --service shop
    rm -r tls other
    bring --service shop --dry-run
    [[ ! -e tls ]]
    run -0 --separate-stderr bring --service shop
    assert_json '[.left_out[].name]' "[\"$W/other\"]"
    assert_equal "$(stat -c %a tls/key) $(cat tls/crt) $(find tls -mindepth 1 | wc -l)" "600 saved 2"
    [[ ! -e other ]]
}

@test "the node's restore keeps hard links and pipes, and names what it leaves out" {
    mkdir -p data/agents/echo
    echo state >data/agents/echo/file
    ln data/agents/echo/{file,link}
    mkfifo data/agents/echo/pipe
    sqlite3 data/queues.db 'CREATE TABLE t (x)'
    cx-backup create --quiet --repo repo
    save --name site --allow-missing --path "$W/etc/config.yaml"
    bring --target out
    [[ out/agents/echo/file -ef out/agents/echo/link && -p out/agents/echo/pipe ]]
    run -0 --separate-stderr bring
    assert_json '[.left_out[] | select(.name == "configuration" or .name == "site").kind]' '["component","backup"]'
    bring --component message_queues # carries the agent's state over
    [[ data/agents/echo/file -ef data/agents/echo/link && -p data/agents/echo/pipe ]]
}

@test "the node's restore works where data_dir is a mount point" {
    need_mounts
    mkdir -p disk/agents data
    echo saved | tee disk/agents/state >disk/gossip.state
    sqlite3 disk/registry.db 'CREATE TABLE saved (x)'
    run -0 with_mounts bash -ec 'mount --bind disk data
        cx-backup create --quiet --repo repo >/dev/null
        echo live | tee data/{agents/state,agents/new,gossip.state,node.lock,registry.db,registry.db-wal} >/dev/null
        cx-restore run --quiet --repo repo --component agent_registry >/dev/null
        cat data/agents/state
        cx-restore run --quiet --repo repo >/dev/null
        cx-backup create --quiet --repo repo >/dev/null
        cx-restore run --quiet --repo repo --target out >/dev/null
        cx-restore verify | jq -c "[.ok, .id != null, (.old | length)]"'
    assert_output $'live\n[true,true,2]'
    assert_equal "$(find out -name '*.old-*')" ''
    assert_equal "$(cat disk/{agents/*,gossip.state})" $'saved\nlive'
    [[ -e disk/node.lock ]]
    assert_equal "$(sqlite3 disk/registry.db .tables)" saved
    assert_equal "$(cat disk/.cx-restore.old-*/{agents/new,registry.db-wal})" $'live\nlive'
}

@test "drill: it fails when the backup lacks a file that the settings name" {
    mkdir data
    mv etc caxton && ln -s caxton etc # all files of a directory with this name are saved
    echo state >data/file
    cx-backup create --quiet --repo repo
    echo '{"format": 1, "names": ["postgresql"]}' >etc/known-databases.json # the services' timer writes it at any time
    touch -d '1 hour ago' etc/known-databases.json                          # also before the backup's own time
    cx-restore drill --repo repo --no-start --scratch "$W"
    echo "backup: {paths: [$W/src]}" >etc/services/shop.yaml
    run -1 --separate-stderr cx-restore drill --repo repo --no-start --scratch "$W"
    validate_schema cx-restore-drill
    assert_json '.steps[0].detail | contains("shop.yaml") and contains("`sudo caxton backup create`")' true
    cx-backup create --no-services --quiet --repo repo
    cx-restore drill --repo repo --no-start --scratch "$W"
}

# ---- SQLite

# crash DATABASE SQL: its program dies after the SQL, without closing it.
crash() {
    /usr/bin/python3 -c 'import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript(sys.argv[2])
os._exit(0)' "$@"
}

rows='CREATE TABLE t (x); INSERT INTO t VALUES (1);'
spill='PRAGMA cache_size=1; BEGIN; WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 200) INSERT INTO t SELECT randomblob(4000) FROM n;'

@test "SQLite: databases that crashed or are held exclusively are saved, and the source is never written to" {
    local name before
    crash src/journal.db "$rows $spill"
    crash src/wal.db "PRAGMA journal_mode=WAL; $rows"
    start_daemon holder /usr/bin/python3 -c 'import signal, sqlite3, sys
held = [sqlite3.connect(f"src/held-{mode}.db", isolation_level=None) for mode in ("wal", "delete")]
for db, mode in zip(held, ("wal", "delete")):
    db.executescript(f"PRAGMA locking_mode=exclusive; PRAGMA journal_mode={mode}; {sys.argv[1]}")
open("held", "w").close()
signal.pause()' "$rows"
    wait_until 20 test -e held
    [[ -s src/journal.db-journal && -s src/wal.db-wal ]]
    before=$(state src)

    save --dry-run
    run -0 save
    assert_json '[.verified, .files, .changed_while_read]' '[true,4,0]'
    assert_equal "$(state src)" "$before"
    bring --target out
    for name in journal wal held-wal held-delete; do
        assert_equal "$name $(sqlite3 "out$W/src/$name.db" 'SELECT count(*) FROM t')" "$name 1"
    done
}

@test "SQLite: a damaged database is saved as it is, with its journal and a remark" {
    local type
    sqlite3 src/shop.db "$rows"
    printf '\377\377\377\377\377\377' | dd of=src/shop.db bs=1 seek=16 conv=notrunc status=none
    head -c 600 /dev/zero >src/shop.db-journal
    wait_until 5 is_settled src
    for type in full incremental; do
        run -0 save --type "$type"
        assert_json '[.missing_count, .changed_files[].path]' "[0,\"${W#/}/src/shop.db\"]"
        bring --target "$type"
        diff -r src "$type$W/src"
    done
    cx-backup create --quiet --repo repo --path "$W/src/shop.db"
    bring --path "$W/src/shop.db" --target alone
    diff -r src "alone$W/src"
}

@test "SQLite: a database that goes back in its place does not meet the journal of the one that it replaces" {
    local way
    sqlite3 src/shop.db "PRAGMA journal_mode=WAL; $rows"
    echo "backup: {paths: [$W/src/shop.db]}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    for way in "--path=$W/src/shop.db" --service=shop; do
        crash src/shop.db 'DELETE FROM t'
        bring "$way"
        assert_equal "$(sqlite3 src/shop.db 'SELECT count(*) FROM t')" 1
    done
}

@test "SQLite: a database costs what has changed, whether it is closed or in use" {
    sqlite3 src/shop.db 'CREATE TABLE t AS SELECT randomblob(1000) AS x FROM generate_series(1, 6000)'
    save
    sqlite3 src/shop.db 'UPDATE t SET x = randomblob(1000) WHERE rowid % 600 = 0'
    run -0 save
    assert_json '.stored_bytes < 300000' true
    crash src/shop.db 'BEGIN; DELETE FROM t WHERE rowid = 1'
    [[ -e src/shop.db-journal ]]
    run -0 save
    assert_json '.stored_bytes < 300000' true
    bring --target out
    assert_equal "$(sqlite3 "out$W/src/shop.db" 'PRAGMA integrity_check; SELECT count(*) FROM t' | xargs)" 'ok 6000'
}

# save_without_room STATUS: backs up the service shop with 1 MB for snapshots, and succeeds if that ends with this status.
save_without_room() {
    mkdir -p small
    unshare --mount sh -c 'mount -t tmpfs -o size=1M small small && exec "$@"' - \
        cx-backup create --quiet --repo repo --service shop --cache-dir "$W/small/cache" >result.json || (($? == $1)) || return
    jq -e --argjson status "$1" '.verified == ($status == 0)' result.json
}

@test "SQLite: without room for a snapshot, a backup is incomplete only if the database is written to" {
    need_right mount
    crash src/shop.db "PRAGMA journal_mode=WAL; CREATE TABLE t AS SELECT randomblob(3000000) AS x"
    echo "{user: $(id -un), backup: {paths: [$W/src], streams: {note: {save: [date]}}}}" >etc/services/shop.yaml
    save_without_room 0
    start_daemon writer /usr/bin/python3 -c 'import sqlite3, time
db = sqlite3.connect("src/shop.db", isolation_level=None)
db.executescript("PRAGMA synchronous=OFF; PRAGMA wal_autocheckpoint=0; CREATE TABLE counter AS SELECT 0 AS n")
while True: db.execute("UPDATE counter SET n = n + 1"); time.sleep(0.001)'
    wait_until 20 save_without_room 1
    run cat result.json
    assert_json '[.missing[] | .path, (.reason | test("needs [0-9.]+ MB.*/small/cache"))]' "[\"${W#/}/src/shop.db\",true]"
}
