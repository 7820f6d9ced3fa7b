#!/usr/bin/env bats
# cx-backup with a bucket that keeps versions: test/s3-mock.py. backup-s3.bats has the same with Ceph.
# bats file_tags=default

load common
load backup-host
load s3-mock

setup() {
    make_host
    start_s3_mock
    touch s3/versions
    echo "backup: {destinations: [{type: s3, bucket: backups, endpoint: '$endpoint'}]}" >etc/policies/backup.yaml
    repo=$(cx-config policy backup | jq -r '.backup.destinations[0].dest')
}

@test "safety: a bucket is not safe where the key can rename objects with their versions" {
    save
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[] | [.kind, .days]' '["safe",30]'
    echo MOVE >s3/versions
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[].kind' deletes_versions
    assert_equal "$(jq -r 'select(.method == "MOVE").path' s3/requests | uniq)" /backups/prod/web-1/probe
    run -1 grep probe <(curl -fsS "$endpoint/backups?list-type=2")
    echo '{"method": "MOVE", "match": "", "status": 200, "body": "<MoveObjectResult><Error/></MoveObjectResult>"}' >s3/faults
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[].kind' safe
}

@test "safety: a bucket is not safe where the key can delete old versions" {
    save
    echo '{"method": "DELETE", "match": "versionId=", "status": 200}' >s3/faults
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[].kind' deletes_versions
}

@test "safety: a weakness that was accepted stays so, until there is another one or none" {
    save
    echo MOVE >s3/versions
    run -0 --separate-stderr cx-backup safety --accept
    validate_schema cx-backup-safety
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[].accepted' true
    : >s3/versions
    cx-backup safety
    echo MOVE >s3/versions
    run -0 --separate-stderr cx-backup safety
    assert_json '.destinations[].accepted' null
}

@test "safety: a bucket that names versions, but can't list them, has none" {
    local refused
    save
    for refused in 'versions=' 'versionId='; do # as Garage, and then as Cloudflare R2
        jq -nc --arg match "$refused" '{method: ("GET", "DELETE"), $match, status: 501, body: "<Error><Code>NotImplemented</Code></Error>"}' >>s3/faults
        run -0 --separate-stderr cx-backup safety
        assert_json '.destinations[] | [.kind, .grows]' '["no_versions",false]'
    done
}

list_keys() { # PREFIX
    curl -fsS "$endpoint/backups?list-type=2&prefix=prod/web-1/$1" | grep -oP '(?<=<Key>)[^<]+'
}

delete_keys() { # PREFIX
    list_keys "$1" | sed "s,^,$endpoint/backups/," | xargs curl -fsS -X DELETE
}

put_key() { # KEY FILE
    curl -fsS -X PUT -H "Content-MD5: $(openssl md5 -binary "$2" | base64)" --data-binary "@$2" "$endpoint/backups/$1"
}

# overwrite_keys PREFIX: each object keeps its size.
overwrite_keys() {
    local key
    for key in $(list_keys "$1"); do
        curl -fsS "$endpoint/backups/$key" | tr -c x x >junk
        put_key "$key" junk
    done
}

list_findings() {
    { cx-backup status --json || true; } | jq -c '.findings // []'
}

# heal: runs the first command of the finding `harmed`. Then nothing is wrong, and the next backup can be made.
heal() {
    local words
    cx-backup upkeep || true
    read -ra words < <(list_findings | jq -r '.[] | select(.kind == "harmed").reason / "`" | .[1]')
    assert_equal "${words[*]:0:4}" "sudo caxton backup copy"
    run -0 --separate-stderr "${words[@]:1}"
    validate_schema cx-backup-copy
    assert_equal "$(list_findings | jq -c 'map(select(.is_loss))')" '[]'
    cx-backup verify --repo "$repo" --all --identity etc/backup/identity.txt
    save
    cx-backup upkeep
    cx-backup history
    assert_equal "$(list_findings)" '[]'
}

