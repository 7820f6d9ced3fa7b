#!/usr/bin/env bats
# `caxton setup` with options, on a local cluster. test/journeys/first-cluster.bats has the questions, SFTP and real hosts.
# bats file_tags=long

load common
load questions
load redis
load sshd

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    local-cluster up --nodes 1 >"$BATS_FILE_TMPDIR/up"
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    eval "$(local-cluster env node-1)"
    cd "$BATS_TEST_TMPDIR" || return
    # The databases of the machine that runs the tests are not this cluster's.
    cat >remote <<'END'
#!/bin/sh
shift 2
[ "$2" = unsaved ] || exec "$@"
echo '{"unsaved": [], "unsafe": [], "problems": [], "unfinished": [], "undescribed": [], "described": []}'
END
    chmod +x remote
    export CX_REMOTE=$PWD/remote
    (umask 077 && echo 'a long one' >phrase)
}

# serve PROGRAM [ARGUMENT]: sets server to its URL.
serve() {
    local address port
    address=$(free_loopback) port=$(free_port)
    server=http://$address:$port
    start_daemon "$1" /usr/bin/python3 -S "$CX_ROOT/test/$1.py" "${@:2}" "$address" "$port" "$PWD"
    wait_until 30 bash -c ": </dev/tcp/$address/$port"
}

set_up() {
    run --separate-stderr timeout 300 caxton setup --yes "$@" </dev/null
}

with_kit=(--passphrase-file phrase)

# refused OPTION ARGUMENT…
refused() {
    set_up "${@:2}"
    [[ $status -gt 1 && $stderr == *"$1"* && $stderr != *hush* ]] || fail "${*:2}: $status: $stderr"
}

@test "setup: a bad answer is named without its secret, and changes no setting" {
    serve receiver http
    echo "$server/hush" >good
    echo "${server%:*}:1/hush" >dead
    refused --heartbeat-file --notify-file good --heartbeat-file dead
    refused --notify-file --notify-file "$server/hush"
    refused --storage --storage "sftp://me:hush@${server#*//}/x" "${with_kit[@]}"
    refused --host-key --storage "sftp://me@${server#*//}/x" --host-key missing.pub "${with_kit[@]}"
    refused --credentials-file --storage "s3://bucket?endpoint=$server" --credentials-file aws_secret_access_key=hush "${with_kit[@]}"
    refused --credentials-file --storage "s3://bucket?endpoint=$server" --credentials-file good "${with_kit[@]}"
    refused --storage --storage "$PWD/good/below" "${with_kit[@]}"
    refused --path --storage "$PWD/backups" --path "$PWD/missing" "${with_kit[@]}"
    refused --passphrase-file --kit kit
    refused --kit --storage "$PWD/backups"
    assert_failure 64
    cx-config pull settings
    assert_equal "$(find settings -type f)" ""
    [[ ! -e backups ]]
}

@test "setup: it says that a Redis without persistence has no data in the backup, and names a file of old data" {
    start_redis 'save ""'
    call_redis save
    sed -i 's|"undescribed": \[\]|"undescribed": [{"kind": "redis", "name": "redis"}]|' remote
    set_up --dry-run
    assert_regex "$stderr" "node-1: .*only its configuration.*$PWD/redis/data/dump.rdb"
    call_redis config set save '60 1'
    set_up --dry-run
    refute_regex "$stderr" "only its configuration|dump.rdb"
}

@test "setup: the host notes a database that was declined, so that it does not take it for a new one" {
    sed -i 's|"undescribed": \[\]|"undescribed": [{"kind": "valkey", "name": "valkey"}]|' remote
    at_terminal "caxton setup --no-websites --no-close-ports" < <(printf '\n\n\nn\n' && yes '' | head -n 9)
    assert_output --partial "Look after valkey on node-1?"
    run -0 cat "${CX_CONFIG%/*}/known-databases.json"
    assert_json .names '["valkey"]'
}

