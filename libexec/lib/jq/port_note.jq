# The note of look-at-ports:
#
#   open       each "PORT/tcp FAMILY" of a watched site that strangers could once reach
#   shut       those of them that the firewall now shuts
#   mail       {at, listeners} of the last look at the certificates of mail; `at` is in seconds
#   findings   {CHECK: {parts, message}}. A check without parts is ok, and one with nothing to look at is left out

def day: 86400;
def rows: split("\n")[] | split(" ") | select(length > 1);
def read_note: (fromjson? | objects | select(.format == 1)) // {format: 1, open: [], shut: [], findings: {}};

# ---- the firewall

def port_of_url:
    ascii_downcase | capture("^(?<scheme>https?)://([^/?#]*@)?(?<host>\\[[^]]*]|[^/?#:]*)(:(?<port>[0-9]+))?")
    | .port // {http: "80", https: "443"}[.scheme];

def port_of_entry: split("/")[0];

def ports_to_try($urls; $listeners):
    [$urls | split("\n")[] | port_of_url] as $watched | [$listeners | rows] as $sockets
    | ($sockets[] | select(.[0] | IN($watched[])) | "\(.[1]):\(.[0])/tcp"),
      (.shut[] | port_of_entry | select(IN($watched[]) and (IN($sockets[][0]) | not)) | "\(.)/tcp");

def describe_shut:
    .findings.site_ports = (.shut | if . == [] then {parts: [], message: "the firewall has shut no port of a watched site"} else
        {parts: map(sub("/tcp "; "-")),
         message: ("the firewall now keeps visitors from \(map("port " + sub("/tcp"; " by")) | join(", ")). "
             + "If you want that, run `sudo caxton service discover --accept \(map(port_of_entry) | unique | join(","))/tcp` there")} end);

# Rules that can't be judged neither begin a warning nor end one.
def note_reach($lines):
    ([$lines | rows | {key: "\(.[0]) \(.[1])", value: .[2]}] | from_entries) as $states
    | .shut as $before
    | .open = (.open + ($states | map_values(select(. == "open")) | keys) | unique)
    | .shut = (.open | map(select($states[.] == "shut" or ($states[.] == "unknown" and IN($before[])))))
    | describe_shut;

def accept_shut($ports):
    (.shut | map(select(port_of_entry | IN($ports[])))) as $accepted
    | if $accepted == [] then . else .open -= $accepted | .shut -= $accepted | describe_shut end;

# ---- mail

def is_mail_due($listeners):
    .mail.listeners != $listeners or (.findings.mail_certificates.parts | length > 0) or (now - .mail.at | . < 0 or . >= day);

def describe_end: ((.ends - now) / day) as $days | if $days < 0 then "has ended" else "ends in \($days | floor) days" end;

# The limit is that of a site's certificate: 14 days, or a third of a short life. Postfix calls its main process `master`.
def note_mail($listeners; $certificates):
    [$certificates | rows | {port: .[0], starts: (.[1] | tonumber), ends: (.[2] | tonumber), program: (.[3:] | join(" ") | sub("^master$"; "postfix"))}] as $all
    | ($all | map(select(.ends - now <= ([14 * day, (.ends - .starts) / 3] | min)))) as $ending
    | .mail = {at: (now | floor), $listeners}
    | if $all == [] and .findings.mail_certificates == null then . else
        .findings.mail_certificates = {parts: ($ending | map(.port)), message: (
            if $ending == [] then "no certificate of mail ends soon"
            else ($ending | group_by(.program, .ends) | map("the certificate of \(.[0].program) at port \(map(.port) | join(", ")) \(.[0] | describe_end)")
                  | join("; ")) + ". Renew it, or reload the program if the new one is on the disk" end)}
      end;
