#!/usr/bin/env bats
# cx-backup and cx-restore with S3-compatible storage: Ceph's radosgw, which checks signatures and payloads.
# bats file_tags=long

load common
load backup

setup_file() {
    need radosgw ceph-mon ceph-osd radosgw-admin
    S3_DIR=$BATS_FILE_TMPDIR/s3
    S3_PORT=$(free_port)
    export S3_DIR S3_PORT AWS_ACCESS_KEY_ID=testkey AWS_SECRET_ACCESS_KEY='test/sec+ret'
    unset AWS_SESSION_TOKEN AWS_REGION AWS_DEFAULT_REGION AWS_PROFILE
    S3_KEY=$AWS_ACCESS_KEY_ID S3_SECRET=$AWS_SECRET_ACCESS_KEY \
        "$CX_ROOT/test/s3-rgw.sh" start "$S3_DIR" "$S3_PORT" 3>&- 4>&-
}

teardown_file() {
    "$CX_ROOT/test/s3-rgw.sh" stop "$S3_DIR"
}

# at BUCKET [PREFIX]: the destination.
at() {
    echo "s3://$1${2:+/$2}?endpoint=http://127.0.0.1:$S3_PORT&region=us-east-1&path_style=1"
}

@test "s3: back up, verify, restore, prune, as with a folder; the bucket is made" {
    make_node
    repo=$(at backups-1 some/prefix)
    run -0 create --type full
    validate_schema cx-backup-create
    assert_json '[.verified, .destinations[0].verified]' '[true,true]'
    echo more >>"$node/data/agents/echo/notes/seven"
    run -0 create --type incremental
    # Neither the large file nor the databases.
    assert_json '.read_bytes < 1000' true
    run -0 cx-backup list --repo "$repo"
    assert_json '[.backups[].type]' '["full","incremental"]'
    run -0 cx-backup verify --all --repo "$repo" --identity "$identity" --trusted-key "$trusted"
    assert_json '[.ok, (.backups | length)]' '[true,2]'
    restore --target "$BATS_TEST_TMPDIR/out" >/dev/null
    rm -r "$BATS_TEST_TMPDIR/out/"{certs,config}
    diff <(content "$node/data") <(content "$BATS_TEST_TMPDIR/out")
    run -0 cx-backup prune --repo "$repo" --keep-incremental 0s --grace 0s
    assert_json '[(.removed | length), (.kept | length), .segments_removed > 0]' '[1,1,true]'
    run -0 cx-backup verify --all --repo "$repo" --identity "$identity"
    # Cluster and node are found where nobody names them; nothing is left of a lock.
    (
        unset CX_CONFIG
        cx-backup list --repo "$repo" >"$BATS_TEST_TMPDIR/list"
    )
    [[ $(jq -r .node_id "$BATS_TEST_TMPDIR/list") == node-1 ]]
    run -0 cx-backup status --repo "$repo"
    assert_json '.destinations[0].lock' null
}

@test "s3: folder and bucket in one run; a copy between them" {
    make_node
    run -0 create --repo "$(at backups-2)"
    assert_json '[.verified, (.destinations | length)]' '[true,2]'
    run -0 cx-backup copy --all --repo "$repo" --to "$(at backups-3)"
    assert_json .changed true
    run -0 cx-backup verify --repo "$(at backups-3)" --identity "$identity"
    assert_json .ok true
}

@test "s3: a wrong key, no key, a missing server: refused by name" {
    make_node
    repo=$(at backups-4)
    run --separate-stderr env AWS_SECRET_ACCESS_KEY=wrong cx-backup list --repo "$repo"
    assert_error permission
    run --separate-stderr env -u AWS_ACCESS_KEY_ID HOME="$BATS_TEST_TMPDIR" cx-backup list --repo "$repo"
    assert_error unauthenticated
    run --separate-stderr env AWS_ACCESS_KEY_ID=$'key\r\nX-Header: more' cx-backup list --repo "$repo"
    assert_error invalid
    run --separate-stderr cx-backup list --repo "s3://b?endpoint=http://127.0.0.1:1"
    assert_error usage
    run --separate-stderr cx-backup list --repo "s3://bucket?endpoint=ftp://host"
    assert_error usage
    run --separate-stderr cx-backup list --repo "s3://bucket?colour=red"
    assert_error usage
    run --separate-stderr cx-backup list --repo "ftp://host/folder"
    assert_error usage
}

