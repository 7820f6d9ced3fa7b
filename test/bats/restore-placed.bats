#!/usr/bin/env bats
# The restores of a move: each is from a newer backup, and knows by a list what the earlier ones have put in place.
# Each host is a small root directory.
# shellcheck disable=SC2016 # scripts for those hosts
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    need_right mount
    make_host
    set_policy
    echo "backup: {paths: [/srv/shop]}" >etc/services/shop.yaml
    make_root old
    make_root new
    mkdir -p {old,new}/srv/shop
    old=old/srv/shop new=new/srv/shop
    plan '{}'
    restore_words='--name shop --target / --with-rights'
}

# plan FILTER: what the plan has besides the usual keys.
plan() {
    jq -n '{paths: ["/"], placed: "/placed", removed_to: "/removed"} + '"$1" >new/plan.json
}

as_service() {
    plan '{paths: ["/srv/shop"]}'
    restore_words='--service shop --no-services'
}

back_up() {
    inside old 'cx-backup create --service shop --quiet' >backup.json
}

# fetch [OPTION…]: $before has commands that run first.
fetch() {
    inside new "${before-} ${crash[*]:+${crash[*]@Q}} cx-restore run $restore_words --latest --component files --recovery /plan.json --quiet $*"
}

move() {
    back_up
    fetch >restore.json
}

# describe DIRECTORY: the kind, the number of names, and the content of all that is in it.
describe() (
    cd "$1" || return
    find . -mindepth 1 \( -type d -printf '%P/\n' -o -printf '%P %y %n %l\n' \) | sort
    find . -type f -exec sha256sum {} + | sort
)

assert_same() {
    assert_equal "$(describe "$new")" "$(describe "$old")"
}

# list_kept: the content of the files that were put aside, or kept as old copies.
list_kept() {
    find new -type f \( -path 'new/removed/*' -o -path '*.old-*' \) -exec cat {} + | sort | xargs
}

@test "a later run removes what the newer backup lacks, whatever its kind and name" {
    local odd=($'new\nline' $'\xff' '-a *')
    put "$old"/{stays,gone,deep/er/gone,half/{stays,gone}} "${odd[@]/#/$old/}"
    mkdir "$old/empty"
    ln -s stays "$old/link"
    move
    assert_same
    rm -r "${old:?}"/{gone,deep,half/gone,empty,link} "${odd[@]/#/$old/}"
    move
    assert_same
    assert_equal "$(list_kept)" ""
    [[ ! -e new/removed ]]
}

@test "what somebody has made here stays, and so does its directory" {
    put "$old"/{stays,uploads/gone} "$new/before"
    mkdir "$old/both" "$new/both"
    move
    put "$new"/{uploads/own,own}
    rm -r "${old:?}"/{uploads,both}
    move
    assert_equal "$(find "$new" -mindepth 1 -printf '%P\n' | sort | xargs)" "before both own stays uploads uploads/own"
}

@test "a placed file that was changed here is put aside, and one that was only touched is not" {
    put "$old"/{stays,gone,touched,replaced}
    move
    echo ours-1 >"$new/gone"
    echo ours-2 >"$new/replaced"
    touch "$new/touched"
    rm "$old"/{gone,touched}
    echo newer >"$old/replaced"
    move
    assert_same
    assert_equal "$(list_kept)" "ours-1 ours-2"
    assert_equal "$(jq -c .recovery.removed restore.json) $(<new/removed/srv/shop/gone)" '["/srv/shop/gone"] ours-1'
}

@test "a changed file on another disk than the directory for it stays under another name" {
    put "$old"/{stays,gone}
    move
    echo ours >"$new/gone"
    rm "$old/gone"
    back_up
    mkdir new/removed
    before='mount --bind /removed /removed;' fetch
    assert_equal "$(<"$new/gone.new-host")" ours
    [[ ! -e $new/gone ]]
}

@test "a read-only mount that has appeared since the last run stops no move" {
    mkdir -m 750 "$old/snap"
    put "$old"/{a,frozen/gone}
    move
    rm "$old/frozen/gone"
    echo newer >"$old/a"
    back_up
    before='mount -t tmpfs -o ro none /srv/shop/snap; mount -o bind,ro /srv/shop/frozen /srv/shop/frozen;' run -0 fetch
    assert_equal "$(cat "$new/a")" newer
    [[ -e $new/frozen/gone ]]
}