@test "setup: it names each path that it adds, and leaves the target of a link to discover" {
    sed -i 's|"unsaved": \[\]|"unsaved": [{"kind": "volume", "path": "/srv/volume"}, {"kind": "link", "path": "/home/ops"}]|' remote
    cx-config pull before
    set_up
    [[ $stderr == *data-node-1*/srv/volume* && $stderr == */home/ops*"discover --add"* ]] || fail "$stderr"
    run -0 cx-config services data-node-1
    cx-config apply before --allow-empty --force
    assert_json '.services[0].backup.paths' '["/srv/volume"]'
}

# bats test_tags=long
@test "setup: a search for services that is not complete is a problem" {
    sed -i 's|"problems": \[\], "unfinished": \[\]|"problems": ["a project is broken", "the search took too long"], "unfinished": ["the search took too long"]|' remote
    set_up --dry-run
    assert_failure 1
    assert_json '.problems | map(select(test("project|search")))' '["node-1: the search took too long"]'
}

@test "setup: a file that is not UTF-8 is refused, so no kit gets a passphrase that nobody can type" {
    local encoding
    for encoding in UTF-16 UTF-16BE UTF-32 LATIN1; do
        printf 'hush hush café\r\n' | iconv -f UTF-8 -t "$encoding" >saved
        refused "--passphrase-file: saved is not UTF-8" --storage "$PWD/backups" --kit kit --passphrase-file saved
        refused "--notify-file: saved is not UTF-8" --notify-file saved
    done
    [[ ! -e kit ]]
    run --separate-stderr caxton backup kit --output kit --passphrase-file - --dry-run <saved
    [[ $stderr == *"not UTF-8"* ]]
    echo 'Пароль длинный' | iconv -f UTF-8 -t UTF-16LE >saved # all its bytes are ASCII
    run --separate-stderr caxton backup kit --output kit --passphrase-file - --dry-run <saved
    [[ $stderr == *"not UTF-8"* ]]
}

@test "setup: a URL becomes a secret and a receiver of its kind, and the rest of the file stays" {
    serve receiver http
    caxton edit alerts --from - <<<$'alerts:\n  disabled: [high_cpu_usage] # ours\n'"  heartbeat: {url: '$server/old', every: 5m}"
    printf '\xEF\xBB\xBF%s \r\n\r\n' "discord+$server/hush" >url
    set_up --notify-file url --heartbeat-file - --dry-run
    assert_failure 65
    set_up --notify-file url --heartbeat-file <(echo "$server/hush-beat")
    assert_success
    validate_schema setup-cluster
    assert_equal "$(jq -s 'map(select(.path == "/hush?wait=true" and (tojson | contains("allowed_mentions")))) | length' received)" 2
    echo "slack+$server/hush" >url
    set_up --notify-file url
    assert_success
    cx-config pull settings
    assert_equal "$(<settings/secrets/notify.url)" "$server/hush"
    run -0 cx-config merge settings/policies/alerts.yaml
    assert_output --partial '# ours'
    refute_output --partial hush
    assert_json '.values.alerts | [.actions.page_oncall.type, .heartbeat.every]' '["slack","5m"]'
}

@test "setup: the same receiver keeps its token, and a local file that hides the answer is a problem" {
    local hiding
    serve receiver http
    echo "ntfy+$server/topic" >url
    set_up --notify-file url
    assert_success
    caxton edit secrets/token --from - <<<hush
    caxton edit alerts --merge - <<<'alerts: {actions: {page_oncall: {token_file: secrets/token}}}'
    hiding=$(cx-config get policy_dir --raw)/alerts.yaml
    install -D -m 644 /dev/stdin "$hiding" <<<'alerts: {disabled: [high_cpu_usage]}'
    set_up --notify-file url
    rm "$hiding"
    assert_failure 1
    assert_json "[.changed, (.problems[] | contains(\"$hiding\"))]" '[false,true]'
    grep -q 'Bearer hush' received
}

