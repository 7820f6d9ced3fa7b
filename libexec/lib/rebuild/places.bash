# rebuild/places.bash: where the files of a lost host go; sourced by host.bash. cx-restore decides about each path
# (tools/restore/recover/fate.c). This file tells it what it can't know, and above all which disks are there.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

make_kept() {
    install -d -m 0700 "${kept%/*}" "$kept" "$kept"/{old,new,work}
}

# enter_parent PATH: changes to its directory, and fails if a link leads there. A user may put links on the way at any time, so root
# holds the directory open, and uses only the last name of PATH.
enter_parent() {
    cd -P -- "${1%/*}/" && [[ ${PWD%/} == "${1%/*}" ]]
}

# ---- disks

# list_disks: prints where the lost host had further disks, also those that had gone, since earlier backups have their data.
# The new host has its own layout for the system.
list_disks() {
    has_rest_backup || return 0
    old_value '.mounts[] | select(.kind == "disk").path
        | select(test("^/(boot|efi|etc|root|usr|var|var/lib|var/log|var/tmp|var/cache)$|^/(boot|var/log)/|[[:cntrl:]]") | not)'
}

# judge_disk PATH: prints absent, ready, or attached for one that has data already. A new host's own /home is not empty.
judge_disk() {
    local uuid
    uuid=$(old_value '.mounts[] | select(.path == $path).uuid // ""' --arg path "$1")
    if ! mountpoint -q -- "$1"; then
        if ${option[rehearse]} || [[ ,${option[without_disk]}, == *,"$1"?(/),* ]]; then echo ready; else echo absent; fi
    elif [[ $1 == /home && -n $uuid && $uuid != "$(findmnt --noheadings --first-only --output UUID --mountpoint "$1")" ]]; then
        echo ready
    elif [[ -n $(find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit) ]]; then
        echo attached
    else
        echo ready
    fi
}

# state_of_disk PATH: as it was when the recovery first saw it, since that fills it.
state_of_disk() {
    if [[ $1 == / ]]; then echo ready; else noted_disk_state "$1" || judge_disk "$1"; fi
}

# uncover_databases DISK: it was mounted over the empty databases that the packages have made. A dump needs those.
uncover_databases() {
    mountpoint -q -- "$1" && [[ $(old_value 'any(.dumped[].path + "/"; startswith($disk + "/"))' --arg disk "$1") == true ]] || return 0
    unshare --mount sh -c 'umount "$1" && cd "$1" && tar -c --numeric-owner .' - "$1" | tar -x --numeric-owner -C "$1"
}

note_disks() {
    local disk state
    while IFS= read -r disk; do
        state=$(state_of_disk "$disk")
        [[ $state != absent ]] || continue
        if [[ $state == ready ]] && is_step_done packages && ! noted_disk_state "$disk" >/dev/null; then
            uncover_databases "$disk"
        fi
        note_disk_state "$disk" "$state"
        if [[ $state == attached ]]; then add_note "$disk has data already, so nothing was restored there."; fi
    done < <(list_disks)
}

# await_disk PATH
await_disk() {
    [[ ! -e $scratch/awaits-disk ]] || ! grep -qFx -- "$1" "$scratch/awaits-disk" || return 0
    echo "$1" >>"$scratch/awaits-disk"
    add_missing "disk $1" "the lost host had a disk there, and its data waits for one" \
        "mount a disk at ${1@Q}, add it to /etc/fstab, and run this again; or, for the root disk: $recover_line --without-disk ${1@Q}"
}

