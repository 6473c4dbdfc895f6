// Package deploy tests the deployment files by running them. The commands, arguments, environments,
// configuration files and health checks of the Compose files, Kubernetes manifests and systemd
// units run as processes on loopback addresses, so the files cannot drift from the binary. It also
// runs the CI integrations, and validates the workflows and alerting rules.
//
// The tests act as the orchestrator: they put files where a volume would be mounted, give each
// container an address, and expand variables. If they may create mount namespaces, pod names are
// resolved from a hosts file that mirrors the cluster's DNS. The schemas of the files are checked
// in tools/deploy, and test/shipping/kubernetes runs the chart and the manifests on a real Kubernetes.
package deploy
