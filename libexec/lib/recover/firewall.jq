# What the firewalls of two hosts let strangers reach, for compare.jq, rebuild/firewall.bash and rebuild/shut-ports.bash. Pure.
#
# A host is its host.json. The kind `reach` of its inventory has {"PORT/PROTOCOL FAMILY": open, shut or unknown}, as firewall/reach
# has found it. The port `other` is one that nobody uses.

def is_docker: IN("docker.service", "snap.docker.dockerd.service");

def port_of: split(" ")[0];
def family_of: split(" ")[1];
def by_number: unique | sort_by(split("/")[0] | tonumber? // 0);
def owner_of($port): .inventory.port[$port] // "" | split(" ")[1] // "";

def is_database($port):
    (owner_of($port) | test("^(postgres|pgbouncer|patroni|mariadb|mysql|redis|valkey|memcached|mongo|elasticsearch|opensearch|clickhouse|influx|couchdb|cassandra|etcd)"))
    or ($port | test("^(1433|2379|3306|33060|5432|5984|6379|6432|8086|9042|9200|11211|27017)/"));

# Leaves out the ports of logins and of the machine, such as that of DHCP. Those of cx count, since other hosts need them.
def is_served($port; $machine_units):
    $port != "other" and (owner_of($port) | . != "login" and (startswith("cx-") or (test($machine_units) | not)));

# ---- a host.json of 0.5.0 or 0.6.0

# Its patterns have seen only a firewall that drops what no rule accepts, and the ports in the rules, but not for whom they are.
def guessed_state($port):
    if .firewall | not then "open"
    elif .inventory == null or any(.inventory.opening | keys[]; port_of == $port) then "unknown"
    else "probably shut" end;

# A host.json of 0.5.0 does not say who could reach a port, and lacks the ports of cx.
def guessed_reach:
    (if .inventory then .inventory.port | with_entries(select(.value | startswith("public"))) | keys
     else .ports - ["323/udp"] + ["7946/tcp", "7946/udp", "8080/tcp", "8443/tcp", "9181/tcp"] | unique end) as $ports
    | [{key: "other", value: (if .firewall then "shut" else "open" end)}, ($ports[] as $port | {key: $port, value: guessed_state($port)})]
    | map(.key += " " + ("IPv4", "IPv6")) | from_entries;

def reach: .inventory.reach // guessed_reach;

def uses_ufw:
    if has("has_ufw") then .has_ufw
    else .firewall and any(.packages[]; .name == "ufw") and (.inventory == null or .inventory.firewall.iptables != null) end;

# ---- a ufw that only the new host has

# Makes a plan of the old host. $has_nftables: its nftables.conf is in force on the new host, and still decides for a port in doubt,
# and for the sites, which may be open only to a proxy in front of them.
#
#   ports       {port, family} for ufw to allow. It has a family only where the other one was shut
#   databases   the ports that strangers reached, and that stay shut. ufw has no say on what Docker publishes
#   restricted  the other ports that stay shut. The old firewall may have let some hosts in
#   links       those of VPNs and containers. Docker gives its bridges new names
def plan_ufw($machine_units; $has_nftables):
    . as $old
    | (reach | to_entries | group_by(.key | port_of) | map(
          (.[0].key | port_of) as $port
          | select($old | is_served($port; $machine_units))
          | ($port | IN("80/tcp", "443/tcp")) as $is_web
          | map(select(.value == "open" or ($has_nftables and $is_web) or (.value == "unknown" and ($has_nftables or $is_web)))) as $open
          | {$port, is_open: ($open != []), family: (if ($open | length) == length then null else $open[0].key // "" | family_of end),
             is_database: ($old | is_database($port)), owner: ($old | owner_of($port))})
       | sort_by(.port | split("/")[0] | tonumber)) as $all
    | {ports: ($all | map(select(.is_open and (.is_database | not)) | {port, family})),
       databases: ($all | map(select(.is_open and .is_database and (.owner | is_docker | not)).port)),
       restricted: ($all | map(select((.is_open or (.owner | is_docker or . == "ssh.service")) | not).port)),
       links: ([.addresses[] | select(.is_own | not).interface | sub("^br-[0-9a-f]{12}$"; "br-+")] | unique)};

# ---- ports that cx shuts

# A family that only the new host has is a new way to a port that was shut.
def earlier_state($reach):
    port_of as $port | $reach[.] // ([$reach["\($port) IPv4", "\($port) IPv6"] | values] | if . == ["shut"] then "shut" else null end);

# Lists the listening ports that the old host kept from strangers, except those of sshd on either host, and those of the machine.
def shut_ports($machine_units; $sshd_ports):
    . as $old
    | [reach | to_entries[] | select(.value == "shut").key | port_of | select(test("\\A[1-9][0-9]{0,4}/(tcp|udp)\\z"))
       | select(. as $port | $old | .inventory.port[$port] and (owner_of($port) == "login" or is_served($port; $machine_units)))]
    - [$sshd_ports[], (.inventory.sshd.port | strings | scan("[0-9]+")) | "\(.)/tcp"] | by_number;

# Lists "PORT/PROTOCOL FAMILY" for those of them that the lines of firewall/reach do not show shut on the new host. A container's port
# can't be judged before it listens, since its rules come with the container.
def exposed_ports($lines; $listening):
    . as $old | reach as $was
    | [$lines[] | select(. != "") | split(" ") as [$port, $family, $state]
       | select("\($port) \($family)" | earlier_state($was) == "shut")
       | select($state != "shut" or (($old | owner_of($port) | is_docker or . == "container") and ($port | IN($listening[]) | not))) | $port]
    | [by_number[] | "\(.) " + ("IPv4", "IPv6") | select(earlier_state($was) == "shut")];

# ---- the comparison

# Gives opened, closed, doubt, or detail. $facts: is_guess, is_ufw_added, is_database, and whether the new host drops by default.
def verdict($facts):
    if .was == .is and .is != "unknown" or (.was == "probably shut" and .is == "shut") then empty
    elif .is == "unknown" then "doubt"
    elif .port == "other" then (if .was == "shut" and ($facts.is_guess and $facts.drops | not) then "opened" else "detail" end)
    elif .is == "open" then (if .was == "shut" then "opened" elif $facts.is_guess and .was == "unknown" then empty else "doubt" end)
    elif $facts.is_ufw_added and $facts.is_database then "detail"
    elif .was == "unknown" then "doubt"
    elif $facts.is_guess and ($facts.drops | not) then "doubt"
    else "closed" end;

# Names a family only where the other one has another verdict.
def name_ports($reach):
    group_by(.port) | map(if length == 1 and $reach["\(.[0].port) IPv4"] and $reach["\(.[0].port) IPv6"] then "\(.[0].port) by \(.[0].family)" else .[0].port end)
    | by_number | map(sub("^other"; "any further port")) | (.[:12] | join(", ")) + (if length > 12 then " and \(length - 12) more" else "" end);

# Takes the input of compare.jq, and gives its missing, notes and details. A port on which only one host listens is for compare.jq.
def compare_firewalls:
    . as {$old, $new, $kept, machine: {$units}}
    | ($old | reach) as $was | $new.inventory.reach as $is
    | {is_guess: ($old.inventory.reach == null), is_ufw_added: ($new.has_ufw and ($old | uses_ufw | not)), drops: $new.firewall} as $facts
    | [$is | to_entries[] | {port: (.key | port_of), family: (.key | family_of), was: (.key | earlier_state($was) | values), is: .value}
        | .port as $port | select($port == "other" or ($old | is_served($port; $units)))
        | select($port != "other" or $was["other \(.family)"])
        | . + {verdict: verdict($facts + {is_database: ($old | is_database($port))})}] as $all
    | def ports($verdict): $all | map(select(.verdict == $verdict)) | select(length > 0);
    {missing: [
        (ports("opened") | {what: "firewall", reason: "strangers reach \(name_ports($is)) here, which the lost host's firewall kept from them",
            command: "load the old rules, or shut that yourself. Files that did not come back are in \($kept)/old/etc, such as nftables.conf, iptables, ufw or network"}),
        (ports("closed") | {what: "firewall", reason: "strangers reached \(name_ports($is)) on the lost host, and this one's firewall shuts them out",
            command: "open that in the firewall\(if $new.has_ufw then ", as with sudo ufw allow \(.[0].port)" else "" end)"})],
     notes: [ports("doubt") | "It is not known whether the firewall treats \(name_ports($is)) as the lost host's did. Try that from another machine."],
     details: ($all | map("firewall for \(.port) by \(.family): \(.is), was \(.was)"))};
