#!/usr/bin/env bats
# In 0.3.0 the user caxton had the keys of the backups. Two hosts with backups and a kit are upgraded from it; that user has kept
# copies of all keys. The backups lie in a real S3 server. Today's programs stand in for that release, and the tests lay out its
# keys and its unit.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey

page=doc/disaster-recovery.md

setup_file() {
    begin_journey 2 --empty
    make_stand_in
    install_stand_in node-{1,2}
    S3_ADDRESS=10.0.0.254 outside "$CX_ROOT/test/s3-rgw.sh" start "$BATS_FILE_TMPDIR/s3" 9000 3>&- 4>&- ||
        fail "$(tail "$BATS_FILE_TMPDIR/s3/setup.log")"
}

teardown_file() {
    "$CX_ROOT/test/s3-rgw.sh" stop "$BATS_FILE_TMPDIR/s3"
    [[ -z ${MACHINES-} ]] || end_network
}

# make_stand_in: today's package as 0.3.0. Its `cx-backup keygen` does nothing, so that root neither takes the keys nor sends the CA one.
make_stand_in() {
    local tree=$BATS_FILE_TMPDIR/stand-in
    dpkg-deb --raw-extract "$PACKAGE" "$tree"
    sed -i 's/^Version: .*/Version: 0.3.0/' "$tree/DEBIAN/control"
    mv "$tree/usr/bin/cx-backup" "$tree/usr/libexec"
    install /dev/stdin "$tree/usr/bin/cx-backup" <<'END'
#!/bin/sh
[ "$1" = keygen ] || exec /usr/libexec/cx-backup "$@"
echo '{"changed": false}'
END
    dpkg-deb --root-owner-group -Znone --build "$tree" "$tree.deb" >/dev/null
}

install_stand_in() { # NAME…
    local name
    for name; do
        install -m 644 "$BATS_FILE_TMPDIR/stand-in.deb" "$MACHINES/$name/root/old.deb"
        on "$name" dpkg --install /root/old.deb >&2
    done
}

# give_keys_to_node NAME: those in /root/keys, with the owners that they had in 0.3.0.
give_keys_to_node() {
    on "$1" bash -ec 'cd /root/keys
        install -m 600 -o caxton -g caxton identity.txt naming.key sign.key /etc/caxton/backup
        install -m 644 recipients.txt sign.pub /etc/caxton/backup'
}

# write_old_unit NAME: the text that libexec/schedule of 0.3.0 has for the node's backups.
write_old_unit() {
    wait_until 60 on "$1" systemctl is-active --quiet cx-backup-drill.timer
    on "$1" tee /etc/systemd/system/cx-backup.service >/dev/null <<'END'
# Made by scripts/schedule from the policies of this host. It will be overwritten.
[Unit]
Description=Caxton: backups that the policy says are due
Wants=network-online.target
After=network-online.target cx-node.service
OnSuccess=cx-backup-drill.service
Before=cx-backup-drill.service

[Service]
Type=oneshot
User=caxton
Environment=CX_CONFIG=/etc/caxton/config.yaml
Environment=PATH=/usr/bin:/usr/share/cx/scripts:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
EnvironmentFile=-/etc/default/cx
ExecStart=/usr/bin/cx-backup run --json
TimeoutStartSec=6h
Nice=10
IOSchedulingClass=idle
NoNewPrivileges=yes
RestrictRealtime=yes
LockPersonality=yes
AmbientCapabilities=CAP_DAC_READ_SEARCH
CapabilityBoundingSet=CAP_DAC_READ_SEARCH
LimitCORE=0
END
    on "$1" systemctl daemon-reload
}

# as_node COMMANDS: the user caxton runs them on node-2.
as_node() {
    on node-2 setpriv --reuid caxton --regid caxton --init-groups env -C /var/lib/caxton HOME=/var/lib/caxton bash -ec "$1"
}

write_note() {
    on node-2 install -D -m 600 /dev/stdin /srv/files/note <<<"$1"
}

# run_timers NAME UNIT…: what they start, now.
run_timers() {
    local unit
    for unit in "${@:2}"; do
        on "$1" systemctl is-active --quiet "$unit.timer"
        on "$1" systemctl start "$unit" || fail "$(on "$1" journalctl --lines 20 --unit "$unit")"
    done
}

newest_files() {
    on node-2 cx-backup list --name files --json | jq -r '.backups | max_by(.created_at).id'
}

