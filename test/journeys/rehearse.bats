#!/usr/bin/env bats
# doc/reference/rehearsals.md, on a spare host: node-1 lives, node-9 is its SFTP storage, and node-8 is the spare. No backup has the rest of a host.
# The files server-rehearsal-*.bats have a server that rehearses itself, and server-worse.bats a spare with the rest of the host.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load terminal

spare=node-8

# install_shop: it needs a package and an account. It tells the hook its password when it starts, and so does its `load`.
install_shop() {
    on node-1 install -D -m 755 /dev/stdin /srv/shop/call-out <<END
#!/bin/sh
curl -sm 5 -d @/srv/shop/password $HOOK/shop
echo "\$1 on \$(uname -n)" >>/var/lib/called
END
    on node-1 install -m 644 /dev/stdin /etc/systemd/system/shop.service <<END
[Service]
User=shop
ExecStartPre=+/srv/shop/call-out start
ExecStart=/usr/bin/socat TCP-LISTEN:3000,fork /dev/null
[Install]
WantedBy=multi-user.target
END
    on node-1 bash -ec 'useradd --system shop && echo swordfish >/srv/shop/password && systemctl enable --quiet --now shop'
}

# back_up MACHINE SERVICE…: afterwards it leaves the storage alone.
back_up() {
    on "$1" bash -ec 'systemctl stop "cx-backup*.timer"; systemctl start cx-backup cx-backup-services
        cx-backup create --wait 2m; for name; do cx-backup create --service "$name" --wait 2m; done' "$@" >&2
}

setup_file() {
    local key
    need socat
    begin_journey 1
    start_hook
    start_mirror
    new_machines "$spare"
    give_sources "$spare"
    on "$spare" apt-get install -qq -y --no-install-recommends mmdebstrap e2fsprogs >&2 </dev/null
    new_machines --empty node-9
    on node-9 bash -ec 'useradd --create-home --password "*" backups && systemctl start ssh'
    put_off_timers node-1
    make_cluster 1
    follow node-1 doc/backup-storage.md "An SFTP server" | on node-9 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys
    key=$(on node-9 cat /etc/ssh/ssh_host_ed25519_key.pub)
    follow node-1 doc/backup-storage.md "An SFTP server" 2 "s/backup.example.org/10.0.0.9/; s|ssh-ed25519 AAAA…|$key|" >&2
    install_shop
    as_user node-1 'sudo caxton edit services/shop --from -' >&2 <<'END'
unit: shop.service
user: root
ready_within: 20s
checks:
  data: {exec: [sh, -c, "grep -q ^sword /srv/shop/password && test ! -e /srv/shop/broken || exit 2"]}
  called: {exec: [sh, -c, "{ sort -u /var/lib/called; pgrep -axf '/bin/sleep 99d'; } | paste -sd,"]}
jobs:
  bill: {schedule: "* * * * *", run: [sh, -c, "echo job >>/var/lib/called"]}
backup:
  paths: [/srv/shop]
  streams:
    rows: {save: [echo, row], load: [sh, -c, "/srv/shop/call-out load; cat"]}
END
    as_user node-1 'cx-agents deploy --node node-1 -' >&2 <<<'{"id": "clerk", "command": ["/bin/sleep", "99d"]}'
    follow node-1 doc/reference/recovery.md "The kit" >&2
    as_user node-1 'tar -c recovery-kit.age passphrase' | as_user "$spare" 'tar -x'
    wait_until 60 on node-1 pgrep -xf '/bin/sleep 99d'
    back_up node-1 shop
}

teardown_file() {
    [[ ! -d $BATS_FILE_TMPDIR/s3 ]] || "$CX_ROOT/test/s3-rgw.sh" stop "$BATS_FILE_TMPDIR/s3"
    [[ -z ${MACHINES-} ]] || end_network
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR end_daemons
}

print_command() { # NODE
    block doc/reference/rehearsals.md "The command for a spare host" | sed "s/node-2/$1/"
}

# rehearse MACHINE NODE [OPTIONS]: prints the result.
rehearse() {
    as_user "$1" "set -o pipefail; timeout 1500 $(print_command "$2") --passphrase-file - --yes ${3-} <passphrase |
        tail -n 1 | jq -c 'del(.time, .run_id, .phase, .step, .status, .detail)'"
}

# list_files MACHINE DIRECTORY…
list_files() {
    on "$1" find "${@:2}" -printf '%p %T@\n' -type f -exec sha256sum {} + | sort
}

list_spare() {
    list_files "$spare" /etc/{caxton,cron.d} /var/lib/caxton{,-settings} /var/log/caxton /srv /root
    on "$spare" find /etc/systemd/system | sort
    on "$spare" find /var/lib /home /dev/shm -name called -o -name '*.key' -o -path '*/caxton-rehearsal/*' -prune
    on "$spare" pgrep -l '^(cx-|sleep)' || true
}

# is_spare_as_before: a `sleep` of the guards outlasts the command by a moment.
is_spare_as_before() {
    diff "$BATS_FILE_TMPDIR/spare" <(list_spare)
}

