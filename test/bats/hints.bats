#!/usr/bin/env bats
# The commands that hints and remarks name.

load common

@test "hints: every command and option that a message names exists" {
    run "$CX_ROOT/test/hints.py" "$CX_ROOT"
    assert_success
    ((${output%% *} > 100))
}

@test "hints: a command or an option that does not exist is found" {
    mkdir -p "$BATS_TEST_TMPDIR"/{tools,libexec}
    echo 'cx_hint(err, "run cx-ca revoke --node " "%s, or cx-ca forget it", id);' >"$BATS_TEST_TMPDIR/tools/a.c"
    echo 'give_up usage "no" "caxton remove-node NODE --now"' >"$BATS_TEST_TMPDIR/libexec/a"
    run "$CX_ROOT/test/hints.py" "$BATS_TEST_TMPDIR"
    assert_failure 1
    assert_line "3 commands, 3 faults"
}

@test "hints: the line for a host without the CA's key gives it its certificate and its configuration" {
    local hint
    cd "$BATS_TEST_TMPDIR"
    cx-ca init --cluster prod --ca-dir seed >/dev/null
    mkdir new bin
    cp seed/ca.crt new
    # shellcheck disable=SC2016 # expanded there
    printf '%s\n' '#!/bin/sh' 'shift; exec "$@" --ca-dir seed --config /dev/null' >bin/ssh
    chmod +x bin/ssh
    export CX_CONFIG=$PWD/new/config.yaml
    run --separate-stderr caxton security gen-cert --node-id node-2 --ca-cert new/ca.crt --ca-key new/ca.key --output new/certs
    assert_error not_found

    # The directories are moved into the test's.
    hint=$(jq -r '.error.hint | sub(".*: "; "")' <<<"$stderr" |
        sed -E 's,cx-join [a-z]+,& --cert-dir new/certs --data-dir new/data --log-dir new/log --run-dir new/run,g')
    PATH=$PWD/bin:$PATH bash -o pipefail -ec "$hint"
    openssl verify -CAfile seed/ca.crt new/certs/node.crt
    run --separate-stderr cx-config show
    assert_json '[.cluster, .node_id]' '["prod","node-2"]'
}
