#!/usr/bin/env bats
# The backup of the rest of a host, and a restore by the plan of a recovery. Each host is a small root directory;
# test/journeys/server-*.bats have real ones.
# shellcheck disable=SC2016 # scripts for those hosts
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    need_right mount
    need dpkg-deb apt-get
    make_host
    set_policy
    echo "backup: {rest_of_host: true, exclude: [/usr, '$CX_ROOT', /srv/unwanted]}" >etc/services/rest-of-host.yaml
    make_root old
    make_package tool 1
    make_package own 1
    { dpkg-deb --field packages/tool.deb && echo "Filename: ./tool.deb"; } >packages/Packages
    echo "deb [trusted=yes] file:$PWD/packages ./" >old/etc/apt/sources.list
    inside old "apt-get update -qq; dpkg --install $PWD/packages/{tool,own}.deb" >&2
    inside old 'echo ours | tee /{opt,etc}/tool/edited; rm /etc/tool/removed'
    wait_until 5 bash -c 'chmod 700 old/opt/tool/closed; [[ $(find old/opt/tool/closed -newercc old/var/lib/dpkg/info/tool.list) ]]'
}

back_up() {
    inside old "cx-backup create --service rest-of-host $*"
}

@test "rest: it has all files but those of packages, other backups, logs, caches and the team's patterns" {
    put old/{srv/{db/000003.log,unwanted/a,shop/a},var/{log/shop/a.log,cache/{shop/a,bind/zone},tmp/a},home/ada/.config/caxton/operator.key}
    install -d -o nobody old/srv/site
    ln -s /srv old/srv/site/app # the backup of shop does not follow it, so it lacks /srv/db
    echo "backup: {paths: [/srv/shop, /srv/site/app/db]}" >etc/services/shop.yaml
    echo "{unit: db.service, backup: {paths: [/srv/db], stop: true}}" >etc/services/db.yaml # it has no backup yet
    run -0 --separate-stderr inside old 'cx-backup size'
    validate_schema cx-backup-size
    back_up

    run -0 --separate-stderr cx-backup ls --name rest-of-host --component files
    assert_equal "$(jq -r 'select(.type != "folder").path' <<<"$output" | grep -E '^(opt|srv|home|etc/tool|var/(log|cache|tmp))' | xargs)" \
        "$(xargs <<<'etc/tool/edited etc/tool/same opt/own/closed opt/own/edited opt/own/link opt/own/same opt/tool/closed opt/tool/edited
            srv/db/000003.log srv/site/app var/cache/bind/zone')"
    assert_output --partial '"var/log/shop"'
    run -0 cx-backup dump --name rest-of-host --component description cx-service/host.json
    assert_json '[.changed, .sourceless, [.packages[].name]]' '[["/etc/tool/edited","/opt/tool/edited"],["own"],["own","tool"]]'

    echo later >old/opt/tool/same
    rm -r old/srv/db
    run -0 --separate-stderr back_up
    assert_json '[.missing, .emptied]' '[[],[]]'
    assert_equal "$(cx-backup dump --name rest-of-host /opt/tool/same)" later
    run -64 inside old 'cx-restore run --service rest-of-host'
    inside old 'cx-restore run --service rest-of-host --path /srv/db/000003.log'
    [[ -s old/srv/db/000003.log ]]
}

# pretend_docker: app is of overlay2, and whole of vfs. No registry has their image.
pretend_docker() {
    local id=a123456789ab
    put old/run/docker.pid old/var/lib/docker/vfs/dir/1/bin/of-image
    install -D /dev/stdin old/var/lib/docker/image/vfs/layerdb/mounts/b/mount-id <<<1
    mkdir -p old/var/lib/docker/{containers/b,overlay2/1/diff/var/log/app} packages/bin
    jq -n --arg id $id '[{Id: $id, Name: "/app", GraphDriver: {Data: {UpperDir: "/var/lib/docker/overlay2/1/diff"}}, Mounts: [{Destination: "/volume"}]},
        {Id: "b", Name: "/whole", Driver: "vfs", Mounts: []} | . + {Image: "own", Created: (now | todate)}]' >packages/container
    echo '[{"Id": "own", "Size": 7000000000}]' >packages/image
    install /dev/stdin packages/bin/docker <<END
