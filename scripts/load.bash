# load.bash: sends a steady stream of messages to agents, and afterwards checks that none was lost or done twice; sourced by
# tests.
#
# The folder of a load has for each agent AGENT.results (results of cx-queue, a line of JSON each), AGENT.errors, and
# AGENT.sent (the number of messages, written at the end). Message N has the id AGENT-WORD-N.
# shellcheck shell=bash

# stream AGENT RATE WORD STOP COUNT: prints RATE messages a second until the file STOP exists; then writes their number to
# the file COUNT. After a delay it prints all messages that were due in the meantime.
stream() {
    local start_us=${EPOCHREALTIME/[.,]/} sent=0 due text silence
    exec {silence}<> <(:) # a pipe to which nobody writes: waiting for it is much cheaper than starting sleep
    until [[ -e $4 ]]; do
        due=$(((${EPOCHREALTIME/[.,]/} - start_us) * $2 / 1000000))
        text=""
        while ((sent < due)); do
            sent=$((sent + 1))
            text+="{\"message_id\":\"$1-$3-$sent\",\"receiver\":\"$1\",\"content\":$sent}"$'\n'
        done
        [[ -z $text ]] || printf '%s' "$text" || return 1
        read -r -t 0.1 -u "$silence" || true
    done
    echo "$sent" >"$5"
}

# start_load FOLDER RATE WORD AGENT/NODE…: sends RATE messages a second to each AGENT through NODE, until end_load. While a
# node is out of service, the messages for it wait. The senders end with this shell, or a failed test would hang for an hour.
start_load() {
    local folder=$1 rate=$2 word=$3 pair agent
    shift 3
    mkdir -p "$folder"
    rm -f "$folder"/*
    load_pids=()
    for pair; do
        agent=${pair%/*}
        stream "$agent" "$rate" "$word" "$folder/stop" "$folder/$agent.sent" |
            setpriv --pdeathsig TERM cx-queue send - --node "${pair#*/}" --timeout 1h --json \
                >"$folder/$agent.results" 2>"$folder/$agent.errors" &
        load_pids+=($!)
    done
}

# end_load FOLDER: stops sending, and waits for the results.
end_load() {
    touch "$1/stop"
    wait "${load_pids[@]}" || true
}

# judge_load FOLDER AGENT LOG…: prints a JSON object with the numbers of messages: sent, accepted, failed (not accepted),
# lost (accepted, but not in a LOG) and twice (more than once in the LOGs). LOG: where the sample agent `counter` writes each
# message.
judge_load() {
    local folder=$1 agent=$2
    shift 2
    [[ -s $folder/$agent.sent ]] ||
        give_up internal "the sender to $agent ended early: $(paste -sd" " "$folder/$agent.errors")"
    jq -nc --arg agent "$agent" --argjson sent "$(<"$folder/$agent.sent")" \
        --slurpfile results "$folder/$agent.results" --slurpfile ledger <(cat "$@") '
        ([$ledger[].message_id] | group_by(.) | map({key: .[0], value: length}) | from_entries) as $times
        | [$results[] | select(.status == "accepted").message_id] as $accepted
        | {agent: $agent, sent: $sent, accepted: ($accepted | length), failed: ($sent - ($accepted | length)),
           lost: ([$accepted[] | select($times[.] == null)] | length),
           twice: ([$accepted[] | select($times[.] > 1)] | length)}'
}
