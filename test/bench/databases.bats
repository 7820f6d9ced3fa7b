#!/usr/bin/env bats
# The machine of the benchmark databases, for $KIND and $SHAPE at each of $SIZES. Writes lines of JSON to $FIGURES.

load ../journeys/servers

setup_file() {
    begin_servers
}

on_host() { on node-1 env "KIND=$KIND" "SHAPE=$SHAPE" bash /root/database-host "$@" </dev/null; }

@test "a database beside its own programs" {
    local tenths suite=()
    PARTS=""
    [[ $KIND != container ]] || PARTS=docker-databases
    if [[ $KIND == mariadb ]]; then suite=(bookworm); fi # Debian 13 has no myloader
    build_parts "${suite[@]}"
    install "$BATS_TEST_DIRNAME/database-host" "$MACHINES/node-1/root"
    on_host install_server >&2
    install_cx node-1
    put_off_timers node-1
    on_host set_up_cx >&2
    on_host measure_small_alone >>"$FIGURES"
    for tenths in $SIZES; do on_host measure_size "$tenths" >>"$FIGURES"; done
}
