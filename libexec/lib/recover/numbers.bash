# recover/numbers.bash: keeps the numbers of a lost host's people free for them; sourced by recover/host.bash.
#
# Images, volumes and the state of programs have numbers, not names. So an account of the new image gives way, unless it is in use.
# DATABASE is passwd or group.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# only_people: prints "NAME NUMBER" for those lines of passwd or group on stdin that are no system accounts.
only_people() {
    awk -F : '$1 !~ /^[-+#]/ && $3 ~ /^[0-9]+$/ && $3 >= 1000 && ($3 < 60001 || $3 > 65535) {print $1, $3}'
}

list_old_people() {
    old_value '.accounts[] | "\(.name):x:\(.uid)"' | only_people
}

# list_saved_numbers: prints the numbers of the lost host's accounts, and those of the owners in all its backups.
list_saved_numbers() (
    if has_rest_backup; then old_value '.accounts[].uid'; fi
    while IFS= read -r name; do
        choose_backup "$name"
        cx-backup ls "${backup_options[@]}" --component files --config /dev/null 2>/dev/null </dev/null |
            grep -oP '"[ug]id": *\K[0-9]+' | awk '!seen[$0]++' || true # it may have only dumps
    done < <(jq -r '.backups[]?.name | strings' "$recovering")
)

# find_free_number DATABASE [system]: prints a number that nothing has, here or in the backups. The one that useradd would take next
# may be that of a deleted account, whose files are still there.
find_free_number() {
    local first=50000 step=1
    if [[ ${2-} == system ]]; then first=999 step=-1; fi
    [[ -e $scratch/saved-numbers ]] || list_saved_numbers >"$scratch/saved-numbers"
    { cat "/etc/$1" && read_old "$1"; } | cut -d : -f 3 |
        awk -v number="$first" -v step="$step" '{taken[$1]} END {while (number in taken) number += step; print number}' - "$scratch/saved-numbers"
}

# is_in_use DATABASE NUMBER: an open login would lose its home and its sudo with its number.
is_in_use() {
    local fields=Uid flag=-u
    if [[ $1 == group ]]; then fields='Gid|Groups' flag=-G; fi
    [[ " $(id "$flag" -- "$caller") " == *" $2 "* ]] || grep -qsE "^($fields):.*\b$2\b" /proc/[0-9]*/status
}

# ---- before the question

