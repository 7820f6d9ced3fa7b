#!/usr/bin/env bats
# The follower: what root takes from a node, what it refuses, and what is left after a crash or on a full disk.

load common

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster SETTINGS=$BATS_FILE_TMPDIR/settings
    export API=https://$CX_NETWORK.11:8080/api/v1
    local-cluster up --nodes 3 --base "$CX_NETWORK" >/dev/null
    mkdir -p "$SETTINGS"/{policies,secrets,files}
    echo 'alerts: {disabled: [high_cpu_usage]}' >"$SETTINGS/policies/alerts.yaml"
    echo hush >"$SETTINGS/secrets/token"
    change first
    issue adam admin
}

teardown_file() {
    local-cluster down --purge >/dev/null
}

teardown() {
    end_daemons
    [[ -z ${disk-} ]] || umount -l "$disk"
}

on() {
    local-cluster exec "$1" -- "${@:2}"
}

# change TEXT: applies a version whose files/note has this text.
change() {
    echo "$1" >"$SETTINGS/files/note"
    on 1 cx-config apply "$SETTINGS" --quiet >/dev/null
}

issue() {
    cx-ca issue --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --operator "$1" --role "$2" --output "$CX_CLUSTER_DIR/$1" >/dev/null
}

place_of() {
    echo "$CX_CLUSTER_DIR/node-$1/data-settings"
}

# id_in PLACE: of the version in force.
id_in() {
    basename "$(readlink "$1/current")"
}

package_in() {
    cat "$1/versions/$(id_in "$1").json"
}

fingerprint_of() {
    cx-ca show "$1" | jq -r '.items[0].fingerprint_sha256'
}

has_note() {
    [[ $(<"$1/current/files/note") == "$2" ]]
}

has_synced() {
    jq -e .synced_at "$1/state.json"
}

# resign PAIR FILTER: node-1's package, with its manifest changed by FILTER and signed by PAIR.key and PAIR.crt.
resign() {
    local pair=$CX_CLUSTER_DIR/$1 package text
    package=$(package_in "$(place_of 1)")
    text=$(jq -c --arg id "$(id_in "$(place_of 1)")" ".order.text | fromjson | .version += 1 | .fence += 1 | .parent = \$id | $2" <<<"$package")
    jq -c --arg text "$text" --arg certificate "$(openssl x509 -in "$pair.crt" -outform der | base64 -w 0)" \
        --arg signature "$(printf 'cx order 1\n%s' "$text" | openssl dgst -sha256 -sign "$pair.key" | base64 -w 0)" \
        '.order = {text: $text, certificate: $certificate, signature: $signature}' <<<"$package"
}

# tell PLACE: sends stdin to the follower's socket, and prints the answer.
tell() {
    /usr/bin/python3 -S -c 'import socket, sys
peer = socket.socket(socket.AF_UNIX)
peer.connect(sys.argv[1])
peer.sendall(sys.stdin.buffer.read())
print(peer.makefile().read(), end="")' "$1/socket"
}

# hand PLACE PACKAGE
hand() {
    printf '{"op":"take","package":%s}\n' "$2" | tell "$1"
}

# is_refused PATTERN PACKAGE: by node-1, with an error that matches.
is_refused() {
    run hand "$(place_of 1)" "$2"
    assert_regex "$(jq -r '.error | "\(.code): \(.message)"' <<<"$output")" "$1"
}

# call PAIR PATH [CURL OPTION…]: to node-1's API.
call() {
    curl -sS --insecure --max-time 30 --cert "$CX_CLUSTER_DIR/$1.crt" --key "$CX_CLUSTER_DIR/$1.key" \
        "$API/$2" "${@:3}"
}

# make_host [DIRECTORY]: sets config and place for one more follower, which finds the cluster by node-3's gossip agent.
make_host() {
    local directory=${1:-$BATS_TEST_TMPDIR}
    config=$directory/config.yaml place=$directory/data-settings
    mkdir -p "$directory/data" "$place/trust"
    sed "s,^data_dir:.*,data_dir: $directory/data," "$CX_CLUSTER_DIR/node-3/etc/config.yaml" >"$config"
    cp "$(place_of 3)/trust/ca.crt" "$place/trust/"
}

