# core/ticker.bash: one line on a terminal that says what a script is at, and how far that has come; sourced by steps.bash.
#
# A process in the background draws the line each second, and leaves the cursor at its start, so that `fit` can write over it.
# The tools say how far they are in the file $CX_PROGRESS_FILE: see lib/base/progress.h.
# shellcheck shell=bash
# shellcheck disable=SC2154 # journal.bash declares $scratch

# draw_ticks PID: until the script has ended. The line appears within two seconds of work, however often the title changes.
draw_ticks() {
    local title="" last="" began progress line columns looks=0 pause=0.5
    columns=$(stty size <&2) || columns=0
    columns=${columns##* }
    ((columns > 20)) || columns=80
    while sleep "$pause" && kill -0 "$1" 2>/dev/null && { IFS= read -r title <"$ticker/title" || [[ -d $ticker ]]; } 2>/dev/null; do
        [[ $title == "$last" ]] || last=$title began=$((SECONDS - 1))
        if [[ -n $title ]]; then looks=$((looks + 1)); else looks=0 pause=0.5; fi
        ((looks >= 3)) || continue
        progress="" pause=1
        { IFS= read -r progress <"$CX_PROGRESS_FILE"; } 2>/dev/null || true
        printf -v line '%d:%02d' $(((SECONDS - began) / 60)) $(((SECONDS - began) % 60))
        # The time left comes last, and matters more than the title.
        if ((9 + ${#title} + 2 + ${#progress} < columns)) || [[ -z $progress ]]; then progress=$title${progress:+: $progress}; fi
        printf -v line '%-7s  %s' "$line" "$progress"
        [[ -s $ticker/title ]] || continue # a question may have come meanwhile
        { : >"$ticker/drawn"; } 2>/dev/null || return 0
        printf '\r%s\033[K\r' "${line:0:columns-1}" >&2
    done
}

start_ticker() {
    ticker=$scratch/ticker
    mkdir "$ticker"
    export CX_PROGRESS_FILE=${progress_file:-$ticker/progress}
    : >"$ticker/title"
    install -m 600 /dev/null "$CX_PROGRESS_FILE"
    # It is no child of this shell, which waits for its jobs, and it holds none of the locks.
    (
        close_inherited
        draw_ticks $$ </dev/null >/dev/null &
    )
}

# tick TITLE: names the work that begins now. `pause_ticker` ends it.
tick() {
    is_on_terminal && [[ -t 2 && ${option[quiet]} != true ]] || return 0
    [[ -n $ticker ]] || start_ticker
    show_progress ""
    echo "$1" >"$ticker/title"
}

# show_progress TEXT: for work that no tool of cx does.
show_progress() {
    [[ -z $ticker || ! -e $CX_PROGRESS_FILE ]] || echo "$1" >"$CX_PROGRESS_FILE"
}

# describe_share PERCENT SECONDS: prints the share of some work that is done after so long, and the time left.
describe_share() {
    local left=$((($2 + 1) * (100 - $1) / ($1 > 0 ? $1 : 1)))
    if (($1 == 0 || $2 < 2)); then
        echo "$1%"
    elif ((left < 100)); then
        echo "$1%, $left s left"
    else
        echo "$1%, $(((left + 30) / 60)) min left"
    fi
}
