# Drain one node at a time, to keep a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: doubledutch
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: doubledutch}
