#!/usr/bin/env bats
# Nobody gains a right by a recovery. Its functions run with the real chage, sshd and ss, in namespaces with a copy of /etc.
# test/journeys/server-drawn.bats has the same in a whole recovery.
# shellcheck disable=SC2016 # scripts for those namespaces
# bats file_tags=default

load common
load backup-host
load recover-host

@test "an account is as locked and as expired as on the lost host, except that of the caller" {
    local hash end kind number=0 secret='$6$salt$old'
    need_host useradd chage
    for hash in '!' '*' "$secret" "!$secret"; do
        for end in "" 1; do
            for kind in new had; do
                number=$((number + 1))
                echo "$kind$number:x:$((41000 + number)):65534::/:/bin/sh" >>kept/work/etc/passwd
                echo "$kind$number:$hash:19000:1:${end:+90}:7:${end:+5}:$end:" >>kept/work/etc/shadow
            done
        done
    done
    cp kept/work/etc/shadow expected
    echo "ada:$secret:19000:0:99999:7::1:" >>kept/work/etc/shadow
    run -0 on_host <<'END'
        useradd --no-log-init ada
        for name in $(grep -o '^had[0-9]*' expected); do useradd --no-log-init --password '$6$salt$new' --expiredate 2200-01-01 "$name"; done
        make_users
        set_passwords
END
    assert_output ""
    assert_equal "$(grep -E '^(new|had)[0-9]+:' host-etc/shadow | sort)" "$(sort expected)"
    assert_equal "$(grep ^ada: host-etc/shadow | cut -d : -f 2,8)" '!:'
    jq -e '.notes[0] | contains("ada")' recovering
}

@test "no name of a user's directory, mount or process forges or breaks the facts of a host" {
    need_host ss python3
    install -d -o nobody log/app
    touch log/app/of-root.log
    mkdir -p log/app/$'x\nlog\037y\037nobody\037nogroup\037644\037/var/log/app/up/marker' log/app/$'"\\\n\377'
    run -0 --separate-stderr on_host <<'END'
        mount -t tmpfs none /var/lib # no packages: they take long
        mount -t tmpfs $'"\n' /var/log/app/$'"\\\n\377'
        python3 -c 'import socket, subprocess, sys
open("/proc/self/comm", "w").write("\ntcp 1 1 1 :x \n")
with socket.create_server(("127.0.0.1", 8000)):
    subprocess.run(sys.argv[1:], check=True)' "$lib/host-facts" look "$PWD/cache"
END
    assert_json '[[.logs[].path], .ports - ["8000/tcp"]]' '[["/var/log/app/of-root.log"],[]]'
}

@test "a log is made anew only in a real directory below /var/log, whatever the backup says" {
    need_host
    mkdir log/app
    ln -s /etc log/app/up
    ln -s /etc/marker log/app/link
    run -0 on_host <<'END'
        for path in app/{a.log,up/marker,link} ../../etc/marker; do make_log "/var/log/$path" nobody root 640 || true; done
        make_log /var/log/app/program root root 4777 || true
END
    assert_equal "$(find log -type f -printf '%p %u %m')" "log/app/a.log nobody 640"
    [[ ! -e host-etc/marker ]]
}

