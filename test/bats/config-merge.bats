#!/usr/bin/env bats
# cx-config merge, on which `caxton edit --merge` and `caxton setup` rest.
# bats file_tags=default

load common

# merge BASE ADDITION: sets output.
merge() {
    printf %s "$1" >"$BATS_TEST_TMPDIR/base"
    run --separate-stderr cx-config merge "$BATS_TEST_TMPDIR/base" - --json <<<"$2"
}

@test "merge: maps merge, other values replace, and comments stay, also with CRLF and a BOM" {
    local base='# The shop.
hosts: [a]
checks:   # what is watched
    # The front page.
    page: {http: "http://x/", status: [200]}
    data:
      exec: |
        # no comment
        true

# Every night.
backup:
  # paths: []
# The end.
' addition='hosts:
- b
checks:
  page: {interval: 5m}
  # New.
  port: {tcp: "x:1"}  # why
backup: {paths: ["/a b", "1", "true"]}' expected='# The shop.
hosts:
- b
checks:   # what is watched
    # The front page.
    page:
      http: "http://x/"
      status: [200]
      interval: "5m"
    data:
      exec: |
        # no comment
        true
    # New.
    port: {tcp: "x:1"}  # why

# Every night.
backup:
  # paths: []
  paths: ["/a b", "1", "true"]
# The end.'
    merge "$base" "$addition"
    validate_schema cx-config-merge
    assert_equal "$(jq -r .text <<<"$output")" "$expected"
    merge $'\xEF\xBB\xBF'"${base//$'\n'/$'\r\n'}" $'\xEF\xBB\xBF'"${addition//$'\n'/$'\r\n'}"
    assert_equal "$(jq -r .text <<<"$output")" "$expected"
    merge "$base" 'checks: {page: {status: [200]}}'
    assert_equal "$(jq -r .text <<<"$output")" "${base%$'\n'}"
}

@test "merge: null removes a key, a receiver is replaced whole, and rare layouts keep their values" {
    merge '{"a": {"b": 1}, "c": 2}' $'a: {b: null}\nc:\nd: {e: null, f: 1}'
    assert_json .values '{"a":{},"c":2,"d":{"f":1}}'
    merge 'actions: {x: {type: ntfy, url: u}, y: {type: log}}' 'actions: {x: {type: slack}, y: {retries: 1}}'
    assert_json .values.actions '{"x":{"type":"slack"},"y":{"type":"log","retries":1}}'
    merge $'---\n? a\n: |+\n  x\n\n...\n' $'---\nb: 1'
    assert_json .values '{"a":"x\n\n","b":1}'
    merge '' 'b: 1'
    assert_json .values '{"b":1}'
}

@test "merge: an addition without keys or with a mistake is refused" {
    merge 'a: 1' ''
    assert_failure 65
    merge 'a: 1' '[b]'
    assert_failure 65
    merge 'a: 1' $'b: 1\nb: 2'
    assert_failure 78
}
