#!/usr/bin/env bats
# All guides of doc/README.md, typed in its order on the tutorial's cluster. The last tests find their work still in force.
# The tier ci has those that protect data and tell of failures, and leaves the rest of the host to server-drawn.bats.
# node-4 is HAProxy, node-5 joins and leaves, node-8 is a spare, and node-9 the SFTP server.
# shellcheck disable=SC2016,SC2034,SC2154 # scripts for the machines; variables of guides.bash and of bats

load ansible
load balancer
load compose
load guides

quick='/rolling-upgrade .*--to/s/$/ --canary-duration 2s --batch-delay 0s/'
# The machines share their CPUs with other tests, so an alert may fire at any time.
may_say_no='s/ *#.*//; /caxton alerts/s/$/ || [ $? = 1 ]/'

setup_file() {
    export SOURCE=$BATS_FILE_TMPDIR/source SERVED=$BATS_FILE_TMPDIR/served STORAGE
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "Debian 12 has no docker compose"
    need git ansible-playbook ssh-keygen
    begin_journey 3
    start_hook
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
}

# ---- the guides

@test "guides: settings" {
    begin_guide settings
    typed node-1 "Keep the settings in git"
    typed node-1 "Check it"
    end_guide
}

@test "guides: services" {
    begin_guide services
    release 1.0
    install -D "$SOURCE/serve" "$MACHINES/node-1/srv/shop/serve"
    on node-1 bash -ec 'echo open >/srv/shop/index.html
        printf "%s\n" [Service] User=www-data ExecStart=/srv/shop/serve [Install] WantedBy=multi-user.target >/etc/systemd/system/shop.service
        systemctl enable --quiet --now shop'
    wait_until 30 visit http://10.0.0.1:3000/
    typed node-1 "Describe a service"
    typed node-1 "Watch work that cx does not start"
    wait_until 90 typed node-1 "Check it"
    end_guide
}

@test "guides: hosts" {
    begin_guide hosts
    typed node-1 "Switch something off"
    on node-1 cx-config policy health | grep /srv/scratch
    end_guide
}

@test "guides: alerts" {
    begin_guide alerts
    typed node-1 "Who is notified"
    typed node-1 "When all hosts are down" 1 "s,https://hc-ping.com,$HOOK,"
    typed node-1 "List, silence and acknowledge alerts" 1 "$may_say_no"
    typed node-1 "Change an alert"
    typed node-1 "Check it"
    end_guide
}

@test "guides: receivers, with the recipe for ntfy" {
    begin_guide receivers
    sed -n '/^### ntfy/,/^```$/p' "$CX_ROOT/doc/receivers.md" | sed '1,/^```yaml/d; $d' | as_user node-1 'sudo caxton edit alerts --merge -'
    as_user node-1 'sudo caxton alerts test page_oncall'
    end_guide page_oncall.type
}

@test "guides: dashboard" {
    begin_guide dashboard
    on node-1 bash -ec 'mkdir -p /etc/letsencrypt/live/ops.example.com && cd "$_"
        openssl req -x509 -newkey ed25519 -nodes -subj /CN=ops.example.com -keyout privkey.pem -out fullchain.pem
        systemctl enable --quiet --now nginx'
    typed node-1 "From a phone" 1
    typed node-1 "From a phone" 2 's/passwd -6/& sesame/'
    typed node-1 "From a phone" 3
    typed node-1 "From a phone" 4
    end_guide
}

# bats test_tags=long
@test "guides: whole-host" {
    local small='s|$| --leave-out /usr,/srv/debs|' # these machines have no sources, so all their packages would be saved
    begin_guide whole-host
    typed node-1 "Turn it on" 1 "/setup/$small"
    on node-1 mkdir /srv/downloads
    typed node-1 "Leave something out"
    leave_out "Take a file out of the storage" 1 "backup-kit-alone.bats types it"
    typed node-1 "Check it"
    as_user node-1 'sudo caxton setup --yes --no-rest-of-host' # servers.bash has its recovery
    end_guide
}

@test "guides: backups" {
    local heading before
    before=$(date -u +%FT%TZ) # these hosts had no yesterday
    begin_guide backups
    typed node-1 "Choose what is saved"
    typed node-1 "Back up now"
    leave_out "Back up more often" 1 "the other guides count on hourly backups; frequent.bats types it"
    typed node-1 "Keep backups for longer"
    typed node-1 "See what has changed" 1 "s/yesterday/$before/"
    for heading in "Restore a file" "Restore a service"; do
        on node-1 rm /srv/shop/index.html
        typed node-1 "$heading"
        on node-1 grep -x open /srv/shop/index.html
    done
    typed node-1 "Restore the node"
    typed node-1 "Check it"
    end_guide
}

