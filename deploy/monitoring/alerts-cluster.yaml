# Alert rules for clusters, beside alerts.yaml. The nodes of a cluster are one job, which may have several clusters.
groups:
  - name: doubledutch-cluster
    rules:
      - alert: DoubleDutchTwoLeaders
        expr: sum by (job, cluster_id) (doubledutch_leader * on (job, instance) group_left (cluster_id) doubledutch_cluster_info) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} say that they lead"
          description: A node is cut off from the others but not from you. It grants nothing.
      - alert: DoubleDutchNodeMissing
        expr: min by (job, cluster_id, member) (doubledutch_member_reachable * on (job, instance) group_left (cluster_id) doubledutch_cluster_info) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ $labels.member }} cannot be reached"
          description: One more failure, and there may be no quorum. Bring the node back, or replace it as docs/operate/cluster.md says.
      - alert: DoubleDutchNodeCutOff
        expr: doubledutch_leader_contact_seconds > 5
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears no leader"
          description: Look at the network between this node and the others.
      - alert: DoubleDutchNodeLags
        # Scrapes come at different times, so a node is compared with where the others were two minutes ago.
        expr: >-
          max by (job, cluster_id) (doubledutch_applied_index offset 2m * on (job, instance) group_left (cluster_id) doubledutch_cluster_info offset 2m)
          > min by (job, cluster_id) (doubledutch_applied_index * on (job, instance) group_left (cluster_id) doubledutch_cluster_info)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} is more than two minutes behind"
          description: Its disk or network is slow.
      - alert: DoubleDutchNodeJoinsForLong
        expr: max by (job, cluster_id) (doubledutch_members{suffrage="nonvoter"} * on (job, instance) group_left (cluster_id) doubledutch_cluster_info) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A new node of {{ $labels.job }} does not catch up"
          description: Its disk or network is slow.
      - alert: DoubleDutchRestless
        expr: increase(doubledutch_leader_changes_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changes again and again"
          description: If no machine fails, see "Timing" in docs/operate/cluster.md.
      - alert: DoubleDutchStrangers
        expr: increase(doubledutch_peer_connections_total{outcome=~"stranger|refused"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} turned somebody away from its peer port"
          description: Somebody else reaches the port, a certificate has run out, or a removed node still runs.
