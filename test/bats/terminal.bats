#!/usr/bin/env bats
# What the everyday words print on a terminal of 80 columns. Three real nodes; the tests build on each other.
# bats file_tags=long

load common

service=customer-portal-production-frankfurt-eu-central

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true CX_CLUSTER_DIR=$BATS_FILE_TMPDIR/cluster CX_CLUSTER_WATCH=yes
    cd "$BATS_FILE_TMPDIR" || return
    local-cluster up --nodes 3 --base "$CX_NETWORK" >started 3>&-
}

teardown_file() {
    local-cluster down --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    cd "$BATS_FILE_TMPDIR" || return
    eval "$(local-cluster env node-1)"
}

teardown() {
    end_daemons
}

# on_terminal COMMAND: sets output and lines to what a terminal shows at the end, and status.
on_terminal() {
    run bash -o pipefail -c 'SHELL=$BASH timeout 120 script -qec "stty cols $2; $1" /dev/null </dev/null |
        sed "s/\r$//; s/.*\r//; s/\x1b\[K//"' - "$1" "${width:-80}" 3>&-
}

# shows REGEX WORDS: `caxton WORDS` fits, has no JSON, and says REGEX. Only an id or token that has a line to itself may be wider.
shows() {
    on_terminal "caxton $2"
    printf '$ caxton %s\n%s\n' "$2" "$output"
    said=$(tr -s ' \n' ' ' <<<"$output")
    (($(grep '[ /]' <<<"$output" | LC_ALL=C.UTF-8 wc -L) <= ${width:-80})) || fail "too wide" || return
    refute_output --regexp '[{]"|\b(null|boot_id|VERIFIED)\b|changed:? +(yes|no|true|false)|_(at|ms|bytes|seconds):' || return
    assert_regex "$said" "$1"
}

said_once() {
    assert_equal "$(grep -oF -- "$1" <<<"$said" | wc -l)" 1
}

@test "hosts, settings and certificates" {
    mkdir data
    echo order >data/orders
    echo "backup: {destinations: [{type: local, path: $PWD/storage}]}" >backup.yaml
    echo 'alerts: {actions: {page_oncall: {type: exec, command: [/bin/cat]}},
        critical: [{name: node_down, condition: node_unreachable > 1s, action: page_oncall}]}' >alerts.yaml
    cat >service.yaml <<END
hosts: [node-1]
user: $(id -un)
checks: {page: {exec: [/bin/sh, -c, "echo the database of the portal does not answer, and has not for some time; exit 2"]}}
backup: {paths: [$PWD/data]}
jobs: {import: {schedule: "30 2 1 1 *", run: [/bin/echo, imported]}}
END
    shows 'version 1.* node-3 applied' 'edit backup --from backup.yaml'
    shows 'version 2' 'edit alerts --from alerts.yaml'
    shows 'version 3' "edit services/$service --from service.yaml"
    shows 'version 3, by' 'config status'
    shows "services/$service.yaml" 'config history'
    shows 'is valid' 'config check'
    shows 'node-3 [0-9.]+:7946 alive' 'cluster members'
    width=40 shows 'node-3 .*since: ' 'cluster members'
    shows 'node-1 is active: version' 'node status'
    shows "$service node-1" 'config services'
    shows 'sees 3 of 3' 'cluster status'
    shows 'node-1 is active' 'maintenance mode status'
    shows "$(caxton security list | jq -r '.certificates[0].serial')" 'security list'
    shows 'valid until' 'security issue --operator alice --role viewer --output alice'
    shows 'as viewer' 'security show alice/operator.crt'
    shows 'valid until .* cxj1\.[^ ]+ $' "security token create --url https://$CX_NETWORK.11:8443"
}

@test "backups, the kit and a restore" {
    local id
    echo "a long passphrase for the kit" >passphrase
    chmod 600 passphrase
    shows 'keys' 'backup keygen'
    shows "Saved $service as" 'backup run'
    shows "Saved $service as .* files, " "backup create --service $service"
    id=$(caxton backup list --name "$service" | jq -r '.backups[-1].id')
    shows "$id" "backup list --name $service"
    shows '^No backup was due\. To make one anyway: sudo caxton backup create *$' 'backup run'
    shows "up to date.* ok $service: 2 backups" 'backup status --all-names'
    shows 'recovery kit of this' 'backup kit --output kit.age --passphrase-file passphrase'
    shows 'is intact' 'backup verify'
    shows "Restored .*$id" "restore $id --service $service --target restored"
    shows 'write --path before it' "restore $PWD/data/orders"
    shows 'Not restored: certificates' 'restore --latest --dry-run'
    said_once certificates:
    shows orders "backup ls --name $service"
    shows 'Nothing is removed' 'backup prune'
    find storage -name '*.zst*' -exec truncate -s 100 {} +
    shows 'is DAMAGED' 'backup verify'
    assert_failure 1
}

