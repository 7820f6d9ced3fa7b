#!/usr/bin/env bats
# The commands that hints and remarks name.
# bats file_tags=default

load common

# bats test_tags=ci
@test "hints: every command and option that a message or a guide names exists, as words of caxton" {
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

@test "hints: a tool's command in a hint or a guide is found, and so is a wrong option of a word" {
    cd "$BATS_TEST_TMPDIR"
    mkdir tools doc
    echo '.command = "sudo cx-backup " "kit"' >tools/rows.h
    printf '%s\n' '# Manual' '## Guides' '[a](a.md)' '## Reference' '[b](b.md)' >doc/README.md
    # shellcheck disable=SC2016 # Markdown
    printf '%s\n' '`cx-health alerts`' '```sh' 'sudo caxton restore --newest' 'caxton alerts --active' '```' | tee doc/a.md >doc/b.md
    run -1 "$CX_ROOT/test/hints.py" .
    assert_line "tools/rows.h: cx-backup kit: use its caxton words"
    assert_line "doc/a.md: cx-health alerts: use its caxton words"
    assert_line "4 commands, 3 faults"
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
        sed -E 's,caxton join [a-z]+,& --cert-dir new/certs --data-dir new/data --log-dir new/log --run-dir new/run,g')
    PATH=$PWD/bin:$PATH bash -o pipefail -ec "$hint"
    openssl verify -CAfile seed/ca.crt new/certs/node.crt
    run --separate-stderr cx-config show
    assert_json '[.cluster, .node_id]' '["prod","node-2"]'
}
