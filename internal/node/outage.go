package node

import "time"

const (
	// A node has an outage once it has been unready for this long. An election is shorter.
	outageAfter         = 5 * time.Second
	outageCheckInterval = 250 * time.Millisecond
)

// watchOutages checks the node's readiness until it stops.
func (n *Node) watchOutages() {
	var since time.Time // the first of the consecutive checks that have found the node unready
	n.parts.Cluster.Every(outageCheckInterval, func() {
		switch {
		case n.Status().Ready:
			since = time.Time{}
			n.outageStart.Store(nil)
		case since.IsZero():
			since = time.Now()
		case time.Since(since) >= outageAfter:
			n.outageStart.Store(new(since))
		}
	})
}

// OutageStart returns when the node became unready, if it has been unready for 5 seconds or more,
// and otherwise the zero time. It is always zero on a single server, whose clients have no other
// node to go to. It is cheap enough to call for every request.
func (n *Node) OutageStart() time.Time {
	if start := n.outageStart.Load(); start != nil {
		return *start
	}
	return time.Time{}
}
