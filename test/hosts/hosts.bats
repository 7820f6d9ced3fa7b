#!/usr/bin/env bats
# What a new user does on three empty Debian machines: the blocks of doc/install.md and disaster-recovery.md, as they stand. Runs only by name
# (scripts/test package hosts), as root, and needs a Debian mirror. $CX_DEBIAN: bookworm, or trixie (the default).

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
    follow node-1 "The cluster" 1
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
        jq -se '[.[0].checks[] | select(.status != "ok" and (.name | IN("cpu_usage", "memory_usage", "disk_usage", "backup_age") | not))] == []'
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
    for number in 1 2 3; do
        page=disaster-recovery follow "node-$number" "A nightly backup" 1
        page=disaster-recovery follow "node-$number" "A nightly backup" 2
        run on "node-$number" systemctl is-active cx-backup.timer
        assert_output active
        page=disaster-recovery follow "node-$number" "A nightly backup" 3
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
        on "node-$number" sed 's,^alerts:,&\n  actions:\n    page_oncall: {type: exec\, command: [/usr/bin/tee\, -a\, /var/lib/caxton/pages]},' \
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
    [[ $({ on node-3 cx-health services --all --json || true; } | jq -r '[.checks[] | "\(.name) \(.status)"] | sort | join(", ")') == "$1" ]]
}

@test "hosts: PostgreSQL, nginx and Redis of Debian are watched once their descriptions are copied, and the runbook starts them again" {
    local number names=("" postgresql nginx redis) packages=("" postgresql nginx redis-server) well
    well="nginx.page ok, nginx.unit ok, postgresql.sql ok, postgresql.unit ok, redis.port ok, redis.unit ok"
    for number in 1 2 3; do
        on "node-$number" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-download "${packages[number]}" >&2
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

@test "hosts: an upgrade and a restart keep the cluster, and a host that leaves is not missed" {
    follow node-2 "The package" 2
    follow node-2 Upgrade 1
    wait_until 60 is_well
    follow node-2 Uninstall 1
    run --separate-stderr on node-1 cx-gossip members --json
    assert_json '.members[] | select(.node_id == "node-2").status' left
}
