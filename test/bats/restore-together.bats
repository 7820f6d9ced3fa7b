#!/usr/bin/env bats
# Several paths in one restore, and the command that takes it back. test/journeys/undo.bats has the units and containers.
# shellcheck disable=SC2154 # variables of bats and common.bash
# bats file_tags=default

load common
load backup-host

setup() {
    make_host
    set_policy
    WWW=$(pwd -P)/www
    mkdir -p www/site/{lib,old} www/shared
    echo saved | tee www/site/{index,lib/code,old/page,same} www/shared/settings >/dev/null
    echo "backup: {paths: [$WWW/site]}" >etc/services/site.yaml
    echo "backup: {paths: [$WWW/shared]}" >etc/services/shared.yaml
    save_run
    saved=$(state)
}

save_run() {
    cx-backup create --quiet --service shared >/dev/null
    cx-backup create --quiet --service site >/dev/null
}

state() {
    (cd www && find site shared -printf '%p %y %m %l\n' -type f -exec cat {} \; | sort)
}

deploy() {
    rm -r www/site/old
    mkdir -m 750 www/site/plugin
    echo deployed | tee www/site/{index,plugin/code} $'www/site/caf\xe9' www/shared/settings >/dev/null
    chmod 700 www/site/{lib,same}
    deployed=$(state)
}

undo() {
    "${crash[@]}" cx-restore run --progress none --path "$WWW/site" --path "$WWW/shared" --exact "$@"
}

# id_of: of the way back in the result on stdin.
id_of() {
    jq -r '.take_back | capture("--take-back (?<id>[^ ]+)").id'
}

@test "two directories come back in one call, and the result's command brings back what no backup has" {
    deploy
    run -0 --separate-stderr undo --dry-run
    assert_equal "$(state)" "$deployed"

    run -0 --separate-stderr undo --path "$WWW/site/lib"
    validate_schema cx-restore-run
    assert_json '[.replaced_count, .added_count, (.parts | length)]' '[2,2,2]'
    assert_equal "$(state)" "$saved"

    id=$(id_of <<<"$output")
    echo later >www/site/index
    run -0 --separate-stderr cx-restore run --take-back "$id"
    validate_schema cx-restore-run
    assert_equal "$(state)" "$deployed"
    assert_equal "$(cx-restore old | jq -r '.copies[].path' | xargs grep -rh later)" later
    run -66 cx-restore run --take-back "$id"
}

@test "nothing changes if a part is in no backup, if the answer is no, or if the kept copy is gone" {
    deploy
    run -66 undo --path "$WWW/none"
    run -64 undo --target copy
    run -75 script -qec "cx-restore run --path $WWW/site --path $WWW/shared" /dev/null <<<n
    assert_output --regexp "$WWW/site, as of 20.*1 file.*Go on"
    assert_equal "$(state)" "$deployed"

    id=$(undo | id_of)
    cx-restore old --discard
    run -66 cx-restore run --take-back "$id"
    assert_equal "$(state)" "$saved"
}

@test "a terminal says nothing of restoring before the answer, and names only the paths that were asked for" {
    echo deployed | tee www/site/{index,added,more} >/dev/null
    run -0 script -qec "cx-restore run --path $WWW/site --path $WWW/shared --exact" /dev/null <<<y
    assert_output --regexp "fetching.*moves aside 2 files.*Go on.*Restored and verified"
    refute_output --regexp "restoring|in no backup|0 of them|  in $WWW"
}

@test "restores of the same files are taken back in the order of a stack" {
    deploy
    first=$(undo | id_of)
    echo again >www/site/index
    second=$(undo | id_of)

    run -73 cx-restore run --take-back "$first"
    assert_output --partial "$second"
    cx-restore run --take-back "$second"
    cx-restore run --take-back "$first"
    assert_equal "$(state)" "$deployed"
}

