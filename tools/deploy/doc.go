// Package deploy validates the deployment files with their consumers' own types: the Compose files
// against the Compose Specification, and the manifests in deploy/kubernetes and the rendered Helm
// chart against the Kubernetes API. Unknown and misplaced fields are errors. test/shipping/deploy checks
// that the binary accepts the settings in these files.
package deploy
