# How `caxton rolling-upgrade` runs. This file replaces the installed policy, and has the same steps.
upgrade_strategy:
  type: rolling
  # How long the first host is watched before the others follow:
  canary_duration: 2m
  phases:
    - name: pre_upgrade_validation
      steps:
        - verify_cluster_health
        - backup_critical_state
        - verify_version_compatibility

    - name: canary_deployment
      steps:
        - select_canary_node
        - drain_canary_traffic
        - upgrade_canary
        - validate_canary
        - monitor_canary_24h

    - name: rolling_upgrade
      steps:
        - foreach_node:
            - drain_traffic
            - checkpoint_state
            - perform_upgrade
            - health_check
            - restore_traffic
        - batch_size: 1
        - batch_delay: 10s

    - name: post_upgrade_validation
      steps:
        - verify_cluster_consistency
        - run_integration_tests
        - update_documentation
