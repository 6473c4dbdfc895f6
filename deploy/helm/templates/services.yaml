# For clients: routes to any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "doubledutch.name" . }}
  labels: {{- include "doubledutch.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.service.type }}
  type: {{ . }}
  {{- end }}
  selector: {{- include "doubledutch.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 7333, targetPort: http}
    {{- range .Values.extraPorts }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
---
# For peers: a DNS name per pod, including pods that are not ready, because nodes must find each
# other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "doubledutch.name" . }}-peers
  labels: {{- include "doubledutch.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "doubledutch.selector" . | nindent 4 }}
  ports:
    - {name: peers, port: 7334, targetPort: peers}
