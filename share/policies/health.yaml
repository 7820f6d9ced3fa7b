# What is healthy: a check's value must meet its condition; one without a condition has a built-in
# one. /etc/caxton/policies/health.yaml adds to this file: a check there replaces the one of the same name,
# and `disabled: [cpu_usage]` in a group switches one off. A file given by --policy stands alone.
# `caxton config policy health` shows what is in force. A check may also be written with a second threshold:
#   - check: cpu_usage < 80%
#     critical: < 95%
# Beyond the thresholds of this file, CPU, memory and agents only warn, and so does the disk up to 95%.
# Beyond a threshold in your own file, a check is critical.
# The host's file systems, units, memory, RAID and clock are checked without being listed (/usr/share/doc/cx/doc/hosts.md).
# node_health switches them off by `disabled`, and leaves single ones out by `ignore_mounts` and `ignore_units`.
health_checks:
  cluster_health:
    interval: 30s
    checks:
      - cluster_membership
      - gossip_convergence
      - partition_detection

  node_health:
    interval: 10s
    checks:
      - cpu_usage < 80%
      - memory_usage < 90%
      - disk_usage < 85%
      - agent_count < max_agents

  agent_health:
    interval: 60s
    checks:
      - agent_responsiveness
      - message_processing_time
      - error_rate < 1%
