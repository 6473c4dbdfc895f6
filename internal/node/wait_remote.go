package node

import (
	"context"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const (
	// Acquires of other nodes' clients that the leader remembers, to tell their node at once how they end. Those beyond learn
	// it from the log.
	maxRemembered = 100_000
	tellTimeout   = time.Second
)

// remoteResults is what a leader knows of the clients that wait with other nodes. Raft brings an entry to the followers, but that it
// is committed they learn with the next one, or Timing.Commit later; a client that waits there for a lock would feel it.
type remoteResults struct {
	begin func(node string) // sends what take returns until that is nothing; set before use, and does not block

	mu sync.Mutex // guards all below
	// Attachments that wait, and the names of their nodes.
	parked map[uint64]string
	// What has yet to be sent, by node. Each that is in it is being sent something.
	outbox map[string][]*command.Fate
}

func newRemoteResults() *remoteResults {
	return &remoteResults{parked: make(map[uint64]string), outbox: make(map[string][]*command.Fate)}
}

// expect remembers that the acquire c of a client of that node may come to wait. It is called before c is proposed.
func (f *remoteResults) expect(node string, c *command.Command) {
	a := asQueued(c)
	if a == nil || a.GetWait() == 0 || a.GetRequestId() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.parked) < maxRemembered {
		f.parked[a.GetRequestId()] = node
	}
}

// settled forgets the acquire c again, unless it waits.
func (f *remoteResults) settled(c *command.Command, o *command.WireOutcome) {
	if a := asQueued(c); a != nil && a.GetWait() != 0 && locktable.Code(o.GetCode()) != locktable.Waiting {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.parked, a.GetRequestId())
	}
}

// clear forgets everything. Another node leads.
func (f *remoteResults) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.parked)
	clear(f.outbox)
}

// add puts what the events of an entry say about clients of other nodes into the outbox.
func (f *remoteResults) add(now locktable.Time, events []locktable.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.parked) == 0 {
		return
	}
	for i := range events {
		e := &events[i]
		if !endsWait(e.Kind) {
			continue
		}
		node, ok := f.parked[e.RequestID]
		if !ok {
			continue
		}
		delete(f.parked, e.RequestID)
		o := outcome(now, events[i:])
		waits, busy := f.outbox[node]
		f.outbox[node] = append(waits, &command.Fate{Key: e.Key.Reveal(), RequestId: e.RequestID, Outcome: toWire(&o)})
		if !busy {
			f.begin(node)
		}
	}
}

// take returns what is to be sent to a node next; nil: nothing any more.
func (f *remoteResults) take(node string) []*command.Fate {
	f.mu.Lock()
	defer f.mu.Unlock()
	fates := f.outbox[node]
	if fates == nil {
		delete(f.outbox, node)
	} else {
		f.outbox[node] = nil
	}
	return fates
}

// tellResults begins to send a node what there is to tell, one message at a time. What does not arrive is not sent again.
func (n *Node) tellResults(node string) {
	if !n.asking.enter() {
		return
	}
	go func() {
		defer n.asking.leave()
		for fates := n.results.take(node); fates != nil; fates = n.results.take(node) {
			n.sendResults(node, fates)
		}
	}()
}

func (n *Node) sendResults(node string, results []*command.Fate) {
	s, ok := n.memberNamed(node)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), tellTimeout)
	defer cancel()
	r := &command.PeerRequest{Op: &command.PeerRequest_Tell{Tell: &command.Tell{Fates: results}}}
	if _, err := n.askAt(ctx, string(s.Address), r); err != nil {
		n.config.Logger.Debug("clients of another node learn their fate from the log", "name", node, "error", err)
	}
}

// answerTell wakes the clients of this node whose wait has ended, as the leader says.
func (n *Node) answerTell(t *command.Tell) *command.PeerResponse {
	for _, f := range t.GetFates() {
		if key, ok := locktable.ParseKey(f.GetKey()); ok {
			n.waiters.deliverTo(key, f.GetRequestId(), fromWire(f.GetOutcome()))
		}
	}
	return &command.PeerResponse{Op: &command.PeerResponse_Tell{Tell: &command.Told{}}}
}
