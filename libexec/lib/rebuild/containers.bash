# rebuild/containers.bash: gets a lost host's images, has Docker make its networks, volumes and containers, and starts those and
# Podman's; sourced by host.bash.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"
# shellcheck source=../host/images.bash
source "${BASH_SOURCE[0]%/*}/../host/images.bash"
# shellcheck source=../rehearsal/images.bash
source "${BASH_SOURCE[0]%/*}/../rehearsal/images.bash"

docker_snap_unit=snap.docker.dockerd.service

has_docker() {
    type -P dockerd >/dev/null || [[ -L /snap/bin/docker ]]
}

release_docker() {
    release_units docker.{service,socket} containerd.service "$docker_snap_unit"
}

# start_docker: the unit of its snap does not wait until it answers.
start_docker() {
    if [[ -L /snap/bin/docker ]] && ! type -P dockerd >/dev/null; then
        systemctl start "$docker_snap_unit" && poll "$timeout" docker info
    else
        systemctl start docker.service
    fi
}

# ---- images

# pull_images_of SERVICE: those that its backup has noted. What can't be had stays among its lacks.
pull_images_of() {
    local images name digest
    may_change_system && type -P docker >/dev/null || return 0
    images=$(jq -r 'select(.kind == "image" and .built != true and (.digest | strings | contains("@"))) | "\(.name) \(.digest)"' "$scratch/needs-$1")
    [[ -n $images ]] || return 0
    carry_images <<<"$(cut -d ' ' -f 2 <<<"$images")"
    while read -r name digest; do pull_image "$digest" "$name" </dev/null || true; done <<<"$images"
}

# get_image ID DIGEST FILE NAME…
get_image() {
    local loaded
    if [[ -z $3 ]]; then
        ! is_unfetched "$2" && pull_image "$2" "${@:4}"
        return
    fi
    loaded=$(load_image --input "$3") || return
    if [[ -n $loaded ]]; then echo "$1 $loaded" >>"$kept/loaded-images"; fi
    pull_image "$(find_image "$1")" "${@:4}"
}

# find_image ID: prints what this Docker calls that image of the lost host.
find_image() {
    grep -s -m 1 "^$1 " "$kept/loaded-images" | cut -d ' ' -f 2 ||
        old_value 'first(.images[] | select(.id == $id and .file == "").digest) // $id' --arg id "$1"
}

# name_image ID NAME: fetch_images has reported one that is lacking.
name_image() {
    docker tag -- "$(find_image "$1")" "$2" 2>/dev/null || true
}

