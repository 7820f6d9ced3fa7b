#!/usr/bin/env bats
# What a new user does on three empty Debian machines: the blocks of doc/install.md and backups.md, as they stand. Runs at night, or by
# `scripts/test package hosts`, as root, and needs a Debian mirror. $CX_DEBIAN: bookworm, or trixie (the default).
# bats file_tags=night

load ../bats/common
load machines

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # each test goes on where the one before ended
    ((EUID == 0)) || fail "machines need root"
    need debootstrap nsenter unshare
    local number disk
    (cd "$CX_ROOT" && bash -euc "$(block "The package" 1)") >"$BATS_FILE_TMPDIR/deb.log" 2>&1 || fail "$(tail -n 20 "$BATS_FILE_TMPDIR/deb.log")"
    start_network
    disk=$MACHINES/empty
    make_host_disk "$disk"
    for number in 1 2 3; do
        cp -a "$disk" "$MACHINES/node-$number"
        boot_machine "node-$number" "10.0.0.$number"
    done
    for number in 1 2 3; do
        wait_until 60 is_up "node-$number"
    done
}

teardown_file() {
    end_network
}

# block HEADING NUMBER: that block of commands below the heading of a page of doc: $page, or install.
block() {
    awk -v heading="## $1" -v number="$2" '
        /^## / {here = $0 == heading}
        /^```$/ {inside = 0}
        inside && here && blocks == number
        /^```sh$/ {inside = 1; blocks += here}' "$CX_ROOT/doc/${page:-install}.md" | grep . || fail "no such block: $1, $2"
}

# follow NODE HEADING NUMBER: runs the block there, as a person in that folder who says yes. Prints how long it took.
follow() {
    local commands started=$SECONDS
    commands=$(block "$2" "$3")
    run --separate-stderr on "$1" bash -euc "cd /root/new; yes | { $commands
        }"
    # shellcheck disable=SC2154 # bats sets stderr
    [[ $status == 0 ]] || fail "$1: $commands: $status: $output $stderr"
    echo "# $1, $2: $((SECONDS - started)) s" >&3
}

@test "hosts: the package installs on three empty machines" {
    local number
    for number in 1 2 3; do
        follow "node-$number" "The package" 2
    done
}

@test "hosts: one command on the first host, and the line that it prints on the others, make a cluster" {
    local number line
    page=first-cluster follow node-1 "Make the cluster" 1
    line=$(jq -r 'select(.step == "invite").detail.command' <<<"$output")
    for number in 2 3; do
        run --separate-stderr on "node-$number" bash -euc "$line"
        assert_success
    done
    for number in 1 2 3; do
        run on "node-$number" cx-gossip members --json
        assert_json '[.members[] | [.node_id, .status]] | sort' '[["node-1","alive"],["node-2","alive"],["node-3","alive"]]'
    done
}

# is_well: no check fails but those that tell of this machine, and of backups that are not there yet.
is_well() {
    { on node-3 cx-health all --all --json || true; } | # 1: something is not ok
        jq -se '[.[0].checks[] | select(.status != "ok" and (.informational | not))
            | select(.name | IN("cpu_usage", "memory_usage", "disk_usage", "backup_age", "filesystem_space", "filesystem_forecast", "memory_pressure") | not)] == []'
}

@test "hosts: the cluster is well, and systemd has no failed unit of ours" {
    wait_until 60 is_well
    run on node-1 systemctl list-units --failed --no-legend 'c[ax]*'
    assert_output ""
}

@test "hosts: an agent of one's own answers from another host" {
    on node-2 tee /usr/local/bin/hello <<'END' >&2
#!/bin/bash
while read -r message; do
    jq -c '{in_reply_to: .message_id, performative: "inform", content: "hello \(.content)"}' <<<"$message"
done
END
    on node-2 chmod 755 /usr/local/bin/hello
    on node-2 cx-agents deploy - <<<'{"id": "hello", "command": ["/usr/local/bin/hello"]}' >&2
    run --separate-stderr on node-3 cx-queue send --to hello --content '"world"' --wait 20s --json
    assert_json .reply "hello world"
}

@test "hosts: backups have their timer, and the first one has everything, also the CA" {
    local number
    page=backup-storage follow node-1 "A network mount" 1
    for number in 1 2 3; do
        run on "node-$number" systemctl is-active cx-backup.timer
        assert_output active
        page=backups follow "node-$number" "Back up now" 1
        output=$(tail -n 1 <<<"$output") # of the list
        assert_json '[.count, .backups[0].state, (.backups[0].missing_count // 0)]' '[1,"complete",0]'
    done
    run on node-1 cx-backup ls --latest --repo /srv/backups --identity /etc/caxton/backup/identity.txt --json
    assert_output --partial certs/ca/ca.db
}

is_paged() {
    cat "$MACHINES"/node-[12]/var/lib/caxton/pages | grep node_down
}

@test "hosts: a host that goes down pages, once" {
    local number
    for number in 1 2 3; do
        on "node-$number" sed 's,^alerts:,&\n  actions:\n    send_alert: {type: log}\n    page_oncall: {type: exec\, command: [/usr/bin/tee\, -a\, /var/lib/caxton/pages]},' \
            /usr/share/cx/policies/alerts.yaml >"$MACHINES/node-$number/etc/caxton/policies/alerts.yaml"
        on "node-$number" systemctl reload caxton
    done
    on node-3 systemctl stop caxton
    wait_until 120 is_paged
    assert_equal "$(is_paged | grep -o '"name":"node_down"' | wc -l)" 1
    on node-3 systemctl start caxton
    wait_until 60 is_well
}