@test "setup: a bucket is tried and gets backups; a directory replaces it, and is said to be on the host" {
    serve s3-mock
    printf '%s\r\n' 'aws_access_key_id = key' 'aws_secret_access_key = hush' >keys
    local bucket="s3://bucket/cx?endpoint=$server"
    refused --credentials-file --storage "$bucket" "${with_kit[@]}"
    echo '{"method": "PUT", "match": "", "status": 403, "times": 100}' >faults
    refused --storage --storage "$bucket" --credentials-file keys "${with_kit[@]}"
    assert_regex "$stderr" "The server was $server"
    : >faults
    set_up --storage "s3:$server/bucket/cx" --credentials-file keys "${with_kit[@]}"
    assert_success
    assert_equal "$(cx-config policy backup --json | jq .backup.keep.monthly)" 6
    run -0 cx-backup list
    assert_json '.backups | length' 1
    refused --kit --storage "$PWD/backups"
    [[ ! -e backups ]]
    set_up --storage "$PWD/backups" "${with_kit[@]}"
    assert_success
    [[ $stderr == *"on each host itself"* && -n $(find backups -name repo.json) ]]
    set_up --storage "file://$PWD/backups?off_host=true"$' \r'
    assert_success
    run -0 cx-config policy backup
    assert_json '[.backup.destinations[] | .path, .off_host]' "[\"$PWD/backups\",true]"
    rm recovery-kit.age
}

@test "setup: adding a site makes no backup, and names a check that sees only a login" {
    local address port before
    address=$(free_loopback) port=$(free_port)
    start_daemon site /usr/bin/python3 "$BATS_TEST_DIRNAME/probed_site.py" "$address" "$port" "$(free_loopback)"
    wait_until 30 cx-health probe "$address:$port"
    set_up --storage "$PWD/backups" "${with_kit[@]}"
    rm recovery-kit.age
    before=$(cx-backup list --json | jq -ce '[.backups[].id]')

    set_up --website "http://$address:$port/private"

    assert_success
    assert_regex "$stderr" "sees only its login"
    run -0 cx-backup list --json
    assert_json '[.backups[].id]' "$before"
    cx-config pull settings
    rm settings/services/websites.yaml # this cluster runs no checks, for which the next setup would wait
    cx-config apply settings --force
}

has_asked() { grep -qF "$1" screen; }

@test "setup: after a change of storage, the earlier backups are copied by --yes and by Enter" {
    local old_time sftp words file
    file=$PWD/files/a
    install -D -m 644 /dev/stdin "$file" <<<old
    serve s3-mock
    start_sshd
    printf '%s\n' 'aws_access_key_id = key' 'aws_secret_access_key = hush' >keys
    sftp="sftp://$(id -un)@$sshd_host:$sshd_port/~/it's"
    set_up --storage "$sftp" --host-key "$host_key" --credentials-file "$sshd_key" --no-rest-of-host "${with_kit[@]}"
    assert_success
    cp recovery-kit.age kit-of-sftp
    cx-backup create --path files --quiet
    old_time=$(date -u +%FT%T.%3NZ)
    wait_until 5 bash -c '[[ $(date -u +%FT%T) > $0 ]]' "$old_time"
    echo new >"$file"

    set_up --storage "s3://bucket?endpoint=$server" --credentials-file keys "${with_kit[@]}"
    assert_success
    validate_schema setup-cluster
    assert_json .to_copy '[]'
    caxton restore --path "$file" --at "$old_time" --target first
    words=$(grep -o 'caxton backup copy .*' <<<"$stderr") # for a setup that is interrupted
    bash -c "$words"
    assert_equal "$(find first -name a -exec cat {} +)" old

    : >screen
    { wait_until 60 has_asked Notify && yes '' | head -n 30 && wait_until 200 has_asked 'has its earlier backups'; } |
        timeout 300 script -qfec "caxton setup --storage $PWD/third --no-rest-of-host --no-websites --kit kit --passphrase-file phrase" screen
    has_asked 'Copy them'
    caxton restore --path "$file" --at "$old_time" --target second
    assert_equal "$(find second -name a -exec cat {} +)" old
    cx-backup kit check kit --passphrase-file phrase
    rm kit recovery-kit.age # the status would name them in the next test
    cx-config pull settings
    cx-backup list --repo "$(grep ^sftp settings/secrets/earlier-storage)"
    run -1 cx-backup kit check kit-of-sftp --passphrase-file phrase
    assert_output --regexp 'has left sftp://.* go to s3://bucket'
    assert_output --partial "it has left the kit's storage"
    rm kit-of-sftp
}

