// Package kubernetes tests the Helm chart, the plain manifests and the commands of
// docs/operate/kubernetes.md on a real Kubernetes. Run it with "make test-kubernetes".
//
// The tests need the build tag kubernetes, kubectl and helm, and two environment variables:
//
//	KUBERNETES_TEST_CONTEXT     the kubeconfig context of a disposable cluster
//	KUBERNETES_TEST_LOAD_IMAGE  a command that loads the image archive in its last argument into
//	                            that cluster, such as "kind load image-archive"
//
// They never use the current context. The script rig/run starts an isolated one-node cluster and
// sets both variables. Another cluster needs a default storage class, and either a single node or
// at least five that take pods.
//
// Each test works in its own namespace, which enforces the restricted Pod Security Standard. Outside
// it, the tests temporarily create tainted Node objects and one ClusterRoleBinding.
package kubernetes
