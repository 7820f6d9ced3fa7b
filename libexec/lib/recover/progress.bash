# recover/progress.bash: how far a recovery has come, so that a second run goes on from there; sourced by recover/data.bash.
#
# The progress is the JSON file $recovering: CONFIG.recovering, or a draft of it until the first step and in a dry run. In the end it
# becomes CONFIG.recovered. Only this file changes it. A recovery that an earlier release has begun must go on, so no string may change.
#
# `pending` lists what is still to come back, and `done` what must not be done again. Their entries:
#
#   node                      the node's data
#   files                     the node's files, such as local policies and secrets
#   elsewhere/etc/default/cx  that file has replaced the package's
#   service NAME              the whole service. The rest of the host is one, too, and the last
#   files of NAME             its directories; for the rest of the host, those of all disks
#   streams of NAME           its dumps
#   certificate NAME          its new certificate
#   data of NAME              pending: no backup has some of its data; done: a person has seen that
#   epoch                     pending: no majority was left, so the settings need a new epoch
#   consent                   somebody has agreed that the rest of the host goes back in its place
#   files below PATH          the files of the rest of the host on that disk
#   settings of sshd          those that only this host had are judged
#   and those of the table in steps.bash
#
# The other keys:
#
#   format, node_id, lost, at, data_only, kept   what the first run has decided
#   backups, scratch   the chosen backups, and the $scratch that their paths are in
#   held_since         no job or agent starts while it is there (lib/config/recovery.h)
#   same_name          this host is to get the name of the lost one
#   new_address        its settings are to get this host's address and network card
#   awaits_restart     they have got those after programs had started
#   given_up           the names of --give-up
#   disks              {PATH: ready or attached}, as each further disk was first seen
#   filled_mounts      where this recovery has mounted something that has data
#   installed          [start, end] of the installation of the packages
#   sources_aside      the old sources, keys and pins of apt, and the sources of the time that are not restored in their place
#   refused, told      {PATH: reason} for settings that would lock the caller out, and the paths that a result has shown
#   lost_owners        [{name, serial}] of the owners' certificates that cx had left on the lost host
#   previous, notes    for the result
#   address_notes      the same, but each run replaces them
#   move_options       of the first step of a move, which has prepared this host
#   accepted           the items of its --accept
#   code, awaits_claim   of its last step: the hand-over's code; nothing is stored yet, so the old host may still take the move back
#
# The first step of a move keeps its progress in $preparation. A later run, or a recovery, goes on from there with newer backups.
#
# The node, cx-backup, bootstrap and dr-drill read `pending` or `held_since`, too.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# ---- the file

# ask_progress CONDITION [NAME]: true if this condition of jq holds, in which NAME is $name.
ask_progress() {
    jq -e --arg name "${2-}" "$1" "$recovering" >/dev/null
}

# change_progress FILTER [NAME]: changes the file by a filter of jq, in which NAME is $name. A move does so from several processes.
change_progress() (
    if is_dry_run; then return 0; fi
    lock_file 6 "${scratch%/beside-*}/progress.lock" 600 || give_up busy "another step is still changing $recovering"
    jq -c --arg name "${2-}" "$1" "$recovering" >"$recovering.new"
    chmod 0644 "$recovering.new"
    sync "$recovering.new"
    mv -T "$recovering.new" "$recovering"
    sync "${recovering%/*}"
)

is_entry_done() { ask_progress 'any(.done[]?; . == $name)' "$1"; }
is_entry_pending() { ask_progress 'any(.pending[]?; . == $name)' "$1"; }
set_entry_done() { change_progress '.pending -= [$name] | .done = ((.done // []) - [$name] + [$name])' "$1"; }
set_entry_undone() { change_progress '.done -= [$name]' "$1"; }
set_entry_pending() { change_progress '.pending = (.pending - [$name] + [$name])' "$1"; }

has_preparation() { may_change_system && [[ -e $preparation ]]; }

# read_preparation: prints what holds for newer backups, too. keep_facts reopens the steps whose facts have changed.
read_preparation() {
    jq '{kept, same_name, new_address, disks, filled_mounts, sources_aside, refused, told, previous, move_options, held_since: (now | todate),
         installed: (select(any(.done[]; . == "files below /") | not).installed // null),
         done: [.done[] | select(IN($ARGS.positional[]))]}
        | del(.[] | nulls)' "$preparation" --args "${kept_entries[@]}"
}

read_earlier_progress() {
    if [[ -e $CX_CONFIG.recovering ]]; then
        cat "$CX_CONFIG.recovering"
    elif has_preparation; then
        read_preparation
    else
        jq -n '{held_since: (now | todate)}'
    fi
}

