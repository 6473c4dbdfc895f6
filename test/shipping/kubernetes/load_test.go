//go:build linux && kubernetes

package kubernetes

import (
	"encoding/json"
	"testing"
	"time"
)

// loadPod runs app/load.go. Its argument is the value of DOUBLEDUTCH_SERVER.
const loadPod = `---
apiVersion: v1
kind: Pod
metadata: {name: load}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: load
      image: ` + appImage + `
      command: [/app/load]
      env:
        - {name: DOUBLEDUTCH_SERVER, value: "%s"}
        - {name: DOUBLEDUTCH_API_KEY_FILE, value: /credentials/token}
        - {name: DOUBLEDUTCH_CA_CERT, value: /credentials/ca.pem}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: credentials, mountPath: /credentials}]
  volumes:
    - name: credentials
      projected: {sources: [{secret: {name: load}}, {configMap: {name: doubledutch-ca}}]}
`

// settle is longer than the TTL of the load's leases, so a lease that was put at risk has been
// either renewed or lost by then.
const settle = 11 * time.Second

// counters are the totals that the load prints.
type counters struct {
	Grants, Overlaps, TokensBackwards, FailedCalls, LostLeases int
	LastError                                                  string
}

// startLoad starts clients that know only the Service's address, and waits for their first grant.
// The release must use the manual's TLS certificate.
func (n *namespace) startLoad(t *testing.T) {
	t.Helper()
	n.sh(t, `kubectl exec doubledutch-0 -- /bin/doubledutch token create load --allow 'lock:load/*' | kubectl create secret generic load --from-file=token=/dev/stdin`)
	n.sh(t, "kubectl create -f - <<END\n"+loadPod+"END", "https://doubledutch.$NAMESPACE:7333")
	n.await(t, "", `kubectl logs load --tail 1 | grep '"Grants":[1-9]'`)
}

func (n *namespace) counters(t *testing.T) (c counters) {
	t.Helper()
	must(t, json.Unmarshal([]byte(n.sh(t, `kubectl logs load --tail 1`)), &c))
	return c
}

// watchLoad runs an operation, and returns what the load counted until the cluster had settled. It
// checks what must hold even during an outage: mutual exclusion, and that grants resume.
func (n *namespace) watchLoad(t *testing.T, operation func()) counters {
	t.Helper()
	before := n.counters(t)
	operation()
	done := n.counters(t)
	time.Sleep(settle)
	after := n.counters(t)
	c := counters{
		after.Grants - before.Grants, after.Overlaps - before.Overlaps, after.TokensBackwards - before.TokensBackwards,
		after.FailedCalls - before.FailedCalls, after.LostLeases - before.LostLeases, after.LastError,
	}
	t.Logf("%+v", c)
	if c.Overlaps > 0 || c.TokensBackwards > 0 {
		t.Error("mutual exclusion was violated")
	}
	if after.Grants == done.Grants {
		t.Error("no lock was granted after the operation")
	}
	return c
}

// watchOutage is watchLoad for an operation that stops the whole cluster. If the outage lasts until the
// clients give up, their lease and the grants to their queue positions expire one after another, so
// grants can take several TTLs to resume.
func (n *namespace) watchOutage(t *testing.T, operation func()) {
	t.Helper()
	n.watchLoad(t, func() {
		operation()
		n.await(t, "", `kubectl logs load --tail 1 | grep -v '"Grants":%d,'`, n.counters(t).Grants)
	})
}

// unnoticed runs an operation as a subtest, which fails if a client notices it. Later operations
// build on it, so a failure ends the whole test.
func (n *namespace) unnoticed(t *testing.T, name string, operation func(t *testing.T)) {
	t.Helper()
	step(t, name, func(t *testing.T) {
		if c := n.watchLoad(t, func() { operation(t) }); c.FailedCalls > 0 || c.LostLeases > 0 {
			t.Error("clients noticed the operation")
		}
	})
}

// step runs a subtest, and ends the test if it fails.
func step(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	if !t.Run(name, f) {
		t.FailNow()
	}
}
