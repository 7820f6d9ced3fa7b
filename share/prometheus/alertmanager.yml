# Alertmanager for the rules in cx.rules.yml. A cluster sends its alerts in ONE way: either Prometheus evaluates the
# rules (this file), or the watchers send what they find themselves, by an action of alerts.yaml:
#   actions:
#     page_oncall: {type: alertmanager, url: "http://127.0.0.1:9093"}
# Both at once page twice.
route:
  receiver: mail
  group_by: [job, alertname]
  group_wait: 10s
  repeat_interval: 4h
  routes:
    - matchers: [severity="critical"]
      receiver: pager

# As the watchers do it: what follows from a node that is down is not sent beside it, nor what a split causes.
inhibit_rules:
  - source_matchers: [alertname="node_down"]
    target_matchers: [alertname!="node_down"]
    equal: [job, node_id]
  - source_matchers: [alertname="cluster_split_brain"]
    target_matchers: [alertname="node_down"]
    equal: [job]

receivers:
  - name: mail
  - name: pager
