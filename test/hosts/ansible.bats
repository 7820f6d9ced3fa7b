#!/usr/bin/env bats
# share/ansible with its rarer variables: no sudo, no systemd, cron, and other directories. The three "hosts" are on this machine: a
# folder and an address each. test/journeys/ansible.bats tests the defaults, and --check.
# bats file_tags=long

load ../bats/common

setup_file() {
    need ansible-playbook
    export PLACE=$BATS_FILE_TMPDIR/hosts NETWORK=$CX_NETWORK
    mkdir -p "$PLACE"
    install -m 600 /dev/stdin "$PLACE/passphrase" <<<'correct horse'
    # The example as it is, with other addresses, and daemons that are started without systemd.
    cp -R "$CX_ROOT/share/ansible" "$BATS_FILE_TMPDIR/ansible"
    sed -i "s/cx_address: 10\.0\.0\./cx_address: $NETWORK./" "$BATS_FILE_TMPDIR/ansible/inventory.yml"
    cat >"$PLACE/vars.yml" <<END_OF_VARS
ansible_connection: local
ansible_python_interpreter: /usr/bin/python3
cx_become: false
cx_root: "$PLACE/{{ inventory_hostname }}"
cx_services: none
cx_node_gossip_profile: local
cx_start_command: "setsid caxton server start --config {{ cx_config }} >>{{ cx_root }}/log 2>&1 </dev/null & echo \$! >{{ cx_root }}.pid"
cx_ca_start_command: "setsid cx-ca serve --config {{ cx_config }} --ca-dir {{ cx_ca_dir }} --listen {{ cx_address }}:{{ cx_ca_port }} >>{{ cx_root }}/ca-log 2>&1 </dev/null & echo \$! >{{ cx_root }}.ca.pid"
cx_backup_destinations: [{type: local, path: "$PLACE/backups", off_host: true}]
cx_kit_passphrase_file: "$PLACE/passphrase"
cx_maintenance_kind: cron
cx_maintenance_output: "{{ cx_root }}/etc"
END_OF_VARS
    # The servers of this machine are not the test's, so the search for services leaves them out.
    export CX_REMOTE=$PLACE/remote
    install /dev/stdin "$CX_REMOTE" <<'END'
#!/bin/bash
export CX_CONFIG=$PLACE/$1/etc/caxton/config.yaml
[[ $4 != unsaved ]] || exec cx-backup unsaved --json
exec "${@:3}"
END
}

# Each daemon is the leader of a session.
teardown_file() {
    local file
    for file in "$PLACE"/*.pid; do
        pkill -TERM -s "$(<"$file")" || true
    done
    for file in "$PLACE"/*.pid; do
        wait_until 20 is_gone "$(<"$file")"
    done
}

play() {
    cd "$BATS_FILE_TMPDIR/ansible" || return
    HOME=$BATS_FILE_TMPDIR ANSIBLE_NOCOLOR=1 run ansible-playbook -i inventory.yml -e "@$PLACE/vars.yml" site.yml "$@"
}

# changed_of NODE: how much the recap says was changed there.
changed_of() {
    sed -n "s/^$1 .*changed=\([0-9]*\) .*/\1/p" <<<"$output"
}

@test "ansible: without sudo and systemd, a run makes a cluster of three, with backup keys and cron lines" {
    local node
    play
    assert_success
    assert_output --partial "recovery-kit.age, on this server, and is lost with it"
    for node in node-1 node-2 node-3; do
        [[ $(changed_of "$node") -gt 0 ]]
        [[ -s $PLACE/$node/etc/caxton/backup/recipients.txt && -s $PLACE/$node/etc/cx-timers ]]
    done
    CX_CONFIG=$PLACE/node-3/etc/caxton/config.yaml wait_until 20 cx-join wait --expect 3 --timeout 5s
}

@test "ansible: without sudo and systemd, a second run changes nothing" {
    local node
    play
    assert_success
    for node in node-1 node-2 node-3; do
        [[ $(changed_of "$node") == 0 ]] || fail "$node: changed=$(changed_of "$node"): $output"
    done
}
