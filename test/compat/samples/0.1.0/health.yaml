health_checks:
  cluster_health:
    interval: 31s
    timeout: 4s
    checks: [cluster_membership, gossip_convergence, partition_detection, version_consistency]
  node_health:
    interval: 11s
    checks:
      - {check: cpu_usage < 81%, critical: < 96%, interval: 20s, timeout: 3s}
      - memory_usage < 91%
      - disk_usage < 86%
      - agent_count < max_agents
      - queue_depth < queue_max
  agent_health:
    interval: 61s
    checks: [agent_responsiveness, message_processing_time, error_rate < 2%]
