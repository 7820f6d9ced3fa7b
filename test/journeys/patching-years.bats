#!/usr/bin/env bats
# doc/patching.md: what one host meets when patching is left alone for years.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load repository

setup_file() {
    begin_journey 1
    make_cluster 1
    start_repository node-1
    publish base 1
    on node-1 bash -ec 'apt-get update -qq; apt-get install -qq base' >&2
}

set_policy() { # KEYS; the window is closed
    follow node-1 doc/patching.md "Turn it on" 1 "s/--merge/--from/; s|{.*}|{time: \"$(on node-1 date -d '5 hours' +%R)\", watch: 0s, $1}|" >&2
}

patch_host() { as_user node-1 "sudo caxton maintenance patch --yes $1"; }

node_state() { on node-1 cx-drain status node-1 | jq -r .state; }

# publish_kernel NUMBER MEGABYTES: it is older than the kernel that runs, so no reboot becomes due.
publish_kernel() {
    head -c "$2M" /dev/zero | install -D /dev/stdin "$BATS_FILE_TMPDIR/linux-image-1.0.0-$1-test-$1/boot/vmlinuz-1.0.0-$1-test"
    publish "linux-image-1.0.0-$1-test" "$1"
    publish linux-image-test "$1" "" "" "Depends: linux-image-1.0.0-$1-test"
}

# cut_power_in_turn VERSION: during the postinst of that version.
cut_power_in_turn() {
    publish base "$1" "" "! mkdir /var/lib/cut-$1 || sleep 600"
    as_user node-1 'sudo systemd-run caxton maintenance patch --now --yes'
    wait_until 120 test -e "$MACHINES/node-1/var/lib/cut-$1"
    power_off node-1
    power_on node-1
    wait_until 180 turns_are lost
}

@test "patching: the status names code that was replaced by hand, and a reboot that is left to people" {
    set_policy "reboot: never"
    on node-1 bash -ec 'cp /usr/bin/sleep /usr/bin/old; systemd-run -p Type=exec --unit old /usr/bin/old 9000; rm /usr/bin/old
        apt-get install -qq --reinstall base; touch -d "20 days ago" /run/reboot-required'

    wait_until 60 status_says "WARNING reboot_due.*Updates.*old.service"
    run -0 patch_host --now
    assert_output --regexp "old.service.*reboot-required"
    on node-1 rm /run/reboot-required
}

@test "patching: a turn that began without HOME goes on after its reboot, which replaced code has made due" {
    set_policy "after: [touch, /run/after]"
    as_user node-1 'sudo systemd-run caxton maintenance patch --now --yes'

    wait_until 240 turns_are ok
    on node-1 test -e /run/after
    assert_equal "$(node_state)" active
    run -0 patch_host --now
    assert_output --partial "nothing to install, and no reboot is due"
}

@test "patching: old kernels and downloads go, and a kernel without room is refused before the drain" {
    local number
    on node-1 mount -t tmpfs -o size=7M boot /boot
    set_policy ""
    for number in 1 2; do
        publish_kernel "$number" 2
        on node-1 bash -ec 'apt-get update -qq; apt-get install -qq linux-image-test; apt-get clean'
    done
    for number in 3 4; do
        publish_kernel "$number" 2
        patch_host --now
    done
    assert_equal "$(on node-1 ls /boot | xargs)" "vmlinuz-1.0.0-3-test vmlinuz-1.0.0-4-test"
    assert_equal "$(on node-1 find /var/cache/apt -name '*.deb')" ""

    publish_kernel 5 6
    run -75 patch_host --now
    assert_output --partial "/boot has"
    turns_are ok
    set_policy "exclude: [linux-*]"
}

@test "patching: after a power cut in dpkg, --resume finishes the turn, and --dismiss leaves no node drained" {
    cut_power_in_turn 2
    follow node-1 doc/patching.md "When a turn fails" 1
    assert_equal "$(on node-1 dpkg-query -W -f '${db:Status-Abbrev}${Version}' base) $(node_state)" "ii 2 active"

    cut_power_in_turn 3
    follow node-1 doc/patching.md "When a turn fails" 2
    assert_equal "$(node_state)" active
    wait_until 60 status_says "not fully installed: base"
}
