#!/usr/bin/env bats
# Each feature once, on one local cluster, as a user types it. The outcome is checked from outside cx: in files, at a receiver, in
# the log of a toy service. Variants and failures belong in the file of their tool.
#
# All tests need the first one, which adds the third node, and the last one needs the kit. The others make what they need.
# bats file_tags=default
# shellcheck disable=SC2016 # scripts for the hosts

load common
load fake
load receiver
load recover
load shop

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_WATCH=yes RECEIVER RECEIVED
    local BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR # so the CA and the receiver last as long as the file
    cd "$BATS_FILE_TMPDIR" || return
    make_shop "$PWD/shop"
    ln -s /bin/false shop/bin/ssh # steps must travel as signed orders
    new_receiver
    start_receiver
    make_cluster 2
    # The job is described here, so that its minutes pass during the other tests.
    edit services/chores <<<"{user: $(id -un), jobs: {note: {schedule: '* * * * *',
        run: [sh, -c, 'echo \$CX_PLANNED_AT \$CX_NODE >>$PWD/ledger']}}}"
}

teardown_file() {
    local-cluster down --timeout 10
    BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR end_daemons
    wait_until 20 has_no_processes "$BATS_FILE_TMPDIR/"
}

setup() {
    cd "$BATS_FILE_TMPDIR" || return
    # common.bash sets these anew for each test.
    CX_CLUSTER_WATCH=yes CX_NETWORK=$CX_CLUSTER_BASE PATH=$PWD/shop/bin:$PATH
}

# A test that has failed may have left a node down, which would fail the next ones, too.
teardown() {
    end_daemons
    [[ -n ${BATS_TEST_COMPLETED-} ]] || local-cluster up >/dev/null
}

# caxton_on NUMBER WORD…: as an owner on the host of that node.
caxton_on() {
    on "old/node-$1" caxton "${@:2}"
}

# edit NAME [OPTION]: stdin becomes this file of the settings.
edit() {
    caxton_on 1 edit "$1" "${2:---from}" - >/dev/null
}

# node_answers NUMBER [DIRECTORY]: its API accepts the certificate of that directory, or the owner's.
node_answers() {
    ask_as "${2:-old/operator}" "old/node-$1"
}

# ---- hosts and settings

@test "join: a host joins by a token, gets the settings, and the token admits no second one" {
    local root=$PWD/old/node-3
    caxton_on 1 security token create --hosts 1 | jq -r .token >invitation

    on old/node-3 caxton bootstrap --token-file invitation --node-id node-3 --gossip-profile local \
        --bind-addr "$CX_NETWORK.13:7946" --api-addr "$CX_NETWORK.13:8080" --start-command "local-cluster start node-3" \
        --data-dir "$root/data" --cert-dir "$root/certs" --log-dir "$root/log" --run-dir "$root/run"

    openssl verify -CAfile old/node-1/certs/ca.crt "$root/certs/node.crt"
    node_answers 3
    cmp settings/policies/backup.yaml "$root/data-settings/current/policies/backup.yaml"
    wait_until 30 is_full_member old/node-1 3
    run -77 on stranger caxton join join --token-file invitation --node-id node-4 --bind-addr "$CX_NETWORK.14:7946" \
        --api-addr "$CX_NETWORK.14:8080" --data-dir "$PWD/stranger/data" --cert-dir "$PWD/stranger/certs" \
        --log-dir "$PWD/stranger/log" --run-dir "$PWD/stranger/run"
    [[ ! -e stranger/certs/node.crt ]]
}

@test "settings: an edit on one host reaches all, and one with a mistake reaches none" {
    local number
    run -78 caxton_on 2 edit services/typo --from - <<<"unti: shop"
    caxton_on 2 edit secrets/word --from - <<<"open sesame"

    for number in 1 2 3; do
        wait_until 30 grep -x "open sesame" "old/node-$number/data-settings/current/secrets/word"
        [[ ! -e old/node-$number/data-settings/current/services/typo.yaml ]]
    done
}

# ---- locks and queues

