#!/usr/bin/env bats
# The steps of a restore in place, and the command that takes it back. test/journeys/undo.bats has the units and containers.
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
    (cd www && find site shared -name '.cx-restore.*' -prune -o -printf '%p %y %m %l\n' -type f -exec cat {} \; | sort)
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
    mv repo away # the kept copy has all that has changed
    run -0 --separate-stderr cx-restore run --take-back "$id"
    validate_schema cx-restore-run
    assert_json .written_since "[\"$WWW/site/index\"]"
    assert_equal "$(state)" "$deployed"
    assert_equal "$(cx-restore old | jq -r '.copies[].path' | xargs grep -rh later)" later
    run -66 cx-restore run --take-back "$id"
}

@test "nothing changes if a part is in no backup, if the answer is no, or if the kept copy is gone" {
    deploy
    run -66 undo --path "$WWW/none"
    run -64 undo --target copy
    run -75 script -qec "cx-restore run --path $WWW/site --path $WWW/shared --exact" /dev/null <<<n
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

@test "a take-back brings the whole earlier state back after a later deploy and a later restore, and keeps what they wrote" {
    deploy
    id=$(undo | id_of)
    echo third | tee www/site/{index,same,upload} >/dev/null
    cx-restore run --path "$WWW/site/index"
    rm www/site/lib/code

    mv repo away
    run -73 cx-restore run --take-back "$id"
    assert_output --partial "$WWW/site/same"
    mv away repo

    run -0 --separate-stderr cx-restore run --take-back "$id"
    assert_json '.written_since | map(sub(".*/"; "")) | sort' '["index","same","upload"]'
    assert_equal "$(state)" "$deployed"
    assert_equal "$(cx-restore old | jq -r '.copies[].path' | xargs grep -rl third | wc -l)" 3
}

@test "a plain restore is taken back, too; a file that it had left alone, and that has changed since, is named" {
    deploy
    id=$(cx-restore run --path "$WWW/site" | id_of)
    echo new >www/site/upload
    cx-restore run --take-back "$id"
    assert_equal "$(state)" "$deployed"

    id=$(cx-restore run --path "$WWW/site" | id_of)
    echo changed >www/site/plugin/code
    run -1 --separate-stderr cx-restore run --take-back "$id"
    assert_json '[.left_out[].name]' "[\"$WWW/site/plugin/code\"]"
}

@test "a service is taken back with its single file and its lost directory; a load of the team's own needs --yes" {
    echo "backup: {paths: [$WWW/site, $WWW/shared/settings, $WWW/shared/keys]}" >etc/services/site.yaml
    install -D /dev/null www/shared/keys/one
    save_run
    rm -r www/shared/keys
    deploy
    id=$(cx-restore run --service site | id_of)
    assert_equal "$(<www/shared/settings) $(ls www/shared/keys)" "saved one"
    cx-restore run --take-back "$id"
    assert_equal "$(state)" "$deployed"

    echo "{user: $(id -un), backup: {paths: [$WWW/site], streams: {rows: {save: [echo, rows], load: [cat]}}}}" >etc/services/site.yaml
    cx-backup create --quiet --service site
    echo later >www/site/index
    run -64 cx-restore run --service site
    assert_equal "$(<www/site/index)" later
    run -0 --separate-stderr cx-restore run --service site --yes
    assert_json .take_back null
}

@test "a terminal that closes at the question binds no later restore to its backups" {
    local pid
    deploy
    mkfifo keys
    script -qfec "exec cx-restore run --path $WWW/site --path $WWW/shared --exact" screen <>keys >/dev/null 3>&- &
    pid=$!
    wait_until 20 grep -q 'Go on' screen
    pkill -HUP -P "$pid"
    wait "$pid" || true
    assert_equal "$(find www -name '*.cx-restore*')" ""

    save_run
    echo broken >www/site/index
    undo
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
            if compgen -G 'data-services/*.unfinished.*'; then save_run || true; fi # as the timers do
            return
        fi
        assert_equal "$(state)" "$saved"
        # A kill before the note, or after the end, leaves a record of its own.
        for id in $(jq -rn '[inputs | [.began_at, (input_filename | capture("restored-(?<id>[^.]+)").id)]] | sort | reverse[][1]' data-services/restored-*); do
            cx-restore run --take-back "$id"
        done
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
        rm -r "$(dirname www/.cx-restore.new-*/shared)" && echo y
    }
    export -f answer
    run ! bash -c "timeout 60 bash -c answer | script -qfec 'cx-restore run --path $WWW/site --path $WWW/shared --exact' screen"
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
        find_users({$units, processes: "", containers: [], sockets: "", mariadb: "", clues: "", held: [], services: [], own_pid: "1"}) | map(.unit)' \
        <<<'{"paths": ["/srv/shop"], "databases": [], "container_databases": [], "units": []}'
    assert_output '["mail.service","web.service"]'
}
