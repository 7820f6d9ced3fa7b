#!/usr/bin/env bats
# doc/first-cluster.md after the set-up of doc/your-server.md, typed in a terminal of 80 columns with umask 077. node-9 is a plain SFTP server. Each test has new hosts.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
load terminal

page=doc/first-cluster.md
tutorial=doc/your-server.md
export USER_UMASK=077

setup_file() {
    begin_journey 0
    new_machines --empty node-9
    on node-9 bash -ec 'useradd --create-home --shell /usr/sbin/nologin --password "*" backups
        printf "%s\n" "Match User backups" "ForceCommand internal-sftp" >>/etc/ssh/sshd_config
        systemctl start ssh'
    start_hook
}

# ---- the tutorial

# reply_as_told QUESTION [ANSWER]: the tutorial names each question for which Enter is not enough.
reply_as_told() {
    grep -qF "| \`$1\` |" "$CX_ROOT/$tutorial" || fail "the tutorial lacks the question $1"
    reply "$@"
}

allow_key() {
    on node-9 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys
}

# make_machines NAME…: node-1 and these.
make_machines() {
    local name
    for name in node-{1..4}; do
        [[ ! -e $MACHINES/$name.pid ]] || power_off "$name"
    done
    on node-9 rm -rf /home/backups/caxton
    : >"$HOOKED/received"
    new_machines node-1 "$@"
    on node-1 bash -ec 'systemctl enable --quiet --now postgresql
        install -D -m 644 /dev/stdin /srv/files/note <<<precious
        runuser -u postgres -- psql -Xq -c "CREATE DATABASE shop" -c "\c shop" -c "CREATE TABLE orders AS SELECT generate_series(1, 1000)"'
    for name in node-1 "$@"; do
        on "$name" tee -a /etc/hosts <<<'10.0.0.254 ntfy.example.org'
    done
}

# make_hosts NAME…: node-1 invites hosts, and these join.
make_hosts() {
    local name
    make_machines "$@"
    enter node-1 "$(block "$page" "Add hosts")"
    await_end
    assert_output --partial "sudo caxton setup"
    join_line=$(grep -o 'echo cxj1.*' <<<"$output")
    for name; do
        enter "$name" "$join_line"
        await_end
    done
}

name_storage() {
    reply_as_told "Storage [none]:" sftp://backups@10.0.0.9/~/caxton
    reply_as_told "Is that the fingerprint of your server? [y/N]" y
}

# make_key: sets made_key to the line for the server.
make_key() {
    reply "File with the private ssh key [make a new key]:"
    await_question "Press Enter when it is there:"
    made_key=$(grep -o '^restrict,[[:print:]]*' "$screen")
}

# finish_setup: gives the server that key, and answers the remaining questions.
finish_setup() {
    allow_key <<<"$made_key"
    reply_as_told "Press Enter when it is there:"
    reply "Look after postgresql on node-1? [Y/n]"
    reply "Website [no more]:"
    reply "Save the rest of each host? [Y/n]" n # servers.bash says yes
    reply "Directory [no more]:" /srv/files
    reply "Directory [no more]:"
    reply "Kit [recovery-kit.age]:"
    reply "Passphrase, of 8 characters or more:" 'correct horse'
    reply "The same again:" 'correct hose'
    reply "Passphrase, of 8 characters or more:" 'correct horse'
    reply "The same again:" 'correct horse'
    await_end
    on node-1 test ! -e /etc/caxton/setup-ssh-key
    assert_output --partial /home/ops/recovery-kit.age
    assert_output --partial 'only what the service files list'
    refute_output --regexp 'correct horse|\{"|not recoverable'
    (($(grep -v ^restrict, <<<"$output" | LC_ALL=C.UTF-8 wc -L) <= 80))
}

# are_recoverable NAME COUNT
are_recoverable() {
    as_user "$1" 'sudo caxton status --json || true' | jq -c '[.checks[] | select(.name == "recoverable")]' | tee /dev/stderr |
        jq -e --argjson count "$2" 'length == $count and all(.status == "ok")'
}

# has_received PATH PATTERN
has_received() {
    jq -se --arg path "$1" --arg pattern "$2" 'any(.path == $path and (tojson | test($pattern)))' "$HOOKED/received"
}

# The status may warn of the CPUs, which the machines share with other tests.
keep_kit() {
    as_user node-1 'cat recovery-kit.age' >"$BATS_TEST_TMPDIR/kit"
    enter node-1 "$(block "$tutorial" "Keep the kit") || [ \$? = 1 ]"
    await_end
    refute_output --partial recovery-kit.age
}

