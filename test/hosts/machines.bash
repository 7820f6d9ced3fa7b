# machines: empty Debian machines on this one, for tests: systemd is their first process, each has a disk, a name and an address
# of its own, and they reach one another and nothing else. Needs root. Their processes, mounts and network end with
# the test, whatever happens: see `network`.
# shellcheck shell=bash

# make_disk FOLDER [PACKAGE…]: a minimal Debian ($CX_DEBIAN, else trixie) with these packages in addition.
make_disk() {
    local folder=$1 log=$BATS_FILE_TMPDIR/debootstrap.log
    shift
    debootstrap --variant=minbase ${1:+--include="$(IFS=, && echo "$*")"} "${CX_DEBIAN:-trixie}" "$folder" \
        "${CX_DEBIAN_MIRROR:-http://deb.debian.org/debian}" >"$log" 2>&1 || fail "$(tail -n 20 "$log")"
}

# in_disk FOLDER CMD…: runs CMD there before the machine starts, with the network of this machine.
in_disk() {
    # shellcheck disable=SC2016 # expanded there
    unshare --mount --propagation private bash -c '
        mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" &&
            exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive chroot "$@"' bash "$@"
}

# make_host_disk FOLDER: a Debian that can boot, with build/cx_*.deb in /root/new. The machines reach no mirror, so what that
# package, PostgreSQL, nginx and Redis need is downloaded. $CX_DEBIAN_DISK names a folder that keeps the disk for the next run.
make_host_disk() {
    local disk=$1 kept=${CX_DEBIAN_DISK-} log=$BATS_FILE_TMPDIR/apt.log
    if [[ -d $kept ]]; then
        cp -a "$kept" "$disk"
    else
        make_disk "$disk" systemd-sysv sudo iproute2 ca-certificates procps
    fi
    rm -rf "$disk/root/new"
    install -D -t "$disk/root/new" "$CX_ROOT"/build/cx_*.deb
    in_disk "$disk" bash -c 'apt-get update -qq &&
        apt-get install -qq -y --download-only /root/new/cx_*.deb postgresql nginx redis-server' >"$log" 2>&1 ||
        fail "$(tail -n 20 "$log")"
    echo force-unsafe-io >"$disk/etc/dpkg/dpkg.cfg.d/fast" # it need not survive a power cut
    [[ -z $kept || -d $kept ]] || { cp -a "$disk" "$kept.$$" && mv -T "$kept.$$" "$kept"; }
}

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

# boot_machine NAME ADDRESS: its disk is $MACHINES/NAME.
boot_machine() {
    echo "$1" >"$MACHINES/$1/etc/hostname"
    printf '%s\n' "127.0.0.1 localhost" "127.0.1.1 $1" >"$MACHINES/$1/etc/hosts"
    # shellcheck disable=SC2016 # expanded there
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR start_daemon "machine-$1" nsenter --target "$(<"$MACHINES/network.pid")" --net --pid bash -c '
        mkdir "$4/$1" && echo 0 >"$4/$1/cgroup.procs"
        exec 7</proc/self/ns/net
        exec unshare --pid --mount --uts --ipc --net --cgroup --fork --kill-child --propagation private bash -ec "$5" bash "$@"' \
        bash "$1" "$2" "$MACHINES" "$(<"$MACHINES/groups")" '
        name=$1 address=$2 disk=$3/$1
        read -r pid _ </proc/self/stat
        hostname "$name"
        nsenter --net=/proc/self/fd/7 bash -ec "ip link add $name type veth peer name eth0 netns 1; ip link set $name master switch up"
        exec 7<&-
        ip link set lo up
        ip address add "$address/24" dev eth0
        ip link set eth0 up
        ip route add default via "${address%.*}.254"

        mount --bind "$disk" "$disk" && cd "$disk" && mkdir -p old
        mount -t proc proc proc && mount -t sysfs sys sys && mount -t cgroup2 none sys/fs/cgroup
        mount -t tmpfs -o mode=755 run run && mount -t tmpfs -o mode=755 dev dev && mkdir dev/pts dev/shm
        for device in null zero full random urandom tty; do
            touch "dev/$device" && mount --bind "/dev/$device" "dev/$device"
        done
        mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts && ln -s pts/ptmx dev/ptmx && ln -s /proc/self/fd dev/fd
        echo "$pid" >"$disk.pid"
        pivot_root . old && cd / && umount --lazy /old && rmdir /old
        exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd'
}

# on NAME CMD…: on the machine, as root.
on() {
    local name=$1
    shift
    nsenter --target "$(<"$MACHINES/$name.pid")" --pid --mount --uts --ipc --net --cgroup --root --wdns=/ \
        env -i HOME=/root TERM=dumb PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# is_up NAME: it has booted.
is_up() {
    on "$1" systemctl is-active --quiet multi-user.target
}
