# Merges what `on-node --service` has got from `caxton service log`. For libexec/service-step.
[.nodes[] | .node_id as $node | .stdout | fromjson? | range(.log | length) as $at
 | {time: .log_times[$at], node_id: $node, at: $at, line: (.log[$at] | sub("^\\S+ [0-9]{2} [0-9:]{8} "; ""))}] as $lines
| {changed: false, service: $service, lines: ($lines | sort_by(.time, .node_id, .at) | map(del(.at))), failed}
