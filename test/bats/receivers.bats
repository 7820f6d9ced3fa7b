#!/usr/bin/env bats
# A running watcher and its receivers: changed policies and secrets, the test command, reminders.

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
    POLICIES=$BATS_TEST_TMPDIR/policies
    LISTEN=$(free_loopback):$(free_port)
}

# watch_directory [NODE_CHANGES]: a watcher as it is installed; its policy directory is not there yet.
watch_directory() {
    start_receiver
    start_fake "$(all_say "${1:-.}")"
    start_daemon watch cx-health watch --policy "$HEALTH" --listen "$LISTEN"
    looked 1
}

# receiver_is DEFINITION: an alerts.yaml with nothing but that receiver, for both actions.
receiver_is() {
    printf 'alerts:\n  actions:\n    page_oncall: {%s}\n    send_alert: {%s}\n' "$1" "$1"
}

state_has() {
    curl -fsS "http://$LISTEN/api/v1/state" | jq -e "$1"
}

# came_to PATHS: the paths of all requests so far, in order.
came_to() {
    [[ $(received '[.[].path] | join(" ")') == "\"$1\"" ]]
}

@test "a receiver that is set while the watcher runs gets the next alert, without a reload" {
    watch_directory
    mkdir "$POLICIES"
    receiver_is "type: webhook, url: 'http://$RECEIVER/'" >"$POLICIES/alerts.yaml"
    wait_until 10 state_has '.actions[0].type == "webhook"'

    answers "$(all_say '.system.disk_percent = 95')"

    wait_until 15 paged 'firing disk_space_low node-1'
}
