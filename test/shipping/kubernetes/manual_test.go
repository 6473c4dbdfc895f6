//go:build linux && kubernetes

package kubernetes

import (
	"strconv"
	"strings"
	"testing"
)

// follow runs a code block of the manual, unchanged.
func (n *namespace) follow(t *testing.T, name string) string {
	t.Helper()
	blocks, _ := readPage(t)
	if blocks[name] == "" {
		t.Fatalf("%s has no code block %s", page, name)
	}
	return n.sh(t, "%s", blocks[name])
}

// TestManual follows the manual from the installation to a restore, under load.
func TestManual(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	step(t, "install", func(t *testing.T) {
		n.follow(t, "secrets")
		n.follow(t, "tls")
		n.follow(t, "install")
		n.requireServerLimits(t)
		n.follow(t, "access-token")
		n.cli(t, 0, `acquire web/deploy --ttl 2h --owner alice --api-key "$(kubectl get secret web-locks -o jsonpath={.data.token} | base64 -d)"`)
		n.startLoad(t)
	})
	n.unnoticed(t, "rolling restart", func(t *testing.T) { n.follow(t, "restart") })
	n.unnoticed(t, "eviction", n.evictLeader)
	n.unnoticed(t, "replaced volume", func(t *testing.T) {
		n.follow(t, "replace-volume")
		n.awaitMembers(t, 3)
		n.requireHolder(t, 2, "web/deploy", "alice")
	})
	n.unnoticed(t, "scale up", func(t *testing.T) {
		n.follow(t, "scale-up")
		n.awaitMembers(t, 5)
	})
	n.unnoticed(t, "scale down", func(t *testing.T) {
		n.follow(t, "scale-down")
		n.awaitMembers(t, 3)
	})
	n.unnoticed(t, "CronJob with a service account token", n.runCronJob)
	n.unnoticed(t, "audit log", func(t *testing.T) {
		n.follow(t, "audit-log")
		n.cli(t, 0, "token create audited --allow 'read:*'")
		n.await(t, `"node":"doubledutch-0","action":"create_token","name":"audited"`, `kubectl logs doubledutch-0`)
	})
	step(t, "all pods deleted", func(t *testing.T) {
		n.watchOutage(t, func() {
			n.deletePods(t, "-l app.kubernetes.io/name=doubledutch")
			n.awaitMembers(t, 3)
		})
		n.requireHolder(t, 1, "web/deploy", "alice")
	})
	n.unnoticed(t, "backup", func(t *testing.T) { n.follow(t, "backup") })
	step(t, "restore", func(t *testing.T) { n.watchOutage(t, func() { n.restore(t) }) })
	n.unnoticed(t, "restart after the restore", func(t *testing.T) {
		n.sh(t, `kubectl delete pod doubledutch-0`)
		n.awaitMembers(t, 3)
		n.requireHolder(t, 0, "web/deploy", "alice")
	})
}

// requireServerLimits checks that a pod runs with the limits that keep it within its memory.
func (n *namespace) requireServerLimits(t *testing.T) {
	t.Helper()
	if log := n.startUpLog(t); !strings.Contains(log, `"max_locks":`) || strings.Contains(log, `"max_locks":2000000,`) {
		t.Errorf("the pod has not derived its limits from its memory:\n%s", log)
	}
}

// evictLeader evicts the leader as a drain does, and checks that a second eviction has to wait.
func (n *namespace) evictLeader(t *testing.T) {
	const evict = `echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%[1]s"}}' |
		kubectl create --raw /api/v1/namespaces/$NAMESPACE/pods/%[1]s/eviction -f -`
	leader, follower := n.cli(t, 0, `cluster status | awk '$3 == "leader" && $2 ~ /:7334/ {print $1}'`), "doubledutch-0"
	if leader == follower {
		follower = "doubledutch-1"
	}
	uid := n.sh(t, `kubectl get pod %s -o jsonpath={.metadata.uid}`, leader)
	n.sh(t, evict, leader)
	if _, err := n.try(evict, follower); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("a second eviction: %v", err)
	}
	n.await(t, "", `kubectl get pod %s -o jsonpath={.metadata.uid} | grep -v %s`, leader, uid)
	n.awaitMembers(t, 3)
}

// runCronJob starts two Jobs for one scheduled time, and checks that the command runs once.
func (n *namespace) runCronJob(t *testing.T) {
	t.Cleanup(func() { n.sh(t, `kubectl delete clusterrolebinding doubledutch-issuer --ignore-not-found`) })
	n.follow(t, "issuer")
	n.follow(t, "service-account")
	n.follow(t, "cronjob")
	logs := n.sh(t, `for job in first second; do kubectl create job $job --from cronjob/report; done
		kubectl wait --for=condition=Complete job/first job/second --timeout 2m
		kubectl logs job/first; kubectl logs job/second; kubectl delete cronjob report`)
	if strings.Count(logs, "report with fencing token") != 1 {
		t.Errorf("want one report:\n%s", logs)
	}
	// The issuer signs this token too, but it belongs to another service account.
	_, err := n.try(`kubectl exec doubledutch-0 -- /bin/doubledutch show report --api-key "$(kubectl create token default --audience doubledutch)"`)
	if err == nil || !strings.Contains(err.Error(), n.name+":default") {
		t.Errorf("with the token of another service account: %v", err)
	}
}

func (n *namespace) restore(t *testing.T) {
	const fencingToken = `acquire after-backup --ttl 2h --wait 0 --json | sed -n 's/^  "token": \([0-9]*\).*/\1/p'`
	before, err := strconv.ParseUint(n.cli(t, 0, fencingToken), 10, 64)
	must(t, err)
	n.follow(t, "uninstall")
	n.follow(t, "restore")
	// After a truncated backup, the pod must wait for another.
	const status = `.status.initContainerStatuses[?(@.name=="restore")]`
	const initContainer = `kubectl get pod doubledutch-0 -o jsonpath='{` + status + `.started} {` + status + `.restartCount}'`
	n.await(t, "true 0", initContainer)
	_, _ = n.try(`head -c 200 locks.backup | kubectl attach -i doubledutch-0 -c restore`)
	n.await(t, "true 1", initContainer)
	n.follow(t, "send-backup")
	n.requireHolder(t, 0, "web/deploy", "alice")
	n.requireNoRouteForClients(t)
	n.follow(t, "finish-restore")
	n.awaitMembers(t, 3)
	n.requireHolder(t, 2, "web/deploy", "alice")
	after, err := strconv.ParseUint(n.cli(t, 1, fencingToken), 10, 64)
	if must(t, err); after <= before {
		t.Errorf("the fencing token went from %d to %d", before, after)
	}
}
