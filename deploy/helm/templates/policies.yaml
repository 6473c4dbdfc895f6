# Drain one node at a time, to keep a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "doubledutch.name" . }}
  labels: {{- include "doubledutch.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "doubledutch.selector" . | nindent 6 }}
---
# Only the nodes may reach the peer port. The policy has an effect only if the network plugin
# enforces it; the peer port always requires mutual TLS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "doubledutch.name" . }}
  labels: {{- include "doubledutch.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "doubledutch.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: peers}
      from:
        - podSelector:
            matchLabels: {{- include "doubledutch.selector" . | nindent 14 }}
    - ports:
        - {protocol: TCP, port: http}
        {{- range .Values.extraPorts }}
        - {protocol: TCP, port: {{ .name }}}
        {{- end }}
