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
    radosgw-admin -c "$S3_DIR/ceph.conf" user create --uid=cx-hosts --display-name=hosts --access-key=cx-hosts --secret=secret-cx-hosts >"$S3_DIR/user"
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
        "$CX_ROOT/doc/backup-storage.md" "$CX_ROOT/doc/reference/backups.md" |
        sed "s/123456789012//; s/LocationConstraint=eu-central-1/LocationConstraint=default/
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

on() {
    local-cluster exec "$1" -- "${@:2}"
}

# use_safe_bucket BUCKET [KEYS OF THE DESTINATION]: makes it as the guide says, for a user that has all rights at first. Two nodes
# save into it.
use_safe_bucket() {
    need aws
    cd "$BATS_TEST_TMPDIR" || return
    export AWS_ENDPOINT_URL=http://127.0.0.1:$S3_PORT AWS_EC2_METADATA_DISABLED=true AWS_DEFAULT_REGION=eu-central-1 HOME=$PWD
    export CX_CLUSTER_DIR=$PWD/cluster
    local node
    bucket=$1
    type_section 'Make the bucket' "s/my-backups/$bucket/g"
    aws --endpoint-url "$AWS_ENDPOINT_URL" s3api put-bucket-acl --bucket "$bucket" --grant-full-control id=cx-hosts,id=test
    local-cluster up --nodes 2 --no-watch --base "$CX_NETWORK" >started
    mkdir -p settings/{secrets,policies} cluster/node-1/data/agents
    printf '%s\n' 'aws_access_key_id = cx-hosts' 'aws_secret_access_key = secret-cx-hosts' >settings/secrets/s3
    echo "backup: {destinations: [{type: s3, bucket: $bucket, endpoint: '$AWS_ENDPOINT_URL', credentials_file: secrets/s3${2:+, $2}}]}" \
        >settings/policies/backup.yaml
    for node in 1 2; do on "$node" cx-backup keygen --quiet >"keys-$node"; done
    on 1 cx-config apply settings --quiet
    for node in 1 2; do on "$node" cx-backup run --quiet >made; done
}

# set_rule XML: the bucket's only lifecycle rule.
set_rule() {
    local rules="<LifecycleConfiguration><Rule><ID>cx</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>$1</Rule></LifecycleConfiguration>"
    assert_equal "$(ask PUT "$bucket?lifecycle=" -H "Content-MD5: $(printf %s "$rules" | openssl md5 -binary | base64)" -H 'Content-Type: text/xml' -d "$rules")" 200
}

list_keys() { # PREFIX
    aws --endpoint-url "$AWS_ENDPOINT_URL" s3api list-objects-v2 --bucket "$bucket" --prefix "local/$1" | jq -r '.Contents[].Key'
}

has_findings() { # KIND…
    { on 1 cx-backup status --json 2>/dev/null || true; } | jq -e '[.findings[]?.kind] == $ARGS.positional' --args "$@"
}

status_says() { # TEXT
    { on 1 script -qec 'stty cols 300; caxton status' /dev/null || true; } | tr -s '\r\n ' ' ' | tee status | grep -F "$1" || ! cat status
}

# assert_safety KIND TEXT FINDING…: after a trial on both nodes, the status has this text.
assert_safety() {
    on 2 cx-backup safety >tried
    run -0 --separate-stderr on 1 cx-backup safety
    validate_schema cx-backup-safety
    assert_json '.destinations[].kind' "$1"
    wait_until 20 status_says "$2"
    has_findings "${@:3}"
}

@test "a safe bucket: the status claims only what was tried, and a protection that ends is a finding" {
    use_safe_bucket tried
    wait_until 20 status_says "safe from their hosts for 30 days"

    type_section 'Make the bucket' "/create-bucket/d; s/s3:DeleteObjectVersion/s3:GetObjectVersion\", \"&/; s/my-backups/$bucket/g"
    assert_safety versions_unknown "not known to be safe: the key may not list and read old versions" unprotected
    type_section 'Make the bucket' "/create-bucket/d; s/my-backups/$bucket/g"
    set_rule '<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>'
    assert_safety safe "safe from their hosts for 1 day" unprotected
    on 1 cx-backup confirm
    has_findings
    set_rule '<Expiration><Days>90</Days></Expiration>'
    assert_safety expires "a lifecycle rule removes objects that are in use" unprotected expiring
    ask DELETE "$bucket?lifecycle="
    assert_safety safe "pruning frees nothing"
    ask DELETE "$bucket?policy="
    assert_safety deletes_versions "can delete the backups: the key may delete old versions" unprotected
    ask PUT "$bucket?versioning=" -H 'Content-Type: text/xml' -d '<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>'
    assert_safety no_versions "can delete the backups: the storage keeps no old versions" unprotected
    run ! grep -F "safe from their hosts for" status
}

