# rebuild/host.bash: brings the rest of a lost host back (doc/reference/recovery.md); sourced by recover/data.bash. It decides which
# steps do that, and has their one question. The parts are in the files that it sources.
#
# All that is not put in its place stays in $kept, which only root can read:
#
#   old/        files of the lost host: of its machine, of its programs, and what did not fit
#   new/        what this host had in the place of a restored file
#   originals/  restored files as they were before they got this host's address
#   host.json   what the backup has noted of the lost host (jq/host_facts.jq)
#   work/       the lost host's /etc and dpkg, until the recovery has ended
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

kept=""
caller=${SUDO_USER:-${CX_REHEARSED_BY:-root}} # who must keep the login
# After `su -`, only the session knows who has logged in.
if [[ $caller == root ]]; then caller=$(logname 2>/dev/null || echo root); fi

for file in ../recover/{alive,machine} places loans repairs keys address name numbers accounts packages snaps system release choices logs flags mounts login firewall \
    shut-ports units gate drain containers layers ../recover/compare; do
    # shellcheck source=/dev/null # shellcheck reads each of them by itself
    source "${BASH_SOURCE[0]%/*}/$file.bash"
done

# old_value FILTER [OPTION…]: prints a part of host.json.
old_value() {
    jq -r "${@:2}" "$1" "$facts"
}

has_rest_backup() { [[ $rest_mode != none ]]; }
puts_rest_back() { [[ $rest_mode == back ]]; }

# may_change_system: false for the node of a local cluster, which is a guest on this machine.
may_change_system() {
    [[ $EUID == 0 && $host_config == /etc/caxton/config.yaml ]]
}

is_other_release() {
    # shellcheck source=/dev/null
    [[ $(source /etc/os-release && echo "${ID-} ${VERSION_ID-}") != "$(old_value '.release | "\(.id) \(.version)"')" ]]
}

# on_network COMMAND…: a rehearsal has no network, except for what it must download.
on_network() {
    ${CX_REHEARSAL_NETWORK:+nsenter "--net=$CX_REHEARSAL_NETWORK"} "$@"
}

# name_some: prints the first lines of stdin as a list, and how many more there are.
name_some() {
    jq -Rrn '[inputs] | (.[:12] | join(", ")) + (if length > 12 then " and \(length - 12) more" else "" end)'
}

# ---- before anything is changed

# was_rest_on: a backup that the team has turned off is out of date. The node's backup has the descriptions of its own time, so a
# later backup of the rest counts without one.
was_rest_on() {
    [[ -d $old_host/config && -z $(described "$rest" '.backup.rest_of_host // empty') ]] || return 0
    [[ -z $(described "$rest" .name) && $backup_id > $(jq -r '.backups[] | select(.name == null).id' "$recovering") ]]
}

# fetch_facts FILE: of the chosen backup, unless they are there.
fetch_facts() {
    [[ -s $1 ]] || tool cx-backup dump "$backup_id" cx-service/host.json "${backup_options[@]:1}" --component description --config /dev/null \
        >"$1" 2>/dev/null ||
        give_up invalid "backup $backup_id does not say what the lost host had: $(<"$scratch/reason")" "--at TIME takes an earlier backup"
}

look_at_rest() {
    tick "read what ${option[node_id]} had"
    kept=$(jq -r .kept "$recovering") facts=$scratch/old-host.json
    if was_begun_data_only; then option[data_only]=true; fi
    may_change_system && choose_backup "$rest" || return 0
    if is_rest_given_up && ! has_consent; then return 0; fi
    was_rest_on || return 0
    fetch_facts "$facts"
    [[ $(old_value .version) == 1 ]] || give_up invalid "backup $backup_id was made by a newer cx" "install that release on this host"
    compare_systems
    if is_other_cpu; then name_packages_for_cpu; fi
    if wants_same_name; then option[same_name]=true; fi
    if wants_new_address; then
        if ${option[no_new_address]}; then
            give_up exists "--no-new-address: the settings have got this host's address already" "begin again on an empty host"
        fi
        option[new_address]=true
    fi
    if ${option[data_only]}; then
        ! has_consent || give_up exists "--data-only: this recovery has begun to put all files back" "begin again on an empty host"
        rest_mode=aside
    else
        rest_mode=back
        widen_machine
    fi
}

# measure_backup NAME [OPTION…]: notes what cx-restore measure says of it. One that can't be listed fails later, with its reason.
measure_backup() {
    local loans=()
    choose_backup "$1"
    mapfile -t loans < <(list_loans "$1")
    cx-restore measure "${backup_options[@]}" "${loans[@]/#/--without=}" "${@:2}" --config /dev/null 2>/dev/null |
        jq -c --arg name "$1" '.loans[].name = $name' >"$scratch/measured-$1" || true
}

# measure_needs [OPTION…]: prints {bytes, files, loans}: what all backups, packages and images will take on the root disk. The options
# are for cx-restore measure. Most of the time goes into waiting for the storage, and providers allow about ten connections.
# shellcheck disable=SC2120 # rehearsal/room.bash gives options
measure_needs() (
    local name disks=()
    ${option[rehearse]:-false} || mapfile -t disks < <(list_disks)
    while IFS= read -r name; do
        while (($(jobs -pr | wc -l) > 4)); do nap 0.1; done
        measure_backup "$name" "${disks[@]/#/--without=}" "$@" &
    done < <(jq -r '.backups[] | .name // ""' "$recovering")
    wait
    {
        cat "$scratch"/measured-* </dev/null
        if puts_rest_back; then
            old_value '{bytes: (1.3 * (.packages[] | select(.name | IN(($absent / "\n")[])).bytes), (.images[]? | select(.is_unused | not).bytes))}' \
                --arg absent "$(list_absent_packages)"
        fi
    } | jq -sc '{bytes: (map(.bytes) | add // 0 | ceil), files: (map(.files) | add // 0), loans: [.[].loans[]?]}'
)

