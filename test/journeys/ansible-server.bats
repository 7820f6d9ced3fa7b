#!/usr/bin/env bats
# One hand-built server with PostgreSQL and nginx is set up by the play of doc/ansible.md. It is lost, and comes back by the kit that the
# play has fetched, on an image whose own user has the number of ops.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets output
# bats file_tags=long

load servers
load ansible

setup_file() {
    need ansible-playbook
    begin_servers
    begin_controller
    start_hook
    new_bare_machine node-1 ops
    start_sshd node-1
    put_off_timers node-1
    on node-1 bash -ec 'DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends python3 nginx postgresql
        echo "127.0.0.1 shop.example.org" >>/etc/hosts
        echo "server { listen 80; server_name shop.example.org; root /var/www/html; }" >/etc/nginx/conf.d/shop.conf
        echo shop >/var/www/html/index.html
        systemctl reload nginx
        install -D -m 644 -o ops /dev/stdin /srv/files/note <<<precious
        echo "in no service file" >/opt/rest' >&2
    sql node-1 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS number'
    write_settings '/web-[23]/d; s/web-1/node-1/'
}

sql() { # NAME STATEMENT
    on "$1" runuser -u postgres -- psql --quiet --no-align --tuples-only --command "$2"
}

list_services() {
    (cd "$MACHINES/node-1/var/lib/caxton-settings/current/services" && echo *)
}

list_data() { # NAME
    sql "$1" 'SELECT count(*), sum(number) FROM orders'
    on "$1" bash -ec 'cat /srv/files/note /opt/rest; stat -c "%U %u" /srv/files/note; curl -sS --fail -H "Host: shop.example.org" http://127.0.0.1/'
}

@test "ansible: the play fails without a storage" {
    play -e cx_settings=

    assert_failure
    assert_output --partial "Name a storage off the host"
}

@test "ansible: the play saves the rest and the dumps, watches the site, closes the ports, and moves the kit to the controller" {
    verbosity=3 play

    assert_success
    refute_output --partial "$(<"$CONTROLLER/kit-passphrase")"
    assert_equal "$(list_services)" "files.yaml nginx.yaml postgresql.yaml rest-of-host.yaml websites.yaml"
    on node-1 caxton backup find /opt/rest
    assert_equal "$(stat -c %a "$CLUSTER"/recovery-kit*)" 600
    assert_equal "$(on node-1 find /root /home /etc /tmp /var/tmp -name '*.age*')" ""
    assert_equal "$(on node-1 jq -r .state /etc/caxton/config.yaml.ports)" closed
}

@test "ansible: a later run keeps a heartbeat that setup has added, and does not bring a removed service back" {
    as_user node-1 "echo $HOOK/beat >beat; sudo caxton setup --yes --heartbeat-file beat
        caxton config pull settings; rm settings/services/nginx.yaml; caxton config apply settings" >&2

    play

    assert_success
    assert_output --partial cx_overwrite=policies/alerts.yaml
    grep heartbeat "$MACHINES/node-1/var/lib/caxton-settings/current/policies/alerts.yaml"
    assert_equal "$(list_services)" "files.yaml postgresql.yaml rest-of-host.yaml websites.yaml"
    play
    assert_unchanged 1
    play --check
    assert_unchanged 1
}

@test "ansible: a storage on the host's own disk fails the play, and a new storage gets a new kit" {
    cp "$CLUSTER/settings/policies/backup.yaml" "$BATS_TEST_TMPDIR"
    echo 'backup: {destinations: [{type: local, path: /backup/caxton}]}' >"$CLUSTER/settings/policies/backup.yaml"
    play -e cx_kit_passphrase_file=
    assert_failure
    assert_output --partial "no backup would leave this host"

    sed 's/path: caxton/path: second/' "$BATS_TEST_TMPDIR/backup.yaml" >"$CLUSTER/settings/policies/backup.yaml"
    play

    assert_success
    assert_equal "$(find "$CLUSTER" -name 'recovery-kit*' | wc -l)" 2
}

@test "ansible: the lost server comes back with the same data, by the kit of the controller" {
    local before
    sql node-1 'INSERT INTO orders VALUES (424242)'
    before=$(list_data node-1)
    on node-1 caxton backup now >&2
    power_off node-1
    cp "$CLUSTER/recovery-kit.age" "$BATS_FILE_TMPDIR/kit"
    take_new_host
    as_admin 'cat >passphrase' <"$CONTROLLER/kit-passphrase"

    run as_admin 'sudo caxton recover --kit recovery-kit.age --passphrase-file passphrase --yes' </dev/null

    assert_success
    assert_equal "$(list_data node-2)" "$before"
    assert_equal "$(on node-2 cat /etc/hostname)" node-1
}