# bring_back [QUESTION]
bring_back() {
    new_machines node-4
    on node-4 tee -a /etc/hosts <<<'10.0.0.254 ntfy.example.org'
    on node-4 systemctl enable --quiet --now postgresql
    as_user node-4 'cat >recovery-kit.age' <"$BATS_TEST_TMPDIR/kit"
    enter node-4 "$(block "$page" "Bring it back")"
    reply "passphrase of the kit:" 'correct horse'
    (($# == 0)) || reply "$1" y
    await_end
    assert_output --partial "This host is node-1 again"
    assert_equal "$(<"$MACHINES/node-4/srv/files/note")" precious
    assert_equal "$(on node-4 runuser -u postgres -- psql -XAt shop -c 'SELECT count(*) FROM orders')" 1000
}

@test "first cluster: one host pages and is recoverable after one command, and comes back from its kit" {
    make_machines
    enter node-1 "$(block "$tutorial" "Set it up")"
    reply_as_told "Notify [nobody]:" http://ntfy.example.org:1/topic
    reply_as_told "Notify [nobody]:" http://ntfy.example.org:8000/topic
    await_question "Heartbeat [none]:"
    has_received /topic 'this is a test'
    reply_as_told "Heartbeat [none]:" "$HOOK/beat"
    name_storage
    make_key
    finish_setup
    are_recoverable node-1 1
    has_received /beat .
    keep_kit

    on node-1 systemctl stop postgresql
    wait_until 180 has_received /topic 'service_down postgresql'
    power_off node-1
    bring_back "[y/N]"
}

@test "first cluster: three hosts are recoverable after four commands; the loss of the first pages, and it comes back" {
    make_hosts node-2 node-3
    enter node-1 "$(block "$tutorial" "Set it up")"
    reply_as_told "Notify [nobody]:" http://ntfy.example.org:8000/interrupted
    reply_as_told "Heartbeat [none]:"
    name_storage
    make_key
    reply "Press Enter when it is there:" $'\x03'
    await_end 130
    assert_output --partial "No setting was changed"
    enter node-1 "$(block "$tutorial" "Set it up")"
    reply_as_told "Notify [nobody]:" http://ntfy.example.org:8000/topic
    reply_as_told "Heartbeat [none]:"
    name_storage
    reply "[the key that was made before]:"
    reply "Press Enter when it is there:"
    reply "Storage [try again; or type skip]:"
    reply "[the key that was made before]:"
    finish_setup
    are_recoverable node-1 3
    keep_kit

    power_off node-1
    wait_until 120 has_received /topic 'node-1 is down'
    bring_back
    wait_until 180 has_received /topic 'RESOLVED. node_down node-1'
    wait_until 240 are_recoverable node-4 3
}

@test "first cluster: a script sets up all or nothing, a second run keeps the rest, and a later host becomes recoverable by itself" {
    local line mistake
    make_hosts
    as_user node-1 "ssh-keygen -q -t ed25519 -N '' -f backup-key; ssh-keygen -q -t ed25519 -N '' -f other-key
        echo $HOOK/page >notify.url; echo $HOOK/beat >heartbeat.url; echo 'correct horse' >passphrase; echo short >short"'
        sed -i "1s/^/\xEF\xBB\xBF/; s/$/ \r/" *.url passphrase backup-key
        cat backup-key.pub' | allow_key
    line=$(block "$page" "In a script" | sed "s/backup.example.org/10.0.0.9/; s|ssh-ed25519 AAAA…|$(on node-9 cat /etc/ssh/ssh_host_ed25519_key.pub)|")
    for mistake in s/backup-key/other-key/ 's/file passphrase/file short/' 's,sftp:[^ ]*,/root/backups,; /--host-key/d'; do
        run ! as_user node-1 "$(sed "$mistake" <<<"$line")"
        assert_output --regexp '"--(storage|passphrase-file): '
        on node-1 test ! -e /var/lib/caxton-settings/current -a ! -e /home/ops/recovery-kit.age
    done
    line=${line/--yes/--yes --no-rest-of-host --path /srv/files}
    as_user node-1 "ssh-keyscan 10.0.0.9 &>scanned; $line --host-key scanned --dry-run"
    run -0 --separate-stderr as_user node-1 "sudo mkdir '/srv/a, b'; $line --path '/srv/a, b'"
    validate_schema setup-cluster
    assert_json '[.changed, .problems, .kit_on_host, (.checks[] | select(.name == "recoverable").status)]' '[true,[],"/home/ops/recovery-kit.age","ok"]'

    as_user node-1 'sudo caxton edit backup --merge -' <<<'backup: {keep: {weekly: 4}}'
    run -0 --separate-stderr as_user node-1 "echo newer | sudo tee /srv/files/second >&2; ${line%--kit*}"
    assert_json '[.changed, (.checks[] | select(.name == "recoverable").status)]' '[false,"ok"]'
    assert_equal "$(as_user node-1 'sudo caxton backup dump --name files-node-1 /srv/files/second')" newer

    new_machines node-2
    put_off_timers node-2
    enter node-2 "$join_line"
    await_end
    assert_output --regexp "this host's databases.*On the first host:[[:space:]]+sudo caxton setup"
    wait_until 180 are_recoverable node-1 2
    run -77 as_user node-2 'sudo caxton setup --yes'
    assert_output --partial "on the first host"

    as_user node-1 'sudo caxton backup kit --output second.age --from recovery-kit.age --passphrase-file passphrase; rm second.age'
    assert_equal "$(as_user node-1 'sudo caxton status --json || true' | jq -r .kit_on_host)" /home/ops/recovery-kit.age

    as_user node-1 'cp recovery-kit.age before.age; echo "another horse" >another
        sudo caxton setup --yes --kit recovery-kit.age --passphrase-file another
        cmp before.age recovery-kit.age.old-1'
}
