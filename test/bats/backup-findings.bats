#!/usr/bin/env bats
# The host's record of findings: what gets into it, and what ends each finding.
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p etc/{policies,services} src
    printf '%s\n' 'cluster: prod' 'node_id: web-1' "data_dir: $PWD/data" "policy_dir: $PWD/etc/policies" "cert_dir: $PWD/etc/certs" \
        "log_dir: $PWD/log" "run_dir: $PWD/run" >etc/config.yaml
    export CX_CONFIG=$PWD/etc/config.yaml XDG_CACHE_HOME=$PWD/cache NO_FAKE_STAT=1
    cx-backup keygen --quiet >/dev/null
    stored=repo/prod/web-1/v2
}

# back_up COUNT
back_up() {
    for _ in $(seq "$1"); do
        echo "$RANDOM" >>src/file
        cx-backup create --quiet --path "$PWD/src" --name src --repo repo --type full >/dev/null
    done
}

# set_up_node [KEYS of the destination]
set_up_node() {
    mkdir -p data
    echo state >data/file
    echo "backup: {destinations: [{type: local, path: $PWD/repo${1:+, $1}}]}" >etc/policies/backup.yaml
}

# findings_are "KIND COUNT, …"
findings_are() {
    run "-$((${#1} > 0))" --separate-stderr cx-backup status --repo repo
    assert_json '[.findings[] | "\(.kind) \(.count)"] | join(", ")' "$1"
}

type_command() {
    bash -c "$(jq -r '.findings[0].command | ltrimstr("sudo ")' <<<"$output")"
}

@test "a storage that went back is reported until the backups return or the loss is confirmed, and backups go on" {
    back_up 2
    cp -a repo old
    back_up 4
    mv repo new && cp -a old repo
    findings_are 'gone 4'
    validate_schema cx-backup-status
    rm -r repo && mv new repo
    findings_are ''

    rm -r repo && mv old repo
    back_up 1
    cx-backup confirm --repo ./repo/ --dry-run
    run --separate-stderr cx-backup confirm --repo typo
    assert_error not_found
    findings_are 'gone 4'
    [[ $output == *"4 backups that the policy keeps are gone"* ]]
    run -0 type_command
    validate_schema cx-backup-confirm
    findings_are ''
}

@test "a prune is no loss, here or on another machine" {
    back_up 4
    cx-backup prune --repo repo --keep-last 3
    XDG_CACHE_HOME=$PWD/elsewhere cx-backup prune --repo repo --keep-last 1
    findings_are ''
    assert_json '.destinations[0].backups' 1
}

# bats test_tags=ci
@test "a prune by hand that is killed leaves no loss, though its backups were not due" {
    set_up_node
    for _ in 1 2; do cx-backup create --type full --quiet >made; done
    tar -cf state.tar repo data
    prepare() { rm -r repo data && tar -xf state.tar; }
    prune() { "${crash[@]}" cx-backup prune --keep-last 1 --grace 0s; }
    check() { cx-backup status --repo repo | jq -e '.findings == []'; }

    CRASH_CALLS="unlink unlinkat" crash_at_every_step prepare prune check
}

@test "the storage's own notes of removals and accepted losses silence nothing of the policy" {
    local ids
    set_up_node
    for _ in 1 2 3; do cx-backup create --type full; done
    head -c 500k /dev/urandom >data/file
    echo "backup: {paths: [$PWD/data/file]}" >etc/services/files.yaml
    cx-backup create --service files
    mapfile -t ids < <(cx-backup list | jq -r '.backups[].id')

    rm -r "$stored/backups/${ids[0]}"
    jq -n '{format: 1, backups: $ARGS.positional}' --args "${ids[@]}" >"$stored/removed.json"
    touch "$stored/backups/${ids[1]}/removed" "$stored/backups/${ids[3]}/accepted.999"
    find "$stored/packs" -size +400k -delete
    echo other >data/file # no new backup repairs it
    run -1 cx-backup upkeep

    findings_are 'gone 2, damaged 1'
}

@test "one confirmation begins an emptied storage anew for all names, and a restore keeps the record" {
    set_up_node
    cx-backup run
    back_up 1
    mv repo away
    run -1 cx-backup run
    cx-restore run --latest --repo away
    findings_are 'emptied 2'
    type_command
    cx-backup run
    back_up 1
    findings_are ''
    rm -r repo
    run -1 cx-backup run
}

@test "a storage that was emptied before the host had a record becomes a finding, and its confirmation helps" {
    set_up_node
    echo first >src/file
    echo "backup: {paths: [$PWD/src]}" >etc/services/files.yaml
    cx-backup create --no-services
    cx-backup create --service files
    rm -r repo data/.cx-backup-findings.json # release 0.3.0 kept none

    run ! cx-backup run
    run ! cx-backup create --service files
    findings_are 'emptied 2'
    type_command

    cx-backup run
    cx-backup create --service files
    findings_are ''
}

@test "a damaged backup of a service is a finding until a backup repairs it; what stays lost needs a confirmation" {
    set_up_node
    head -c 500k /dev/urandom >src/file
    echo "backup: {paths: [$PWD/src]}" >etc/services/files.yaml
    cx-backup create --no-services
    cx-backup create --service files
    find "$stored/packs" -size +400k -exec truncate -s 1000 {} +
    run -1 cx-restore drill --name files --no-start --scratch "$PWD"
    findings_are 'damaged 1'
    "$CX_ROOT/runbooks/backup-failure" --yes
    findings_are ''

    find "$stored/packs" -size +400k -delete
    echo other >src/file
    run -1 cx-backup verify --all
    findings_are 'damaged 2'
    type_command
    findings_are 'damaged 2'
    type_command
    cx-backup upkeep
    findings_are ''
}

