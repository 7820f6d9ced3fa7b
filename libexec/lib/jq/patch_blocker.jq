# Prints why the host $own may not have its turn; nothing when it may. Input: what `cx-node status --all` prints. $names: all
# nodes, one a line. $except: one that need not be well. $calm: for so many seconds no check may have failed. $since: by node, a
# time of its own clock; results from before it do not count yet.
def seconds: .[:19] + "Z" | fromdate;
def services: .services.services // [];
def problem:
    if .error then "can't be loaded"
    elif .state != "active" then "is out of service"
    else first(.checks[] | select(.kind != "certificate")
        | select(.starting or (.status != "ok" and (.status != "warning" or .name == "unit" or (.name | contains(".")))))
        | if .starting then "is starting" else "fails \(.name): \(.message)" end)
        // first(.checks[] | select(.kind != "certificate" and .last_failure and now - (.last_failure.at | seconds) < $calm)
            | "has just failed \(.name)")
    end;

(.nodes | map({key: (.node_id // ""), value: .}) | from_entries) as $nodes
| [$nodes[$own] | services[].service] as $mine
| [($names / "\n" - [$except])[] as $name | $nodes[$name]
   | if . == null or .error then "\($name) does not answer"
     elif .state != "active" then "\($name) is \(.state)"
     elif $mine == [] then empty
     elif .services.error then "\($name) has no results of its checks"
     elif .services and now - (.services.written_at | seconds) > 120 then "the results of \($name) are out of date"
     else services[] | select(.service | IN($mine[]))
         | "\(.service) on \($name) \(problem
             // (select(any(.checks[]; .kind != "certificate" and .checked_at < $since[$name])) | "has not been checked again"))"
     end]
| join("; ") | gsub("[[:cntrl:]]"; " ") | .[:400]
