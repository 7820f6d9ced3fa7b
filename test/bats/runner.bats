#!/usr/bin/env bats
# What a run of the tests says when a test fails, or when this host can't run it. Each test has a small source tree of its own.
# shellcheck disable=SC2016 # the code of inner tests

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p tree/test/{bats,journeys,compat,services}
    (cd "$CX_ROOT" && cp --parents .gitignore scripts/{test,test-*,sources} test/bats/{common,runner}.bash "$BATS_TEST_TMPDIR/tree")
    cd tree || return
    echo 'all:' >Makefile
}

# write_tests FILE LINE…: the first LINE is line 2 of the file.
write_tests() {
    printf '%s\n' 'load ../bats/common' "${@:2}" >"test/$1.bats"
}

# apart [VARIABLE=VALUE…] COMMAND…: with this run's bats, but without its variables.
apart() {
    env -i PATH="$BATS_ROOT/bin:/usr/sbin:/usr/bin:/sbin:/bin" "$@" 3>&- 4>&-
}

write_skipped_file() {
    write_tests "$1" 'setup_file() { skip "needs a lighthouse"; touch went-on; }' 'teardown_file() { touch ended; false; }' \
        'setup() { touch went-on; }' 'teardown() { touch went-on; }' '@test "first: a test" { false; }' '@test "second" { false; }'
}

@test "a skip in setup_file skips each test by name, with its reason, and runs nothing of them" {
    write_skipped_file journeys/far

    run -0 apart bats --tap test/journeys/far.bats

    assert_output "1..2
ok 1 first: a test # skip needs a lighthouse
ok 2 second # skip needs a lighthouse"
    [[ -e ended && ! -e went-on ]]
}

@test "with CI=true, a skipped journey or test of compatibility fails, and no other" {
    write_skipped_file journeys/far
    write_tests compat/old '@test "old" { need_history 1234567; }'
    write_tests bats/plain 'setup() { skip "needs root"; }' 'teardown() { false; }' '@test "plain" { false; }'

    run -1 apart CI=true bats --tap test/{journeys/far,compat/old,bats/plain}.bats

    assert_line "not ok 1 first: a test"
    assert_line "not ok 2 second"
    assert_line "not ok 3 old"
    assert_line "ok 4 plain # skip needs root"
    assert_line --partial "must not be skipped: needs a lighthouse"
    assert_line --partial "must not be skipped: needs the commit 1234567"
}

@test "scripts/test names what it skipped, and ends by saying how to run that" {
    write_skipped_file journeys/far
    write_tests compat/old '@test "old" { need_history 1234567; }'
    write_tests compat/new '@test "new" { true; }'

    run -0 apart scripts/test journeys compat

    assert_line "  skipped: first: a test # skip needs a lighthouse"
    assert_line --partial "  skipped: old # skip needs the commit"
    assert_line "  scripts/test journeys far"
    assert_line "  scripts/test compat old"
    assert_line --partial "use a full clone"
    assert_equal "${lines[-1]}" "2 passed, 0 failed"
}

@test "scripts/test names each failed test again before its last line" {
    write_tests compat/bad '@test "bad" { false; }' '@test "good" { true; }'

    run -1 apart scripts/test compat

    assert_regex "${lines[-2]}" '^build/log/compat.log:not ok 1 bad'
    assert_equal "${lines[-1]}" "2 passed, 1 failed"
}

@test "scripts/test shows what an assertion has found, however much the test had printed" {
    write_tests compat/wordy '@test "wordy" {' 'seq -f line-%g 100' 'assert_equal found wanted' '}'

    run -1 apart scripts/test compat

    assert_line --regexp '^  # actual +: found$'
    assert_line '  # line-1'
    refute_line '  # line-100'
}

@test "scripts/test runs a file that is named like a stage when it is given with its ending" {
    write_tests journeys/services '@test "wanted" { true; }'
    write_tests journeys/other '@test "not wanted" { false; }'

    run -0 apart scripts/test journeys services.bats

    assert_line --regexp '^journeys +1 passed +0 failed'
    refute_line --regexp '^services '
}

