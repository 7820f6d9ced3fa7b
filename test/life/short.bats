#!/usr/bin/env bats
# test/life: its pure parts, its command line, and one short life. Many more: scripts/test life.

load ../journeys/journey

life=$BATS_TEST_DIRNAME/life

teardown() { :; } # life ends its machines itself

@test "life: the judge finds each rule broken, and no other" {
    run "$BATS_TEST_DIRNAME/test_judge.py"
    assert_success
}

@test "life: seeds draw every kind, and each known fault has its plan" {
    run "$BATS_TEST_DIRNAME/test_plan.py"
    assert_success
}

@test "life: the operator follows advice that moves on, and gives up advice that does not" {
    run "$BATS_TEST_DIRNAME/test_advice.py"
    assert_success
}

@test "life: a wrong plan is refused with its place, before a machine boots" {
    run -64 "$life" --plan <(echo '{"hosts": 2, "steps": [{"kind": "deploy"}, {"kind": "cut", "host": "node-9"}]}')
    assert_output --partial 'steps[1].host: "node-9"'
}

# bats test_tags=long
@test "life: three hosts page, work on, and get a lost host back; the history gives the same verdict again" {
    local reason verdict
    reason=$(why_no_machines)
    [[ -z $reason ]] || skip "$reason"

    run --separate-stderr "$life" --plan "$BATS_TEST_DIRNAME/plans/short.json" --keep "$CX_ROOT/build/life/short" 3>&-

    assert_success
    verdict=$output
    output=${lines[-1]}
    assert_json '[.recoveries, .notices > 0, .accepted > 50, .overlaps["back_up+halt_shop"], all(.steps[]; endswith(" done"))]' '[1,true,true,1,true]'
    run -0 "$life" --judge "$CX_ROOT/build/life/short"
    assert_output "$verdict"
}
