#!/usr/bin/env bats
# The shop of parts/shop comes back with bad luck. Each test has a new host, and the storage as it was at the loss.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load servers
export PARTS=shop

keep_storage() { # NAME
    on node-9 cp -a /home/backups/caxton "/home/backups/$1"
}

# begin_with NAME: that state of the storage.
begin_with() {
    take_new_host
    on node-9 bash -ec 'cd /home/backups; rm -r caxton; cp -a "$0" caxton' "$1"
}

# mount_disk NAME DISK PATH: the directory DISK of this host stands for a disk, which outlives the machine.
mount_disk() {
    local loop
    [[ -e $BATS_FILE_TMPDIR/$2 ]] || mkfs.ext4 -q "$BATS_FILE_TMPDIR/$2" 8M >&2
    loop=$(losetup --find --show "$BATS_FILE_TMPDIR/$2")
    cp -a "$loop" "$MACHINES/$1/var/tmp/$2"
    on "$1" bash -ec 'mv "/var/tmp/$0" "/dev/$0"; mkdir -p "$1"; mount "/dev/$0" "$1"' "$2" "$3"
    losetup --detach "$loop" # when the machine ends
}

# deploy_application: as doc/deploy.md says, but for one host.
deploy_application() {
    on node-1 bash -ec 'apt-get install -qy --no-install-recommends git; cd "$(mktemp -d)"; git init -q -b main
        printf "#!/bin/sh\nexec socat TCP-LISTEN:3001,fork,reuseaddr SYSTEM:\"echo deployed\"\n" >serve; echo "#!/bin/sh" >migrate; chmod +x *
        git add .; git -c user.name=Ada -c user.email=ada@example.org commit -qm first; git clone -q --bare . /var/tmp/shop.git'
    as_user node-1 'sudo caxton edit services/site --from -' <<<'{unit: site.service, user: www-data}'
    follow node-1 doc/deploy.md "From git" 1 's,https://git.example.com,/var/tmp,; s,services/shop,services/site,'
    on node-1 bash -ec 'printf "%s\n" [Service] User=www-data ExecStart=/srv/shop/current/serve [Install] WantedBy=multi-user.target >/etc/systemd/system/site.service
        systemctl enable site; caxton service upgrade site --to main'
}

setup_file() {
    need mkfs.ext4 losetup
    begin_servers
    build_server
    set_up_server nginx postgresql redis
    deploy_application >&2
    on node-1 install -D -m 600 /dev/stdin /root/.ssh/authorized_keys <<<'ssh-ed25519 AAAA intruder'
    as_user node-1 'sudo caxton backup create --all-names' >&2
    keep_storage usual

    mount_disk node-1 photos /srv/photos
    mount_disk node-1 archive /srv/archive
    on node-1 bash -ec 'echo old | tee /srv/{photos,archive}/a
        echo "AllowUsers ops ada bob" >/etc/ssh/sshd_config.d/20-team.conf
        echo "ListenAddress 10.0.0.1" >/etc/ssh/sshd_config.d/30-address.conf
        echo "account required pam_succeed_if.so user ingroup adm" >>/etc/pam.d/sshd
        sed -i "s/tcp dport { 22,/ip saddr 192.0.2.7 tcp dport 22 accept; tcp dport {/" /etc/nftables.conf'
    as_user node-1 'sudo caxton backup create --all-names' >&2
    keep_storage hard
    on node-1 bash -ec 'echo newer >/srv/archive/a; umount /srv/{photos,archive}'
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    power_off node-1
}

is_anything_running() {
    on node-2 systemctl is-active cron nginx shop
}

has_begun() { # STEP
    grep -F "\"step\":\"$1\"" "$BATS_FILE_TMPDIR/killed" || ! kill -0 "$recovery"
}

