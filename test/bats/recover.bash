# What recover.bats needs: a cluster with something to lose, and empty hosts. A host is a directory with an address.
# shellcheck shell=bash

# make_cluster COUNT: node-1 has the CA. Each node has an agent that counts its messages, and a service with one file.
make_cluster() {
    local number
    export CX_CLUSTER_DIR=$PWD/old CX_CLUSTER_BASE=$CX_NETWORK
    local-cluster up --nodes "$1" >/dev/null
    echo "ca_url: https://$CX_NETWORK.11:8443" | tee -a old/node-*/etc/config.yaml >/dev/null
    start_daemon ca cx-ca serve --config "$PWD/old/node-1/etc/config.yaml" --listen "$CX_NETWORK.11:8443"
    mkdir -p settings/{policies,services} storage
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >settings/policies/backup.yaml
    for ((number = 1; number <= $1; number++)); do
        mkdir -p "srv/shop-$number"
        echo "rows of $number" >"srv/shop-$number/rows"
        echo "{hosts: [node-$number], backup: {paths: [$PWD/srv/shop-$number]}}" >"settings/services/shop-$number.yaml"
    done
    wait_until 20 on old/node-1 cx-lock run ready -- true
    on old/node-1 cx-config apply settings >/dev/null
    for ((number = 1; number <= $1; number++)); do
        on "old/node-$number" follow-settings >/dev/null
    done
    (umask 077 && echo "a long passphrase" >passphrase)
}

make_kit() {
    on old/node-1 cx-backup kit --output kit.age --passphrase-file passphrase >/dev/null
}

# on HOST COMMAND…: as an owner: the one that a recovery has made there, else that of the first day.
on() {
    local owner=$PWD/$1/home/.config/caxton
    [[ -d $owner ]] || owner=$PWD/old/operator
    CX_CONFIG=$PWD/$1/etc/config.yaml CX_CERT_DIR=$owner "${@:2}"
}

add_agent() { # HOST NAME
    jq -n --arg id "$2" '{id: $id, command: ["/bin/sh", "-c", "while read -r line; do :; done"]}' | on "$1" cx-agents deploy - >/dev/null
    on "$1" cx-agents suspend "$2" >/dev/null
    on "$1" cx-queue send --to "$2" --content '"waiting"' >/dev/null
}

back_up() {
    local host
    for host; do
        wait_until 20 on "$host" cx-backup create --no-services --quiet
        wait_until 20 on "$host" cx-backup create --quiet --service "shop-${host##*-}"
    done
}

# lose HOST…: its processes are killed, and its disk is destroyed.
lose() {
    local host
    for host; do
        end_processes "$PWD/$host/"
        wait_until 20 has_no_processes "$PWD/$host/"
        rm -rf "$host" "srv/shop-${host##*-}"
    done
}

# end_processes DIRECTORY: kills the processes of this test whose configuration is in that directory.
end_processes() {
    # shellcheck disable=SC2046 # process ids
    kill -KILL $(pgrep -f -- "--config $1") 2>/dev/null || true
}

has_no_processes() {
    end_processes "$1"
    ! pgrep -f -- "--config $1"
}

# recover_words HOST NUMBER: sets words to the command for an empty host whose address ends with NUMBER.
recover_words() {
    local root=$PWD/$1
    mkdir -p "$root/home"
    words=(env "HOME=$root/home" "CX_CONFIG=$root/etc/config.yaml" caxton recover --kit kit.age --passphrase-file passphrase
        --advertise-addr "$CX_NETWORK.$2" --data-dir "$root/data" --cert-dir "$root/certs" --log-dir "$root/log" --run-dir "$root/run")
}

# recover_on HOST NUMBER [OPTION…]
recover_on() {
    local words
    recover_words "$1" "$2"
    "${words[@]}" "${@:3}" 3>&-
}

# assert_result FILTER EXPECTED: of the last record.
assert_result() {
    # shellcheck disable=SC2154 # `run` sets it
    assert_equal "$(jq -c "$1" <<<"${lines[-1]}")" "$2"
}

# assert_whole HOST COUNT: the host has its service's file and the settings, grants locks among COUNT nodes, and makes backups.
assert_whole() {
    assert_equal "$(<"srv/shop-${1##*-}/rows")" "rows of ${1##*-}"
    [[ -e $1/data-settings/current/policies/backup.yaml && ! -e $1/etc/config.yaml.recovering ]]
    wait_until 30 is_full_member "$@"
    wait_until 20 on "$1" cx-backup create --no-services --quiet
}

# assert_lost HOST NAMES: the status there calls exactly these nodes lost.
assert_lost() {
    assert_equal "$(on "$1" caxton status --json | jq -r '[.checks[] | select(.status == "critical" and (.message | contains("is lost and")))
        | .node_id] | unique | join(" ")')" "$2"
}

is_full_member() {
    on "$1" cx-lock run full -- cx-lock list | jq -e --argjson count "$2" '.leases[] | select(.name == "full").granted_by | length == $count'
}

# assert_refused DIRECTORY HOST: the node answers its owner, but not that certificate.
assert_refused() {
    ask_as "$(on "$2" printenv CX_CERT_DIR)" "$2"
    run ! ask_as "$1" "$2"
}

# ask_as DIRECTORY HOST: by curl, because the tools would refuse a revoked certificate themselves.
ask_as() {
    curl --silent --fail --insecure --noproxy '*' --max-time 20 --output /dev/null --cert "$1/operator.crt" --key "$1/operator.key" \
        "https://$(on "$2" cx-config get api_addr --raw)/api/v1/node"
}

# assert_no_secret_stays: no file of a host, and no scratch directory of this test, has the recovery identity.
assert_no_secret_stays() {
    local identity
    cx-backup kit open kit.age --passphrase-file passphrase --output opened >/dev/null
    identity=$(grep '^AGE-SECRET-KEY' opened/identity.txt)
    rm -r opened
    run ! grep -rlsF "$identity" new /dev/shm/cx-procedure-*
}
