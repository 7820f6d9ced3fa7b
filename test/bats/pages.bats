#!/usr/bin/env bats
# README.md and the pages of doc: every ```sh block works as it stands, pasted in its order.
# shellcheck disable=SC2016 # patterns, and code for other shells

load common
load pages

# Pages that are read on servers, and the test that runs their commands. The guides have a check of each block: guide-blocks.bats.
declare -gA run_elsewhere=(
    ["README.md"]=test/journeys/readme.bats
    ["doc/first-cluster.md"]=test/journeys/first-cluster.bats
    ["doc/install.md"]=test/journeys/install.bats
    ["doc/reference/programs.md"]=test/journeys/alerts.bats
    ["doc/reference/certificates.md"]=test/services/rotate-ca.bats
    ["doc/reference/changes.md"]=test/services/rolling.bats
    ["doc/reference/access.md"]=test/journeys/ports.bats
    ["doc/reference/jobs.md"]=test/services/cron-line.bats
    ["doc/reference/applications.md"]=test/journeys/wordpress.bats
    ["doc/reference/moves.md"]=test/journeys/move-worse.bats
    ["doc/reference/databases.md"]=test/journeys/databases.bats
    ["doc/reference/recovery.md"]=test/journeys/recover.bats
    ["doc/reference/rehearsals.md"]=test/journeys/rehearse.bats
    ["doc/reference/services.md"]=test/journeys/backup-stop.bash
    ["doc/reference/settings.md"]=test/journeys/settings.bats
    ["doc/upgrading.md"]=test/journeys/install.bats
    ["doc/your-server.md"]=test/journeys/your-server.bats
)

# as_installed CMD…: runs it where node-1's configuration is /etc/caxton, as after an installation. What it changes in /etc and
# /srv is gone afterwards. A stand-in for systemctl stops and starts the node.
as_installed() {
    # shellcheck disable=SC2016 # the inner shell expands it
    unshare --mount --propagation private bash -euc '
        mount -t overlay overlay -o "userxattr,lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" /etc
        mkdir -p /etc/caxton
        mount --bind "$CX_CLUSTER_DIR/node-1/etc" /etc/caxton
        mkdir -p /etc/caxton/policies
        echo "caxton:x:990:990::/:/bin/false" >>/etc/passwd
        echo "caxton:x:990:" >>/etc/group
        mount -t tmpfs none /srv
        mount -t tmpfs none /run
        mkdir -p /run/systemd/system
        mount --bind "$BATS_TEST_TMPDIR/bin/systemctl" "$(type -P systemctl)" # the scripts look there first
        unset CX_CONFIG
        PATH=$BATS_TEST_TMPDIR/bin:$PATH exec "${@:2}"' - "$BATS_TEST_TMPDIR/overlay" "$@"
}

need_installed() {
    ((EUID == 0)) || skip "only root gives a folder to the service's user"
    mkdir -p "$BATS_TEST_TMPDIR"/{overlay/upper,overlay/work,cluster/node-1/etc,bin}
    printf '#!/bin/sh\ncase $1 in start | stop) exec local-cluster "$1" node-1 node ;; esac\n' >"$BATS_TEST_TMPDIR/bin/systemctl"
    chmod +x "$BATS_TEST_TMPDIR"/bin/*
    as_installed true 2>/dev/null || skip "no namespaces with overlay mounts here"
    rm -r "$BATS_TEST_TMPDIR/cluster"
    within=(bash -c "$(declare -f as_installed); as_installed \"\$@\"" -)
}

@test "a page that fails is reported with page, line and output, and what runs on is ended" {
    local page=$BATS_TEST_TMPDIR/page.md
    printf '%s\n' '# A page' '```json' 'exit 9' '```' '```sh' 'word=one' 'sleep 1000 &' '```' text '  ```sh' \
        '  ls -d scripts; echo "$word"' '  false | cat' '  ```' >"$page"
    run run_page "$page"
    assert_failure
    assert_output --partial "$page:12: "
    assert_output --partial $'\nscripts\n'
    assert_output --partial $'\none\n'

    rm -r "$BATS_TEST_TMPDIR"/{folder,page.log}
    printf '%s\n' '```sh' true 'sleep 1000' '```' >"$page"
    PAGE_SECONDS=1 run run_page "$page"
    assert_failure
    assert_output --partial "$page:3: sleep 1000: exit status 124"
}

@test "doc/agents/reference.md works as it stands" {
    move_host_folders
    moved+="; s,/srv/reports,$BATS_TEST_TMPDIR/folder/files,g; s,-o caxton-agents,-m 777,"
    run_page doc/agents/reference.md --nodes 1 --no-watch
    run cat "$BATS_TEST_TMPDIR/page.log"
    local reply
    for reply in HELLO 6 'Hello Ann, from node-1'; do
        assert_output --regexp "\"status\":\"done\",.*\"reply\":\"?$reply"
    done
    gzip -t "$BATS_TEST_TMPDIR/folder/files/report.gz"
}

@test "doc/agents/api.md works as it stands: curl sends a message and gets the reply" {
    run_page doc/agents/api.md --nodes 1 --no-watch
    run grep -o '{"message_id".*' "$BATS_TEST_TMPDIR/page.log"
    assert_json '[.status, .reply]' '["done","HELLO"]'
}

# takes_commands FILE PAGE: code of FILE gives PAGE to a function that runs its blocks, or cuts them out at their fences. The page
# may be in the variable $page, also from the helper file of the same name.
takes_commands() {
    local name=$2 readers='\b(follow \S+|block|script_of|run_page) "?(\$CX_ROOT/)?|\b(awk|sed) .*```.*"\$CX_ROOT/'
    ! grep -qsx "page=$2" "$1" "${1%.bats}.bash" || name+='|\$page\b'
    sed -E '/^ *(#|@test )/d; :join; /\\$/{N; s/\\\n//; b join}; s/ # .*//' "$1" | grep -E "($readers)($name)" >/dev/null
}

