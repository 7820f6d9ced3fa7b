#!/usr/bin/env bats
# setup: what it does to the host, with an apt that only plays, in a /usr/sbin of its own.
# shellcheck disable=SC2016 # what is in single quotes is expanded in the small programs

load common

setup() {
    grep -qE '^VERSION_ID="1[23]"' /etc/os-release || skip "setup installs on Debian 12 and 13"
    HOST=$BATS_TEST_TMPDIR/host
    export HOST
    mkdir -p "$HOST"/{bin,sbin}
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
    printf '%s\n' getty@.service old.service >"$HOST/enabled"
}

# program NAME TEXT
program() {
    printf '%s\n' '#!/bin/bash' "$2" >"$HOST/bin/$1"
    chmod +x "$HOST/bin/$1"
}

install_all() {
    need_right mount
    run --separate-stderr unshare --mount --propagation private bash -c 'mount --bind "$HOST/sbin" /usr/sbin
        PATH=$HOST/bin:$PATH exec "$1" build' - "$CX_ROOT/scripts/setup"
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

@test "setup: it installs a package for every program that the sources start" {
    cd "$CX_ROOT"
    run test/programs.py
    assert_success
}
