# For clients: routes to any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: doubledutch
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  selector: {app.kubernetes.io/name: doubledutch}
  ports:
    - {name: http, port: 7333, targetPort: http}
---
# For peers: a DNS name per pod, including pods that are not ready, because nodes must find each
# other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-peers
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: doubledutch}
  ports:
    - {name: peers, port: 7334, targetPort: peers}
---
# For a pod with an empty volume: routes to any ready pod, which is a member that knows the leader.
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-join
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  selector: {app.kubernetes.io/name: doubledutch}
  ports:
    - {name: peers, port: 7334, targetPort: peers}
