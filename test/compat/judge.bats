#!/usr/bin/env bats
# The judge of the stage old-tests: one that passes by mistake would hide a broken promise.

load compat

# judge VERSION LINE…: prints how many failures the judge finds in these lines of bats.
judge() {
    printf '%s\n' 'security: a reason' '    0.3.0 ca: issue: listed' 'whim: no reason' '    0.2.0 ca: other' \
        'corrected: a reason (depends on the load)' '    0.1.0 ca: busy' >"$BATS_TEST_TMPDIR/list"
    printf '%s\n' "${@:2}" | awk -v version="$1" -v file=ca -f "$CX_ROOT/test/compat/old-tests.awk" "$BATS_TEST_TMPDIR/list" - | grep -c '^not ok'
}

@test "old-tests: exactly the tests that are listed with a reason must fail, and all must run" {
    assert_equal "$(judge 0.3.0 1..2 'not ok 1 issue: listed' 'ok 2 other')" 0
    assert_equal "$(judge 0.3.0 1..1 'ok 1 issue: listed # skip no root')" 0
    assert_equal "$(judge 0.3.0 1..2 'not ok 1 issue: listed' 'not ok 2 other')" 1
    assert_equal "$(judge 0.3.0 1..2 'not ok 1 issue: listed # timeout after 600s' 'not ok 2 other # timeout after 600s')" 1
    assert_equal "$(judge 0.3.0 1..1 'ok 1 issue: listed')" 1
    assert_equal "$(judge 0.3.0 1..1 'ok 1 other')" 1
    assert_equal "$(judge 0.3.0 1..2 'not ok 1 issue: listed')" 1
    assert_equal "$(judge 0.2.0 1..2 'not ok 1 issue: listed' 'not ok 2 other')" 2
    assert_equal "$(judge 0.1.0 1..1 'ok 1 busy') $(judge 0.1.0 1..1 'not ok 1 busy') $(judge 0.1.0 1..1 'ok 1 other')" "0 0 1"
}
