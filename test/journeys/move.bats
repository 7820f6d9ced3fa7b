#!/usr/bin/env bats
# doc/moving.md: a server that takes orders moves, and loses none. The first hand-over is taken back.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load move
export PARTS=../orders

# add_own_firewall: only the office, node-9, reaches ssh. `web` has a password, and root has the key that `revoked` names.
add_own_firewall() {
    on node-1 bash -ec 'apt-get install -qy --no-install-recommends nftables; useradd --create-home web; echo web:old-word | chpasswd
        echo "table inet own { chain input { type filter hook input priority 0; tcp dport 22 ip saddr != 10.0.0.9 drop; }; }" >/etc/own.nft
        printf "%s\n" [Service] Type=oneshot RemainAfterExit=yes "ExecStart=/usr/sbin/nft -f /etc/own.nft" [Install] WantedBy=multi-user.target \
            >/etc/systemd/system/guard.service; systemctl enable --quiet --now guard' >&2
    (umask 077 && on node-1 cat /tmp/key >"$BATS_FILE_TMPDIR/old-key")
    install /dev/stdin "$BATS_FILE_TMPDIR/old-password" <<<$'#!/bin/sh\necho old-word'
}

# add_balancer: the test's web server hears of each drain and resume, with the address of the host, and whether the application runs.
add_balancer() {
    on node-1 install /dev/stdin /usr/local/bin/balance <<END
#!/bin/sh
curl -fsS -d x "$HOOK/balancer/\$1,\$(hostname -I | cut -d ' ' -f 1),\$(systemctl is-active orders)"
END
    as_user node-1 'sudo caxton edit services/front --merge - && sudo caxton backup now' >&2 \
        <<<'{hosts: [node-1], unit: orders.service, drain: [/usr/local/bin/balance, drain], resume: [/usr/local/bin/balance, resume]}'
}

list_balancer_calls() {
    jq -r '.path | select(startswith("/balancer/"))[10:]' "$HOOKED/received" | xargs
}

# log_in_as_stranger USER: at the new server, with the old key or password.
log_in_as_stranger() {
    outside env SSH_ASKPASS="$BATS_FILE_TMPDIR/old-password" SSH_ASKPASS_REQUIRE=force ssh -F none -n -i "$BATS_FILE_TMPDIR/old-key" -o IdentitiesOnly=yes \
        -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ConnectTimeout=5 -o NumberOfPasswordPrompts=1 "$1@10.0.0.2" true
}

setup_file() {
    begin_servers
    start_hook
    build_parts
    on node-1 bash -ec 'useradd --create-home --groups adm leaver; useradd --groups adm demoted
        install -d -m 700 /root/.ssh; ssh-keygen -q -t ed25519 -N "" -C revoked -f /tmp/key; cp /tmp/key.pub /root/.ssh/authorized_keys
        echo "leaver ALL=(ALL) ALL" >/etc/sudoers.d/leaver
        echo "listen_addresses = '\''*'\''" >>/etc/postgresql/17/main/postgresql.conf; systemctl restart postgresql
        install -d /srv/downloads; head -c 3M /dev/zero >/srv/downloads/film'
    # A snap is such a mount. The machines have no loop devices for a squashfs.
    on node-1 bash -ec 'printf "%s\n" [Mount] What=tmpfs Where=/snap/core/1 Type=tmpfs Options=ro [Install] WantedBy=multi-user.target \
        >/etc/systemd/system/snap-core-1.mount; systemctl enable --quiet --now snap-core-1.mount'
    on node-1 bash -ec 'printf "%s\n" [Service] "ExecStart=/usr/bin/socat TCP-LISTEN:80,fork,reuseaddr TCP:127.0.0.1:8090" SuccessExitStatus=143 \
        [Install] WantedBy=multi-user.target >/etc/systemd/system/front.service; systemctl enable --quiet --now front'
    on node-1 bash -ec 'echo "allow 10.0.0.0/24;" >/etc/front.conf; touch /srv/logins; mkdir -p /etc/fail2ban
        printf "%s\n" [sshd] "enabled = false" [front] "enabled = true" "filter =" "failregex = wrong password from <HOST>" "logpath = /srv/logins" \
            "backend = polling" "maxretry = 1" "banaction = route" "ignoreself = false" "ignoreip = 192.0.2.5" >/etc/fail2ban/jail.local
        apt-get install -qy --no-install-recommends fail2ban' >&2
    add_own_firewall
    set_up_watched_server --leave-out /srv/downloads
    add_balancer
    take_new_host
    on node-2 install -D -m 600 /root/visitor.pub /root/.ssh/authorized_keys
}

# list_storage: without the records that the old server stores when it likes.
list_storage() {
    on node-9 find /home/backups/caxton -type f ! -name 'crl-*' ! -name 'settings-*' -printf '%P %s %T@\n' | sort
}

