#!/usr/bin/env bats
# doc/first-cluster.md, "Replace the CA" of doc/certificates.md, and a node made by the operators' document.
# The hosts share 10.0.0.0/24, and each has its default route on another network, which the others don't reach.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey
export USER_UMASK=077

DOCUMENT=test/reference/operational-procedures.md

setup_file() {
    local number
    begin_journey 3
    for number in 1 2 3; do
        add_default_route "node-$number" "172.16.$number.1/24" "172.16.$number.254"
    done
}

# add_default_route NAME ADDRESS GATEWAY: on a network that leads nowhere.
add_default_route() {
    on "$1" bash -ec 'ip link add public type veth peer name void; ip link set void up; ip link set public up
        ip address add "$1" dev public; ip route replace default via "$2"' - "$2" "$3"
}

# take FOLDER NAME: copies a person's certificate from node-1 to the test, as NAME.
take() {
    cp -R "$MACHINES/node-1$1" "$BATS_FILE_TMPDIR/$2"
}

# is_let_in NAME NUMBER: that node answers curl with this person's certificate.
is_let_in() {
    outside curl --silent --fail --insecure --max-time 10 --output /dev/null --cert "$BATS_FILE_TMPDIR/$1/operator.crt" \
        --key "$BATS_FILE_TMPDIR/$1/operator.key" "https://10.0.0.$2:8080/api/v1/node"
}

# shown_certificate NUMBER: the certificate that this node shows in a handshake.
shown_certificate() {
    outside timeout 10 openssl s_client -connect "10.0.0.$1:8080" </dev/null 2>/dev/null | openssl x509
}

ends_soon() {
    [[ $(shown_certificate "$1" | openssl x509 -checkend $((30 * 86400))) == "Certificate will expire" ]]
}

members() {
    on node-1 cx-gossip members | jq -r '[.members[] | "\(.node_id) \(.addr) \(.status)"] | sort | join(", ")'
}

counts() {
    [[ $(on "$1" cx-gossip status | jq -c '[.alive, .expected]') == "[$2,$2]" ]]
}

# document_block HEADING: the shell block below this heading of the operators' document.
document_block() {
    awk -v heading="#### $1" '$0 == heading {there = 1} there && /^```$/ {exit} inside; there && /^```bash$/ {inside = 1}' "$CX_ROOT/$DOCUMENT"
}

# start_ssh NAME…: root logs in from each of them to each.
start_ssh() {
    local name key=$BATS_FILE_TMPDIR/ssh-key
    [[ -e $key ]] || ssh-keygen -q -t ed25519 -N '' -f "$key"
    for name; do
        install -D -m 600 "$key" "$MACHINES/$name/root/.ssh/id_ed25519"
        install -m 600 "$key.pub" "$MACHINES/$name/root/.ssh/authorized_keys"
        on "$name" bash -ec 'ssh-keygen -A >/dev/null; systemctl start ssh'
    done
    for name; do
        # shellcheck disable=SC2046 # addresses
        on "$name" ssh-keyscan -t ed25519 $(printf '10.0.0.%s\n' "${@#node-}") 2>/dev/null |
            sed -E 's/^10\.0\.0\.([0-9]+)/node-\1,&/' >"$MACHINES/$name/root/.ssh/known_hosts"
    done
}

# describe NAME: what makes that host a node, without what differs between any two clusters.
describe() {
    on "$1" bash -ec 'systemctl list-unit-files --no-legend "cx-*" "caxton*" | awk "!/transient/ {print \$1, \$2}"
        systemctl list-units --plain --no-legend --state active,failed "cx-*" "caxton*" | awk "!/(sample|updates).service/ {print \$1, \$3}"
        cat /etc/systemd/system/cx-*.{service,timer}
        find /etc/caxton -maxdepth 2 ! -name "*.lock" ! -name "*.db-*" ! -path /etc/caxton/ca.crt -printf "%p %u:%g %m\n" | sort
        stat -c "%n %U:%G %a" /var/lib/caxton{,-settings,/{queues,registry}.db,/audit.log} /var/log/caxton{,/caxton.log} /run/caxton
        id -nG ops
        cx-config show --json | jq "del(.seeds, .bootstrap_expect, .bind_addr)"
        cx-node status --json | jq "{lacks, settings: (.settings | {opted_in, following})}"
        [[ ! -e ~ops/.config/caxton ]] || { ls ~ops/.config/caxton; openssl x509 -in ~ops/.config/caxton/operator.crt -noout -subject; }'
}

