#!/usr/bin/env bats
# doc/reference/changes.md: the host's own checks stop a change only when they get worse. node-1 has an old failed unit and
# a full disk.
# shellcheck disable=SC2154 # bats sets stderr
# bats file_tags=long

load journey

setup_file() {
    local name
    begin_journey 3
    make_cluster 3
    for name in old new; do
        printf '[Service]\nExecStart=/bin/false\n[Install]\nWantedBy=multi-user.target\n' >"$MACHINES/node-1/etc/systemd/system/$name.service"
    done
    on node-1 bash -ec 'systemctl enable --quiet --now old; mount -t tmpfs -o size=1m,X-mount.mkdir data /srv/data; fallocate -l 1M /srv/data/all'
    as_user node-1 'sudo caxton edit maintenance --from -' >&2 <<<"maintenance: {patching: {time: \"$(date -d '+12 hours' +%R)\", watch: 1s}}"
}

last_turn_is() { # STATUS
    on node-1 cx-runs list --kind patch | jq -e --arg status "$1" '.runs[0] | debug | .status == $status'
}

@test "rolling: a change passes the full disk and the old failed unit, and stops at a unit that it breaks" {
    as_user node-1 'sudo caxton rolling-run --yes -- true' >&2

    run -1 --separate-stderr as_user node-1 'sudo caxton rolling-run --yes --health-timeout 3s -- \
        sh -c "touch /root/changed; systemd-run --wait --unit broken false || true"'

    [[ $stderr == *"worse since its change"*broken.service* ]]
    assert_equal "$(find "$MACHINES"/node-{1,2,3}/root/changed 2>/dev/null | wc -l)" 1
    on node-2 systemctl reset-failed broken
}

@test "patching: a unit that fails since the reboot fails the turn; one that had failed before, and a full disk, do not" {
    on node-1 bash -ec 'systemctl enable --quiet new; touch /run/reboot-required'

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
