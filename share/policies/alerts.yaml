# When somebody is notified: an alert fires when its condition has held for its duration (else at once).
# /etc/caxton/policies/alerts.yaml adds to this file; `caxton config policy alerts` shows what is in force.
# An alert there replaces the one of the same name, and `disabled` switches alerts off. `actions` says
# what page_oncall and send_alert do. One of them is enough for all alerts; without either, they write to the log:
#   alerts:
#     actions:
#       page_oncall: {type: pagerduty, routing_key_file: /etc/caxton/pagerduty.key}
#       send_alert: {type: slack, url_file: /etc/caxton/slack.url}
#     disabled: [high_cpu_usage]
# The types are log, exec, webhook, ntfy, slack, pagerduty, alertmanager, smtp; `caxton alerts test NAME`
# tries one. A critical alert is sent again every 4 hours and a warning every 24, or as its `repeat` says; 0s is never.
#
# When a receiver refuses an alert, or can't be reached for 20 seconds, and `retries` more attempts don't
# help:
# - the alert alerts_not_delivered fires;
# - another action sends the alert in its place: the first in this file that works, at last the log;
# - the receiver is tried again every few minutes, and notified of what still fires as soon as it works.
# More alerts are built in: for the host, services, agents, watchers, backups, renewals, timers and files that can't be
# loaded. /usr/share/doc/cx/doc/reference/checks.md lists all alerts, and which of them page. They are replaced and disabled by name, too.
alerts:
  critical:
    - name: cluster_split_brain
      condition: partition_detected
      duration: 1m
      action: page_oncall

    - name: node_down
      condition: node_unreachable > 60s
      action: page_oncall

    - name: high_error_rate
      condition: error_rate > 5%
      duration: 5m
      action: page_oncall

  warning:
    - name: high_cpu_usage
      condition: cpu_usage > 70%
      duration: 5m
      action: send_alert

    - name: disk_space_low
      condition: disk_usage > 80%
      action: send_alert

    - name: certificate_expiring
      condition: cert_expiry < 30d
      action: send_alert
