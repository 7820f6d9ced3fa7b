#!/usr/bin/env bats
# The cron line of doc/reference/jobs.md as it stands: with three nodes and a receiver of pages.

load ../bats/common
load ../bats/fake
load ../bats/pages
load ../bats/receiver

was_paged() {
    [[ $(received '.[].body') == *"[FIRING] service_down $1"* ]]
}

# bats test_tags=long
@test "a cron line under a lock runs on one host, and its failure pages" {
    local node
    move_host_folders
    new_receiver
    start_receiver
    run_page doc/reference/jobs.md --nodes 3 --no-watch
    caxton edit alerts --merge - <<<"alerts: {actions: {page_oncall: {type: ntfy, url: 'http://$RECEIVER/topic'}}}"
    cx-config check

    # As cron does it on each host: one of them runs the job, and its failure is known.
    printf '#!/bin/sh\necho "$CX_NODE_ID" >>%s\nexit 3\n' "$BATS_TEST_TMPDIR/ran" >"$BATS_TEST_TMPDIR/bin/import"
    chmod +x "$BATS_TEST_TMPDIR/bin/import"
    for node in node-1 node-2 node-3; do
        local-cluster exec "$node" -- sh -c "$(cut -d' ' -f7- "$BATS_TEST_TMPDIR/cron.d/import")" || [[ $? == 3 ]]
    done
    assert_equal "$(wc -l <"$BATS_TEST_TMPDIR/ran")" 1
    run cx-node status
    assert_json '[.beats[] | .name, .failed]' '["jobs.import",true]'

    start_daemon checks cx-health run-checks
    start_daemon watch cx-health watch
    wait_until 60 was_paged jobs
}
