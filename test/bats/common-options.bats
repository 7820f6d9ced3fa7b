#!/usr/bin/env bats
# What all scripts and runbooks have in common with the tools: the options, `changed` in the last record, and `-` for ids.
# shellcheck disable=SC2016 # what is in single quotes is expanded in the small scripts
# bats file_tags=long

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true
    export dir=$BATS_FILE_TMPDIR/cluster
    local-cluster up --no-watch --nodes 3 --dir "$dir" --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
    mkdir -p "$dir"/node-1/etc/{services,policies}
    echo '{checks: {always: {exec: [/bin/true]}}, drain: [/bin/true], resume: [/bin/true]}' >"$dir/node-1/etc/services/shop.yaml"
    echo "backup: {destinations: [{type: local, path: $dir/backups}]}" >"$dir/node-1/etc/policies/backup.yaml"
    eval "$(local-cluster env node-1 --dir "$dir")"
    cx-backup keygen --quiet --output "$dir/node-1/etc/backup" >"$BATS_FILE_TMPDIR/up"
    cx-backup run >"$BATS_FILE_TMPDIR/up"
}

teardown_file() {
    local-cluster down --dir "$dir" --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    eval "$(local-cluster env node-1 --dir "$dir")"
    export TMPDIR=$BATS_TEST_TMPDIR/tmp
    mkdir "$TMPDIR"
    start_daemon checks cx-health run-checks
}

# all_scripts: libexec and runbooks are installed whole.
all_scripts() {
    find "$CX_ROOT"/{libexec,libexec/tasks,runbooks} -maxdepth 1 -type f -perm -u+x ! -name caxton | sort
}

# procedure LINE…: a script of these lines, over the library, as the program $small.
procedure() {
    small=$BATS_TEST_TMPDIR/small
    printf '%s\n' '#!/usr/bin/env bash' 'set -euo pipefail' "source $CX_ROOT/libexec/lib/procedure.bash" "$@" >"$small"
    chmod +x "$small"
}

# assert_last FILTER EXPECTED: as assert_json, for the last line.
assert_last() {
    output=${lines[-1]} assert_json "$@"
}

@test "every script and runbook takes each option that all tools have, and names it in its help" {
    local path name names
    names=$(cx-config --describe | jq -r '.common_options[].name')
    (($(all_scripts | wc -l) > 40))
    for path in $(all_scripts); do
        run "$path" --config "$CX_CONFIG" --json --table --quiet --quiet-on-success --verbose --timeout 1m --help
        assert_success
        for name in $names; do
            [[ $output == *"--${name#--} "* ]] || fail "$path --help lacks $name"
        done
        run --separate-stderr "$path" --json --table
        [[ $status == 64 && $stderr == *"exclude each other"* ]] || fail "$path: $stderr"
    done
}

# bats test_tags=night
@test "every script and runbook ends with a record that has changed" {
    local path words
    # What a script needs besides --dry-run. A new script is run without more.
    local -A needs=(["add-node"]=node-9 [edit]="files/a --from /etc/passwd" [maintenance]="daily --task rotate_logs" ["remove-node"]=node-3
        ["maintenance-mode"]=enter ["rolling-run"]="-- true" ["rolling-upgrade"]="--to $(cx-config --version | cut -d' ' -f2) --upgrade-command true"
        [schedule]="--cron --output $TMPDIR" ["service-step"]="drain shop" ["service-down"]=shop [bootstrap]="--start-command true"
        ["certificate-expiry"]=node-1 ["data-corruption"]=node-1 ["disk-full"]=node-1 ["memory-exhaustion"]=node-1 ["node-failure"]=node-1
        ["reset-host"]=--force)
    for path in $(all_scripts); do
        case ${path##*/} in
            on-node) continue ;;        # prints what its command prints
            recover | move) continue ;; # they need a kit and an empty host: recover.bats, test/journeys/move.bats
            local-cluster) words=(status) ;;
            prometheus-rules) words=() ;;
            *) read -ra words <<<"--dry-run ${needs[${path##*/}]-}" ;;
        esac
        run --separate-stderr "$path" --json "${words[@]}"
        ((status <= 1)) && jq -e '.changed | type == "boolean"' <<<"${lines[-1]}" || fail "$path: $status: $output $stderr"
    done
}

