# find.bash: the projects of this host and their data; sourced by compose. A report has only kinds, names and paths.
#
# The functions print parts of a report, each an object with lists, and report_project joins them.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2016 # compose and database.bash share the variables; query takes jq

# shellcheck source=share/services/compose.d/known.bash
source "$parts/known.bash"

# print_data KIND NAME PATH [STREAM]: in a container with a database that can't be dumped, a directory has its live files.
print_data() {
    jq -nc --argjson is_live "${is_live:-false}" '$ARGS.positional
        | {data: [{kind: .[0], name: .[1], path: .[2]} + if .[3] then {stream: .[3]} elif $is_live then {$is_live} else {} end]}' --args "$@"
}

# Sets kind to postgresql or mariadb with its data directory in data, to other for a database that can't be dumped, to cache, or to nothing.
recognize_database() {
    local processes="" pid answer top
    kind="" data=""
    pid=$(query '.[0].State.Pid')
    if [[ $pid != 0 ]]; then processes=$(pgrep --list-name --ns "$pid" --nslist mnt . 2>/dev/null) || true; fi
    if grep -qE " ($caches)-server\$" <<<"$processes" || [[ $(query '.[0].Config.Image') =~ (^|/)($caches)([:@]|$) ]]; then kind=cache; fi
    if grep -qE " ($other_databases)\$" <<<"$processes" || [[ $(query '.[0].Config.Image') =~ (^|/)($database_images)([:@]|$) ]]; then kind=other; fi
    # A database that shares its container with the application can't be started alone.
    ! grep -qE ' (supervisord|s6-svscan|runsvdir)$' <<<"$processes" || return 0
    read -r pid answer < <(grep -E ' (postgres|postmaster|mariadbd|mysqld)$' <<<"$processes") || return 0
    if [[ $answer == post* ]]; then kind=postgresql; else kind=mariadb; fi
    # Both servers work in their data directory.
    data=$(readlink "/proc/$pid/cwd") && reach_server && (locate_data &>/dev/null) || kind=other
    top=$(query '.[0] | mount_of($data).Destination' --arg data "$data")
    [[ $top != /var/lib/@(postgresql|postgresql/data|mysql) ]] || data=$top
}