# draft_progress: writes what pin_backups will save. A recovery that begins holds the host's work back.
draft_progress() {
    recovering=$scratch/recovering
    read_earlier_progress | jq -c --slurpfile plan "$scratch/recovery.json" --slurpfile backups "$scratch/backups.json" \
        --arg scratch "$scratch" --arg at "${option[at]}" --argjson force "${option[force]}" --argjson data_only "${option[data_only]}" \
        --argjson of_move "$keys_of_move" '
        {format: 1, $at, kept: "/var/lib/lost-host/\(now | strftime("%Y%m%dT%H%M%SZ"))", pending: ["node", "service \($backups[0][].name | strings)"], done: []} + . + $of_move
        + ($plan[0] | {node_id, lost}) + {scratch: $scratch, backups: [$backups[0][] | select(.opens)]}
        | .data_only = (.data_only or $data_only)
        | .pending -= [$backups[0][] | select($force and .name and (.opens | not)) | "service \(.name)"]' >"$scratch/recovering"
    mark_given_up
}

# save_progress FILE: makes the draft the progress.
save_progress() {
    write_public "$1" <"$scratch/recovering"
    recovering=$1
}

# close_progress: ends the recovery, unless something is missing.
close_progress() {
    if [[ -s $scratch/missing || ! -e $CX_CONFIG.recovering ]] || is_dry_run; then return 0; fi
    if has_preparation; then rm "$preparation"; fi
    mv -T "$CX_CONFIG.recovering" "$CX_CONFIG.recovered"
    sync "${CX_CONFIG%/*}"
    rm -rf "$kept/work"
}

# ---- steps that are done once

# check_step_entry ENTRY: a misspelt one would pass for "not done".
check_step_entry() {
    [[ -n ${step_of_entry[$1]-} ]] || give_up internal "the progress of a recovery has no entry $1"
}

is_step_done() {
    check_step_entry "$1"
    is_entry_done "$1"
}

note_step_done() {
    check_step_entry "$1"
    set_entry_done "$1"
}

# step_has_work ENTRY: false if an earlier run has done the step, or in a dry run. Its record then says `skipped` or `planned`.
step_has_work() {
    if is_step_done "$1"; then
        outcome=skipped
        return 1
    fi
    ! is_planned
}

# ---- the node

is_node_data_pending() { is_entry_pending node; }
note_node_data_back() { set_entry_done node; }

# has_restored_node_data: may be asked before there is a draft.
has_restored_node_data() {
    [[ -e $CX_CONFIG.recovering ]] && ! recovering=$CX_CONFIG.recovering is_node_data_pending
}

are_node_files_back() { is_entry_done files; }
note_node_files_pending() { set_entry_pending files; }
note_node_files_back() { set_entry_done files; }

is_default_file_back() { is_entry_done elsewhere/etc/default/cx; }
note_default_file_back() { set_entry_done elsewhere/etc/default/cx; }

needs_new_epoch() { is_entry_pending epoch; }
note_epoch_needed() { set_entry_pending epoch; }
note_epoch_settled() { set_entry_done epoch; }

are_lost_owners_known() { ask_progress .lost_owners; }
note_lost_owners() { change_progress '.lost_owners = ($name | fromjson)' "$1"; }

is_held() { ask_progress .held_since; }
note_hold_ended() { change_progress 'del(.held_since)'; }

# ---- services. The first argument is the name of one, and a second is `files` or `streams`.

is_service_pending() { is_entry_pending "service $1"; }
is_service_done() { is_entry_done "service $1"; }
note_service_done() { set_entry_done "service $1"; }

# has_started_services: a run has come past the start of the services.
has_started_services() { ask_progress 'any(.done[]?; startswith("service "))'; }

is_part_back() { is_entry_done "$2 of $1"; }
note_part_back() { set_entry_done "$2 of $1"; }

has_new_certificate() { is_entry_done "certificate $1"; }
note_certificate_pending() { set_entry_pending "certificate $1"; }
note_new_certificate() { set_entry_done "certificate $1"; }

is_data_loss_accepted() { is_entry_done "data of $1"; }
note_data_loss() { set_entry_pending "data of $1"; }

# accept_data_losses: whoever runs the command again has seen which data no backup has.
accept_data_losses() {
    local entry
    while IFS= read -r entry; do set_entry_done "$entry"; done < <(jq -r '.pending[] | select(startswith("data of "))' "$recovering")
}

# list_unfinished_backups: prints the names of the chosen backups whose service is not done.
list_unfinished_backups() {
    jq -r '([.backups[].name | strings] - [.done[]? | ltrimstr("service ")])[]' "$recovering"
}

# list_awaited: prints the data that this host waits for.
list_awaited() {
    jq -r '.pending[] | select(test("^(node$|service |data of )"))' "$recovering"
}

is_given_up() { ask_progress 'any(.given_up[]?; . == $name)' "$1"; }

# mark_given_up: changes the draft by --give-up.
mark_given_up() {
    local name names=()
    IFS=, read -ra names <<<"${option[give_up]}"
    for name in "${names[@]}"; do
        jq -ce --arg name "$name" --arg rest "$rest" '["service \($name)", "data of \($name)", "certificate \($name)"] as $parts
            | select(any(.pending[]; IN($parts[])) or any(.given_up[]?; . == $name) or ($name == $rest and any(.done[]; . == "consent")))
            | .pending -= $parts | .done = (.done + $parts | unique) | .given_up = (.given_up + [$name] | unique)' \
            "$scratch/recovering" >"$scratch/marked" ||
            give_up not_found "--give-up: this recovery does not wait for a service $name" "it waits for: $(list_awaited | paste -sd, | grep . || echo none)"
        mv "$scratch/marked" "$scratch/recovering"
    done
}

