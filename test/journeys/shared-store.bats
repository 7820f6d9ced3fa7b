#!/usr/bin/env bats
# What doc/agents/shared-store.md promises. node-1 has the CA, node-2 begins as the primary, and node-3 as the standby.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

PAGE=doc/agents/shared-store.md

setup_file() {
    begin_journey 3
    make_cluster 3
    set_up_store >&2
}

# type_block NAME HEADING [NUMBER]: in a shell that began with the page's first block. $SERVERS: the primary and the standby.
type_block() {
    local start
    start=$(block $PAGE "Set it up" | sed "s/^primary=.*/${SERVERS:-primary=10.0.0.2 standby=10.0.0.3}/; s/node-1, node-2/node-2, node-3/")
    as_user "$1" "$start"$'\n'"$(block $PAGE "${@:2}")" >&2
}

stores_are() {
    local name
    for name in "${@:2}"; do
        [[ $(on "$name" cx-node status --json | jq -r .store.state) == "$1" ]] || return
    done
}

# ledger: the jobs that the agent has done, on whichever host.
ledger() {
    cat "$MACHINES"/node-*/srv/jobs/ledger 2>/dev/null | sort | paste -sd' '
}

ledger_is() {
    [[ $(ledger) == "$1" ]]
}

send_job() {
    as_user node-1 "cx-queue send --to jobs --text $1 --id $1 --timeout 60s ${2-}"
}

has_standby() {
    [[ $(on "$1" runuser -u postgres -- psql -p 5433 -Atc 'SELECT sync_state FROM pg_stat_replication') == sync ]]
}

restart_standby() {
    on node-2 bash -c 'pg_ctlcluster "$(ls /usr/lib/postgresql)" cx restart'
}

set_up_store() {
    local name
    for name in node-{2,3}; do
        on "$name" systemctl enable --quiet postgresql # as after apt install
        type_block "$name" "Set it up" 2
    done
    type_block node-1 "Set it up" 3
    for name in node-{2,3}; do
        cp -p "$MACHINES"/node-1/home/ops/{cx.password,replica.password,token} "$MACHINES/$name/home/ops/"
        type_block "$name" "Set it up" 4
    done
    type_block node-2 "Set it up" 5
    type_block node-3 "The standby" 1
    type_block node-2 "The standby" 2
    for name in node-{1,2,3}; do
        type_block "$name" "The nodes"
    done

    wait_until 60 stores_are 'on two hosts' node-{1,2,3}
    has_standby node-2
}

@test "shared store: messages outlive the host that has accepted them, which was also the primary" {
    local name
    for name in node-{1,2,3}; do
        on "$name" install -d -m 777 /srv/jobs
    done
    as_user node-1 'cx-agents deploy - --wait 60s && cx-agents suspend jobs --all' <<'END'
{"id": "jobs", "command": ["tee", "-a", "/srv/jobs/ledger"], "protocol": "lines", "placement": "any", "write": ["/srv/jobs"]}
END
    send_job a '--node node-2'
    send_job b '--node node-2'

    power_off node-2
    type_block node-3 "The primary is lost"
    wait_until 60 stores_are 'on one disk' node-{1,3}
    wait_until 90 as_user node-1 'cx-agents resume jobs --node node-1 || cx-agents resume jobs --node node-3'

    wait_until 90 ledger_is 'a b'
}

@test "shared store: the old primary boots again, and every node that starts finds the new one" {
    local name
    power_on node-2
    wait_until 60 on node-2 pg_isready -p 5433
    for name in node-{1,3}; do
        on "$name" systemctl restart caxton
    done

    wait_until 90 stores_are 'on one disk' node-{1,2,3}
    send_job c
    wait_until 90 ledger_is 'a b c'

    SERVERS='primary=10.0.0.3 standby=10.0.0.2'
    type_block node-2 "The standby" 1
    type_block node-3 "The standby" 2
    wait_until 60 stores_are 'on two hosts' node-{1,2,3}
}

@test "shared store: after a new CA the standby starts again, and messages are done" {
    as_user node-1 'sudo caxton security rotate-ca --yes' >&2

    restart_standby
    on node-1 systemctl restart caxton

    wait_until 60 has_standby node-3
    wait_until 60 stores_are 'on two hosts' node-{1,2,3}
    send_job d
    wait_until 90 ledger_is 'a b c d'
}

@test "shared store: nodes and the standby refuse a server whose certificate is revoked" {
    as_user node-1 'sudo cx-ca revoke --service store --reason key_compromise && sudo caxton security distribute-crl'
    is_refused() { on "$1" cx-node status --json | jq -e '.store | .state == "away" and (.problem | contains("revoked"))'; }

    wait_until 60 is_refused node-3
    on node-1 systemctl restart caxton
    wait_until 60 is_refused node-1

    on node-2 systemctl start caxton-certificates || true # it can't renew what is revoked
    restart_standby
    wait_until 60 on node-2 bash -c 'grep "certificate verify failed" /var/log/postgresql/*-cx.log'
}
