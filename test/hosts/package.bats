#!/usr/bin/env bats
# The Debian package in a fresh Debian: debootstrap and chroot, with what it depends on and nothing more. Runs in the
# stage package, as root, and needs a Debian mirror ($CX_DEBIAN_MIRROR). $CX_DEBIAN names another release than bookworm.

load ../bats/common

setup_file() {
    need debootstrap dpkg-deb nsenter unshare
    ((EUID == 0)) || fail "a chroot needs root"
    local package
    package=$("$CX_ROOT/test/journeys/package" 2>"$BATS_FILE_TMPDIR/deb.log") || fail "$(<"$BATS_FILE_TMPDIR/deb.log")"
    export ROOT=$BATS_FILE_TMPDIR/root ADDRESS
    ADDRESS=$(free_loopback)
    debootstrap --variant=minbase "${CX_DEBIAN:-bookworm}" "$ROOT" "${CX_DEBIAN_MIRROR:-http://deb.debian.org/debian}" \
        >"$BATS_FILE_TMPDIR/debootstrap.log" 2>&1 || fail "$(tail -n 20 "$BATS_FILE_TMPDIR/debootstrap.log")"
    cp "$package" "$ROOT/new.deb"
    older_package "$ROOT/new.deb" "$ROOT/old.deb"
}

# older_package FROM TO: the same programs as an earlier version, whose defaults were others.
older_package() {
    local tree=$BATS_FILE_TMPDIR/older
    dpkg-deb -R "$1" "$tree"
    sed -i 's/^Version: .*/Version: 0.0.1/' "$tree/DEBIAN/control"
    echo '# an earlier default' >>"$tree/etc/default/cx"
    dpkg-deb --root-owner-group -b "$tree" "$2" >/dev/null
}

# in_root CMD…: there, with its own view of the processes' folder.
in_root() {
    # shellcheck disable=SC2016 # expanded there
    unshare --mount --propagation private bash -c '
        mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" &&
            exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive chroot "$@"' bash "$ROOT" "$@"
}

apt_install() {
    in_root apt-get install -qq -y --no-install-recommends "$@"
}

@test "package: installs with what it depends on, and makes the user and the folders" {
    in_root apt-get update -qq
    run apt_install /old.deb
    assert_success
    run in_root dpkg-query -W -f '${db:Status-Status} ${Version}' cx
    assert_output "installed 0.0.1"
    run in_root stat -c '%U:%G %a' /etc/caxton /etc/caxton/certs /var/lib/caxton /var/log/caxton /run/caxton
    assert_output "$(printf '%s\n' "root:caxton 750" "caxton:caxton 750" "caxton:caxton 750" "caxton:caxton 750" "caxton:caxton 750")"
}

