#!/usr/bin/env bats
# What a backup notes of containers and images, and what a recovery makes of that, with a stand-in for Docker.
# bats file_tags=default
# shellcheck disable=SC2034,SC2317,SC2329 # the sourced file uses the variables and functions

load common

lib=$CX_ROOT/libexec/lib

# facts_of <RECORDS: with | between their fields.
facts_of() {
    { echo 'passing_ports|32768|60999' && cat; } | tr '|' '\037' | jq -Rnc -L "$lib/jq" -f "$lib/jq/host_facts.jq"
}

# plan_of HOST [SERVICE]: the containers of that host.json, as a list.
plan_of() {
    jq -n "$1 | .containers[] |= {mounts: [], networks: {}, host_config: {NetworkMode: \"bridge\"}} + ." |
        jq --argjson described "[{\"services\": [${2-}]}]" -f "$lib/rebuild/containers.jq" | jq -sc .
}

# save_images FREE_BYTES: only `used` has a container, and only those with a digest are in a registry.
save_images() {
    local free=$1 mode=save
    shopt -s nullglob extglob
    # shellcheck source=/dev/null
    source "$lib/host/container-facts.bash"
    image_files=$BATS_TEST_TMPDIR/images
    record() { (IFS='|' && echo "$*"); }
    count_free_bytes() { echo "$free"; }
    is_in_registry() { [[ $1 == debian@* || $1 == debian:13 ]]; }
    docker() { echo layers; }
    inspect_all() {
        jq -nc '{images: [{Id: "used"}, {Id: "dangling"}, {Id: "report", RepoTags: ["report:1", "report:latest"], Created: "2020"},
            {Id: "api1", RepoTags: ["api:1"], Created: "2025"}, {Id: "api2", RepoTags: ["api:2"], Created: "2026"},
            {Id: "public", RepoTags: ["debian:13"], RepoDigests: ["debian@1"]}, {Id: "renamed", RepoTags: ["debian:rollback"], RepoDigests: ["debian@2"]}
            | .Size = 100]}'
    }
    list_images '{"containers": [{"Image": "used"}]}' | facts_of
}

@test "containers: unused images are saved as far as there is room, the newest of each name first, and fail no backup" {
    run -0 save_images 2500
    assert_equal "$(cd "$BATS_TEST_TMPDIR/images" && echo *)" "api2.tar report.tar used.tar"
    assert_json '[.images[].names[]] | sort' '["api:2","debian:rollback","report:1","report:latest"]'
    assert_json '[.problems, (.notes[] | contains("api:1"))]' '[[],true]'
    run -0 save_images 500
    assert_equal "$(ls "$BATS_TEST_TMPDIR/images")" used.tar
    assert_json .problems '[]'
}

@test "containers: a loaded image gets its names, also from a Docker that gives it another id" {
    local kept=$BATS_TEST_TMPDIR new
    new=sha256:$(printf %064d 2)
    # shellcheck source=/dev/null
    source "$lib/rebuild/containers.bash"
    tool() { "$@"; }
    docker() { if [[ $1 == load ]]; then echo "Loaded image ID: $new"; else echo "$*"; fi; }
    run -0 get_image sha256:1 "" image.tar own/api
    assert_output "tag -- $new own/api"
}

@test "containers: a unit's own container is left to that unit, unless the unit starts it again" {
    run -0 facts_of < <(
        jq -nc '{containers: [{Name: ("/web", "/web2", "/kept"), Mounts: []}]}'
        echo 'unit_command|docker run --name=web shop npm start'
        echo 'unit_command|sh -c "docker start kept && exit; docker run --name kept shop"'
    )
    assert_json '[.containers[] | select(.is_of_unit).name]' '["web"]'
}

