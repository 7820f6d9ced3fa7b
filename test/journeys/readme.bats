#!/usr/bin/env bats
# What the README promises, on three empty machines, with its commands and those of the guides. The stage older runs this file again on Debian 12.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; terminal.bash sets variables

load journey
load terminal
export USER_UMASK=077

export BATS_TEST_TIMEOUT=1800 # for the outage of ten minutes

setup_file() {
    begin_journey 3 --empty
    start_hook
    start_postfix node-{1,2,3}
    # A disk that the test can fill.
    on node-2 mount -t tmpfs -o size=600M,X-mount.mkdir data /var/lib/caxton
}

# notices STATUS ALERT SUBJECT: how many times the mails say that.
notices() {
    mails | grep -ciE "^\[$1\] $2 $3\b" || true
}

is_notified() {
    (($(notices "$@") > 0))
}

# start_site NODE NAME PORT: a web server under systemd, with its description.
start_site() {
    on "$1" systemd-run --quiet --unit "$2" socat "TCP-LISTEN:$3,fork,reuseaddr" 'SYSTEM:sed -n /^.$/q; echo HTTP/1.0 200 OK; echo'
    as_user "$1" "echo 'checks: {page: {http: \"http://127.0.0.1:$3/\"}}' | sudo install -m 644 /dev/stdin /etc/caxton/services/$2.yaml" >&2
}

is_up_for_cx() {
    on node-1 cx-health services "$1" --all --json | jq -e '.checks | length > 0 and all(.status == "ok")'
}

# ledger: the minutes in which the cron job ran, on whichever host.
ledger() {
    cat "$MACHINES"/node-*/var/log/ledger 2>/dev/null | sort -n
}

has_run_this_minute() {
    [[ $(ledger | tail -n 1) == $((EPOCHSECONDS / 60)) ]]
}

# A job that dies with its host is not repeated, so no host may lose power around the start of a minute.
is_between_runs() {
    has_run_this_minute && ((EPOCHSECONDS % 60 < 50))
}

# break_three_things STOPPED FROZEN NODE: two services of node-2 and a host. Each must be notified.
break_three_things() {
    start_site node-2 "$1" "$((3000 + BATS_TEST_NUMBER))"
    start_site node-2 "$2" "$((4000 + BATS_TEST_NUMBER))"
    wait_until 60 is_up_for_cx "$1"
    wait_until 60 is_up_for_cx "$2"
    wait_until 90 is_between_runs

    on node-2 systemctl stop "$1"
    on node-2 systemctl kill --signal STOP "$2"
    power_off "$3"

    wait_until 180 is_notified firing service_down "$1"
    wait_until 120 is_notified firing service_down "$2"
    wait_until 120 is_notified firing node_down "$3"
}

@test "readme: three servers in three commands, and no sudo from the next login on" {
    local name
    for name in node-{1,2,3}; do
        as_user "$name" "$(grep -o 'sudo apt install [^`]*' "$CX_ROOT/README.md")" < <(yes) >&2
    done
    make_cluster 3

    # A busy test machine fails the check of the CPU, and with it the status.
    run --separate-stderr follow node-1 README.md "On your servers" 2 's/^caxton status/& || [ $? = 1 ]/'
    assert_success
    assert_json 'select(.members) | [.members[] | [.node_id, .status]] | sort' '[["node-1","alive"],["node-2","alive"],["node-3","alive"]]'
    for name in node-{1,2,3}; do
        assert_no_failed_unit "$name"
    done
}

# served_certificate NUMBER: the one that the node shows to a client.
served_certificate() {
    outside openssl s_client -connect "10.0.0.$1:8080" </dev/null 2>/dev/null | openssl x509
}

lasts_days() { # NUMBER DAYS
    served_certificate "$1" | openssl x509 -noout -checkend $(($2 * 86400))
}

ends_within_days() {
    served_certificate "$1" && ! lasts_days "$@"
}

@test "readme: certificates renew themselves" {
    on node-1 cx-ca issue --node-id node-3 --validity 29d --output /root/short >&2
    # Into the files that are there, which keep their owner.
    cp "$MACHINES"/node-1/root/short/node.{key,crt} "$MACHINES/node-3/etc/caxton/certs"
    on node-3 systemctl reload caxton
    wait_until 30 ends_within_days 3 30

    on node-3 systemctl is-active cx-renew.timer
    on node-3 systemctl start cx-renew.service # as the timer does

    wait_until 60 lasts_days 3 80
}