@test "package: nothing is missing: every program and every script runs" {
    local path
    for path in "$ROOT"/usr/bin/cx-*; do
        run in_root "${path#"$ROOT"}" --version
        assert_success
    done
    for path in "$ROOT"/usr/share/cx/{scripts,runbooks}/*; do
        [[ -f $path && -x $path ]] || continue
        run in_root "${path#"$ROOT"}" --help
        assert_success
    done
    run in_root bash -c 'ldd /usr/bin/cx-* | grep "not found"'
    assert_output ""
}

# serve: as the unit does it.
serve() {
    start_daemon caxton "$BASH" -c "$(declare -f in_root); ROOT=$ROOT in_root setpriv --reuid caxton --regid caxton --init-groups \
        caxton server start --bootstrap"
    wait_until 30 in_root cx-node status --json
}

# The daemons end when the front is asked to; it is the child of unshare.
end_service() {
    local pid
    pid=$(pgrep -s "$(pid_of caxton)" -f 'server start' | head -n 1)
    kill -TERM "$pid"
    wait_until 30 is_gone "$pid"
}

@test "package: the operators' bootstrap by root gives a node that runs as the user caxton" {
    in_root caxton security init-ca --ca-cert /etc/caxton/ca.crt --ca-key /etc/caxton/ca.key --validity 3650d >&2
    in_root caxton init --node-id node-1 --bind-addr "$ADDRESS:7946" --api-addr "$ADDRESS:8080" \
        --data-dir /var/lib/caxton --cert-dir /etc/caxton/certs --bootstrap-expect 1 >&2
    in_root caxton security gen-cert --node-id node-1 --ca-cert /etc/caxton/ca.crt --ca-key /etc/caxton/ca.key \
        --output /etc/caxton/certs/ >&2
    run in_root stat -c '%U %a' /etc/caxton/certs/node.key /etc/caxton/certs/gossip.keys /etc/caxton/ca.key
    assert_output "$(printf '%s\n' "caxton 600" "caxton 600" "root 600")"

    serve
    run in_root cx-agents deploy --json - <<<'{"id":"kept","command":["cat"],"placement":"pinned"}'
    assert_success
    end_service
    run find "$ROOT/var/lib/caxton" ! -user "$(in_root id -u caxton)"
    assert_output ""
}

@test "package: what root's commands made in /etc/caxton is the service's to read, and nobody else's to change" {
    in_root cx-backup keygen --quiet >&2
    run in_root find /etc/caxton/certs ! -user caxton
    assert_output ""
    run in_root find /etc/caxton/backup ! -user root
    assert_output ""
    # The CA's own are root's, where the operators' commands have them.
    run in_root stat -c '%n %U:%G %a' /etc/caxton /etc/caxton/{backup,ca.key,ca.db,certs,config.yaml,policies}
    assert_output "$(printf '/etc/caxton%s\n' " root:caxton 750" "/backup root:caxton 750" "/ca.key root:root 600" "/ca.db root:root 600" \
        "/certs caxton:caxton 750" "/config.yaml root:root 644" "/policies root:caxton 750")"
    run in_root find /etc/caxton -perm /022
    assert_output ""
    run in_root setpriv --reuid caxton --regid caxton --init-groups bash -c 'cat /etc/caxton/config.yaml /etc/caxton/certs/*.* \
        /etc/caxton/backup/{sign.pub,recipients.txt} >/dev/null && ! cat /etc/caxton/backup/sign.key && ! : >>/etc/caxton/config.yaml'
    assert_success
}

@test "package: an upgrade keeps the configuration, the operator's changes and the data" {
    local before
    before=$(in_root sha256sum /etc/caxton/config.yaml /etc/caxton/certs/node.key /etc/caxton/certs/gossip.keys)
    echo '# mine' >>"$ROOT/etc/default/cx"
    run apt_install -o Dpkg::Options::=--force-confold /new.deb
    assert_success
    run in_root sha256sum /etc/caxton/config.yaml /etc/caxton/certs/node.key /etc/caxton/certs/gossip.keys
    assert_output "$before"
    run tail -n 1 "$ROOT/etc/default/cx"
    assert_output "# mine"
    serve
    run in_root cx-agents show kept --json
    assert_json .id kept
    end_service
}

# as_caxton CMD…: with the rights of the nodes' user.
as_caxton() {
    in_root setpriv --reuid caxton --regid caxton --init-groups "$@"
}

@test "package: an upgrade gives a CA that belonged to the nodes its own user, and its backup still has it" {
    in_root rm -f /etc/caxton/ca.{key,crt,db} /etc/caxton/crl.pem /etc/caxton/audit.log
    # As the version before had it, with its timers.
    in_root rmdir /etc/caxton/ca
    in_root cx-ca init --ca-dir /etc/caxton/certs/ca --cluster caxton >&2
    # After 0.1.0, the node's user alone can have made it.
    run in_root /usr/libexec/cx/package-hooks installed 0.3.0
    assert_output --partial "the CA in /etc/caxton/certs/ca is not used"
    [[ ! -e $ROOT/etc/caxton/ca/ca.key ]]
    in_root sh -c 'cat /etc/caxton/certs/ca/ca.crt >>/etc/caxton/certs/ca.crt'
    in_root mkdir -p /etc/cron.d
    in_root caxton maintenance schedule --yes --cron --output /etc/cron.d >&2
    grep -q ' caxton .*/rotate-certs ' "$ROOT/etc/cron.d/cx-timers"
    run in_root /var/lib/dpkg/info/cx.postinst configure 0.0.1
    assert_success
    run in_root find /etc/caxton/ca ! -user caxton-ca
    assert_output ""
    run as_caxton cat /etc/caxton/ca/ca.key
    assert_failure
    run in_root cx-ca list --ca-dir /etc/caxton/certs/ca --json
    assert_success
    run in_root cx-config get ca_dir --raw
    assert_output /etc/caxton/ca
    grep -q ' root .*/rotate-certs ' "$ROOT/etc/cron.d/cx-timers"

    # The timer's own command, with a destination in reach.
    local line
    line=$(grep -m 1 '/cx-backup run ' "$ROOT/etc/cron.d/cx-timers" | cut -d' ' -f7-)
    grep -q ' root .*/cx-backup run --json --no-services' "$ROOT/etc/cron.d/cx-timers"
    mkdir -p "$ROOT/srv/backup"
    in_root chown caxton: /srv/backup
    run in_root bash -c "${line/cx-backup run --json --no-services/cx-backup create --repo \/srv\/backup --component certificates --json}"
    assert_success
    run in_root bash -c 'cx-backup ls --latest --repo /srv/backup --identity /etc/caxton/backup/identity.txt --json'
    assert_output --partial certs/ca/ca.key
}

