#!/usr/bin/env bats
# Each command of a move is killed, and meets a storage that fails. In the end one server serves, with all orders.
# A kill comes late, so that the next run repeats many steps. test/bats/move-steps.bats kills at each step, without systemd and apt.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load move
export PARTS=../orders
take_back="sudo caxton move --take-back --kit recovery-kit.age --passphrase-file passphrase"

setup_file() {
    begin_servers
    start_hook
    build_parts
    set_up_watched_server
    take_new_host
}

hand_over() {
    as_ops 'sudo caxton move --hand-over --yes' </dev/null | jq -ers 'last.code' >"$BATS_FILE_TMPDIR/code"
}

@test "move: the first command goes on after a failure of the storage, and after kills in the steps that change the system" {
    local step
    as_admin "$move_command" </dev/null | break_storage_at make_accounts || true
    run ! on node-2 test -e /srv/orders
    mend_storage
    for step in make_accounts hold_units put_files_back restore_login try_services; do
        kill_at "$step" node-2 "$move_command"
    done

    as_admin "$move_command" </dev/null

    assert_stopped node-2
    place_order 10.0.0.1
}

@test "move: a hand-over whose dump or last backup fails starts everything again" {
    local step
    on node-1 bash -c 'echo "listen_addresses = '\''*'\''" >>/etc/postgresql/17/main/postgresql.conf; systemctl restart postgresql'
    start_client
    for step in stop_writers stop_databases; do
        as_ops 'sudo caxton move --hand-over --yes' </dev/null | break_storage_at "$step" >"$BATS_TEST_TMPDIR/records"
        output="$(tail -n 1 "$BATS_TEST_TMPDIR/records")" assert_json '.status == "failed"' true
        await_order 10.0.0.1
        on node-1 systemctl is-active --quiet cx-node cron
        on node-9 timeout 5 bash -c ': </dev/tcp/10.0.0.1/5432'
        mend_storage
    done
    assert_all_orders node-1
}

@test "move: a hand-over goes on after a kill, and an --undo after a failure of the storage and a kill" {
    start_client
    kill_at save_files node-1 "caxton move --hand-over --yes"
    hand_over
    assert_stopped node-1
    as_ops 'sudo caxton move --undo --yes' </dev/null | break_storage_at void_code || true
    run -69 as_ops 'sudo caxton move --undo --yes' </dev/null
    assert_stopped node-1
    mend_storage
    kill_at start_again node-1 "caxton move --undo --yes"

    as_ops 'sudo caxton move --undo --yes' </dev/null

    await_order 10.0.0.1
    assert_all_orders node-1
    run -65 as_admin "$move_command --finish $(<"$BATS_FILE_TMPDIR/code")" </dev/null
}

@test "move: a --finish that fails before its claim has served nobody, and can be taken back" {
    start_client
    hand_over
    as_admin "sudo caxton move --finish $(<"$BATS_FILE_TMPDIR/code")" </dev/null | break_storage_at load_databases >"$BATS_TEST_TMPDIR/records"
    # The storage breaks before the load has read its backup, or only before the claim.
    output="$(tail -n 1 "$BATS_TEST_TMPDIR/records")" assert_json '.stage == "unfinished" or .status == "failed"' true
    mend_storage

    as_ops 'sudo caxton move --undo --yes' </dev/null

    await_order 10.0.0.1
    run -65 as_admin "sudo caxton move --finish $(<"$BATS_FILE_TMPDIR/code")" </dev/null
    run ! grep -F 10.0.0.2 "$book"
    assert_all_orders node-1
}

@test "move: with a new code, --finish goes on after a kill on each side of its claim, and the new server has all orders" {
    local finish
    start_orders
    hand_over
    finish="sudo caxton move --finish $(<"$BATS_FILE_TMPDIR/code")"
    kill_at claim_name node-2 "$finish"
    kill_at start_host_units node-2 "$finish"

    as_admin "$finish" </dev/null

    await_order 10.0.0.2
    stop_daemon orders
    assert_all_orders node-2
    assert_stopped node-1
    run -73 as_ops 'sudo caxton move --undo --yes' </dev/null
    assert_equal "$(jq -r '.path | select(startswith("/cron/"))' "$HOOKED/received" | sort -u | cut -d / -f 3 | uniq -d)" ""
}

@test "move: --take-back refuses while the new server answers, and until a person has said that it is off" {
    as_admin 'sudo caxton backup now' </dev/null >&2
    on node-1 install -m 600 -o ops /var/tmp/passphrase /home/ops/passphrase
    run -73 as_ops 'sudo caxton move --undo --force --yes' </dev/null
    assert_output --partial "move --take-back"
    run -75 as_ops "$take_back --force --yes" </dev/null
    power_off node-2
    run -64 as_ops "$take_back" </dev/null
    assert_stopped node-1
}

@test "move: --take-back goes on after a kill, and the old server has all orders from before the hand-over" {
    kill_at serve_again node-1 "env -C /home/ops SUDO_USER=ops ${take_back#sudo } --yes"

    run -0 --separate-stderr as_ops "$(block doc/moving.md "Go back" 2) --passphrase-file passphrase --yes" </dev/null

    validate_result "${lines[-1]}"
    place_order 10.0.0.1
    grep -F 10.0.0.1 "$book" >"$book.old"
    book=$book.old assert_all_orders node-1
    as_ops 'caxton config start-epoch' </dev/null >&2 # it takes an owner
}

@test "move: the new server stops for good when it boots after the way back, pages once, and gives its data away" {
    : >"$HOOKED/received"
    start_client 10.0.0.2
    power_on node-2
    wait_until 120 on node-2 test ! -e /etc/systemd/system/cx-way-back.service
    assert_stopped node-2
    reboot_machine node-2
    assert_stopped node-2
    run -73 as_admin 'sudo caxton move --undo --force --yes' </dev/null
    assert_equal "$(jq -r 'select(.path == "/page").body.title' "$HOOKED/received" | grep -c 'taken back')" 1

    as_admin "$(block doc/reference/moves.md "The way back")" </dev/null

    grep -F 10.0.0.2 "$book" >"$book.new"
    book=$book.new assert_all_orders node-2
}

@test "move: after the way back, a recovery brings the old server's data, and the new one's backups stay" {
    local count='sudo caxton backup prune --all-names --dry-run --keep-last 1 | jq "[.kept[] | select(.reason == \"taken_back\")] | length"'
    place_order 10.0.0.1
    grep -F 10.0.0.1 "$book" >"$book.old"
    as_ops 'sudo caxton backup now && sudo caxton backup drill && sudo caxton backup status' </dev/null >&2
    as_admin 'sudo cx-backup create --no-services --repo "$(sudo cx-config policy backup | jq -r .backup.destinations[0].dest)"' </dev/null >&2
    as_ops 'sudo caxton backup status' </dev/null >&2
    (($(as_ops "$count" </dev/null) > 0))
    power_off node-1
    take_new_host

    as_admin "$recover_command --yes" </dev/null >&2

    book=$book.old assert_all_orders node-2
    as_admin 'sudo caxton backup prune --discard-taken-back --wait 5m' </dev/null | jq -e '.removed != [] and all(.removed[]; .reason == "discarded")'
    assert_equal "$(as_admin "$count" </dev/null)" 0
}
