#!/usr/bin/env bats
# doc/your-server.md, typed in a terminal of 80 columns on the server of parts/shop. It moves to node-2, and comes back on node-3.
# The stage `ubuntu` runs it again with $CX_SERVER=wordpress, and with $CX_IMAGE=ubuntu for all three machines.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash and terminal.bash
# bats file_tags=long

load servers
page=doc/your-server.md
export PARTS=${CX_SERVER:-shop}

# What the reader has in place of the page's examples. The database has the name of the part.
case $PARTS in
    shop)
        site=/etc/nginx/sites-available/blog.example.org application=/opt/shop last_name=shop.example.org service=nginx
        client=(runuser -u shop -- psql -X -d shop -c) table=cards column=card replaced='the database shop\.old-'
        deploy='mkdir added; install /bin/false added/answer; ln -sfT added current'
        ;;
    wordpress)
        site=/etc/apache2/sites-available/blog.conf application=/var/lib/wordpress/wp-content last_name=blog.example.org service=mysql
        client=(mysql wordpress -e) table=wp_options column=option_value replaced='the databases of MariaDB or MySQL'
        deploy='mkdir added mu-plugins; echo "<?php broken();" >mu-plugins/broken.php; echo "another photo" >uploads/2026/photo.txt'
        ;;
esac
as_reader="s,/etc/nginx/sites-available/blog.example.org,$site,; s,/opt/shop,$application,; s/--database shop/--database $PARTS/"

setup_file() {
    begin_servers
    start_hook
    if [[ ${CX_IMAGE-} == ubuntu ]]; then offer_mysql; fi
    build_server "" "${CX_IMAGE-}"
    install_cx node-1
    put_off_timers node-1
}

# begin_block NAME HEADING [NUMBER [SED]]: the status may warn of the CPUs, which the machines share with other tests.
begin_block() {
    enter "$1" "set -e; $(block "$page" "$2" "${3:-1}" | sed -e "$as_reader" -e "${4-}" -e 's/caxton status$/& || [ $? = 1 ]/')"
}

# end_block NAME: the screen has fitted, and was never silent for long, given the share of the CPUs that the machine has had.
end_block() {
    await_end
    (($(grep -v ^restrict, <<<"$output" | LC_ALL=C.UTF-8 wc -L) <= 80))
    (($(measure_silence "$1") <= 10 * $(patience))) || fail "the screen was silent for $(measure_silence "$1") s"
}

type_block() { # NAME HEADING [NUMBER [SED]]
    begin_block "$@"
    end_block "$1"
}

take_bare_server() { # NAME
    new_bare_machine "$1" ops "" "${CX_IMAGE-}"
    as_user "$1" 'cat >recovery-kit.age' <"$BATS_FILE_TMPDIR/kit"
    begin_block "$1" "Install cx from the kit"
    reply "Enter passphrase:" 'another horse'
    await_end
}

assert_site_serves() { # ADDRESS
    assert_equal "$(run_part node-9 "$PARTS" visit "$1")" "$(<"$BATS_FILE_TMPDIR/visit")"
    if [[ ${CX_IMAGE-} == ubuntu ]]; then assert_like_ubuntu "node-${1##*.}"; fi
}

# is_recoverable NAME: and the last drill has loaded every dump.
is_recoverable() {
    as_user "$1" 'sudo caxton status --json || true' |
        jq -e '.checks[] | select(.name == "recoverable") | .status == "ok" and (.message | contains("not loaded") | not)'
}

assert_only_loopback() { # NAME
    assert_equal "$(on "$1" ss -Hlntup | awk '/"cx-/ {sub(/:[0-9]+$/, "", $5); print $5}' | sort -u)" 127.0.0.1
}

assert_no_notice() {
    assert_equal "$(jq -c 'select(.path == "/page").body.title | select(contains("this is a test") | not)' "$HOOKED/received")" ""
}

@test "your server: one command makes it recoverable, and its notes end" {
    on node-1 sh -c 'head -c 400M /dev/urandom >/srv/film'

    begin_block node-1 "Set it up"
    reply "Notify [nobody]:" "$HOOK/page"
    reply "Heartbeat [none]:" "$HOOK/beat"
    answer_storage
    answer_rest_and_kit
    end_block node-1
    as_user node-1 'sudo caxton edit alerts --merge -' >&2 <<<'alerts: {disabled: [high_cpu_usage, filesystem_full_soon]}'

    refute_output --partial cxj1
    assert_output --regexp 'go on if you close this terminal.*this server is recoverable.*backup safety --accept'
    grep -aE 'backing up [0-9]+% of [0-9.]+MB' "$screen"
    assert_only_loopback node-1
    is_recoverable node-1
    on node-1 rm /srv/film
    type_block node-1 "Is all well"
    assert_output --partial "This risk is accepted"
    type_block node-1 "Keep the kit"
    refute_output --regexp 'delete the backups|recovery kit'
}