@test "a database that is open here stays, and comes with the next run after it is closed" {
    sqlite3 "$old/notes.db" 'CREATE TABLE t AS SELECT 1 AS x'
    cp "$old"/{notes,gone}.db
    move
    rm "$old/gone.db"
    sqlite3 "$old/notes.db" 'UPDATE t SET x = 2'
    back_up
    before='exec 8</srv/shop/notes.db 9</srv/shop/gone.db; trap : EXIT;' run -1 --separate-stderr fetch
    assert_json '[.left_out[] | select(.holders).name]' '["/srv/shop/notes.db"]'
    [[ -e $new/gone.db ]]
    fetch
    assert_equal "$(sqlite3 "$new/notes.db" 'SELECT x FROM t') $(ls "$new")" '2 notes.db'
}

@test "a hard link that was changed here is put aside under each name" {
    put "$old"/{stays,gone-1,replaced-1}
    ln "$old"/gone-{1,2}
    ln "$old"/replaced-{1,2}
    move
    echo ours | tee "$new"/{gone,replaced}-1
    rm "$old"/gone-?
    echo newer >"$old/replaced-1"
    move
    assert_same
    assert_equal "$(list_kept)" "ours ours ours ours"
}

@test "a replaced file leaves an old copy only if this host had it by itself" {
    put "$old"/{a,b}
    echo ours >"$new/b"
    move
    echo newer | tee "$old"/{a,b}
    move
    assert_same
    assert_equal "$(list_kept)" ours
}

@test "a file becomes a directory or a link, and a directory a file or a link" {
    put "$old"/{stays/a,file-1,file-2,directory-{1,2}/in/a}
    ln -s stays "$old/link"
    move
    rm -r "${old:?}"/{file-?,directory-?,link}
    put "$old"/{file-1/a,directory-1,link/b}
    ln -s stays "$old/file-2"
    ln -s stays "$old/directory-2"
    move
    assert_same
    assert_equal "$(list_kept)" ""
}

@test "hard links come, go, part and change, and leave no old copies" {
    local name
    for name in all first second parted changed; do
        put "$old/$name-1"
        ln "$old/$name"-{1,2}
        ln "$old/$name"-{1,3}
    done
    put "$old/joined-1" "$old/joined-2"
    move
    assert_same
    rm "$old"/{all-?,first-1,second-2,parted-2}
    echo newer | tee "$old"/{parted-2,changed-1}
    ln -f "$old"/joined-{1,2}
    move
    assert_same
    assert_equal "$(list_kept)" ""
}

@test "a file that was changed here is fetched again, also with the same size and time" {
    echo theirs | tee "$old"/{a,b}
    move
    stat -c %i "$new/b" >inode
    echo edited >"$new/a"
    touch -r "$old/a" "$new/a"
    fetch
    assert_same
    assert_equal "$(stat -c %i "$new/b")" "$(<inode)"
}

@test "a file that has changed there is fetched again, also with the same size and time" {
    echo first >"$old/a"
    move
    echo later >"$old/a"
    touch -r "$new/a" "$old/a"
    move
    assert_same
}

