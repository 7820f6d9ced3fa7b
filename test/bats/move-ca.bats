#!/usr/bin/env bats
# caxton security move-ca, on a cluster of three whose CA begins on node-1.
# bats file_tags=long

load common
load questions

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export CX_CLUSTER_DIR=$PWD/c CX_CLUSTER_BASE=$CX_NETWORK CX_CLUSTER_WATCH=no
    local-cluster up --nodes 3 >/dev/null
    sed -i '/^ca_url:/d' c/node-*/etc/config.yaml
    echo "ca_url: $(url_of 1)" | tee -a c/node-*/etc/config.yaml >/dev/null
    start_daemon ca local-cluster exec 1 -- cx-ca serve --listen "$CX_NETWORK.11:8443"
    wait_until 10 grep -qs '"event":"ready"' ca.log
    first=$(on 1 cx-config get ca_dir --raw)
}

# A server that move-ca has started is known by the address at which it listens.
teardown() {
    local number pid
    for number in 1 2 3; do
        pid=$(ss -Hltnp src "$CX_NETWORK.1$number:8443" | sed -n 's/.*"cx-ca",pid=\([0-9]*\).*/\1/p')
        [[ -z $pid ]] || kill "$pid" || true
    done
    end_daemons
    local-cluster down --timeout 5
}

# With signed orders, as on real hosts.
on() { local-cluster exec "$1" -- env -u CX_REMOTE "${@:2}"; }
url_of() { echo "https://$CX_NETWORK.1$1:8443"; }
keys() { find c -name 'ca.key*' | sort | xargs; }
finds_ca() { on "$1" cx-config sync >/dev/null && [[ $(on "$1" cx-config get ca_url --raw) == "$(url_of "$2")" ]]; }
renews() { on "$1" cx-ca refresh --force | jq -e '.certificates[0].renewed'; }
last_detail() { output=$(tail -n 1 <<<"$output" | jq -c .detail); }

# move_until PART WHEN: a move to node-2 that fails before or after this part on the old host.
move_until() {
    cat >remote <<END
#!/bin/bash
[[ \$* != *"--hand-over $1"* || $2 == after ]] || exit 69
local-cluster exec "\$@" || exit
[[ \$* != *"--hand-over $1"* ]] || exit 69
END
    chmod +x remote
    run ! on 2 env CX_REMOTE="$PWD/remote" caxton security move-ca --yes
}

@test "the CA moves to another host, and hosts, tokens and a workstation follow" {
    on 1 cx-ca issue --operator alice --role owner --output "$PWD/alice"
    CX_CONFIG=$PWD/alice/config.yaml cx-node status --all
    local-cluster kill node-3
    wait_until 30 eval 'on 2 cx-gossip members --status alive | jq -e ".count == 2"'

    run --separate-stderr on 2 caxton security move-ca --yes
    assert_success
    validate_schema --lines procedure-record
    last_detail
    assert_json '[.changed, .from, .ca_url, [.nodes[].ok]]' "[true,\"node-1\",\"$(url_of 2)\",[true,true,false]]"
    assert_equal "$(keys)" c/node-2/ca/ca.key
    run ! grep -rlF "$(sed -n 2p c/node-2/ca/ca.key)" c/node-1 c/node-2/{data,data-settings,log} --devices=skip
    wait_until 10 session_is_gone "$(pid_of ca)"
    run --separate-stderr on 1 cx-ca token create
    assert_error not_found

    curl --fail --silent --noproxy '*' --cacert alice/ca.crt "$(url_of 2)/ca.crt"
    assert_equal "$(on 2 cx-ca token create | jq -r .url)" "$(url_of 2)"
    renews 1
    local-cluster start node-3
    wait_until 20 finds_ca 3 2
    renews 3

    mkdir -p settings/secrets
    echo swordfish >settings/secrets/password
    CX_CONFIG=$PWD/alice/config.yaml run --separate-stderr cx-config apply settings
    assert_success
    [[ $stderr == *"the CA has moved"* ]]
}

