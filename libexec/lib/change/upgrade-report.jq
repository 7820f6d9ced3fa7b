# The report of an upgrade, in Markdown. Input: the records of the run; $run: [run.json]; $now: {NODE: VERSION}.
def cell: tostring | gsub("[|\n]"; " ");
$run[0] as $run
| "# Upgrade \($run.service // "" | if . == "" then . else "of \(.) " end)to \($run.to)", "",
  "Run `\($run.run_id)`, started \($run.started_at) by \($run.by).", "",
  "| node | from | now |", "|---|---|---|",
  ($run.order[] | "| \(.) | \($run.from[.] | cell) | \($now[.] // "?" | cell) |"), "",
  "| time | phase | step | node | status |", "|---|---|---|---|---|",
  (.[] | select(.status != "started" and .status != "progress")
   | "| \(.time) | \(.phase) | \(.step) | \(.node_id // "") | \(.status) |"), "",
  (map(select(.status == "failed")) | if . == [] then empty else
    "## Failures", "", (.[] | "- \(.time) \(.step) \(.node_id // ""): \(.detail | cell)") end)
