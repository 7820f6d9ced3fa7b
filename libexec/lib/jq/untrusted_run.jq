# Prints the first reason why a run that anybody may have written is more than data; nothing when there is none. Whoever
# continues a run signs it anew, so all that a script ever reads from a run must be checked here.
# $parameters, $journal: the text of its files. $procedure, $id: what was asked for. $id_form: the pattern of a name.
def matches($form): type == "string" and test("\\A(\($form))\\z");
def is_id: matches($id_form);
def is_ids: type == "array" and all(.[]; is_id);
def is_version: matches("[A-Za-z0-9][A-Za-z0-9.+~:_/-]{0,127}") and (contains("..") | not);
def is_known_step: matches("verify_(cluster_health|cluster_consistency|version_compatibility)|backup_critical_state|run_integration_tests"
    + "|update_documentation|select_canary_node|drain_canary_traffic|(upgrade|validate)_canary|monitor_canary_[0-9a-z]+");
def is_node_step: matches("(drain|restore)_traffic|checkpoint_state|perform_upgrade|health_check");
def is_phase: (.name | matches("(pre|post)_upgrade_validation|canary_deployment|rolling_upgrade"))
    and all(.steps[]; if type == "object" then all(.foreach_node // [] | .[]; is_node_step) else is_known_step end);

def is_good_parameter($key):
    if $key == "run_id" then . == $id
    elif $key == "procedure" then . == $procedure
    elif $key | IN("service", "canary") then is_id
    elif $key | IN("order", "copies", "prepares", "migrates") then is_ids
    elif $key | IN("nodes", "without") then matches("|\($id_form)(,\($id_form))*")
    elif $key | IN("to", "asked") then is_version
    elif $key == "from" then type == "object" and all(to_entries[]; (.key | is_id) and (.value | . == "" or is_version))
    elif $key | IN("started_at", "by") then matches("[^[:cntrl:]]{0,200}")
    elif $key | test("\\A[a-z]+_(duration|delay|deadline|timeout)\\z") then matches("[0-9]{1,9}(ms|s|m|h|d|)")
    elif $key == "batch_size" then matches("[1-9][0-9]{0,3}")
    elif $key == "known" then . == []
    elif $key == "phases" then type == "array" and all(.[]; is_phase)
    elif $key == "backup_command" then IN("auto", "none")
    else $key | IN("upgrade_command", "restart_command") end; # a run for a service never runs these two

def is_good_detail:
    all(to_entries[]; .key as $key | .value
        | if $key == "watched_ms" then tojson | matches("[0-9]{1,15}")
          elif $key | IN("canary", "host") then is_id
          elif $key == "nodes" then is_ids
          elif $key == "version" then . == "" or is_version
          else true end);

def is_good_record:
    all(.phase, .step, .status, .node_id // "none"; is_id)
    and (.detail | if type == "string" then (test("\\A\\s*[{\\[]") | not) and (contains("watched_ms") | not)
                   elif type == "object" then is_good_detail else true end);

($parameters | fromjson) as $run
| first(
    (select(($procedure | IN("rolling-upgrade", "rolling-restart") | not) or ($run.service // "") == "") | "it has commands"),
    (("run_id", "procedure", "order") | select($run[.] == null) | "its parameter \(.) is missing"),
    ($run | to_entries[] | .key as $key | select(.value | is_good_parameter($key) | not)
     | if $key == "backup_command" then "it has a backup command" else "its parameter \($key | tojson) is no plain data" end),
    ($journal | split("\n") | to_entries[] | select(.value | (fromjson? // null) | . != null and (is_good_record | not))
     | "line \(.key + 1) of its journal is no plain data"))
