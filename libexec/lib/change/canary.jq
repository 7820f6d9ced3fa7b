# Prints the troubles of the canary $canary, one a line, from a decision of turn.jq. canary.bash says how long each may last.
(select(any(.wait_for[]; .status == "critical" and (.node_id == $canary or (.check | IN("error_rate", "health"))))) | "critical"),
(select(any(.wait_for[]; .status == "unknown" and (.node_id // $canary) == $canary)) | "unknown"),
(select(any(.busy[]; endswith("/" + $canary))) | "busy")
