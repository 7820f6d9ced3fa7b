#!/usr/bin/env bats
# The identity of the backups on the old server of a move. test/bats/move-steps.bats has a whole move, and the CA's key.
# shellcheck disable=SC2016 # a script for another shell
# bats file_tags=default

load common

# inside <SCRIPT: the script has the functions of `move`, on a host that has handed over.
inside() {
    { sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/move" && echo 'parse_options; note=$PWD/note kit_dir=kit' && cat; } >inside
    CX_CONFIG=$PWD/etc/config.yaml lib=$CX_ROOT/libexec/lib bash inside
}

@test "keys: the way back takes only this host's identity from the kit, and makes one if the kit lacks it" {
    local own
    cd "$BATS_TEST_TMPDIR"
    mkdir etc
    echo "ca_dir: $PWD/ca" >etc/config.yaml
    echo '{}' >note
    cx-backup keygen --output etc/backup --config /dev/null
    cx-backup keygen --output recovery --config /dev/null
    own=$(grep ^AGE etc/backup/identity.txt)
    mkdir kit
    cat {recovery,etc/backup}/identity.txt >kit/identity.txt

    inside <<<delete_old_keys
    run -1 grep -rF "$own" etc note
    inside <<<restore_identity
    assert_equal "$(<etc/backup/identity.txt)" "$own"

    cp recovery/identity.txt kit
    inside <<<'delete_old_keys; restore_identity'
    run -1 grep -Ff <(grep ^AGE kit/identity.txt) etc/backup/identity.txt
    grep -Fx "$(sed -n 's/^# public key: //p' etc/backup/identity.txt)" etc/backup/recipients.txt
    cx-backup keygen --output etc/backup --config /dev/null # it accepts the files
}
