#!/usr/bin/env bats
# The backup of an application: the order of its steps, `after`, its own frequency, and what it needs. test/journeys has `stop`.
# bats file_tags=default

load common
load backup-age
load backup-host

setup() {
    make_host
    set_policy
}

# describe KEYS: of the service's backup.
describe() {
    echo "{user: $(id -un), backup: {paths: [$PWD/src], $1}}" >etc/services/shop.yaml
}

# shell LINE: as a command of a description.
shell() {
    jq -nc --arg line "cd $PWD; $1" '["/bin/sh", "-c", $line]'
}

saved() {
    cx-backup dump "$1" --name shop --repo "$repo"
}

@test "a file that appears during the dump is saved, and after runs when all is read" {
    describe "before: $(shell 'echo before >>src/log'), after: $(shell 'echo after >>src/log'),
        streams: {dump: {save: $(shell 'echo dump >>src/log; echo new >src/new.jpg; ls src')}}"
    run -0 cx-backup create --service shop --dry-run
    [[ ! -e src/log ]]
    run -0 cx-backup create --service shop
    assert_equal "$(saved "$PWD/src/new.jpg")" new
    assert_equal "$(saved "$PWD/src/log" | xargs)" "before dump"
    assert_equal "$(xargs <src/log)" "before dump after"
}

@test "after runs when before or a dump has failed, and at the time limit" {
    local keys
    for keys in "before: [/bin/false]" "streams: {dump: {save: [/bin/false]}}" "stop_timeout: 1s, streams: {dump: {save: [sleep, '600']}}"; do
        describe "after: $(shell 'touch resumed'), $keys"
        run ! timeout 60 cx-backup create --service shop
        rm resumed
    done
    assert_output --partial stop_timeout
}

@test "a failed backup that took the service away for long is not repeated every hour" {
    timer() { FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_NO_CACHE=1 faketime -m --exclude-monotonic -f +0 env -u FAKETIME cx-backup run --services --quiet; }
    describe "after: $(shell 'echo try >>tries'), streams: {dump: {save: $(shell 'test -e works || { echo +10m >clock; false; }')}}"
    echo +0 >clock
    run -1 timer
    touch works

    echo +3h >clock
    run -1 timer
    assert_output --partial "to try now: sudo caxton backup create --service shop"
    assert_equal "$(xargs <tries)" try

    echo +5h >clock
    run -0 timer
    assert_equal "$(xargs <tries)" "try try"
}

@test "after runs when the backup is killed, and a before that hangs is ended first" {
    describe "before: $(shell "echo \$\$ >before.pid; until grep -q command data-services/shop.pause.json; do sleep 0.1; done
        kill -9 \$PPID; exec sleep 60"), after: $(shell 'touch resumed')"
    run -137 timeout 60 cx-backup create --service shop
    wait_until 20 test ! -e data-services/shop.pause.json
    [[ -e resumed ]]
    run ! grep -q sleeping "/proc/$(<before.pid)/status"
}

has_no_guard() {
    ! pgrep -f "resume shop --config $CX_CONFIG"
}

@test "the minute's tick resumes a service whose backup and guard have ended with their host" {
    describe "after: $(shell 'touch resumed'), streams: {dump: {save: $(shell 'tee left <data-services/shop.pause.json')}}"
    timeout 60 cx-backup create --service shop
    wait_until 20 has_no_guard
    rm resumed
    mv left data-services/shop.pause.json

    timeout 60 cx-runs tick 3>&-

    wait_until 20 test ! -e data-services/shop.pause.json
    [[ -e resumed ]]
}

@test "an after that fails is reported and tried again, and the backup is whole" {
    describe "after: $(shell 'rm works')"
    run -1 cx-backup create --service shop --quiet
    assert_json '[.missing[].path, .destinations[].verified]' '["backup.after",true]'
    run -1 cx-backup status --name shop
    assert_json ".destinations[0] | [.backups, .failure != null]" "[1,true]"
    run -0 cx-backup resume --dry-run
    validate_schema cx-backup-resume
    assert_json .paused '["shop"]'
    touch works
    wait_until 60 test ! -e data-services/shop.pause.json
    [[ ! -e works ]]
}

@test "a stream runs as its own user" {
    ((EUID == 0)) || skip "needs root"
    describe "streams: {own: {save: [id, -un], user: nobody}, usual: {save: [id, -un]}}"
    cx-backup create --service shop
    assert_equal "$(saved own) $(saved usual)" "nobody root"
}