@test "a safe bucket: hosts prune, a pack that is quietly replaced is found by the upkeep, and all harm can be undone" {
    local round key good index pack
    use_safe_bucket harmed
    for round in 1 2 3; do
        head -c 2M /dev/urandom >cluster/node-1/data/agents/data
        echo "$round" >cluster/node-1/data/agents/round
        on 1 cx-backup create --type full --quiet >made
    done
    run -0 --separate-stderr on 1 cx-backup prune --keep-last 2 --grace 0s
    assert_json '[(.removed | length), .segments_removed > 0]' '[2,true]'
    on 1 cx-backup upkeep
    on 1 cx-backup history
    has_findings
    good=$(on 1 cx-backup list | jq -c '[.backups[].id]')

    # The indexes come again, so the pack does not look newer than they are.
    pack=$(aws --endpoint-url "$AWS_ENDPOINT_URL" s3api list-objects-v2 --bucket "$bucket" --prefix local/node-1/v2/packs |
        jq -r '[.Contents[] | select(.Size > 400000)] | max_by(.LastModified) | "\(.Key) \(.Size)"')
    head -c "${pack#* }" /dev/zero >junk
    as cx-hosts ask PUT "$bucket/${pack% *}" --data-binary @junk
    for index in $(list_keys node-1/v2/index); do as cx-hosts ask PUT "$bucket/$index" -H "x-amz-copy-source: $bucket/$index" -H 'x-amz-metadata-directive: REPLACE'; done
    run -1 --separate-stderr on 1 cx-backup upkeep
    assert_regex "$stderr" 'last whole at .*need not be before the break-in.*until 20.*--as-of 20'
    before=$(grep -om 1 -- '--as-of [^`]*' <<<"$stderr") before=${before#* }
    run -0 as cx-hosts cx-backup list --node-id node-1 --repo "s3://$bucket?as_of=$before"
    assert_json '[.backups[-2:][].id]' "$good"
    on 1 cx-backup confirm
    on 1 cx-backup upkeep
    has_findings

    for key in $(list_keys node-2/); do assert_equal "$(as cx-hosts ask PUT "$bucket/$key" -d junk)" 200; done
    run on 2 cx-backup run
    run on 2 cx-backup status --json
    assert_output --partial '"kind":"harmed"'
    for key in $(list_keys ""); do assert_equal "$(as cx-hosts ask DELETE "$bucket/$key")" 204; done
    key=$(aws --endpoint-url "$AWS_ENDPOINT_URL" s3api list-object-versions --bucket "$bucket" | jq -r '.Versions[0] | "\(.Key)?versionId=\(.VersionId)"')
    for key in "$bucket"{"/$key","?lifecycle=","?policy=",""}; do assert_equal "$key $(as cx-hosts ask DELETE "$key")" "$key 403"; done
    on 1 cx-backup create --type full --allow-missing --quiet >made # a whole backup does not hide the harm before it
    run -1 --separate-stderr as cx-hosts cx-backup history --cluster local --repo "s3://$bucket"
    validate_schema cx-backup-history
    assert_json '[.harmed[].node_id]' '["node-1","node-2"]'

    cp settings/secrets/s3 new-keys
    as cx-hosts type_section 'After a break-in' "/recover/d; s/my-backups/$bucket/; s/2026-12-01T02:00:00Z/$before/"
    cx-restore run --quiet --node-id node-1 --repo rescued --target out \
        --identity "$(jq -r .identity keys-1)" --trusted-key "$(dirname "$(jq -r .sign_key keys-1)")/sign.pub"
    cmp out/agents/data cluster/node-1/data/agents/data
    run --separate-stderr as cx-hosts cx-backup prune --node-id node-1 --repo "s3://$bucket?as_of=$before"
    assert_error permission
    run --separate-stderr cx-backup list --repo "s3://$bucket?as_of=Tuesday"
    assert_error usage
}

@test "pruned_elsewhere: another machine prunes, what it removes too soon is a finding, and so is a key that can delete" {
    use_safe_bucket elsewhere 'pruned_elsewhere: true'
    on 1 cx-backup create --type full --quiet >made
    cp cluster/node-1/certs/ca.crt .
    run -0 --separate-stderr as cx-hosts type_section 'Prune from elsewhere' "s/my-backups/$bucket/"
    assert_json '[(.kept | length), .removed, .doubtful, .failed]' '[3,[],[],[]]'
    has_findings

    run -0 --separate-stderr as cx-hosts type_section 'Prune from elsewhere' "s/my-backups/$bucket/; s/\$/ --keep-last 1 --grace 0s/"
    validate_schema cx-backup-prune
    assert_json '.removed | length' 1
    has_findings harmed gone
    on 1 cx-backup confirm

    ask DELETE "$bucket?policy="
    on 1 cx-backup safety
    has_findings unprotected deletable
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
