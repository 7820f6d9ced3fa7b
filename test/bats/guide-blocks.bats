#!/usr/bin/env bats
# What the ```sh blocks of the guides must hold together, as far as that needs no machine. The journeys type them.
# shellcheck disable=SC2016 # text of pages and of journeys
# bats file_tags=default

load common
load kept-settings

setup() {
    # assert_settings_kept has one list for each file.
    BATS_FILE_TMPDIR=$BATS_TEST_TMPDIR
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p settings/{policies,services}
}

# edit_settings NAME --merge|--from -: does to the directory `settings` what `caxton edit` does to a policy or a service.
edit_settings() {
    local file=settings/$1.yaml
    [[ $1 == */* ]] || file=settings/policies/$1.yaml
    touch "$file"
    case ${*:2} in
        "--merge -") cx-config merge --json -- "$file" - | jq -ej .text >edited ;;
        "--from -") cat >edited ;;
        *) fail "this test does not know: caxton edit $*" ;;
    esac && mv edited "$file"
}

# follow_edits PAGE…: after the edits of each page, the values of the pages before it must still be there.
# Shell variables in an edit stay as text.
follow_edits() {
    local page
    for page; do
        awk '/^ *```/ {is_shell = !is_open && /```sh$/; is_open = !is_open; next}
            is_shell && is_text {print; is_text = $0 != "END"; next}
            is_shell && !/caxton edit (secrets|files)\// && sub(/(sudo )?caxton edit/, "edit_settings") {print; is_text = /<</}' "$page" |
            sed "s/<<END/<<'END'/" >edits
        [[ -s edits ]] || continue
        bash -ec "$(declare -f edit_settings jq); fail() { echo \"\$*\"; exit 1; }; source ./edits" || fail "in $page" || return
        assert_settings_kept settings || fail "in $page" || return
    done
}

write_page() { # FILE HEADING BLOCK…
    local text
    echo "## $2" >>"$1"
    for text in "${@:3}"; do printf '```sh\n%s\n```\n' "$text" >>"$1"; done
}

@test "guides: each block is typed by a journey, or test/untyped.txt says why not" {
    run -0 "$CX_ROOT/test/guide-blocks.py"
}

@test "guides: a block that nobody types is named, also beside typed ones, and so is a reason that does not hold" {
    mkdir -p doc test/journeys
    printf '%s\n' '## Guides' '| [a](a.md) |' '## Reference' '| [b](b.md) |' >doc/README.md
    write_page doc/a.md "Set it up" one two three
    write_page doc/a.md Check one two
    write_page doc/a.md Undo one two three
    write_page doc/b.md Tables one
    echo 'page=doc/a.md' >test/journeys/a.bash
    printf '%s\n' 'load a' 'follow node-1 doc/a.md "Set it" >&2' 'enter "$(block "$page" "Set it up" 2)"' \
        '# follow node-1 doc/a.md Check' 'follow node-1 doc/a.md Check $number' 'follow node-1 doc/b.md Check 2' >test/journeys/a.bats
    printf '%s\n' 'doc/a.md: Undo, 1' '' 'test/journeys/gone.bats types it.' 'doc/a.md: Undo, 2' '' \
        'It needs a fire.' 'doc/a.md: '{'Undo, 3','Undo, 4','Set it up, 1'} >test/untyped.txt

    run -1 "$CX_ROOT/test/guide-blocks.py" .

    assert_output "doc/a.md: Set it up, 3: type it in a journey, or give test/untyped.txt a reason
doc/a.md: Check, 1: type it in a journey, or give test/untyped.txt a reason
doc/a.md: Check, 2: type it in a journey, or give test/untyped.txt a reason
test/untyped.txt: doc/a.md: Undo, 1: the reason is missing
test/untyped.txt: doc/a.md: Undo, 2: there is no test/journeys/gone.bats
test/untyped.txt: doc/a.md: Undo, 4: no guide has this block
test/untyped.txt: doc/a.md: Set it up, 1: a journey types this block"
}

@test "guides: in the order of the index, no guide's edits undo those of another" {
    local names
    mapfile -t names < <(sed -nE '/^## Guides/,/^## /s/^\| *\[[^]]*\]\(([^)#]*\.md).*/\1/p' "$CX_ROOT/doc/README.md")

    follow_edits "${names[@]/#/$CX_ROOT/doc/}"

    run -0 list_settings settings
    assert_line "services/shop.yaml jobs.import.retries: 2"
    assert_line "policies/alerts.yaml alerts.disabled: high_cpu_usage"
}

@test "guides: an edit that replaces another guide's list or file is named" {
    write_page a.md A $'sudo caxton edit services/shop --merge - <<END\n{hosts: [node-1], user: www-data}\nEND'
    write_page b.md B $'sudo caxton edit services/shop --merge - <<END\nhosts: [node-2]\nEND'
    write_page c.md C $'sudo caxton edit services/shop --from - <<END\nhosts: [node-2]\nEND'

    run ! follow_edits a.md b.md
    assert_output $'undone: services/shop.yaml hosts: node-1\nin b.md'
    run ! follow_edits c.md
    assert_output $'undone: services/shop.yaml user: www-data\nin c.md'
}
