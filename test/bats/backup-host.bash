# backup-host: a host with keys, a directory `src` to back up, and a repository. The test runs in its scratch directory.
# shellcheck shell=bash

make_host() {
    cd "$BATS_TEST_TMPDIR" || return
    mkdir -p etc/services etc/policies src data
    printf 'cluster: prod\nnode_id: web-1\ndata_dir: %s/data\ncert_dir: %s/etc/certs\n' "$PWD" "$PWD" >etc/config.yaml
    export CX_CONFIG=$PWD/etc/config.yaml XDG_CACHE_HOME=$PWD/cache
    repo=$PWD/repo
    # shellcheck disable=SC2034 # for the tests
    stored=$repo/prod/web-1
    echo state >data/audit.log
    echo first >src/a
    cx-backup keygen --quiet >.keygen
}

# save [OPTION…]: backs up src, and prints the backup's id.
save() {
    cx-backup create --quiet --path "$BATS_TEST_TMPDIR/src" --repo "$repo" "$@" | jq -er 'select(.verified).id'
}

# set_policy [LINE…]: the timer's backups go to $repo.
set_policy() {
    printf '%s\n' backup: "  destinations: [{type: local, path: $repo}]" "${@/#/  }" >etc/policies/backup.yaml
}

backup_count() {
    cx-backup list --repo "$repo" | jq '[.backups[] | select(.state == "complete")] | length'
}
