# An Alertmanager configuration that posts to the incoming webhook of a Slack or Mattermost channel.
route:
  receiver: chat
  # Each job and each stuck lock gets its own message, so a second failure is not hidden by the first.
  group_by: [alertname, job, cluster_id, task, lock]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
receivers:
  - name: chat
    slack_configs:
      - api_url_file: /etc/prometheus/chat-webhook-url
        send_resolved: true
        title: "{{ .Status }}: {{ .CommonLabels.alertname }}"
        # Clients choose the names of tasks and locks, so disarm the characters that form mentions, links and images,
        # as notify.sh does. A bare URL stays a link.
        text: |-
          {{ range .Alerts }}{{ .Annotations.summary | reReplaceAll "&" "&amp;" | reReplaceAll "<" "&lt;" | reReplaceAll ">" "&gt;"
            | reReplaceAll `(\B|_)@` "${1}@\u200b" | reReplaceAll `\]\(` "]\u200b(" }}
          {{ end }}{{ .CommonAnnotations.description }}
        fallback: "{{ .Status }}: {{ .CommonLabels.alertname }}"
