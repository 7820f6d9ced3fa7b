#!/usr/bin/env bats
# When a rehearsal does not begin, or is ended. test/journeys/server-rehearsal-harm.bats has a real copy.
# shellcheck disable=SC2016 # scripts for another shell
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p groups/{caxton-rehearsal.service,system.slice} runs run-services
    have_memory 2000 1200
    have_checks active ok
    echo 50% >disk
    : >programs
}

have_memory() { printf 'MemTotal: %d kB\nMemFree: 1 kB\nMemAvailable: %d kB\n' $(($1 * 1024)) $(($2 * 1024)) >meminfo; }

# have_checks STATE STATUS: of the service shop. Another one has always failed.
have_checks() {
    jq -n --arg state "$1" --arg status "$2" '{services: [{service: "old", state: "active", checks: [{name: "unit", status: "critical"}]},
        {service: "broken", error: {}}, {service: "shop", $state, checks: [{name: "page", $status, message: "HTTP 502"}]}]}' >run-services/results.json
}

have_stall() { echo "$2 avg10=0.00 avg60=$3 avg300=0.00 total=1" >"groups/$1"; }

# guarded SCRIPT: has the functions of `recover`, on a server that the files of the test describe.
guarded() {
    {
        sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/recover"
        declare -f have_memory have_checks have_stall
        echo 'control_groups=$PWD/groups memory_file=$PWD/meminfo
            option[kit]=""
            runs_directory() { echo "$PWD/runs"; }
            cx-config() { echo "$PWD/run"; }
            count_memory_kills() { cat kills 2>/dev/null || true; }
            df() { cat disk; }
            pgrep() { cat programs; }
            systemctl() { echo "$*" >>stops; }
            touch "$scratch/stopped"'
        echo "$1"
    } >script
    lib=$CX_ROOT/libexec/lib bash script
}

@test "the copy gets the available memory less a reserve, and does not begin with too little" {
    run -0 guarded 'may_begin && list_copy_limits'
    assert_line MemoryHigh=900M
    assert_line MemoryMax=975M
    have_memory 1000 450
    run -0 guarded 'may_begin || cat "$scratch/stopped"'
    assert_output --partial "too little memory: 450 MiB"
}

@test "a rehearsal does not begin during a patch or a restore" {
    mkdir runs/20270108T161200Z-patch-0a1b
    run -0 guarded 'write_pid runs/20270108T161200Z-patch-0a1b/pid; may_begin || cat "$scratch/stopped"'
    assert_output "other work goes first: patch"
    echo "7 /usr/bin/cx-restore run --path /srv" >programs
    run -0 guarded 'may_begin || cat "$scratch/stopped"'
    assert_output "other work goes first: a restore"
}

@test "the guard ends the copy for each danger, and says why" {
    local row
    mkdir runs/20270108T161200Z-rolling-upgrade-0a1b
    for row in "have_memory 2000 150|memory got short" \
        "have_stall system.slice/memory.pressure full 12.10|memory got short" \
        "have_stall caxton-rehearsal.service/memory.pressure some 70.00|needs more memory" \
        "echo 1 >kills|needs more memory" \
        "have_stall caxton-rehearsal.service/cpu.pressure full 99.00|too busy" \
        "echo 93% >disk|short of space" \
        "have_checks active critical|shop.page began to fail: HTTP 502" \
        "write_pid runs/20270108T161200Z-rolling-upgrade-0a1b/pid|first: rolling-upgrade" \
        "echo 7 /usr/bin/dpkg --status-fd 9 --unpack a.deb >programs|installation of packages" \
        "SECONDS=50000|within 12 hours"; do
        rm -rf groups kills stops
        setup
        run -0 guarded "may_begin; ${row%|*}; (guard_host); cat \"\$scratch/stopped\""
        assert_output --partial "${row#*|}"
        assert_equal "$(<stops)" "stop caxton-rehearsal.service"
    done
}

@test "an old failure, a backup's pause, a look and a run that has ended do not end the copy" {
    mkdir runs/20270108T161200Z-move-0a1b
    echo "1 2 3" >runs/20270108T161200Z-move-0a1b/pid
    printf '%s\n' "7 cx-restore run --latest --dry-run" "8 cx-restore drill" "9 dpkg --print-architecture" >programs
    have_stall caxton-rehearsal.service/memory.pressure some 8.00
    run -0 guarded 'may_begin; have_checks drained critical; find_reason_to_end'
    assert_output ""
}

@test "a second rehearsal is refused from the first one's start, but not after its end" {
    run -0 guarded 'claim_rehearsal claim; (claim_rehearsal claim) || echo refused'
    assert_output refused
    guarded 'claim_rehearsal claim'
}

@test "the keys leave the memory after kill -9, and so does what a child writes there later" {
    run -137 guarded 'echo "$scratch" >place; forget_keys_after_kill
        { while [[ -e $scratch ]]; do sleep 0.1; done; mkdir "$scratch"; touch written; } &>/dev/null &
        kill -9 $$'
    wait_until 60 test -e written
    wait_until 60 test ! -e "$(<place)"
}

@test "the finders leave out the copy's processes, also those of its containers and users" {
    local id
    id=$(printf '%064d' 7)
    printf '/proc/%s\n' 1/cgroup:0::/system.slice/shop.service "2/cgroup:0::/caxton-rehearsal.service/copy/system.slice/docker-$id.scope" \
        3/cgroup:0::/caxton-rehearsal.service/copy/user.slice/user@1000.service/shop.service {1,2,3}/comm:shop >processes
    run -0 jq -Rsc -L "$CX_ROOT/libexec/lib/jq" 'include "restore_users"; read_processes | map_values(.owner)' processes
    assert_output '{"1":"shop.service"}'
}

@test "a bare copy gets only the variables for the storage and the packages" {
    PRIVATE=word AWS_REGION=west run -0 guarded 'forget_environment; env'
    assert_line AWS_REGION=west
    refute_line PRIVATE=word
}
