#!/usr/bin/env bats
# What a recovery repeats of the team's choices, and what it leaves to the new machine. The parts of test/journeys have the same on
# whole servers.
# shellcheck disable=SC2016 # scripts for the namespaces
# bats file_tags=default

load common
load recover-host

@test "the host gets the old name with its domain, also in cloud-init's template, and no name that a backup has made up" {
    need_host
    echo '{"hostname": "shop", "addresses": []}' >facts
    printf '%s\n' '127.0.1.1 shop' '127.0.0.1 localhost' >host-etc/hosts
    install -D /dev/stdin host-etc/cloud/templates/hosts.debian.tmpl <<<$'## template:jinja\n127.0.1.1 {{fqdn}}'
    printf '%s\r\n' '127.0.1.1 shop.example.org shop' '127.0.1.1 blog # ours' | tee kept/{work,old}/etc/hosts
    run -0 on_host <<'END'
        take_name
        merge_old_hosts
        echo '{"hostname": "evil\n10.6.6.6 bank"}' >facts
        echo '{"pending": []}' >recovering
        take_name
        echo "$(hostname --fqdn) $(</etc/hostname)"
END
    assert_output "shop.example.org shop"
    assert_equal "$(paste -sd , host-etc/cloud/templates/hosts.debian.tmpl)" \
        '## template:jinja,127.0.1.1 shop.example.org shop,127.0.1.1 {{fqdn}},127.0.1.1 blog'
}

@test "a line of fstab comes back once, if it needs no old device, hides nothing of the system, and works" {
    need_host
    install -D /dev/null 'log/our files/a'
    : >host-etc/fstab
    cat >kept/old/etc/fstab <<'END'
/var/log/our\040files /var/log/view none bind,ro 0 0
nas:/films /mnt/films nfs noauto 0 0
UUID=0a1b /var/log/disk ext4 noauto 0 2
/dev/sda2 none swap sw 0 0
/no-swapfile none swap sw 0 0
/var/log/gone /var/log/other none bind 0 0
tmpfs /var/log/broken tmpfs size=much 0 0
tmpfs /var/log tmpfs defaults 0 0
tmpfs /etc tmpfs noauto,x-systemd.automount 0 0
END
    run -0 on_host <<<'systemctl() { :; }; restore_fstab; restore_fstab; ls /var/log/view; list_filled_mounts'
    assert_output $'a\n/var/log/view'
    assert_equal "$(<host-etc/fstab)" "$(head -n 2 kept/old/etc/fstab)"
}

@test "a CA stays added or distrusted, and one that only the new package has stays, too" {
    need_host
    printf '%s\n' '!mozilla/bad.crt' mozilla/gone.crt extra/corp.crt >kept/work/etc/ca-certificates.conf
    printf '%s\n' mozilla/{bad,new}.crt >host-etc/ca-certificates.conf
    on_host <<<'quietly() { :; }; choose_authorities; choose_authorities'
    assert_equal "$(LC_ALL=C sort host-etc/ca-certificates.conf | xargs)" '!mozilla/bad.crt extra/corp.crt mozilla/new.crt'
}

@test "a machine keeps its time daemon, unless it has none or the lost host has served the time" {
    need_host
    run -0 on_host <<'END'
        list_installed() { echo "$daemon"; }
        for row in systemd-timesyncd:323 nano:323 systemd-timesyncd:123; do
            daemon=${row%:*}
            echo '{"packages": [{"name": "chrony"}], "ports": ["'"${row#*:}"'/udp"]}' >facts
            echo "$row $(widen_machine && list_absent_packages)"
        done
END
    assert_output $'systemd-timesyncd:323 \nnano:323 chrony\nsystemd-timesyncd:123 chrony'
}

# note_facts: writes `facts` as a backup does. The packages would take long.
note_facts() {
    on_host <<<'mount -t tmpfs none /var/lib; "$lib/host-facts" look "$PWD/cache" >facts'
}

@test "each current log is there again with its owner, group and mode, also one that a package has made" {
    need_host
    mkdir log/{nginx,caxton}
    install -m 660 -g nogroup /dev/null log/worker.log
    install -m 600 -o nobody /dev/null 'log/redis\6379.log'
    install -m 640 -g nogroup /dev/null log/nginx/access.log
    install -m 666 /dev/null log/nginx/linked.log
    touch log/{worker.log.1,worker.log-20270101,app-2027-01-01.log,caxton/lock}
    note_facts
    find log -type f -delete
    install -m 644 /dev/stdin log/nginx/access.log <<<new
    install -m 600 /dev/null secret
    ln secret log/nginx/linked.log

    on_host <<<'make_logs; make_logs'

    run -0 find log -type f -printf '%P %u %g %m %s\n'
    assert_equal "$(sort <<<"$output")" 'nginx/access.log root nogroup 640 4
nginx/linked.log root root 600 0
redis\6379.log nobody root 600 0
worker.log root nogroup 660 0'
}

