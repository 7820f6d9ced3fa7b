#!/usr/bin/env bats
# The blocks of the guides that no other journey types, and the blocks that they build on, in the order of the index on the
# tutorial's cluster. The last tests find their work still in force. test/guide-blocks.py checks that no block is forgotten.
# The tier ci lacks most other journeys, so the guides that protect data and tell of failures are typed whole.
# node-8 is a spare, and node-9 the SFTP server.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of journey.bash and of bats

load ansible
load compose
load guides

# The machines share their CPUs with other tests, so an alert may fire at any time.
may_say_no='s/ *#.*//; /caxton alerts/s/$/ || [ $? = 1 ]/'

setup_file() {
    export SOURCE=$BATS_FILE_TMPDIR/source SERVED=$BATS_FILE_TMPDIR/served STORAGE
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "Debian 12 has no docker compose"
    need git ansible-playbook socat
    begin_journey 3
    start_hook
    start_mirror
    new_machines --empty node-9
    on node-9 bash -ec 'useradd --create-home --password "*" backups && systemctl start ssh'
    STORAGE="s/backup.example.org/10.0.0.9/; s|ssh-ed25519 AAAA…|$(on node-9 cat /etc/ssh/ssh_host_ed25519_key.pub)|"
    git init -q -b main "$SOURCE"
    git init -q -b main --bare "$SERVED/shop.git"
    start_outside files /usr/bin/python3 "$CX_ROOT/test/hosts/downloads.py" 10.0.0.254 8080 "$SERVED"
    prepare_hosts node-{1,2,3}
    on node-1 bash -ec 'systemctl enable --quiet --now postgresql; install -D -m 644 /dev/stdin /srv/files/note <<<precious
        runuser -u postgres -- createdb shop'
    sql node-1 'CREATE TABLE orders AS SELECT generate_series(1, 1000)'
    make_cluster 3
    as_user node-1 "umask 077; echo $HOOK/page >notify.url; echo $HOOK/beat >heartbeat.url; echo 'correct horse' >passphrase
        ssh-keygen -q -t ed25519 -N '' -f first-key; cat first-key.pub" | allow_key
    follow node-1 doc/first-cluster.md "In a script" 1 "$STORAGE; s/backup-key/first-key/; s|--kit|--no-rest-of-host --path /srv/files &|" >&2
    assert_nothing_undone
}

# ---- the guides

@test "guides: settings" {
    follow node-1 doc/settings.md "Keep the settings in git"
    follow node-1 doc/settings.md "Check it"
    assert_nothing_undone
}

@test "guides: services" {
    release 1.0
    install -D "$SOURCE/serve" "$MACHINES/node-1/srv/shop/serve"
    on node-1 bash -ec 'echo open >/srv/shop/index.html
        printf "%s\n" [Service] User=www-data ExecStart=/srv/shop/serve [Install] WantedBy=multi-user.target >/etc/systemd/system/shop.service
        systemctl enable --quiet --now shop'
    wait_until 30 visit http://10.0.0.1:3000/
    follow node-1 doc/services.md "Describe a service"
    follow node-1 doc/services.md "Watch work that cx does not start"
    wait_until 90 follow node-1 doc/services.md "Check it"
    assert_nothing_undone
}

@test "guides: hosts" {
    follow node-1 doc/hosts.md "Switch something off"
    on node-1 cx-config policy health | grep /srv/scratch
    assert_nothing_undone
}

@test "guides: alerts" {
    follow node-1 doc/alerts.md "Who is notified"
    follow node-1 doc/alerts.md "When all hosts are down" 1 "s,https://hc-ping.com,$HOOK,"
    follow node-1 doc/alerts.md "List, silence and acknowledge alerts" 1 "$may_say_no"
    follow node-1 doc/alerts.md "Change an alert"
    follow node-1 doc/alerts.md "Check it"
    assert_nothing_undone
}

@test "guides: receivers, with the recipe for ntfy" {
    sed -n '/^### ntfy/,/^```$/p' "$CX_ROOT/doc/receivers.md" | sed '1,/^```yaml/d; $d' | as_user node-1 'sudo caxton edit alerts --merge -'
    as_user node-1 'sudo caxton alerts test page_oncall'
    assert_nothing_undone page_oncall.type
}

@test "guides: dashboard" {
    on node-1 bash -ec 'mkdir -p /etc/letsencrypt/live/ops.example.com && cd "$_"
        openssl req -x509 -newkey ed25519 -nodes -subj /CN=ops.example.com -keyout privkey.pem -out fullchain.pem
        systemctl enable --quiet --now nginx'
    follow node-1 doc/dashboard.md "From a phone" 1
    follow node-1 doc/dashboard.md "From a phone" 2 's/passwd -6/& sesame/'
    follow node-1 doc/dashboard.md "From a phone" 3
    follow node-1 doc/dashboard.md "From a phone" 4
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: whole-host" {
    local small='s|$| --leave-out /usr,/srv/debs|' # these machines have no sources, so all their packages would be saved
    follow node-1 doc/whole-host.md "Turn it on" 1 "/setup/$small"
    on node-1 mkdir /srv/downloads
    follow node-1 doc/whole-host.md "Leave something out"
    follow node-1 doc/whole-host.md "Check it"
    as_user node-1 'sudo caxton setup --yes --no-rest-of-host' # servers.bash has its recovery
    assert_nothing_undone
}

