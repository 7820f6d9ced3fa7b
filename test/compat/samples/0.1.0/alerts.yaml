# Every key, type of action and subject of 0.1.0. Nothing is ever sent with this file.
alerts:
  critical:
    - {name: split, condition: partition_detected, action: page_oncall, description: two parts, runbook: network-partition, repeat: 2h}
    - {name: gone, condition: node_unreachable > 90s, action: mail}
    - {name: errors, condition: error_rate > 7%, for: 1m, action: hook}
  warning:
    - {name: cpu, condition: cpu_usage > 71%, duration: 6m, action: send_alert}
    - {name: memory, condition: memory_usage > 72%, action: hook_by_file}
    - {name: disk, condition: disk_usage > 73%, action: manager}
    - {name: certificate, condition: cert_expiry < 20d, action: program}
  info:
    - {name: agents, condition: agent_count > 500, action: quiet}
    - {name: slow, condition: message_processing_time > 2s, action: quiet}
  actions:
    page_oncall: {type: pagerduty, routing_key_file: /etc/caxton/pagerduty.key, url: "https://pager.invalid/v2", timeout: 7s, retries: 2}
    send_alert: {type: slack, url_file: /etc/caxton/slack.url, channel: ops, send_resolved: false}
    mail: {type: smtp, server: "mail.invalid:587", from: cx@example.org, to: [ops@example.org], tls: tls, username: cx,
      password_file: /etc/caxton/smtp.password, timeout: 12s}
    hook: {type: webhook, url: "https://hook.invalid/cx", token_file: /etc/caxton/hook.token}
    hook_by_file: {type: webhook, url_file: /etc/caxton/hook.url}
    manager: {type: alertmanager, url: "https://manager.invalid", token_file: /etc/caxton/manager.token}
    program: {type: exec, command: [/bin/true, one]}
    quiet: {type: log}
    # Not used, and with a name like that of another.
    page_on_call: {type: log}
