#!/usr/bin/env bats
# The body of a webhook, and the recipes of doc/receivers.md against strict mocks of their services.
# bats file_tags=default

load common
load fake
load receiver
load watch

setup_file() {
    make_certs
}

setup() {
    write_config
    new_receiver
    write_policies
}

# recipes: prints the actions of the page, each named after its service and aimed at the mock.
recipes() {
    local name
    secret_file pushover.token TOKEN >&2
    secret_file pushover.user USER >&2
    for name in discord telegram teams pushover; do
        secret_file $name.url "http://$RECEIVER/$name" >&2
        sed -n "/^### ${name^}/,/^\`\`\`\$/{/^    /p}" "$CX_ROOT/doc/receivers.md" |
            sed "s,page_oncall,$name,; s,secrets/,$BATS_TEST_TMPDIR/,; s,url: https:.*,url: http://$RECEIVER/$name,"
    done
}

start_services() {
    start_daemon services /usr/bin/python3 -S "$CX_ROOT/test/chat_services.py" "${RECEIVER%:*}" "${RECEIVER##*:}" "${RECEIVED:?}/received"
    wait_until 10 listens "${RECEIVER%:*}" "${RECEIVER##*:}"
}

has_messages() {
    [[ $(received length) == "$1" ]]
}

@test "each recipe delivers every alert as urgent plain text with its link" {
    write_policies "$(recipes)
  dashboard_url: https://cx.example.com/ops/
  critical: [{name: service_down, condition: service_critical, action: [discord, telegram, teams, pushover]}]"
    start_services
    start_fake "$(all_say '.services = {written_at: (now | todate), services: [range(3) | {service: "shop\(.)",
        checks: [{name: "page", status: "critical", message: ("\"a\\ ``` @everyone {{token}} " + "😀" * 900)}]}]}')"

    start_watch

    wait_until 30 has_messages 12
    assert_equal "$(received 'map(.link | select(test("^https://cx.example.com/ops/#alert=[0-9a-f]{32}$"))) | group_by(.) | map(length)')" '[4,4,4]'
    assert_equal "$(received 'all(.text | contains("\"a\\ ") and contains("{{token}} 😀")), any(.quiet)')" $'true\nfalse'
}

@test "each recipe works without a dashboard, and is quiet where nothing is urgent" {
    local name
    write_policies "$(recipes)"
    start_services

    for name in discord telegram teams pushover; do
        cx-health test-action $name --alerts "$ALERTS"
    done

    assert_equal "$(received 'length, all(.link == "" and .quiet != false)')" $'8\ntrue'
}

@test "a mistake in a body is found when the policy is read" {
    local keys words
    while IFS=';' read -r keys words; do
        write_policies "    chat: {url: 'http://$RECEIVER/', $keys}"
        run cx-config policy alerts --file "$ALERTS"
        assert_failure
        assert_output --partial "$words"
    done <<'END'
type: webhook, body: {a: ["{{txet}}"]};unknown placeholder
type: webhook, body: {a: "{{text"};lacks its }}
type: webhook, body: {a: "{{text|2}}"};unknown option
type: webhook, body: {"{{text}}": a};can't have a placeholder
type: webhook, body: '{"a": {{text}}}';JSON
type: webhook, body: 5;JSON
type: webhook, body: {a: "{{secret}}"};secret_file
type: webhook, not_urgent: {a: 1};body
type: telegram;webhook, ntfy, slack
END
}