is_recoverable() {
    as_user node-1 'sudo caxton status --json || true' | jq -c '[.checks[] | select(.name == "recoverable")]' | tee /dev/stderr |
        jq -e 'length == 2 and all(.status == "ok")'
}

@test "upgrade of backups: in 0.3.0 the user caxton reads root's files from a backup" {
    local name
    make_cluster 2
    for name in node-{1,2}; do
        on "$name" /usr/libexec/cx-backup keygen --output /root/keys >&2
        give_keys_to_node "$name"
    done
    write_note old
    as_user node-1 'sudo caxton edit services/files --from - <<<"{hosts: [node-2], backup: {paths: [/srv/files]}}"' >&2
    follow node-1 doc/backup-storage.md "An S3 bucket" 1 's/eu-central-1/us-east-1/; s/YOUR-KEY/testkey/; s/YOUR-SECRET/testsecret/
        s|credentials_file|endpoint: "http://10.0.0.254:9000", path_style: true, &|' >&2
    follow node-1 doc/reference/recovery.md "The kit" >&2
    as_user node-1 'tar -c recovery-kit.age passphrase' >"$BATS_FILE_TMPDIR/kept.tar"
    for name in node-{1,2}; do
        write_old_unit "$name"
        run_timers "$name" cx-backup cx-backup-services
    done
    newest_files >"$BATS_FILE_TMPDIR/old"
    assert_equal "$(as_node 'cx-backup dump --name files /srv/files/note')" old
    as_node 'mkdir agents/.kept && cp /etc/caxton/backup/*.{txt,key,pub} agents/.kept'
}

@test "upgrade of backups: that user reads neither the old nor a new one, root reads both, and the timers work" {
    local name old new drop_in=/etc/systemd/system/cx-backup.service.d/downgraded.conf
    old=$(<"$BATS_FILE_TMPDIR/old")
    # What a downgrade to 0.3.0 has left, and a package without cx-jobs.timer.
    on node-1 install -D -m 644 /dev/stdin "$drop_in" <<<$'[Service]\nUser=root'
    on node-1 systemd-run --unit cx-jobs-interim --on-calendar yearly true
    for name in node-{2,1}; do
        follow "$name" doc/upgrading.md "By hand" >&2
    done
    [[ ! -e $MACHINES/node-1$drop_in ]]
    run ! on node-1 systemctl is-active cx-jobs-interim.timer
    write_note new
    on node-2 cx-backup create --service files --wait 2m >&2
    on node-2 cx-backup create --no-services --wait 2m >&2
    new=$(newest_files)
    for name in node-{1,2}; do
        run_timers "$name" cx-backup cx-backup-services cx-backup-drill cx-renew
        assert_equal "$(on "$name" find /etc/caxton/backup ! -user root)" ""
    done
    wait_until 60 is_recoverable

    assert_equal "$(on node-2 cx-backup dump --name files "$old" /srv/files/note)" old
    assert_equal "$(on node-2 cx-backup dump --name files "$new" /srv/files/note)" new
    for name in "--name files $old /srv/files/note" "--name files $new /srv/files/note" config/config.yaml; do
        run --separate-stderr as_node "cx-backup dump $name"
        assert_failure
        [[ $stderr == *"run this with sudo"* ]]
        run --separate-stderr as_node "cx-backup dump $name --config /etc/caxton/config.yaml"
        assert_error permission
    done
    run --separate-stderr as_node "cx-backup dump --name files $new /srv/files/note --config /etc/caxton/config.yaml --identity agents/.kept/identity.txt"
    assert_error permission
}

