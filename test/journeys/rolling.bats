#!/usr/bin/env bats
# The recipes for rolling changes, typed by the sudo user: nginx on node-1 to node-3, PostgreSQL on node-2 and node-3. HAProxy and
# the database's client are on node-4, which has no cx. No host runs sshd.
# $CX_SEED repeats the moments of the kills.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey

setup_file() {
    export OLD NEW BROKEN
    begin_journey 3
    new_machines --empty node-4
    start_hook
    make_cluster 3
    OLD=$(on node-1 dpkg-query -W -f '${Version}' nginx)
    NEW=$OLD+new BROKEN=$OLD+broken
    offer_versions >&2
    start_web >&2
}

# pack_versions: runs on a machine. A mirror may have only one version of nginx, so Debian's packages are packed again as two
# more: one whose server calls itself "nginy", and one whose server does not start.
pack_versions() {
    local file kind
    cd /srv/debs || return
    for file in *.deb; do
        for kind in new broken; do
            dpkg-deb -R "$file" tree && rm tree/DEBIAN/md5sums
            sed -i "s/$1/&+$kind/g" tree/DEBIAN/control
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
}

# offer_versions: only node-1 has fresh lists.
offer_versions() {
    local name
    on node-1 bash -euc "$(declare -f pack_versions); pack_versions $OLD"
    for name in node-{1,2,3}; do
        [[ $name == node-1 ]] || cp "$MACHINES"/node-1/srv/debs/* "$MACHINES/$name/srv/debs"
        echo 'deb [trusted=yes] copy:/srv/debs ./' >"$MACHINES/$name/etc/apt/sources.list"
    done
    on node-1 apt-get update -qq
}

describe_by_template() { # SERVICE HOSTS
    as_user node-1 "cat /usr/share/cx/services/$1.yaml - | sudo caxton edit services/$1 --from -" <<<"hosts: [$2]"
}

# start_web: HAProxy tries no request twice, so it hides no failure.
start_web() {
    local name
    for name in node-{1,2,3}; do
        echo "alerts: {actions: {send_alert: {type: log}, page_oncall: {type: webhook, url: '$HOOK'}}}" >"$MACHINES/$name/etc/caxton/policies/alerts.yaml"
        echo "$name" >"$MACHINES/$name/var/www/html/index.html"
        on "$name" systemctl enable --quiet --now nginx
    done
    describe_by_template nginx "node-1, node-2, node-3"
    follow node-1 doc/rolling.md "Upgrade nginx" 1
    cat >"$MACHINES/node-4/etc/haproxy/haproxy.cfg" <<'END'
global
    maxconn 2000
    stats socket 10.0.0.4:9999 level admin
listen web
    bind :80
    mode http
    balance roundrobin
    retries 0
    timeout connect 10s
    timeout check 10s
    timeout client 20s
    timeout server 20s
    server node-1 10.0.0.1:80 check
    server node-2 10.0.0.2:80 check
    server node-3 10.0.0.3:80 check
END
    on node-4 systemctl start haproxy
}

setup() {
    : >"$HOOKED/received"
    quick=(--yes --service nginx --canary-duration 2s --batch-delay 0s)
}

# typed NODE WORD…: the sudo user types one command.
typed() {
    as_user "$1" "${*:2}"
}

# assert_no_page: a busy test machine may page for its CPU.
assert_no_page() {
    run -1 grep -E 'service_down|node_down' "$HOOKED/received"
}

# start_on NAME NODE CMD…: in the background, as a daemon of the test.
start_on() {
    start_daemon "$1" bash -c "$(declare -f on); on \"\$@\"" - "${@:2}"
}

start_requests() { # [RATE]
    start_daemon requests nsenter --target "$(<"$MACHINES/network.pid")" --net /usr/bin/python3 "$CX_ROOT/test/hosts/requests.py" \
        10.0.0.4 "${1:-20}" "$BATS_TEST_TMPDIR/requests"
}

# end_requests: their figures are in $output.
end_requests() {
    stop_daemon requests TERM 20
    output=$(<"$BATS_TEST_TMPDIR/requests")
    assert_json '.sent / .seconds > 15' true
}

assert_nobody_noticed() {
    end_requests
    assert_json '.failed, (.answers | keys)' $'0\n["node-1","node-2","node-3"]'
    assert_no_page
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

# hold_lock_of NODE FILE: as apt and dpkg lock it, in a unit with the name of the file's directory.
hold_lock_of() {
    on "$1" systemd-run --quiet --unit "hold-$(basename "${2%/*}")" --service-type notify python3 -c '
import fcntl, os, signal, socket, sys
fcntl.lockf(os.open(sys.argv[1], os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
signal.pause()' "$2"
}

# start_typing COMMANDS: on node-1, in the background. What they print is in terminal.log.
start_typing() {
    start_daemon terminal bash -c "$(declare -f on as_user); as_user node-1 \"\$1\"" - "$1"
}

@test "recipes: nginx is upgraded behind HAProxy and no request fails; the run waits for each lock of apt, and says for whom" {
    local file holder
    for file in /var/lib/apt/lists/lock /var/cache/apt/archives/lock /var/lib/dpkg/lock-frontend; do
        hold_lock_of node-2 "$file"
    done
    start_requests

    start_typing "$(block doc/rolling.md "Upgrade nginx" 2 | sed '$s/$/ --yes --canary-duration 2s --batch-delay 0s/')"
    for holder in hold-{lists,dpkg,archives}; do
        wait_until 120 grep -q "node-2: waiting for .*$holder" "$BATS_TEST_TMPDIR/terminal.log"
        on node-2 systemctl stop "$holder"
    done
    wait "$(pid_of terminal)" || fail "$(tail "$BATS_TEST_TMPDIR/terminal.log")"

    assert_serving "$NEW"
    assert_nobody_noticed
}

@test "rolling: nginx is rolled back under 200 requests a second, and none fails" {
    start_requests 200
    typed node-1 sudo caxton rolling-upgrade --yes --service nginx --rollback
    assert_serving "$OLD"
    assert_nobody_noticed
}

@test "rolling: the control: without drain and resume, requests do fail" {
    follow node-1 doc/rolling.md "Upgrade nginx" 1 's/^\(drain\|resume\):.*/\1: null/'
    start_requests 200
    run typed node-1 sudo caxton rolling-restart --yes --service nginx
    typed node-1 sudo cx-config rollback >&2
    assert_success
    end_requests
    assert_json '.failed > 0' true
    assert_serving "$OLD"
}

