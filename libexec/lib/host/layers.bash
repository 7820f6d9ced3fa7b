# host/layers.bash: finds where Docker keeps what a container has written outside of its mounts, its layer; sourced by
# container-facts.bash and find-services. It only looks: the backup reads the files there (tools/backup/host/layers.h).
# shellcheck shell=bash
# shellcheck disable=SC2154 # the scripts declare lib

# A backup has each layer below this directory, and a recovery puts it there first.
layer_files=/var/lib/cx-layers

# find_containerd_root: prints the real place of the images of the system's containerd. Docker's data-root does not move them.
find_containerd_root() {
    local root
    root=$(timeout 20 containerd config dump 2>/dev/null | sed -nE "s,^root = ['\"](/.*)['\"]\$,\1,p") || true
    realpath -m -- "${root:-/var/lib/containerd}"
}

# locate_snapshot SNAPSHOTTER ID: asks the containerd of the system, or else the one that Docker has started.
locate_snapshot() {
    local socket answer
    for socket in /run/{,docker/,snap.docker/}containerd/containerd.sock; do
        [[ -S $socket ]] || continue
        answer=$(timeout 20 ctr --address "$socket" --namespace moby snapshots --snapshotter "$1" mounts / "$2" 2>/dev/null) || continue
        if [[ $answer =~ upperdir=([^,]+) ]]; then
            echo "changes ${BASH_REMATCH[1]}"
        elif [[ $answer =~ ^mount\ -t\ bind\ (.*)\ /\ -o ]]; then
            echo "whole ${BASH_REMATCH[1]}"
        fi
        return 0
    done
}

# locate_layer DOCKER_ROOT DRIVER ID UPPER: prints `changes` or `whole`, for a directory that has the image's files, too, and then that
# directory. Prints nothing for another store.
locate_layer() {
    local mount_id=$1/image/$2/layerdb/mounts/$3/mount-id
    if [[ -n $4 ]]; then
        echo "changes $4"
    elif [[ ! -e $mount_id ]]; then
        locate_snapshot "$2" "$3"
    elif [[ $2 == vfs ]]; then
        echo "whole $1/vfs/dir/$(<"$mount_id")"
    elif [[ $2 == btrfs ]]; then
        echo "whole $1/btrfs/subvolumes/$(<"$mount_id")"
    fi
}

# find_copy_time DIRECTORY CREATED: prints in ms when Docker had copied the image for a container. It makes the container's directory
# right after that. One that was itself copied later tells nothing, and then all files count as changed.
find_copy_time() {
    stat -c %.3W "$1" | awk -v created="$2" '{printf "%.0f\n", ($1 < created + 600 ? $1 * 1000 + 1 : 0)}'
}

# list_layers DOCKER_ROOT <CONTAINERS: prints a line for each lasting container that can write to its layer, with the unit separator between:
#
#   its id, name and Compose project, and when it was made, in seconds
#   the directory, which is empty if cx can't read the layer
#   the time in ms up to which a file there is the image's
#   the pid, or 0
list_layers() {
    local id name project created pid root driver upper kind directory since_ms
    while IFS=$'\x1f' read -r id name project created pid root driver upper; do
        read -r kind directory <<<"$(locate_layer "$root" "$driver" "$id" "$upper" </dev/null)"
        since_ms=0
        if [[ $kind == whole ]]; then
            since_ms=$(find_copy_time "$root/containers/$id" "$created") || continue # it has just been removed
        elif grep -qsx Y /sys/module/overlay/parameters/metacopy; then
            directory="" # a file with only a new owner or mode has no content there
        fi
        [[ -d $directory ]] || directory=""
        printf '%s\x1f' "$id" "$name" "$project" "$created" "$directory" "$since_ms"
        echo "$pid"
    done < <(jq -r -L "$lib/jq" --arg root "$1" 'include "container_facts"; .containers[] | select(is_lasting and (.HostConfig.ReadonlyRootfs | not))
        | [.Id, .Name[1:], .Config.Labels["com.docker.compose.project"], (.Created[:19] + "Z" | fromdate), .State.Pid, $root,
           .Driver // .Storage.RootFS.Snapshot.Name, .GraphDriver.Data.UpperDir] | map(. // "" | tostring) | join("\u001f")')
}

# list_layer_data DIRECTORY CREATED SINCE_MS: prints the directories in which a container has written what may be data. The usual
# images write settings, caches and packages at each start, and some give all their files a new owner.
list_layer_data() (
    local system='etc|tmp|run|dev|proc|sys|s?bin|lib[^/]*|var/(tmp|run|lock|log|cache)|usr/(local/)?(s?bin|lib[^/]*|include|etc)'
    system+='|usr/(local/)?share/(ca-certificates|doc|fonts|icons|info|man|mime)|var/lib/(ap[kt]|dpkg|ucf|pam|systemd|logrotate|nginx|apache2|php[^/]*)'
    local passing='[.]?(cache|tmp|temp)|logs?|sessions|__pycache__|node_modules|vendor|storage/framework|[.]config/configstore'
    passing+='|[.](npm|yarn|pm2|composer|next|nuxt|rnd|viminfo|lesshst|wget-hsts|[^/]*history)|nohup[.]out|package-lock[.]json'
    passing+='|[^/]*[.](pid|lock|tmp|pyc)|[^/]*[^0-9/][.]log([.][0-9][^/]*)?'
    cd "$1" 2>/dev/null || exit 0 # it has just been removed
    { LC_ALL=C find . -xdev -regextype posix-extended -regex "[.]/($system)|.*/($passing)" -prune \
        -o -type f -size +0 -newermt "@$2" -newerct "@$(awk -v ms="$3" 'BEGIN {printf "%.3f", ms / 1000}')" -printf '%P\0' 2>/dev/null || true; } |
        tr '\001-\037\0' '[?*31]\n' | awk -F / '{depth = $1 ~ /^(var|usr)$/ ? 3 : 2; path = "/" $1
            for (i = 2; i <= depth && i < NF; i++) path = path "/" $i
            if (!seen[path]++ && ++count <= 100) print path}'
)

# list_unsaved_layers DOCKER_ROOT <CONTAINERS: prints the records of find-services for the layers that no backup has. Compose replaces
# its containers at each deploy, so their data needs a volume.
list_unsaved_layers() {
    local name project created directory since_ms path
    list_layers "$1" | while IFS=$'\x1f' read -r _ name project created directory since_ms _; do
        if [[ -z $directory ]]; then
            report layer "$name" "$layer_files/$name"
        elif [[ -n $project ]]; then
            report watch "" "$directory"
            list_layer_data "$directory" "$created" "$since_ms" | while IFS= read -r path; do report layer "$name" "$layer_files/$name$path"; done
        fi
    done
}
