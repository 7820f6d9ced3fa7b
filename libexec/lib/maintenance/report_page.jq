# The report of a task, in Markdown. For libexec/lib/maintenance/report.bash.
def cell: if type == "string" then . elif . == null then "" else tojson end | gsub("[|\n]"; " ");
def table: (.[0] | keys_unsorted) as $keys
    | "| \($keys | join(" | ")) |", "|\($keys | map("---") | join("|"))|",
      (.[] as $row | "| \($keys | map($row[.] | cell) | join(" | ")) |");
"# \(.task | gsub("_"; " ")): \(if .ok then "ok" else "NOT OK" end)", "",
"\(.summary)", "",
"Node \(.node_id) of \(.cluster), \(.period), \(.started_at) to \(.finished_at), run `\(.run_id)`.", "",
(if .findings == [] then "Nothing was found."
 else "## Findings", "",
     (.findings | table) end), "",
(.facts | to_entries[]
 | "## \(.key | gsub("_"; " "))", "",
   (if (.value | type) == "array" and (.value | length) > 0 and (.value | all(type == "object"))
    then (.value | table)
    elif (.value | type) == "array" then (.value[] | "- \(cell)")
    elif (.value | type) == "object" then (.value | to_entries[] | "- \(.key): \(.value | cell)")
    else (.value | cell) end), "")
