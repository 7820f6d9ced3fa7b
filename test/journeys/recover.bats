#!/usr/bin/env bats
# doc/disaster-recovery.md: hosts lose their disks, and the sudo user types one command on an empty machine with another name and
# address. Only the kit of the first day and its passphrase are kept. The backups lie in a real S3 server. No host runs sshd.
#
# $CX_RECOVER_MB: this much random data lies on node-1 and node-2 (default 1). Each recovery prints how long it took.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
export USER_UMASK=077

page=doc/disaster-recovery.md
storage=http://10.0.0.254:9000

# machine_of NODE: the machine that is this node today.
machine_of() {
    cat "$BATS_FILE_TMPDIR/nodes/$1"
}

address_of() {
    echo "10.0.0.$(machine_of "$1" | cut -d- -f2)"
}

# at NODE COMMANDS: ops types them on that node's machine.
at() {
    as_user "$(machine_of "$1")" "$2"
}

# new_host [NODE]: boots the next machine, with the packages of NODE's services running as apt leaves them. Sets machine.
new_host() {
    echo >>"$BATS_FILE_TMPDIR/booted"
    machine=node-$(wc -l <"$BATS_FILE_TMPDIR/booted")
    new_machines "$machine"
    [[ -z ${1-} ]] || echo "$machine" >"$BATS_FILE_TMPDIR/nodes/$1"
    [[ ${1-} != node-[12] ]] || on "$machine" systemctl enable --quiet --now postgresql nginx
}

setup_file() {
    begin_journey 1
    mkdir "$BATS_FILE_TMPDIR"/{nodes,kept}
    echo node-1 | tee "$BATS_FILE_TMPDIR/booted" >"$BATS_FILE_TMPDIR/nodes/node-1"
    on node-1 systemctl enable --quiet --now postgresql nginx
    start_hook
    S3_ADDRESS=10.0.0.254 outside "$CX_ROOT/test/s3-rgw.sh" start "$BATS_FILE_TMPDIR/s3" 9000 3>&- 4>&- ||
        fail "$(tail "$BATS_FILE_TMPDIR/s3/setup.log")"
}

teardown_file() {
    "$CX_ROOT/test/s3-rgw.sh" stop "$BATS_FILE_TMPDIR/s3"
    [[ -z ${MACHINES-} ]] || end_network
}

# ---- the first days

write_settings() {
    as_user node-1 'mkdir -p first/{policies,services} && cd first
        echo "alerts: {actions: {page_oncall: {type: ntfy, url: \"'"$HOOK"'/team\"}}}" >policies/alerts.yaml
        for name in postgresql nginx; do
            echo "hosts: [node-1, node-2]" | cat /usr/share/cx/services/$name.yaml - >services/$name.yaml
        done
        echo "certificate: {names: [shop.internal], certificate: /etc/shop/tls.crt, key: /etc/shop/tls.key}" >>services/nginx.yaml
        echo "hosts: [node-1, node-2, node-3]
backup: {paths: [/srv/files], verify: [test, -s, srv/files/note]}" >services/files.yaml
        sudo cx-config apply .'
}

sql() {
    on "$(machine_of "$1")" runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 -d "$2" -c "$3"
}

write_files() {
    at "$1" "sudo install -D -m 644 -o ops /dev/stdin /srv/files/note <<<'of $1'"
}

# fill NODE PROGRAM: rows, a page behind a certificate of cx, files, and an agent that has counted one message.
fill() {
    local token
    wait_until 60 sql "$1" postgres 'CREATE DATABASE shop'
    sql "$1" shop "CREATE TABLE orders AS SELECT id, '$1' AS line FROM generate_series(1, 1000) id"
    token=$(at node-1 'sudo cx-ca token create --service nginx --san shop.internal' | jq -r .token)
    at "$1" "sudo mkdir /etc/shop && sudo cx-ca certify nginx --token-file -
        echo 'shop of $1' | sudo install -m 644 /dev/stdin /var/www/html/index.html
        echo 'server { listen 443 ssl; ssl_certificate /etc/shop/tls.crt; ssl_certificate_key /etc/shop/tls.key; root /var/www/html; }' |
            sudo tee /etc/nginx/conf.d/shop.conf
        sudo systemctl reload nginx
        head -c ${CX_RECOVER_MB:-1}M /dev/urandom | sudo tee /srv/files/data | sha256sum" <<<"$token" | tail -n 1 >"$BATS_FILE_TMPDIR/$1.sum"
    at "$1" "sudo install -D -m 755 /dev/stdin $2" <<'AGENT'
#!/bin/bash
while read -r message; do
    echo >>tally
    jq -c --argjson count "$(wc -l <tally)" '{in_reply_to: .message_id, performative: "inform", content: $count}' <<<"$message"
done
AGENT
    at node-1 "cx-agents deploy --node $1 -" <<<"{\"id\": \"tally-$1\", \"command\": [\"$2\"]}"
    assert_equal "$(count "$1")" 1
}