@test "operators: a host joins with the address that reaches the cluster, and never with one that no member reaches" {
    local line
    make_cluster 2 --advertise-addr 10.0.0.1
    describe node-1 >"$BATS_FILE_TMPDIR/bootstrapped-node-1"
    describe node-2 >"$BATS_FILE_TMPDIR/bootstrapped-node-2"
    line="echo $(follow node-1 doc/first-cluster.md "Another host" | jq -r .token) | sudo caxton bootstrap --token-file -"

    run --separate-stderr as_user node-3 "$line --advertise-addr 172.16.3.1"
    assert_failure
    [[ $stderr == *172.16.3.1* ]]
    counts node-1 2
    as_user node-1 'sudo cx-lock run try -- true'

    as_user node-3 "$line"
    assert_equal "$(members)" "node-1 10.0.0.1:7946 alive, node-2 10.0.0.2:7946 alive, node-3 10.0.0.3:7946 alive"
    wait_until 30 counts node-1 3
}

@test "operators: who was revoked stays out after the CA's directory is put back from an old copy" {
    local number
    follow node-1 doc/first-cluster.md "Add a person"
    as_user node-1 'sudo cx-ca issue --operator bob --role admin --output bob'
    take /home/ops/eve-certificate eve
    take /home/ops/bob bob
    on node-1 cp -a /etc/caxton/ca /root/copy
    is_let_in eve 2
    follow node-1 doc/first-cluster.md "Remove a person"
    run ! is_let_in eve 2

    # The whole host is from an old snapshot, so only the other nodes know of it. Root's copy has root's files.
    on node-1 bash -ec 'systemctl stop cx-ca-serve; rm -r /etc/caxton/ca/* /etc/caxton/certs/crl.pem
        cp -R /root/copy/. /etc/caxton/ca; caxton security adopt-ca; systemctl start cx-ca-serve'
    run --separate-stderr on node-1 cx-ca renew --cert /home/ops/eve-certificate/operator.crt --key /home/ops/eve-certificate/operator.key \
        --before-expiry 100d --url https://10.0.0.1:8443
    assert_error revoked

    is_let_in bob 3
    as_user node-1 'sudo cx-ca revoke --operator bob; sudo caxton security distribute-crl'
    for number in 1 2 3; do
        run ! is_let_in eve $number
        run ! is_let_in bob $number
    done
}

@test "recipes: a new gossip key is the only one on every host, and the old one lets nobody in" {
    local name old=$BATS_TEST_TMPDIR/old.keys
    install -m 600 "$MACHINES/node-1/etc/caxton/certs/gossip.keys" "$old"
    follow node-2 doc/first-cluster.md "A new gossip key"

    for name in node-{1,2,3}; do
        assert_equal "$(jq -c --slurpfile old "$old" '[length, (. - $old[0] | length)]' "$MACHINES/$name/etc/caxton/certs/gossip.keys")" '[1,1]'
        assert_equal "$(jq -c . "$MACHINES/$name/etc/caxton/certs/gossip.keys")" "$(jq -c . "$MACHINES/node-1/etc/caxton/certs/gossip.keys")"
    done
    start_outside former "$CX_BUILD/cx-gossip" agent --config /dev/null --bind 10.0.0.254:7946 --node-id former \
        --run-dir "$BATS_TEST_TMPDIR/run" --keyring-file "$old"
    wait_until 20 cx-gossip status --run-dir "$BATS_TEST_TMPDIR/run"
    run ! cx-gossip join --run-dir "$BATS_TEST_TMPDIR/run" 10.0.0.1:7946
    counts node-1 3
}

@test "recipes: after a new certificate authority, nodes show its certificates and refuse those of the old one" {
    local number old=$BATS_TEST_TMPDIR/old.crt
    as_user node-1 'sudo caxton edit secrets/word --from -' <<<"before the new CA"
    cp "$MACHINES/node-1/etc/caxton/certs/ca.crt" "$old"
    take /home/ops/.config/caxton before
    is_let_in before 2
    follow node-1 doc/certificates.md "Replace the CA" 1 's/rotate-ca/& --yes/'

    for number in 1 2 3; do
        shown_certificate $number >"$BATS_TEST_TMPDIR/shown.crt"
        openssl verify -CAfile "$MACHINES/node-1/etc/caxton/ca/ca.crt" "$BATS_TEST_TMPDIR/shown.crt"
        run ! openssl verify -CAfile "$old" "$BATS_TEST_TMPDIR/shown.crt"
        run ! is_let_in before $number
    done
    as_user node-1 'sudo cx-agents list --all'
}

