# sshd: OpenSSH on an address of the test's own, for the user who runs the test. Its files are in $BATS_TEST_TMPDIR/sshd.
# shellcheck shell=bash

# start_sshd [SUBSYSTEM [LINE…]]: sets $sshd_host, $sshd_port and $host_key, and makes the private key $sshd_key. A second call
# starts the same server again. The account's home directory is sshd/home.
start_sshd() {
    local dir=$BATS_TEST_TMPDIR/sshd type
    need /usr/sbin/sshd ssh
    sshd_key=$dir/key
    if [[ ! -d $dir ]]; then
        mkdir -p "$dir/home"
        ssh-keygen -q -t ed25519 -N '' -f "$sshd_key"
        for type in ed25519 ecdsa; do ssh-keygen -q -t "$type" -N '' -C '' -f "$dir/$type"; done
        sshd_host=$(free_loopback) sshd_port=$(free_port)
    else
        stop_daemon sshd
    fi
    # shellcheck disable=SC2034 # for the tests
    host_key=$(cut -d' ' -f2 "$dir/ed25519.pub")
    ((EUID != 0)) || mkdir -p /run/sshd
    printf '%s\n' "ListenAddress $sshd_host:$sshd_port" "HostKey $dir/ecdsa" "HostKey $dir/ed25519" "AuthorizedKeysFile $sshd_key.pub" \
        'PidFile none' 'StrictModes no' 'UsePAM no' 'AuthenticationMethods publickey' 'PermitUserRC no' \
        "Subsystem sftp ${1:-internal-sftp} -d $dir/home" "${@:2}" >"$dir/config"
    : >"$BATS_TEST_TMPDIR/sshd.log"
    start_daemon sshd /usr/sbin/sshd -D -e -f "$dir/config"
    wait_until 10 grep -q 'Server listening' "$BATS_TEST_TMPDIR/sshd.log"
}

# sftp_url PATH [PORT]: a destination with both keys.
sftp_url() {
    echo "sftp://$(id -un)@$sshd_host:${2:-$sshd_port}/$1?host_key=$host_key&credentials_file=$sshd_key"
}

# start_slow_link DELAY_MS [CUT…]: sets $link_port, which leads to the server as test/bad-link.py says.
start_slow_link() {
    link_port=$(free_port)
    rm -f "$BATS_TEST_TMPDIR/link.log"
    start_daemon link /usr/bin/python3 "$CX_ROOT/test/bad-link.py" "$sshd_host" "$link_port" "$sshd_port" "$@"
    wait_until 10 grep -q listening "$BATS_TEST_TMPDIR/link.log"
}

logins() {
    grep -c 'Accepted publickey' "$BATS_TEST_TMPDIR/sshd.log"
}
