#!/usr/bin/env bats
# The reference pages of doc say what the programs do. scripts/reference writes them.
# bats file_tags=default

load common
load fake
load node

@test "the reference pages are up to date, with exactly the keys and checks that the parsers accept" {
    "$CX_ROOT/scripts/reference" --check
}

@test "a key of a spec that only the node or only the reference has fails, and so does a stale page" {
    local source=$BATS_TEST_TMPDIR/reference
    cp -R "$CX_ROOT/share/man/reference" "$source"
    echo '{{spec_keys}}' >"$source/configuration.in"
    sed -i 's/^  workers:/  copies:/' "$source/keys.yaml"
    echo '| a new limit | {{size CX_CONF_KEY_MAX}} |' >>"$source/limits.in"

    run -1 "$CX_ROOT/scripts/reference" --check --from "$source" configuration
    assert_output --partial 'workers is accepted, but not described; copies is described, but not accepted'
    run -1 "$CX_ROOT/scripts/reference" --check --from "$source" limits
    assert_output --partial 'doc/reference/limits.md is stale'
}

@test "a node accepts each key of an agent's spec in the reference, and has the defaults that it states" {
    local spec
    make_pki
    write_node 1
    start_node 1
    # shellcheck disable=SC2016 # the backquotes are Markdown
    spec=$(sed -n '/^## Agent specs/,$p' "$CX_ROOT/doc/reference/configuration.md" | jq -Rnc '
        reduce (inputs | capture("^[|] `(?<key>[a-z_.]+)` [|][^|]*[|] `(?<default>[^`]*)` [|]")) as $row ({command: ["echo"]};
            setpath($row.key | split("."); $row.default | if test("^[a-z]|[sh]$") and . != "false" then . else fromjson end))')
    run jq '[.[], .limits[]] | length > 15' <<<"$spec"
    assert_output true

    run api adam PUT /api/v1/agents/echo --data-binary '{"command":["echo"]}'
    assert_json .changed true
    run api adam PUT /api/v1/agents/echo --data-binary "$(jq -c 'del(.retry)' <<<"$spec")"
    assert_json .changed false
    api adam PUT /api/v1/agents/echo --data-binary '{"command":["echo"],"retry":{}}'
    run api adam PUT /api/v1/agents/echo --data-binary "$spec"
    assert_json .changed false
}

@test "a finding about an unknown key or word lists the known ones, and keys --details has the ranges" {
    echo 'maintenance: {goals: {cost: 1}, schedule: {weekday: someday}}' >"$BATS_TEST_TMPDIR/maintenance.yaml"
    run -1 cx-config check "$BATS_TEST_TMPDIR/maintenance.yaml"
    assert_json '[.errors[0].known, (.errors[1].known | length)]' '[["rpo","rto"],7]'
    validate_schema cx-config-check

    run -0 cx-config keys --details
    assert_json '.keys[] | select(.key == "drain_timeout") | [.min, .max, .reloads]' '["0s","1d",true]'
    validate_schema cx-config-keys
}

@test "keys POLICY lists each key with its default and range, and refuses an unknown policy" {
    local name
    for name in upgrade health alerts maintenance service backup; do
        run -0 cx-config keys "$name"
        validate_schema cx-config-keys
    done
    assert_json '.keys[] | select(.key == "destinations[].port") | [.default, .min, .max, .only]' '[22,1,65535,"sftp"]'
    assert_json '.keys[] | select(.key == "schedule.KIND.retention") | [.default, .except.incremental_backup.default]' '["30d","7d"]'
    run -64 cx-config keys backups
}

@test "the tables of checks and keys have only their main columns" {
    run -0 cx-config health-checks --table
    assert_line --regexp '^NAME +HEALTHY +CRITICAL +COMMAND$'
    run -0 cx-config keys alerts --table
    assert_line --regexp '^KEY +DEFAULT +HELP$'
    run -0 cx-config keys alerts --table --details
    assert_line --regexp '^KEY .* CHOICES'
}