@test "guides: backups" {
    local before
    before=$(date -u +%FT%TZ) # these hosts had no yesterday
    follow node-1 doc/backups.md "Choose what is saved"
    follow node-1 doc/backups.md "Back up now"
    follow node-1 doc/backups.md "Keep backups for longer"
    follow node-1 doc/backups.md "See what has changed" 1 "s/yesterday/$before/"
    on node-1 rm /srv/shop/index.html
    follow node-1 doc/backups.md "Restore a file"
    on node-1 grep -x open /srv/shop/index.html
    on node-1 rm /srv/shop/index.html
    follow node-1 doc/backups.md "Restore a service"
    on node-1 grep -x open /srv/shop/index.html
    follow node-1 doc/backups.md "Restore the node"
    follow node-1 doc/backups.md "Check it"
    assert_nothing_undone keep.monthly
}

@test "guides: backup-storage" {
    local key
    key=$(follow node-1 doc/backup-storage.md "An SFTP server" 1)
    allow_key <<<"$key"
    follow node-1 doc/backup-storage.md "An SFTP server" 2 "$STORAGE"
    renew_kit
    assert_nothing_undone backup.destinations
}

@test "guides: applications" {
    on node-1 systemctl enable --quiet --now redis-server docker
    follow node-1 doc/whole-host.md "Find what runs"
    on node-1 docker volume create cache
    follow node-1 doc/whole-host.md "Data in no backup"
    assert_nothing_undone
}

@test "guides: databases" {
    follow node-1 doc/databases.md "The database of one application"
    follow node-1 doc/databases.md "Check it"
    sql node-1 'DROP TABLE orders'
    follow node-1 doc/databases.md Restore
    assert_equal "$(sql node-1 'TABLE orders ORDER BY 1')" "$(seq 1000)"
    assert_nothing_undone
}

@test "guides: compose" {
    import_web node-1
    on node-1 bash -ec 'install -D -m 644 /dev/stdin /srv/photos/compose.yaml; cd /srv/photos; mkdir www; echo cat >www/index.html
        timeout 120 docker compose up --detach' <<<'services: {web: {image: shop/front, command: [httpd, -f, -p, "8000", -h, /www],
            restart: unless-stopped, ports: ["8081:8000"], volumes: ["./www:/www"]}}'
    follow node-1 doc/compose.md "Add a project"
    follow node-1 doc/compose.md "Stop, start and logs"
    as_user node-1 'sudo caxton backup run; sudo rm /srv/photos/www/index.html'
    follow node-1 doc/compose.md Restore
    assert_nothing_undone
}

@test "guides: disaster-recovery" {
    power_off node-2
    wait_until 120 says "cluster members --status failed" '.count == 1'
    new_machines node-2
    prepare_hosts node-2
    hand_over node-2 recovery-kit.age passphrase
    follow node-2 doc/disaster-recovery.md "The one command" 1 "$passphrase_from_file"
    assert_nothing_undone
}

@test "guides: rehearsal" {
    new_machines node-8
    give_sources node-8
    hand_over node-8 recovery-kit.age passphrase
    follow node-8 doc/reference/rehearsals.md "The command for a spare host" 1 "$passphrase_from_file"
    power_off node-8
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: deploy, to two hosts without a load balancer" {
    follow node-1 doc/deploy.md "Describe the service" 1 's/, node-3//; /haproxy/d'
    follow node-1 doc/deploy.md "Describe the service" 2
    follow node-1 doc/deploy.md "From git" 1 s,https://git.example.com,http://10.0.0.254:8080,
    follow node-1 doc/deploy.md "From git" 2 's/ node-3//'
    wait_until 30 is_serving 1.0
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: rolling; only node-2 reboots" {
    local before
    follow node-1 doc/rolling.md "Restart a service, or run a command"
    release 2.0
    follow node-1 doc/rolling.md "Upgrade a service" 1 '/--to/s/$/ --canary-duration 2s --batch-delay 0s/'
    is_serving 2.0
    follow node-1 doc/rolling.md "Upgrade a service" 2
    is_serving 1.0

    before=$(<"$MACHINES/node-2.pid")
    follow node-1 doc/rolling.md "Reboot the web servers" 1 's/nginx/shop --nodes node-2/'
    has_rebooted node-2 "$before"
    put_off_timers node-2
    on node-2 systemctl daemon-reload
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: jobs" {
    on_all "printf '%s\n' '#!/bin/sh' 'curl -fsS -d \"\$(id -un) \$1\" $HOOK/import' | install /dev/stdin /usr/local/bin/import"
    follow node-1 doc/jobs.md "Describe a job"
    follow node-1 doc/jobs.md "Check it"
    follow node-1 doc/jobs.md "Choose what wakes you"
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: agents" {
    follow node-1 doc/agents/agents.md "A work queue for a script"
    follow node-1 doc/agents/agents.md "Send for later, and cancel"
    follow node-1 doc/agents/agents.md "Check it"
    follow node-1 doc/agents/agents.md "What can go wrong"
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: operators" {
    follow node-1 doc/first-cluster.md "Check it"
}

