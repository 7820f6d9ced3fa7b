# Prints the checks that a run does not wait for, since they failed before it began: critical capacities. With $with_services,
# also the checks of services, and the unknown ones of both kinds.
def fails: .status == "critical" or .blocking;
def is_of_service: .name | contains(".");

[.checks[]
 | select(if $with_services == "" then .capacity and fails else (.capacity or is_of_service) and (fails or .status == "unknown") end)
 | "\(.name)/\(.node_id // "")"]