@test "a host that was off during three changes catches up by itself, past a node that lies" {
    local id order
    local-cluster kill 3
    change second
    change third
    change fourth
    id=$(id_in "$(place_of 1)") order=$(place_of 2)/orders/$id.json
    cp "$order" "$BATS_TEST_TMPDIR/order"
    local-cluster stop 2 settings
    resign node-2/certs/node '.fence = 999' | jq -c '{order}' >"$order"
    on 2 cx-gossip tags set settings=0.999

    local-cluster start 3
    wait_until 20 has_note "$(place_of 3)" fourth
    run -0 --separate-stderr on 3 cx-config sync
    validate_schema cx-config-sync
    assert_json '[.changed, .id, .majority, .refused[].node_id]' "[false,\"$id\",true,\"node-2\"]"
    assert_equal "$(ls "$(place_of 3)/versions")" "$(ls "$(place_of 1)/versions")"
    wait_until 10 grep "settings_in_force.*$id" "$CX_CLUSTER_DIR/node-3/data/audit.log"
    # The checks count their grace from the time of a policy.
    assert_equal "$(stat -c %y "$(place_of 3)"/trees/*/policies/alerts.yaml | uniq -c | awk '{print $1}')" 2

    cp "$BATS_TEST_TMPDIR/order" "$order"
    local-cluster start 2 settings
    local-cluster restart 2 node
}

@test "root refuses packages that are forged, changed, older, of no valid owner, or leave the directory" {
    local place older package id
    place=$(place_of 1) older=$(package_in "$place")
    change newer
    package=$(package_in "$place") id=$(id_in "$place")
    issue olga owner
    cx-ca revoke --ca-dir "$CX_CLUSTER_DIR/node-1/certs/ca" --operator olga >/dev/null
    cp "$CX_CLUSTER_DIR/node-1/certs/ca/crl.pem" "$BATS_TEST_TMPDIR/crl.pem"
    cp "$BATS_TEST_TMPDIR/crl.pem" "$CX_CLUSTER_DIR/node-1/certs/crl.pem"
    on 1 cx-config sync
    rm "$CX_CLUSTER_DIR/node-1/certs/crl.pem" # root remembers what the node hides
    cx-ca init --ca-dir "$BATS_TEST_TMPDIR/other" --cluster local >/dev/null
    cx-ca issue --ca-dir "$BATS_TEST_TMPDIR/other" --operator mallory --role owner --output "$CX_CLUSTER_DIR/mallory" >/dev/null

    is_refused '^exists: .*not newer' "$older"
    is_refused '^exists: .*not newer' "$(resign operator/operator '.fence -= 1')"
    is_refused 'signature' "$(jq -c '.order.text |= (fromjson | .fence += 1 | tojson)' <<<"$package")"
    is_refused '^corrupt: .*files/note' "$(resign operator/operator . | jq -c '.files["files/note"] = ("older\n" | @base64)')"
    is_refused 'lacks|secrets/token' "$(resign operator/operator . | jq -c 'del(.files["secrets/token"])')"
    is_refused '^permission' "$(resign node-1/certs/node .)"
    is_refused '^permission' "$(resign adam/operator .)"
    is_refused '^revoked' "$(resign olga/operator .)"
    is_refused '^cert_invalid' "$(resign mallory/operator .)"
    is_refused 'cluster' "$(resign operator/operator '.cluster = "other"')"
    is_refused '^invalid: .*\.\./' "$(resign operator/operator '.files[0].path = "files/../../../escaped"' |
        jq -c '.files |= with_entries(.key |= sub("files/note"; "files/../../../escaped"))')"
    is_refused '^invalid' '[]'
    run tell "$place" <<<'{"op":"take"'
    assert_json .error.code malformed
    assert_equal "$(id_in "$place") $(jq .failed "$place/state.json") $(find "$CX_CLUSTER_DIR" -name escaped)" "$id null "

    # The same package from an owner is taken, and the other hosts fetch it without waiting for their next sync.
    run hand "$place" "$(resign operator/operator .)"
    assert_json .changed true
    all_agree() { [[ $(id_in "$(place_of 2)") == "$1" && $(id_in "$(place_of 3)") == "$1" ]]; }
    wait_until 15 all_agree "$(jq -r .id <<<"$output")"
}

@test "opting in again keeps the version, unless the CA is another one" {
    local older
    older=$(package_in "$(place_of 1)")
    change 'for the first CA'
    make_host
    start_daemon follower cx-config follow --config "$config"
    wait_until 20 has_note "$place" 'for the first CA'
    mkdir "$BATS_TEST_TMPDIR/certs"
    sed -i "s,^cert_dir:.*,cert_dir: $BATS_TEST_TMPDIR/certs," "$config"
    cx-ca init --ca-dir "$BATS_TEST_TMPDIR/other" --cluster local >/dev/null
    cat "$place/trust/ca.crt" "$BATS_TEST_TMPDIR/other/ca.crt" >"$BATS_TEST_TMPDIR/certs/ca.crt"

    cx-config opt-out --config "$config"
    cx-config opt-in --config "$config" --fingerprint "$(fingerprint_of "$(place_of 1)/trust/ca.crt")"
    run hand "$place" "$older"
    assert_json .error.code exists

    cx-config opt-in --config "$config" --fingerprint "$(fingerprint_of "$BATS_TEST_TMPDIR/other/ca.crt")"
    [[ ! -e $place/current && ! -e $place/versions && $(stat -c %a "$place"/earlier-*) == 700 ]]
    assert_equal "$(cat "$place"/earlier-*/current/files/note)" 'for the first CA'
}