# count NODE: the answer of its agent, which is how many messages it has had.
count() {
    at "$1" "sudo cx-queue send --to tally-$1 --content 1 --wait 60s --json" | jq -r .reply
}

# employ NAME: a person who gets an administrator's certificate, which the test keeps.
employ() {
    at node-1 "sudo cx-ca issue --operator $1 --role admin --output $1" >&2
    cp -R "$MACHINES/$(machine_of node-1)/home/ops/$1" "$BATS_FILE_TMPDIR/$1"
}

# ---- a disaster

# last_backup NODE: of new rows, and of three messages that wait.
last_backup() {
    if [[ $1 != node-3 ]]; then
        sql "$1" shop "INSERT INTO orders SELECT max(id) + 1, 'last' FROM orders"
        sql "$1" shop 'SELECT count(*) FROM orders' >"$BATS_FILE_TMPDIR/$1.rows"
        count "$1" >"$BATS_FILE_TMPDIR/$1.count"
        at node-1 "cx-agents suspend tally-$1 --node $1
            for message in 1 2 3; do cx-queue send --to tally-$1 --content \$message; done" >&2
        at "$1" 'sudo cx-backup create --service postgresql --wait 2m && sudo cx-backup create --service nginx --wait 2m' >&2
    fi
    at "$1" 'sudo cx-backup create --service files --wait 5m && sudo cx-backup create --wait 2m' >&2
}

# lose NODE…: their machines never boot again.
lose() {
    local node
    for node; do
        power_off "$(machine_of "$node")"
    done
}

hand_over_kit() {
    tar -C "$BATS_FILE_TMPDIR/kept" -c recovery-kit.age passphrase | as_user "$1" 'tar -x'
}

# recover NODE LOST [OPTION…]: on a new machine. LOST: what the command must find.
recover() {
    local machine started result
    new_host "$1"
    hand_over_kit "$machine"
    started=$SECONDS
    result=$(follow "$machine" "$page" "The one command" 1 "$passphrase_from_file; s/node-2/$1 ${*:3}/")
    echo "# $1 is back after $((SECONDS - started)) s (lost: $2, ${CX_RECOVER_MB:-1} MB)" >&3
    output=$(tail -n 1 <<<"$result")
    assert_json '(.detail // .) | [.lost, .node_id, .missing]' "[\"$2\",\"$1\",[]]"
    as_user "$machine" 'rm recovery-kit.age passphrase'
}

# ---- seen from outside

stored_backups() {
    outside curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user testkey:testsecret --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        "$storage/my-backups?list-type=2&prefix=caxton%2F$1%2Fv2%2Fbackups%2F" | grep -oP '[^/]+(?=/manifest.json.minisig)'
}

page_of() {
    outside curl --silent --fail --max-time 10 --cacert "$BATS_FILE_TMPDIR/bob/ca.crt" --resolve "shop.internal:443:$(address_of "$1")" https://shop.internal/
}

assert_data_is_back() {
    local disk
    disk=$MACHINES/$(machine_of "$1")
    assert_equal "$(<"$disk/srv/files/note") $(at "$1" 'stat -c %U /srv/files/note')" "of $1 ops"
    [[ $1 != node-3 ]] || return 0
    assert_equal "$(sha256sum <"$disk/srv/files/data")" "$(<"$BATS_FILE_TMPDIR/$1.sum")"
    assert_equal "$(sql "$1" shop 'SELECT count(*) FROM orders')" "$(<"$BATS_FILE_TMPDIR/$1.rows")"
    assert_equal "$(page_of "$1")" "shop of $1"
    at "$1" "sudo cx-agents resume tally-$1" >&2
    assert_equal "$(count "$1")" $(($(<"$BATS_FILE_TMPDIR/$1.count") + 4))
}

# is_let_in PERSON NODE
is_let_in() {
    outside curl --silent --fail --insecure --max-time 10 --output /dev/null --cert "$BATS_FILE_TMPDIR/$1/operator.crt" \
        --key "$BATS_FILE_TMPDIR/$1/operator.key" "https://$(address_of "$2"):8080/api/v1/node"
}

