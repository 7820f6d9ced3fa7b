# runner: replaces the parts of bats that are slow, or that differ between Debian 12 (bats 1.8) and Debian 13 (bats 1.11).
# common.bash loads it. test/bats/runner.bats tests it.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2317 # bats reads these variables, and calls these functions

# ---- skipping

# end_as_skipped REASON
end_as_skipped() {
    BATS_TEST_SKIPPED=$1 BATS_TEST_COMPLETED=1
    # Teardown may miss what setup has not made, so its status does not count.
    (teardown) || true
    teardown() { :; }
    exit 0
}

# skip REASON: also in setup_file, where it skips each test of the file by name. With CI=true, a journey, a life or a test of
# compatibility fails instead: no other test checks what these do.
skip() {
    local reason=${1:-no reason given}
    if [[ " ${FUNCNAME[*]} " == *" setup_file "* ]]; then
        skip_file "$reason"
    elif [[ ${CI-} == true && $BATS_TEST_FILENAME == */test/@(journeys|compat|life)/* ]]; then
        echo "with CI=true this test must not be skipped: $reason"
        exit 1
    fi
    end_as_skipped "$reason"
}

# skip_file REASON: ends setup_file, and starts the tests of the file, which find REASON in $CX_TEST_SKIPPED, and its place in
# $CX_TEST_SKIPPED_AT.
skip_file() {
    local status=0
    trap - DEBUG ERR EXIT
    (teardown_file) || true # it may miss what setup_file has not made
    CX_TEST_SKIPPED=$1 CX_TEST_SKIPPED_AT=${noted_frame-} bats_run_tests >&3 || status=$?
    # shellcheck disable=SC2154 # bats_run_tests sets it
    exit $((status | bats_exec_file_status))
}

# Bats calls this function when it has read the file, just before the test.
if [[ -n ${CX_TEST_SKIPPED-} ]]; then
    bats_setup_tracing() {
        setup() { skip "$CX_TEST_SKIPPED"; }
        teardown() { :; }
    }
fi

# ---- the line that failed

# Bats notes the place of each command, which takes far longer than most commands. Here only the lines of the test itself are
# noted, for an end without a failed command, such as `exit` or a timeout. `bats --trace` has the usual notes.
if ((${BATS_TRACE_LEVEL:-0} == 0)); then
    noted_command="" noted_frame=${CX_TEST_SKIPPED_AT-} failed_frames=()

    # While another trap runs, $BASH_COMMAND stays the same, so the place of the failure is kept.
    bats_debug_trap() {
        set +o functrace
        declare -ft setup teardown setup_file teardown_file bats_{test_begin,teardown_trap,run_teardown_file} "${BATS_TEST_NAME-}" || true
        trap '[[ $BASH_COMMAND == "$noted_command" || $BASH_SOURCE == "$BATS_ROOT"/lib* ]] || noted_command=$BASH_COMMAND noted_frame="$LINENO $FUNCNAME $BASH_SOURCE"' DEBUG
    }

    bats_error_trap() {
        bats_check_status_from_trap
        if [[ ${BASH_SOURCE[1]} == "$BATS_ROOT"/libexec/* ]]; then # the test has returned a status
            failed_frames=("$noted_frame")
        else
            bats_capture_stack_trace
            failed_frames=("${BATS_DEBUG_LAST_STACK_TRACE[@]}")
        fi
    }

    # bats_get_failure_stack_trace ARRAY: fills it with `LINE FUNCTION FILE` of each call.
    bats_get_failure_stack_trace() {
        local -n frames=$1
        frames=("${failed_frames[@]:-$noted_frame}")
        [[ -n ${frames[0]} ]] || frames=()
    }
fi

# ---- time

# Replaces bats' function of this name. A countdown that has only just begun would miss the signal, and keep the run waiting
# until its end. It is ready when it sleeps.
bats_abort_timeout_countdown() {
    local try state
    [[ -n $1 ]] || return 0
    for ((try = 0; try < 1000; try++)); do
        { read -r _ _ state _ <"/proc/$1/stat"; } 2>/dev/null || break
        [[ $state == [RD] ]] || break
        nap_ms 5
    done
    kill -ABRT "$1" 2>/dev/null || true
}

# Replaces bats' function of this name, which starts `date` twice in each test. Later versions of bats name a variable to set.
get_mills_since_epoch() {
    local now_ms=$((${EPOCHREALTIME/[.,]/} / 1000))
    if (($#)); then printf -v "$1" %d "$now_ms"; else echo "$now_ms"; fi
}