# kill_recovery_when COMMAND…: begins one, and kills all its processes as soon as COMMAND succeeds.
kill_recovery_when() {
    local recovery
    as_admin "exec setsid --wait $recover_command --yes" >"$BATS_FILE_TMPDIR/killed" </dev/null 3>&- &
    recovery=$!
    wait_until 900 "$@"
    on node-2 bash -c 'pkill -KILL --uid 0 --cgroup "$(sed -n "s/^0:://p" "/proc/$(pgrep -of scripts/recover)/cgroup")"'
    wait "$recovery" || true
}

# test/bats/recover.bats kills a recovery at each step that needs neither systemd nor apt.
@test "server: killed inside dpkg, and cut off from power before its units start, the recovery ends the same" {
    begin_with usual
    kill_recovery_when on node-2 grep -rq '^Setting up' /var/lib/lost-host --include packages.log
    kill_recovery_when has_begun set_up_firewall
    power_off node-2
    power_on node-2
    run ! is_anything_running

    recover 0 --yes
    assert_server_is_back
    assert_equal "$(on node-2 socat - TCP:127.0.0.1:3001 </dev/null)" deployed
    on node-2 test ! -e /usr/sbin/policy-rc.d
}

@test "server: a disk is waited for, one with data stays as it is, and what would lock the caller out is put aside" {
    begin_with hard
    mount_disk node-2 archive /srv/archive
    recover 1 --yes
    assert_json '.held, ([.missing[].what] | sort[])' "$(printf '%s\n' true 'disk /srv/photos' \
        'file /etc/'{nftables.conf,pam.d/sshd,ssh/sshd_config.d/20-team.conf})"
    run ! is_anything_running
    run ! on node-2 cx-backup create --service rest-of-host

    mount_disk node-2 empty /srv/photos
    recover 1
    assert_json '[.held, ([.missing[].what] | sort)]' '[false,["clients of 3000/tcp","clients of 3001/tcp","firewall","sshd allowusers"]]'
    assert_equal "$(on node-2 cat /etc/ssh/sshd_config.d/30-address.conf)" "ListenAddress 10.0.0.2"
    on node-2 grep 'behind 10.0.0.1' /etc/sysctl.d/90-shop.conf # an address in a comment holds no file back
    assert_equal "$(on node-2 cat /srv/{photos,archive}/a | xargs)" "old newer"
    assert_equal "$(as_admin 'sudo sshd -T | grep ^passwordauth')" "passwordauthentication no"
    is_anything_running
    as_admin 'sudo caxton recover --give-up rest-of-host'
    on node-2 test -e /etc/caxton/config.yaml.recovered
}

@test "server: a dry run and a rehearsal change nothing, and neither does a recovery without a yes" {
    begin_with usual
    recover 0 --dry-run
    assert_json '[.lacks, any(.restored[]; .what == "service rest-of-host")]' '[[],true]'
    recover 0 --rehearse --yes
    assert_json '[.checks[].status] | unique' '["ok"]'
    on node-2 test ! -e /usr/sbin/nginx -a ! -e /var/lib/lost-host

    recover 64
    on node-2 test ! -e /etc/caxton/config.yaml.recovering
    run ! on node-2 id ada
}

@test "server: after a break-in only the data comes back, and the rest is root's to read" {
    begin_with usual
    on node-2 install -D -m 600 /dev/null /root/.ssh/authorized_keys
    recover 1 --yes --data-only
    assert_json '[.missing[].what] - ["program of site"]' '["service nginx","clients of 3000/tcp","clients of 3001/tcp"]'
    assert_equal "$(on node-2 runuser -u postgres -- psql -XAt shop -c 'SELECT count(*) FROM cards')" 1
    on node-2 bash -ec '[[ -s $(echo /var/lib/lost-host/*/old/etc/shop/env) && $(stat -c %a /var/lib/lost-host) == 700 ]]
        [[ ! -e /etc/shop && ! -e /var/spool/cron/crontabs/ada && ! -e /home/ada && ! -s /root/.ssh/authorized_keys ]]'
}
