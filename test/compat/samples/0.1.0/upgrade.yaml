upgrade_strategy:
  type: rolling
  canary_duration: 2h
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
        - batch_size: 2
        - batch_delay: 5m

    - name: post_upgrade_validation
      steps:
        - verify_cluster_consistency
        - run_integration_tests
        - update_documentation