has_database_files() {
    local path
    for path in "$1"{,/data,/pgdata,/*/docker}/{PG_VERSION,ibdata1}; do
        [[ ! -e $path ]] || return 0
    done
    return 1
}

# report_mount TYPE NAME SOURCE DESTINATION IS_WRITTEN
report_mount() {
    local path sort=$1 name=$2 stream=() is_live=false
    path=$(locate_mount "$@")
    [[ $1 == volume ]] || name=$3
    [[ ! $name =~ ^[0-9a-f]{64}$ ]] || sort=anonymous name=$service:$4
    if [[ -z $path ]]; then
        sort=remote path=$3
        [[ $(ask_docker volume inspect --format '{{.Options.type}}' "$2") != tmpfs ]] || return 0
    elif is_system_path "$path"; then
        sort=system
    elif [[ $4 == "$data" ]] || { [[ -z $data ]] && has_database_files "$path"; }; then # a stopped database is known by its files
        stream=("$service.sql")
    elif [[ $sort == anonymous && ($kind == cache || -z $(find "$path" -type f -print -quit)) ]]; then
        return 0
    elif [[ $kind == other && -d $path ]]; then
        is_live=$5
    fi
    print_data "$sort" "$name" "$path" "${stream[@]}"
}

# Prints true if the server lets only an ordinary user in, whose dump may not be whole.
tell_if_partial() {
    if [[ $kind == mariadb && $(inside user 2>/dev/null </dev/null) != root ]]; then echo true; else echo false; fi
}

report_container() {
    local containers=$1 mount
    IFS=' ' read -r container service < <(query '.[0] | "\(.Id) \(service)"')
    recognize_database
    case $kind in
        other) query '.[0] | {other_databases: [service], other_containers: [{container: .Name[1:], id: .Id, is_new: is_new}]}' -c ;;
        postgresql | mariadb) query '.[0] | {databases: [{service: service, $kind, directory: $data, $path, container: .Name[1:], id: .Id, $is_partial}]}' -c \
            --arg kind "$kind" --arg data "$data" --arg path "$(locate_data)" --argjson is_partial "$(tell_if_partial)" ;;
    esac
    while IFS=$'\t' read -ra mount; do
        report_mount "${mount[@]}"
    done < <(query '.[0].Mounts[] | select(.Type | IN("bind", "volume")) | [.Type, .Name // "-", (.Source | sub("^$"; "/")), .Destination, .RW] | @tsv')
}

# Compose does not note who has called it. But a path that root's model has in /root, and a container elsewhere, was written with ~.
find_home() {
    query '[.[].Mounts[].Source] as $mounted
        | first(($wanted - $mounted)[] | select(. + "/" | startswith("/root/")) | ltrimstr("/root") as $rest
            | ($homes / "\n")[] | select(startswith("/") and IN(. + $rest; $mounted[]))) // "/root"' \
        --arg homes "$(getent passwd | cut -d: -f6)" \
        --argjson wanted "$(jq '[.services[].volumes[]?.source, (.secrets, .configs | .[]?.file) | strings | rtrimstr("/")]' <<<"$model")"
}

# Fails if a container has a value that a shell gave Compose, since cx would make it anew without. Compose's own words say whether
# the files lack a variable. Its name is not shown, as it may be the end of a password with a `$`. One that they only pass on is null
# in the model.
refuse_shell_variables() {
    local has_unset=false names
    if grep -q 'variable is not set' "$scratch/$project.errors"; then has_unset=true; fi
    $has_unset || [[ $model == *null* ]] || return 0
    names=$({ printf '%s\n' "$containers" "$model" && query '.[].Image' | xargs "$engine" image inspect; } |
        jq -sr -L "$parts" --argjson has_unset "$has_unset" 'include "containers"; shell_variables($has_unset)') || return 0 # an image may be gone
    [[ -z $names ]] || fail "only a shell has set what the containers have in $names, which a restore would lack: put its variables into $directory/.env" 66
}

# A project may lie directly in a home or system directory. A restore must not put all of that back, so only its files are saved.
report_files() {
    local path real
    real=$(realpath -m -- "$directory")
    if is_system_path "$real" || [[ ${real%/*} == /home ]]; then real=/nowhere; else print_data directory "$directory" "$real"; fi
    read_model
    [[ $model != *'"/root'* ]] || home=$(find_home)
    if [[ $home != /root ]]; then
        read_model
        jq -nc --arg home "$home" '{homes: [$home]}'
    fi
    for path in "${!project_files[@]}"; do
        [[ $path == "$real"/* ]] || print_data file "$path" "$path"
    done
    for path in $(jq -r '.networks[]? | select(.external).name' <<<"$model"); do
        { ask_docker network inspect "$path" || true; } |
            jq -c '{networks: map(select(.Driver == "bridge" and .Labels["com.docker.compose.project"] == null).Name)}'
    done
    # A container is optional if it has done its work, or if it is stopped and a plain `up` would not start it.
    query '(optional + map(select((.State.Running | not) and (($profiled[service] != false)
            or (.State.Status == "exited" and .State.ExitCode == 0 and (.HostConfig.RestartPolicy.Name | IN("", "no", "on-failure"))
                and (.HostConfig.PortBindings | length) == 0 and .Config.Healthcheck == null))) | service)) as $optional
        | {optional: $optional, services: (map(service | select(in($profiled))) - $optional)}' -c \
        --argjson profiled "$(jq '.services | map_values(has("profiles"))' <<<"$model")"
    refuse_shell_variables
}

# The newest container says how Compose was called last.
read_labels() {
    local newest='max_by(.Created) | noted("project." + $name)' path
    path=$(query "$newest" --arg name working_dir)
    directory=$(realpath -m -- "${path:-/}")
    mapfile -t files < <(query "($newest) / \",\" | .[]" --arg name config_files)
    mapfile -t env_files < <(query "($newest) / \",\" | .[]" --arg name environment_file)
    files=("${files[@]/#"$path"\//"$directory"/}") env_files=("${env_files[@]/#"$path"\//"$directory"/}")
    [[ $(list_default_files) != "$(printf '%s\n' "${files[@]}")" ]] || files=()
}

report_project() {
    local inspected problem=""
    read_containers
    [[ $containers != '[]' ]] || return 0
    read_labels
    {
        jq -nc '{files: $ARGS.positional}' --args "${files[@]}"
        jq -nc '{env_files: $ARGS.positional}' --args "${env_files[@]}"
        report_files 2>"$scratch/$project.errors" &
        wait $! || case $? in
            66 | 77) problem=$(tail -n 1 "$scratch/$project.errors") ;;
            *) problem="\`docker compose config\` fails in $directory" ;; # its message may quote a secret
        esac
        while read -r inspected; do
            report_container "$inspected" </dev/null
        done < <(query '.[] | [.]' -c)
    } >"$scratch/$project.parts"
    jq -sc --arg name "$project" --arg directory "$directory" --arg problem "$problem" --argjson running "$(query 'any(.[]; .State.Running)')" '
        def all_of(list): map(list // []) | add;
        {kind: "compose", name: $name, unit: "compose-project@\($name).service", directory: $directory, home: all_of(.homes)[0], running: $running,
         problem: (if $problem == "" then null else $problem end), files: all_of(.files), env_files: all_of(.env_files),
         services: (all_of(.services) | unique), optional: (all_of(.optional) | unique), networks: all_of(.networks),
         databases: (all_of(.databases) | unique_by(.service)), other_databases: (all_of(.other_databases) | unique),
         other_containers: all_of(.other_containers), data: all_of(.data)}
        | [.databases[].service + ".sql"] as $streams
        | .data |= (group_by(.path) | map(max_by([IN(.stream; $streams[]), .stream, .kind == "directory", .is_live])))' "$scratch/$project.parts"
}

# The projects are looked at side by side, because the caller has a deadline for all.
do_find() {
    local names pid pids=()
    command -v docker >/dev/null && [[ -S /run/docker.sock ]] || return 0
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    names=$(ask_docker ps --all --filter "$not_one_off" --format '{{.Label "com.docker.compose.project"}}')
    while read -r project; do
        report_project </dev/null >"$scratch/$project.report" &
        pids+=($!)
    done < <(LC_ALL=C grep -xE '[a-z0-9][a-z0-9_-]*' <<<"$names" | sort -u)
    for pid in "${pids[@]}"; do wait "$pid"; done
    cat /dev/null "$scratch"/*.report
}

# ---- containers outside of a project

# Prints the unit that runs the container: Podman notes it, and Docker's client is the unit's process or a child of that.
find_unit() {
    local pid parent name
    query '.[0].Config.Labels.PODMAN_SYSTEMD_UNIT // empty | select(startswith("podman-compose@") | not)' | grep . && return
    for pid in $(pgrep -f "^(\\S*/)?$engine (container )?(run (.* )?--name[= ]$service |start (.* )?$service( |\$))"); do
        read -r parent name < <(ps -o ppid=,unit:256= -p "$pid") || continue
        if [[ $name == *.service && $(systemctl show --property MainPID --value -- "$name") == @("$pid"|"$parent") ]]; then
            echo "$name"
            return
        fi
    done
}

