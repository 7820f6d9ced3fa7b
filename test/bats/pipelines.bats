#!/usr/bin/env bats
# `-` in place of an id: every command that takes one, and the lines of doc/pipelines.md.
# bats file_tags=long

load common
load pages

# start_cluster NODES: the tools talk to node-1, whose watcher has an alert that always fires.
start_cluster() {
    cd "$BATS_TEST_TMPDIR" || return
    local-cluster up --nodes "$1" --no-watch >up.log
    eval "$(local-cluster env node-1)"
    etc=$CX_CLUSTER_DIR/node-1/etc
    mkdir -p "$etc"/{policies,services} shop
    echo 'alerts: {warning: [{name: always, condition: disk_usage > 0%, action: send_alert}]}' >"$etc/policies/alerts.yaml"
    start_daemon watch cx-health watch
    echo first >shop/file
    cx-backup keygen >/dev/null
    jq '.max_attempts = 1' "$CX_ROOT/share/agents/echo.json" >spec.json
    cx-agents deploy spec.json --node node-2 >agent.json
}

prints() { # JQ-CONDITION COMMAND…
    "${@:2}" | jq -e "$1" >/dev/null
}

alert_fires() {
    prints 'any(.alerts[]; .name == "always" and .subject == "node-1" and .state == "firing")' cx-health alerts
}

# One thing of each kind, and as KIND.json what the command printed that made it.
make_things() {
    start_cluster 2
    cx-queue send --to echo --id m-1 --conversation talk --wait 10s >/dev/null
    cx-queue messages show m-1 --all >message.json
    cx-backup create --path "$PWD/shop" --repo repo >backup.json
    cx-health silence node_down >silence.json
    cx-ca issue --operator ann --role viewer --output ann >certificate.json
    cx-ca token create --node-id node-9 --url https://127.0.0.1:8443 >token.json
    cx-lock acquire job --owner me --ttl 1h >lock.json
    cx-lock run --once 1m nightly -- true
    echo "{backup: {paths: [$PWD/shop]}, checks: {up: {exec: [/bin/true]}}, jobs: {report: {schedule: '0 0 1 1 *', run: [/bin/true]}}}" \
        >"$etc/services/shop.yaml"
    mkdir -p settings/policies
    echo 'alerts: {disabled: [high_cpu_usage]}' >settings/policies/alerts.yaml
    cx-config apply settings >version.json
    cx-gossip keys generate | jq -r .key >new.key
    cp "$etc/backup/identity.txt" .
    cx-ca crl --output crl.pem >/dev/null
    wait_until 30 alert_fires
    wait_until 30 prints '.jobs != []' cx-runs jobs
}

