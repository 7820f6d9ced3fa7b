# Says what the earlier turns of patching mean for the host $own. Input: what `cx-runs list --kind patch` prints.
# $run_id: a run that does not stop us. $names: all nodes. $opens, $due: when the window has opened, and our updates were found.
def seconds: .[:19] + "Z" | fromdate;
def quiet_seconds: 180; # after which the other hosts probably have no updates
def stop($kind; $reason): {stopped_by: $kind, reason: $reason};

# Only the newest turn counts.
def judge($run):
    if .complete != true then stop("no_majority"; "no majority of the nodes answers")
    elif $run == null or $run.id == $run_id then stop(""; "")
    elif $run.status == "running" then stop("running"; "\($run.node_id) has its turn")
    elif $run.status == "lost" then stop("lost"; "\($run.node_id) has not finished its turn: caxton runs show \($run.id)")
    elif $run.status != "ok" then stop("failed"; "patching has failed on \($run.node_id): caxton runs show \($run.id)")
    elif ($run.started_at | seconds) >= now - 1 then stop("clock"; "the clock is behind the start of \($run.id)")
    else stop(""; "") end;

# We can't see whether the other hosts have updates, so they get time. Each has one turn in a window.
def others_went_first:
    [.runs[] | select(.ended_at) | .ended = (.ended_at | seconds) | select(.ended >= $opens)]
    | $names - [$own, .[].node_id] == [] or now - ([$due, .[].ended] | max) > quiet_seconds;

judge(.runs[0])
+ {id: (.runs[0].id // "-"),
   node_id: (.runs[0].node_id // ""),
   ahead_seconds: (.runs[0] | if . then (.started_at | seconds) - now | ceil else 0 end),
   others_went_first: others_went_first}
