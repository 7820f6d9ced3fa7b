# The findings in what forecast.jq has computed. For libexec/tasks/capacity_planning_review.
(select(.disk_full_in_days != null and .disk_full_in_days < 90)
    | {severity: (if .disk_full_in_days < 30 then "critical" else "warning" end), subject: "disk",
       message: "will be full on \(.disk_full_on), in \(.disk_full_in_days) days, if it grows as before"}),
(select(.agents_full_in_days != null and .agents_full_in_days < 90)
    | {severity: "warning", subject: "agents",
        message: "the node will reach its limit (max_agents) in \(.agents_full_in_days) days, if their number grows as before"}),
(select(.queued_per_day != null and .queued_per_day > 100)
    | {severity: "warning", subject: "queue", message: "grows by \(.queued_per_day | round) messages a day"}),
(select(.disk_bytes_per_day == null)
    | {severity: "info", subject: "forecast", message: "there are samples of less than a day: caxton maintenance schedule makes a timer that takes them"})
