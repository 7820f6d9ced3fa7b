# Prints the commands and parameters of a run.json for people, each as an object of its own.
if .command_base64 then .command = (.command_base64 | @base64d | split("\u0000") | if last == "" then .[:-1] else . end) else . end
| del(.run_id, .procedure, .started_at) | to_entries[] | select(.value != "") | {(.key): .value}
