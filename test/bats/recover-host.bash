# recover-host: runs functions of a recovery with the system's real programs, in namespaces with a copy of /etc.
# shellcheck shell=bash
# shellcheck disable=SC2016 # a script for those namespaces

setup() {
    cd "$BATS_TEST_TMPDIR" || return
}

need_host() {
    need_right mount
    need_right network
    need "$@"
    cp -ax /etc host-etc
    mkdir -p kept/{old,new,work}/etc log
    echo '{"pending": []}' >recovering
}

# on_host <COMMANDS: they have the functions of a recovery that `ada` has started. Prints what is missing.
on_host() {
    SUDO_USER=ada SSH_CONNECTION="127.0.0.1 50000 127.0.0.1 22" unshare --mount --net --uts bash -euo pipefail -O inherit_errexit -O nullglob -c '
        PATH=$PATH:/usr/sbin
        mount --bind host-etc /etc
        mount --bind log /var/log
        mount -t tmpfs -o mode=755 none /run
        ip link set lo up
        for file in procedure recover/data; do source "$CX_ROOT/libexec/lib/$file.bash"; done
        parse_options
        kept=$PWD/kept recovering=$PWD/recovering facts=$PWD/facts option[new_address]=false option[no_new_address]=false option[no_same_name]=false
        touch "$scratch/missing"
        source /dev/stdin
        cat "$scratch/missing"' "$CX_ROOT/libexec/recover"
}