# services_are STATUS…: of the checks of node-1's postgresql, node-2's nginx and node-3's redis.
services_are() {
    assert_equal "$({ on node-3 cx-health services --all --json || true; } | jq -r '[.checks[] | "\(.name) \(.status)"] | sort | join(", ")')" "$1"
}

@test "hosts: PostgreSQL, nginx and Redis of Debian are watched once their descriptions are copied, and the runbook starts them again" {
    local number names=("" postgresql nginx redis) packages=("" postgresql nginx redis-server) well
    well="nginx.backup_age ok, nginx.page ok, nginx.unit ok, postgresql.backup_age ok, postgresql.sql ok, postgresql.unit ok"
    well+=", redis.answer ok, redis.backup_age ok, redis.port ok, redis.unit ok"
    for number in 1 2 3; do
        on "node-$number" systemctl stop cx-backup-services.timer # the next test says when
        on "node-$number" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-download "${packages[number]}" >/dev/null
        on "node-$number" cp "/usr/share/cx/services/${names[number]}.yaml" /etc/caxton/services/
    done
    wait_until 60 services_are "$well"

    on node-1 pkill -KILL -u postgres
    wait_until 120 services_are "${well/postgresql.sql ok/postgresql.sql critical}"
    wait_until 60 eval 'cat "$MACHINES"/node-[12]/var/lib/caxton/pages | grep service_down'
    on node-1 caxton runbook service-down postgresql --yes >&2
    wait_until 60 services_are "$well"
    on node-1 cx-bundle collect --service postgresql --output /root/postgresql.tar.gz >&2
    on node-1 tar -tzf /root/postgresql.tar.gz | grep -q 'services/postgresql/logs/var/log/postgresql/.*\.log'
}

sql() {
    on node-1 runuser -u postgres -- psql --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 "$@"
}

# dashboard_has FILTER: the state that node-2's dashboard draws.
dashboard_has() {
    on node-2 curl --silent --fail http://127.0.0.1:9180/api/v1/state | jq -e "$1"
}

@test "hosts: the timer's unit backs the services up, and the dashboard shows them" {
    local number
    sql <<'END'
CREATE ROLE shop LOGIN PASSWORD 'Secret-1' CREATEDB;
CREATE DATABASE shop OWNER shop ENCODING 'UTF8' TEMPLATE template0;
\connect shop
SET ROLE shop;
CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id;
END
    on node-2 tee /var/www/html/index.html <<<shop >&2
    on node-3 redis-cli <<<$'set basket full\nsave' >&2
    for number in 1 2 3; do
        on "node-$number" systemctl start cx-backup-services.service || fail "$(on "node-$number" journalctl -n 20 -u cx-backup-services)"
        on "node-$number" systemctl start cx-backup-services.timer
    done
    wait_until 90 dashboard_has '[.checks[] | select(.scope == "service" and (.message | startswith("last backup at")))] | length == 3'
    dashboard_has '.services == {postgresql: {"node-1": true}, nginx: {"node-2": true}, redis: {"node-3": true}}'
    run -0 on node-2 curl --silent --fail http://127.0.0.1:9180/api/v1/figures?node=node-1
    assert_json '.figures | length > 0' true
    run -0 on node-3 cx-config services --all --json
    assert_json '[.services[].name] | sort' '["nginx","postgresql","redis"]'
}

@test "hosts: a PostgreSQL whose data folder was destroyed is back from its backup, with its roles" {
    on node-1 pkill -KILL -u postgres
    on node-1 bash -c 'rm -rf /var/lib/postgresql/*/main'
    run ! on node-1 cx-backup create --service postgresql
    wait_until 90 dashboard_has 'any(.alerts[]; .name == "service_backup_failed" and .subject == "postgresql" and .told != null)'

    on node-1 cx-restore run --service postgresql >&2

    assert_equal "$(sql 'host=127.0.0.1 user=shop password=Secret-1 dbname=shop' <<<'SELECT sum(id) FROM orders')" 500500
    assert_equal "$(sql <<<"SELECT rolcreatedb FROM pg_roles WHERE rolname = 'shop'")" t
    # The server is systemd's again.
    run -0 on node-1 bash -c 'cat "/proc/$(head -n 1 /var/lib/postgresql/*/main/postmaster.pid)/cgroup"'
    assert_output --partial /postgresql@
    # Also over a server that runs.
    sql shop <<<'DELETE FROM orders'
    on node-1 cx-restore run --service postgresql >&2
    assert_equal "$(sql shop <<<'SELECT count(*) FROM orders')" 1000
    on node-1 cx-backup create --service postgresql >&2
}

@test "hosts: nginx and Redis are back from their backups, and have bundles" {
    on node-2 rm -r /var/www /etc/nginx
    on node-3 redis-cli flushall >&2

    on node-2 cx-restore run --service nginx >&2
    on node-3 cx-restore run --service redis >&2

    assert_equal "$(on node-1 curl --silent http://10.0.0.2/)" shop
    assert_equal "$(on node-3 redis-cli get basket)" full
    wait_until 90 is_well
    local number names=([2]=nginx [3]=redis)
    for number in 2 3; do
        on "node-$number" cx-bundle collect --service "${names[number]}" --output /root/service.tar.gz >&2
        run -0 on "node-$number" tar -tzf /root/service.tar.gz
        assert_output --partial "services/${names[number]}/journal.log"
        assert_output --partial "services/${names[number]}/checks.json"
        assert_output --partial "services/${names[number]}/logs/var/log/"
    done
}

@test "hosts: an upgrade and a restart keep the cluster, and a host that leaves is not missed" {
    follow node-2 "The package" 2
    page=upgrading follow node-2 Upgrade 3
    wait_until 60 is_well
    follow node-2 Uninstall 1
    run --separate-stderr on node-1 cx-gossip members --json
    assert_json '.members[] | select(.node_id == "node-2").status' left
}
