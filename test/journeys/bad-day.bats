#!/usr/bin/env bats
# One default host is upgraded from the last release, and then has many faults at once. node-9 is its storage, and the hook its ntfy.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
load compose

# add_site HOST NAME PORT [DIRECTIVES]
add_site() {
    on "$1" bash -ec 'echo "127.0.0.1 $0.example.org" >>/etc/hosts
        echo "server { listen 80; server_name $0.example.org; location / { $2 proxy_pass http://127.0.0.1:$1; } }" >/etc/nginx/sites-enabled/$0
        systemctl reload-or-restart nginx' "$2" "$3" "${4-}"
}

build_host() { # NAME
    import_web "$1"
    on "$1" bash -ec 'cd /etc/systemd/system
        echo "10.0.0.254 ntfy.example.org" >>/etc/hosts
        for each in shop:3000 admin:3001 mailer:3002 invoices:3003; do
            printf "%s\n" [Service] "ExecStart=/usr/bin/busybox httpd -f -h /var/www/html -p ${each#*:}" Restart=on-failure \
                [Install] WantedBy=multi-user.target >${each%:*}.service
        done
        echo open >/var/www/html/index.html
        printf "%s\n" [Service] ExecStart=/bin/true >sync.service
        printf "%s\n" [Timer] OnCalendar=hourly [Install] WantedBy=timers.target >sync.timer
        systemctl enable --quiet --now shop admin mailer invoices sync.timer cron ssh nginx postgresql
        docker run -d --network none --restart always --name notes shop/front sleep 99999'
    add_site "$1" shop 3000
    add_site "$1" admin 3001 'auth_basic staff; auth_basic_user_file /dev/null;'
}

# set_up NAME: these machines have no sources of apt, so the rest of the host would have all packages. They share this host's CPUs.
set_up() {
    as_user "$1" "sudo caxton bootstrap >&2; umask 077; echo http://ntfy.example.org:8000/$1 >notify.url; echo 'correct horse' >passphrase
        echo $HOOK/beat >heartbeat.url; ssh-keygen -q -t ed25519 -N '' -f key; cat key.pub" >>"$MACHINES/node-9/home/backups/.ssh/authorized_keys"
    as_user "$1" 'sudo caxton edit alerts --merge -' <<<'alerts: {disabled: [high_cpu_usage, filesystem_full_soon]}'
    as_user "$1" "sudo caxton setup --yes --no-rest-of-host --notify-file notify.url --heartbeat-file heartbeat.url \
        --kit kit.age --passphrase-file passphrase \
        --storage sftp://backups@10.0.0.9/~/$1 --credentials-file key --host-key '$(<"$MACHINES/node-9/etc/ssh/ssh_host_ed25519_key.pub")'" </dev/null
}

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no Docker"
    need_release last
    begin_journey 1 --empty
    new_machines --empty node-9
    on node-9 bash -ec 'useradd --create-home --password "*" backups; mkdir ~backups/.ssh; systemctl start ssh'
    start_hook
    install_package_of "$(release_commit last)" node-1
    { build_host node-1 && set_up node-1; } >&2
}

list_messages() {
    jq -r 'select(.path == "/node-1") | "\(.headers | with_entries(.key |= ascii_downcase) | "\(.priority): \(.title)"): \(.body | gsub("\n"; " "))"' "$HOOKED/received"
}

was_told() { list_messages | grep -E -- "$1"; }

list_unhealthy() {
    { on node-1 caxton status --json || true; } | jq -c '[.checks[] | select(.status != "ok" and .name != "cpu_usage").name] | unique'
}

@test "bad day: the upgrade of a healthy host sends nothing, and leaves it healthy" {
    : >"$HOOKED/received"
    as_user node-1 'sudo dpkg --install cx_new.deb && sudo systemctl restart caxton && sudo caxton backup unsaved'
    wait_until 120 on node-1 jq -e '.units["cron.service"] and .containers.notes' /var/lib/caxton-services/roster.json
    sleep 330 # that nothing happens can only be waited for: each new warning is due by then

    assert_equal "$(list_messages)" ""
    assert_equal "$(list_unhealthy)" '[]'
}

@test "bad day: each of many faults at once is told, and nothing that works is" {
    local fault
    add_site node-1 wiki 3009
    on node-1 bash -ec 'systemctl stop ssh sync.timer admin
        systemctl kill cron mailer
        systemctl disable invoices
        docker run -d --network none --restart always --name bot shop/front false
        docker run -d --network none --restart always --health-cmd false --health-interval 5s --name vault shop/front sleep 99999
        systemctl start cx-backup-services.service'

    for fault in '^high: admin.example.org' wiki.example.org {ssh,cron,mailer,invoices,admin}.service sync.timer '\bbot\b' '\bvault\b'; do
        wait_until 600 was_told "$fault" || fail "$(list_messages)"
    done
    run ! was_told 'shop[.]|postgresql|nginx is|\bnotes\b'
}
