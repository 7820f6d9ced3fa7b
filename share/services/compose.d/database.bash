# database.bash: dumps of PostgreSQL and MariaDB in a container; sourced by compose. For a container outside of a project,
# `project` is empty, `service` is its name, and `unit` is the one that runs it, if any.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2016 # compose shares the variables; query takes jq

service="" kind="" container=""
data=""   # the data directory, as the container sees it
owner=""  # who runs the clients; empty for the container's user
limit=60s # for a command in the container

declare -A saved_lines=() # of each file of settings that a dump of PostgreSQL has

parse_database() {
    service=${1-} kind=${2-} data=${3-}
    [[ $kind == @(postgresql|mariadb) ]] || fail "compose $command $project $service: the kind must be postgresql or mariadb, not '$kind'" 64
    [[ $command == save || $data == --data=/?* ]] || fail "compose $command $project $service: --data=DIR is missing" 64
    data=${data#--data=} data=${data%/}
    if [[ -z $project ]]; then
        [[ $service =~ ^[A-Za-z0-9][A-Za-z0-9_.-]*$ ]] || fail "compose $command: '$service' is not the name of a container" 64
        if [[ ${4-} == --unit=?* ]]; then unit=${4#*=}; fi
    fi
}

# Sets container, and narrows containers to it.
find_container() {
    if [[ -z $project ]]; then
        container=$service # its unit may make it anew at each start
        containers=$(ask_docker container inspect "$container") || fail "$engine has no container $service: make it as before, and try again" 69
        return
    fi
    read_containers
    containers=$(query 'map(select(service == $name)) | sort_by(.Name)[:1]' --arg name "$service")
    container=$(query '.[].Id')
    [[ -n $container ]] || fail "the service $service of the Compose project $project has no container" 69
}

is_container_running() {
    [[ $(ask_docker container inspect --format '{{.State.Status}}' "$container" 2>/dev/null) == running ]]
}

# switch_container start|stop|restart: a container's own unit would undo what the engine is told.
switch_container() {
    local deadline=$((SECONDS + ready_seconds))
    if [[ -n $project || -z $unit ]]; then
        env -u INVOCATION_ID timeout 10m "$engine" "$1" "$container" >/dev/null # or Podman keeps it in the caller's unit
        return 0                                                                # in a trap, a bare `return` has the status of the failed load
    fi
    systemctl reset-failed -- "$unit" 2>/dev/null || true # only a loaded unit can be reset
    systemctl "$1" -- "$unit"
    until [[ $1 == stop ]] || is_container_running; do
        ((SECONDS < deadline)) || fail "$unit does not start the container $service"
        sleep 1
    done
    if [[ $1 == stop ]] && is_container_running; then ask_docker stop "$container" >/dev/null; fi
} </dev/null

# inside ACTION [ARGUMENT…]: see in-container.sh. Docker can lose an end of input that comes before the command runs, which then
# waits for ever. So the input stays open until the command has printed an empty line.
inside() (
    exec {gate}<> <(:)
    {
        cat || true # the status of the command counts
        read -ru "$gate"
    } | timeout --foreground "$limit" "$engine" exec --interactive ${owner:+"--user=$owner"} "$container" \
        sh -c "echo; CX_SECOND_TRY=${CX_SECOND_TRY:+1}; $(cat "$parts/../mariadb-readable.sh" "$parts/in-container.sh")" sh "$kind" "$@" | {
        IFS= read -r first || true
        echo >&"$gate"
        [[ -z $first ]] || printf '%s\n' "$first" # Docker says there why it can't run the command
        cat
    }
)

# Sets answer to the server's pid, or to why it does not answer. PostgreSQL may let only its own user in.
reach_server() {
    owner=""
    if [[ $kind == postgresql ]]; then
        answer=$(inside owner 2>&1 </dev/null) || return
        owner=$answer
    fi
    answer=$(inside server 2>&1 </dev/null)
}

# A server that is not the container's first process may be a temporary one of an unknown entrypoint, so it must last a while.
wait_for_server() {
    local answer last="" since=0 deadline=$((SECONDS + 600))
    while ((SECONDS < deadline)); do
        if reach_server; then
            [[ $answer == "$last" ]] || last=$answer since=$SECONDS
            [[ $answer != 1 ]] && ((SECONDS - since < 5)) || return 0
        elif ! is_container_running; then
            fail "the container of $service has ended: $(ask_docker logs --tail 3 "$container" 2>&1)"
        fi
        sleep 1
    done
    fail "the database of $service does not answer: $answer"
}

# ---- saving

do_save() {
    local answer
    parse_database "$@"
    find_container
    if [[ -n $project ]] && ! is_any_running && is_unit_down; then # backup.stop has stopped the project
        trap '! is_unit_down || docker stop "$container" >/dev/null' EXIT
        ask_docker start "$container" >/dev/null
        wait_for_server
    else
        reach_server || fail "the database of $service does not answer: $answer" 69
    fi
    limit=24h inside dump </dev/null
}

# ---- loading

# Sets header to the dump's lines before its first database. The roles that the image has made can't be dropped or made again.
read_postgresql_header() {
    local line settings="" existing
    existing=$(inside sql <<<"SELECT format('CREATE ROLE %I;', rolname) FROM pg_roles")
    while IFS= read -r line; do
        [[ $line != "-- setting: "* ]] || settings+=${line#*: }$'\n'
        if [[ $line =~ ^--\ file\ ((postgresql|pg_ident|pg_hba)\.conf): ]]; then saved_lines[${BASH_REMATCH[1]}]+=${line#*: }$'\n'; fi
        [[ $line == "DROP ROLE "* || $'\n'$existing$'\n' == *$'\n'"$line"$'\n'* ]] || header+=$line$'\n'
        [[ $line != '\connect '* ]] || break
    done
    [[ -n $settings ]] || return 0
    inside configure <<<"$settings"
    switch_container restart
    wait_for_server
}

# with_search_path FUNCTION [ARGUMENT…]: runs one of search-path.sh, with the container's client.
with_search_path() (
    here=${self%/*}
    # shellcheck disable=SC2317,SC2329 # that file calls it
    sql() { inside sql --dbname "$@"; }
    # shellcheck source=/dev/null
    source "$here/search-path.sh"
    "$@"
)

# Runs stdin. If PostgreSQL fails, the database that it was loading is the newest one.
run_dump() {
    local errors name quoted
    if [[ $kind != postgresql ]]; then
        limit=24h inside sql >/dev/null
    elif ! errors=$(with_search_path choose_search_path | limit=24h inside sql --set VERBOSITY=verbose 2>&1 >/dev/null); then
        echo "$errors" >&2
        name=$(inside sql <<<'SELECT datname FROM pg_database ORDER BY oid DESC LIMIT 1')
        quoted=${name//\\/\\\\} quoted=${quoted//\'/\\\'}
        with_search_path explain_search_path "$errors" "dbname='$quoted'" "$name" >&2
        return 1
    fi
}

# Starts the container, and loads stdin. The clients accept a dump that ends too early, so sed looks for its last line.
load_dump() {
    local header="" mark
    switch_container start
    wait_for_server
    [[ $kind != postgresql ]] || read_postgresql_header
    # The scheduler of pg_cron would keep its database from being dropped, and would run jobs on half of the data.
    if [[ $kind == postgresql && $(inside sql <<<'SHOW shared_preload_libraries') == *pg_cron* ]]; then
        { printf %s "$header" && cat; } | CX_DISCARD_OLD=1 load_one_postgresql
        switch_container restart
        wait_for_server
        return
    fi
    mark=$({ { printf %s "$header" && cat; } | LC_ALL=C sed '/^-- [A-Za-z]* database cluster dump complete$/w /dev/fd/3' |
        run_dump; } 3>&1) || fail "the dump of $service does not load" 65
    [[ -n $mark ]] || fail "the dump of $service is not complete" 65
}

# The rules for logins come last, because they need the dump's roles and the maps of pg_ident.conf.
put_settings_back() {
    local file
    for file in postgresql.conf pg_ident.conf pg_hba.conf; do
        [[ -n ${saved_lines[$file]-} ]] || continue
        printf %s "${saved_lines[$file]}" | inside put_back "$file" ||
            echo "note: the saved $file of $service is not in force: its lines are at the top of the dump" >&2
    done
}

# locate_mount TYPE NAME SOURCE: prints where a mount lies on this host, or nothing for a remote volume.
locate_mount() {
    local path=$3
    [[ $1 != volume ]] || path=$(ask_docker volume inspect "$2" | jq -r '.[0] | select(.Driver == "local")
        | if .Options.device == null then .Mountpoint elif .Options.o // "" | test("bind") then .Options.device else empty end')
    [[ -z $path ]] || realpath -m -- "$path"
}

# Prints where the data directory lies on this host, or nothing if that is in the container itself.
locate_data() {
    local mount top
    mapfile -t mount < <(query '.[0] | mount_of($data) // empty | .Type, .Name, .Source, $data[.Destination | length:]' --arg data "$data")
    ((${#mount[@]})) || return 0
    top=$(locate_mount "${mount[@]}")
    if [[ -z $top || $(realpath -m -- "$top${mount[3]}") != "$top${mount[3]}" ]] || is_system_path "$top${mount[3]}"; then
        fail "cx can't empty $data of $service: it is remote, a link or a system directory" 73
    fi
    echo "$top${mount[3]}"
}

# move_entries FROM TO: the directory itself may be a mount point.
move_entries() {
    find "$1" -mindepth 1 -maxdepth 1 -exec mv -t "$2" -- {} +
}

has_entries() {
    [[ -n $(find "$1" -mindepth 1 -print -quit 2>/dev/null) ]]
}

undo_load() {
    if [[ -n $project ]]; then find_container; fi
    switch_container stop
    [[ ! -d $live ]] || find "$live" -xdev -mindepth 1 -delete
    [[ -d $old ]] || return 0
    move_entries "$old" "$live"
    rmdir "$old"
    echo "The database of $service is as it was." >&2
    if [[ -z $project ]]; then switch_container start; fi
}

# quietly COMMAND…: runs it in a subshell, and shows only its notes, or its last lines if it fails. Compose reports each step.
quietly() {
    (
        trap '(($? == 0)) || tail -n 2 <<<"$said" >&2' EXIT
        said=$("$@" 2>&1 </dev/null)
        grep '^note: ' <<<"$said" >&2 || true
    )
}

# The script for the host's own servers does the work, with the container's client.
load_one_postgresql() (
    # shellcheck disable=SC2317,SC2329 # the script calls it
    psql() { limit=24h inside sql "$@"; }
    # shellcheck source=/dev/null
    source "${self%/*}/load-postgresql.sh"
)

# load_one_mariadb NAME SUFFIX: MariaDB can't rename a database, so the one that is replaced is dumped first.
load_one_mariadb() {
    local place=/var/backups/${project:-$engine}-$service names end
    local old=$place.$2.sql kept=$place.old-${CX_KEPT-}.sql
    case ${CX_STEP-} in
        look) if [[ -f $kept ]]; then echo kept; fi ;;&
        look | drop | prepare) return 0 ;;
        back) exec <"$kept" ;;
    esac
    names=$(inside sql <<<'SHOW DATABASES')
    if ! grep -qxF -- "$1" <<<"$names"; then
        old=""
    elif [[ -n ${CX_ONLY_NEW-} ]]; then
        fail "there is a database $1 already: choose another name, or drop it first" 73
    elif ! (umask 077 && limit=24h inside save "$1" </dev/null >"$place.part" && sync "$place.part" && mv -T "$place.part" "$old" && sync /var/backups); then
        rm -f "$place.part"
        fail "no database was replaced: the present $1 can't be saved first" 74
    fi
    if ! end=$({ LC_ALL=C sed '$w /dev/fd/3' | limit=24h inside sql >/dev/null; } 3>&1) || [[ $end != '-- Dump completed'* ]]; then
        { echo "DROP DATABASE IF EXISTS \`${1//\`/\`\`}\`;" && cat "${old:-/dev/null}"; } | limit=24h inside sql >/dev/null ||
            fail "the dump is loaded only in part${old:+; the old database is in $old}" 74
        fail "the dump does not load${old:+; the old database was put back from $old}" 65
    fi
    if [[ -n ${CX_DISCARD_OLD-} ]]; then
        rm -f "$old"
    elif [[ -n $old ]]; then
        echo "note: the database $1 was replaced; the old one is kept as $old until you remove it or restore again with --discard-old" >&2
    fi
}

# load_one_database NAME SUFFIX: for a dump of pick-database. The container keeps its other databases.
load_one_database() {
    find_container </dev/null
    switch_container start
    wait_for_server
    if [[ $kind == postgresql ]]; then load_one_postgresql; else load_one_mariadb "$@"; fi
}

do_load() {
    local suffix first=""
    suffix=old-${CX_SUFFIX:-$(date -u +%Y%m%dT%H%M%SZ)}
    parse_database "$@"
    if [[ $engine == docker ]]; then
        command -v docker >/dev/null || fail "this host lacks Docker: sudo apt install docker.io docker-cli docker-compose" 69
        systemctl start docker.service 2>/dev/null || systemctl start snap.docker.dockerd.service 2>/dev/null || true # the next command says why
    fi
    if [[ -z $project && -n $unit ]]; then container=$service switch_container start; fi # only then does the container exist
    IFS= read -r first || true
    [[ -z ${CX_STEP-} ]] || first="-- One database: $CX_DATABASE" # see tools/restore/services/database_steps.h
    if [[ $first == "-- One database: "* ]]; then
        load_one_database "${first#*: }" "$suffix"
        return
    fi
    exec < <(printf '%s\n' "$first" && cat)
    if [[ -n $project ]]; then
        read_description
        choose_files
        quietly create_containers
    fi
    find_container
    live=$(locate_data)
    switch_container stop
    old=${live:-/var/backups/${project:-$engine}-$service}.$suffix
    if [[ -z $live ]]; then
        mkdir -m 700 "$old"
        "$engine" cp --archive "$container:$data" "$old" || rmdir "$old"
    else
        if has_entries "$live"; then
            mkdir -m 700 "$old"
            move_entries "$live" "$old"
        fi
        trap undo_load EXIT
    fi
    if [[ -n $project ]]; then # only a new container gets what its image has in the place of an empty volume
        quietly compose_by_files up --no-start --no-deps --force-recreate "$service"
        find_container
    fi
    load_dump
    trap - EXIT
    put_settings_back
    if [[ -n ${CX_DISCARD_OLD-} ]]; then
        rm -rf --one-file-system -- "${old%-*}"-????????T??????Z
    elif [[ -d $old ]]; then
        echo "note: the old database of $service is kept in $old, until you remove it or restore again with --discard-old" >&2
    fi
}

# ---- what loads have kept

# handle_old_files list|discard PLACE: those named PLACE.old-TIME. A load makes them for its own user alone, unlike a person's copy.
handle_old_files() {
    local path
    for path in "$2".old-*; do
        [[ ${path#"$2"} =~ ^\.old-[0-9]{8}T[0-9]{6}Z(\.sql)?$ && $(stat -c %u:%A -- "$path") == "$EUID":@(drwx--[-S]---|-rw-------) ]] || continue
        handle_old_file "$1" "$kind" "$path"
    done
}

# handle_old list|discard ARGUMENT…: starts no container.
handle_old() {
    local answer live
    parse_database "${@:2}"
    handle_old_files "$1" "/var/backups/${project:-$engine}-$service"
    find_container
    live=$(locate_data 2>/dev/null) || true # no load has been there either
    if [[ -n $live ]]; then handle_old_files "$1" "$live"; fi
    [[ $kind == postgresql ]] || return 0
    reach_server || fail "the database of $service does not answer: $answer" 69
    limit=1h handle_old_postgresql "$1" "container ${project:+$project/}$service" inside sql
}

do_list_old() { handle_old list "$@"; }
do_discard_old() { handle_old discard "$@"; }

# ---- the drill

# Adds the scratch container's mounts to options. It reads the live one's settings, scripts and secrets. In the place of data,
# logs and sockets it gets empty volumes.
add_scratch_mounts() {
    local type source target
    while IFS=$'\t' read -r type source target; do
        if [[ -f $source ]] || [[ $type == bind && -d $source && $data/ != "$target"/* && $target/ != /@(var|tmp|dev|run/postgresql|run/mysqld)/* &&
            -z $(find -H "$source" \( -type s -o -type p \) -print -quit) ]]; then
            options+=("--volume=$source:$target:ro")
        elif [[ -d $source ]]; then
            options+=("--volume=$target")
            originals[$target]=$source
        fi
    done < <(query '.[0].Mounts[] | select(.Source != "") | [.Type, .Source, .Destination] | join("\t")')
}

remove_scratch() {
    ask_docker rm --force --volumes "$container" &>/dev/null || true
}

do_drill() {
    local options words source target
    local -A originals=()
    parse_database "$@"
    find_container
    container=cx-drill-$project.$service unit=""
    (umask 077 && : >>"/run/$container.lock" && chmod 600 "/run/$container.lock") # whoever can open it can hold it
    exec 9>"/run/$container.lock"
    flock -w 3000 9
    remove_scratch # of a drill that was killed
    trap remove_scratch EXIT
    mapfile -t options < <(query '.[0] | "--user=\(.Config.User)", "--workdir=\(.Config.WorkingDir)", "--shm-size=\(.HostConfig.ShmSize)",
        "--tmpfs=\(.HostConfig.Tmpfs // {} | to_entries[] | "\(.key):\(.value)")"')
    mapfile -d '' words < <(query '.[0].Config | (.Entrypoint | arrays, strings / " "), .Cmd | .[]? + "\u0000"' -j) # Podman 4 has a string
    add_scratch_mounts
    # MariaDB's image drops root@HOSTNAME, so the name must not be localhost. With a project's label, its volumes do not count as data that is in no backup.
    timeout 10m "$engine" create --name "$container" --label com.docker.compose.project=cx-drill \
        --network none --hostname drill --add-host drill:127.0.0.1 --no-healthcheck "${options[@]}" \
        --env-file <(query '.[0].Config.Env[]? | select(contains("\n") | not)') --entrypoint "${words[0]}" "$(query '.[0].Image')" "${words[@]:1}" >/dev/null
    while IFS=$'\t' read -r source target; do
        [[ -n ${originals[$target]-} ]] || continue
        chown --reference="${originals[$target]}" "$source"
        chmod --reference="${originals[$target]}" "$source"
    done < <(ask_docker inspect "$container" | jq -r '.[0].Mounts[] | select(.Type == "volume") | "\(.Source)\t\(.Destination)"')
    load_dump
}
