#!/usr/bin/env bats
# Rolling procedures on Debian machines, by ssh, with the recipes of doc/recipes.md as they stand: nginx on node-1 to node-3,
# HAProxy on node-4, PostgreSQL on node-2 and node-3. Runs only by name (scripts/test package rolling), as root, and needs a
# Debian mirror. $CX_SEED repeats the moments of the kills.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr

load ../bats/common
load machines

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true OLD NEW BROKEN
    ((EUID == 0)) || fail "machines need root"
    need debootstrap nsenter unshare
    local number disk log=$BATS_FILE_TMPDIR/setup.log
    make -C "$CX_ROOT" deb >"$log" 2>&1 || fail "$(tail -n 20 "$log")"
    start_network
    disk=$MACHINES/node-4
    make_host_disk "$disk"
    in_disk "$disk" bash -euc "$(prepare_disk)" >"$log" 2>&1 || fail "$(tail -n 20 "$log")"
    OLD=$(in_disk "$disk" dpkg-query -W -f '${Version}' nginx)
    NEW=$OLD+new BROKEN=$OLD+broken
    for number in 1 2 3 4; do
        ((number == 4)) || cp -a "$disk" "$MACHINES/node-$number"
        boot_machine "node-$number" "10.0.0.$number"
    done
    form_cluster
    start_web
}

teardown_file() {
    end_network
}

# prepare_disk: prints the script that installs all. A mirror may have only one version of nginx, so Debian's packages are packed
# again as two more: one whose server calls itself "nginy", and one whose server does not start.
prepare_disk() {
    cat <<'END'
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
apt-get install -qq -y --no-install-recommends /root/new/cx_*.deb nginx haproxy postgresql openssh-server dbus
rm /usr/sbin/policy-rc.d
systemctl disable nginx haproxy postgresql
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519 && cp /root/.ssh/{id_ed25519.pub,authorized_keys}

mkdir /srv/packages && cd /srv/packages && apt-get download nginx nginx-common
old=$(dpkg-query -W -f '${Version}' nginx)
for file in *.deb; do
    for kind in new broken; do
        dpkg-deb -R "$file" tree && rm tree/DEBIAN/md5sums
        sed -i "s/$old/&+$kind/g" tree/DEBIAN/control
        case $file-$kind in
            nginx_*-new) sed -i 's/Server: nginx/Server: nginy/g' tree/usr/sbin/nginx ;;
            nginx_*-broken) cp /bin/false tree/usr/sbin/nginx ;;
        esac
        dpkg-deb -Znone -b tree . && rm -r tree
    done
done
for file in *.deb; do
    dpkg-deb -f "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum <"$file" | cut -c-64)"
done >Packages
echo 'deb [trusted=yes] copy:/srv/packages ./' >/etc/apt/sources.list
apt-get clean && apt-get update -qq
END
}

# form_cluster: a host pages when it has been down for a second, so that a quick reboot would be enough.
form_cluster() {
    local number line=""
    for number in 4 1 2 3; do
        wait_until 60 is_up "node-$number"
        sed -e 's,^alerts:,&\n  actions:\n    page_oncall: {type: exec\, command: [/usr/bin/tee\, -a\, /var/lib/caxton/pages]},' \
            -e 's/node_unreachable > 60s/node_unreachable > 1s/' "$CX_ROOT/share/policies/alerts.yaml" >"$MACHINES/node-$number/etc/caxton/policies/alerts.yaml"
        if [[ -z $line ]]; then
            line=$(on "node-$number" caxton bootstrap --hosts 3 | jq -r 'select(.step == "invite").detail.command')
        else
            on "node-$number" bash -euc "$line"
        fi
    done
}

