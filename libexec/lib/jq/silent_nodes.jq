# Prints "EXIT_STATUS REASON" for each node that a tool with --all, or cx-health, has not reached. Input: what that tool has printed.
((.errors[]?, .nodes[]?).error | objects | "\(.exit // 69) \(.message)"),
(.checks[]? | select(.name == "node_reachable" and .status != "ok") | "69 \(.message)")
| gsub("[[:cntrl:]]"; " ")