@test "a dry run and a caller who is no owner change nothing; a kit does in place of an owner; an expired workstation finds the CA" {
    local before
    on 1 cx-ca issue --operator bob --role admin --output "$PWD/bob"
    on 1 cx-ca issue --operator carol --role admin --output "$PWD/carol"
    CX_CONFIG=$PWD/carol/config.yaml cx-node status --all
    on 1 cx-ca issue --operator carol --role admin --output "$PWD/carol" --validity 2s --force
    on 1 cx-backup keygen
    (umask 077 && echo "a long passphrase" >passphrase)
    on 1 cx-backup kit --output "$PWD/kit.age" --passphrase-file "$PWD/passphrase"
    before=$(keys && cat c/node-*/etc/config.yaml)

    run --separate-stderr on 2 caxton security move-ca --dry-run
    assert_success
    last_detail
    assert_json '[.changed, .from]' '[true,"node-1"]'
    mkdir bin
    ln -s /bin/false bin/ssh
    run --separate-stderr on 2 env PATH="$PWD/bin:$PATH" CX_CERT_DIR="$PWD/bob" caxton security move-ca --yes
    assert_equal "$status" 69
    run --separate-stderr on 1 env CX_SSH=false caxton security move-ca --yes node-2
    [[ $status == 69 && $stderr == *"on node-2: sudo caxton security move-ca"* ]]
    assert_equal "$(keys && cat c/node-*/etc/config.yaml)" "$before"

    on 2 env CX_CERT_DIR="$PWD/bob" caxton security move-ca --yes --kit "$PWD/kit.age" --passphrase-file "$PWD/passphrase"
    assert_equal "$(keys)" c/node-2/ca/ca.key
    # A tool such as Ansible runs the first host's bootstrap again.
    on 1 caxton bootstrap --seeds "$CX_NETWORK.11:7946,$CX_NETWORK.12:7946" --advertise-addr "$CX_NETWORK.11:7946"
    assert_equal "$(keys)" c/node-2/ca/ca.key
    wait_until 10 eval '! openssl x509 -in carol/operator.crt -checkend 0'
    CX_CONFIG=$PWD/carol/config.yaml cx-node status --all
}

# shellcheck disable=SC2016 # expanded at each run
@test "in three ways: the CA moves to this host, and to a named one" {
    local moved='c/node-TARGET/ca/ca.key TARGET TARGET TARGET'
    state() {
        { keys && for number in 1 2 3; do on "$number" cx-config get ca_url --raw; done; } |
            sed "s,$(url_of "$target"),TARGET,; s,node-$target,node-TARGET," | xargs
    }
    export target=2
    three_ways 'local-cluster exec $target -- env -u CX_REMOTE caxton security move-ca YES' state "$moved" target=3

    # This stands in for ssh and sudo, and gets NODE -- sudo -n COMMAND….
    printf '%s\n' '#!/bin/bash' 'exec local-cluster exec "$1" -- env -u CX_REMOTE -u CX_SSH "${@:5}"' | install /dev/stdin remote
    target=2
    three_ways 'local-cluster exec 1 -- env CX_SSH=false CX_REMOTE=$PWD/remote caxton security move-ca node-$target YES' state "$moved" target=3
}

@test "an interrupted move leaves no two CAs; the next run finishes it, and the old host can cancel it" {
    move_until stop after
    assert_equal "$(keys)" "${first#"$PWD/"}/ca.key.leaving"
    move_until delete before
    [[ $(keys) == *ca.key.leaving*ca.key.arriving && "$(keys) " != *"ca.key "* ]]

    # The copy on node-2 lacks what the CA does after the cancellation, and must not be used.
    on 1 caxton security move-ca --yes
    on 1 cx-ca issue --operator dave --role viewer --output "$PWD/dave"
    on 2 caxton security move-ca --yes
    assert_equal "$(keys)" c/node-2/ca/ca.key
    [[ $(on 2 cx-ca list) == *operator/dave* ]]

    on 3 caxton security move-ca --yes
    move_until delete after
    assert_equal "$(keys)" c/node-2/ca/ca.key.arriving
    on 2 caxton security move-ca --yes
    assert_equal "$(keys)" c/node-2/ca/ca.key
    on 2 cx-ca audit verify
    renews 3
    run --separate-stderr on 2 caxton security move-ca --yes
    last_detail
    assert_json .changed false
}

@test "a revocation is in the storage when revoke returns, and holds after the CA's directory is put back from an old copy" {
    mkdir -p settings/policies
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >settings/policies/backup.yaml
    on 1 cx-backup keygen
    on 1 cx-config apply settings
    cp -r "$first" copy
    on 1 cx-ca issue --operator eve --role owner --output "$PWD/eve"
    on 1 cx-ca issue --operator bob --role viewer --output "$PWD/bob"
    local-cluster stop node-1 settings # the follower stores lists, too

    run --separate-stderr on 1 cx-ca revoke --operator eve
    validate_schema cx-ca-revoke
    assert_json .stored true
    grep -rqF "$(sed -n 4p "$first/crl.pem")" storage
    mv storage away
    touch storage
    run --separate-stderr on 1 cx-ca revoke --operator bob
    assert_json .stored false
    [[ $status == 0 && $stderr == *"not in every storage"* ]]
    rm storage
    mv away storage
    local-cluster start node-1 settings
    run --separate-stderr on 1 caxton security distribute-crl
    validate_schema distribute-crl
    assert_json '[.ok, .stored]' '[true,true]'

    rm "$first"/{ca.db,audit.log,crl.pem}
    cp copy/{ca.db,audit.log} "$first"
    run --separate-stderr cx-ca renew --cert eve/operator.crt --key eve/operator.key --before-expiry 100d --url "$(url_of 1)"
    assert_error revoked
    on 2 cx-config sync
    run ! on 2 env CX_CERT_DIR="$PWD/eve" cx-config step node-2 -- true
    run ! on 2 env CX_CERT_DIR="$PWD/eve" cx-node status
}
