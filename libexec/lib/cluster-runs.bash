# cluster-runs.bash: the journal of a rolling change is also a run of the cluster (cx-runs), so that every host and every user
# finds it. Sourced by journal.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

failed_saves=0

is_cluster_procedure() {
    [[ $1 == @(rolling-upgrade|rolling-restart|rolling-run|patch) ]]
}

# ask_runs ARGUMENT…: cx-runs for callers that can do without: it prints nothing when no node answers.
ask_runs() {
    cx-runs "$@" --json 2>/dev/null 7>&- 8>&- </dev/null || true
}

# save_run: a run goes on when the cluster can't keep it, as its folder has all that this host needs.
save_run() {
    [[ -n $journal ]] && is_cluster_procedure "$(procedure_name)" || return 0
    ! cx-runs save "$run_dir" --json >/dev/null 2>&1 7>&- 8>&- </dev/null || return 0
    # A node that restarts is no reason to worry people: the next record brings all earlier ones with it.
    failed_saves=$((failed_saves + 1))
    ((failed_saves == 3)) || [[ -n ${ended-} && $failed_saves -lt 3 ]] || return 0
    ! ask_runs list --limit 1 | jq -e '.all_nodes_keep_runs == false' >/dev/null || return 0
    say "the cluster has not stored all of this run, so other hosts may not be able to resume it; its journal is in $run_dir"
}

# list_cluster_runs KIND NAME: prints the ids of the cluster's runs, the newest first. KIND: a regular expression. NAME: a
# service, or the procedure for runs without one; empty: all of this kind.
list_cluster_runs() {
    local kind
    # The nodes pick the kind: the runs of a service's jobs would soon fill a list of all kinds.
    for kind in rolling-upgrade rolling-restart rolling-run patch; do
        [[ ! $kind =~ ^($1)$ ]] || ask_runs list "${2:-$kind}" --kind "$kind" --limit "$runs_listed"
    done | jq -sr --arg kind "$1" --arg name "$2" '
        [.[].runs[] | select($name == "" or .name == $name).id | select(test("\\A[0-9]{8}T[0-9]{6}Z-(\($kind))-[0-9a-f]{4}\\z"))]
        | sort_by(.[:16], .[-4:]) | reverse[]'
}

