#!/usr/bin/env bats
# A bad deploy is undone with one command, and that is taken back: for Python with PostgreSQL, PHP with MariaDB, and SQLite in a
# unit and in a container. No confirmed write is lost on the way, and no boot serves the data of a restore that was cut off.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of terminal.bash
# bats file_tags=long

load journey
load terminal
load compose

# The shop keeps its code and its connection, and a socket starts it. Its worker knows only the database.
install_shop() {
    on node-1 install -D /dev/stdin /srv/shop/app.py <<'END'
import http.server, socket, subprocess
QUERY = "SELECT name FROM products ORDER BY 1"
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        done = subprocess.run(["psql", "-XAt", "shop", "-c", QUERY], capture_output=True)
        self.send_response(500 if done.returncode else 200)
        self.end_headers()
        self.wfile.write(done.stdout)
server = http.server.HTTPServer(("", 0), Page, bind_and_activate=False)
server.socket = socket.socket(fileno=3)
server.serve_forever()
END
    on node-1 bash -ec 'cd /etc/systemd/system; useradd shop; echo same >/srv/shop/style; echo old >/srv/shop/gone
        printf "[Socket]\nListenStream=127.0.0.1:8001\n" >shop.socket
        printf "[Service]\nUser=shop\nExecStart=python3 /srv/shop/app.py\n" >shop.service
        printf "[Service]\nUser=shop\nExecStart=sh -c \"sleep infinity | psql shop\"\n" >worker.service
        printf "[Service]\nUser=shop\nExecStart=sh -c \"sleep infinity | psql postgres\"\n" >other.service
        cd /; runuser -u postgres -- psql -q -c "CREATE ROLE shop LOGIN" -c "CREATE DATABASE shop OWNER shop"
        runuser -u shop -- psql -q -c "CREATE TABLE products AS SELECT unnest(ARRAY[\$\$hat\$\$, \$\$sock\$\$]) AS name"
        for unit in shop.socket shop.service worker.service; do printf "[Install]\nWantedBy=multi-user.target\n" >>/etc/systemd/system/$unit; done
        systemctl enable --quiet --now shop.socket shop worker; systemctl start other'
}

