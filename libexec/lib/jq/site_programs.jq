# The rules of site-programs. For each site, follow_sites gives:
#
#   server       the unit of the web server that has the site; null: none of this host
#   logs         [{file, is_shared}]: that server's logs of errors for the site
#   root         the directory of its files, or null
#   addresses    where the web server asks the program behind it. Without a web server: where the site itself is on this host
#   elsewhere    those of the addresses that are on other hosts
#   listens      whether anything listens at one of the others
#   waiting      how many connections wait there to be accepted
#   programs     [{name, unit} or {name, container, engine, project}]. A pool of PHP-FPM adds `pool` and `logs`
#   has_instead  where those programs listen
#   neighbours   the sockets in the directories of its own sockets, such as that of another version of PHP
include "restore_users";

def words: [splits(" +") | select(. != "")];
def host_part: sub(":[0-9]+$"; "") | ltrimstr("[") | rtrimstr("]");
def port_part: capture(":(?<port>[0-9]+)$").port;
def plain_path: sub("^/var/run/"; "/run/");
def is_wildcard: IN("", "*", "0.0.0.0", "::");

# Whether a listener at the input takes the connections to $address.
def serves($address):
    if startswith("/") or ($address | startswith("/")) then plain_path == ($address | plain_path)
    else [port_part] == [$address | port_part] and (host_part | is_wildcard or . == ($address | host_part) or ($address | test("^[a-z]"))) end;

# ---- the facts

def read_listeners($processes):
    [rows | words as $words | select($words[1] == "LISTEN")
     | {address: ($words[4] | sub("%[^:]*"; "")), waiting: ($words[2] | tonumber),
        owners: [$processes[scan("pid=([0-9]+)")[0]].owner, (capture("cgroup:(?<path>[^ ]+)").path | "/proc/0/cgroup:\(.)" | read_processes[].owner) | strings]}];

def read_pools:
    reduce (rows | capture("^/etc/php/(?<version>[^/]+)/[^:]*:\\s*(\\[(?<pool>[^]]+)]|(?<key>[^ =]+)\\s*=\\s*\"?(?<value>[^\" ;]+))")) as $line ({pools: [{}]};
        if $line.pool then .pools += [$line | {version, pool}] else .pools[-1][$line.key] = $line.value end)
    | .pools as $all | [$all[] | select(.listen) | . as $pool
        | {name: "php\(.version)-fpm.service", unit: "php\(.version)-fpm.service", pool,
           address: (.listen | sub("\\$pool"; $pool.pool) | if test("^[0-9]+$") then "*:" + . else . end),
           logs: [($all[] | select(.version == $pool.version).error_log), .["php_admin_value[error_log]", "php_value[error_log]"] | strings | select(startswith("/"))]}];

# ---- from an address to a program

def unit_program: if contains(" ") then (. / " ") as [$user, $unit] | {name: $unit, $unit, $user} else {name: ., unit: .} end;

def container_program($facts):
    (runner($facts) | strings | unit_program) // {name: "the container \(name_of)", container: name_of, engine, project: .labels["com.docker.compose.project"]};

def owner_program($facts):
    . as $owner | first($facts.containers[] | select(.Id == $owner) | container_program($facts))
    // (select(endswith(".service") and (test("^(docker|containerd|cx-.*)\\.service$") | not)) | unit_program);

