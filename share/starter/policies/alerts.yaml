# Who is notified. This file adds to the installed alerts: `caxton config policy alerts` shows all that are in force.
alerts:
  # page_oncall gets what can't wait, send_alert the rest. One of them is enough; without either, alerts go only to the log.
  # actions:
  #   page_oncall: {type: ntfy, url_file: secrets/example}
  #   send_alert: {type: slack, url_file: secrets/example}
  # An outside service that notifies you when all hosts are down:
  # heartbeat: {url_file: secrets/example}
  # An alert of your own:
  # warning:
  #   - {name: memory_low, condition: memory_usage > 85%, duration: 5m, action: send_alert}
  # Installed alerts that you don't want, such as high_cpu_usage:
  disabled: []
