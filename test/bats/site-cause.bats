#!/usr/bin/env bats
# The rules by which service-down judges a site, on evidence of real servers. test/journeys/site-causes.bats gathers it, too.
# shellcheck disable=SC2016 # jq has its own variables
# bats file_tags=default

load common

# judge ERROR [CHANGES]: nginx has logged ERROR for a site of PHP-FPM. CHANGES is a filter for the other facts.
judge() {
    run -0 jq -nc -L "$CX_ROOT/libexec/lib/jq" --arg error "$1" 'include "site_cause";
        {name: "php.service", unit: "php.service", pool: "www", logs: ["/var/log/php.log"]} as $php
        | {server: "nginx.service", root: "/var/www/shop", addresses: ["/run/php.sock"], listens: true, waiting: 0, programs: [$php],
           logs: [{file: "/var/log/nginx/error.log", is_shared: true}]}
        | describe_site({site: "shop.test", since: 1799000000, has_worked: true, zone: "+0000", symptom: "answers 500",
            programs: [$php + {owner: "php.service", state: "running", lines: [], paths: [], descriptors: []}],
            logs: [{file: "/var/log/nginx/error.log", lines: ["2027/01/05 04:00:00 [error] 7#7: *9 \($error), client: 10.0.0.9, server: shop.test, request: \"GET / HTTP/1.1\""]}],
            processes: "", sockets: "", waits: "", files: "", visitors: [], diff: [], clients: []} | '"${2:-.})"
}

pool_is_full='.logs += [{file: "/var/log/php.log", lines: ["[05-Jan-2027 04:00:01] WARNING: [pool www] server reached pm.max_children setting (5)"]}]'

@test "site cause: the advice leads to the denied path, and to the log that has PHP's error" {
    judge 'FastCGI sent in stderr: "PHP message: PHP Warning:  fopen(/var/www/shop/day.log): Permission denied in /var/www/shop/index.php:1"'
    assert_json '[.cause, (.advice[] | sub(".*: sudo "; ""))]' '["permissions","namei -l /var/www/shop/day.log","tail -n 50 /var/log/nginx/error.log"]'
}

@test "site cause: a deploy is shown with the site's own error, not with that of a pool that sites share" {
    judge 'PHP Parse error in /var/www/shop/index.php' "$pool_is_full"' | .files = "1799000100 /var/www/shop/index.php"'
    assert_json '[.cause, (.text | endswith("Parse error in /var/www/shop/index.php"))]' '["deploy",true]'
}

@test "site cause: a file with which PHP has worked is no bad deploy, although PHP was restarted since" {
    judge 'PHP Warning: Permission denied in /var/www/shop/index.php' '.programs[0].started = 1799000100 | .files = "1798999000 /var/www/shop/index.php"'
    assert_json .cause permissions
}

@test "site cause: a lock in a container's PostgreSQL is the cause only for a site that is connected to it" {
    local lock='.symptom = "answers 504" | .waits = "PostgreSQL docker,ab,db,999:999,5544,shop 31 shop - 29 40 idle in transaction"
        | .processes = "/proc/5/cgroup:0::/system.slice/php.service"'
    judge 'upstream timed out' "$lock"' | .sockets = "tcp 0 0 127.0.0.1:4001 127.0.0.1:5544 pid=5"'
    assert_json '[.cause, .restart, (.advice[0] | test("sudo docker exec --user 999:999 db psql -X -U shop .*backend.29."))]' '["locked",[],true]'
    judge 'upstream timed out' "$lock"' | .sockets = "tcp 0 0 127.0.0.1:4001 127.0.0.1:5432 pid=5"'
    assert_json .cause unknown
}

@test "site cause: nginx that refuses its settings is not restarted before they are mended" {
    judge 'upstream timed out' '.programs += [{name: "nginx.service", unit: "nginx.service", state: "failed", paths: [], descriptors: [], triggers: [],
        lines: ["2027/01/05 04:20:48 [emerg] 5#5: cannot load certificate", "nginx: configuration file /etc/nginx/nginx.conf test failed"]}]'
    assert_json '[.cause, .restart, (.text | endswith("cannot load certificate")), (.advice[0] | endswith("systemctl restart nginx.service"))]' '["bad_settings",[],true,true]'
}

@test "site cause: busy workers are shown with the server that they wait for" {
    judge 'upstream timed out' "$pool_is_full"' | .processes = "/proc/5/cgroup:0::/system.slice/php.service"
        | .sockets = ([range(3) | "tcp 0 0 10.0.0.1:400\(.) 192.0.2.7:443 users:((\"php\",pid=5,fd=\(.)))"] | join("\n"))'
    assert_json '[.cause, (.text | contains("3 connections to 192.0.2.7:443"))]' '["workers",true]'
}

@test "site cause: a database without a free connection is shown with the program that holds most, by TCP or by a socket" {
    run -0 jq -nc -L "$CX_ROOT/libexec/lib/jq" 'include "site_cause"; busiest_client($ARGS.positional[:4] | join("\n"); $ARGS.positional[4:] | join("\n"))' --args \
        /proc/1/comm:mariadbd /proc/2/comm:report /proc/2/cgroup:0::/system.slice/cron.service /proc/3/comm:journal \
        'tcp 0 0 [::ffff:127.0.0.1]:3306 [::ffff:127.0.0.1]:4001 pid=1' 'tcp 0 0 127.0.0.1:4001 127.0.0.1:3306 pid=2' \
        'u_str 0 0 /run/mysqld/mysqld.sock 71 * 72 pid=1' 'u_str 0 0 * 72 * 71 pid=2' \
        'u_str 0 0 * 81 * 82 pid=1' 'u_str 0 0 /run/journal 82 * 81 pid=3' 'tcp 0 0 10.0.0.1:3306 10.0.0.9:4002 pid=1'
    judge 'SQLSTATE[HY000] [1040] Too many connections' ".clients = [$output]"
    assert_json '[.cause, .restart, (.text | contains("report in cron.service holds 2 of the 3")), (.advice[0] | endswith(" 2"))]' '["database",[],true,true]'
}
