#!/usr/bin/env bats
# doc/backups.md and the shipped descriptions: data is written, saved by the timers' own units,
# destroyed and restored, and read again without cx.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
export USER_UMASK=077
load backup-stop

page=doc/backups.md
reference=doc/reference/backups.md

setup_file() {
    begin_journey 1
    put_off_timers node-1
    make_cluster 1
}

# run_timer NAME: what that timer starts, now.
run_timer() {
    on node-1 systemctl is-active --quiet "$1.timer"
    on node-1 systemctl start "$1.service" || fail "$(on node-1 journalctl --lines 20 --unit "$1")"
}

# sql DATABASE STATEMENT…
sql() {
    printf '%s;\n' "${@:2}" | on node-1 runuser -u postgres -- psql --no-psqlrc -qtA --set ON_ERROR_STOP=1 "$1"
}

redis() {
    on node-1 redis-cli "$@"
}

digest_of_orders() {
    sql "${1:-shop}" "SELECT count(*), md5(string_agg(line, '' ORDER BY id)) FROM orders"
}

# count: the agent's answer, which is how many messages it has had.
count() {
    as_user node-1 'cx-queue send --to tally --content 1 --wait 30s --json' | jq -r .reply
}

# delay_end_of_starter: as on a busy host, the agents' unit is still stopping when the node is started again.
delay_end_of_starter() {
    on node-1 install -D -m 644 /dev/stdin /run/systemd/system/caxton-agents.service.d/slow.conf <<'END'
[Service]
ExecStopPost=+/bin/sh -c 'until systemctl list-jobs cx-node.service | grep -qw start; do sleep 0.1; done'
END
    on node-1 systemctl daemon-reload
}

assert_daemons_can_save() {
    local unit
    for unit in cx-health-watch cx-gossip; do
        on node-1 nsenter --mount --target "$(on node-1 systemctl show -P MainPID "$unit")" test -w /var/lib/caxton
    done
}

@test "backups: the timer's backup brings back the state of an agent, after the data was destroyed" {
    on node-1 install -m 755 /dev/stdin /usr/local/bin/tally <<'AGENT'
#!/bin/bash
while read -r message; do
    echo >>tally
    jq -c --argjson count "$(wc -l <tally)" '{in_reply_to: .message_id, performative: "inform", content: $count}' <<<"$message"
done
AGENT
    as_user node-1 'cx-agents deploy -' <<<'{"id": "tally", "command": ["/usr/local/bin/tally"]}'
    assert_equal "$(count)" 1
    follow node-1 doc/backup-storage.md "A network mount"
    run_timer cx-backup

    on node-1 bash -c 'find /var/lib/caxton -name tally -type f -delete; echo garbage >/var/lib/caxton/registry.db'
    delay_end_of_starter
    follow node-1 "$page" "Restore the node"
    on node-1 bash -c 'rm /run/systemd/system/caxton-agents.service.d/slow.conf && systemctl daemon-reload'

    assert_equal "$(count)" 2
    assert_daemons_can_save
}

@test "backups: the daemons can save after the runbook data-corruption, and after a restore of a stopped node" {
    on node-1 bash -c 'systemctl stop cx-node && echo garbage >/var/lib/caxton/registry.db'
    as_user node-1 'sudo caxton runbook data-corruption node-1 --identity /etc/caxton/backup/identity.txt --yes'
    assert_daemons_can_save

    on node-1 systemctl stop cx-node
    follow node-1 "$page" "Restore the node"
    on node-1 systemctl start cx-node
    assert_daemons_can_save

    on node-1 ln -s config.yaml /etc/caxton/link
    as_user node-1 'sudo caxton restore --latest --config /etc/caxton/link'
    on node-1 rm /etc/caxton/link
    assert_daemons_can_save
    assert_equal "$(count)" 2
}