@test "a host.json of 0.5.0, whose list of logs a user may have forged, makes new logs and changes none" {
    need_host
    install -m 660 -g nogroup /dev/null log/worker.log
    install -m 666 -o nobody /dev/null log/auth.log
    note_facts
    jq 'del(.inventory)' facts >earlier && mv earlier facts
    rm log/*.log
    install -m 600 /dev/null log/auth.log

    on_host <<<make_logs

    assert_equal "$(stat -c '%U %G %a' log/{auth,worker}.log)" $'root root 600\nroot nogroup 660'
}

@test "of more than 1,000 logs, those that are still written are noted" {
    need_host
    touch -d 2020-01-01 log/a{1..1000}.log
    touch log/z.log
    note_facts
    assert_equal "$(jq -c '[(.logs | length), .logs[-1].path]' facts)" '[1000,"/var/log/z.log"]'
}

@test "the stub of systemd-resolved leaves port 53 again, and the other settings for names are named" {
    need_host
    rm -rf host-etc/resolv.conf host-etc/systemd/resolved.conf*
    printf '%s\n' 'nameserver 127.0.0.1' 'nameserver 192.0.2.53' 'search example.org # ours' 'options edns0' >host-etc/resolv.conf
    install -D /dev/stdin host-etc/systemd/resolved.conf.d/ours.conf <<<$'[Resolve]\nDNS=127.0.0.1\n#Cache=no\nDNSStubListener = false'
    note_facts
    rm -r host-etc/systemd/resolved.conf.d
    printf '%s\n' 'nameserver 127.0.0.53' 'search provider.example' >host-etc/resolv.conf

    run -0 on_host <<'END'
        systemctl() { install -D /dev/stdin /run/systemd/resolve/resolv.conf <<<$'nameserver 192.0.2.54\nsearch provider.example'; }
        free_dns_port
        free_dns_port
        grep nameserver /etc/resolv.conf
        mount -t tmpfs none /var/lib
        option[rehearse]=false
        compare_inventories 2>/dev/null
        jq -r '.notes[]' "$scratch/comparison.json"
END

    assert_equal "$(xargs <host-etc/systemd/resolved.conf.d/ours.conf)" '[Resolve] DNSStubListener=no'
    assert_line 'nameserver 192.0.2.54'
    assert_output --regexp 'resolver DNS=127.0.0.1 in /etc/systemd/resolved.conf.d/ours.conf, nameserver 127.0.0.1 in [^,]*, search example.org in [^,]*$'
    refute_output --partial provider.example
}

@test "a name server of the team gets port 53 also where only the new host has systemd-resolved" {
    need_host
    run -0 on_host <<'END'
        systemctl() { :; }
        for facts_text in '{"ports": ["80/tcp"]}' '{"ports": ["53/udp"], "inventory": {"unit": {"systemd-resolved.service": "running"}}}' '{"ports": ["53/udp"]}'; do
            echo "$facts_text" >facts
            echo "-$(find_stub_file)"
        done
END
    assert_output $'-\n-\n-/etc/systemd/resolved.conf.d/no-stub.conf'
}

teardown() {
    chattr -R -ia "$BATS_TEST_TMPDIR"/{host-etc/ours,host-etc/resolv.conf,log} 2>/dev/null || true
}

@test "the flags of chattr come back once nothing is missing, and those of the machine's files are named" {
    need_host chattr
    rm host-etc/resolv.conf
    mkdir host-etc/ours
    touch host-etc/{resolv.conf,ours/{'locked file',linked,plain}} log/audit.log
    chattr +i host-etc/{resolv.conf,ours/{'locked file',linked}} || skip "this file system has no flags"
    chattr +a log/audit.log
    note_facts
    teardown
    echo 'nameserver 127.0.0.1' >kept/old/etc/resolv.conf
    ln -sf plain host-etc/ours/linked
    echo '{"pending": [], "done": ["files below /"]}' >recovering

    run -0 on_host <<'END'
        list() { lsattr /etc/resolv.conf /etc/ours/{locked*,plain} /var/log/audit.log | sed 's/ .*//; s/[^ia]//g' | paste -sd ,; }
        echo '{}' >"$scratch/missing"
        restore_flags
        list
        : >"$scratch/missing"
        restore_flags
        list
        jq -r '.notes[]' recovering
END

    assert_line -n 0 ,,,
    assert_line -n 1 ,i,,a
    assert_line -n 2 --regexp ': /etc/ours/linked \(\+i\), /etc/resolv.conf \(\+i\)$'
    assert_equal "${#lines[@]}" 3
}

