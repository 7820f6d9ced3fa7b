# hosts: fresh hosts on one cable, without root and without containers: `load hosts`. Each has processes, a name, a network,
# /etc, /var, /run and a home folder of its own; the programs are those of this machine.
# shellcheck shell=bash

# need_hosts: skips the test where namespaces or overlay mounts are not allowed, as in many containers.
need_hosts() {
    mkdir -p "$BATS_TEST_TMPDIR/overlay/"{upper,work}
    # shellcheck disable=SC2016 # the inner shell expands it
    unshare --map-root-user --mount --net --pid --fork bash -c \
        'mount -t overlay overlay -o "userxattr,lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" /etc &&
        ip link add name cable type bridge' - \
        "$BATS_TEST_TMPDIR/overlay" 2>/dev/null || skip "no namespaces with overlay mounts here"
}

# start_hosts NAME…: they have the addresses 10.77.0.1, 10.77.0.2, …
start_hosts() {
    local name
    hosts=$BATS_TEST_TMPDIR/hosts
    mkdir -p "$hosts"
    cat >"$hosts/host" <<'END'
set -eu
folder=$1 name=$2 address=$3
hostname "$name"
mount -t tmpfs tmpfs /run
for place in /etc /var "$HOME"; do
    mkdir -p "$folder/$name$place/"{upper,work}
    mount -t overlay overlay \
        -o "userxattr,lowerdir=$place,upperdir=$folder/$name$place/upper,workdir=$folder/$name$place/work" "$place"
done
mount -t tmpfs -o mode=755 tmpfs /var/log # this machine's access logs belong to users that these hosts lack
rm -rf /etc/caxton /var/lib/caxton{,-services} "$HOME/.config/caxton"
mkdir -p /etc/cron.d
mkdir "$folder/$name/scratch"
touch "$folder/$name.ready"
until ip link set port name eth0 2>/dev/null; do sleep 0.05; done
ip link set lo up
ip address add "$address/24" dev eth0
ip link set eth0 up
ip route add default via 10.77.0.254
touch "$folder/$name.up"
exec sleep infinity
END
    cat >"$hosts/cable" <<'END'
set -eu
folder=$1 number=0
ip link add name cable type bridge
ip link set cable up
for name in "${@:2}"; do
    number=$((number + 1))
    unshare --mount --net --uts --pid --fork --mount-proc --kill-child bash "$folder/host" "$folder" "$name" "10.77.0.$number" &
    until [[ -e $folder/$name.ready ]]; do sleep 0.05; done
    pid=$(pgrep -P $!)
    ip link add name "to$number" type veth peer name port netns "$pid"
    ip link set "to$number" master cable up
    echo "$pid" >"$folder/$name.inner"
done
wait
END
    start_daemon hosts unshare --map-root-user --mount --net --pid --fork --mount-proc --kill-child \
        bash "$hosts/cable" "$hosts" "$@"
    for name in "$@"; do
        wait_until 20 test -e "$hosts/$name.up"
    done
    hosts_pid=$(pgrep -P "$daemon_pid")
}

# on HOST COMMAND…: as root there.
on() {
    # The process ids are those that the cable sees.
    nsenter -t "$hosts_pid" -U --preserve-credentials -m -p nsenter -t "$(<"$hosts/$1.inner")" -m -n -u -p env TMPDIR="$hosts/$1/scratch" "${@:2}"
}

# kill_host HOST: all of it at once, as by a power cut.
kill_host() {
    nsenter -t "$hosts_pid" -U --preserve-credentials -m -p kill -KILL "$(<"$hosts/$1.inner")"
}
