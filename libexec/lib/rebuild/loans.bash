# rebuild/loans.bash: in the copy of a rehearsal, puts the lent directories in their places; sourced by host.bash.
#
# rehearsal/room.bash has chosen them, and bare-root.bash has mounted them below $copy_run/lent. The restore makes each as an empty
# directory, so its parents and the links on its way are those of a real recovery. Elsewhere there is no room.json, and nothing to do.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# room_value FILTER NAME: FILTER has the backup's $name.
room_value() {
    [[ ! -e $scratch/room.json ]] || jq -r --arg name "$2" "$1" "$scratch/room.json"
}

# list_loans NAME: prints the directories that are lent instead of that backup's.
list_loans() {
    room_value '.lent[] | select(.name == $name).path' "$1"
}

# skip_loans NAME: adds them to $scratch/fates.json. A storage on this host is mounted read-only, and must stay where it is.
skip_loans() {
    local plan
    [[ -e $scratch/room.json ]] || return 0
    plan=$(jq -c --slurpfile room "$scratch/room.json" --arg name "$1" \
        '.lent = [$room[0].lent[] | select(.name == $name).path] | .untouched += $room[0].storages' "$scratch/fates.json") || return
    echo "$plan" >"$scratch/fates.json"
}

# list_new_numbers passwd|group: prints "OLD NEW" for each account that has another number here.
list_new_numbers() {
    [[ ! -e $kept/work/etc/$1 ]] ||
        awk -F : 'NR == FNR {here[$1] = $3; next} $1 in here && here[$1] != $3 && !seen[$3]++ {print $3, here[$1]}' "/etc/$1" "$kept/work/etc/$1"
}

# renumber_loan PATH: a restore finds owners by their names, except where containers write. All files are listed before any is changed,
# since two accounts may have swapped their numbers.
renumber_loan() {
    local old new path list spared=() tests=()
    has_rest_backup || return 0
    while IFS= read -r path; do
        [[ $1/ != "$path"/* ]] || return 0
        if [[ -e $path ]]; then spared+=(-samefile "$path" -prune -o); fi
    done < <(old_value '.by_number[]?')
    while read -r old new; do tests+=(-uid "$old" -fprint0 "$scratch/renumbered-$new" ","); done < <(list_new_numbers passwd)
    while read -r old new; do tests+=(-gid "$old" -fprint0 "$scratch/renumbered-$new" ","); done < <(list_new_numbers group | sed 's/ / :/')
    ((${#tests[@]})) || return 0
    find "$1" -ignore_readdir_race "${spared[@]}" \( "${tests[@]}" -true \) || return
    for list in "$scratch"/renumbered-*; do
        xargs -0r chown -h "${list##*-}" <"$list" 2>/dev/null || true # the live host removes files meanwhile
        rm "$list"
    done
}

# mount_loans NAME: after the restore of that backup's files.
mount_loans() {
    local number path
    while IFS= read -r number && IFS= read -r path; do
        [[ -d $path ]] || continue # the restore has put it aside, or could not make it
        tool mount --bind "$copy_run/lent/$number" "$path" 2>/dev/null && tool renumber_loan "$path" 2>/dev/null || return
    done < <(room_value '.lent | to_entries[] | select(.value.name == $name) | .key, .value.path' "$1")
}