@test "the runbook makes a new backup of a service whose last one has failed" {
    set_up_node
    echo rows >rows
    echo "{user: $(id -un), backup: {streams: {dump: {save: [/bin/cat, $PWD/rows]}}}}" >etc/services/shop.yaml
    cx-backup create --all-names
    mv rows away
    run ! cx-backup create --service shop
    run ! "$CX_ROOT/runbooks/backup-failure" --yes

    mv away rows
    "$CX_ROOT/runbooks/backup-failure" --yes

    cx-backup status
}

@test "backups that the other machine does not prune are reported" {
    need faketime
    set_up_node 'pruned_elsewhere: true'
    faketime -f -40d cx-backup create
    find repo -type f -exec touch -d '40 days ago' {} +
    cx-backup run
    findings_are 'deletable 0, outlived 0'
    rm -r "$(find "$stored"/backups/* -type d | sort | head -n 1)" # as a prune of an earlier release does
    type_command
    findings_are 'deletable 0'
}

@test "refused deletes are reported until the policy says that another machine prunes" {
    set_up_node
    cx-backup create
    chattr +a repo/prod/web-1 || skip "needs append-only directories"
    run cx-backup run
    run cx-backup status
    local before=$output
    set_up_node 'pruned_elsewhere: true'
    run type_command
    chattr -a repo/prod/web-1
    assert_success
    output=$before assert_json '.findings[].kind' refused
    findings_are ''
}

@test "a backup from the future, a wrong clock and a damaged record are findings" {
    need faketime
    set_up_node
    faketime -f +400d cx-backup create
    cx-backup create
    findings_are 'future 1'
    type_command
    cx-backup upkeep
    findings_are ''

    run faketime -f +30d cx-backup upkeep
    findings_are 'clock 0'
    type_command
    findings_are ''

    echo '{"format":1,"repos":{"a":1}}' >data/.cx-backup-findings.json
    findings_are 'record 0, future 1'
    type_command
    findings_are ''
}

@test "a drill passes with a remark where an older backup lacks a later file, or its certificate has expired" {
    need faketime
    local old
    set_up_node
    mkdir etc/certs
    faketime -f -122d openssl req -x509 -newkey ed25519 -nodes -subj /CN=web-1 -days 90 -keyout etc/certs/node.key -out etc/certs/node.crt
    old=$(faketime -f -122d cx-backup create | jq -r .id)
    echo "backup: {paths: [$PWD/src]}" >etc/services/files.yaml
    cx-backup create --no-services
    run -0 --separate-stderr cx-restore drill "$old"
    [[ $stderr == *files.yaml*expired* ]]
}

@test "the backup after the loss of an index and its packs does not build on these packs" {
    local finder object
    head -c 100000 /dev/urandom >src/unchanged
    for finder in verify create; do
        rm -rf repo cache data
        back_up 1
        # The indexes come last, so no pack looks newer than its index.
        for object in "$stored"/packs/*/* "$stored"/{spare,index}/*; do
            dd if=/dev/zero of="$object" bs=20 count=1 conv=notrunc status=none
        done
        [[ $finder != verify ]] || run -1 cx-backup verify --repo repo --name src

        cx-backup create --quiet --path "$PWD/src" --name src --repo repo --type incremental

        cx-backup verify --latest --repo repo --name src
    done
}

# list_objects: the packs of files, and both copies of the indexes.
list_objects() {
    find "$stored/packs" -type f -size +50k
    find "$stored"/{index,spare} -name '*.ndjson.zst'
}

# rot_objects: those on stdin. Sizes and times stay.
rot_objects() {
    local object
    while read -r object; do
        touch -r "$object" stamp
        dd if=/dev/zero of="$object" bs=20 count=1 conv=notrunc status=none
        touch -r stamp "$object"
    done
}

@test "an upkeep that stores a lost index again finds the damage of its packs" {
    local loss number
    for loss in damaged deleted; do
        rm -rf repo cache data
        set_up_node
        for number in {1..12}; do # far more packs than the share of one night
            head -c 1100k /dev/urandom >"data/large-$number"
        done
        cx-backup run --quiet
        list_objects | rot_objects
        [[ $loss != deleted ]] || rm "$stored"/{index,spare}/*.ndjson.zst
        run -1 cx-backup verify

        run cx-backup upkeep --quiet
        cx-backup create --quiet

        cx-backup verify --latest --identity etc/backup/identity.txt
    done
}

@test "a file that returns is not taken from the damaged packs of an older backup that has lost its index" {
    head -c 100k /dev/urandom >src/returns
    back_up 1
    list_objects >first
    mv src/returns .
    echo other >src/file
    back_up 1
    rot_objects <first
    run -1 cx-backup verify --all --repo repo --name src
    mv returns src

    cx-backup create --quiet --path "$PWD/src" --name src --repo repo --type incremental

    cx-backup verify --latest --repo repo --name src --identity etc/backup/identity.txt
}

@test "a lost index is not stored again while the storage refuses its packs" {
    local number refused as_user=()
    ((EUID != 0)) || as_user=(setpriv --inh-caps=-all '--bounding-set=-dac_override,-dac_read_search')
    for number in {1..6}; do
        head -c 1100k /dev/urandom >"src/large-$number"
    done
    back_up 1
    list_objects | rot_objects
    run -1 cx-backup verify --repo repo --name src
    mapfile -t refused < <(find "$stored/packs" -type f -size +50k)
    chmod 0 "${refused[@]}"

    "${as_user[@]}" cx-backup create --quiet --path "$PWD/src" --name src --repo repo --type incremental

    chmod 600 "${refused[@]}"
    cx-backup verify --latest --repo repo --name src --identity etc/backup/identity.txt
}
