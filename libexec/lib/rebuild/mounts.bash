# rebuild/mounts.bash: brings back the mounts and the swap of a lost host that need none of its devices; sourced by host.bash.
# cx-restore has put fstab and all such units aside. What can't be mounted now is not set up for the next boot either, which it
# might stop. The comparison names it.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# is_source_here SOURCE: false for a device of the old machine, and for a path that is not restored yet.
is_source_here() {
    [[ $1 != @(|/dev/*|+([A-Z])=*) ]] && [[ $1 != /[!/]* || -e $1 ]]
}

# may_cover PATH: a mount there hides nothing that this recovery or its caller needs, and is none of the lost host's disks.
may_cover() {
    local path
    for path in /{etc,usr/bin,proc,sys,dev/shm,run,tmp,var/log} "$kept" "$scratch" "$(getent passwd -- "$caller" | cut -d : -f 6)"; do
        [[ $path/ != "${1%/}"/* ]] || return 1
    done
    ! list_disks | grep -Fx -- "$1" >/dev/null
}

start_mount() { # UNIT
    timeout 100 systemctl start -- "$1" 2>/dev/null </dev/null
}

# spare_mount PATH: what a share or an attached disk has is newer than the backup of a service, which must not overwrite it.
# A second view of a disk that this recovery fills has nothing newer.
spare_mount() {
    local disk
    while IFS= read -r disk; do
        if [[ -w $1 && $(stat -c %d "$1") == "$(stat -c %d "$disk" 2>&1)" && $(state_of_disk "$disk") == ready ]]; then return 0; fi
    done < <(echo / && list_disks)
    [[ -n $(timeout 60 ls -A -- "$1" 2>&1) ]] || return 0
    note_filled_mount "$1"
    add_note "$1 is mounted and has data, so nothing was restored there."
}

# ---- fstab

# mount_line SOURCE PATH TYPE OPTIONS: true if the line of the old fstab may go into this host's.
mount_line() {
    is_source_here "$1" || return
    if [[ $3 == swap || (,$4, == *,noauto,* && $4 != *x-systemd.automount*) ]]; then return 0; fi
    may_cover "$2" || return
    if ! mountpoint -q -- "$2"; then
        [[ -e $2 ]] || quietly mkdir -p -- "$2" || return
        quietly timeout 60 mount --fstab "$kept/old/etc/fstab" --target "$2" || return
    elif [[ $(findmnt --noheadings --output SOURCE --mountpoint "$2") != "$1" && ! $1 -ef $2 ]]; then
        return 1 # somebody has mounted something else there
    fi
    spare_mount "$2"
}

# list_new_lines: prints the lines of the old fstab for which this host's has none.
list_new_lines() {
    awk '$1 ~ /^#/ || NF < 3 {next}
        {place = $3 == "swap" ? $1 : $2}
        FILENAME == "/etc/fstab" {known[place]; next}
        !(place in known)' /etc/fsta[b] "$kept"/old/etc/fsta[b] /dev/null
}

restore_fstab() {
    local line source path type options
    while IFS= read -r line; do
        read -r source path type options _ <<<"$line"
        mount_line "${source//\\040/ }" "${path//\\040/ }" "$type" "$options" || continue
        quietly touch /etc/fstab
        add_lines /etc/fstab <<<"$line"
        systemctl daemon-reload
    done < <(list_new_lines)
}

# ---- units

# restore_mount_unit UNIT: with its automount, its drop-ins, and the links that enable them.
restore_mount_unit() {
    local old=$kept/old/etc/systemd/system name=${1%.*} path
    local files=("$old/$name".{mount,automount,swap}*) links=("$old"/*/"$name".{mount,automount,swap})
    path=$(systemd-escape --unescape --path -- "$name") || return 0
    is_source_here "$(sed -nE 's/^\s*What\s*=\s*(.*\S).*/\1/p' "$old/$1" | tail -n 1)" && may_cover "$path" || return 0
    cp -an "${files[@]}" /etc/systemd/system || true # some versions of cp fail for what is there
    systemctl daemon-reload
    if [[ $1 == *.mount ]] && ((${#links[@]})); then
        start_mount "$1" || return 0 # its automount would also start for a share that is out of reach
        spare_mount "$path"
    fi
    adopt_files "${links[@]#"$kept/old"}"
    rm -r "${files[@]}"
}

# ---- swap

# make_swap_file PATH BYTES: the disk keeps as much room again. On Btrfs, the file must not be copied on write.
make_swap_file() {
    local free
    free=$(df --output=avail --block-size 1 "${1%/*}/" | tail -n 1 | tr -d ' ' | integer 0)
    ((free > 2 * $(integer 0 <<<"$2"))) || return 1
    install -m 0600 /dev/null "$1.new" || return
    chattr +C "$1.new" || true
    fallocate --length "$2" "$1.new" && mkswap "$1.new" && mv -T "$1.new" "$1"
}

# make_swap_files: a rehearsal shares the kernel of its host, and needs none.
make_swap_files() {
    local path bytes
    if ${option[rehearse]}; then return 0; fi
    if [[ $(old_value .swap_files) == null && -z $(swapon --show) ]] && grep -qsE '^[^#]*\sswap\s' "$kept/old/etc/fstab"; then
        add_note "The lost host had swap, and this one has none: a backup of an earlier release does not have its size."
    fi
    while read -r bytes path; do
        if [[ -e $path ]] || belongs_to_others "${path%/*}/"; then continue; fi
        quietly make_swap_file "$path" "$bytes" || rm -f "$path.new"
    done < <(old_value '.swap_files[]? | select(.path | startswith("/")) | "\(.bytes) \(.path)"')
}

# ---- steps

# restore_mounts: a step before the services, whose data may go there.
restore_mounts() {
    local file
    ! is_planned || return 0
    [[ -d /run/systemd/system ]] && are_rest_files_back || return 0
    restore_fstab
    for file in "$kept"/old/etc/systemd/system/*.{mount,swap}; do
        if [[ -f $file ]]; then
            restore_mount_unit "${file##*/}"
        elif [[ $file == */tmp.mount && $file -ef /dev/null ]]; then
            adopt_files "${file#"$kept/old"}" # the mask keeps /tmp on the disk
        fi
    done
    sync -f /etc
}

# finish_mounts: once all data is back, which has the sources of further mounts, and the first claim to the room.
finish_mounts() {
    make_swap_files
    restore_mounts
    systemctl daemon-reload
    start_mount swap.target || true # the comparison names it
}
