# Tests the alert for frequent changes of leader that docs/operate/monitoring.md prints. The test writes rules.yaml.
rule_files: [rules.yaml]
tests:
  - name: twelve replicas are deployed twice, five minutes apart, and each of them leads
    interval: 1m
    input_series:
      - series: 'doubledutch_prefix_events_total{job="dd", instance="n1", prefix="shop/outbox", event="granted"}'
        values: 1x10 5+4x2 13x4 17+4x2 25x70
    promql_expr_test: &never
      - expr: count_over_time(ALERTS{alertstate="firing"}[90m])
        eval_time: 89m
        exp_samples: []

  - name: the cluster fails over, the former leader restarts, and the election is retired
    interval: 1m
    input_series:
      - series: 'doubledutch_prefix_events_total{job="dd", instance="n1", prefix="shop/outbox", event="granted"}'
        values: 40x10 _x2 0x78
      - series: 'doubledutch_prefix_events_total{job="dd", instance="n2", prefix="shop/outbox", event="granted"}'
        values: 0x10 1x79
    promql_expr_test: *never

  - name: production's leader crashes every two minutes, also after a failover, and staging's stays
    interval: 2m
    input_series:
      - series: 'doubledutch_prefix_events_total{job="dd", namespace="production", instance="n1", prefix="shop/outbox", event="granted"}'
        values: 0+1x10 10x20
      - series: 'doubledutch_prefix_events_total{job="dd", namespace="production", instance="n2", prefix="shop/outbox", event="granted"}'
        values: 0x10 1+1x20
      - series: 'doubledutch_prefix_events_total{job="dd", namespace="staging", instance="n3", prefix="shop/outbox", event="granted"}'
        values: 1x30
    alert_rule_test:
      - eval_time: 50m
        alertname: LeaderChanges
        exp_alerts:
          - exp_labels: {job: dd, namespace: production, prefix: shop/outbox}
