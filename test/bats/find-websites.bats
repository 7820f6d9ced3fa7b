#!/usr/bin/env bats
# The search for the sites of nginx and Apache, on an /etc of the test's own. test/journeys/new-sites.bats has running servers.
# shellcheck disable=SC2016 # the variables of nginx and Apache

load common

setup() {
    need nginx bwrap
    need_sandbox
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p etc/{alternatives,nginx/{sites-enabled,snippets},apache2/sites-enabled} run/apache2 app closed
    cp /etc/{passwd,group} etc
}

find_websites() {
    run --separate-stderr timeout 60 bwrap --dev-bind / / --bind etc /etc --ro-bind /etc/alternatives /etc/alternatives --bind run /run \
        "$CX_ROOT/libexec/lib/find-websites" "$@"
}

use_nginx() {
    touch run/nginx.pid
    echo "error_log $PWD/closed/error.log; events {} http { include /etc/nginx/conf.d/*.conf; include sites-enabled/*; }" >etc/nginx/nginx.conf
}

@test "websites: nginx's sites are found through links and includes, and what an application's file orders is not done" {
    use_nginx
    echo 'fastcgi_pass unix:/run/App.sock;' >"etc/nginx/snippets/the app.conf"
    printf '%s\r\n' 'server { # server_name not.example;' '  listen [::]:8443; server_name "Shop.example"' '    www.shop.example _;' \
        "  access_log $PWD/closed/marker; client_body_temp_path $PWD/closed/bodies;" \
        '  location ~ \.php$ { include "snippets/the app.conf"; } }' >app/nginx.conf
    ln -s "$PWD/app/nginx.conf" etc/nginx/sites-enabled/app
    echo 'server { listen 8081; server_name pool.example; location / { proxy_pass http://pool; } } upstream pool { server 127.0.0.1:3000; }' \
        >etc/nginx/sites-enabled/pool
    find_websites
    assert_success
    assert_output $'shop.example 8443 /run/App.sock\nwww.shop.example 8443 /run/App.sock\npool.example 8081 127.0.0.1:3000'
    assert_equal "$(ls closed)" ""
}

@test "websites: a pipe, a device and a command in an include stay unused, and a file that includes itself is a failure" {
    use_nginx
    mkfifo app/pipe
    echo "include $PWD/app/pipe; include /dev/zero; include \$(touch $PWD/closed/ran)*; server { server_name a.example; }" >etc/nginx/sites-enabled/a
    find_websites
    assert_success
    assert_output "a.example 80"
    assert_equal "$(ls closed)" ""

    echo 'include sites-enabled/*; include sites-enabled/*;' >etc/nginx/sites-enabled/circle
    find_websites
    assert_failure 1
}

@test "websites: Apache's sites are found with its variables and macros, but not those of a module that it lacks" {
    touch run/apache2/apache2.pid
    printf '%s\n' 'ServerName main.example' 'LoadModule proxy_module /no/such/mod_proxy.so' 'Define DOMAIN example' \
        'IncludeOptional none/*.conf' 'Include sites-enabled/' >etc/apache2/apache2.conf
    cat >etc/apache2/sites-enabled/sites.conf <<'END'
<VirtualHost *:80>
    #ServerName not.example
</VirtualHost>
<IfModule mod_proxy.c>
    <virtualhost 192.0.2.1:8090 [::1]:8091>
        servername http://crm.${DOMAIN}:8090
        ServerAlias *.crm.example \
            "www.crm.example"
        ProxyPass /static !
        ProxyPass / http://127.0.0.1:3003/
    </virtualhost>
</IfModule>
<IfModule ssl_module>
    <IfModule !mod_other.c>
    </IfModule>
    <VirtualHost *:443>
        ServerName unserved.example
    </VirtualHost>
</IfModule>
<Macro Site $name $socket>
    <VirtualHost *:80>
        ServerName ${name}.example
        SetHandler "proxy:unix:$socket|fcgi://localhost"
    </VirtualHost>
</Macro>
Use Site blog /run/blog.sock
END
    find_websites
    assert_success
    assert_output "$(printf '%s\n' 'main.example 80' {crm,www.crm}.example\ {8090,8091}\ 127.0.0.1:3003 'blog.example 80 /run/blog.sock')"
}

@test "websites: --listen names the address of a site that has only one" {
    use_nginx
    echo 'server { listen 192.0.2.1; listen [::1]:443 ssl; listen [::]:81; listen 0.0.0.0:82; listen 83; server_name a.example; }
        server { server_name b.example; }' >etc/nginx/sites-enabled/a
    find_websites --listen
    assert_output "$(printf 'a.example %s\n' 192.0.2.1:80 '[::1]:443' '*:81' '*:82' '*:83')"$'\nb.example *:80'
}
