#!/usr/bin/env bats
# cx-health test-action: each way to tell somebody, against a receiver of ours.
# shellcheck disable=SC2153 # receiver.bash sets RECEIVED
# bats file_tags=default

load common
load fake
load receiver

setup() {
    CERTS=$BATS_TEST_TMPDIR/certs
    mkdir -p "$CERTS"
    write_config
    new_receiver
    ALERTS=$BATS_TEST_TMPDIR/alerts.yaml
}

# action TEXT: an alerts policy whose action `tell` is that (YAML, in one line).
action() {
    printf 'alerts:\n  actions:\n    tell: {%s}\n' "$1" >"$ALERTS"
}

@test "webhook: firing and resolved arrive, with key, token and idempotency key" {
    start_receiver
    action "type: webhook, url: 'http://$RECEIVER/hook', token_file: $(secret_file token s3cret)"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_json '.changed, .type, .receiver_status' $'true\nwebhook\n200'
    validate_schema cx-health-test-action
    assert_equal "$(pages)" $'firing test node-1\nresolved test node-1'
    assert_equal "$(received '.[0].headers.authorization')" '"Bearer s3cret"'
    assert_equal "$(received '.[0].headers["idempotency-key"] == .[0].body.alerts[0].id')" true
    assert_equal "$(received '[.[].body.alerts[0].key] | unique | length')" 1
    validate_schema cx-health-notices "$(received '.[0].body')"
}

@test "webhook: who answers more than anybody reads has the page all the same; a refusal stays one" {
    start_receiver
    action "type: webhook, url: 'http://$RECEIVER/'"
    echo 3000000 >"$RECEIVED/answer"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_success
    assert_json .receiver_status 200

    echo 500 >"$RECEIVED/status"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error unavailable
    [[ $stderr == *"HTTP status 500"* ]]
}

@test "slack: text and channel; its URL is a secret and in no message" {
    start_receiver
    action "type: slack, url_file: $(secret_file slack "http://$RECEIVER/services/T0/B0/hidden"), channel: '#ops'"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_success
    assert_equal "$(received '.[0] | .path, .body.channel')" $'"/services/T0/B0/hidden"\n"#ops"'

    stop_daemon receiver
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error unavailable
    [[ $stderr != *hidden* ]]
}

@test "pagerduty: trigger and resolve with one dedup_key and the routing key" {
    start_receiver
    action "type: pagerduty, routing_key_file: $(secret_file key R0UTE), url: 'http://$RECEIVER/v2/enqueue'"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_equal "$(received '[.[].body | .event_action, .routing_key]')" \
        '["trigger","R0UTE","resolve","R0UTE"]'
    assert_equal "$(received '[.[].body.dedup_key] | unique | length')" 1
    assert_equal "$(received '.[0].body.payload | keys | contains(["summary","source","severity"])')" true
}

@test "alertmanager: its own path, labels and times" {
    start_receiver
    action "type: alertmanager, url: 'http://$RECEIVER/'"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_equal "$(received '[.[].path] | unique')" '["/api/v2/alerts"]'
    assert_equal "$(received '.[0].body[0].labels | .alertname, .subject')" $'"test"\n"node-1"'
    assert_equal "$(received '.[0].body[0].endsAt > .[1].body[0].endsAt')" true
}

@test "smtp: a mail to each recipient" {
    start_receiver smtp
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org, bob@example.org], tls: none"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_equal "$(received 'length, .[0].from, .[0].to[1]')" $'2\n"<cx@example.org>"\n"<bob@example.org>"'
    [[ $(received '.[1].mail') == *'Subject: Resolved: test on node-1, began '* ]]
}

@test "smtp: a recipient that is gone costs the others no mail, and is told" {
    start_receiver smtp
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [gone@example.org, bob@example.org], tls: none"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_failure 1
    validate_schema cx-health-test-action
    assert_json .refused '550 no such mailbox'
    assert_equal "$(received '.[0].to')" '["<bob@example.org>"]'

    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [gone@example.org], tls: none"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error unavailable
}

