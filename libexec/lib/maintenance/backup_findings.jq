# The findings in the status of a destination. For libexec/tasks/verify_backups.
(.findings[] | {severity: (if .is_loss then "critical" else "warning" end), subject: $dest, message: "\(.reason): \(.command)"}),
(.destinations[]
| def tell($what): {severity: "critical", subject: $dest, message: $what};
  def hours: . / 3600 * 10 | round / 10 | "\(.) h";
if .error then tell("cannot be reached: \(.error.message)")
elif .last == null then tell("there is no backup")
elif .last_full == null then tell("there is no full backup")
else (select(.last.age_seconds > $limit)
        | tell("the newest backup is \(.last.age_seconds | hours) old; the schedule allows \($limit | hours)")),
     (select(.last_full.age_seconds > $full)
        | tell("the newest full backup is \(.last_full.age_seconds | hours) old; the schedule allows \($full | hours)")),
     (select((.last.missing_count // 0) > 0)
        | tell("the newest backup is without \(.last.missing_count) files or directories that could not be read: sudo caxton backup create names them")),
     (select(.last.opens_for_all == false)
        | tell("not all present recipients can open the newest backup")) end)
