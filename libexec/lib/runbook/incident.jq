# The record of an incident, from the journal of its run. For libexec/lib/runbook.bash.
[.[] | select(.status != "started" and .status != "resumed" and .phase != "run")] as $steps
| {incident_id: $run[0].run_id, runbook: $runbook, cluster: $cluster, node_id: (if $node == "" then null else $node end),
   outcome: $outcome, text: $text, started_at: $run[0].started_at, written_at: $now, by: $run[0].by,
   symptoms: $wrong, cause: (if $cause == "" then null else $cause end), explanation: $explained,
   changes: [$steps[] | select(.phase == "mitigate" and (.status == "ok" or .status == "failed"))
       | {time, step, node_id, status, text: ($texts[.step] // .step), detail}],
   messages: {lost: ($verdict.lost // (if $verdict == null then null else $verdict.lost end)),
       text: ($verdict.text // "not compared"), before: $before, after: $after},
   unresolved: $unresolved, follow_up: $follow_up,
   timeline: [$steps[] | {time, phase, step, node_id, status}],
   evidence: [$steps[] | select(.phase == "detect" or .phase == "diagnose" or .phase == "recover")
       | {phase, step, node_id, detail}],
   run: $run_dir}