@test "jobs, agents and messages" {
    shows "$service.import .*-01-01 " jobs
    shows 'imported' "jobs start $service.import"
    shows "$(caxton runs "$service" | jq -r '.runs[0].id') " runs
    shows ': ok .*output: imported' "runs show $(caxton runs "$service.import" | jq -r '.runs[0].id')"
    shows 'is paused' "jobs pause $service.import"
    jq -n --arg id "$service" '{$id, command: ["/bin/cat"], protocol: "lines"}' >agent.json
    shows "The agent $service is" 'agents deploy agent.json'
    shows 'is done.* hello' "queue send --to $service --wait 30s --content '\"hello\"'"
    shows "$service node-. running" 'agents list --all'
    shows '1 done' "agents show $service"
    shows "$service" 'queue stats'
    shows "$service" 'messages list'
}

@test "--json is one line, also on a terminal" {
    on_terminal "caxton service log $service --all --json 2>/dev/null"
    assert_equal "${#lines[@]}" 1
    assert_equal "$(jq -r .service <<<"$output")" "$service"
    ((${#output} > 80))
}

@test "an error stands once, in words, also that of a step" {
    shows "$service-2" "agents show $service-2"
    shows 'not a file of the settings' "edit $service"
    shows 'Options of every' 'bootstrap --help'
    shows 'Options of every' 'restore --help'
    shows 'planned .*Dry run' 'remove-node node-2 --dry-run'
    shows 'ok .*node-2.* Done' 'maintenance mode enter node-2 --force --yes'
    caxton drain exit node-2 >back
    cat >small <<END
source "$(caxton --library)/procedure.bash"
look() { tool cx-config get cluster --config /no/$service.yaml; }
parse_options && begin_run small '{}'
run_step a look $service
END
    on_terminal 'bash -e small'
    said=$output
    said_once "/no/$service.yaml"
    assert_line "FAILED   $service: look"
    refute_output --partial '{'
}

@test "alerts, and a runbook whose host is gone" {
    shows 'test .*page_oncall' 'alerts test page_oncall'
    shows 'reached page_oncall' 'alerts test'
    shows 'did you mean high_cpu_usage' 'silence cpu_usage'
    shows 'does not answer' 'health run-checks --once --here'
    local-cluster kill node-3 >killed
    wait_until 120 eval 'caxton alerts | jq -e "any(.alerts[]; .name == \"node_down\" and .state == \"firing\")"'
    shows 'Firing.* node_down node-3' alerts
    shows 'node-3' status
    shows 'node_down' 'alerts --history 1h'
    shows 'node-2 cert_expiry' 'status --full'
    shows 'node_down of node-3 is taken by' 'ack node_down node-3'
    shows 'is silent until' "silence service_down --subject $service --for 1h --reason moving"
    shows 'has ended' "$(grep -o 'unsilence .*' <<<"$output")"
    CX_REMOTE=false shows 'cause .*the incident is not over' 'runbook node-failure node-3 --yes'
    assert_failure 1
    said_once 'node-3 is failed in the cluster'
    shows 'the incident is over' 'runbook node-failure node-3 --yes'
}

@test "a command in a script's message can be pasted, however long it is" {
    local command="caxton silence $service --reason 'it moves, and  takes $service' --for 1h"
    export TEXT="the service $service is down: caxton runbook service-down shop, or else $command"
    on_terminal 'source "$(caxton --library)/core/terminal.bash"; fit <<<"$TEXT"'
    assert_line --partial 'caxton runbook service-down shop,'
    (($(wc -L <<<"$output") <= 80))
    assert_equal "$(bash -c "printf '<%s>' ${output#*or else$'\n'}")" "$(bash -c "printf '<%s>' $command")"
}

@test "the descriptions that discover shows fit, and keep their meaning" {
    local file
    for file in "$CX_ROOT"/share/services/*.yaml; do
        jq -Rr -f "$CX_ROOT/libexec/lib/jq/fitted_yaml.jq" "$file" >"fitted-${file##*/}"
    done
    (($(cat fitted-* | wc -L) <= 80))
    /usr/bin/python3 -c 'import os, sys, yaml
for path in sys.argv[1:]:
    assert yaml.safe_load(open(path)) == yaml.safe_load(open("fitted-" + os.path.basename(path))), path' "$CX_ROOT"/share/services/*.yaml
}

@test "each view belongs to a command, and names only fields that a schema has" {
    local views program command
    views=$(sed -n '/^= /,$p' "$CX_ROOT/lib/cli/views.txt")
    while read -r _ program command; do
        [[ -e $CX_ROOT/share/schemas/$program-${command// /-}.json ]] || fail "$program $command"
    done < <(grep '^= ' <<<"$views")
    run comm -23 <(grep -oE '[{][a-z_.0-9]+|\[[^]=]+|^(each|table) [a-z_.]+' <<<"$views" | sed -E 's/^(each|table)//' | grep -oE '\w+' | sort -u) \
        <(grep -ohE '"\w+":' "$CX_ROOT"/share/schemas/*.json | tr -d '":' | sort -u)
    assert_output ""
}
