# The client port is not named http, because a ServiceMonitor would then scrape each pod twice.
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-0
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: doubledutch-0}
  ports:
    - {name: client, port: 7333, targetPort: http}
    - {name: peers, port: 7334, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-1
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: doubledutch-1}
  ports:
    - {name: client, port: 7333, targetPort: http}
    - {name: peers, port: 7334, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-2
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: doubledutch-2}
  ports:
    - {name: client, port: 7333, targetPort: http}
    - {name: peers, port: 7334, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-3
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: doubledutch-3}
  ports:
    - {name: client, port: 7333, targetPort: http}
    - {name: peers, port: 7334, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: doubledutch-4
  labels: {app.kubernetes.io/name: doubledutch}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: doubledutch-4}
  ports:
    - {name: client, port: 7333, targetPort: http}
    - {name: peers, port: 7334, targetPort: peers}