@test "s3: keys from the usual file" {
    make_node
    repo=$(at backups-5)
    mkdir "$BATS_TEST_TMPDIR/.aws"
    printf '[default]\naws_access_key_id = x\n\n[other]\n# a comment\naws_access_key_id=%s\naws_secret_access_key = %s\n' \
        "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >"$BATS_TEST_TMPDIR/.aws/credentials"
    unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
    HOME=$BATS_TEST_TMPDIR AWS_PROFILE=other run -0 create
    assert_json .verified true
}

@test "s3: one prune at a time, by a lock that names its holder" {
    make_node
    repo=$(at backups-6)
    create >/dev/null
    jq -n '{owner: "cx-backup prune", host: "elsewhere", lease_seconds: 600, pid: 7, token: "x",
        reason: "nightly"}' >"$BATS_TEST_TMPDIR/lock"
    curl -sS -f --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -T "$BATS_TEST_TMPDIR/lock" \
        "http://127.0.0.1:$S3_PORT/backups-6/prod/node-1/lock.json"
    run -0 create
    run --separate-stderr cx-backup prune --repo "$repo"
    assert_error busy
    [[ $stderr == *elsewhere* && $stderr == *nightly* ]]
}

hour_has_a_minute_left() {
    [[ $(date +%M) != 59 ]]
}

# Nothing in the document names the server: the environment does, as for every other S3 client.
@test "the operators' backup policy as it stands: to both destinations, each component, and not twice within the hour" {
    make_node
    export AWS_ENDPOINT_URL=http://127.0.0.1:$S3_PORT
    awk '/^```yaml$/ {getline; inside = ($0 == "backup:")} /^```$/ {inside = 0} inside' \
        "$CX_ROOT/test/reference/operational-procedures.md" |
        sed "s#/backup/caxton#$BATS_TEST_TMPDIR/local#" >"$BATS_TEST_TMPDIR/backup.yaml"
    local run=(cx-backup run --policy "$BATS_TEST_TMPDIR/backup.yaml" --recipients-file "$keys/recipients.txt"
        --sign-key "$keys/sign.key")
    wait_until 70 hour_has_a_minute_left
    run -0 --separate-stderr "${run[@]}"
    validate_schema cx-backup-run
    assert_json '[.type, (.destinations | map(.verified, .checked))]' '["full",[true,true,true,true]]'
    # Within the hour nothing is due.
    run -0 --separate-stderr "${run[@]}"
    assert_json .changed false
    for repo in "$BATS_TEST_TMPDIR/local" "s3://caxton-backups"; do
        run -0 cx-backup verify --all --repo "$repo" --identity "$identity" --trusted-key "$trusted"
        assert_json '[.ok, (.backups | length)]' '[true,1]'
        # Each component of the document is in it.
        run -0 cx-backup show "$(jq -r ".backups[0].id" <<<"$output")" --repo "$repo"
        assert_json '[.components[].name] | sort | join(" ")' \
            "agent_registry agent_state certificates configuration message_queues"
    done
}

@test "s3: connections that are cut in the middle of an object cost neither backup nor restore" {
    make_node
    local address port
    address=$(free_loopback) port=$(free_port)
    cd "$BATS_TEST_TMPDIR"
    start_daemon relay /usr/bin/python3 "$CX_ROOT/test/cutting-relay.py" "$address" "$port" "$S3_PORT" "$PWD"
    wait_until 10 test -e ready
    repo="s3://backups-cut?endpoint=http://$address:$port"
    touch cut-{1,2,3}
    run -0 create
    run ! compgen -G 'cut-*'
    touch cut-{1,2,3}
    restore --target out
    run ! compgen -G 'cut-*'
    rm -r out/{certs,config}
    diff <(content "$node/data") <(content out)
    run -0 cx-backup verify --repo "$(at backups-cut)" --identity "$identity"
}

