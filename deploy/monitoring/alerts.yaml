# Prometheus alerting rules. Each description says what to do.
groups:
  - name: doubledutch
    rules:
      - alert: DoubleDutchDown
        expr: doubledutch_ready == 0 or (up == 0 and on (job, instance) last_over_time(doubledutch_ready[7d]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down or not ready"
          description: If this is a single server or a majority of a cluster, clients cannot acquire or renew locks. Check the process and its server log.
      - alert: DoubleDutchNoLeader
        expr: max by (job, cluster_id) (doubledutch_leader * on (job, instance) group_left (cluster_id) doubledutch_cluster_info) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has no leader"
          description: Clients cannot acquire or renew locks. Check that a quorum of the nodes is running and can reach each other.
      - alert: DoubleDutchDiskFull
        expr: doubledutch_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects new locks because its disk is full"
          description: Free disk space. Existing leases can still be renewed and released.
      - alert: DoubleDutchSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(doubledutch_commit_latency_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The p99 commit latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: Every write waits for an fsync, so leases may expire before they are renewed. Check the disk's latency.
      - alert: DoubleDutchRestarts
        expr: changes(process_start_time_seconds[15m]) > 2 and on (job, instance) doubledutch_ready
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is restarting repeatedly"
          description: Check the exit code and the end of the server log.
      - alert: DoubleDutchErrors
        expr: increase(doubledutch_http_requests_total{status="5xx"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns 5xx responses on {{ $labels.route }}"
          description: Status 503 is normal during a restart. The server log has the cause of every status 500.
      - alert: DoubleDutchLimit
        expr: increase(doubledutch_refusals_total{code=~"too_(many|much)_.*"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects requests at a server limit: {{ $labels.code }}"
          description: Look for a client that leaks locks or sessions. If there is none, raise the limit.
      - alert: DoubleDutchConnections
        expr: increase(doubledutch_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects connections at its connection limit"
          description: Look for a client that leaks connections. Behind a proxy, raise --max-connections-per-ip.
      - alert: DoubleDutchDeadlocks
        expr: increase(doubledutch_deadlocks_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Deadlocks were detected on {{ $labels.instance }}"
          description: Applications acquire locks in conflicting orders. The console and GET /v1/attention name the clients and the locks.
      - alert: DoubleDutchLostLeases
        expr: increase(doubledutch_expiries_total[15m]) > 3 * increase(doubledutch_expiries_total[15m] offset 1d) + 5
        labels: {severity: warning}
        annotations:
          summary: "More leases than usual expire on {{ $labels.instance }}"
          description: Clients are crashing or failing to renew in time. "doubledutch history" names the holders.
      - alert: DoubleDutchStuck
        expr: doubledutch_attention{kind=~"not_renewing|blocking_subtree|long_hold"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients are waiting for {{ $value }} locks that look stuck: {{ $labels.kind }}"
          description: The console and GET /v1/attention name the locks and their holders.
      # Every node reports the same tasks, so these two fire once per job.
      - alert: DoubleDutchTaskOverdue
        expr: max by (job) (doubledutch_overdue_tasks) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled tasks of {{ $labels.job }} have not succeeded in time ({{ $value }} overdue)"
          description: '"doubledutch task ls --overdue" names them, and "doubledutch task show" gives the cause.'
      - alert: DoubleDutchTaskFailed
        expr: max by (job) (doubledutch_failed_tasks) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.job }} need an operator ({{ $value }} failed or unknown)"
          description: '"doubledutch task ls --failed" names them. Resolve each with "doubledutch task settle" or "doubledutch task forget".'
      - alert: DoubleDutchCertificateExpiring
        expr: doubledutch_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires in less than 30 days"
          description: Renew it as described in docs/operate/tls.md. The server reloads the files, but needs a restart if systemd passes them with LoadCredential.