# boot: systemd as the first process of namespaces of its own, with the root as its whole world; sets $booted, its id.
boot() {
    # shellcheck disable=SC2016 # expanded there
    start_daemon booted unshare --pid --mount --uts --ipc --net --cgroup --fork --kill-child --propagation private bash -c '
        mount --bind "$1" "$1" && cd "$1" && mkdir -p old
        mount -t proc proc proc && mount -t sysfs sys sys && mount -t cgroup2 none sys/fs/cgroup
        mount -t tmpfs -o mode=755 run run && mount -t tmpfs -o mode=755 dev dev && mkdir dev/pts dev/shm
        for name in null zero full random urandom tty; do
            touch "dev/$name" && mount --bind "/dev/$name" "dev/$name"
        done
        mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts && ln -s pts/ptmx dev/ptmx && ln -s /proc/self/fd dev/fd
        ip link set lo up
        pivot_root . old && cd / && umount --lazy /old
        exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd' bash "$ROOT"
    wait_until 10 pgrep -P "$(pid_of booted)"
    booted=$(pgrep -P "$(pid_of booted)")
    wait_until 60 within systemctl is-active --quiet multi-user.target
}

# within CMD…: in what boot has started.
within() {
    nsenter --target "$booted" --pid --mount --uts --ipc --net --cgroup --root --wdns=/ \
        env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# does DEED ARGUMENT…: what test/hostile_agent.py answers, one a line.
does() {
    jq -nc '[$ARGS.positional | range(0; length; 2) as $at | .[$at:$at + 2]]' --args "$@" | within cx-queue send --to hostile --content - --wait 60s --json | jq -rc '.reply[]'
}

@test "package: as systemd starts it, a hostile agent is another user's and reaches nothing of the node" {
    local node other file deeds=()
    apt_install systemd-sysv python3 >&2
    install -m 0755 "$CX_ROOT/test/hostile_agent.py" "$ROOT/opt/hostile"
    sed -i "s/$ADDRESS/127.0.0.1/" "$ROOT/etc/caxton/config.yaml"
    boot
    within systemctl start caxton
    wait_until 30 within cx-node status --json
    within cx-agents deploy - <<<'{"id": "harmless", "command": ["counter"]}' >&2
    within cx-agents deploy - <<<'{"id": "hostile", "command": ["/opt/hostile"]}' >&2
    within cx-queue send --to harmless --wait 20s >&2
    run within cx-agents show hostile --json
    assert_json '.isolation | .namespaces, (.missing | length)' $'true\n0'
    assert_equal "$(within stat -c %U "/proc/$(jq .pid <<<"$output")")" caxton-agents

    node=$(within systemctl show --property MainPID --value cx-node)
    other=$(within cx-agents show harmless --json | jq .pid)
    for file in /etc/caxton/certs/{node.key,gossip.keys} /var/lib/caxton/{queues.db,agents/harmless/log.ndjson} "/proc/$node/mem"; do
        within test -e "$file"
        deeds+=(read "$file" write "$file")
    done
    run does "${deeds[@]}" signal_it "$node" signal_it "$other" connect /run/caxton/gossip.sock connect /run/caxton-agents.sock
    refute_output --regexp 'read|written|signalled|connected'
    assert_equal "${#lines[@]}" 14
    # On the disk the state folders stay the node's, also for its backups.
    run within find /var/lib/caxton ! -user caxton
    assert_output ""
    # All ends with the node.
    within systemctl kill --signal KILL --kill-who main cx-node
    wait_until 10 within bash -c "! kill -0 $other"
    within systemctl stop caxton caxton-agents.socket
}

@test "package: removed, it keeps configuration and data, and no timer of its own; purged, the data and keys, and says so" {
    mkdir -p "$ROOT/etc/cron.d"
    in_root caxton maintenance schedule --yes --systemd --output /etc/systemd/system >&2
    in_root caxton maintenance schedule --yes --cron --output /etc/cron.d >&2
    echo '[Timer]' >"$ROOT/etc/systemd/system/cx-mine.timer"
    [[ -e $ROOT/etc/systemd/system/cx-backup.timer && -e $ROOT/etc/cron.d/cx-timers ]]
    run in_root apt-get remove -qq -y cx
    assert_success
    run find "$ROOT/etc/systemd/system" "$ROOT/etc/cron.d" -name 'cx-*'
    assert_output "$ROOT/etc/systemd/system/cx-mine.timer"
    rm "$ROOT/etc/systemd/system/cx-mine.timer"
    [[ -e $ROOT/etc/caxton/config.yaml && -e $ROOT/etc/default/cx && ! -e $ROOT/usr/bin/cx-node ]]
    run in_root apt-get purge -qq -y cx
    assert_success
    assert_output --partial "cx: kept: /var/lib/caxton"
    assert_output --partial "cx: kept: /etc/caxton"
    [[ ! -e $ROOT/etc/caxton/config.yaml && ! -e $ROOT/etc/default/cx && ! -e $ROOT/var/log/caxton ]]
    [[ -e $ROOT/etc/caxton/certs/node.key && -e $ROOT/etc/caxton/ca/ca.key && -n $(ls "$ROOT/var/lib/caxton") ]]
    run find "$ROOT/lib/systemd/system" "$ROOT/etc/systemd" -name 'c[ax]*ton.service' -o -name 'cx-*'
    assert_output ""
}
