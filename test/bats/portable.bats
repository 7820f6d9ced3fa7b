#!/usr/bin/env bats
# Data that passes through jq and awk arrives whole, with the versions of Debian 12 as with later ones.
# shellcheck disable=SC2016 # programs for jq and sh

load common

# script_jq ARGUMENT…: jq as the scripts call it.
script_jq() {
    bash -euc 'source "$0/libexec/common.sh"; jq "$@"' "$CX_ROOT" "$@"
}

@test "jq: no answer is not a yes, a date has no summer time, and a word with a dash is data" {
    run -4 script_jq -e .ok </dev/null
    run -4 script_jq -r -ce .ok <<<""
    run -1 script_jq -e .ok <<<'{"ok": false}'
    run -0 script_jq -er .ok <<<'{"ok": "a.1"}'
    assert_output a.1
    run -0 script_jq --arg option -e . </dev/null

    TZ=CET-1CEST run -0 script_jq -n '"2026-07-01T00:00:00Z" | fromdate'
    assert_output 1782864000

    run -0 script_jq -nc --arg first --args '[$first] + $ARGS.positional' --args -n "" -- --arg
    assert_output '["--args","-n","","--","--arg"]'
    run -3 bash -euc 'source "$0/libexec/common.sh"; trap "jq -n 1; echo after" EXIT; exit 3' "$CX_ROOT"
    assert_output $'1\nafter'
}

# bats test_tags=long
@test "rolling-run: the host gets the bytes that were typed, to the last word" {
    local words=('a b' '' $'two\nlines\n' --help --dry-run -- -n --args '$x' '~' '*' 1.10 $'\xe4\xff' "$(printf 'ä%.0s' {1..5000})" last '')
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
    local-cluster up --nodes 1 >/dev/null
    eval "$(local-cluster env node-1)"
    mkdir -p "$CX_CLUSTER_DIR/node-1/etc/services"
    echo "user: $(id -un)" >"$CX_CLUSTER_DIR/node-1/etc/services/shop.yaml"

    caxton rolling-run --yes --service shop -- touch "$BATS_TEST_TMPDIR"/{first,last}
    caxton rolling-run --yes --service shop -- sh -c 'printf "%s\0" "$@" >"$0"' "$BATS_TEST_TMPDIR/words" "${words[@]}"

    [[ -e $BATS_TEST_TMPDIR/last ]]
    cmp "$BATS_TEST_TMPDIR/words" <(printf '%s\0' "${words[@]}")
}

teardown() {
    [[ -z ${CX_CLUSTER_DIR-} ]] || local-cluster down --timeout 5
}
