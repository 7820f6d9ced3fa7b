# The record of an incident, in Markdown. For libexec/lib/runbook.bash.
def list($empty): if length == 0 then "- \($empty)" else map("- \(.)") | join("\n") end;
def short: if . == null then "" elif type == "string" then . else tojson end | .[:400];
"# \(.runbook)\(if .node_id then " \(.node_id)" else "" end): \(.outcome | gsub("_"; " "))",
"", .text, "",
"| | |", "|---|---|", "| incident | \(.incident_id) |", "| cluster | \(.cluster) |",
"| from, to | \(.started_at), \(.written_at) |", "| by | \(.by) |",
"| cause | \(.cause // "unknown") |", "| messages | \(.messages.text) |",
"", "## Symptoms", "", (.symptoms | list("none")), "", "## Cause", "", (.explanation | if . == "" then "unknown" else . end),
"", "## What was changed", "", ([.changes[] | "\(.time) \(.text)\(if .status == "failed" then ": failed" else "" end)"] | list("nothing")),
"", "## Still to do", "", (.unresolved | list("nothing")), "", "## Advice for afterwards", "", (.follow_up | list("none")),
"", "## Timeline", "", "| time | phase | step | |", "|---|---|---|---|",
(.timeline[] | "| \(.time) | \(.phase) | \(.step)\(if .node_id then " \(.node_id)" else "" end) | \(.status) |"),
"", "## Evidence", "",
(.evidence[] | "- \(.phase) \(.step): `\(.detail | short | gsub("[`\n]"; " "))`"),
"", "The file of the same name with .json has everything; \(.run) has the output of the hosts."
