# ansible: what the journeys of doc/ansible.md load. The controller is this host, in the machines' network, and logs in as ops by ssh.
# $CX_ANSIBLE_BIN: a directory with another ansible-playbook.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the journeys use page; bats sets output

load journey

page=doc/ansible.md

# begin_controller: in setup_file, after begin_journey. Types the first block of the page, which makes $CLUSTER.
begin_controller() {
    export CONTROLLER=$BATS_FILE_TMPDIR/controller
    export CLUSTER=$CONTROLLER/cluster
    mkdir -p "$CONTROLLER"/{build,share}
    cp -r "$CX_ROOT/share/ansible" "$CONTROLLER/share/"
    cp "$PACKAGE" "$CONTROLLER/build/cx_0_all.deb"
    (cd "$CONTROLLER" && bash -ec "$(block doc/ansible.md "The first run" 1)")
    ssh-keygen -q -t ed25519 -N '' -f "$CONTROLLER/key"
    printf 'Host node-%s.example.com\nHostName 10.0.0.%s\n' {1,1,2,2,3,3} >"$CONTROLLER/ssh"
    printf '%s\n' 'Host *' 'User ops' "IdentityFile $CONTROLLER/key" "UserKnownHostsFile $CONTROLLER/known" \
        'StrictHostKeyChecking accept-new' >>"$CONTROLLER/ssh"
}

# choose_variables YAML…: for all hosts, beside a passphrase for the kit. Backups leave the rest of the hosts out, which is quicker.
choose_variables() {
    echo 'correct horse' >"$CONTROLLER/kit-passphrase"
    printf '%s\n' 'cx_kit_passphrase_file: ~/kit-passphrase' 'cx_backup_rest_of_host: false' "$@" >"$CLUSTER/group_vars/all.yml"
}

volume='cx_backup_destinations: [{type: local, path: /backup/caxton, off_host: true}]'

# write_settings [SED]: types the second block of the page, with the account `backups` of node-9 as the storage.
write_settings() {
    ssh-keygen -q -t ed25519 -N '' -f "$CONTROLLER/backup-key"
    on node-9 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys <"$CONTROLLER/backup-key.pub"
    control "$(block "$page" "The first run" 2 | sed "s,https://ntfy.sh,$HOOK,; s/backup.example.org/10.0.0.9/
        s|ssh-ed25519 AAAA…|$(cut -d ' ' -f 1,2 "$MACHINES/node-9/etc/ssh/ssh_host_ed25519_key.pub")|; ${1-}")"
}

start_sshd() { # NAME…
    local name
    for name; do
        as_user "$name" 'mkdir -p .ssh && cat >.ssh/authorized_keys' <"$CONTROLLER/key.pub"
        on "$name" systemctl start ssh
    done
}

# control COMMANDS: types them in $CLUSTER. The connections that ssh keeps open end with the machines' network.
control() {
    nsenter --target "$(<"$MACHINES/network.pid")" --net --pid env -i -C "$CLUSTER" HOME="$CONTROLLER" LANG=C.UTF-8 \
        PATH="${CX_ANSIBLE_BIN:+$CX_ANSIBLE_BIN:}/usr/bin:/bin" ANSIBLE_HOME="$CONTROLLER/.ansible" ANSIBLE_NOCOLOR=1 \
        ANSIBLE_SSH_CONTROL_PATH_DIR="$CONTROLLER/cp" ANSIBLE_SSH_COMMON_ARGS="-F $CONTROLLER/ssh" ANSIBLE_DISPLAY_SKIPPED_HOSTS=false \
        ANSIBLE_VERBOSITY="${verbosity:-0}" bash -ec "$1" </dev/null 2>&1 3>&- | cat
    return "${PIPESTATUS[0]}"
}

# play [OPTION…]: runs site.yml, as `run` does.
play() {
    run control "ansible-playbook -i inventory.yml site.yml ${*@Q}"
}

# assert_unchanged COUNT: the play has passed on so many hosts, and changed none.
assert_unchanged() {
    assert_success
    [[ $(grep -c ' changed=0 .*unreachable=0 .*failed=0 ' <<<"$output") == "$1" ]] || fail "$output"
}

# has_members NAME NODES: for that machine, exactly these are members, and all are alive.
has_members() {
    assert_equal "$(on "$1" cx-gossip members --json | jq -r '[.members[] | .node_id + (.status | sub("alive"; ""))] | sort | join(" ")')" "$2"
}
