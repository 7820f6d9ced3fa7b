backup:
  schedule:
    full_backup: {frequency: weekly, day: sunday, time: "03:15", retention: 60d}
    incremental_backup: {frequency: hourly, retention: 3d}
  destinations:
    - {type: local, path: /backup/caxton}
    - {type: s3, bucket: backups, region: eu-west-1, prefix: cx, endpoint: "https://s3.invalid", path_style: true}
  components: [agent_registry, agent_state, message_queues, configuration, certificates]