# bats test_tags=long
@test "scripts/test says how a shallow clone gets its history, and fails there with CI=true" {
    write_tests compat/old '@test "old" { need_history HEAD~; }'
    git init -q
    git add -A
    git -c user.name=test -c user.email=test@example.com commit -qm first
    git -c user.name=test -c user.email=test@example.com commit -qm second --allow-empty
    git clone -q --depth 1 "file://$PWD" ../shallow
    cd ../shallow

    run -0 apart scripts/test compat
    assert_line --partial "git fetch --unshallow"
    run -1 apart CI=true scripts/test compat

    git fetch -q --unshallow
    run -0 apart CI=true scripts/test compat
    refute_output --partial skip
}

@test "a failure names the line that failed, however the test ends" {
    write_tests bats/faulty 'give_up() {' 'exit 3' '}' \
        '@test "the same command twice" {' 'mkdir twice' 'mkdir twice' '}' \
        '@test "exit" {' give_up '}' \
        '@test "a variable without a value" {' ': "${nothing:?}"' '}' \
        '@test "the status of the last line" {' 'false && true' '}' \
        '@test "teardown" { true; }' 'teardown() {' '[[ $BATS_TEST_NUMBER != 5 ]]' '}'
    write_tests bats/unready 'setup_file() {' 'exit 2' '}' 'teardown_file() { true; }' '@test "never" { true; }'

    run -1 apart BATS_TEST_TIMEOUT=100 bats --tap test/bats/{faulty,unready}.bats

    assert_equal "$(grep -oE '\w+\.ba\w+, line [0-9]+' <<<"$output" | sed 's/\.bats, line /:/' | xargs)" \
        "faulty:7 faulty:10 faulty:13 faulty:16 faulty:20 unready:3"
}

@test "a command that fails in a helper, in setup or in setup_file is named with its line and its caller's" {
    printf '%s\n' 'inspect() {' 'assert_equal 1 2' true '}' >test/bats/helper.bash
    write_tests bats/caller 'load helper' '@test "helper" {' inspect true '}'
    write_tests bats/each 'setup() {' true false true '}' '@test "never" { true; }'
    write_tests bats/once 'load helper' 'setup_file() {' true inspect true '}' '@test "never" { true; }'

    run -1 apart BATS_TEST_TIMEOUT=100 bats --tap test/bats/{caller,each,once}.bats

    assert_equal "$(grep -oE 'test/bats/\w+\.ba\w+, line [0-9]+' <<<"$output" | sed 's,.*/,,; s/\..* /:/' | xargs)" \
        "helper:2 caller:4 each:4 helper:2 once:5"
}

# make_other_stages_pass: so a whole tier can run.
make_other_stages_pass() {
    local program
    for program in scripts/setup build/{ruff/bin/ruff,actionlint/bin/actionlint}; do
        install -D /dev/stdin "$program" <<<'#!/bin/sh'
    done
    echo 'all layers lint style fuzz:' >Makefile
}

# assert_runs "TEST…" WORD…: scripts/test with these WORDs runs just those tests.
assert_runs() {
    : >../ran
    run -0 apart scripts/test "${@:2}"
    assert_equal "$(sort ../ran | xargs)" "$1"
}

# noting NAME: prints a test that notes its run.
noting() {
    echo "@test \"$1\" { echo $1 >>../ran; }"
}

@test "the last tier that a test's tags name decides where it runs, and a tier prints its time beside its budget" {
    make_other_stages_pass
    write_tests bats/cheap '# bats file_tags=default' "$(noting a)" '# bats test_tags=ci' "$(noting b)" '# bats test_tags=long' "$(noting d)"
    write_tests services/untagged "$(noting c)" '# bats test_tags=long,night' "$(noting e)"

    assert_runs "a"
    assert_line --regexp '^Took [0-9]+:[0-9]{2} minutes .* of CPU time. The budget: 10 minutes'
    assert_runs "a b c" ci
    assert_runs "a b c d" release tools
    assert_runs "e" night tools
    assert_runs "a b d" bats cheap
    run -1 apart scripts/test default services untagged
    assert_line --partial "No test ran"
}