# give_package DPKG_DIRECTORY NAME STATUS PATH…: a PATH with a dot in its name is a conffile that reads `packaged`.
give_package() {
    mkdir -p "$1/info"
    printf '%s\n' "${@:4}" >"$1/info/$2.list"
    {
        printf '%s\n' "Package: $2" "Status: install ok $3" "Version: 1" "Architecture: all" "Maintainer: none" "Description: none" Conffiles:
        printf '%s\n' "${@:4}" | sed -n "/\.\(conf\|xml\)$/s/.*/ & $(md5sum <<<packaged | cut -c -32)/p"
        echo
    } >>"$1/status"
}

@test "on the next Debian, each changed file that is not read is named with its new place, until it is carried over" {
    local old=kept/work/var/lib/dpkg path
    need_host
    rm -rf host-etc/{php,sysctl.d/99-sysctl.conf}
    give_package $old php8.2-fpm installed /etc/php/8.2{,/fpm,/fpm/pool.d/www.conf} /lib/systemd/system/php8.2-fpm.service
    give_package $old php7.4-fpm config-files /etc/php/7.4{,/fpm.conf}
    give_package $old tools installed /etc/{sysctl,gone,same,stays}.conf
    give_package lib/dpkg php8.4-fpm installed /etc/php/8.4{,/fpm,/fpm/pool.d/www.conf} /usr/lib/systemd/system/php8.4-fpm.service
    give_package lib/dpkg libssl3t64 installed /etc/stays.conf
    for path in php/8.{2,4}/{fpm/pool.d/www.conf,{fpm,cli}/php.ini} same.conf; do install -D /dev/stdin "host-etc/$path" <<<packaged; done
    for path in php/{7.4/fpm.conf,8.2/fpm/{php.ini{,.bak},pool.d/blog.conf}} {sysctl,gone,stays}.conf systemd/system/php8.2-fpm.service.d/own.conf; do
        install -D /dev/stdin "host-etc/$path" <<<ours
    done
    ln -s ../cli/php.ini host-etc/php/8.2/fpm/20-module.ini
    printf "$(md5sum <<<packaged | cut -c -32)  %s\n" /etc/php/8.{2,4}/{fpm,cli}/php.ini | install -D /dev/stdin lib/ucf/hashfile
    install -D {lib,kept/old/var/lib}/ucf/hashfile
    mkdir kept/work/etc/sysctl.d
    ln -s ../sysctl.conf kept/work/etc/sysctl.d/99-sysctl.conf
    echo /etc/sysctl.conf >kept/tried
    echo '{"release": {"id": "debian", "version": "1"}}' >facts
    echo '{"done": ["files of rest-of-host"]}' >recovering

    run -0 on_host <<'END_OF_SCRIPT'
        mount --bind lib /var/lib
        list_unread_settings
        printf '%s\n' libssl3 php8.2-fpm libpcre3 | without_renamed_packages
        keep_sysctl_conf
        cat /etc/sysctl.d/99-sysctl.conf
END_OF_SCRIPT
    assert_output "$(printf '%s\t%s\n' /etc/php/8.{2,4}/fpm/php.ini /etc/php/8.{2,4}/fpm/pool.d/blog.conf \
        /etc/systemd/system/php8.{2,4}-fpm.service.d/own.conf)"$'\n/etc/gone.conf\nlibpcre3\nours'

    echo carried | tee host-etc/php/8.4/fpm/{php.ini,pool.d/blog.conf}
    rm -r host-etc/systemd/system/php8.2-fpm.service.d
    run -0 on_host <<<'mount --bind lib /var/lib; report_unread_settings'
    assert_output ""
    touch -d tomorrow host-etc/php/8.2/fpm/php.ini
    run -0 on_host <<<'mount --bind lib /var/lib; report_unread_settings'
    assert_json '[.what, (.reason | contains("/etc/php/8.4/fpm/php.ini"))]' '["file /etc/php/8.2/fpm/php.ini",true]'
}