# PHP never looks at a file again once it has compiled it.
install_blog() {
    on node-1 install -D -m 644 /dev/stdin /srv/blog/index.php <<<'<?php
        echo (new mysqli("localhost", "www-data", "", "blog"))->query("SELECT title FROM posts")->fetch_row()[0], "\n";'
    on node-1 bash -ec 'echo Listen 127.0.0.1:8002 >/etc/apache2/ports.conf
        printf "DocumentRoot /srv/blog\n<Directory /srv/blog>\nRequire all granted\n</Directory>\n" >/etc/apache2/sites-available/000-default.conf
        printf "opcache.validate_timestamps=0\nopcache.file_update_protection=0\n" >"$(echo /etc/php/*/apache2/conf.d)/99-cache.ini"
        mariadb -e "CREATE DATABASE blog; CREATE TABLE blog.posts AS SELECT \"hello\" AS title;
            GRANT ALL ON blog.* TO \`www-data\`@localhost IDENTIFIED VIA unix_socket"
        printf "[Service]\nUser=www-data\nExecStart=sh -c \"sleep infinity | mariadb blog\"\n" >/etc/systemd/system/mailer.service
        systemctl start apache2 mailer'
}

# Each runs the SQL that is written into the pipe `sql`, on a database that it keeps open.
install_notes() {
    import_image node-1 notes /usr/bin/sqlite3 <<<$'#!/bin/sh\ntrap "exit 0" TERM\n"$@" &\nwait $!'
    on node-1 bash -ec 'for name in unit container; do mkdir -p /srv/$name /run/$name; mkfifo /run/$name/sql
            sqlite3 /srv/$name/notes.db "PRAGMA journal_mode=WAL; CREATE TABLE notes AS SELECT 1 AS id"; done
        printf "[Service]\nExecStart=sh -c \"cd /srv; exec sqlite3 unit/notes.db <>/run/unit/sql\"\n" >/etc/systemd/system/notes.service
        systemctl start notes
        docker run --detach --name notes --network none -v /srv/container:/data -v /run/container:/run/container notes \
            sh -c "exec sqlite3 /data/notes.db <>/run/container/sql"' >&2
}

# A till connects only for each write, and notes it in its ledger once that is confirmed. Each kind of database has one in a unit, and
# one in a container.
install_tills() {
    local kind
    import_image node-1 till /usr/bin/{sqlite3,mariadb} '/usr/lib/postgresql/*/bin/psql' <<<$'#!/bin/sh\nexec "$@"'
    on node-1 install -D /dev/stdin /usr/local/till/write <<'END'
#!/bin/sh
trap 'exit 0' TERM
until [ -e "/run/ledgers/$1.halt" ]; do
    row=$(cat /proc/sys/kernel/random/uuid)
    if "$2" "INSERT INTO sales VALUES ('$row')"; then echo "$row" >>"/run/ledgers/$1"; fi
    sleep 0.1
done
END
    on node-1 bash -ec 'mkdir /run/ledgers /srv/till; cd /usr/local/till
        printf "#!/bin/sh\nexec psql -XAtq -U root till -c \"\$1\"\n" >postgresql
        printf "#!/bin/sh\nexec mariadb -N -u root -S /run/mysqld/mysqld.sock cash -e \"\$1\"\n" >mariadb
        printf "#!/bin/sh\nexec sqlite3 -cmd \".timeout 9000\" /srv/till/sales.db \"\$1\"\n" >sqlite
        chmod +x *; mariadb -e "CREATE DATABASE cash"
        env -C / runuser -u postgres -- psql -q -c "CREATE ROLE root LOGIN" -c "CREATE DATABASE till OWNER root"'
    for kind in postgresql mariadb sqlite; do
        on node-1 "/usr/local/till/$kind" 'CREATE TABLE sales (id char(36))'
        on node-1 tee "/etc/systemd/system/till-$kind.service" >/dev/null <<<"[Service]
            ExecStart=/usr/local/till/write unit /usr/local/till/$kind"
        on node-1 docker create --name "till-$kind" --network none -v /usr/local/till:/usr/local/till:ro -v /srv/till:/srv/till \
            -v /run/ledgers:/run/ledgers -v /run/postgresql:/run/postgresql -v /run/mysqld:/run/mysqld \
            till /usr/local/till/write container "/usr/local/till/$kind" >&2
    done
}

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no Docker and no PHP"
    begin_journey 1
    on node-1 systemctl enable --quiet --now postgresql mariadb
    install_shop
    install_blog
    install_notes
    install_tills
    on node-1 tee /etc/nginx/sites-enabled/default >/dev/null <<<'
        server { listen 80; server_name shop.example.org; location / { proxy_pass http://127.0.0.1:8001; } }
        server { listen 80; server_name blog.example.org; location / { proxy_pass http://127.0.0.1:8002; } }'
    on node-1 systemctl enable --quiet --now nginx
    put_off_timers node-1
    make_cluster 1
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups, off_host: true}]}'
    for name in postgresql mariadb; do on node-1 install -D -m 644 "/usr/share/cx/services/$name.yaml" "/etc/caxton/services/$name.yaml"; done
    on node-1 tee /etc/caxton/services/rest-of-host.yaml >/dev/null <"$CX_ROOT/share/services/rest-of-host.yaml"
    as_user node-1 'sudo caxton backup now' >&2
    export NOON
    NOON=$(date -u +%FT%T.%3NZ)
}

visit() { # NAME
    outside curl --silent --max-time 20 --write-out '%{http_code}' --resolve "$1.example.org:80:10.0.0.1" "http://$1.example.org/" | xargs
}

list_files() { # DIRECTORY
    on node-1 sh -c 'cd "$0" && find . -printf "%p %m %u\n" -type f -exec cksum {} + | sort' "$1"
}

describe_shop() {
    list_files /srv/shop
    on node-1 env -C / runuser -u shop -- psql -XA -c 'TABLE products'
    visit shop
}

deploy_shop() {
    on node-1 bash -ec 'cd /srv/shop; sed -i "s/SELECT name/SELECT titel/" app.py; rm gone; mkdir plugin; echo new >plugin/code
        runuser -u shop -- psql -q -c "ALTER TABLE products RENAME name TO title" -c "INSERT INTO products VALUES (\$\$new\$\$)"
        systemctl reset-failed; systemctl restart shop worker'
    assert_equal "$(visit shop)" 500
}

started_at() { # UNIT…
    on node-1 systemctl show --value --property ActiveEnterTimestampMonotonic "$@"
}

undo_shop() {
    as_user node-1 "sudo caxton restore --path /srv/shop --database shop --exact --at $NOON"
}

@test "undo: one command and one answer make the shop answer as before, and the printed command brings the deploy back" {
    local before deployed others
    before=$(describe_shop)
    deploy_shop
    deployed=$(describe_shop)
    others=$(started_at other nginx 'postgresql@*' cx-node apache2)

    enter node-1 "$(block doc/your-server.md "Undo a deploy" | sed "s,/opt/,/srv/,; s/--at .*/--at $NOON/")"
    reply "[y/N]" y
    await_end
    assert_output --regexp 'as of 20.*shop.service.*shop.socket.*worker.service.*Go on.*ok +the site http://shop.example.org'
    assert_equal "$(describe_shop)" "$before"
    assert_equal "$(started_at other nginx 'postgresql@*' cx-node apache2)" "$others"

    as_user node-1 "$(sed -n '/^To take this restore back:/,$p' <<<"$output" | sed 's/^To take this restore back://')"
    assert_equal "$(describe_shop)" "$deployed"
    undo_shop
    assert_equal "$(describe_shop)" "$before"
}

@test "undo: with --no-stop-users nothing is stopped, and the site that still fails makes the exit status 1" {
    local started
    deploy_shop
    started=$(started_at shop)
    run -1 --separate-stderr as_user node-1 "sudo caxton restore --path /srv/shop --exact --at $NOON --no-stop-users"
    assert_json '[.verdict[] | select(.is_ok | not).name]' '["the site http://shop.example.org/"]'
    assert_equal "$(started_at shop)" "$started"
    undo_shop
}

@test "undo: PHP forgets what it has compiled, and MariaDB goes back and forth" {
    on node-1 bash -ec 'sed -i s/title/titel/ /srv/blog/index.php; mariadb -e "ALTER TABLE blog.posts RENAME COLUMN title TO head"
        systemctl restart apache2'
    assert_equal "$(visit blog)" 500

    run -0 --separate-stderr as_user node-1 "sudo caxton restore --path /srv/blog --database blog --exact --at $NOON"
    validate_schema cx-restore-run
    assert_json .stopped '["the unit apache2.service","the unit mailer.service"]'
    assert_equal "$(visit blog)" "hello 200"

    as_user node-1 "$(jq -r .take_back <<<"$output")"
    assert_equal "$(visit blog) $(on node-1 mariadb -Ne 'SELECT head FROM blog.posts')" "500 hello"
    as_user node-1 "sudo caxton restore --path /srv/blog --database blog --service mariadb --at $NOON"
}

@test "undo: PHP is stopped for a database of its driver, though it holds no connection, and a transient unit is spared" {
    on node-1 systemd-run --quiet --unit passing sh -c 'sleep infinity | mariadb blog'
    run -0 --separate-stderr as_user node-1 "sudo caxton restore --database blog --at $NOON --dry-run"
    assert_json .stopped '["the unit apache2.service","the unit mailer.service"]'
    run -0 --separate-stderr as_user node-1 "sudo caxton restore --service postgresql --at $NOON --dry-run"
    assert_json '.stopped | map(select(test("other|worker|apache2|mailer")))' '["the unit other.service","the unit worker.service"]'
    on node-1 systemctl stop passing
}

have_tills_written() { # more than these LINES
    (($(on node-1 grep -c '' /run/ledgers/unit) > $1 && $(on node-1 grep -c '' /run/ledgers/container) > $1))
}

have_tills_halted() { # KIND
    ! on node-1 systemctl is-active --quiet "till-$1" && [[ $(on node-1 docker inspect --format '{{.State.Running}}' "till-$1") == false ]]
}

# restore_under_tills KIND OPTION terminal|yes|script: the way back shows what the kept copy has.
restore_under_tills() {
    local command="sudo caxton restore $2 --at $NOON" rows
    on node-1 sh -ec 'cd /run/ledgers; rm -f *; touch unit container; systemctl start "$0"; docker start "$0"' "till-$1"
    wait_until 60 have_tills_written 2
    case $3 in
        terminal) enter node-1 "$command" && reply "[y/N]" y && await_end ;;
        yes) enter node-1 "$command --yes" && await_end ;;
        script) run -0 as_user node-1 "$command" ;;
    esac
    assert_output --regexp "container.+till-$1.*unit.+till-$1"
    wait_until 60 have_tills_written "$(on node-1 grep -hc '' /run/ledgers/{unit,container} | sort -n | tail -n 1)"
    on node-1 touch /run/ledgers/{unit,container}.halt
    wait_until 60 have_tills_halted "$1"

    rows=$(on node-1 "/usr/local/till/$1" 'SELECT id FROM sales')
    as_user node-1 "sudo caxton restore --take-back $(grep -oP -- '--take-back \K[\w-]+' <<<"$output" | tail -n 1)"
    rows+=$'\n'$(on node-1 "/usr/local/till/$1" 'SELECT id FROM sales')
    assert_equal "$(on node-1 cat /run/ledgers/{unit,container} | grep -vxFf <(echo "$rows"))" ""
}

@test "undo: each write that a till has noted is in PostgreSQL or in the kept copy" {
    restore_under_tills postgresql "--database till" terminal
    restore_under_tills postgresql "--database till" script
}

@test "undo: each write that a till has noted is in MariaDB or in the kept copy" {
    restore_under_tills mariadb "--database cash" yes
    restore_under_tills mariadb "--database cash" script
}

@test "undo: each write that a till has noted is in the SQLite file or in the kept copy" {
    restore_under_tills sqlite "--path /srv/till/sales.db" terminal
    restore_under_tills sqlite "--path /srv/till" script
}

# ask_notes NAME SQL: prints the answer of the application itself.
ask_notes() {
    on node-1 rm -f "/run/$1/answer"
    on node-1 timeout 20 tee "/run/$1/sql" >/dev/null <<<"${2-}"$'\n'".once /run/$1/answer"$'\nSELECT group_concat(id) FROM notes;'
    wait_until 20 on node-1 test -s "/run/$1/answer" >&2
    on node-1 cat "/run/$1/answer"
}

@test "undo: an open SQLite database goes back and forth in a unit and in a container, and later writes last" {
    local name
    for name in unit container; do
        assert_equal "$(ask_notes "$name" 'INSERT INTO notes VALUES (2);')" 1,2
        run -0 --separate-stderr as_user node-1 "sudo caxton restore --path /srv/$name --exact --at $NOON"
        assert_json '.stopped | length' 1
        assert_equal "$(ask_notes "$name" 'INSERT INTO notes VALUES (3);')" 1,3
        assert_equal "$(on node-1 sqlite3 "/srv/$name/notes.db" 'SELECT group_concat(id) FROM notes')" 1,3

        as_user node-1 "$(jq -r .take_back <<<"$output")"
        assert_equal "$(ask_notes "$name")" 1,2
    done
}

# test/bats/restore-together.bats kills at each rename. Here it is before and after each call that stops, switches or starts.
@test "undo: killed at each step, the status names what is stopped, and the same command ends the work" {
    local before deployed step
    before=$(describe_shop)
    on node-1 mv /usr/bin/systemctl /usr/local/lib
    on node-1 install /dev/stdin /usr/bin/systemctl <<'END'
#!/bin/sh
strike() { if [ "$(cat /run/step 2>/dev/null)" = "$1" ] && : >/run/step; then kill -KILL $(pidof cx-restore); exit 1; fi; }
strike "before $1 $3"
/usr/local/lib/systemctl "$@" || exit
strike "after $1 $3"
END
    for step in "before stop shop.socket" "after stop shop.service" switch "before start shop.socket" "after start shop.service"; do
        deploy_shop
        deployed=$(describe_shop)
        on node-1 install -m 666 /dev/stdin /run/step <<<"$step"
        if [[ $step == switch ]]; then
            kill_after_database
        else
            run ! undo_shop
        fi
        run as_user node-1 'script -qec "stty cols 300; sudo caxton status" /dev/null'
        assert_output --regexp 'restore has begun.*shop.service.*caxton.+restore.+--path.+/srv/shop'

        run -0 --separate-stderr undo_shop
        assert_equal "$(describe_shop)" "$before"
        assert_equal "$(on node-1 systemctl is-active shop.socket shop worker | xargs)" "active active active"
        [[ $step == switch ]] || continue
        as_user node-1 "$(jq -r .take_back <<<"$output")"
        assert_equal "$(describe_shop)" "$deployed"
        undo_shop
    done
}

# cut_restore OPTIONS: the first hard link that the restore makes is that of a replaced file.
cut_restore() {
    gcc -shared -fPIC -o "$MACHINES/node-1/run-crash.so" "$CX_ROOT/test/crash.c"
    on node-1 sh -c 'printf "\001" >/run/plan; truncate -s 32 /run/plan; chmod 666 /run/plan'
    run ! as_user node-1 "sudo env LD_PRELOAD=/run-crash.so CX_CRASH=/run/plan CX_CRASH_CALLS='linkat ' caxton restore $1"
    assert_output --partial stopping
}

kill_after_database() {
    cut_restore "--path /srv/shop --database shop --exact --at $NOON"
    on node-1 env -C / runuser -u shop -- psql -c 'SELECT name FROM products'
    assert_equal "$(visit shop | grep -o '...$')" 502
}

@test "undo: databases in containers go back and forth, and of a Compose project only the others are stopped" {
    local saved started name
    import_web node-1
    import_postgresql node-1
    import_mariadb node-1
    start_shop node-1
    on node-1 install -d -o 999 /srv/wiki
    on node-1 docker run --detach --name wiki --user 999 --network none -v /srv/wiki:/var/lib/mysql \
        -e MARIADB_ROOT_PASSWORD=word -e MYSQL_DATABASE=wiki -e MYSQL_USER=wiki -e MYSQL_PASSWORD=word blog/store
    wait_until 120 on node-1 docker exec wiki grep -x mariadbd /proc/1/comm
    wiki_sql() { on node-1 docker exec wiki mariadb -N -u root -pword wiki -e "$1"; }
    wait_until 60 wiki_sql 'CREATE TABLE pages AS SELECT 1 AS id'
    shop_sql node-1 'INSERT INTO uploads VALUES (1)'
    as_user node-1 'sudo caxton service discover --add --yes' >&2
    wait_until 60 on node-1 systemctl is-active compose-project@shop
    as_user node-1 'sudo caxton backup now' >&2
    saved=$(date -u +%FT%T.%3NZ)
    shop_sql node-1 'UPDATE uploads SET name = 2'
    wiki_sql 'UPDATE pages SET id = 2'
    started=$(on node-1 docker inspect --format '{{.State.StartedAt}}' shop-db-1 wiki)

    for name in "--path /home/ops/site --database shop --service shop" "--database wiki"; do
        run -0 --separate-stderr as_user node-1 "sudo caxton restore $name --at $saved"
        [[ $name != *shop ]] || assert_json .stopped '["the container shop-web-1"]'
        assert_equal "$(($(shop_sql node-1 'TABLE uploads') + $(wiki_sql 'SELECT id FROM pages')))" 3
        as_user node-1 "$(jq -r .take_back <<<"$output")"
        assert_equal "$(shop_sql node-1 'TABLE uploads') $(wiki_sql 'SELECT id FROM pages')" "2 2"
    done
    assert_equal "$(on node-1 docker inspect --format '{{.State.StartedAt}}' shop-db-1 wiki)" "$started"
}

# The disk has no libpam-systemd, which would name this directory.
start_viewer() {
    on node-1 install -D -m 644 /dev/stdin /etc/systemd/system/user@.service.d/run.conf <<<$'[Service]\nEnvironment=XDG_RUNTIME_DIR=/run/user/%i'
    on node-1 bash -ec 'install -D /dev/null /var/lib/systemd/linger/ops; systemctl daemon-reload; systemctl start user@1000'
    as_user node-1 'mkdir -p .config/systemd/user; cat >.config/systemd/user/viewer.service
        XDG_RUNTIME_DIR=/run/user/1000 systemctl --user enable --now viewer' \
        <<<$'[Service]\nWorkingDirectory=/srv/shop\nExecStart=sleep infinity\n[Install]\nWantedBy=default.target'
}

list_users() {
    on node-1 sh -c 'systemctl is-active shop.socket shop worker compose-project@shop
        runuser -u ops -- env XDG_RUNTIME_DIR=/run/user/1000 systemctl --user is-active viewer
        docker inspect --format "{{.State.Status}}/{{.HostConfig.RestartPolicy.Name}}" gallery' | xargs
}

has_paged() {
    as_user node-1 'sudo caxton alerts --json' | jq -e '.alerts | any(.name == "restore_unfinished" and .severity == "critical" and .state == "firing")'
}

@test "undo: after a power cut in two restores, a user stays stopped until the last one that holds it has ended" {
    local before saved running
    before=$(describe_shop)
    on node-1 docker run --detach --name gallery --restart always --network none -v /srv/shop:/shop -v /home/ops/site:/site shop/front sleep 1d
    start_viewer
    as_user node-1 'sudo caxton backup now' >&2
    saved=$(date -u +%FT%T.%3NZ)
    running=$(list_users)
    deploy_shop
    as_user node-1 'echo deployed >site/index.html'
    cut_restore "--path /srv/shop --database shop --service postgresql --exact --at $saved"
    cut_restore "--path /home/ops/site --exact --at $saved"
    power_off node-1
    power_on node-1
    on node-1 systemctl is-system-running --wait || true
    assert_equal "$(list_users)" "inactive inactive inactive inactive inactive exited/no"
    wait_until 120 has_paged

    run -1 as_user node-1 'sudo caxton backup create --wait 5m --service rest-of-host'
    assert_output --partial srv/shop
    run on node-1 cat /var/lib/caxton-services/rest-of-host.host.json
    assert_json '[.inventory.container.gallery, (.running | map(select(test("viewer"))))]' '["running",["ops/viewer.service"]]'

    run -1 --separate-stderr as_user node-1 'sudo caxton status'
    mapfile -t commands < <(jq -r '.advice[] | select(.check == "unfinished_restore").command' <<<"$output")
    assert_equal "${#commands[@]}" 4
    run as_user node-1 "${commands[0]}"
    assert_equal "$(list_users)" "active active active inactive active exited/no"
    assert_equal "$(describe_shop)" "$before"
    as_user node-1 "${commands[3]}"
    assert_equal "$(list_users)" "$running"
    assert_equal "$(on node-1 find /etc/systemd /var/lib/caxton-services -name 'cx-restore.*.hold*')" ""
}