@test "lock: while one host holds it, the command of another does not run" {
    start_daemon holder local-cluster exec node-1 -- caxton lock run import -- \
        sh -c 'echo first began >>turns; until [ -e release ]; do sleep 0.1; done; echo first ended >>turns'
    wait_until 30 test -s turns

    run -75 caxton_on 2 lock run import -- sh -c 'echo too early >>turns'
    touch release
    caxton_on 2 lock run import --wait 60s -- sh -c 'echo second >>turns'

    assert_equal "$(xargs <turns)" "first began first ended second"
}

@test "queue: messages from any host reach the agent once and in order, also when its node is killed in between" {
    jq -n '{id: "clerk", protocol: "lines", command: ["sh", "-c", "while read -r line; do echo $line >>book; echo booked $line; done"]}' |
        caxton_on 2 agents deploy - --wait 60s
    run -0 --separate-stderr caxton_on 2 queue send --to clerk --text one --wait 60s
    assert_json .reply "booked one"
    caxton_on 2 agents suspend clerk
    caxton_on 2 queue send --to clerk --text two
    caxton_on 2 queue send --to clerk --text three --id three

    local-cluster kill node-2 node
    local-cluster start node-2 node

    caxton_on 2 queue send --to clerk --text three --id three
    caxton_on 2 agents resume clerk
    caxton_on 1 queue send --to clerk --text four --wait 60s
    assert_equal "$(xargs <old/node-2/data/agents/clerk/book)" "one two three four"
}

# ---- backups

# back_up_rows TEXT: saves shop-1 with this text in its file. Prints the backup's id.
back_up_rows() {
    echo "$1" >srv/shop-1/rows
    caxton_on 1 backup create --service shop-1 --wait 60s | jq -er .id
}

@test "backup and restore: a lost directory comes back byte for byte, and the storage can't read it" {
    mkdir srv/shop-1/photos
    head -c 300K /dev/urandom >srv/shop-1/photos/cat
    back_up_rows "a secret order"
    cp -a srv/shop-1 saved
    rm -r srv/shop-1

    caxton_on 1 restore --service shop-1

    diff -r saved srv/shop-1
    run -1 grep -r "a secret order" storage
}

@test "old copies: the status names what a restore has replaced, until it is discarded" {
    back_up_rows saved
    head -c 2M /dev/urandom >srv/shop-1/rows
    caxton_on 1 restore --path "$PWD/srv/shop-1/rows"

    run --separate-stderr caxton_on 1 status --json
    assert_json '.old_copies[-1].bytes > 2000000' true
    caxton_on 1 restore old --discard
    run --separate-stderr caxton_on 1 status --json
    assert_json '[.count > 0, .old_copies]' '[true,null]'
}

@test "prune: the oldest backup goes with its data; the others stay, and restore what they share with it" {
    local oldest middle newest before_kb
    head -c 300K /dev/urandom >srv/shop-1/shared
    back_up_rows shared
    head -c 3M /dev/urandom >srv/shop-1/film
    oldest=$(back_up_rows oldest)
    rm srv/shop-1/film
    middle=$(back_up_rows middle)
    newest=$(back_up_rows newest)
    before_kb=$(du -sk storage | cut -f1)

    caxton_on 1 backup prune --name shop-1 --keep-last 2 --grace 0s

    (($(du -sk storage | cut -f1) < before_kb - 2500))
    run -66 caxton_on 1 restore "$oldest" --name shop-1 --target oldest
    caxton_on 1 restore "$middle" --name shop-1 --target middle
    caxton_on 1 restore "$newest" --name shop-1 --target newest
    assert_equal "$(<"middle$PWD/srv/shop-1/rows")" middle
    cmp srv/shop-1/shared "middle$PWD/srv/shop-1/shared"
    diff -r srv/shop-1 "newest$PWD/srv/shop-1"
}

@test "drill: it passes with a good backup, fails with one of bad data, and leaves the live data alone" {
    edit services/shop-1 --merge <<<"{user: $(id -un), backup: {verify: [grep, -x, good, .$PWD/srv/shop-1/rows]}}"
    caxton_on 1 backup create --no-services --wait 60s
    back_up_rows good
    echo live >srv/shop-1/rows

    caxton_on 1 backup drill --scratch "$BATS_TEST_TMPDIR"

    assert_equal "$(<srv/shop-1/rows)" live
    back_up_rows bad
    echo good >srv/shop-1/rows
    run -1 caxton_on 1 backup drill --scratch "$BATS_TEST_TMPDIR" --no-start
}

