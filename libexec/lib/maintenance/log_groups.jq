# Groups the lines of logs that say the same. For libexec/tasks/review_error_logs.
def plain: tostring | .[:300] | gsub("[0-9a-fA-F]{12,}"; "#") | gsub("node-[0-9]+"; "node-N") | gsub("[0-9]+(\\.[0-9]+)*"; "N");
# Times with and without milliseconds must have the same form to be compared as text.
def moment: sub("Z$"; "") | if test("\\.") then . else . + ".000" end;
($since | moment) as $from | ($until | moment) as $to
| reduce (inputs | (fromjson? | objects | select(.time | type == "string"))
    | select(.level == "error" or .level == "warn")
    | (.time | moment) as $at | select($at > $from and $at <= $to)) as $line
    ({groups: {}, dropped: 0};
     "\($line.program)/\($line.event)/\($line.code // "")/\($line.message // "" | plain)" as $key
     | if .groups[$key] then .groups[$key] |= (.count += 1 | .last = ([.last, $line.time] | max))
       elif (.groups | length) >= $max then .dropped += 1
       else .groups[$key] = {level: $line.level, program: $line.program, event: $line.event, code: $line.code,
           message: ($line.message // "" | tostring | .[:200]), count: 1, first: $line.time, last: $line.time,
           new: ($known[0] | has($key) | not)} end)