# find_disk_of SERVICE STATE FILTER: prints a disk in that state that has one of the service's paths, or is in one. FILTER gives them.
find_disk_of() {
    local disk path
    while IFS= read -r disk; do
        while IFS= read -r path; do
            path=$(realpath -m -- "$path")
            [[ $path/ == "$disk"/* || $disk/ == "${path%/}"/* ]] || continue
            [[ $(state_of_disk "$disk") == "$2" ]] || continue
            echo "$disk"
            return
        done < <(old_value "$3" --arg service "$1" --argjson paths "$(described "$1" '.backup.paths // [] | tojson')")
    done < <(list_disks)
}

# waits_for_disk SERVICE
waits_for_disk() {
    local disk
    disk=$(find_disk_of "$1" absent '$paths[], (.dumped[] | select(.service == $service).path)')
    [[ -n $disk ]] || return 1
    await_disk "$disk"
    lack_service "$1" "its data waits for the disk at $disk"
}

# has_live_database SERVICE: it is on a disk that was attached again, and so is newer than any dump.
has_live_database() {
    [[ -n $(find_disk_of "$1" attached '.dumped[] | select(.service == $service).path') ]] || return 1
    add_note "$1: its database is on a disk that has data already, so no dump was loaded."
}

# ---- plans for cx-restore: see tools/restore/recover/recovery.c

# write_plan FILTER [OPTION…]: writes $scratch/fates.json. FILTER makes its own part; it has $disks, and those that are $unready.
write_plan() {
    local disk unready=() is_back=false is_other=false
    while IFS= read -r disk; do
        [[ $(state_of_disk "$disk") == ready ]] || unready+=("$disk")
    done < <(list_disks)
    mapfile -t -O "${#unready[@]}" unready < <(list_filled_mounts)
    if puts_rest_back; then is_back=true; fi
    if $is_back && is_other_release; then is_other=true; fi
    jq -c --arg kept "$kept" --argjson is_back "$is_back" --argjson is_other "$is_other" --arg facts "$facts" --arg login "$(find_linked_login && list_withheld_keys)" \
        --argjson disks "$(list_disks | jq -Rcn '[inputs]')" --argjson unready "$(jq -nc '$ARGS.positional' --args "${unready[@]}")" "${@:2}" '
        {paths: ["/"], removed_to: "\($kept)/new", aside: (.sources_aside + $login / "\n")}
        + (if $is_back then {old_dpkg: "\($kept)/work/var/lib/dpkg", host: $facts, is_other_release: $is_other, installed} else {} end)
        + ('"$1"')' "$recovering" >"$scratch/fates.json"
}

# count_files: prints what the plan would do with the files of the chosen backup. In doubt there are some.
count_files() {
    { # it ends with 1 if no backup has a path
        cx-restore run "${backup_options[@]}" --component files --recovery "$scratch/fates.json" --target "$kept/none" --dry-run --quiet \
            --config /dev/null 2>/dev/null || true
    } | jq -c .recovery | grep . || echo '{"files": 1, "aside_files": 1, "bytes": 0, "aside_bytes": 0}'
}

# fetch_files DIRECTORY FILTER [OPTION…]: puts some files of the chosen backup there, whatever their fate.
fetch_files() {
    write_plan "{all_aside: true} + ($2)" "${@:3}"
    restore_chosen --component files --recovery "$scratch/fates.json" --target "$1" --with-rights --discard-old
}

# put_aside [OPTION…]: the first half of a restore by $scratch/fates.json. It comes first, because a fate depends on what is here.
put_aside() {
    make_kept
    restore_chosen --component files --recovery "$scratch/fates.json" --target "$kept/old" --discard-old "$@" || return
    jq -r '.recovery.unfit[]' "$scratch/restore.json" >>"$kept/unfit"
    jq -r '.recovery.tried[]' "$scratch/restore.json" >>"$kept/tried"
    sync "$kept"/{unfit,tried}
}

# gather_replaced DIRECTORY: moves its files to $kept/new. A hard link needs the same mount, and a bind mount has only the same device.
gather_replaced() {
    local target=$kept/new${1%/*}
    [[ $(realpath -m -- "$target") == "$(realpath -- "$kept/new")${1%/*}" ]] || return 1 # users' links are kept there, too
    [[ $(findmnt --noheadings --output ID --target "$1") == "$(findmnt --noheadings --output ID --target "$kept")" ]] || return 1
    mkdir -p "$target" && cp -al --remove-destination -T "$1" "$target" && rm -rf "$1"
}

# keep_replaced: gathers what the last restore has replaced. What is on another mount stays there, and the result names it.
keep_replaced() {
    local path
    while IFS= read -r path; do
        if ! gather_replaced "$path" 2>/dev/null; then note_previous_path "$path"; fi
    done < <(jq -r '.places[].previous | strings' "$scratch/restore.json")
}

# restore_disk PATH: the rest's files on that disk.
restore_disk() {
    write_plan '{below: [$disk], untouched: [$disks[] | select(startswith($disk | rtrimstr("/") + "/"))]}' --arg disk "$1"
    skip_loans "$rest"
    name_placed_list "$1"
    put_aside --with-rights || fail_step "$(<"$scratch/reason")"
    restore_chosen --component files --recovery "$scratch/fates.json" --target / --with-rights || fail_step "$(<"$scratch/reason")"
    note_repairs "$1"
    keep_replaced
    note_obstacles
    report_losses "service $rest"
    merge_old_files
    note_disk_back "$1"
}

# restore_service_files NAME: in its place, but never over what makes this machine itself. Who has agreed to the rest of the host has
# agreed to all that root will run, so the files then get all their rights, too.
restore_service_files() {
    local rights=()
    if puts_rest_back; then rights=(--with-rights); fi
    if ! may_change_system; then
        restore_chosen --in-recovery --service "$1" --component files --no-services
        return
    fi
    write_plan '{$paths, untouched: $unready}' --argjson paths "$(described "$1" '.backup.paths | map(rtrimstr("/")) | tojson')" || return
    skip_loans "$1" || return
    name_placed_list "$1" || return
    if [[ $(count_files | jq .aside_files) != 0 ]]; then
        put_aside "${rights[@]}" || return
        add_note "Files of the old machine, such as those of its disks and network, are in $kept/old."
    fi
    restore_chosen --service "$1" --component files --no-services --recovery "$scratch/fates.json" "${rights[@]}" && note_repairs "$1" &&
        note_obstacles && mount_loans "$1" && merge_old_files && replace_in_service_files "$1"
}

# ---- what could not go in its place

# note_obstacles: after a restore in place.
note_obstacles() {
    local path
    jq -r '.recovery.renamed[]' "$scratch/restore.json" | while IFS= read -r path; do
        add_note "What this host had at ${path%.new-host*} was in the way, and is now $path."
    done
    jq -j '.recovery.locked[] + "\u0000"' "$scratch/restore.json" | while IFS= read -rd '' path; do
        if [[ -f $kept/old$path && ! -L $kept/old$path ]] && as_owner "$path" timeout 1m cmp -s - "$path" <"$kept/old$path"; then continue; fi
        note_unwritten "$path"
    done
}

# note_unwritten PATH: it must not keep the other files from coming back.
note_unwritten() {
    make_kept
    printf '%s\0' "$1" >>"$kept/work/unwritten"
}

# report_unwritten: names each such path once.
report_unwritten() {
    local path
    [[ -e $kept/work/unwritten ]] && ! is_dry_run || return 0
    while IFS= read -rd '' path; do
        add_missing "file $path" "it can't be changed here, so it is not as on the lost host" \
            "see why with sudo lsattr -d ${path@Q} and the same for its directory. If the lost host had the file, it is below $kept/old"
    done < <(sort -zu "$kept/work/unwritten")
    rm "$kept/work/unwritten"
}

# ---- files that both hosts have a part of

# add_lines FILE: appends those of stdin that it lacks, with the rights of its owner.
add_lines() {
    as_owner "${1%/*}" bash -c 'lines=$(grep -vFx -f "$1") || exit 0
        [[ -z $(tail -c 1 "$1") ]] || echo >>"$1"
        printf "%s\n" "$lines" >>"$1"' add_lines "$1"
}

merge_old_files() {
    [[ -d $kept/old ]] && ! ${option[data_only]} || return 0 # an intruder's key may be among them
    merge_old_keys
    merge_old_hosts
}
