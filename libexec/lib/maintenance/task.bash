# maintenance/task.bash: the frame of all maintenance tasks; sourced by each file of libexec/tasks.
#
#   NAME [--dry-run] [--policy FILE] [--reports DIR] [--config FILE]
#
# A task prints one JSON document: {"ok","changed","summary","findings":[{"severity","subject","message"}],"facts":{…}}.
# share/schemas/maintenance-report.json describes the facts of each task. Exit status 0: ok; 1: a finding is critical;
# others: the task could not be done. A task can be run by hand. libexec/maintenance runs tasks by the policy, and saves
# their reports.
# shellcheck shell=bash

# shellcheck source=../core/variables.bash # only the variables: that is quicker
source "${BASH_SOURCE[0]%/*}/../procedure.bash"

option+=([policy]="" [reports]="")
export -n summary=""    # one sentence for people
export -n policy='{}'   # the maintenance policy, JSON
export -n config='{}'   # the configuration, JSON
declare -A config_of=() # texts and numbers of the configuration, by name
stays_root=false        # true: root runs the task itself, see become_owner

# finding SEVERITY SUBJECT MESSAGE: adds a finding. SEVERITY: info, warning (somebody should look), critical (the task is not
# ok).
finding() {
    note findings "$@"
}

# not_checked SUBJECT REASON: a look that has failed is a warning, and never an empty answer.
not_checked() {
    finding warning "$1" "could not be checked: $2"
}

# ask_nodes SUBJECT COMMAND…: prints the answer of a tool with --all. Each node that it has not reached is a warning.
ask_nodes() {
    local reason
    answer "${@:2}" >"$scratch/asked" || return
    jq -r -f "$lib/jq/silent_nodes.jq" "$scratch/asked" | while read -r _ reason; do not_checked "$1" "$reason"; done
    cat "$scratch/asked"
}

# need_readable DIRECTORY…: ends the task if this user can't list one, since it would seem to be empty.
need_readable() {
    local directory
    for directory; do
        [[ ! -d $directory || (-r $directory && -x $directory) ]] || give_up_step permission "$directory can't be read" "use sudo"
    done
}

# need_a_node: ends a task about the nodes if none of them answers.
need_a_node() {
    answer cx-node status --all --json >"$scratch/nodes"
    jq -e 'any(.nodes[]; .error | not)' "$scratch/nodes" >/dev/null ||
        fail_step "no node answers: $(jq -r '.nodes[0].error.message // "the cluster has none"' "$scratch/nodes")"
}

# count_cluster: prints the number of nodes of which the cluster needs a majority. It grows with each member that joins.
count_cluster() {
    tool cx-gossip status --json | jq -e .expected
}

