#!/usr/bin/env bats
# Everyday use of backups: look into them, choose one in the same way everywhere, leave things out, save stdin.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup
load backup-host

setup() {
    make_host
    W=$(pwd -P)
    export W
    set_policy
}

# save_on TIME: a backup that was made then, in UTC.
save_on() {
    TZ=UTC ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 NO_FAKE_STAT=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \
        faketime "$1" cx-backup create --quiet --type full --path "$W/src" | jq -er .id
}

# names [OPTION…]: what ls lists below src.
names() {
    cx-backup ls "$@" | jq -rs --arg top "${W#/}/src/" 'map(.path | select(startswith($top)) | ltrimstr($top)) | sort | join(" ")'
}

@test "ls, dump, diff, find and the restore choose the same backup by time, and the same files by a path" {
    local monday tuesday friday path
    need faketime
    export TZ=UTC
    cx-backup create --quiet >.node
    mkdir src/www
    echo monday | tee src/www/index >src/www/gone
    monday=$(save_on '2025-12-01 02:00')
    echo tuesday >src/www/index
    tuesday=$(save_on '2025-12-02 02:00')
    echo friday >src/www/index
    rm src/www/gone
    friday=$(save_on '2025-12-05 02:00')

    cd src
    for path in "$W/src/www" "$W/src/www/" "${W#/}/src//www" www ./www/ ../src/www '*/src/w?w'; do
        assert_equal "$(names --path "$path" --at 2025-12-03)" 'www www/gone www/index'
        assert_equal "$(cx-backup dump "$path/index" --at 2025-12-02)" tuesday
        run -0 cx-backup diff --path "$path" --at '2025-12-01 12:00'
        assert_json '[.from, .to, (.removed, .changed | length)] | join(" ")' "$monday $friday 1 1"
        run -0 cx-backup find "$path/index" --at 2025-12-02
        assert_equal "$(jq -r .id <<<"$output")" "$monday"$'\n'"$tuesday"
        run -0 cx-restore run --quiet --path "$path" --at 2025-12-02 --dry-run
        assert_json '[.id, .replaced_count] | join(" ")' "$tuesday 1"
    done
    run -0 --separate-stderr caxton backup dump ./www/gone
    [[ $output == monday && $stderr == *"$tuesday"* ]]
    run --separate-stderr cx-backup dump ./www/gone --latest
    assert_error not_found
    run --separate-stderr cx-backup dump './www/*' --at 2025-12-02
    assert_error invalid
    run --separate-stderr cx-backup ls --path ./www --at 2025-11-30
    assert_error not_found
    run -0 --separate-stderr cx-backup ls --path ./never
    assert_output ''
    assert_equal "$(cx-backup dump "$monday" www/index)" monday
    run -0 cx-backup diff "$monday"
    assert_json .to "$friday"
    run -0 cx-backup diff --path .
    assert_json .from "$tuesday"
    cx-backup find gone | tail -n 1 | cx-restore run - --quiet --path ./www/gone/
    assert_equal "$(cat www/gone www/index)" $'monday\nfriday'
}

