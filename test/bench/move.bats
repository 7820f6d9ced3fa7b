#!/usr/bin/env bats
# The machines of the benchmark move. One server moves, is lost and recovered, grows, and moves again. Writes lines of JSON to $FIGURES.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash

load ../journeys/move
export PARTS="shop ../orders"

setup_file() {
    begin_servers
    start_hook
    start_distant_storage
}

with_kit=(--kit /root/kit --passphrase-file /root/passphrase --yes)

new_server() { # NAME
    new_bare_machine "$1" ops
    install_cx "$1"
    on "$1" bash -c 'umask 077; cat >/root/kit; echo "correct horse" >/root/passphrase' <"$BATS_FILE_TMPDIR/kit"
}

# settle NAME: a server's first backup stores everything anew, which must not go on beside what is measured.
settle() {
    on "$1" systemctl start cx-backup cx-backup-services cx-backup-drill
}

# measure FIGURE OLD NEW COMMAND…: the longest time in which the client gets no order through.
measure() {
    rm -f "$book"
    start_client "10.0.0.${2#node-}" "10.0.0.${3#node-}"
    await_order "10.0.0.${2#node-}"
    "${@:4}" >"$BATS_FILE_TMPDIR/records"
    await_order "10.0.0.${3#node-}"
    stop_daemon orders
    assert_all_orders "$3"
    jq -sc --arg figure "$1" --argjson gap "$(measure_gap)" '{($figure): $gap, steps: map(select(.status == "ok") | "\(.time[11:21]) \(.step)")}' \
        "$BATS_FILE_TMPDIR/records" >>"$FIGURES"
}

move_by_pipe() { # OLD NEW
    on "$1" caxton move --hand-over --yes --forward-to "10.0.0.${2#node-}" </dev/null | tee "$BATS_FILE_TMPDIR/hand-over" | on "$2" caxton move --finish - >"$BATS_FILE_TMPDIR/finish"
    cat "$BATS_FILE_TMPDIR"/{hand-over,finish}
    book=$visits await_order "10.0.0.${1#node-}" >&2
    power_off "$1"
}

measure_move() { # FIGURE OLD NEW
    settle "$2"
    new_server "$3"
    on "$3" caxton move "${with_kit[@]}" </dev/null | tee /dev/stderr | jq -c --arg figure "$1_announced" '{($figure): (.trial.pause_seconds | numbers)}' >>"$FIGURES"
    start_visitor "http://10.0.0.${2#node-}"
    book=$visits await_order "10.0.0.${2#node-}"
    measure "$@" move_by_pipe "$2" "$3"
    stop_daemon visitor
    book=$visits assert_all_orders "$3"
    echo "{\"$1_at_old_address\": $(book=$visits measure_gap)}" >>"$FIGURES"
}

# recover_by_hand OLD NEW: the application is frozen first, or the orders during the backup would be lost.
recover_by_hand() {
    on "$1" systemctl kill --signal STOP orders
    on "$1" caxton backup now >&2
    power_off "$1"
    on "$2" caxton recover "${with_kit[@]}" </dev/null
}

# build_shop TIMES: its database has so many times 100 MB.
build_shop() {
    build_parts
    # Only the ports 80 and 443 are passed on, so the visitor of the old address orders there.
    echo 'server { listen 80 default_server; location = / { return 200; } location / { proxy_pass http://127.0.0.1:8090; } }' |
        on node-1 bash -ec 'cat >/etc/nginx/conf.d/plain.conf; systemctl reload nginx'
    add_history "$1"
    on node-1 bash -ec 'echo "server { listen 80; server_name ~^[0-9.]+$; location / { proxy_pass http://127.0.0.1:8090; } }" \
        >/etc/nginx/sites-enabled/orders; systemctl reload nginx'
}

@test "a move with a database of 1 GB" {
    [[ $MEASURED == database ]] || skip
    build_shop 10
    set_up_watched_server
    measure_move move node-1 node-2
}

@test "a move beside a recovery, and a move of five times the files" {
    [[ $MEASURED == files ]] || skip
    build_shop 1
    add_bulk node-1 1 1
    set_up_watched_server
    measure_move move node-1 node-2
    settle node-2
    new_server node-3
    measure recovery node-2 node-3 recover_by_hand node-2 node-3
    settle node-3
    add_bulk node-3 2 5
    on node-3 caxton backup now >&2
    measure_move large_move node-3 node-4
}
