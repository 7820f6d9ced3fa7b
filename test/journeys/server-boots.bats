#!/usr/bin/env bats
# A recovered cloud image boots with its own kernel. The other journeys' machines share this host's, and never see a disk or a card.
# qemu runs on the visitor, gives the server an address by DHCP, and passes two ports on.
# shellcheck disable=SC2016,SC2034,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load drawn

setup_file() {
    [[ $(uname -m) == x86_64 ]] || skip "its kernel is for amd64"
    need mkfs.ext4
    begin_servers
}

# give_machine NAME ROOT CARD: what only a real boot reads. systemd uses no swap in a container.
give_machine() {
    on "$1" bash -ec 'echo "$0 / ext4 defaults 0 0" >>/etc/fstab
        sed -i "/swap/s/,noauto//" /etc/fstab
        install -D -m 600 /dev/stdin /etc/netplan/50-cloud-init.yaml <<<"network: {version: 2, ethernets: {main: {match: {macaddress: \"$1\"}, dhcp4: true}}}"' "${@:2}"
}

boot_in_qemu() {
    local there=$MACHINES/node-9/var/tmp
    on node-9 apt-get install -qqy --no-install-recommends qemu-system-x86 >&2
    cp "$MACHINES"/node-2/boot/vmlinuz-* "$there/kernel"
    cp "$MACHINES"/node-2/boot/initrd.img-* "$there/initrd"
    grep -qFx 'datasource_list: [NoCloud]' "$MACHINES/node-2/etc/cloud/cloud.cfg.d/99-provider.cfg" || fail "cloud-init would search for metadata"
    # mkfs would store its zeros as holes, which swap must not have.
    dd if=/dev/urandom "of=$MACHINES/node-2/swapfile" bs=4k seek=1 count=1023 conv=notrunc,nocreat status=none
    mkfs.ext4 -q -d "$MACHINES/node-2/" "$there/disk" 3G
    on node-9 systemd-run --working-directory /var/tmp qemu-system-x86_64 -m 1024 -display none -serial file:console \
        -kernel kernel -initrd initrd -append 'root=/dev/vda console=ttyS0' -drive file=disk,format=raw,if=virtio,cache=unsafe \
        -nic user,model=virtio,mac=52:54:00:00:00:02,hostfwd=tcp:127.0.0.1:2222-:22,hostfwd=tcp:127.0.0.1:8000-:80
}

in_qemu() { # USER COMMANDS
    on node-9 timeout 120 ssh -n -p 2222 -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error "$1@127.0.0.1" "$2"
}

@test "server: a recovered cloud image boots, gets its network, lets its owner in and serves its page" {
    PARTS="hosts-name mount-unit swap-file" IMAGE=cloud
    begin_story boots
    build_parts
    give_machine node-1 /dev/sda1 52:54:00:00:00:01
    set_up_unasked
    lose_server
    take_new_host
    on node-2 env DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 apt-get install -qqy --no-install-recommends linux-image-cloud-amd64 >&2
    give_machine node-2 /dev/vda 52:54:00:00:00:02
    recover 0 --yes
    power_off node-2

    boot_in_qemu
    wait_until 900 in_qemu admin 'sudo true' || fail "$(tail -n 50 "$MACHINES/node-9/var/tmp/console")"
    wait_until 300 on node-9 curl -fsS --max-time 60 http://127.0.0.1:8000/
    assert_equal "$(on node-9 curl -fsS http://127.0.0.1:8000/)" "The application answers."
    run -0 in_qemu ops 'uname -nr; id -u; resolvectl dns; cat /proc/swaps /srv/gallery/uploads/picture'
    assert_line --regexp '^node-1 .*-cloud-amd64$'
    assert_line 1000
    assert_line --partial 10.0.2.3
    assert_line --regexp '^/swapfile\s'
    assert_line "A picture of the team."
}
