# The keys that 0.4.0 added. Nothing is ever sent with this file.
alerts:
  disabled: [high_cpu_usage]
  dashboard_url: https://cx.invalid/
  actions:
    page_oncall:
      type: webhook
      url: https://chat.invalid/hook
      secret_file: /etc/caxton/chat-token
      body: {token: "{{secret}}", text: "{{message}}", priority: 5}
      not_urgent: {priority: 2}