@test "readme: the cron line runs its job" {
    local name line
    # Every minute, not every night. A later test has the line with its own name, and its beat.
    line=$(block doc/reference/jobs.md "A line that must stay" |
        sed -n "s,^echo '0 3 \(.* lock run\) import \(--once [^ ]*\) .*,* * \1 report \2 -- /usr/local/bin/nightly-report,p")
    for name in node-{1,2,3}; do
        install /dev/stdin "$MACHINES/$name/usr/local/bin/nightly-report" <<<$'#!/bin/sh\necho $(($(date +%s) / 60)) >>/var/log/ledger'
        as_user "$name" 'sudo tee /etc/cron.d/report; sudo systemctl enable --quiet --now cron' <<<"$line" >&2
    done
    wait_until 130 has_run_this_minute
}

# bats test_tags=long
@test "readme: the work queue calls the address, also after a failure and from another server" {
    echo 500 >"$HOOKED/status"
    follow node-1 doc/agents/agents.md "Background jobs" 1 "s,https://example.com/,$HOOK/first," >&2
    wait_until 60 grep -q '"/first"' "$HOOKED/received"
    rm "$HOOKED/status"
    as_user node-3 "$(block doc/agents/agents.md "Background jobs" | tail -n 1 | sed "s,https://example.com/,$HOOK/second,")" >&2

    wait_until 60 grep -q '"/second"' "$HOOKED/received"
    is_called_again() { (($(grep -c '"/first"' "$HOOKED/received") > 1)); }
    wait_until 60 is_called_again
}

# as_shop METHOD PATH: the HTTP status that www-data gets from the node of node-2.
as_shop() {
    on node-2 runuser -u www-data -- env -C /etc/caxton-senders/shop curl -s -o /dev/null -w '%{http_code}' -X "$1" \
        --cacert ca.crt --cert service.crt --key service.key --connect-to ::127.0.0.1:8080 "https://node-2$2"
}

# bats test_tags=long
@test "sending: www-data on another host sends with cx-queue, curl and Python, reads its answers, and may nothing else" {
    local way method path
    run as_user node-2 'sudo -u www-data cx-queue send --to webhooks --text x'
    assert_failure
    assert_output --partial sends_to
    refute_output --regexp 'usermod|--operator'

    as_user node-1 'sudo caxton edit services/shop --from -' <<<'hosts: [node-2]' >&2
    follow node-1 doc/agents/sending.md "Ask for the certificate" >&2
    follow node-1 doc/agents/sending.md "Approve it" 1
    as_user node-1 'cat token' | as_user node-2 'cat >token'
    follow node-2 doc/agents/sending.md "Approve it" 2 >&2

    for way in caxton curl Python; do
        run --separate-stderr follow node-2 doc/agents/sending.md "With $way" 1 "s,https://example.com/,$HOOK/by-$way,"
        assert_success
        assert_equal "$(jq -sc 'map([.state // .status, .reply != null]) | unique' <<<"$output")" '[["done",true]]'
        grep -q "\"/by-$way\"" "$HOOKED/received"
    done

    as_user node-1 "cx-queue send --to webhooks --text $HOOK/by-ops --id of-ops" >&2
    assert_equal "$(as_shop GET /api/v1/messages/of-ops)" 404
    assert_equal "$(as_shop POST /api/v1/messages/of-ops/cancel)" 404
    while read -r method path; do
        [[ "$method $path" == @("POST /api/v1/messages"|"GET /api/v1/messages/{id}"|"POST /api/v1/messages/{id}/cancel") ]] ||
            assert_equal "$method $path $(as_shop "$method" "${path/\{id\}/webhooks}" </dev/null)" "$method $path 403"
    done < <(sed -n '/^## Routes/,$p' "$CX_ROOT/doc/agents/api.md" | grep -oP '`\K[A-Z]+ /[^`]*')
    run -77 as_user node-2 'sudo -u www-data cx-drain enter node-3'

    on node-2 cx-ca refresh --services --force >&2
    as_user node-2 'sudo -u www-data cx-queue messages show order-1' >&2
    as_user node-1 'sudo caxton edit services/shop --remove' >&2 # later tests have a shop of their own
}