#!/bin/bash
case "\$1 \$2" in
    info*) echo /var/lib/docker ;;
    "container ls" | "image ls") [[ \$* == *--format* ]] || echo all ;;
    *inspect) cat "$PWD/packages/\$1" ;;
esac
END
    PATH=$PWD/packages/bin:$PATH
}

@test "rest: it has what containers have written to their layers, each run anew, and its size has their images" {
    local upper=old/var/lib/docker/overlay2/1/diff
    pretend_docker
    (($(stat -c %W old/var/lib/docker/containers/b) > 0)) || skip "this file system does not tell when a file was made"
    run -0 --separate-stderr inside old 'cx-backup size'
    assert_json '.largest[0]' '{"path":"/var/lib/cx-images","bytes":7000000000}'
    echo '[]' >packages/image
    back_up
    run -0 cat data-services/rest-of-host.notes.json
    assert_json .layers_format null

    put "$upper"/{data/{orders,000003.log,app.log,app.pid},tmp/a,var/log/app/a,root/.cache/a,volume/a} old/var/lib/docker/vfs/dir/1/added
    ln -s /etc "$upper/link"
    back_up

    run -0 --separate-stderr cx-backup ls --name rest-of-host --component files --path /var/lib/cx-layers
    assert_equal "$(jq -r 'select(.type != "folder").path[18:]' <<<"$output" | xargs)" \
        "$(echo app.a123456789ab/{data/{000003.log,orders},link} whole.b/added)"
    assert_output --partial /var/log/app
    refute_output --partial /volume
    cx-backup dump --name rest-of-host /var/lib/cx-layers/app.a123456789ab/data/orders | cmp - "$upper/data/orders"
    run -0 cat data-services/rest-of-host.notes.json
    assert_json .layers_format 1
    assert_equal "$(stat -c %a old/var/lib/cx-layers)" 700
}

@test "rest: a file of a layer is found by its container's path, and its restored copy is never taken for the layer" {
    local upper=old/var/lib/docker/overlay2/1/diff layer=/var/lib/cx-layers/app.a123456789ab command
    pretend_docker
    echo '[]' >packages/image
    put "$upper"/data/{orders,gone}
    back_up
    for command in 'cx-backup find' 'cx-restore run --path'; do
        run ! inside old "$command /data/orders"
        assert_output --partial 'caxton backup find orders`'
    done
    run -0 cx-backup find orders
    assert_output --partial "${layer#/}/data/orders"
    run -0 inside old "cx-restore run --path $layer/data/orders"
    assert_output --regexp "container app is unchanged.*docker cp $layer/data/orders app:/data/"
    inside old "cx-restore run --path $layer/data/gone"

    echo newer >"$upper/data/orders"
    rm "$upper/data/gone"
    back_up
    run -0 --separate-stderr cx-backup ls --name rest-of-host --component files --path "$layer"
    assert_equal "$(jq -r 'select(.type != "folder").path' <<<"$output")" "${layer#/}/data/orders"
    assert_equal "$(cx-backup dump --name rest-of-host "$layer/data/orders")" newer
}

@test "rest: of a whole root, it lacks only what the rules name" {
    local path lacking='opt/tool/link opt/tool/same run/a tmp/a var/cache/a var/log/a var/tmp/a'
    for path in boot home/ada mnt opt root run srv tmp var var/{backups,cache,caches,lib,lib/shop,local,log,logs,mail,spool,tmp,www}; do
        put "old/$path/a"
    done
    # Which logs, caches and lists apt and dpkg write depends on their versions.
    find old ! -type d -printf '%P\n' | grep -vE '^var/(log/dpkg|(log|cache)/apt/|lib/apt/lists/)' | sort >present
    back_up
    cx-backup ls --name rest-of-host --component files | jq -r .path | sort >saved
    assert_equal "$(comm -23 present saved | xargs)" "$lacking"
}

