#!/usr/bin/env bats
# Backups every few minutes: which run does what, and how long the backups between the full hours stay.
# shellcheck disable=SC2154 # variables of backup-host.bash
# bats file_tags=default

load common
load backup-age
load backup-host

setup() {
    need faketime
    today=$(date +%F) # once, since midnight may pass
    make_host
    set_policy 'schedule: {full_backup: {frequency: daily}, incremental_backup: {frequency: 5m}}'
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
}

# at DAY HH:MM COMMAND…: host and storage have that time. Day 0 was 5 days ago.
at() {
    by_both_clocks "$(date -d "$today $(($1 - 5)) days" +%F) $2:10" "${@:3}"
}

timer() { # DAY HH:MM
    at "$1" "$2" cx-backup run --quiet --services
}

# assert_saved DAY HH:MM NAMES: that run saves these names; an interim backup has a * behind its name.
assert_saved() {
    run -0 timer "$1" "$2"
    assert_json '[.destinations[] | select(.id) | .name + (if .id | endswith("-incremental-0000") then "*" else "" end)] | sort | join(" ")' "$3"
}

list_times() {
    cx-backup list --repo "$repo" --name shop | jq -r '.backups[].created_at' | sort | date -f - +%H:%M | xargs
}

# set_took SECONDS: of the last run.
set_took() {
    local note
    note=$(find cache data -name pace-services.json)
    jq -c --argjson took "$1" '.took_ms = $took * 1000' "$note" >note.json && cp note.json "$note"
}

@test "frequent: a service with before stays hourly, and the first backup of each hour is no interim one" {
    echo "backup: {paths: [$PWD/src], before: [/bin/true]}" >etc/services/wiki.yaml
    assert_saved 0 14:00 "shop wiki"
    assert_saved 0 14:03 ""
    echo second >src/b
    assert_saved 0 14:05 "shop*"
    validate_schema cx-backup-run
    assert_saved 0 15:20 "shop wiki"
    run -0 cx-backup list --repo "$repo" --name shop
    validate_schema cx-backup-list
    assert_json '[.backups[] | select(.interim)] | length' 1
    cx-restore run --quiet "$(jq -r '.backups[] | select(.interim).id' <<<"$output")" --name shop --repo "$repo" --target restored
    assert_equal "$(cat "restored$PWD/src/b")" second
}

@test "frequent: the host rests ten times as long as a run took, but not through a full hour" {
    timer 0 14:00
    set_took 50
    assert_saved 0 14:05 ""
    assert_saved 0 14:10 "shop*"
    set_took 1000
    assert_saved 0 14:55 ""
    assert_saved 0 15:00 shop
}

@test "frequent: an outage between the full hours is not reported, one at the full hour is until a run works" {
    timer 0 14:00
    mv "$repo/prod" away && touch "$repo/prod"
    run -0 timer 0 14:05
    assert_json .ok false
    assert_equal "$(jq .failure data-services/shop.backup.json)" null
    run -1 timer 0 15:00
    run -1 timer 0 15:05
    jq -e .failure data-services/shop.backup.json
    rm "$repo/prod" && mv away "$repo/prod"
    assert_saved 0 15:10 shop
    assert_equal "$(jq .failure data-services/shop.backup.json)" null
}

@test "frequent: a service whose before fails is not tried again within the hour, and the others go on" {
    echo "{user: $(id -un), backup: {paths: [$PWD/src], before: [sh, -c, 'echo >>$PWD/tries; false']}}" >etc/services/wiki.yaml
    run -1 timer 0 14:00
    run -1 timer 0 14:05
    assert_json '[.destinations[] | select(.id).name]' '["shop"]'
    assert_equal "$(wc -l <tries)" 1
    run -1 timer 0 15:00
    assert_equal "$(wc -l <tries)" 2
}

@test "frequent: the first run of an hour that was killed is made up for by the next" {
    echo "{user: $(id -un), backup: {streams: {dump: {save: [sh, -c, 'test -e $PWD/killed || { touch $PWD/killed; kill -9 \$PPID; }; echo rows'], load: [cat]}}}}" >etc/services/db.yaml
    run ! timer 0 14:00
    assert_saved 0 14:05 "db shop"
}

@test "frequent: a dump never has the second of the files of the run before, which would seem to follow it" {
    echo "{user: $(id -un), backup: {streams: {dump: {save: [sh, -c, 'sleep 1; echo rows'], load: [cat]}}}}" >etc/services/db.yaml
    cx-backup run --quiet --services >first
    cx-backup run --quiet --services --interim >second
    run -0 jq -s '[.[].destinations[].id[:16]] | .[1] < .[2]' first second
    assert_output true
}