@test "a rehearsal restores and checks a living host's service, reaches nobody, and changes neither the storage nor the spare" {
    local before
    on node-1 nft "table ip seen { chain in { type filter hook input priority 0; ip saddr 10.0.0.8 counter; }; }"
    before=$(list_files node-9 /home/backups/caxton)
    list_spare >"$BATS_FILE_TMPDIR/spare"

    run -0 --separate-stderr rehearse "$spare" node-1
    validate_schema recover
    assert_json '[.verdict, .lent_bytes, any(.restored[]; .what == "service shop"), ([.checks[].status] | unique)]' '["came back",0,true,["ok"]]'
    assert_json '[.checks[] | select(.name == "called").message]' '["load on node-8,start on node-8"]'
    assert_equal "$(grep -c swordfish "$HOOKED/received")" 1 # of node-1
    on node-1 nft list table ip seen | grep 'packets 0 '
    assert_equal "$(list_files node-9 /home/backups/caxton)" "$before"
    wait_until 30 is_spare_as_before

    run -73 --separate-stderr rehearse node-1 node-1
}

@test "on a terminal a rehearsal asks for the passphrase, and names a failing check; a host that can't isolate does not try" {
    date -u +%FT%TZ >"$BATS_FILE_TMPDIR/unbroken"
    on node-1 touch /srv/shop/broken
    back_up node-1 shop
    on node-1 rm /srv/shop/broken
    list_spare >"$BATS_FILE_TMPDIR/spare"

    enter "$spare" "$(print_command node-1)"
    reply "passphrase of the kit:" "$(as_user "$spare" 'cat passphrase')"
    reply "[y/N]" y
    await_end 1
    assert_output --partial 'check data of shop'
    refute_output --regexp 'apt install|--give-up|doc/install.md#ports'
    wait_until 30 is_spare_as_before

    on "$spare" mount --bind /bin/false /usr/bin/unshare
    run --separate-stderr rehearse "$spare" node-1
    on "$spare" umount /usr/bin/unshare
    assert_failure 69
    assert_json .verdict "not tried"
    wait_until 30 is_spare_as_before
}

@test "a directory as storage does not change by a dry run, nor by the rehearsal of an earlier time" {
    local before
    on node-9 tar -c -C /home/backups caxton | on "$spare" bash -ec 'mount -t tmpfs disk /mnt && tar -x -C /mnt'
    before=$(list_files "$spare" /mnt)

    run -0 --separate-stderr rehearse "$spare" node-1 "--repo /mnt/caxton --dry-run"
    assert_json '[.verdict, .missing, .lacks, any(.restored[]; .what == "service shop")]' '[null,[],[],true]'
    run -0 --separate-stderr rehearse "$spare" node-1 "--repo /mnt/caxton --data-only --at $(<"$BATS_FILE_TMPDIR/unbroken")"
    assert_json '[.checks[] | select(.name == "called").message]' '["load on node-8,start on node-8"]'
    assert_equal "$(list_files "$spare" /mnt)" "$before"
}

list_bucket() {
    outside curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user testkey:testsecret --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        "http://10.0.0.254:9000/my-backups?list-type=2"
}

# add_second_host: with PostgreSQL, whose backups go to S3.
add_second_host() {
    S3_ADDRESS=10.0.0.254 outside "$CX_ROOT/test/s3-rgw.sh" start "$BATS_FILE_TMPDIR/s3" 9000 3>&- 4>&-
    as_user node-1 'sudo caxton edit services/shop --from -' <<<'{hosts: [node-1], unit: shop.service}'
    follow node-1 doc/backup-storage.md "An S3 bucket" 1 \
        's/--merge/--force &/; s/eu-central-1/us-east-1/; s/YOUR-KEY/testkey/; s/YOUR-SECRET/testsecret/; s|credentials_file|endpoint: "http://10.0.0.254:9000", path_style: true, &|'
    as_user node-1 'sudo cx-backup kit --output recovery-kit.age --from recovery-kit.age --passphrase-file passphrase'
    new_machines node-2
    as_user node-1 'sudo cx-ca token create --node-id node-2' | jq -r .token | as_user node-2 'sudo caxton bootstrap --token-file -'
    on node-2 bash -ec 'systemctl enable --quiet --now postgresql && runuser -u postgres -- psql -c "CREATE TABLE orders AS SELECT 42"'
    as_user node-1 'echo "hosts: [node-2]" | cat - /usr/share/cx/services/postgresql.yaml | sudo caxton edit services/postgresql --from -'
    wait_until 60 on node-2 cx-health run-checks postgresql --once
    back_up node-2 postgresql
    back_up node-1
}

@test "a host without the CA is rehearsed from S3, with PostgreSQL, and the spare then replaces it" {
    local before
    add_second_host >&2
    as_user node-1 'tar -c recovery-kit.age' | as_user "$spare" 'tar -x'
    as_user "$spare" 'umask 077; cat >keys' <<<$'[default]\naws_access_key_id = testkey\naws_secret_access_key = testsecret'
    before=$(list_bucket)

    run -0 --separate-stderr rehearse "$spare" node-2 "--credentials-file keys"
    assert_json '[.checks[] | [.service, .status]] | unique' '[["postgresql","ok"]]'
    assert_equal "$(list_bucket)" "$before"

    power_off node-2
    follow "$spare" doc/disaster-recovery.md "The one command" 1 "$passphrase_from_file" >&2
    assert_equal "$(on "$spare" runuser -u postgres -- psql -XAtc 'TABLE orders')" 42
}
