#!/usr/bin/env bats
# What a backup could not read comes from the last backup that has it.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    make_host
    set_policy
    SITE=$(pwd -P)/www/site
    mkdir -p "$SITE/photos/2020"
    echo old | tee "$SITE"/{index,key,gone,photos/{a,2020/b}} >/dev/null
    echo "backup: {paths: [$SITE]}" >etc/services/site.yaml
}

# save [PATH…]: makes a backup that can't read these paths of the site, and prints its id.
save() {
    local limited=() path modes=()
    if ((EUID == 0)); then limited=(setpriv --bounding-set '-dac_override,-dac_read_search'); fi
    for path; do modes+=("$(stat -c %a "$SITE/$path")") && chmod 0 "$SITE/$path"; done
    "${limited[@]}" cx-backup create --quiet --service site >.saved 2>/dev/null || true
    for path; do chmod "${modes[0]}" "$SITE/$path" && modes=("${modes[@]:1}"); done
    jq -er --argjson count $# 'select(.missing_count == $count).id' .saved
}

# state [DIRECTORY]: prints each file with its content.
state() {
    (cd "${1:-$SITE}" && grep -r . | sort | xargs)
}

# make_server: the small root `host`, with a disk at /mnt/disk.
make_server() {
    need_right mount
    need dpkg-deb apt-get mkfs.ext4
    echo "backup: {rest_of_host: true, exclude: [/usr, '$CX_ROOT']}" >etc/services/rest-of-host.yaml
    rm etc/services/site.yaml
    make_root host
    touch host/var/lib/dpkg/status
    mkfs.ext4 -q host.disk 2M
    inside host 'cd /mnt/disk && rmdir lost+found && chmod 750 . && mkdir shop && echo old | tee photo shop/cart' || skip "needs loop devices"
}