@test "guides: backup-storage" {
    local heading key
    begin_guide backup-storage
    key=$(typed node-1 "An SFTP server" 1)
    allow_key <<<"$key"
    typed node-1 "An SFTP server" 2 "$STORAGE"
    renew_kit
    for heading in "An S3 bucket" "A network mount" "Make the bucket" "After a break-in" "Put the backups back"; do
        leave_out "$heading" 1 "an alternative to SFTP"
    done
    end_guide backup.destinations
}

@test "guides: applications" {
    begin_guide applications
    on node-1 systemctl enable --quiet --now redis-server docker
    typed node-1 "Find what runs"
    on node-1 docker volume create cache
    typed node-1 "Data in no backup"
    end_guide
}

@test "guides: databases" {
    begin_guide databases
    typed node-1 "The database of one application"
    leave_out "Get one database back" 1 "two services have dumps here; databases.bats and compose.bats run it"
    typed node-1 "Check it"
    sql node-1 'DROP TABLE orders'
    typed node-1 Restore
    assert_equal "$(sql node-1 'TABLE orders ORDER BY 1')" "$(seq 1000)"
    end_guide
}

@test "guides: compose" {
    begin_guide compose
    import_web node-1
    on node-1 bash -ec 'install -D -m 644 /dev/stdin /srv/photos/compose.yaml; cd /srv/photos; mkdir www; echo cat >www/index.html
        timeout 120 docker compose up --detach' <<<'services: {web: {image: shop/front, command: [httpd, -f, -p, "8000", -h, /www],
            restart: unless-stopped, ports: ["8081:8000"], volumes: ["./www:/www"]}}'
    typed node-1 "Add a project"
    typed node-1 "Stop, start and logs"
    as_user node-1 'sudo caxton backup run; sudo rm /srv/photos/www/index.html'
    typed node-1 Restore
    end_guide
}

@test "guides: disaster-recovery" {
    begin_guide disaster-recovery
    power_off node-2
    wait_until 120 says "cluster members --status failed" '.count == 1'
    new_machines node-2
    prepare_hosts node-2
    hand_over node-2 recovery-kit.age passphrase
    typed node-2 "The one command" 1 "$passphrase_from_file"
    leave_out "Get one file with only the kit" 1 "backup-kit-alone.bats runs these commands"
    leave_out "Take over from a lost host" 1 "only for a cluster without a majority"
    end_guide
}

@test "guides: rehearsal" {
    begin_guide rehearsal
    new_machines node-8
    hand_over node-8 recovery-kit.age passphrase
    typed node-8 "The command" 1 "$passphrase_from_file"
    power_off node-8
    end_guide
}

# bats test_tags=long
@test "guides: deploy" {
    begin_guide deploy
    start_balancer shop:3000 web:80
    typed node-1 "Describe the service" 1
    typed node-1 "Describe the service" 2
    typed node-1 "From git" 1 s,https://git.example.com,http://10.0.0.254:8080,
    typed node-1 "From git" 2
    assert_serving 1.0
    release 1.1
    typed node-1 "From git" 3 "$quick"
    assert_serving 1.1
    leave_out "From a tarball" 1 "an alternative to git"
    leave_out "From a container image" 1 "an alternative to git"
    leave_out "From a container image" 2 "an alternative to git"
    typed node-1 "Check it"
    end_guide
}

# bats test_tags=long
@test "guides: rolling, for the shop" {
    begin_guide rolling
    typed node-1 "Restart a service, or run a command"
    release 2.0
    typed node-1 "Upgrade a service" 1 "$quick"
    assert_serving 2.0
    typed node-1 "Upgrade a service" 2
    assert_serving 1.1
}

# bats test_tags=long
@test "guides: rolling, for nginx and PostgreSQL" {
    local name before
    begin_guide rolling
    on_all 'systemctl enable --quiet --now nginx'
    typed node-1 "Upgrade nginx behind HAProxy" 1
    typed node-1 "Upgrade nginx behind HAProxy" 2 "$quick"

    # A machine can't end while a process of it has its parent outside.
    before=$(<"$MACHINES/node-1.pid")
    on node-1 systemd-run --quiet --uid ops --property StandardOutput=append:/var/log/typed bash -ec "$(take_block "Reboot the web servers")"
    wait_until 500 has_rebooted node-1 "$before" || fail "$(tail "$MACHINES/node-1/var/log/typed")"
    wait_until 60 on node-1 cx-lock list
    as_user node-1 'timeout 300 sudo caxton rolling-run --resume'
    for name in node-{1,2,3}; do
        put_off_timers "$name"
        on "$name" systemctl daemon-reload
    done

    start_standby
    typed node-1 "Restart PostgreSQL and its standby" 1
    typed node-1 "Restart PostgreSQL and its standby" 2
    leave_out "Take over a run" 1 "only after the host of a run has died"
    leave_out "Take over a run" 2 "only after the host of a run has died"
    end_guide
}

