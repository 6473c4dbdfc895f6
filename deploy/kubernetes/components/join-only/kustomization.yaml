# Makes every pod with an empty volume join the running cluster, so that none can bootstrap a second
# one. Enable it once the first three pods are ready, and leave it enabled. It covers five pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: doubledutch}
      data:
        doubledutch-0.json: '{"serve": {"join": "doubledutch-join:7334"}}'
        doubledutch-1.json: '{"serve": {"join": "doubledutch-join:7334"}}'
        doubledutch-2.json: '{"serve": {"join": "doubledutch-join:7334"}}'
        doubledutch-3.json: '{"serve": {"join": "doubledutch-join:7334"}}'
        doubledutch-4.json: '{"serve": {"join": "doubledutch-join:7334"}}'
