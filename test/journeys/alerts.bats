#!/usr/bin/env bats
# doc/alerts.md, doc/receivers.md and doc/runbooks.md, on two hosts. The receivers are a web server of the test's own.
# bats file_tags=long

load journey

setup_file() {
    begin_journey 2
    start_hook
    make_cluster 2
}

# came PATH TEXT: how many requests for that path had that text in their body.
came() {
    jq -s --arg path "$1" --arg text "$2" 'map(select(.path == $path and (.body | tostring | contains($text)))) | length' "$HOOKED/received"
}

has_come() {
    (($(came "$@") > 0))
}

# status_has CHECK STATUS [TEXT]: a row of `caxton status`.
status_has() {
    { on node-1 caxton status --json || (($? == 1)); } | jq -e --arg name "$1" --arg status "$2" --arg text "${3-}" \
        '.checks[] | select(.name == $name and .status == $status and (.message | contains($text)))'
}

@test "alerts: a new cluster warns that alerts go only to the log, which does not fail the status" {
    wait_until 30 status_has receivers warning "only to the log on node-1, node-2"

    run --separate-stderr on node-1 caxton status --json
    assert_json '.checks[] | select(.name == "receivers").informational' true
}

# recipe_of HEADING: the policy below that heading of doc/receivers.md.
recipe_of() {
    sed -n "/^### $1/,/^\`\`\`\$/p" "$CX_ROOT/doc/receivers.md" | grep -E '^(alerts:| )'
}

@test "receivers: the phone gets a readable message when the shop is down" {
    follow node-1 doc/services.md "Describe a service" 1 's/node-1/node-2/; /^unit:/d' >&2
    as_user node-1 'sudo caxton edit secrets/notify.url --from -' <<<"$HOOK/your-secret-topic" >&2
    recipe_of ntfy | as_user node-1 'sudo caxton edit alerts --merge -' >&2

    wait_until 90 has_come /your-secret-topic "UTC: page on node-2"

    jq -se 'map(select(.path == "/your-secret-topic" and .headers.priority == "high"))[0] | (.body | startswith("shop is failing on node-2")) and (.headers.title | contains("shop"))' "$HOOKED/received"
}

@test "cron: of the page's lines only the one that fails sends a mail, with all of its output" {
    local mailbox=$MACHINES/node-1/var/mail/you
    start_postfix node-1
    follow node-1 doc/reference/programs.md Cron 1 's/^0 6 /* * /' >&2
    on node-1 systemctl start cron

    # Cron closes the session of a job when its mail is sent.
    have_ended() { (($(on node-1 journalctl -q -t CRON -g 'session closed' | wc -l) >= 3)) && ! on node-1 pgrep -f sbin/CRON; }
    mail_has() { /usr/bin/python3 -m quopri -d "$mailbox" | grep -a "$1"; }
    wait_until 150 mail_has '"outcome":"found"'
    on node-1 rm /etc/cron.d/checks
    wait_until 60 have_ended
    wait_until 30 on node-1 bash -c 'mailq | grep -q empty'

    on node-1 journalctl -q -t CRON -g 'CMD .*cx-config check'
    on node-1 bash -c 'tail -qn 1 /var/log/caxton/runs/maintenance/*/journal.ndjson' | jq -se '.[0].status == "done"'
    run bash -c "grep '^Subject: Cron' '$mailbox' | sort -u"
    assert_equal "${#lines[@]}" 1
    assert_output --partial "runbook service-down shop"
    mail_has '"step":"symptoms"'
    mail_has '^service-down: '
}

@test "alerts: the status names a host whose local file has no receiver" {
    as_user node-1 'echo "alerts: {disabled: []}" | sudo tee /etc/caxton/policies/alerts.yaml' >&2

    wait_until 60 status_has receivers warning "only to the log on node-1: set page_oncall in the local file"
    wait_until 30 status_has policy_consistency warning "(node-1) and (node-2)"
}

@test "alerts: a file with a near name is a warning" {
    as_user node-1 'echo "alerts: {}" | sudo tee /etc/caxton/policies/alerts.yml' >&2

    wait_until 60 status_has configuration warning alerts.yml

    on node-1 rm /etc/caxton/policies/alerts.yml
}