# bats test_tags=long
@test "guides: patching" {
    begin_guide patching
    typed node-1 "Turn it on"
    typed node-1 "Check it"
    leave_out "When a turn fails" 1 "no turn has failed"
    leave_out "When a turn fails" 2 "no turn has failed"
    leave_out "Take an update back" 1 "no turn has replaced a package"
    end_guide
}

# bats test_tags=long
@test "guides: jobs" {
    begin_guide jobs
    on_all "printf '%s\n' '#!/bin/sh' 'curl -fsS -d \"\$(id -un) \$1\" $HOOK/import' | install /dev/stdin /usr/local/bin/import"
    typed node-1 "Describe a job"
    typed node-1 "Check it"
    typed node-1 "Choose what wakes you"
    typed node-1 "Pause and stop"
    end_guide
}

# bats test_tags=long
@test "guides: agents" {
    begin_guide agents/agents
    typed node-1 "A work queue for a script"
    typed node-1 "Background jobs" 1 "s,https://example.com,$HOOK,"
    typed node-1 "Send for later, and cancel"
    typed node-1 "Check it"
    typed node-1 "What can go wrong"
    end_guide
}

# bats test_tags=long
@test "guides: sending" {
    local way
    begin_guide agents/sending
    typed node-1 "Ask for the certificate"
    typed node-1 "Approve it" 1
    certify_shop "Approve it" 2
    for way in caxton curl Python; do
        typed node-2 "With $way" 1 "s,https://example.com,$HOOK,"
    done
    end_guide
}

# bats test_tags=long
@test "guides: shared-store" {
    local name preamble
    begin_guide agents/shared-store
    preamble=$(take_block "Set it up" 1)
    for name in node-{1,2}; do typed "$name" "Set it up" 2; done
    typed node-1 "Set it up" 3
    hand_over node-2 cx.password replica.password token
    hand_over node-3 cx.password
    for name in node-{1,2}; do typed "$name" "Set it up" 4; done
    typed node-1 "Set it up" 5
    typed node-2 "The standby" 1
    typed node-1 "The standby" 2
    for name in node-{1,2,3}; do typed "$name" "The nodes"; done
    wait_until 60 says "node status" '.store.state == "on two hosts"'
    leave_out "The primary is lost" 1 "the primary lives"
    end_guide
}

# bats test_tags=long
@test "guides: operators; the host that is removed is the new one" {
    begin_guide operators
    typed node-1 "Add a person"
    typed node-1 "Remove a person"
    typed node-1 "Look at all hosts at once"
    new_machines node-5
    typed node-1 "Another host" | jq -r .token | as_user node-5 'timeout 300 sudo caxton bootstrap --token-file -'
    hand_over node-5 cx.password
    as_user node-5 "$(block doc/agents/shared-store.md "Set it up" && block doc/agents/shared-store.md "The nodes")"
    on node-5 install -D -m 644 /dev/stdin /etc/caxton/services/shop.yaml <<<'certificate: {sends_to: [webhooks], reload: ["true"]}'
    as_user node-1 'sudo caxton security token create --service shop --sends-to webhooks' | jq -r .token |
        as_user node-5 'sudo caxton security certify shop --token-file -'
    typed node-1 "Remove a node" 1 s/node-3/node-5/
    run ! verify_sender node-5
    assert_output --partial "certificate revoked"
    verify_sender node-2
    power_off node-5
    typed node-1 "A new gossip key"
    typed node-1 "Check it"
    end_guide
}

# bats test_tags=long
@test "guides: certificates" {
    begin_guide certificates
    typed node-1 "A certificate for a service" 1
    typed node-1 "A certificate for a service" 2
    certify_shop "A certificate for a service" 3
    typed node-1 "Check it"
    typed node-1 "Replace the CA"
    renew_kit
    copy_certificate node-1 node-2
    typed node-2 "Move the CA"
    end_guide
}

