#!/usr/bin/env bats
# prepare, migrate and the names of versions, on three real nodes. The service is a few files; test/journeys/deploy.bats has a
# real one.
# shellcheck disable=SC2016,SC2154 # scripts for the hosts; bats sets stderr
# bats file_tags=long

load ../bats/common

old=a0a0a0a0a0a0 new=b1b1b1b1b1b1 newer=c2c2c2c2c2c2

# start_shop KEY…: the file `branch` has the commit of every name. Files in $shop change the commands: fail-KEY, hold-KEY, and
# moves, with which somebody pushes after each look at the branch.
start_shop() {
    local name key
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    shop=$BATS_TEST_TMPDIR/shop
    install -D -m 755 /dev/stdin "$shop/run" <<'END'
#!/bin/bash
cd "${0%/*}" || exit 3
[[ $1 != version ]] || exec echo "shop $(<"$CX_NODE")"
commit=$CX_TO_VERSION
if [[ $commit == @(main|release/*) ]]; then
    commit=$(<branch)
    [[ ! -e moves ]] || cp moves branch
fi
echo "$1:${commit:0:2}@${CX_NODE#node-}" >>log
while [[ -e hold-$1 ]]; do sleep 0.1; done
[[ ! -e fail-$1 ]] || { echo "no $1 today" >&2; exit 1; }
case $1 in
    prepare) printf 'version=%s\r\ndone\n' "$commit" ;;
    upgrade) echo "$commit" >"$CX_NODE" ;;
esac
END
    local-cluster up --nodes 3 >/dev/null
    eval "$(local-cluster env node-1)"
    for name in node-{1,2,3}; do
        echo "$old" >"$shop/$name"
        mkdir -p "$CX_CLUSTER_DIR/$name/etc/services"
        {
            echo "user: $(id -un)"
            echo "checks: {page: {exec: [/bin/true]}}"
            for key in version upgrade "$@"; do echo "$key: [$shop/run, $key]"; done
        } >"$CX_CLUSTER_DIR/$name/etc/services/shop.yaml"
    done
    echo "$new" >"$shop/branch"
    : >"$shop/log"
    quick=(--yes --service shop --canary-duration 0s --batch-delay 0s --backup-command none)
}

teardown() {
    end_daemons
    [[ -n ${shop-} ]] || return 0
    rm -f "$shop"/hold-*
    local-cluster down --timeout 5
}

# assert_log ENTRY…: since the last call.
assert_log() {
    assert_equal "$(xargs <"$shop/log")" "$*"
    : >"$shop/log"
}

@test "versions: what is one, which are the same, and which a command has printed" {
    local version
    source "$CX_ROOT/libexec/lib/change/version.bash"
    for version in main release/1.4 1:2.0~rc+1 sha256:9f3c2ab; do is_service_version "$version"; done
    for version in '' -o /etc a/ a//b a/../b a..b a/.git a/-o 'a b' '$(id)' $'a\nb' "$(printf %0129d 1)"; do
        run -1 is_service_version "$version"
    done
    same_version v1.4 1.4
    same_version 9f3c2ab 9f3c2ab77
    same_version 1234567f0 1234567
    run -1 same_version 1.4 1.40
    run -1 same_version 2026010 20260101
    run -1 same_version "" 1.4
    may_stand_for main 9f3c2ab
    may_stand_for v1.4 1234567
    run -1 may_stand_for 2.0 1.0
    run -1 may_stand_for 9f3c2ab 0f3c2ab
    run -1 may_stand_for main ""
    for version in $'\xef\xbb\xbf1.4 \r' 'shop 1.4' 's3shop version 1.4, build 9f3c2ab' 'shop (1.4)'; do
        assert_equal "$(version_in_line "$version")" 1.4
    done
    assert_equal "$(version_in_line 'not installed')" ""
}

# bats test_tags=night
@test "deploy: a branch that moves during the run gives all hosts one commit; a rollback runs no migration" {
    start_shop prepare migrate
    echo "$newer" >"$shop/moves"
    rolling-upgrade "${quick[@]}" --to release/1.4 --dry-run >/dev/null
    assert_log

    run --separate-stderr rolling-upgrade "${quick[@]}" --to release/1.4

    assert_success
    validate_schema --lines procedure-record
    assert_log prepare:{a0,b1}@2 prepare:{a0,b1}@3 prepare:{a0,b1}@1 migrate:b1@2 upgrade:b1@{2,3,1}
    rolling-upgrade --yes --service shop --rollback
    assert_log upgrade:a0@{1,3,2}
    run --separate-stderr caxton service fetch shop --to main
    validate_schema service-step
    assert_json .resolved "$newer"
}

# bats test_tags=night
@test "deploy: without prepare, the first copy says what the branch is; the next run deploys its new commit" {
    start_shop
    echo "$newer" >"$shop/moves"
    rolling-upgrade "${quick[@]}" --to main
    assert_log upgrade:b1@{2,3,1}
    rolling-upgrade "${quick[@]}" --to main
    assert_log upgrade:c2@{2,3,1}
    run --separate-stderr rolling-upgrade --yes --service shop --rollback
    assert_json 'select(.phase == "run").status' $'resumed\nrolled_back'
    assert_log upgrade:b1@{1,3,2}
}

# bats test_tags=night
@test "deploy: whatever the policy, a failed migration takes no copy out, and one that outlives its caller is not repeated" {
    start_shop prepare migrate
    echo 'upgrade_strategy: {type: rolling, phases: [{name: rolling_upgrade,
        steps: [{foreach_node: [drain_traffic, perform_upgrade, health_check, restore_traffic]}]}]}' >"$shop/policy.yaml"
    touch "$shop"/fail-{prepare,migrate}
    run -1 rolling-upgrade "${quick[@]}" --policy "$shop/policy.yaml" --to main
    assert_output --partial "no prepare today"
    assert_log prepare:{a0,b1}@2
    rm "$shop/fail-prepare"
    run -1 rolling-upgrade "${quick[@]}" --policy "$shop/policy.yaml" --to main
    assert_output --partial "no migrate today"
    refute_output --partial drain
    assert_log prepare:{a0,b1}@2 prepare:{a0,b1}@3 prepare:{a0,b1}@1 migrate:b1@2

    mv "$shop"/{fail,hold}-migrate
    start_daemon terminal rolling-upgrade --service shop --resume
    wait_until 60 grep -q migrate "$shop/log"
    kill -KILL -- "-$(pid_of terminal)"
    rm "$shop/hold-migrate"
    echo "$newer" >"$shop/branch"
    rolling-upgrade --service shop --resume --to main

    assert_log migrate:b1@2 upgrade:b1@{2,3,1}
}
