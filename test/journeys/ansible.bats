#!/usr/bin/env bats
# doc/ansible.md, typed on a controller that reaches empty hosts by ssh, as their sudo user. The machine node-N is web-N in the inventory.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets output
# bats file_tags=long

load ansible

setup_file() {
    local name
    need ansible-playbook ssh-keygen
    begin_journey 4 --empty
    begin_controller
    start_sshd node-{1,2,3,4}
    start_hook
    for name in node-{1,2,3,4}; do
        install -D -m 644 /dev/stdin "$MACHINES/$name/srv/files/note" <<<"of $name"
    done
    new_machines --empty node-9
    on node-9 bash -ec 'useradd --create-home --password "*" backups && systemctl start ssh'
    write_settings
}

has_come() {
    jq -se --arg text "$1" 'any(.[]; .path == "/your-secret-topic" and (.body | tostring | contains($text)))' "$HOOKED/received"
}

@test "ansible: --check passes on three empty hosts, and leaves them empty" {
    run control "$(block "$page" "The first run" 3)"

    assert_success
    assert_output --partial "would set this host up as the node web-3"
    run -2 ls -d "$MACHINES"/node-*/{etc/caxton,var/cache/cx_*}
    refute_line --regexp '^/'
}

@test "ansible: one run makes a cluster with backups and drills, and shows no token or secret" {
    local name
    verbosity=3 run control "$(block "$page" "The first run" 4)"

    assert_success
    refute_output --regexp 'cxj1\.|your-secret-topic'
    refute_output --regexp " changed=0 |stays in the cluster"
    refute_output --partial "$(<"$CONTROLLER/kit-passphrase")"
    assert_output --partial "added services/files.yaml"
    has_members node-3 "web-1 web-2 web-3"
    for name in node-{1,2,3}; do
        jq -e '.ok and ([.backups[].name] | sort == [null, "files", "rest-of-host"])' "$MACHINES/$name/var/lib/caxton-services/drill.json"
        run -1 grep -E 'cxj1\.|your-secret-topic' < <(on "$name" journalctl)
    done
}

@test "ansible: a second run changes nothing, and --check agrees" {
    play
    assert_unchanged 3
    play --check
    assert_unchanged 3
}

@test "ansible: one host is added and one removed by editing the inventory" {
    run control "$(block "$page" "Add and remove hosts")"

    assert_success
    wait_until 30 has_members node-4 "web-1 web-2 web-4"
    run -3 on node-3 systemctl is-active cx-node
    on node-1 cx-ca list --json | jq -e 'all(.certificates[]; .name != "web-3")'
    as_user node-4 'cat >recovery-kit.age' <"$CLUSTER/recovery-kit.age"
    as_user node-4 'sudo caxton backup kit check recovery-kit.age --passphrase-file -' <"$CONTROLLER/kit-passphrase" >&2
}

@test "ansible: a real alert arrives, and the new host's backup restores" {
    power_off node-2
    rm "$MACHINES/node-4/srv/files/note"

    follow node-4 "$page" "Backups" >&2

    assert_equal "$(<"$MACHINES/node-4/srv/files/note")" "of node-4"
    wait_until 120 has_come "web-2"
}