has_failed() {
    [[ $(members) == *"$1 "*":7946 failed"* ]]
}

@test "operators: remove-node of a lost host needs no operator's certificate, and the others count one less" {
    local suffix
    cp -R "$MACHINES/node-3/etc/caxton/certs" "$BATS_FILE_TMPDIR/lost"
    for suffix in crt key; do mv "$BATS_FILE_TMPDIR/lost/"{node,operator}.$suffix; done
    is_let_in lost 2
    power_off node-3
    wait_until 90 has_failed node-3
    as_user node-1 'mv .config/caxton certificate'

    as_user node-1 "$(block doc/first-cluster.md "Remove a node") --yes"
    wait_until 30 counts node-1 2
    wait_until 30 counts node-2 2
    run ! is_let_in lost 1
    run ! is_let_in lost 2
}

@test "operators: a host that joins after the new CA gets the settings from before" {
    new_machines node-4

    as_user node-4 "echo $(follow node-1 doc/first-cluster.md "Another host" | jq -r .token) | sudo caxton bootstrap --token-file -"

    assert_equal "$(<"$MACHINES/node-4/var/lib/caxton-settings/current/secrets/word")" "before the new CA"
}

@test "operators: an owner's remove-node stops a living host without ssh" {
    as_user node-1 'mv certificate .config/caxton; sudo caxton remove-node node-4 --yes'

    wait_until 30 counts node-1 2
    wait_until 60 eval '! on node-4 systemctl is-active cx-node'
    power_off node-4
}

are_two() {
    [[ $(members) == "node-1 10.0.0.1:7946 alive, node-2 10.0.0.2:7946 alive" ]]
}

is_serving() {
    on "$1" cx-node status
}

@test "document: a node made by its steps has a watcher and a log, restarts under systemd, and renews its certificate" {
    power_off node-1
    power_off node-2
    new_machines node-1
    document_block "Initial Cluster Formation" >"$MACHINES/node-1/root/steps"
    # The last step gets the signal that ends the unit.
    sed -i 's/^caxton server start/exec &/' "$MACHINES/node-1/root/steps"
    on node-1 systemd-run --quiet --unit by-hand --property KillMode=mixed bash -e /root/steps
    wait_until 60 is_serving node-1
    wait_until 30 grep -q '"program":"cx-health"' "$MACHINES/node-1/var/log/caxton/caxton.log"
    grep -q '"program":"cx-node"' "$MACHINES/node-1/var/log/caxton/caxton.log"
    on node-1 systemctl is-active cx-renew.timer
    on node-1 systemctl stop by-hand

    as_user node-1 'sudo caxton maintenance schedule --remove --yes; sudo systemctl restart caxton'
    is_serving node-1
    assert_equal "$(on node-1 find /var/lib/caxton /run/caxton -user root)" ""
    on node-1 systemctl is-active cx-renew.timer

    on node-1 cx-ca issue --node-id node-1 --validity 10d --force --output /etc/caxton/certs
    wait_until 20 ends_soon 1
    on node-1 systemctl start cx-renew.service || fail "$(on node-1 journalctl --unit cx-renew --lines 10)"
    shown_certificate 1 | openssl x509 -checkend $((80 * 86400))
}

# join_steps FIRST NEXT: the lines of the document's join, from one step up to another.
join_steps() {
    document_block "Adding Nodes to Cluster" | sed -n "/Step $1/,/Step $2/p"
}

# start_by_hand NAME LINES: as in a terminal that stays open.
start_by_hand() {
    on "$1" systemd-run --quiet --collect --unit terminal --property KillMode=mixed bash -ec "$2; echo ended"
    wait_until 60 is_serving "$1"
}

# name_hosts NAME: it knows the hosts by the document's names.
name_hosts() {
    printf '%s\n' '10.0.0.1 seed-node node-1.example.com' '10.0.0.2 node-2.example.com' >>"$MACHINES/$1/etc/hosts"
    sed -i 's/^node-1,/seed-node,&/' "$MACHINES/$1/root/.ssh/known_hosts"
}