@test "a time within a run takes all parts from the run before" {
    deploy
    cx-backup create --quiet --service shared >/dev/null
    within=$(date -u +%FT%T.%3NZ)
    cx-backup create --quiet --service site >/dev/null

    undo --at "$within"
    assert_equal "$(state)" "$saved"
}

# bats test_tags=ci
@test "killed at any step, the same command ends the restore with the same backups, and it can be taken back" {
    deploy
    cp -a www repo "$BATS_FILE_TMPDIR"
    prepare() {
        rm -rf www repo data-services cache
        cp -a "$BATS_FILE_TMPDIR"/{www,repo} .
    }
    restore() { undo >result.new && mv result.new result; }
    check() {
        if [[ $1 == crashed ]]; then
            if [[ -e data-services/cx-restore.unfinished.json ]]; then save_run; fi # as the timers do
            return
        fi
        assert_equal "$(state)" "$saved"
        cx-restore run --take-back "$(basename data-services/restored-*.json .json | cut -d - -f 2-)"
        assert_equal "$(state)" "$deployed"
    }
    CRASH_CALLS="rename renameat linkat" crash_at_every_step prepare restore check
}

# bats test_tags=ci
@test "killed at any step, the same command ends the way back" {
    prepare() {
        undo
        deploy
        id=$(undo | id_of)
    }
    take_back() { "${crash[@]}" cx-restore run --take-back "$id"; }
    check() { [[ $1 == crashed ]] || assert_equal "$(state)" "$deployed"; }
    CRASH_CALLS="rename renameat" crash_at_every_step prepare take_back check
}

@test "a restore that fails between two parts names the command that takes it back" {
    deploy
    answer() {
        until grep -qs 'Go on' screen; do sleep 0.1; done
        rm www/shared/settings && mkdir -p www/shared/settings/in-the-way && echo y
    }
    export -f answer
    run ! bash -c "timeout 60 bash -c answer | script -qfec 'cx-restore run --path $WWW/site --path $WWW/shared' screen"
    assert_equal "$(<www/site/index)" saved

    [[ $output =~ --take-back\ ([0-9a-zA-Z-]+) ]]
    cx-restore run --take-back "${BASH_REMATCH[1]}"
    assert_equal "$(<www/site/index)" deployed
}

@test "root's restore that may stop the users does not go on without its notes" {
    ((EUID == 0)) || skip "only root stops units"
    deploy
    mkdir -p data-services/cx-restore.data.lock

    run ! undo --stop-users
    assert_equal "$(state)" "$deployed"
}

@test "the name of a working directory adds no line to the facts about processes" {
    mkdir -p $'a\n/proc/1/comm:forged'
    cd $'a\n/proc/1/comm:forged'
    # shellcheck disable=SC2016 # a script for the inner shell
    run -0 env work="$BATS_TEST_TMPDIR" bash -c 'apply() { :; }; eval "$(sed -n "/^list_processes()/,/^}/p" "$1")"; list_processes' - \
        "$BATS_TEST_DIRNAME/../../libexec/lib/restore-users"
    assert_line --regexp '/cwd:.*/a /proc/1/comm:forged$'
    refute_line /proc/1/comm:forged
}

@test "a unit whose stop spreads through a target is among the users, so that it is started again" {
    printf '%s\nActiveState=active\n\n' $'Id=web.service\nWorkingDirectory=/srv/shop\nRequiredBy=shop.target' \
        $'Id=shop.target\nConsistsOf=web.service mail.service' Id=mail.service >units

    run -0 jq -c -L "$BATS_TEST_DIRNAME/../../libexec/lib/jq" --rawfile units units 'include "restore_users";
        find_users({$units, processes: "", containers: [], sockets: "", mariadb: "", own_pid: "1"}) | map(.unit)' \
        <<<'{"paths": ["/srv/shop"], "databases": [], "units": []}'
    assert_output '["mail.service","web.service"]'
}
