//go:build linux && torture && clients

package torture

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// TestObserverFollowsLeaderThroughPartition checks L5. It cuts the observer's node off from its
// peers, while the observer can still reach it, and elects another leader at the other nodes.
func TestObserverFollowsLeaderThroughPartition(t *testing.T) {
	r := newTestRun(t)
	observer, err := client.New(r.urls())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = observer.Close() }()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	nextLeader, stop := iter.Pull2(observer.Observe(ctx, "scheduler"))
	defer stop()
	wantLeader := func(value string) {
		t.Helper()
		limit := time.AfterFunc(time.Minute, cancel)
		defer limit.Stop()
		if leader, err, _ := nextLeader(); leader == nil || leader.Value != value {
			t.Fatalf("got the leader %v, %v, want %s within a minute", leader, err, value)
		}
	}

	replaceElectedLeader(t, r.c.nodes[0], "host-1")
	wantLeader("host-1")

	cutOff := slices.IndexFunc(r.c.nodes, hasEventStream)
	if cutOff < 0 {
		t.Fatal("no node has the observer's stream")
	}
	heal, err := r.net.disturb(disturbance{links: others(cutOff)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = heal() }()

	replaceElectedLeader(t, r.c.nodes[(cutOff+1)%nodeCount], "host-2")
	wantLeader("host-2")
}

func hasEventStream(n *node) bool {
	metrics, err := get(n.url + "/metrics")
	return err == nil && strings.Contains(metrics, "\ndoubledutch_event_streams 1\n")
}

// replaceElectedLeader gives the lock "scheduler" to a new holder, as soon as the node can.
func replaceElectedLeader(t *testing.T, at *node, value string) {
	t.Helper()
	err := eventually(startTimeout, func() error {
		// This fails if there is no holder. After any other failure, the acquire fails too.
		_ = at.call(http.MethodDelete, "/v1/locks/scheduler/holders?reason=test&now=true", "", nil)
		body := fmt.Sprintf(`{"key": %q, "ttl": 3600, "metadata": %q}`, harness.NewKey(), value)
		return at.call(http.MethodPost, "/v1/locks/scheduler", body, nil)
	})
	if err != nil {
		t.Fatal(err)
	}
}
