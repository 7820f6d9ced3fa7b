#!/usr/bin/env bats
# doc/reference/rehearsals.md, "Isolation and limits": a server with a live Compose project and a mail queue rehearses itself.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load drawn
export PARTS=containers

unit=caxton-rehearsal.service

# add_mailer: at each start, a greedy unit tells the visitor and writes a mail, which the queue keeps. A cron line notes its runs.
add_mailer() {
    on node-9 tee /root/listener.pl <<<'$| = 1; $s = IO::Socket::INET->new(Listen => 5, LocalAddr => "10.0.0.9:7000"); print "call\n" while $s->accept'
    on node-9 systemd-run --quiet --unit counter -p StandardOutput=truncate:/root/calls perl -MIO::Socket::INET /root/listener.pl
    wait_until 60 on node-9 bash -c 'ss -Htln sport = 7000 | grep .'
    on node-1 install -m 755 /dev/stdin /opt/mailer <<'END'
#!/bin/bash
: </dev/tcp/10.0.0.9/7000
echo started | tee -a /srv/papers/starts | /usr/sbin/sendmail ada@example.org
exec sleep 99d
END
    on node-1 bash -ec 'DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends e2fsprogs postfix cron
        postconf -e defer_transports=smtp && systemctl restart postfix
        echo "@reboot root touch /run/cron-has-run" >/etc/cron.d/note
        printf "%s\n" [Service] Nice=-5 OOMScoreAdjust=-900 ExecStart=/opt/mailer [Install] WantedBy=multi-user.target >/etc/systemd/system/mailer.service
        systemctl enable --now mailer'
    wait_until 60 on node-1 bash -c 'postqueue -j | grep deferred'
    wait_until 60 on node-9 grep call /root/calls
}

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "Debian 12 has no docker compose"
    begin_servers
    begin_story rehearsal-harm
    build_parts
    add_mailer >&2
    set_up_unasked
}

list_storage() {
    on node-9 find /home/backups/caxton -type f -printf '%p %s %T@\n' | sort
}

list_server() {
    on node-1 bash -ec 'find /srv /var/lib/docker/volumes/papers_media /etc/{cron.d,docker,nginx,postfix} -printf "%p %s %T@ %u\n" | sort
        iptables --list-rules; iptables --table nat --list-rules; ip -brief address; postqueue -j | jq .queue_id
        docker ps --quiet | xargs docker inspect --format "{{.Name}} {{.State.StartedAt}}"; hostname'
    on node-9 cat /root/calls
}

list_found() {
    on node-1 bash -c 'cx-config services --json | jq .services | /usr/share/cx/scripts/lib/find-services'
}

# start_rehearsal: in the unit `typed`, which stands for a terminal's job.
start_rehearsal() {
    wait_until 60 has_ended
    on node-1 systemd-run --quiet --collect --unit typed -p KillMode=process -E PRIVATE=word \
        -p 'ExecStopPost=sh -c "printenv EXIT_STATUS >/run/typed.status"' bash -c 'exec caxton recover --rehearse --yes &>/run/typed.out'
}

has_ended() { [[ $(on node-1 systemctl show --property LoadState --value typed) == not-found ]]; }

assert_end() { # STATUS [REASON]
    wait_until 900 has_ended
    output=$(on node-1 tail -n 2 /run/typed.out)
    [[ $(on node-1 cat /run/typed.status) == "$1" && $output == *"${2-}"* ]] || fail "$output"
}

# await_room: sets loop to the file in /sys whose number changes when the room's loop device is set free, and loop_use to that number.
await_room() {
    wait_until 300 find_room_device
    loop=/sys/dev/block/$(find_room_device)/diskseq
    loop_use=$(<"$loop")
}

find_room_device() {
    on node-1 bash -c 'findmnt --task "$(pgrep --oldest --exact mmdebstrap)" --noheadings --raw --output MAJ:MIN --types ext4 | grep -m 1 ^7:'
}

is_nothing_left() {
    [[ -z ${loop-} || $(<"$loop") != "$loop_use" ]] &&
        on node-1 bash -c '! { systemctl list-units --all --plain --no-legend "caxton-rehearsal*"; find /dev/shm -name "cx-*"
            find /var/lib/caxton-rehearsal -type f; grep -l caxton-rehearsal /proc/[0-9]*/cgroup; pgrep -af "[/]recover --rehearse|[c]x-procedure"; } 2>/dev/null | grep .'
}

# in_copy COMMAND…
in_copy() {
    on node-1 bash -c 'exec nsenter --target "$(cat /dev/shm/cx-procedure-*/copy)" --pid --mount --net --root --wd "$@"' - "$@"
}

@test "a whole rehearsal changes nothing of the server or the storage, and the server does not take the copy for itself" {
    local server storage found pid
    server=$(list_server) found=$(list_found)
    start_rehearsal
    await_room
    storage=$(list_storage) # with the backup that comes first

    wait_until 900 in_copy pgrep -xf 'sleep 99d'
    pid=$(on node-1 pgrep --newest -xf 'sleep 99d')
    assert_equal "$(on node-1 bash -c 'echo $(ps -o unit:32=,ni= -p "$0"; cat "/proc/$0/oom_score_adj"; ionice -p "$0")' "$pid")" "$unit 19 1000 idle"
    in_copy bash -ec '! test -w /proc/sys/vm/swappiness -o -w /proc/sysrq-trigger -o -e /run/cron-has-run || exit
        ! grep -qas PRIVATE= /proc/[0-9]*/environ'
    assert_equal "$(list_found)" "$found"
    assert_equal "$(on node-9 curl -fsS http://10.0.0.1:8082/version)" 1

    assert_end 0
    wait_until 60 is_nothing_left
    assert_equal "$(list_server)" "$server"
    assert_equal "$(list_storage)" "$storage"
}

@test "a restore ends the rehearsal, and does its work" {
    start_rehearsal
    await_room
    on node-1 rm /opt/mailer
    as_user node-1 'sudo caxton restore --path /opt/mailer --latest' >&2
    on node-1 test -x /opt/mailer
    assert_end 69
    wait_until 60 is_nothing_left
}

@test "a live check that begins to fail ends the rehearsal" {
    start_rehearsal
    await_room
    on node-1 systemctl stop nginx
    assert_end 69 "began to fail"
    on node-1 systemctl start nginx
    wait_until 60 is_nothing_left
}

@test "nothing stays after a kill before the copy, while it is made, or while it runs" {
    local signal
    start_rehearsal
    wait_until 60 on node-1 bash -c 'ls /dev/shm/cx-procedure-*/handed'
    on node-1 systemctl kill --kill-whom main --signal KILL typed
    wait_until 60 is_nothing_left

    for signal in INT TERM HUP; do
        start_rehearsal
        await_room
        on node-1 systemctl kill --kill-whom main --signal "$signal" typed
        wait_until 60 is_nothing_left
    done

    start_rehearsal
    await_room
    on node-1 systemctl kill --signal KILL "$unit"
    assert_end 69
    wait_until 60 is_nothing_left

    start_rehearsal
    await_room
    wait_until 900 in_copy test -e /run/caxton-rehearsal/handed
    on node-1 systemctl kill --kill-whom main --signal KILL typed
    wait_until 60 is_nothing_left
}

@test "nothing stays after a power cut" {
    start_rehearsal
    await_room
    power_off node-1
    power_on node-1
    wait_until 60 is_nothing_left
}
