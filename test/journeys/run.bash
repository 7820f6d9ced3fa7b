# run.bash: runs the files of test/journeys side by side, and measures each; sourced by scripts/test.
#
# times.txt has the seconds and CPU seconds of each file. A run writes that table again as build/log/times.txt, with the figures of
# the files that have passed whole. Copy it back when a file is new, or has changed much.
# shellcheck shell=bash disable=SC2154 # scripts/test has the variables

journey_times=test/journeys/times.txt

# list_journeys [NAME…]: prints their files, the longest first. One that the table lacks may be the longest.
list_journeys() {
    local file name
    for file in test/journeys/*.bats; do
        name=$(basename "$file" .bats)
        if is_wanted "$name" "$@" && may_have_tests "$file"; then
            awk -v name="$name" -v file="$file" '$1 == name {seconds = $2} END {print seconds ? seconds : 99999, file}' "$journey_times"
        fi
    done | sort -srn -k 1,1 | cut -d ' ' -f 2
}

# has_room: tells whether one more file may begin. Journeys mostly wait, but at their own times, so this watches the CPUs for
# some seconds. Other stages can keep them busy for long, so one file for each CPU always runs.
has_room() {
    local running busy
    running=$(jobs -pr | wc -l)
    ((running >= processors)) || return 0
    busy=$(busy_seconds)
    sleep 8
    ((running < ${CX_TEST_JOBS:-processors * 4} && $(busy_seconds) - busy < 6 * processors))
}

# run_journey FILE: in a control group of its own, which counts the CPU time of its machines, too.
run_journey() {
    local log=$logs/${1//\//-}.tap began=$SECONDS groups
    groups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || true
    if [[ ! -w $groups ]] || recall "$log" "$1"; then
        CX_BUILD=build bats_file "$1" 1
        return
    fi
    export CX_TEST_GROUP=$groups/cx-journey-$BASHPID
    mkdir "$CX_TEST_GROUP"
    (echo 0 >"$CX_TEST_GROUP/cgroup.procs" && CX_BUILD=build bats_file "$1" 1)
    if [[ $CX_TEST_TIER != ci ]] && ! grep -qE "^not ok|$skip_line" "$log"; then
        awk -v name="$(basename "$1" .bats)" -v seconds=$((SECONDS - began)) \
            '$1 == "usage_usec" {printf "%-20s %5d %5d\n", name, seconds, $2 / 1e6}' "$CX_TEST_GROUP/cpu.stat" >>"$logs/times.new"
    fi
    find "$CX_TEST_GROUP" -depth -type d -exec rmdir {} + 2>/dev/null || true # a daemon of a failed test may still be in it
}

# run_journeys [NAME…]
run_journeys() {
    local file
    : >"$logs/times.new"
    for file in $(list_journeys "$@"); do
        until has_room; do :; done
        run_journey "$file" &
    done
    wait
    {
        grep '^#' "$journey_times"
        awk '!/^#/ && !seen[$1]++' "$logs/times.new" "$journey_times" | sort -k 2,2rn
    } >"$logs/times.txt"
}
