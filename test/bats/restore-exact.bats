#!/usr/bin/env bats
# The files that a backup lacks: a restore in place names them, and --exact moves them into the kept copy.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    make_host
    set_policy
    SITE=$(pwd -P)/www/site
    mkdir -p "$SITE/lib"
    echo saved | tee "$SITE/index" >"$SITE/lib/code"
    describe ''
}

# describe KEYS: further keys of the service's `backup`.
describe() {
    echo "backup: {paths: [$SITE], $1}" >etc/services/site.yaml
}

save() {
    cx-backup create --quiet --service site >/dev/null
}

exact() {
    cx-restore run --progress none --path "$SITE" --exact "$@"
}

state() {
    (cd "$SITE" && find . -printf '%p %y %m %l\n' -type f -exec cat {} \; | sort)
}

# names FILTER: the paths that it picks from the result, below the site.
names() {
    jq -r "$1" <<<"$output" | sed "s|^$SITE/||" | xargs
}

@test "added files are named and stay; --exact counts them first, and moves them into the kept copy" {
    local saved deployed kept
    save
    saved=$(state)
    mkdir -p "$SITE"/{plugin/deep,empty}
    echo 1234 | tee "$SITE/lib/bad" >"$SITE/plugin/deep/"$'\xff'
    deployed=$(state)

    run -0 --separate-stderr cx-restore run --path "$SITE"
    validate_schema cx-restore-run
    assert_json '[.added_count, .added_bytes, .moves_added]' '[3,10,false]'
    [[ $stderr == *"added since: $SITE/lib/bad"*--exact* && $stderr != *"no file differed"* ]]
    run -0 --separate-stderr exact --dry-run
    [[ $stderr == *"moves 3 files (10 B)"*"in no backup"* ]]
    assert_equal "$(state)" "$deployed"

    run -0 --separate-stderr exact
    kept=$(jq -r .previous <<<"$output")
    assert_equal "$(state)" "$saved"
    assert_equal "$(cat "$kept"/site/{lib/bad,plugin/deep/*} | xargs)" "1234 1234"
    run -0 --separate-stderr exact
    [[ $stderr == *"no file differed"* ]]

    touch "$SITE/newer"
    run -0 --separate-stderr cx-restore run --service site --no-services
    assert_json '[.added, .moves_added]' "[[\"$SITE/newer\"],true]"
}

@test "--exact: files, directories and links that have changed their kind come back, and no link is followed" {
    local saved
    mkdir "$SITE/assets" elsewhere
    touch "$SITE/assets/logo" elsewhere/precious
    save
    saved=$(state)
    rm -r "${SITE:?}"/{index,lib,assets}
    mkdir -p "$SITE/index/.ssh"
    touch "$SITE"/{index/page,lib}
    ln -s "$PWD/elsewhere" "$SITE/assets"
    ln -s "$PWD/elsewhere" "$SITE/link"

    run ! exact
    [[ $output == *"$SITE/index stands in the way"* && -f $SITE/lib ]]
    rmdir "$SITE/index/.ssh"
    run -0 --separate-stderr exact
    assert_equal "$(state)" "$saved"
    assert_equal "$(ls elsewhere)" precious
}

@test "a path that exists literally is no pattern" {
    echo saved | tee "$SITE/[slug].js" >"$SITE/s.js"
    save
    echo newer | tee "$SITE"/{s.js,'[st].js'} >"$SITE/[slug].js"
    cx-restore run --path "$SITE/[slug].js"
    run -66 cx-restore run --path "$SITE/[st].js"
    assert_equal "$(cat "$SITE/[slug].js" "$SITE/s.js" | xargs)" "saved newer"
    cx-restore run --path "$SITE/[rs].js"
    assert_equal "$(cat "$SITE/s.js")" saved
}

