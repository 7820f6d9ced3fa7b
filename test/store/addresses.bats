#!/usr/bin/env bats
# The store under a name that has several addresses.

export CX_TEST_STORE=postgresql
load ../bats/common
load ../bats/fake
load ../bats/node

setup_file() {
    make_pki
}

@test "a node finds the store at the second address of its name while the first one is silent" {
    need_right mount
    write_node 1
    local config=$BATS_TEST_TMPDIR/node-1/config.yaml port
    port=$(store sql a 'SHOW port')
    sed -i "s|^store: .*|store: postgresql://cx@localhost:$port/postgres|" "$config"
    printf '%s localhost\n' "$CX_NETWORK.249" "$CX_NETWORK.250" >"$BATS_TEST_TMPDIR/hosts"
    # A listener with a full backlog drops connections, as a host does that is switched off.
    start_daemon silent /usr/bin/python3 -Sc '
import signal, socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])), backlog=0)
waiting = socket.create_connection(server.getsockname())
print("full", flush=True)
signal.pause()' "$CX_NETWORK.249" "$port"
    wait_until 10 grep -q full "$BATS_TEST_TMPDIR/silent.log"

    # shellcheck disable=SC2016 # expanded there
    RESOLV_MULTI=on start_daemon node-1 unshare --mount sh -c 'mount --bind "$1" /etc/hosts && exec cx-node run --config "$2"' \
        - "$BATS_TEST_TMPDIR/hosts" "$config"

    wait_until 30 figure_is /api/v1/node .store.state 'on two hosts'
}