# ---- incidents

page_quickly() {
    edit health <<<"health_checks: {node_health: {interval: 1s}}"
    edit alerts <<<"alerts: {actions: {page_oncall: {type: webhook, url: 'http://$RECEIVER/'}},
        critical: [{name: node_down, condition: node_unreachable > 3s, action: page_oncall}]}"
}

# was_paged STATUS NODE
was_paged() {
    pages | grep -x "$1 node_down $2"
}

@test "page: a dead host pages once, and its return sends the all-clear" {
    page_quickly

    local-cluster kill node-3
    wait_until 90 was_paged firing node-3
    local-cluster start node-3
    wait_until 90 was_paged resolved node-3

    assert_equal "$(pages | grep 'node_down node-3' | cut -d' ' -f1 | xargs)" "firing resolved"
}

# is_silenced NUMBER: that watcher would page about node-2 by now.
is_silenced() {
    caxton_on "$1" alerts | jq -e 'any(.alerts[]; .name == "node_down" and .subject == "node-2" and .state == "silenced")'
}

@test "silence: a silenced host pages only when the silence ends" {
    local id number
    page_quickly
    id=$(caxton_on 1 silence node_down node-2 --for 1h --reason "new disk" | jq -er .id)
    local-cluster kill node-2 node
    for number in 1 3; do
        wait_until 60 is_silenced "$number"
    done
    run -1 was_paged firing node-2

    caxton_on 1 unsilence "$id"

    wait_until 90 was_paged firing node-2
    local-cluster start node-2
    caxton_on 1 edit health --remove # a look each second costs CPU time
}

@test "runbook: node-failure brings a dead node back" {
    local-cluster kill node-3 node
    run ! node_answers 3

    local-cluster exec node-1 -- caxton runbook node-failure node-3 --yes

    node_answers 3
}

@test "bundle: it has the logs and every node's state, its command fetches another host's logs, and neither has a secret" {
    edit secrets/password <<<"correct-horse-battery"
    echo "a program has logged correct-horse-battery" >old/node-1/log/careless.log
    echo "node-2 has logged correct-horse-battery" >old/node-2/log/careless.log

    caxton_on 1 debug bundle --all --output bundle.tar.gz >result
    assert_equal "$(jq -r '.missing_logs[].node_id' result | xargs)" "node-2 node-3"
    on old/node-1 bash -c "$(jq -r '.missing_logs[0].command' result)"

    mkdir bundle
    tar -xzf bundle.tar.gz -C bundle
    assert_equal "$(jq -r .node_id bundle/*/nodes/*/node.json | xargs)" "node-1 node-2 node-3"
    tar -xzf caxton-debug-node-2.tar.gz -C bundle
    grep "node-2 has logged" bundle/*/host/logs/careless.log
    grep "a program has logged" bundle/*/host/logs/careless.log
    run -1 grep -rF -e correct-horse-battery -e "$(sed -n 2p old/node-1/certs/node.key)" bundle
}

@test "security: another host than the CA's names that host" {
    run -66 caxton_on 2 security list
    assert_output --partial "caxton on-node node-1 --"
}

# ---- changes

@test "rolling command: it stops before a host on which a job of the service still runs" {
    { describe_shop && echo "jobs: {import: {schedule: '@yearly', run: [$shop/bin/shop, import]}}"; } | edit services/shop
    touch shop/node-1/hold-import
    start_daemon job env "CX_CONFIG=$PWD/old/node-1/etc/config.yaml" "CX_CERT_DIR=$PWD/old/operator" caxton jobs start shop.import
    wait_until 30 grep -q import shop/log

    run -1 caxton_on 1 rolling-run --service shop --nodes node-1 --drain-deadline 1s --yes -- true

    assert_output --partial shop.import
    assert_log import@1
    rm shop/node-1/hold-import
    wait "$(pid_of job)"
}