@test "secrets go only to owners and nodes, and only an owner may bring a version" {
    local id who
    id=$(id_in "$(place_of 1)")
    for who in operator/operator node-2/certs/node; do
        run -0 call "$who" "settings/$id"
        assert_json '[(.files["secrets/token"] | @base64d), has("salt")]' '["hush\n",true]'
    done
    run -0 call adam/operator "settings/$id"
    assert_json '[(.files | keys[]), has("salt")]' '["files/note","policies/alerts.yaml",false]'
    run -0 call adam/operator 'settings?history=1'
    assert_json '[.id, .following, .in_use, .version == (.history | length)]' "[\"$id\",true,true,true]"
    run -0 call operator/operator settings/state
    assert_json .error.code not_found

    package_in "$(place_of 1)" | jq . >"$BATS_TEST_TMPDIR/package"
    for who in adam/operator node-1/certs/node node-2/certs/node; do
        run -0 call "$who" settings -X PUT --data-binary "@$BATS_TEST_TMPDIR/package"
        assert_json .error.code permission
    done
    run -0 call operator/operator settings -X PUT --data-binary "@$BATS_TEST_TMPDIR/package"
    assert_json .changed false
    run -0 jq -sc '[.[] | select(.action == "apply_settings").result] | unique' "$CX_CLUSTER_DIR/node-1/data/audit.log"
    assert_output '["ok","refused","unchanged"]'
}

@test "a version that can't be applied leaves the previous one, and the host says why" {
    need_right mount
    disk=$BATS_TEST_TMPDIR/disk
    mkdir "$disk"
    mount -t tmpfs -o size=1m,mode=0755 tmpfs "$disk"
    make_host "$disk"
    change roomy
    start_daemon follower cx-config follow --config "$config"
    wait_until 20 has_synced "$place"
    on 3 cx-config sync --config "$config"
    run ! cp /dev/zero "$disk/filler"

    change crowded
    run --separate-stderr cx-config sync --config "$config"
    assert_failure
    [[ $stderr == *'No space left'* ]]
    has_note "$place" roomy
    run -0 jq -c '.failed | [.id, (.reason | test("No space left"))]' "$place/state.json"
    assert_output "[\"$(id_in "$(place_of 1)")\",true]"
    assert_equal "$(ls "$place/trees")" "$(id_in "$place")"

    rm "$disk/filler"
    run -0 --separate-stderr cx-config sync --config "$config"
    assert_json '[.changed, .failed]' '[true,null]'
    has_note "$place" crowded
}

# bats test_tags=long
@test "a follower that is killed at any step leaves the old version or the new one, and its next start finishes" {
    local old new
    make_host
    start_daemon follower cx-config follow --config "$config"
    wait_until 20 has_synced "$place"
    cx-config sync --config "$config"
    stop_daemon follower
    cp -a "$place" "$BATS_TEST_TMPDIR/before"
    echo louder >"$SETTINGS/secrets/second"
    change crash
    old=$(id_in "$place") new=$(id_in "$(place_of 1)")

    prepare() { rm -rf "$place" && cp -a "$BATS_TEST_TMPDIR/before" "$place"; }
    # The follower's first sync is a child of it.
    is_idle() {
        is_gone "$daemon_pid" || { tell "$place" <<<'{"op":"ping"}' && ! pgrep -P "$daemon_pid"; }
    }
    follow() {
        start_daemon follower "${crash[@]}" cx-config follow --config "$config"
        wait_until 20 is_idle
        stop_daemon follower KILL
    }
    check() {
        local id
        id=$(id_in "$place")
        if [[ $1 == crashed && $id == "$old" ]]; then
            diff -r "$place/current/" "$BATS_TEST_TMPDIR/before/current/" || return
        else
            diff -r "$place/current/" "$(place_of 1)/current/" || return
        fi
        jq -e .files "$place/versions/$id.json" || return
        [[ $1 == crashed || $(jq -r .finished_id "$place/state.json") == "$new" ]]
    }
    CRASH_CALLS+=" symlink" crash_at_every_step prepare follow check
    ((crash_count > 20))
}

