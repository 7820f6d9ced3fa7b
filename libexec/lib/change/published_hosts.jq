# Turns what `cx-node status --all` prints (slurped) into {published: [hosts]}, in the form of the hosts' own answers: see turn.jq.
# $calm: for so many seconds no check may have failed. $since: by node, a time of its own clock; earlier results do not count yet.
def seconds: try (.[:19] + "Z" | fromdate) catch 0;
def checks: .checks[]? | select(.kind != "certificate");
def fails: .status != "ok" and (.status != "warning" or .name == "unit" or (.name | contains(".")));

def problem($node):
    first(
        (select(.error) | "can't be loaded"),
        (select(.state != "active") | "is out of service"),
        (checks | select(.starting) | "is starting"),
        (checks | select(fails) | "fails \(.name): \(.message)"),
        (checks | select(.last_failure and now - (.last_failure.at | seconds) < $calm) | "has just failed \(.name)"),
        (checks | select(.checked_at < $since[$node]) | "has not been checked again"),
        null);

def copy($node; $written):
    ([checks | select(.status == "critical") | $written - (.since // .checked_at | seconds)] | max) as $age
    | {service, state, problem: problem($node), critical: ($age != null), critical_seconds: $age}
    | .text = "\(.service) on \($node) \(.problem)";

def host:
    .node_id as $node | (.services.written_at | seconds) as $written
    | if .error then {problem: "does not answer"}
      elif .services.error then {problem: "has no results of its checks"}
      elif .services and now - $written > 120 then
          {problem: "its results are out of date", text: "the results of \($node) are out of date", names: [.services.services[]?.service]}
      else {services: [.services.services[]? | copy($node; $written)], names: [.services.services[]?.service]} end;

{published: [.[0].nodes[]? | select(.node_id) | {node_id, state, started_at, written_at: .services.written_at} + host]}
