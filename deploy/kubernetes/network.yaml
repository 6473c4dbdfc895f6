# Only the nodes may reach the peer port. Restrict the client port to the workloads that use locks.
# The policy has an effect only if the network plugin enforces it; the peer port always requires
# mutual TLS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: doubledutch
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: doubledutch}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: peers}
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: doubledutch}
    - ports:
        - {protocol: TCP, port: http}
