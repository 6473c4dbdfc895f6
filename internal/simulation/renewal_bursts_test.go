package simulation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// In these scenarios, more leases are renewed at one moment than the log can commit before it counts as
// stalled. At this distance, it commits 13,500 commands in those 5 s, and a follower forwards half as many.

const (
	burstRoundTrip = 190 * time.Millisecond
	// A keeper has this long for a round if the TTL is 30 s.
	burstDeadline = 20 * time.Second
	// The waits of a keeper: for a response before it sends a copy, and after a failure.
	keeperPatience   = 3 * time.Second
	keeperFirstPause = 25 * time.Millisecond
)

func farApart(o *options) {
	acrossRegions(o)
	o.layout = layout{roundTrip: burstRoundTrip}
	o.lossy, o.brokenForwards = 0, 0
}

// burst is a number of requests that arrive at one node together.
type burst struct {
	at             *machine
	requests, size int
	// next is the node to which the keeper moves if it leaves the first, or nil if it knows no other.
	next *machine
}

// keeper is what the requests of a burst share: their node, and the libraries' rule for leaving it.
type keeper struct {
	mu        sync.Mutex // guards the fields below
	at, next  *machine
	renewedAt time.Time
}

func (k *keeper) node() *machine {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.at
}

func (k *keeper) noteRenewal() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.renewedAt = time.Now()
}

// judge leaves the node of a request that has failed or is late, unless something was renewed meanwhile.
func (k *keeper) judge(sent time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.next != nil && k.renewedAt.Before(sent) {
		k.at = k.next
	}
}

// start sends the requests, and returns a function that reports whether all have ended.
func (b burst) start(w *world) (hasEnded func() bool) {
	var open, expired atomic.Int64
	open.Store(int64(b.requests))
	shared := &keeper{at: b.at, next: b.next}
	for request := range b.requests {
		// The leases do not exist, which costs the log the same and saves acquiring them.
		renewals := make([]*command.Command, b.size)
		for i := range renewals {
			name := fmt.Sprintf("%s/%d/%d", b.at.name, request, i)
			renewals[i] = command.FromRenew(&command.Renew{Name: name, Key: fmt.Sprintf("%032d", request*b.size+i)})
		}

		w.closing.Go(func() {
			defer open.Add(-1)
			if !w.renewLikeKeeper(shared, renewals) && expired.Add(1) == 1 {
				w.violated("L2", "%s has not renewed the leases of a burst within %v", b.at.name, burstDeadline)
			}
		})
	}
	return func() bool { return open.Load() == 0 }
}

// renewLikeKeeper sends the renewals again when they fail or are late, and reports whether one of the
// requests has succeeded within burstDeadline.
func (w *world) renewLikeKeeper(k *keeper, renewals []*command.Command) bool {
	ctx, cancel := within(burstDeadline)
	defer cancel()
	results := make(chan error)
	due := time.NewTimer(0)
	defer due.Stop()

	for pause := keeperFirstPause; ; {
		select {
		case <-due.C:
			due.Reset(keeperPatience)
			w.closing.Go(func() {
				select {
				case results <- w.renewOnce(k, renewals):
				case <-ctx.Done():
				}
			})
		case err := <-results:
			if err == nil {
				return true
			}
			due.Reset(pause)
			pause = min(2*pause, keeperPatience/2)
		case <-ctx.Done():
			return false
		}
	}
}

// renewOnce sends one request to the keeper's node, and judges that node by it at most once.
func (w *world) renewOnce(k *keeper, renewals []*command.Command) error {
	sent := time.Now()
	late := time.AfterFunc(keeperPatience, func() { k.judge(sent) })
	err := w.renewAll(k.node(), renewals).err

	isInTime := late.Stop()
	switch {
	case err == nil:
		k.noteRenewal()
	case isInTime:
		k.judge(sent)
	}
	return err
}

// renewAll is POST /v1/renew, which fails if any element does, and continues if its client has gone.
func (w *world) renewAll(m *machine, renewals []*command.Command) (all response) {
	n := w.serving(m)
	if n == nil {
		return response{err: errNotServing}
	}

	batch := make([]node.Proposal, len(renewals))
	for i, cmd := range renewals {
		batch[i].Command = cmd
		all.pipelined = append(all.pipelined, w.proposing(cmd))
	}
	n.ProposeAll(context.Background(), batch)

	for i := range batch {
		element := &all.pipelined[i]
		element.out, element.err = batch[i].Outcome, batch[i].Err
		w.answered(element)
		if element.err != nil {
			all.err = element.err
		}
	}
	return all
}

// bystander is a client that has no part in the burst.
type bystander struct {
	w        *world
	at       *machine
	renewals []*command.Command
	limit    time.Duration // for each request
}

// newBystander acquires that many leases. A single renewal may take four times as long as it does alone.
// A bulk request may also have to wait for one turn.
func (w *world) newBystander(m *machine, id, leases int) *bystander {
	b := &bystander{w: w, at: m}
	client := w.newClient(id)
	var acquires sync.WaitGroup
	for i := range leases {
		acquire := &command.Acquire{Name: fmt.Sprintf("bystander/%d/%d", id, i), Key: client.key(), Ttl: int64(10 * time.Second)}
		b.renewals = append(b.renewals, command.FromRenew(&command.Renew{Name: acquire.GetName(), Key: acquire.GetKey()}))
		acquires.Go(func() { w.acquire(context.Background(), m, acquire, node.Policy{}) })
	}
	acquires.Wait()

	b.limit = 4 * burstRoundTrip
	if leases > 1 {
		b.limit += burstRoundTrip
	}
	if !w.serving(m).Leads() {
		b.limit *= 2
	}
	return b
}