@test "changed is true for the first run and for its dry run, and false for the second" {
    local line words
    for line in "maintenance mode enter node-2 --yes" "maintenance mode exit node-2" "service drain shop" "service resume shop" \
        "maintenance schedule --cron --output $TMPDIR --yes" "edit files/b --from /etc/passwd"; do
        read -ra words <<<"$line"
        assert_equal "$line: $(for more in --dry-run --json --json --dry-run; do
            { caxton "${words[@]}" "$more" || echo "{}"; } | tail -n 1 | jq .changed
        done | xargs)" "$line: true true false false"
    done
    run --separate-stderr caxton security rotate-certs --yes --nodes node-2 --validity 10d
    assert_last .changed true
    validate_schema --lines procedure-record
    for words in true false; do
        run --separate-stderr caxton runbook certificate-expiry node-2 --yes
        assert_last '[.status, .changed]' "[\"done\",$words]"
    done
    run --separate-stderr caxton security rotate-certs --yes --before-expiry 30d
    assert_last .changed false
    run --separate-stderr caxton security rotate-certs --resume
    assert_last .changed false
}

@test "a run that fails says whether it had changed something" {
    procedure 'parse_options "$@"' 'acts() { detail="{\"changed\":${arguments[0]}}"; }' 'fails() { fail_step "no luck"; }' \
        'begin_run small "{}"' 'run_step a acts' 'run_step a fails'
    local did
    for did in true false; do
        run --separate-stderr "$small" "$did" --quiet
        assert_failure 1
        assert_last '[.status, .detail, .changed]' "[\"failed\",\"no luck\",$did]"
        [[ $stderr == *"no luck"* ]]
    done
}

@test "--quiet drops remarks, --verbose adds some, and --json and --table choose the form, anywhere among the words of caxton" {
    local config=$CX_CONFIG
    run --separate-stderr caxton runbook store-down
    [[ $stderr == *"nothing is wrong"* && $stderr != *journal* ]]
    run --separate-stderr caxton runbook --verbose store-down
    [[ $stderr == *journal* ]]
    run --separate-stderr env -u CX_CONFIG caxton --quiet --config "$config" runbook --table store-down
    assert_success
    assert_equal "$stderr" ""
    assert_line --regexp 'run store-down: done'
    run script -qec "caxton --json --quiet runbook store-down" /dev/null
    assert_last .detail.outcome nothing_wrong
    run --separate-stderr caxton --timeout 20s maintenance --table mode status
    assert_line "state: active"
    run --separate-stderr caxton --json on-node node-2 echo --table
    assert_output --table
    run --separate-stderr caxton --config "$config" logs -n 1 --json
    assert_success
    refute_output --partial "==>"
    run --separate-stderr caxton logs -f --timeout 300ms
    assert_failure 75
}

@test "--quiet-on-success: nothing after a success; else the same output and exit status as without it" {
    local line words expected
    for line in "cluster members" "runbook store-down" "security distribute-crl" "logs" "on-node node-2 -- echo a" "backup create"; do
        read -ra words <<<"$line"
        run caxton --quiet-on-success "${words[@]}"
        assert_equal "$line: $status $output" "$line: 0 "
    done
    for line in "agents show nobody" "remove-node nobody" "on-node node-2 -- ls /etc/passwd /nowhere" "server start --join"; do
        read -ra words <<<"$line"
        run --separate-stderr caxton "${words[@]}"
        assert_failure
        expected="$status $output / $stderr"
        run --separate-stderr caxton --quiet-on-success "${words[@]}"
        assert_equal "$status $output / $stderr" "$expected"
    done
    [[ -z $(ls "$TMPDIR") ]]
}

@test "--quiet-on-success keeps the order of lines, stdin, the end of very much output, and what came before a crash or signal" {
    run cx-config exec --quiet-on-success -- bash -c 'echo a; echo b >&2; cat; kill -s SEGV $$' <<<c
    assert_failure 139
    assert_output $'a\nb\nc'
    run cx-config exec --quiet-on-success -- false
    assert_output --partial "status 1"
    cx-config exec --quiet-on-success -- bash -c 'head -c 100M /dev/zero; echo end; false' >"$TMPDIR/much" || true
    assert_equal "$(tail -c 4 "$TMPDIR/much")" end
    (($(stat -c %s "$TMPDIR/much") >> 20 >= 16 && $(stat -c %s "$TMPDIR/much") >> 20 <= 32))

    procedure 'parse_options "$@"' 'waits() { changed=true; touch "$TMPDIR/begun"; await 60 nothing false; }' \
        'begin_run small "{}"' 'run_step a waits'
    start_daemon small "$small" --quiet-on-success
    wait_until 10 test -e "$TMPDIR/begun"
    [[ ! -s $BATS_TEST_TMPDIR/small.log ]]
    kill -s TERM "$daemon_pid"
    wait_until 10 grep -q '"interrupted by a signal","changed":true' "$BATS_TEST_TMPDIR/small.log"
}

