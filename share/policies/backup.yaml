# What is backed up, when, where to, and for how long. A copy of this file in /etc/caxton/policies
# overrides it; `caxton config policy backup` shows what is in force. In the installed file, the storage
# counts only if you have made that directory: cx chooses no place for your data.
# frequency: hourly, daily, weekly (with day: sunday) or monthly (with day: 1); for incremental_backup also
# 5m, 10m, 15m or 30m; never ends that kind.
# Storage of type sftp takes host, port, user, path, host_key and credentials_file.
# type s3 takes bucket, region, endpoint, prefix and path_style. Beside schedule, `keep: {last: 3, daily: 7, weekly: 4, monthly: 12, yearly: 5}`
# keeps so many however old they are: the newest ones, and the newest of each of the last days, weeks and months.
backup:
  schedule:
    full_backup:
      frequency: daily
      time: 02:00
      retention: 30d

    incremental_backup:
      frequency: hourly
      retention: 7d

  destinations:
    - type: local
      path: /backup/caxton

  components:
    - agent_registry
    - agent_state
    - message_queues
    - configuration
    - certificates