@test "rest: it leaves out the files that a restore has replaced" {
    put old/srv/a
    back_up
    inside old 'echo spoiled >/srv/a && cx-restore run --path /srv/a'
    compgen -G 'old/srv/.cx-restore.old-*/a'
    back_up
    run -0 --separate-stderr cx-backup ls --name rest-of-host --component files
    refute_output --partial .cx-restore.old-
}

@test "rest: no user's pattern, link or tag takes the files of others out, and it fails without the accounts" {
    local kept='home/ada/own/a home/ops/a srv/ignored/a srv/of-kit/a srv/of-storage/a srv/shared/a var/spool/a' path
    for path in $kept srv/blog/a home/ada/{cache/a,kit.age} etc/secret; do put "old/$path"; done
    printf '/var/\n/home/ops\n' >old/srv/blog/.backupignore
    echo 'Signature: 8a477f597d28d172789f06886806bc55' | tee old/{srv/shared,home/ada/cache}/CACHEDIR.TAG
    ln -s /srv/of-kit old/home/ada/removed.age
    ln -s /srv/of-storage old/home/ada/storage
    ln -s own old/home/ada/current
    chown -hR nobody old/{home/ada,srv/blog,srv/shared/CACHEDIR.TAG}
    mkdir -p data-services
    echo '{"format":1,"paths":["/home/ada/kit.age","/home/ada/removed.age","/home/ada/own"]}' >data-services/kit.json
    echo "backup: {paths: [/srv/blog, /home/ada/current], exclude_file: /srv/blog/.backupignore}" >etc/services/blog.yaml
    echo "backup: {paths: [/etc], exclude: [/etc/secret, /srv/ignored]}" >etc/services/data.yaml
    echo "backup: {destinations: [{type: local, path: /home/ada/storage}]}" >etc/policies/backup.yaml
    sed -i 's/true,/& exclude_caches: true,/' etc/services/rest-of-host.yaml
    back_up --repo "$repo"

    run -0 --separate-stderr cx-backup ls --repo "$repo" --name rest-of-host --component files
    assert_equal "$(jq -r .path <<<"$output" | grep -E '/(a|kit.age|secret)$' | xargs)" "$kept"
    for path in /var/ 'pass*'; do
        echo "backup: {rest_of_host: true, exclude: [/usr, '$path']}" >etc/services/rest-of-host.yaml
        run ! back_up --repo "$repo"
        assert_output --partial "no host can be recovered"
    done
}

@test "rest: a user whose files would fill the backup loses only the further ones, which are named" {
    put old/srv/zoo
    install -d old/home/ada
    truncate -s 12500GB old/home/ada/{1,2,3,4} || skip "needs large sparse files"
    chown -R nobody old/home/ada
    run -1 --separate-stderr back_up
    assert_json '[.missing[].path]' '["home/ada/4"]'
    assert_equal "$(cx-backup dump --name rest-of-host /srv/zoo)" old/srv/zoo
    chown daemon old/home/ada/4
    run -1 --separate-stderr back_up
    assert_json '[.missing[].path]' '["home/ada/4"]'
}

@test "rest: a disk that is not mounted any more fails every backup, until somebody confirms that" {
    need mkfs.ext4
    mkfs.ext4 -q old.disk 2M
    inside old 'echo precious >/mnt/disk/a' || skip "needs loop devices"
    back_up
    assert_equal "$(cx-backup dump --name rest-of-host /mnt/disk/a)" precious
    rm old.disk
    for _ in 1 2; do
        run -1 --separate-stderr back_up
        assert_json '[.missing[].path]' '["mnt/disk"]'
    done
    back_up --allow-missing
    back_up
}