@test "a page that a test only mentions does not count as run" {
    cd "$BATS_TEST_TMPDIR"
    printf '%s\n' '# follow node-1 doc/a.md' '@test "run_page doc/a.md" {' page=doc/a.md 'grep word "$CX_ROOT/doc/a.md"' >a.bats
    run ! takes_commands a.bats doc/a.md
    echo 'follow node-1 "$page" Heading' >>a.bats
    takes_commands a.bats doc/a.md
}

@test "every page with commands is run by a test" {
    local page guides
    cd "$CX_ROOT"
    guides=$(sed -nE '/^## Guides/,/^## /s,^\| *\[[^]]*\]\(([^)#]*\.md).*, doc/\1 ,p' doc/README.md)
    for page in README.md doc/*.md doc/*/*.md; do
        ! grep -nE '^ *```(bash|shell|console)' "$page" || fail "$page: \`\`\`sh is what the tests run"
        grep -qE '^ *```sh' "$page" || continue
        grep -qE "^ *run_page $page( |\$)" "$BATS_TEST_FILENAME" ||
            [[ $guides == *" $page "* ]] ||
            takes_commands "${run_elsewhere[$page]:-/dev/null}" "$page" ||
            fail "$page: no test runs its commands; run_page does"
    done
}

@test "doc/tour.md works as it stands" {
    run_page doc/tour.md --nodes 3
}

# bats test_tags=long
@test "doc/reference/backups.md works as it stands" {
    need_installed
    # The page expects keys, a destination and a shop. This host makes none of them by itself; that of test/journeys/backups.bats does.
    moved="1s,^,cx-backup keygen; mkdir /srv/backups /srv/shop; echo open >/srv/shop/index.html; "
    moved+="caxton edit backup --from - <<<'backup: {destinations: [{type: local\, path: /srv/backups}]}',"
    moved+="; /--replace-key/s/.*//" # it needs the server of the CA: test/journeys/upgrade-backups.bats
    moved+="; /--to rescued/s/.*//"  # it needs a bucket with versions
    moved+="; /--all-nodes/s,\(.*\) ca.crt .*,cx-backup create; \1 $CX_CLUSTER_DIR/node-1/certs/ca.crt --repo /srv/backups,"
    run_page doc/reference/backups.md --nodes 1 --no-watch
}

# bats test_tags=long
@test "doc/contributing/benchmarks.md works as it stands: 1,000 simulated nodes find all failures, and an update is quick" {
    run_page doc/contributing/benchmarks.md
    run grep -m 1 '^{' "$BATS_TEST_TMPDIR/page.log"
    assert_json '[.killed, .detected, .false_positives]' '[20,20,0]'
    run grep -xE '[0-9]+' "$BATS_TEST_TMPDIR/page.log"
    assert_json '. <= 3200' true
}

@test "manual: the index has every page, links and hints resolve, and guides are short and name no version" {
    run "$CX_ROOT/test/manual.py"
    assert_success
}

@test "manual: each kind of flaw is named" {
    cd "$BATS_TEST_TMPDIR"
    mkdir -p doc/reference lib
    printf '%s\n' '# Manual' '## Start' '[a](a.md#its-a-b) [b](a.md#code) [c](c.md)' '## Reference' >doc/README.md
    printf '%s\n' "# It's \`a\`, b" '```' '# code' '```' 'Since 0.1.0.' {1..1200} >doc/a.md
    echo '[a](../a.md)' >doc/reference/b.md
    printf '%s\n' '"see /usr/share/doc/cx/doc/a.md#gone"' '/* doc/a.md */' 'hint("see a.md");' '"see /usr/share/doc/cx/"' '"doc/a.md"' \
        '"see /usr/share/doc/cx/CHANGELOG.md"' >lib/a.c
    printf '%s\n' '## 0.1.0' '- '{1..5} '### Other' '- a' '## 0.1.0, again' '### Fixed' '- b' "- $(seq -s ' ' 60)" '### Upgrade steps' \
        '## Unreleased' '### Upgrade steps' '#### Before' "- $(seq -s ' ' 60)" >CHANGELOG.md
    run -1 "$CX_ROOT/test/manual.py" .
    assert_output "doc/README.md: broken link a.md#code
doc/README.md: broken link c.md
lib/a.c: broken link doc/a.md#gone
lib/a.c: a message names a.md without /usr/share/doc/cx/doc/
doc/reference/b.md: not in doc/README.md
doc/a.md: 1210 words, over 1200
doc/a.md: names version 0.1.0
CHANGELOG.md: 0.1.0 must begin with 5 lines on what is new, not 0
CHANGELOG.md:8: not under Upgrade steps, Added, Changed, Fixed or Security
CHANGELOG.md:9: a second 0.1.0
CHANGELOG.md:12: over 160 characters
CHANGELOG.md:13: the upgrade steps must follow the lead"
}

@test "pages: every scripts/NAME that a page names runs from a checkout" {
    local path paths
    cd "$CX_ROOT"
    paths=$(grep -ohE '\bscripts/[a-z][a-z-]*' README.md doc/*.md doc/*/*.md runbooks/*.md | sort -u)
    for path in $paths; do
        [[ -x $path ]] || fail "$path is missing: link it to ../libexec"
    done
    (cd / && "$CX_ROOT/scripts/local-cluster" --help && "$CX_ROOT/scripts/rolling-upgrade" --help && "$CX_ROOT/scripts/caxton" --version)
}