# with_keys <COMMANDS: in a move, in which ada has the key `own` here, and the old host has `stays` and `removed`. $keys is her file.
with_keys() {
    need_host useradd
    echo '{"pending": [], "move_options": {}}' >recovering
    mkdir -p {host-etc,kept/old/etc}/ada/.ssh
    echo own >host-etc/ada/.ssh/authorized_keys
    printf '%s\n' stays removed >kept/old/etc/ada/.ssh/authorized_keys
    run -0 --separate-stderr on_host < <(echo 'useradd --no-log-init --no-create-home --home-dir /etc/ada ada
        chown -R ada /etc/ada; keys=/etc/ada/.ssh/authorized_keys' && cat && echo report_unwritten)
}

@test "ssh keys are added and taken back whatever the modes and owners of their file and directory, which stay" {
    with_keys <<'END'
        for rights in "400 500 ada" "0 0 ada" "444 755 root"; do
            read -r file directory user <<<"$rights"
            chown -R "$user" /etc/ada/.ssh; chmod "$file" $keys; chmod "$directory" /etc/ada/.ssh
            printf '%s\n' stays removed >"$kept/old$keys"
            merge_old_keys
            xargs <$keys
            take_back_keys
            echo stays >"$kept/old$keys"
            merge_old_keys
            echo $(<$keys) $(ls -A /etc/ada/.ssh) $(stat -c %a $keys /etc/ada/.ssh) $(stat -c %U $keys)
            take_back_keys
        done
END
    assert_output "$(printf 'own stays removed\nown stays authorized_keys %s\n' "400 500 ada" "0 0 ada" "444 755 root")"
}

@test "ssh keys are not written through a user's link to another's file, and that path is named" {
    with_keys <<'END'
        install -D -m 644 /dev/null /etc/closed/authorized_keys
        ln -sf /etc/closed/authorized_keys $keys
        merge_old_keys
        rm -r /etc/ada/.ssh; ln -s /etc/closed /etc/ada/.ssh
        merge_old_keys
END
    assert_json .what "file /etc/ada/.ssh/authorized_keys"
    [[ ! -s host-etc/closed/authorized_keys ]]
}

@test "the caller's ~/.ssh stays a link, and gets the old keys behind it" {
    with_keys <<'END'
        mv /etc/ada/{.ssh,dotfiles}; ln -s dotfiles /etc/ada/.ssh
        write_plan {}
        jq -c .aside "$scratch/fates.json"
        merge_old_keys
END
    assert_output '["/etc/ada/.ssh"]'
    assert_equal "$(xargs <host-etc/ada/dotfiles/authorized_keys)" "own stays removed"
}

@test "replaced files on a bind mount of the same disk stay there and are named, and the others are gathered" {
    need_host findmnt
    mkdir -p {snap,srv}/.old
    touch {snap,srv}/.old/a
    run -0 on_host <<'END'
        mount --bind snap snap
        jq -n '{places: [{previous: "\($ENV.PWD)/\("snap", "srv")/.old"}]}' >"$scratch/restore.json"
        keep_replaced
END
    assert_equal "$(find snap srv kept/new -name a | paste -sd " ")" "snap/.old/a kept/new$PWD/srv/a"
    assert_equal "$(jq -r '.previous[]' recovering)" "$PWD/snap/.old"
}

# recover_login key|password [IS_REHEARSAL]: the lost host has refused passwords, and this one's image allows them. Prints what is missing.
recover_login() {
    need_host sshd ssh ssh-keygen useradd
    rm -rf host-etc/ssh host-etc/nologin
    mkdir -p {host-etc,kept/old/etc}/ssh/sshd_config.d
    ssh-keygen -q -t ed25519 -N '' -f host-etc/ssh/ssh_host_ed25519_key
    echo 'Include /etc/ssh/sshd_config.d/*.conf' | tee {host-etc,kept/old/etc}/ssh/sshd_config >/dev/null
    echo 'PasswordAuthentication no' >>kept/old/etc/ssh/sshd_config
    echo 'PasswordAuthentication yes' >host-etc/ssh/sshd_config.d/50-cloud-init.conf
    echo 'PermitRootLogin yes' >host-etc/ssh/sshd_config.d/60-root.conf
    echo /etc/ssh/sshd_config >kept/tried
    mkdir -m 755 host-etc/ada # the trial has a copy of /etc, and so of this home
    if [[ $1 == key ]]; then install -D -m 644 host-etc/ssh/ssh_host_ed25519_key.pub host-etc/ada/.ssh/authorized_keys; fi
    echo "${2:-false}" >is-rehearsal
    run -0 --separate-stderr on_host <<'END'
        option[rehearse]=$(<is-rehearsal)
        useradd --no-log-init --password '$6$salt$new' --home-dir /etc/ada ada
        mkdir /run/sshd
        restore_login
        echo 'MaxAuthTries 3' >/etc/ssh/sshd_config.d/70-later.conf
        restore_login
        report_refusals
        sshd -T | grep -E '^(passwordauthentication|permitrootlogin yes|maxauthtries)' | sort | xargs >in-force
END
}

# bats test_tags=ci
@test "settings that only the new host has do not make sshd allow more than on the lost host" {
    recover_login key
    assert_output ""
    assert_equal "$(<in-force)" "maxauthtries 3 passwordauthentication no"
    assert_equal "$(cd kept/new/etc/ssh/sshd_config.d && echo *)" "50-cloud-init.conf 60-root.conf"
}

# bats test_tags=ci
@test "a rehearsal has no login to keep, so it takes the old settings of sshd although they refuse its caller" {
    recover_login password true
    assert_output ""
    assert_equal "$(<in-force)" "maxauthtries 3 passwordauthentication no"
}

# bats test_tags=ci
@test "a setting of sshd that the caller's login needs stays, and is named as missing" {
    recover_login password
    assert_json .what "file /etc/ssh/sshd_config.d/50-cloud-init.conf"
    assert_equal "$(<in-force)" "maxauthtries 3 passwordauthentication yes"
}

# bats test_tags=ci
@test "no backup has a kit or a passphrase file that a command was given, but a mistyped one stays in it" {
    local name id
    make_host
    id=$(save)
    (umask 077 && echo 'correct horse' | tee src/{kit,check,open,restore,verify,list,dry}.txt >/dev/null)
    cx-backup kit --output kit.age --passphrase-file src/kit.txt --quiet >out
    for name in check open restore verify list dry; do cp kit.age "src/$name.age"; done
    ln -s src link
    cx-backup kit check link/check.age --repo "$repo" --passphrase-file - <src/check.txt >out
    cx-backup kit open src/open.age --passphrase-file src/open.txt --output opened >out
    cx-restore run "$id" --repo "$repo" --target restored --kit src/restore.age --passphrase-file src/restore.txt >out
    cx-restore run "$id" --repo "$repo" --target planned --kit src/dry.age --passphrase-file src/dry.txt --dry-run >out
    for name in verify list; do cx-backup "$name" --repo "$repo" --kit "src/$name.age" --passphrase-file "src/$name.txt" >out; done
    run ! cx-backup kit check src/a --passphrase-file src/dry.txt
    rm src/list.txt
    install -D /dev/null src/list.txt/b

    run -0 cx-backup ls "$(save)" --repo "$repo" --component files
    assert_equal "$(jq -r 'select(.type == "file").path | sub(".*/src/"; "")' <<<"$output" | xargs)" "a dry.age dry.txt list.txt/b"
}
