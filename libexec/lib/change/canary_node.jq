# Prints the canary for an upgrade of cx: of the living members in $order, the one with the fewest agents. The node $here comes
# last, because we watch the others through it. Hosts without a way back and the CA's host, which $fetched names, come late.
.members | map(select(.status == "alive" and (.node_id | IN($order[]))))
| min_by([.node_id == $here, (.node_id | IN($fetched.no_rollback[]?)), .node_id == $fetched.ca_host,
          (.tags.agents // "0" | tonumber? // 0), .node_id]).node_id // ""
