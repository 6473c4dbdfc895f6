# Create the three Secrets that statefulset.yaml names (see docs/operate/kubernetes.md), then run
# "kubectl apply -k deploy/kubernetes".
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - config.yaml
  - services.yaml
  - statefulset.yaml
  - disruption.yaml
  - network.yaml
# Each component's kustomization.yaml says when to enable it.
components:
#  - components/pod-services
#  - components/join-only
#  - components/restore
#  - components/insecure
images:
  - name: doubledutch # name and tag where your registry has it
