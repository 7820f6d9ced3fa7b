# drawn: looks at a server before its loss and after its recovery, and gives both to drawn/judge.py.
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash

load ../journeys/servers

drawn=$BATS_TEST_DIRNAME/drawn

# begin_story NAME: sets seen to an empty directory, and ends the machines of the test before.
begin_story() {
    local file
    seen=${CX_SEEN:-$CX_ROOT/build/servers/$1}
    rm -rf "$seen"/{before,fresh,after}
    mkdir -p "$seen"/{before,fresh,after}
    [[ -e $MACHINES/node-1 ]] || return 0
    for file in "$MACHINES"/node-*.pid; do power_off "$(basename "$file" .pid)"; done
    new_visitor
}

has_rebooted() { # NAME PID
    [[ $(<"$MACHINES/$1.pid") != "$2" ]] && is_up "$1"
}

reboot_machine() { # NAME
    local pid
    pid=$(<"$MACHINES/$1.pid")
    if [[ -e $MACHINES/$1/usr/bin/cloud-init ]]; then
        grep -qFx 'datasource_list: [NoCloud]' "$MACHINES/$1/etc/cloud/cloud.cfg.d/99-provider.cfg" || fail "cloud-init would search for metadata"
    fi
    on "$1" systemctl reboot || true # the shutdown may end the command
    wait_until 400 has_rebooted "$1" "$pid"
    await_boot "$1"
}

# take_inventory NAME TIME: the visitor adds which ports it reaches, and as whom it can log in.
take_inventory() {
    local ports user
    on "$1" bash -s <"$drawn/inventory" >"$seen/$2/inventory"
    ports=$(sed -n 's,^port\t\([0-9]*\)/tcp\tpublic$,\1,p' "$seen/$2/inventory")
    on node-9 bash -c 'for port in $1; do timeout 5 bash -c ": </dev/tcp/$0/$port" 2>/dev/null && printf "reachable\t$port/tcp\tyes\n" & done; wait' \
        "10.0.0.${1##*-}" "$ports" >>"$seen/$2/inventory"
    on "$1" bash -s <"$drawn/rights" >"$seen/$2/rights"
    for user in $(on "$1" bash -c 'cd /home; grep -lFf /root/visitor.pub */.ssh/authorized_keys | cut -d / -f 1'); do
        if on node-9 ssh -n -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null "$user@10.0.0.${1##*-}" true &>/dev/null; then
            printf '%s\tlogs in by\tssh\n' "$user" >>"$seen/$2/rights"
        fi
    done
}

# take_fresh_inventory: the judge needs no rights of the new host before the recovery.
take_fresh_inventory() {
    on node-2 bash -s <"$drawn/inventory" >"$seen/fresh/inventory"
}

# note_output TIME NAME PART COMMAND…: a daemon may still be starting, so a failure gets further tries.
note_output() {
    local file=$seen/$1/$3.$4 status deadline=$((SECONDS + 60))
    while true; do
        status=0
        PART_SECONDS=400 run_part "${@:2}" >"$file" 2>"$file.log" || status=$?
        ((status != 0 && SECONDS < deadline)) || break
        sleep 3
    done
    echo "exit $status" >>"$file"
}

# observe_parts NAME TIME: the parts mostly wait, so they do that side by side. Only this machine's address and card become words, so
# those of the lost one still differ.
observe_parts() {
    local part pid pids=()
    for part in $PARTS; do
        { note_output "$2" node-9 "$part" visit "10.0.0.${1##*-}" && note_output "$2" "$1" "$part" look; } 3>&- &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
    sed -Ei "s/\b10\.0\.0\.${1##*-}\b/OWN-ADDRESS/g; s/\b$(<"$MACHINES/$1.card")\b/OWN-CARD/g" "$seen/$2"/*.{visit,look}
}

observe() { # NAME TIME
    observe_parts "$@"
    take_inventory "$@"
}

# observe_old_server: a part that fails already would prove nothing. Only the firewall of another part may stop a visit.
observe_old_server() {
    local part file firewalls
    observe node-1 before
    for part in $PARTS; do
        # shellcheck disable=SC2086 # a list of names
        firewalls=$(env -C "$BATS_TEST_DIRNAME/parts" grep -lE '^# takes:.* firewall( |$)' $PARTS | grep -vFx "$part" || true)
        for file in "$seen/before/$part".{look,visit}; do
            [[ $(tail -n 1 "$file") == *"exit 0" || ($file == *.visit && -n $firewalls) ]] ||
                fail "${file##*/} fails before the loss: $(tail -n 20 "$file.log" "$file")"
        done
    done
}

