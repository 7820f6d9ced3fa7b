#!/usr/bin/env bats
# create, verify, status and ls without a name: they mean the whole host, in every form of the output.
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
    run -0 --separate-stderr cx-backup create --no-services
    assert_json '[.name, .services]' '[null,null]'
    assert_equal "$(backup_count)" 1

    run -1 --separate-stderr cx-backup create
    assert_json '[.services[].name]' '["shop"]'
    run -1 cx-backup create --table
    assert_output --partial 'wiki is NOT saved: its backup stops it: sudo caxton backup create --service wiki'
    assert_equal "$(cx-backup dump "$PWD/src/a" --service shop)" first

    echo "{user: root, backup: {streams: {dump: {save: [/bin/false]}}}}" >etc/services/broken.yaml
    run -1 --separate-stderr cx-backup create
    validate_schema cx-backup-create
    assert_json '[.services[].name, (.unsaved_services[] | [.name, .needs_stop])]' '["shop",["broken",false],["wiki",true]]'
}

@test "ls, verify and status see the files of a service, their damage, and a failed backup" {
    head -c 100000 /dev/urandom >src/photo
    cx-backup create --quiet >/dev/null
    run -0 cx-backup ls --table
    assert_output --partial photo
    run -0 cx-backup ls
    assert_output --partial photo
    run -0 cx-backup ls --no-services
    refute_output --partial photo
    run -0 cx-backup list
    assert_json .stored_bytes "$(find "$stored" -type f -printf '%s\n' | jq -s add)"
    run -0 cx-backup status --table

    mv src gone
    run ! cx-backup create --service shop
    run -1 cx-backup status --table
    assert_output --regexp 'shop .* no +/.*src: No such file'
    run -1 cx-backup status
    run -0 cx-backup status --no-services

    printf damage | dd of="$(find "$stored/v2/packs" -size +90k)" bs=1 seek=300 conv=notrunc status=none
    run -0 cx-backup verify --no-services
    run -0 cx-backup verify --no-services --all
    run -1 cx-backup verify
    run -1 cx-backup verify --table
    run -1 cx-backup verify --service shop
}

@test "create | verify - checks the services too, and fails if the backup has failed" {
    run -0 sh -c 'cx-backup create --quiet | cx-backup verify -'
    assert_json '.backups | length' 2
    run -66 sh -c 'cx-backup create --path gone | cx-backup verify -'
    run -66 cx-health node - <<<""
    run -0 cx-backup verify - <<<'[]'
    run -0 cx-backup copy - --to copy </dev/null
    mv src gone
    run -65 sh -c 'cx-backup create | cx-backup verify -'
}
