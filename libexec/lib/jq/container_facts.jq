# The part of host.json that is about containers, from the records of host/container-facts.bash; included by host_facts.jq.
#
#   containers   Docker's, without those of --rm. is_of_unit: a unit makes it anew at each start. layer: see below
#   networks, volumes   Docker's, as its API takes them
#   images       {id, digest, file, names, is_unused, bytes}: what a recovery pulls, or loads from the file
#   podman       {user, name}: the containers of Podman that run and that no unit would start
#   by_number    where containers write
#   notes        for the status: what will not come back, though the backup does not fail for it

def container_value:
    if .State.Running and (.State.Restarting | not) then "running" else "stopped" end
    + if .HostConfig.RestartPolicy.Name | IN("no", "") then " once" else "" end;

# Tells whether this command line has made the container. One that also tries `start` uses the container again.
def has_made($container):
    [splits("[ =\"']+")] as $words
    | if IN("start"; $words[:$words | index("run")][]) or IN("--rm"; $words[]) then false
      elif IN("--name"; $words[]) then $words | index(["--name", $container.Name[1:]]) != null
      else $container.Config.AttachStdout and IN($container.Config.Image; $words[]) and ($container.Name | test("^/[a-z]+_[a-z]+$")) end;

# Keeps what a container was given for each of its networks, and not what Docker has chosen.
def endpoints($given_macs):
    .Id as $id
    | .NetworkSettings.Networks // {}
    | with_entries(.key as $network | .value |= {Aliases, IPAMConfig, Links} + ({DriverOpts, GwPriority} | with_entries(select(.value)))
        + (first($given_macs[]? | select(.[:2] == [$id, $network]) | {MacAddress: .[2]}) // {}));

def container($unit_commands; $given_macs):
    . as $container
    | {id: .Id, name: .Name[1:], image: .Image, created: .Created, is_running: .State.Running, config: .Config, host_config: .HostConfig,
       mounts: (.Mounts | sort_by(.Destination)), networks: endpoints($given_macs),
       is_of_unit: any($unit_commands[]; has_made($container))};

# Gives a container that keeps its layer {path, directory, since_ms, mounted}: where the backup has it, and where Docker; the time
# before which a file there is the image's; and the places of its mounts. The kernel knows no mounts of a stopped container, so
# the usual link /var/run is followed here.
def add_layer($layers):
    . as {$id, $is_of_unit}
    | ([.mounts[].Destination] + (.host_config.Tmpfs // {} | keys) | map(rtrimstr("/") | ., sub("^/var/run(?=/|$)"; "/run"))) as $mounted
    | . + (first($layers[]? | select(.[0] == $id and ($is_of_unit | not))
                 | {layer: {path: .[1], directory: .[2], since_ms: (.[3] | tonumber), mounted: ($mounted + .[4:] | unique)}}) // {});

def is_lasting:
    (.HostConfig.AutoRemove | not) and .Config.Labels["com.docker.compose.oneoff"] != "True"
    and .Config.Labels["com.docker.compose.project"] != "cx-drill" and .Config.Labels["com.docker.swarm.task.id"] == null;

def is_data_directory: test("^/[^/]+/[^/]") and (test("^/(etc|usr|run|var/run|var/log|dev|proc|sys)/|^/(home/[^/]+|var/lib)$") | not);

# volumes/metadata.db is saved: it has the labels of the volumes, which Docker can't add to one whose files are there.
def own_state($docker):
    "/var/lib/containerd",
    $docker + "/" + ("buildkit", "btrfs", "containerd", "containers", "engine-id", "fuse-overlayfs", "image", "network", "overlay2", "plugins",
                     "rootfs", "runtimes", "tmp", "trust", "vfs", "zfs", "volumes/backingFsBlockDev");

# Podman mounts the layers of a running container there. They are saved by themselves.
def podman_views($objects): $objects.filesystems[]? | select(.fstype == "overlay").target | select(test("/overlay/[0-9a-f]{64}/merged$"));

def unsaved_images_note:
    select(length > 0)
    | "no registry and no backup has these images, which no container uses: \(.[:3] | join(", "))\(if length > 3 then " and \(length - 3) more" else "" end). "
      + "Push them, remove them, or make room in /var/lib/cx-images";

def add_containers($objects; $records):
    def words($kind): [$records[$kind][]?[0]];
    ($records.docker[0] // []) as [$docker, $swarm]
    | [$objects.containers[]? | select(is_lasting)] as $lasting
    | .containers = ($lasting | map(container(words("unit_command"); $records.given_mac) | add_layer($records.layer)) | sort_by(.created))
    | .networks = ([$objects.networks[]? | {Name, Driver, IPAM, Internal, Attachable, EnableIPv6, Options, Labels}] | sort_by(.Name))
    | .volumes = ([$objects.volumes[]? | select(.Name | test("^[0-9a-f]{64}$") | not) | {Name, Driver, DriverOpts: .Options, Labels}] | sort_by(.Name))
    | .images = [$records.image[]? | {id: .[0], digest: .[1], file: .[2], names: ((.[3] // "") / " "), is_unused: (.[4] == "false"),
                                      bytes: (.[5] // "0" | tonumber)}]
    | .podman = ([$records.podman[]? | select(.[2] == "by hand") | {user: .[0], name: .[1]}] | unique)
    | ([($objects.containers[]?.Mounts[] | select(.Type == "bind" and .RW).Source), (.volumes[].DriverOpts.device | values), words("podman_mount")[]]
       | map(select(is_data_directory))) as $written
    | .by_number = ([$docker | values + "/volumes"] + words("podman_storage") + [.containers[].layer.path | values] + $written | unique)
    | .left_out += [own_state($docker | values), podman_views($objects)]
    | .inventory.mount |= with_entries(select(.key | endswith("/userdata/shm") | not))
    | .notes += [(select($swarm == "active") | "Docker Swarm is not supported: a recovery brings back its volumes, but not its services, secrets and networks"),
                 (words("unsaved_image") | unsaved_images_note)]
    | .inventory.volume = ([.containers[] | .name as $name | .mounts[] | select(.Type == "volume")
                            | {key: "\(.Destination) of \($name)", value: .Source}] | from_entries)
    | .inventory.container = ($lasting | map({key: .Name[1:], value: container_value}) | from_entries)
    | .inventory.podman = ([$records.podman[]? | {key: "\(.[1]) of \(.[0])", value: .[2]}] | from_entries);