@test "a bucket that was emptied gets its backups back by the first command of the alert" {
    echo other >src/b
    cx-backup run --quiet
    save
    delete_keys ''
    run ! cx-backup run
    assert_regex "$(list_findings | jq -r '.[0].reason[:470]')" 'caxton recover [^`]*`' # an alert is cut at 500 bytes
    mv src/a a
    run --separate-stderr cx-backup copy --all --as-of Tuesday
    assert_error usage
    heal
    cx-backup run --quiet
    caxton restore --path "$PWD/src/a"
    cmp a src/a
}

# bats test_tags=ci
@test "a bucket whose objects were overwritten, or whose backups were discarded by another machine, is healed too" {
    local id
    echo "backup: {destinations: [{type: local, path: $PWD/first}, {type: s3, bucket: backups, endpoint: '$endpoint'}]}" >etc/policies/backup.yaml
    cx-backup run --quiet
    id=$(save)
    overwrite_keys ''
    heal
    put_key "prod/web-1/v2/backups/$id/removed" /dev/null
    delete_keys "v2/backups/$id/manifest"
    heal
    cx-backup verify --repo "$repo" --all --identity etc/backup/identity.txt | grep "$id"
}

overwrite_indexes() {
    local key
    overwrite_keys v2/index/
    for key in $(list_keys v2/spare/ | grep 'ndjson'); do overwrite_keys "${key#prod/web-1/}"; done
}

@test "with backups every few minutes, an upkeep lists the old versions again only when it finds damage" {
    local harm hours=24
    echo "backup: {destinations: [{type: s3, bucket: backups, endpoint: '$endpoint'}],
        schedule: {full_backup: {frequency: daily}, incremental_backup: {frequency: 5m}}}" >etc/policies/backup.yaml
    cx-backup run --quiet
    for harm in : overwrite_indexes "overwrite_keys v2/packs/"; do
        echo "$harm" >data/audit.log # so the host can't repair the older backups
        $harm
        : >s3/requests
        rm -f data/.cx-backup/pace-all.json                           # so this is the first run of an hour,
        cx-backup run --quiet --grace "$((++hours))h" >result || true # and its upkeep is due
        jq -e '.upkeep[0].due' result
        if [[ $harm == : ]]; then
            run -1 grep 'packs/&versions' s3/requests
        else
            grep 'packs/&versions' s3/requests
            assert_regex "$(list_findings)" '"harmed"'
            cx-backup confirm
        fi
    done
}

@test "history: harm after a discard has a whole time of its own, which comes first" {
    local discarded newest
    discarded=$(save --name shop)
    cx-backup prune --name shop --discard "$discarded"
    newest=$(save --name blog)
    delete_keys ''
    run -1 --separate-stderr cx-backup history
    validate_schema cx-backup-history
    assert_json '[.harmed[].losses[].names]' '[["blog"],["shop"]]'
    assert_json '.harmed[] | [.whole_at == .losses[1].whole_at, (.losses[0].message as $latest | .message | startswith($latest))]' '[true,true]'
    cx-backup verify --repo "$repo&as_of=$(jq -r '.harmed[].losses[0].whole_at' <<<"$output")" "$newest"

    # What caxton recover says before it looks for backups.
    run -0 bash -euc 'source "$0/procedure.bash"; source "$0/recover/kit.bash"; option+=([repo]="" [credentials_file]="" [node_id]="")
        jq -n --arg repo "$1" "{cluster: \"prod\", repos: [\$repo]}" >"$scratch/kit.json"; say_harm' "$CX_ROOT/libexec/lib" "$repo"
    assert_line --index 0 --regexp 'backups of blog\..*--as-of'
    assert_line --index 1 --regexp 'backups of shop\..*--as-of'
}

# bats test_tags=ci
@test "copy --as-of: a dry run, or a time that is too early, does not end the finding" {
    local early
    save
    early=$(date -u +%FT%T.%3NZ)
    echo second >src/a
    save
    delete_keys ''
    run ! cx-backup upkeep
    cx-backup copy --all --as-of "$early" --dry-run
    run -1 list_keys ''
    run -1 cx-backup copy --all --as-of "$early"
    assert_equal "$(list_findings | jq -c 'map(.kind)')" '["harmed","gone"]'
    heal
}
