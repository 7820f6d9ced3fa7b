# Decides which host goes next, what it waits for, and what is refused. Pure; test/bats/turn.bats has the table. The input is
# a list of objects, which together have:
#
#   question    plan     may the run begin?            own      has `node` answered?
#               turn     may `node` go out?            ready    may it go back into service?
#               settled  is all as it should be?       hosts    none; only the order and the incidents are wanted
#   node        whose turn it is; "": the next one's
#   parts, service, to, canary, order, phase, journal     of the run
#   is_single   the run has only this turn, which takes all copies of the host
#   mark        if not empty: of the copies that are out, only those whose `drained_by` has this word are the run's
#   by_person   no timer or job has begun the run
#   hosts       their answers: {node_id, services: [{service, state, problem, critical, primary, incident}]}, or {node_id, problem}
#   published   the same from their nodes (published_hosts.jq)
#   members     for patching, which can't ask the hosts: the nodes that must be active, and whose copies must serve
#   problems, busy     of the cluster (list_problems in core/cluster.bash)
#   checks, others     the present checks of the changed hosts, and of the other services of `node`
#   memory, now        `memory` of the last decision, and the time in seconds
#
# The output is at the end.

def failed_after_seconds: 60;

# ---- the journal

def is_change: .step | IN("upgrade_canary", "perform_upgrade", "perform_restart", "perform_command", "install");

# The last record of each step of a host, unless it was undone.
def steps_of($node):
    reduce (.journal[]? | select(.node_id == $node)) as $record ({};
        if $record.status == "undone" then del(.[$record.phase]) else .[$record.phase][$record.step] = $record end)
    | [.[][]];

def progress_of($node):
    [.journal[]? | select(.node_id == $node)] as $records
    | steps_of($node) as $steps
    | {is_touched: any($records[]; is_change),
       is_changed: any($steps[]; is_change and .status == "ok"),
       is_back: any($steps[]; .step == "restore_traffic" and .status == "ok"),
       is_finished: any($steps[]; .step == "node"),
       has_begun: (any($steps[]; .step == "drain_traffic") and any($records[]; .step == "drain_traffic" and .status == "progress")),
       has_rebooted: any($steps[]; .detail.rebooted?),
       drained: [$records[] | select(.step == "drain_traffic" and .status == "progress") | .detail.services[]?]};

# ---- copies and hosts

def is_out: .state != null and .state != "active";
def serves: .state == "active" and .problem == null;
def is_left_out: is_out and (.is_ours | not); # a person has drained it
def has_failed: .critical and .critical_seconds >= failed_after_seconds;

