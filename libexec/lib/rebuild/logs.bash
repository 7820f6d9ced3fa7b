# rebuild/logs.bash: makes the lost host's current logs anew, empty; sourced by host.bash. Many programs can't make their own
# log, or would let everybody read it.
#
# The directory of a log may be a user's, who may put links there at any time. So it is held open, and no name in it is trusted.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# enter_log_directory PATH MODE: false unless both are those of a log.
enter_log_directory() {
    [[ $1 == /var/log/* && $2 =~ ^[0-7]{1,3}$ ]] && enter_parent "$1"
}

# make_log PATH USER GROUP MODE: the file is made elsewhere, and moved there.
make_log() (
    enter_log_directory "$1" "$4" && install -o "$2" -g "$3" -m "$4" /dev/null "$scratch/new-log" && mv -nT -- "$scratch/new-log" "${1##*/}"
)

# set_log_rights PATH USER GROUP MODE: for a log that this host or a package has made. The file is opened first, and changed only if
# it has no other name. A pipe in its place would keep the open waiting.
set_log_rights() (
    [[ -f $1 && ! -L $1 ]] && enter_log_directory "$1" "$4" || exit
    # shellcheck disable=SC2016 # expanded there
    timeout 5 bash -c 'exec 3<"./${1##*/}" && [[ $(readlink /dev/fd/3) == "$1" && $(stat -Lc %h /dev/fd/3) == 1 ]] &&
        chown -- "$2:$3" /dev/fd/3 && chmod -- "$4" /dev/fd/3' set_log_rights "$@"
)

# make_logs: a user may have forged the list in a backup of 0.5.0, which has no inventory. So that list changes no file that exists.
make_logs() {
    local path user group mode is_trusted own_logs
    is_trusted=$(old_value 'has("inventory")')
    own_logs=$'\n'$(find /var/log -xdev -maxdepth 8 -type f -printf '%p %u %g %m\n' 2>/dev/null || true)$'\n'
    while IFS=$'\x1f' read -r path user group mode; do
        if [[ ! -e $path ]]; then
            make_log "$path" "$user" "$group" "$mode" || true # the account may be a directory service's
        elif [[ $is_trusted == true && $own_logs != *$'\n'"$path $user $group $mode"$'\n'* ]]; then
            set_log_rights "$path" "$user" "$group" "$mode" || true
        fi
    done 2>/dev/null < <(old_value '.logs[] | [.path, .user, .group, .mode] | join("\u001f")')
}
