#!/usr/bin/env bats
# The recovery kit alone opens the backups on any machine, and a file that was saved by mistake can be taken out of them.

load common
load recover

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    kit=(--kit kit.age --passphrase-file passphrase)
}

teardown() {
    end_daemons
    wait_until 20 has_no_processes "$PWD/"
}

# bare COMMAND…: as on a machine without a configuration.
bare() {
    env -u CX_CONFIG HOME="$PWD/home" "$@"
}

list_storage() {
    find storage -printf '%p %s %C@\n' | sort
}

@test "the kit alone reads the backups from before and after a recovery, and none of a stranger's key" {
    local rows=$PWD/srv/shop-1/rows first before
    make_cluster 1
    make_kit
    back_up old/node-1
    first=$(bare cx-backup list "${kit[@]}" --name shop-1 | jq -r '.backups[-1].id')
    lose old/node-1
    recover_on new/node-1 21 --yes &>recovered
    echo newer >"$rows"
    back_up new/node-1
    wait_until 20 on new/node-1 cx-backup records --quiet
    lose new/node-1

    before=$(list_storage)
    run -0 bare cx-backup list "${kit[@]}"
    assert_json '[.backups[].state] | unique' '["complete"]'
    run -0 bare cx-backup dump "$first" "$rows" "${kit[@]}"
    assert_output "rows of 1"
    bare cx-restore run --path "$rows" --target restored "${kit[@]}"
    assert_equal "$(<"restored$rows")" newer
    run -66 bare cx-restore run --path "$rows" "${kit[@]}"
    assert_output --partial --target
    assert_equal "$(list_storage)" "$before"

    # Whoever can write to the storage can also put a key into repo.json.
    cx-backup kit open kit.age --passphrase-file passphrase --output open >opened
    run -0 cx-backup kit signers --kit-dir open --repo storage
    validate_schema cx-backup-kit-signers
    jq -r .recovery_recipient opened >recipient
    cx-backup keygen --quiet --output stranger >/dev/null
    mkdir -p "${rows%/*}"
    echo forged >"$rows"
    rm storage/local/node-1/repo.json
    run -0 bare cx-backup create --quiet --repo storage --cluster local --node-id node-1 --name shop-1 --path "${rows%/*}" \
        --recipients-file recipient --sign-key stranger/sign.key
    run -77 bare cx-backup dump "$(jq -r .id <<<"$output")" "$rows" "${kit[@]}"
    run -0 bare cx-backup list "${kit[@]}" --name shop-1
    assert_json '.backups[-1].state' unreadable
}

@test "with several nodes the kit names them, also on a node of another cluster with the same names; its own nodes keep their view" {
    local rows=$PWD/srv/shop-2/rows
    make_cluster 2
    make_kit
    back_up old/node-1 old/node-2
    on old/node-2 cx-backup records --quiet >/dev/null
    mkdir -p other/{etc/policies,certs,storage}
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=other -keyout other/key -out other/certs/ca.crt 2>/dev/null
    echo "{cluster: local, node_id: node-1, cert_dir: $PWD/other/certs, data_dir: $PWD/other/data}" >other/etc/config.yaml
    echo "backup: {destinations: [{type: local, path: $PWD/other/storage}]}" >other/etc/policies/backup.yaml
    on other cx-backup keygen --quiet >/dev/null

    run -64 on other cx-backup list "${kit[@]}"
    assert_output --regexp 'node-1, node-2.*--node-id'
    on other cx-restore run --path "$rows" --target restored --node-id node-2 "${kit[@]}"
    cmp "restored$rows" "$rows"

    run -0 on old/node-1 cx-backup list "${kit[@]}"
    assert_json .node_id node-1
    run -0 on old/node-1 cx-backup dump "$rows" --node-id node-2 "${kit[@]}"
    assert_output "rows of 2"
}

@test "the kit of each earlier release gives the signing key" {
    local data
    for data in "$CX_ROOT"/test/compat/releases/*/data.tar.gz; do
        rm -rf repo restored
        tar -xzf "$data" ./kit ./passphrase ./repo
        chmod 600 passphrase
        bare cx-restore run --kit kit --passphrase-file passphrase --repo repo --target restored
        [[ -s restored/config/config.yaml ]]
    done
}

# open_packs: prints all that the storage has, decrypted.
open_packs() {
    local pack
    find storage -name '*.age' | while read -r pack; do age -d -i etc/backup/identity.txt "$pack" | zstd -dc; done
}

@test "the guide's commands take a secret out of the storage, though it was stored together with other files" {
    mkdir -p etc/{policies,services} data storage downloads
    export CX_CONFIG=$PWD/etc/config.yaml HOME=$PWD/home
    echo "{cluster: prod, node_id: node-1, data_dir: $PWD/data, cert_dir: $PWD/etc/certs, run_dir: $PWD/run}" >"$CX_CONFIG"
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >etc/policies/backup.yaml
    echo "backup: {paths: [$PWD/downloads]}" >etc/services/downloads.yaml
    echo 'the password is swordfish' >downloads/secret.key
    seq 1000 >downloads/other
    cx-backup keygen --quiet >/dev/null
    caxton backup now
    caxton backup now
    open_packs | grep -aq swordfish

    # A service's `exclude` stands for the first command, which needs a whole host.
    echo "backup: {paths: [$PWD/downloads], exclude: [secret.key]}" >etc/services/downloads.yaml
    sed -n '/^## Take a file out/,/^```$/{/^sudo caxton backup/p}' "$CX_ROOT/doc/whole-host.md" | sed "s/sudo //g; s|/srv|$PWD|" >commands
    bash -e -o pipefail commands
    run -1 grep -ac swordfish <(open_packs)
    run -1 grep -rl swordfish home data
    cx-backup dump "$PWD/downloads/other" | cmp - downloads/other
    cx-backup status
}
