#!/usr/bin/env bats
# A restore of a path that was a link, and of directories whose owner has renamed root's closed ones.
# shellcheck disable=SC2154 # variables of bats and common.bash
# bats file_tags=default

load common
load backup-host

setup() {
    make_host
    set_policy
    SRV=$(pwd -P)/srv
    mkdir -p srv/{shop/releases/1,www}
    echo one >srv/shop/releases/1/index
    ln -s releases/1 srv/shop/current
    ln -s "$SRV/shop/current" srv/www/shop
    echo "backup: {paths: [$SRV]}" >etc/services/sites.yaml
}

back_up() {
    cx-backup create --quiet --service sites >/dev/null
}

@test "a link comes back with what it led to, also through another link, and both are taken back" {
    back_up
    mv srv/shop/releases/{1,2}
    echo two >srv/shop/releases/2/index
    ln -sfn releases/2 srv/shop/current

    run -0 --separate-stderr cx-restore run --path "$SRV/www/shop/" --exact
    validate_schema cx-restore-run
    assert_equal "$(<srv/www/shop/index)" one

    cx-restore run --take-back "$(jq -r '.take_back / " " | last' <<<"$output")"
    assert_equal "$(<srv/www/shop/index) $(ls srv/shop/releases)" "two 2"
}

@test "damage behind a link is repaired, and a directory in the link's place needs --exact" {
    back_up
    echo damaged >srv/shop/releases/1/index
    cx-restore run --path "$SRV/shop/current"
    assert_equal "$(<srv/shop/current/index)" one

    rm srv/shop/current
    mv srv/shop/{releases/1,current}
    run -73 cx-restore run --path "$SRV/shop/current"
    assert_output --partial --exact
    cx-restore run --path "$SRV/shop/current" --exact
    assert_equal "$(readlink srv/shop/current) $(<srv/shop/current/index)" "releases/1 one"
}

@test "a link to a directory that no backup has makes the exit status 1" {
    mkdir elsewhere
    ln -s "$(pwd -P)/elsewhere" srv/www/files
    back_up

    run -1 --separate-stderr cx-restore run --path "$SRV/www/files"
    assert_json '.left_out[0].name' "$(pwd -P)/elsewhere"
}

@test "a user's link does not choose what root restores" {
    ((EUID == 0)) || skip "needs root"
    chown -h nobody srv/www/shop
    back_up
    echo later >srv/shop/releases/1/index

    run -1 --separate-stderr cx-restore run --path "$SRV/www/shop"
    assert_json '.left_out[0].command | endswith("/shop/current")' true
    assert_equal "$(<srv/shop/current/index)" later
}

# make_site: nobody's, with root's closed directory tls and root's closed file .env in it.
make_site() {
    ((EUID == 0)) || skip "needs root"
    install -d -o nobody srv/site srv/site/uploads
    install -m 644 -o nobody /dev/stdin srv/site/notes <<<notes
    install -d -m 700 srv/site/tls
    install -m 644 /dev/stdin srv/site/tls/key <<<secret
    install -m 600 /dev/stdin srv/site/.env <<<secret
    back_up
}

# list_open_secrets: the files with root's secret that nobody can read from within the site.
list_open_secrets() {
    (cd srv/site && setpriv --reuid nobody --regid nogroup --clear-groups grep -rls secret .) || true
}

@test "root's closed directory is not given away under the name of the user's" {
    local way
    make_site
    for way in "--path $SRV/site" "--path $SRV/site/uploads" "--service sites" "--path $SRV/site --target /"; do
        rm -r srv/site/uploads
        mv srv/site/{tls,uploads}
        # shellcheck disable=SC2086 # several words
        run -0 cx-restore run $way
        assert_equal "$way: $(list_open_secrets) $(stat -c %U srv/site/uploads)" "$way:  nobody"
        cx-restore run --path "$SRV/site/tls"
    done
}

@test "a take-back gives a user's mode and owner to no file of root's that has taken the name" {
    local id
    make_site
    chmod 600 srv/site/notes
    id=$(cx-restore run --path "$SRV/site" --exact | jq -r '.take_back / " " | last')
    mv srv/site/{.env,notes}
    mv repo away
    run -1 cx-restore run --take-back "$id" --partial
    assert_equal "$(list_open_secrets)" ""
}
