# rebuild/accounts.bash: makes the users and groups of a lost host, with the system's own programs; sourced by host.bash.
# Each keeps its number if that is free: see numbers.bash. A restore finds the owners of files by their names.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# read_old FILE: prints the lines of the old /etc/FILE, without those of cx and of directory services.
read_old() {
    grep -svE '^([-+#]|$|caxton(-[a-z]+)?:)' "$kept/work/etc/$1" || true
}

# number_options DATABASE OPTION NUMBER ROUND: prints how the account gets its number. Those whose number is taken wait for the
# second round, or they would take that of another one.
number_options() {
    if ! getent "$1" "$3" >/dev/null; then
        echo "$2=$3"
    elif [[ $4 == first ]]; then
        return 1
    elif [[ ${#3} -lt 4 ]]; then
        echo "$2=$(find_free_number "$1" system)"
    else
        echo "$2=$(find_free_number "$1")"
    fi
}

# note_made passwd|group|member NAME [GROUP]: for remove_gone_accounts.
note_made() {
    echo "$*" >>"$kept/work/made-accounts"
}

# remove_gone_accounts: those that an earlier run of a move has made, and that the old host has removed since.
remove_gone_accounts() {
    local kind name group
    [[ -e $kept/work/made-accounts ]] || return 0
    while read -r kind name group; do
        if [[ $kind == member ]]; then
            awk -F : -v group="$group" -v name=",$name," '$1 == group && index("," $4 ",", name) {found = 1} END {exit !found}' "$kept/work/etc/group" ||
                gpasswd --delete "$name" "$group" &>/dev/null || true # it may be gone already
        elif getent "$kind" -- "$name" >/dev/null && ! cut -d : -f 1 "$kept/work/etc/$kind" | grep -Fx -- "$name" >/dev/null && ! is_in_charge "$name"; then
            if [[ $kind == passwd ]]; then userdel --force -- "$name"; else groupdel -- "$name"; fi &>/dev/null || true # the comparison names it
        fi
    done < <(tac "$kept/work/made-accounts")
}

make_groups() {
    local round name gid number
    for round in first second; do
        while IFS=: read -r name _ gid _; do
            ! getent group -- "$name" >/dev/null || continue
            number=$(number_options group --gid "$gid" "$round") || continue
            note_made group "$name"
            tool groupadd "$number" -- "$name" 2>/dev/null || lack_account "group $name"
        done < <(read_old group)
    done
}

make_users() {
    local round name uid gid comment home shell number group
    for round in first second; do
        while IFS=: read -r name _ uid gid comment home shell; do
            ! getent passwd -- "$name" >/dev/null || continue
            number=$(number_options passwd --uid "$uid" "$round") || continue
            group=$(read_old group | awk -F : -v gid="$gid" '$3 == gid {print $1; exit}')
            note_made passwd "$name"
            tool useradd "$number" --gid "${group:-nogroup}" --comment "$comment" --home-dir "$home" --shell "$shell" \
                --no-create-home --no-user-group --no-log-init -K SUB_UID_COUNT=0 -K SUB_GID_COUNT=0 -- "$name" 2>/dev/null || lack_account "user $name"
        done < <(read_old passwd)
    done
}

lack_account() {
    add_missing "$1" "$(<"$scratch/reason")" "make it by hand, as in $kept/work/etc; then: $recover_line"
    touch "$scratch/account-is-missing"
}

# is_in_charge NAME: whoever runs the recovery, and root, keep the way in that this host has given them.
is_in_charge() {
    [[ $1 == root || $1 == "$caller" ]]
}

# adapt_users: an account that this host had already, such as www-data, may have had another shell or home. One that has a
# process is the system's, and usermod refuses it.
adapt_users() {
    local name home shell entry
    while IFS=: read -r name _ _ _ _ home shell; do
        entry=$(getent passwd -- "$name") || continue
        ! is_in_charge "$name" || continue
        [[ $entry != *":$home:$shell" ]] || continue
        tool usermod --home "$home" --shell "$shell" -- "$name" &>/dev/null || (($? == 8)) || lack_account "user $name"
    done < <(read_old passwd)
}

# keep_way_in NAME PRESENT_HASH OLD_HASH OLD_END: who is in charge is never locked, and gets the old password only instead of none.
keep_way_in() {
    local end
    end=$(integer -1 <<<"$4")
    if ((end >= 0 && end <= EPOCHSECONDS / 86400)); then
        add_note "The account $1 had expired on the lost host. It stays open here, so that you are not locked out: remove its old ssh keys."
    elif [[ $2 == [*!]* && $3 == [^*!]* ]] && ! withholds_old_login; then
        chpasswd --encrypted <<<"$1:$3"
    fi
}

# set_passwords: and all other fields of /etc/shadow. An account with only a key is shut out by its end, whatever its hash is.
set_passwords() {
    local name hash changed least most warning inactive end present
    while IFS=: read -r name hash changed least most warning inactive end _; do
        present=$(getent shadow -- "$name" | cut -d : -f 2) || continue
        if is_in_charge "$name"; then
            keep_way_in "$name" "$present" "$hash" "$end"
            continue
        fi
        if [[ -n $hash && $hash != "$present" ]]; then chpasswd --encrypted <<<"$name:$hash"; fi
        tool chage -d "${changed:--1}" -m "${least:--1}" -M "${most:--1}" -W "${warning:--1}" -I "${inactive:--1}" -E "${end:--1}" \
            -- "$name" &>/dev/null || lack_account "user $name"
    done < <(read_old shadow)
}

join_groups() {
    local group members name
    while IFS=: read -r group _ _ members; do
        for name in ${members//,/ }; do
            [[ $name != caxton?(-*) ]] || continue
            getent passwd -- "$name" >/dev/null || continue
            [[ " $(id -nG -- "$name") " != *" $group "* ]] || continue
            note_made member "$name" "$group"
            tool usermod --append --groups "$group" -- "$name" &>/dev/null || lack_account "user $name"
        done
    done < <(grep -sE '^[^-+#:][^:]*:[^:]*:[0-9]+:.' "$kept/work/etc/group" || true)
}

# make_accounts_of NAME: of the backup that has the old /etc.
make_accounts_of() {
    local before
    if is_step_done accounts || ! choose_backup "$1"; then return 0; fi
    make_kept
    rm -rf "$kept/work/etc" # of an earlier backup
    fetch_files "$kept/work" '{below: ["/etc", "/var/lib/dpkg"]}' || fail_step "$(<"$scratch/reason")"
    remove_gone_accounts
    before=$(only_people </etc/passwd)
    # Once files are back, a number no longer says whose they are.
    if puts_rest_back && ! is_step_done numbers && is_node_data_pending; then
        clear_numbers group
        clear_numbers passwd
        note_step_done numbers
    fi
    make_groups
    make_users
    release_logins <<<"$before"
    adapt_users
    set_passwords
    join_groups
    merge_ranges subuid
    merge_ranges subgid
    if [[ ! -e $scratch/account-is-missing ]]; then note_step_done accounts; fi
}

make_accounts() {
    if step_has_work accounts; then make_accounts_of "$rest"; fi
}
