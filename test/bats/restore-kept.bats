#!/usr/bin/env bats
# What a restore owns: its kept copies and what it has fetched. Nothing else is discarded with them.
# shellcheck disable=SC2154 # variables of bats and common.bash
# bats file_tags=default

load common
load backup-host

setup_file() {
    gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/crash.so" "$CX_ROOT/test/crash.c"
}

setup() {
    make_host
    set_policy
    SRV=$(pwd -P)/srv
    mkdir -p srv/{blog,wiki}/lib
    echo v1 | tee srv/{blog,wiki}/lib/{a,b} srv/robots.txt >/dev/null
    echo "backup: {paths: [$SRV]}" >etc/services/sites.yaml
    cx-backup create --quiet --service sites >/dev/null
    echo v2 | tee srv/{blog,wiki}/lib/{a,b} srv/robots.txt >/dev/null
    echo photo >srv/blog/only-copy.jpg
}

# cut_at CALL NUMBER COMMAND…: kills it before that call. With $CX_CRASH_STOPS it is stopped there.
cut_at() {
    printf '%b' "\\x0$2" >"$BATS_TEST_TMPDIR/plan"
    truncate -s 32 "$BATS_TEST_TMPDIR/plan"
    exec env LD_PRELOAD="$BATS_FILE_TMPDIR/crash.so" CX_CRASH="$BATS_TEST_TMPDIR/plan" CX_CRASH_CALLS="$1 " "${@:3}"
}

is_stopped() { # PID
    [[ $(ps -o stat= -p "$1") == T* ]]
}

take_back_last() {
    cx-restore run --take-back "$(find data-services -name 'restored-*' | sort | tail -n 1 | grep -oE '[0-9]{8}T[^.]+')" "$@"
}

@test "--discard-old removes and names the copies of its own paths, and none of a neighbour or of 0.7.0" {
    local blog earlier=$SRV/.cx-restore.old-20260101T000000Z-abcd unlisted=$SRV/.cx-restore.old-20260101T000000Z-ffff
    mkdir -m 700 "$earlier" "$unlisted"
    jq -n --arg path "$earlier" --arg of "$SRV/wiki" '{format: 1, copies: [{$path, $of, bytes: 0}]}' >data-services/replaced.json
    blog=$(cx-restore run --path "$SRV/blog" --exact)
    cx-restore run --path "$SRV/wiki/lib/a"
    cx-restore run --path "$SRV/robots.txt" --discard-old

    run -0 --separate-stderr cx-restore run --path "$SRV/wiki" --discard-old
    validate_schema cx-restore-run
    assert_json '[.discarded, (.discarded_copies | length), .take_back]' '[2,2,null]'

    run -0 --separate-stderr cx-restore old
    validate_schema cx-restore-old
    assert_json '[.copies[].of]' "[\"$SRV/wiki\",\"$SRV/blog\"]"
    cx-restore old --discard "$earlier"
    [[ ! -e $earlier && -e $unlisted ]]
    run -66 cx-restore old --discard "$unlisted"
    cx-restore run --take-back "$(jq -r '.take_back / " " | last' <<<"$blog")"
    assert_equal "$(cat srv/blog/{only-copy.jpg,lib/a} | xargs)" "photo v2"
}

@test "no discard takes the copy of a restore that is at work or was cut off, and its take-back leaves nothing fetched behind" {
    local pid
    CX_CRASH_STOPS=1 cut_at linkat 2 cx-restore run --path "$SRV/blog" --exact 3>&- &
    pid=$!
    wait_until 20 is_stopped "$pid"
    run -0 --separate-stderr cx-restore old --discard
    assert_json '[.discarded, [.copies[] | [.is_stage, .bytes > 0]]]' '[0,[[true,true],[null,true]]]'
    kill -KILL "$pid"
    wait "$pid" || true

    assert_equal "$(cx-restore old --discard | jq .discarded)" 0
    cx-restore run --path "$SRV/wiki" --discard-old
    cx-restore run --take-back "$(jq -r .id data-services/cx-restore.unfinished.*.json)"

    assert_equal "$(cat srv/blog/{only-copy.jpg,lib/a,lib/b} | xargs)" "photo v2 v2"
    assert_equal "$(find . -name '*.new-*' -o -name '*.cx-restore.lock' -o -name '*unfinished*')" ""
}