@test "--quiet-on-success does not change who holds a lock" {
    bash -ec 'cx-lock acquire mine --quiet-on-success; cx-lock release mine --quiet-on-success; true'
    run --separate-stderr cx-lock list
    assert_json '[.leases[] | select(.name == "mine")]' '[]'
}

@test "--timeout interrupts a script with its commands, also under the lock, and leaves a last record" {
    procedure 'parse_options "$@"' 'hold_lock cluster' 'waits() { changed=true; sh -c "echo \$\$ >$TMPDIR/pid; exec sleep ${arguments[0]}"; }' \
        'begin_run small "{}"' 'run_step a waits' 'end_run done'
    run --separate-stderr "$small" 600 --timeout "$((3 + 2 * $(patience)))s" --quiet-on-success # the step must have begun
    assert_failure 75
    assert_last '[.status, .changed]' '["failed",true]'
    assert_equal "$(tail -n 1 <<<"$stderr" | jq -r .error.code)" timeout
    run ! is_running "$(<"$TMPDIR/pid")"
    run --separate-stderr "$small" 0 --timeout 10m
    assert_success
    run --separate-stderr "$small" 0 --timeout soon
    assert_error usage
}

@test "a person at a terminal is asked, also with --quiet-on-success and with ids from a pipe" {
    local line
    for line in "caxton remove-node node-3 --quiet-on-success" "cx-gossip members | jq .members[2] | caxton remove-node -"; do
        run script -qec "$line" /dev/null <<<n
        assert_failure 75
        assert_output --partial "remove node-3 from the cluster for good?"
    done
    procedure 'source "$lib/runbook.bash"' 'detect() { [[ -e $TMPDIR/lock ]] || is_wrong "a mess"; }' \
        'mitigate_tidy_up() { echo "${CX_LOCK_HELD-}" >"$TMPDIR/lock"; }' run_runbook
    run -0 script -qec "$small --quiet-on-success" /dev/null <<<y
    assert_output --partial "- tidy up"
    [[ -n $(<"$TMPDIR/lock") ]]
}

@test "scripts take the ids that a tool has listed: a run for each, or one run for all" {
    cx-gossip members >"$TMPDIR/members"
    run --separate-stderr caxton runbook node-failure - <"$TMPDIR/members"
    assert_success
    assert_equal "$(jq -r 'select(.step == "symptoms" and .status == "ok").node_id' <<<"$output" | xargs)" "node-1 node-2 node-3"
    assert_last '[.status, .changed, .detail.ids]' '["done",false,["node-1","node-2","node-3"]]'
    validate_schema --lines procedure-record

    run --separate-stderr caxton maintenance mode enter --yes - < <(jq '.members[1]' "$TMPDIR/members")
    assert_last .changed true
    run --separate-stderr caxton maintenance mode exit - <<<'"node-2" "nobody" "node-3"'
    assert_failure
    assert_last '[.status, .changed, .detail.failed]' '["failed",true,["nobody"]]'

    run --separate-stderr caxton rolling-run --yes --nodes - -- true < <(jq -c '.members[1:][]' "$TMPDIR/members")
    assert_success
    assert_equal "$(jq -r 'select(.step == "node").node_id' <<<"$output" | xargs)" "node-2 node-3"
    run --separate-stderr caxton on-node - -- echo a <"$TMPDIR/members"
    assert_output $'a\na\na'
    run --separate-stderr caxton service status - < <(cx-config services)
    assert_json .service shop
    run --separate-stderr caxton security move-ca - <"$TMPDIR/members"
    assert_error invalid
}