@test "a path, a service, an id and a target get each unread path from the last backup that has it, and the rest from the newest" {
    local first second newest
    first=$(save)
    echo second | tee "$SITE"/{index,key,photos/a} >/dev/null
    second=$(save key photos/2020)
    echo third >"$SITE/index"
    rm "$SITE/gone"
    newest=$(save photos key)
    [[ $(cat repo/prod/web-1/v2/backups/*/manifest.json) != *photos* ]]

    for how in "--path $SITE" "--path $SITE --exact --latest" "--service site --no-services" "$newest --path $SITE"; do
        rm -r "${SITE:?}"/*
        # shellcheck disable=SC2086 # several words
        run -0 --separate-stderr cx-restore run $how
        validate_schema cx-restore-run
        assert_equal "$(state)" "index:third key:old photos/2020/b:old photos/a:second"
        assert_equal "$(stat -c %a "$SITE"/photos{,/2020} | xargs)" "$(stat -c %a www www | xargs)"
        assert_json '[.missing_count, .ids]' "[0,[\"$newest\",\"$second\",\"$first\"]]"
        assert_json '[.unread[] | [.path, .id]] | sort' \
            "[[\"$SITE/key\",\"$first\"],[\"$SITE/photos\",\"$second\"],[\"$SITE/photos/2020\",\"$first\"]]"
        [[ $stderr == *"$SITE/photos"*"$(jq -r '.unread[] | select(.path | endswith("photos")).local_time' <<<"$output")"* ]]
    done
    cx-restore run --service site --target copy
    assert_equal "$(state "copy$SITE")" "$(state)"

    chmod 711 "$SITE/photos/2020"
    rm -r "$SITE/photos"
    run -0 --separate-stderr cx-restore run --path "$SITE/photos/2020/b" --latest
    assert_equal "$(jq -r .id <<<"$output") $(stat -c %a "$SITE/photos/2020")" "$first $(stat -c %a www)"
    run -0 --separate-stderr cx-restore run --service site --path "$SITE/key" --latest --target one
    assert_equal "$(<"one$SITE/key")" old
    run -0 --separate-stderr cx-restore run --path "$SITE/index"
    assert_json '[.unread, .ids]' "[[],[\"$newest\"]]"
}

@test "what no backup has is named and ends with 1; --exact and a service spare only what could not be read" {
    local how
    save
    echo new | tee "$SITE"/{secret,photos/unsaved}
    save secret photos
    for how in "--path $SITE --exact" "--service site --no-services"; do
        touch "$SITE/added"
        # shellcheck disable=SC2086 # several words
        run -1 --separate-stderr cx-restore run $how
        assert_json '[.missing_count, .added, [.left_out[] | select(.command).name]]' "[1,[\"$SITE/added\"],[\"$SITE/secret\"]]"
        [[ ! -e $SITE/added && -e $SITE/secret && -e $SITE/photos/unsaved ]]
    done
    run -0 cx-restore run --path "$SITE/index"
    run -66 cx-restore run --path "$SITE/secret"
    assert_output --partial "could not read $SITE/secret"
}

@test "a restore from several backups of one name can be taken back" {
    local before
    save
    save photos
    echo newer | tee "$SITE"/{index,photos/a}
    rm "$SITE/photos/2020/b"
    before=$(state)
    run -0 --separate-stderr cx-restore run --path "$SITE" --exact
    assert_equal "$(state)" "gone:old index:old key:old photos/2020/b:old photos/a:old"
    cx-restore run --take-back "$(jq -r '.take_back | split(" ")[-1]' <<<"$output")"
    assert_equal "$(state)" "$before"
}

@test "hundreds of unread files come back, and the backups that lack the same are not even opened" {
    local ids=()
    (cd "$SITE" && touch many-{1..150})
    save
    for _ in 1 2 3; do ids+=("$(save many-{1..150})"); done
    find "repo/prod/web-1/v2/backups/${ids[1]}" -type f -exec truncate -s 9 {} +
    run -0 --separate-stderr cx-restore run "${ids[2]}" --target copy
    assert_equal "$(find "copy$SITE" -name 'many-*' | wc -l)" 150
    [[ $stderr != *"${ids[1]}"* ]]
}

# lose_disk BUILD: those programs save the server with its disk, and twice without it.
lose_disk() {
    make_server
    echo "backup: {paths: [/mnt/disk/shop]}" >etc/services/shop.yaml
    inside host "$1/cx-backup create --service shop && $1/cx-backup create --service rest-of-host" >&2
    rm host.disk
    echo newer | tee host/{mnt/disk/upload,etc/motd}
    for _ in 1 2; do run -1 inside host "$1/cx-backup create --service rest-of-host"; done
    rm host/mnt/disk/upload
}

assert_disk_comes_back() {
    run -0 --separate-stderr inside host 'cx-restore run --path /mnt/disk'
    assert_json '[.unread[].path, .missing_count]' '["/mnt/disk",0]'
    assert_equal "$(state host/mnt/disk) $(stat -c %a host/mnt/disk)" "photo:old shop/cart:old upload:newer 750"

    make_root new
    echo '{"paths": ["/"], "removed_to": "/removed"}' >new/plan.json
    run -0 --separate-stderr inside new 'cx-restore run --name rest-of-host --latest --recovery /plan.json --target / --with-rights'
    assert_equal "$(state new/mnt/disk) $(<new/etc/motd)" "photo:old upload:newer newer"
}

@test "a disk that is not mounted any more comes back with its services, also in a recovery" {
    lose_disk "$CX_BUILD"
    assert_disk_comes_back
}

# bats test_tags=long
@test "so does a disk that backups of 0.7.0 lack" {
    lose_disk "$(build_release 0.7.0 build/cx-backup)/build"
    assert_disk_comes_back
}

# bats test_tags=long
@test "0.7.0 reads a backup that names its unread paths; --exact moves nothing after one of 0.7.0, which only counts them" {
    local old
    old=$(build_release 0.7.0 build/cx-backup)/build
    save key
    assert_equal "$("$old/cx-backup" dump --name site "$SITE/index")" old
    PATH=$old:$PATH save key
    touch "$SITE/perhaps-unread"
    run -1 --separate-stderr cx-restore run --path "$SITE" --exact
    assert_json '[.added_count, .spared_count, .missing_count]' '[0,2,1]'
}

@test "a service that has other paths, too, gets the files of its disk that is not mounted any more" {
    make_server
    put host/etc/shop.conf
    echo "backup: {paths: [/etc/shop.conf, /mnt/disk]}" >etc/services/shop.yaml
    inside host 'cx-backup create --service shop'
    rm host.disk
    for _ in 1 2; do inside host 'cx-backup create --service shop'; done
    run -0 --separate-stderr inside host 'cx-restore run --service shop --no-services'
    assert_equal "$(state host/mnt/disk)" "photo:old shop/cart:old"
}

@test "so does a service that has written to the empty mount point, until the loss is confirmed" {
    make_server
    echo "backup: {paths: [/mnt/disk/shop]}" >etc/services/shop.yaml
    inside host 'cx-backup create --service shop && cx-backup create --service rest-of-host'
    rm host.disk
    install -D /dev/stdin host/mnt/disk/shop/order <<<newer
    inside host 'cx-backup create --service shop && cx-restore run --service shop --target /first'
    assert_equal "$(state host/first/mnt/disk)" "shop/cart:old shop/order:newer"
    inside host 'cx-backup create --service rest-of-host --allow-missing && cx-backup create --service shop
        cx-restore run --service shop --target /second'
    assert_equal "$(state host/second/mnt/disk)" "shop/order:newer"
}

@test "a new, empty disk that is saved before the restore still gets the files of the old one" {
    make_server
    inside host 'cx-backup create --service rest-of-host'
    rm host.disk
    run -1 inside host 'cx-backup create --service rest-of-host'
    mkfs.ext4 -q host.disk 2M
    for _ in 1 2; do inside host 'cx-backup create --service rest-of-host'; done
    run -0 --separate-stderr inside host 'cx-restore run --path /mnt/disk >&2; cat /mnt/disk/photo; rm /mnt/disk/photo
        cx-backup create --service rest-of-host >&2; cx-restore run --path /mnt/disk >&2; ls /mnt/disk/photo || true'
    assert_output old
}
