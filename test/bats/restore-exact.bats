#!/usr/bin/env bats
# The files that a backup lacks: a restore in place names them, and --exact moves them into the kept copy.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common
load backup-host

setup() {
    make_host
    set_policy
    SITE=$(pwd -P)/www/site
    mkdir -p "$SITE/lib"
    echo saved | tee "$SITE/index" >"$SITE/lib/code"
    describe ''
}

# describe KEYS: further keys of the service's `backup`.
describe() {
    echo "backup: {paths: [$SITE], $1}" >etc/services/site.yaml
}

save() {
    cx-backup create --quiet --service site >/dev/null
}

exact() {
    cx-restore run --progress none --path "$SITE" --exact "$@"
}

state() {
    (cd "$SITE" && find . -printf '%p %y %m %l\n' -type f -exec cat {} \; | sort)
}

# names FILTER: the paths that it picks from the result, below the site.
names() {
    jq -r "$1" <<<"$output" | sed "s|^$SITE/||" | xargs
}

@test "added files are named and stay; --exact counts them first, and moves them into the kept copy" {
    local saved deployed kept
    save
    saved=$(state)
    mkdir -p "$SITE"/{plugin/deep,empty}
    echo 1234 | tee "$SITE/lib/bad" >"$SITE/plugin/deep/"$'\xff'
    deployed=$(state)

    run -0 --separate-stderr cx-restore run --path "$SITE"
    validate_schema cx-restore-run
    assert_json '[.added_count, .added_bytes, .moves_added]' '[3,10,false]'
    [[ $stderr == *"added since: $SITE/lib/bad"*--exact* && $stderr != *"no file differed"* ]]
    run -0 --separate-stderr exact --dry-run
    [[ $stderr == *"moves 3 files (10 B)"*"in no backup"* ]]
    assert_equal "$(state)" "$deployed"

    run -0 --separate-stderr exact
    kept=$(jq -r .previous <<<"$output")
    assert_equal "$(state)" "$saved"
    assert_equal "$(cat "$kept"/site/{lib/bad,plugin/deep/*} | xargs)" "1234 1234"
    run -0 --separate-stderr exact
    [[ $stderr == *"no file differed"* ]]

    touch "$SITE/newer"
    run -0 --separate-stderr cx-restore run --service site --no-services
    assert_json '[.added, .moves_added]' "[[\"$SITE/newer\"],true]"
}

@test "--exact: files, directories and links that have changed their kind come back, and no link is followed" {
    local saved
    mkdir "$SITE/assets" elsewhere
    touch "$SITE/assets/logo" elsewhere/precious
    save
    saved=$(state)
    rm -r "${SITE:?}"/{index,lib,assets}
    mkdir -p "$SITE/index/.ssh"
    touch "$SITE"/{index/page,lib}
    ln -s "$PWD/elsewhere" "$SITE/assets"
    ln -s "$PWD/elsewhere" "$SITE/link"

    run ! exact
    [[ $output == *"$SITE/index stands in the way"* && -f $SITE/lib ]]
    rmdir "$SITE/index/.ssh"
    run -0 --separate-stderr exact
    assert_equal "$(state)" "$saved"
    assert_equal "$(ls elsewhere)" precious
}

@test "a path that exists literally is no pattern" {
    echo saved | tee "$SITE/[slug].js" >"$SITE/s.js"
    save
    echo newer | tee "$SITE"/{s.js,'[st].js'} >"$SITE/[slug].js"
    cx-restore run --path "$SITE/[slug].js"
    run -66 cx-restore run --path "$SITE/[st].js"
    assert_equal "$(cat "$SITE/[slug].js" "$SITE/s.js" | xargs)" "saved newer"
    cx-restore run --path "$SITE/[rs].js"
    assert_equal "$(cat "$SITE/s.js")" saved
}
