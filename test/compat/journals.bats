#!/usr/bin/env bats
# Rolling changes that the scripts and programs of 0.3.0 have begun. They are built from the history of git, once.
# shellcheck disable=SC2016,SC2154 # scripts for the hosts; bats sets stderr
# bats file_tags=long

load compat

setup_file() {
    need_release 0.3.0
    OLD=$(build_release 0.3.0 all)
    export OLD
}

# The service is a file with its version on each host. Its upgrade waits while the host has the file `hold`.
setup() {
    local name
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster
    cd "$BATS_TEST_TMPDIR" || return
    install -D /dev/stdin bin/shop <<'END'
#!/bin/bash
cd "${0%/bin/*}/$CX_NODE" || exit 3
case $1 in
    version) cat version ;;
    drain) touch out ;;
    resume) rm -f out ;;
    upgrade)
        echo "$CX_TO_VERSION" | tee -a installs >version
        while [[ -e hold ]]; do sleep 0.1; done
        ;;
esac
END
    install /dev/stdin bin/systemctl <<<$'#!/bin/sh\nprintf "%s\\n" Id=shop.service LoadState=loaded ActiveState=active'
    PATH=$PWD/bin:$PATH
    local-cluster up --nodes 2 --base "$CX_NETWORK" >started 3>&-
    eval "$(local-cluster env node-1)"
    for name in node-1 node-2; do
        install -D /dev/stdin "$name/version" <<<1.0
        install -D -m 644 /dev/stdin "$CX_CLUSTER_DIR/$name/etc/services/shop.yaml" <<END
unit: shop
user: $(id -un)
checks: {page: {exec: [/bin/true], interval: 1s}}
$(for key in version upgrade drain resume; do echo "$key: [$PWD/bin/shop, $key]"; done)
END
    done
    quick=(--service shop --canary node-1 --canary-duration 0s --batch-delay 0s --backup-command none)
}

teardown() {
    rm -f node-*/hold
    end_daemons
    local-cluster down --purge >/dev/null
}

# old ARGUMENT… &: the hosts have today's scripts, and so today's programs.
old() {
    exec env CX_REMOTE="env CX_BUILD=$CX_BUILD $CX_REMOTE" CX_BUILD="$OLD/build" "$OLD/libexec/rolling-upgrade" "$@" 3>&-
}

# leave_half_done: 0.3.0 has upgraded node-1, and is killed while node-2 is out of service.
leave_half_done() {
    touch node-2/hold
    old "${quick[@]}" --to 2.0 &
    wait_until 90 test -e node-2/installs
    kill -KILL "$(cut -d' ' -f1 "$CX_CLUSTER_DIR"/node-1/log/runs/rolling-upgrade/*/pid)"
    rm node-2/hold
    wait $! || true
    [[ -e node-2/out ]]
}

assert_serving() { # VERSION RUN_STATUSES
    assert_equal "$(cat node-*/version | xargs)" "$1 $1"
    [[ ! -e node-1/out && ! -e node-2/out ]]
    assert_equal "$(cx-runs list shop | jq -r '.runs[].status' | xargs)" "$2"
}

@test "journals: an upgrade that 0.3.0 has left half done is resumed on another host" {
    leave_half_done
    eval "$(local-cluster env node-2)"

    rolling-upgrade --service shop --resume

    assert_serving 2.0 ok
    assert_equal "$(<node-1/installs)" 2.0
}

@test "journals: an upgrade that 0.3.0 has left half done is rolled back, and 0.3.0 reads that" {
    leave_half_done

    rolling-upgrade --service shop --rollback

    assert_serving 1.0 rolled_back
    run -0 --separate-stderr old --service shop --status
    assert_json .state rolled_back
}

has_places() {
    cx-lock list | jq -e --argjson count "$1" '[.leases[] | select(.held and (.name | startswith("cx-waiting.")))] | length == $count'
}

@test "journals: changes of 0.3.0 and of today wait in one queue" {
    local pid pids=()
    touch node-1/hold
    old "${quick[@]}" --to 2.0 &
    pids+=($!)
    wait_until 60 test -e node-1/installs
    rolling-upgrade "${quick[@]}" --to 3.0 --wait 20m 3>&- &
    pids+=($!)
    wait_until 30 has_places 1
    old "${quick[@]}" --to 4.0 --wait 20m &
    pids+=($!)
    wait_until 30 has_places 2
    rolling-upgrade "${quick[@]}" --to 5.0 --wait 20m 3>&- &
    pids+=($!)
    wait_until 30 has_places 3

    rm node-1/hold
    for pid in "${pids[@]}"; do wait "$pid"; done

    assert_equal "$(xargs <node-1/installs)" "2.0 3.0 4.0 5.0"
}
