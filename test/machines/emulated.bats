#!/usr/bin/env bats
# A small virtual machine rehearses itself while a client places orders. Only a kernel of its own has limits of memory and a disk
# that fills. The stage emulated of scripts/test runs this file, and what it has seen stays in build/servers/emulated.
#
# The server is built and set up as node-1 of the journeys, which is quick. qemu then boots a copy of its disk, at the same address.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of drawn.bash

load ../journeys/drawn

uploads=/var/lib/wordpress/wp-content/uploads

# add_shop: the page order.php writes a row, and then answers. The uploads have one content, so they cost the storage nothing.
add_shop() {
    on node-1 mariadb wordpress -e 'CREATE TABLE orders (number bigint PRIMARY KEY)'
    on node-1 install -m 644 /dev/stdin /var/www/html/order.php <<'END'
<?php
(new mysqli('localhost', 'wordpress', 'word', 'wordpress'))->query('INSERT INTO orders VALUES (' . (int) $_GET['number'] . ')');
END
    on node-1 bash -ec 'cd "$0/2026"; head -c 4M /dev/urandom >0.jpg; for n in {1..650}; do cp --reflink=never 0.jpg $n.jpg; done; chown www-data: *' "$uploads"
}

# add_kernel: Debian's kernel for clouds needs no initramfs for ext4 on NVMe.
add_kernel() {
    on node-1 env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends linux-image-cloud-amd64 tiny-initramfs udev ifupdown
    on node-1 apt-get clean
    on node-1 tee /etc/network/interfaces <<<$'auto eth0\niface eth0 inet static\naddress 10.0.0.1/24\ngateway 10.0.0.254'
    on node-1 tee /etc/fstab <<<'/dev/nvme0n1 / ext4 defaults 0 0'
    on node-1 install -D -m 600 /root/visitor.pub /root/.ssh/authorized_keys
}

# add_kernel_users: in a copy, AppArmor and chrony would change the server's own kernel. They start only in the virtual machine.
add_kernel_users() {
    on node-1 install /dev/stdin /usr/sbin/policy-rc.d <<<$'#!/bin/sh\nexit 101'
    on node-1 env DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends apparmor chrony mmdebstrap e2fsprogs
    on node-1 rm /usr/sbin/policy-rc.d
    on node-1 sed -i 's/^pool .*/local stratum 10/' /etc/chrony/chrony.conf
}

# make_image: of twice the size of the files. No timer of cx runs there, so that the figures are the rehearsal's own.
make_image() {
    local disk=$MACHINES/node-1/ mebibytes
    on node-1 bash -ec 'cp -r /run/systemd/system/cx-*.timer.d /etc/systemd/system && systemctl stop mariadb'
    power_off node-1
    cp "$disk"boot/vmlinuz-* "$BATS_FILE_TMPDIR/kernel"
    mebibytes=$(du -sxm "$disk" | cut -f 1)
    mkfs.ext4 -q -m 0 -d "$disk" "$BATS_FILE_TMPDIR/disk" "$((2 * mebibytes))M"
}

setup_file() {
    type -P qemu-system-x86_64 >/dev/null || skip "needs Debian's qemu-system-x86"
    begin_servers
    export PARTS=wordpress seen
    begin_story emulated
    { build_parts && add_shop && add_kernel_users && add_kernel && set_up_unasked && make_image; } >"$seen/build.log"
    outside bash -ec 'ip tuntap add emulated mode tap && ip link set emulated master switch up'
}

on_server() {
    on node-9 ssh -n -o BatchMode=yes -o ConnectTimeout=60 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error root@10.0.0.1 "$1"
}

# boot_server MEBIBYTES: with one CPU. Each boot begins with the same disk. At random addresses, qemu would translate each program anew at each start.
# The machine's clock follows its instructions, a billion a second. By the real clock it would miss time limits that no server misses.
boot_server() {
    TMPDIR=$BATS_TEST_TMPDIR start_outside server qemu-system-x86_64 -accel tcg -icount shift=0 -cpu qemu64 -m "$1" -nodefaults -display none -serial "file:$seen/$1.console" \
        -kernel "$BATS_FILE_TMPDIR/kernel" -append 'root=/dev/nvme0n1 rootwait rw console=ttyS0 net.ifnames=0 mitigations=off init_on_alloc=0 norandmaps' \
        -drive "file=$BATS_FILE_TMPDIR/disk,format=raw,if=none,id=disk,snapshot=on" -device nvme,drive=disk,serial=1 -device virtio-rng-pci \
        -netdev tap,id=card,ifname=emulated,script=no -device virtio-net-pci,netdev=card,mac=02:00:00:00:00:01,romfile=
    wait_until 1200 on_server 'systemctl is-active --quiet multi-user.target mariadb apache2 cx-service-checks && curl -fs localhost/order.php?number=$RANDOM'
}

list_live_programs() {
    on_server 'systemctl show --property Id,MainPID,NRestarts mariadb apache2 chrony cron cx-node cx-service-checks cx-health-watch
        sort /sys/kernel/security/apparmor/profiles'
}

# rehearse_beside_client MEBIBYTES: sets output to the result.
rehearse_beside_client() {
    local programs exit_status=0 answers=$seen/$1.answers
    boot_server "$1"
    on_server 'df -h /; free -m' >"$seen/$1.host"
    programs=$(list_live_programs)
    start_client "$answers" 2 'http://10.0.0.1/order.php?number='
    wait_until 1200 has_answers "$answers" 40
    wc -l <"$answers" >"$seen/$1.answers-before"
    on_server 'caxton recover --rehearse --yes' >"$seen/$1.json" 2>"$seen/$1.log" || exit_status=$?
    stop_daemon client

    on_server 'journalctl --dmesg --grep "Killed process|oom-kill"' >"$seen/$1.kills" || true
    run ! grep -P 'task_memcg=(?!/caxton-rehearsal)' "$seen/$1.kills"
    assert_equal "$(list_live_programs)" "$programs"
    assert_equal "$(awk '$2 != 200' "$answers")" ""
    assert_equal "$(cut -d ' ' -f 1 "$answers" | grep -vxFf <(on_server 'mariadb -N wordpress -e "SELECT number FROM orders"'))" ""
    assert_equal "$(on_server 'losetup --all')" ""
    output=$(tail -n 1 "$seen/$1.json")
    echo "# exit status $exit_status: $(jq -c '{verdict, reason, duration_seconds, lent_bytes}' <<<"$output")" >&3
    echo "# the slowest hundredth took $(head -n "$(<"$seen/$1.answers-before")" "$answers" | find_slowest_hundredth) s without it," \
        "and $(tail -n "+$(<"$seen/$1.answers-before")" "$answers" | find_slowest_hundredth) s beside it" >&3
}

@test "emulated: with 2 GB and a half-full disk of uploads, WordPress comes back, and a client loses no order" {
    rehearse_beside_client 2048
    assert_json '[.verdict, .lent_bytes > 2e9]' '["came back",true]'
}

@test "emulated: with 1 GB it comes back or is not tried, and no live process is killed" {
    rehearse_beside_client 1024
    assert_json '.verdict | IN("came back", "not tried")' true
}