# ---- the rest of the host

has_consent() { is_entry_done consent; }
note_consent() { set_entry_done consent; }
was_begun_data_only() { ask_progress .data_only; }
wants_same_name() { ask_progress .same_name; }
note_same_name() { change_progress '.same_name = true'; }
wants_new_address() { ask_progress .new_address; }
note_new_address() { change_progress '.new_address = true'; }
needs_restart() { ask_progress .awaits_restart; }
note_restart_needed() { change_progress '.awaits_restart = true'; }
note_restart_done() { change_progress 'del(.awaits_restart)'; }

is_rest_pending() { is_service_pending "$rest"; }
is_rest_given_up() { is_given_up "$rest"; }
are_rest_files_back() { is_part_back "$rest" files; }
waits_only_for_rest() { [[ $(list_awaited) == ?("service $rest") ]]; }

is_disk_back() { is_entry_done "files below $1"; }
note_disk_back() { set_entry_done "files below $1"; }

# noted_disk_state PATH: prints ready or attached. False for a disk that was not seen yet.
noted_disk_state() { jq -er --arg path "$1" '.disks[$path] | values' "$recovering"; }
note_disk_state() { change_progress ".disks[\$name] = \"$2\"" "$1"; }
has_attached_disk() { ask_progress 'any(.disks[]?; . == "attached")'; }

note_filled_mount() { change_progress '.filled_mounts = (.filled_mounts + [$name] | unique)' "$1"; }
list_filled_mounts() { jq -r '.filled_mounts[]?' "$recovering"; }

note_installation_begun() { change_progress '.installed[0] //= now'; }
note_installation_ended() { change_progress '.installed[1] = now'; }
note_path_aside() { change_progress '.sources_aside = (.sources_aside + [$name] | unique)' "$1"; }
is_path_aside() { ask_progress 'any(.sources_aside[]?; . == $name)' "$1"; }

are_sshd_settings_judged() { is_entry_done "settings of sshd"; }
note_sshd_settings_judged() { set_entry_done "settings of sshd"; }

# note_refusal PATH REASON
note_refusal() {
    change_progress '.refused += ($name | fromjson)' "$(jq -nc --arg path "$1" --arg reason "$2" '{($path): $reason}')"
}

list_refused_paths() { jq -r '.refused // {} | keys[]' "$recovering"; }

# forget_refusals PATHS: one on each line.
forget_refusals() { change_progress 'del(.refused[($name / "\n")[]])' "$1"; }

# list_refusals: prints each path and its reason, with a tab between them.
list_refusals() { jq -r '.refused // {} | to_entries[] | [.key, .value] | @tsv' "$recovering"; }

was_refusal_told() { ask_progress 'any(.told[]?; . == $name)' "$1"; }

note_refusals_told() {
    if [[ -e $recovering ]] && ask_progress .refused; then change_progress '.told = (.refused | keys)'; fi
}

# ---- a move

is_move() { ask_progress .move_options; }
is_accepted() { ask_progress 'any(.accepted[]?; . == $name)' "$1"; }

# awaits_claim: may be asked before there is a draft.
awaits_claim() { [[ -e $CX_CONFIG.recovering ]] && recovering=$CX_CONFIG.recovering ask_progress .awaits_claim; }
note_claim() { change_progress 'del(.awaits_claim)'; }

# ---- for the result

add_note() { change_progress '.notes = ((.notes // []) - [$name] + [$name])' "$1"; }
drop_note() { change_progress '.notes = (.notes // []) - [$name]' "$1"; }
set_address_notes() { change_progress '.address_notes = $name / "\n"' "$1"; }
note_previous_path() { change_progress '.previous += [$name]' "$1"; }

# note_previous: remembers where the last restore has put what this host had before.
note_previous() {
    change_progress '.previous = (.previous + ($name | fromjson) | unique)' "$(jq -c '[.places[]?.previous | strings]' "$scratch/restore.json")"
}

# note_remarks NAME: remembers what the last restore has said, such as where a loader has kept the old database.
note_remarks() {
    change_progress '.notes += ($name | fromjson)' \
        "$(jq -Rcn --arg name "$1" '[inputs | fromjson? | .remark? | strings | "\($name): \(.)"][:50]' "$scratch/stderr")"
}

# report_unfinished: adds all that is pending to what is missing, for a run that restores nothing.
report_unfinished() {
    jq -c '.pending[], (select(any(.done[]; . == "backups") | not) | "the last steps")
        | {what: ., reason: "the recovery has not finished that", command: "sudo caxton recover --kit FILE"}' "$recovering" >>"$scratch/missing"
}
