# Compares the inventories of the lost host and of this one, in both directions. Pure. The input:
#
#   old, new    their host.json (jq/host_facts.jq). A host.json of 0.5.0 has no inventory, and is compared as far as it goes
#   machine     {units, packages}: patterns of what belongs to a machine, which is never mentioned
#   in_charge   the accounts that keep the way in that this host has given them
#   excused     units of the lost host that run here under another name, or that this hardware has no use for
#   named_data  directories whose names have the lost host's name
#   filled_volumes  the directories of the lost host's volumes that have files here
#   earlier_keys  the ssh keys that the old host of a move had at its earlier steps
#   kept        the directory with the old files that are not in their place
#
# The output: missing, [{what, reason, command}]: what the lost host served and this one does not, and what lets more people in.
# One with is_awaited may still come by itself.
# notes: up to three sentences on other differences. details: a line for every difference.
#
# Each kind has a rule, which gets {kind, name, was, is}, with null for what a host lacks. It gives lack(…), note, detail, or nothing
# for what is the machine's. A kind without a rule is a note, so a new one in the inventory needs nothing here.

include "firewall" {search: "./"};

def lack($reason; $command): . + {level: "missing", $reason, $command};
def note: .level = "note";
def detail: .level = "detail";
def word($at): (. // "" | split(" ")[$at]) // "";
def in_brackets: if . == null or . == "" then "" else " (\(.))" end;
def is_of_cx: test("^caxton(-[a-z]+)?(:|$)");

# ---- what runs

def without_numbers: sub("t64$"; "") | gsub("[0-9]+(\\.[0-9]+)*"; "#");

# How sshd is started is the machine's choice. Its port and its settings are compared.
def is_machine_unit($host): test($host.machine.units) or test("^sshd?(-keygen)?(@.*)?\\.(service|socket)$");

# On another release, php8.4-fpm stands for php8.2-fpm, and libssl3t64 for libssl3.
def has_successor($host): $host.is_other_release and $host.new_shapes[.kind][.name | without_numbers] != null;

def was_meant_to_last($host):
    (.name | contains("/")) as $is_of_user
    | $host.old.enabled[.name] != null
      or (.was == "running" and ($is_of_user or ($host.is_other_release | not)))
      or ($is_of_user and (.was | IN("waiting", "exited")));

def judge_unit($host):
    if (.name | is_machine_unit($host)) or (.was and .is) then empty
    elif .is then (if .is | IN("running", "waiting") then detail else empty end)
    elif (.name | IN($host.excused[])) or has_successor($host) then empty
    elif was_meant_to_last($host) then
        (.name | split("/")) as [$first, $unit]
        | lack("it ran on the lost host, and does not run here";
               "see why with " + (if $unit then "sudo systemctl --user --machine \("\($first)@" | @sh) status \($unit | @sh)"
                                  else "sudo systemctl status \($first | @sh)" end) + ", and fix it")
    elif .was == "running transient" then note
    elif .was | endswith(" triggered") then empty
    else detail end;

def judge_unit_file($host):
    if (.name | is_machine_unit($host)) or (.was and has_successor($host)) then empty else note end;

def is_machine_port($host): word(1) | test($host.machine.units);
def is_passing_port($host): word(1) | IN("login", "cron.service", "atd.service") or ($host.old.unit[.] // "" | endswith(" transient"));

def judge_port($host):
    (.was, .is) |= (if is_machine_port($host) then null else . end)
    | (.is | word(1)) as $owner | $host.listeners[.name] as $listener
    | "stop what listens there (\($owner)), or close the port in a firewall" as $close
    | if (.was | word(0)) == (.is | word(0)) then empty
      elif .is == null and $listener.is_lasting then
          lack("on the lost host, cron had started `\($listener.command)` as \($listener.user), and nothing listens here";
               "see why that fails, and start it as its line of cron does") + {is_awaited: true}
      elif .is == null and (.was | is_passing_port($host)) then
          (if $listener then .name += " (\($listener.user) ran `\($listener.command)`)" else . end) | note
      elif .is == null then
          lack("the lost host listened there, and nothing does here"; "start what listened there\(.was | word(1) | in_brackets)") + {is_awaited: true}
      elif .was == "somewhere" then empty
      elif .was and (.is | startswith("local")) then lack("others could reach it on the lost host, and here only this host can"; "let \($owner) listen on this host's address")
      elif [$host.new.reach["\(.name) IPv4", "\(.name) IPv6"] | values] | unique == ["shut"] then note
      elif .was then lack("only the lost host itself could reach it, and here others can"; $close)
      elif (.is | startswith("public") and (is_passing_port($host) | not) and ($owner | IN("ssh.service", "init.scope") | not)) and (.name | endswith("/tcp")) then
          lack("others can reach this port, on which the lost host did not listen"; $close)
      else note end;

def judge_container:
    if (.was | word(0)) == (.is | word(0)) then empty
    elif .was == "running" then lack("it ran on the lost host, and does not run here"; "sudo docker logs \(.name | @sh)")
    else note end;

# A container of a unit is judged by that unit.
def judge_podman:
    (.name | split(" of ")) as [$name, $user]
    | if .was and .is then empty
      elif .was == "by hand" then lack("this container ran on the lost host, and does not run here"; "log in as \($user), and see why with podman start --attach \($name | @sh)")
      elif .was == "nothing" then note
      else detail end;

# A container that is made anew gets a new volume where it names none.
def judge_volume($host):
    if .was and .is and (.was | IN($host.filled_volumes[])) then
        lack("the container has a new volume there, and its data is in \(.was)";
             "stop the container, copy the data with sudo cp -a \("\(.was)/." | @sh) \(.is | @sh), start it, and empty the old directory")
    else detail end;

def judge_name($host):
    if $host.named_data == [] then note
    else lack("the lost host was \(.was), and this one is \(.is), so a program does not find its data in \($host.named_data[0])";
              "run this again with --same-name in place of --no-same-name, and reboot") end;

# ---- mounts and swap

# A disk that is not mounted is only a note: put_files_back waits for it, unless it was told to do without.
def judge_mount($host):
    if .name | test("^/(boot|efi|snap|var/snap|var/lib/snapd)(/|$)") then empty
    elif .is then detail
    elif .was | startswith("fstab") then
        lack("the lost host had \(.was | ltrimstr("fstab ")) there"; "take its line from \($host.kept)/old/etc/fstab, and mount it")
    elif .was | startswith("unit") then
        lack("a unit of the lost host mounted \(.was | ltrimstr("unit ")) there";
             "copy its .mount file from \($host.kept)/old/etc/systemd/system to /etc/systemd/system, and enable it with systemctl enable --now")
    else note end;

def judge_swap($host): if .was and ($host.new.swap | length) == 0 then note else empty end;

# ---- who may log in

def judge_number($host):
    if .name | is_of_cx then empty
    elif .is == null and .kind == "user" then lack("the lost host had this account"; "make it by hand, as in \($host.kept)/old/etc/passwd")
    elif (.was // .is | tonumber? // 0) < 1000 or (.kind == "group" and $host.new.user[.name]) then detail
    else note end;

# What only the new image's own accounts have is told with them.
def judge_right($host; $user; allows_more; $reason; $command):
    if ($user | is_of_cx) or $host.new.user[$user] == null then empty
    elif $host.old.user[$user] == null then detail
    elif allows_more and ($user | IN($host.in_charge[]) | not) then lack($reason; $command)
    else note end;

def judge_member($host):
    (.name | split(" in ")) as [$user, $group]
    | if $group | is_of_cx then empty
      elif .is then judge_right($host; $user; true; "the account was not in this group on the lost host"; "sudo gpasswd --delete \([$user, $group] | @sh)")
      else judge_right($host; $user; true; "the account was in this group on the lost host"; "sudo gpasswd --add \([$user, $group] | @sh)") end;

def is_no_shell: . // "" | test("/(nologin|false)$");

def judge_login($host):
    if .kind == "password" then
        judge_right($host; .name; .is == "empty" or .was == "locked"; "it was \(.was) on the lost host, and is \(.is) here"; "sudo passwd --lock \(.name | @sh)")
    elif .kind == "shell" then
        judge_right($host; .name; (.was | is_no_shell) and (.is | is_no_shell | not); "the account had no shell on the lost host";
                    "sudo usermod --shell \([.was // "", .name] | @sh)")
    else
        judge_right($host; .name; .was and (.is // "1e9" | tonumber? // 1e9) > (.was | tonumber? // 0); "the account ended earlier on the lost host";
                    "sudo chage --expiredate \([.was // "", .name] | @sh)")
    end;

def judge_key($host):
    (.name | split(" of ")) as [$key, $user]
    | if .is and (.name | IN($host.earlier_keys[]?)) then
          lack("this ssh key was removed on the lost host, and still lets the account in here";
               "once you can log in without it, remove the key that ends with \($key) from ~\($user)/.ssh/authorized_keys")
      elif .is and $host.old.user[$user] == null then detail
      elif .is or $host.new.user[$user] == null or ($user | IN($host.in_charge[])) then note
      else lack("this ssh key let the account in on the lost host"; "take it from that account's .ssh/authorized_keys below \($host.kept)/old") end;

# A rule for a group counts for the lost host's people in it, too.
def judge_sudo($host):
    (.name | word(0)) as $who
    | if .is and any($host.old.member | keys[] | split(" in "); "%\(.[1])" == $who and (.[0] | IN($host.in_charge[]) | not)) then
          lack("only this host has this rule, which gives rights to the lost host's accounts"; "if you need it, give yourself a rule of your own; then remove it from /etc/sudoers or /etc/sudoers.d with visudo")
      elif $who != "root" and $host.old.user[$who] then note
      else detail end;

def judge_range($host): if .is and $host.old.user[.name | split(":")[0]] == null then detail else note end;

def root_rank: {no: 0, "forced-commands-only": 1, "prohibit-password": 2, "without-password": 2, yes: 3}[. // ""];

def sshd_allows_more:
    if .name == "permitrootlogin" then (.is | root_rank) > (.was | root_rank)
    elif .name | test("authentication$|^permitemptypasswords$") then .was == "no" and .is == "yes"
    elif .name | test("^allow(users|groups)$") then .was and (.is == null or (.is | split(" ")) - (.was | split(" ")) != [])
    elif .name | test("^deny(users|groups)$") then .was and (.was | split(" ")) - (.is // "" | split(" ")) != []
    else (.name | IN("authenticationmethods", "forcecommand", "chrootdirectory")) and (.is | IN("any", "none")) end;

def judge_sshd($host):
    if $host.old.sshd == {} or $host.new.sshd == {} or (.name == "permitrootlogin" and (.was | root_rank) == (.is | root_rank)) then empty
    elif sshd_allows_more then
        lack("it was \(.was) on the lost host, and is \(.is // "not set") here, so sshd lets more people in";
             "once you can log in without that, set it in /etc/ssh/sshd_config or in the file of sshd_config.d that overrules it, and restart ssh")
    elif .was and .is then note
    else detail end;

# ---- packages

# A chosen package that is lacking is only a note, since finish_packages reports it as missing.
def judge_package($host):
    if (.name | test($host.machine.packages)) or (.was and (.is or has_successor($host))) then empty
    elif (.was // .is) == "chosen" then note
    else detail end;

# An answer belongs to a package. One that only this host has is its installer's.
def judge_answer($host):
    if .name | split("/")[0] | test($host.machine.packages) then empty elif .was then note else detail end;

def judge($host):
    if .kind == "unit" then judge_unit($host)
    elif .kind | IN("enabled", "masked") then judge_unit_file($host)
    elif .kind == "name" then judge_name($host)
    elif .kind == "port" then judge_port($host)
    elif .kind == "container" then judge_container
    elif .kind == "podman" then judge_podman
    elif .kind == "volume" then judge_volume($host)
    elif .kind == "mount" then judge_mount($host)
    elif .kind == "swap" then judge_swap($host)
    elif .kind | IN("reach", "firewall", "opening") then empty # firewall.jq compares these as a whole
    elif .kind | IN("user", "group") then judge_number($host)
    elif .kind == "member" then judge_member($host)
    elif .kind | IN("password", "shell", "end") then judge_login($host)
    elif .kind == "key" then judge_key($host)
    elif .kind == "subuid" then judge_range($host)
    elif .kind == "sudo" then judge_sudo($host)
    elif .kind == "sshd" then judge_sshd($host)
    elif .kind == "package" then judge_package($host)
    elif .kind == "snap" then detail # rebuild/snaps.bash reports one that is lacking
    elif .kind == "debconf" then judge_answer($host)
    elif .kind == "resolver" and .is then detail
    else note end;

# ---- a host.json of 0.5.0

def to_object(name; value): map({key: name, value: value}) | from_entries;

# It has only the units and ports that were meant to last. So what only this host has of those is
# no known difference. It does not say whose a port is: 323 is chrony's own, which may have stayed behind.
def from_earlier($new):
    def with_own($kind): ($new[$kind] // {}) + .;
    {name: {"host name": .hostname},
     user: (.accounts | to_object(.name; "\(.uid)")),
     package: (.packages | to_object(.name; if .is_auto then "automatic" else "chosen" end)),
     enabled: (.enabled | to_object(.; "") | with_own("enabled")),
     unit: (.running | to_object(.; "running") | with_own("unit")),
     port: (.ports - ["323/udp"] | to_object(.; "somewhere") | with_own("port")),
     container: (.containers | to_object(.name; (if .is_running then "running" else "stopped" end)
                                                + if .host_config.RestartPolicy.Name == "no" then " once" else "" end)),
     mount: (.mounts | to_object(.path; if .kind == "disk" then "disk" elif .type == "tmpfs" then "memory"
                                        else (if .in_fstab then "fstab" else "by hand" end) + " \(.source)" end))};

# ---- the words

def title: if .name == .kind or .kind == "name" then .name else "\(.kind) \(.name)" end;
def change: "\(.is), was \(.was)";

def line:
    "\(.kind) \(.name): " + if .is == null then "only on the lost host\(.was | in_brackets)"
                            elif .was == null then "only on this host\(.is | in_brackets)" else change end;

def some_names(name; $separator): (.[:5] | map(name) | join($separator)) + (if length > 5 then " and \(length - 5) more" else "" end);

def sentence($start; name):
    select(length > 0) | "\($start): " + (group_by(.kind) | map("\(.[0].kind) \(some_names(name; ", "))") | join("; ")) + ".";

def notes:
    map(select(.level == "note"))
    | (map(select(.was and .is)) | select(length > 0) | sort_by(.kind != "name")
       | "Other than on the lost host: \(some_names("\(title) is \(change)"; "; "))."),
      (map(select(.is == null)) | sentence("Only the lost host had"; .name)),
      (map(select(.was == null)) | sentence("Only this host has"; .name));

compare_firewalls as $firewall
| .new.inventory as $new
| (.old.inventory // (.old | from_earlier($new))) as $old
| ($new | {unit, enabled, masked, package} | map_values(. // {} | keys | to_object(without_numbers; true))) as $new_shapes
| (. + {$old, $new, $new_shapes, listeners: .old.listeners, is_other_release: (.old.release != .new.release)}) as $host
| [$old | keys[] as $kind | (.[$kind] + $new[$kind] | keys[]) as $name
    | {$kind, $name, was: $old[$kind][$name], is: $new[$kind][$name]} | select(.was != .is) | judge($host)]
| {missing: (map(select(.level == "missing") | {what: title, reason, command, is_awaited}) | unique_by([.what, .reason])), notes: [notes], details: map(line)}
| .missing += $firewall.missing | .notes += $firewall.notes | .details += $firewall.details
