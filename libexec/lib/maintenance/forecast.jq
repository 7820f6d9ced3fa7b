# How fast each figure grows, and when it reaches its limit. For libexec/tasks/capacity_planning_review.
def slope(f): map(select(f != null) | [.at, f]) | . as $points | length as $n
    | if $n < 3 or (.[-1][0] - .[0][0]) < 86400 then null
      else (map(.[0]) | add / $n) as $x | (map(.[1]) | add / $n) as $y
        | (map((.[0] - $x) * (.[1] - $y)) | add) / (map((.[0] - $x) * (.[0] - $x)) | add) * 86400 end;
. as $all | {samples: length, from: first.time, to: last.time,
 disk_used_bytes: last.disk_used_bytes, disk_total_bytes: last.disk_total_bytes,
 disk_bytes_per_day: slope(.disk_used_bytes), data_bytes_per_day: slope(.data_bytes),
 queued_per_day: slope(.queued), agents_per_day: slope(.agents), agents: last.agents, max_agents: last.max_agents}
| .disk_full_in_days = (if (.disk_bytes_per_day // 0) > 0
    then ([(.disk_total_bytes * $full / 100 - .disk_used_bytes) / .disk_bytes_per_day, 0] | max
        | if . > 36500 then null else (. * 10 | round / 10) end) else null end)
| .disk_full_on = (if .disk_full_in_days then (now + .disk_full_in_days * 86400 | todate | .[:10]) else null end)
| .agents_full_in_days = (if (.agents_per_day // 0) > 0
    then ([(.max_agents - .agents) / .agents_per_day, 0] | max | if . > 36500 then null else (. * 10 | round / 10) end) else null end)
