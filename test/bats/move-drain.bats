#!/usr/bin/env bats
# Which services a hand-over drains, and how they come back. test/journeys/move.bats has the order within a whole move.
# shellcheck disable=SC2016 # scripts for another shell
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p etc/services
    export CX_CONFIG=$PWD/etc/config.yaml
    printf '%s\n' 'cluster: test' 'node_id: web-1' "data_dir: $PWD/data" "run_dir: $PWD/run" "log_dir: $PWD/log" >"$CX_CONFIG"
}

# describe NAME [KEYS]: a service that is healthy unless there is a file NAME.broken.
describe() {
    cat >"etc/services/$1.yaml" <<END
user: $(id -un)
ready_within: 1s
drain: [/bin/sh, -c, 'echo drain $1 >>$PWD/calls']
resume: [/bin/sh, -c, 'echo resume $1 >>$PWD/calls']
checks: {up: {exec: [/bin/sh, -c, 'test ! -e $PWD/$1.broken || exit 2']}}
${2-}
END
}

# in_move <SCRIPT: it has the functions of a move. Prints what is missing.
in_move() {
    bash -euo pipefail -O inherit_errexit -O nullglob -c '
        for file in procedure recover/data move/hand-over; do source "$CX_ROOT/libexec/lib/$file.bash"; done
        option+=([force]=false)
        parse_options
        note=$PWD/note facts=$PWD/note recovering=$PWD/recovering timeout=60
        touch "$scratch/missing"
        read_descriptions
        source /dev/stdin
        cat "$scratch/missing"' "$CX_ROOT/libexec/move"
}

@test "drain: the new server resumes what the hand-over has drained once it is healthy, but no primary, and nothing that a person has drained" {
    describe shop
    describe blog
    describe database 'primary: [/bin/true]'
    describe resting
    caxton service drain resting
    : >calls

    in_move <<<'plan_drains | jq "{drained: .}" >note; drain_services'

    assert_equal "$(xargs <calls)" "drain blog drain shop"
    rm -r data-services calls
    echo '{"pending": []}' >recovering
    touch shop.broken
    run -0 --separate-stderr in_move <<<resume_services
    assert_json .command $'sudo caxton service resume shop\nsudo caxton service resume blog'
    [[ ! -e calls ]]
    rm shop.broken
    run -0 --separate-stderr in_move <<<'resume_services; resume_services'
    assert_output ""
    assert_equal "$(xargs <calls)" "resume shop resume blog"
}
