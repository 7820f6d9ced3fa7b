# What to add to Prometheus, beside `cx.rules.yml` (scripts/prometheus-rules makes it from your own alerts.yaml).
# One job a cluster: the rules tell clusters apart by it.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - cx.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The watchers: `cx-health watch --listen :9180` on every node. What they check, and the alerts.
  - job_name: prod
    static_configs:
      - targets: ["node-1:9180", "node-2:9180", "node-3:9180"]

  # The nodes themselves: queues, latency, agents. Mutual TLS; a viewer's certificate is enough:
  #   sudo caxton security issue --operator prometheus --role viewer --output /etc/prometheus/cx
  # Let cron renew it daily: caxton security refresh --dir /etc/prometheus/cx --url https://CA-HOST:8443
  # A node's certificate names its address (caxton security issue --san IP:…, DNS:…).
  - job_name: prod-nodes
    scheme: https
    tls_config:
      ca_file: cx/ca.crt
      cert_file: cx/operator.crt
      key_file: cx/operator.key
    static_configs:
      - targets: ["node-1:8080", "node-2:8080", "node-3:8080"]
