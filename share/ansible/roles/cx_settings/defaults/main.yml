---
# A directory on the controller, as `cx-config apply` takes it. Empty: the cluster keeps the settings that it has.
cx_settings: ""
# Where backups go, if that directory has no policies/backup.yaml: directories, or entries of `destinations` in that policy.
cx_backup_destinations: []
# Whether every host also saves all files that no package and no other backup brings back. Empty: yes, unless somebody else has set
# the backups up without that.
cx_backup_rest_of_host: ""
# 5m, 10m, 15m, 30m or hourly: how often the hosts make incremental backups. Empty: as the policy says.
cx_backup_every: ""
# Files of the settings, such as services/redis.yaml, that this run replaces or removes although somebody else has changed them: a
# list, or names with commas. cx_end_backups is the earlier name.
cx_overwrite: "{{ cx_end_backups | default([]) }}"
