#!/usr/bin/env bats
# README.md and the pages of doc: every ```sh block works as it stands, pasted in its order.
# shellcheck disable=SC2016 # patterns, and code for other shells

load common
load hosts
load pages

# Pages that are read on servers, and the test that runs their commands.
declare -gA run_elsewhere=(
    ["README.md"]=test/journeys/readme.bats
    ["doc/ansible.md"]=test/journeys/ansible.bats
    ["doc/applications.md"]=test/journeys/wordpress.bats
    ["doc/backup-storage.md"]=test/bats/backup-s3.bats
    ["doc/certificates.md"]=test/services/rotate-ca.bats
    ["doc/compose.md"]=test/journeys/compose.bash
    ["doc/dashboard.md"]=test/bats/dashboard-proxy.bats
    ["doc/databases.md"]=test/journeys/databases.bats
    ["doc/deploy.md"]=test/journeys/deploy.bats
    ["doc/disaster-recovery.md"]=test/journeys/recover.bats
    ["doc/install.md"]=test/journeys/install.bats
    ["doc/jobs.md"]=test/journeys/jobs.bats
    ["doc/patching.md"]=test/journeys/patching.bats
    ["doc/pipelines.md"]=test/bats/pipelines.bats
    ["doc/programs.md"]=test/journeys/alerts.bats
    ["doc/recipes.md"]=test/services/recipes.bats
    ["doc/operators.md"]=test/bats/first-steps.bats
    ["doc/rehearsal.md"]=test/journeys/rehearse.bats
    ["doc/rolling.md"]=test/services/rolling.bats
    ["doc/runbooks.md"]=test/journeys/alerts.bats
    ["doc/sending.md"]=test/journeys/readme.bats
    ["doc/settings.md"]=test/journeys/settings.bats
    ["doc/shared-store.md"]=test/store/page.bats
    ["doc/upgrading.md"]=test/journeys/install.bats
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

@test "doc/agents.md works as it stands" {
    run_page doc/agents.md --nodes 2 --no-watch
    run cat "$BATS_TEST_TMPDIR/page.log"
    local reply
    for reply in HELLO 6 'Hello Ann, from node-1'; do
        assert_output --regexp "\"status\":\"done\",.*\"reply\":\"?$reply"
    done
    gzip -t "$BATS_TEST_TMPDIR/folder/files/report.gz"
}

@test "doc/api.md works as it stands: curl sends a message and gets the reply" {
    run_page doc/api.md --nodes 1 --no-watch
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
    local page
    cd "$CX_ROOT"
    for page in README.md doc/*.md; do
        ! grep -nE '^ *```(bash|shell|console)' "$page" || fail "$page: \`\`\`sh is what the tests run"
        grep -qE '^ *```sh' "$page" || continue
        grep -qE "^ *run_page $page( |\$)" "$BATS_TEST_FILENAME" ||
            takes_commands "${run_elsewhere[$page]:-/dev/null}" "$page" ||
            fail "$page: no test runs its commands; run_page does"
    done
}

@test "doc/tour.md works as it stands" {
    run_page doc/tour.md --nodes 3
}

# bats test_tags=long
@test "doc/backups.md works as it stands" {
    need_installed
    # These hosts make no keys and directories by themselves. test/journeys/backups.bats has one that does.
    moved="s,caxton edit backup --from -,cx-backup keygen; mkdir /srv/backups; tee /etc/caxton/policies/backup.yaml,"
    moved+="; /--replace-key/s/.*//" # it needs the server of the CA: test/journeys/upgrade-backups.bats
    run_page doc/backups.md --nodes 1 --no-watch
}

# bats test_tags=long
@test "doc/performance.md works as it stands: 1,000 simulated nodes find all failures, and an update is quick" {
    run_page doc/performance.md
    run grep -m 1 '^{' "$BATS_TEST_TMPDIR/page.log"
    assert_json '[.killed, .detected, .false_positives]' '[20,20,0]'
    run grep -xE '[0-9]+' "$BATS_TEST_TMPDIR/page.log"
    assert_json '. <= 3200' true
}

# bats test_tags=long
@test "doc/alerts.md works as it stands" {
    run_page doc/alerts.md --nodes 3
}

# bats test_tags=long
@test "doc/services.md works as it stands" {
    move_host_folders
    on_error="trap '((\$? == 1)) || exit' ERR" # there is no shop: `no` is an answer
    run_page doc/services.md --nodes 1 --no-watch
    run cx-node status
    assert_json '[.beats[] | .name, .failed]' '["shop.import",false]'
}

# scripts/demo is run by demo.bats, the rest here.
@test "README.md works as it stands: three servers, a mail, a work queue" {
    need_hosts
    local script=$BATS_TEST_TMPDIR/script log=$BATS_TEST_TMPDIR/readme.log name join
    start_hosts one two three
    mkdir "$BATS_TEST_TMPDIR/mail"
    start_daemon mail "$BASH" -c "$(declare -f on && declare -p hosts hosts_pid); on one \"\$@\"" - \
        /usr/bin/python3 "$CX_ROOT/test/receiver.py" smtp 127.0.0.1 25 "$BATS_TEST_TMPDIR/mail"
    script_of "$CX_ROOT/README.md" | sed 's,^scripts/demo$,,' >"$script"

    # `no` is an answer: a busy machine is not well.
    # shellcheck disable=SC2016 # the new shell expands them
    on one bash -c 'sudo() { "$@"; }
        set -o pipefail
        trap '"'"'(($? == 1)) || exit'"'"' ERR
        cd ~ && source "$1"' README.md "$script" >"$log" 2>&1 || fail "$(<"$log")"

    join=$(grep -o 'echo cxj1[^"]*' "$log" | sed 's/ sudo / /')
    for name in two three; do
        on "$name" bash -c "$join"
    done
    run --separate-stderr on three caxton cluster members
    assert_json '[.members[] | select(.status == "alive")] | length' 3
    grep -q you@example.com "$BATS_TEST_TMPDIR/mail/received"
    # These hosts have no internet. So the call fails.
    has_called() { on one cx-agents show webhooks | jq -e '.last_error // "" | startswith("curl:")'; }
    wait_until 60 has_called
}

@test "pages: every scripts/NAME that a page names runs from a checkout" {
    local path paths
    cd "$CX_ROOT"
    paths=$(grep -ohE '\bscripts/[a-z][a-z-]*' README.md doc/*.md runbooks/*.md | sort -u)
    for path in $paths; do
        [[ -x $path ]] || fail "$path is missing: link it to ../libexec"
    done
    (cd / && "$CX_ROOT/scripts/local-cluster" --help && "$CX_ROOT/scripts/rolling-upgrade" --help && "$CX_ROOT/scripts/caxton" --version)
}
