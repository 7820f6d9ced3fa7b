# dump.bash: what the scripts for PostgreSQL, MariaDB and MySQL share.
# shellcheck shell=bash

# Cron's PATH may lack the cx-restore of this checkout or installation.
if [[ -d ${BASH_SOURCE[0]%/*}/../../libexec ]]; then
    export PATH=$PATH:${BASH_SOURCE[0]%/*}/../../build
else
    export PATH=$PATH:${BASH_SOURCE[0]%/*}/../../../bin
fi

# fail STATUS MESSAGE
fail() {
    echo "${0##*/}: $2" >&2
    exit "$1"
}

# quote_error FILE: prints the database's first error. cx shows only the end of a command's output, where hints would hide it.
quote_error() {
    { grep -aoE -m 1 '(ERROR|FATAL).*' "$1" || tail -n 2 "$1"; } | cut -c -220
}

# become_user USER [OPTION OF setpriv…] PROGRAM…: runs the program as that user, in place of this script. When root has typed the
# command, that user must not get the terminal. TIOCNOTTY (0x5422) keeps the process group, so Ctrl-C still ends the program.
become_user() {
    local words=(setpriv "--reuid=$1" "--regid=$1" --init-groups "${@:2}")
    (: </dev/tty) 2>/dev/null || exec "${words[@]}"
    [[ ! -t 0 ]] || exec </dev/null
    words=(perl -e 'open(TTY, "</dev/tty") && ioctl(TTY, 0x5422, 0) or die "/dev/tty: $!\n"; exec @ARGV; exit 127' "${words[@]}")
    { PERL_BADLANG=0 "${words[@]}" 2>&1 >&3 3>&- | tee --ignore-interrupts >&2; } 3>&1 | tee --ignore-interrupts
    exit
}

# The dump on stdin may be root's file, which can't be opened again.
rewind_dump() {
    LC_ALL=C perl -e 'sysseek STDIN, 0, 0 or die "the dump: $!\n"'
}

read_dump() {
    rewind_dump && cat
}

# make_dump_a_file DIRECTORY
make_dump_a_file() {
    [[ ! -f /dev/stdin ]] || return 0
    cat >"$1/dump"
    exec <"$1/dump"
}

# take_dump DIRECTORY LAST: makes stdin a file, whose last line must begin with LAST. A dump that is cut off between two statements
# would load without an error.
take_dump() {
    make_dump_a_file "$1"
    rewind_dump
    [[ $(tail -c 200 | tr -d '\0' | grep -a '[^[:space:]]' | tail -n 1) == "$2"* ]] ||
        fail 65 "the dump is not complete: it does not end with \"$2\""
}

# load_with_path COMMAND…: runs the command, which gives a dump to load-postgresql.sh. Exit status 75 of that script says that the dump
# needs a search_path, and that no database was replaced. A recovery after a break-in sets CX_DISTRUSTS_DUMPS.
load_with_path() {
    local status errexit=$-
    set +e
    (
        set -e
        CX_WITH_SEARCH_PATH="" "$@"
    )
    status=$?
    [[ $errexit != *e* ]] || set -e
    ((status == 75)) || return "$status"
    if [[ -n ${CX_DISTRUSTS_DUMPS-} ]]; then
        echo "The dump loads only with a search_path, by which an intruder's function would run as the superuser." \
            "If you trust it, load it with: sudo caxton restore --service NAME" >&2
        return 65
    fi
    echo "note: the dump is loaded with the search_path that it needs" >&2
    CX_WITH_SEARCH_PATH=1 "$@"
}
