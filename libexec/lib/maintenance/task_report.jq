# The report of a task, from what it has printed. For libexec/maintenance.
(fromjson? // null) as $document
| ({task: $task, period: $period, run_id: $run, node_id: $node, cluster: $cluster, started_at: $started,
    finished_at: $finished}
   + if $message == "" and ($document.ok? | type) == "boolean" then $document
     else ("could not be done: \($message)" | if $message == "" then . + "no document" else . end) as $words
        | {ok: false, changed: false, summary: $words, findings: [], facts: {},
           error: {message: $words, exit: ([$exit, 1] | max)}} end)
| (.findings | map(select(.severity != "info"))) as $problems
| ., ({ok, changed,
       summary: (.summary + ([("critical", "warning") as $kind | $problems | map(select(.severity == $kind)) | length | select(. > 0)
                              | "; \(.) \($kind | sub("critical"; "critical finding"))\(if . > 1 then "s" else "" end)"] | add // "")),
       problems: $problems[:10],
       findings: (.findings | group_by(.severity) | map({key: .[0].severity, value: length}) | from_entries)})
