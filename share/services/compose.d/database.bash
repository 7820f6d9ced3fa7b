# database.bash: dumps of PostgreSQL and MariaDB in a container; sourced by compose. For a container outside of a project,
# `project` is empty, `service` is its name, and `unit` is the one that runs it, if any.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2016 # compose shares the variables; query takes jq

# shellcheck source=share/services/mariadb-replace.bash
source "${BASH_SOURCE[0]%/*}/../mariadb-replace.bash"
# shellcheck source=share/services/dump.bash
source "${BASH_SOURCE[0]%/*}/../dump.bash" # compose has its own `fail`

service="" kind="" container=""
data=""   # the data directory, as the container sees it
owner=""  # who runs the clients; empty for the container's user
place=""  # how the names of its copies begin, if they can't lie beside the data
limit=60s # for a command in the container

declare -A saved_lines=() # of each file of settings that a dump of PostgreSQL has

parse_database() {
    service=${1-} kind=${2-} data=${3-}
    [[ $kind == @(postgresql|mariadb) ]] || fail "compose $command $project $service: the kind must be postgresql or mariadb, not '$kind'" 64
    [[ $command == save || $data == --data=/?* ]] || fail "compose $command $project $service: --data=DIR is missing" 64
    data=${data#--data=} data=${data%/} place=/var/backups/${project:-$engine}-$service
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
    } | timeout --foreground "$limit" "$engine" exec --interactive ${owner:+"--user=$owner"} ${CX_FENCE_PASSWORD:+--env=CX_FENCE_PASSWORD} "$container" \
        sh -c "echo; CX_SECOND_TRY=${CX_SECOND_TRY:+1}; $(cat "$parts"/../{mariadb-readable,dump-locks}.sh "$parts/in-container.sh")" sh "$kind" "$@" | {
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

run_sql() { limit=24h inside sql "$@"; }
save_replaced() { limit=24h inside save "$@"; }
pack_files() { limit=24h inside pack "$@"; }

# Makes stdin a file, since a load may read it twice. The file has no name, so nothing is left of it.
spool_dump() {
    local file
    [[ ! -f /dev/stdin ]] || return 0
    file=$(mktemp -p "${TMPDIR:-/var/tmp}")
    exec 3>"$file"
    exec 4<"$file"
    rm "$file"
    cat >&3
    exec <&4 3>&- 4<&-
}

# Puts the settings from the top of the dump in force, and notes its saved files.
read_postgresql_header() {
    local line settings=""
    rewind_dump
    while IFS= read -r line; do
        [[ $line != "-- setting: "* ]] || settings+=${line#*: }$'\n'
        if [[ $line =~ ^--\ file\ ((postgresql|pg_ident|pg_hba)\.conf): ]]; then saved_lines[${BASH_REMATCH[1]}]+=${line#*: }$'\n'; fi
        [[ $line != '\connect '* ]] || break
    done
    [[ -n $settings ]] || return 0
    inside configure <<<"$settings"
    switch_container restart
    wait_for_server
}

# run_postgresql_loader [MODE]: the script for the host's own servers does the work, with the container's client.
run_postgresql_loader() (
    # shellcheck disable=SC2317,SC2329 # the script calls it
    psql() { run_sql "$@"; }
    rewind_dump
    # shellcheck source=/dev/null
    source "${self%/*}/load-postgresql.sh" "${1-}"
)

# A health check of the container may have failed at the fence, and Compose starts nothing that depends on an unhealthy container.
open_to_users() {
    local deadline=$((SECONDS + 120))
    lower_fence
    while [[ $(ask_docker container inspect --format '{{.State.Health.Status}}' "$container" 2>/dev/null) == unhealthy ]] && ((SECONDS < deadline)); do
        sleep 1
    done
}

# Keeps what was written between the start of the fresh server and its fence. The image's scripts may have made tables.
keep_first_rows() {
    local names
    mapfile -t names < <(run_sql <<<"SELECT DISTINCT table_schema FROM information_schema.tables
        WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')")
    ((${#names[@]})) || return 0
    (umask 077 && save_replaced "${names[@]}" </dev/null >"$old/written-before-${old##*.old-}.sql")
}

# Starts the container, whose data directory is empty, and loads stdin.
load_dump() {
    switch_container start
    wait_for_server
    if [[ $kind == postgresql ]]; then
        read_postgresql_header
        load_with_path run_postgresql_loader fresh
        # The workers of an extension, such as pg_cron, have ended when their database got its name.
        [[ -n $(run_sql <<<'SHOW shared_preload_libraries') ]] || return 0
        switch_container restart
        wait_for_server
        return
    fi
    if [[ $command == load ]]; then
        raise_fence
        if [[ -d $old ]]; then keep_first_rows; fi
    fi
    read_dump | run_sql >/dev/null || fail "the dump of $service does not load" 65
    if [[ $command == load ]]; then analyze_tables; fi
    open_to_users
}

# Fails unless the dump has its last line. The clients accept one that ends too early.
check_end() {
    rewind_dump
    [[ $(tail -c 1000 | tr -d '\0') =~ $'\n'"-- "([A-Za-z]+ database cluster dump complete|Dump completed) ]] || fail "the dump of $service is not complete" 65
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
    lower_fence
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

# name_copy PLACE [ENDING]: prints the name for what this load replaces.
name_copy() {
    local name=$1.old-${CX_SUFFIX:-$(date -u +%Y%m%dT%H%M%SZ)}${2-}
    while [[ -z ${CX_SUFFIX-} && -e $name ]]; do
        sleep 1
        name=$1.old-$(date -u +%Y%m%dT%H%M%SZ)${2-}
    done
    echo "$name"
}

# load_one_mariadb NAME KEPT: MariaDB can't rename a database, so the one that is replaced is dumped first.
load_one_mariadb() {
    local names old=""
    if [[ ${CX_STEP-} == back ]]; then exec <"$2"; fi
    check_end
    [[ ${CX_STEP-} != prepare ]] || return 0
    if [[ -z ${CX_ONLY_NEW-} ]]; then raise_fence "$1"; fi # no application knows a copy
    names=$(run_sql <<<'SHOW DATABASES')
    if grep -qxF -- "$1" <<<"$names"; then
        [[ -z ${CX_ONLY_NEW-} ]] || fail "there is a database $1 already: choose another name, or drop it first" 73
        old=$(name_copy "$place" .sql)
        keep_databases "$old" "$1" || old=""
        [[ -n $old${CX_DISCARD_OLD-} ]] || fail "no database was replaced: the present $1 can't be saved first" 73
    fi
    if ! read_dump | run_sql >/dev/null; then
        { echo "DROP DATABASE IF EXISTS \`${1//\`/\`\`}\`;" && cat "${old:-/dev/null}"; } | run_sql >/dev/null ||
            fail "the dump is loaded only in part${old:+; the old database is in $old}" 74
        fail "the dump does not load${old:+; the old database was put back from $old}" 65
    fi
    analyze_tables "$1"
    open_to_users
    if [[ ${CX_STEP-} == back && ! -e $2.tar ]]; then rm -f "$2"; fi # it is in place, and must not come back a second time
    [[ -n $old ]] || return 0
    if discards_own_copy; then
        rm -f "$old" "$old.tar"
    elif [[ -z ${CX_DISCARD_OLD-} ]]; then
        echo "note: the database $1 was replaced; the old one is kept as $old until you discard it" >&2
    fi
}

# load_one_database NAME: for a dump of pick-database. The container keeps its other databases.
load_one_database() {
    local kept=$place.old-${CX_KEPT-}.sql
    case $kind:${CX_STEP-} in
        mariadb:look) if [[ -f $kept ]]; then echo kept; fi ;;&
        mariadb:discard) rm -f "$kept" "$kept.tar" ;;&
        mariadb:look | mariadb:drop | mariadb:discard) return 0 ;;
    esac
    find_container </dev/null
    switch_container start
    wait_for_server
    if [[ $kind == postgresql ]]; then
        load_with_path run_postgresql_loader
    else
        trap lower_fence EXIT
        load_one_mariadb "$1" "$kept"
    fi
}

# put_directory_back KEPT: the file KEPT.back lets a second try go on. It names the copy of the present data, and is empty once that is whole.
put_directory_back() {
    local was_running=false
    if is_container_running; then was_running=true; fi
    switch_container stop
    [[ -e $1.back ]] || name_copy "$live" >"$1.back"
    old=$(<"$1.back")
    if [[ -n $old ]]; then
        [[ -d $old ]] || mkdir -m 700 "$old"
        mkdir -p "$live"
        sync "$1.back" "${1%/*}"
        move_entries "$live" "$old"
        sync "$live" "$old"
        : >"$1.back"
        sync "$1.back"
        echo "note: what the database of $service had until now is kept in $old" >&2
    fi
    move_entries "$1" "$live"
    rmdir "$1"
    rm "$1.back"
    if [[ -z $project ]] || $was_running; then switch_container start; fi
}

# Takes look, back or discard for a whole load. The container may be stopped.
take_step_for_directory() {
    local kept
    find_container
    live=$(locate_data)
    kept=${live:-$place}.old-$CX_KEPT
    [[ -d $kept ]] || return 0
    [[ -n $live || $CX_STEP == discard ]] || fail "the data of $service is in no volume, so cx can't put its copy back: it is in $kept" 73
    case $CX_STEP in
        look) echo kept ;;
        back) put_directory_back "$kept" ;;
        discard) rm -rf --one-file-system -- "$kept" ;;
    esac
}

do_load() {
    local first=""
    parse_database "$@"
    if [[ $engine == docker ]]; then
        command -v docker >/dev/null || fail "this host lacks Docker: sudo apt install docker.io docker-cli docker-compose" 69
        systemctl start docker.service 2>/dev/null || systemctl start snap.docker.dockerd.service 2>/dev/null || true # the next command says why
    fi
    if [[ -z $project && -n $unit ]] && ! ask_docker container inspect "$service" &>/dev/null; then
        container=$service switch_container start # only then does the container exist
    fi
    spool_dump
    IFS= read -r first || true
    if [[ -n ${CX_STEP-} && -z $CX_DATABASE ]]; then # see tools/restore/services/database_steps.h
        take_step_for_directory
        return
    elif [[ -n ${CX_STEP-} || $first == "-- One database: "* ]]; then
        load_one_database "${CX_DATABASE:-${first#*: }}"
        return
    fi
    check_end
    if [[ -n $project ]]; then
        read_description
        choose_files
        quietly create_containers
    fi
    find_container
    live=$(locate_data)
    switch_container stop
    old=$(name_copy "${live:-$place}")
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
    if discards_own_copy; then
        rm -rf --one-file-system -- "$old"
    elif [[ -d $old && -z ${CX_DISCARD_OLD-} ]]; then
        echo "note: the old database of $service is kept in $old until you discard it" >&2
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
    handle_old_files "$1" "$place"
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
    spool_dump
    check_end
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
