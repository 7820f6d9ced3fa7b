# core/files.bash: writes files atomically, and removes temporary folders of dead processes; sourced by ../procedure.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# write_file FILE [MODE]: writes stdin to the file: other programs see the old content or the new one, never a part, also after a
# power failure. The file gets the owner of its folder (owner.bash). Writes nothing in a dry run. Returns an error status
# also where `set -e` is off.
write_file() {
    if is_dry_run; then
        cat >/dev/null
        return
    fi
    # shellcheck disable=SC2016 # expanded there
    as_owner "$1" bash -c 'set -euo pipefail
        umask 027
        [[ -d ${1%/*} ]] || mkdir -p "${1%/*}"
        temp=$(mktemp "${1%/*}/.${1##*/}.cxtmp-$$-XXXXXXXXXX")
        cat >"$temp"
        chmod "$2" "$temp"
        sync "$temp"
        mv -T "$temp" "$1"
        exec sync "${1%/*}"' write_file "$1" "${2:-0640}"
}

# keep_newest_records FOLDER COUNT: removes all but the newest COUNT files NAME.json, each with its NAME.md.
keep_newest_records() {
    local records=("$1"/*.json)
    ((${#records[@]} > $2)) || return 0
    find "$1" -maxdepth 1 -type f -name '*.json' -printf '%T@ %p\0' | sort -zn | head -zn "-$2" | cut -zd' ' -f2- |
        sed -z 'p; s/json$/md/' | as_owner "$1" xargs -0r rm -f --
}

# ---- temporary folders of dead processes

# is_plain PATH: true for a regular file and for a missing one. A link could lead elsewhere, and opening a pipe could wait
# for ever.
is_plain() {
    [[ ! -L $1 && (-f $1 || ! -e $1) ]]
}

# is_dead_scratch PATH: true when PATH is the temporary folder of a procedure or drill that has ended. The process id is not
# enough: a container may use the same folder with other process ids. So a running one also holds a lock in its folder.
is_dead_scratch() {
    local lock
    [[ ! -L $1 && -O $1 ]] && is_plain "$1/pid" && is_plain "$1/drill.lock" || return 1
    ! read_pid "$1/pid" >/dev/null || return 1
    for lock in "$1"/{pid,drill.lock}; do
        [[ ! -e $lock ]] || flock -n "$lock" true || return 1
    done
    [[ -e $1/pid || -e $1/drill.lock || -z $(find "$1" -newermt '-7 days' -print -quit 2>/dev/null) ]] # it may vanish meanwhile
}

# remove_dead_scratch: removes the temporary folders that killed procedures and drills of this user have left. Root has to do
# this for itself: maintenance runs as another user, who may not remove them.
remove_dead_scratch() {
    local folder path
    for folder in "${TMPDIR:-/tmp}" /var/tmp; do
        for path in "$folder"/cx-procedure-?????? "$folder"/cx-drill-??????; do
            if [[ ! -d $path || $path == "$scratch" ]] || ! is_dead_scratch "$path"; then continue; fi
            rm -rf --one-file-system -- "$path" 2>/dev/null || true # another process may remove it at the same time
        done
    done
}
