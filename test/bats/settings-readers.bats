#!/usr/bin/env bats
# How the tools read the cluster's settings. Most tests lay out DATA_DIR-settings as the follower does.
# bats file_tags=default

load common
load backup-host

setup() {
    umask 022
    make_host
    mkdir -p team/{policies,services,files,secrets}
    current=$PWD/data-settings/current
}

teardown() {
    end_daemons
    [[ ! -d $BATS_TEST_TMPDIR/cluster ]] || local-cluster down --purge >/dev/null
}

# follow: the directory `team` becomes the version in force.
follow() {
    local tree=data-settings/trees/v$((++version))
    mkdir -p data-settings/{trust,trees}
    touch data-settings/trust/ca.crt
    cp -R team "$tree"
    find "$tree/secrets" -type f -exec chmod 600 {} +
    (cd team && find -- * -type f) | jq -Rn --argjson version "$version" '{$version, files: [{path: inputs}]}' >"$tree/version.json"
    ln -sfn "trees/v$version" data-settings/current
}

# program FILE LINE
program() {
    mkdir -p "${1%/*}"
    printf '#!/bin/sh\n%s\n' "$2" >"$1"
    chmod 755 "$1"
}

# set_access_list FILE GROUP_RIGHTS: user 65534 may read. The entries are owner, user, group, mask and others; see acl(5).
set_access_list() {
    /usr/bin/python3 -S - "$@" <<'END'
import os, struct, sys
entries = [(1, 6, -1), (2, 4, 65534), (4, int(sys.argv[2]), -1), (16, 4, -1), (32, 0, -1)]
os.setxattr(sys.argv[1], "system.posix_acl_access", struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in entries))
END
}

# The node that a drill starts needs a certificate.
make_certificates() {
    cx-ca init --quiet --cluster prod --ca-dir "$PWD/etc/ca"
    cx-ca issue --quiet --ca-dir "$PWD/etc/ca" --node-id web-1 --output "$PWD/etc/certs"
}

# A service whose commands need a program and a secret of the settings.
describe_shop() {
    echo sesame-of-the-shop >team/secrets/shop
    program team/files/dump "cat \"\$1\""
    program team/files/load "cat - \"\${1#*=}\" >$PWD/loaded"
    echo "{user: $(id -un), backup: {paths: [$PWD/src], streams: {db: {save: [files/dump, secrets/shop], load: [files/load, --key=secrets/shop]}}}}" >team/services/shop.yaml
    echo "backup: {destinations: [{type: local, path: $repo}]}" >team/policies/backup.yaml
}

@test "a policy is the installed one, then that of the settings, then the local one" {
    local shown='[.origin, .overrides, .backup.destinations[0].path]'
    run -0 cx-config policy backup
    assert_json .origin installed
    echo 'backup: {destinations: [{type: local, path: /team}]}' >team/policies/backup.yaml
    follow
    run -0 cx-config policy backup
    assert_json "$shown" '["settings",null,"/team"]'
    run -0 cx-config check
    assert_json '[.files[1], .settings]' "[\"$current/policies/backup.yaml\",{\"version\":1,\"overrides\":[]}]"

    set_policy
    run -0 cx-config policy backup
    assert_json "$shown" "[\"local\",\"$current/policies/backup.yaml\",\"$repo\"]"
    run -0 cx-config check
    assert_json .settings.overrides "[\"$PWD/etc/policies/backup.yaml\"]"

    # A version that is gone is an error. It is not a reason to use the installed policy.
    rm -r etc/policies/backup.yaml data-settings/trees/v1
    run --separate-stderr cx-config policy backup
    assert_error not_found
    rm data-settings/trust/ca.crt
    run -0 cx-config policy backup
    assert_json .origin installed
}

@test "hosts: chooses by node id and by tag, and a local description replaces that of the settings" {
    echo '{steps_by: admin}' >team/services/all.yaml
    echo 'hosts: [web-1, web-2]' >team/services/named.yaml
    echo '{hosts: [db-1], drain: [/not/on/this/host]}' >team/services/other.yaml
    echo 'hosts: {tag: role=web}' >team/services/role.yaml
    echo 'hosts: {tag: zone=a}' >team/services/zone.yaml
    follow
    run -0 cx-config services
    assert_json '[.services[] | [.name, .origin, .steps_by]]' '[["all","settings","admin"],["named","settings","owner"]]'
    run --separate-stderr cx-config services other
    assert_error not_found

    echo 'tags: [role=web]' >>etc/config.yaml
    echo '{"role":"node","zone":"a"}' >data-settings/tags.json
    echo 'user: root' >etc/services/all.yaml
    echo 'hosts: db-1' >etc/services/named.yaml
    run -0 cx-config services
    assert_json '[.services[] | [.name, .origin, .overrides]]' \
        "[[\"all\",\"local\",\"$current/services/all.yaml\"],[\"role\",\"settings\",null],[\"zone\",\"settings\",null]]"

    echo 'tags: [role, state=x, a=b, a=c]' >tags.yaml
    run -1 cx-config check tags.yaml
    assert_json '[.errors[].key]' '["tags[0]","tags[1]","tags[3]"]'
}

