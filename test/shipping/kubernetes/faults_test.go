//go:build linux && kubernetes

package kubernetes

import (
	"strings"
	"testing"
	"time"
)

// No test here measures time. A pod that waits for its whole grace period exceeds patience.

func TestEmptyFounderDoesNotStartASecondCluster(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.createSecrets(t)
	n.helm(t, "--set replicas=1,founders=1,podServices=true")
	n.awaitMembers(t, 1)
	n.helm(t, "--set replicas=3")
	n.awaitMembers(t, 3)
	n.cli(t, 1, "acquire payroll --ttl 2h --owner alice")

	// When no pod is ready, the chart must still know that the cluster exists.
	n.helm(t, "--set replicas=0")
	n.sh(t, `kubectl delete pvc data-doubledutch-0; kubectl wait --for=delete pods -l app.kubernetes.io/name=doubledutch --timeout 4m`)
	n.helm(t, "--set replicas=3")
	n.await(t, "the cluster rejected this node", `kubectl logs doubledutch-0`)
	if ready := n.sh(t, `kubectl get pod doubledutch-0 -o jsonpath='{.status.containerStatuses[0].ready}'`); ready != "false" {
		t.Errorf("the empty pod is ready: %s", ready)
	}

	n.cli(t, 1, "cluster remove doubledutch-0")
	n.awaitMembers(t, 3)
	n.requireHolder(t, 0, "payroll", "alice")
}

func TestRecoveryFromSurvivor(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.createSecrets(t)
	n.helm(t, "--set storage.retention.whenDeleted=Delete")
	n.awaitMembers(t, 3)
	n.cli(t, 0, "acquire payroll --ttl 2h --owner alice")
	n.awaitMembers(t, 3) // until the survivor has the grant
	n.sh(t, `kubectl delete pvc data-doubledutch-1 data-doubledutch-2 --wait=false`)
	n.deletePods(t, "doubledutch-1 doubledutch-2")
	n.await(t, "false", `kubectl get pod doubledutch-0 -o jsonpath='{.status.containerStatuses[0].ready}'`)

	n.follow(t, "back-up-survivor")
	n.follow(t, "check-survivor")
	n.follow(t, "uninstall")
	n.follow(t, "restore")
	n.follow(t, "send-backup")

	// Without podServices, the pod must serve although its own peer address does not resolve, and
	// the other pods can join only once the headless Service is open again.
	n.requireNoRouteForClients(t)
	n.requireHolder(t, 0, "payroll", "alice")
	n.follow(t, "finish-restore")
	n.awaitMembers(t, 3)
	n.requireHolder(t, 2, "payroll", "alice")
}

func TestTwoReplacedPodsJoin(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.createSecrets(t)
	n.helm(t, "--set replicas=5,podServices=true")
	n.awaitMembers(t, 5)
	n.cli(t, 2, "acquire payroll --ttl 2h --owner alice")
	n.cli(t, 2, "cluster remove doubledutch-0")
	n.cli(t, 2, "cluster remove doubledutch-1")
	n.helm(t, "--set 'joining={0,1}'")
	n.sh(t, `kubectl delete pvc data-doubledutch-0 data-doubledutch-1 --wait=false`)
	n.deletePods(t, "doubledutch-0 doubledutch-1")
	n.awaitMembers(t, 5)
	n.requireHolder(t, 0, "payroll", "alice")
}

func TestFrozenServerIsRestarted(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.createSecrets(t)
	// The extra setting lets a second container send signals to the server.
	n.sh(t, `sed -i 's/^      enableServiceLinks: false/&\n      shareProcessNamespace: true/' deploy/helm/templates/statefulset.yaml`)
	n.helm(t, "--set podServices=true")
	n.awaitMembers(t, 3)
	n.sh(t, `kubectl debug doubledutch-2 --profile restricted --image %s -- /app/freeze`, appImage)
	const livenessLimit = 5 * time.Minute // the chart's 30 failures, 10 seconds apart
	n.awaitWithin(t, livenessLimit+patience, "1",
		`kubectl get pod doubledutch-2 -o jsonpath='{.status.containerStatuses[0].restartCount}'`)
	n.awaitMembers(t, 3)
}

func TestUninstall(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	n.createSecrets(t)
	n.helm(t, "")
	n.awaitMembers(t, 3)
	n.cli(t, 0, "acquire payroll --ttl 2h --owner alice")
	step(t, "pods without a leader stop", func(t *testing.T) {
		// Followers close their idle connections to each other after a minute, and cannot open new
		// ones once Helm has deleted their DNS names.
		time.Sleep(65 * time.Second)
		n.sh(t, `helm uninstall doubledutch; kubectl wait --for=delete pods -l app.kubernetes.io/name=doubledutch --timeout 4m`)
	})
	step(t, "a restore rejects the old volumes", func(t *testing.T) {
		_, err := n.try(`helm install doubledutch deploy/helm --set restore.enabled=true`)
		if err == nil || !strings.Contains(err.Error(), "the PVC data-doubledutch-0 exists") {
			t.Errorf("got %v", err)
		}
	})
	step(t, "the volumes keep the locks", func(t *testing.T) {
		n.helm(t, "")
		n.awaitMembers(t, 3)
		n.requireHolder(t, 1, "payroll", "alice")
	})
}