@test "document: its join fails for want of the CA's key, and the line in the hint makes the host a member" {
    local hint
    new_machines node-2
    start_ssh node-{1,2}
    name_hosts node-2
    on node-2 bash -ec "$(join_steps 1 2)"
    run --separate-stderr on node-2 bash -ec "$(join_steps 2 3)"
    assert_error not_found
    hint=$(jq -r '.error.hint | sub(".*: "; "") | sub("HOST"; "10.0.0.1")' <<<"$stderr")

    on node-2 bash -o pipefail -ec "$hint"
    start_by_hand node-2 "$(join_steps 3 4 | sed '$d')"
    wait_until 30 are_two
    run -0 --separate-stderr on node-2 bash -ec "$(join_steps 4 5)"
    assert_json .count 2
}

@test "document: the CA's host renews its own certificate although ssh reaches no other host" {
    on node-2 systemctl stop ssh
    on node-1 cx-ca issue --node-id node-2 --validity 10d --output /root/short
    cp "$MACHINES"/node-1/root/short/node.{crt,key} "$MACHINES/node-2/etc/caxton/certs/"
    on node-1 cx-ca issue --node-id node-1 --validity 10d --force --output /etc/caxton/certs
    wait_until 20 ends_soon 1
    wait_until 20 ends_soon 2

    run ! on node-1 systemctl start cx-renew.service
    on node-1 journalctl --unit cx-renew --lines 10 --output cat
    openssl x509 -in "$MACHINES/node-1/etc/caxton/certs/node.crt" -checkend $((80 * 86400))
}

# check_of NAME CHECK: that row of `caxton status`, on that host and about it.
check_of() {
    { as_user "$1" 'sudo caxton status --json' || (($? == 1)); } |
        jq -c --arg node "$1" --arg name "$2" '.checks[] | select(.node_id == $node and .name == $name)'
}

# advice_of NAME CHECK: the command in the message of that check.
advice_of() {
    check_of "$@" | jq -er '.message | capture("`(?<command>[^`]*)`").command'
}

has_no_lack() {
    [[ -z $(check_of "$1" setup) ]]
}

@test "document: the status says what its nodes lack, and after its command they are as those of bootstrap" {
    local name command
    on node-1 systemctl stop caxton
    start_by_hand node-1 "$(document_block "Initial Cluster Formation" | sed -n '/Step 4/,$p')"
    wait_until 60 are_two
    on node-1 cx-ca issue --operator eve --role admin --output /root/eve
    on node-1 cx-agents deploy /usr/share/cx/agents/counter.json --wait 60s
    on node-1 cx-queue send --to counter --wait 60s
    run -0 check_of node-1 setup
    assert_json '[.informational, .parts]' '[true,["boot","units","ca_server","ca_user","settings"]]'
    command=$(advice_of node-2 setup)
    run on node-2 caxton status --table
    assert_line --regexp "^node-2 is not complete: .*$command"

    # Too early, and only as a trial: neither changes anything.
    run -69 as_user node-2 "$command"
    assert_output --partial "on the CA's host first"
    describe node-1 >"$BATS_TEST_TMPDIR/before"
    as_user node-1 "$command --dry-run"
    describe node-1 | diff "$BATS_TEST_TMPDIR/before" -

    for name in node-{1,2}; do
        as_user "$name" "$(advice_of "$name" setup)"
    done
    grep -qx 'cx-ca-serve.service enabled' "$BATS_FILE_TMPDIR/bootstrapped-node-1"
    for name in node-{1,2}; do
        describe "$name" | diff "$BATS_FILE_TMPDIR/bootstrapped-$name" -
        has_no_lack "$name"
        run -0 --separate-stderr as_user "$name" "$command"
        assert_json 'select(.detail.changed? == true or .changed == true)' ""
    done
    run -0 --separate-stderr on node-1 cx-queue send --to counter --wait 60s
    assert_json .reply.count 2
    on node-1 systemctl is-active caxton-agents.service

    # An earlier certificate is no owner's, and the document's lines still find the CA.
    run ! on node-1 env CX_CERT_DIR=/root/eve caxton edit secrets/word --from - <<<word
    on node-1 bash -ec "$(document_block "Initial Cluster Formation" | sed -n '/Step 1/,/Step 2/p; /Step 3/,/Step 4/p')"
    assert_equal "$(on node-1 find /etc/caxton -name ca.db -o -name ca.key | sort | xargs)" "/etc/caxton/ca/ca.db /etc/caxton/ca/ca.key"
}

