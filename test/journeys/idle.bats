#!/usr/bin/env bats
# A soak test of doc/hosts.md: the defaults are quiet on healthy hosts.
# bats file_tags=long

load journey

export BATS_TEST_TIMEOUT=2400

setup_file() {
    begin_journey 3
    start_hook
    make_cluster 3
    send_alerts_to_hook
}

has_booted_again() { # NAME PID
    [[ $(<"$MACHINES/$1.pid") != "$2" ]] && is_up "$1" && on "$1" cx-node status --json
}

# stay_quiet_until SECONDS: of this test. That nothing happens can only be waited for.
stay_quiet_until() {
    while ((SECONDS < $1)); do
        [[ ! -s $HOOKED/received ]] || fail "after $SECONDS s: $(<"$HOOKED/received")" || return
        sleep 5
    done
}

@test "idle: three hosts send nothing for 30 minutes, a reboot in maintenance included" {
    local before
    SECONDS=0 before=$(<"$MACHINES/node-2.pid")
    stay_quiet_until 120

    as_user node-2 'sudo caxton maintenance mode enter --yes' >&2
    as_user node-2 'sudo systemctl reboot' || true # the reboot may end the command itself
    wait_until 120 has_booted_again node-2 "$before"
    as_user node-2 'sudo caxton maintenance mode exit' >&2
    stay_quiet_until 1800

    as_user node-2 'sudo cx-health test-action send_alert' >&2 # the silence was not that of a deaf receiver
    assert_equal "$(wc -l <"$HOOKED/received")" 2              # the test and its all-clear
}
