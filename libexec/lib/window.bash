# window.bash: a time that comes back on some days of the week, in this host's time zone; sourced by patch.
# shellcheck shell=bash

# window_start TIME DAY…: prints when the last window has begun, in seconds since 1970. TIME: HH:MM. DAY: monday, …
window_start() {
    local noon back date day start LC_ALL=C
    noon=$(date -d 12:00 +%s) # a day is not always 24 hours long
    for back in {0..7}; do
        printf -v date '%(%F)T' $((noon - back * 86400))
        printf -v day '%(%A)T' $((noon - back * 86400))
        [[ " ${*:2} " == *" ${day,} "* ]] || continue
        # When summer time begins, the day may lack this time. Then it is read as a time of the day before.
        start=$(date -d "$date $1" +%s 2>/dev/null) || start=$(($(date -d "$(date -d "$date 12:00 yesterday" +%F) $1" +%s) + 86400))
        ((start > EPOCHSECONDS)) || break
    done
    echo "$start"
}
