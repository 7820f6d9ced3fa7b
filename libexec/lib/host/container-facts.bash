# host/container-facts.bash: prints the records about containers, for jq/container_facts.jq; sourced by host-facts.
# shellcheck shell=bash
# shellcheck disable=SC2154 # host-facts declares the variables

# shellcheck source=../host/layers.bash
source "${BASH_SOURCE[0]%/*}/layers.bash"

image_files=/var/lib/cx-images

# ---- Docker

ask_docker() {
    timeout 120 docker "$@"
}

# is_in_registry DIGEST|NAME: Docker asks, with its own settings. A yes holds for a week. A silent registry must not hold the backup
# up, so after ten minutes the last answers stand.
is_in_registry() {
    local file=$cache/registry-${1//\//%}
    [[ -n $1 ]] || return 1
    if [[ $1 == *@* ]]; then file=$cache/registry-${1##*:}; fi
    if ((SECONDS < 600)) && [[ -z $(find "$file" -mtime -7 ! -empty -o -mtime -1 2>/dev/null) ]]; then
        if curl --silent --fail --max-time 30 --output /dev/null --unix-socket /run/docker.sock "http://docker/distribution/$1/json" ||
            ask_docker manifest inspect "$1" &>/dev/null; then echo yes; fi >"$file"
    fi
    [[ -s $file ]]
}

# has_own_name NAMES: no registry knows one of them, such as a tag for a rollback.
has_own_name() {
    local name
    for name in $1; do is_in_registry "$name" </dev/null || return 0; done
    return 1
}

# subtract BYTES BYTES…: prints what is left of the first. Fails if that is not enough for the others.
subtract() {
    awk 'BEGIN {left = ARGV[1]; for (i = 2; i < ARGC; i++) left -= ARGV[i]; printf "%.0f\n", left; exit left < 0}' "$@"
}

count_free_bytes() {
    local directory=$image_files
    [[ -d $directory ]] || directory=${directory%/*}
    df --output=avail --block-size 1 "$directory" | tail -n 1
}

# save_image ID BYTES FILE: the disk keeps as much room again.
save_image() {
    [[ ! -e $3 && $mode == save ]] || return 0
    install -d -m 0700 "$image_files" || return
    subtract "$(count_free_bytes)" "$2" "$2" >/dev/null || return
    if docker save "$1" >"$3.new" </dev/null && sync "$3.new"; then
        mv "$3.new" "$3"
    else
        rm -f "$3.new"
        return 1
    fi
}

# measure_spare_room IMAGES: prints the bytes that the unused images may take together: a tenth of what would be free without their
# copies. So they give way when the disk fills.
measure_spare_room() {
    {
        count_free_bytes
        awk -F '\037' -v directory="$image_files" '$5 == "false" {sub(/.*:/, "", $1); print directory "/" $1 ".tar"}' <<<"$1" |
            xargs -r stat -c %s 2>/dev/null || true # not all have a copy
    } | awk '{sum += $1} END {printf "%.0f\n", sum / 10}'
}

# list_images CONTAINERS: prints the images that a recovery needs, and saves those that no registry has. An unused one may be that of
# a cron line. Docker pulls it when it is needed, if its registry knows its name.
list_images() {
    local images id bytes digest names is_used file room left kept=" "
    images=$({ echo "$1" && inspect_all image --all; } | jq -rs -f "$lib/host/wanted_images.jq")
    room=$(measure_spare_room "$images")
    while IFS=$'\x1f' read -r id bytes digest names is_used; do
        [[ -n $id ]] || continue
        file=$image_files/${id#*:}.tar
        if is_in_registry "$digest" </dev/null; then
            [[ $is_used == true ]] || has_own_name "$names" || continue
            file=""
        elif [[ $is_used == true ]]; then
            if ! save_image "$id" "$bytes" "$file"; then
                record problem "${file#/}" "no registry has the image ${id:7:12}, and it can't be saved: is there room for it twice in $image_files?"
            fi
        elif left=$(subtract "$room" "$bytes") && save_image "$id" "$bytes" "$file"; then
            room=$left
        else
            record unsaved_image "${names%% *}"
            continue
        fi
        kept+="$file "
        record image "$id" "$digest" "$file" "$names" "$is_used" "$bytes"
    done <<<"$images"
    for file in "$image_files"/*.tar?(.new); do
        if [[ $mode == save && $kept != *" $file "* ]]; then rm "$file"; fi
    done
}

# inspect_all KIND [OPTION…]: prints all that Docker knows of them. A container may be removed between `ls` and `inspect`.
inspect_all() {
    { ask_docker "$1" ls --quiet "${@:2}" | xargs -r timeout 120 docker "$1" inspect || (($? == 123)); } | jq -cs "{$1s: (add // [])}"
}

list_image_names() {
    ask_docker image ls --filter dangling=false --format $'has\x1fimage\x1f{{.Repository}}:{{.Tag}}' | sed '/:<none>$/d'
}

# list_unit_commands: prints each `docker run` of an active service. Its process shows it also where a script has it.
list_unit_commands() {
    {
        systemctl show --state active --property ExecStart --value '*.service' || true
        ps -ww -C docker -o unit:256=,args= | awk '$1 ~ /\.service$/ && $1 !~ /^(cron\.|caxton-rehearsal\.|ssh[.@]|user@)/' || true
    } 2>/dev/null | awk -v OFS='\037' '/docker (container )?run / {gsub(/[[:cntrl:]]/, " "); print "unit_command", $0}'
}

# list_saved_layers DOCKER_ROOT <CONTAINERS: a mount's place may be behind a link, so the kernel tells where it really is.
list_saved_layers() {
    local id name project directory since_ms pid mounted
    list_layers "$1" | while IFS=$'\x1f' read -r id name project _ directory since_ms pid; do
        [[ -z $project && -n $directory ]] || continue
        if [[ $mode == save ]]; then install -d -m 0700 "$layer_files"; fi # a layer may have programs with setuid
        mapfile -t mounted < <(awk '$5 !~ /^\/((proc|sys|dev)(\/|$)|$)/ {gsub(/\\040/, " ", $5); print $5}' "/proc/$pid/mountinfo" 2>/dev/null)
        record layer "$id" "$layer_files/$name.${id:0:12}" "$directory" "$since_ms" "${mounted[@]}"
    done
}

# list_given_macs DOCKER_ROOT: Docker's API does not tell an address that a person has given from one that Docker has chosen. A chosen one
# must not be fixed, or two containers could get the same.
list_given_macs() {
    { cat "$1"/containers/*/config.v2.json </dev/null 2>/dev/null || true; } | jq -r '.ID as $id | .NetworkSettings.Networks // {} | to_entries[]
        | select(.value.DesiredMacAddress | length > 0) | ["given_mac", $id, .key, .value.DesiredMacAddress] | join("\u001f")'
}

# list_containerd_state: names only containerd's own directories, since its root may be the top of a disk that has other data.
list_containerd_state() {
    local path
    type -P containerd >/dev/null || return 0
    for path in "$(find_containerd_root)"/{io.containerd.*,tmpmount[s]}; do
        if [[ $path != /var/lib/containerd/* ]]; then record left_out "$path"; fi
    done
}

ask_for_containers() {
    local containers root swarm
    root=$(ask_docker info --format $'{{.DockerRootDir}}\x1f{{.Swarm.LocalNodeState}}')
    IFS=$'\x1f' read -r root swarm <<<"$root"
    record docker "$root" "$swarm"
    containers=$(inspect_all container --all)
    echo "$containers"
    inspect_all network --filter type=custom
    inspect_all volume
    list_unit_commands
    list_given_macs "$root"
    list_saved_layers "$root" <<<"$containers"
    list_images "$containers"
    list_image_names
}

is_docker_running() {
    [[ -e /run/docker.pid || -e /run/snap.docker/docker.pid ]] && type -P docker >/dev/null
}

# ---- Podman
#
# Its storage is saved as files, with all images and containers. Only what runs must be noted, and the monitor of each container tells
# that. A call of podman would change a user's storage, and leave a process behind.

# judge_podman_start PID USER COMMAND: prints what brings the container of this monitor back. Podman leaves the monitor in the
# service that has called it. A user's containers outlast the login only with lingering.
judge_podman_start() {
    local unit
    unit=$(grep -s '^0::' "/proc/$1/cgroup" | grep -oE '[^/]+\.(service|scope)' | tail -n 1) || true
    if [[ $unit == *.service && $unit != @(podman|podman-restart|ssh|run-*).service ]]; then
        echo unit
    elif [[ $3 == *" --rm "* || ($2 != root && ! -e /var/lib/systemd/linger/$2) ]]; then
        echo nothing
    else
        echo "by hand"
    fi
}

# list_podman_places BUNDLE: prints where a container of root writes. Those of a user write with numbers that have no name.
list_podman_places() {
    local storage=${1%/*-containers/*}
    record podman_storage "$storage"
    jq -r --arg storage "$storage/" '.mounts[] | select(.type == "bind" and all(.options[]?; . != "ro")).source
        | select(startswith($storage) or test("[[:cntrl:]]") | not) | "podman_mount\u001f\(.)"' "$1/config.json" 2>/dev/null || true # it has just ended
}

list_podman() {
    local pid user command bundle name
    type -P podman >/dev/null || return 0
    record podman_storage /var/lib/containers/storage
    while read -r pid user command; do
        [[ /proc/$pid/ns/pid -ef /proc/self/ns/pid && $command != *" --exec-process-spec "* ]] || continue
        [[ $command =~ \ -b\ (/[^ ]+)\ .*\ -n\ ([A-Za-z0-9][A-Za-z0-9_.-]{0,250})\  ]] || continue
        bundle=${BASH_REMATCH[1]} name=${BASH_REMATCH[2]}
        record podman "$user" "$name" "$(judge_podman_start "$pid" "$user" "$command")"
        if [[ $user == root ]]; then list_podman_places "$bundle"; fi
    done < <(ps -ww -C conmon -o pid=,ruser:256=,args=)
}

# ---- both

# While Docker does not run, its containers are what they were.
list_containers() {
    list_podman
    list_containerd_state
    if is_docker_running; then
        cached containers "$EPOCHREALTIME" ask_for_containers
    elif type -P dockerd >/dev/null || [[ -L /snap/bin/docker ]]; then
        cat "$cache/containers" 2>/dev/null || record docker /var/lib/docker
    fi
}

# list_containers_briefly: prints what the inventory has. A Docker that does not answer has no containers.
list_containers_briefly() {
    list_podman
    if is_docker_running; then { inspect_all container --all && list_image_names; } 2>/dev/null || true; fi
}