# It is the third host that the document's cluster expects.
@test "document: a host that signed with a copy of the CA's key becomes no second CA" {
    [[ ! -e $MACHINES/node-3.pid ]] || power_off node-3
    new_machines node-3
    start_ssh node-{1,3}
    name_hosts node-3
    on node-3 bash -ec "$(join_steps 1 2)
        scp seed-node:/etc/caxton/ca/ca.key /etc/caxton/
        $(join_steps 2 3 | sed s/node-2/node-3/)"
    start_by_hand node-3 "$(join_steps 3 4 | sed '$d')"

    run -73 as_user node-3 "$(advice_of node-3 setup)"
    assert_output --partial "take /etc/caxton/ca.key off this host"
    on node-3 rm /etc/caxton/ca.key
    as_user node-3 "$(advice_of node-3 setup)"
    has_no_lack node-3
    run ! on node-3 systemctl is-enabled cx-ca-serve
    wait_until 90 on node-1 cx-lock run try -- true
}

has_alert() {
    grep -q "$1" "$HOOKED/received"
}

has_backup() {
    check_of "$1" recoverable | jq -e '.parts == ["own_disk"]'
}

@test "document: completed nodes come back from a reboot, renew without ssh, and take settings, steps, backups and alerts" {
    local name
    start_hook
    for name in node-{1,2}; do
        power_off "$name"
        power_on "$name"
    done
    wait_until 90 on node-1 cx-lock run try -- true
    run ! on node-1 systemctl is-active ssh

    on node-1 cx-ca issue --node-id node-2 --validity 10d --output /root/shorter
    cp "$MACHINES"/node-1/root/shorter/node.{crt,key} "$MACHINES/node-2/etc/caxton/certs/"
    wait_until 20 ends_soon 2
    on node-2 systemctl start cx-renew.service
    wait_until 20 eval '! ends_soon 2'
    shown_certificate 2 | openssl x509 -checkend $((80 * 86400))

    as_user node-1 'sudo caxton on-node node-2 -- touch /root/stepped'
    [[ -e $MACHINES/node-2/root/stepped ]]
    as_user node-1 "(umask 077; echo correct horse >passphrase)
        $(advice_of node-1 backup_age) --yes --storage /srv/backups --passphrase-file passphrase"
    for name in node-{1,2}; do
        wait_until 60 on "$name" systemctl start --no-block cx-backup.service
    done
    for name in node-{1,2}; do
        wait_until 120 has_backup "$name"
    done

    as_user node-1 'sudo caxton edit alerts --from -' <<END
alerts:
  actions: {page_oncall: {type: log}, send_alert: {type: webhook, url: "$HOOK/alerts"}}
  warning: [{name: gone, condition: node_unreachable > 1s, action: send_alert}]
END
    wait_until 30 grep -q gone "$MACHINES/node-2/var/lib/caxton-settings/current/policies/alerts.yaml"
    power_off node-1
    wait_until 120 has_alert 'gone.*node-1'
    power_on node-1
}

@test "document: a file that root has left is named by preflight, by bootstrap and by the runbook" {
    on node-1 bash -c 'systemctl stop cx-node; chown root: /var/lib/caxton/audit.log; ! systemctl start cx-node'

    run --separate-stderr on node-1 cx-join preflight
    assert_json '.checks[] | select(.name == "data_directories") | [.ok, (.detail | contains("/var/lib/caxton/audit.log"))]' '[false,true]'
    run --separate-stderr on node-1 caxton bootstrap
    assert_failure 77
    [[ $stderr == *"/var/lib/caxton/audit.log"* ]]
    run on node-1 caxton runbook node-failure node-1 --yes
    assert_failure
    assert_output --partial "its last error: cx-node: open /var/lib/caxton/audit.log: Permission denied"
}

@test "operators: hosts that have only IPv6 form a cluster, and renew at the CA" {
    local file number
    for file in "$MACHINES"/node-*.pid; do
        power_off "$(basename "$file" .pid)"
    done
    new_machines node-{1,2}
    for number in 1 2; do
        on "node-$number" bash -ec 'device=$(ip -o -4 address show scope global | cut -d" " -f2)
            ip -4 address flush dev "$device"; ip address add "$1/64" dev "$device" nodad' - "fd00::$number"
    done

    make_cluster 2
    assert_equal "$(members)" "node-1 [fd00::1]:7946 alive, node-2 [fd00::2]:7946 alive"
    as_user node-2 'sudo cx-lock run try -- true'
    run --separate-stderr on node-2 cx-ca renew --cert /etc/caxton/certs/node.crt --key /etc/caxton/certs/node.key --force
    assert_json .changed true
}