@test "a restore whose copy is removed under it fails, and is not taken back as if it were whole" {
    local pid
    CX_CRASH_STOPS=1 cut_at linkat 2 cx-restore run --path "$SRV/blog" --exact 3>&- &
    pid=$!
    wait_until 20 is_stopped "$pid"
    rm -r srv/.cx-restore.old-*
    kill -CONT "$pid"
    ! wait "$pid" || fail "it has ended with 0"

    assert_equal "$(<srv/blog/lib/b)" v2
    run -66 take_back_last
    run -1 take_back_last --partial
    assert_equal "$(find . -name '*unfinished*')" ""
}

@test "a backup of the restored paths waits for a plain restore, and for its take-back" {
    local pid words=(--path "$SRV/blog")
    for _ in restore take-back; do
        CX_CRASH_STOPS=1 cut_at linkat 2 cx-restore run "${words[@]}" >result 3>&- &
        pid=$!
        wait_until 20 is_stopped "$pid"
        run ! flock --nonblock data-services/sites.data.lock true
        kill -CONT "$pid"
        wait "$pid"
        words=(--take-back "$(jq -r '.take_back // "" | sub(".* "; "")' result)")
    done
}

@test "only the same restore ends a cut one, and not its words in another directory" {
    (cd srv/blog && ! (cut_at linkat 2 cx-restore run --path ./lib --exact))
    env -C srv/wiki cx-restore run --path ./lib --exact

    run -0 jq -r .command data-services/cx-restore.unfinished.*.json
    assert_output --partial "cd $SRV/blog && sudo caxton restore --path ./lib --exact"
}

@test "a take-back leaves a file that came while a plain restore ran" {
    local pid
    CX_CRASH_STOPS=1 cut_at linkat 1 cx-restore run --path "$SRV/blog" 3>&- &
    pid=$!
    wait_until 20 is_stopped "$pid"
    echo upload >srv/blog/lib/meanwhile
    kill -CONT "$pid"
    wait "$pid"
    echo later >srv/blog/later

    take_back_last
    assert_equal "$(cat srv/blog/lib/* | xargs)" "v2 v2 upload"
}

@test "a service that does not start with its restored data gets the way back" {
    run -69 cx-restore run --service sites --stop-command true --start-command false
    assert_output --regexp 'take this restore back.*the data is restored'
}

@test "the restore that 0.7.0 has noted is taken back, unless more has changed since" {
    local kept=$SRV/.cx-restore.old-20260101T000000Z-abcd
    install -D srv/blog/lib/a "$kept/blog/lib/a"
    chmod 700 "$kept"
    echo v1 >srv/blog/lib/a
    jq -n --arg folder "$(printf %s "$SRV" | od -An -tx1 | tr -d ' \n')" --arg top "$SRV/blog" --argjson inode "$(stat -c %i "$kept")" '{
        version: 1, began_at: "2026-01-01T00:00:00.000Z", scope: {paths: [$top], databases: [], container_databases: [], units: []},
        databases: [], places: [{$folder, suffix: "20260101T000000Z-abcd", created: [], rights: [], $inode}]}' >record
    cp record data-services/restored-20260101T000000Z-0001.json
    touch -d 2026-01-01 data-services/restored-20260101T000000Z-0001.json
    run -73 take_back_last

    touch data-services/restored-20260101T000000Z-0001.json
    take_back_last --stop-users
    assert_equal "$(<srv/blog/lib/a)" v2
}

# bats test_tags=ci
@test "through random deploys, restores, take-backs, discards and kills, no file is lost, and each ok is true" {
    local seed
    for seed in ${CX_TEST_SEED:-1 2}; do
        rm -rf repo cache data-services srv
        /usr/bin/python3 "$CX_ROOT/test/restore_property.py" "$seed" 120 "$SRV" "$BATS_FILE_TMPDIR/crash.so" >"steps" 2>&1 ||
            fail "seed $seed: $(tail -n 30 steps)"
    done
}
