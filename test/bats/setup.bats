#!/usr/bin/env bats
# setup: what it does to the host, with an apt that only plays, in a /usr/sbin of its own.
# shellcheck disable=SC2016 # what is in single quotes is expanded in the small programs
# bats file_tags=long

load common

setup() {
    HOST=$BATS_TEST_TMPDIR/host
    export HOST
    mkdir -p "$HOST"/{bin,sbin}
    system ID=debian 'VERSION_ID="12"'
    program dpkg-query 'case $1 in -L) echo /lib/systemd/system/getty@.service ;; *) sed "s/$/ installed/" "$HOST/installed" 2>/dev/null ;; esac'
    program systemctl 'echo "systemctl $*" >>"$HOST/calls"
        [[ $1 != list-unit-files ]] || sed "s/$/ enabled enabled/" "$HOST/enabled"
        [[ $1 != is-active ]] || [[ $3 == old ]]'
    program apt-get 'case $* in
        *update*) [[ -e $HOST/free ]] || { touch "$HOST/free"; echo "E: Could not get lock /var/lib/apt/lists/lock" >&2; exit 100; } ;;
        *install*)
            for words in "new start" "old restart" "old stop"; do
                status=0
                /usr/sbin/policy-rc.d $words || status=$?
                echo "$words: $status"
            done >"$HOST/asked"
            printf "%s\n" "$@" >"$HOST/installed"
            echo new.service >>"$HOST/enabled"
            [[ ! -e $HOST/interrupt ]] || kill -s "$(<"$HOST/interrupt")" $PPID ;;
        esac'
    program apt-cache 'grep -qsx "$2" "$HOST/absent" && echo "  Candidate: (none)" || echo "  Candidate: 1.0"'
    printf '%s\n' getty@.service old.service >"$HOST/enabled"
}

# system LINE…: the host's os-release.
system() {
    printf '%s\n' "$@" >"$HOST/os-release"
}

# program NAME TEXT
program() {
    printf '%s\n' '#!/bin/bash' "$2" >"$HOST/bin/$1"
    chmod +x "$HOST/bin/$1"
}

# install_all [GROUP…]
install_all() {
    need_right mount
    run --separate-stderr unshare --mount --propagation private bash -c 'mount --bind "$HOST/sbin" /usr/sbin
        mount --bind "$HOST/os-release" /etc/os-release
        PATH=$HOST/bin:$PATH exec "$@"' - "$CX_ROOT/scripts/setup" "${@:-build}"
}

@test "setup: no service of a package starts, now or at the next boot; a locked apt is waited for" {
    install_all
    assert_success
    assert_equal "$(<"$HOST/asked")" "$(printf '%s\n' "new start: 101" "old restart: 0" "old stop: 101")"
    assert_equal "$(grep disable "$HOST/calls")" "systemctl disable --quiet new.service"
    assert_equal "$(ls -A "$HOST/sbin")" ""
}

@test "setup: the host's own policy for services is back afterwards, also when it was interrupted or killed" {
    local signal
    echo own >"$HOST/sbin/policy-rc.d"
    for signal in TERM KILL INT; do
        echo "$signal" >"$HOST/interrupt"
        rm -f "$HOST/installed"
        install_all
        assert_failure
        [[ $signal == KILL || $(ls -A "$HOST/sbin") == policy-rc.d ]]
    done
    assert_equal "$(<"$HOST/sbin/policy-rc.d")" own
}

@test "setup: relatives of Debian are accepted; older and other systems are told what to install" {
    local expected words
    while read -r expected words; do
        IFS=';' read -ra words <<<"$words"
        system "${words[@]}"
        rm -f "$HOST/installed"
        install_all
        assert_equal "${words[*]}: $status" "${words[*]}: $expected"
        if ((expected == 0)); then
            grep -qx libssl-dev "$HOST/installed"
        else
            [[ $stderr == *"by hand: "*libssl-dev* && ! -e $HOST/installed ]]
        fi
    done <<'END'
0 ID=ubuntu;ID_LIKE=debian;VERSION_ID="24.04";UBUNTU_CODENAME=noble
0 ID=ubuntu;ID_LIKE=debian;VERSION_ID="26.04"
0 ID=linuxmint;ID_LIKE="ubuntu debian";VERSION_ID="22";UBUNTU_CODENAME=noble
0 ID=elementary;ID_LIKE=ubuntu;VERSION_ID="8"
0 ID="raspbian";ID_LIKE='debian';VERSION_ID="12"
0 ID=debian;VERSION_CODENAME=sid
69 ID=debian;VERSION_ID="11"
69 ID=ubuntu;ID_LIKE=debian;VERSION_ID="22.04"
69 ID=linuxmint;ID_LIKE="ubuntu debian";VERSION_ID="21.3";UBUNTU_CODENAME=jammy
69 ID=rocky;ID_LIKE="rhel centos fedora";VERSION_ID="9.4"
END
}

@test "setup: on Ubuntu no snap is installed, and a program of the tests that it lacks is named and left out" {
    system ID=ubuntu ID_LIKE=debian 'VERSION_ID="24.04"'
    echo serf >"$HOST/absent"
    install_all build test
    assert_success
    [[ $stderr == *"does not offer serf:"* ]]
    run -0 grep -xE 'serf|chromium.*|bats|gcc' "$HOST/installed"
    assert_output $'gcc\nbats'
}

@test "setup: it installs a package for every program that the sources start" {
    cd "$CX_ROOT"
    run test/programs.py
    assert_success
}
