# host/running-databases.bash: finds the databases among all processes of this host, also in any user's containers; sourced by find-services.
# shellcheck shell=bash
# shellcheck disable=SC2154 # find-services declares the variables

# shellcheck source=share/services/compose.d/known.bash
source "$helpers/compose.d/known.bash"

# list_written PID: prints the files that the process has open for writing, as it sees them, without logs and temporary files.
list_written() {
    find "/proc/$1/fd" -name '[012]' -o -perm -u=w -xtype f -printf '%l\n' 2>/dev/null |
        grep -vE '^/(dev|proc|sys|run|tmp|var/log)/|/logs?/[^/]*$|[^0-9][.]log$|[.]pid$| [(]deleted[)]$' | grep '^/.*/' || true
}

# Prints the directory that has the files of stdin. A file that shares only a system directory with the first ones does not count.
find_common_directory() {
    local file top="" above
    while IFS= read -r file; do
        above=${top:-${file%/*}}
        while [[ $file != "$above"/* ]]; do above=${above%/*}; done
        if [[ $above != ?(/var|/var/lib|/srv|/opt|/home|/usr|/mnt) ]]; then top=$above; fi
    done
    echo "$top"
}

# locate_on_host PID PATH: prints where this host has the path of that process. A container's own files may be nowhere.
locate_on_host() {
    WANTED=$2 awk 'function plain(path) { gsub(/\\040/, " ", path); return path == "/" ? "" : path }
        { root = plain($4); target = plain($5) }
        FNR == NR && index(ENVIRON["WANTED"] "/", target "/") == 1 && length(target) >= longest {
            longest = length(target)
            device = $3
            on_device = root substr(ENVIRON["WANTED"], longest + 1)
        }
        FNR != NR && $3 == device && index(on_device "/", root "/") == 1 {
            print target substr(on_device, length(root) + 1)
            exit
        }' "/proc/$1/mountinfo" /proc/self/mountinfo
}

# find_data_of PID NAME: a database has only some of its files open. So all of its volume counts, or of a system user's directory.
find_data_of() {
    local path uid
    if [[ $2 == @(post*|mariadbd|mysqld) ]]; then # these work in their data directory
        path=$(readlink "/proc/$1/cwd") && locate_on_host "$1" "$path"
        return
    fi
    path=$(list_written "$1" | find_common_directory)
    [[ $path == /?* ]] && uid=$(stat -c %u "/proc/$1/root$path" | integer) || return
    path=$(locate_on_host "$1" "$path") || return
    if [[ $path == */volumes/*/_data/* ]]; then path=${path%%/_data/*}/_data; fi
    while ((uid > 0 && uid < 1000)) && [[ $path == /*/* && $(stat -c %u "${path%/*}") == "$uid" ]]; do
        path=${path%/*}
    done
    echo "$path"
}

# Prints the pid and name of each database's first process. One that only fills a new data directory is no server: it would be taken
# for a database that cx can't dump, since its package has not set it up yet.
list_database_processes() {
    local pid parent name arguments installer='^(postgres|mariadbd|mysqld) .* --(boot|single|check|bootstrap|initialize(-insecure)?) '
    local -A name_of=()
    while read -r pid parent name arguments; do
        if [[ $name == @(java|beam.smp) && $arguments =~ $database_arguments ]]; then
            printf -v name %s "${BASH_REMATCH[@]:1}"
        elif [[ ! $name =~ ^($other_databases)$ || "$name $arguments " =~ $installer ]]; then
            continue
        fi
        name_of[$pid]=$name
        if [[ ${name_of[$parent]-} != "$name" ]]; then echo "$pid ${name,,}"; fi
    done < <(ps -eHww -o pid=,ppid=,comm:64=,args=)
}

# Reports each with its data directory and its control group. The scratch servers of drills and tests are no data.
find_running_databases() {
    local pid name path group
    while read -r pid name; do
        path=$(find_data_of "$pid" "$name") || continue # it may have ended
        group=$(sed -n 's/^0:://p' "/proc/$pid/cgroup") || continue
        if [[ $path == /?* && $path != /@(tmp|var/tmp|run|dev)/* ]]; then report process "$name" "$path" "$group"; fi
    done < <(list_database_processes) 2>/dev/null
}
