# core/steps.bash: how a terminal shows a run: one line for each step, when it has ended, and each reason once. The journal has the
# details. Sourced by journal.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/ticker.bash"

declare -gA step_titles # for steps whose names say too little
# A script that ends with a page of its own may fold cx's own steps into one line, which is shown when the step `fold_end` has ended.
# Each of its steps then has a line while it is at work, and a skipped one only if it says why. --verbose shows them all.
folded_steps=()
export -n fold_end="" fold_title=""
shown_texts=()
has_shown_failure=false

# note_shown TEXT: the terminal has this text. A file keeps that, because steps also fail in subshells.
note_shown() {
    [[ -t 2 && ${#1} -ge 16 ]] || return 0 # a shorter one may be part of another by chance
    shown_texts+=("$1")
    { printf '%s\0' "$1" >>"$scratch/shown"; } 2>/dev/null || true
}

load_shown() {
    [[ ! -s $scratch/shown ]] || mapfile -d '' shown_texts <"$scratch/shown"
}

# find_news TEXT: sets news to what the terminal does not have of it yet. The caller shows that.
find_news() {
    local at gap=$'\001' form
    news=$1
    load_shown
    for ((at = ${#shown_texts[@]} - 1; at >= 0; at--)); do
        news=${news//"${shown_texts[at]}"/$gap}
    done
    for form in " ($gap)" "; $gap" ": $gap" "$gap; " "$gap: " "$gap. "; do
        news=${news//"$form"/}
    done
    news=${news#"$gap"} news=${news//$gap/(see above)}
    note_shown "$1"
}

# print_labeled LABEL TEXT
print_labeled() {
    printf '%-7s  %s\n' "$1" "${2//[[:cntrl:]]/ }" | fit || true # the terminal may be gone
}

# print_news LABEL TEXT
print_news() {
    local news
    find_news "$2"
    [[ -z $news ]] || print_labeled "$1" "$news"
}

# is_folded PHASE STEP STATUS TEXT: true if this record gets no line of its own.
is_folded() {
    [[ -n $fold_title ]] || return 1
    case $1/$3 in
        run/done) ;;
        run/* | */failed) return 1 ;;
        */started) tick "${step_titles[$2]-${2//_/ }}" ;;
        *)
            ! ${option[verbose]} || return 1
            [[ $2 != "$fold_end" ]] || print_labeled "${3/skipped/ok}" "$fold_title"
            if [[ $3 == skipped ]]; then [[ -z $4 ]]; else [[ " ${folded_steps[*]} $fold_end " == *" $2 "* ]]; fi
            ;;
    esac
}

# print_step RECORD: a runbook has a function print_runbook_step, which is true for the steps that it has dealt with.
print_step() {
    local part name result where is_changed text title
    [[ $1 != *'"status":"started"'* || $1 == *monitor_canary* || -n $fold_title ]] || return 0
    IFS=$'\037' read -r part name result where is_changed text < <(jq -r '
        def facts: [to_entries[] | select(.value | strings != "") | "\(.key) \(.value)"] | join(", ");
        (.phase == "run") as $is_result
        | [.phase, .step, .status, .node_id // "", .changed,
           (.detail | (objects | .text // .summary // (if $is_result then . else {version, from, to, command} end | facts)) // . | strings)]
        | map(tostring | gsub("[[:cntrl:]]"; " ")) | join("\u001f")' <<<"$1")
    ! declare -F print_runbook_step >/dev/null || ! print_runbook_step "$part/$name/$result" "$text" || return 0
    ! is_folded "$part" "$name" "$result" "$text" || return 0
    title=${step_titles[$name]-${name//_/ }}
    [[ $name != monitor_canary* ]] || title="watch the canary${option[canary_duration]:+ for ${option[canary_duration]}}"
    [[ $title == *"$where"* || $where == "${option[node_id]-}" ]] || title="$where: $title"
    case $part/$result in
        */progress | run/started) ;;
        */started) print_labeled waiting "$title" ;;
        run/planned) echo "${text:+$text$'\n'}Dry run: nothing was changed." | fit ;;
        run/done) echo "Done$([[ $is_changed != false ]] || echo ", with no change")${text:+: $text}." | fit ;;
        run/rolled_back) echo "Rolled back${text:+: $text}." | fit ;;
        */failed)
            [[ $part$has_shown_failure == runtrue ]] || print_labeled FAILED "$title"
            [[ $part$has_shown_failure == runtrue && ${#text} -lt 16 ]] || print_news "" "$text"
            has_shown_failure=true
            ;;
        *) print_labeled "${result//_/ }" "$title${text:+: $text}" ;;
    esac
}
