package simulation

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// These checks run at the end, when the clients have left and all faults have long been healed.

// checkIdle checks that n has kept nothing for the clients that have left.
func (w *world) checkIdle(m *machine, n *node.Node) {
	for _, index := range []struct{ what, component, field string }{
		{"waiters", "registry", "byKey"},
		{"waiters of other nodes", "remote", "nodes"},
		{"disconnected waiters", "disconnected", "byKey"},
	} {
		if count := waiterIndexLen(n, index.component, index.field); count > 0 {
			w.violated("the rules for cleaning up", "%s still has %d %s registered", m.name, count, index.what)
		}
	}
}

// waiterIndexLen returns the size of a map in a component of n's waiter.Manager. Only a node's memory
// use would show a leak there, so no method reports it.
func waiterIndexLen(n *node.Node, component, field string) int {
	index := reflect.ValueOf(n.Components().Waiters).Elem().FieldByName(component)
	mu := (*sync.Mutex)(index.FieldByName("mu").Addr().UnsafePointer())
	mu.Lock()
	defer mu.Unlock()
	return index.FieldByName(field).Len()
}

// checkHealthy checks that n reports no problem to an operator, a load balancer or a client.
func (w *world) checkHealthy(m *machine, n *node.Node) {
	if status := n.Status(); !status.Ready {
		w.violated("the rules for findings", "%s is not ready in a healthy cluster: %s", m.name, status.Reason)
	}
	if start := n.OutageStart(); !start.IsZero() {
		w.violated("the rules for findings", "%s reports an outage since %v in a healthy cluster", m.name, start.Sub(w.started))
	}
	n.ReadStale(func(_ *locktable.Table, _ uint64, age time.Duration) {
		if age >= time.Second { // it would reject stale reads with an access token
			w.violated("the rules for findings", "%s calls its table %v old in a healthy cluster", m.name, age)
		}
	})
	for _, finding := range clusterView(m, n).Analyze(time.Now()) {
		w.violated("the rules for findings", "%s reports %s in a healthy cluster: %s", m.name, finding.Kind, finding.Text)
	}
}

// clusterView returns what GET /v1/findings on m knows about the members. It leaves out the cluster's
// wall clock, which a leader with a fast clock really puts ahead.
func clusterView(m *machine, n *node.Node) *diagnostics.Cluster {
	view := &diagnostics.Cluster{Self: m.name, Level: n.Level()}
	for _, member := range n.Members(context.Background()) {
		view.Members = append(view.Members, diagnostics.Member{
			Name:       member.Name,
			Address:    member.Address,
			Voter:      member.Voter,
			Leader:     member.Leader,
			Reachable:  member.Reachable,
			DiskFull:   member.DiskFull,
			Problem:    member.Problem,
			Hazards:    member.Hazards,
			Diverged:   member.Diverged,
			HoldsLevel: member.HoldsLevel(view.Level),
		})
	}
	return view
}