# How long a copy has been critical is known from its host's checker, or from our own looks.
def add_age($in; $published):
    .critical = (.state != null and .problem != null and .critical)
    | .critical_seconds = ([$published.critical_seconds, $in.now - ($in.memory.critical_at[.id] // $in.now)] | max);

# A host that does not answer has the copies that its node names. If that is silent too, `services` stays null.
def complete_host($in):
    .node_id as $node | .problem as $problem
    | (first($in.published[]? | select(.node_id == $node)) // {}) as $published
    | ($in | progress_of($node)) as $progress
    | . + $progress + {names: $published.names}
    | if .services == null and .names then .services = [{service: .names[], problem: $problem, text}] else . end
    | if .services == null then . else .services |= map(
          .service as $service
          | . + {node_id: $node, id: "\($node)/\($service)"}
          | .is_ours = (if ($in.mark // "") != "" and is_out and has("drained_by") then .drained_by == $in.mark
                        else $in.is_single or ($service | IN($in.service, $progress.drained[])) end)
          | add_age($in; first($published.services[]? | select(.service == $service)) // {})) end;

def host($node): first(.hosts[] | select(.node_id == $node)) // {};
def copies: .hosts[].services[]?;
def own_copies: host(.node).services[]? | select(is_left_out | not);

# ---- the order

# No other copy may go before one that is out or down is back, so those go first. Primaries go as late as that allows.
def sort_order:
    . as $in | .order | to_entries
    | sort_by(.key as $place | .value as $node | $in | host($node)
        | [(.has_begun and (.is_finished | not) | not), all(.services[]?; is_out | not), all(.services[]?; serves),
           any(.services[]?; .primary), $place])
    | map(.value);

def next_host: . as $in | first((.order[] | . as $node | select($in | progress_of($node).is_finished | not)), "");

# ---- what is waited for

def problem_of_host: {check: "host", node_id, status: "unknown", message: .problem, text};
def problem_of_copy($parts):
    {check: .service, node_id, status: (if .state then "critical" else "unknown" end), text,
     message: ((if $parts == "host" then "\(.service): " else "" end) + (.problem // "is \(.state)"))};

# A failed copy serves nobody, so it need not wait for other failed copies. But it does not become a second copy that is out.
def passed_over:
    select(.question == "turn" and .by_person)
    | (own_copies | select(has_failed or (.critical and is_out))) as $own
    | copies | select(.service == $own.service and has_failed and ((is_out | not) or ($own | is_out)));

# Copies that an earlier turn has passed over may stay down until their own turn.
def excused:
    [.journal[]? | select(.step == "failed_copies") | .detail.copies[]?] as $noted
    | ($noted - [.hosts[] | select(.is_changed).services[]?.id]) + [passed_over.id];

# The other copies of each service that goes out must serve, and so must the copies that the run has changed.
def missing_copies:
    . as $in
    | (if .question == "turn" then [own_copies.service] elif .parts == "service" then [.service] else [] end) as $needed
    | (if .question == "turn" then [passed_over.id] else excused end) as $excused
    | .hosts[]
    | select($in.question != "turn" or .node_id != $in.node or (.node_id | IN($in.members[]?)))
    | .is_changed as $is_changed
    | if .services == null then select($is_changed or $needed != []) | problem_of_host
      else .services[]
          | select((.service | IN($needed[])) or ($is_changed and (is_left_out | not)))
          | select(serves or (.id | IN($excused[])) | not)
          | problem_of_copy($in.parts) end;

def missing_answer: host(.node) | select(.problem) | problem_of_host;

def missing_members:
    .members[]? as $node | host($node) | select(.state != "active")
    | {check: "node_reachable", node_id: $node, text: "\($node) \(if .state then "is \(.state)" else "does not answer" end)"};

# What a node publishes about a copy is old while that copy has its turn.
def cluster_problems:
    excused as $excused | (if .question == "settled" then "" else .node end) as $out
    | .problems[]? | "\(.node_id)/\(.check)" as $id
    | select((.node_id == $out and (.check | contains("."))) or any($excused[]; . as $copy | $id | startswith($copy + ".")) | not);

# A check is worse when its status is graver than in the host's first baseline, or it has a new part. That stops neither
# a rollback nor the second turn of that host, which may repair it.
def worse_checks:
    def rank: {ok: 0, warning: 1, unknown: 1, critical: 2}[.status];
    ([.journal[]? | select(.step == "baseline") | {key: .node_id, value: .detail.checks}] | reverse | from_entries) as $baseline
    | (if .question == "turn" then .node else "" end) as $except
    | select(.phase != "rollback") | (.checks[]?, .others[]?) | select(.node_id != $except)
    | if .name == null then {check: "health", node_id, status: "unknown", message}
      else ($baseline[.node_id][.name] // empty) as $before
          | select(.latent_parts == null or .parts - .latent_parts - $before.parts != []) # a unit that is not enabled still works
          | select(rank > ($before | rank) or (.parts // []) - $before.parts != [])
          | {check: .name, node_id, status, message: "worse since its change: \(.message)"} end;

def wait_for:
    if .question == "own" then missing_answer
    elif .question == "ready" then cluster_problems, worse_checks
    elif .question == "settled" then cluster_problems, worse_checks, missing_copies
    elif .question == "turn" then missing_members, cluster_problems, worse_checks, missing_copies, missing_answer
    else empty end;

# ---- incidents of changed hosts

# A host knows the incidents only of copies that were drained. For the others, a failed check after the turn counts. A node can't
# tell who has restarted it, so only restarts between our own looks count: while a run is interrupted, people restart what they must.
def incidents($in):
    .is_back as $is_back
    | (select(.started_at and .started_at != ($in.memory.started_at[.node_id] // .started_at)) | "it has started again, at \(.started_at)"),
      (.services[]? | (if .is_ours then .incident elif $is_back and .state == "active" then .problem else null end | values) as $text
       | if $in.parts == "host" then "\(.service): \($text)" else $text end);

def broken:
    . as $in | .hosts[]
    | select(.is_changed and (.node_id | IN($in.order[])) and ($in.question != "turn" or .node_id != $in.node))
    | [incidents($in)] as $texts | select($texts != [])
    | {node_id, text: "\(.node_id), since its change: \($texts | join("; "))"};

def remember:
    .now as $now
    | {started_at: (([.hosts[] | select(.is_changed and .started_at) | {key: .node_id, value: .started_at}] | from_entries) + .memory.started_at),
       critical_at: (reduce copies as $copy (.memory.critical_at // {};
           .[$copy.id] = (if $copy.critical then $now - $copy.critical_seconds else null end)))};

# ---- before the run

def drop_hosts_without_service:
    .service as $service
    | .hosts |= map(select(.services[0].state == null and (.services[0].exit == 66 or (.names and all(.names[]; . != $service))) | not))
    | .order -= .order - [.hosts[].node_id];

def refusal($code; $message; $hint): {code: $code, message: $message, hint: $hint};

def service_refusals:
    . as $in | [.order[] as $node | host($node).services[]?] as $sorted
    | (copies | select(.state == null)
       | refusal("unavailable"; "\(.node_id) may have \(.service), but does not say how it is: \(.problem)";
                 "nothing was changed; --without \(.node_id) leaves this host out")),
      (select(.hosts == []) | refusal("not_found"; "no host has the service \(.service)"; "caxton health services --all lists the services")),
      (copies | select(.primary and .node_id == $in.canary and ($sorted | length > 1))
       | refusal("invalid"; "\(.node_id) has the primary, which goes last"; "choose another canary")),
      (select(.to != "" and any($sorted[:-1][]; .primary and .problem))
       | refusal("unavailable"; "the primary is not healthy, and must not be upgraded first"; "caxton health services \(.service) --all"));

# A copy that a person has drained stays out, so no other copy of that service may go.
def host_refusals:
    .order as $order | (copies | select(is_left_out)) as $out
    | copies | select(.service == $out.service and (is_out | not) and (.node_id | IN($order[])))
    | refusal("unavailable"; "\(.service) is out of service on \($out.node_id), so its instance on \(.node_id) may not go";
              "nothing was changed; run `caxton service resume \(.service)` on \($out.node_id), or leave that host out with --without \($out.node_id)");

def remarks:
    .order as $order | [copies] | group_by(.service)[] | length as $count | .[] | select(.node_id | IN($order[]))
    | (select($count == 1) | "only one host has \(.service): nobody serves while that instance is out"),
      (select(is_left_out) | "\(.service) is out of service on \(.node_id), and stays so"),
      (select(is_out and .is_ours) | "the instance on \(.node_id) is out of service; its turn puts it back");

# ---- the copies of `node`

# After a failure, healthy copies stay out with an unhealthy one, so that a proxy gets no traffic for a backend that is down. That
# helps only if a command takes them out, another copy serves, and the change has begun.
def may_be_put_back($in):
    .service as $service
    | .problem or .has_drain == false or all($in | own_copies; .problem == null) or ($in | host(.node).is_touched | not)
      or (any($in | if .is_single then .published[]? | select(.node_id != $in.node).services[]? else copies end; .service == $service and serves) | not);

def own:
    . as $in | host(.node) as $host | [own_copies] as $copies
    | {has_answered: ($host != {} and $host.problem == null),
       has_rebooted: ($host.has_rebooted == true),
       is_drained: all($copies[]; .state == "drained"),
       takes_mark: any($copies[]; has("drained_by")),
       has_primary: any($copies[]; .primary),
       may_serve: all($copies[]; .state == null or serves),
       problem: ([$copies[] | select(.problem) | "\(.service): \(.problem)"] | join("; ")),
       ready_seconds: ([$copies[].ready_within_seconds | numbers | floor] | [max // 0, 86400] | min),
       to_drain: [$copies[].service],
       need_no_drain: [$copies[] | select($in.by_person and has_failed and (.primary | not)).service],
       needs_repair: ($in.by_person and any($copies[]; has_failed)),
       without_drain: [$copies[] | select(.has_drain == false).service],
       with_drain: [$copies[] | select(.has_drain != false).service],
       out: [$host.services[]? | select(is_out).service],
       to_await: [$copies | sort_by(.ready_within_seconds) | reverse[].service], # the checks of the others may need the slowest
       to_resume: [$copies[] | select(.is_ours).service],
       to_put_back: [$copies[] | select(may_be_put_back($in)).service]};

# decide_turn (look.bash) gives what it knows of the run as arguments: the journal as `lines`, and the `last` decision.
def arguments:
    $ARGS.named + {order: $ARGS.positional, now: now}
    | . + {journal: [(.lines // "") / "\n" | .[] | fromjson?], by_person: (.job == ""), memory: .last[0].memory};

arguments + add
| . as $in | .hosts = [(.hosts // .published)[] | complete_host($in)]
| if .question == "plan" and .parts == "service" then drop_hosts_without_service else . end
| .order = sort_order
| if .node == "" then .node = next_host else . end
| .node as $node
| [wait_for] as $wait_for
| first((select(.question == "plan") | if .parts == "service" then service_refusals else host_refusals end), null) as $refuse
| {next: (if $wait_for == [] and $refuse == null then .node else null end),
   wait_for: $wait_for,
   refuse: $refuse,
   order,
   broken: [broken],
   passes_over: [passed_over | select(.node_id != $node).id],
   remarks: [select(.question == "plan") | remarks],
   own: own,
   copies: [copies],
   busy: (.busy // []),
   memory: remember}