@test "alerts: a local secret that only root can read fails the test, as it would fail a real alert" {
    local name policy
    policy=$(recipe_of PagerDuty | sed "s,type: pagerduty\,,& url: '$HOOK/pagerduty'\,,")
    policy=${policy//secrets\//\/etc\/caxton\/} # as local files
    for name in node-{1,2}; do
        as_user "$name" "umask 077; echo ' KEY ' | sudo tee /etc/caxton/pagerduty.key; echo $HOOK/slack | sudo tee /etc/caxton/slack.url" >&2
        as_user "$name" 'sudo tee /etc/caxton/policies/alerts.yaml' <<<"$policy" >&2
    done

    run --separate-stderr as_user node-1 'sudo cx-health test-action send_alert'

    assert_error permission
    assert_equal "$(came /slack '')" 0
    run as_user node-1 'sudo cx-config check'
    assert_output --partial slack.url
    wait_until 60 status_has configuration warning pagerduty.key
}

@test "alerts: with secrets of the user caxton, the test arrives, and so does the alert that has waited" {
    local name
    for name in node-{1,2}; do
        as_user "$name" 'sudo chown caxton /etc/caxton/pagerduty.key /etc/caxton/slack.url'
    done

    as_user node-1 'sudo cx-health test-action send_alert' >&2

    has_come /slack "this is a test"
    wait_until 60 has_come /pagerduty "service_down shop"
    jq -se 'map(select(.path == "/pagerduty").body.routing_key) | unique == ["KEY"]' "$HOOKED/received"
    wait_until 30 status_has receivers ok
    wait_until 30 status_has policy_consistency ok
}

@test "alerts: a program that needs more than the watcher's sandbox fails the test" {
    as_user node-1 "echo 'alerts: {actions: {note: {type: exec, command: [/usr/bin/touch, /var/lib/noted]}}}' >note.yaml"

    run --separate-stderr as_user node-1 'sudo cx-health test-action note --alerts note.yaml'

    assert_failure
    [[ $stderr == *'Read-only file system'* ]]
}

@test "alerts: a slow mail server gets the mail once, and its refusal is quoted" {
    local mailed=$BATS_TEST_TMPDIR/mailed
    mkdir "$mailed"
    echo 2.5 >"$mailed/delay"
    start_outside mail /usr/bin/python3 -S "$CX_ROOT/test/receiver.py" smtp 10.0.0.254 2525 "$mailed"
    wait_until 10 outside bash -c ': </dev/tcp/10.0.0.254/2525'
    as_user node-1 'cat >mail.yaml' <<<'alerts: {actions: {mail: {type: smtp, server: "10.0.0.254:2525", tls: none,
        from: cx@example.com, to: [you@example.com], timeout: 1s, send_resolved: false}}}'

    as_user node-1 'sudo cx-health test-action mail --alerts mail.yaml' >&2
    assert_equal "$(wc -l <"$mailed/received")" 1

    echo '554 5.7.1 Message rejected as spam' >"$mailed/reply"
    run --separate-stderr as_user node-1 'sudo cx-health test-action mail --alerts mail.yaml'
    [[ $stderr == *'554 5.7.1 Message rejected as spam'* ]]
}

@test "alerts: the commands list and silence, and each receiver has heard of the shop once" {
    run --separate-stderr follow node-1 doc/alerts.md "List, silence and acknowledge"

    assert_success
    assert_output --partial service_down
    wait_until 30 on node-2 bash -c 'cx-health alerts --json | jq -e ".silences[] | select(.reason == \"new disk\")"'
    assert_equal "$(came /your-secret-topic "service_down shop") $(came /pagerduty "service_down shop")" "1 1"
}

@test "runbooks: the page's runbook removes old uploads on another host, and then finds nothing, also with cron's PATH" {
    on node-2 bash -c 'touch -d "2 days ago" /var/tmp/upload-old; touch /var/tmp/upload-new'
    block doc/runbooks.md "Write one" | as_user node-1 'cat >old-uploads'

    follow node-1 doc/runbooks.md "Write one" 2 >&2

    assert_equal "$(cd "$MACHINES/node-2/var/tmp" && echo upload-*)" upload-new
    run -0 --separate-stderr as_user node-1 'env -i HOME=/home/ops PATH=/usr/bin:/bin ./old-uploads node-2 --yes'
    output=${lines[-1]} assert_json .detail.outcome nothing_wrong
}

@test "runbooks: a real alert names an edited copy of disk-full, and its command makes room on a disk that is full" {
    local logs=/var/log/caxton command="caxton runbook our-disk-full node-2" policy
    on node-1 rm -f /etc/caxton/policies/alerts.yaml
    on node-2 rm -f /etc/caxton/policies/alerts.yaml
    on node-2 bash -ec "mount -t tmpfs -o size=16m,mode=2750,uid=caxton,gid=caxton none $logs; systemctl restart caxton"
    run on node-2 runuser -u caxton -- cp /dev/zero $logs/shop.trace
    assert_output --partial "No space left on device"
    on node-2 touch -d "2 days ago" $logs/shop.trace
    wait_until 60 on node-1 cx-config status
    run -1 as_user node-1 'sudo caxton runbook disk-full node-2 --yes'

    follow node-1 doc/runbooks.md "Copy one" >&2
    follow node-1 doc/runbooks.md "Give it to all hosts" >&2
    policy=$(sed -n '/^```yaml/,/^```$/{/^```/!p}' "$CX_ROOT/doc/runbooks.md")
    as_user node-1 'sudo caxton edit alerts --force --from -' >&2 <<<"$policy"$'\n'"  actions: {send_alert: {type: ntfy, url: '$HOOK/disk'}}"
    wait_until 120 has_come /disk "runbook: $command"
    wait_until 30 dashboard_shows node-1 api/v1/state "$command"

    run -0 --separate-stderr as_user node-2 "sudo $command --yes"
    output=${lines[-1]} assert_json .detail.outcome ended
    on node-2 bash -c "head -c 10M /dev/zero >$logs/room && rm $logs/room"
    wait_until 120 has_come /disk "[RESOLVED] filesystem_full node-2"
}

@test "runbooks: copies in a home directory that only its owner can enter do their work, and timers name the originals" {
    as_user node-2 'chmod 700 . && cd /usr/share/cx/scripts && install -m 700 schedule ~/timers && install -m 700 maintenance ~/chores'
    on node-2 bash -c 'rm /etc/systemd/system/cx-maintenance-daily.service'

    as_user node-2 'sudo ./timers --yes && sudo ./chores daily --task rotate_logs' >&2

    grep -q '^ExecStart=/usr/share/cx/scripts/maintenance daily' "$MACHINES/node-2/etc/systemd/system/cx-maintenance-daily.service"
    run -0 on node-2 find /var/log/caxton/reports/rotate_logs -name '*.json' -printf '%u\n'
    assert_line caxton
}
