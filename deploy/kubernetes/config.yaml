# One configuration file per pod, which says whether the node bootstraps or joins the cluster. The
# setting is ignored once the node is a member.
#
# Once the cluster exists, a pod with an empty volume must join instead:
#
#   {"serve": {"join": "doubledutch-join:7334"}}
#
# The component join-only gives every pod that file. See docs/operate/kubernetes.md.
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