# paste_line WORDS [STATUS]: runs the one line of the page that has these words, with the test's directories.
paste_line() {
    local line
    line=$(script_of "$CX_ROOT/doc/pipelines.md" | grep -F -- "$1")
    echo "$line" >>pasted
    run --separate-stderr bash -o pipefail -c "$(sed "s,/srv,$PWD,g; s,/etc/caxton,$etc,g" <<<"$line" | add_yes)"
    if (($# > 1)); then assert_failure "$2"; else assert_success; fi
}

@test "whatever looks like an id in --describe has a kind, so it takes -" {
    /usr/bin/python3 "$CX_ROOT/test/pipelines.py" kinds
}

@test "caxton jobs and caxton services feed the commands that take a job or a service" {
    make_things
    start_daemon checks cx-health run-checks
    lists_shop() { prints 'any(.checks[]; .name == "shop.up")' cat < <(caxton services); }
    wait_until 30 lists_shop
    caxton jobs | caxton jobs pause -
    caxton jobs - < <(caxton services) | prints '[.jobs[] | [.name, .paused]] == [["shop.report", true]]' cat
    caxton jobs | jq '.jobs[] | select(.paused)' | caxton jobs resume -
    caxton jobs | caxton jobs start -
    caxton jobs | caxton runs - | prints 'any(.runs[]; .name == "shop.report" and .status == "ok")' cat
    run -0 --separate-stderr caxton service status - < <(caxton services)
    assert_json .service shop
    caxton jobs | caxton on-node --service - -- touch "$PWD/reached"
    [[ -e reached ]]
    # Neither the checks of the hosts nor a service is taken for something else.
    run -65 caxton service restart - < <(caxton status)
    run -65 caxton jobs pause - < <(caxton services)
}

@test "each command takes what lists or creates its ids; garbage is refused with its line, and an empty list is no work" {
    make_things
    /usr/bin/python3 "$CX_ROOT/test/pipelines.py" feed
    # A service stands for its node, although it has a list of checks.
    cx-config services | jq '.services[]' | cx-drain status - | prints '[.. | .node_id? | strings] == ["node-1"]' cat
}

# bats test_tags=night
@test "each command takes its ids in every layout" {
    make_things
    /usr/bin/python3 "$CX_ROOT/test/pipelines.py" feed all
}

@test "doc/pipelines.md: each line has its effect, and nothing else is touched" {
    start_cluster 3
    local before

    # The agent slow runs on two nodes, and hangs on one of them.
    cx-agents deploy "$CX_ROOT/share/agents/slow.json" --node - <<<'["node-1", "node-3"]' >/dev/null
    cx-queue send --to slow --node node-3 --content '{"sleep_ms": 50000}' >/dev/null
    wait_until 20 prints '.count == 1' cx-agents slow --all --threshold 1s
    before=$(cx-agents list --all)
    paste_line 'caxton agents restart'
    run cx-agents list --all
    assert_json "[(.agents - $before.agents | .[] | select(.pid | IN($before.agents[].pid) | not)) | [.id, .node_id]]" '[["slow","node-3"]]'
    cx-agents remove slow --node node-3 --force >/dev/null

    cx-agents list --all | cx-agents suspend - >/dev/null
    paste_line 'caxton agents resume'
    run cx-agents list --all
    assert_json '.agents | map({(.id): .state}) | add | [.echo, .slow]' '["running","suspended"]'
    # Nodes say where to look, if something else chooses the agents.
    run --separate-stderr cx-agents resume - < <(cx-gossip members)
    assert_failure 65
    cx-gossip members | cx-agents resume - --priority low | prints '[.agents[].id] == ["slow"]' cat
    cx-gossip members | jq '.members[].node_id' | cx-agents list slow - | prints '.agents[0].state == "running"' cat

    # A typed id must not be looked for on the node of a piped one.
    run --separate-stderr cx-agents remove slow - < <(cx-agents list --node node-2)
    assert_error usage

    paste_line 'caxton trace'
    assert_json '[.state, .node_id]' '["done","node-2"]'
    cx-queue send --to echo | cx-queue messages show - | prints '.node_id == "node-2"' cat

    cx-queue send --to echo --id bill --sender billing --content '{"fail": true}' >/dev/null
    cx-queue send --to echo --id other --content '{"fail": true}' >/dev/null
    wait_until 10 prints '.count == 2' cx-queue messages list --all --state failed --agent echo
    cx-agents suspend echo --all >/dev/null
    paste_line 'messages retry'
    prints '.state == "queued"' cx-queue messages show bill --all
    prints '.state == "failed"' cx-queue messages show other --all

    wait_until 30 alert_fires
    paste_line 'caxton ack'
    prints 'any(.silences[]; .name == "always" and .subject == "node-1" and .until_over)' cx-health alerts
    cx-health silence node_down --reason "new switch" >/dev/null
    paste_line 'caxton unsilence'
    prints '[.silences[].reason] | unique == ["I am on it"]' cx-health alerts

    local-cluster exec node-3 -- cx-gossip tags set rack=b >/dev/null
    wait_until 20 prints '.count == 1' cx-gossip members --tag rack=b
    paste_line 'mode enter'
    prints '[.nodes[] | select(.state != "active") | .node_id] == ["node-3"]' cx-drain status --all
    paste_line 'mode exit'
    prints 'all(.nodes[]; .state == "active")' cx-drain status --all

    paste_line '--wait 2m'

    paste_line 'caxton backup verify'
    assert_json '[.ok, (.backups | length)]' '[true,1]'
    echo second one >shop/file
    cx-backup create --path "$PWD/shop" --repo "$PWD/backups" | cx-restore plan - --repo "$PWD/backups" | prints '.components[0].files > 0' cat
    paste_line 'caxton backup diff'
    assert_json '[.changed[].path | sub(".*/"; "")] | index("file") != null' true
    run -0 --separate-stderr cx-node status - < <(cx-backup list --repo backups)
    assert_json '[.. | .node_id? // empty] | unique' '["node-1"]'
    run --separate-stderr cx-restore run - --target restored < <(cx-backup list --repo backups)
    assert_failure 65
    [[ ! -e restored ]]
    paste_line 'caxton restore'
    assert_equal "$(find restored -name file -exec cat {} +)" first
    cx-backup copy --repo backups --to copies | cx-restore plan - | cx-backup verify - | prints '.ok and [.backups[].dest] == ["copies"]' cat
    # One id that fails keeps no other from its turn.
    run --separate-stderr cx-backup show - --repo backups < <(echo 1999 && cx-backup list --repo backups)
    assert_failure 66
    assert_equal "${#lines[@]}" 2

    cx-ca issue --operator ann --role viewer --output ann >/dev/null
    cx-ca token create --node-id node-9 --url https://127.0.0.1:8443 >/dev/null
    # Neither garbage after a good line nor a list of another kind revokes anything.
    run --separate-stderr cx-ca revoke - < <(cx-ca list && echo garbage)
    assert_failure 65
    run --separate-stderr cx-ca revoke --node-id - < <(cx-agents list --all | jq '.agents[]')
    assert_failure 65
    run --separate-stderr cx-ca revoke - --passphrase-file - < <(cx-ca list)
    assert_error usage
    paste_line 'caxton security revoke'
    prints '[.certificates[] | select(.status == "revoked") | .name] == ["ann"]' cx-ca list --all
    paste_line 'token revoke'
    prints '[.tokens[].status] == ["revoked"]' cx-ca token list --all

    paste_line 'caxton cluster remove'
    assert_output ''
    local-cluster kill node-3 >/dev/null
    wait_until 30 prints '.count == 1' cx-gossip members --status failed
    paste_line 'caxton debug bundle' 1
    assert_regex "$output" node-3
    paste_line 'caxton cluster remove'
    prints '.count == 0' cx-gossip members --status failed
    paste_line 'caxton config ids'
    assert_output $'hello, node-1\nhello, node-2'

    diff <(sort -u pasted) <(script_of "$CX_ROOT/doc/pipelines.md" | grep . | sort)
}
