# runbook/steps.bash: how a terminal shows a runbook: symptoms, cause, actions and verdict. The incident record has the evidence.
# Sourced by ../runbook.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../runbook/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

declare -gA step_titles

# print_runbook_step PHASE/STEP/STATUS TEXT: false for a step that print_step is to show.
print_runbook_step() {
    local item
    case $1 in
        detect/symptoms/ok) for item in "${wrong[@]}"; do print_news found "$item"; done ;;
        diagnose/cause/ok) print_news cause "$2" ;;
        mitigate/*/planned) { ! is_dry_run && can_ask; } || print_labeled planned "$2" ;; # else the question had it
        mitigate/*)
            # shellcheck disable=SC2034 # print_step reads it
            for item in "${!action_text[@]}"; do step_titles["$item"]=${action_text[$item]}; done
            return 1
            ;;
        run/*/planned) return 1 ;;
        run/*/failed) [[ $2 == "$(join_list "${unresolved[@]}")" ]] ;; # print_verdict follows
        run/* | */messages/ok) ;;
        *) [[ -z $2 ]] ;;
    esac
}

# print_verdict OUTCOME TEXT [PAGE]
print_verdict() {
    local item
    case $1 in
        planned | not_confirmed) ;;
        found) print_news found "$2" ;;
        not_ended)
            print_labeled FAILED "the incident is not over"
            for item in "${unresolved[@]}"; do print_news "" "$item"; done
            ;;
        *) print_news ok "$2" ;;
    esac
    for item in "${follow_up[@]}"; do print_news next "$item"; done
    [[ -z ${3-} ]] || print_labeled record "$3"
}
