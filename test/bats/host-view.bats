#!/usr/bin/env bats
# A path means the whole host, whichever backups have its parts: restore, ls, dump and diff.
# shellcheck disable=SC2016 # scripts for the small hosts
# bats file_tags=default

load common
load backup-host
load small-root

setup() {
    make_host
    set_policy
}

# make_server: the small root `host`, whose rest is saved. The service web has /etc/web and /var/www.
make_server() {
    need_right mount
    need dpkg-deb apt-get
    echo "backup: {rest_of_host: true, exclude: [/usr, '$CX_ROOT', '*.iso']}" >etc/services/rest-of-host.yaml
    echo "backup: {paths: [/etc/web, /var/www]}" >etc/services/web.yaml
    make_root host
    put host/{etc/{crontab,web/web.conf},var/www/site/index.html}
    touch host/var/lib/dpkg/status
}

back_up_server() {
    inside host 'cx-backup create --quiet --service web && cx-backup create --quiet --service rest-of-host' >&2
}

# at_terminal COMMAND
at_terminal() {
    run -0 script -qec "stty cols 80; $1" /dev/null </dev/null
    output=${output//$'\r'/}
}

holds() { # SEED…
    local seed
    for seed; do
        rm -rf repo cache etc/services/*.yaml tree
        /usr/bin/python3 "$CX_ROOT/test/host_view_property.py" "$seed" 4 "$PWD/tree" || return
    done
}

holds_with_rest() { # SEED…
    local seed
    make_server
    for seed; do
        rm -rf repo/* cache/* etc/services/{web,shop,blog,wiki}.yaml host/srv
        inside host "/usr/bin/python3 $CX_ROOT/test/host_view_property.py $seed 4 /srv rest" || return
    done
}

@test "view: for random services, paths and times, restore, ls and diff agree with plain copies of the tree" {
    holds 1
}

@test "view: they also do where the rest of the host has what no service has" {
    holds_with_rest 2
}

# bats test_tags=long
@test "view: they do for further seeds" {
    holds {3..8}
    holds_with_rest {9..14}
}

@test "view: a directory comes back from all backups, and a path in one backup comes as it does by name" {
    make_server
    back_up_server
    inside host 'rm -r /var/www/* /etc/web; echo bad >>/etc/crontab'

    run -0 --separate-stderr inside host 'cx-restore run --path /etc'
    validate_schema cx-restore-run
    assert_json '[(.ids | length), .lacking_count, .started, [.left_out[].name]]' '[2,0,false,["*.iso"]]'
    assert_json .replaced '["/etc/crontab"]'
    assert_equal "$(cat host/etc/{crontab,web/web.conf} | xargs)" "host/etc/crontab host/etc/web/web.conf"

    run -0 --separate-stderr inside host 'cx-restore run --path /var/www'
    assert_json '[.ids[] | test("-web-(full|incremental)")]' '[true]'
    [[ -s host/var/www/site/index.html ]]
    assert_equal "$(cx-backup ls --path /var/www)" "$(cx-backup ls --path /var/www --name web)"
    assert_equal "$(cx-backup dump '/*/web.conf')" host/etc/web/web.conf

    # Another machine has neither the key for names nor the host's own notes.
    run -0 --separate-stderr cx-backup ls --path /etc --config /dev/null --repo repo --cluster prod --node-id web-1 --identity etc/backup/identity.txt
    assert_equal "$(jq -r .path <<<"$output" | grep ^etc/web | xargs)" "etc/web etc/web/web.conf"
}

@test "view: a directory that the newest backups lack comes from the last time that it was there, with all its parts" {
    mkdir -p src/old/{own,inner}
    touch src/old/{own/a,inner/b}
    echo "backup: {paths: [$PWD/src], exclude: [$PWD/src/old/inner]}" >etc/services/outer.yaml
    echo "backup: {paths: [$PWD/src/old/inner]}" >etc/services/inner.yaml
    cx-backup create --service inner
    cx-backup create --service outer
    rm -r src/old etc/services/inner.yaml
    echo "backup: {paths: [$PWD/src]}" >etc/services/outer.yaml
    cx-backup create --service outer

    cx-restore run --path "$PWD/src"
    [[ ! -e src/old ]]
    run -66 cx-restore run --latest --path "$PWD/src/old"
    cx-restore run --path "$PWD/src/old"
    ls src/old/{own/a,inner/b}
}

@test "view: a hard link keeps its content when a newer backup decides about the file's first name" {
    mkdir src/{inner,outer}
    echo old >src/inner/file
    ln src/inner/file src/outer/one
    ln src/inner/file src/outer/two
    save
    rm src/inner/file
    echo new >src/inner/file
    cx-backup create --path src/inner
    cx-restore run --path "$PWD/src" --target out
    cd "out/$PWD/src"
    assert_equal "$(cat inner/file outer/{one,two} | xargs)" "new old old"
    [[ outer/one -ef outer/two ]]
}

@test "view: a service that names its directory by a link comes back by that name, and the real name leads there" {
    make_server
    mkdir host/srv
    mv host/var/www host/srv/www
    ln -s ../srv/www host/var/www
    back_up_server
    rm -r host/srv/www/site

    run -1 --separate-stderr inside host 'cx-restore run --path /srv'
    assert_json '.left_out[0] | [.name, .command]' '["/srv/www","sudo caxton restore --path /var/www"]'
    inside host 'cx-restore run --path /var/www'
    [[ -L host/var/www && -s host/srv/www/site/index.html ]]
}

@test "view: a package's file that is missing or changed, and a dumped database, end a restore with 1 and their commands" {
    make_server
    make_package tool 1
    { dpkg-deb --field packages/tool.deb && echo "Filename: ./tool.deb"; } >packages/Packages
    echo "deb [trusted=yes] file:$PWD/packages ./" >host/etc/apt/sources.list
    inside host "apt-get update -qq; dpkg --install $PWD/packages/tool.deb; rm /etc/tool/removed; echo ours >/opt/tool/edited" >&2
    back_up_server
    inside host 'cx-restore run --path /etc/tool; cx-restore run --path /opt'

    echo >>host/var/lib/dpkg/status
    run -0 --separate-stderr inside host 'cx-restore run --path /var/lib'
    assert_json '[.replaced, .left_out[0].name]' '[[],"/var/lib/dpkg"]'

    inside host 'rm /opt/tool/{link,edited}; echo bad >/opt/tool/same'
    run -1 --separate-stderr inside host 'cx-restore run --path /opt/tool'
    assert_json '[.lacking_count, .left_out[0].name, .left_out[0].command]' '[1,"/opt/tool/link","sudo apt reinstall tool"]'
    assert_equal "$(cat host/opt/tool/edited)" ours
    run -66 inside host 'cx-restore run --path /opt/tool/same'
    assert_output --partial 'apt reinstall tool'

    # The host's own note stands for that of the newest backup. The journey first-week has a real database.
    jq '.dumped = [{path: "/var/lib/db", service: "db"}]' data-services/rest-of-host.host.json >note
    touch -r data-services/rest-of-host.host.json note
    mv note data-services/rest-of-host.host.json
    run -1 --separate-stderr inside host 'cx-restore run --path /var/lib --at today --dry-run'
    assert_json '.left_out[0] | [.name, .command]' '["/var/lib/db","sudo caxton restore --service db --at today"]'
}

@test "view: a restore writes neither to a running database nor to the node, unless the path is the node's" {
    local server id
    mkdir -p src/db/base
    echo 17 | tee src/db/{PG_VERSION,base/1,pg_hba.conf}
    mv data src/data
    sed -i "s,^data_dir: .*,data_dir: $PWD/src/data," etc/config.yaml
    id=$(save)
    echo later | tee src/{a,db/{base/1,pg_hba.conf},data/audit.log}
    cp /bin/sleep postgres
    env -C src/db "$PWD/postgres" 60 3>&- &
    server=$!
    wait_until 5 grep -qx postgres "/proc/$server/comm"

    # A node that runs has this lock, and a restore that needs it stopped fails.
    run -1 --separate-stderr flock src/data/node.lock cx-restore run --path "$PWD/src"
    assert_json '[.left_out[] | [.name, has("command")]]' "[[\"$PWD/src/db\",true],[\"$PWD/src/data\",false]]"
    run -1 --separate-stderr cx-restore run --path "$PWD/src/db/base/1"
    assert_json .changed false
    run -1 cx-restore run --path "$PWD/src/*/base"
    rm src/db/PG_VERSION
    run -1 --separate-stderr cx-restore run "$id" --path "$PWD/src/db"
    assert_json '.left_out[0].command' "sudo caxton restore $id --path $PWD/src/db"
    cx-restore run --path "$PWD/src/db/pg_hba.conf"
    assert_equal "$(cat src/{a,db/{base/1,pg_hba.conf},data/audit.log} | xargs)" "first later 17 later"

    kill "$server"
    wait "$server" || true
    cx-restore run --path "$PWD/src/db"
    cx-restore run --path "$PWD/src/data"
    assert_equal "$(cat src/{db/base/1,data/audit.log} | xargs)" "17 state"
}

@test "view: an older backup that is a part of a restore is named with its time, and keeps the old files if it is incomplete" {
    need faketime
    mkdir src/{one,two}
    echo saved | tee src/{one,two}/file
    echo "backup: {paths: [$PWD/src/one, $PWD/src/gone]}" >etc/services/one.yaml
    run -1 faketime '3 days ago' cx-backup create --service one
    cx-backup create --path src/two
    echo later | tee src/{one,two}/file

    run -1 --separate-stderr cx-restore run --path "$PWD/src" --discard-old
    assert_json '[.missing_count, .discarded]' '[1,0]'
    [[ $stderr == *"$(jq -r '.ids[1]' <<<"$output")"* ]]
}

@test "diff: a terminal gets the changes of the whole host on one screen, and the changed lines of one file" {
    make_server
    cx-backup create --no-services
    back_up_server
    printf 'listen 81;\n\033[2J\n' >>host/etc/web/web.conf
    echo 'guest:x:4711:4711::/:/bin/sh' >>host/etc/passwd
    mkdir -p host/var/{www/blog,lib/sessions} host/home/ada
    touch host/var/www/blog/{1..30} host/var/lib/sessions/{1..300} host/etc/cron{1..20} host/home/ada/notes
    make_package tool 1
    inside host "dpkg --install $PWD/packages/tool.deb" >&2
    echo later >>data/audit.log
    cx-backup create --no-services
    back_up_server

    at_terminal 'cx-backup diff'
    assert_output --regexp 'packages +\+tool.accounts +\+guest.*M /etc/web/web.conf.*\+ /var/www/blog/ +30 in it'
    refute_output --partial audit.log
    (($(wc -l <<<"$output") < 24))
    at_terminal 'cx-backup diff --path /etc/web/web.conf'
    assert_output --partial $' host/etc/web/web.conf\n+listen 81;\n'
    refute_output --partial $'\033'

    run -0 --separate-stderr cx-backup diff
    validate_schema cx-backup-diff
    assert_json '[.host.packages.added, (.changed | map(.path | select(startswith("etc/"))))]' '[["tool"],["etc/passwd","etc/web/web.conf"]]'
    run -0 --separate-stderr cx-backup diff --no-services
    assert_json '[.changed[].path]' '["audit.log"]'
}

@test "view: backups for an earlier key are not taken for empty ones, and each command names the kit once" {
    local name command before
    need age-keygen
    for name in web web shop; do save --name "$name"; done
    before=$(cx-backup list | jq -r '[.backups[].created_at] | max')
    rm etc/backup/identity.txt
    (umask 077 && age-keygen -o etc/backup/identity.txt)
    age-keygen -y etc/backup/identity.txt >etc/backup/recipients.txt
    for name in web shop; do save --name "$name"; done

    for command in "cx-backup diff --at $before --path" "cx-restore run --at $before --path" "cx-backup find"; do
        run ! bash -c "$command $PWD/src"
        assert_output --partial " --kit FILE"
        (($(grep -c "can't be searched:.*identity" <<<"$output") <= 1))
    done
}

@test "view: a restore says when it can't have helped: the path leads through a link, or the backup has the damage" {
    mkdir src/1.3
    echo good >src/1.3/app
    ln -s 1.3 src/current
    save
    run -66 cx-restore run --path "$PWD/src/current/app"
    assert_output --partial "caxton restore --path $PWD/src/1.3/app"
    run -66 cx-restore run --path "$PWD/src/current/app" --at today
    assert_output --partial "caxton restore --path $PWD/src/current --at"
    run -0 cx-restore run --path "$PWD/src/1.3"
    assert_output --partial --at

    # What a restore has put aside would come back with the next one.
    echo bad >src/1.3/app
    run -0 --separate-stderr cx-restore run --path "$PWD/src/1.3/a*"
    [[ $(jq -r .previous <<<"$output") == "$PWD"/src/* ]]
    save
    run -0 cx-backup ls --path "$PWD/src"
    refute_output --partial .cx-restore
}
