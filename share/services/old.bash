# old.bash: finds and discards what the loaders have kept of the databases that they replaced. Each is printed as a line of JSON:
# kind, where (the server or the directory), name, bytes and replaced_at. With CX_ONLY, only the one of that name is discarded.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables

# describe_old KIND WHERE: completes the objects on stdin. The time is in the name, unless a cut restore has only fetched it.
describe_old() {
    jq -c --arg kind "$1" --arg where "$2" '{$kind, $where, name, bytes,
        replaced_at: ([.name | scan("[.]old-([0-9]{8}T[0-9]{6}Z)")] | last[0] | if . then strptime("%Y%m%dT%H%M%SZ") | todate else . end)}'
}

# handle_old_file list|discard KIND PATH: a dump, or a data directory.
handle_old_file() {
    if [[ $1 == discard ]]; then
        [[ ${CX_ONLY:-${3##*/}} == "${3##*/}" ]] || return 0
        rm -rf --one-file-system -- "$3"
        [[ $3 != *.sql ]] || rm -f -- "$3.tar" # the files of damaged tables
    else
        jq -n --arg name "${3##*/}" --argjson bytes "$(du -sxB1 -- "$3" | head -n 1 | cut -f 1)" '{$name, $bytes}' | describe_old "$2" "${3%/*}"
    fi
}

# handle_old_postgresql list|discard WHERE CLIENT…: CLIENT runs stdin. load-postgresql.sh ends the name with the database's own
# number, which neither a copy nor a namesake has. One that somebody is connected to is not dropped.
handle_old_postgresql() {
    local old="FROM pg_database WHERE NOT pg_is_in_recovery()
        AND (datname ~ ('[.]old-[0-9]{8}T[0-9]{6}Z-' || right('000' || to_hex(oid::bigint), 4) || '$') OR datname ~ '^cx_side_[0-9]+$' AND NOT datallowconn)"
    if [[ $1 == discard ]]; then
        "${@:3}" --set "only=${CX_ONLY-}" <<<"SELECT format('DROP DATABASE %I', datname) $old AND :'only' IN ('', datname) \\gexec"
    else
        "${@:3}" <<<"SELECT json_build_object('name', datname, 'bytes', pg_database_size(oid)) $old" | describe_old postgresql "$2"
    fi
}