@test "rest: on a new host, the team's files come back, the machine's are put aside, and a newer package stays" {
    local began
    put old/{etc/{fstab,ssh/sshd_config},srv/{a,attached/a}} new/{etc/fstab,srv/{attached/a,own},var/www/a}
    mkdir old/srv/www
    ln -s /srv/www old/var/www
    ln old/srv/a old/srv/b
    back_up
    make_root new
    make_package tool 2
    began=$(date -d '1 second ago' +%s)
    touch new/srv/own
    inside new "dpkg --install $PWD/packages/tool.deb" >&2
    cp -a old/var/lib/dpkg new/old-dpkg
    cx-backup dump --name rest-of-host --component description cx-service/host.json >new/host.json
    jq -n --argjson began "$began" '{paths: ["/"], untouched: ["/srv/attached"], aside: ["/srv/own"], old_dpkg: "/old-dpkg", host: "/host.json",
        installed: [$began, now], removed_to: "/removed"}' >new/plan.json

    run -0 --separate-stderr inside new 'cx-restore run --name rest-of-host --latest --component files --recovery /plan.json --target /aside'
    validate_schema cx-restore-run
    assert_json '.recovery | [.unfit, .tried]' '[["/opt/tool/edited"],["/etc/ssh/sshd_config"]]'
    inside new 'cx-restore run --name rest-of-host --latest --recovery /plan.json --target / --with-rights'

    cd new
    assert_equal "$(cat etc/fstab aside/etc/fstab srv/{a,attached/a,own} {etc,opt}/tool/{same,edited} removed/var/www/a | xargs)" \
        "new/etc/fstab old/etc/fstab old/srv/a new/srv/attached/a new/srv/own 2 ours 2 2 new/var/www/a"
    assert_equal "$(stat -c %a opt/tool/closed) $(readlink var/www)" "700 /srv/www"
    [[ srv/a -ef srv/b && ! -e etc/tool/removed && ! -e etc/ssh/sshd_config ]]
}

@test "rest: on a new host, files go to the user of the same name, but those of containers keep their numbers" {
    put old/srv/{site,volume}/a
    echo shop:x:41001:41001::/:/bin/sh >>old/etc/passwd
    echo shop:x:41001: >>old/etc/group
    chown -R 41001:41001 old/srv/{site,volume}
    chmod 6755 old/srv/{site,volume}/a
    back_up
    make_root new
    printf '%s::/:/bin/sh\n' shop:x:41002:41002 image:x:41001:65534 >>new/etc/passwd
    echo shop:x:41002: >>new/etc/group
    echo '{"by_number": ["/srv/volume"]}' >new/host.json
    echo '{"paths": ["/"], "below": ["/srv"], "host": "/host.json"}' >new/plan.json
    inside new 'cx-restore run --name rest-of-host --latest --recovery /plan.json --target / --with-rights'
    assert_equal "$(stat -c %u:%g:%a new/srv/{site,volume}/a | xargs)" "41002:41002:6755 41001:41001:2755"
}