@test "setup: a kit with another passphrase is put aside and named, and the status names it, too" {
    (umask 077 && printf '\xEF\xBB\xBFthe first café \r\n\r\n' >first && echo 'the second one' >second)
    set_up --storage "$PWD/backups" --passphrase-file first
    assert_success
    mv recovery-kit.age kit
    set_up --kit kit --passphrase-file second
    assert_success
    [[ $stderr == *"$PWD/kit.old-1"* ]] || fail "$stderr"
    cx-backup kit check kit.old-1 --passphrase-file - <<<'the first café'
    jq -e '.paths | index("\(env.PWD)/first") and index("\(env.PWD)/second")' "$(cx-config get data_dir --raw)-services/kit.json"

    rm kit
    run --separate-stderr caxton status --json
    assert_json .kit_on_host "$PWD/kit.old-1"
    rm kit.old-1
    run --separate-stderr caxton status --json
    assert_json .kit_on_host null
}

@test "setup: Enter makes a passphrase that only the terminal shows, and leaves a database without a dump to a typed choice" {
    local made
    sed -i 's|"unsafe": \[\]|"unsafe": [{"name": "etcd", "path": "/srv/etcd", "unit": "etcd.service"}, {"name": "mongod", "path": "/srv/mongo"}]|' remote
    local-cluster down --purge # the settings of the tests before would bring further questions
    local-cluster up --nodes 1
    start_daemon checks cx-health run-checks
    : >screen
    {
        wait_until 60 has_asked Notify >&2 && printf '\n%.0s' notify heartbeat directory passphrase
        wait_until 60 has_asked 'when it is stored' >&2 && echo
        wait_until 60 has_asked 'Stop etcd' >&2 && printf '\n\ny\n'
        wait_until 200 has_asked 'Copy the recovery kit' >&2
    } | timeout 300 script -qfec "caxton setup --storage $PWD/backups --no-rest-of-host --no-websites --kit kit >result 2>log" screen
    made=$(grep -Eo '([a-z2-7]{4}-){5}[a-z2-7]{4}' screen)
    cx-backup kit check kit --passphrase-file - <<<"$made"
    run -1 grep -rF "$made" result log "$CX_CLUSTER_DIR"/node-1/log
    run -0 cx-config services
    assert_json '[.services[] | [.name, .backup.exclude[]]]' '[["accepted-node-1","/srv/mongo"]]'
    rm kit
}

@test "setup: a storage may be written as its provider's console or restic writes it" {
    local answer expected
    while read -r answer expected; do
        run -0 jq -Rr -L "$CX_ROOT/libexec/lib/setup" 'include "setup"; destination
            | strings // ([.type, .bucket, .prefix, .region, .endpoint, .host, .path | values] | join(" "))' <<<"$answer"
        assert_output --regexp "^$expected\$"
    done <<'END'
https://s3.eu-central-003.backblazeb2.com/b s3 b eu-central-003 https://s3.eu-central-003.backblazeb2.com
s3:s3.nl-ams.scw.cloud/b/in/side s3 b in/side nl-ams https://s3.nl-ams.scw.cloud
s3://s3.eu-central-1.wasabisys.com/b s3 b eu-central-1 https://s3.eu-central-1.wasabisys.com
b.fsn1.your-objectstorage.com s3 b fsn1 https://fsn1.your-objectstorage.com
https://my.b.s3.eu-west-1.amazonaws.com/ s3 my.b eu-west-1
s3://minio:9000/b?region=home s3 b home https://minio:9000
s3://my.b/in s3 my.b in
sftp:me@box:/srv/b sftp box /srv/b
me@box:b sftp box b
My-B.s3.eu-central-003.backblazeb2.com s3 My-B eu-central-003 https://s3.eu-central-003.backblazeb2.com
https://fsn1.your-objectstorage.com .*add /BUCKET
s3://b?region=eu-central-003 .*https://ENDPOINT/BUCKET
me@box:23/b expected .*
box.example.org/b expected .*
https://s3.console.aws.amazon.com/s3/buckets/b expected .*
https://key:hush@server/b expected .*without a password.*
END
}

