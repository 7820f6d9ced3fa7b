# Prints the checks of the services on $node, except $service, as a JSON array. Input: what `caxton service others` or
# `cx-health run-checks --once` prints. A copy that is out of service belongs to somebody else's work.
[(.others // .services)[] | select(.service != $service and (.state // "active") == "active") | .service as $name
 | {name: "description", status: (if .error then "critical" else "ok" end), message: "can't be loaded"},
   (.checks[]? | select(.kind | IN("certificate", "job") | not))
 | {node_id: $node, name: "\($name).\(.name)", status: (if .starting then "critical" else .status end),
    message: "\($name): \(.name): \(.message)"}]
