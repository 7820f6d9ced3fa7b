# What `docker container inspect` says of a project. The arguments `services` and `optional` are those of its check.

def noted($name): .Config.Labels["com.docker.compose." + $name] // "";
def service: noted("service");
def dependencies: (noted("depends_on") / ",")[] / ":" | {name: .[0], condition: .[1]};
def named($argument): $ARGS.named[$argument] / " ";

# The services that need not run: those that the description names, and those whose end another service waits for.
def optional: named("optional") + [.[] | dependencies | select(.condition == "service_completed_successfully").name];
def missing: named("services") - map(service);
def stopped: (map(select(.State.Running | not) | service) | unique) - optional;

# Without its files, Compose starts and stops a project only if each dependency has a container. `docker system prune` removes some.
def is_whole: length > 0 and named("services") + map(dependencies.name) - map(service) == [];

# A container that keeps ending runs for a moment each time.
def keeps_ending: .RestartCount >= 3 and now - (.State.StartedAt[:19] + "Z" | fromdate) < 60;

# The database of a new container may still be making its files.
def is_new: (.Created[:19] + "Z" | now - fromdate | fabs < 300)? // false;

def fault($optional):
    if .State.Restarting or (.State.Running and keeps_ending) then "keeps restarting (\(.RestartCount) times)"
    elif .State.Paused then "is paused"
    elif .State.Running then select(.State.Health.Status == "unhealthy") | "is unhealthy"
    elif IN(service; $optional[]) then empty
    elif .State.Status == "created" then "has not started"
    else "is stopped (\(if .State.OOMKilled then "out of memory" else "exit status \(.State.ExitCode)" end))"
    end;

def verdict:
    optional as $optional
    | ["\(missing[]) has no container", (sort_by(.Name)[] | "\(.Name[1:]) \(fault($optional))")] as $faults
    | map(select(.State.Running)) as $running
    | [$running[] | select(.State.Health.Status == "starting") | "\(.Name[1:]) is starting"] as $starting
    | if $faults != [] then "CRITICAL - " + ($faults | join("; "))
      elif $running == [] then "CRITICAL - no container runs"
      elif $starting != [] then "WARNING - " + ($starting | join("; "))
      else "OK - running: " + ($running | map(service) | unique | join(", "))
      end;

def is_below($directory): . + "/" | startswith($directory + "/");

# The mount of a container that holds this path, or null.
def mount_of($path): [.Mounts[] | select(.Type != "tmpfs") | select(.Destination as $top | $path | is_below($top))] | max_by(.Destination | length);

# Whether this text is what is left of $whole after some of its characters are taken out.
def is_part_of($whole): . != $whole and (reduce ($whole | explode[]) as $char (explode; if .[0] == $char then .[1:] else . end)) == [];

# shell_variables(HAS_UNSET): the input has the containers, the model of their files, and their images. Names the variables whose
# values the containers have, and the files lack in whole or in part. HAS_UNSET: the files use a variable that they don't set.
def shell_variables($has_unset):
    . as [$containers, $model, $images]
    | [$containers[] | .Image as $id | ($model.services[service].environment // {}) as $wanted
       | (.Config.Env - ($images[] | select(.Id == $id).Config.Env // []))[] | capture("^(?<key>[^=]+)=(?<value>.+)") | select(.key | in($wanted))
       | .value as $value | select($wanted[.key] | . == null or ($has_unset and (tostring | is_part_of($value)))).key]
    | unique | join(", ");
