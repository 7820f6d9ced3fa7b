# Adds `missing` and `notes` to the verdicts of what-works (jq/what_works.jq). Pure.
#
#   $doubt       why no failure counts against this host, as the end of a sentence; or ""
#   $is_strict   a check must pass also where nobody knows whether it has worked
#   $advice      what follows the fix

def what: if .name then "check \(.name) of \(.service)" else "site \(.site)" end;
def reason: [.message, .log | values] | join(". ");

def counts: .verdict == "failed" and $doubt == "" and (.worked or ($is_strict and .worked == null and .name != null));

def missing:
    {what: what, reason: reason,
     command: (if .name then "see why with sudo caxton health run-checks \(.service | @sh) --once, and fix it"
               else "see why in the logs of the web server and the application, and fix it" end + $advice)};

def sentence($start; item):
    select(length > 0) | "\($start): \(.[:5] | map(item) | join("; "))\(if length > 5 then "; and \(length - 5) more" else "" end).";

def with_reason: "\(what) (\(reason))";

def notes:
    map(select(.verdict != "passed" and (counts | not)))
    | (map(select(.verdict == "failed" and .worked != false))
       | sentence(if $doubt == "" then "These fail, and the backup does not say whether they worked before" else "These fail \($doubt)" end; with_reason)),
      (map(select(.verdict == "failed" and .worked == false and (.name | not))) | sentence("These fail, but did not work on the lost host either"; what)),
      (map(select(.verdict == "not tried")) | sentence("Not tried, since they need the network, DNS or curl"; with_reason)),
      (map(select(.verdict == "expired")) | sentence("Renew the expired certificates of these, once their names lead here"; what));

(.sites + .checks) as $all
| . + {missing: ([$all[] | select(counts) | missing] | unique), notes: [$all | notes]}
