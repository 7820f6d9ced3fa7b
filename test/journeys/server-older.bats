#!/usr/bin/env bats
# Today's cx recovers a server that the last release has saved, and finishes a recovery that it has begun.
# shellcheck disable=SC2016,SC2034,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load drawn
export PARTS="containers added-ca mount-unit" IMAGE=bare

setup_file() {
    export OLD_PACKAGE seen
    need_release last
    begin_servers
    OLD_PACKAGE=$("$CX_ROOT/test/journeys/package" "$("$CX_ROOT/test/release-commit" last)")
    begin_story older
    build_parts
    PACKAGE=$OLD_PACKAGE set_up_unasked
    observe_old_server
    lose_server
    on node-9 cp -a /home/backups/{caxton,at-loss}
}

assert_parts_are_back() {
    observe node-2 after
    diff -r --exclude={inventory,rights,'*.log'} "$seen"/{before,after}
}

@test "server: the backups of the last release bring it back, with its name and its numbers" {
    take_new_host
    recover 0 --yes
    assert_equal "$(on node-2 id -u ops) $(on node-2 hostname)" "1000 node-1"
    assert_parts_are_back
}

@test "server: a recovery that the last release has begun is finished" {
    local log=$BATS_TEST_TMPDIR/begun
    PACKAGE=$OLD_PACKAGE take_new_host
    on node-9 bash -ec 'cd /home/backups; rm -r caxton; cp -a at-loss caxton'
    as_admin "$recover_command --yes --same-name" >"$log" </dev/null 3>&- &
    wait_until 900 grep -F '"step":"put_files_back"' "$log"
    on node-2 bash -c 'pkill -KILL --uid 0 --cgroup "$(sed -n "s/^0:://p" "/proc/$(pgrep -of scripts/recover)/cgroup")"'
    wait $! || true

    install_cx node-2
    recover 0 --yes
    assert_equal "$(on node-2 id -u admin) $(on node-2 hostname)" "1000 node-1"
    assert_parts_are_back
}
