# terminal: lets the user of a machine type in a terminal of 80 columns.
# shellcheck shell=bash

# enter NAME COMMAND: ops types it there. $screen gets all that the terminal shows.
enter() {
    screen=${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}/screen seen_bytes=0
    rm -f "$screen.keys" && mkfifo "$screen.keys" && : >"$screen"
    as_user "$1" "timeout 600 env --default-signal script --log-timing /var/tmp/timing-\$UID -qec $(printf %q "stty cols 80 rows 24; $2") /dev/null" <"$screen.keys" >"$screen" 2>&1 3>&- &
    terminal=$!
    exec {keyboard}>"$screen.keys"
}

is_asked_or_ended() {
    [[ $(tail -c "+$((seen_bytes + 1))" "$screen") == *"$1 " ]] || ! kill -0 "$terminal"
}

is_asked_anything() {
    is_asked_or_ended "]" || is_asked_or_ended "]:"
}

await_question() {
    wait_until 180 is_asked_or_ended "$1" || fail "no question \"$1\": $(<"$screen")"
    kill -0 "$terminal" || fail "the end came before the question \"$1\": $(<"$screen")"
}

# reply QUESTION [ANSWER]
reply() {
    await_question "$1"
    seen_bytes=$(wc -c <"$screen")
    echo "${2-}" >&"$keyboard"
}

# reply_to_all QUESTION: Enter at every question, up to this one.
reply_to_all() {
    until wait_until 180 is_asked_anything && is_asked_or_ended "$1"; do reply ""; done
    reply "$1"
}

# await_end [STATUS]: sets output to the screen.
await_end() {
    local status=0
    wait "$terminal" || status=$?
    exec {keyboard}>&-
    output=$(sed 's/\r*$//; s/.*\r//; s/\x1b\[K//' "$screen") # without what was written over
    echo "$output"
    assert_equal "$status" "${1:-0}"
}

# measure_silence NAME: prints the longest time for which the last terminal there has shown nothing new, in whole seconds.
measure_silence() {
    cat "$MACHINES/$1"/var/tmp/timing-* | awk '$1 > most {most = $1} END {print int(most)}'
}