renews() {
    outside cx-ca renew --config /dev/null --force --cert "$BATS_FILE_TMPDIR/$1/operator.crt" --key "$BATS_FILE_TMPDIR/$1/operator.key" \
        --url "https://$(address_of node-1):8443"
}

# assert_refused PERSON…: by every node and by the CA, while bob is let in.
assert_refused() {
    local node person
    for node in node-{1,2,3}; do
        is_let_in bob "$node"
        for person; do
            run ! is_let_in "$person" "$node"
        done
    done
    renews bob
    for person; do
        run ! renews "$person"
    done
}

shown_serial() {
    outside timeout 10 openssl s_client -connect "$1" </dev/null 2>/dev/null | openssl x509 -noout -serial
}

shows_other_serial() {
    [[ $(shown_serial "$1") == serial=* && $(shown_serial "$1") != "$2" ]]
}

assert_renews() {
    local api before
    api=$(address_of "$1"):8080
    before=$(shown_serial "$api")
    at "$1" 'sudo cx-ca renew --force --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key' >&2
    wait_until 30 shows_other_serial "$api" "$before"
    on "$(machine_of "$1")" systemctl start cx-renew caxton-certificates
}

# is_recoverable NODE: its row of the check, also in $output.
is_recoverable() {
    output=$(at node-1 'sudo caxton status --json' | jq -c --arg node "$1" '.checks[] | select(.name == "recoverable" and .node_id == $node)') || true
    echo "$output"
    [[ $(jq -r .status <<<"$output") == ok ]]
}

# run_timers NODE: what they start, now.
run_timers() {
    local unit machine
    machine=$(machine_of "$1")
    for unit in cx-backup cx-backup-services cx-backup-drill; do
        on "$machine" systemctl is-active --quiet "$unit.timer"
        on "$machine" systemctl start "$unit" || fail "$(on "$machine" journalctl --lines 20 --unit "$unit")"
    done
}

assert_backs_up() {
    run_timers "$1"
    stored_backups "$1" | grep -vxFf "$BATS_FILE_TMPDIR/$1.lost" | grep -E "Z-$1-(full|incremental)-"
    wait_until 30 is_recoverable "$1"
}

assert_host_joins() {
    local machine token
    new_host
    token=$(at node-1 'sudo cx-ca token create' | jq -r .token)
    as_user "$machine" "echo $token | sudo caxton bootstrap --token-file -" >&2
    [[ -e $MACHINES/$machine/var/lib/caxton-settings/current/secrets/s3 ]]
    at node-1 "sudo caxton remove-node $machine --yes" >&2
    power_off "$machine"
}

was_paged_for() {
    jq -se --arg node "$1" 'any(.[]; .body | tostring | contains("nginx") and contains($node) and (test("resolved"; "i") | not))' "$HOOKED/received"
}

no_service_is_down() {
    at "$1" 'sudo cx-health alerts --json' | jq -e 'all(.alerts[]; .name != "service_down" or .state == "resolved")'
}

# An alert that still fires from an earlier test would not be sent again. It is resolved after five minutes.
assert_pages() {
    wait_until 360 no_service_is_down "$1"
    : >"$HOOKED/received"
    at "$1" 'sudo systemctl stop nginx'
    wait_until 150 was_paged_for "$1"
    at "$1" 'sudo systemctl start nginx'
}

# assert_works NODE…: the recovered hosts have their data, page, back up and renew, and the cluster lets a new host in.
assert_works() {
    local node
    for node; do
        assert_data_is_back "$node"
        assert_backs_up "$node"
    done
    for node in node-{1,2,3}; do
        assert_renews "$node"
    done
    assert_host_joins
    assert_pages "$1"
}

# ---- the journey

@test "recover: the kit is made on the first day, and the hosts that join later are recoverable" {
    local line node machine
    line=$(follow node-1 doc/install.md "The cluster" 1 | jq -r 'select(.step == "invite").detail.command')
    write_files node-1
    write_settings >&2
    follow node-1 doc/backup-storage.md "An S3 bucket" 1 \
        "s/eu-central-1/us-east-1/; s/YOUR-KEY/testkey/; s/YOUR-SECRET/testsecret/; s|credentials_file|endpoint: \"$storage\", path_style: true, &|" >&2
    follow node-1 doc/reference/recovery.md "The kit" >&2
    as_user node-1 'tar -c recovery-kit.age passphrase --remove-files' | tar -x -C "$BATS_FILE_TMPDIR/kept"

    for node in node-{2,3}; do
        new_host "$node"
        write_files "$node"
        at "$node" "$line" >&2
    done
    fill node-1 /opt/tally/tally
    fill node-2 /usr/local/bin/tally # in root's PATH: it comes back only with a yes
    employ bob
    employ carol
    employ eve
    cp -a "$MACHINES/node-1/etc/caxton/ca" "$BATS_FILE_TMPDIR/old-ca"
    at node-1 'sudo cx-ca revoke --operator eve && sudo caxton security distribute-crl' >&2

    for node in node-{1,2,3}; do
        run_timers "$node"
        wait_until 30 is_recoverable "$node"
    done
}

