package simulation

import (
	"sync"
	"time"
)

// The faults in this file lose nothing. They delay one thing while everything else goes on.

// The longest time that a message is held back.
const longestHold = 10 * time.Second

// traffic is a kind of message. As in the real transport, each kind has its own connections.
type traffic int

const (
	calls   traffic = iota // the node's own RPCs
	entries                // AppendEntries requests other than heartbeats, and snapshots
	votes                  // heartbeats and elections
)

// connection is one direction of the traffic of one kind between two addresses.
type connection struct {
	from, to string
	kind     traffic
}

// hold delays the messages of a connection.
type hold struct {
	// Messages are held until this time.
	until time.Time
	// If not nil, messages are held until this channel is closed instead.
	released <-chan struct{}
	// If not 0, only this fraction of the messages is held, each for a time of its own.
	fraction float64
	// The sender sees the connection break and opens another one, but the message still arrives.
	breaks bool
}

// applyHold adds the hold on c, if there is one, to the delivery of a message. w.mu is held.
func (w *network) applyHold(c connection, f *delivery) {
	switch h := w.holds[c]; {
	case h.released != nil && !isClosed(h.released):
		f.released = h.released
	case !time.Now().Before(h.until):
		return
	case h.fraction == 0:
		f.delay += time.Until(h.until)
	case w.rand.Float64() < h.fraction:
		f.delay += time.Duration(w.rand.Int64N(int64(longestHold)))
	default:
		return
	}
	w.count.add("held messages", 1)
	f.held, f.breaks = true, w.holds[c].breaks
}

// holdConnection stalls one connection, after which all of its messages arrive.
func (w *world) holdConnection() { w.holdBack("held connection", hold{}) }

// holdMessages delays single messages of one connection, while the others pass.
func (w *world) holdMessages() {
	w.holdBack("held messages", hold{fraction: float64(1+w.intN(30)) / 100, breaks: w.intN(2) == 0})
}

func (w *world) holdBack(fault string, h hold) {
	from := w.victim()
	to := w.other(from)
	if w.intN(2) == 0 {
		from, to = to, from
	}
	c := connection{from.addr, to.addr, []traffic{calls, calls, entries, votes}[w.intN(4)]}
	length := w.between(100*time.Millisecond, longestHold)
	over := w.fault(fault, "from %s to %s, traffic %d, for %v, breaking: %v", from.name, to.name, c.kind, length, h.breaks)
	defer over()
	h.until = time.Now().Add(length)
	w.net.update(func() { w.net.holds[c] = h })
	time.Sleep(length)
	w.net.awaitDelayed()
}

// electionBurst moves leadership away from the leader and back, several times in a row. Requests
// that were delayed meanwhile then find the same leader in another term.
func (w *world) electionBurst() {
	m := w.leader()
	over := w.fault("election burst", "around %s", m.name)
	defer over()
	var delays sync.WaitGroup
	defer delays.Wait()
	if w.opts.has("held connection") {
		delays.Go(w.holdConnection) // a stalled connection is a typical cause of elections
	}
	for range 1 + w.intN(4) {
		for _, to := range []*machine{w.other(m), m} {
			time.Sleep(w.between(10*time.Millisecond, time.Second))
			if n := w.serving(w.leader()); n != nil && n.Transfer(to.name) == nil && to == m {
				w.count.add("leaders elected again", 1)
			}
		}
	}
}

// slowApply delays each entry that one node applies. Raft goes on committing entries meanwhile.
func (w *world) slowApply() {
	m := w.victim()
	slow := w.between(time.Millisecond, time.Second)
	over := w.fault("slow apply", "%s, up to %v", m.name, slow)
	defer over()
	l, _ := m.current()
	l.applyDelay.Store(int64(slow))
	defer l.applyDelay.Store(0)
	w.letFaultLast()
}

// delayApply is called before l applies an entry.
func (w *world) delayApply(l *process) {
	time.Sleep(time.Duration(l.applyStall.Swap(0)))
	if slow := time.Duration(l.applyDelay.Load()); slow > 0 {
		time.Sleep(w.between(0, slow))
	}
}
