#!/usr/bin/env bats
# A recovery and a takeover ask the sshd of a host that seems lost. That sshd is real, and a directory stands in for the backup.
# shellcheck disable=SC2016,SC2154 # scripts for another shell; variables of sshd.bash

load common
load sshd

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    start_sshd
    jq -n '{hosts: [{node_id: ("web", "db"), backups: [{name: "rest-of-host", opens: true, id: "1", repo: "r", trusted_key: "k"}]}]}' >survey.json
    mkdir web db
    echo '{"addresses": []}' | tee web/host.json >db/host.json
}

# save_host NODE KEY: its backup has that host key, and the address and port of the test's sshd.
save_host() {
    cp "$2" "$1/ssh_host_ed25519_key.pub"
    jq -n --arg address "$sshd_host" --arg port "$sshd_port" '{addresses: [{$address, is_own: true}], inventory: {sshd: {$port}}}' >"$1/host.json"
}

# refuse COMMAND [OPTION…]: web is the lost host. For a recovery, db does not answer either.
refuse() {
    sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/$1" - >inside <<'END'
        parse_options "$@"
        cx-backup() { [[ $* =~ --node-id\ ([a-z]+) ]] && cat "${BASH_REMATCH[1]}/${3##*/}"; }
        kit_value() { :; }
        is_own_address() { [[ -n $IS_OWN ]]; }
        list_ssh_ports() { echo "$PORT"; }
        list_members() { echo "{\"members\": [{\"node_id\": \"web\", \"addr\": \"$HOST:7946\"}]}"; }
        [[ ! -e survey.json ]] || cp survey.json "$scratch"
        echo '{"lost": "cluster", "others": ["db"]}' >"$scratch/recovery.json"
        option[node_id]=web lost=(web)
        [[ -z ${ASKS_EARLY-} ]] || ask_only_host
        refuse_living_hosts
END
    IS_OWN=${IS_OWN-} HOST=$sshd_host PORT=$sshd_port CX_CONFIG=$PWD/config.yaml lib=$CX_ROOT/libexec/lib bash inside --yes "${@:2}"
}

@test "alive: nobody takes over from a host whose sshd has the old keys, except with --force, and a stranger stops nobody" {
    local command
    for command in recover take-over; do
        save_host web sshd/ed25519.pub
        run -73 refuse "$command"
        assert_output --partial "$sshd_host"
        refuse "$command" --force
        IS_OWN=yes refuse "$command"
        save_host web sshd/key.pub
        refuse "$command"
    done
    save_host db sshd/ed25519.pub
    run -73 refuse recover
    refuse recover --rehearse
}

@test "alive: the only host is asked early, with the same results" {
    jq '.hosts |= .[:1]' survey.json >one.json
    mv one.json survey.json
    save_host web sshd/ed25519.pub
    ASKS_EARLY=yes run -73 refuse recover
    ASKS_EARLY=yes refuse recover --rehearse
    save_host web sshd/key.pub
    ASKS_EARLY=yes refuse recover
}

@test "alive: behind a firewall for ssh, another port of the host counts, unless a stranger's sshd has the address" {
    local web_port
    web_port=$(free_port)
    start_daemon web socat "TCP-LISTEN:$web_port,bind=$sshd_host,fork,reuseaddr" /dev/null
    wait_until 10 bash -c ': <"/dev/tcp/$0/$1"' "$sshd_host" "$web_port"
    save_host web sshd/key.pub
    jq --arg port "$web_port/tcp" '.inventory.port[$port] = "public nginx.service"' web/host.json >changed && mv changed web/host.json
    refuse recover
    stop_daemon sshd
    run -73 refuse recover
    assert_output --partial "port $web_port"
    stop_daemon web
    refuse recover
}

@test "alive: where the keys are not known, any sshd at the lost host's address counts, and a silent address does not" {
    rm survey.json
    run -73 refuse take-over
    jq -n --arg address "$sshd_host:7946" '{hosts: [{node_id: "db", backups: [], advertise_addr: $address}]}' >survey.json
    refuse recover
    sed -i 's/"db"/"web"/' survey.json
    run -73 refuse recover
    stop_daemon sshd
    refuse recover
    refuse take-over
}
