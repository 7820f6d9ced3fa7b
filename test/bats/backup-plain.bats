#!/usr/bin/env bats
# create, verify, status and ls without a name: for people they mean the whole host, and in JSON the node, with a remark.
# bats file_tags=default

load common
load backup-host

setup() {
    ((EUID == 0)) || skip "only root saves services"
    make_host
    set_policy
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
}

@test "create saves the services too, and names one that it would have to stop" {
    echo "{unit: wiki.service, backup: {paths: [$PWD/src], stop: true}}" >etc/services/wiki.yaml
    run -0 --separate-stderr cx-backup create
    assert_json '[.name, .services]' '[null,null]'
    assert_regex "$stderr" 'shop.*--all-names'
    assert_equal "$(backup_count)" 1

    run -0 cx-backup create --table
    assert_output --partial 'wiki is NOT saved: its backup stops it: sudo caxton backup create --service wiki'
    assert_equal "$(cx-backup dump "$PWD/src/a" --service shop)" first

    echo "{user: root, backup: {streams: {dump: {save: [/bin/false]}}}}" >etc/services/broken.yaml
    run -1 --separate-stderr cx-backup create --all-names
    validate_schema cx-backup-create
    assert_json '[.services[].name, (.unsaved_services[] | [.name, .needs_stop])]' '["shop",["broken",false],["wiki",true]]'
}

@test "ls, verify and status see the files of a service, their damage, and a failed backup" {
    head -c 100000 /dev/urandom >src/photo
    cx-backup create --quiet --all-names >/dev/null
    run -0 cx-backup ls --table
    assert_output --partial photo
    run -0 --separate-stderr cx-backup ls
    refute_output --partial photo
    assert_regex "$stderr" 'shop.*--all-names'
    run -0 cx-backup list
    assert_json .stored_bytes "$(find "$stored" -type f -printf '%s\n' | jq -s add)"
    run -0 cx-backup status --table

    mv src gone
    run ! cx-backup create --service shop
    run -1 cx-backup status --table
    assert_output --regexp 'shop .* no +/.*src: No such file'
    run -0 cx-backup status

    printf damage | dd of="$(find "$stored/v2/packs" -size +90k)" bs=1 seek=300 conv=notrunc status=none
    run -0 --separate-stderr cx-backup verify
    assert_regex "$stderr" 'shop.*--all-names'
    run -1 cx-backup verify --table
    run -1 cx-backup verify --service shop
}