@test "setup: another directory on a server has the key that is known for its host and port" {
    run -0 jq -nr -L "$CX_ROOT/libexec/lib/setup" 'include "setup"; [{type: "sftp", host: "box", user: "me", path: "a", host_key: "known"}] as $list
        | ("me@box:b", "sftp://me@box:23/b", "me@other:b") | destination as $new | $list | place_destination($new).list[0].host_key'
    assert_output $'known\nnull\nnull'
}

@test "setup: a Storage Box is reached on port 23, and gets its key by Hetzner's command" {
    local answer expected box=u1.your-storagebox.de
    parse() { jq -Rc -L "$CX_ROOT/libexec/lib/setup" 'include "setup"; destination' <<<"$1"; }
    while read -r answer expected; do
        assert_equal "$(parse "$answer" | jq -r '"\(.user) \(.port) \(.path)"')" "$expected"
    done <<END
$box u1 23 ~
u1@$box u1 23 ~
u1@$box:caxton u1 23 caxton
sftp://u1@$box/~/caxton u1 23 caxton
ssh://u1@$box:23/./caxton u1 23 caxton
sftp://u1@$box:22/~/caxton u1 22 caxton
sftp://u1@$box.example.org/~/caxton u1 22 caxton
END
    # The stand-in for ssh-keyscan keeps this test from the real provider.
    run -1 bash -ec 'source "$1/setup/storage.bash"; lib=$1 destination=$2 scratch=$PWD is_asking=true
        declare -A option=([host_key]="")
        ssh-keyscan() { :; }; use_terminal() { :; }; prompt() { reply=""; }; is_dry_run() { :; }; tell() { :; }; refuse() { echo "$2"; exit 1; }
        ask_for_ssh_key >/dev/null; choose_host_key' - "$CX_ROOT/libexec/lib" "$(parse $box)"
    assert_line --regexp "^echo 'ssh-ed25519 [^ ]+' \| ssh -p 23 u1@$box install-ssh-key\$"
    assert_line --regexp 'port 23.*SSH support'
}

@test "in three ways: a first setup, where the person presses Enter at each question" {
    renew_cluster() {
        end_daemons
        local-cluster down --purge
        rm -rf backups cache recovery-kit.age
        local-cluster up --nodes 1
        start_daemon checks cx-health run-checks
    }
    press_enter() {
        at_terminal "$1" < <(yes '' | head -n 30)
        assert_output --partial "Look after data-node-1 on node-1? [Y/n]"
    }
    state() {
        rm -rf settings && cx-config pull settings >/dev/null
        find settings -type f | sort
        [[ ! -e backups ]] || cx-backup list | jq -c '[.backups[].name] | unique'
        [[ ! -e recovery-kit.age ]] || { cx-backup kit check recovery-kit.age --passphrase-file phrase >/dev/null && echo "a kit"; }
    }
    export XDG_CACHE_HOME=$PWD/cache # it remembers that the storage had backups
    install -D -m 644 /dev/stdin volume/rows <<<rows
    sed -i 's|"unsaved": \[\]|"unsaved": [{"kind": "volume", "path": "'"$PWD"'/volume"}]|' remote
    renew_cluster
    person=press_enter three_ways "caxton setup --storage $PWD/backups --passphrase-file phrase --no-websites YES" state \
        $'settings/policies/backup.yaml\nsettings/services/data-node-1.yaml\n[null,"data-node-1"]\na kit' 'mv settings by-enter; renew_cluster'
    diff -r by-enter settings
}