@test "containers: a MAC address that was given comes back with the other options of its network, and one that Docker chose does not" {
    local root=$BATS_TEST_TMPDIR
    shopt -s nullglob extglob
    # shellcheck source=/dev/null
    source "$lib/host/container-facts.bash"
    jq -n '{ID: "1", NetworkSettings: {Networks: {lan: {DesiredMacAddress: "02:00:00:00:00:07"}, back: {DesiredMacAddress: ""}}}}' |
        install -D /dev/stdin "$root/containers/1/config.v2.json"
    run -0 facts_of < <(
        list_given_macs "$root"
        jq -nc '{containers: [{Id: "1", Name: "/app", Mounts: [], Config: {MacAddress: "02:00:00:00:00:07"}, HostConfig: {NetworkMode: "lan"},
            NetworkSettings: {Networks: {lan: {MacAddress: "02:00:00:00:00:07", GwPriority: 5}, back: {MacAddress: "02:42:ac:11:00:02", DriverOpts: {a: "b"}}}}}]}'
    )
    run -0 plan_of "$(jq '{containers}' <<<"$output")"
    assert_json '.[0].request | [.MacAddress, (.NetworkingConfig.EndpointsConfig.lan | .MacAddress, .GwPriority)]' '[null,"02:00:00:00:00:07",5]'
    assert_json '.[0].connects.back.EndpointConfig | [.MacAddress, .DriverOpts]' '[null,{"a":"b"}]'
}

@test "containers: containerd's images are left out wherever its root is, but no other data there" {
    local disk=$BATS_TEST_TMPDIR/disk
    shopt -s nullglob extglob
    # shellcheck source=/dev/null
    source "$lib/host/container-facts.bash"
    record() { echo "$2"; }
    mkdir -p "$disk"/{io.containerd.content.v1.content,tmpmounts,uploads}
    ln -s disk "$disk.link"
    printf '%s\n' '#!/bin/sh' "echo \"root = '$disk.link'\"" | install -D /dev/stdin "$BATS_TEST_TMPDIR/bin/containerd"
    PATH=$BATS_TEST_TMPDIR/bin:$PATH run -0 list_containerd_state
    assert_output "$(realpath "$disk"/{io.containerd.content.v1.content,tmpmounts})"
}

@test "containers: a unit's own container is made only for a dump" {
    run -0 plan_of '{dumped: [{path: "/srv/db/data"}], containers: [("db", "d") | {name: ., is_of_unit: true, mounts: [{Source: "/srv/\(.)"}]}]}'
    assert_json 'map([.name, .maker])' '[["db","unit"]]'
}

@test "containers: a dump is loaded by a labelled stand-in that needs nothing, and to which no other container is tied" {
    run -0 plan_of '{dumped: [{path: "/db"}], containers: [{name: "app", host_config: {NetworkMode: "bridge", Links: ["/db:/app/db"]}},
        {name: "db", mounts: [{Source: "/db"}], host_config: {NetworkMode: "bridge", Links: ["/vpn:/db/vpn"], PortBindings: {}}}]}' \
        '{"backup": {"streams": {"all": {"load": ["compose", "load", "--docker", "db"]}}}}'
    assert_json '.[1].stand_in.request | [.Labels["cx.stand-in"], (.HostConfig | .NetworkMode, .Links, .PortBindings)]' '["true","none",null,null]'
    assert_json '[.[0].is_tied, .[1].request.HostConfig.Links]' '[true,["/vpn:/db/vpn"]]'
}

@test "containers: the dump of a stopped or removed container is skipped, unless the rest of the host lacks its files" {
    local expected change streams='[{"load": ["compose", "load", "--docker", "db", "mariadb", "--data=/data"], "unit": ["db.service"]}]'
    while read -r expected change; do
        run -0 jq --arg service db --argjson streams "$streams" -f "$lib/recover/resting.jq" \
            <(jq -n '{services: ["db"], containers: [{name: "db", mounts: [{Destination: "/data"}]}]} | '"$change")
        assert_equal "$output $change" "$expected $change"
    done <<'END'
true .
true .containers = []
false .containers[0].is_running = true
false .containers[0].mounts = []
false .running = ["db.service"]
false .dumped = [{service: "db"}]
false .services = []
END
}

@test "containers: those of 0.5.0 are made after the units, and find the one whose network they share" {
    run -0 plan_of '{containers: [{name: "torrent", host_config: {NetworkMode: "container:0123456789abcdef"}}, {name: "vpn"}
        | .config.Hostname = "0123456789ab"]}'
    assert_json 'map([.name, .is_early, (.request | .Hostname, .HostConfig.NetworkMode)])' \
        '[["vpn",false,"0123456789ab","bridge"],["torrent",false,null,"container:vpn"]]'
}

