# files.bash: the files of a project, and whether root may run them; sourced by compose.
#
# Whoever can change a Compose file can make a container that owns the host. So only those may be able to who are root already.
# shellcheck shell=bash
# shellcheck disable=SC2154 # compose declares the variables

declare -A trusted_users=([root]=1) project_files=()
model='{}' # the project, as Compose reads it
home=/root # of the user who has started it

is_root_already() {
    [[ -n ${trusted_users[$1]-} || " $(id -nG -- "$1" 2>/dev/null) " == *" docker "* ]] ||
        timeout 10 sudo -n -l -U "$1" /bin/sh &>/dev/null || return
    trusted_users[$1]=1
}

# list_members GID
list_members() {
    getent group "$1" | cut -d: -f4 | tr , '\n' | grep . || true
    getent passwd | awk -F: -v gid="$1" '$4 == gid {print $1}'
}

refuse_file() {
    fail "root does not run the Compose project $project: $1" 77
}

# check_entry PATH IS_PASSED: nobody can replace another's entry in a sticky directory, so one that is only passed may be open to all.
check_entry() {
    local mode user uid gid member quoted
    printf -v quoted %q "$1"
    read -r mode uid gid user < <(stat -c '%A %u %g %U' -- "$1")
    [[ $user != UNKNOWN ]] || user=$uid
    is_root_already "$user" ||
        refuse_file "the user $user can change $1, and is not in the group docker. To fix it: sudo chown -h root $quoted"
    if [[ -L $1 ]] || { [[ -k $1 ]] && $2; }; then return 0; fi
    [[ ${mode:8:1} != w ]] || refuse_file "every user can change $1. To fix it: sudo chmod o-w $quoted"
    [[ ${mode:5:1} == w ]] || return 0
    [[ $(ls -ld -- "$1") != "$mode+"* ]] || refuse_file "an ACL lets others change $1. To fix it: sudo chmod g-w $quoted"
    while read -r member; do
        is_root_already "$member" || refuse_file "the user $member can change $1 through its group. To fix it: sudo chmod g-w $quoted"
    done < <(list_members "$gid")
}

# check_path PATH: checks each directory and link on the way. Of a path that does not exist, it checks who could make it.
check_path() {
    local at="" rest=${1#/}/ next target links=0
    while [[ -n $rest ]]; do
        next=$at/${rest%%/*} rest=${rest#*/}
        [[ -e $next || -L $next ]] || break
        check_entry "$next" true
        if [[ -L $next ]]; then
            ((++links < 40)) || refuse_file "$1 is a loop of links"
            target=$(readlink -- "$next")
            [[ $target != /* ]] || at=""
            rest=${target#/}/$rest
        else
            at=$next
        fi
    done
    [[ $at == /dev/null ]] || check_entry "${at:-/}" false
}

add_file() {
    check_path "$1"
    [[ ! -f $1 ]] || project_files[$(realpath -- "$1")]+=""
}

# add_compose_file FILE BASE…: checks it and the files that it names. Their paths begin at its directory, or at a BASE.
add_compose_file() {
    local real line lines word base bases=("${1%/*}" "${@:2}") path
    add_file "$1"
    [[ -f $1 ]] || return 0
    real=$(realpath -- "$1")
    [[ -z ${project_files[$real]} ]] || return 0
    project_files[$real]=scanned
    line=$(LC_ALL=C awk -f "$parts/named-files.awk" <"$1")
    mapfile -t lines < <(printf %s "$line")
    for word in "${lines[@]}"; do # the project_directory of an include
        [[ $word == "include "* ]] || continue
        path=${word#* }
        [[ $path == /* ]] || path=${1%/*}/$path
        [[ ! -d $path ]] || bases+=("$path")
    done
    mapfile -t bases < <(printf '%s\n' "${bases[@]}" | sort -u)
    for base in "${bases[@]}"; do
        add_file "$base/.env"
        for line in "${lines[@]}"; do
            word=${line#* }
            [[ $word != @(*[\$\\:\#]*|[*~]*) ]] || refuse_file "cx can't tell which file '$word' in ${line%% *} of $1 is. Write a plain path"
            [[ $word == /* ]] || word=$base/$word
            if [[ ${line%% *} == *_file ]]; then add_file "$word"; else add_compose_file "$word" "${bases[@]}"; fi
        done
    done
}

# Prints the files that Compose takes by itself.
list_default_files() {
    local kind path
    for kind in "" .override; do
        for path in "$directory"/{compose$kind.{yaml,yml},docker-compose$kind.{yml,yaml}}; do
            if [[ -e $path ]]; then echo "$path" && break; fi
        done
    done
}

choose_files() {
    ((${#files[@]})) || mapfile -t files < <(list_default_files)
}

sum_files() {
    choose_files
    { timeout 10 cat -- "${files[@]}" "${env_files[@]}" "$directory/.env" 2>/dev/null || true; } | sha256sum
}

# Runs Compose as in the project's directory, after read_model. The caller's variables must not fill those of the file.
compose_by_files() {
    if [[ $1 == up ]]; then up_with_held_images "${@:2}"; else run_compose "$@"; fi
}

run_compose() {
    env -i -C "$directory" "PWD=$directory" "PATH=$PATH" "HOME=$home" DOCKER_CONFIG=/root/.docker \
        timeout 30m docker compose --ansi never --project-name "$project" \
        --project-directory "$directory" "${files[@]/#/--file=}" "${env_files[@]/#/--env-file=}" "$@"
}

# Checks the files, and sets project_files and model.
read_model() {
    local path
    [[ -n $directory ]] || fail "no service file of this host has the check \`compose check $project --directory=DIR\`" 78
    choose_files
    ((${#files[@]})) || fail "$directory has no Compose file" 66
    check_path "$directory"
    check_path "$home"
    for path in "${files[@]}"; do add_compose_file "$path" "$directory"; done
    for path in "${env_files[@]}"; do add_file "$path"; done
    model=$(compose_by_files --profile '*' config --format json </dev/null)
    while read -r path; do
        check_path "$path"
    done < <(jq -r '.services[].build | objects | select(.context | startswith("/"))
        | .context, (if .dockerfile // "" | startswith("/") then .dockerfile else "\(.context)/\(.dockerfile // "Dockerfile")" end)' <<<"$model")
}

# is_system_path PATH: whether it belongs to the host, so that a restore must not replace it.
is_system_path() {
    [[ ! -e $1 || -d $1 || -f $1 ]] || return 0
    case $1/ in
        /var/lib/docker/volumes/*/_data/*) return 1 ;;
        // | /@(etc|home|root|var|var/lib|var/cache|var/spool|usr/local)/ | /root/.@(ssh|docker)/*) ;;
        /usr/local/@(bin|sbin|lib|share|etc)/*) ;;
        /usr/local/*) return 1 ;;
        /@(proc|sys|dev|run|tmp|boot|usr|bin|sbin|lib|lib32|lib64|snap)/* | /var/@(run|lock|log|tmp)/*) ;;
        /var/lib/@(docker|containerd|dpkg|apt|systemd|dbus)/* | /@(etc|opt|var/lib)/caxton*) ;;
        /etc/*) [[ ! -d $(cut -d/ -f-3 <<<"$1") ]] || dpkg-query --search "$(cut -d/ -f-3 <<<"$1")" &>/dev/null ;;
        *) return 1 ;;
    esac
}
