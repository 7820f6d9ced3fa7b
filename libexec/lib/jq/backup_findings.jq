# The findings in the status of a destination. For libexec/tasks/verify_backups.
.destinations[] | . as $at
| def tell($what): {severity: "critical", subject: $dest, message: $what};
  def hours: . / 3600 * 10 | round / 10 | "\(.) h";
if .error then tell("cannot be reached: \(.error.message)")
elif .last == null then tell("there is no backup")
elif .last_full == null then tell("there is no full backup")
else (if .last.age_seconds > $limit
        then tell("the newest backup is \(.last.age_seconds | hours) old; the schedule allows \($limit | hours)")
        else empty end),
     (if .last_full.age_seconds > $full
        then tell("the newest full backup is \(.last_full.age_seconds | hours) old; the schedule allows \($full | hours)")
        else empty end),
     (if (.last.missing_count // 0) > 0
        then tell("the newest backup is without \(.last.missing_count) files or directories that could not be read: cx-backup create names them")
        else empty end),
     (if .last.opens_for_all == false
        then tell("not all present recipients can open the newest backup")
        else empty end) end
