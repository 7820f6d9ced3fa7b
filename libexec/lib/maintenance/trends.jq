# Compares the samples of this week with those of the week before. For libexec/tasks/analyze_performance_trends.
def mean: if length == 0 then null else add / length end;
def median: sort | if length == 0 then null else .[length / 2 | floor] end;
def figures: . as $all | ((last.at // 0) - (first.at // 0)) as $span
    | {samples: length, from: first.time, to: last.time,
       p50_ms: ([.[].p50_ms | numbers] | median), p99_ms: ([.[].p99_ms | numbers] | median),
       p99_max_ms: ([.[].p99_ms | numbers] | max), queued: ([.[].queued | numbers] | mean),
       queued_max: ([.[].queued | numbers] | max), error_rate_percent: ([.[].error_rate_percent | numbers] | mean),
       cpu_percent: ([.[].cpu_percent | numbers] | mean), memory_percent: ([.[].memory_percent | numbers] | mean),
       rss_bytes: ([.[].rss_bytes | numbers] | mean),
       data_bytes_per_day: (if $span < 3600 then null
           else (($all | last.data_bytes // 0) - ($all | first.data_bytes // 0)) * 86400 / $span end),
       messages_per_day: (if $span < 3600 then null
           else ([($all | last.accepted_total) - ($all | first.accepted_total), 0] | max) * 86400 / $span end)};
# Smaller differences are normal.
{p50_ms: 2, p99_ms: 5, p99_max_ms: 20, queued: 10, queued_max: 100, error_rate_percent: 0.5, cpu_percent: 5,
 memory_percent: 5, rss_bytes: 16777216, data_bytes_per_day: 16777216} as $noise
| (now - $week) as $middle
| (if any(.[]; .at < $middle) then [map(select(.at < $middle)), map(select(.at >= $middle))]
   else [.[: length / 2 | floor], .[length / 2 | floor :]] end) as [$old, $new]
| ($old | figures) as $before | ($new | figures) as $now
| {before: $before, now: $now,
   worse: [$noise | to_entries[] | .key as $key | ($before[$key]) as $a | ($now[$key]) as $b
       | select($a != null and $b != null and $b > $a * 1.2 and $b - $a > .value)
       | {figure: $key, before: $a, now: $b, percent: (if $a > 0 then (($b - $a) / $a * 1000 | round / 10) else null end)}],
   better: [$noise | to_entries[] | .key as $key | ($before[$key]) as $a | ($now[$key]) as $b
       | select($a != null and $b != null and $b < $a * 0.8 and $a - $b > .value) | $key]}
