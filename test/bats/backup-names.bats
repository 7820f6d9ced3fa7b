#!/usr/bin/env bats
# cx-backup on a host that has more than one thing to back up.
# bats file_tags=default

load common
load backup-age
load backup-host

setup() {
    make_host
}

# start_dump NAME: a backup of a service that runs until end_dump. It prints the file `dump`.
start_dump() {
    mkfifo "$1.go"
    [[ -e dump ]] || head -c 3M /dev/urandom >dump
    cat >"etc/services/$1.yaml" <<END
user: $(id -un)
backup: {streams: {dump: {save: [/bin/sh, -c, "touch $PWD/$1.began; cat $PWD/$1.go $PWD/dump"]}}}
END
    # shellcheck disable=SC2016 # for the inner shell
    start_daemon "$1" bash -c 'cx-backup create --quiet --service "$0" --repo "$1" >"$0.json"; echo $? >"$0.status"' "$1" "$repo"
    wait_until 20 test -e "$1.began"
}

end_dump() {
    : >"$1.go"
    wait_until 20 test -s "$1.status"
    assert_equal "$(<"$1.status")" "${2:-0}"
}

@test "list shows the paths of each name; prune, status, verify and copy take each name in turn" {
    local name
    mkdir more
    echo 2 >more/b
    for name in 1 2; do
        save --type full
        save --type full --path "$PWD/more"
    done
    run ! grep -rqa "$PWD" "$repo"
    # By the node's keys, and on another host by the identity alone.
    mv etc/backup/identity.txt .
    run -0 cx-backup list --repo "$repo"
    validate_schema cx-backup-list
    assert_json '[.backups[].paths] | unique' "[[\"$PWD/more\",\"$PWD/src\"],[\"$PWD/src\"]]"
    mv etc/backup keys
    assert_equal "$(cx-backup list --repo "$repo" --identity identity.txt)" "$output"
    assert_equal "$(cx-backup list --repo "$repo" | jq -c '[.backups[].paths] | unique')" '[null]'
    mv keys etc/backup

    run -0 cx-backup verify --repo "$repo"
    assert_json '.backups | length' 2
    run -0 cx-backup copy --repo "$repo" --to second
    assert_json '.copied | length' 2
    run -0 cx-backup status --repo "$repo"
    validate_schema cx-backup-status
    assert_json '[.destinations[] | [.ok, .backups]]' '[[true,2],[true,2]]'
    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 1
    assert_json '[(.kept, .removed) | map(.name) | unique | length]' '[2,2]'
    need faketime
    name=$(back_then '2 days ago' cx-backup create --quiet --repo "$repo" --path src --name stale | jq -r .name)
    cx-backup create --quiet --repo "$repo"
    run -1 cx-backup status --repo "$repo" --all-names
    assert_json '[.destinations[0].name, (.destinations[] | select(.ok | not).name)]' "[null,\"$name\"]"
}

@test "beside the node's own backups, prune and status take other names only on request" {
    local round
    for round in 1 2; do
        save --type full --name site
        cx-backup create --quiet --repo "$repo" --type full
    done
    run -0 --separate-stderr cx-backup prune --repo "$repo" --keep-last 1
    assert_json '[.removed[].name]' '[null]'
    [[ $stderr == *"also has backups of site"* ]]
    run -0 --separate-stderr cx-backup status --repo "$repo"
    assert_json '[.destinations[].name]' '[null]'
    [[ $stderr == *"also has backups of site"* ]]
    run -0 cx-backup prune --quiet --repo "$repo" --keep-last 1 --all-names
    assert_json '[.removed[].name]' '["site"]'
}

@test "backups of different names run at once, also of the same content; prune takes nothing from them" {
    start_dump first
    start_dump second
    save
    run --separate-stderr cx-backup create --service second --repo "$repo"
    assert_error busy
    # The timer does not wait for a dump.
    set_policy
    mv etc/services services
    run -0 cx-backup run --quiet --grace 0s
    mv services etc/services
    end_dump first
    run -0 cx-backup prune --quiet --repo "$repo" --grace 0s
    assert_json '[.removed, .segments_removed]' '[[],0]'
    save
    end_dump second
    run -0 cx-backup prune --quiet --repo "$repo" --grace 0s
    run -0 cx-backup verify --all --repo "$repo" --identity etc/backup/identity.txt
    assert_json '.backups | length' 5
    # What was stored beside another backup is found again.
    rm second.go
    touch second.go
    run -0 cx-backup create --quiet --service second --repo "$repo"
    assert_json '.stored_bytes < 100000' true
}

# bats test_tags=long
@test "backups of different names that start at the same moment all succeed, also the first ones" {
    local round name pids
    for round in {1..12}; do
        ((round % 3 != 1)) || rm -rf "$repo" cache
        head -c 2M /dev/urandom >src/a
        pids=()
        for name in a b c d; do
            save --name "$name" &
            pids+=($!)
        done
        for name in "${pids[@]}"; do
            wait "$name"
        done
        cx-backup verify --all --repo "$repo" --identity etc/backup/identity.txt
    done
}

@test "the lock of an older release stops prune, and no backup" {
    start_dump first
    jq -n '{owner: "cx-backup create", host: "elsewhere", lease_seconds: 600, token: "x"}' >"$stored/lock.json"
    end_dump first
    save
    run --separate-stderr cx-backup prune --repo "$repo"
    assert_error busy
}