# before_loss NODE…: they make their last backups.
before_loss() {
    local node
    for node; do
        last_backup "$node"
        stored_backups "$node" >"$BATS_FILE_TMPDIR/$node.lost"
    done
}

@test "recover: one command replaces the host with the CA" {
    before_loss node-1
    lose node-1

    recover node-1 ca

    # The kit is older than her certificate.
    at node-1 'sudo cx-ca revoke --operator carol && sudo caxton security distribute-crl' >&2
    assert_refused eve carol
    assert_works node-1
}

@test "recover: all hosts are lost just after a revocation, and one command each brings them back" {
    employ mallory
    before_loss node-{1,2,3}
    at node-1 'sudo cx-ca revoke --operator mallory' >&2
    lose node-{1,2,3}

    recover node-1 cluster
    recover node-2 host --yes
    recover node-3 host

    assert_refused eve mallory
    assert_works node-{1,2,3}
}

@test "recover: the revoked stay refused when the CA's directory is put back from an old copy, and after a reboot" {
    local machine
    machine=$(machine_of node-1)
    on "$machine" systemctl stop cx-ca-serve
    tar -C "$BATS_FILE_TMPDIR/old-ca" -c . | on "$machine" bash -ec 'find /etc/caxton/ca -mindepth 1 -delete; tar -x -C /etc/caxton/ca'
    power_off "$machine"
    power_on "$machine"
    wait_until 60 is_let_in bob node-1
    wait_until 60 renews bob

    assert_refused eve mallory
    at node-1 'sudo caxton security distribute-crl' >&2
    assert_refused eve mallory
    assert_equal "$(page_of node-1)" "shop of node-1"
}

counts_are() {
    [[ $(sort -u "$MACHINES/$(machine_of node-3)/var/tmp/counts") == "$1" ]]
}

is_down_for_its_data() {
    at node-1 'sudo cx-health alerts --json' |
        jq -e 'any(.alerts[]; .name == "node_down" and .subject == "node-3" and .state == "firing" and (.message | contains("being recovered")))'
}

@test "recover: a host that lacks a user stays down and idle through a reboot, and then its own unit starts at boot" {
    local machine command='sudo caxton recover --kit recovery-kit.age --passphrase-file passphrase --node-id node-3 --yes'
    at node-3 'sudo useradd --system gallery && sudo install -D /dev/null /srv/gallery/one
        printf "%s\n" [Service] User=gallery "ExecStart=/bin/sleep infinity" [Install] WantedBy=multi-user.target | sudo tee /etc/systemd/system/gallery@.service
        sudo systemctl enable --now gallery@a
        sudo install -D -m 644 /dev/stdin /etc/caxton/services/gallery.yaml
        sudo cx-backup create --service gallery --wait 2m' >&2 <<'END'
unit: gallery@a.service
user: root
backup: {paths: [/srv/gallery]}
jobs: {count: {schedule: "* * * * *", run: [sh, -c, "ls /srv/gallery | wc -l >>/var/tmp/counts"]}}
END
    before_loss node-3
    lose node-3
    new_host node-3
    hand_over_kit "$machine"

    run -1 --separate-stderr at node-3 "$command"
    output=${lines[-1]}
    assert_json '[.held, [.lacks[] | .kind, .name]]' '[true,["user","gallery"]]'
    at node-3 "$(jq -r '.lacks[].command' <<<"$output")"
    power_off "$machine"
    power_on "$machine"
    wait_until 180 test -e "$MACHINES/$machine/var/lib/caxton-services/gallery.count.held"
    wait_until 120 is_down_for_its_data
    run ! on "$machine" systemctl is-active gallery@a

    at node-3 "$command" >&2
    wait_until 120 counts_are 1
    power_off "$machine"
    power_on "$machine"
    wait_until 60 on "$machine" systemctl is-active gallery@a
}