@test "containers: only a member of a swarm gets a note" {
    run -0 facts_of <<<'docker|/var/lib/docker|active'
    assert_json '.notes | map(contains("Swarm"))' '[true]'
    run -0 facts_of <<<'docker|/var/lib/docker|inactive'
    assert_json .notes '[]'
}

@test "containers: the layer of a stopped container lacks the real place of a mount in /var/run, whose owner a recovery would reset" {
    run -0 facts_of < <(
        jq -nc '{containers: [{Id: "1", Name: "/app", Mounts: [{Destination: ("/var/run/postgresql", "/data")}]}]}'
        echo 'layer|1|/var/lib/cx-layers/app.1|/upper|0'
    )
    assert_json '.containers[0].layer.mounted' '["/data","/run/postgresql","/var/run/postgresql"]'
}

@test "containers: the files of a layer go only into a new container of the same image, and are otherwise missing" {
    local layer=$BATS_TEST_TMPDIR/app.1 state container can_copy=false
    # shellcheck source=/dev/null
    source "$lib/rebuild/layers.bash"
    scratch=$BATS_TEST_TMPDIR recover_line=again
    container=$(jq -nc --arg layer "$layer" '{name: "app", image: "old", $layer}')
    install -D -m 640 /dev/stdin "$layer/data/orders" <<<1
    tool() { "$@"; }
    find_image() { echo "$1"; }
    list_planned() { jq -r "$1" <<<"$container"; }
    add_missing() { echo "$1: $2"; }
    docker() {
        case $1 in
            container) echo "$state" ;;
            image) echo old ;;
            cp) tar -tv >"$scratch/copied" && $can_copy ;;
        esac
    }
    for state in "new created" "old exited"; do
        put_layer_back "$container"
        [[ ! -e $scratch/copied ]]
        run -0 report_layers
        assert_output --regexp "^files of container app: .* $layer\$"
    done
    state="old created"
    offer_layer "$(jq '.bound = ["/comes/later"]' <<<"$container")"
    [[ ! -e $scratch/copied ]]
    run -1 put_layer_back "$container"
    [[ -s $layer/data/orders ]]

    can_copy=true
    put_layer_back "$container"
    grep -q '^-rw-r----- .* data/orders$' "$scratch/copied"
    run -0 report_layers
    assert_output ""
}

@test "containers: in a Compose project, data in a layer is unsaved, but not what the usual images write" {
    local layer=$BATS_TEST_TMPDIR/layer path
    # shellcheck source=/dev/null
    source "$lib/host/layers.bash"
    report() { [[ $1 == watch ]] || echo "$*"; }
    locate_layer() { [[ $3 == zfs ]] || echo "changes $layer"; }
    look() {
        jq -n '{containers: [{Id: "1", Name: "/web", Config: {Labels: {"com.docker.compose.project": "shop"}}}, {Id: "2", Name: "/lone"}, {Id: "zfs", Name: "/far"}
            | .Created = "2020-01-01T00:00:00.1Z"]}' | list_unsaved_layers /var/lib/docker | sort
    }
    ! grep -qsx Y /sys/module/overlay/parameters/metacopy || skip "this kernel has metacopy"
    for path in etc/nginx/conf.d/default.conf run/nginx.pid var/cache/nginx/a run/postgresql/.s.PGSQL.5432.lock var/lib/postgresql/.psql_history \
        tmp/sess_1 usr/local/etc/php/conf.d/a.ini var/www/html/storage/{logs,framework/views}/a home/node/.npm/a app/{node_modules/a,.next/a,npm-debug.log,chowned}; do
        install -D /dev/stdin "$layer/$path" <<<1
    done
    touch -d 2019-01-01 "$layer/app/chowned"
    run -0 look
    assert_output "layer far /var/lib/cx-layers/far"

    for path in data/orders usr/src/app/db.sqlite usr/share/nginx/html/{a,b/c}; do install -D /dev/stdin "$layer/$path" <<<1; done
    run -0 look
    assert_output "$(printf 'layer %s\n' far\ /var/lib/cx-layers/far web\ /var/lib/cx-layers/web/{data,usr/share/nginx,usr/src/app})"
}
