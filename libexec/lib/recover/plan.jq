# Decides what `caxton recover` has to do. Pure: the input is what recover/look.bash has seen.
#
#   kit        kit.json
#   hosts      of `cx-backup survey`
#   members    as a living node sees them; none if no node answers
#   answering  the nodes that have answered: {node_id, api_addr}
#   ca_url     where the kit's CA answers, or ""
#   wanted     the name that is asked for, or ""; host_name: that of this host
#   own        {is_node, has_ca, lost}: what an earlier run on this host has done; all false or null without one
#   is_ahead   it is the first step of a move: the wanted node still lives, and the plan is for the time when it has stopped
#
# Output: {error: {code, message, hint}}, or {lost, node_id, ca_node, ca_url, living: [members], others: [lost names],
# unseen: [members without a proof in the storage, if no node answers]}.

def host_of: sub("^https://"; "") | sub(":[0-9]+$"; "");
def among($list): . as $item | any($list[]; . == $item);
def refuse($code; $message; $hint): {error: {code: $code, message: $message, hint: $hint}};
def line($name): "sudo caxton recover --kit FILE --node-id \($name)";

. as $in
| (if .own.is_node or .is_ahead then .wanted else null end) as $self
| [.members[] | select(.status | among(["alive", "suspect", "leaving"])) | select(.node_id != $self)] as $living
| ([$living[].node_id, .answering[].node_id] - [$self] | unique) as $alive
| ([.hosts[].node_id, .members[].node_id, .kit.node_id] | unique) as $known
# A host that was removed on purpose is not offered.
| ([(.hosts[] | select(.revoked != true).node_id), (.members[] | select(.status == "failed").node_id)] - $alive
   | unique) as $lost
# Only the newest list of members counts: an older one has hosts that were removed since.
| ([(.kit | {at: .created_at, members}), (.hosts[] | select(.revoked != true) | {at: .seen_at, members}) | select(.members | length > 0)]
   | if $alive == [] then max_by(.at).members // {} | keys else [] end
   | . - [$in.hosts[] | select(.seen_at).node_id]) as $unseen
# A kit of an earlier release is all that says where the CA was.
| ([.hosts | sort_by(.seen_at) | reverse[] | select(.has_ca and .revoked != true).node_id]
   | if length > 0 then . else [$in.hosts[] | select(.has_ca).node_id] end
   | if length > 0 then . else [$in.kit.node_id] end) as $ca_hosts
| (if .ca_url == "" then null else .ca_url | host_of end) as $ca_address
| ([($living[] | select((.addr // "" | host_of) == $ca_address).node_id),
    ($ca_hosts[] | select(among($alive))),
    (.hosts[] | select($ca_address and .has_ca and (.ca_url // "" | host_of) == $ca_address).node_id),
    ($ca_hosts[] | select($ca_address))] | first | if $in.is_ahead and . == $in.wanted then null else . end) as $ca_node
| (if .wanted != "" then .wanted
   elif .host_name | among($known - $alive) then .host_name
   elif $lost | length == 1 then $lost[0]
   elif $ca_node == null then $ca_hosts[0]
   else null end) as $name
| if $name == null and $lost == [] then
      refuse("exists"; "no node is lost; alive: \($alive | join(", "))";
          "to move a living one here: sudo caxton move --kit FILE. --node-id NAME brings back a node that was removed\($known - $alive | if . == [] then "" else ": " + join(", ") end)")
  elif $name == null then
      refuse("usage"; "several nodes are lost: \($lost | join(", "))"; "name one with --node-id")
  elif $name | among($known) | not then
      refuse("not_found"; "the cluster \(.kit.cluster) has no node \($name)"; "its nodes are \($known | join(", "))")
  elif $name | among($alive) then
      refuse("exists"; "\($name) is alive"; "only a lost host can be recovered; to move a living one here: sudo caxton move --kit FILE --node-id \($name)")
  elif .own.has_ca and any($living[]; .node_id != $name and (.addr // "" | host_of) == $ca_address) then
      refuse("exists"; "another host has taken the CA since this recovery began: it answers at \(.ca_url)"; "empty this host, and begin again")
  elif (.own.has_ca | not) and $ca_node == $name then
      refuse("exists"; "the host of \($name) is alive: its CA answers at \(.ca_url)"; "start its node there; to move it here: sudo caxton move --kit FILE --node-id \($name)")
  elif (.own.has_ca | not) and $ca_node and $alive == [] then
      refuse("unavailable"; "the CA answers at \(.ca_url), but no node does"; "start the node of that host first")
  elif (.own.has_ca | not) and $ca_node == null and ($name | among($ca_hosts) | not) then
      refuse("unavailable"; "the CA is lost, and \($name) did not have it"; "first: \(line($ca_hosts[0]))")
  else
      {lost: (if .own.has_ca then .own.lost elif $ca_node then "host" elif $alive != [] then "ca" else "cluster" end),
       node_id: $name,
       ca_node: (if .own.has_ca then $name else $ca_node // $name end),
       ca_url,
       living: $living,
       unseen: ($unseen - [$name]),
       others: ($lost + $unseen - [$name] | unique)}
  end
