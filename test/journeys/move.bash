# move: a server moves from node-1 to node-2 (doc/moving.md), while a client places orders at whichever of them answers.
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash

load ../journeys/drawn

book=$BATS_FILE_TMPDIR/book visits=$BATS_FILE_TMPDIR/visits
move_command="sudo caxton move --kit recovery-kit.age --passphrase-file passphrase --yes"

# ---- the servers

# start_distant_storage: the storage is then 40 ms away. In setup_file.
start_distant_storage() {
    export STORAGE=sftp://backups@10.0.0.254:2222/~/caxton
    start_outside near socat -b 262144 TCP-LISTEN:2223,bind=10.0.0.254,fork,reuseaddr,nodelay TCP:10.0.0.9:22,nodelay
    start_outside far /usr/bin/python3 "$CX_ROOT/test/bad-link.py" 10.0.0.254 2222 2223 20
    wait_until 10 outside bash -c ': </dev/tcp/10.0.0.254/2222'
}

# set_up_watched_server [OPTION…]: with a receiver of alerts and a heartbeat at $HOOK. The machines share CPUs and a disk with other tests.
set_up_watched_server() {
    seen=$BATS_FILE_TMPDIR
    as_user node-1 "umask 077; echo $HOOK/page >/var/tmp/notify; echo $HOOK/heartbeat >/var/tmp/heartbeat"
    set_up_unasked --notify-file /var/tmp/notify --heartbeat-file /var/tmp/heartbeat "$@"
    as_user node-1 'sudo caxton edit alerts --merge -' >&2 <<<'alerts: {disabled: [high_cpu_usage, filesystem_full_soon]}'
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
}

# add_bulk NAME FIRST LAST: gives that server a gigabyte of files for each number.
add_bulk() {
    on "$1" bash -ec 'for part in $(seq "$0" "$1"); do
            install -d -o orders "/srv/orders/photos/$part"
            head -c 1000M /dev/zero | openssl enc -aes-128-ctr -K "$part$(printf %031d 0)" -iv "$(printf %032d 0)" |
                runuser -u orders -- split --bytes 500K --suffix-length 3 - "/srv/orders/photos/$part/"
        done' "${@:2}"
}

# add_history [TIMES]: gives it a database of 100 MB, or of so many times that.
add_history() {
    on node-1 runuser -u orders -- psql -Xq -c "CREATE TABLE history AS SELECT n, md5(n::text) AS customer, md5((-n)::text) AS item
        FROM generate_series(1, $((${1:-1} * 820000))) AS n" -c 'ALTER TABLE history ADD PRIMARY KEY (n)'
}

as_ops() {
    on node-9 ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error ops@10.0.0.1 "$1"
}

# move_through_pipe [OPTION…]: the hand-over with these, and the finish, as the guide joins them. Sets output to the result.
move_through_pipe() {
    local log=$BATS_FILE_TMPDIR/recovery
    as_ops "sudo caxton move --hand-over --yes $*" </dev/null | tee "$BATS_FILE_TMPDIR/hand-over" | as_admin 'sudo caxton move --finish -' >"$log" ||
        fail "exit status $?: $(tail -n 3 "$BATS_FILE_TMPDIR/hand-over" "$log")"
    output=$(tail -n 1 "$log")
}

# kill_at STEP NAME COMMAND: runs it as root there, and kills all its processes when that step begins. False if it ends before.
kill_at() {
    local line status=1
    while IFS= read -r line; do
        [[ $line == *"\"step\":\"$1\",\"status\":\"started\""* ]] || continue
        on "$2" systemctl kill --signal KILL 'victim-*.scope' 'cx-run-move-*.scope' || true # they vanish meanwhile
        status=0
    done < <(on "$2" bash -c 'cd /home/admin 2>/dev/null && export SUDO_USER=admin; exec systemd-run --quiet --scope --collect --unit "victim-$$" $0' "${3#sudo }" </dev/null)
    return "$status"
}

# break_storage_at STEP: passes the records of stdin on, and switches the storage off when that step begins.
break_storage_at() {
    local line
    while IFS= read -r line; do
        echo "$line"
        if [[ $line == *"\"step\":\"$1\",\"status\":\"started\""* ]]; then on node-9 chmod 0 /home/backups/caxton; fi
    done
}

mend_storage() {
    on node-9 chmod 700 /home/backups/caxton
}

# ---- what is seen from outside

# assert_quiet_move: nobody was paged, and cron has run each minute on one server at most.
assert_quiet_move() {
    assert_equal "$(jq -c 'select(.path == "/page").body.title | select(contains("this is a test") | not)' "$HOOKED/received")" ""
    assert_equal "$(jq -r '.path | select(startswith("/cron/"))' "$HOOKED/received" | sort -u | cut -d / -f 3 | uniq -d)" ""
}

has_tick_of() { # ADDRESS
    grep -E "/cron/[0-9:]+/$1\"" "$HOOKED/received"
}

# assert_stopped NAME: nothing of the team or of cx runs there, but ssh does. A look for updates only reads, in a unit of its own,
# and may end by itself.
assert_stopped() {
    assert_equal "$(on "$1" ps -eo comm=,args= | grep -E '^(socat|postgres|cron|nginx|redis|docker|cx-(node|health|gossip|ca))' | grep -v 'cx-health updates')" ""
    on "$1" systemctl is-active --quiet ssh
}

# ---- the client

# start_client [ADDRESS…]: it adds to $book, and ends with the test.
start_client() {
    (($#)) || set -- 10.0.0.{1,2}
    set -- "${@/#/http://}"
    touch "$book"
    start_daemon orders nsenter --target "$(<"$MACHINES/network.pid")" --net /usr/bin/python3 "$CX_ROOT/test/journeys/place_orders.py" "$book" \
        "${@/%/:8090${ORDER_PATH-}}"
}

# start_visitor URL: a client that knows only this. It writes $visits, where its orders have a digit more than those of $book.
start_visitor() {
    : >"$visits"
    start_daemon visitor nsenter --target "$(<"$MACHINES/network.pid")" --net env FIRST_NUMBER="${EPOCHSECONDS}0000" \
        /usr/bin/python3 "$CX_ROOT/test/journeys/place_orders.py" "$visits" "$1"
}

# start_orders: also waits until the old server has taken one.
start_orders() {
    start_client
    await_order 10.0.0.1
}

# place_order ADDRESS: runs the client only until that server has taken one. A client that runs for minutes costs as much CPU time as a move.
place_order() {
    start_client "$1"
    await_order "$1"
    stop_daemon orders
}

has_order_since() { # LINES PATTERN
    tail -n "+$(($1 + 1))" "$book" | grep -F "$2"
}

# await_order ADDRESS: waits until that server takes a new one.
await_order() {
    wait_until 120 has_order_since "$(wc -l <"$book")" "$1"
}

# measure_gap: prints the longest time between two orders, in seconds.
measure_gap() {
    awk 'NR > 1 && $2 - last > gap {gap = $2 - last} {last = $2} END {printf "%.1f\n", gap}' "$book"
}

# assert_all_orders NAME [COMMAND…]: that machine has each acknowledged order, with its file. COMMAND lists those of another application.
assert_all_orders() {
    [[ -s $book ]]
    cut -d ' ' -f 1 "$book" | sort >"$BATS_FILE_TMPDIR/acknowledged"
    if (($# > 1)); then "${@:2}"; else run_part "$1" ../orders list; fi | sort >"$BATS_FILE_TMPDIR/stored"
    assert_equal "lost: $(comm -23 "$BATS_FILE_TMPDIR"/{acknowledged,stored} | head | xargs)" "lost: "
}
