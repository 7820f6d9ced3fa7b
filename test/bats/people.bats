#!/usr/bin/env bats
# The ends of the certificates of people and other machines.
# bats file_tags=default

bats_require_minimum_version 1.5.0

load common

@test "list --watched has each certificate that somebody must renew, and none that is replaced, revoked, brief or long over" {
    need faketime
    cd "$BATS_TEST_TMPDIR"
    at() { faketime -f "+$1d" cx-ca "${@:2}" --ca-dir ca; }
    watched() { at "$1" list --watched | jq -r '[.certificates[] | "\(.name):\(.days_left | round)"] | join(" ")'; }
    at 0 init
    at 0 issue --node-id node-1 --output node
    at 0 issue --operator kit --role owner --validity 1d --output kit
    at 0 issue --operator eve --role operator --output eve
    at 1 issue --service shop --output here
    at 2 issue --service shop --output there
    at 3 issue --operator metrics --role viewer --output metrics
    assert_equal "$(watched 3)" "eve:87 shop:88 shop:89 metrics:90"

    at 70 refresh --dir here
    at 71 issue --operator metrics --role viewer --output new-key
    at 71 revoke --operator eve
    assert_equal "$(watched 95)" "shop:-3 shop:65 metrics:66"
    assert_equal "$(watched 100)" "shop:60 metrics:61"
}
