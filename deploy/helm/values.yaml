# Name and tag, where your registry has it.
image: doubledutch
imagePullPolicy: ""
imagePullSecrets: [] # as in a pod: [{name: …}]

# All objects are named after the release: RELEASE, RELEASE-nameOverride, or fullnameOverride. Never change it later.
# Set one of them if this chart is part of another one that has a Service called RELEASE.
nameOverride: ""
fullnameOverride: ""

replicas: 3
# So many pods begin the cluster, the first ones; those beyond them join it. Never change it later.
founders: 3
# Numbers of pods that join although they are founders, since their disk was lost: [2]
joining: []

# A Secret with ca.pem, and POD.pem and POD-key.pem for each pod: docs/operate/cluster.md says how it is made.
clusterSecret: doubledutch-cluster
apiKey:
  secret: doubledutch-api-key
  key: key
tls:
  # A Secret with tls.crt and tls.key for clients, as of cert-manager; ca.crt is for commands within the pods, and for
  # Prometheus. Without, they speak in the clear, inside the cluster's network.
  secret: ""

storage:
  # A local or block volume with a working fsync and flock; no NFS. Empty: the cluster's default class.
  className: ""
  # Volumes that are there keep their size: docs/operate/cluster.md says how they grow.
  size: 2Gi
  # persistentVolumeClaimRetentionPolicy. With {whenScaled: Delete}, scaling to zero deletes all locks.
  retention: {}

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}
# Two nodes on one machine would fail together. On a test cluster of one machine: ScheduleAnyway.
spread: DoNotSchedule
# Before a pod stops, it waits for so many seconds at most until all other members are there.
stopWait: 300

# As in a pod.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# More flags of "doubledutch serve", and variables of the container: ["--max-connections=50000", "--audit-log=/data/audit.log"]
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Other doors: [{name: redis, port: 6379}], with --redis-listen=0.0.0.0:6379 in extraArgs.
extraPorts: []

service:
  type: "" # ClusterIP, LoadBalancer or NodePort
  annotations: {}
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []
  tls: [] # as in an Ingress: [{hosts: […], secretName: …}]

# Both need the Prometheus operator, which may look only for some labels: {release: kube-prometheus-stack}.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
