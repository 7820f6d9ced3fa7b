# Decides what a hand-over stops, and when. Pure. The input:
#
#   units        {name, type, state, is_enabled, group, has_tasks, runs_podman} of all that systemd knows
#   containers   those that run, as `inspect` prints them, with their engine
#   services     the service files
#   kept         units that stay; managers: those of the users whose units run without a login
#   patterns     of the units of the machine and of cx, of those that last, and of databases, container engines and cron
#
# The output: units, [{name, group, was_active, when}], and containers, [{engine, id, name, created, when}]. `when` is, in their order:
#
#   cx timers   cx's timers
#   timers      the team's timers and cron, whose jobs may still end
#   first       the team's services
#   cx          cx's daemons, to which those may send messages until they end
#   last        what a dump or a `before` needs
#   engines     Docker and its like

. as $in
| [.services[] | select(.error | not)] as $services
| [$services[] | .backup.streams[]?.unit[]?, (select(.backup.before).units[]?)] as $needed
| [$services[].backup | values | (.streams[]?.save, .before) | arrays] as $commands

| def has_dump:
    (.Name | ltrimstr("/")) as $name
    | (.Config.Labels // {} | [.["com.docker.compose.project"], .["com.docker.compose.service"]]) as [$project, $service]
    | any($commands[]; if (.[0] | contains("compose")) and .[1] == "save" then .[2:4] | IN([$project, $service], ["--docker", $name], ["--podman", $name])
        else any(.[] | splits("[^-A-Za-z0-9_.]+"); . == $name) end);

[.containers[] | select(has_dump).Config.Labels["com.docker.compose.project"] | values | "compose-project@\(.).service"] as $projects

# A unit without a process has done its work, such as loading a firewall, which its stop would undo. The kernel does an NFS server's.
| def may_write:
    .has_tasks or IN(.name; $services[].units[]?, $needed[], "nfs-server.service")
    or if .name | endswith(".service") then .state != "active" and .is_enabled and .type != "oneshot" else .state == "active" or .is_enabled end;

  def when:
    if IN(.name; $in.managers[]) then "first"
    elif .name | test($in.patterns.machine) then
        select(.name | test("^(caxton|cx-)") and (test("^cx-(hand-over|way-back|shut-ports)[.]") | not)) | if .name | endswith(".timer") then "cx timers" else "cx" end
    elif .name | test($in.patterns.lasting) then empty
    elif .type == "oneshot" and .runs_podman and .is_enabled then "engines" # it would start containers at the next boot
    elif may_write | not then empty
    elif .name | endswith(".timer") or test($in.patterns.cron) then "timers"
    elif .name | test($in.patterns.engines) then "engines"
    elif (.name | test($in.patterns.databases)) or IN(.name; $needed[], $projects[]) then "last"
    else "first" end;

{units: [.units[] | select(IN(.name; $in.kept[]) | not) | {name, group, was_active: (.state == "active" or (.has_tasks and .type != "oneshot")), when: when}],
 containers: [.containers[] | {engine, id: .Id, name: (.Name | ltrimstr("/")), created: .Created, when: (if has_dump then "last" else "first" end)}]}