@test "what root's backup and restore start as the service's user has no terminal, and ends with Ctrl-C" {
    ((EUID == 0)) || skip "needs root"
    local look='["/bin/sh", "-c", "cat >/dev/null; echo MARK >/dev/tty; echo ran"]' session
    echo "{user: nobody, backup: {paths: [$PWD/src], before: $look, after: $look, after_restore: $look,
        streams: {dump: {save: $look, load: $look}}}}" >etc/services/shop.yaml
    run -0 script -qec 'cx-backup create --service shop && cx-restore run --yes --service shop' /dev/null </dev/null
    refute_output --partial MARK

    echo "{user: nobody, backup: {streams: {dump: {save: [/bin/sh, -c, 'sleep 600.$$; true']}}}}" >etc/services/shop.yaml
    mkfifo keys
    timeout --foreground 60 script -qec 'cx-backup create --service shop' /dev/null <>keys >/dev/null 3>&- &
    wait_until 20 pgrep -xf "sleep 600.$$"
    session=$(ps -o sid= -p "$(pgrep -xf "sleep 600.$$")" | xargs)
    printf '\003' >keys
    wait_until 20 session_is_gone "$session"
}

@test "a terminal shows how much of a dump is loaded, and the bar leaves no line" {
    describe "streams: {dump: {save: $(shell 'head -c 4000 /dev/zero'),
        load: $(shell 'head -c 1000; until grep -q " 25%" screen; do sleep 0.1; done; cat; echo "note: loaded" >&2')}}"
    cx-backup create --service shop

    timeout 60 script -qfec 'cx-restore run --yes --service shop' screen </dev/null

    grep -aP 'loading the dump \[#+-+\]  25%  1.0k/4.0k.*\r\x1b\[K[^\r]*loaded' screen
}

@test "the backup keeps what needs prints, and a wrong line only warns" {
    printf '{"kind":"locale","name":"de_DE"}\r\n\nnonsense\n' >needs
    describe "needs: [cat, $PWD/needs]"
    run -0 cx-backup create --service shop
    assert_output --partial "line 3"
    run -0 saved cx-service/needs.json
    assert_json '[.needs[] | select(.kind == "locale").name]' '["de_DE"]'
}

# at TIME ARGUMENT…: cx-backup in March 2025, whose 9th is a Sunday.
at() {
    TZ=UTC FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime "2025-03-$1" cx-backup "${@:2}" --quiet
}

due_at() {
    at "$1" run --services --dry-run | jq -r .type
}

@test "a service is due, and too old, by its own frequency" {
    need faketime
    describe "frequency: weekly"
    at "03 12:00" create --service shop
    assert_equal "$(due_at "09 01:00") $(due_at "09 02:01")" "null full"
    run -0 at "08 12:00" status --name shop
    run -1 at "08 12:00" status --name shop --max-age 26h
    run -1 at "11 12:00" status --name shop

    describe "stop: [shop]"
    assert_equal "$(due_at "03 15:00") $(due_at "04 02:01")" "null full"

    set_policy "schedule: {full_backup: {frequency: daily}, incremental_backup: {frequency: never}}"
    describe "frequency: hourly"
    assert_equal "$(due_at "03 12:30") $(due_at "03 13:01")" "null incremental"
    run -1 at "03 16:00" status --name shop
    run -0 cx-config timers --backups
    assert_json '[.timers[0].when[].systemd]' '["*-*-* 02:00","hourly"]'
}

@test "the timer gains the times of a service that the policy's would miss" {
    set_policy "schedule: {full_backup: {frequency: weekly, day: friday, time: '03:15'}, incremental_backup: {frequency: never}}"
    local row
    for row in 'weekly|' 'daily|*-*-* 03:15' 'monthly|*-*-01 03:15' 'hourly|hourly'; do
        describe "frequency: ${row%|*}"
        run -0 cx-config timers --backups --service-backups
        assert_equal "$(jq -r '.timers[] | select(.name | endswith("backup-services")).when[1:][].systemd' <<<"$output")" "${row#*|}"
    done
}

# timer_at TIME: prints the id of the backup that was due then.
timer_at() {
    back_then "$1" cx-backup run --services --quiet | jq -er '.destinations[0].id'
}

assert_upkeep_leaves() {
    timeout 60 cx-backup upkeep --quiet
    assert_equal "$(cx-backup list --repo "$repo" --name shop | jq -r '[.backups[].id] | sort | join(" ")')" "$*"
}

@test "a monthly service is pruned between its backups, and keeps its newest one beyond the retention" {
    need faketime
    local first newest
    export TZ=UTC
    first=$(date -d '23 hours ago' '+%Y-%m-01 02:30 UTC')
    set_policy "schedule: {full_backup: {retention: 1h}, incremental_backup: {retention: 1h}}"
    describe "frequency: monthly"
    timer_at "$first 5 days ago"
    newest=$(timer_at "$first")
    assert_upkeep_leaves "$newest"
}

@test "the hourly backups of a service stay for a week under a policy that has only full ones" {
    need faketime
    local kept=() today
    export TZ=UTC
    today=$(date +%F)
    set_policy "schedule: {full_backup: {frequency: daily}, incremental_backup: {frequency: never}}"
    describe "frequency: hourly"
    kept+=("$(timer_at "$today 02:30 UTC 9 days ago")")
    timer_at "$today 03:30 UTC 9 days ago" | grep incremental
    kept+=("$(timer_at "$today 02:30 UTC 5 days ago")" "$(timer_at "$today 03:30 UTC 5 days ago")" "$(timer_at now)")
    assert_upkeep_leaves "${kept[@]}"
}