# check_room: sets needed_bytes.
check_room() {
    local free reason=""
    tick "measure what this host needs"
    needed_bytes=$(measure_needs | jq .bytes | integer)
    free=$(df --output=source,avail --block-size 1 / /var/lib /srv /home /opt /usr 2>/dev/null | sort -u | awk '{sum += $2} END {printf "%.0f\n", sum}' | integer)
    # shellcheck disable=SC2034 # unless_forced reads it
    ((needed_bytes <= free)) || reason="it needs about $(numfmt --to si "$needed_bytes")B, and $(numfmt --to si "$free")B are free"
    unless_forced cant_create "this host has too little room for ${option[node_id]}" "take a host with a larger disk; or --force tries anyway"
}

# confirm_rest QUESTION: the one question. It covers all that root will run, the old name and the new address. Later runs go by the progress.
confirm_rest() {
    local needed_bytes name="" question
    if has_consent; then
        option[yes]=true
    elif has_rest_backup && [[ ! -e $host_config.recovering ]]; then
        name_systems
        check_room
        if ! puts_rest_back && { is_no_upgrade || is_other_cpu; }; then set -- "Go on with this system?${1:+ $1}"; fi
    fi
    if puts_rest_back && ! has_consent; then
        ${option[no_new_address]} || option[new_address]=true
        ${option[no_same_name]} || option[same_name]=true name=$(read_old_name)
        question="Make this host ${option[node_id]}${name:+, with the host name $name}?${1:+ $1}"
        say "this host gets the accounts, $(list_absent_packages | wc -l) packages and all files of ${option[node_id]}${needed_bytes:+, about $(numfmt --to si "$needed_bytes")B}." \
            "Root will run what is among them, also what an intruder has left; after a break-in, use$([[ ${0##*/} != move ]] || echo " caxton recover") --data-only"
        announce_ufw
        warn_of_numbers
        offer_new_address
        confirm "$question"
        option[yes]=true
    elif [[ -n $1 ]]; then
        confirm "$1"
    else
        need_answer "Restore the files that root would run or obey?" # confirm_files knows them only after the first changes
    fi
}

# ---- the work

prepare_host() {
    if has_rest_backup; then run_steps accounts; fi
}

# rebuild_host: before the services get their data. The units stay off until finish_host.
rebuild_host() {
    if puts_rest_back && is_rest_given_up; then
        return 0
    elif puts_rest_back; then
        run_steps packages files
    elif [[ $rest_mode == aside ]]; then
        run_steps aside
    fi
    if is_rehearsal && ! puts_rest_back; then run_steps needs; fi
}

# finish_host: after the services.
finish_host() {
    run_steps units comparison
    if [[ -s $kept/tried ]]; then restore_login; fi # a service's directories may have such files
    report_unfit_software
    report_refusals
    report_unwritten
    report_old_address
}

# reopen_changed_steps: the old host goes on after the first step of a move.
reopen_changed_steps() {
    local entry
    for entry in "${!facts_of_entry[@]}"; do
        if jq -es "map([${facts_of_entry[$entry]}]) | .[0] != .[1]" "$kept/host.json" "$facts" >/dev/null; then set_entry_undone "$entry"; fi
    done
    note_earlier_keys
    is_disk_back / || take_back_keys
}

keep_facts() {
    ! is_planned || return 0
    make_kept
    if [[ -e $kept/host.json ]] && is_move; then reopen_changed_steps; fi
    install -m 0600 "$facts" "$kept/host.json.new"
    mv -T "$kept/host.json.new" "$kept/host.json"
    facts=$kept/host.json
    if ${option[same_name]}; then note_same_name; fi
    if ${option[new_address]}; then note_new_address; fi
    if puts_rest_back; then note_consent; fi
    note_disks
}

# put_files_back: each disk is a part of its own, since it may be mounted only later.
put_files_back() {
    local disk
    choose_backup "$rest"
    if is_dry_run; then add_restored "service $rest"; fi
    while IFS= read -r disk; do
        ! is_disk_back "$disk" || continue
        case $(state_of_disk "$disk") in
            ready) is_dry_run || restore_disk "$disk" ;;
            absent)
                write_plan '{below: [$disk]}' --arg disk "$disk"
                [[ $(count_files | jq .files) == 0 ]] || await_disk "$disk"
                ;;
        esac
    done < <(echo / && list_disks)
    ! is_planned || return 0
    mount_loans "$rest" || fail_step "$(<"$scratch/reason")"
    if [[ ! -e $scratch/awaits-disk ]]; then note_part_back "$rest" files; fi
    if is_rest_pending; then apply_settings; fi
    finish_packages
}

# put_rest_aside: for --data-only.
put_rest_aside() {
    choose_backup "$rest"
    is_rest_pending || return 0
    add_restored "service $rest"
    ! is_planned || return 0
    write_plan '{all_aside: true}'
    restore_chosen --component files --recovery "$scratch/fates.json" --target "$kept/old" || fail_step "$(<"$scratch/reason")"
    report_losses "service $rest"
    add_note "All other files of the lost host are in $kept/old, and none is in use. cx can't tell whether they, the dumps or the restored directories are clean."
    note_service_done "$rest"
}

# note_old_files: says what a person may have to look at.
note_old_files() {
    add_note "Files of the old machine, such as those of its disks and network, are in $kept/old. What they replaced here is in $kept/new."
    if [[ -s $kept/unfit ]]; then
        add_note "These did not fit this host's packages, and are in $kept/old, too (all: $kept/unfit): $(sort -u "$kept/unfit" | name_some)"
    fi
    note_numbers
}
