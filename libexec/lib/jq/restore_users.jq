# The rules of restore-users: who uses the files and databases of a restore, and whether all works afterwards.
#
# The question has `paths`, `databases` and `container_databases` that are replaced, whether PHP is among those files, and
# the `units` that a service file names.
# A user is {name, unit} or {name, container, engine, project}, with a name for people. It may have:
#
#   user                 whose own systemd has the unit
#   is_job               it is stopped, but only its timer starts it again
#   has_restored_unit    systemd must read its files anew

def rows: split("\n")[];
def is_within($folder): . == $folder or startswith($folder + "/");
def is_trigger: test("\\.(socket|timer|path)$");

# Whoever works in such a directory, or has it mounted, is not the application of all that is below it.
def is_broad: test("^(/[^/]*|/home/[^/]*|/usr/[^/]*|/var/(lib|log|run|tmp|www)|/var/lib/(docker|containers)(/volumes)?)?$");
def is_restored($paths): . as $path | any($paths[]; . as $root | $path | is_within($root));
def is_home($paths): . as $home | is_restored($paths) or ((is_broad | not) and any($paths[]; is_within($home)));

def is_database_server: test("^(postgres|postmaster|mariadbd|mysqld|mongod|redis-server|valkey-server)$");

# cx, the ways into this host, what starts other people's programs, and the databases' servers.
def is_never_stopped:
    test("^(cx-|caxton|run-cx-|systemd-|NetworkManager|openvpn|wg-quick|ifup@|(serial-)?getty@|user@)")
    or test("^(sshd?|dropbear|tailscaled|networking|dbus|cron|atd|docker|containerd|podman|postgresql|mariadb|mysqld?|mongod|redis(-server)?|valkey(-server)?)[@.]");

# ---- the facts

# {PID: {owner, comm, cwd, cmdline, files}}. The owner is a container's id, a unit, or "UID UNIT" in a user's own systemd.
def read_processes:
    reduce (rows | select(startswith("/proc/")) | index(":") as $colon | [.[6:$colon] / "/", .[$colon + 1:]]) as [[$pid, $kind], $text] ({};
        if $kind == "cgroup" then
            .[$pid].owner //= ($text | first(
                capture("/(docker|libpod)[-/](?<id>[0-9a-f]{64})").id,
                (capture("/user@(?<uid>[0-9]+)\\.service/(.*/)?(?<unit>[^/]+\\.service)") | "\(.uid) \(.unit)"),
                capture("/(?<unit>[^/]+\\.service)(/|$)").unit, null))
        elif $kind == "comm" or $kind == "cwd" then .[$pid][$kind] = $text
        elif $kind == "cmdline" then .[$pid].cmdline += [$text]
        else .[$pid].files += [$text | rtrimstr(" (deleted)")] end)
    | map_values({comm: "", cwd: "/", cmdline: [], files: []} + .);

def read_units: [split("\n\n")[] | [rows | capture("^(?<key>[^=]+)=(?<value>.*)")] | group_by(.key)
    | map({key: .[0].key, value: (map(.value) | join(" "))}) | from_entries | select(.Id)] | INDEX(.Id);

def named_paths: scan("(?:^|[ =:])(/[^ ;:]*)")[0];
def listed($keys): .[$keys[]] // "" | splits(" ") | select(. != "") | fromjson? // .;

# ---- who is connected

# Gives "ADDRESS:PORT" for each client by TCP, and {pid} for each process of a server that has a client by a socket.
def connections($facts; $question):
    ($facts.processes | to_entries[] | .key as $pid | .value | select(.comm == "postgres")
     | $question[if .owner | IN($facts.containers[].Id) then "container_databases" else "databases" end] as $databases | .cmdline[0] // ""
     | capture(" (?<database>[^ ]+) (\\[local]|(?<address>[^ ]+)\\((?<port>[0-9]+)\\))") | select(.database | IN($databases[]))
     | if .address then "\(.address):\(.port)" else {$pid} end),
    ($facts.mariadb | rows / "\t" | select(.[0] | IN($question.databases[]))[1]
     | if contains(":") then . else {pid: ($facts.processes | to_entries[] | select(.value.comm | IN("mariadbd", "mysqld")).key)} end);

def connected_owners($facts; $question):
    [$facts.sockets | rows | {words: [splits(" +")], pids: [scan("pid=([0-9]+)")[0]]}] as $sockets
    | [connections($facts; $question)] | unique[]
    | if type == "object" then
          .pid as $server | [$sockets[] | select(.words[0] != "tcp" and any(.pids[]; . == $server)).words[6]] as $peers
          | $sockets[] | select(.words[4] | IN($peers[])) | $facts.processes[.pids[]].owner
      else
          capture("^(?<address>.*):(?<port>[0-9]+)$") as {$address, $port}
          | ($sockets[] | select(.words[0] == "tcp" and (.words[3] | endswith(":" + $port))) | $facts.processes[.pids[]].owner),
            ($facts.containers[] | select(any(.NetworkSettings.Networks[]?; .IPAddress == $address)).Id)
      end;

# ---- who uses the files

# PHP holds no file between two requests, but keeps what it has compiled.
def runs_php: (.comm | startswith("php-fpm")) or any(.files[]; . == "/libphp");