# start_web: HAProxy tries no request twice, so it hides no failure.
start_web() {
    local name
    for name in node-{1,2,3}; do
        echo "$name" >"$MACHINES/$name/var/www/html/index.html"
        on "$name" systemctl enable --now nginx
        follow "$name" "Upgrade nginx" 1
    done
    cat >"$MACHINES/node-4/etc/haproxy/haproxy.cfg" <<'END'
global
    maxconn 2000
    stats socket 10.0.0.4:9999 level admin
listen web
    bind :80
    mode http
    balance roundrobin
    retries 0
    timeout connect 5s
    timeout client 10s
    timeout server 10s
    server node-1 10.0.0.1:80 check
    server node-2 10.0.0.2:80 check
    server node-3 10.0.0.3:80 check
END
    on node-4 systemctl start haproxy
}

setup() {
    rm -f "$MACHINES"/node-*/var/lib/caxton/pages
    quick=(--service nginx --canary-duration 2s --batch-delay 0s)
}

# recipe HEADING NUMBER: that block of the recipe whose heading begins so.
recipe() {
    awk -v heading="## $1" -v number="$2" '
        /^## / {here = index($0, heading) == 1}
        /^```$/ {inside = 0}
        inside && here && blocks == number
        /^```sh$/ {inside = 1; blocks += here}' "$CX_ROOT/doc/recipes.md" | grep . || echo false
}

follow() { # NODE HEADING NUMBER
    on "$1" bash -euc "$(recipe "$2" "$3")"
}

# start_on NAME NODE CMD…: in the background, as a daemon of the test.
start_on() {
    start_daemon "$1" bash -c "$(declare -f on); on \"\$@\"" - "${@:2}"
}

start_requests() {
    start_daemon requests nsenter --target "$(<"$MACHINES/network.pid")" --net /usr/bin/python3 "$CX_ROOT/test/hosts/requests.py" \
        10.0.0.4 200 "$BATS_TEST_TMPDIR/requests"
}

# end_requests: their figures are in $output.
end_requests() {
    stop_daemon requests TERM 20
    output=$(<"$BATS_TEST_TMPDIR/requests")
    echo "# $output" >&3
    assert_json '.sent / .seconds > 195' true
}

assert_nobody_noticed() {
    end_requests
    assert_json '.failed, (.answers | keys)' $'0\n["node-1","node-2","node-3"]'
    assert_equal "$(cat "$MACHINES"/node-*/var/lib/caxton/pages 2>/dev/null)" ""
}

# assert_serving VERSION: as dpkg, the running servers and HAProxy say it.
assert_serving() {
    local name server=nginx
    [[ $1 == "$OLD" ]] || server=nginy
    for name in node-{1,2,3}; do
        assert_equal "$(on "$name" dpkg-query -W -f '${Version} ${db:Status-Status}\n' nginx nginx-common | uniq)" "$1 installed"
        on "$name" bash -c 'exec 3<>/dev/tcp/127.0.0.1/80; printf "HEAD / HTTP/1.0\r\n\r\n" >&3; cat <&3' | grep "^Server: $server"
    done
    wait_until 20 all_are_balanced
}

all_are_balanced() {
    [[ $(on node-4 bash -c 'exec 3<>/dev/tcp/10.0.0.4/9999; echo show stat >&3; cat <&3' | grep -c '^web,node-.*,UP,') == 3 ]]
}

@test "rolling: nginx is upgraded and rolled back under 200 requests a second, and none fails" {
    start_requests
    follow node-1 "Upgrade nginx" 2
    assert_serving "$NEW"
    on node-1 caxton rolling-upgrade --service nginx --rollback
    assert_serving "$OLD"
    assert_nobody_noticed
}

@test "rolling: the control: without drain and resume, requests do fail" {
    sed -i -E 's/^(drain|resume):/#&/' "$MACHINES"/node-[123]/etc/caxton/services/nginx.yaml
    start_requests
    run on node-1 caxton rolling-restart --service nginx
    sed -i -E 's/^#(drain|resume):/\1:/' "$MACHINES"/node-[123]/etc/caxton/services/nginx.yaml
    assert_success
    end_requests
    assert_json '.failed > 0' true
    assert_serving "$OLD"
}

