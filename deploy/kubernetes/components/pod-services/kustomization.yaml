# Gives each pod a Service with its name, and uses those for traffic between the pods. A new pod is
# then reachable at once, instead of when DNS caches expire. Enable it before the first installation,
# and leave it enabled. It covers five pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - services.yaml
patches:
  - target: {kind: StatefulSet, name: doubledutch}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/args/7, value: "--cluster-advertise=$(POD_NAME).doubledutch-peers:7334"}
      - {op: replace, path: /spec/template/spec/containers/0/args/7, value: "--cluster-advertise=$(POD_NAME):7334"}
  - patch: |
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: doubledutch}
      data:
        doubledutch-0.json: '{"serve": {"cluster": "doubledutch-0=doubledutch-0:7334,doubledutch-1=doubledutch-1:7334,doubledutch-2=doubledutch-2:7334"}}'
        doubledutch-1.json: '{"serve": {"cluster": "doubledutch-0=doubledutch-0:7334,doubledutch-1=doubledutch-1:7334,doubledutch-2=doubledutch-2:7334"}}'
        doubledutch-2.json: '{"serve": {"cluster": "doubledutch-0=doubledutch-0:7334,doubledutch-1=doubledutch-1:7334,doubledutch-2=doubledutch-2:7334"}}'