// renewUntil renews the leases again and again, and checks that each request succeeds in time.
func (b *bystander) renewUntil(hasEnded func() bool) {
	for ; !hasEnded(); time.Sleep(b.w.between(0, time.Second)) {
		start := time.Now()
		got := b.w.renewAll(b.at, b.renewals)
		took := time.Since(start)
		if got.err != nil || got.pipelined[0].out.Code != locktable.Renewed || took > b.limit {
			b.w.violated("L2", "a renewal of %d leases at %s has taken %v, want at most %v: code %d, error %v",
				len(b.renewals), b.at.name, took, b.limit, got.pipelined[0].out.Code, got.err)
			return
		}
	}
}

func awaitEnd(hasEnded func() bool) {
	for !hasEnded() {
		time.Sleep(100 * time.Millisecond)
	}
}

// expectRecovery checks that the copies that a burst has left behind are gone within their timeout.
func (c trio) expectRecovery(machines ...*machine) {
	time.Sleep(5*time.Second + 4*burstRoundTrip)
	for _, m := range machines {
		if queued := c.serving(m).Status().Pending; queued > 0 {
			c.violated("L2", "%s still has %d queued commands after a burst", m.name, queued)
		}
	}
	c.expectService(machines...)
	c.copies.verify(c.world)
}

func TestBurstOfRenewalsDelaysNoBystander(t *testing.T) {
	for _, test := range []struct {
		name           string
		atFollower     bool
		requests, size int
		leases         []int // of each bystander
		isShort        bool
	}{
		{name: "large client at the leader", requests: 45, size: 450, leases: []int{1, 100}},
		{name: "large client at a follower", atFollower: true, requests: 18, size: 450, leases: []int{1, 100}, isShort: true},
		{name: "small clients at the leader", requests: 2000, size: 10, leases: []int{1, 3}},
		{name: "small clients at a follower", atFollower: true, requests: 1000, size: 10, leases: []int{1, 3}},
	} {
		t.Run(test.name, func(t *testing.T) {
			if testing.Short() && !test.isShort {
				t.Skip("simulates tens of thousands of renewals")
			}
			runTrioWith(t, farApart, func(c trio) {
				var bystanders []*bystander
				for _, m := range []*machine{c.leader, c.first} {
					for _, leases := range test.leases {
						bystanders = append(bystanders, c.newBystander(m, len(bystanders), leases))
					}
				}

				load := burst{at: c.leader, requests: test.requests, size: test.size}
				if test.atFollower {
					load.at = c.first
				}
				hasEnded := load.start(c.world)
				var renewing sync.WaitGroup
				for _, b := range bystanders {
					renewing.Go(func() { b.renewUntil(hasEnded) })
				}
				renewing.Wait()

				awaitEnd(hasEnded)
				c.expectRecovery(c.machines...)
				c.expectNoElection()
			})
		})
	}
}

// The follower forwards 340 renewals a second, which is too few, but is never silent for a keeper's
// patience. A small client that knows no other node must not pay for the large one's departure.
func TestLargeClientLeavesSlowFollower(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates thousands of renewals")
	}
	const slowRoundTrip = 1500 * time.Millisecond
	runTrioWith(t, acrossRegions, func(c trio) {
		small := c.newBystander(c.first, 0, 3)
		small.limit = 4 * slowRoundTrip
		heal := c.moveAway(c.first, slowRoundTrip)

		hasEnded := burst{at: c.first, next: c.second, requests: 18, size: 450}.start(c.world)
		small.renewUntil(hasEnded)
		awaitEnd(hasEnded)

		heal()
		c.expectRecovery(c.machines...)
		c.expectNoElection()
	})
}

// Single renewals do not take turns, so these do stall the log. Their retries must not keep it stalled.
func TestClusterRecoversFromBurstOfSingleRenewals(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates tens of thousands of renewals")
	}
	for name, requests := range map[string][3]int{
		"at the leader": {18_000, 0, 0},
		"at a follower": {0, 9000, 0},
		"at all nodes":  {14_000, 4000, 4000},
	} {
		t.Run(name, func(t *testing.T) {
			runTrioWith(t, farApart, func(c trio) {
				var bursts []func() bool
				for i, m := range []*machine{c.leader, c.first, c.second} {
					bursts = append(bursts, burst{at: m, requests: requests[i], size: 1}.start(c.world))
				}
				for _, hasEnded := range bursts {
					awaitEnd(hasEnded)
				}
				c.expectRecovery(c.machines...)
				c.expectNoElection()
			})
		})
	}
}

func TestBurstOfRenewalsSurvivesChangeOfLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates tens of thousands of renewals")
	}
	runTrioWith(t, farApart, func(c trio) {
		hasEnded := burst{at: c.first, requests: 20, size: 450}.start(c.world)
		time.Sleep(time.Second)
		c.crash(c.leader)
		awaitEnd(hasEnded)
		c.expectRecovery(c.first, c.second)
	})
}
