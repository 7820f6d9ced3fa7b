# Makes the result of a rehearsal of what its copy has left. Pure.
#
#   $out, $errors   stdout and stderr of the recovery in the copy. Its result is that of result.jq, if it has come so far
#   $stopped        why the rehearsal was ended or not begun, or ""
#   $is_full        the copy has filled its room
#   $outage         why the storage does not answer, or ""
#   $is_own         the server rehearses itself
#   $room, $node, $dry
#
# Two fields are for the caller. may_be_outage: ask the storage, and judge again. refusal: the error of a wrong command line or kit.

def lines: split("\n") | map(select(. != ""));
def documents: lines | map(fromjson? | objects);

def failure($step; $reason): {missing: [{what: "step \($step)", $reason, command: "fix the cause, and rehearse again"}], is_cut_short: true};

# On a busy server, even the copy's own CA may be late. A step's record has no code of its error, so these are the words of lib/http.
def is_late_answer: test(": no answer within [0-9]");

# Only the first steps refuse. They find out whether the storage answers, and whether the room will do.
def read_end:
    ($out | documents) as $records | ($errors | documents | map(.error | objects) | last) as $error
    | first(
        ($records[] | select(.phase == "result") | del(.time, .run_id, .phase, .step, .status, .detail)),
        ($records[] | select(.status == "failed") | (.detail | tostring) as $reason
         | if $reason | is_late_answer then {obstacle: "the step \(.step) got no answer in time: \($reason)"} else failure(.step; $reason) end),
        ($error | values
         | if .code | IN("unavailable", "timeout", "busy", "cant_create") then {obstacle: .message}
           elif .code == "usage" or ($is_own | not) then {refusal: .}
           else failure("look"; .message) end),
        {obstacle: (["the recovery in the copy has ended without a result"] + ($errors | lines)[-1:] | join(": "))});

def needs_storage: .what | test("^(unit|container|port|site|check|package|image|snap|clients) ") | not;

{node_id: (if $node == "" then null else $node end), changed: false, restored: [], missing: [], not_tried: [], accepted: [], notes: [], next: []} + read_end
| any(.missing[], .not_tried[]; needs_storage) as $has_lost_data
| first(($stopped | lines[]), (select($is_full and (.missing != [] or .obstacle or $has_lost_data)) | "the copy has run out of room on the disk"),
        ($outage | lines[]), .obstacle) as $reason
| . + {rehearsal: true, lent_bytes: ($room[0].lent_bytes // 0)}
| if $reason then . + {status: "skipped", verdict: "not tried", $reason, missing: [], not_tried: [], accepted: [], notes: []} | del(.is_cut_short)
  elif $dry and (.is_cut_short | not) then .
  elif .missing == [] then . + {verdict: "came back", may_be_outage: $has_lost_data}
  else . + {verdict: "differs", reason: "these did not come back: \(.missing | map(.what) | unique | join(", "))", may_be_outage: $has_lost_data} end
| if $is_own then .missing[].command |= sub(", make a backup there, and "; ", and ") else . end # it makes that by itself
| del(.obstacle, .is_cut_short, (.node_id | nulls))
