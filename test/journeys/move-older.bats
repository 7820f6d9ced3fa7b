#!/usr/bin/env bats
# Today's cx finishes a move that the last release has prepared, although nobody runs the first command again.
# shellcheck disable=SC2154 # variables of move.bash
# bats file_tags=long

load move
export PARTS=../orders

setup_file() {
    local old_package
    need_release last
    begin_servers
    old_package=$("$CX_ROOT/test/journeys/package" "$("$CX_ROOT/test/release-commit" last)")
    start_hook
    build_parts
    PACKAGE=$old_package set_up_watched_server
    PACKAGE=$old_package take_new_host
    as_admin "$move_command" </dev/null >&2
}

@test "move: one that the last release has prepared is finished after both servers are upgraded, with all orders" {
    start_orders
    install_cx node-1
    on node-1 systemctl restart caxton
    install_cx node-2
    assert_stopped node-2

    move_through_pipe

    assert_json .missing '[]'
    await_order 10.0.0.2
    assert_all_orders node-2
    assert_stopped node-1
    wait_until 90 has_tick_of 10.0.0.2
    assert_quiet_move
}
