#!/usr/bin/env bats
# What backups cost at a storage: the bytes of a changed dump, the requests of a search, and the downloads of the daily check.

load common
load backup-host
load s3-mock

setup() {
    make_host
}

# print_rows STEP: like a dump. Each STEPth row has changed; 0: none.
print_rows() {
    awk -v step="$1" 'BEGIN { srand(1); for (n = 1; n <= 80000; n++) print n, rand(), rand(), rand(), rand(), rand(), rand(), rand(), step && n % step == 0 }'
}

save_rows() {
    print_rows "$1" | cx-backup create --quiet --stdin --name rows --repo "$repo" | jq .stored_bytes
}

# bats test_tags=default
@test "a dump with scattered changes stores only their surroundings, and comes back whole" {
    local first second
    first=$(save_rows 0)
    second=$(save_rows 2000)
    ((second < first / 4))
    cx-backup dump stdin --name rows --repo "$repo" | cmp - <(print_rows 2000)
}

@test "a dump whose pieces lie in many backups is stored anew before a restore fetches mostly waste" {
    local step needed
    save_rows 0
    for step in 307 311 313 317 331 337 347; do save_rows "$step"; done
    needed=$(cx-backup show --name rows --repo "$repo" | jq '[.components[].segments[].stored_bytes] | add')
    ((needed < 3 * $(print_rows 347 | zstd -c | wc -c)))
    cx-backup dump stdin --name rows --repo "$repo" | cmp - <(print_rows 347)
}

# bats test_tags=long
@test "a dump whose pieces lie by turns in more packs than the memory holds fetches each pack once" {
    start_s3_mock
    openssl rand -base64 96000000 | tr -d '\n' | fold -w 200000 >all
    awk '{ print > sprintf("part-%02d", NR % 80) }' all
    cat part-* | cx-backup create --quiet --stdin --name rows --repo "$repo" >/dev/null
    cx-backup create --quiet --stdin --name rows --repo "$repo" <all >/dev/null
    : >s3/requests

    cx-backup dump stdin --name rows --repo "$repo" | cmp - all

    assert_equal "$(jq -s 'map(select(.served > 500000).path) | group_by(.) | map(length) | max' s3/requests)" 1
}

@test "find, list and the restore of a file that is long gone do not fetch the objects anew for each backup" {
    local number command most
    start_s3_mock
    mkdir src/{1..20}
    for number in {1..20}; do seq "$number" | tee src/"$number"/{1..20} >/dev/null; done
    echo paid >src/7/invoice.txt
    save
    rm src/7/invoice.txt
    for number in {1..12}; do
        echo "$number" >"src/$number/new"
        save
    done
    for command in 'cx-backup find invoice.txt' "cx-backup find $PWD/src/7/invoice.txt" 'cx-backup list' "cx-restore run --path $PWD/src/7/invoice.txt"; do
        rm -rf cache data/.cx-backup
        : >s3/requests
        # shellcheck disable=SC2086 # its words
        run -0 $command --repo "$repo"
        [[ $command == *list ]] || assert_output --partial invoice.txt
        most=$(jq -s 'map(.path | select(test("/v2/(packs|index|spare)/"))) | group_by(.) | map(length) | max // 1' s3/requests)
        [[ $command == cx-restore* ]] || assert_equal "$most" 1
        ((most <= 2)) # a restore first looks into the newest backup alone
    done
    assert_equal "$(<src/7/invoice.txt)" paid
}

@test "the daily check of the backups leaves the reading of files to the upkeep" {
    start_s3_mock
    echo "backup: {destinations: [{type: s3, bucket: backups, endpoint: '$endpoint'}]}" >etc/policies/backup.yaml
    echo "backup: {paths: [$PWD/src]}" >etc/services/shop.yaml
    head -c 8M /dev/urandom >src/photo
    cx-backup create --quiet --all-names >/dev/null
    : >s3/requests

    run --separate-stderr "$CX_ROOT/libexec/tasks/verify_backups"

    assert_json '.facts.destinations | map(.ok)' '[true]'
    (($(jq -s 'map(.served) | add' s3/requests) < 500000))
}

@test "the status reads nothing of the runs that have their backup" {
    start_s3_mock
    for _ in 1 2; do
        save
        save_rows 0
    done
    : >s3/requests

    run -0 cx-backup status --repo "$repo"

    assert_equal "$(jq -s 'map(.path | select(test("/v2/running/[^&]*[.]0"))) | length' s3/requests)" 0
}
