# Prints what the step `check` says of a copy. Input: what `cx-health run-checks --once` prints. service-step has the arguments.
def checks: .services[].checks[] | select(.kind != "certificate" and .kind != "job");
def sentences: if . == [] then null else join("; ") end;
def is_of_unit: .name == "unit" or (.name | contains("."));

# A warning keeps no copy from serving, except that of a unit: then the unit starts or stops.
[checks | select(.starting or (.status != "ok" and (.status != "warning" or is_of_unit)))] as $faults
| first(($faults | map("\(.name): \(.message)") | sentences | values), ($primary_problem | select(. != "")), null) as $problem
# Checks count from when the copy was back in service; the daemon remembers those that failed between two calls.
| (if $crashed != "" then "\($crashed) has ended, and systemd has restarted it"
   elif $resumed == "" then null
   else $problem // ([checks | select(.last_failure.at > $resumed) | "\(.name) failed at \(.last_failure.at): \(.last_failure.message)"] | sentences)
   end) as $incident
| {well: ($problem == null), $problem, $incident, $primary, critical: any($faults[]; .status == "critical")}
| if $is_going_down then . + {well: false, problem: "the host is shutting down", incident: null} else . end
