//go:build linux && kubernetes

package kubernetes

import (
	"slices"
	"strings"
	"testing"
)

// These tests use Node objects without a kubelet. The real scheduler assigns pods to them, but the
// pods do not run. The tests are not parallel, because those machines would count in the topology
// spread constraints of other tests.

func TestDrainedPodDoesNotShareAMachine(t *testing.T) {
	for _, c := range []struct{ name, values, drain string }{
		{"cordoned machine", "minMachines=0", "kubectl cordon"},
		{"cordoned machine with minMachines", "minMachines=3", "kubectl cordon"},
		{"deleted machine with minMachines", "minMachines=3", "kubectl delete node"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNamespace(t)
			n.addMachines(t, "a b c")
			n.helm(t, "-f machines.yaml --set "+c.values)
			n.awaitScheduled(t)
			n.sh(t, `%s %s; kubectl delete pod doubledutch-2 --force`, c.drain, n.machines(t)[2])
			n.await(t, "topology spread constraints", `kubectl get pod doubledutch-2 -o jsonpath='{.status.conditions[*].message}'`)
			n.addMachines(t, "d")
			n.awaitScheduled(t)
			if machines := n.machines(t); sharesMachine(machines) {
				t.Errorf("the pods are on %v", machines)
			}
		})
	}
}

// A test cluster often has two workers and a tainted control plane node.
func TestFewerMachinesThanPods(t *testing.T) {
	n := newNamespace(t)
	n.addMachines(t, "a b control-plane")
	n.sh(t, `kubectl taint node $NAMESPACE-control-plane control-plane:NoSchedule`)
	n.helm(t, "-f machines.yaml --set minMachines=2")
	n.awaitScheduled(t)
}

// addMachines creates Node objects, and the values file machines.yaml, which selects them.
func (n *namespace) addMachines(t *testing.T, names string) {
	t.Helper()
	t.Cleanup(func() {
		n.sh(t, `kubectl delete statefulset --all; kubectl delete pods --all --force; kubectl delete nodes -l pool=$NAMESPACE`)
	})
	n.sh(t, `for name in %s; do kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata:
  name: $NAMESPACE-$name
  labels: {pool: $NAMESPACE, kubernetes.io/hostname: $NAMESPACE-$name, kubernetes.io/os: linux}
spec: {taints: [{key: no-kubelet, effect: NoSchedule}]}
status: {capacity: {cpu: "8", memory: 8Gi, pods: "99"}}
END
done
cat >machines.yaml <<END
nodeSelector: {pool: $NAMESPACE}
tolerations:
  - {key: no-kubelet, operator: Exists}
  - {key: node.kubernetes.io/not-ready, operator: Exists}
  - {key: node.kubernetes.io/unreachable, operator: Exists}
END`, names)
}

// machines returns the machine of each scheduled pod, in the order of the pods.
func (n *namespace) machines(t *testing.T) []string {
	t.Helper()
	return strings.Fields(n.sh(t, `kubectl get pods -l app.kubernetes.io/name=doubledutch -o jsonpath='{.items[*].spec.nodeName}'`))
}

func (n *namespace) awaitScheduled(t *testing.T) {
	t.Helper()
	n.await(t, "3", `kubectl get pods -o jsonpath='{.items[*].spec.nodeName}' | wc -w`)
}

func sharesMachine(machines []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(machines)))) < len(machines)
}