# note FILE FIELD…: saves fields for the document in $scratch/FILE, one line for each call. At the end one jq reads all
# lines, since starting a jq each time is slow.
note() {
    local field line=""
    for field in "${@:2}"; do
        line+=${line:+$'\037'}${field//[$'\n\037']/ }
    done
    printf '%s\n' "$line" >>"$scratch/$1"
}

# findings: adds the findings on stdin: lines of JSON, {"severity","subject","message"}.
findings() {
    cat >>"$scratch/found"
}

# fact NAME JSON: adds a fact.
fact() {
    note facts "$1" "$2"
}

# facts: prints all facts so far as a JSON object.
facts() {
    jq -Rnc '[inputs | split("\u001f") | {key: .[0], value: (.[1] | fromjson)}] | from_entries' "$scratch/facts"
}

# policy_value FILTER: prints a value of the maintenance policy. FILTER: jq's, such as .certificates.renew
policy_value() {
    jq -r ".maintenance$1" <<<"$policy"
}

config_value() {
    echo "${config_of[$1]-}"
}

# load_config: sets config and config_of.
load_config() {
    local key value
    config=$(tool cx-config show --json)
    while IFS=$'\t' read -r key value; do
        config_of[$key]=$value
    done < <(jq -r 'to_entries[] | select(.value | type == "string" or type == "number") | "\(.key)\t\(.value)"' <<<"$config")
}

read_policy() {
    local file=()
    [[ -z ${option[policy]} ]] || file=(--file "${option[policy]}")
    tool cx-config policy maintenance "${file[@]}" --json
}

# become_owner DATA_DIR: if root runs this script, starts it again as the owner of the node's data, like the timers do.
# Otherwise root would write files that the timers can't change, and could follow links that the owner has made.
become_owner() {
    local owner group run_as program=("$script") copy
    ((EUID == 0)) && read -r owner group < <(stat -L -c '%u %g' "$1" 2>/dev/null) && ((owner != 0)) || return 0
    set_run_as_user "$owner:$group"
    rm -rf "$scratch"
    (detach "${run_as[@]}" bash -c '[[ -r . && -x . ]]') 2>/dev/null || cd /
    # shellcheck disable=SC2016 # expanded by the other bash
    [[ -z ${TMPDIR-} ]] || ! (detach "${run_as[@]}" bash -c '[[ -w $1 && -x $1 ]]' - "$TMPDIR") ||
        run_as=("${run_as[@]:0:3}" "TMPDIR=$TMPDIR" "${run_as[@]:3}") # after the options of env
    # That user may be unable to read a copy in a home directory, and so gets its text.
    if [[ $script != "$scripts"/* ]]; then
        copy=$(mktemp /tmp/cx-task-XXXXXX)
        cat "$script" >"$copy"
        chown "$owner" "$copy"
        # shellcheck disable=SC2016 # expanded by the other bash
        program=("$BASH" -c 'exec 9<"$1" && rm "$1" && shift && source /dev/fd/9' "$script" "$copy")
    fi
    detach "${run_as[@]}" setpriv --pdeathsig TERM "${program[@]}" "${script_arguments[@]}"
}

# find_reports_folder: sets reports: --reports, $CX_REPORTS, or reports/ in log_dir. If that can't be written, a folder in
# the user's home.
find_reports_folder() {
    local log_dir
    reports=${option[reports]:-${CX_REPORTS-}}
    [[ -z $reports ]] || return 0
    log_dir=$(cx-config get log_dir --raw)
    reports=$log_dir/reports
    is_dry_run || mkdir -p "$reports" 2>/dev/null || true
    if [[ ! -w $reports && (! -w $log_dir || -e $reports) ]]; then
        reports=${XDG_STATE_HOME:-$HOME/.local/state}/cx/reports/$(cx-config get cluster --raw)
    fi
}

# last_report TASK: prints the latest report of the task, without those that only say why it could not be done. `null` if
# there is none.
last_report() {
    local paths=("$reports/$1"/*.json) i # names sort by time
    for ((i = ${#paths[@]} - 1; i >= 0; i--)); do
        if jq -ce 'select(.error | not)' "${paths[i]}"; then return 0; fi
    done
    echo null
}

# megabytes BYTES: prints a size for people.
megabytes() {
    jq -nr --argjson bytes "$1" '($bytes / 1048576 * 10 | round) / 10 | "\(.) MiB"'
}

# open_by PATH: prints the ids of the processes that have this file open. Users other than root see only their own processes.
open_by() {
    local text=$1 character
    for character in \\ '*' '?' '['; do
        text=${text//"$character"/\\"$character"}
    done
    find /proc/[0-9]*/fd -maxdepth 1 -lname "$text" 2>/dev/null | cut -d/ -f3 | sort -nu || true
}

# show_document DOCUMENT: prints it as JSON; on a terminal only the summary and the findings.
show_document() {
    if is_for_people; then
        jq -r '(if .dry_run then "dry run: " else "" end) + .summary, (.findings[] | "\(.severity)  \(.subject): \(.message)")' <<<"$1" | fit
    else
        printf '%s\n' "$1"
    fi
}

# task_main FUNCTION WORD…: runs the task: reads options, policy and configuration, calls FUNCTION, and prints the document.
task_main() {
    local run=$1 document
    shift
    parse_options "$@"
    no_arguments
    policy=$(read_policy)
    load_config
    if ! $stays_root; then
        become_owner "$(config_value data_dir)"
        find_reports_folder
    fi
    touch "$scratch"/{findings,found,facts}
    trap 'task_exit $?' EXIT
    "$run"
    document=$(jq -nc --rawfile findings "$scratch/findings" --slurpfile found "$scratch/found" --argjson changed "$changed" \
        --rawfile facts "$scratch/facts" --arg summary "$summary" --argjson dry "$((${#dry[@]}))" '
        def fields: split("\n")[] | select(. != "") | split("\u001f");
        ([$findings | fields | {severity: .[0], subject: .[1], message: .[2]}] + $found
            | sort_by({critical: 0, warning: 1, info: 2}[.severity])) as $all
        | {ok: ($all | any(.severity == "critical") | not), changed: $changed, summary: $summary, findings: $all,
           facts: ([$facts | fields | {key: .[0], value: (.[1] | fromjson)}] | from_entries)}
          + if $dry > 0 then {dry_run: true} else {} end')
    rm -rf "$scratch"
    show_document "$document"
    [[ $document == '{"ok":true'* ]] || exit 1
}

# task_exit STATUS: the EXIT trap. Prints the reason of a failed step as an error. (A tool that failed has printed its own
# error.)
task_exit() {
    local reason="" code=unavailable hint=""
    trap - EXIT
    [[ ! -s $scratch/reason ]] || reason=$(<"$scratch/reason")
    if [[ -s $scratch/code ]]; then
        { read -r code && read -r hint; } <"$scratch/code"
    fi
    rm -rf "$scratch"
    (($1 != 1)) || [[ -z $reason ]] || give_up "$code" "$reason" "$hint"
    exit "$1"
}