@test "no removal follows a link that another user has put in the way" {
    local owner
    put "$old"/{stays,site/{root,nobody}/a}
    chown -R nobody "$old/site"
    move
    for owner in root nobody; do
        mv "$new/site/$owner" "new/srv/of-$owner"
        chown -R "$owner" "new/srv/of-$owner"
        ln -s "/srv/of-$owner" "$new/site/$owner"
        chown -h nobody "$new/site/$owner"
    done
    rm -r "$old"/site/*
    move
    assert_equal "$(find new/srv/of-* -type f | sort | xargs)" "new/srv/of-nobody/a new/srv/of-root/a"
}

@test "a user's link or file in the place of a directory gets another name, and nothing is written through it" {
    local kind
    put "$old"/site/{keys,public,notes}/a
    mkdir new/closed
    for kind in : as_service; do
        "$kind"
        chown -R nobody "$old/site"
        move
        rm -r "$new"/site/*
        ln -s /closed "$new/site/keys"
        ln -s /nowhere "$new/site/public"
        echo own >"$new/site/notes"
        move
        assert_equal "$(jq -c '.recovery.renamed | sort' restore.json)" "$(jq -nc '["/srv/shop/site/\("keys", "notes", "public").new-host"]')"
        assert_equal "$(readlink "$new"/site/{keys,public}.new-host | xargs) $(<"$new/site/notes.new-host")" "/closed /nowhere own"
        rm "$new"/site/*.new-host
        assert_same
        assert_equal "$(ls -A new/closed)" ""
    done
}

@test "nothing is put aside through a user's link that was put aside before" {
    put "$old"/{stays,site/gone}
    move
    mkdir -p new/{closed,removed/srv/shop}
    ln -s /closed new/removed/srv/shop/site
    echo changed >"$new/site/gone"
    rm "$old/site/gone"
    move
    assert_equal "$(ls -A new/closed) $(<"$new/site/gone.new-host")" " changed"
}

@test "what chattr protects stays and is listed, and all other files come back" {
    put "$old"/{changed,gone,directory/a,other}
    move
    chattr +i "$new"/{changed,gone,directory} || skip "this file system has no such attribute"
    echo newer | tee "$old"/{changed,directory/a,other} >/dev/null
    rm "$old/gone"
    run move
    chattr -i "$new"/{changed,gone,directory}
    assert_success
    assert_equal "$(jq -c '.recovery.locked | sort' restore.json)" '["/srv/shop/changed","/srv/shop/directory/a","/srv/shop/gone"]'
    assert_equal "$(grep -rl newer "$new")" "$new/other"
}

@test "a placed list of ssh keys loses a removed key although its mode was changed here" {
    mkdir "$old/.ssh"
    printf '%s\n' stays removed >"$old/.ssh/authorized_keys"
    move
    chmod 400 "$new/.ssh/authorized_keys"
    echo stays >"$old/.ssh/authorized_keys"
    move
    assert_same
}

@test "a dry run, a restore into another directory, and one that spares the path remove nothing" {
    put "$old"/{stays,disk/gone}
    move
    rm -r "$old/disk"
    back_up
    fetch --dry-run
    restore_words='--name shop --target /aside' fetch
    plan '{untouched: ["/srv/shop/disk"]}'
    fetch
    [[ -e $new/disk/gone ]]
    plan '{}'
    fetch
    assert_same
}

@test "a service's first run clears its directory, and later ones remove only what was placed" {
    as_service
    put "$old"/{changed,gone,deep/gone,file,directory/a}
    echo default >"$new/welcome"
    move
    assert_same
    put "$new/own"
    rm -r "${old:?}"/{gone,deep,file,directory}
    put "$old"/{file/a,directory}
    echo newer >"$old/changed"
    move
    rm "$new/own"
    assert_same
    assert_equal "$(list_kept)" default
}

@test "a damaged list is refused, and nothing changes" {
    put "$old"/{stays,gone}
    move
    rm "$old/gone"
    back_up
    cp new/placed whole
    head -c -1 whole >new/placed
    run --separate-stderr fetch
    assert_error corrupt
    head -c 20 whole >new/placed
    run --separate-stderr fetch
    assert_error corrupt
    sed '1s/2/3/' whole >new/placed
    run --separate-stderr fetch
    assert_error invalid
    [[ -e $new/gone ]]
}

# ---- kill -9

prepare_crash() {
    rm -rf new/{srv,placed,removed}
    mkdir -p "$new"
    put "$new/own"
    use_storage first
    fetch >/dev/null
    use_storage second
}

use_storage() { # NAME
    rm -rf repo/* cache/*
    cp -a "$1"/* repo
}

# The library and its counter must be within the new host.
fetch_until_crash() {
    local crash=("${crash[@]}")
    if ((${#crash[@]})); then
        cp "$BATS_FILE_TMPDIR/.crash.so" new/crash.so
        ln -f .crash new/crash
        crash+=(LD_PRELOAD=/crash.so CX_CRASH=/crash)
    fi
    fetch
}

# Whatever the killed run has placed is on the list: the run from a third backup removes it.
check_crash() {
    [[ -e $new/own && $(<"$new/changed") == @(first|second) ]]
    if [[ $1 == crashed ]]; then
        use_storage third
        fetch >/dev/null
        [[ ! -e $new/added && ! -e $new/gone ]]
        use_storage second
    else
        assert_equal "$(describe "$new" | grep -vw own)" "$(<expected)"
        [[ ! -e new/removed ]]
    fi
}

# bats test_tags=long
@test "after kill -9 at any step, the next run ends as if nothing had happened" {
    put "$old/gone/a"
    echo first >"$old/changed"
    back_up
    cp -a repo first
    rm -r "$old/gone"
    put "$old/added/a"
    echo second >"$old/changed"
    back_up
    cp -a repo second
    describe "$old" >expected
    rm -r "$old/added"
    back_up
    cp -a repo third
    crash_at_every_step prepare_crash fetch_until_crash check_crash
}