def process_owners($facts; $question):
    $facts.processes[] | select(.owner // "" | endswith(".service"))
    | select(any(.files[], (.cmdline[] | named_paths); is_restored($question.paths)) or (.cwd | is_home($question.paths))
             or ($question.has_php and runs_php)).owner;

# A web server reads its settings only when it starts. A unit without a process has nothing to stop, unless it is about to get one.
def unit_owners($facts; $paths):
    $facts.units[] | select(.SubState != "exited") | .Id as $unit
    | select(any(listed(["ExecStart", "EnvironmentFiles"]) | strings | named_paths; is_restored($paths))
             or (.WorkingDirectory // "" | sub("^[!-]"; "") | startswith("/") and is_home($paths))
             or any($paths[] | capture("^/etc/(?<name>nginx|apache2|php)(/|$)").name; . as $name | $unit | startswith($name))).Id;

def container_owners($facts; $paths): $facts.containers[] | select(any(.Mounts[]?.Source | strings; is_home($paths))).Id;

# The unit of a Compose project would stop its database, too.
def named_owners($facts):
    (if test("\\.(service|socket|timer|path)$") then . else . + ".service" end) as $unit
    | (capture("^compose-project@(?<name>[^.]+)").name as $project | $facts.containers[] | select(.labels["com.docker.compose.project"] == $project).Id)
      // $unit;

# ---- what is stopped for them

def name_of: .Name | ltrimstr("/");

# The unit that runs a container would start it again.
def runner($facts):
    name_of as $name | .labels.PODMAN_SYSTEMD_UNIT
    // first($facts.processes[] | select((.comm | IN("docker", "podman")) and any(.cmdline[]; IN("run", "start"))
        and any(.cmdline[]; IN($name, "--name=" + $name))).owner | strings | select(is_never_stopped | not)) // null;

def is_running: .ActiveState | IN("active", "activating", "reloading");

# A stop spreads to the units that depend on this one, but a start does not. A target only passes it on: its start would start more.
def with_dependents($units):
    def grow: ([.[], ($units[.[]] | objects | listed(["TriggeredBy", "RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf"]) | select($units[.] | is_running))]
        | unique) as $all | if $all == . then . else $all | grow end;
    [.] | grow | map(select(endswith(".target") | not));

def users_for($facts; $spared):
    . as $owner | [$facts.containers[] | select(.Id == $owner)] as [$container]
    | if IN($spared[]) then empty
      elif $container then
          ($container | runner($facts)) as $unit
          | if $unit then $unit | users_for($facts; $spared)
            else $container | select(.is_removed | not) | {name: "the container \(name_of)", container: name_of, engine, project: .labels["com.docker.compose.project"]} end
      elif contains(" ") then (. / " ") as [$user, $unit] | {name: "the unit \($unit) of the user \($user)", $unit, $user}
      else
          with_dependents($facts.units) | select(all(.[]; IN($spared[]) or is_never_stopped | not))[] | $facts.units[.] | objects
          # One that has failed gets another try with the restored files.
          | select(is_running or (.ActiveState == "failed" and .Type != "oneshot"))
          | {name: "the unit \(.Id)", unit: .Id} + if .Type == "oneshot" and .SubState != "exited" then {is_job: true} else {} end
      end;

def spared_owners($facts):
    ($facts.processes | .[$facts.own_pid].owner, (.[] | select(.comm | is_database_server).owner)) | strings
    | ., (. as $id | $facts.containers[] | select(.Id == $id) | runner($facts) | strings);

def find_users($texts):
    . as $question | ($texts | .processes |= read_processes | .units |= read_units) as $facts
    | [spared_owners($facts),
       ($facts.units[] | select(.DefaultDependencies == "no" or (.ExecStart // "" | test("(docker|podman)[- ]compose"))).Id)] as $spared
    | [process_owners($facts; $question), unit_owners($facts; .paths), container_owners($facts; .paths), connected_owners($facts; $question),
       (.units[] | named_owners($facts)) | strings]
    | [unique[] | users_for($facts; $spared)] | unique
    | map(if any($question.paths[]; contains("/systemd")) then .has_restored_unit = true else . end);

# ---- commands

def manager: if .container then [.engine] elif .user then ["systemctl", "--user", "--machine=\(.user)@"] else ["systemctl"] end;
def commands($verb): group_by(manager)[] | (.[0] | manager) + [$verb, "--"] + map(.unit // .container);
def state_command: manager + if .container then ["container", "inspect", "--format={{.State.Status}}", .container] else ["is-active", "--", .unit] end;

# ---- the verdict

# A service that has units is judged only if one of them was started.
def other_services($services):
    [.users[] | .unit // "compose-project@\(.project).service"] as $started
    | [$services[] | select(.units != [] and all(.units[]; IN($started[]) or (. + ".service" | IN($started[])) | not)).name];

# `worked` is of the backup. A check that it does not know came later, and so need not pass in the restored state.
def question_for($services):
    ([$services[] | "\(.name).\(.checks[]?.name)" | {(.): "failed"}] | add // {}) as $later
    | {excused: other_services($services), is_hurried: (.users == []),
       worked: (if .demands_nothing then {checks: $later, sites: {}}
                elif .worked.checks // {} | length > 0 then .worked | .checks = $later + .checks
                else .worked end)};

# Only a backup of the rest of the host says what has worked. Without one, a site that nobody watches may have been dead for years.
def judgement($services; $verdicts; $states):
    def entry($name):
        select(.verdict != "not tried") | (.worked or (.worked == null and .service != null)) as $must_work
        | {$name, message: (.message // ""), is_ok: (.verdict == "passed"), is_demanded: ($must_work and .verdict != "expired")};
    (.demands_nothing | not) as $demands | other_services($services) as $others
    | [($states[] | {name, message: "it is \(.state)", is_ok: (.state | IN("active", "running")), is_demanded: $demands}),
       ($verdicts.sites[] | entry("the site \(.site)")),
       ($verdicts.checks[] | select(.service | IN($others[]) | not) | entry("the check \(.service).\(.name)"))];