# bats test_tags=long
@test "sending: no send fails during a rolling restart, each is done once, and all examples get past a stopped node" {
    local sender way sent=$BATS_TEST_TMPDIR/sent
    as_user node-2 "$(block doc/agents/sending.md "With Python" | sed '/^sent = /,$d')
number = 0
while not pathlib.Path('/run/enough').exists():
    number += 1
    print(json.dumps(call('POST', '/api/v1/messages', {'receiver': 'webhooks', 'content': f'$HOOK/steady-{number}'})), flush=True)
    time.sleep(0.5)
END" >"$sent" 3>&- &
    sender=$!
    wait_until 30 test -s "$sent"

    as_user node-1 'caxton rolling-restart --yes' >&2

    on node-2 touch /run/enough
    wait "$sender"
    grep -q kept_on "$sent"
    wait_until 60 has_called "$HOOKED/received" steady "$(wc -l <"$sent")"
    assert_equal "$(grep -c '"/steady-' "$HOOKED/received")" "$(wc -l <"$sent")"
    echo "# $(wc -l <"$sent") sends, $(grep -c kept_on "$sent") kept" >&3

    on node-2 systemctl stop caxton
    for way in caxton curl Python; do
        follow node-2 doc/agents/sending.md "With $way" 1 "s,https://example.com/,$HOOK/past-$way,; s/order-1/order-2/" >&2
        grep -q "\"/past-$way\"" "$HOOKED/received"
    done
    on node-2 systemctl start caxton
}

# send_as_shop: www-data on node-2 sends each address of stdin.
send_as_shop() {
    jq -Rc '{content: .}' | as_user node-2 'sudo -u www-data cx-queue send --to webhooks -' >&2
}

# has_called FILE NAME COUNT: the receiver's FILE has so many different addresses /NAME-N.
has_called() {
    (($(grep -o "\"/$2-[0-9]*\"" "$1" | sort -u | wc -l) == $3))
}

# bats test_tags=long
@test "readme: with 4 bad addresses among 40 the 36 good ones are done at once, and the bad ones wait by themselves" {
    local gone=$BATS_TEST_TMPDIR/gone
    mkdir "$gone"
    echo 404 >"$gone/status"
    start_outside gone /usr/bin/python3 -S "$CX_ROOT/test/receiver.py" http 10.0.0.254 8004 "$gone"
    wait_until 10 outside bash -c ': </dev/tcp/10.0.0.254/8004'

    seq -f "$HOOK/job-%g" 40 | sed '1~10s/:8000/:8004/' | send_as_shop

    wait_until 5 has_called "$HOOKED/received" job 36
    wait_until 5 has_called "$gone/received" job 4
    are_delayed() { as_user node-1 'caxton messages list --state delayed' | jq -e '.count == 4'; }
    wait_until 20 are_delayed
    run --separate-stderr as_user node-1 'caxton agents show webhooks'
    assert_json '[.state, .restarts]' '["running",0]'

    rm "$gone/status"
    are_done() { as_user node-1 'caxton queue stats' | jq -e '.total | all(. == 0)'; }
    wait_until 90 are_done
}

# bats test_tags=long
@test "readme: with the target down for ten minutes, and a reboot meanwhile, no job is lost" {
    local back=$((EPOCHSECONDS + 600)) target=$BATS_TEST_TMPDIR/target
    seq -f 'http://10.0.0.254:8005/late-%g' 30 | send_as_shop
    have_failed_often() { as_user node-1 'caxton messages list --state delayed' | jq -e '.count == 30 and all(.messages[]; .attempts > 3)'; }
    wait_until 120 have_failed_often
    power_off node-1
    power_on node-1
    sleep $((back - EPOCHSECONDS)) # the outage itself

    mkdir "$target"
    start_outside target /usr/bin/python3 -S "$CX_ROOT/test/receiver.py" http 10.0.0.254 8005 "$target"

    wait_until 700 has_called "$target/received" late 30
    run --separate-stderr as_user node-1 'caxton messages stats --all'
    assert_json '[.failed, .lost]' '[0,0]'
}

@test "readme: a line of sed is an agent, and answers" {
    run --separate-stderr follow node-1 README.md "Agents and queues"
    assert_success
    assert_output --partial '"reply":"hello!"'
}

@test "readme: with a local receiver on one host of three, a stopped service, a frozen one and a host without power each send a mail" {
    follow node-1 doc/alerts.md "Who is notified" 1 's,^sudo caxton edit alerts --merge -,sudo install -m 644 /dev/stdin /etc/caxton/policies/alerts.yaml,' >&2
    as_user node-1 'caxton alerts test send_alert' >&2
    wait_until 30 has_mail test

    break_three_things shop wiki node-3

    power_on node-3
    wait_until 120 is_notified resolved node_down node-3
}