@test "rolling command: one that is killed stops the run, and its instance returns to service" {
    describe_shop | edit services/shop
    : >shop/log

    run -1 caxton_on 1 rolling-run --service shop --nodes node-2,node-3 --yes -- sh -c 'kill $$'

    assert_log drain@2 resume@2
}

@test "rolling restart: one instance is out at a time, and the primary goes last" {
    describe_shop | edit services/shop
    touch shop/node-2/primary
    : >shop/log

    caxton_on 1 rolling-restart --service shop --nodes node-2,node-3 --health-timeout 30s --yes

    assert_log "$(turns 3 2)"
}

@test "rolling upgrade: it stops at the instance that breaks, which gets its old version back" {
    describe_shop | edit services/shop
    touch shop/node-2/primary shop/node-1/bad-2.0
    : >shop/log

    run -1 caxton_on 1 rolling-upgrade --service shop --to 2.0 --canary-duration 0s --batch-delay 0s --health-timeout 30s --yes

    assert_log {drain,upgrade:1.0:2.0,restart,resume}@3 {drain,upgrade:1.0:2.0,restart,upgrade:2.0:1.0,restart,resume}@1
    assert_running 1.0 1.0 2.0
}

# ---- certificates

@test "new CA: all nodes get its certificates, and refuse those of the old one" {
    local number
    cp -r old/operator earlier

    caxton_on 1 security rotate-ca --reload-delay 0s --yes

    for number in 1 2 3; do
        openssl verify -CAfile old/node-1/certs/ca.crt "old/node-$number/certs/node.crt"
        run ! openssl verify -CAfile earlier/ca.crt "old/node-$number/certs/node.crt"
        assert_refused earlier "old/node-$number"
    done
}

@test "roles: a viewer may look, but not run a command or change the settings; once revoked, not even look" {
    local as_viewer=(on old/node-1 env "CX_CERT_DIR=$PWD/viewer" caxton)
    caxton_on 1 security issue --operator val --role viewer --output viewer
    "${as_viewer[@]}" agents list --all

    run ! "${as_viewer[@]}" on-node node-2 -- touch "$PWD/by-viewer"
    run -77 "${as_viewer[@]}" edit secrets/mine --from - <<<mine
    caxton_on 1 on-node node-2 -- touch "$PWD/by-owner"

    [[ -e by-owner && ! -e by-viewer && ! -e old/node-1/data-settings/current/secrets/mine ]]
    node_answers 2 viewer
    caxton_on 1 security revoke --operator val --reason affiliation_changed
    caxton_on 1 security distribute-crl
    assert_refused viewer old/node-2
}

# ---- jobs

# has_two_minutes: when a later minute has run, no host will still start an earlier one.
has_two_minutes() {
    (($(cut -d' ' -f1 ledger | sort -u | wc -l) >= 2))
}

@test "job: of three hosts, only one runs it at each planned time" {
    wait_until 150 has_two_minutes
    assert_equal "$(cut -d' ' -f1 ledger | sort | uniq -d)" ""
}

# ---- the loss of a host

@test "kit: it opens the backups with its passphrase, and not with another" {
    make_kit
    back_up old/node-{1,2}
    (umask 077 && echo "another passphrase" >wrong)

    run -0 --separate-stderr caxton backup kit check kit.age --passphrase-file passphrase
    assert_json .verified true
    run -77 caxton backup kit check kit.age --passphrase-file wrong
}

@test "recover: an empty host becomes the lost one, with its data; the lost certificate is revoked" {
    cp -a old/node-2/certs stolen
    lose old/node-2

    recover_on old/node-2 12 --node-id node-2 --start-command "local-cluster start node-2" --yes

    assert_whole old/node-2 3
    run ! openssl verify -crl_check -CAfile old/node-3/certs/ca.crt -CRLfile old/node-3/certs/crl.pem stolen/node.crt
    openssl verify -crl_check -CAfile old/node-3/certs/ca.crt -CRLfile old/node-3/certs/crl.pem old/node-2/certs/node.crt
}
