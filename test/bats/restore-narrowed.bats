#!/usr/bin/env bats
# A restore of one database fetches only its own part of a dump. The loader is a stand-in that keeps what it gets.
# bats file_tags=default
# shellcheck disable=SC2016,SC2154 # the quotes of SQL; variables of backup-host.bash

load common
load backup-host

setup() {
    make_host
    mkdir -p bin/services
    printf '#!/bin/sh\ncat >>%s/loaded\n' "$PWD" >bin/services/load-postgresql
    chmod +x bin/services/load-postgresql
}

# print_rows NAME FORMAT: 1.6 MB.
print_rows() { seq --format "${2/NAME/$1}" 100000; }

# The function looks like the start of another database, and like rows.
print_postgresql() {
    local name
    printf '%s\n' -- '-- PostgreSQL database cluster dump'
    for name in "$@"; do
        printf '%s\n' '-- PostgreSQL database dump' "CREATE DATABASE $name WITH TEMPLATE = template0;" "\\connect $name" 'CREATE TABLE t (a text);' \
            'CREATE FUNCTION f() AS $_$' 'CREATE DATABASE other WITH TEMPLATE = template0;' 'COPY t (a) FROM stdin;' '$_$;' 'COPY t (a) FROM stdin;'
        print_rows "${name//\"/}" "NAME's row %g"
        printf '%s\n' 'CREATE DATABASE other;' '\\.' '\.' '-- PostgreSQL database dump complete'
    done
    echo '-- PostgreSQL database cluster dump complete'
}

print_mariadb() {
    local name
    echo '-- cx dump of MariaDB, format 1'
    for name in "${@//\"/}"; do
        printf '%s\n' "/*!40000 DROP DATABASE IF EXISTS \`$name\`*/;" "CREATE DATABASE \`$name\`;" "USE \`$name\`;" \
            '-- Table structure for table `t`' 'DELIMITER ;;' 'USE `other`;' 'END;;' 'DELIMITER ;' 'INSERT INTO `t` VALUES'
        print_rows "$name" "('NAME row %g'),"
        echo "('last');"
    done
    printf '%s\n' 'USE mysql;' '-- Dump completed'
}

@test "cx-restore --database: loads what the whole dump would give, and fetches no rows of the other databases" {
    local kind name size
    for kind in postgresql mariadb; do
        "print_$kind" blog shop '"my-wiki"' '"odd name"' >dump
        size=$(wc -c <dump)
        jq -n --arg user "$(id -un)" --arg here "$PWD" '{$user,
            backup: {streams: {"all.sql": {save: ["cat", "\($here)/dump"], load: ["\($here)/bin/services/load-postgresql"], unit: []}}}}' >"etc/services/$kind.yaml"
        cx-backup create --quiet --service "$kind" --repo "$repo" >/dev/null
        cx-backup dump --repo "$repo" --name "$kind" --component streams all.sql | cmp - dump

        for name in shop my-wiki 'odd name'; do
            : >loaded
            run -0 --separate-stderr cx-restore run --repo "$repo" --service "$kind" --database "$name" --as copy
            "$CX_ROOT/share/services/pick-database" "$name" copy <dump | cmp - loaded
            (($(grep -c "$name.* row " loaded) == 100000))
            assert_json ".fetched_bytes < $size * 0.6" true # a name with a blank is in no list
        done
        run -66 cx-restore run --repo "$repo" --service "$kind" --database other --as copy
        assert_output --partial 'blog, shop, my-wiki, odd name'
    done
}
