#!/usr/bin/env bats
# doc/agents/shared-store.md works as it stands. Its two servers are node-1 and node-2 of a local cluster: each has its own /etc, and its
# own folders of PostgreSQL.

load ../bats/common

setup() {
    ((EUID == 0)) || skip "only root runs programs as postgres"
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster
    unset -f local-cluster # the page makes the store
    primary=$CX_NETWORK.11 standby=$CX_NETWORK.12
}

teardown() {
    local number
    [[ -e $CX_CLUSTER_DIR/cluster.json ]] || return 0
    for number in 1 2; do
        on "$number" 'pg_ctlcluster "$version" cx stop -m immediate' || true
    done
    local-cluster down --timeout 5
    end_daemons
}

start_host() {
    local folder=$BATS_TEST_TMPDIR/host-$1
    mkdir -p "$folder"/{upper,work} "$CX_CLUSTER_DIR/node-$1/etc/"{services,certs}
    cp "$CX_CLUSTER_DIR/node-$1/certs/ca.crt" "$CX_CLUSTER_DIR/node-$1/etc/certs"
    # shellcheck disable=SC2016 # the inner shell expands them
    start_daemon "host-$1" unshare --mount --propagation private bash -euc '
        mount -t overlay overlay -o "userxattr,lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" /etc
        mkdir -p /etc/caxton
        mount --bind "$2" /etc/caxton
        mount -t tmpfs -o mode=755 none /run
        for place in /etc/postgresql /var/lib/postgresql /var/log/postgresql; do
            mount -t tmpfs -o mode=755,uid=postgres none "$place"
        done
        touch "$1/ready"
        exec sleep infinity' - "$folder" "$CX_CLUSTER_DIR/node-$1/etc"
    wait_until 10 test -e "$folder/ready"
}

# block_of NUMBER: that ```sh block of the page.
block_of() {
    awk -v wanted="$1" '/^```/ {is_open = /^```sh$/; number += is_open; next} is_open && number == wanted' "$CX_ROOT/doc/agents/shared-store.md"
}

# on NUMBER SCRIPT: on that host, after the page's first block. Both servers have the port 5433, so each listens on addresses
# of its own: two, since pg_createcluster takes a single one for a number.
on() {
    local script
    script=$(printf '%s\n' "$(block_of 1)" "$2" | sed "s/10\.0\.0\.1/$primary/; s/10\.0\.0\.2/$standby/; s/-o caxton//
        s/listen_addresses='\*'/listen_addresses=$CX_NETWORK.1$1,$CX_NETWORK.2$1/")
    # shellcheck disable=SC2016 # the inner shell expands them
    nsenter -t "$(pid_of "host-$1")" -m env -C "$BATS_TEST_TMPDIR" -u CX_CONFIG NODE="node-$1" \
        CX_CERT_DIR="$CX_CLUSTER_DIR/operator" bash -euxo pipefail -c '
        sudo() { if [[ $1 == -u ]]; then env -C / runuser -u "$2" -- "${@:3}"; else "$@"; fi; }
        systemctl() { local-cluster restart "$NODE" node; }
        eval "$1"' - "$script" 3>&- {CX_NETWORK_FD}>&-
}

# run_block NUMBER: where its first line says.
run_block() {
    local hosts number
    case $(block_of "$1" | head -n 1) in
        "# on the host of the CA") hosts=1 ;;
        "# on both servers" | "# on every node") hosts="1 2" ;;
        "# on the primary") hosts=${primary: -1} ;;
        "# on the standby"*) hosts=${standby: -1} ;;
        *) fail "block $1 does not say where it runs" || return ;;
    esac
    for number in $hosts; do
        on "$number" "$(block_of "$1")"
    done
}

stores_are() {
    [[ $(cx-node status --all | jq -r '[.nodes[].store.state] | unique[]') == "$1" ]]
}

# bats test_tags=long
@test "doc/agents/shared-store.md works as it stands: set up with verified TLS, a failover, a new standby, a dump" {
    local number
    local-cluster up --nodes 2 --base "$CX_NETWORK"
    eval "$(local-cluster env node-1)"
    for number in 1 2; do
        echo "ca_url: https://$primary:8443" >>"$CX_CLUSTER_DIR/node-$number/etc/config.yaml"
        start_host "$number"
    done
    start_daemon ca cx-ca serve --listen "$primary:8443"
    wait_until 10 curl -sk "https://$primary:8443/ca.crt"
    cx-agents deploy "$CX_ROOT/share/agents/counter.json" --node node-2
    cx-queue send --to counter --id before --wait 20s

    for number in 2 3 4 5 6 7 8; do run_block "$number"; done
    wait_until 20 stores_are 'on two hosts'
    run cx-queue send --to counter --id shared --wait 20s --timeout 60s
    assert_json .reply.count 2

    on 1 'pg_ctlcluster "$version" cx stop -m immediate'
    wait_until 20 stores_are away
    run_block 9
    assert_equal "$(block_of 10)" ""
    wait_until 20 stores_are 'on one disk'
    primary=$CX_NETWORK.12 standby=$CX_NETWORK.11
    run_block 6
    run_block 7
    wait_until 20 stores_are 'on two hosts'

    # The dump, by the commands of the description.
    for number in 1 2; do local-cluster stop "$number" node; done
    # shellcheck disable=SC2016 # expanded on the host
    on 2 'for way in save load; do
            mapfile -t "$way" < <(cx-config services store | jq -r ".. | .$way? // empty | .[]")
        done
        sudo -u postgres "${save[@]}" >dump
        sudo -u postgres psql -p 5433 cx -c "DELETE FROM cx.message"
        sudo -u postgres "${load[@]}" <dump'
    for number in 1 2; do on "$number" systemctl; done
    for number in before shared; do
        run cx-queue send --to counter --id "$number" --wait 20s --timeout 60s
        assert_json '.status, .duplicate' $'done\ntrue'
    done
}
