#!/usr/bin/env bats
# A host that saves only directories, and among them /etc and /home, comes back on a bare one.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load servers

setup_file() {
    begin_servers
}

@test "server: /etc and /home are merged, so the new host keeps its disks, its name and its login" {
    new_bare_machine node-1 ops
    install_cx node-1
    on node-1 bash -ec 'install -D -m 644 -o ops /dev/stdin /var/lib/shop/upload <<<precious; echo ours >/etc/shop.conf; echo "# old" >/etc/fstab'
    install -m 600 -o 1000 "$BATS_FILE_TMPDIR/visitor" "$MACHINES/node-1/var/tmp/key"
    make_cluster 1
    as_user node-1 "echo 'correct horse' >/var/tmp/passphrase; chmod 600 /var/tmp/passphrase
        sudo caxton setup --yes --no-rest-of-host --path /var/lib/shop --path /etc --path /home --kit /var/tmp/kit --passphrase-file /var/tmp/passphrase \
            --storage sftp://backups@10.0.0.9/~/caxton --credentials-file /var/tmp/key --host-key '$(on node-9 cat /etc/ssh/ssh_host_ed25519_key.pub)'" >&2
    on node-1 cat /var/tmp/kit >"$BATS_FILE_TMPDIR/kit"
    power_off node-1

    take_new_host
    recover 0 --yes

    assert_equal "$(as_admin 'cat /var/lib/shop/upload /etc/{shop.conf,hostname}; stat -c %U /var/lib/shop/upload /home/ops; sudo id -un' | xargs)" \
        "precious ours node-2 ops ops root"
    run ! on node-2 grep old /etc/fstab
    as_admin 'caxton edit alerts --merge -' <<<'alerts: {disabled: [high_cpu_usage]}'
}