@test "check warns of the checks, jobs and backups that a local description drops" {
    local dropped='[.warnings[]? | select(.file | endswith("etc/services/shop.yaml")).message | sub(".* drops "; "")] | add'
    echo '{unit: shop, checks: {page: {exec: [/bin/false]}}, jobs: {import: {schedule: "@daily", run: [/bin/true]}},
        backup: {paths: [/srv/shop, /srv/shopping], streams: {rows: {save: [echo], load: [cat]}}}}' >team/services/shop.yaml
    follow
    echo 'backup: {paths: [/srv/shop]}' >etc/services/shop.yaml
    run -0 cx-config check
    validate_schema cx-config-check
    assert_json "$dropped" 'the check of shop.service, the check page, the job import, the backup of /srv/shopping, the backup of rows'

    sed 's|/srv/shop, /srv/shopping|/srv|; s/false/true/' team/services/shop.yaml >etc/services/shop.yaml
    run -0 cx-config check
    assert_json "$dropped" null

    sed -i 's/^{/{hosts: [db-1], /' etc/services/shop.yaml
    run -0 cx-config check
    assert_json "$dropped"' | contains("the job import")' true

    mv etc/services/shop.yaml team/services/
    follow
    echo 'user: root' >etc/services/shop.yaml
    run -0 cx-config check
    assert_json "$dropped" null
}

@test "secrets/NAME and files/NAME are the local file, else that of the settings" {
    echo https://hooks.example/x >team/secrets/hook
    program team/files/tool true
    echo 'alerts: {actions: {a: {type: slack, url_file: secrets/hook}, b: {type: exec, command: [files/tool, secrets/hook]}}}' >team/policies/alerts.yaml
    echo 'drain: [files/tool, KEY=secrets/hook, files/uploads]' >etc/services/shop.yaml
    follow
    run -0 cx-config policy alerts
    assert_json '.alerts.actions | [.a.url_file, .b.command[]]' "[\"$current/secrets/hook\",\"$current/files/tool\",\"$current/secrets/hook\"]"

    program etc/files/tool true
    run -0 cx-config services shop
    assert_json '.services[0].drain' "[\"$PWD/etc/files/tool\",\"KEY=$current/secrets/hook\",\"files/uploads\"]"
    # Root still runs nothing that others can change.
    rm etc/files/tool
    chmod o+w "$current/files/tool"
    run --separate-stderr cx-config services shop
    assert_error permission
}

@test "a secret may have an access list for users, but not for a group" {
    echo https://hooks.example/x >team/secrets/hook
    echo 'alerts: {actions: {a: {type: slack, url_file: secrets/hook}}}' >team/policies/alerts.yaml
    follow
    set_access_list "$current/secrets/hook" 0 || skip "the file system has no access lists"
    run -0 cx-config check
    set_access_list "$current/secrets/hook" 4
    run -1 cx-config check
    assert_json '[.errors[].file]' "[\"$current/secrets/hook\"]"
}

