---
# systemd or cron, and where the timers go.
cx_maintenance_kind: systemd
cx_maintenance_output: "{{ '/etc/cron.d' if cx_maintenance_kind == 'cron' else '/etc/systemd/system' }}"
