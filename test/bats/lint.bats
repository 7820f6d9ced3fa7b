#!/usr/bin/env bats
# scripts/lint, scripts/check-arithmetic and scripts/format-json, in a small checkout of the test's own.

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    git init -q .
    (cd "$CX_ROOT" && cp --parents scripts/{lint,sources} ruff.toml .eslintrc.json test/cppcheck.cfg test/unlinted.txt "$BATS_TEST_TMPDIR")
    mkdir -p build share/www
}

@test "lint: each linter refuses a new faulty file, and none reads the files that stay out" {
    need cppcheck mypy eslint
    ln -s "$CX_ROOT/build/ruff" build
    echo 'int main(void) { int a[2] = {0}; return a[2]; }' | tee test/crash.c >test/new.c
    echo 'import os' | tee test/browser.py >test/new.py
    printf '%s\n' '#!/usr/bin/env python3' 'def untyped(a): return a' | tee test/untyped >scripts/untyped
    echo 'console.log(window.a?.b ?? unknown);' | tee share/www/charts.js >share/www/new.js

    run -1 scripts/lint

    assert_line --regexp '^test/new.c:1:.*arrayIndexOutOfBounds'
    assert_line --regexp '^scripts/untyped:2:.*no-untyped-def'
    assert_line --regexp 'share/www/new.js:1:.*no-undef'
    if [[ -x build/ruff/bin/ruff ]]; then assert_line --regexp '^test/new.py:1:.*F401'; fi
    assert_line --regexp '^test/new.py:1:.*imported but unused'
    refute_output --regexp 'crash.c|browser.py|test/untyped|charts.js'
}

@test "lint: without ruff, pyflakes3 checks in its place, and a line says so" {
    ! type -P ruff || skip "ruff is installed for all users"
    echo 'print()' >test/new.py
    run -0 scripts/lint python
    assert_output --partial "ruff is not installed"
    echo 'import os' >test/new.py
    run -1 scripts/lint python
    assert_line --partial "'os' imported but unused"
}

@test "lint: a workflow that waits for an unknown job is refused" {
    [[ -x $CX_ROOT/build/actionlint/bin/actionlint ]] || type -P actionlint || skip "needs actionlint: see scripts/lint --help"
    ln -s "$CX_ROOT/build/actionlint" build
    mkdir -p .github/workflows
    echo '{on: push, jobs: {test: {needs: absent, runs-on: ubuntu-latest, steps: [{run: make}]}}}' >.github/workflows/new.yml
    run -1 scripts/lint workflows
    assert_line --regexp '^.github/workflows/new.yml:1:.*"absent"'
}

@test "check-arithmetic: each place where bash would run text from jq or another host is named, and no other" {
    need shfmt
    cat >library.bash <<'END'
field() { jq -r ".$1" <<<"$answer"; }
load() { shared=$(on_node "$1" cat file); }
pause() { sleep $(($1 * 2)); } # bad
END
    cat >script <<'END'
declare -A map
count=$(cx-drain status | jq .remaining)
copy=${count:-0}
((count > 0))                  # bad
echo $((1 + copy))             # bad
[[ $count -gt 0 ]]             # bad
echo "${list[count]}"          # bad
list[$count]=1                 # bad
echo "${text:0:count}"         # bad
declare -i number=$count       # bad
let "x = $count"; :            # bad
printf -v "$count" %s 1        # bad
unset "map[$count]"            # bad
on_node a bash -c "ls $count"  # bad
(($(field delayed)))           # bad
for ((i = 0; i < shared; i++)); do :; done                       # bad
while read -r word; do ((word)); done < <(jq -r '.[]' file)      # bad
jq -r '.[]' file | while read -r piped; do ((piped)); done       # bad
pause "$count"
checked=$(jq .remaining file | integer) size=$(jq '.nodes | length' file)
((checked + size + ${#count} > 1))
[[ $count == 0 ]] && echo "${map[$count]}"
on_node a bash -c 'ls "$1"' ls "$count"
other() { local count=1; ((count)); }
END
    run -1 "$CX_ROOT/scripts/check-arithmetic" library.bash script
    diff <(cut -d: -f1,2 <<<"$output") <(grep -n '# bad$' library.bash script | cut -d: -f1,2)
    sed -i '/# bad$/d' library.bash script
    run -0 "$CX_ROOT/scripts/check-arithmetic" library.bash script
}

@test "format-json: what fits into 100 columns is on one line, and --check changes nothing" {
    local long
    long=$(printf 'é%.0s' {1..88})
    jq -n --arg long "$long" '{fits: {a: [1, 2]}, b: [$long], c: [$long + "xx"], d: []}' | tee before >a.json
    run -1 "$CX_ROOT/scripts/format-json" --check a.json
    cmp before a.json
    "$CX_ROOT/scripts/format-json" a.json
    diff a.json <(printf '%s\n' '{' '  "fits": {"a": [1, 2]},' "  \"b\": [\"$long\"]," '  "c": [' "    \"${long}xx\"" '  ],' '  "d": []' '}')
    "$CX_ROOT/scripts/format-json" --check a.json

    echo '{"a": 1, "a": 2}' >a.json
    run -1 "$CX_ROOT/scripts/format-json" a.json
    assert_output 'a.json: the key "a" appears twice in one object'
}

@test "check-guards: a raw runuser, psql or flock, or a new choice by the form of the output, is named, but not in a comment" {
    local line
    for line in 'runuser -u postgres -- id' 'rows=$(psql -c "SELECT 1")' 'exec 6</etc && /usr/bin/flock 6' \
        'bool takes_all = run->table;' 'is_for_people || names=()'; do
        printf '%s\n' "# Not $line" "$line" >"$BATS_TEST_TMPDIR/script"
        run -1 "$CX_ROOT/scripts/check-guards" "$BATS_TEST_TMPDIR/script"
        assert_line --index 0 "$BATS_TEST_TMPDIR/script:2:$line"
        refute_output --partial script:1:
    done
    run -0 "$CX_ROOT/scripts/check-guards" libexec/common.sh
}
