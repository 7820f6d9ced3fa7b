maintenance:
  daily: [rotate_logs, cleanup_temp_files, verify_backups]
  weekly: [compact_database, analyze_performance_trends, review_error_logs]
  monthly: [certificate_rotation_check, security_audit, capacity_planning_review]
  quarterly: [disaster_recovery_drill, upgrade_planning, architecture_review]
  schedule: {time: "04:30", weekday: tuesday, day: 3}
  logs: {max_age: 9d, max_megabytes: 50, keep: 4}
  leftovers: {temp_age: 2d, old_data_age: 20d}
  certificates: {before_expiry: 25d, renew: false}
  goals: {rpo: 2h, rto: 45m}
  report_retention: 100d
