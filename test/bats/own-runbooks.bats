#!/usr/bin/env bats
# doc/runbooks.md: copies of the scripts, the team's own runbooks, and the names that stay stable. An installation at a prefix of
# its own, and a cluster of three nodes. test/journeys/alerts.bats types the page on real hosts.
# shellcheck disable=SC2016,SC2154 # scripts of the tests; bats sets stderr
# bats file_tags=long

load common
load runbooks

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER=$BATS_FILE_TMPDIR/cluster PREFIX=$BATS_FILE_TMPDIR/prefix
    flock "$CX_BUILD" make -s -C "$CX_ROOT" manual >&2 # deb.bats needs it, too
    make -s -C "$CX_ROOT" install PREFIX="$PREFIX" >&2
    local-cluster up --nodes 3 --dir "$CLUSTER" --base "$CX_NETWORK" >/dev/null
}

teardown_file() {
    shared_cluster_down
}

setup() {
    use_cluster
    etc=$CLUSTER/node-1/etc
    rm -rf "$etc/runbooks" "$etc/files" "$etc/services/plain.yaml"
    cd "$BATS_TEST_TMPDIR" || return
}

# as_cron CMD…: with no cx in PATH.
as_cron() {
    env -i PATH=/usr/bin:/bin HOME="$HOME" CX_CONFIG="$CX_CONFIG" CX_CERT_DIR="${CX_CERT_DIR-}" CX_REMOTE="$CX_REMOTE" \
        CX_CLUSTER_DIR="$CLUSTER" "$@" </dev/null
}

# program FILE LINE…
program() {
    printf '%s\n' '#!/usr/bin/env bash' "${@:2}" | install -D /dev/stdin "$1"
}

@test "every installed script and runbook runs as a renamed copy, and takes nothing from a directory like /tmp" {
    local path name count=0 place
    # What another user could put beside a copy in /tmp, above it, and into the working directory.
    mkdir -m 1777 public
    mkdir -p public/{runbooks,mine/deep}
    for name in public/{,scripts/}{caxton,common.sh,lib/{procedure,maintenance/task}.bash}; do program "$name" 'exit 99'; done
    cd public
    for path in "$PREFIX"/share/cx/{runbooks,scripts,scripts/tasks}/*; do
        [[ -f $path && -x $path ]] || continue
        place=mine
        [[ $path != */tasks/* ]] || place=mine/deep
        cp "$path" "$place/my copy"
        run -0 as_cron "$place/my copy" --help
        assert_output "$("$path" --help)"
        count=$((count + 1))
    done
    ((count > 45))
}

@test "an installed script keeps to its own library, and a copy of caxton in PATH is not asked by itself" {
    program other/caxton 'exit 99'
    PATH=$PWD/other:$PATH "$PREFIX/share/cx/runbooks/disk-full" --help
    install -D "$PREFIX/bin/caxton" bin/caxton
    run -0 as_cron env PATH="$PWD/bin:/usr/bin:/bin" caxton --library
    assert_output "$PREFIX/share/cx/scripts/lib"
}

@test "copies do their work: a task, and a procedure that locks the cluster, fails and is resumed" {
    cp "$PREFIX/share/cx/scripts/tasks/compact_database" compact
    run -0 --separate-stderr as_cron ./compact
    assert_json .ok true

    install -m 644 "$PREFIX/share/cx/scripts/rolling-run" each
    run -1 as_cron bash each --yes --nodes node-2 -- test -e "$PWD/ready"
    touch ready
    run -0 --separate-stderr as_cron bash each --yes --resume
    output=${lines[-1]} assert_json '[.step, .status]' '["rolling-run","done"]'
}

# copy_ends_as ORIGINAL WORD…: the copy keeps the name, by which a runbook finds the failing checks that advise it.
copy_ends_as() {
    local expected=0 actual=0 copy="./the copies/${1##*/}"
    install -D -m 700 "$1" "$copy"
    as_cron "$@" >/dev/null 2>&1 || expected=$?
    ((expected <= 1 || expected == 66)) || fail "the original ends with $expected" || return
    as_cron "$copy" "${@:2}" || actual=$?
    assert_equal "$actual" "$expected"
}

