#!/usr/bin/env bats
# The errors that visitors get: the access logs that a configuration of nginx names, for the command and for the daemon.

load common

setup() {
    logs=$BATS_TEST_TMPDIR/logs
    mkdir "$logs" "$BATS_TEST_TMPDIR/web"
    printf '#!/bin/sh\necho "configure arguments: --conf-path=%s" >&2\n' "$logs/nginx.conf" >"$BATS_TEST_TMPDIR/web/nginx"
    chmod +x "$BATS_TEST_TMPDIR/web/nginx"
    PATH=$BATS_TEST_TMPDIR/web:$PATH
    cat >"$logs/nginx.conf" <<END
stream { access_log $logs/stream.log; server { listen 1; } }
http {
    server { server_name shop.test www.shop.test; access_log $logs/shop.log; location /x { access_log off; } }
    server { server_name blog.test; }
    server { server_name wiki.test; }
    server { server_name odd.test; access_log "$logs/odd.log" odd; }
    server { server_name far.test; access_log syslog:server=unix:/dev/log; }
    access_log $logs/access.log;
}
END
    touch "$logs"/{shop,access,odd}.log
}

# visit LOG COUNT STATUS PATH [AGENT [TIME]]
visit() {
    local line
    line="192.0.2.${3:0:1} - - [$(LC_ALL=C date -d "${6:-now}" '+%d/%b/%Y:%T %z')] \"GET $4 HTTP/1.1\" $3 5 \"-\" \"${5:-Firefox}\""
    LINE=$line awk -v count="$2" 'BEGIN { while (count--) print ENVIRON["LINE"] }' >>"$logs/$1"
}

@test "visitors counts the recent answers of each site or shared log, and says what it can't read" {
    truncate -s 20G "$logs/shop.log.1"
    visit shop.log.1 9000 500 /old Firefox '1 hour ago'
    visit shop.log.1 1000 500 '/cart?token=secret'
    visit shop.log 9000 200 /
    visit shop.log 7 500 / cx/0.6.0
    visit access.log 2 502 $'/\e[2J`id`'
    echo 'some other format' >"$logs/odd.log"
    run -0 --separate-stderr cx-health visitors WWW.shop.test:443/cart
    assert_json '.sites[] | [.site, .requests, .errors, .error_percent == 10, .failing_path, .clients[0].address, .complete]' \
        '["shop.test",10000,1000,true,"/cart","192.0.2.2",true]'
    run -0 --separate-stderr cx-health visitors --since 2h
    validate_schema cx-health-visitors
    assert_json '.sites[] | select(.site == "shop.test") | .failing_path' /old
    assert_json '.sites[] | select(.shared) | [.sites, .failing_path]' '[["blog.test","wiki.test"],"/%1B%5B2J%60id%60"]'
    assert_json '[.notes[] | select(test("far.test|odd.log|stream"))] | length' 2
    run --separate-stderr cx-health visitors far.test
    assert_error not_found
}

@test "visitors follows no link of another user, and waits for no pipe" {
    ((EUID == 0)) || skip "needs root"
    visit secret 1 500 /secret
    ln -sf secret "$logs/shop.log"
    rm "$logs/odd.log"
    mkfifo "$logs/odd.log"
    run -0 --separate-stderr cx-health visitors
    assert_output --partial /secret
    chown -h nobody "$logs/shop.log"
    run -0 --separate-stderr cx-health visitors
    refute_output --partial /secret
}
