//go:build linux && torture && clients

package torture

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const (
	// A burst is this many calls at once. They share fewer locks and tasks, so that they compete.
	burstCalls = 360
	burstNames = 60
	// burstRounds is the number of bursts. The leader is killed during each but the first.
	burstRounds = 3
	// One call in burstCancelOneIn is cancelled, at a random moment of its first burstCancelWithin.
	burstCancelOneIn  = 5
	burstCancelWithin = 500 * time.Millisecond
	// burstTTL is short enough for a lock to expire before a waiter counts as hung. A killed leader
	// can leave the lock of a cancelled acquire behind.
	burstTTL = 15 * time.Second
)

// queueingClients are the libraries that have a connection queue (ADR 38).
var queueingClients = []string{"asyncio", "typescript", "java"}

// TestBursts starts hundreds of calls at once in a new client, which has yet to open its
// connections, against three nodes with TLS.
func TestBursts(t *testing.T) {
	built := buildOwnPrograms(t)
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	seed := cmp.Or(*seedFlag, 1)

	for _, library := range ownClients {
		if !slices.Contains(queueingClients, library.name) {
			continue
		}
		t.Run(library.name, func(t *testing.T) {
			nodes := startSurgeCluster(t, built.server, private)
			driver := library.driver(&site{t: t, built: built})
			send := drivers.Start(t, driver, []string{"DOUBLEDUTCH_CA_CERT=" + filepath.Join(nodes.dir, "server.pem")})
			random := mathrand.New(mathrand.NewPCG(seed, 0))

			var bursts []*burst
			for round := 0; round < burstRounds && !t.Failed(); round++ {
				b := &burst{t: t, send: send, nodes: nodes, client: fmt.Sprint("burst", round), killsLeader: round > 0}
				b.run(random)
				bursts = append(bursts, b)
			}

			// A lease that is still valid after its TTL has been renewed.
			time.Sleep(burstTTL)
			for _, b := range bursts {
				b.mustSucceed(drivers.Message{"op": "check", "lease": b.bystander()})
				b.mustSucceed(drivers.Message{"op": "release", "lease": b.bystander()})
			}
			awaitNothingHeld(t, nodes)
		})
	}
}

// A burst is one client's concurrent calls, and the lease that the client holds beside them.
type burst struct {
	t           *testing.T
	send        func(drivers.Message) drivers.Message
	nodes       *surgeCluster
	client      string // its handle, and the prefix of its names
	killsLeader bool

	holders [burstNames]atomic.Int32 // of each lock, between its grant and the start of its release
	runs    [burstNames]atomic.Int32 // of each task, by callers that were not cancelled
	hasRun  [burstNames]atomic.Bool  // whether any caller has run the task
	isDone  [burstNames]atomic.Bool  // whether a caller has been told that the task is done

	mu       sync.Mutex     // guards outcomes
	outcomes map[string]int // by kind of call and error
}

func (b *burst) bystander() string { return b.client + "/bystander" }

// run makes the calls, and returns when all have ended and all nodes are running again.
func (b *burst) run(random *mathrand.Rand) {
	b.outcomes = map[string]int{}
	leader := b.awaitLeader()

	// With the leader first, the client's connections tend to die with it.
	servers := append([]string{leader.url}, slices.Delete(slices.Clone(b.nodes.urls), leader.index, leader.index+1)...)
	b.mustSucceed(drivers.Message{"op": "connect", "client": b.client, "servers": servers})
	b.mustSucceed(drivers.Message{
		"op": "acquire", "client": b.client, "lease": b.bystander(), "lock": b.bystander(), "ttl": burstTTL.Seconds(), "wait": -1,
	})

	var callers sync.WaitGroup
	var ended atomic.Int32
	for caller := range burstCalls {
		call := []func(int, drivers.Message){b.tryLock, b.lock, b.once}[random.IntN(3)]
		name := random.IntN(burstNames)
		request := drivers.Message{"client": b.client, "ttl": burstTTL.Seconds(), "lease": fmt.Sprint(b.client, "/", caller)}
		if random.IntN(burstCancelOneIn) == 0 {
			request["cancel_after"] = random.Float64() * burstCancelWithin.Seconds()
		}

		callers.Go(func() {
			call(name, request)
			if ended.Add(1) == burstCalls/4 && b.killsLeader {
				leader.kill()
			}
		})
	}
	callers.Wait()

	b.t.Logf("%s: %v", b.client, b.outcomes)
	b.checkTasks()
	if b.killsLeader {
		b.nodes.check(leader.start())
		b.nodes.check(leader.awaitReady(startTimeout))
	}
}