@test "frequent: interim backups go after a day, those by hand stay, and another pruner thins only by its option" {
    timer 0 14:00
    timer 0 14:05
    at 0 14:07 cx-backup create --quiet --service shop
    timer 0 14:10
    timer 1 10:00
    timer 1 10:05
    run -0 at 2 09:00 cx-backup prune --quiet --name shop --dry-run
    assert_json '.removed | length' 0
    run -0 at 2 09:00 cx-backup prune --quiet --name shop --dry-run --keep-interim 1d
    assert_json '.removed | length' 2
    cx-backup run --quiet --services
    assert_regex "$(list_times)" "^14:00 14:07 10:00 ..:..$"
}

@test "frequent: an interim backup that another machine removes is a loss only before its day is over" {
    local old young
    sed -i 's/}]$/, pruned_elsewhere: true}]/' etc/policies/backup.yaml
    timer 0 14:00
    old=$(timer 0 14:05 | jq -r '.destinations[0].id')
    timer 1 14:00
    young=$(timer 1 14:05 | jq -r '.destinations[0].id')
    timer 1 14:10
    rm -r "$stored/v2/backups/$old"
    timer 1 15:00
    assert_equal "$(jq -r '.repos[].faults | keys[]' data/.cx-backup-findings.json)" ""
    rm -r "$stored/v2/backups/$young"
    timer 1 16:00 || true
    assert_equal "$(jq -r '.repos[].faults | map_values(.kind) | to_entries[] | "\(.key) \(.value)"' data/.cx-backup-findings.json)" "$young gone"
}

@test "frequent: each row of a SQLite database has its file, although the walk meets the database last" {
    local minute
    mkdir src/files src/slow
    (cd src/slow && seq 3000 | xargs touch)
    sqlite3 src/zz.db 'CREATE TABLE orders (number)'
    timer 0 14:00
    start_daemon writer /usr/bin/python3 -c 'import itertools, pathlib, sqlite3, time
database = sqlite3.connect("src/zz.db", isolation_level=None)
database.execute("PRAGMA synchronous=off")
for number in itertools.count():
    pathlib.Path(f"src/files/{number}").write_text("order")
    database.execute("INSERT INTO orders VALUES (?)", [number])
    time.sleep(0.002)'
    wait_until 10 test -e src/files/1
    for minute in 05 10 15; do timer 0 "14:$minute"; done
    stop_daemon writer
    cx-restore run --quiet --latest --name shop --repo "$repo" --target restored
    sqlite3 "restored$PWD/src/zz.db" 'SELECT number FROM orders' | sort >rows
    [[ -s rows ]]
    assert_equal "$(find "restored$PWD/src/files" -type f -printf '%f\n' | sort | comm -13 - rows | xargs)" ""
}

@test "frequent: the timers fire that often with a short delay, and only incremental backups take minutes" {
    run -0 cx-config timers --backups --service-backups
    assert_json '.timers[] | select(.name == "cx-backup-services") | [.when[1].systemd, .when[1].cron, .random_delay]' '["*:0/5","*/5 * * * *","25s"]'
    set_policy 'schedule: {full_backup: {frequency: 5m}}'
    run ! cx-config policy backup
    set_policy 'schedule: {incremental_backup: {frequency: 7m}}'
    run ! cx-config policy backup
    assert_output --partial 'unknown frequency'
}

@test "frequent: after a backup by hand, each row of list is one run, and its time selects that run's backups" {
    local word time times
    ((EUID == 0)) || skip "only root saves the node and the services in one run"
    echo "{user: $(id -un), backup: {streams: {rows: {save: [cat, $PWD/rows], load: [cat]}}}}" >etc/services/db.yaml
    echo hand | tee rows >src/a
    cx-backup create --quiet --service shop >.created
    for word in one two three; do
        echo "$word" | tee rows >src/a
        cx-backup run --quiet --interim >.run
    done
    run -0 cx-backup list
    assert_json '.runs | map(.saved | join(","))' '["shop","the node,db,shop","the node,db,shop","the node,db,shop"]'
    mapfile -t times < <(jq -r '.runs[1:][].local_time' <<<"$output")
    assert_equal "$(for time in "${times[@]}"; do
        cx-backup dump --service db rows --at "$time" && cx-backup dump "$PWD/src/a" --at "$time"
    done | xargs)" 'one one two two three three'
    run -0 cx-backup find "$PWD/src/a" --table
    assert_output --partial "M ${times[1]:0:19}"
}
