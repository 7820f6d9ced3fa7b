# rebuild/numbers.bash: keeps the numbers of a lost host's people free for them; sourced by host.bash.
#
# Images, volumes and the state of programs have numbers, not names. So an account of the new image gives way, also the caller's.
# Its logins stay open with the old number, so that the caller sees the result. DATABASE is passwd or group.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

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

# list_holders DATABASE NUMBER: prints the directories in /proc of the processes that have it.
list_holders() {
    local fields=Uid
    if [[ $1 == group ]]; then fields='Gid|Groups'; fi
    { grep -lsE "^($fields):.*\b$2\b" /proc/[0-9]*/status || true; } | sed 's,/status$,,'
}

# is_in_use DATABASE NUMBER: a daemon has it, and would go on with the rights of whoever gets it. Logins and the caller don't count.
is_in_use() {
    local flag=-u process uid
    if [[ $1 == group ]]; then flag=-G; fi
    [[ " $(id "$flag" -- "$caller") " != *" $2 "* ]] || return 1
    for process in $(list_holders "$1" "$2"); do
        uid=$(awk '$1 == "Uid:" {print $2}' "$process/status" 2>/dev/null) || continue
        if [[ $uid != 0 && $(cat "$process/cgroup" 2>/dev/null) != @(|*/user-"$uid".slice/*) ]]; then return 0; fi
    done
    return 1
}

# ---- before the question

# list_clashes: prints "PERSON NUMBER ACCOUNT HELD" for each account here that has either the name or the number of an old person,
# but not both. HELD is its own number.
list_clashes() {
    awk 'FILENAME == ARGV[1] {here[$1] = $2; next}
        {for (account in here) if ((account == $1) != (here[account] == $2)) print $1, $2, account, here[account]}' \
        <(only_people </etc/passwd) <(list_old_people)
}

# warn_of_numbers: says who will not get the old number, and whether the caller gets another one.
warn_of_numbers() {
    local name number account held moves_caller=false
    while read -r name number account held; do
        if is_in_use passwd "$held"; then
            complain "$name can't get the old user number $number while a daemon runs as this host's account $account. Stop that first, or what containers write belongs to $account"
        elif [[ $account == "$caller" ]]; then
            moves_caller=true
        fi
    done < <(list_clashes)
    $moves_caller || return 0
    say "your account $caller gets another user number, so that the old accounts get theirs. When this command has ended, log in again"
}

# ---- the move

# change_owners DATABASE OLD NEW [SPARED]: of this machine's own files. usermod does that only in the home directory. An attached disk has
# the lost host's numbers, and an image of a container its own.
change_owners() {
    local test=-uid prefix="" path spared=(-path "${kept%/*}" -o -path /var/lib/docker -o -path '/var/lib/container[ds]')
    if [[ $1 == group ]]; then test=-gid prefix=:; fi
    spared+=(${4:+-o -path "$4"})
    while IFS= read -r path; do
        if [[ $(state_of_disk "$path") == attached ]]; then spared+=(-o -path "$path"); fi
    done < <(list_disks)
    find / /home /var /tmp /dev/shm -xdev \( "${spared[@]}" \) -prune -o "$test" "$2" -exec chown -h "--from=$prefix$2" "$prefix$3" {} + 2>/dev/null ||
        true # files come and go
}

# renumber DATABASE NAME OLD NEW: the files go first, so that a kill leaves none to whoever gets the old number. The caller's home
# directory goes together with the account, since sshd would otherwise refuse its keys. With a prefix, usermod accepts an open login.
renumber() (
    local command=(usermod --prefix /. --uid)
    if [[ $1 == group ]]; then command=(groupmod --gid); fi
    if is_in_use "$1" "$3"; then return 0; fi
    trap '' INT TERM HUP
    change_owners "$1" "$3" "$4" "$(getent passwd -- "$caller" | cut -d : -f 6)"
    tool "${command[@]}" "$4" -- "$2" &>/dev/null || true # the account says whether it has worked
    if [[ $(getent "$1" -- "$2" | cut -d : -f 3) == "$4" ]]; then change_owners "$1" "$3" "$4"; else change_owners "$1" "$4" "$3"; fi
    sync -f /etc
)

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

# stop_manager NUMBER: it would keep the units of that number's next user from starting. The panes of tmux are among its units,
# and this recovery may run in one, so they move to a login.
stop_manager() {
    local slice=/sys/fs/cgroup/user.slice/user-$1.slice pid logins
    logins=("$slice"/session-*.scope)
    while read -r pid; do
        { echo "$pid" >"${logins[0]:-/sys/fs/cgroup/init.scope}/cgroup.procs"; } 2>/dev/null || true # it may have ended
    done < <(find "$slice" -path '*/tmux-spawn-*' -name cgroup.procs -exec cat {} + 2>/dev/null)
    systemctl stop "user@$1.service"
}

# release_logins: takes "NAME NUMBER" of the accounts from before on stdin, once the old ones are made. Until its restart, logind
# takes a number for the account that has logged in with it, and would end the next user's units at the logout.
release_logins() {
    local name old new
    while read -r name old; do
        new=$(id -u -- "$name" 2>/dev/null) || continue
        [[ $new != "$old" && -n $(list_holders passwd "$old") ]] || continue
        add_note "The account $name has the user number $new now. Its earlier logins still have $old, and so lack its home directory and its sudo: log in again."
        [[ -d /run/systemd/system ]] || continue
        stop_manager "$old"
        systemctl try-restart systemd-logind.service </dev/null || true # there may be none; logins go on
    done
}

# tell_of_old_login: the last words of a run. The caller's open login has lost its sudo with its number, so no next command works there.
tell_of_old_login() {
    [[ -n ${SUDO_UID-} && $(id -u -- "${SUDO_USER-}" 2>/dev/null || echo "$SUDO_UID") != "$SUDO_UID" ]] || return 0
    complain "log in again before your next command on this server: this login still has the old user number of $SUDO_USER"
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
