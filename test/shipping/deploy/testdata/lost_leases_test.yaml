# Tests the alert for lost leases that docs/operate/monitoring.md prints. The test writes rules.yaml.
rule_files: [rules.yaml]
tests:
  - name: a lease expires in staging, and none in production
    interval: 1m
    input_series:
      - {series: 'doubledutch_prefix_events_total{job="dd", namespace="production", prefix="web/", event="expired"}', values: 0x30}
      - {series: 'doubledutch_prefix_events_total{job="dd", namespace="staging", prefix="web/", event="expired"}', values: 0x4 1x25}
    alert_rule_test:
      - eval_time: 8m
        alertname: LostLeases
        exp_alerts:
          - exp_labels: {job: dd, namespace: staging, prefix: web/}
      - {eval_time: 25m, alertname: LostLeases}
