#!/usr/bin/env bats
# chaos: one short run of test/chaos, with a local-cluster of its own. The long ones: scripts/test chaos.
# bats file_tags=long

load common

@test "the judge of chaos finds each promise broken, and no other" {
    run "$CX_ROOT/test/chaos/test_judge.py"
    assert_success
}

@test "the faults that chaos must catch still fit the sources" {
    run "$CX_ROOT/test/chaos/catch" --check
    assert_success
}

@test "five nodes under load and some seconds of faults keep all promises" {
    need_right network
    run "$CX_ROOT/test/chaos/chaos" --seed 12 --seconds 15
    assert_success
}