@test "your server: setup has turned the rehearsals on, and a server that nobody has asked says how to answer" {
    has_note() { as_user node-1 'sudo caxton status --json | jq -e "any(.checks[].notes[]?; contains(\"--no-rehearse\"))"'; }
    on node-1 systemctl is-active cx-rehearse.timer
    on node-1 rm /etc/caxton/rehearsals.json # as after an upgrade
    wait_until 60 has_note
    on node-1 sh -c 'echo damaged >/var/lib/caxton-services/rehearsal.json'
    run ! is_recoverable node-1

    as_user node-1 'sudo caxton setup --no-rehearse' </dev/null >/dev/null

    run ! on node-1 systemctl is-active cx-rehearse.timer
    run ! has_note
    run ! is_recoverable node-1
    on node-1 rm /var/lib/caxton-services/rehearsal.json
    wait_until 60 is_recoverable node-1
    as_user node-1 "$(block doc/disaster-recovery.md "Each month")" </dev/null >/dev/null
    on node-1 systemctl is-active cx-rehearse.timer
}

@test "your server: after an outage, the status is well as soon as a backup by hand has ended" {
    on node-9 chmod 0 /home/backups/caxton
    run ! on node-1 systemctl start cx-backup cx-backup-services
    wait_until 60 as_user node-1 'sudo caxton status --json | jq -e "any(.checks[]; .name == \"'"$service"'.backup_age\" and .status != \"ok\")"'
    on node-9 chmod 700 /home/backups/caxton

    run as_user node-1 'sudo caxton backup now >/dev/null 2>&1; sudo caxton status --json'

    assert_json '[.checks[] | select(.status != "ok").name | select(test("backup|recoverable"))]' '[]'
}

@test "your server: a change is shown, and a file and a database come back" {
    local before
    before=$(date -u +%FT%TZ) # this server had no yesterday
    on node-1 sh -c "echo '# edited' >>$site; useradd guest"
    type_block node-1 "What has changed" 1 "s/yesterday/$before/"
    assert_output --regexp "accounts +\\+guest.*$site"

    type_block node-1 "Get something back" 1 "s/yesterday/$before/"
    run ! on node-1 grep edited "$site"
    on node-1 "${client[@]}" "DROP TABLE $table"
    begin_block node-1 "Get something back" 2
    reply "[y/N]" y
    end_block node-1
    assert_site_serves 10.0.0.1
}

@test "your server: a deploy is undone" {
    local before
    before=$(date -u +%FT%TZ)
    on node-1 sh -c "cd $application; $deploy"
    on node-1 "${client[@]}" "ALTER TABLE $table RENAME COLUMN $column TO renamed"
    begin_block node-1 "Undo a deploy" 1 "s/yesterday 14:00/$before/"
    reply "[y/N]" y
    end_block node-1
    assert_site_serves 10.0.0.1
    on node-1 test ! -e "$application/added"
}

@test "your server: a lost kit is replaced" {
    begin_block node-1 "If the kit is lost"
    for _ in 1 2 3; do reply "passphrase of the kit:" 'another horse'; done
    end_block node-1
    as_user node-1 'cat recovery-kit.age && rm recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
}

@test "your server: it moves with the new kit" {
    local code
    take_bare_server node-2
    begin_block node-2 "Move to another server" 1
    reply "passphrase of the kit:" 'another horse'
    reply "[y/N]" y
    end_block node-2
    begin_block node-1 "Move to another server" 2
    reply "[y/N]" y
    end_block node-1
    assert_output --regexp 'stay behind.*\.cx-restore\.old-'
    assert_output --regexp "stay behind.*$replaced"
    code=$(grep -oP -- '--finish \K[-0-9a-f]{14}' <<<"$output")

    begin_block node-2 "Move to another server" 3 "s/CODE/$code/"
    reply "passphrase of the kit:" 'another horse'
    end_block node-2

    assert_output --regexp "Now point these names at 10.0.0.2:.*$last_name\$"
    assert_site_serves 10.0.0.2
    assert_only_loopback node-2
    power_off node-1
    wait_until 300 is_recoverable node-2
}

@test "your server: it is lost and comes back, with a short screen that ends with DNS, and pages nobody" {
    power_off node-2
    take_bare_server node-3
    : >"$HOOKED/received"
    # The mirror is so slow that the node counts as down.
    on node-3 install -m 755 /dev/stdin /run/slow-mirror <<'EOF'
#!/bin/sh
until caxton alerts --json | jq -e 'any(.alerts[]; .name == "node_down" and .state == "silenced")' >/run/was-down; do sleep 1; done
EOF
    on node-3 sh -c 'echo "DPkg::Pre-Invoke {\"/run/slow-mirror\";};" >/etc/apt/apt.conf.d/slow-mirror'

    begin_block node-3 "If the server is lost"
    reply "passphrase of the kit:" 'another horse'
    reply "[y/N]" y
    end_block node-3

    assert_site_serves 10.0.0.3
    assert_only_loopback node-3
    assert_output --regexp 'This host is node-1 again.*The sites work.*What is left to you.*at.*10.0.0.3.*DNS'
    refute_output --regexp 'Done|skipped|no backup of the node'
    (($(grep -c '^ok' <<<"$output") <= 12))
    grep -aE 'install the packages: [0-9]+%, [0-9]+ (s|min) left' "$screen"
    wait_until 300 is_recoverable node-3
    assert_equal "$(on node-3 cat /run/was-down)" true
    assert_no_notice
}
