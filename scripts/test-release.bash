# test-release: the part of scripts/test that knows the release check: what each piece of its work costs, which pieces belong to
# this part, and which of them have passed. A piece of work is a bats file, or a stage that is not made of those.
# shellcheck shell=bash
# shellcheck disable=SC2154 # scripts/test sets logs, stages, part, tool_folders and current_stage

# The folders of the stages that are made of bats files, and the paths that each other stage reads.
declare -A folders_of=([tools]=${tool_folders[*]} [store]=store ['life-short']=life [journeys]=journeys [package]=hosts)
declare -A paths_of=([unit]=test/unit ['sanitize-unit']=test/unit [fuzz]=test/fuzz [lint]=test [style]=test
    [older]=test/journeys/readme.bats [ubuntu]=test/journeys/your-server.bats)

# ---- times. test/times.txt has the seconds and CPU seconds of each piece of work. A run writes that table
# again as build/log/times.txt, with the figures of what has run whole, and passed.

read_times() {
    cat test/times.txt 2>/dev/null || true # the trees of test/bats/runner.bats have none
}

# name_work BATS_FILE|STAGE: prints its name in the table, such as journeys/move or lint.
name_work() {
    local name=${1#test/}
    echo "${name%.bats}"
}

# is_as_in_release WORK: false in the other tiers, which run only some of its tests, and for the files of a stage that runs them in another way.
is_as_in_release() {
    [[ ${CX_TEST_TIER-} == @(|release) ]] && [[ $1 != *.bats || $current_stage != @(bats-store|sanitize-bats|older|ubuntu) ]]
}

# measure WORK LOG COMMAND…: runs it with its output in LOG. A control group of its own counts the CPU time of its daemons and machines, too.
measure() {
    local began=$SECONDS groups status=0 pid
    if is_as_in_release "$1"; then groups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || true; fi
    if [[ ! -w ${groups-} ]]; then
        "${@:3}" >"$2" 2>&1
        return
    fi
    local -x CX_TEST_GROUP=$groups/cx-test-$BASHPID
    mkdir "$CX_TEST_GROUP" 2>"$2" || return
    (echo 0 >"$CX_TEST_GROUP/cgroup.procs" && "${@:3}") >"$2" 2>&1 || status=$?
    # A file whose first test is skipped has mostly started nothing, so its time says nothing.
    if ((status == 0)) && ! grep -qE '^not ok|^ok 1 .* # skip' "$2"; then
        awk -v name="$(name_work "$1")" -v seconds=$((SECONDS - began)) \
            '$1 == "usage_usec" {printf "%-30s %5d %5d\n", name, seconds, $2 / 1e6}' "$CX_TEST_GROUP/cpu.stat" >>"$logs/times.new"
    fi
    # What is left, such as the validator that all files share, ends with the run.
    while read -r pid; do echo "$pid" >"$groups/cgroup.procs" || true; done <"$CX_TEST_GROUP/cgroup.procs" 2>/dev/null
    rmdir "$CX_TEST_GROUP" 2>/dev/null || true
    return "$status"
}

write_times() {
    [[ -s $logs/times.new ]] || return 0
    {
        read_times | sed '/^#/!d'
        { tac "$logs/times.new" && read_times; } | awk '!/^#/ && !seen[$1]++' | sort -k 3,3rn
    } >"$logs/times.txt"
}

# ---- the plan. The file $CX_TEST_PLAN has "NAME SUM" for each piece of work of this part, and build/passed keeps the
# logs of what has passed, under these two.

# list_work: prints "NAME PATH" for each piece of work of the stages.
list_work() {
    local stage folder file
    for stage in "${stages[@]}"; do
        if [[ -v paths_of[$stage] ]]; then echo "$stage ${paths_of[$stage]}"; fi
        for folder in ${folders_of[$stage]-}; do
            for file in "test/$folder"/*.bats; do
                grep -qE '^# bats file_tags=.*\bnight\b' "$file" || echo "$(name_work "$file") $file"
            done
        done
    done
}

# stamp_sources: prints a number that changes when a source is written, added or removed.
stamp_sources() {
    { scripts/sources | xargs -d '\n' stat -c '%n %.9Z' 2>/dev/null || true; } | cksum
}

# plan_release_check FILE: writes the plan of $part there. A pass counts only where the same tests are skipped, on the same systems.
plan_release_check() {
    local setting
    setting=$(cksum <<<"$EUID ${CI-} ${CX_DEBIAN-} ${CX_TEST_STORE-} ${CX_IMAGE-} ${CX_SERVER-} ${CX_TEST_ROUNDS-}")
    CX_TEST_STAMP=$(stamp_sources)
    export CX_TEST_PLAN=$1 CX_TEST_STAMP
    mkdir -p "$logs"
    list_work | scripts/test-part "$part" | scripts/test-inputs | sed "s/\$/-${setting%% *}/" >"$CX_TEST_PLAN"
}

# find_pass WORK: prints where its pass is kept for today's inputs. Fails if the plan lacks it, as for a file within a stage that is one piece.
find_pass() {
    [[ -n ${CX_TEST_PLAN-} ]] && awk -v name="$(name_work "$1")" '$1 == name {print "build/passed/" $1 "/" $2; found = 1} END {exit !found}' "$CX_TEST_PLAN"
}

is_in_part() {
    [[ -z ${CX_TEST_PLAN-} ]] || find_pass "$1" >/dev/null
}

has_passed() {
    [[ -e $(find_pass "$1") ]]
}

# recall WORK LOG: puts the kept log of its pass there, and fails if there is none.
recall() {
    has_passed "$1" && cp "$(find_pass "$1")" "$2"
}

# has_planned_inputs WORK: false if one of its inputs was edited after the plan was made. The stamp only saves a second.
has_planned_inputs() {
    local sum
    if [[ $(stamp_sources) == "$CX_TEST_STAMP" ]]; then return 0; fi
    sum=$(scripts/test-inputs <<<"work ${paths_of[$1]-$1}") && [[ $(find_pass "$1") == */"${sum#* }"-* ]]
}

# remember WORK LOG: keeps the log in place of an earlier pass, unless it has a failure, or is of other inputs than the planned ones.
remember() {
    local kept
    kept=$(find_pass "$1") && ! grep -q '^not ok' "$2" && has_planned_inputs "$1" || return 0
    rm -rf "${kept%/*}"
    install -D -m 644 "$2" "$kept.new"
    mv "$kept.new" "$kept"
}

# list_due_work: prints the names of what has not passed with today's inputs.
list_due_work() {
    local name
    while read -r name _; do
        has_passed "$name" || echo "$name"
    done <"$CX_TEST_PLAN"
}

# begin_release_check: leaves out the stages of other parts.
begin_release_check() {
    local stage own=()
    plan_release_check "$logs/plan"
    for stage in "${stages[@]}"; do
        if [[ ! -v paths_of[$stage] ]] || is_in_part "$stage"; then own+=("$stage"); fi
    done
    stages=("${own[@]}")
    echo "$(list_due_work | wc -l) of the $(wc -l <"$CX_TEST_PLAN") files and stages of this part are due; the others have passed with the same inputs."
}