@test "backups: the drill passes, and the kit opens without cx and has the key of the backups" {
    follow node-1 "$page" "Back up now"
    follow node-1 "$page" "Check it"
    follow node-1 doc/reference/recovery.md "The kit"
    run -1 as_user node-1 'sudo cat recovery-kit.age >own.age; cx-backup kit check own.age --passphrase-file passphrase'
    assert_output --partial "with sudo"
    # age reads a passphrase only from a terminal.
    on node-1 bash -ec 'cd /home/ops && mkdir /root/kit && script -qec "age -d -o /root/kit.tar recovery-kit.age" /dev/null <passphrase
        tar -xf /root/kit.tar -C /root/kit && grep -qxF "$(grep ^AGE-SECRET /etc/caxton/backup/identity.txt)" /root/kit/identity.txt'
}

@test "backups: the user caxton has no key, and its daily check verifies root's backups from its sandbox" {
    assert_equal "$(on node-1 find /etc/caxton/backup ! -user root)" ""
    on node-1 systemctl start cx-maintenance-daily || true # other tasks may have findings on a busy machine
    output=$(jq -sc last "$MACHINES"/node-1/var/log/caxton/reports/verify_backups/*.json)
    assert_json '[.ok, (.facts.destinations[0] | .ok, (.verified | length > 0))]' '[true,true,true]'
    on node-1 systemctl reset-failed
}

@test "backups: any directory comes back elsewhere, and a file in its place" {
    local node
    as_user node-1 'echo first >notes.txt; echo scratch >notes.tmp; rm cx_new.deb'
    follow node-1 "$reference" "Any directory"
    assert_equal "$(on node-1 bash -c 'cd /srv/restored/home/ops && stat -c "%U %n" notes.*')" "ops notes.txt"

    follow node-1 "$reference" "Look into a backup"
    follow node-1 "$reference" "The output of a command"
    assert_equal "$(as_user node-1 'sudo caxton backup dump ./notes.txt --repo /srv/folders')" first

    as_user node-1 'echo broken >notes.txt; echo new >new.txt'
    node=$(on node-1 systemctl show -P MainPID cx-node)
    as_user node-1 "$(grep -o 'sudo caxton restore --path /home/ops/notes.txt[^`]*' "$CX_ROOT/doc/reference/restores.md")"

    assert_equal "$(as_user node-1 'cat notes.txt new.txt; stat -c %U notes.txt')" $'first\nnew\nops'
    assert_equal "$(on node-1 systemctl show -P MainPID cx-node)" "$node"
}

@test "backups: the timer saves PostgreSQL, nginx and Redis by their shipped descriptions" {
    on node-1 bash -c "echo 'requirepass \"two words\"' >>/etc/redis/redis.conf"
    on node-1 systemctl start postgresql nginx redis-server
    wait_until 60 sql postgres 'SELECT 1'
    sql postgres "CREATE ROLE app LOGIN PASSWORD 'Secret-1'" 'CREATE DATABASE shop OWNER app'
    sql shop 'SET ROLE app' 'CREATE TABLE orders AS SELECT id, repeat(md5(id::text), 3) AS line FROM generate_series(1, 50001) AS id' \
        "INSERT INTO orders VALUES (0, 'CREATE ROLE postgres;')"
    digest_of_orders >"$BATS_FILE_TMPDIR/orders"
    on node-1 tee /var/www/html/index.html <<<shop
    redis --pass 'two words' set order paid
    as_user node-1 'sudo install -m 644 /usr/share/cx/services/{postgresql,nginx,redis}.yaml /etc/caxton/services/'
    on node-1 cx-backup create --no-services --wait 2m # a drill wants the new descriptions in the node's backup
    run_timer cx-backup-services

    # The scratch node and each `verify` work in the sandbox of the drill's unit.
    run_timer cx-backup-drill
    run on node-1 cat /var/lib/caxton-services/drill.json
    assert_json '[.ok, .reason, [.backups[].name]]' '[true,null,[null,"redis","postgresql","nginx"]]'
    assert_json '[.backups[].not_loaded[]]' '[]'
}

# advice_to_recover: prints the commands of backups that the status gives for the check recoverable.
advice_to_recover() {
    { as_user node-1 'sudo caxton status --json' || true; } |
        jq -r '.advice[] | select(.check == "recoverable").command | select(startswith("sudo caxton backup "))'
}

@test "backups: after a drill has missed a file that is newer than the backup, the commands of the status help" {
    echo 'checks: {page: {tcp: "127.0.0.1:80"}}' | as_user node-1 'sudo install -m 644 /dev/stdin /etc/caxton/services/late.yaml'
    on node-1 rm /var/lib/caxton-services/drill.json  # a drill is due
    on node-1 systemctl start cx-backup-drill.service # the timer's drill allows for such a file
    run -1 as_user node-1 'sudo caxton backup drill'
    advises_backup() { advice_to_recover | grep -qx 'sudo caxton backup create'; }
    wait_until 30 advises_backup

    as_user node-1 "$(advice_to_recover)" >&2

    run on node-1 cat /var/lib/caxton-services/drill.json
    assert_json .ok true
    on node-1 rm /etc/caxton/services/late.yaml
}

@test "backups: nginx serves its page again, and Redis has what it had in memory" {
    on node-1 rm -r /var/www /etc/nginx /etc/caxton/services/nginx.yaml
    redis --pass 'two words' flushall

    as_user node-1 'sudo cx-restore run --service nginx && sudo cx-restore run --service redis'

    assert_equal "$(outside curl --silent http://10.0.0.1/)" shop
    assert_equal "$(redis --no-auth-warning --pass 'two words' get order)" paid
}

@test "backups: PostgreSQL is back with its roles, on a server that has changed, and after its data was destroyed" {
    local login='host=127.0.0.1 user=app password=Secret-1 dbname=shop'
    sql postgres 'CREATE DATABASE staging OWNER app' "ALTER ROLE app PASSWORD 'other'"
    sql shop 'DELETE FROM orders'
    as_user node-1 'sudo cx-restore run --service postgresql'
    assert_equal "$(digest_of_orders "$login")" "$(<"$BATS_FILE_TMPDIR/orders")"
    sql staging 'SELECT 1'

    on node-1 bash -c 'systemctl kill --signal KILL "postgresql@*"; rm -rf /var/lib/postgresql/*/main'
    as_user node-1 'sudo cx-restore run --service postgresql'
    wait_until 30 sql postgres 'SELECT 1'
    assert_equal "$(digest_of_orders "$login")" "$(<"$BATS_FILE_TMPDIR/orders")"
    # The server is systemd's again.
    run -0 on node-1 bash -c 'cat "/proc/$(head -n 1 /var/lib/postgresql/*/main/postmaster.pid)/cgroup"'
    assert_output --partial /postgresql@
}

# findings_are KINDS: those of the check backup.
findings_are() {
    output=$(as_user node-1 'sudo cx-health all --json' || true)
    assert_json '.checks[] | select(.name == "backup") | .parts // []' "$1"
}

@test "backups: the status reports backups of a service that have vanished, until its command confirms the loss" {
    local storage
    storage=$(on node-1 cx-config policy backup --json | jq -r '.backup.destinations[0].dest')
    on node-1 bash -c 'rm -r "$1"/*/node-1/v2/backups/*-nginx-*' remove "$storage"
    run_timer cx-backup-services
    wait_until 20 findings_are '["gone"]'
    run -1 as_user node-1 'sudo cx-health all --json'
    assert_json '.checks[] | select(.name == "recoverable") | .parts[0]' gone
    run -1 as_user node-1 'sudo caxton status --json'
    assert_json 'any(.advice[]; .command == "sudo caxton backup confirm")' true

    follow node-1 "$reference" Findings
    wait_until 20 findings_are '[]'
    as_user node-1 'sudo cx-backup status --all-names'
}

@test "backups: a timer that has failed at an emptied storage makes a backup once the loss is confirmed" {
    on node-1 bash -c 'rm -r /srv/backups/*/node-1/v2/backups/*'
    run ! on node-1 systemctl start cx-backup.service

    follow node-1 "$reference" Findings

    wait_until 60 on node-1 bash -c '[[ $(systemctl is-active cx-backup.service) == inactive ]]'
    run -0 as_user node-1 'sudo cx-backup verify --latest'
    run_timer cx-backup-services
}

@test "backups: the runbook runs a timer again that has failed while the storage was away" {
    on node-1 mount -t tmpfs empty /srv/backups
    run ! on node-1 systemctl start cx-backup.service
    on node-1 umount /srv/backups

    as_user node-1 'sudo caxton runbook backup-failure --yes'

    run ! on node-1 systemctl is-failed cx-backup.service
}

@test "backups: cron sends a dump of pg_dump -Fc to S3 encrypted, and it replaces the database" {
    local before repo='s3://my-backups/shop?region=us-east-1&endpoint=http://10.0.0.254:9000&path_style=1'
    mkdir "$BATS_TEST_TMPDIR/s3"
    start_outside s3 /usr/bin/python3 "$CX_ROOT/test/s3-mock.py" 10.0.0.254 9000 "$BATS_TEST_TMPDIR/s3"
    wait_until 20 test -e "$BATS_TEST_TMPDIR/s3/requests"
    on node-1 install -D -m 600 /dev/stdin /root/.aws/credentials <<<$'[default]\naws_access_key_id = test\naws_secret_access_key = test'
    on node-1 install -m 644 /dev/stdin /etc/caxton/services/shop-db.yaml \
        <<<'{user: postgres, backup: {streams: {shop.dump: {save: [pg_dump, -Fc, shop], load: [/usr/share/cx/services/load-postgresql]}}}}'
    as_user node-1 "sudo cx-backup create --service shop-db --repo '$repo'"
    sql shop "INSERT INTO orders VALUES (-1, 'after the first dump')"
    before=$(digest_of_orders)
    on node-1 env -i HOME=/root PATH=/usr/bin:/bin sh -c \
        'cx-backup create --service shop-db --type full --repo "$0" && cx-backup prune --name shop-db --repo "$0"' "$repo"

    sql shop 'DROP TABLE orders'
    as_user node-1 "sudo cx-restore run --service shop-db --repo '$repo'"

    assert_equal "$(digest_of_orders)" "$before"
    run -0 outside curl --silent --fail "http://10.0.0.254:9000$(jq -rs 'map(select(.method == "PUT").path | select(test("/packs/"))) | first' \
        "$BATS_TEST_TMPDIR/s3/requests")" --output "$BATS_TEST_TMPDIR/segment"
    assert_equal "$(head -n 1 "$BATS_TEST_TMPDIR/segment")" age-encryption.org/v1
}

@test "backups: Redis with an append-only file has what it had" {
    on node-1 bash -c "sed -i '/^requirepass/d; s/^appendonly no/appendonly yes/' /etc/redis/redis.conf && systemctl restart redis-server"
    redis set basket full
    as_user node-1 'sudo cx-backup create --service redis'
    redis flushall
    as_user node-1 'sudo cx-restore run --service redis'
    assert_equal "$(redis get basket)" full
}

@test "backups: a service is stopped only while it is read, and runs again when its backup is killed" {
    install_wiki node-1
    describe_wiki
    as_user node-1 'sudo timeout 180 cx-backup create --service wiki --wait 2m'
    assert_regex "$(wiki_steps node-1)" "read-only stop dump start writable"

    hold_backup node-1 dump
    run -3 on node-1 systemctl is-active wiki
    wait_until 60 is_wiki_excused node-1
    signal_backups node-1 KILL wiki
    wait_until 60 is_wiki_back node-1
}
