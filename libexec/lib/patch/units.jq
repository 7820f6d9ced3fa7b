# Prints an object for each unit in the text of `systemctl show`, and defines what patching asks about one. $spared: a pattern of names.
# $triggers: the active sockets, timers and paths, one a line.

# A firewall or network daemon with an unknown name still starts before the network.
def is_spared: (.Id | test($spared)) or any((.Before / " ")[]; IN("network-pre.target", "network.target"));

# A part of another unit starts with it, as the daemons of caxton.service do.
def is_enabled: (.UnitFileState | IN("enabled", "enabled-runtime", "generated")) or (.PartOf != "" and .UnitFileState != "transient");

def may_restart:
  (is_enabled or (.Id | IN("systemd-journald.service", "systemd-udevd.service")))
  and .Type != "oneshot" and .RefuseManualStop != "yes" and .RefuseManualStart != "yes" and (is_spared | not);

# The rule of tools/health/host/lasting.c; test/vectors/units.json has the cases.
def is_started_on_demand:
  any((.TriggeredBy / " ")[]; . != "docker.socket" and IN(($triggers / "\n")[])) or .Type == "dbus" or .StopWhenUnneeded == "yes";

# A worker that ends by design waits for its next start, too, but with a good result.
def is_down: if .Result == "success" then .ActiveState == "inactive" and (is_started_on_demand | not) else .ActiveState != "active" end;

(. / "\n\n")[] | [(. / "\n")[] | capture("^(?<key>[^=]+)=(?<value>.*)")] | from_entries
