# The machines share the CPUs, the memory and the disk of a host that other tests keep busy.
health_checks:
  cluster_health:
    interval: 10s
  node_health:
    disabled: [cpu_usage, memory_usage, memory_pressure, filesystem_forecast]
    ignore_mounts: [/]
  agent_health:
    disabled: [message_processing_time]