func (b *burst) awaitLeader() (leader *node) {
	b.nodes.check(eventually(startTimeout, func() error {
		if leader = b.nodes.leader(); leader == nil {
			return errNotYet
		}
		return nil
	}))
	return leader
}

// tryLock may find its lock held. It does not wait for an election either, so it may fail if the
// leader is killed.
func (b *burst) tryLock(lock int, request drivers.Message) {
	allowed := []string{"held"}
	if b.killsLeader {
		allowed = append(allowed, "unavailable", "unknown")
	}
	b.acquireAndRelease("try-lock", lock, request, allowed...)
}

func (b *burst) lock(lock int, request drivers.Message) {
	request["wait"] = -1
	b.acquireAndRelease("lock", lock, request)
}

func (b *burst) acquireAndRelease(kind string, lock int, request drivers.Message, allowed ...string) {
	request["op"] = "acquire"
	request["lock"] = fmt.Sprint(b.client, "/lock/", lock)
	if reply := b.call(kind, request, allowed...); reply["error"] != nil {
		return
	}

	if holders := b.holders[lock].Add(1); holders > 1 {
		b.t.Errorf("%s has %d holders", request["lock"], holders)
	}
	b.mustSucceed(drivers.Message{"op": "check", "lease": request["lease"]})
	b.holders[lock].Add(-1)

	b.mustSucceed(drivers.Message{"op": "release", "lease": request["lease"]})
}

func (b *burst) once(task int, request drivers.Message) {
	delete(request, "lease")
	maps.Copy(request, drivers.Message{"op": "once", "name": fmt.Sprint(b.client, "/task/", task), "result": "done"})

	reply := b.call("once", request)
	if reply["ran"] == true {
		b.hasRun[task].Store(true)
		// A cancellation during the function fails the attempt, so another caller may run the task again.
		if reply["error"] != "cancelled" {
			b.runs[task].Add(1)
		}
	}
	if reply["error"] == nil {
		b.isDone[task].Store(true)
	}
}

func (b *burst) checkTasks() {
	for task := range burstNames {
		if runs := b.runs[task].Load(); runs > 1 {
			b.t.Errorf("%s: task %d has run %d times", b.client, task, runs)
		}
		if !b.hasRun[task].Load() && b.isDone[task].Load() {
			b.t.Errorf("%s: task %d is done, but has not run", b.client, task)
		}
	}
}

func (b *burst) mustSucceed(request drivers.Message) { b.call(request["op"].(string), request) }

// call sends a request to the driver, and returns the reply. The request must end, and may fail only
// with an allowed error, or by its own cancellation.
func (b *burst) call(kind string, request drivers.Message, allowed ...string) drivers.Message {
	replied := make(chan drivers.Message, 1)
	go func() { replied <- b.send(request) }()

	var reply drivers.Message
	select {
	case reply = <-replied:
	case <-time.After(harness.HangTimeout):
		reply = drivers.Message{"error": "hang", "message": "the call has not ended"}
	}

	failure, _ := reply["error"].(string)
	isCancelled := failure == "cancelled" && request["cancel_after"] != nil
	if failure != "" && !isCancelled && !slices.Contains(allowed, failure) {
		b.t.Errorf("%v has failed as %s: %v", request, failure, reply["message"])
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.outcomes[kind+" "+cmp.Or(failure, "ok")]++
	return reply
}

// awaitNothingHeld fails if the client still renews a lock that none of its callers holds.
func awaitNothingHeld(t *testing.T, nodes *surgeCluster) {
	observer := nodes.newClient()
	nodes.check(eventually(harness.HangTimeout, func() error {
		for lock, err := range observer.List(t.Context(), "") {
			if err != nil {
				return err
			}
			if lock.Held {
				return fmt.Errorf("%s is still held", lock.Name)
			}
		}
		return nil
	}))
}
