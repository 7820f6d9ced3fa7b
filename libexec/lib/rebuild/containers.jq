# Plans the containers that Docker is to make for a recovery. Pure: the input is host.json, and $described has the service files.
#
# Prints for each container, in the order of their starts:
#
#   name, image, is_running
#   layer      the directory with the files of its own layer, or null. Earlier releases have saved none
#   bound      the sources of its bind mounts
#   maker      who makes the container that lasts: recovery, or else unit or compose. For those two, this one is a stand-in
#   is_early   it is made before the units start. A host.json of 0.5.0 does not say whether one of them needs the name
#   stand_in   {request, connects} of a container that takes its name while its dump is loaded
#   is_tied    it has a link to a container with a stand-in, or shares something with one, so it is made after the loads
#   request    for containers/create of Docker's API
#   connects   {NETWORK: request for networks/NETWORK/connect}. Older releases of Docker take only one network at first
#
# With the argument for_drill, it prints a stand-in for each container of which there is a dump.

def shared_modes: .NetworkMode, .PidMode, .IpcMode | select(. // "" | startswith("container:"));
def shares_network: .host_config.NetworkMode // "" | startswith("container:");
def anonymous_volumes: [.mounts[] | select(.Name // "" | test("^[0-9a-f]{64}$"))];
def as_bind: "\(.Name // .Source):\(.Destination)" + if .RW then "" else ":ro" end;

# Every container gets a new id. A host.json of 0.5.0 has none, but the usual host name is the start of the id.
def id_to_name($host):
    . as $word
    | first($host.containers[] | select((.id // (select(shares_network | not) | .config.Hostname))[:12] == $word[:12]).name) // $word;

# Names each volume, also those that Docker has made for the container or has taken from another one, which may be gone.
def with_old_volumes($mounts):
    .Mounts = [.Mounts[]? | .Target as $target | .Source //= first($mounts[] | select(.Destination == $target).Name)]
    | [(.Binds[]? / ":")[1], .Mounts[].Target | rtrimstr("/")] as $targets
    | .Binds += [$mounts[] | select(IN(.Type; "volume", "bind") and (IN(.Destination; $targets[]) | not)) | as_bind]
    | del(.VolumesFrom);

# Docker reports the host name of a shared network, but does not accept it. Since version 29, it takes a MAC address only for a network.
def as_it_was($host):
    . as {$name, $mounts, $networks, host_config: {NetworkMode: $first}}
    | if $networks[$first // ""].MacAddress then del(.config.MacAddress) else . end
    | {request: ((if shares_network then .config | del(.Hostname, .Domainname, .ExposedPorts) else .config end)
           + {HostConfig: (.host_config | with_old_volumes($mounts) | shared_modes |= "container:" + (ltrimstr("container:") | id_to_name($host))),
              NetworkingConfig: {EndpointsConfig: ($networks | with_entries(select(.key == $first)))}}),
       connects: ($networks | del(.[$first, "bridge"]) | map_values({Container: $name, EndpointConfig: .}))};

# Compose replaces a container with another hash, and hands its anonymous volumes on. share/services/compose looks for this hash.
def as_holder_of_volumes:
    {request: ((.config | {Image, Entrypoint, Cmd, Labels: (.Labels + {"com.docker.compose.config-hash": "stand-in"})})
         + {HostConfig: {NetworkMode: "none", Binds: (anonymous_volumes | map(as_bind))}}),
     connects: {}};

def is_described: IN("compose-project@\(.config.Labels["com.docker.compose.project"]).service"; $described[0].services[].units[]?);

# A dump is loaded by the database's container, before any unit starts, unless the load starts that unit itself.
def gets_dump($host): any(.mounts[].Source + "/"; . as $top | any($host.dumped[]? | select(.starts_unit | not).path + "/"; startswith($top)));

def is_loaded_by_name: IN(["load", "--docker", .name]; $described[0].services[].backup.streams[]?.load[1:4]);
def needs_stand_in($host): gets_dump($host) and (.is_of_unit or is_loaded_by_name);

# An address or another container may come only with a unit, and the units wait for the load. MariaDB must resolve its host name.
def as_stand_in($host):
    as_it_was($host).request
    | del(.NetworkingConfig, .ExposedPorts, .MacAddress, .Domainname)
    | .HostConfig |= del(.PortBindings, .PublishAllPorts, .Links, .RestartPolicy, .PidMode, .IpcMode, .UTSMode)
    | .HostConfig += {NetworkMode: "none", ExtraHosts: ["stand-in:127.0.0.1"]}
    | .Hostname = "stand-in"
    | .Labels["cx.stand-in"] = "true"
    | {request: ., connects: {}};

# Docker reports a link as /OTHER:/NAME/ALIAS.
def partners($host): .host_config | (shared_modes | ltrimstr("container:") | id_to_name($host)), (.Links[]? | ltrimstr("/") | split(":")[0]);

. as $host
| [.containers[] | select(needs_stand_in($host)).name] as $replaced
| .containers | sort_by([.host_config | shared_modes] != [], .created)[]
| {name, image, is_running, layer: .layer.path, bound: [.mounts[] | select(.Type == "bind").Source], is_early: has("is_of_unit")}
  + if $ARGS.named.for_drill then select(gets_dump($host)) | as_stand_in($host)
    elif is_described then select(.is_running and anonymous_volumes != []) | {maker: "compose", is_early: true} + as_holder_of_volumes
    elif .is_of_unit then select(gets_dump($host)) | {maker: "unit"} + as_stand_in($host)
    elif needs_stand_in($host) then {maker: "recovery", stand_in: as_stand_in($host)} + as_it_was($host)
    else {maker: "recovery", is_tied: IN(partners($host); $replaced[])} + as_it_was($host) end
