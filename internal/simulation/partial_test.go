package simulation

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// The faults in this file impair the links of one machine, but let some of its messages through. If
// it is the leader, those can be its heartbeats.

const (
	mtu = 1400
	// How soon after such a fault has begun all other nodes must serve again, although it lasts.
	partialRecovery = 10 * time.Second
	// The same if a follower has a small request in flight. Its large ones wait until that has timed
	// out, and only then does the follower start to miss the leader's responses.
	slowestPartialRecovery = 13 * time.Second
	// How long earlier faults can delay that: Raft backs off from a follower that has failed, and
	// nodes remember a slow disk.
	afterEffects = 15 * time.Second
)

// partialFault describes the links to and from the impaired machine.
type partialFault struct {
	name    string
	in, out link
}

var partialFaults = []partialFault{
	{name: "incoming connections are dropped", in: link{firewalled: true}},
	{name: "incoming connections are refused", in: link{firewalled: true, refused: true}},
	{name: "outgoing connections are dropped", out: link{firewalled: true}},
	{name: "large outgoing messages are lost", out: link{mtu: mtu}},
	{name: "large incoming messages are lost", in: link{mtu: mtu}},
	{name: "all large messages are lost", in: link{mtu: mtu}, out: link{mtu: mtu}},
}

// impair applies f to the links of m until heal is called.
func (w *world) impair(m *machine, f partialFault) (heal func()) {
	for _, o := range w.allExcept(m) {
		w.net.set(o.addr, m.addr, f.in)
		w.net.set(m.addr, o.addr, f.out)
	}
	return func() {
		for _, o := range w.allExcept(m) {
			w.both(m, o, w.restoreLink)
		}
	}
}

func (w *world) allExcept(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(o *machine) bool { return o == m })
}

// partialConnectivity impairs a machine for long enough that the others may react.
func (w *world) partialConnectivity() {
	m, f := w.victim(), partialFaults[w.intN(len(partialFaults))]
	over := w.fault("partial connectivity", "%s: %s", m.name, f.name)
	defer over()
	defer w.impair(m, f)()
	time.Sleep(w.between(time.Second, 2*partialRecovery))
}

// outlast impairs one machine of a healthy cluster, and checks that the others serve in spite of it
// after the given time (L2). That may take one election if the machine is the leader, and none otherwise.
func (w *world) outlast(f partialFault, choose func() *machine, recovery time.Duration) {
	w.net.awaitDelayed()
	time.Sleep(afterEffects)
	m, leader := choose(), w.leader()
	over := w.fault("lasting fault", "%s: %s; %s leads", m.name, f.name, leader.name)
	defer over()
	defer w.impair(m, f)()
	others := w.allExcept(m)
	term := func() uint64 { return w.serving(others[0]).ClusterStats().Term }
	if w.serving(others[0]) == nil {
		w.violated("L2", "%s does not run", others[0].name)
		return
	}
	if m == leader {
		recovery += w.waitForClockOf(m)
	}
	firstTerm, start := term(), time.Now()
	// Every node has clients with large requests, the impaired one too.
	ctx, cancel := within(recovery + partialRecovery)
	defer cancel()
	for _, o := range w.machines {
		go w.keepWritingLarge(ctx, o)
	}
	time.Sleep(recovery)
	laterTerm := term()
	w.judged("L2", "lasting faults")
	for ctx.Err() == nil {
		for _, o := range others {
			if err := w.checkServes(o); err != nil {
				w.violated("L2", "%v after %s was impaired (%s), %s %v", time.Since(start), m.name, f.name, o.name, err)
				return
			}
		}
		time.Sleep(time.Second)
	}
	if m != leader && term() != firstTerm {
		w.violated("needless election", "the follower %s has caused an election (%s)", m.name, f.name)
	} else if term() != laterTerm {
		w.violated("needless election", "the former leader %s has caused another election (%s)", m.name, f.name)
	}
}

func (w *world) keepWritingLarge(ctx context.Context, m *machine) {
	for n := w.serving(m); n != nil && ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		_ = writeLarge(ctx, n)
	}
}

// checkServes returns an error unless m is ready, and serves a large write and a read promptly.
func (w *world) checkServes(m *machine) error {
	n := w.serving(m)
	if n == nil {
		return errDead
	}
	ctx, cancel := within(time.Second)
	defer cancel()
	if err := writeLarge(ctx, n); err != nil {
		return fmt.Errorf("cannot write: %w", err)
	}
	if err := n.Read(ctx, func(*locktable.Table, locktable.Time) {}); err != nil {
		return fmt.Errorf("cannot read: %w", err)
	}
	if s := n.Status(); !s.Ready {
		return fmt.Errorf("is not ready: %s", s.Reason)
	}
	return nil
}

// writeLarge proposes a command that exceeds mtu and changes nothing.
func writeLarge(ctx context.Context, n *node.Node) error { return writeBytes(ctx, n, mtu) }

// writeBytes proposes a command that exceeds size and changes nothing.
func writeBytes(ctx context.Context, n *node.Node, size int) error {
	unused := fmt.Sprintf("%032d", 0)
	_, err := n.Propose(ctx, command.FromPoll(&command.Poll{Keys: slices.Repeat([]string{unused}, size/len(unused)+1)}))
	return err
}

// One follower has a small request in flight when the leader stops committing.
func TestSmallRequestInFlightDelaysRecovery(t *testing.T) {
	runTrio(t, func(c trio) {
		c.impair(c.leader, partialFault{in: link{mtu: mtu}, out: link{mtu: mtu}})
		ctx, cancel := within(slowestPartialRecovery + c.waitForClockOf(c.leader))
		defer cancel()
		go c.keepWritingLarge(ctx, c.leader)
		time.Sleep(5 * time.Millisecond)
		go c.canWrite(c.serving(c.first))
		time.Sleep(5 * time.Millisecond)
		go c.keepWritingLarge(ctx, c.first)
		go c.keepWritingLarge(ctx, c.second)

		<-ctx.Done()
		c.expectService(c.first, c.second)
	})
}

// Each fault hits a leader and a follower, in clusters of three and of five. With -short, it hits
// only the leader of three.
func TestQuorumOutlastsPartialConnectivity(t *testing.T) {
	for i, f := range partialFaults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			for _, nodes := range []int{3, 5} {
				if testing.Short() && nodes == 5 {
					continue
				}
				violations := scenarioOf(t, uint64(i), nodes, func(w *world) {
					w.outlast(f, w.leader, partialRecovery)
					if !testing.Short() {
						w.settle()
						w.outlast(f, func() *machine { return w.other(w.leader()) }, partialRecovery)
					}
				})
				if len(violations) > 0 {
					t.Errorf("%d nodes: %s", nodes, violations[0])
				}
			}
		})
	}
}
