# The regular work, by how often it is done: `scripts/maintenance daily` does what `daily` lists. A copy of
# this file in /etc/caxton/policies overrides it; `caxton config policy maintenance` shows what is in force. A list
# that it leaves out stays as it is here, and [] has no task. With their defaults, beside the four lists:
#   schedule: {time: 04:00, weekday: sunday, day: 1}    # when scripts/schedule lets timers go off
#   logs: {max_age: 1d, max_megabytes: 64, keep: 14}    # rotated when so old or large; so many are kept
#   leftovers: {temp_age: 1d, old_data_age: 30d}        # removed when older: temporary files, DIR.old-…
#   certificates: {before_expiry: 30d, renew: true}     # due when so near their end; renewed then
#   goals: {rpo: 2h, rto: 1h}                           # what the drill is measured by
#   report_retention: 400d
# Off unless you add it (/usr/share/doc/cx/doc/patching.md): a window in which the hosts install updates, one at a time.
#   patching: {days: [sunday], time: 03:00, duration: 3h, reboot: when_needed, watch: 2m}
# It also takes origins: [security], exclude: [PACKAGE], and the commands before and after.
maintenance:
  daily:
    - rotate_logs
    - cleanup_temp_files
    - verify_backups

  weekly:
    - compact_database
    - analyze_performance_trends
    - review_error_logs

  monthly:
    - certificate_rotation_check
    - security_audit
    - capacity_planning_review

  quarterly:
    - disaster_recovery_drill
    - upgrade_planning
    - architecture_review