@test "readme: with the receiver in the settings, they do too, also for the first host, and so does a disk that fills up" {
    follow node-1 doc/alerts.md "Who is notified" >&2
    on node-1 rm /etc/caxton/policies/alerts.yaml
    copy_certificate node-1 node-{2,3} # for the next test, in which node-1 is off
    on node-2 fallocate --length 540M /var/lib/caxton/ballast

    break_three_things blog forum node-1

    wait_until 120 is_notified firing filesystem_filling node-2
}

@test "recipes: a cron job that fails sends a mail" {
    local name
    for name in node-{2,3}; do
        install /dev/stdin "$MACHINES/$name/usr/local/bin/import" <<<$'#!/bin/sh\nexit 3'
        follow "$name" doc/reference/jobs.md "A line that must stay" 1 's/0 3 \* /* * * /' >&2
    done

    wait_until 180 is_notified firing service_down jobs
}

@test "readme: the job had one run in each minute, whichever host was off, and nothing was mailed twice" {
    local subject
    wait_until 90 has_run_this_minute

    assert_equal "$(ledger)" "$(seq "$(ledger | head -n 1)" "$(ledger | tail -n 1)")"
    on node-2 journalctl --identifier cx-lock | grep -E 'report for .*: (skipped|started)'
    for subject in "service_down "{shop,wiki,blog,forum,jobs} "node_down node-"{1,3} "filesystem_filling node-2"; do
        # shellcheck disable=SC2086 # two words
        [[ $(notices firing $subject) == 1 ]] || fail "$subject: $(mails)"
    done
}

# ---- a lone server. Each test has new machines.

# begin_alone NAME…: starts cx on node-4, whose line for further hosts is then $line.
begin_alone() {
    local file
    for file in "$MACHINES"/node-*.pid; do power_off "$(basename "$file" .pid)"; done
    : >"$HOOKED/received"
    new_machines node-4 "$@"
    put_off_timers node-4
    line=$(follow node-4 doc/install.md "The cluster" 1 | jq -r 'select(.step == "invite").detail.command')
    as_user node-4 'sudo caxton edit alerts --merge -' >&2 <<<'alerts: {disabled: [high_cpu_usage, filesystem_full_soon]}'
}

# press_enter_in_setup: at every question.
press_enter_in_setup() {
    enter node-4 "$(block README.md "On your servers" 1)"
    while wait_until 180 is_asked_anything && kill -0 "$terminal" 2>/dev/null; do reply ""; done
    await_end
}

# list_listeners NAME: prints the addresses at which programs of cx listen, by TCP or UDP.
list_listeners() {
    on "$1" ss -Hlntup | awk '/"cx-/ {print $5}' | sort -u | paste -sd ' '
}

assert_closed() { # NAME
    assert_equal "$(list_listeners "$1")" "$(echo 127.0.0.1:{7946,8080,8443,9180,9181})"
}

assert_open() { # NAME
    assert_equal "$(list_listeners "$1")" "$(echo 0.0.0.0:{7946,8080,8443,9181} 127.0.0.1:9180)"
}

# is_well NAME: but for the load, which the machines share with other tests.
is_well() {
    as_user "$1" 'sudo caxton status --json || true' | jq -c '[.checks[] | select(.status != "ok" and (.host or .load or .informational | not))]' |
        tee /dev/stderr | jq -e 'length == 0'
}

has_ports_note() { # NAME
    as_user "$1" 'sudo caxton status --json || true' | jq -e .needless_ports
}

assert_members() { # NAME COUNT
    assert_equal "$(on "$1" cx-gossip members --status alive --json | jq .count)" "$2"
}

@test "readme: after bootstrap and a setup with Enter, a lone server listens only on loopback, until it invites a host" {
    local port
    begin_alone node-5
    as_user node-4 'sudo caxton edit alerts --merge -' >&2 <<<"alerts: {actions: {page_oncall: {type: webhook, url: '$HOOK/page'}}}"

    press_enter_in_setup

    assert_output --partial "connect to cx? [y/N]"
    assert_closed node-4
    for port in 7946 8080 8443 9180 9181; do
        run ! on node-5 timeout 3 bash -c ": </dev/tcp/10.0.0.4/$port"
    done
    is_well node-4
    run ! has_ports_note node-4

    press_enter_in_setup
    refute_output --partial "connect to cx?"
    run -0 as_user node-4 'sudo caxton bootstrap'
    refute_output --partial cxj1
    run -69 as_user node-4 'sudo cx-ca token create'
    run -64 as_user node-4 'sudo caxton security token create --ttl 99d'
    assert_closed node-4

    run -0 --separate-stderr follow node-4 doc/first-cluster.md "Add hosts"
    assert_regex "$stderr" "has opened its ports"
    assert_open node-4
    as_user node-5 "$line" 2>&1 | grep "token is revoked"
    as_user node-5 "$(jq -r 'select(.step == "invite").detail.command' <<<"$output")" >&2
    assert_members node-4 2
    assert_equal "$(<"$HOOKED/received")" ""
}

