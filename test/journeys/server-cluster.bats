#!/usr/bin/env bats
# Three hand-built hosts are lost, and come back one after another on bare machines with other addresses.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load drawn

setup_file() {
    begin_servers
}

# add_unit MACHINE NAME COMMAND
add_unit() {
    on "$1" install -m 644 /dev/stdin "/etc/systemd/system/$2.service" <<<"[Service]
ExecStart=$3
[Install]
WantedBy=multi-user.target"
    on "$1" systemctl enable --quiet --now "$2"
}

is_shop_healthy() {
    on node-1 cx-health services shop --json | jq -e '.checks | length > 0 and all(.status == "ok")'
}

# read_way_back: saves what the runbook says about node-3, once it knows that the host is gone.
read_way_back() {
    as_user node-1 'sudo caxton runbook node-failure node-3 --yes' >&2 || true
    as_user node-1 'sudo caxton runbook node-failure node-3 --phase post_incident' | jq -r '.follow_up[]' >"$BATS_FILE_TMPDIR/advice"
    grep 'caxton recover' "$BATS_FILE_TMPDIR/advice"
}

# recover_on MACHINE NODE: types the runbook's command, and sets output to the result.
recover_on() {
    local command
    command=$(grep -om 1 'sudo caxton recover [^`]*' "$BATS_FILE_TMPDIR/advice" | sed "s/FILE/recovery-kit.age/; s/node-3/$2/")
    new_bare_machine "$1" ops
    install_cx "$1"
    as_user "$1" 'umask 077; cat >recovery-kit.age; echo "correct horse" >passphrase' <"$BATS_FILE_TMPDIR/kit"
    run -0 --separate-stderr as_user "$1" "$command --passphrase-file passphrase --yes"
    output=${lines[-1]}
}

@test "cluster: the web host comes back first and its database last, and each recovery ends with 0" {
    local name line
    seen=$BATS_FILE_TMPDIR PARTS=""
    build_parts
    install_cx node-1
    line=$(as_user node-1 'sudo caxton bootstrap' | jq -r 'select(.step == "invite").detail.command')
    for name in node-2 node-3; do
        new_bare_machine "$name" ops
        install_cx "$name"
        as_user "$name" "$line" >&2
    done
    add_unit node-3 rows 'systemd-socket-activate --listen 5500 --accept --inetd echo row'
    add_unit node-1 shop 'sleep infinity'
    echo 'exec 3<>/dev/tcp/10.0.0.3/5500' | on node-1 install /dev/stdin /opt/ask-rows
    set_up_unasked
    as_user node-1 'sudo install -D -m 644 /dev/stdin /etc/caxton/services/shop.yaml' <<<'unit: shop.service
checks: {rows: {exec: [bash, /opt/ask-rows]}}'
    wait_until 60 is_shop_healthy
    as_user node-1 'sudo caxton on-node --all -- caxton backup now' >&2
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    power_off node-3
    wait_until 180 read_way_back
    for name in node-{1,2}; do power_off "$name"; done

    recover_on node-4 node-1
    assert_json 'any(.notes[]; test("rows of shop"))' true
    recover_on node-5 node-2
    recover_on node-6 node-3

    assert_json '.other_hosts[] | select(.node_id == "node-1").files' '["/opt/ask-rows"]'
    assert_equal "$(on node-4 bash -c 'cat </dev/tcp/10.0.0.6/5500')" row
}