@test "rolling: a version that does not start is rolled back by itself; one that apt lacks takes no copy out" {
    start_requests
    run typed node-1 sudo caxton rolling-upgrade "${quick[@]}" --to 99
    assert_failure 1
    assert_output --partial "apt has no version 99"
    refute_output --partial drain

    # The broken version uses up the start limit, which outlasts the rollback.
    local limit=$MACHINES/node-2/etc/systemd/system/nginx.service.d/limit.conf
    printf '%s\n' '[Unit]' StartLimitIntervalSec=1h '[Service]' Restart=always | install -D -m 644 /dev/stdin "$limit"
    on node-2 systemctl daemon-reload
    run --separate-stderr typed node-1 sudo caxton rolling-upgrade "${quick[@]}" --to "$BROKEN"
    rm "$limit"
    on node-2 systemctl daemon-reload
    assert_failure 1
    assert_json 'select(.status | IN("failed", "rolled_back")) | "\(.step) \(.status)"' $'upgrade_canary failed\nrolling-upgrade rolled_back'
    assert_serving "$OLD"
    assert_nobody_noticed
}

has_started_steps() { # LOG COUNT
    (($(grep '"status":"started"' "$1" | grep -o '"phase":"[a-z_]*","step":"[a-z_0-9]*".*' | sort -u | wc -l) >= $2))
}

