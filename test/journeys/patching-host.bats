#!/usr/bin/env bats
# doc/patching.md: the host's own checks in a turn, on one host without a description.

load journey

setup_file() {
    begin_journey 1
    make_cluster 1
    as_user node-1 'sudo caxton edit maintenance --from -' >&2 <<<"maintenance: {patching: {time: \"$(date -d '+12 hours' +%R)\", watch: 1s}}"
}

last_turn_is() { # STATUS
    on node-1 cx-runs list --kind patch | jq -e --arg status "$1" '.runs[0] | debug | .status == $status'
}

# bats test_tags=long
@test "patching: a unit that fails since the reboot fails the turn; one that had failed before, and a full disk, do not" {
    local name
    for name in old new; do
        printf '[Service]\nExecStart=/bin/false\n[Install]\nWantedBy=multi-user.target\n' >"$MACHINES/node-1/etc/systemd/system/$name.service"
    done
    on node-1 bash -ec 'systemctl enable --quiet old new; systemctl start old; touch /run/reboot-required
        mount -t tmpfs -o size=1m,X-mount.mkdir data /srv/data; fallocate -l 1M /srv/data/all'

    # A machine can't end while a process of it has its parent outside.
    on node-1 systemd-run --quiet --collect --uid ops sudo caxton maintenance patch --now --yes
    wait_until 240 last_turn_is failed

    run -0 on node-1 cx-runs list --kind patch
    assert_output --regexp "worse since its change: .*new.service"
    on node-1 bash -ec 'systemctl disable --quiet new; systemctl reset-failed new'
    as_user node-1 'sudo caxton maintenance patch --resume' >&2
    last_turn_is ok
    on node-1 systemctl is-failed old
}