# on_new_host <COMMANDS: they have the functions of a recovery that `ada` has started, and a backup of the old host.
on_new_host() {
    back_up | jq --arg repo "$repo" --arg key "$PWD/etc/backup/sign.pub" \
        '{node_id: "web-1", pending: ["node"], backups: [{name: "rest-of-host", id, $repo, trusted_key: $key}]}' >new/etc/recovering
    cx-backup dump --name rest-of-host --component description cx-service/host.json >new/host.json
    cat - /dev/fd/5 5<&0 >new/recover <<'END'
        PATH=$PATH:/usr/sbin SUDO_USER=ada
        for file in procedure recover/data; do source "$CX_ROOT/libexec/lib/$file.bash"; done
        parse_options
        kept=/var/lib/lost-host/1 recovering=/etc/recovering facts=/host.json backup_cluster=prod backup_identity=${CX_CONFIG%/*}/backup/identity.txt
        rest_mode=back recover_line="sudo caxton recover"
END
    inside new 'bash -euo pipefail -O inherit_errexit -O nullglob -c "source /recover" "$CX_ROOT/libexec/recover"'
}

@test "rest: people keep their numbers and ranges, and the image's accounts give way, also the caller's, but not a daemon's" {
    need useradd chage
    printf '%s::/:/bin/sh\n' {shop:x:41001,ops:x:41002,bob:x:41003,eve:x:41004,both:x:41005}:41001 >>old/etc/passwd
    printf '%s\n' shop:x:41001: deploy:x:41005:ops >>old/etc/group
    echo 'ops:!:19000:0:99999:7::20000:' >old/etc/shadow
    echo ops:100000:65536 >old/etc/subuid
    install -D -o 50000 -g 50001 /dev/null old/home/gone/diary
    make_root new
    printf '%s::/home/none:/bin/sh\n' image:x:41002:41001 {both:x:41001,busy:x:41004}:65534 >>new/etc/passwd
    echo ada:x:41003:41001::/home/ada:/bin/sh >>new/etc/passwd
    install -d -o 41003 -g 41001 new/home/ada{,/.ssh}
    echo image:x:41001: >>new/etc/group
    echo image:100000:65536 >new/etc/subuid
    install -D -o 41002 -g 41001 /dev/null new/var/spool/cron/crontabs/image
    touch new/etc/{login.defs,shadow,subgid}
    start_daemon busy setpriv --reuid 41004 sleep 600
    start_daemon login setpriv --reuid 41003 --groups 41001 sleep 600

    run -0 on_new_host <<<'warn_of_numbers; make_accounts; SUDO_UID=50004 tell_of_old_login; SUDO_UID=41003 tell_of_old_login'
    assert_equal "$(grep -c 'log in again before your next command' <<<"$output")" 1
    assert_output --regexp 'eve can.t get .* busy'
    jq -e '.notes | any(test("ada .* log in again"))' new/etc/recovering
    assert_equal "$(stat -c %u:%g new/home/ada{,/.ssh} | uniq)" 50004:50002
    assert_equal "$(grep -E ':x:[45]....:' new/etc/passwd | cut -d : -f 1,3 | sort | xargs)" \
        "ada:50004 bob:41003 both:41005 busy:41004 eve:50003 image:50002 ops:41002 shop:41001"
    assert_equal "$(stat -c %u:%g new/var/spool/cron/crontabs/image) $(xargs <new/etc/subuid)" "50002:50002 ops:100000:65536 image:165536:65536"
    run -0 cat new/etc/{group,shadow}
    assert_line shop:x:41001:
    assert_line deploy:x:41005:ops
    assert_line 'ops:!:19000:0:99999:7::20000:'
}

@test "rest: only its own description may ask for it, and with no other content" {
    echo "backup: {rest_of_host: true}" >etc/services/other.yaml
    run ! cx-config check etc/services/other.yaml
    assert_output --partial "only rest-of-host.yaml"
    echo "backup: {rest_of_host: true, paths: [/srv]}" >etc/services/rest-of-host.yaml
    run ! cx-config check etc/services/rest-of-host.yaml
    assert_output --partial paths
}

@test "rest: a new host gets the old sources of apt in its own release, but not Debian's" {
    local own='http://mirror.example.org/debian/ http://security.debian.org/debian-security/ mirror+file:/etc/apt/mirrors/debian.list/'
    printf '%s\n' 'deb http://mirror.example.org/debian bookworm main contrib' 'deb http://security.debian.org/debian-security bookworm-security main' \
        'deb https://example.org/debian bookworm-tools main' 'deb [signed-by=/a.gpg] https://example.org/debian bookworm main # theirs' >a.list
    printf '%s\n' 'Types: deb' 'URIs: mirror+file:///etc/apt/mirrors/debian.list' 'Suites: bookworm bookworm-updates' 'Components: main' '' \
        'Types: deb' 'URIs: https://example.org/linux/debian' 'Suites: bookworm' 'Components: stable' >a.sources
    run -0 awk -v old=bookworm -v new=trixie -v own="$own" -f "$CX_ROOT/libexec/lib/rebuild/foreign-sources.awk" a.list
    assert_output "$(tail -n 2 a.list | sed s/bookworm/trixie/)"
    run -0 awk -v old=bookworm -v new=trixie -v own="$own" -f "$CX_ROOT/libexec/lib/rebuild/foreign-sources.awk" a.sources
    assert_output "$(tail -n 4 a.sources | sed s/bookworm/trixie/)"
}
