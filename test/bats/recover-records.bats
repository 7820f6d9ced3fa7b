#!/usr/bin/env bats
# What hosts store beside their backups, and what a survey with the kit makes of it.

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster SETTINGS=$BATS_FILE_TMPDIR/settings
    export NETWORK=$CX_NETWORK STORAGE=$BATS_FILE_TMPDIR/storage KIT=$BATS_FILE_TMPDIR/kit
    local-cluster up --nodes 2 --base "$CX_NETWORK" >/dev/null
    on 1 cx-backup keygen --quiet >/dev/null
    on 2 cx-backup keygen --quiet >/dev/null
    mkdir -p "$SETTINGS/policies"
    cat >"$SETTINGS/policies/backup.yaml" <<END
backup:
  destinations: [{type: local, path: $STORAGE}]
END
    on 1 cx-config apply "$SETTINGS" --quiet >/dev/null
    (umask 077 && echo 'a long passphrase' >"$KIT.passphrase")
    on 1 cx-backup kit --output "$KIT.age" --passphrase-file "$KIT.passphrase" --quiet >/dev/null
    cx-backup kit open "$KIT.age" --passphrase-file "$KIT.passphrase" --output "$KIT" >/dev/null
    on 1 cx-backup run --quiet >/dev/null
    on 2 cx-backup run --quiet >/dev/null
}

teardown_file() {
    local-cluster down --purge >/dev/null
}

on() {
    local-cluster exec "$1" -- "${@:2}"
}

survey() {
    cx-backup survey --kit-dir "$KIT" --output "$BATS_TEST_TMPDIR/out" "$@"
}

@test "a survey finds each host by its proof, with its addresses and its newest backup" {
    run -0 survey
    validate_schema cx-backup-survey
    assert_json '.hosts | map([.node_id, .api_addr, .has_ca, (.trusted_keys | length)])' \
        "[[\"node-1\",\"$NETWORK.11:8080\",true,1],[\"node-2\",\"$NETWORK.12:8080\",false,1]]"
    assert_json '.hosts[0].backups | map(.opens)' '[true]'
    run -0 on 2 cx-backup records
    validate_schema cx-backup-records
    assert_json '[.ok, .changed]' '[true,false]'
}