@test "smtp: without the STARTTLS that is asked for nothing is sent" {
    start_receiver smtp
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org]"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_error unavailable
    assert_equal "$(received length)" 0
}

@test "exec: the document on stdin, the first notice in the environment" {
    cat >"$BATS_TEST_TMPDIR/tell" <<END
#!/bin/sh
{ echo "\$1 \$CX_ALERT_STATUS \$CX_ALERT_NAME \$CX_ALERT_SUBJECT"; cat; echo; } >>$RECEIVED/ran
END
    chmod +x "$BATS_TEST_TMPDIR/tell"
    action "type: exec, command: [$BATS_TEST_TMPDIR/tell, now]"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_equal "$(sed -n 1p "$RECEIVED/ran")" 'now firing test node-1'
    validate_schema cx-health-notices "$(sed -n 2p "$RECEIVED/ran")"
    assert_equal "$(sed -n 3p "$RECEIVED/ran")" 'now resolved test node-1'
}

@test "a refusal, a program that fails and a secret that others can read are errors" {
    start_receiver
    echo 400 >"$RECEIVED/status"
    action "type: webhook, url: 'http://$RECEIVER/'"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error invalid
    [[ $stderr == *400* ]]

    action "type: exec, command: /bin/false"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error invalid

    echo open >"$BATS_TEST_TMPDIR/open"
    chmod 644 "$BATS_TEST_TMPDIR/open"
    action "type: webhook, url: 'http://$RECEIVER/', token_file: $BATS_TEST_TMPDIR/open"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    assert_error permission
}

@test "a program that hangs is ended at the action's time-out" {
    action "type: exec, command: [/bin/sleep, '60'], timeout: 200ms"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_error timeout
}

@test "page_oncall without a definition writes to the log; --dry-run tells nobody; a wrong name is an error" {
    run --separate-stderr cx-health test-action page_oncall
    assert_success
    assert_json .type log
    [[ $stderr == *'FIRING'* ]]

    run --separate-stderr cx-health test-action page_oncall --dry-run
    assert_success
    assert_json '.changed, .dry_run' $'false\ntrue'
    assert_equal "$stderr" ''
    validate_schema cx-health-test-action

    run --separate-stderr cx-health test-action nobody
    assert_error not_found
    [[ $stderr == *page_oncall* ]]
}

@test "ntfy: text for people, with a title" {
    start_receiver
    action "type: ntfy, url: 'http://$RECEIVER/topic'"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    validate_schema cx-health-test-action
    assert_equal "$(received '.[0] | .path, .headers.title')" $'"/topic"\n"test on node-1 [test]"'
    [[ $(received '.[0].body') == '"test on node-1, since '*' UTC: this is a test'* ]]
    assert_equal "$(received '.[0].headers | .priority, .tags')" $'"default"\n"warning"'
}