type_at_new_server() { # HEADING [SED]
    as_admin "$(block doc/moving.md "$1" | sed -e "$passphrase_from_file" -e "${2-}")" </dev/null
}

# is_healthy: the machines share their CPUs with other tests. front.service has the port 80 and names no site, on both servers.
is_healthy() {
    as_admin 'sudo caxton status || true' </dev/null | jq -se '[first.checks[] | select(.status != "ok").name] - ["cpu_usage", "websites_watched"] == []'
}

@test "move: the first command starts nothing, also after a reboot, and changes nothing in the storage" {
    local before
    run -73 as_admin "$recover_command --yes" </dev/null
    assert_output --partial "caxton move"
    before=$(list_storage)

    run -0 --separate-stderr type_at_new_server "Prepare the new server" 's/$/ --yes/'

    validate_result "${lines[-1]}"
    output="${lines[-1]}" assert_json '.missing == [] and .next == ["sudo caxton move --hand-over"]' true
    output="${lines[-1]}" assert_json '[.forwarding.rules[] | "\(.path) \(.network)"]' '["/etc/front.conf 10.0.0.0/24"]'
    jq -r '.forwarding.command | sub(".*--hand-over "; "")' <<<"${lines[-1]}" >"$BATS_FILE_TMPDIR/forward-options"
    assert_equal "$(list_storage)" "$before"
    on node-1 cx-backup records --dry-run --quiet >&2 # nothing is revoked
    on node-2 test -e /srv/orders/drafts/of-may/old
    reboot_machine node-2
    assert_stopped node-2
}

@test "move: the prepared server admits only its caller and its own keys, also after a reboot" {
    local user
    wait_until 60 as_admin true </dev/null
    LOGIN=root as_admin true </dev/null
    for user in web root; do
        run -255 log_in_as_stranger "$user"
        assert_output --partial "Permission denied"
    done
    LOGIN=ops run -255 as_admin true </dev/null
}

@test "move: a hand-over names what stays behind, ends a login's server only if told to, and stays off after a reboot" {
    local before
    start_orders
    as_ops 'nohup socat TCP-LISTEN:7000,fork EXEC:true &>/dev/null &' </dev/null
    wait_until 10 on node-1 bash -c ': </dev/tcp/127.0.0.1/7000'
    run -75 as_ops 'sudo caxton move --hand-over --yes' </dev/null
    assert_output --partial "port 7000/tcp"
    run -65 as_ops 'sudo caxton move --hand-over --yes --force --forward-to 10.0.0.9' </dev/null
    assert_output --partial "other ssh host keys"
    run -64 as_ops 'sudo caxton move --hand-over' </dev/null
    await_order 10.0.0.1

    enter node-1 "$(block doc/moving.md "Hand over") --page-after 1s"
    reply "server? [y/N]" y
    await_end

    assert_output --partial "/srv/downloads (left out), 3146 kB"
    grep -oP -- '--finish \K[-0-9a-f]{14}' <<<"$output" >"$BATS_FILE_TMPDIR/code"
    before=$(list_storage)
    reboot_machine node-1
    assert_stopped node-1
    run ! as_ops 'sudo caxton backup now' </dev/null
    run ! as_ops 'sudo caxton backup prune' </dev/null
    wait_until 100 grep -F "$(<"$BATS_FILE_TMPDIR/code")" "$HOOKED/received"
    assert_equal "$(list_storage)" "$before"
}

@test "move: after --undo the old server serves again, and its code is refused" {
    start_client

    run -64 as_ops "$(block doc/moving.md "Go back")" </dev/null
    assert_stopped node-1
    as_ops "$(block doc/moving.md "Go back") --yes" </dev/null

    await_order 10.0.0.1
    assert_all_orders node-1
    assert_equal "$(list_balancer_calls)" "drain,10.0.0.1,active resume,10.0.0.1,active"
    # A timer at once makes up for the run that it has missed, so the database must be there first.
    on node-1 systemctl show --property ActiveEnterTimestampMonotonic --value postgresql@17-main cx-backup-services.timer | jq -se '0 < .[0] and .[0] < .[1]'
    assert_equal "$(jq -r 'select(.path == "/page").body | select(.title | contains("this is a test") | not).status' "$HOOKED/received" | uniq | xargs)" \
        "firing resolved" # a page is sent again if the reboot has come before it was noted
    run -65 type_at_new_server Finish "s/CODE/$(<"$BATS_FILE_TMPDIR/code")/"
    assert_stopped node-2
}