@test "a journey with the tag night is refused, in every tier" {
    write_tests journeys/hidden '@test "seen" { true; }' '# bats test_tags=long,night' '@test "hidden" { true; }'

    run -1 apart scripts/test ci journeys

    assert_line --partial "every journey runs before every release"
}

@test "a journey that can't be started fails the stage" {
    write_tests journeys/far '@test "far" { true; }'
    install -D /dev/stdin stubs/findmnt <<<$'#!/bin/sh\necho /dev/null' # no control group can be made below it

    run -1 apart "PATH=$PWD/stubs:$PATH" scripts/test journeys

    assert_line --partial "not ok - test/journeys/far.bats: exit status 1"
}

@test "a journey has passed also when its process id is used again before the last one ends" {
    local own_ids=(unshare --pid --fork --mount-proc)
    "${own_ids[@]}" sh -c 'echo 9 >/proc/sys/kernel/ns_last_pid' 2>/dev/null || skip "needs root, to choose a process id"
    write_tests journeys/early '@test "early" { true; }'
    write_tests journeys/late '@test "late" { true; }'
    install -D /bin/false stubs/findmnt # the names of control groups have process ids, and are the whole host's
    # The runner sleeps while it has no room. Its next child then gets the id of the journey that has ended.
    install /dev/stdin stubs/sleep <<<'#!/bin/sh
        journey=$(pgrep --oldest --parent "$PPID")
        [ "$1" = 8 ] && [ "$journey" != $$ ] || exec /bin/sleep 0.1
        while [ -e "/proc/$journey" ]; do /bin/sleep 0.1; done
        echo $((journey - 1)) >/proc/sys/kernel/ns_last_pid'

    run -0 apart "PATH=$PWD/stubs:$PATH" CX_TEST_JOBS=1 "${own_ids[@]}" scripts/test journeys

    assert_line --regexp '^journeys +2 passed'
}

@test "journeys begin with the longest, and one that the table lacks counts as longer" {
    local name
    for name in brief long new; do write_tests "journeys/$name" "$(noting "$name")"; done
    printf '%s\n' '# seconds' 'journeys/long 900 500' 'journeys/brief 10 5' >test/times.txt

    run -0 apart taskset --cpu-list "$(taskset --cpu-list --pid $$ | grep -oE '[0-9]+$')" env CX_TEST_JOBS=1 scripts/test journeys

    assert_equal "$(xargs <../ran)" "new long brief"
}

@test "a journey that mostly waits takes no place from the others" {
    write_tests journeys/idle '@test "idle" { wait_until 60 test -e ../busy-ran; }'
    write_tests journeys/busy '@test "busy" { touch ../busy-ran; }'
    printf '%s\n' 'journeys/idle 900 50' 'journeys/busy 10 5' >test/times.txt

    run -0 apart CX_TEST_JOBS=1 scripts/test journeys

    assert_line --regexp '^journeys +2 passed'
}

@test "a release check runs again only what has failed, and what a changed program, helper or page can affect" {
    make_other_stages_pass
    mkdir doc
    echo 'A sentence.' | tee doc/{typed,other}.md
    echo 'page=doc/typed.md' >test/journeys/typing.bash
    write_tests bats/tool '# see doc/typed.md' "$(noting tool)"
    write_tests journeys/typing 'load typing' "$(noting typing)"
    write_tests journeys/late '@test "late" { false; }'
    run -1 apart scripts/test release

    write_tests journeys/late "$(noting late)"
    assert_runs "late" release
    assert_line --regexp '^tools +1 passed +0 failed'
    echo 'Another one.' >>doc/other.md
    assert_runs "" release
    echo 'Another one.' >>doc/typed.md
    assert_runs "typing" release
    echo 'changed=true' >>test/journeys/typing.bash
    assert_equal "$(apart scripts/test --list release --part 1/1 2>/dev/null | xargs)" "lint style journeys/typing"
    echo 'int changed;' >product.c
    assert_runs "late tool typing" release
}