# A container that is removed when it stops is passing, unless a unit makes it anew. So is a task of Swarm.
report_lone_database() {
    local path=""
    containers=$(ask_docker container inspect "$container" 2>/dev/null) || return 0 # it was removed meanwhile
    query '.[0].Config.Labels["com.docker.swarm.task.id"] == null' -e >/dev/null || return 0
    service=$(query '.[0].Name | ltrimstr("/")')
    recognize_database
    [[ $kind == @(postgresql|mariadb|other) && $service != cx-drill-* ]] || return 0
    unit=$(find_unit)
    if [[ $kind != other ]]; then path=$(locate_data); fi
    query '.[0] | select($unit != "" or (.HostConfig.AutoRemove | not))
        | {kind: $engine, $name, id: .Id, $unit, $database, $directory, $path, $is_partial, is_new: is_new}' -c --argjson is_partial "$(tell_if_partial)" \
        --arg engine "$engine" --arg name "$service" --arg unit "$unit" --arg database "$kind" --arg directory "$data" --arg path "$path"
}

# A project whose Compose file is not on this host, as one of Portainer, can't be described. So its containers count here.
find_lone_databases() {
    local listed file format='{{.ID}}'
    if [[ $engine == docker ]]; then format+=' {{.Label "com.docker.compose.project.config_files"}}'; fi
    listed=$(ask_docker ps --format "$format")
    while read -r container file; do
        if [[ -n $container && ! -e ${file%%,*} ]]; then report_lone_database </dev/null; fi
    done <<<"$listed"
}
