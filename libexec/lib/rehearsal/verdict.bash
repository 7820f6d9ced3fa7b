# rehearsal/verdict.bash: what the end of a rehearsal means, and the record of that; sourced by recover. verdict.jq has the rules.
#
# A server that rehearses itself keeps two files in DATA_DIR-services. No backup has them, since they say nothing of a new host:
#
#   rehearsal.json   the record, which the status shows (record.jq)
#   rehearsal.log    what is missing, all that the recovery has said, and the journal of the copy, while the last rehearsal differs
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# find_rehearsal_file json|log
find_rehearsal_file() {
    echo "$(realpath -ms -- "$(cx-config get data_dir --raw)")-services/rehearsal.$1"
}

read_rehearsal_record() {
    if ! is_own_rehearsal || ! jq -ce 'select(.format == 1)' "$(find_rehearsal_file json)" 2>/dev/null; then echo '{}'; fi
}

# list_accepted_in_rehearsal: prints the items of --accept and of the record, as JSON.
list_accepted_in_rehearsal() {
    read_rehearsal_record | jq -c --arg given "$(printf '%s\n' "${repeated_values[@]}")" '(.accepted // []) + $given / "\n" | unique'
}

# is_recorded: other backups, or only a part of them, say nothing of the recovery that the owner would run.
is_recorded() {
    is_own_rehearsal && ! is_dry_run && ! ${option[data_only]} && [[ -z ${option[at]}${option[as_of]}${option[repo]}${option[give_up]} ]]
}

can_open_ca_key() {
    [[ -n ${option[ca_passphrase_file]} ]] || ! grep -qs ENCRYPTED "$kit_dir/ca/ca.key" ||
        stop_rehearsal "the CA's key has a passphrase, which --ca-passphrase-file FILE must give"
}

# ---- the evidence

# keep_evidence: while the copy is still there. On a full disk, programs fail with all kinds of errors; the words below are those of the
# C library and of apt. The guard has looked after the memory.
keep_evidence() {
    [[ -s $scratch/copy ]] || return 0
    {
        echo "---- the recovery in the copy"
        cat "$scratch"/copy.{out,errors}
        echo "---- apt in the copy"
        in_copy sh -c 'tail -q -n 500 /var/lib/lost-host/*/packages.log' || true
        echo "---- the trial of the login in the copy"
        in_copy sh -c 'tail -q -n 100 /var/lib/lost-host/*/login.log 2>/dev/null' || true
        echo "---- the journal of the copy"
        in_copy timeout 1m journalctl --no-pager --lines 5000 || true
    } >"$scratch/rehearsal.log" 2>&1 </dev/null
    if ! has_copy_room || grep -qE "No space left on device|You don't have enough free space" "$scratch/rehearsal.log"; then
        touch "$scratch/no-room"
    fi
}

# name_outage: prints why the storage does not answer now, if so.
name_outage() {
    local repos status=0
    tick "ask the storage"
    mapfile -t repos < <(list_repo_options)
    mkdir -p "$scratch/present"
    tool as_in_copy cx-backup survey --kit-dir "$kit_dir" --output "$scratch/present" "${repos[@]}" --json >"$scratch/present.json" 2>/dev/null || status=$?
    case $status in
        0) jq -r '.unreachable[:1][] | "the storage can'\''t be read: \(.reason)"' "$scratch/present.json" ;;
        69 | 75) cat "$scratch/reason" ;;
    esac
}

# ---- the result

# judge_rehearsal [OUTAGE]
judge_rehearsal() {
    local is_full=false is_own=false
    if is_own_rehearsal; then is_own=true; fi
    if [[ -e $scratch/no-room ]]; then is_full=true; fi
    [[ -e $scratch/room.json ]] || echo '{}' >"$scratch/room.json"
    jq -nc --rawfile out "$scratch/copy.out" --rawfile errors "$scratch/copy.errors" --rawfile stopped "$scratch/stopped" \
        --argjson is_full "$is_full" --slurpfile room "$scratch/room.json" --arg outage "${1-}" --arg node "${option[node_id]}" \
        --argjson is_own "$is_own" --argjson dry "${option[dry_run]}" -f "$lib/rehearsal/verdict.jq"
}

# keep_log: completes the result on stdin. The log may have secrets.
keep_log() {
    local file result
    file=$(find_rehearsal_file log) result=$(cat)
    (umask 022 && mkdir -p "${file%/*}")
    jq -r '.missing[] | "\(.what): \(.reason)"' <<<"$result" | cat - "$scratch/rehearsal.log" >"$scratch/whole.log"
    install -m 0600 "$scratch/whole.log" "$file"
    jq -c --arg file "$file" '.log = $file' <<<"$result"
}

# write_rehearsal_record RESULT
write_rehearsal_record() {
    local record
    record=$(read_rehearsal_record | jq --argjson result "$1" --argjson accepted "$(list_accepted_in_rehearsal)" --arg now "$(utc_time)" \
        -f "$lib/rehearsal/record.jq")
    write_public "$(find_rehearsal_file json)" <<<"$record"
    if [[ $(jq -r .verdict <<<"$1") == "came back" ]]; then rm -f "$(find_rehearsal_file log)"; fi
}

# end_rehearsal: prints the result, and ends the script.
end_rehearsal() {
    local result verdict refusal=()
    result=$(judge_rehearsal)
    if [[ $(jq .may_be_outage <<<"$result") == true ]]; then result=$(judge_rehearsal "$(name_outage)"); fi
    mapfile -t refusal < <(jq -r '.refusal | values | .code, .message, .hint // ""' <<<"$result")
    ((${#refusal[@]} == 0)) || give_up "${refusal[@]}"
    result=$(jq -c 'del(.may_be_outage, .refusal)' <<<"$result" | offer_acceptance "${recover_line/ --if-due/}" '^(?!step )')
    verdict=$(jq -r .verdict <<<"$result")
    if [[ $verdict == differs ]] && is_own_rehearsal; then result=$(keep_log <<<"$result"); fi
    if is_recorded; then write_rehearsal_record "$result"; fi
    print_result "$result" recover "$([[ $verdict == null ]] && echo recover || echo rehearsal)"
    case $verdict in
        differs) exit 1 ;;
        "not tried") exit 69 ;;
        *) exit 0 ;;
    esac
}