# set_up_unasked [OPTION…]: the options of `caxton setup` suit any parts. The recovery is judged also if set-up has found problems.
set_up_unasked() {
    local status=0
    install_cx node-1
    put_off_timers node-1
    make_cluster 1
    install -m 600 -o 1000 "$BATS_FILE_TMPDIR/visitor" "$MACHINES/node-1/var/tmp/key"
    as_user node-1 "install -m 600 /dev/stdin /var/tmp/passphrase <<<'correct horse'
        sudo caxton setup --yes --kit recovery-kit.age --passphrase-file /var/tmp/passphrase --storage ${STORAGE:-sftp://backups@10.0.0.9/~/caxton} \
            --credentials-file /var/tmp/key --host-key '$(<"$MACHINES/node-9/etc/ssh/ssh_host_ed25519_key.pub")' $*" \
        >"$seen/setup.json" 2>"$seen/setup.log" </dev/null || status=$?
    ((status <= 1)) || fail "setup: exit status $status: $(tail -n 20 "$seen/setup.log")"
}

change_parts_later() {
    local part
    for part in $PARTS; do
        grep -qx 'later() {' "$BATS_TEST_DIRNAME/parts/$part" || continue
        run_part node-1 "$part" later &>"$seen/later.log" || fail "$part can't be changed: $(tail -n 40 "$seen/later.log")"
    done
}

# rehearse_old_server: only the real recovery shows whether its verdict is right.
rehearse_old_server() {
    local start=$SECONDS
    as_user node-1 "$(block doc/disaster-recovery.md "On the server itself") --yes" >"$seen/rehearsal.jsonl" 2>"$seen/rehearsal.log" </dev/null || true
    echo "$((SECONDS - start))" >"$seen/rehearsal.seconds"
    tail -n 1 "$seen/rehearsal.jsonl" | jq 'del(.detail, .phase, .run_id, .status, .step, .time)' >"$seen/rehearsal.json"
}

assert_rehearsal_said() { # REGEX
    [[ $(jq -r .verdict "$seen/rehearsal.json") =~ ^($1)$ ]] ||
        fail "the recovery ends with 0, but the rehearsal has said: $(jq '{verdict, reason, missing}' "$seen/rehearsal.json" && tail -n 5 "$seen/rehearsal.log")"
    validate_schema recover "$(<"$seen/rehearsal.json")"
}

assert_saved_as() {
    local name
    # shellcheck disable=SC2086 # a list of names
    for name in $(env -C "$BATS_TEST_DIRNAME/parts" sed -n 's/^# saved-as://p' $PARTS); do
        jq -e --arg what "service $name" 'any(.restored[]; .what == $what)' "$seen/result.json" >/dev/null || fail "no backup of the service $name was restored"
    done
}

# hand_server_over: the first two commands of a move. recover_command then is the third.
hand_server_over() {
    local code
    recover_command="sudo caxton move --kit recovery-kit.age --passphrase-file passphrase"
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    take_new_host
    take_fresh_inventory
    as_admin "$recover_command --yes" >"$seen/preparation.jsonl" 2>"$seen/preparation.log" </dev/null || (($? == 1)) || fail "$(tail -n 5 "$seen/preparation.log")"
    note_tree
    code=$(as_user node-1 'sudo caxton move --hand-over --yes --force' 2>"$seen/hand-over.log" </dev/null | tee "$seen/hand-over.jsonl" | jq -ers 'last.code') ||
        fail "$(tail -n 5 "$seen"/hand-over.{jsonl,log})"
    power_off node-1
    recover_command="sudo caxton move --finish $code"
}

# validate_result JSON: the last record of a recovery or a move. That of a finished move has the fields of both.
validate_result() {
    local result own
    result=$(jq -c 'del(.detail, .phase, .run_id, .status, .step, .time)' <<<"$1")
    case $(jq -r .stage <<<"$result") in
        null) validate_schema recover "$result" ;;
        finished)
            own=$(jq -sc 'map(.properties | keys) | {all: .[0], only: (.[0] - .[1])}' "$CX_ROOT"/share/schemas/{move,recover}.json)
            validate_schema move "$(jq -c --argjson own "$own" 'with_entries(select(.key | IN($own.all[])))' <<<"$result")"
            validate_schema recover "$(jq -c --argjson own "$own" 'del(.[$own.only[]])' <<<"$result")"
            ;;
        *) validate_schema move "$result" ;;
    esac
}

# recover_and_judge TITLE: on the bare image, a recovery that ends with 0 must also have brought back every file, unless it has
# named a part that differs. On each image, it must name exactly the files that have got the new address.
recover_and_judge() {
    local status=0 further start
    [[ -e $seen/fresh/inventory ]] || take_fresh_inventory
    start=$SECONDS
    as_admin "$recover_command --yes" >"$BATS_FILE_TMPDIR/recovery" 2>"$seen/recovery.log" </dev/null || status=$?
    echo "$((SECONDS - start))" >"$seen/recovery.seconds"
    cp "$BATS_FILE_TMPDIR/recovery" "$seen/recovery.jsonl"
    echo "$status" >"$seen/status"
    tail -n 1 "$seen/recovery.jsonl" | jq 'del(.detail, .phase, .run_id, .status, .step, .time)' >"$seen/result.json"
    jq -e .missing "$seen/result.json" >/dev/null || fail "no result, and exit status $status: $(tail -n 5 "$seen"/recovery.{jsonl,log})"
    validate_result "$(<"$seen/result.json")"
    further=$(jq -r '.differences // "/dev/null"' "$seen/result.json")
    on node-2 cat "$further" >"$seen/differences"
    # The trees are read without the machines' mounts, and nobody sees the directory below one.
    compare_trees | awk 'NR == FNR {if ($1 == "mount") hidden[$2]; next} !($1 in hidden)' "$seen/before/inventory" - >"$seen/files"

    reboot_machine node-2
    observe node-2 after
    on node-2 journalctl --no-pager --lines 3000 >"$seen/after/journal"
    # shellcheck disable=SC2086 # a list of names
    python3 -B "$drawn/judge.py" "$seen" "$1" "$IMAGE" $PARTS >"$seen/judgement" || fail "$(<"$seen/judgement")"
    if [[ $status == 0 && $IMAGE == bare ]] && ! grep -q '^said: look ' "$seen/judgement"; then assert_equal "$(<"$seen/files")" ""; fi
    assert_equal "$(grep ' readdressed: ' "$seen/files")" ""
    as_admin 'sudo true' </dev/null
}
