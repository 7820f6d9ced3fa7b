#!/usr/bin/env bats
# What the journeys rely on in test/hosts/machines.bash.
# bats file_tags=long

load journey

setup_file() {
    begin_journey 1 --empty
}

has_booted_after() { # PID of its systemd
    [[ $(<"$MACHINES/node-1.pid") != "$1" ]] && is_up node-1
}

@test "machines: a reboot ends the commands that a test runs there, and they don't hold it up" {
    local before number pids=()
    before=$(<"$MACHINES/node-1.pid")
    for number in {1..20}; do
        on node-1 sh -c "touch /run/begun-$number; exec sleep 600" &>/dev/null 3>&- &
        pids+=($!)
        wait_until 30 on node-1 test -e "/run/begun-$number"
    done

    on node-1 systemctl reboot || true # it may be ended, too

    wait_until 60 has_booted_after "$before"
    for number in "${pids[@]}"; do wait_until 10 is_gone "$number"; done
}
