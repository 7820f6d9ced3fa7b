# rebuild/layers.bash: gives a container the files that it had in its own layer; sourced by host.bash. They come back with the
# rest of the host, into the directory that is `layer` in containers.jq, and stay there until the container has them.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# find_layer_obstacle NAME IMAGE: prints why this container must not get its old files.
find_layer_obstacle() {
    local image status
    if ! read -r image status < <(docker container inspect --format '{{.Image}} {{.State.Status}}' -- "$1" 2>/dev/null); then
        echo "the container is not there"
    elif [[ $image != "$(docker image inspect --format '{{.Id}}' -- "$(find_image "$2")" 2>/dev/null)" ]]; then
        echo "the container has another image now, which they may not fit"
    elif [[ $status != created ]]; then
        echo "the container has run without them"
    fi
}

# put_layer_back CONTAINER: fails only if the copy does. Docker unpacks the files inside the container, so no link leads out of it.
put_layer_back() {
    local name image layer
    read -r name image layer < <(jq -r 'select(.layer and .request.Labels["cx.stand-in"] == null) | "\(.name) \(.image) \(.layer)"' <<<"$1") || return 0
    if [[ -d $layer && -z $(find_layer_obstacle "$name" "$image") ]]; then
        echo "the files in $layer can't be read" >"$scratch/reason"
        find "$layer" -mindepth 1 -maxdepth 1 -printf '%P\0' |
            tar --create --numeric-owner --xattrs --xattrs-exclude 'trusted.*' --directory "$layer" --null --files-from - |
            tool docker cp - "$name:/" &>/dev/null || return
        sync
        mv -T "$layer" "$layer.copied" || return
    fi
    rm -rf --one-file-system "$layer.copied"
}

# offer_layer CONTAINER: Docker makes a directory for each bind mount that lacks its source, so the copy waits for a service's files.
# start_docker_container tries again, and reports a failure.
offer_layer() {
    local path
    while IFS= read -r path; do
        [[ -e $path ]] || return 0
    done < <(jq -r '.bound[]?' <<<"$1")
    put_layer_back "$1" || true
}

# offer_layers: before the load or the units of a service may start a container.
offer_layers() {
    local container
    puts_rest_back && ! is_dry_run && compgen -G '/var/lib/cx-layers/*' >/dev/null || return 0
    while IFS= read -r container; do offer_layer "$container" </dev/null; done < <(list_planned 'select(.layer and .stand_in == null)')
}

# report_layers: names the files that no container has got.
report_layers() {
    local name image layer reason
    while read -r name image layer; do
        [[ -n $(find "$layer" ! -type d -print -quit 2>/dev/null) ]] || continue
        reason=$(find_layer_obstacle "$name" "$image" </dev/null)
        add_missing "files of container $name" "${reason:-Docker has not taken them}. What it had written outside of its volumes is in $layer" \
            "copy what it needs with sudo docker cp, and remove that directory; then: $recover_line"
    done < <(list_planned 'select(.layer) | "\(.name) \(.image) \(.layer)"')
}
