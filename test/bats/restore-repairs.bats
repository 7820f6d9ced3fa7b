#!/usr/bin/env bats
# What people change on the new host of a move stays, unless the old host has changed it, too. Each host is a small root directory.
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    need_right mount
    make_host
    set_policy
    echo "backup: {paths: [/srv/shop, /etc/ssh, /var/spool/postfix]}" >etc/services/shop.yaml
    make_root old
    make_root new
    mkdir -p {old,new}/{srv/shop,etc/ssh,var/spool/postfix}
    old=old/srv/shop new=new/srv/shop
    put "$old/stays"
    restore_words='--name shop --target / --with-rights'
    plan '{}'
}

plan() { # FILTER
    jq -n '{paths: ["/"], placed: "/placed", removed_to: "/removed",
        repairs: {conflicts: "/both", rewritten: "/rewritten", waiting: "/waiting", since: now}} + '"$1" >new/plan.json
}

as_service() {
    plan '{paths: ["/srv/shop", "/etc/ssh", "/var/spool/postfix"]}'
    restore_words='--service shop --no-services'
}

back_up() {
    inside old 'cx-backup create --service shop --quiet' >/dev/null
}

# fetch: both restores of a run. The first fetches the settings of the login. $programs stands before the second.
fetch() {
    local words='--latest --component files --recovery /plan.json --quiet'
    inside new "cx-restore run --name shop --target /waiting --discard-old $words >/dev/null; ${programs-}cx-restore run $restore_words $words" >restore.json
}

move() {
    back_up
    fetch
}

# prepare: the first run. Files get their times from a clock that may lag a little.
prepare() {
    move
    jq '.repairs.since = now' new/plan.json >plan.json
    mv plan.json new
    wait_until 5 is_past_preparation
}

is_past_preparation() {
    touch clock
    jq -e --argjson time "$(date -r clock +%s.%N)" '.repairs.since < $time' new/plan.json
}

assert_repairs() {
    assert_equal "$(jq -r '.recovery.repairs[] | "\(.path | ltrimstr("/srv/shop/")):\(.change)"' restore.json | LC_ALL=C sort | xargs)" "$*"
}

# assert_conflicts NAME=CONTENT…: with the content of the version that was kept.
assert_conflicts() {
    local path kept
    assert_equal "$(jq -r '"\(.path) \(.kept)"' new/both/list 2>/dev/null | while read -r path kept; do
        echo "${path##*/}=$([[ $kept == null ]] || readlink "new$kept" || cat "new$kept")"
    done | LC_ALL=C sort | xargs)" "$*"
}

make_environment() { # DIRECTORY VERSION
    put "$1/lib/python$2/site-packages/"{app.py,logo.png,__pycache__/app.pyc}
    mkdir "$1/bin"
    echo "$2" >"$1/pyvenv.cfg"
    ln -s "/usr/bin/python$2" "$1/bin/python"
    ln -s python "$1/bin/python$2"
}

