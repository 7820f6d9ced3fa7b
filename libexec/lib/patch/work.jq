# Says what a turn would do on this host, and what would stay behind. Input: what `cx-health updates` prints.
# $reboot: the key of the policy. $reboot_reason: why a reboot is due, or "".
def is_work: .reason == "unfinished" or (.reason == "stale" and $reboot != "never");
def sentence($separator): map(select(. != "")) | join($separator);

(.updates | (.[:5] | join(" ")) + if length > 5 then " and \(length - 5) more" else "" end) as $updates
| (if $reboot_reason == "" then "" else "a reboot (\($reboot_reason))" end) as $boot
| [.findings[] | select(.reason != "pending")] as $findings
| ([$updates, ($findings[] | select(is_work).text), ($boot | select($reboot != "never"))] | sentence(", ")) as $work
| ([($findings[] | select(is_work | not) | .text + if .command then " (\(.command))" else "" end),
    ($boot | select(. != "" and $reboot == "never") | "left to you: \(.)"),
    (select(.has_lists | not) | "apt has no lists of updates")] | sentence("; ")) as $rest
| {updates, work: $work,
   problem: ([$findings[] | select(.reason == "problem").text] | sentence("; ")),
   text: (if $work != "" then [$work, $rest] | sentence("; ")
          elif $rest != "" then "no turn; \($rest)"
          else "nothing to install, and no reboot is due" end)}
