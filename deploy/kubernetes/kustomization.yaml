# kubectl apply -k deploy/kubernetes, after the two Secrets that statefulset.yaml names were made: see docs/operate/cluster.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - config.yaml
  - services.yaml
  - statefulset.yaml
  - disruption.yaml
  - network.yaml
images:
  - name: doubledutch # name and tag where your registry has it