@test "upgrade of backups: nothing that this user signs is accepted, and the old kit recovers the host" {
    local forged
    # With the old key, and with a new one that node.key vouches for.
    forged=$(as_node 'echo forged >agents/forged
        cx-backup create --no-services --quiet --type full --sign-key agents/.kept/sign.key --recipients-file agents/.kept/recipients.txt | jq -r .id
        mkdir -p agents/.own/policies
        cp /var/lib/caxton-settings/current/policies/backup.yaml agents/.own/policies
        cp -r /var/lib/caxton-settings/current/secrets agents/.own
        { grep -v "^ca_url:" /etc/caxton/config.yaml; echo "cert_dir: /etc/caxton/certs"; } | awk -F: "!/^cert_dir/ || !seen++" >agents/.own/config.yaml
        export CX_CONFIG=$PWD/agents/.own/config.yaml
        cx-backup keygen --quiet >/dev/null
        # The records come with a note beside the data directory, where only root may write.
        { grep -v "^data_dir:" "$CX_CONFIG"; echo "data_dir: $PWD/agents/.own/data"; } >agents/.own/records.yaml
        cx-backup records --config agents/.own/records.yaml --quiet | jq -e ".destinations[0].proof" >&2
        cx-backup create --no-services --quiet --type full --wait 2m | jq -r .id')
    assert_equal "$(wc -l <<<"$forged")" 2
    for forged in $forged; do
        run ! on node-2 cx-restore run "$forged" --target /root/out
    done

    power_off node-2
    new_machines node-3
    as_user node-3 'tar -x' <"$BATS_FILE_TMPDIR/kept.tar"
    output=$(follow node-3 "$page" "The one command" 1 "$passphrase_from_file" | tail -n 1)
    assert_json '(.detail // .) | [.lost, .node_id, .missing]' '["host","node-2",[]]'
    assert_equal "$(<"$MACHINES/node-3/srv/files/note")" new
    [[ ! -e $MACHINES/node-3/var/lib/caxton/agents/forged ]]
    as_user node-3 'cx-backup kit open recovery-kit.age --passphrase-file passphrase --output kit' >&2
    assert_equal "$(on node-3 cx-backup dump --name files "$(<"$BATS_FILE_TMPDIR/old")" /srv/files/note --identity /home/ops/kit/identity.txt)" old
    assert_equal "$(on node-3 cx-backup records | jq .key_recorded)" true
}

@test "upgrade of backups: an owner replaces the signing key of a host, and keeps its older backups" {
    follow node-1 doc/reference/backups.md Keys >&2
    as_user node-1 'sudo install -D -m 644 /etc/caxton/backup/sign.pub.old-1 /etc/caxton/backup/earlier-keys/old-1.pub'
    run_timers node-1 cx-backup
    on node-1 cx-backup verify --all >&2
    assert_equal "$(on node-1 cx-backup records | jq .key_recorded)" true
}

# begin_endless_backups NAME: as when its timers fire after the drain, and the backups wait for its return. Later runs are as always.
begin_endless_backups() {
    local unit
    for unit in cx-backup{,-services}.service; do
        on "$1" install -D -m 644 /dev/stdin "/run/systemd/system/$unit.d/endless.conf" <<<"[Service]
ExecStartPre=+/bin/sh -c '! mkdir /run/%n.begun 2>/dev/null || exec sleep infinity'"
    done
    on "$1" systemctl daemon-reload
    wait_until 120 on "$1" sh -c 'systemctl start --no-block cx-backup cx-backup-services; ls /run/cx-backup.service.begun /run/cx-backup-services.service.begun'
}

# has_backed_up_as_root NAME: both units have run to their end, and there is a backup with root's key.
has_backed_up_as_root() {
    local key=$MACHINES/$1/etc/caxton/backup/sign.key
    [[ -O $key && $(on "$1" systemctl show --property ActiveState --value cx-backup cx-backup-services | xargs) == "inactive inactive" ]] &&
        on "$1" cx-backup list --json |
        jq -e --arg since "$(date -u -r "$key" +%FT%T.%3NZ)" 'any(.backups[]; .state == "complete" and .created_at >= $since)'
}

# The keys and the backups of this host are those that the real 0.3.0 has made.
@test "upgrade of backups: without the package, too, a backup that is under way starts again as root, and the old ones count" {
    local old
    new_machines --empty node-4
    install_stand_in node-4
    tar -xzf "$CX_ROOT/test/compat/releases/0.3.0/data.tar.gz" -C "$MACHINES/node-4/root" ./keys ./repo
    old=$(basename "$MACHINES"/node-4/root/repo/local/node-1/v2/backups/*-incremental-*)
    on node-4 bash -ec 'mv /root/repo /srv/backups; chown -R caxton: /srv/backups'
    give_keys_to_node node-4
    as_user node-4 'sudo caxton bootstrap --cluster local --node-id node-1; sudo caxton edit backup --from -' >&2 \
        <<<"backup: {destinations: [{type: local, path: /srv/backups}]}"
    write_old_unit node-4
    begin_endless_backups node-4

    on node-4 bash -ec 'mv /usr/libexec/cx-backup /usr/bin; systemctl restart caxton' # as after make install

    wait_until 120 has_backed_up_as_root node-4
    on node-4 cx-restore run "$old" --target /root/back
    assert_no_failed_unit node-4
}
