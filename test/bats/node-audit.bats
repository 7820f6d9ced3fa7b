#!/usr/bin/env bats
# The node's audit log: its size is bounded, and its chain goes on across files.

load common
load fake
load node

setup_file() {
    make_pki
}

setup() {
    write_node 1 'audit_max_megabytes: 1'
    config=$BATS_TEST_TMPDIR/node-1/config.yaml
    mkdir "$BATS_TEST_TMPDIR/node-1/data"
    cd "$BATS_TEST_TMPDIR/node-1/data" || return
}

teardown() {
    end_daemons
}

verify_audit() {
    run --separate-stderr cx-node audit verify --config "$config" "$@"
}

# take_leases NAME COUNT: takes so many leases, as jobs do. Each is a line of about 900 bytes.
take_leases() {
    request olga POST "/api/v1/leases/$1-[1-$2]" --fail --fail-early \
        --data-binary "$(printf '{"owner":"job","ttl":"1h","fence":1,"reason":"%0500d"}' 0)" >/dev/null
}

# extend_log BYTES: continues the chain in audit.log until the file has that size.
extend_log() {
    /usr/bin/python3 - "$1" <<'END'
import hashlib, json, sys
with open("audit.log", "ab+") as log:
    log.seek(0)
    line = (log.read().splitlines() or [b""])[-1]
    while log.tell() < int(sys.argv[1]):
        line = json.dumps({"action": "lease", "prev": hashlib.sha256(line).hexdigest() if line else "0" * 64}).encode()
        log.write(line + b"\n")
END
}

@test "jobs can't grow the audit log beyond its limit or push out what a person did; damage to any file is found" {
    local first_head head files damage
    start_node 1
    deploy echo
    first_head=$(cx-node audit verify --config "$config" | jq -r .head)
    take_leases early 1200
    head=$(cx-node audit verify --config "$config" | jq -r .head)
    take_leases late 300
    stop_daemon node-1

    (($(cat audit.log* | wc -c) <= 1024 * 1024))
    run -1 grep -q '"deploy"' audit.log*
    assert_equal "$(jq -r '"\(.who) \(.action) \(.target)"' operators.log | sort -u)" "operator/adam deploy echo"
    verify_audit --head "$head"
    assert_success
    validate_schema cx-node-audit-verify
    assert_json '[.entries, (.files | length)]' "[$(cat audit.log* | wc -l),8]"
    verify_audit --head "$first_head"
    assert_failure 1

    files=(audit.log.*)
    mkdir good
    cp ./*.log* good
    for damage in "rm ${files[0]}" "rm ${files[3]}" "rm ${files[6]}" "rm ${files[*]}" "rm audit.log" "sed -i 1d ${files[0]}" \
        "sed -i 9s/olga/anna/ ${files[3]}" "sed -i \$d ${files[3]}" "truncate -s -1 ${files[3]}" "truncate -s +1 ${files[3]}" \
        "truncate -s 0 ${files[0]}" "cp ${files[2]} ${files[3]}" "sed -i 1p operators.log"; do
        $damage
        verify_audit
        ((status == 1)) || fail "$damage: status $status"
        cp good/* .
    done

    cx-bundle collect --config "$config" --include-logs --timeout 20s --output ../bundle.tar.zst >/dev/null || (($? == 1))
    assert_equal "$(tar -tf ../bundle.tar.zst | grep -c node-audit.log)" 8

    cd ..
    cx-backup keygen --output keys
    cx-backup create --config "$config" --repo "$PWD/repo" --recipients-file keys/recipients.txt --sign-key keys/sign.key
    rm -r data
    cx-restore run --config "$config" --repo "$PWD/repo" --identity keys/identity.txt --trusted-key keys/sign.pub --component agent_state
    verify_audit --head "$head"
    assert_json '[.ok, (.files | length)]' '[true,8]'
    [[ -s data/operators.log ]]
}

@test "a log from before the limit stays whole until newer lines have filled the limit" {
    extend_log $((2 * 1024 * 1024))
    cp audit.log before
    start_node 1
    take_leases early 300
    cmp before audit.log.000000001
    verify_audit
    assert_json '[.ok, .entries]' "[true,$(cat audit.log* | wc -l)]"
    take_leases late 1000
    (($(cat audit.log* | wc -c) <= 1024 * 1024))
}

# bats test_tags=long
@test "kill -9 at every step of a rotation loses no acknowledged line, and the chain verifies" {
    local head
    start_node 1
    take_leases early 1300
    stop_daemon node-1
    extend_log $((128 * 1024))
    head=$(cx-node audit verify --config "$config" | jq -r .head)
    cp -a . ../full

    prepare() {
        rm -rf ./* ../answered
        cp -a ../full/. .
    }
    is_up_or_dead() {
        ! kill -0 "$1" || answers_health 1
    }
    change() {
        timeout -s KILL 60 "${crash[@]}" cx-node run --config "$config" 3>&- &
        local pid=$!
        wait_until 20 is_up_or_dead "$pid"
        ! request adam DELETE /api/v1/agents/last || touch ../answered
        kill "$pid"
        wait "$pid" || true
    }
    check() {
        cx-node audit verify --config "$config" --head "$head"
        [[ $1 == crashed && ! -e ../answered ]] || audited '.target == "last"'
    }
    CRASH_CALLS="fsync rename renameat unlink" crash_at_every_step prepare change check
}
