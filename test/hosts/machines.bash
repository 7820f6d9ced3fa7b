# machines: empty Debian machines on this one, for tests: systemd is their first process, each has a disk, a name and an address
# of its own, and they reach one another and nothing else. Needs root. Their processes, mounts and network end with
# the test, whatever happens: see `network`.
# shellcheck shell=bash

# start_network: sets MACHINES, the folder for the machines' disks. In setup_file.
start_network() {
    export MACHINES=$BATS_FILE_TMPDIR/machines
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR start_daemon network "$CX_ROOT/test/hosts/network" "$MACHINES" "$$"
    wait_until 10 test -s "$MACHINES/network.pid"
}

# end_network: with all its machines. In teardown_file.
end_network() {
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR stop_daemon network TERM 60
}

# overlay_disk NAME BASE: gives the machine NAME a disk that begins as BASE and keeps only its changes. It is mounted among the
# machines' own mounts, so it ends with them; $MACHINES/NAME is a link to it.
overlay_disk() {
    local world parts
    world=$(<"$MACHINES/network.pid")
    parts=$(mktemp -d "$MACHINES/.$1-XXXXXX")
    mkdir -m 755 "$parts"/{changes,work,root}
    # volatile: no syncs. What a machine wrote survives its power_off all the same, since the kernel is this host's.
    nsenter --target "$world" --mount --pid mount -t overlay -o "lowerdir=$2,upperdir=$parts/changes,workdir=$parts/work,volatile" disk "$parts/root"
    ln -sfn "/proc/$world/root$parts/root" "$MACHINES/$1"
}

# boot_machine NAME ADDRESS: its disk is $MACHINES/NAME. After `systemctl reboot` it boots again by itself.
boot_machine() {
    echo "$1" >"$MACHINES/$1/etc/hostname"
    printf '%s\n' "127.0.0.1 localhost" "127.0.1.1 $1" >"$MACHINES/$1/etc/hosts"
    boot_disk "$@"
}

# boot_disk NAME ADDRESS: the same with the host name that the disk has.
boot_disk() {
    local disk=$MACHINES/$1
    [[ ! -L $disk ]] || disk=$(readlink "$disk" | sed -E 's,^/proc/[0-9]+/root,,')
    rm -f "$MACHINES/$1.pid"
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR start_daemon "machine-$1" nsenter --target "$(<"$MACHINES/network.pid")" --net --mount --pid \
        "$CX_ROOT/test/hosts/machine" "$1" "$2" "$disk" "$MACHINES"
}

# power_off NAME: all its processes end at once, and nothing is said to its peers.
power_off() {
    local pid
    pid=$(<"$MACHINES/$1.pid")
    outside ip link delete "$1"
    kill -KILL "$pid"
    wait_until 30 is_gone "$pid"
    rm "$MACHINES/$1.pid"
}

# outside CMD…: a program of this host in the machines' network, where it has the address 10.0.0.254.
outside() {
    nsenter --target "$(<"$MACHINES/network.pid")" --net "$@"
}

# on NAME CMD…: on the machine, as root. `timeout` is only there to wait for CMD in place of nsenter, which stops when its child
# does. A shutdown stops all processes for a moment, and would then wait for ever for the one that nsenter does not reap.
on() {
    local name=$1
    shift
    nsenter --target "$(<"$MACHINES/$name.pid")" --pid --mount --uts --ipc --net --cgroup --root --wdns=/ --no-fork \
        /usr/bin/timeout --foreground 0 env -i HOME=/root TERM=dumb PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# is_up NAME: it has booted.
is_up() {
    on "$1" systemctl is-active --quiet multi-user.target
}
