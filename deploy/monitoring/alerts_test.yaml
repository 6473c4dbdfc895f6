# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml, alerts-cluster.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy server is quiet
    interval: 15s
    input_series:
      - {series: 'up{job="doubledutch", instance="a"}', values: '1x400'}
      - {series: 'doubledutch_ready{job="doubledutch", instance="a"}', values: '1x400'}
      - {series: 'doubledutch_leader{job="doubledutch", instance="a"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="doubledutch", instance="a", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_disk_full{job="doubledutch", instance="a"}', values: '0x400'}
      - {series: 'doubledutch_expiries_total{job="doubledutch", instance="a"}', values: '0+1x400'}
    alert_rule_test:
      - {eval_time: 10m, alertname: DoubleDutchDown}
      - {eval_time: 10m, alertname: DoubleDutchNoLeader}
      - {eval_time: 10m, alertname: DoubleDutchDiskFull}
  - name: a server that is down, and another program
    interval: 15s
    input_series:
      - {series: 'up{job="locks", instance="a"}', values: '1x4 0x40'}
      - {series: 'up{job="web", instance="b"}', values: '1x4 0x40'}
      - {series: 'doubledutch_ready{job="locks", instance="a"}', values: '1x4 stale'}
    alert_rule_test:
      - {eval_time: 1m, alertname: DoubleDutchDown}
      - eval_time: 5m
        alertname: DoubleDutchDown
        exp_alerts:
          - exp_labels: {severity: critical, job: locks, instance: a}
            exp_annotations:
              summary: a is down or not ready
              description: If this is a single server or a majority of a cluster, clients cannot acquire or renew locks. Check the process and its server log.
  - name: a cluster without a leader, beside a healthy one
    interval: 15s
    input_series:
      - {series: 'doubledutch_leader{job="locks", instance="a"}', values: '1x4 0x40'}
      - {series: 'doubledutch_leader{job="locks", instance="b"}', values: '0x44'}
      - {series: 'doubledutch_leader{job="locks", instance="c"}', values: '1x44'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="a", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="b", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="c", cluster_id="c2"}', values: '1x400'}
    alert_rule_test:
      - {eval_time: 1m, alertname: DoubleDutchNoLeader}
      - eval_time: 5m
        alertname: DoubleDutchNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: locks, cluster_id: c1}
            exp_annotations:
              summary: The cluster locks has no leader
              description: Clients cannot acquire or renew locks. Check that a quorum of the nodes is running and can reach each other.
  - name: two healthy clusters are quiet, also when they are busy and scraped at different times
    interval: 15s
    input_series:
      - {series: 'doubledutch_cluster_info{job="locks", instance="a", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="b", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="c", cluster_id="c2"}', values: '1x400'}
      - {series: 'doubledutch_leader{job="locks", instance="c"}', values: '1x80'}
      - {series: 'doubledutch_applied_index{job="locks", instance="c"}', values: '7x80'}
      - {series: 'doubledutch_leader{job="locks", instance="a"}', values: '1x80'}
      - {series: 'doubledutch_leader{job="locks", instance="b"}', values: '0x80'}
      - {series: 'doubledutch_member_reachable{job="locks", instance="a", member="b"}', values: '1x80'}
      - {series: 'doubledutch_member_reachable{job="locks", instance="b", member="a"}', values: '1x80'}
      - {series: 'doubledutch_applied_index{job="locks", instance="a"}', values: '300000+150000x80'}
      - {series: 'doubledutch_applied_index{job="locks", instance="b"}', values: '0+150000x80'}
    alert_rule_test:
      - {eval_time: 10m, alertname: DoubleDutchTwoLeaders}
      - {eval_time: 10m, alertname: DoubleDutchNodeMissing}
      - {eval_time: 10m, alertname: DoubleDutchNodeLags}
  - name: a node that lags
    interval: 15s
    input_series:
      - {series: 'doubledutch_cluster_info{job="locks", instance="a", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="b", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_applied_index{job="locks", instance="a"}', values: '0+10x80'}
      - {series: 'doubledutch_applied_index{job="locks", instance="b"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 10m
        alertname: DoubleDutchNodeLags
        exp_alerts:
          - exp_labels: {severity: warning, job: locks, cluster_id: c1}
            exp_annotations:
              summary: A node of locks is more than two minutes behind
              description: Check the node's disk latency and network throughput.
  - name: a node that is cut off and believes that it leads
    interval: 15s
    input_series:
      - {series: 'doubledutch_cluster_info{job="locks", instance="a", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="b", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_cluster_info{job="locks", instance="c", cluster_id="c1"}', values: '1x400'}
      - {series: 'doubledutch_leader{job="locks", instance="a"}', values: '1x40'}
      - {series: 'doubledutch_leader{job="locks", instance="b"}', values: '0x4 1x36'}
      - {series: 'doubledutch_member_reachable{job="locks", instance="b", member="a"}', values: '1x4 0x36'}
      - {series: 'doubledutch_member_reachable{job="locks", instance="c", member="a"}', values: '1x4 1x36'}
    alert_rule_test:
      - eval_time: 5m
        alertname: DoubleDutchTwoLeaders
        exp_alerts:
          - exp_labels: {severity: warning, job: locks, cluster_id: c1}
            exp_annotations:
              summary: 2 nodes of locks report that they are the leader
              description: A former leader is partitioned from the other nodes. It cannot grant locks without a quorum. Check the network.
      - eval_time: 5m
        alertname: DoubleDutchNodeMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: locks, cluster_id: c1, member: a}
            exp_annotations:
              summary: The node a is unreachable
              description: Another failure may lose the quorum. Restart the node, or replace it as described in docs/operate/membership.md.
  - name: one certificate expires in 10 days, and another in 100
    interval: 15s
    input_series:
      - {series: 'doubledutch_certificate_expiry_timestamp_seconds{job="locks", instance="a", use="peer"}', values: '864000x40'}
      - {series: 'doubledutch_certificate_expiry_timestamp_seconds{job="locks", instance="a", use="server"}', values: '8640000x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: DoubleDutchCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: locks, instance: a, use: peer}
            exp_annotations:
              summary: The peer certificate of a expires in less than 30 days
              description: Renew it as described in docs/operate/tls.md. The server reloads the files, but needs a restart if systemd passes them with LoadCredential.
  - name: a holder that does not renew, beside a long queue
    interval: 15s
    input_series:
      - {series: 'doubledutch_attention{job="locks", instance="a", kind="not_renewing"}', values: '2x80'}
      - {series: 'doubledutch_attention{job="locks", instance="a", kind="long_queue"}', values: '1x80'}
    alert_rule_test:
      - {eval_time: 5m, alertname: DoubleDutchStuck}
      - eval_time: 15m
        alertname: DoubleDutchStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: locks, instance: a, kind: not_renewing}
            exp_annotations:
              summary: "Clients are waiting for 2 locks that look stuck: not_renewing"
              description: The console and GET /v1/attention name the locks and their holders.
  - name: a job fails, becomes overdue, and then succeeds
    interval: 15s
    input_series:
      - {series: 'doubledutch_failed_tasks{job="locks", instance="a"}', values: '0x3 1x30 0x20'}
      - {series: 'doubledutch_overdue_tasks{job="locks", instance="a"}', values: '0x15 1x18 0x20'}
      - {series: 'doubledutch_overdue_tasks{job="locks", instance="b"}', values: '0x15 1x18 0x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: DoubleDutchTaskFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: locks}
            exp_annotations:
              summary: Tasks of locks need an operator (1 failed or unknown)
              description: '"doubledutch task ls --failed" names them. Resolve each with "doubledutch task settle" or "doubledutch task forget".'
      - {eval_time: 3m, alertname: DoubleDutchTaskOverdue, exp_alerts: []}
      - eval_time: 6m
        alertname: DoubleDutchTaskOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: locks}
            exp_annotations:
              summary: Scheduled tasks of locks have not succeeded in time (1 overdue)
              description: '"doubledutch task ls --overdue" names them, and "doubledutch task show" gives the cause.'
      - {eval_time: 10m, alertname: DoubleDutchTaskOverdue, exp_alerts: []}
      - {eval_time: 10m, alertname: DoubleDutchTaskFailed, exp_alerts: []}
