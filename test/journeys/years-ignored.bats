#!/usr/bin/env bats
# A soak test: three hosts whose pages nobody reads, until their CA has expired.
# bats file_tags=long

load years

setup_file() {
    begin_years --ca-validity 365d
}

@test "years: a page comes before the CA ends; it is ignored, and the cluster stops and pages again" {
    pass_year "$FIRST_YEAR"
    wait_until 90 page_of ca_about_to_expire
    assert_working

    jump_to "$((FIRST_YEAR + 1))-03-14" # next to a step, or the new certificates would end between two steps
    run ! run_timers cx-renew caxton-certificates cx-backup cx-backup-services
    power_off node-3
    power_on node-3

    run ! on node-2 timeout 120 cx-lock run report -- true
    run ! is_shop_open node-2
    wait_until 120 page_of node_down
}

@test "years: the commands that cx names bring all three hosts back, with their agent, job and services" {
    local command records name
    command=$(named_command node-1)
    records=$(type_command node-1 "$command")
    for name in node-{2,3}; do
        type_command "$name" "$(jq -r 'select(.step == "invite").detail.command // empty' <<<"$records")"
    done
    assert_working

    type_command node-1 "$command" # as it has said: this retires the old CA
    wait_until 240 take_advice
    assert_working
}

@test "years: the next year needs no person" {
    pass_year "$((FIRST_YEAR + 1))"
    wait_until 90 is_healthy
    assert_files_within_bounds
}