# bats test_tags=long
@test "guides: ansible, for a cluster that exists" {
    begin_guide ansible
    take_block "The first run" 1 # begin_controller types it
    begin_controller
    start_sshd node-{1,2,3}
    control "$(take_block "The first run" 2 's/web-/node-/; /^END/q')"
    as_user node-1 'caxton config pull settings >&2; tar -c settings' | tar -x --no-same-owner -C "$CLUSTER"
    control "$(take_block "The first run" 3)"
    control "$(take_block "The first run" 4)"
    on node-1 rm /srv/files/note
    typed node-1 Backups 1 s/files/files-node-1/
    leave_out "The recovery kit" 1 "this cluster has its kit, and ansible.bats types the block"
    leave_out "Add and remove hosts" 1 "it removes a host of the shop"
    end_guide
}

# bats test_tags=long
@test "guides: pipelines" {
    local number as_root='s/caxton/sudo &/g'
    begin_guide pipelines
    for number in 1 2 3 4; do typed node-1 "Agents and messages" "$number" 's/--to echo/--to resize --text owl.jpg/'; done
    for number in 1 2; do typed node-1 Nodes "$number"; done
    typed node-1 Alerts
    for number in 1 1 2; do typed node-1 Backups "$number" "$as_root"; done
    typed node-2 "Certificates and tokens" 1 "$as_root"
    typed node-1 Scripts
    end_guide
}

# bats test_tags=long
@test "guides: runbooks" {
    begin_guide runbooks
    take_block "Write one" 1 | as_user node-1 'cat >old-uploads'
    typed node-1 "Write one" 2
    typed node-1 "Copy one"
    typed node-1 "Give it to all hosts"
    end_guide
}

# bats test_tags=long
@test "guides: every guide of the index was typed, in its order" {
    diff <(list_guides) "$BATS_FILE_TMPDIR/books/finished"
}

# ---- at the end

# bats test_tags=long
@test "in force: all hosts use the settings, with the timer for patching, the runbook and the shop's certificate" {
    says "config status" '[.hosts[] | select(.state == "applied" and .overrides == [])] | length == 3'
    on_all 'systemctl is-active cx-patch.timer cx-backup.timer | grep -cx active | grep -x 2
        caxton runbook | grep our-disk-full
        openssl verify -CAfile /etc/caxton/certs/ca.crt -verify_hostname shop.internal /etc/shop/tls.crt'
}

# bats test_tags=long
@test "in force: the job runs, and the shop's message reaches its agent through both servers of the store" {
    : >"$HOOKED/received"
    as_user node-3 'timeout 120 sudo caxton jobs start shop.import'
    has_received /import 'www-data --all'
    follow node-3 doc/agents/sending.md "With curl" 1 "s,https://example.com/,$HOOK/last-order,"
    wait_until 30 has_received /last-order
    wait_until 30 on node-2 runuser -u postgres -- sh -c 'pg_dump -p 5433 cx | grep -e last-order -e "$(printf last-order | od -An -tx1 | tr -d " ")"'
    says "queue send --to resize --text last.jpg --wait 30s" '.reply == "resized last.jpg"'
}

# bats test_tags=long
@test "in force: a new backup of the shop has its files and rows, and every host is recoverable" {
    assert_equal "$(<"$MACHINES/node-1/srv/files/note") $(visit http://10.0.0.1:8081/)" "precious cat"
    sql node-2 'INSERT INTO orders VALUES (424242)'
    wait_until 30 sql node-1 'SELECT 1 / (count(*) - 1000) FROM orders'
    on node-9 touch /run/before
    as_user node-1 'echo last | sudo tee /srv/shop/last{,.tmp}; sudo caxton backup create --service shop --wait 2m
        sudo caxton restore --service shop --target /var/tmp/last'
    on node-9 find /home/backups/caxton -name 'manifest.json*' -newer /run/before | grep .
    on node-1 bash -ec 'cd /var/tmp/last; grep -x 424242 shop.sql; grep last srv/shop/last; test ! -e srv/shop/last.tmp'
    wait_until 120 says status '[.checks[] | select(.name == "recoverable").status] == ["ok", "ok", "ok"]'
}

# bats test_tags=long
@test "in force: a deploy reaches all hosts, and PostgreSQL changes its primary beside the shared store" {
    release 3.0
    follow node-1 doc/deploy.md "From git" 3 "$quick"
    assert_serving 3.0
    is_balanced web
    as_user node-2 'sudo caxton service drain postgresql; sudo caxton service resume postgresql'
    assert_equal "$(sql node-1 'SELECT pg_is_in_recovery(), count(*) FROM orders')" 'f|1001'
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
