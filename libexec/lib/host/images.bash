# host/images.bash: gets an image that a backup has noted; sourced by rebuild/containers.bash and restore-images. Each of them has a
# function `tool`, which runs a command and notes why it has failed.
# shellcheck shell=bash

# pull_image DIGEST NAME…: by now a name may stand for a newer image, which would change the data for good.
pull_image() {
    local name
    docker image inspect -- "$1" &>/dev/null || tool timeout 1h docker pull --quiet -- "$1" >/dev/null 2>&1 || return
    for name in "${@:2}"; do
        [[ $name == *@* || $name == sha256:* ]] || tool docker tag -- "$1" "$name" 2>/dev/null || return
    done
}

# load_image [--input FILE]: prints the id of the image, since a Docker with another store of images gives it another one.
load_image() {
    local answer
    answer=$(tool docker load --quiet "$@" 2>/dev/null) || return
    if [[ $answer =~ sha256:[0-9a-f]{64} ]]; then echo "${BASH_REMATCH[0]}"; fi
}