@test "find, diff: content, a link's target, the mode and a removal are told apart" {
    local ids=()
    ln -s a src/link
    touch src/stays
    ids+=("$(save)" "$(save)")
    chmod 600 src/a
    ln -sfn b src/link
    ids+=("$(save)")
    run -0 cx-backup diff --path ./src
    validate_schema cx-backup-diff
    assert_json '[.changed[].path, .metadata_changed[].path] | map(sub(".*/"; ""))' '["link","a"]'
    assert_json '.metadata_changed[0] | [.mode_changed, .owner_changed]' '[true,false]'
    echo other >src/a
    ids+=("$(save)")
    rm src/a
    ids+=("$(save)")

    run -0 cx-backup find "$W/src/a"
    validate_schema --lines cx-backup-find
    assert_equal "$(jq -r .change <<<"$output" | xargs)" 'added none metadata content'
    run -0 cx-backup find ./src/a --table
    assert_equal "$(awk '/^[-+MU] / {print $1, $NF}' <<<"$output" | xargs)" "+ ${ids[0]} U ${ids[2]} M ${ids[3]} - ${ids[4]}"
    run --separate-stderr cx-backup find ./src/a --latest
    assert_error not_found

    # A backup that can't be read is no proof that the file is not in it.
    echo >>"$(find repo -path "*/${ids[1]}/manifest.json")"
    rm "$(find repo -path "*/${ids[1]}/spare")"
    run --separate-stderr cx-backup find ./src/a
    [[ $status -gt 1 && ${#lines[@]} == 3 && $stderr == *"${ids[1]}"* ]]
}

@test "list and find: a run has one local time, which makes --at select its backups, also when the clocks go back" {
    local time times=() i
    need faketime
    export TZ=CET-1CEST,M3.5.0,M10.5.0/3
    for time in 00:30 01:30 09:00; do
        for i in 1 2; do
            echo "$time" >"src/$i"
            [[ $time$i != 01:302 ]] || head -c 100000 /dev/urandom >>src/2
            TZ=UTC ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 NO_FAKE_STAT=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \
                faketime "2025-10-26 $time:${i}0" cx-backup create --quiet --name "part-$i" --path "$W/src/$i" >.created
        done
    done
    run -0 cx-backup list
    validate_schema cx-backup-list
    assert_json '.runs | map([.local_time[11:16], (.saved | length), .new_bytes > 100000])' \
        '[["02:30",2,false],["02:30",2,true],["10:00",2,false]]'
    mapfile -t times < <(jq -r '.runs[].local_time' <<<"$output")
    assert_equal "$(for time in "${times[@]}"; do for i in 1 2; do
        cx-backup dump "$W/src/$i" --at "$time" | sed -n 1p
    done; done | xargs)" '00:30 00:30 01:30 01:30 09:00 09:00'
    run -0 script -qec 'cx-backup list' /dev/null </dev/null
    [[ $output == *"${times[2]}"* && $output != *20251026T* ]]
    run -0 cx-backup find "$W/src/1" --table
    assert_output --partial "M ${times[2]}"
}

@test "--at: yesterday and today are the host's; on a terminal, a time of day that has not come yet is refused" {
    local time command
    need faketime
    for time in '2025-11-30 11:00' '2025-11-30 13:00' '2025-12-01 07:00' '2025-12-01 08:00:20'; do
        echo "$time" >src/a
        save_on "$time" >.id
    done
    export TZ=EET-2 ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 NO_FAKE_STAT=1 FAKETIME_DONT_FAKE_MONOTONIC=1
    at_five() { faketime '2025-12-01 17:08' "$@"; }
    assert_equal "$(at_five cx-backup dump ./src/a --at 'yesterday 14:00')" '2025-11-30 11:00'
    assert_equal "$(at_five cx-backup dump ./src/a --at 'yesterday 14:00 UTC')" '2025-11-30 13:00'
    assert_equal "$(at_five cx-backup dump ./src/a --at 'today 9:30')" '2025-12-01 07:00'
    run -0 --separate-stderr at_five cx-backup dump ./src/a --at 10:00
    [[ $output == '2025-12-01 07:00' && $stderr == *"--at '2025-12-01 10:00:59'"* ]]

    echo live >src/a
    for command in 'cx-restore run --path ./src/a --at 23:30' "cx-backup diff --at 'today 17:09'" \
        'cx-backup survey --kit-dir . --output out --at 23:30 >survey.json'; do
        run -64 at_five script -qec "$command" /dev/null </dev/null
        assert_regex "$output" '17:08:.*EET'
    done
    assert_equal "$(<src/a)" live
    run -0 --separate-stderr at_five cx-backup dump ./src/a --at 23:30
    [[ $output == '2025-12-01 08:00:20' && $stderr == *future*EET* ]]
    run -0 at_five script -qec "cx-backup dump ./src/a --at '2025-12-01 23:30'" /dev/null </dev/null
    assert_regex "$output" 'future.*2025-12-01 08:00'
}

@test "a directory that can't be listed is reported, and no older backup stands in for it" {
    local command spare
    save >.first
    rm -r "$stored/v2/spare"
    echo second >src/a
    save >.second
    for spare in "$stored"/v2/spare/*.zst.age; do
        rm "$spare" "$stored"/v2/packs/*/"${spare##*/}"
    done
    for command in dump 'ls --path' 'diff --path' find; do
        # shellcheck disable=SC2086 # several words
        run --separate-stderr cx-backup $command ./src/a --quiet
        [[ $status == 65 && $stderr == *'"corrupt"'* && $output != first ]]
    done
    run -65 cx-restore run --path ./src/a
    assert_equal "$(<src/a)" second
}

@test "ls, diff, find: for people the lines are short, and no name steers the terminal" {
    local command
    save >.first
    head -c 1500 /dev/zero >src/$'red\e[31m\nline\x9b'
    chmod 4750 src/red*
    ln -s $'\e]0;title\a' src/link
    save >.second
    for command in 'ls --path' 'diff --path' find; do
        # shellcheck disable=SC2086 # several words
        run -0 cx-backup $command ./src --table
        [[ $output == *'red?[31m line'* ]]
        assert_equal "$(LC_ALL=C tr -cd '\000-\011\013-\037\233' <<<"$output" | wc -c)" 0
        (($(grep -vF "$W" <<<"$output" | wc -L) <= 80))
    done
    cx-backup ls --path ./src --table | grep -E '^-rwsr-x--- .* 1\.5K [0-9-]{10} [0-9:]{5} red'
    cx-backup diff --path ./src --table | grep -xF "+ $W/src/link"
}

@test "a second destination stands in for content, a manifest, a backup, or all of the first; a server that is not needed is not asked" {
    local id server
    server="s3://bucket?endpoint=http://$(free_loopback):$(free_port)&region=r&path_style=1"
    export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret
    printf '%s\n' backup: "  destinations: [{type: local, path: $repo}, {type: local, path: $W/second}]" >etc/policies/backup.yaml
    id=$(cx-backup create --quiet --path src | jq -r .id)
    run -0 --separate-stderr timeout 20 cx-backup dump ./src/a --repo repo --repo "$server"
    assert_equal "$output|$stderr" 'first|'

    rm -r "$stored"/v2/{packs,spare}
    assert_equal "$(cx-backup dump ./src/a)" first
    echo >>"$(find repo -path "*/$id/manifest.json")"
    mv "$stored/v2/backups/$id/spare" .
    run -0 --separate-stderr cx-backup dump ./src/a
    [[ $output == first && $stderr == *second* ]]
    mv spare "$stored/v2/backups/$id"
    run --separate-stderr cx-backup dump ./src/a --repo repo
    [[ $status -gt 1 && $stderr == *'spare of the manifest'* ]]
    run --separate-stderr cx-restore drill "$id" --no-start --scratch "$W"
    assert_json '[.ok, .lost_count]' '[false,1]'

    echo newest >src/a
    cx-backup create --quiet --path src --repo second >.newest
    cx-restore run --quiet --path ./src --target out --repo repo --repo second
    assert_equal "$(<"out$W/src/a")" newest
    rm -r repo
    run -0 --separate-stderr cx-backup find ./src/a
    [[ ${#lines[@]} == 2 && $stderr == *"$repo"* ]]
    rm -r second
    run --separate-stderr cx-backup ls
    assert_error not_found
}

@test "create: an exclude file, caches and other file systems are left out, by options and by a description" {
    need_right mount
    local kept='#a a cache cache/CACHEDIR.TAG disk fake fake/CACHEDIR.TAG fake/b keep.tmp'
    mkdir src/{cache,fake,disk,old}
    touch src/{'#a',b.tmp,keep.tmp,'a b',cache/b,fake/b,old/b}
    printf 'Signature: 8a477f597d28d172789f06886806bc55\n# more\n' >src/cache/CACHEDIR.TAG
    echo Signature: 0 >src/fake/CACHEDIR.TAG
    printf '\xef\xbb\xbf*.tmp  \r\n#a\r\n\r\n  a b\t\r\n!keep.tmp\r\n%s' "$W/src/old/" >skip
    echo "backup: {paths: [$W/src], exclude_file: $W/skip, exclude_caches: true, one_file_system: true}" >etc/services/shop.yaml
    run -0 with_mounts bash -ec 'mount -t tmpfs none src/disk; touch src/disk/b
        cx-backup create --quiet --path src --exclude-file skip --exclude-caches --one-file-system --name options
        cx-backup create --quiet --service shop
        cx-backup create --quiet --path src --path src/disk --one-file-system --name both'
    assert_equal "$(names --name options)" "$kept"
    assert_equal "$(names --name shop)" "$kept"
    [[ $(names --name both) == *' cache/b disk disk/b '* ]]

    printf 'a\nb\0c\n' >skip
    run --separate-stderr cx-backup create --path src --exclude-file skip
    assert_error invalid
    [[ $stderr == *skip:2* ]]
    run --separate-stderr cx-backup create --path src --exclude-file absent
    assert_error not_found
    run --separate-stderr cx-backup create --exclude-caches
    assert_error usage
    assert_equal "$(backup_count)" 3
}

@test "restore of a service: what one_file_system or a lost exclude file left out is never discarded" {
    need_right mount
    mkdir src/disk
    echo '*.tmp' >skip
    touch src/b.tmp
    echo "backup: {paths: [$W/src], exclude_file: $W/skip, one_file_system: true}" >etc/services/shop.yaml
    run -0 with_mounts bash -ec 'mount -t tmpfs none src/disk; touch src/disk/b
        cx-backup create --quiet --service shop
        touch src/newer
        cx-restore run --quiet --service shop --discard-old
        test -e src/disk/b; test -e src/b.tmp; test ! -e src/newer'

    rm skip
    run -0 --separate-stderr cx-restore run --service shop --discard-old
    [[ $stderr == *'old data is kept'*exclude_file* ]]
    compgen -G 'src.old-*/b.tmp'
}

@test "create --stdin: it has a name of its own, and comes back by dump and by a restore; empty input is no backup" {
    openssl rand 5000001 >dump
    run -0 bash -c '{ sleep 0.2; cat dump; } | cx-backup create --quiet --stdin --stdin-filename /db/shop.sql'
    validate_schema cx-backup-create
    cx-backup create --quiet --stdin <src/a >.second
    run -0 cx-backup list
    assert_json '[.backups[].paths[], ([.backups[].name] | unique | length)]' '["db/shop.sql","stdin",2]'
    cx-backup dump /db/shop.sql | cmp - dump
    assert_equal "$(cx-backup dump stdin)" first
    cx-restore run --quiet --path db/shop.sql --target out
    cmp out/db/shop.sql dump

    touch empty
    for command in 'true |' '</dev/null' '<empty'; do
        run --separate-stderr bash -c "$command cx-backup create --stdin"
        assert_error invalid
    done
    run --separate-stderr cx-backup create --stdin --stdin-filename ../a <dump
    assert_error invalid
    run -64 script -qec 'cx-backup create --stdin' /dev/null
    assert_equal "$(backup_count)" 2
}
