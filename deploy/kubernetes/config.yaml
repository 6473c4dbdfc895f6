# One file for each pod, which says how the node enters its cluster. It is read at every start and means nothing any more
# once the node is a member.
#
# A pod whose disk was lost, and every pod beyond these three, joins: it gets
#   {"serve": {"join": "doubledutch-0.doubledutch-peers:7334"}}
# or the address of any other pod that runs. See "Kubernetes" in docs/operate/cluster.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: doubledutch
  labels: {app.kubernetes.io/name: doubledutch}
data:
  doubledutch-0.json: &begin |
    {"serve": {"cluster": "doubledutch-0=doubledutch-0.doubledutch-peers:7334,doubledutch-1=doubledutch-1.doubledutch-peers:7334,doubledutch-2=doubledutch-2.doubledutch-peers:7334"}}
  doubledutch-1.json: *begin
  doubledutch-2.json: *begin
