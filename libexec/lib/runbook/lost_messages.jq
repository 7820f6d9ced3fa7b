# How many messages were lost between the counts $before and $after. For libexec/lib/runbook.bash.
($before.nodes | keys) as $seen
| ([$after.nodes | to_entries[] | {key, lost: ([.value.lost, 0] | max),
      gone: ([(($before.nodes[.key].accepted_total // 0) - .value.accepted_total), 0] | max)}]) as $rows
| ($seen - ($after.nodes | keys) + $after.unknown | unique) as $dark
| ([$before.unknown[] | select(. as $n | $after.nodes | has($n))]) as $new
| ([$rows[] | .lost + .gone] | add // 0) as $lost
| {lost: (if $dark != [] and $lost == 0 then null else $lost end),
   nodes: [$rows[] | select(.lost + .gone > 0) | {node_id: .key, lost: (.lost + .gone)}],
   unknown: $dark, before_unknown: $new,
   text: ((if $lost > 0 then "\($lost) acknowledged messages are lost: \([$rows[] | select(.lost + .gone > 0) | "\(.key) \(.lost + .gone)"] | join(", "))"
           elif $dark != [] then "it is unknown whether messages are lost: \($dark | join(", ")) cannot be read"
           else "no acknowledged message is lost" end)
          + (if $dark != [] and $lost > 0 then "; \($dark | join(", ")) cannot be read" else "" end)
          + (if $new != [] then "; the earlier messages of \($new | join(", ")) could not be counted" else "" end))}