# is_later_run ID OTHER_ID: an id begins with the time, and ends with the fraction of the second.
is_later_run() {
    local LC_ALL=C # some languages sort the letters of an id in another order
    [[ ${1%%-*}${1##*-} > ${2%%-*}${2##*-} ]]
}

# follow_last_run PROCEDURE SERVICE: moves run_id behind the last run of the subject, whose host may have a faster clock.
follow_last_run() {
    local last seconds
    is_cluster_procedure "$1" || return 0
    last=$(list_cluster_runs "$1${2:+|rolling-[a-z]+}" "${2:-$1}" | sed -n 1p)
    [[ -n $last ]] && ! is_later_run "$run_id" "$last" || return 0
    seconds=$(date -u -d "${last:0:8} ${last:9:2}:${last:11:2}:${last:13:2}" +%s 2>/dev/null) || return 0
    TZ=UTC printf -v run_id "%(%Y%m%dT%H%M%SZ)T-$1-%s" $((seconds + 1)) "${run_id##*-}"
}

# fetch_run PROCEDURE ID: sets run_home to the folder that the run has on this host, or would have. Sets run_dir to that folder,
# or to a temporary copy if the cluster knows more of the run; empty when nobody knows it. The folder itself changes only under
# the lock, in adopt_run. For a copy it also sets fetched_status, distrust, and other_signer. bad_signature says why the cluster's
# copy was left aside.
fetch_run() {
    local copy=$scratch/fetched/$2 answer problem signer status=0
    run_home=$runs/$1/$2 run_dir="" fetched_status="" distrust="" other_signer="" bad_signature=""
    [[ -e $run_home/run.json || -z $other_runs || ! -e $other_runs/$1/$2/run.json ]] || run_home=$other_runs/$1/$2
    [[ ! -e $run_home/run.json ]] || run_dir=$run_home
    is_cluster_procedure "$1" && ! read_pid "$run_home/pid" >/dev/null || return 0
    rm -rf "$copy"
    mkdir -p "$copy"
    [[ -z $run_dir ]] || cp "$run_dir"/{run.json,journal.ndjson} "$copy"
    answer=$(cx-runs fetch "$2" "$copy" --allow-untrusted --json 2>"$copy.err" </dev/null) || status=$?
    if ((status == 65 || status == 77)); then
        note_reason "$copy.err" "$status" cx-runs
        bad_signature=$(<"$scratch/reason")
    fi
    ((status == 0)) && jq -e .changed <<<"$answer" >/dev/null || return 0
    run_dir=$copy
    fetched_status=$(jq -r .status <<<"$answer")
    ! jq -e '.trusted and .signed_by_caller' <<<"$answer" >/dev/null || return 0
    problem=$(find_more_than_data "$1")
    [[ -n $problem ]] || return 0
    signer=$(jq -r '"\(.signed_by.name) has signed it with the role \(.signed_by.role)"
        + if .signer_expired then ", by a certificate that has expired" else "" end' <<<"$answer")
    if jq -e .trusted <<<"$answer" >/dev/null; then other_signer=$signer; else distrust="$signer, and $problem"; fi
}

# find_more_than_data PROCEDURE: prints what in the run could do harm if somebody has made it up; nothing when it is plain data.
find_more_than_data() {
    local problem
    problem=$(jq -nr --rawfile parameters "$run_dir/run.json" --rawfile journal "$run_dir/journal.ndjson" --arg procedure "$1" \
        --arg id "${run_dir##*/}" --arg id_form "$id_form" -f "$lib/jq/untrusted_run.jq" 2>/dev/null) || problem="it is malformed"
    problem=${problem:0:200}
    echo "${problem//[[:cntrl:]]/ }"
}

need_trusted_run() {
    [[ -z $distrust ]] || give_up permission "run ${run_dir##*/} can't be taken over: $distrust" \
        "nothing was changed; run this on the host where it ran last, as the same user, or begin a new run. Or read its commands (caxton runs show ${run_dir##*/} --json) and make them yours: cx-runs fetch ${run_dir##*/} $run_home --allow-untrusted"
}

# confirm_commands: another person's commands run only when the caller has seen them. Unlike confirm, no terminal is no yes.
confirm_commands() {
    local reply
    [[ -n $other_signer ]] || return 0
    (
        use_terminal
        complain "run ${run_dir##*/}: $other_signer. It has these commands and parameters:"
        jq -ac 'if .command_base64 then .command = (.command_base64 | @base64d | split("\u0000") | if last == "" then .[:-1] else . end) else . end
            | del(.run_id, .procedure, .started_at) | to_entries[] | select(.value != "") | {(.key): .value}' "$run_dir/run.json" | sed 's/^{/  /; s/}$//' >&2
    )
    ! ${option[yes]} && ! ${option[dry_run]} || return 0
    can_ask || give_up permission "run ${run_dir##*/} has the commands of another person" "nothing was changed; read them, and add --yes"
    ask "run them with your rights? [y/N] "
    [[ $reply == [yY]* ]] || give_up busy "not confirmed: nothing was done"
}

# adopt_run: makes the temporary copy the run's folder on this host.
adopt_run() {
    local name
    [[ $run_dir == "$scratch/fetched/"* ]] || return 0
    (umask 077 && mkdir -p "$run_home")
    for name in journal.ndjson run.json; do # a folder counts once it has run.json
        cp "$run_dir/$name" "$run_home/$name.new"
        sync "$run_home/$name.new"
        mv "$run_home/$name.new" "$run_home/$name"
    done
    sync "$run_home"
    run_dir=$run_home fetched_status=""
}