def has_address($address):
    any(.ports // {} | .[][]? | "\(.HostIp):\(.HostPort)"; serves($address))
    or any(.NetworkSettings.Ports // {} | .[][]? | "\(.HostIp):\(.HostPort)"; serves($address))
    or any(.NetworkSettings.Networks[]?; .IPAddress == ($address | host_part));

def containers_at($facts; $address): $facts.containers[] | select(has_address($address));

def running_at($facts; $address):
    first(($facts.pools[] | select(.address | serves($address)) | del(.address)),
          (containers_at($facts; $address) | select(.State.Running) | container_program($facts)),
          ($facts.units[] | select(any(.Listen // "" | scan("([^ ]+) \\(Stream\\)")[0]; serves($address))) | (.Triggers // "" | words[0]) // .Id | unit_program),
          ($facts.listeners[] | select(.address | serves($address)).owners[] | owner_program($facts)));

# A unit's settings are a guess, so they count only if no other unit's fit.
def configured_at($facts; $address):
    def names_address:
        "\(.ExecStart // "" | gsub(" ; ignore_errors[^}]*"; "")) \(.Environment // "")" as $settings
        | if $address | startswith("/") then ($settings | contains($address)) or any(.RuntimeDirectory // "" | words[]; . as $name | $address | plain_path | startswith("/run/\($name)/"))
          else $settings | test("[ :=]\($address | port_part)( |$)") end;
    ([containers_at($facts; $address)] | max_by(.State.FinishedAt) | objects | container_program($facts))
    // ([$facts.units[] | select(names_address).Id] | select(length == 1)[0] | unit_program);

def is_here($facts):
    . as $address | startswith("/") or any(containers_at($facts; $address).NetworkSettings.Networks[]?; .IPAddress == ($address | host_part))
    or any(host_part as $host | $host, ($facts.names[] | select(.[0] == $host)[1]); startswith("127.") or is_wildcard or IN("localhost", $facts.addresses[]));

# ---- from a site to its addresses

# Of a site's ports, one may only redirect to the other.
def lines_of($facts; $site):
    [$facts.routes[] | select(.[0] == ($site.host | ascii_downcase) and .[1] == ($site.port // .[1]))]
    | group_by(.[1]) | max_by([any(.[]; .[2] | IN("route", "root")), .[0][1] == "443"]) // [];

# The longest prefix of the path wins. `*` is a pattern or a name, such as that of PHP's files.
def route_of($path):
    map(select(.[2] == "route") | .[3:])
    | (map(select(.[0] as $prefix | $path + "/" | startswith($prefix))) | max_by(.[0] | length)) // first(.[] | select(.[0] == "*")) // [] | .[1:];

def follow_site($facts):
    . as $name | capture("^(?<host>\\[.*]|[^:/]*)(:(?<port>[0-9]+))?(?<path>.*)") as $site | lines_of($facts; $site) as $lines
    | def values_of($key): [$lines[] | select(.[2] == $key)[3]];
    values_of("server")[0] as $server
    | (if $server then $lines | route_of($site.path) else ["\($site.host):\($site.port // ("443", "80"))" | select(is_here($facts))] end) as $addresses
    | ($addresses | map(select(is_here($facts)))) as $here
    | [$facts.listeners[] | select(.address as $own | any(if $addresses == [] then "*:\($lines[0][1] // 0)" else $here[] end;
        . as $address | $own | serves($address) or ($addresses == [] and [port_part] == [$address | port_part])))] as $listeners
    | (if $addresses == [] then [$server | strings | unit_program]
       else first(([$here[] as $address | running_at($facts; $address)], (select($here != []) | $facts.remembered[0][$name] // [] | map(select(.unit != $server or .unit == null))),
                   [$here[] as $address | configured_at($facts; $address)]) | select(. != [])) // [] | unique end) as $programs
    | {$server, root: values_of("root")[0], $addresses, elsewhere: ($addresses - $here), $programs, waiting: ([$listeners[].waiting] | add // 0),
       logs: [values_of("log") | unique[] as $file | {$file, is_shared: any($facts.routes[]; .[2:4] == ["log", $file] and .[4] != ($lines[] | select(.[2:4] == ["log", $file])[4]))}],
       listens: ($listeners != [] or any($here[] as $address | containers_at($facts; $address); .State.Running)),
       neighbours: [$here[] | plain_path | capture("^(?<directory>/.+/.+/)[^/]*$").directory as $directory | $facts.listeners[].address | select(startswith($directory))],
       has_instead: [$facts.listeners[] | select(any(.owners[]; IN($programs[].unit))).address] | unique};

def follow_sites($texts; $sites):
    ($texts | .processes |= read_processes | .processes as $processes | .listeners |= read_listeners($processes) | .units |= read_units | .pools |= read_pools
     | (.routes, .names) |= [rows | words] | .addresses |= [scan("inet6? ([^/ ]+)")[0]]) as $facts
    | [$sites[] | {key: ., value: follow_site($facts)}] | from_entries;
