# rehearsal/images.bash: gives Docker in a throwaway copy the images that it would pull; sourced by rebuild/containers.bash.
#
# That Docker has no network, and no daemon of the copy may enter the host's. So skopeo fetches each image, and Docker loads it.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# expand_image_name NAME: prints it with its registry, such as docker.io/library/nginx for nginx.
expand_image_name() {
    local name=$1
    [[ $name =~ ^(localhost|[^/]*[.:][^/]*)/ ]] || name=docker.io/$name
    [[ ! $name =~ ^docker\.io/[^/]*$ ]] || name=docker.io/library/${name#*/}
    echo "$name"
}

# list_image_sources NAME ADDRESS: prints where Docker would ask, in its order, and whether it would insist on TLS there.
list_image_sources() {
    docker info --format '{{json .RegistryConfig}}' | jq -r --arg registry "${1%%/*}" --arg path "${1#*/}" --arg address "$2" '
        def number: reduce (splits("[.]") | tonumber) as $byte (0; . * 256 + $byte);
        def has_address: (. / "/") as [$start, $bits] | [$start, $address | number / pow(2; 32 - ($bits | tonumber)) | floor] | .[0] == .[1];
        . as $docker
        | ((select($registry == "docker.io").Mirrors[]? | rtrimstr("/")), "https://\($registry)") / "://"
        | (.[0] == "http" or $docker.IndexConfigs[.[1]].Secure == false
           or (.[1] == $registry and any($docker.InsecureRegistryCIDRs[]?; has_address? // false))) as $is_insecure
        | "docker://\(.[1])/\($path) \($is_insecure | not)"'
}

# download_image NAME DIRECTORY: skopeo uses root's `docker login`, and /etc/docker/certs.d. The digest may be that of a list for
# several CPUs, of which `copy` keeps only one entry.
download_image() {
    local skopeo=(on_network timeout 1h skopeo --insecure-policy) registry=${1%%/*} address source needs_tls
    read -r address _ < <(on_network getent ahostsv4 "${registry%:*}")
    if ip route get "$address" &>/dev/null && on_network ip route get "$address" | grep -q ^local; then
        echo "its registry $registry is on this host itself, and does not run yet" >"$scratch/reason"
        return 1
    fi
    while read -r source needs_tls; do
        if tool "${skopeo[@]}" copy --quiet --retry-times 2 --preserve-digests "--src-tls-verify=$needs_tls" "$source" "dir:$2" &&
            tool "${skopeo[@]}" inspect --raw --retry-times 2 "--tls-verify=$needs_tls" "$source" >"$2/${1##*:}"; then return 0; fi
        sed -Ei 's/^time=.* msg="(.*)"$/\1/; s/\\"/"/g' "$scratch/reason"
    done < <(list_image_sources "$1" "$address") 2>/dev/null
    return 1
}

# pack_image NAME DIRECTORY: prints an archive of a download, whose files go as they are read. The classic store reads its
# manifest.json, and containerd's its index.json.
pack_image() (
    cd "$2" && mkdir -p blobs/sha256 || exit
    manifest=blobs/sha256/$(sha256sum <manifest.json | cut -d ' ' -f 1) top=blobs/sha256/${1##*:}
    mv manifest.json "$manifest" && find . -maxdepth 1 -type f ! -name version -exec mv -t blobs/sha256 {} + || exit
    jq 'def file: "blobs/" + (.digest | sub(":"; "/")); [{Config: (.config | file), Layers: (.layers | map(file))}]' "$manifest" >manifest.json
    jq --arg name "$1" --argjson size "$(stat -c %s "$top")" '{schemaVersion: 2, manifests: [{
        mediaType: (.mediaType // "application/vnd.oci.image.\(if .manifests then "index" else "manifest" end).v1+json"),
        digest: ($name / "@")[1], $size, annotations: {"io.containerd.image.name": $name}}]}' "$top" >index.json
    echo '{"imageLayoutVersion": "1.0.0"}' >oci-layout
    tar --create --remove-files oci-layout index.json manifest.json blobs
)

install_skopeo() {
    ! type -P skopeo >/dev/null || return 0
    update_lists
    install_some skopeo
    allow_starts
    ! type -P skopeo >/dev/null || return 0
    say "skopeo can't be installed in the copy, so it gets no images from registries"
    return 1
}

# carry_image DIGEST: notes it in $scratch/digests if Docker has not kept the digest.
carry_image() {
    local name id directory=$kept/image status=0
    name=$(expand_image_name "$1")
    download_image "$name" "$directory" && id=$(pack_image "$name" "$directory" | load_image) || status=$?
    rm -rf "$directory"
    ((status == 0)) || return "$status"
    docker image inspect -- "$1" &>/dev/null || echo "$1 $id" >>"$scratch/digests"
}

# record_digests: the classic store learns a digest only from a registry, or from this file at its start. Without it, no container
# could be made of NAME@DIGEST.
record_digests() {
    local file names
    file=$(docker info --format '{{.DockerRootDir}}/image/{{.Driver}}/repositories.json')
    names=$(jq --rawfile lines "$scratch/digests" 'reduce (($lines / "\n")[] / " " | select(length == 2)) as [$digest, $id]
        (.; .Repositories[($digest / "@")[0]][$digest] = $id)' "$file") || return
    echo "$names" >"$file"
    systemctl reset-failed docker.service # it may start only three times in a minute
    systemctl restart docker.service
}

# is_unfetched DIGEST: true, with the reason, if carry_images has failed at it.
is_unfetched() {
    local hash=${1##*:}
    cp "$scratch/unfetched-$hash" "$scratch/reason" 2>/dev/null
}

# carry_images <DIGESTS: does nothing outside of a copy.
carry_images() {
    local digest
    [[ -n ${CX_REHEARSAL_NETWORK-} ]] && docker info &>/dev/null || return 0
    : >"$scratch/digests"
    while read -r digest; do
        if is_unfetched "$digest" || docker image inspect -- "$digest" &>/dev/null; then continue; fi
        install_skopeo </dev/null || return 0 # each pull then blames the network, and the rehearsal counts as not tried
        carry_image "$digest" </dev/null || cp "$scratch/reason" "$scratch/unfetched-${digest##*:}"
    done < <(grep -E '^[a-zA-Z0-9][^ @]*@sha256:[0-9a-f]{64}$' | sort -u)
    if [[ -s $scratch/digests ]]; then record_digests || true; fi # each pull says so
}