@test "an empty list is no work, and garbage is refused before any work" {
    local line words before
    before=$(find "$dir/node-1/log" "${CX_RUNS:-$dir}" -name run.json)
    for line in "remove-node -" "runbook disk-full - --yes" "rolling-restart --nodes -" "rolling-restart --service -" \
        "rolling-run - -- false" "maintenance mode enter -" "security rotate-certs --nodes=-"; do
        read -ra words <<<"$line"
        run --separate-stderr caxton "${words[@]}" < <(cx-gossip members --status failed | jq '.members[]')
        assert_success
        assert_json .changed false
        run --separate-stderr caxton "${words[@]}" <<<$'"node-2"\n{"node_id": '
        assert_failure 65
        assert_output ""
    done
    assert_equal "$(find "$dir/node-1/log" "${CX_RUNS:-$dir}" -name run.json)" "$before"
}

@test "no script hides a function that carries out the common options" {
    local frame=("$CX_ROOT"/libexec/lib/{options,core/again}.bash)
    run grep -rxFl -f <(grep -hE '^[a-z_]+\(\) \{$' "${frame[@]}") "$CX_ROOT"/{libexec,runbooks}
    assert_equal "$(sort <<<"$output")" "$(printf '%s\n' "${frame[@]}" | sort)"
}

@test "on-node --all runs at once, with a stdin that never ends, and names the host that fails" {
    mkfifo "$TMPDIR/idle"
    run -1 --separate-stderr caxton on-node --all -- sh -c 'name=$(cx-config get node_id --raw); touch "$0/$name"
        until [ -e "$0/node-3" ]; do sleep 0.1; done; echo "$name"; echo oh >&2; [ "$name" != node-2 ]' "$TMPDIR" <>"$TMPDIR/idle"
    validate_schema on-node
    assert_json '[.failed, (.nodes[] | .stdout + .stderr)]' '[["node-2"],"node-1\noh\n","node-2\noh\n","node-3\noh\n"]'
    [[ $stderr == *node-2* ]]
    run -0 caxton on-node --service shop --table true </dev/null
    assert_output "node-1: (no output)"
    run -66 caxton on-node --service ship -- true </dev/null
    run -64 caxton on-node --service "" -- true
    run -64 caxton on-node node-1 --all -- true
}

@test "no option of a tool or script loses a value without a word" {
    local path name words count=0
    for path in "$CX_ROOT"/tools/*/; do
        path=cx-$(basename "$path")
        while read -ra words; do
            # The unknown option keeps the command from running.
            output=$("$path" "${words[@]}" --unknown 2>&1) || true
            [[ $output == *"${words[-2]} is given twice"* ]] || fail "$path ${words[*]}: $output"
            count=$((count + 1))
        done < <("$path" --describe | jq -r '.common_options as $common | .commands[] | .name as $command | (.options + $common)[]
            | select(.kind | IN("flag", "list") | not)
            | (if .kind == "choice" then .value / "|" elif .kind == "duration" then ["1s", "2s"] else [1, 2] end) as [$first, $second]
            | "\($command) --\(.name) \($first) --\(.name) \($second)"')
    done
    for path in $(all_scripts); do
        for name in $("$path" --help | sed -nE '/may be repeated/d; s/^  (--[a-z-]+) [A-Z][^ ,]* .*/\1/p' | grep -vxE -- '--(tag|config)'); do
            output=$("$path" --help "$name" 1 "$name=2" 2>&1) || true
            [[ $output == *"$name is given twice"* ]] || fail "$path $name: $output"
            count=$((count + 1))
        done
    done
    ((count > 500))
}

@test "lists add up, a second node or service is refused, and a default can be replaced" {
    local name
    for name in nodes without allow seed seeds; do
        procedure "option+=([$name]=default)" 'parse_options "$@"' "echo \${option[$name]}"
        assert_equal "$("$small" "--$name" a "--$name=b,c" "--$name=")" a,b,c
    done
    # shellcheck disable=SC2016 # a line of that script
    procedure 'option+=([path]="") repeating_option=path' 'parse_options "$@"' 'echo "${repeated_values[@]}"'
    assert_equal "$("$small" --path a --path=b,c)" "a b,c"
    run -0 --separate-stderr caxton rolling-run --dry-run --without node-1 --without node-2 -- true
    assert_equal "$(jq -sc 'map(.node_id // empty) | unique' <<<"$output")" '["node-3"]'
    run -64 caxton rolling-restart --service shop --service ship --dry-run
    run -64 caxton agents list --node node-1 --node node-2
    caxton agents list --node node-1 --node node-1
    run -0 --separate-stderr caxton --config /nowhere cluster members --config "$CX_CONFIG"
    [[ $stderr == *"--config is given twice"* ]]
}