@test "a release check keeps no pass of a test whose inputs were edited while it ran" {
    make_other_stages_pass
    mkdir doc
    echo faulty >doc/typed.md
    write_tests journeys/typing '@test "typing" { echo fixed >doc/typed.md; touch ../edited; }'
    write_tests journeys/other '@test "other" { wait_until 60 test -e ../edited; }'
    run -0 apart scripts/test release
    echo faulty >doc/typed.md

    assert_equal "$(apart scripts/test --list release --part 1/1 2>/dev/null | xargs)" journeys/typing
}

@test "the parts of a release check have each file once, and even shares of the recorded time" {
    local name
    make_other_stages_pass
    for name in journeys/{large,medium,small} bats/new; do write_tests "$name" "$(noting "${name#*/}")"; done
    printf '%s\n' 'preparation 60 0' {unit,sanitize-unit,fuzz,lint,style,older,ubuntu}' 0 0' \
        journeys/{'large 600 1080','medium 600 700','small 600 280'} >test/times.txt

    assert_runs "large" release --part 1/2
    assert_line --partial "planned at 11 minutes"
    assert_line --partial "The budget: 170 minutes"
    assert_runs "medium new small" release --part 2/2
    assert_line "test/times.txt has no row for: bats/new"

    run -64 apart scripts/test release --part 3/2
    run -64 apart scripts/test ci --part 1/2
    echo 'journeys/small many' >>test/times.txt
    run -1 apart scripts/test release --part 1/2
    assert_output --partial test/times.txt:12
}

@test "a test depends on the files and pages that it names, also through other files, and all depend on a file that none names" {
    mkdir -p doc test/journeys/parts
    touch doc/{a,b}.md test/journeys/parts/{one,two} test/unnamed.txt
    echo 'import reader' >test/judge.py
    echo 'open("doc/a.md")' >test/reader.py
    write_tests journeys/named '"$CX_ROOT/test/judge.py" "$BATS_TEST_DIRNAME/parts/$part"'
    write_tests journeys/computed 'cat "doc/$guide.md"'

    run -0 scripts/test-inputs --explain <<<$'named test/journeys/named.bats\ncomputed test/journeys/computed.bats'

    assert_line "all test/unnamed.txt"
    assert_line "named $(echo doc/a.md test/bats/{common,runner}.bash test/journeys/{named.bats,parts/{one,two}} test/{judge,reader}.py)"
    assert_line --partial "computed doc/a.md doc/b.md test/"
}

@test "a test that reads other tests depends on them" {
    write_tests journeys/far '@test "far" { true; }'
    write_tests bats/by-pattern 'cat "$CX_ROOT"/test/journeys/*.bats'
    write_tests bats/by-list '"$CX_ROOT/scripts/shell-files"'

    run -0 scripts/test-inputs --explain <<<$'pattern test/bats/by-pattern.bats\nlist test/bats/by-list.bats'

    assert_line --regexp '^pattern .* test/journeys/far.bats'
    assert_line --regexp '^list .* test/journeys/far.bats'
}

@test "jq -e fails on no input, with every version of jq, and is otherwise unchanged" {
    write_tests bats/jq '@test "jq" {' 'run -4 jq -e . </dev/null' 'run -1 jq -ne false' 'run -0 jq -n empty' \
        '[[ $(jq -ner "\"a.1\"" | od -An -c | xargs) == "a . 1 n" ]]' '}'

    apart bats test/bats/jq.bats
}

@test "scripts/sources lists the same files in a source tarball and in a clone" {
    local listed
    mkdir build lib
    touch build/made.c lib/new.c lib/new.o

    listed=$(scripts/sources)
    assert_equal "$(scripts/sources '*.c')" lib/new.c
    [[ ! -e .git ]]

    git init -q
    git add -A
    assert_equal "$(scripts/sources)" "$listed"
}