@test "blanks, empty lines and a byte order mark around a secret are dropped, also behind a link" {
    local shape
    start_receiver
    ln -s token "$BATS_TEST_TMPDIR/link"
    for shape in '%s ' ' %s' '\xef\xbb\xbf%s\r' '\n\t%s\n\n'; do
        # shellcheck disable=SC2059 # the shapes are formats
        action "type: pagerduty, url: 'http://$RECEIVER/', routing_key_file: $(secret_file key "$(printf "$shape" KEY)"), send_resolved: false}
    hook: {type: webhook, url_file: $(secret_file url "$(printf "$shape" "http://$RECEIVER/T0")"), token_file: $BATS_TEST_TMPDIR/link"
        # shellcheck disable=SC2059
        secret_file token "$(printf "$shape" TOKEN)"
        cx-health test-action tell --alerts "$ALERTS"
        cx-health test-action hook --alerts "$ALERTS"
    done

    assert_equal "$(received 'map([.path, .body.routing_key // .headers.authorization]) | unique')" '[["/","KEY"],["/T0","Bearer TOKEN"]]'
}

@test "no error quotes a secret's file: a wrong URL, a host that is down, a receiver that repeats the request" {
    local url down
    down=$(free_loopback):$(free_port)
    start_receiver
    echo 404 >"$RECEIVED/status"
    touch "$RECEIVED/echo"
    for url in "http://$RECEIVER/T0/SEC RET/SECRET" "$RECEIVER/SECRET" "http:///SECRET" "http://$down/SECRET" "http://$RECEIVER/T0/SECRET?x=1"; do
        action "type: webhook, url_file: $(secret_file url "$url"), token_file: $(secret_file token SECRET-TOKEN)"

        run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

        assert_failure
        [[ $stderr != *SEC* && $stderr != *"${down%:*}"* && $stderr != *"${RECEIVER%:*}"* ]] || fail "$url: $stderr"
    done
    [[ $stderr == *404*/T0/* ]]
}

@test "smtp: a server may take longer than the time-out for its answer to the whole mail" {
    start_receiver smtp
    echo 2.5 >"$RECEIVED/delay"
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org], tls: none, timeout: 1s, send_resolved: false"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_success
    assert_equal "$(received length)" 1
}

@test "a refusal is shown in the words of the mail server, or of the program" {
    start_receiver smtp
    printf '554-5.7.1 Message rejected\n554 5.7.1 as spam\n' >"$RECEIVED/reply"
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org], tls: none"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    [[ $stderr == *'554-5.7.1 Message rejected 554 5.7.1 as spam'* ]]

    action "type: smtp, server: '$RECEIVER', from: stranger@example.org, to: [ann@example.org], tls: none"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    [[ $stderr == *'550 5.7.1 Sender address is not verified'* ]]

    action "type: exec, command: [/bin/sh, -c, 'echo no credit >&2; exit 1']"
    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"
    [[ $stderr == *'no credit'* ]]
}

@test "smtp: a server that does not greet is given up at the time-out, with a word about TLS" {
    start_receiver http
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org], timeout: 500ms"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_error timeout
    [[ $stderr == *'tls: tls'* ]]
}

@test "smtp: port 465 speaks TLS from the first byte" {
    ((EUID == 0)) || skip "port 465 needs root"
    RECEIVER=$(free_loopback):465
    start_receiver smtp # greets in plain text, which is no handshake
    action "type: smtp, server: '$RECEIVER', from: cx@example.org, to: [ann@example.org]"

    run --separate-stderr cx-health test-action tell --alerts "$ALERTS"

    assert_error unavailable
    [[ $stderr == *'wrong version number'* ]]
}

@test "smtp: the greeting has a full name or an address, and the mail has its link and its urgency" {
    start_receiver smtp
    action "type: smtp, server: '$RECEIVER', tls: none, from: a@example.org, to: [b@example.org]"
    echo '  dashboard_url: https://cx.example.com' >>"$ALERTS"

    cx-health test-action tell --alerts "$ALERTS"

    assert_regex "$(received '.[0].greeting')" '^"(\[127[0-9.]+\]|[^.]+\..*[a-z])"$'
    assert_regex "$(received '.[0].mail')" 'Importance: low'
    assert_regex "$(received '.[0].mail | split("\r\n\r\n")[1] | gsub("[\r\n.]"; "") | @base64d')" 'https://cx.example.com/#alert='
}

@test "smtp: a host whose name is a full name greets with it" {
    need_right mount
    start_receiver smtp
    action "type: smtp, server: '$RECEIVER', tls: none, from: a@example.org, to: [b@example.org]"

    unshare --uts sh -c "hostname node-1.example.test && cx-health test-action tell --alerts '$ALERTS'"

    assert_equal "$(received '.[0].greeting')" '"node-1.example.test"'
}

@test "each receiver has the link to the dashboard in its own field" {
    local keys url="url: 'http://$RECEIVER/'"
    start_receiver
    for keys in "webhook, $url" "ntfy, $url" "alertmanager, $url" "pagerduty, $url, routing_key_file: $(secret_file key KEY)" \
        "slack, url_file: $(secret_file url "http://$RECEIVER/")"; do
        action "type: $keys, send_resolved: false"
        echo '  dashboard_url: https://example.com/cx/' >>"$ALERTS"
        cx-health test-action tell --alerts "$ALERTS"
    done

    assert_equal "$(received '[.[0].body.alerts[0].link, .[1].headers.click, .[2].body[0].generatorURL, .[3].body.links[0].href,
        .[4].body.attachments[0].title_link] | unique')" "$(received '["https://example.com/cx/#alert=" + .[0].body.alerts[0].key]')"
}

@test "alerts and the heartbeat use http_proxy, except for the hosts of no_proxy" {
    local name
    start_receiver
    action "type: webhook, url: 'http://$RECEIVER/tell', send_resolved: false"
    echo "  heartbeat: {url: 'http://$RECEIVER/heartbeat'}" >>"$ALERTS"

    for name in tell heartbeat; do
        http_proxy=http://$RECEIVER no_proxy=example.com cx-health test-action $name --alerts "$ALERTS"
        http_proxy=http://$RECEIVER no_proxy=${RECEIVER%:*} cx-health test-action $name --alerts "$ALERTS"

        assert_equal "$(received '.[-2:] | map(.path)')" "[\"http://$RECEIVER/$name\",\"/$name\"]"
    done
}

# page_policy [ACTIONS]: this host's policy, in which node_down has those actions, or is missing.
page_policy() {
    mkdir -p "${CX_CONFIG%/*}/policies"
    cat >"${CX_CONFIG%/*}/policies/alerts.yaml" <<END
alerts:
  ${1:+"critical: [{name: node_down, condition: node_unreachable > 60s, action: [$1]}]"}
  actions:
    page_oncall: {type: webhook, url: 'http://$RECEIVER/oncall'}
    tell: {type: webhook, url: 'http://$RECEIVER/tell'}
    once: {type: webhook, url: 'http://$RECEIVER/once', send_resolved: false}
    broken: {type: webhook, url: 'http://$(free_loopback):$(free_port)/'}
END
}

@test "page: node_down reaches the receivers of that alert, and its all-clear those that want one" {
    start_receiver
    page_policy 'tell, once'
    run -0 --separate-stderr cx-health page --dry-run
    validate_schema cx-health-page
    assert_json '[.changed, .actions]' '[false,["tell","once"]]'

    run -0 --separate-stderr cx-health page --headline 'no successor' --message why --runbook 'caxton move --undo'
    validate_schema cx-health-page
    assert_json '[.changed, .actions]' '[true,["tell","once"]]'
    cx-health page --resolved
    assert_equal "$(received 'map(.path)')" '["/tell","/once","/tell"]'
    assert_equal "$(pages)" $'firing node_down node-1\nfiring node_down node-1\nresolved node_down node-1'
    assert_equal "$(received '.[0].body.alerts[0] | [.severity, .headline, .message, .runbook]')" '["critical","no successor","why","caxton move --undo"]'
    assert_equal "$(received '[.[].body.alerts[0].key] | unique | length')" 1
    validate_schema cx-health-notices "$(received '.[0].body')"
}

@test "page: a receiver that fails gives status 1, and the next one is still told" {
    start_receiver
    page_policy 'broken, tell'
    run -1 --separate-stderr cx-health page
    assert_json .actions '["tell"]'
    assert_equal "$(pages)" 'firing node_down node-1'
}

@test "page: without a rule for node_down, it goes to page_oncall" {
    start_receiver
    page_policy
    cx-health page
    assert_equal "$(received 'map(.path)')" '["/oncall"]'
}
