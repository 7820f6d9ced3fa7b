# How a rolling upgrade runs: phases in order, steps in order. The first failure stops it.
# A copy of this file in /etc/caxton/policies overrides it; `caxton config policy upgrade` shows what is
# in force. Beside `phases`: canary_duration (else that of monitor_canary_24h).
# Without such a copy, the canary of a service or package is watched for 2m, and the pauses last 10s.
upgrade_strategy:
  type: rolling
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
        - batch_delay: 5m

    - name: post_upgrade_validation
      steps:
        - verify_cluster_consistency
        - run_integration_tests
        - update_documentation
