#!/usr/bin/env bats
# The role cx_install with an apt repository, on an empty host.
# shellcheck disable=SC2154 # a variable of ansible.bash
# bats file_tags=long

load ansible

setup_file() {
    local version site=$BATS_FILE_TMPDIR/site
    need ansible-playbook ssh-keygen apt-ftparchive gpg
    begin_journey 1 --empty
    begin_controller
    start_sshd node-1
    for version in 8.0.{0,1}+deb"$(cut -d. -f1 "$MACHINES/node-1/etc/debian_version")"; do
        "$CX_ROOT/test/other-version" "$PACKAGE" "$version" "$site-$version.deb"
    done
    "$CX_ROOT/scripts/apt-repository" "$site" "$site.key" "$site"-*.deb 3>&-
    start_outside repository /usr/bin/python3 -m http.server -d "$site" 8080
    wait_until 10 outside bash -c ': </dev/tcp/10.0.0.254/8080'
    cp "$site/cx.asc" "$CLUSTER"
    echo 'cx: {hosts: {node-1: {ansible_host: 10.0.0.1}}, vars: {cx_install_repository: "http://10.0.0.254:8080"}}' >"$CLUSTER/inventory.yml"
    choose_variables "$volume"
}

status_names() { [[ $(on node-1 caxton status --json || true) == *"$1"* ]]; }

@test "ansible: a host installs the chosen release from the repository, keeps it, and its status names the newer one" {
    play -e "cx_install_repository_key=$BATS_FILE_TMPDIR/site.key"
    assert_failure
    assert_output --partial "cx_install_repository_key must name"
    play --check
    assert_success
    [[ ! -e $MACHINES/node-1/etc/apt/keyrings/cx.asc ]]

    play -e cx_install_version=8.0.0
    assert_success
    play
    assert_unchanged 1

    assert_equal "$(on node-1 cx-node --version)" "cx-node 8.0.0"
    wait_until 120 status_names "a new release waits: cx 8.0.1"
}