@test "--exact spares what was left out then or is today, caches, sockets, .ssh and kept copies" {
    local tag='Signature: 8a477f597d28d172789f06886806bc55'
    mkdir "$SITE"/{cache,uploads}
    echo "$tag" >"$SITE/cache/CACHEDIR.TAG"
    touch "$SITE"/{then.log,cache/page}
    describe "exclude: ['*.log', '*.db'], exclude_caches: true"
    save
    describe 'exclude: [uploads/]'
    rm "$SITE/cache/CACHEDIR.TAG"
    mkdir -p "$SITE"/{new/.ssh,lib.old-20270102T030405Z-1a2b}
    touch "$SITE"/{uploads/photo,new/{bad,new.log,.ssh/authorized_keys},lib.old-20270102T030405Z-1a2b/kept,app.db-wal}
    sqlite3 app.db 'CREATE TABLE t (x)' && mv app.db "$SITE"
    (cd "$SITE" && python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("socket")')

    run -0 --separate-stderr exact
    assert_equal "$(names '.added[]')" new/bad
    assert_equal "$(names '.spared[].path')" "cache/page new/.ssh uploads/photo"
    ls "$SITE"/{then.log,cache/page,uploads/photo,new/{new.log,.ssh/authorized_keys},lib.old-*/kept,app.db{,-wal},socket}
    [[ ! -e $SITE/new/bad ]]
}

@test "--exact: where the backup's patterns are not known, only what was created after it is moved" {
    touch "$SITE/secret"
    cx-backup create --quiet --path "$SITE" --exclude secret
    touch "$SITE/bad" "$SITE/secret"
    run -0 --separate-stderr exact
    [[ -e $SITE/secret && ! -e $SITE/bad && $stderr == *"secret is not in the backup, and stays"* ]]
}

@test "--exact spares other mounts, a database that runs, and an open SQLite database with its journals" {
    need_right mount
    save
    mkdir -p "$SITE"/{disk,pg/base} other
    touch other/precious "$SITE"/{bad,pg/PG_VERSION,pg/base/1}
    start_daemon holder python3 -c 'import fcntl, signal, sqlite3, sys
marker = open(sys.argv[1] + "/pg/PG_VERSION", "w")
fcntl.lockf(marker, fcntl.LOCK_EX)
database = sqlite3.connect(sys.argv[1] + "/app.db")
database.executescript("PRAGMA journal_mode=wal; CREATE TABLE t (x)")
open("ready", "w").close()
signal.pause()' "$SITE"
    wait_until 20 rm ready

    run -1 --separate-stderr unshare --mount bash -ec 'mount --bind other "$0/disk" && mount --bind other "$0/lib"
        cx-restore run --path "$0" --exact' "$SITE"
    assert_equal "$(names '.added[], .spared[].path, .left_out[].name')" "bad disk lib/precious pg app.db"
    [[ $(names '.left_out[].command') == *"--path $SITE --exact"* ]]
    ls other/precious "$SITE"/{pg/base/1,app.db{,-wal,-shm}}
}

# bats test_tags=long
@test "--exact: after a kill at any move the same command ends the work, and every added file is in a listed copy" {
    local saved step
    need strace
    save
    saved=$(state)
    for ((step = 1; ; step++)); do
        rm -r "${SITE:?}/lib" "$SITE/index"
        mkdir "$SITE/index"
        echo "step $step" | tee "$SITE"/{bad,lib} >"$SITE/index/page"
        run strace -f -qq -o /dev/null -e trace=renameat -e "inject=renameat:signal=SIGKILL:when=$step" \
            -E "ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0" cx-restore run --path "$SITE" --exact
        exact
        assert_equal "$(state)" "$saved"
        assert_equal "$(cx-restore old | jq -r '.copies[].path' | xargs grep -rx "step $step" | wc -l)" 3
        ((status != 0)) || break
    done
    ((step > 5))
}

@test "--exact refuses patterns, targets, the top directories and homes, and spares the machine's files" {
    local path
    need_right mount
    need dpkg-deb apt-get
    save
    run -64 exact --target copy
    run -64 cx-restore run --path "$SITE/*" --exact
    echo "backup: {rest_of_host: true, exclude: [/usr, '$CX_ROOT']}" >etc/services/rest-of-host.yaml
    rm etc/services/site.yaml
    make_root host
    put host/{etc/{nginx/nginx.conf,default/nginx},home/ann/notes,srv/bob/notes}
    touch host/var/lib/dpkg/status
    echo 'bob:x:1234:1234::/srv/bob:/bin/sh' >>host/etc/passwd
    inside host 'cx-backup create --quiet --service rest-of-host'
    for path in / /etc /etc/nginx/.. etc /home/ann /root; do
        run -64 inside host "cx-restore run --dry-run --exact --path $path"
        [[ $output == *"--exact is not for"* ]]
    done

    inside host 'cx-restore run --dry-run --exact --path /srv/bob' # an application's home
    touch host/etc/default/{grub,bad}
    inside host 'cx-restore run --exact --path /etc/default'
    assert_equal "$(cd host/etc/default && echo *)" "grub nginx"
}
