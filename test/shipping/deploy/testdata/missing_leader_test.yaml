# Tests the alert for a missing leader that docs/operate/monitoring.md prints. The test writes rules.yaml.
# Each value is one scrape, and "stale" or "_" means that the node is not ready.
rule_files: [rules.yaml]
evaluation_interval: 15s
tests:
  - name: a deployment leaves the election without a leader for a minute
    interval: 15s
    input_series:
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n1", prefix="shop/outbox"}', values: 1x19 0x3 1x35}
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n2", prefix="shop/outbox"}', values: 1x19 0x3 1x35}
    promql_expr_test: &never
      - expr: count_over_time(ALERTS[15m])
        eval_time: 14m
        exp_samples: []

  - name: the cluster fails over, and its former leader stays down
    interval: 15s
    input_series:
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n1", prefix="shop/outbox"}', values: 1x19 stale}
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n2", prefix="shop/outbox"}', values: 1x19 stale _ 1x37}
    promql_expr_test: *never

  - name: a new node's first scrape falls between two terms
    interval: 15s
    input_series:
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n1", prefix="shop/outbox"}', values: 1x19 0 1x38}
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n2", prefix="shop/outbox"}', values: _x20 0 1x38}
    promql_expr_test: *never

  - name: the last candidate stops after five minutes
    interval: 15s
    input_series:
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n1", prefix="shop/outbox"}', values: 1x19 0x39}
      - {series: 'doubledutch_prefix_leaders{job="dd", instance="n2", prefix="shop/outbox"}', values: 1x19 0x39}
    alert_rule_test: &fires
      - eval_time: 8m
        alertname: MissingLeader
        exp_alerts:
          - exp_labels: {job: dd, prefix: shop/outbox}

  - name: a crash loop leads for a third of the time
    interval: 15s
    input_series:
      - series: 'doubledutch_prefix_leaders{job="dd", instance="n1", prefix="shop/outbox"}'
        values: 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0
    alert_rule_test: *fires

  - name: staging has a leader, and production has none
    interval: 15s
    input_series:
      - {series: 'doubledutch_prefix_leaders{job="dd", namespace="production", instance="n1", prefix="shop/outbox"}', values: 0x39}
      - {series: 'doubledutch_prefix_leaders{job="dd", namespace="staging", instance="n2", prefix="shop/outbox"}', values: 1x39}
    alert_rule_test:
      - eval_time: 8m
        alertname: MissingLeader
        exp_alerts:
          - exp_labels: {job: dd, namespace: production, prefix: shop/outbox}
