#!/usr/bin/env bats
# A host's own policy adds to the installed one: nothing is switched off unless the file says so.
# bats file_tags=default

load common

setup() {
    export CX_CONFIG=$BATS_TEST_TMPDIR/config.yaml
    policies=$BATS_TEST_TMPDIR/policies
    mkdir "$policies"
    echo 'node_id: node-1' >"$CX_CONFIG"
}

# routes: prints each alert that is in force with its actions, sorted.
routes() {
    cx-config policy alerts | jq -r '.alerts | .critical + .warning + .info + .built_in | .[] | "\(.name) \(.actions | join(","))"' | sort
}

@test "an alert of one's own takes no alert away, and changes the receiver of none" {
    local before actions own
    before=$(routes)
    [[ $before == *"node_down page_oncall"* && $before == *"service_down page_oncall"* ]]
    for actions in '{}' '{page_oncall: {type: log}, send_alert: {type: log}}'; do
        for own in 'warning: [{name: own, condition: backup_age, action: send_alert}]' \
            'info: [{name: own, condition: service_critical, action: send_alert}]' \
            'critical: [{name: own, condition: node_unreachable > 1h, action: send_alert}]'; do
            echo "alerts: {actions: $actions, $own}" >"$policies/alerts.yaml"
            assert_equal "$(routes)" "$(sort <<<"$before"$'\nown send_alert')"
        done
    done
}

@test "an alert is replaced by its name, and switched off by disabled" {
    local before
    before=$(routes | grep -v '^high_cpu_usage \|^agent_failed \|^node_down \|^service_down ')
    cat >"$policies/alerts.yaml" <<'END'
alerts:
  warning:
    - {name: node_down, condition: node_unreachable > 5m, action: send_alert}
    - {name: service_down, condition: service_critical, action: send_alert}
  disabled: [high_cpu_usage, agent_failed]
END
    assert_equal "$(routes)" "$(sort <<<"$before"$'\nnode_down send_alert\nservice_down send_alert')"
    run --separate-stderr cx-config policy alerts
    validate_schema cx-config-policy-alerts
}

@test "built-in alerts follow the file's own alerts when page_oncall and send_alert only log" {
    echo 'alerts: {actions: {pager: {type: log}}, critical: [{name: own, condition: watcher, action: pager}]}' >"$policies/alerts.yaml"
    run routes
    assert_line 'service_down pager'
    assert_line 'timer_failed pager'
}

@test "one receiver gets all alerts, unless the other action is the log on purpose" {
    local name
    for name in page_oncall send_alert; do
        echo "alerts: {actions: {$name: {type: exec, command: /bin/true}},
            info: [{name: own, condition: watcher, action: [page_oncall, send_alert]}]}" >"$policies/alerts.yaml"
        assert_equal "$(routes | cut -d ' ' -f 2 | sort -u)" "$name"
    done

    echo 'alerts: {actions: {page_oncall: {type: exec, command: /bin/true}, send_alert: {type: log}}}' >"$policies/alerts.yaml"
    run routes
    assert_line 'backup_failed send_alert'
}

@test "a threshold of one's own takes no check away" {
    echo 'health_checks: {node_health: {checks: [cpu_usage < 95%], disabled: [agent_count]}}' >"$policies/health.yaml"
    run --separate-stderr cx-config policy health
    validate_schema cx-config-policy-health
    assert_json '.health_checks.node_health.checks' '["cpu_usage < 95%","memory_usage < 90%","disk_usage < 85%"]'
    assert_json '.health_checks.cluster_health.conditions | length' 3
}

@test "a setting of maintenance takes no task away, and a list that is left out stays as installed" {
    echo 'maintenance: {schedule: {time: "05:00"}}' >"$policies/maintenance.yaml"
    run --separate-stderr cx-config policy maintenance
    assert_json '.maintenance.daily[0]' rotate_logs

    echo 'maintenance: {daily: [rotate_logs], monthly: [], quarterly: []}' >"$policies/maintenance.yaml"
    run -0 --separate-stderr cx-config policy maintenance
    assert_json '.maintenance | [.daily, .weekly[0], .monthly]' '[["rotate_logs"],"compact_database",[]]'
}

@test "a kind of backup that the schedule does not name keeps its default, and only never ends one" {
    times_of() { # SCHEDULE
        echo "backup: {destinations: [{type: local, path: /b}], schedule: $1}" >"$policies/backup.yaml"
        cx-config timers --backups | jq -r '[.timers[] | select(.name == "cx-backup").when[].systemd] | join(", ")'
    }
    assert_equal "$(times_of '{full_backup: {retention: 90d}}')" '*-*-* 02:00, hourly'
    assert_equal "$(times_of '{incremental_backup: {frequency: 15m}}')" '*-*-* 02:00, *:0/15'
    assert_equal "$(times_of '{incremental_backup: {frequency: never}}')" '*-*-* 02:00'
    assert_equal "$(times_of '{full_backup: {frequency: never, retention: 90d}}')" hourly
    run -0 cx-config policy backup
    validate_schema cx-config-policy-backup
    assert_json .backup.schedule.full_backup.retention 90d
}

@test "an unused action with a near name is a warning, and the file is used" {
    echo 'alerts: {actions: {page_on_call: {type: log}}, critical: [{name: own, condition: watcher, action: page_oncall}]}' >"$policies/alerts.yaml"
    run --separate-stderr cx-config check
    assert_success
    validate_schema cx-config-check
    assert_json '[.ok, .warnings[0].key, (.warnings[0].hint | test("page_oncall"))]' '[true,"alerts.actions.page_on_call",true]'
    run routes
    assert_line 'own page_oncall'
}

@test "a policy behind a link that leads nowhere is an error, not the installed policy" {
    rmdir "$policies"
    ln -s "$BATS_TEST_TMPDIR/not-mounted" "$policies"
    run --separate-stderr cx-config policy alerts
    assert_error not_found
}
