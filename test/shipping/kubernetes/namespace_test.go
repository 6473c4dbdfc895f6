//go:build linux && kubernetes

package kubernetes

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A namespace is an operator's shell: a working directory with a copy of deploy/, and a kubeconfig
// whose current namespace belongs to one test.
type namespace struct {
	clusterVersion int // what the manual's reader has put in CLUSTER_VERSION

	name, dir string
}

func newNamespace(t *testing.T) *namespace {
	t.Helper()
	n := &namespace{name: "doubledutch-test-" + strings.ToLower(rand.Text()[:6]), dir: t.TempDir()}
	deploy, err := filepath.Abs(root + "/deploy")
	must(t, err)
	n.sh(t, `cp -RL %q deploy; cp %q kubeconfig`, deploy, filepath.Join(work, "kubeconfig"))
	n.sh(t, `kubectl config set-context --current --namespace $NAMESPACE; kubectl create namespace $NAMESPACE`)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.describe())
		}
		n.sh(t, `kubectl delete statefulset --all --cascade=orphan; kubectl delete pods --all --grace-period=1
			kubectl delete namespace $NAMESPACE --wait=false`)
	})
	n.sh(t, `kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted`)
	return n
}

// try runs a script until its first failure, and returns its standard output.
func (n *namespace) try(format string, args ...any) (string, error) {
	env := []string{
		"NAMESPACE=" + n.name, "KUBECONFIG=" + filepath.Join(n.dir, "kubeconfig"), "PATH=" + work + ":" + os.Getenv("PATH"),
		"HELM_CACHE_HOME=" + n.dir, "HELM_CONFIG_HOME=" + n.dir, "HELM_DATA_HOME=" + n.dir,
		fmt.Sprint("CLUSTER_VERSION=", n.clusterVersion),
	}
	out, err := run(n.dir, env, "bash", "-euo", "pipefail", "-c", fmt.Sprintf(format, args...))
	return strings.TrimSpace(out), err
}

// sh is try for a script that must succeed.
func (n *namespace) sh(t *testing.T, format string, args ...any) string {
	t.Helper()
	out, err := n.try(format, args...)
	must(t, err)
	return out
}

// await repeats a script until it succeeds and its output contains want.
func (n *namespace) await(t *testing.T, want, format string, args ...any) {
	t.Helper()
	n.awaitWithin(t, patience, want, format, args...)
}

// awaitWithin is like await, with another timeout.
func (n *namespace) awaitWithin(t *testing.T, timeout time.Duration, want, format string, args ...any) {
	t.Helper()
	err := harness.Poll(timeout, 2*time.Second, func() error {
		out, err := n.try(format, args...)
		if err != nil || !strings.Contains(out, want) {
			return fmt.Errorf("%s\nprints %q, want %q (error: %v)", fmt.Sprintf(format, args...), out, want, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// cli runs a doubledutch command in the pod with the given ordinal.
func (n *namespace) cli(t *testing.T, pod int, command string) string {
	t.Helper()
	return n.sh(t, `kubectl exec doubledutch-%d -c doubledutch -- /bin/doubledutch %s`, pod, command)
}

// helm installs the chart, or upgrades it and keeps the other values. The pods request little CPU,
// so that several tests fit on a small machine.
func (n *namespace) helm(t *testing.T, flags string) string {
	t.Helper()
	return n.sh(t, `helm upgrade --install doubledutch deploy/helm --reset-then-reuse-values --set image=%s,resources.requests.cpu=10m %s`, serverImage, flags)
}

// createSecrets creates the manual's three Secrets, with certificates for five pods.
func (n *namespace) createSecrets(t *testing.T) {
	t.Helper()
	n.sh(t, `doubledutch cluster certs certs doubledutch-3 doubledutch-4`)
	n.follow(t, "secrets")
	n.follow(t, "tls")
}

// deletePods deletes several pods of a StatefulSet, and waits until they are gone. kubectl's own wait
// takes them in turn, and can hang on one that has already been replaced
// (kubernetes/kubernetes#135562).
func (n *namespace) deletePods(t *testing.T, pods string) {
	t.Helper()
	const uids = `-o jsonpath='{.items[*].metadata.uid}'`
	deleted := strings.Fields(n.sh(t, `kubectl get pods %s %s`, pods, uids))
	n.sh(t, `kubectl delete pods %s --wait=false`, pods)
	n.await(t, "", `left=$(kubectl get pods %s); ! grep -E '%s' <<<"$left"`, uids, strings.Join(deleted, "|"))
}

// awaitMembers waits until the StatefulSet has that many pods, all current and ready, and all of
// them are voters in one cluster.
func (n *namespace) awaitMembers(t *testing.T, count int) {
	t.Helper()
	n.sh(t, `kubectl rollout status statefulset doubledutch`)
	n.await(t, fmt.Sprintf("%[1]d %[1]d %[1]d", count), `kubectl get statefulset doubledutch -o jsonpath='{.status.replicas} {.status.updatedReplicas} {.status.readyReplicas}'`)
	n.await(t, "up to date", `kubectl exec doubledutch-0 -c doubledutch -- /bin/doubledutch cluster wait --within 10s --members %d`, count)
	if status := n.cli(t, 0, "cluster status --check"); strings.Count(status, " ok ") != count {
		t.Fatalf("want %d members:\n%s", count, status)
	}
}

// requireHolder checks through one pod that the lock has a holder with this owner.
func (n *namespace) requireHolder(t *testing.T, pod int, lock, owner string) {
	t.Helper()
	if out := n.cli(t, pod, "show "+lock); !strings.Contains(out, owner) {
		t.Errorf("%s does not hold %s:\n%s", owner, lock, out)
	}
}

// addressesOf is a script that prints the pod addresses of the Services that match a requirement
// on their name, such as "in (doubledutch)".
const addressesOf = `kubectl get endpointslices -l 'kubernetes.io/service-name %s' -o jsonpath='{..addresses}'`

// requireNoRouteForClients checks that no Service leads to a client port of the restored pod.
func (n *namespace) requireNoRouteForClients(t *testing.T) {
	t.Helper()

	// The Service for joining forwards only the peer port, and stays open. Once it has the pod, the
	// controller has seen that pod, so the other Services are not merely late.
	address := n.sh(t, `kubectl get pod doubledutch-0 -o jsonpath={.status.podIP}`)
	n.await(t, address, addressesOf, "in (doubledutch-join)")

	if out := n.sh(t, addressesOf, "notin (doubledutch-join)"); out != "" {
		t.Errorf("clients can reach %s before the restore is finished", out)
	}
}

// describe returns what an operator would look at first.
func (n *namespace) describe() string {
	out, _ := n.try(`kubectl get pods,pvc -o wide; kubectl get events --field-selector type=Warning | tail -n 20
		for pod in $(kubectl get pods -o name); do kubectl logs $pod --all-containers --prefix --tail 20 || true; done`)
	return out
}
