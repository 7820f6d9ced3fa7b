health_checks:
  node_health: {ignore_mounts: ["/media/*"], ignore_units: ["fwupd*"], disabled: [cpu_usage]}