# bats test_tags=long
@test "guides: certificates, for a shop that also sends messages" {
    local name
    as_user node-1 'sudo caxton edit services/shop --merge -' <<<'certificate: {sends_to: [webhooks]}'
    follow node-1 doc/certificates.md "A certificate for a service" 1
    follow node-1 doc/certificates.md "A certificate for a service" 2
    hand_over node-2 token
    for name in node-{1,2}; do
        follow "$name" doc/certificates.md "A certificate for a service" 3
    done
    follow node-1 doc/certificates.md "Check it"
    assert_nothing_undone
}

# bats test_tags=long
@test "guides: ansible, for a cluster that was made by hand" {
    local name
    for name in node-{1,2}; do as_user "$name" 'sudo caxton backup now' >&2; done # the play's drill asks for the files of the later guides
    begin_controller
    start_sshd node-{1,2,3}
    control "$(block doc/ansible.md "The first run" 2 | sed 's/web-/node-/; /passphrase/d; /^END/q')"
    as_user node-1 'caxton config pull settings >&2; tar -c settings' | tar -x --no-same-owner -C "$CLUSTER"
    play
    assert_success
    assert_nothing_undone
}

# ---- at the end

# bats test_tags=long
@test "in force: all hosts use the settings and have the timer for backups, and the job and the agent run" {
    says "config status" '[.hosts[] | select(.state == "applied" and .overrides == [])] | length == 3'
    on_all 'systemctl is-active cx-backup.timer'
    : >"$HOOKED/received"
    as_user node-2 'timeout 120 sudo caxton jobs start shop.import'
    has_received /import 'www-data --all'
    says "queue send --to resize --text last.jpg --wait 30s" '.reply == "resized last.jpg"'
}

# bats test_tags=long
@test "in force: a new backup of the shop has its files and rows, and every host is recoverable" {
    assert_equal "$(<"$MACHINES/node-1/srv/files/note") $(visit http://10.0.0.1:8081/)" "precious cat"
    sql node-1 'INSERT INTO orders VALUES (424242)'
    on node-9 touch /run/before
    as_user node-1 'echo last | sudo tee /srv/shop/last{,.tmp}; sudo caxton backup create --service shop --wait 2m
        sudo caxton restore --service shop --target /var/tmp/last'
    on node-9 find /home/backups/caxton -name 'manifest.json*' -newer /run/before | grep .
    on node-1 bash -ec 'cd /var/tmp/last; grep -x 424242 shop.sql; grep last srv/shop/last; test ! -e srv/shop/last.tmp'
    wait_until 120 says status '[.checks[] | select(.name == "recoverable").status] == ["ok", "ok", "ok"]'
}

# bats test_tags=long
@test "in force: a broken shop and a stopped container page, with a link to the dashboard; mail and the heartbeat arrive" {
    local dashboard=(--resolve ops.example.com:443:10.0.0.1 https://ops.example.com/cx/api/v1/state
        --cacert "$MACHINES/node-1/etc/letsencrypt/live/ops.example.com/fullchain.pem")
    # An alert of an earlier step that has not ended would not page again.
    wait_until 420 says "alerts --active" 'all(.alerts[]; .name != "service_down")'
    : >"$HOOKED/received"
    rm -f "$MACHINES"/node-*/var/mail/you
    on_all 'touch /run/shop-broken'
    on node-1 docker stop photos-web-1
    as_user node-1 'sudo caxton alerts test send_alert'

    wait_until 180 has_received /page 'FIRING. service_down shop'
    wait_until 180 has_received /page 'FIRING. service_down photos'
    has_received /page https://ops.example.com/cx/
    wait_until 90 has_received /YOUR-CHECK
    wait_until 30 has_mail .
    run -22 visit "${dashboard[@]}"
    visit --user ada:sesame "${dashboard[@]}" | grep -c service_down
}

# bats test_tags=long
@test "in force: the steps for PostgreSQL find its server beside that of the shared store" {
    on node-1 bash -ec 'pg_createcluster "$(ls /usr/lib/postgresql)" cx --port 5433'
    on node-1 /usr/share/cx/services/switch-postgresql resume
}

# bats test_tags=long
@test "in force: the shop's certificate of a host that is removed is revoked, and no other" {
    verify_shop node-2
    as_user node-1 'timeout 600 sudo caxton remove-node node-2 --yes'
    run ! verify_shop node-2
    assert_output --partial "certificate revoked"
    verify_shop node-1
}
