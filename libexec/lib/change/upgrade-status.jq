# What `rolling-upgrade --status` prints. Input: the records of the run; $run: [run.json]; $versions: {NODE: VERSION}.
$run[0] as $run
| (map(select(.phase != "run" and .status != "progress")) | last) as $at
| {run_id: $run.run_id, state: $state, interrupted: $interrupted, to: $run.to, started_at: $run.started_at,
   updated_at: (last.time // $run.started_at), by: $run.by, folder: $folder,
   service: ($run.service | if . == "" then null else . end),
   at: (if $at then {phase: $at.phase, step: $at.step, status: $at.status, node_id: $at.node_id} else null end),
   failure: (map(select(.status == "failed" and .phase != "run")) | last
             | if . then {phase, step, node_id, detail} else null end),
   nodes: [$run.order[] as $node | {node_id: $node, from: $run.from[$node], version: $versions[$node]}]}