@test "check DIR needs no host, and names file, line and key" {
    describe_shop
    echo '{user: nobody-here, drain: [/not/on/this/host]}' >team/services/db.yaml
    touch team/services/db.yaml~ team/README.md
    chmod -x team/files/dump
    CX_CONFIG=/dev/null run -0 cx-config check team
    assert_json .files '["team/policies/backup.yaml","team/services/db.yaml","team/services/shop.yaml"]'

    echo text >team/files/text
    printf '%s\n' 'hosts: {tag: web}' 'steps_by: viewer' 'drain: [files/text]' 'resume: [/bin/true, secrets/gone]' >team/services/db.yaml
    printf '%s\n' 'alerts:' '  heartbeat: {url_file: secrets/../x}' '  actions: {a: {type: slack, url_file: files/text}}' >team/policies/alerts.yaml
    touch team/policies/alert.yaml
    run -1 cx-config check team
    assert_equal "$(jq -r '.errors[] | "\(.file):\(.line):\(.key)"' <<<"$output" | LC_ALL=C sort)" "team/policies/alert.yaml:0:
team/policies/alerts.yaml:2:alerts.heartbeat.url_file
team/policies/alerts.yaml:3:alerts.actions.a.url_file
team/services/db.yaml:1:hosts.tag
team/services/db.yaml:2:steps_by
team/services/db.yaml:3:drain
team/services/db.yaml:4:resume"
    run -1 cx-config check team/policies
    rm team/policies/* team/services/*
    echo 'alerts: {actions: {a: {type: ntfy, url_file: secrets/hook, token_file: secrets/token}}}' >team/policies/alerts.yaml
    echo hooks.example/x >team/secrets/hook
    printf ' \r\n' >team/secrets/token
    run -1 cx-config check team
    assert_output --partial "secrets/hook does not begin with http://"
    assert_output --partial "secrets/token is empty"
    refute_output --partial hooks.example
    rm team/policies/*
    ln -s text team/files/link
    run -1 cx-config check team
    assert_json '.errors[0].message' 'team: files/link is a link'
}

@test "the address at which root has found the CA counts on a host that has opted in" {
    echo 'ca_url: https://old.example:8443' >>etc/config.yaml
    follow
    echo https://new.example:8443 >data-settings/ca_url
    run -0 cx-config show --origin
    assert_json .ca_url "{\"value\":\"https://new.example:8443\",\"origin\":\"$PWD/data-settings/ca_url:1:1\"}"
    rm data-settings/trust/ca.crt
    run -0 cx-config get ca_url --raw
    assert_output https://old.example:8443
}

@test "a service of the settings is backed up and restored, and no local copy is left" {
    describe_shop
    follow
    cx-backup create --quiet --service shop
    rm src/a
    run -0 cx-restore run --quiet --service shop --yes
    assert_json .left_out '[]'
    assert_equal "$(cat src/a loaded)" $'first\nsesame-of-the-shop\nsesame-of-the-shop'
    make_certificates
    cx-restore drill --quiet --name shop

    rm team/services/shop.yaml
    follow
    run --separate-stderr cx-restore run --service shop
    assert_error not_found
    [[ ! -e etc/services/shop.yaml && ! -e etc/files && ! -e etc/secrets ]]

    # A host without the settings gets all that the description needs.
    rm -r data-settings loaded
    cx-restore run --quiet --service shop --yes --repo "$repo" --trusted-key etc/backup/sign.pub
    assert_equal "$(cat loaded)" $'sesame-of-the-shop\nsesame-of-the-shop'
    [[ -e etc/services/shop.yaml && $(stat -c %a etc/secrets/shop) == 600 && ! -e data-settings ]]
}

@test "a drill passes when the settings got a file after the backup, and fails when the backup left one out" {
    describe_shop
    follow
    cx-backup create --quiet
    program team/files/runbooks/ours true
    follow
    cx-restore drill --quiet --no-start

    touch -d '1 hour ago' "$current/files/runbooks/ours"
    run -1 cx-restore drill --quiet --no-start
    assert_output --partial files/runbooks/ours
}

# bats test_tags=ci
@test "the node's backup and the kit hold the settings, and no restore writes them back" {
    local before
    describe_shop
    set_policy
    before=$(cx-backup create --quiet | jq -r .id)
    rm etc/policies/backup.yaml
    follow
    cx-backup create --quiet
    cx-restore run --quiet --target out
    diff -r out/config/cluster-settings "$current"
    run -0 cx-restore run --quiet --component configuration
    assert_json '[.left_out[].name]' '["config/cluster-settings"]'
    assert_equal "$(find etc/policies etc/services -type f)" ""
    run -0 --separate-stderr cx-restore run "$before" --component configuration
    [[ $stderr == *"etc/policies/backup.yaml overrides the cluster's settings"* ]]

    (umask 077 && echo long-enough >passphrase)
    run -0 cx-backup kit --quiet --output kit.age --passphrase-file passphrase
    assert_json '[.files[].path] | contains(["cluster-settings/policies/backup.yaml", "cluster-settings/secrets/shop"])' true

    cx-backup create --quiet --name all --path src --path data-settings
    echo newer >data-settings/trust/ca.crt
    rm src/a
    cx-restore run --quiet --name all --target /
    assert_equal "$(cat src/a data-settings/trust/ca.crt)" $'first\nnewer'
    run --separate-stderr cx-restore run --name all --target data-settings/trust
    assert_error invalid
}

# bats test_tags=long
@test "credentials_file gives every command the bucket's keys" {
    local address
    address=$(free_loopback):$(free_port)
    mkdir s3
    printf '%s\n' '[default]' 'aws_access_key_id = test' 'aws_secret_access_key = test' >s3/credentials
    start_daemon s3 /usr/bin/python3 "$CX_ROOT/test/s3-mock.py" "${address%:*}" "${address#*:}" "$PWD/s3"
    wait_until 10 test -e s3/requests
    export AWS_ACCESS_KEY_ID=other AWS_SECRET_ACCESS_KEY=other AWS_PROFILE=other
    printf '\xef\xbb\xbfAWS_ACCESS_KEY_ID=test \r\naws_secret_access_key = test\r\n' >team/secrets/s3
    echo "backup: {destinations: [{type: s3, bucket: backups, endpoint: 'http://$address', credentials_file: secrets/s3}]}" >team/policies/backup.yaml
    echo "backup: {paths: [$PWD/src]}" >team/services/shop.yaml
    follow
    cx-backup run --quiet
    cx-backup create --quiet --service shop
    cx-backup status --quiet
    cx-backup prune --quiet
    cx-restore run --quiet --service shop --yes --target out
    make_certificates
    cx-restore drill --quiet --name shop

    echo nothing >team/secrets/s3
    follow
    run --separate-stderr cx-backup list
    assert_error unauthenticated
    [[ $stderr == *"secrets/s3 has no S3 credentials"* ]]
}

@test "a bundle has the settings in force, and none of their secrets" {
    describe_shop
    echo 'aws_secret_access_key = plain words of a key' >team/secrets/s3
    follow
    mkdir log
    printf 'log_dir: %s/log\nrun_dir: %s/run\n' "$PWD" "$PWD" >>etc/config.yaml
    echo 'refused sesame-of-the-shop and plain words of a key today' >log/caxton.log
    run cx-bundle collect --quiet --include-config --include-logs --output bundle.tar.gz
    mkdir out
    tar -xf bundle.tar.gz -C out --strip-components 1
    grep -q "destinations" out/host/settings/current/policies/backup.yaml
    jq -e '.version == 1' out/host/settings/current/version.json
    jq -e '.[0].service == "shop"' out/host/settings/services.json
    grep -rq 'refused .* today' out
    run -1 grep -rE 'sesame|plain words' out
}

# bats test_tags=long
@test "with a real follower, a service's own user reads its secret, and no other" {
    ((EUID == 0)) || skip "needs root"
    local keys=$PWD/etc/backup
    chmod o+x "$BATS_RUN_TMPDIR"
    export CX_CLUSTER_DIR=$PWD/cluster
    local-cluster up --nodes 1 --base "$CX_NETWORK"
    export CX_CONFIG=$CX_CLUSTER_DIR/node-1/etc/config.yaml CX_CERT_DIR=$CX_CLUSTER_DIR/operator
    chmod o+x "$CX_CLUSTER_DIR" "$CX_CLUSTER_DIR/node-1"
    cp -a "$keys" "${CX_CONFIG%/*}"
    describe_shop
    echo private >team/secrets/other
    program team/files/dump "cat \"\$1\"; cat \"\${1%/*}/other\" || echo refused"
    sed -i "s/user: [a-z]*/user: nobody/" team/services/shop.yaml
    install -o nobody /dev/null loaded
    cx-config apply --quiet team
    cx-backup create --quiet --service shop
    cx-restore run --quiet --service shop --yes
    assert_equal "$(cat loaded)" $'sesame-of-the-shop\nrefused\nsesame-of-the-shop'

    # The copy in the node's backup is a directory that apply takes.
    cx-backup create --quiet
    cx-restore drill --quiet
    cx-restore run --quiet --target out
    rm out/config/cluster-settings/version.json
    run -0 cx-config apply --quiet out/config/cluster-settings
    assert_json .changed false

    # Only on a host that has the service: also not in the previous tree, and a tag counts without a new version.
    reads_secret() { setpriv --reuid nobody --regid nogroup --clear-groups grep -rqs sesame-of-the-shop "$CX_CLUSTER_DIR"/node-1/data-settings/trees; }
    lacks_secret() { ! reads_secret; }
    reads_secret
    sed -i 's/^{/{hosts: {tag: role=web}, /' team/services/shop.yaml
    cx-config apply --quiet team
    lacks_secret
    cx-gossip tags set role=web
    wait_until 15 reads_secret
    cx-gossip tags set role=db
    wait_until 15 lacks_secret
}
