# Puts a raw line of a daemon's log into words. For `caxton logs`. A line that is no record stays as it is.
def facts:
    [paths(type | . != "object" and . != "array") as $path | getpath($path) | select(. != null and . != "")
     | "\($path | map(strings) | last)=\(if type == "string" and contains(" ") then tojson else . end)"];

def details:
    if (.alert | type) == "object" then .alert | ["\(.name) \(.subject) \(.state): \(.message)"]
    else [.message | strings] + (del(.time, .level, .program, .event, (.message | strings), (.notice | objects | .tags)) | facts)
    end;

. as $line
| ([fromjson? | objects | select([.time, .level, .program, .event] | all(type == "string"))] | first)
| if . then ["\(.time[:19])Z", (.level | select(. != "info") | ascii_upcase), .program, .event] + details | join(" ") else $line end
| explode | map(if . < 32 or (. >= 127 and . < 160) then 32 else . end) | implode # an agent's text must not steer the terminal