@test "move: through the pipe, the new server gets every order, and nothing that was removed meanwhile" {
    : >"$HOOKED/received"
    on node-1 bash -ec 'rm -r /srv/orders/drafts/of-may /etc/sudoers.d/leaver; userdel --remove leaver; gpasswd --delete demoted adm; : >/root/.ssh/authorized_keys'
    on node-2 touch /srv/orders/drafts/made-here
    on node-2 findmnt --options ro /snap/core/1
    on node-2 runuser -u orders -- bash -ec 'rm -r /srv/orders/files; ln -s /mnt /srv/orders/files'
    start_orders
    start_daemon reach nsenter --target "$(<"$MACHINES/network.pid")" --net bash -c \
        'while sleep 0.1; do timeout 0.3 bash -c ": </dev/tcp/10.0.0.1/5432" && echo "$EPOCHREALTIME"; done'

    start_visitor http://10.0.0.1
    book=$visits await_order 10.0.0.1

    move_through_pipe "$(<"$BATS_FILE_TMPDIR/forward-options")"

    validate_result "$output"
    assert_json '.missing == [] and .addresses == ["10.0.0.2"] and any(.stays_behind[]; .what | test("/srv/downloads"))' true
    await_order 10.0.0.2
    assert_all_orders node-2
    book=$visits await_order 10.0.0.1
    book=$visits assert_all_orders node-2
    assert_equal "$(list_balancer_calls)" "drain,10.0.0.1,active resume,10.0.0.2,active"
    LOGIN=ops as_admin true </dev/null
    on node-2 systemctl show --property ActiveEnterTimestampMonotonic --value guard postgresql@17-main | jq -se '0 < .[0] and .[0] < .[1]'
    assert_equal "$(on node-2 ls /srv/orders/drafts | xargs)" "kept made-here"
    assert_equal "$(on node-2 bash -c 'readlink /srv/orders/files.new-host; ls -A /mnt')" /mnt
    run ! on node-2 id leaver
    assert_equal "$(on node-2 bash -c 'id -nG demoted; ls /etc/sudoers.d/leaver; grep revoked /root/.ssh/authorized_keys' 2>/dev/null)" demoted
    # Another host could reach the database, but not during its dump.
    jq -se --arg last "$(grep -E '^[0-9.]+$' "$BATS_TEST_TMPDIR/reach.log" | tail -n 1)" \
        'first(.[] | select(.step == "save_databases")).time | (.[:19] + "Z" | fromdate) + (.[19:23] | "0" + . | tonumber) > ($last | tonumber)' "$BATS_FILE_TMPDIR/hand-over"
    wait_until 90 has_tick_of 10.0.0.2
    assert_quiet_move
    assert_stopped node-1
}

order_at() { # MACHINE ADDRESS
    on "$1" curl -fsS --noproxy '*' --max-time 10 "http://$2/${EPOCHREALTIME/./}"
}

has_banned() { # ADDRESSES
    [[ $(on node-2 fail2ban-client get front banip) == "$1" ]]
}

@test "move: the old server passes visitors on until it is told to stop, also after a reboot, and fail2ban does not ban it" {
    on node-2 bash -c 'printf "$(date +%FT%T) wrong password from %s\n" 10.0.0.1 192.0.2.5 192.0.2.66 >>/srv/logins'
    wait_until 60 has_banned 192.0.2.66
    reboot_machine node-1
    run -69 as_ops 'sudo caxton status' </dev/null
    assert_output --regexp "passed on to 10.0.0.2. The last one came at $(date -u +%Y)-.* --end-forwarding"
    order_at node-9 10.0.0.1
    order_at node-1 '[::1]'

    as_ops "$(block doc/moving.md "Pass visitors on")" </dev/null

    run -7 order_at node-9 10.0.0.1
    run -69 as_ops 'sudo caxton move --hand-over --yes --forward-to 10.0.0.2' </dev/null # only the office reaches ssh there
    as_ops "sudo caxton move --hand-over --yes $(<"$BATS_FILE_TMPDIR/forward-options")" </dev/null
    order_at node-9 10.0.0.1
}

@test "move: the owner's certificate that bootstrap left on the old server is refused by the new one" {
    local ask='curl -fsk --noproxy "*" -o /dev/null --cert "$0/operator.crt" --key "$0/operator.key" https://127.0.0.1:8080/api/v1/node'
    as_user node-1 'tar -c -C ~/.config caxton' | on node-2 tar -x -C /tmp
    on node-2 bash -c "$ask" /home/admin/.config/caxton
    run ! on node-2 bash -c "$ask" /tmp/caxton
    output=$(tail -n 1 "$BATS_FILE_TMPDIR/recovery")
    assert_json '[(.revoked_owners | length), .other_owners]' '[1,[]]'
}

@test "move: a finished one can't be undone, and the new server is healthy and can be recovered" {
    run -73 as_ops 'sudo caxton move --undo --yes' </dev/null
    assert_stopped node-1
    wait_until 90 on node-1 test ! -e /etc/systemd/system/cx-hand-over.timer
    on node-1 test ! -e /etc/caxton/ca/ca.key -a ! -e /etc/caxton/backup/identity.txt
    as_admin 'sudo caxton backup now && sudo caxton backup drill' </dev/null >&2
    wait_until 120 is_healthy
    assert_quiet_move
}