# list_obstacles: prints "PERSON NUMBER ACCOUNT" for each person who can't get the old number, because that account here is in use.
# It has either the name or the number of that person, but not both.
list_obstacles() {
    local name number account held
    while read -r name number account held; do
        if is_in_use passwd "$held"; then echo "$name $number $account"; fi
    done < <(awk 'FILENAME == ARGV[1] {here[$1] = $2; next}
        {for (account in here) if ((account == $1) != (here[account] == $2)) print $1, $2, account, here[account]}' \
        <(only_people </etc/passwd) <(list_old_people))
}

# list_rescue_commands USER ACCOUNT…: prints how to run this recovery as a new USER, who logs in as the caller does.
list_rescue_commands() {
    local keys
    keys=$(getent passwd -- "$caller" | cut -d : -f 6)/.ssh/authorized_keys
    echo "sudo useradd --create-home --shell /bin/bash --uid $(find_free_number passwd) $1"
    if [[ -s $keys ]]; then
        printf 'sudo install -D -m 600 -o %s %q ~%s/.ssh/authorized_keys\n' "$1" "$keys" "$1"
    else
        echo "sudo passwd $1"
    fi
    echo "echo '$1 ALL=(ALL) NOPASSWD: ALL' | sudo install -m 440 /dev/stdin /etc/sudoers.d/$1"
    echo "# Log out, and log in as $1. Then:"
    printf 'sudo loginctl terminate-user %q 2>/dev/null\n' "${@:2}"
    printf 'sudo env -C %q %s\n' "$PWD" "${recover_line#sudo }"
}

# warn_of_numbers: says who will not get the old number, and how to avoid that.
warn_of_numbers() {
    local obstacles accounts=() user=rescue count=1
    obstacles=$(list_obstacles)
    [[ -n $obstacles ]] || return 0
    mapfile -t accounts < <(cut -d ' ' -f 3 <<<"$obstacles" | sort -u)
    complain "$(awk '{print $1 " (" $2 ")"}' <<<"$obstacles" | uniq | name_some) can't get the old user number while this host's account ${accounts[*]} is in use." \
        "Files follow the name, except where containers write: those would belong to ${accounts[0]}"
    if ${option[rehearse]:-false}; then return 0; fi # the commands would change the spare host
    complain "to keep the number, stop here and run:"
    if [[ " ${accounts[*]} " == *" $caller "* ]]; then
        while getent passwd "$user" >/dev/null || list_old_people | grep "^$user " >/dev/null; do user=rescue$((++count)); done
        list_rescue_commands "$user" "${accounts[@]}"
    else
        printf 'sudo loginctl terminate-user %q # and stop its units\n' "${accounts[@]}"
        echo "$recover_line"
    fi | sed 's/^/    /' >&2
}

# ---- the move

# change_owners DATABASE OLD NEW: of this machine's own files. usermod does that only in the home directory. An attached disk has
# the lost host's numbers, and an image of a container its own.
change_owners() {
    local test=-uid prefix="" path spared=(-path "${kept%/*}" -o -path /var/lib/docker -o -path '/var/lib/container[ds]')
    if [[ $1 == group ]]; then test=-gid prefix=:; fi
    while IFS= read -r path; do
        if [[ $(state_of_disk "$path") == attached ]]; then spared+=(-o -path "$path"); fi
    done < <(list_disks)
    find / /home /var /tmp /dev/shm -xdev \( "${spared[@]}" \) -prune -o "$test" "$2" -exec chown -h "--from=$prefix$2" "$prefix$3" {} + 2>/dev/null ||
        true # files come and go
}

# renumber DATABASE NAME OLD NEW: the files go first, so that a kill leaves none to whoever gets the old number.
renumber() {
    local command=(usermod --uid)
    if [[ $1 == group ]]; then command=(groupmod --gid); fi
    if is_in_use "$1" "$3"; then return 0; fi
    change_owners "$1" "$3" "$4"
    tool "${command[@]}" "$4" -- "$2" &>/dev/null || change_owners "$1" "$4" "$3" # it may have logged in meanwhile
}

# clear_numbers DATABASE: first each account leaves a number that was another's. Then one that both hosts have takes its old one.
clear_numbers() {
    local name number present
    read_old "$1" | only_people >"$scratch/people"
    while read -r name number; do
        if grep -q " $number\$" "$scratch/people" && ! grep -qFx -- "$name $number" "$scratch/people"; then
            renumber "$1" "$name" "$number" "$(find_free_number "$1")"
        fi
    done < <(only_people <"/etc/$1")
    while read -r name number; do
        present=$(only_people <"/etc/$1" | awk -v name="$name" '$1 == name {print $2}')
        if [[ -n $present ]] && ! getent "$1" "$number" >/dev/null; then renumber "$1" "$name" "$present" "$number"; fi
    done <"$scratch/people"
}

# merge_ranges subuid|subgid: the files of a user's containers have these numbers. A range of this host's own accounts moves above
# all others if it overlaps an old one.
merge_ranges() {
    read_old "$1" >"$scratch/ranges"
    [[ -s $scratch/ranges ]] || return 0
    awk -F : 'NF != 3 {next}
        $2 + $3 > top {top = $2 + $3}
        NR == FNR {print; is_old[$1]; first[NR] = $2; end[NR] = $2 + $3; next}
        !($1 in is_old) {own[++count] = $0}
        END {
            for (i = 1; i <= count; i++) {
                $0 = own[i]
                for (old in first) if ($2 < end[old] && $2 + $3 > first[old]) {$2 = top; top += $3}
                printf "%s:%.0f:%s\n", $1, $2, $3
            }
        }' "$scratch/ranges" <(cat "/etc/$1" 2>/dev/null) | write_public "/etc/$1"
}

# ---- for the result

# list_renumbered: prints "NAME OLD NEW" for each user whose number has changed.
list_renumbered() {
    old_value '.accounts[] | "\(.name):x:\(.uid):"' |
        awk -F : 'FILENAME == "/etc/passwd" {uid[$1] = $3; next} $1 in uid && uid[$1] != $3 {print $1, $3, uid[$1]}' /etc/passwd -
}

# list_places_of NAME NUMBER: prints where that user's old number is still in use.
list_places_of() {
    local path
    while IFS= read -r path; do
        if [[ -n $(find "$path" -xdev -uid "$2" -print -quit 2>/dev/null) ]]; then echo "$path"; fi
    done < <(old_value '.by_number[]? | select(startswith("/"))')
    grep -rlsE "^(User|Group)=$2\$" /etc/systemd/system || true
    path=$(getent passwd -- "$1" | cut -d : -f 6)/.local/share/containers
    if [[ -d $path ]]; then echo "$path"; fi
}

# note_rescue_user: list_rescue_commands has made a way to root that nobody needs afterwards.
note_rescue_user() {
    local line="sudo rm /etc/sudoers.d/$caller && sudo userdel --force --remove $caller 2>/dev/null"
    [[ $caller == rescue*([0-9]) && -e /etc/sudoers.d/$caller && ! -e $kept/work/etc/sudoers.d/$caller ]] || return 0
    if is_step_done owner; then line="sudo tar -cC ~$caller .config/caxton | tar -xC ~ && $line"; fi
    add_note "When all is back, log in as the user whom you keep, and remove the user $caller: $line"
}

# note_numbers: names what a changed number affects. The comparison names the numbers themselves.
note_numbers() {
    local name old new places holder
    if has_attached_disk && [[ -n $(list_renumbered) ]]; then
        add_note "These users have other numbers now, so check the owners on the disks that had data: $(list_renumbered | cut -d ' ' -f 1 | name_some)"
    fi
    while read -r name old new; do
        [[ ${#old} -ge 4 ]] || continue
        places=$(list_places_of "$name" "$old" | name_some)
        [[ -n $places ]] || continue
        holder=$(id -nu "$old" 2>/dev/null || echo nobody)
        add_note "$name has the number $new now, and may need sudo for what still goes by $old, which is $holder's: $places"
    done < <(list_renumbered)
}