@test "a file, a link, a mode and an owner that were changed or added only here stay, and are listed" {
    local kind
    for kind in : as_service; do
        "$kind"
        rm -rf "${old:?}"/* "${new:?}"/* new/placed
        put "$old"/{edited,closed,given,touched,theirs,gone,folder/a,named-1}
        ln "$old"/named-{1,2}
        ln -s edited "$old/link"
        prepare
        echo ours | tee "$new"/{edited,added,named-1}
        ln -sf closed "$new/link"
        chmod 700 "$new"/{closed,folder}
        chown nobody "$new/given"
        touch "$new/touched"
        echo newer | tee "$old"/{theirs,touched,folder/a}
        rm "$old/gone"
        move
        move
        assert_repairs added:added closed:changed edited:changed folder:changed given:changed link:changed named-{1,2}:changed
        assert_equal "$(cat "$new"/{edited,added,named-2,theirs,touched,folder/a} | xargs)" "ours ours ours newer newer newer"
        assert_equal "$(readlink "$new/link") $(stat -c %a "$new"/{closed,folder} | xargs) $(stat -c %U "$new/given")" "closed 700 700 nobody"
        [[ ! -e $new/gone ]]
        assert_conflicts
    done
}

@test "a removal stays for settings and programs, and data comes back" {
    put "$old"/{site.conf,plugins/a/logo.png,uploads/{photo.jpg,notes.yaml},letter,mixed/{a.php,photo.jpg},conf/orders.db}
    prepare
    rm -r "${new:?}"/{site.conf,plugins/a,uploads/*,letter,mixed,conf/orders.db}
    move
    assert_repairs plugins/a:removed site.conf:removed
    assert_equal "$(find "$new" -type f -printf '%P\n' | sort | xargs)" "conf/orders.db letter mixed/a.php mixed/photo.jpg stays uploads/notes.yaml uploads/photo.jpg"
}

@test "a virtual environment that was built again stays, until the old host installs something in its own" {
    make_environment "$old/env" 3.11
    prepare
    rm -r "$new/env"
    make_environment "$new/env" 3.13
    find "$new" | sort >built
    put "$old/env/lib/python3.11/site-packages/__pycache__/more.pyc"
    move
    assert_equal "$(find "$new" | sort) $(readlink "$new/env/bin/python") $(<"$new/env/pyvenv.cfg")" "$(<built) /usr/bin/python3.13 3.13"
    assert_repairs env:changed
    assert_conflicts
    put "$old/env/lib/python3.11/site-packages/more.py"
    move
    assert_conflicts python3.11=
    diff -r {"$old","$new"}/env/lib/python3.11
}

@test "a link in the place of a program's directory stays, and nothing is ever written through it" {
    put "$old/vendor/a.php" new/elsewhere/a.php
    chown nobody "$old"
    prepare
    rm -r "$new/vendor"
    ln -s /elsewhere "$new/vendor"
    move
    assert_repairs vendor:changed
    echo newer >"$old/vendor/a.php"
    move
    assert_conflicts vendor=/elsewhere
    assert_equal "$(cat "$new/vendor/a.php" new/elsewhere/a.php | xargs)" "newer new/elsewhere/a.php"
}

@test "a link that this host had before the move is followed in each run" {
    put "$old/vendor/a.php"
    mkdir new/elsewhere
    ln -s /elsewhere "$new/vendor"
    prepare
    put "$old/vendor/b.php"
    echo ours >new/elsewhere/a.php
    move
    assert_repairs vendor/a.php:changed
    assert_conflicts
    [[ -e new/elsewhere/b.php ]]
}

@test "what has changed on both is as on the old host, and this host's version is kept and named once" {
    put "$old"/{edited,gone,removed.conf,alike}
    ln -s stays "$old/link"
    prepare
    echo ours | tee "$new"/{edited,gone,added}
    echo theirs | tee "$old"/{edited,added,removed.conf} {"$old","$new"}/alike
    ln -sf ours "$new/link"
    ln -sf theirs "$old/link"
    rm "$old/gone" "$new/removed.conf"
    move
    move
    diff -r --no-dereference "$old" "$new"
    assert_conflicts added=ours edited=ours gone=ours link=ours removed.conf=
    assert_repairs
}

@test "databases, queues, keys and histories come from the old host, and are never listed" {
    local name files=(srv/shop/{pg/{PG_VERSION,base/1},.ssh/id_ed25519,.bash_history} etc/ssh/ssh_host_key var/spool/postfix/deferred/A/mail)
    put "${files[@]/#/old/}"
    for name in changed journalled; do sqlite3 "$old/$name" 'PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 1 AS x'; done
    prepare
    echo ours | tee "${files[@]/#/new/}" "$new/pg/base/2" new/var/spool/postfix/deferred/A/renamed
    echo newer >"$old/.bash_history"
    sqlite3 "$new/changed" 'UPDATE t SET x = 2'
    sqlite3 "$new/journalled" '.dbconfig no_ckpt_on_close on' 'UPDATE t SET x = 2'
    move
    for name in "${files[@]}" srv/shop/pg var/spool/postfix; do diff -r {old,new}/"$name"; done
    assert_equal "$(sqlite3 "$new/changed" 'SELECT x FROM t') $(sqlite3 "$new/journalled" 'SELECT x FROM t')" "1 1"
    assert_equal "$(cat new/removed/var/spool/postfix/deferred/A/renamed)" ours
    assert_repairs
    assert_conflicts
}

@test "what cx has rewritten is fetched again, and is neither a repair nor a conflict" {
    local name
    put "$old"/{same,changed,gone,repaired}
    prepare
    echo ours >"$new/repaired"
    for name in same changed gone repaired; do
        { cat "$new/$name" && echo address; } >draft
        (source "$CX_ROOT/libexec/lib/rebuild/repairs.bash" && mkdir -p work && kept=. note_rewrite "$new/$name" draft)
        mv draft "$new/$name"
    done
    cp work/rewritten new
    echo newer >"$old/changed"
    rm "$old/gone"
    move
    diff -r --exclude repaired "$old" "$new"
    assert_repairs repaired:changed
    assert_conflicts
    assert_equal "$(find new -name '*.old-*')" ""
}

@test "a setting of the login is repaired only once it is in its place" {
    local file=etc/ssh/sshd_config
    echo theirs >"old/$file"
    echo image >"new/$file"
    prepare
    move
    assert_repairs
    mv new/{waiting/,}"$file"
    echo ours >"new/$file"
    move
    assert_repairs "/$file:changed"
    [[ ! -e new/waiting/$file ]]
    echo newer >"old/$file"
    move
    assert_conflicts sshd_config=ours
    assert_equal "$(cat new/{waiting/,}"$file" | xargs)" "newer ours"
}

# use_list_of_version_1: the cx-restore of 0.6.0 has written test/vectors/placed-0.6.0 in `prepare` of the test below. Each of its
# records begins with an inode and a change time, which become those of the files here.
use_list_of_version_1() {
    python3 - "$CX_ROOT/test/vectors/placed-0.6.0" >new/placed <<'END'
import os, re, struct, sys
header, records = open(sys.argv[1], "rb").read().split(b"\n", 1)
sys.stdout.buffer.write(header + b"\n")
for rest, path in re.findall(rb".{16}(.{40})([^\0]*)\0", records, re.DOTALL):
    file = os.lstat(b"new/" + path)
    sys.stdout.buffer.write(struct.pack("=Qq", file.st_ino, file.st_ctime_ns) + rest + path + b"\0")
END
}

@test "a move that 0.6.0 has prepared goes on, with its repairs" {
    need python3
    put "$old"/{edited,both,theirs,gone,touched,site.conf}
    ln -s stays "$old/link"
    prepare
    use_list_of_version_1
    assert_equal "$(head -n 1 new/placed)" "cx-placed 1"
    echo ours | tee "$new"/{edited,both}
    echo newer | tee "$old"/{both,theirs,touched}
    touch "$new/touched"
    ln -sf theirs "$old/link"
    rm "$old/gone" "$new/site.conf"
    move
    move
    diff -r --no-dereference --exclude edited --exclude site.conf "$old" "$new"
    assert_repairs edited:changed site.conf:removed
    assert_conflicts both=ours
}

# ---- kill -9

prepare_crash() {
    rm -rf new/{srv,placed,both}
    use_storage first
    fetch
    echo ours | tee "$new"/{edited,both}
    use_storage second
}

use_storage() { # NAME
    rm -rf repo/* cache/*
    cp -a "$1"/* repo
}

# The library and its counter must be within the new host.
fetch_until_crash() {
    if ((${#crash[@]})); then
        cp "$BATS_FILE_TMPDIR/.crash.so" new/crash.so
        ln -f .crash new/crash
        programs="${crash[*]@Q} LD_PRELOAD=/crash.so CX_CRASH=/crash " fetch
    else
        fetch
    fi
}

check_crash() {
    if [[ $1 == crashed ]]; then
        use_storage third
        fetch
    fi
    assert_equal "$(cat "$new"/{edited,both,theirs} | xargs)" "ours third third"
    assert_equal "$(jq -r .path new/both/list | uniq) $(cat new/both/*/both | uniq)" "/srv/shop/both ours"
}

# bats test_tags=long
@test "after kill -9 at any step, no repair is lost, and nothing else looks like one" {
    local name
    put "$old/edited"
    for name in first second third; do
        echo "$name" | tee "$old"/{both,theirs}
        back_up
        cp -a repo "$name"
    done
    crash_at_every_step prepare_crash fetch_until_crash check_crash
}
