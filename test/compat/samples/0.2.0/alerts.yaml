# The keys and subjects that 0.2.0 added. Nothing is ever sent with this file.
alerts:
  heartbeat: {url: "https://beat.invalid/cx", every: 2m}
  critical:
    - {name: service, condition: service_critical, action: page_oncall}
    - {name: store, condition: store_reachable, action: page_oncall}
    - {name: unwritable, condition: disk_failures > 0, action: page_oncall}
    - {name: undelivered, condition: alert_delivery, action: page_oncall}
  warning:
    - {name: unwell, condition: service_warning, action: send_alert}
    - {name: unsaved, condition: service_backup, action: send_alert}
    - {name: one_disk, condition: store_standby, action: send_alert}
    - {name: authority, condition: ca_expiry < 100d, action: send_alert}
    - {name: old_backup, condition: backup_age > 30h, action: send_alert}
    - {name: files, condition: configuration, action: send_alert}
    - {name: no_watcher, condition: watcher, action: send_alert}
    - {name: exposed, condition: agent_isolation, action: send_alert}
