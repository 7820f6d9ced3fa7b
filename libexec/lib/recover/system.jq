# Compares the system of a host.json with this host's, and says what a difference means. Pure. An early host.json has no architecture.

def plain: gsub("[^ -~]"; "?"); # a backup has chosen the words

def with_name:
    {id, version, architecture,
     name: ("\(.id[:1] | ascii_upcase)\(.id[1:]) \(if .version == "" then .codename else .version end)" | plain)};

# Debian's testing has no number, and is newer than each release.
def rank: [.version | scan("[0-9]+") | tonumber] | if . == [] then [infinite] else . end;

def compare_systems($own):
    {old: (.release + {architecture} | with_name), new: ($own | with_name)}
    | .differences = [if .old.id != .new.id then "distribution"
                      elif (.new | rank) < (.old | rank) then "older_release"
                      elif (.new | rank) > (.old | rank) then "newer_release" else empty end,
                      (select(.old.architecture != null and .old.architecture != .new.architecture) | "architecture")];

def title: .name + (if .architecture then " on \(.architecture)" else "" end) | plain;

def describe_systems($node):
    "\($node) is \(.old | title); this is \(.new | title)",
    ({distribution: "that is another distribution: its packages have other names, versions and settings, and some are lacking, so services may not start",
      older_release: "that is an older release: its programs may not read the newer data and settings, and some packages are lacking",
      architecture: "that is another CPU: your own programs, node_modules, virtual environments and saved images must be built anew"}[.differences[]] | values),
    (select(.differences - ["newer_release"] != []) | "the safe choice is a server with \(.old | title)");