@test "rolling: a version that does not start is rolled back by itself; one that apt lacks takes no copy out" {
    start_requests
    run on node-1 caxton rolling-upgrade "${quick[@]}" --to 99
    assert_failure 1
    assert_output --partial "apt has no version 99"
    refute_output --partial drain

    run --separate-stderr on node-1 caxton rolling-upgrade "${quick[@]}" --to "$BROKEN"
    assert_failure 1
    assert_json 'select(.status | IN("failed", "rolled_back")) | "\(.step) \(.status)"' $'upgrade_canary failed\nrolling-upgrade rolled_back'
    assert_serving "$OLD"
    assert_nobody_noticed
}

has_started_steps() { # LOG COUNT
    (($(grep '"status":"started"' "$1" | grep -o '"phase":"[a-z_]*","step":"[a-z_0-9]*".*' | sort -u | wc -l) >= $2))
}

@test "rolling: the terminal is killed at ten random moments, and --resume finishes" {
    local seed=${CX_SEED:-$RANDOM} kill signals=(KILL HUP) log=$BATS_TEST_TMPDIR/terminal.log places=""
    local command=(caxton rolling-upgrade "${quick[@]}" --to "$NEW")
    RANDOM=$seed
    start_requests
    for kill in {1..10}; do
        start_on terminal node-1 setsid --wait bash -c 'echo $$ >/run/terminal; exec "$@"' - "${command[@]}"
        # The run has 24 steps, and the kills are spread over them.
        wait_until 120 eval '(($(grep -cE "\"phase\":\"run\".*(started|resumed)" "$log") == kill))'
        wait_until 120 has_started_steps "$log" $((2 * kill - RANDOM % 2))
        sleep "0.$((RANDOM % 10))"
        on node-1 bash -c 'pkill "-$0" -s "$(</run/terminal)"' "${signals[kill % 2]}"
        wait "$daemon_pid" || true
        places+=" $(grep '"status":"started"' "$log" | tail -n 1 | jq -r '"\(.step)/\(.node_id // "")"')"
        command=(caxton rolling-upgrade --resume)
    done
    echo "# seed $seed, killed at$places" >&3
    run --separate-stderr on node-1 "${command[@]}"
    assert_success
    assert_json 'select(.phase == "run").status' $'resumed\ndone'
    assert_serving "$NEW"
    assert_nobody_noticed
}

is_missed() {
    { on node-4 cx-health alerts --json || true; } |
        jq -e --arg name "$1" 'any(.alerts[]; .name == "node_down" and .subject == $name and .state != "pending")'
}

# power_on NUMBER: a machine that reboots ends. It is started again when the watchers have missed it.
power_on() {
    wait_until 120 is_gone "$(<"$MACHINES/node-$1.pid")"
    wait_until 60 is_missed "node-$1"
    find "$(<"$MACHINES/groups")/node-$1" -depth -type d -exec rmdir {} +
    nsenter --target "$(<"$MACHINES/network.pid")" --net ip link delete "node-$1" || true # it may be gone with the machine
    boot_machine "node-$1" "10.0.0.$1"
    wait_until 60 is_up "node-$1"
}

@test "rolling: the hosts reboot one after another, the operator's own last; no request fails, nobody is paged" {
    start_requests
    # A machine can't end while a process of it has its parent outside.
    start_on terminal node-1 setsid --fork bash -euc "$(recipe "Reboot the web servers" 1)"
    power_on 2
    power_on 3
    power_on 1
    wait_until 60 on node-1 cx-lock list
    run --separate-stderr on node-1 caxton rolling-run --resume
    assert_success
    assert_json 'select(.step == "perform_command" and .status == "ok") | [.node_id, .detail.rebooted]' '["node-1",true]'
    wait_until 20 all_are_balanced
    assert_nobody_noticed
}

@test "rolling: one line of sudoers lets a user take the steps, and nothing else" {
    on node-2 useradd ada
    run --separate-stderr on node-2 sudo -u ada caxton service drain nginx
    assert_error permission
    grep -o 'ada ALL=[^`]*' "$CX_ROOT/doc/rolling.md" >"$MACHINES/node-2/etc/sudoers.d/ada"
    run --separate-stderr on node-2 sudo -u ada caxton service drain nginx
    assert_json .state drained
    on node-2 sudo -u ada caxton service resume nginx
    run --separate-stderr on node-2 sudo -u ada sudo -n caxton service drain nginx --config /tmp/config.yaml
    assert_error usage
}

sql() { # NODE SQL
    on "$1" sudo -u postgres psql -XAtq -c "$2"
}

start_databases() {
    local name
    for name in node-2 node-3; do
        on "$name" bash -euc 'cd /etc/postgresql/*/main
            echo "listen_addresses = '"'*'"'" >>postgresql.conf
            printf "host %s postgres 10.0.0.0/24 scram-sha-256\n" all replication >>pg_hba.conf
            install -m 600 -o postgres /dev/stdin ~postgres/.pgpass <<<"*:*:*:postgres:secret"'
    done
    on node-2 systemctl start postgresql
    sql node-2 "ALTER ROLE postgres PASSWORD 'secret';
        CREATE TABLE orders (id int PRIMARY KEY, server inet DEFAULT inet_server_addr(), at timestamptz DEFAULT now())"
    on node-3 sudo -u postgres bash -euc 'data=$(echo ~/*/main); rm -r "$data"; pg_basebackup -h 10.0.0.2 -D "$data" -R -c fast'
    on node-3 systemctl start postgresql
    follow node-2 "Restart PostgreSQL" 1
    follow node-3 "Restart PostgreSQL" 1
}

has_all_rows() {
    [[ -z $(comm -23 <(sort "$MACHINES/node-4/root/committed") <(sql "$1" "SELECT id FROM orders" | sort)) ]]
}

# restart_databases PRIMARY STANDBY: by the numbers of their nodes. Afterwards the roles are the other way round.
restart_databases() {
    run --separate-stderr follow node-1 "Restart PostgreSQL" 2
    assert_success
    assert_json 'select(.step == "perform_restart" and .status == "ok").node_id' "node-$2"$'\n'"node-$1"
    assert_equal "$(sql "node-$1" "SELECT pg_is_in_recovery()") $(sql "node-$2" "SELECT pg_is_in_recovery()")" "t f"
    # The new primary took rows before the old one was started for the last time.
    assert_equal "$(sql "node-$1" "SELECT count(*) > 0 FROM orders WHERE server = '10.0.0.$2'
        AND at BETWEEN '$(jq -rs '.[0].time' <<<"$output")' AND pg_postmaster_start_time()")" t
}

@test "rolling: PostgreSQL's primary is restarted last, after its role moved, there and back; no committed row is lost" {
    start_databases
    start_on writer node-4 bash -c 'until [[ -e /root/enough ]]; do
            id=$((id + 1))
            /usr/lib/postgresql/*/bin/psql -Xq "host=10.0.0.2,10.0.0.3 user=postgres password=secret target_session_attrs=read-write" \
                -c "INSERT INTO orders VALUES ($id)" && echo "$id" >>/root/committed
            sleep 0.02
        done'
    wait_until 30 test -s "$MACHINES/node-4/root/committed"

    restart_databases 2 3
    restart_databases 3 2

    touch "$MACHINES/node-4/root/enough"
    wait "$(pid_of writer)"
    has_all_rows node-2
    wait_until 20 has_all_rows node-3
    echo "# $(wc -l <"$MACHINES/node-4/root/committed") rows; longest time without a write:" \
        "$(sql node-2 "SELECT max(gap) FROM (SELECT at - lag(at) OVER (ORDER BY id) AS gap FROM orders) AS gaps")" >&3
    assert_equal "$(cat "$MACHINES"/node-*/var/lib/caxton/pages 2>/dev/null)" ""
}

@test "rolling: a standby that does not keep up is not promoted, and the primary goes on" {
    sql node-3 "SELECT pg_wal_replay_pause()"
    sql node-2 "INSERT INTO orders VALUES (-1)"
    run --separate-stderr on node-2 caxton service drain postgresql
    assert_error unavailable
    on node-2 caxton service resume postgresql
    sql node-2 "INSERT INTO orders VALUES (-2)"
    assert_equal "$(sql node-3 "SELECT pg_is_in_recovery()")" t
}
