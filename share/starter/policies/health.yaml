# What is healthy. A check here replaces the installed one of the same name: `caxton config policy health` shows all.
health_checks:
  node_health:
    # checks:
    #   - disk_usage < 90%
    # Installed checks that you don't want, such as cpu_usage:
    disabled: []