# bats test_tags=night
@test "on a cluster, each copy ends as its original does" {
    local path words
    while read -r path words; do
        # shellcheck disable=SC2086 # words
        wait_until 30 copy_ends_as "$PREFIX/share/cx/$path" $words # a verdict may change with this machine's load
    done < <(
        cd "$PREFIX/share/cx"
        printf '%s node-2 --dry-run\n' runbooks/{node-failure,memory-exhaustion,certificate-expiry,disk-full,data-corruption}
        printf '%s --dry-run\n' runbooks/{network-partition,high-error-rate,performance-degradation,store-down,backup-failure} \
            scripts/{rolling-restart,rotate-certs,rotate-ca,distribute-crl,dr-drill}
        printf '%s\n' scripts/tasks/* 'runbooks/service-down shop --dry-run' 'scripts/caxton cluster members' 'scripts/on-node node-2 -- true' \
            'scripts/maintenance daily' 'scripts/maintenance-mode enter node-2 --dry-run' 'scripts/remove-node node-3 --dry-run' \
            'scripts/local-cluster status' scripts/prometheus-rules 'scripts/rolling-upgrade --status'
    )
}

# copy_from_last_release NAME: of a runbook, as ./copy.
copy_from_last_release() {
    need_release last
    git -C "$CX_ROOT" show "$(release_commit last):runbooks/$1" | sed "s,:/usr/local/bin ,:$PREFIX/bin ," | install /dev/stdin copy
}

@test "a runbook that was copied from the last release works" {
    copy_from_last_release disk-full
    runbook nothing_wrong 0 as_cron ./copy node-2 --threshold 99 --yes
}

@test "a copied runbook, and one of the team, say that nothing is wrong only if they could look" {
    copy_from_last_release high-error-rate
    program asks 'source "$(caxton --library)/runbook.bash"' 'detect() { ! caxton agents show stray &>/dev/null || is_wrong stray; }' run_runbook
    program reads 'source "$(caxton --library)/runbook.bash"' 'detect() { [[ ! -e stray ]] || is_wrong stray; }' run_runbook
    runbook nothing_wrong 0 ./copy
    runbook nothing_wrong 0 ./asks

    local-cluster stop node-1 node >/dev/null
    run -69 ./copy
    run -69 ./copy --phase recover
    run -69 ./asks
    runbook nothing_wrong 0 ./reads
    local-cluster start node-1 node >/dev/null
}

@test "without conclude, the actions run in the order of the file, after consent, and detect judges the result" {
    program '100% mine' '# mine NODE: tidies up.' 'source "$(caxton --library)/runbook.bash"' \
        'detect() { [[ ! -e mess ]] || is_wrong "a mess on $target"; }' \
        'mitigate_wipe_it() { echo wipe >>order; }' 'mitigate_air_it() { echo air >>order; [[ -e stubborn ]] || rm mess; }' \
        'run_runbook needs_node'
    touch mess stubborn
    run -0 './100% mine' --help
    assert_output --regexp '^mine NODE: tidies up.*--yes'
    runbook planned 0 './100% mine' node-2 --dry-run
    runbook not_confirmed 64 './100% mine' node-2
    [[ ! -e order ]]
    runbook not_ended 1 './100% mine' node-2 --yes --recover-timeout 1s
    rm stubborn order
    ln -s '100% mine' link
    runbook ended 0 ./link node-2 --yes
    assert_json '[.explanation, .changes[].text]' '["a mess on node-2","wipe it","air it"]'
    assert_equal "$(xargs <order)" "wipe air"
    run -0 ./link node-2 --phase post_incident
    assert_json .outcome ended
}

@test "the names that stay stable are those of the page, and do what it says" {
    # A name may be added here, but never removed.
    local names="detect diagnose_NAME conclude mitigate_NAME recover_NAME run_runbook parse_options is_wrong add_action leaves advise \
on_node inspect_node await seconds_of say fail_step give_up target option found detail outcome cause explained diagnoses recoveries \
document reason scratch"
    assert_equal "$(sed -n '/^## What stays stable/,$s/^| \(`.*\) | .*/\1/p' "$CX_ROOT/doc/runbooks.md" | grep -oP '(^|, )`\K\w+' | xargs)" "$names"
    grep -q 'runbooks.md#what-stays-stable' "$CX_ROOT/doc/upgrading.md"
    (($(awk '/^```/ {fences++; next} fences == 1' "$CX_ROOT/doc/runbooks.md" | wc -l) <= 15))

    install /dev/stdin all <<'END'
#!/usr/bin/env bash
source "$(caxton --library)/runbook.bash"
option+=([keep_for]=1h [fail]=false)
diagnoses=(look) recoveries=(rest)
parse_options "$@"
[[ ${option[keep_for]} != never ]] || give_up invalid "too long" "say less"
detect() { found='{"a":1}' && is_wrong "$(on_node "$target" cx-config get node_id --raw) is bad"; }
diagnose_look() {
    inspect_node nobody
    [[ $document == null && -n $reason ]]
    inspect_node "$target"
    detail=$(jq -r .state <<<"$document")
}
conclude() {
    cause=dust explained="it is dusty"
    add_action wait "wait a while" && add_action nothing "do nothing" && advise "dust more often"
}
mitigate_wait() {
    ! ${option[fail]} || fail_step "no duster"
    say "waiting"
    await 5 "the directory" test -d "$scratch"
    detail=$(seconds_of "${option[keep_for]}")
}
mitigate_nothing() { outcome=skipped; }
recover_rest() { leaves "some dust"; }
run_runbook needs_node
END
    runbook not_ended 1 ./all node-2 --yes --keep-for 5m
    [[ $stderr == *'all: waiting'* ]]
    assert_json '[.symptoms, .cause, .explanation, .unresolved, .follow_up]' '[["node-2 is bad"],"dust","it is dusty",["some dust"],["dust more often"]]'
    assert_json '[.changes[] | .text, .detail] + [.evidence[] | .detail.found? // select(.step == "look").detail]' '["wait a while",300,{"a":1},"active"]'
    run -1 ./all node-2 --yes --fail
    assert_output --partial "no duster"
    run --separate-stderr ./all node-2 --keep-for never
    assert_error invalid
}

@test "caxton runbook lists and runs the team's own: a local one hides that of the settings, and both an installed one" {
    program settings/files/runbooks/who '# who NODE: says | who' '# it is. That is all.' 'echo "settings $*"'
    program settings/files/runbooks/disk-full 'echo ours' 'exec caxton runbook disk-full "$@"'
    echo 'by hand' >settings/files/runbooks/who.md
    cx-config apply settings

    run -0 --separate-stderr caxton runbook
    validate_schema caxton-runbook
    assert_json '[.count, (.runbooks[] | select(.origin != "installed") | .name, .origin, .summary)]' \
        '[12,"disk-full","settings","","who","settings","says  who it is."]'
    run -0 caxton runbook --help
    assert_line --regexp '^  runbook who +says'
    run --separate-stderr caxton runbook whu
    assert_error usage
    [[ $stderr == *"did you mean 'runbook who'"* ]]
    run -0 caxton runbook disk-full --help
    assert_line --index 0 ours
    assert_line --partial --threshold

    program "$etc/files/runbooks/who" 'echo beside'
    run -0 caxton runbook who
    assert_output beside
    program "$etc/runbooks/who" 'echo local'
    run -0 caxton runbook who
    assert_output local
    wait_until 20 bash -c 'cx-config status --json | grep -qF "$0"' "$etc/runbooks/who"
    run -0 caxton runbook who --config "$CLUSTER/node-2/etc/config.yaml"
    assert_output --partial settings
    chmod -x "$etc/runbooks/who"
    run --separate-stderr caxton runbook who
    assert_error permission

    run -0 bash -c 'source "$PREFIX/share/bash-completion/completions/caxton"; COMP_WORDS=(caxton runbook w) COMP_CWORD=2
        rm "$0"; _cx caxton w; echo "${COMPREPLY[*]}"' "$etc/runbooks/who"
    assert_output who
}

@test "root runs no runbook of the team that another user can change" {
    ((EUID == 0)) || skip "needs root"
    program "$etc/runbooks/who" 'echo local'
    chown nobody "$etc/runbooks/who"
    run --separate-stderr env -u SUDO_UID caxton runbook who
    assert_error permission
    run -0 env SUDO_UID="$(id -u nobody)" caxton runbook who
    chown nobody "$etc/runbooks"
    run --separate-stderr env SUDO_UID="$(id -u nobody)" caxton runbook who
    assert_error permission
}

@test "an alert that names a runbook has its command, and any other text stays as it is" {
    local text number=0
    program settings/files/runbooks/who 'echo "$1"'
    install "$CX_ROOT/runbooks/store-down" settings/files/runbooks/our-store
    program "$etc/runbooks/here" true
    mkdir settings/policies
    {
        echo 'alerts: {info: ['
        for text in who our-store here disk-full backup-failure 'who {subject} --all' uptime https://example.com/who 'caxton runbook who' ../who; do
            echo "  {name: a$((number += 1)), condition: disk_usage > 1%, action: send_alert, runbook: '$text'},"
        done
        echo '  ]}'
    } >settings/policies/alerts.yaml
    cx-config apply settings --force

    run -0 jq -r '.alerts.info[] | select(.name | test("^a[0-9]")) | .runbook_command // .runbook' <(cx-config policy alerts)
    assert_output - <<'END'
caxton runbook who {subject}
caxton runbook our-store
caxton runbook here {subject}
caxton runbook disk-full {subject}
caxton runbook backup-failure
caxton runbook who {subject} --all
uptime
https://example.com/who
caxton runbook who
../who
END
}
