# core/owner.bash: lets root work in folders of other users, with the rights of the owner. Sourced by ../procedure.bash after
# common.sh, and sent with common.sh to other hosts (remote.bash). So it must not need any other file.
#
# The owner of a folder can replace any file below it by a link, at any time. So root never reads or writes through such a
# folder with its own rights, and keeps what it must trust later (the runs) in a folder of its own.
# shellcheck shell=bash

# keeps_others_out MODE: takes the %f of stat. In a folder like /tmp (sticky bit) only the owner of a file can replace it.
keeps_others_out() { (((16#$1 & 8#22) == 0 || (16#$1 & 8#1000) != 0)); }

# find_owner PATH: sets owner to UID:GID of the first folder on the way to PATH, or PATH itself, that does not belong to
# root. If all belong to root, owner is 0:GID of the first one that a group may write to, or empty. Links of root are
# followed. PATH need not exist.
find_owner() {
    local rest=$1 path=/ name uid gid mode links=0
    owner=""
    [[ $rest == /* ]] || rest=$PWD/$rest
    ! only_root_can_change "$rest" || return 0
    while [[ -n $rest ]]; do
        name=${rest%%/*} rest=${rest#"${rest%%/*}"} rest=${rest#/}
        [[ $name != @(|.) ]] || continue
        if [[ $name == .. ]]; then
            path=$(dirname "$path") # right, because path has no links left
            continue
        fi
        path=${path%/}/$name
        read -r uid gid mode < <(stat -c '%u %g %f' "$path" 2>/dev/null) || return 0
        if ((uid != 0)); then
            owner=$uid:$gid
            return
        elif [[ -z $owner && ! -L $path ]] && ! keeps_others_out "$mode"; then # the mode of a link means nothing
            owner=0:$gid
        fi
        if [[ -L $path ]]; then
            ((++links <= 40)) || return 0
            name=$(readlink "$path")
            rest=$name/$rest
            if [[ $name == /* ]]; then path=/; else path=$(dirname "$path"); fi
        fi
    done
}

# only_root_can_change PATH: the usual case of find_owner, with one call of stat. True when the folders on the way to this
# absolute path are no links, belong to root, and let nobody else replace what is in them.
only_root_can_change() {
    local path=$1 paths=() uid mode count=0
    while [[ -n $path ]]; do
        [[ ! -L $path ]] || return 1
        [[ ! -e $path ]] || paths=("$path" "${paths[@]}")
        path=${path%/*}
    done
    while read -r uid mode; do
        ((uid == 0)) && keeps_others_out "$mode" || return 1
        count=$((count + 1))
    done < <(exec stat -c '%u %f' "${paths[@]}" 2>/dev/null)
    ((count == ${#paths[@]}))
}

# belongs_to_others PATH: true when we are root, and another user or group can change something on the way to PATH.
belongs_to_others() {
    ((EUID == 0)) || return 1
    find_owner "$1"
    [[ -n $owner ]]
}

# The environment variables that tools and scripts read. Another user gets no others of root's: among them may be tokens
# and the socket of an ssh agent.
kept_variables="PATH LANG LANGUAGE LC_ALL LC_CTYPE TZ TERM SUDO_USER CX_BACKUP_IDENTITY CX_BUILD CX_CERT_DIR CX_CLUSTER_DIR
    CX_CONFIG CX_HOST_HELD CX_LOCK_HELD CX_REMOTE CX_REMOTE_TIMEOUT CX_REPORTS CX_RESTART CX_RUNS CX_SHARE CX_SSH CX_STOP_TIMEOUT"

# set_run_as_user UID:GID: sets run_as, the words to put before a command that runs as this user.
set_run_as_user() {
    local name="" home="" group=${1#*:} primary variable groups=--clear-groups
    IFS=: read -r name _ _ primary _ home _ < <(getent passwd "${1%:*}") || name=""
    [[ -z $name ]] || group=$primary groups=--init-groups
    run_as=(env -i "--default-signal=INT,QUIT,PIPE" "HOME=${home:-/}" "USER=${name:-${1%:*}}" "LOGNAME=${name:-${1%:*}}")
    for variable in $kept_variables; do
        [[ -z ${!variable+there} ]] || run_as+=("$variable=${!variable}")
    done
    run_as+=(setpriv "--reuid=${1%:*}" "--regid=$group" "$groups")
}

# set_run_as_owner PATH: sets run_as for a command that works at PATH: it runs as the owner of that place. Empty when we are
# not root, or the place is root's.
set_run_as_owner() {
    run_as=()
    ! belongs_to_others "$1" || [[ $owner == 0:* ]] || set_run_as_user "$owner"
}

# as_chosen_user PROGRAM…: runs the program as the user of run_as, without a way back to root's rights: see detach.
as_chosen_user() {
    if ((${#run_as[@]})); then
        (detach "${run_as[@]}" setpriv --pdeathsig TERM "$@")
    else
        "$@"
    fi
}

# as_owner PATH PROGRAM…: the same as the owner of PATH.
as_owner() {
    local run_as owner
    set_run_as_owner "$1"
    as_chosen_user "${@:2}"
}

# hide_terminal: replaces each standard stream that is a terminal. Whoever has one of them can read what root types.
hide_terminal() {
    [[ ! -t 0 ]] || exec </dev/null
    [[ ! -t 1 ]] || exec > >(exec cat)
    [[ ! -t 2 ]] || exec 2> >(exec cat >&2)
}

# detach PROGRAM…: replaces this process by the program, in a new session, without our terminal and open files: a program on
# the same terminal as root's shell could type commands into it. For a person at a terminal, `script` makes a new one in
# between. The caller puts `setpriv --pdeathsig` before the program, so that it ends with us and on Ctrl-C.
detach() {
    if [[ -t 0 && -t 1 ]] && type -P script >/dev/null; then
        close_inherited
        SHELL=$BASH exec script -qec "$(printf '%q ' exec "$@")" /dev/null
    fi
    hide_terminal
    close_inherited
    exec setsid --fork --wait "$@"
}
