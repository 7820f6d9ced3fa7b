# The report of a task, from what it has printed. For libexec/maintenance.
(fromjson? // null) as $document
| ({task: $task, period: $period, run_id: $run, node_id: $node, cluster: $cluster, started_at: $started,
    finished_at: $finished}
   + if $message == "" and ($document.ok? | type) == "boolean" then $document
     else ("could not be done: \($message)" | if $message == "" then . + "no document" else . end) as $words
        | {ok: false, changed: false, summary: $words, findings: [], facts: {},
           error: {message: $words, exit: ([$exit, 1] | max)}} end)
| ., ({ok, changed, summary,
       findings: (.findings | group_by(.severity) | map({key: .[0].severity, value: length}) | from_entries)})
