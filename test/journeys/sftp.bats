#!/usr/bin/env bats
# doc/backup-storage.md: node-1 keeps its backups on node-2, a plain server with OpenSSH, in an account without a shell.
# shellcheck disable=SC2016 # scripts for the machines

load journey

page=doc/backup-storage.md

setup_file() {
    begin_journey 1
}

is_recoverable() {
    as_user node-1 'sudo caxton status --json || true' | jq -c '.checks[] | select(.name == "recoverable")' | tee /dev/stderr | jq -e '.status == "ok"'
}

# bats test_tags=long
@test "sftp: the timers back up to a second server, and the kit brings the host back from there" {
    local key
    new_machines --empty node-2
    on node-2 bash -ec 'useradd --create-home --shell /usr/sbin/nologin --password "*" backups
        printf "%s\n" "Match User backups" "ForceCommand internal-sftp" >>/etc/ssh/sshd_config
        systemctl start ssh'
    make_cluster 1
    key=$(follow node-1 "$page" "An SFTP server")
    on node-2 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys <<<"$key"
    key=$(on node-2 cat /etc/ssh/ssh_host_ed25519_key.pub)
    follow node-1 "$page" "An SFTP server" 2 "s/backup.example.org/10.0.0.2/; s|ssh-ed25519 AAAA…|$key|" >&2
    as_user node-1 'sudo install -D -m 644 /dev/stdin /srv/files/note <<<precious
        sudo caxton edit services/files --from - <<<"backup: {paths: [/srv/files]}"' >&2
    follow node-1 doc/reference/recovery.md "The kit" >&2
    as_user node-1 'tar -c recovery-kit.age passphrase' >"$BATS_TEST_TMPDIR/kept.tar"
    on node-1 systemctl start cx-backup.service cx-backup-services.service
    on node-1 systemctl start cx-backup-drill.service
    compgen -G "$MACHINES/node-2/home/backups/caxton/*/node-1/repo.json"
    as_user node-1 'sudo cx-backup records' >&2 # it changes its user before it connects
    wait_until 60 is_recoverable

    power_off node-1
    new_machines node-3
    as_user node-3 'tar -x' <"$BATS_TEST_TMPDIR/kept.tar"
    output=$(follow node-3 doc/disaster-recovery.md "The one command" 1 s/node-2/node-1/ | tail -n 1)
    assert_json '(.detail // .) | [.lost, .missing]' '["cluster",[]]'
    assert_equal "$(<"$MACHINES/node-3/srv/files/note")" precious
}
