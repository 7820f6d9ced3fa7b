# postgresql.bash: the servers of this host, and the dump that has them all. A server is named as Debian does: 17/main.
#
# The dump's first line is "-- cx " and JSON: format, mark, servers and left_out. Then each server has the output of pg_dumpall
# between the lines "-- MARK SERVER" and "-- MARK". A \quit follows, so that psql loads no second server over the first.
# shellcheck shell=bash
# shellcheck disable=SC2034 # the scripts read the variables

# shellcheck source=share/services/dump.bash
source "${BASH_SOURCE[0]%/*}/dump.bash"

export PGCONNECT_TIMEOUT=${PGCONNECT_TIMEOUT:-30}
declare -A port_of status_of owner_of data_of
servers=()

read_servers() {
    local list version name port status owner rest
    list=$(LC_ALL=C pg_lsclusters --no-header --start-conf | tr -s ' ')
    servers=()
    while read -r version name port status owner rest; do
        [[ -n $version ]] || continue
        name=$version/$name
        servers+=("$name")
        port_of[$name]=$port status_of[$name]=$status owner_of[$name]=$owner data_of[$name]=${rest% *}
    done <<<"$list"
}

is_online() { [[ ${status_of[$1]-} == online* ]]; }
is_standby() { [[ ${status_of[$1]} == *,recovery* ]]; }
has_data() { [[ -s ${data_of[$1]}/PG_VERSION ]]; }
has_programs() { [[ -x /usr/lib/postgresql/${1%/*}/bin/postgres ]]; }

# is_retired SERVER: it is stopped, and postgresql.service does not start it, as after pg_upgradecluster.
is_retired() {
    ! is_online "$1" && { [[ ${status_of[$1]} != *,auto* ]] || { ! has_programs "$1" && has_data "$1"; }; }
}

# find_problem SERVER: prints why it does not serve its data, or nothing.
find_problem() {
    if [[ -e ${data_of[$1]}/cx-empty ]]; then
        echo "$1 is empty: its restore has not succeeded (${data_of[$1]}/cx-empty)"
    elif ! is_online "$1"; then
        echo "$1 is down: start it, or write \"manual\" into /etc/postgresql/$1/start.conf"
    fi
}

# query SERVER SQL [DATABASE]: an empty SERVER is the one that the variables of libpq choose.
# With another search_path, the superuser would run functions of the database's owner. PgBouncer would refuse it in PGOPTIONS.
query() {
    PGDATABASE=${3:-postgres} psql ${1:+--cluster "$1"} --no-psqlrc --no-password --quiet --tuples-only --no-align \
        --command "SET LOCAL search_path = pg_catalog; $2" </dev/null
}

# choose_version VERSION: prints it if it is installed, and otherwise the newest version, if that is newer.
choose_version() {
    local version=$1
    has_programs "$1" || version=$(printf '%s\n' /usr/lib/postgresql/{"$1",*}/bin/postgres | cut -d/ -f5 | sort -n | tail -n 1)
    has_programs "$version" || fail 69 "this host lacks the package postgresql-$1, or a newer one"
    echo "$version"
}

# ---- the dump on stdin

# open_dump DIRECTORY: sets header, saved (the names of its servers) and marks (their lines, as OFFSET:LINE). For a dump of PostgreSQL's
# own programs these are empty.
open_dump() {
    header="" saved=() marks="" magic=$1/magic
    make_dump_a_file "$1"
    dd bs=1 count=6 of="$magic" status=none
    cmp -s "$magic" <(printf -- '-- cx ') || return 0
    IFS= read -r header || true
    mark=$(jq -er 'select(.format == 1 and (.servers | length > 0) and all(.servers[].name, .left_out[]; test("^[0-9.]+/[-\\w][-.\\w]*$")))
        | .mark | select(test("^[0-9a-f]+$"))' <<<"$header") || fail 65 "the dump is damaged, or of a newer release of cx"
    mapfile -t saved < <(jq -r '.servers[].name' <<<"$header")
    take_dump "$1" "-- $mark end"
    marks=$(rewind_dump && LC_ALL=C grep -abF -- "-- $mark")
}

# saved_value SERVER FIELD [DEFAULT]
saved_value() {
    jq -r --arg name "$1" --arg field "$2" --arg default "${3-}" '(.servers[]? | select(.name == $name)[$field]) // $default' <<<"${header:-null}"
}

# print_part SERVER: Rust's dd would lose bytes at a full pipe.
print_part() {
    local range
    if [[ -z $header ]]; then
        read_dump
        return
    fi
    read -ra range < <(awk -F : -v start="-- $mark $1" '$2 == start {from = $1; getline; to = $1} END {print from, to}' <<<"$marks")
    LC_ALL=C perl -e 'my ($at, $end) = @ARGV;
        sysseek STDIN, $at, 0 or die "the dump: $!\n";
        while ($at < $end) {
            my $block;
            $at += sysread(STDIN, $block, $end - $at < 65536 ? $end - $at : 65536) || die "the dump: $!\n";
            for (my $done = 0; $done < length $block;) { $done += syswrite(STDOUT, $block, 65536, $done) // die "stdout: $!\n" }
        }' "${range[@]}"
}

# load_part SERVER [scratch]: into the server that the variables of libpq choose.
load_part() {
    print_part "$1" | "${BASH_SOURCE[0]%/*}/load-postgresql.sh" "${@:2}"
}

# make_data_directory SERVER VERSION DIRECTORY [OPTION…]: with the defaults for new databases that the dump's SERVER had.
make_data_directory() {
    local options=("${@:4}")
    [[ $(saved_value "$1" checksums) != on ]] || options+=(--data-checksums)
    LC_ALL=C "/usr/lib/postgresql/$2/bin/initdb" --pgdata "$3" --encoding "$(saved_value "$1" encoding UTF8)" \
        --locale "$(saved_value "$1" collate C.UTF-8)" --lc-ctype "$(saved_value "$1" ctype C.UTF-8)" "${options[@]}" </dev/null >/dev/null
}