# bats test_tags=long
@test "lone server: Enter keeps the ports open for a further certificate or token, and --no-close-ports for the line of bootstrap" {
    begin_alone node-5
    as_user node-4 'sudo caxton setup --yes --no-close-ports' >&2
    assert_open node-4
    has_ports_note node-4
    as_user node-4 'sudo caxton setup --open-ports' >&2
    run ! has_ports_note node-4
    as_user node-5 "$line" >&2
    run -73 as_user node-4 'sudo caxton setup --close-ports'
    assert_open node-4

    for command in "issue --operator eve --role viewer --output eve" "token create"; do
        begin_alone
        as_user node-4 "sudo caxton security $command" >&2
        press_enter_in_setup
        assert_output --partial "connect to cx? [Y/n]"
        assert_open node-4
    done
}

# bats test_tags=long
@test "lone server: a killed closing is finished, lasts over a reboot and a recovery, and a token ends it" {
    begin_alone node-{5,6,9}
    on node-9 bash -ec 'useradd --create-home --password "*" backups; systemctl start ssh'
    as_user node-4 'ssh-keygen -q -t ed25519 -N "" -f key; echo correct horse >passphrase; cat key.pub' |
        on node-9 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys
    as_user node-4 "sudo caxton bootstrap --reconfigure --hosts 0 --watcher-addr :9181
        echo $HOOK/page | sudo caxton setup --yes --no-close-ports --notify-file - --no-rest-of-host --storage sftp://backups@10.0.0.9/~/caxton --credentials-file key \
        --host-key '$(cut -d ' ' -f 1,2 "$MACHINES/node-9/etc/ssh/ssh_host_ed25519_key.pub")' --kit recovery-kit.age --passphrase-file passphrase" >&2
    : >"$HOOKED/received"

    # The command is killed where it would restart the daemons.
    run -137 on node-4 bash -c 'timeout() { [[ $3 != try-restart ]] || kill -9 $$; command timeout "$@"; }
        export -f timeout; exec caxton setup --close-ports'
    assert_open node-4
    run -0 has_ports_note node-4
    as_user node-4 "$(jq -r .close <<<"$output")" >&2

    assert_closed node-4
    is_well node-4
    power_off node-4
    power_on node-4
    wait_until 120 is_well node-4
    assert_closed node-4
    assert_equal "$(<"$HOOKED/received")" ""

    as_user node-4 'tar -c recovery-kit.age passphrase' | as_user node-5 'tar -x'
    power_off node-4
    run -0 as_user node-5 'sudo caxton recover --kit recovery-kit.age --passphrase-file passphrase --dry-run'
    assert_output --regexp 'no answer from 10.0.0.4:8080\. .*last sign of life in the storage: node-4'
    as_user node-5 'sudo caxton recover --kit recovery-kit.age --passphrase-file passphrase --yes' >&2
    assert_closed node-5

    follow node-5 doc/first-cluster.md "Another host" | jq -r .token | as_user node-6 'sudo caxton bootstrap --token-file -' >&2
    assert_open node-5
    assert_members node-6 2
}

# bats test_tags=long
@test "lone server: ports that can't be opened stay closed, and add-node opens them" {
    begin_alone node-5
    as_user node-4 'sudo caxton setup --close-ports; sudo caxton bootstrap --reconfigure --ca-url https://10.0.0.5:8443' >&2

    run -69 as_user node-4 'sudo caxton setup --open-ports'

    assert_output --partial "the CA does not answer at https://10.0.0.5:8443"
    assert_closed node-4
    as_user node-4 'sudo caxton bootstrap --reconfigure --ca-url https://10.0.0.4:8443' >&2
    on node-4 sh -c 'ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub' |
        on node-5 sh -c 'install -D -m 600 /dev/stdin /root/.ssh/authorized_keys; systemctl start ssh'
    on node-4 sh -c 'ssh-keyscan 10.0.0.5 >/root/.ssh/known_hosts'

    as_user node-4 'sudo caxton add-node node-5 --host 10.0.0.5' >&2

    assert_open node-4
    assert_members node-5 2
}