# get_images: a name that has moved on to a newer image stands for that of its containers, until restore_image_names.
get_images() {
    local image=()
    while IFS=$'\x1f' read -ra image; do
        if get_image "${image[@]:1}" </dev/null; then
            continue
        elif [[ ${image[0]} == true ]]; then
            add_note "The image ${image[4]}, which no container used, did not come back: $(<"$scratch/reason")"
        else
            echo "${image[4]}"$'\t'"$(<"$scratch/reason")" >>"$scratch/lacking-images"
        fi
    done < <(old_value '.containers as $containers | .images[] | .id as $id
        | ([$containers[] | select(.image == $id).config.Image] | unique) as $used_names
        | ((.names // []) - [$containers[].config.Image | ., . + ":latest"]) as $free_names
        | ["\(.is_unused)", .id, .digest, .file] + $used_names + $free_names + [.id] | join("\u001f")')
}

restore_image_names() {
    local image name
    while read -r image name; do name_image "$image" "$name"; done < <(old_value '.images[] | "\(.id) \(.names[]?)"')
}

# fetch_images: a step.
fetch_images() {
    local name reason
    if [[ $(old_value '.images | length') == 0 ]]; then
        outcome=skipped
        return
    fi
    step_has_work images || return 0
    if ! has_docker || ! are_rest_files_back; then
        outcome=skipped
        return
    fi
    : >"$scratch/lacking-images"
    release_docker
    start_docker || true # each pull says so
    carry_images <<<"$(old_value '.images[] | select(.file == "").digest')"
    get_images
    while IFS=$'\t' read -r name reason; do
        add_missing "image $name" "$reason" "let Docker reach its registry; then: $recover_line"
    done <"$scratch/lacking-images"
    if [[ ! -s $scratch/lacking-images ]]; then note_step_done images; fi
}

# ---- networks, volumes and containers

# tell_docker PATH: posts the JSON of stdin. The command line has no way to say all that a container was made with.
tell_docker() {
    local answer
    answer=$(curl --silent --show-error --max-time 300 --unix-socket /run/docker.sock --header 'Content-Type: application/json' \
        --data-binary @- "http://docker/$1" 2>&1) && ! jq -e .message <<<"${answer:-null}" >/dev/null && return
    jq -r .message <<<"$answer" >"$scratch/reason" 2>/dev/null || echo "$answer" >"$scratch/reason"
    return 1
}

# list_absent network|volume: prints those of the lost host that Docker lacks.
list_absent() {
    old_value '.[$kind + "s"][]? | select(IN(.Name; ($here / "\n")[]) | not) | tojson' --arg kind "$1" \
        --rawfile here <(docker "$1" ls --format '{{.Name}}')
}

# make_absent network|volume REQUEST: a failure is only a note, since what needs it is reported as missing.
make_absent() {
    if ! tell_docker "$1s/create" <<<"$2"; then add_note "Docker could not make the $1 $(jq -r .Name <<<"$2"): $(<"$scratch/reason")"; fi
}

# has_taken_addresses NETWORK: a bridge with the addresses of another network of this host would cut that one off.
has_taken_addresses() {
    local subnet
    for subnet in $(jq -r 'select(.Driver == "bridge").IPAM.Config[]?.Subnet | select(contains("."))' <<<"$1"); do
        if [[ -n $(ip route show root "$subnet" && ip route show match "$subnet" scope link | grep -v ^default) ]]; then return 0; fi
    done
    return 1
}

# make_networks: Docker chooses new addresses only after the others have their old ones.
make_networks() {
    local network moved=()
    while IFS= read -r network; do
        if has_taken_addresses "$network"; then moved+=("$network"); else make_absent network "$network"; fi
    done < <(list_absent network)
    for network in "${moved[@]}"; do
        add_note "Docker's network $(jq -r .Name <<<"$network") has other addresses now, because this host uses its old ones."
        make_absent network "$(jq '.IPAM.Config |= map(select(.Subnet | contains(":")))' <<<"$network")"
    done
}

# list_planned FILTER [OPTION…]: prints a part of each container of containers.jq.
list_planned() {
    jq --slurpfile described "$scratch/services.json" "${@:2}" -f "$lib/rebuild/containers.jq" "$facts" | jq -rc "$1"
}

has_container() {
    docker container inspect -- "$1" &>/dev/null
}

# make_container CONTAINER: one that lacks a network is removed again, or the next run would take it for whole.
make_container() {
    local name network image image_name
    name=$(jq -r .name <<<"$1")
    if has_container "$name"; then return 0; fi
    # Two containers may have got different images by one name.
    if read -r image image_name < <(jq -r '.image as $id | .request.Image | select(length < 12 or (inside($id) | not)) | "\($id) \(.)"' <<<"$1"); then
        name_image "$image" "$image_name"
    fi
    jq .request <<<"$1" | replace_in_text "$(list_replacements | sed -nE '/^[0-9.]+=|:/p')" | tell_docker "containers/create?name=$name" || return
    for network in $(jq -r '.connects | keys[]' <<<"$1"); do
        if ! jq --arg network "$network" '.connects[$network]' <<<"$1" | tell_docker "networks/$network/connect"; then
            docker rm -- "$name" &>/dev/null
            return 1
        fi
    done
}

# make_docker_objects FILTER [OPTION…]: makes all networks and volumes, and the containers that FILTER selects. It starts none. A container may
# need a file or another container that comes later, so only start_containers reports a failure.
make_docker_objects() {
    local object
    [[ $(old_value '.containers + .networks + .volumes | length') != 0 ]] || return 0
    release_docker
    start_docker 2>/dev/null || return 0
    make_networks
    while IFS= read -r object; do make_absent volume "$object"; done < <(list_absent volume)
    while IFS= read -r object; do
        if make_container "$object" </dev/null; then offer_layer "$object" </dev/null; fi
    done < <(list_planned "select(.is_early) | $1" "${@:2}")
}

# prepare_containers_for_services: Compose would take the addresses of other networks, and a dump needs its container.
prepare_containers_for_services() {
    if puts_rest_back && ! is_dry_run && are_rest_files_back && is_rest_pending; then make_docker_objects 'select(.is_tied | not) | . + .stand_in'; fi
}

list_stand_ins() {
    docker ps --all --filter label=cx.stand-in --format '{{.Names}}' 2>/dev/null
}

# remove_stand_in NAME: its volumes stay.
remove_stand_in() {
    { docker stop -t 300 -- "$1" && docker rm -- "$1"; } &>/dev/null
}

# replace_stand_ins_of SERVICE: the next service may need this database. start_containers tries again, and reports a failure.
replace_stand_ins_of() {
    local name container
    puts_rest_back || return 0
    for name in $(described "$1" '.backup.streams[]?.load | select(.[1:3] == ["load", "--docker"])[3]'); do
        container=$(list_planned 'select(.stand_in)' | jq -c --arg name "$name" 'select(.name == $name)')
        if [[ -n $container ]] && grep -qFx -e "$name" <(list_stand_ins) && remove_stand_in "$name"; then
            start_docker_container "$container" || true
        fi
    done
}

# prepare_containers_for_units: a unit finds the container that it starts, and the name is free for one that it makes.
prepare_containers_for_units() {
    local name
    if [[ $(old_value '.containers | length') != 0 ]]; then
        for name in $(list_stand_ins); do
            remove_stand_in "$name" || add_missing "container $name" "its stand-in can't be removed" "sudo docker rm --force $name && $recover_line"
        done
    fi
    make_docker_objects 'select(.maker == "recovery")'
}

# ---- the start

# start_docker_container CONTAINER
start_docker_container() {
    make_container "$1" && put_layer_back "$1" || return
    if [[ $(jq .is_running <<<"$1") == true ]]; then tool docker start -- "$(jq -r .name <<<"$1")" >/dev/null 2>&1; fi
}

# start_docker_containers: one that is made after restore_image_names could get a newer image than has written its data.
start_docker_containers() {
    local container are_all_back=true
    while IFS= read -r container; do
        if start_docker_container "$container" </dev/null || is_rest_given_up; then continue; fi
        are_all_back=false
        add_missing "container $(jq -r .name <<<"$container")" "$(<"$scratch/reason")" "$kept/host.json says how it was made; then: $recover_line"
    done < <(list_planned 'select(.maker == "recovery")')
    report_layers
    if $are_all_back; then restore_image_names; fi
}

# start_podman_containers: the manager of its user starts each, so that it has nothing of this process. Without INVOCATION_ID, Podman
# moves the container out of that service. The comparison names what has failed.
start_podman_containers() {
    local user name manager
    while read -r user name; do
        manager=(--user "--machine=$user@")
        if [[ $user == root ]]; then manager=(--system); fi
        timeout 5m systemd-run "${manager[@]}" --quiet --collect --service-type oneshot --property KillMode=process \
            env -u INVOCATION_ID podman start -- "$name" </dev/null &>/dev/null || true
    done < <(old_value '.podman[]? | "\(.user) \(.name)"')
}

# start_containers: after the units, one of which may have failed for lack of a container.
start_containers() {
    local unit
    start_docker_containers
    start_podman_containers
    [[ $(old_value '.containers + .podman | length') != 0 ]] || return 0
    for unit in $(systemctl list-units --failed --plain --no-legend | cut -d ' ' -f 1 | grep -Fx -f <(list_restored_units)); do
        systemctl reset-failed -- "$unit"
        timeout 5m systemctl start -- "$unit" 2>/dev/null || true
    done
}