@test "the node's user reads secrets, its group does not, and its connections can't shut root out" {
    ((EUID == 0)) || skip "needs root, to act as other users"
    local directory=$BATS_TEST_TMPDIR/host secret
    as() { setpriv --reuid "$1" --regid "$2" --clear-groups "${@:3}"; }
    mkdir -m 0755 "$directory"
    chmod a+x "$BATS_RUN_TMPDIR" "${BATS_TEST_TMPDIR%/*}" "$BATS_TEST_TMPDIR"
    umask 022
    make_host "$directory"
    chown 4001:4001 "$directory/data"
    start_daemon follower cx-config follow --config "$config"
    wait_until 10 test -S "$place/socket"
    mkdir -p "$SETTINGS/services"
    echo '{user: nobody, checks: {up: {exec: [/bin/cat, secrets/token]}}}' >"$SETTINGS/services/shop.yaml"
    change shared
    rm -r "$SETTINGS/services"
    hand "$place" "$(package_in "$(place_of 1)")"

    secret=$place/current/secrets/token
    as 4001 4001 cat "$secret" "$place"/versions/*.json "$place/current/policies/alerts.yaml"
    as 65534 65534 cat "$secret"
    as 4002 4001 cat "$place/current/policies/alerts.yaml"
    run ! as 4002 4001 cat "$secret"
    run ! as 4002 4001 cat "$place"/versions/*.json
    run ! as 65534 65534 cat "$place"/versions/*.json
    assert_equal "$(as 4001 4001 find "$place" -writable)" "$place/socket"

    start_daemon silent setpriv --reuid 4001 --regid 4001 --clear-groups /usr/bin/python3 -S -c 'import signal, socket, sys
peers = [socket.socket(socket.AF_UNIX) for _ in range(100)]
for peer in peers: peer.connect(sys.argv[1])
print("connected", flush=True)
signal.pause()' "$place/socket"
    wait_until 10 grep connected "$BATS_TEST_TMPDIR/silent.log"
    run -0 --separate-stderr cx-config sync --config "$config" --timeout 8s
    (($(pgrep -c -P "$(pid_of follower)") <= 34))
}

# bats test_tags=long
@test "the hook runs when the policy for maintenance changes, and again until it has succeeded" {
    need_right mount
    local share=$BATS_TEST_TMPDIR/share
    make_host
    mkdir -p "$share/scripts"
    ln -s "$CX_ROOT/share/policies" "$share/policies"
    # shellcheck disable=SC2016 # expanded there
    printf '#!/bin/sh\necho run >>"$0.runs"\n[ -e "$0.works" ] || { echo first; echo "no timers today"; exit 1; } >&2\n' \
        >"$share/scripts/follow-settings"
    chmod +x "$share/scripts/follow-settings"
    # shellcheck disable=SC2016 # expanded there
    start_daemon follower env "CX_SHARE=$share" unshare --mount sh -c \
        'mount -t tmpfs etc /etc && mkdir /etc/caxton && cp "$0" /etc/caxton/ && exec cx-config follow' "$config"
    wait_until 20 has_synced "$place"
    [[ ! -e $share/scripts/follow-settings.runs ]]

    cp "$CX_ROOT/share/policies/maintenance.yaml" "$SETTINGS/policies/"
    change timers
    run -0 --separate-stderr cx-config sync --config "$config"
    assert_json '[.failed.id == .id, (.failed.reason | endswith(": no timers today"))]' '[true,true]'
    has_note "$place" timers
    touch "$share/scripts/follow-settings.works"
    run -0 --separate-stderr cx-config sync --config "$config"
    assert_json .failed null
    assert_equal "$(jq -r .finished_id "$place/state.json")" "$(id_in "$place")"

    rm "$share/scripts/follow-settings.runs"
    change 'only a note'
    cx-config sync --config "$config"
    [[ ! -e $share/scripts/follow-settings.runs ]]
    # While a host is out, its timers follow its local policies.
    cx-config opt-out --config "$config"
    cx-config opt-in --config "$config" --fingerprint "$(fingerprint_of "$(place_of 1)/trust/ca.crt")"
    rm "$share/scripts/follow-settings.runs"
    rm "$SETTINGS/policies/maintenance.yaml"
    change 'no timers'
    cx-config sync --config "$config"
    assert_equal "$(<"$share/scripts/follow-settings.runs")" run
}

# bats test_tags=long
@test "caxton server start runs the follower, and ends it" {
    local pid
    local-cluster stop 3
    change 'without systemd'
    start_daemon server caxton server start --config "$CX_CLUSTER_DIR/node-3/etc/config.yaml"
    wait_until 30 has_note "$(place_of 3)" 'without systemd'
    pid=$(<"$(place_of 3)/follow.lock")
    is_running "$pid"
    stop_daemon server
    is_gone "$pid"
    local-cluster start 3
}

# bats test_tags=long
@test "a node announces no rank after opting out, and its follower takes nothing" {
    has_no_tag() { on 1 cx-gossip members | jq -e '.members[] | select(.node_id == "node-3").tags | has("settings") | not'; }
    run ! has_no_tag
    on 3 cx-config opt-out
    wait_until 20 has_no_tag
    run hand "$(place_of 3)" "$(resign operator/operator .)"
    assert_json .error.code config
    local-cluster up
    [[ ! -e $(place_of 3)/trust/ca.crt ]]
}