@test "rolling: the run is killed at ten random moments, and --resume finishes" {
    local seed=${CX_SEED:-$RANDOM} kill signals=(KILL HUP) log=$BATS_TEST_TMPDIR/terminal.log places=""
    local command=(env SUDO_USER=ops caxton rolling-upgrade "${quick[@]}" --to "$NEW")
    RANDOM=$seed
    start_requests
    for kill in {1..10}; do
        start_on terminal node-1 "${command[@]}"
        # The run has 24 steps, and the kills are spread over them.
        wait_until 120 eval '(($(grep -cE "\"phase\":\"run\".*(started|resumed)" "$log") == kill))'
        wait_until 120 has_started_steps "$log" $((2 * kill - RANDOM % 2))
        sleep "0.$((RANDOM % 10))"
        on node-1 systemctl kill --signal "${signals[kill % 2]}" 'cx-run-*.scope'
        wait "$daemon_pid" || true
        places+=" $(grep '"status":"started"' "$log" | tail -n 1 | jq -r '"\(.step)/\(.node_id // "")"')"
        command=(env SUDO_USER=ops caxton rolling-upgrade --resume)
    done
    echo "# seed $seed, killed at$places" >&3
    run --separate-stderr on node-1 "${command[@]}"
    assert_success
    assert_json 'select(.phase == "run").status' $'resumed\ndone'
    assert_serving "$NEW"
    assert_nobody_noticed
}

@test "rolling: one line of sudoers lets a user take the steps, and nothing else" {
    on node-2 useradd ada
    run --separate-stderr on node-2 sudo -u ada caxton service drain nginx
    assert_error permission
    grep -o 'ada ALL=[^`]*' "$CX_ROOT/doc/reference/changes.md" >"$MACHINES/node-2/etc/sudoers.d/ada"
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
    describe_by_template postgresql "node-2, node-3"
    follow node-1 doc/rolling.md "Restart PostgreSQL" 1 's/node-1, node-2/node-2, node-3/'
}

has_all_rows() {
    [[ -z $(comm -23 <(sort "$MACHINES/node-4/root/committed") <(sql "$1" "SELECT id FROM orders" | sort)) ]]
}

# restart_databases PRIMARY STANDBY: by the numbers of their nodes. Afterwards the roles are the other way round.
restart_databases() {
    run --separate-stderr follow node-1 doc/rolling.md "Restart PostgreSQL" 2
    assert_success
    assert_json 'select(.step == "perform_restart" and .status == "ok").node_id' "node-$2"$'\n'"node-$1"
    assert_equal "$(sql "node-$1" "SELECT pg_is_in_recovery()") $(sql "node-$2" "SELECT pg_is_in_recovery()")" "t f"
    # The new primary took rows before the old one was started for the last time.
    assert_equal "$(sql "node-$1" "SELECT count(*) > 0 FROM orders WHERE server = '10.0.0.$2'
        AND at BETWEEN '$(jq -rs '.[0].time' <<<"$output")' AND pg_postmaster_start_time()")" t
}

start_writer() {
    rm -f "$MACHINES/node-4/root/enough"
    start_on writer node-4 bash -c 'id=$0
        until [[ -e /root/enough ]]; do
            id=$((id + 1))
            /usr/lib/postgresql/*/bin/psql -Xq "host=10.0.0.2,10.0.0.3 user=postgres password=secret target_session_attrs=read-write" \
                -c "INSERT INTO orders VALUES ($id)" && echo "$id" >>/root/committed
            sleep 0.2
        done' "$((BATS_TEST_NUMBER * 100000))"
    wait_until 30 test -s "$MACHINES/node-4/root/committed"
}

assert_no_row_is_lost() {
    touch "$MACHINES/node-4/root/enough"
    wait "$(pid_of writer)"
    wait_until 20 has_all_rows node-2
    wait_until 20 has_all_rows node-3
    assert_no_page
}

@test "recipes: PostgreSQL's primary is restarted last, after its role moved; no committed row is lost" {
    start_databases
    start_writer
    restart_databases 2 3
    assert_no_row_is_lost
}

@test "rolling: the role moves back at the next restart" {
    start_writer
    restart_databases 3 2
    assert_no_row_is_lost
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
