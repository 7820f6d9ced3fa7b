---
# A directory on the controller, as `cx-config apply` takes it. Empty: the cluster keeps the settings that it has.
cx_settings: ""
# Where backups go, if that directory has no policies/backup.yaml: directories, or entries of `destinations` in that policy.
cx_backup_destinations: []