@test "s3: over TLS, where the checksum stands in for the signed hash" {
    make_node
    local address port
    address=$(free_loopback) port=$(free_port)
    cd "$BATS_TEST_TMPDIR"
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=s3 -addext "subjectAltName=IP:$address" -keyout s3.key -out s3.crt
    start_daemon tls socat "OPENSSL-LISTEN:$port,bind=$address,fork,cert=s3.crt,key=s3.key,verify=0" "TCP:127.0.0.1:$S3_PORT"
    wait_until 10 curl -s --cacert s3.crt "https://$address:$port/"
    repo="s3://backups-tls?endpoint=https://$address:$port"
    AWS_CA_BUNDLE=$PWD/s3.crt run -0 create
    run -0 cx-backup verify --repo "$(at backups-tls)" --identity "$identity"
}

# ---- doc/backup-storage.md

# type_section HEADING [SED]: runs the commands below that heading, with this server in the place of Amazon's.
type_section() {
    local commands
    commands=$(awk -v heading="### $1" '/^#/ {is_in = $0 == heading} /^```/ {is_shell = $0 == "```sh"; next} is_in && is_shell' \
        "$CX_ROOT/doc/backup-storage.md" | sed "s/=123456789012/=/; s/LocationConstraint=eu-central-1/LocationConstraint=default/
            s|region: eu-central-1|&, endpoint: '$AWS_ENDPOINT_URL'|; s/^sudo //; s|^aws |&--endpoint-url $AWS_ENDPOINT_URL |; ${2-}")
    [[ $commands ]] && bash -euc "$commands"
}

# as USER CMD…: on a machine that is no node.
as() {
    CX_CONFIG='' AWS_ACCESS_KEY_ID=$1 AWS_SECRET_ACCESS_KEY=secret-$1 "${@:2}"
}

# ask METHOD PATH [CURL OPTION…]: prints the status of one request.
ask() {
    curl -sS -o "$BATS_TEST_TMPDIR/answer" -w '%{http_code}\n' --aws-sigv4 aws:amz:us-east-1:s3 -X "$1" "${@:3}" \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://127.0.0.1:$S3_PORT/$2"
}

is_after() {
    [[ $(date -u +%FT%TZ) > $1 ]]
}

teardown() {
    end_daemons
    [[ ! -e $BATS_TEST_TMPDIR/cluster/cluster.json ]] || local-cluster down --timeout 5
}

@test "a bucket with Object Lock, as the page says: hosts can't delete, another machine prunes, and a break-in is undone" {
    need aws
    cd "$BATS_TEST_TMPDIR"
    export AWS_ENDPOINT_URL=http://127.0.0.1:$S3_PORT AWS_EC2_METADATA_DISABLED=true AWS_DEFAULT_REGION=eu-central-1 HOME=$PWD
    export CX_CLUSTER_DIR=$PWD/cluster
    local user key before good bucket="s3://my-backups?region=eu-central-1"
    for user in cx-hosts cx-pruner; do
        radosgw-admin -c "$S3_DIR/ceph.conf" user create --uid=$user --display-name=$user --access-key=$user --secret=secret-$user >created
    done
    type_section 'Make the bucket'

    on() { local-cluster exec "$1" -- "${@:2}"; }
    local-cluster up --nodes 2 --no-watch --base "$CX_NETWORK" >started
    on 1 cx-backup keygen --quiet >keys-1
    on 2 cx-backup keygen --quiet >keys-2
    mkdir -p settings/secrets
    printf '%s\n' 'aws_access_key_id = cx-hosts' 'aws_secret_access_key = secret-cx-hosts' >settings/secrets/s3
    on 1 cx-config apply settings --quiet
    (eval "$(local-cluster env node-1)" && type_section 'Send the backups there')
    for node in 1 2; do
        run -0 on $node cx-backup run
        assert_json '.destinations | map([.verified, .prune_refused])' '[[true,null]]'
        on $node cx-backup records
    done
    mkdir -p cluster/node-1/data/agents
    for round in {2..10}; do
        echo "$round" >cluster/node-1/data/agents/round
        run -0 on 1 cx-backup create --quiet
    done
    on 1 cx-backup status
    on 1 cx-restore drill --quiet
    run --separate-stderr on 1 cx-backup prune --keep-last 1 --grace 0s
    assert_error permission
    on 2 cx-backup create --quiet

    cp cluster/node-1/certs/ca.crt .
    run -0 as cx-pruner type_section 'Prune from elsewhere'
    assert_json '[(.kept | length), .removed, .doubtful, .failed]' '[12,[],[],[]]'
    run -0 --separate-stderr as cx-pruner type_section 'Prune from elsewhere' 's/$/ --keep-last 1 --grace 0s/'
    validate_schema cx-backup-prune
    assert_json '[(.kept | length), (.removed | length), .segments_removed > 0]' '[4,8,true]'

    good=$(on 1 cx-backup list | jq -c '[.backups[].id]')
    before=$(date -u -d '1 second' +%FT%TZ)
    wait_until 5 is_after "$before"
    # Root on a host overwrites all that it can. Some objects get a delete marker too, as if the hosts had been allowed to.
    aws --endpoint-url "$AWS_ENDPOINT_URL" s3api list-object-versions --bucket my-backups --prefix local/node-1/ >versions
    for key in $(jq -r '.Versions[] | select(.IsLatest).Key' versions); do
        assert_equal "$(as cx-hosts ask DELETE "my-backups/$key") $(as cx-hosts ask PUT "my-backups/$key" -d junk)" '403 200'
        [[ $key != *[0-7].zst.age && $key != *.minisig ]] || assert_equal "$(as cx-pruner ask DELETE "my-backups/$key")" 204
    done
    key=$(jq -r '.Versions[0] | "my-backups/\(.Key)?versionId=\(.VersionId)"' versions)
    assert_equal "$(as cx-pruner ask DELETE "$key") $(ask DELETE "$key")" '403 403'
    run ! on 1 cx-backup verify

    as cx-pruner type_section 'After a break-in' "s/2026-12-01T02:00:00Z/$before/"
    for repo in "$bucket&as_of=$before" rescued; do
        run -0 as cx-pruner cx-backup list --node-id node-1 --repo "$repo"
        assert_json '[.backups[].id]' "$good"
        rm -rf out
        as cx-pruner cx-restore run --quiet --node-id node-1 --repo "$repo" --target out \
            --identity "$(jq -r .identity keys-1)" --trusted-key "$(dirname "$(jq -r .sign_key keys-1)")/sign.pub"
        assert_equal "$(<out/agents/round)" 10
    done
    run --separate-stderr as cx-pruner cx-backup prune --node-id node-1 --repo "$bucket&as_of=$before"
    assert_error permission
    run --separate-stderr cx-backup list --repo "$bucket&as_of=Tuesday"
    assert_error usage
}

@test "s3: as_of finds the right version beyond the first page of a listing" {
    make_node
    local before
    repo=$(at backups-pages)
    ask PUT backups-pages
    ask PUT 'backups-pages?versioning=' -H 'Content-Type: text/xml' -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
    create >/dev/null
    before=$(date -u -d '1 second' +%FT%TZ)
    wait_until 5 is_after "$before"
    ask GET 'backups-pages?list-type=2'
    # Curl repeats the request for each number after the #, which it does not send.
    ask PUT "backups-pages/$(grep -o '[^>]*/manifest.json<' "$BATS_TEST_TMPDIR/answer" | tr -d '<')#[1-1100]" -d junk | sort -u
    run ! cx-backup verify --repo "$repo"
    run -0 cx-backup verify --repo "$repo&as_of=$before" --identity "$identity"
}
