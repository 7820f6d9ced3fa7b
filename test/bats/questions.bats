#!/usr/bin/env bats
# Where a question is asked, and that each one has a row in test/questions.txt.
# shellcheck disable=SC2016 # code for other shells
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    printf '%s\n' '#!/usr/bin/env bash' 'set -euo pipefail' "source $CX_ROOT/libexec/lib/procedure.bash" \
        'parse_options "$@"' 'confirm "go on?"' 'cat >went' | install /dev/stdin procedure
}

# list_questions ROOT: prints FILE:LINE for each line that asks. The files that are left out only carry the questions of others.
list_questions() {
    (
        cd "$1" || exit
        grep -rE -e '^[^#]*\b(confirm|ask) +["'\''$]' -e '^[^#]*\bread( +-[a-z]+| +"\$\{@[^ ]*)* +-[a-z]*p ' libexec runbooks --exclude='*.md' --exclude='*.jq'
        grep -rE '\b(cx_ask|getpass)\(' lib tools --include='*.c'
    ) | grep -vE '^(libexec/lib/procedure.bash|lib/cli/ask.c):'
}

# list_mismatches ROOT TABLE
list_mismatches() {
    list_questions "$1" | awk -F ' [|] ' -v tests="$CX_ROOT/test/" '
        function has_test(file, name,    line, found) {
            while ((getline line <file) > 0) if (index(line, "@test \"" name) == 1) found = 1
            close(file)
            return found
        }
        NR == FNR { if (NF == 4 && !/^#/) { source[NR] = $1; words[NR] = $2; if (!has_test(tests $3, $4)) print "no such test: " $3 ": " $4 }; next }
        { has_row = 0
          for (row in source) if (index($0, source[row] ":") == 1 && index($0, words[row])) has_row = is_used[row] = 1
          if (!has_row) print "no row: " $0 }
        END { for (row in source) if (!is_used[row]) print "no such question: " source[row] ": " words[row] }' "$2" -
}

@test "each question has a row in test/questions.txt, and each row a question and a test" {
    run -0 list_mismatches "$CX_ROOT" "$CX_ROOT/test/questions.txt"
    assert_output ""
}

@test "a new question, a row without a question, and a renamed test are each named" {
    mkdir libexec runbooks lib tools
    printf '%s\n' 'confirm "old?"' 'true || confirm "new?"' 'read -rp "name: " name' >libexec/a
    echo 'cx_ask("sure?", false);' >tools/a.c
    printf '%s\n' 'libexec/a | old? | bats/questions.bats | a new question' 'libexec/a | gone? | bats/questions.bats | an old one' >table
    run -0 list_mismatches . table
    assert_output 'no such test: bats/questions.bats: an old one
no row: libexec/a:true || confirm "new?"
no row: libexec/a:read -rp "name: " name
no row: tools/a.c:cx_ask("sure?", false);
no such question: libexec/a: gone?'
}

@test "a question is asked on the terminal, wherever stdin and the output lead, and leaves stdin alone" {
    local line
    for line in './procedure <input' './procedure <input 2>&1 | cat >log' 'cat input | ./procedure --quiet-on-success --timeout 1m &>log'; do
        echo data >input && rm -f went
        run -0 env SHELL="$BASH" script -qec "$line" /dev/null <<<y
        assert_output --partial "go on? [y/N]"
        assert_equal "$(<went)" data
    done
    rm went
    run -75 env SHELL="$BASH" script -qec 'yes | ./procedure' /dev/null <<<""
    run -75 env SHELL="$BASH" script -qec 'setsid --wait ./procedure 2>log' /dev/null <<<n # as under `su -c`
    assert_output --partial "go on? [y/N]"
    [[ ! -e went ]]
}

@test "without a terminal a question ends the command with 64, whatever stdin says" {
    run --separate-stderr setsid --wait ./procedure <<<y
    assert_error usage
    [[ $stderr == *"add --yes"* && ! -e went ]]
    setsid --wait ./procedure --yes </dev/null
    [[ -e went ]]
}
