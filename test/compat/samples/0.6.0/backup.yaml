# The values that 0.6.0 added. Nothing is ever run with this file.
backup:
  destinations: [{type: local, path: /mnt/far}]
  schedule:
    incremental_backup: {frequency: 5m}
