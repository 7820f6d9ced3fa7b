#!/usr/bin/env bats
# What the end of a rehearsal means, its page and its record. test/journeys/server-rehearsal-faults.bats has whole rehearsals.
# shellcheck disable=SC2016,SC2154 # scripts for recover; bats sets stderr
# bats file_tags=ci

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    printf '%s\n' "cluster: shop" "node_id: shop" "data_dir: $PWD/data" >config.yaml
    cp -rL "$CX_ROOT/libexec" .
    record=data-services/rehearsal.json
}

# in_recover [OPTION…] <SCRIPT: it has the functions of `recover --rehearse`.
in_recover() {
    {
        sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/recover"
        echo 'parse_options "$@" && read_options && option[node_id]=shop'
        cat
    } >libexec/inside
    CX_CONFIG=$PWD/config.yaml lib=$PWD/libexec/lib bash libexec/inside --rehearse "$@"
}

# rehearse SCRIPT [OPTION…]: the script says what has happened in the copy, in which one site has answered.
rehearse() {
    { cat - <(echo "$1") <<'END' && cat <<'END'; } | in_recover "${@:2}"
        kept=$PWD facts=$PWD/facts recovering=$PWD/progress rest_mode=back
        echo '{"running": [], "enabled": [], "containers": [], "inventory": {}}' >facts
        list_accepted_in_rehearsal | jq '{accepted: .}' >progress
        echo '{"hosts": [{"node_id": "shop"}]}' >"$scratch/survey.json"
        echo '{"checks": [], "sites": []}' >"$scratch/verdicts.json"
        echo '{"lent_bytes": 3e9}' >"$scratch/room.json"
        touch "$scratch"/{missing,copy.out,copy.errors,stopped}
        echo 1 >"$scratch/copy"
        in_copy() { :; }; has_copy_room() { :; }; name_outage() { :; }; read_log_of() { :; }; list_unmet_needs() { :; }; list_lacking_packages() { echo tool; }
        finish() {
            echo '{"lost": "cluster", "node_id": "shop", "restored": [], "next": [], "notes": ["see /var/lib/lost-host"],
                "sites": [{"site": "a", "verdict": "passed", "message": "", "worked": true}]}' | add_rehearsal | jq -c '{phase: "result", changed: null} + .' >>"$scratch/copy.out"
        }
END
        keep_evidence
        end_rehearsal
END
}

assert_result() { # FILTER VALUE
    output=$(jq -c 'del(.time, .run_id, .phase, .step, .status, .detail)' <<<"$output")
    validate_schema recover
    assert_json "$@"
}

broken='add_missing "unit app.service" "it ran on the lost host, and does not run here" "see /var/lib/lost-host"
    read_log_of() { echo "error: no way to postgres://app:secret@db"; }'

@test "verdict: what differs is named and recorded, a later lack of room does not clear it, and a good rehearsal does" {
    run -1 rehearse "$broken; finish"
    assert_result '[.verdict, .missing[].what, (tostring | test("lost.host"))]' '["differs","unit app.service",false]'
    assert_equal "$(stat -c %a "$record" "$(jq -r .log <<<"$output")" | xargs)" "644 600"
    assert_json '.missing[0].reason | test("no way to postgres")' true
    assert_regex "$(head -n 1 "$(jq -r .log <<<"$output")")" '^unit app.service: .*no way to postgres'
    assert_equal "$(grep -c 'unit app.service' "$record") $(grep -c secret "$record")" "1 0"

    run -69 rehearse "$broken; finish; has_copy_room() { false; }"
    assert_result '[.verdict, .missing, (.reason | test("room"))]' '["not tried",[],true]'
    assert_equal "$(jq -c '[.last.verdict, (.untried.reason | test("room"))]' "$record")" '["differs",true]'

    run -0 rehearse 'finish; has_copy_room() { false; }' --table
    assert_output --regexp '^.?Came back: .* 1 of 1 site answered, 3000 MB were lent[^'$'\n'']*$'
    assert_equal "$(jq -c '[.last.verdict, .last.sites, .untried]' "$record")" '["came back",{"answered":1,"asked":1},null]'
    assert_equal "$(ls data-services)" rehearsal.json
}

@test "verdict: a source or a registry that does not answer is not tried, and one that lacks the thing differs" {
    local package='add_missing packages why how; finish'
    echo "W: Failed to fetch http://vendor/InRelease  Could not connect to vendor:80" >packages.log
    run -69 rehearse "$broken; $package"
    echo "E: Failed to fetch http://vendor/Packages  404  Not Found" >packages.log
    run -1 rehearse "$package"
    assert_result '.missing[].what' "package tool"

    run -69 rehearse "$broken; add_missing 'image web' 'dial tcp 192.0.2.1:443: connect: no route to host' how; finish"
    run -1 rehearse "add_missing 'image web' 'manifest unknown' how; finish"
    assert_result '.missing[0].accept' null
}

@test "verdict: a step that fails differs, unless the storage is away, the disk is full, an answer is late, or nothing says why" {
    local step='echo "{\"step\": \"restore_data\", \"status\": \"failed\", \"detail\": \"bad\"}" >"$scratch/copy.out"'
    run -1 rehearse "$step"
    assert_result '.missing | map([.what, .reason, .accept])' '[["step restore_data","bad",null]]'
    run -69 rehearse "$step; name_outage() { echo away; }"
    assert_result .reason away
    run -69 rehearse "$step; echo 'write: No space left on device' >\"\$scratch/copy.errors\""
    run -69 rehearse "${step/bad/the CA at 127.0.0.1:8443: no answer within 1946ms}"
    run -69 rehearse :
    run -1 rehearse '(give_up permission "the kit does not open the backups") 2>"$scratch/copy.errors" || true'
    run -69 rehearse '(give_up unavailable "no answer") 2>"$scratch/copy.errors" || true'
}

@test "verdict: a spare host refuses a wrong node or kit, and does not try while the storage is away" {
    local plan='rm "$scratch/copy"; at_lowest_priority plan_room || true'
    run -66 rehearse "measure_for_bare_system() (give_up not_found 'no such node'); $plan" --kit kit.age
    assert_json .error.message "no such node"
    run -69 rehearse "measure_for_bare_system() (give_up unavailable 'no answer'); $plan" --kit kit.age
    assert_result '[.verdict, .reason]' '["not tried","no answer"]'
    run -77 rehearse '(give_up permission "the kit does not open the backups") 2>"$scratch/copy.errors" || true' --kit kit.age
}

@test "verdict: an accepted item is remembered until it works, and other backups leave the record alone" {
    run -1 rehearse "$broken; finish" --table
    assert_line --regexp "--rehearse --table --accept 'unit app.service'$"
    run -69 rehearse 'stop_rehearsal busy || true' --accept "unit app.service"
    run -0 rehearse "$broken; finish"
    assert_result '[.verdict, .accepted[].what]' '["came back","unit app.service"]'
    run -0 rehearse finish --at 2020-01-01
    assert_equal "$(jq -c .accepted "$record")" '["unit app.service"]'
    run -0 rehearse finish
    assert_equal "$(jq -c .accepted "$record")" '[]'
}
