package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

var plainRenewal = command.FromRenew(&command.Renew{Name: "a", Key: "k"})

// groupOf returns the requests of a sender of size copies of cmd.
func groupOf(cmd *command.Command, size int) *group {
	g := new(groupPool).get(size)
	for i := range g.requests {
		g.requests[i].cmd, g.requests[i].queueLimit = cmd, maxQueuedAny
	}
	return g
}

// putRenewals queues that many requests with size renewals each.
func putRenewals(q *queue, requests, size int) (groups []*group) {
	for range requests {
		g := groupOf(plainRenewal, size)
		q.putGroup(g)
		groups = append(groups, g)
	}
	return groups
}

// batchesUntil takes batches until one has the last command of g, and returns their number.
func batchesUntil(t *testing.T, q *queue, g *group) int {
	t.Helper()
	for batches := 1; q.len() > 0; batches++ {
		if slices.Contains(q.take(nil), &g.requests[len(g.requests)-1]) {
			return batches
		}
	}
	t.Fatal("the request is not in the queue")
	return 0
}

// assertRejected checks that the sender of g has been told that none of its commands will take effect.
func assertRejected(t *testing.T, g *group, want error) {
	t.Helper()
	select {
	case <-g.done:
	default:
		t.Fatal("the sender is still waiting")
	}
	for i := range g.requests {
		if req := &g.requests[i]; req.gaveUp || !errors.Is(req.err, want) || errors.Is(req.err, nodeerr.ErrUnknown) {
			t.Fatalf("command %d has the error %v, given up: %t; want %v", i, req.err, req.gaveUp, want)
		}
	}
}

// drain takes all batches, and checks that the queue's counts return to zero.
func drain(t *testing.T, q *queue) (taken []*request) {
	t.Helper()
	for q.len() > 0 {
		taken = append(taken, q.take(nil)...)
	}
	if q.senders != 0 || q.ordinary != 0 || q.bulk != 0 {
		t.Errorf("the empty queue counts %d senders, %d ordinary requests and %d others", q.senders, q.ordinary, q.bulk)
	}
	return taken
}

// renewalTxn returns Redisson's renewal of that many locks.
func renewalTxn(locks int) *command.Command {
	txn := &command.Txn{}
	for i := range locks {
		txn.Locks = append(txn.Locks, &command.TxnLock{
			Name:       fmt.Sprint("orders/", i),
			IfMetadata: new("8743c9c0-0795-4907-87fd-6c719a6b4586:1"),
			RenewTtl:   int64(30 * time.Second),
		})
	}
	return command.FromTxn(txn)
}

func TestSmallerRequestsPassBulkRequests(t *testing.T) {
	for _, size := range []int{1, 2, 100} {
		t.Run(fmt.Sprint(size, " leases"), func(t *testing.T) {
			q := newQueue()
			putRenewals(q, 45, 450)
			for range 4 { // each time, it finds another remainder in the queue
				q.take(nil)
				if got := batchesUntil(t, q, putRenewals(q, 1, size)[0]); got > 3 {
					t.Errorf("it has waited for %d batches", got)
				}
			}
			drain(t, q)
		})
	}
}

// The client may have acquired the lock again with the same value, and a late command would end or
// shorten that lease.
func TestRedisCommandsAreNeverOvertaken(t *testing.T) {
	mixed := groupOf(plainRenewal, 40)
	mixed.requests[20].cmd = command.FromConditional(&command.Conditional{Name: "a"})

	for name, earlier := range map[string]*group{
		"pipelined acquires": groupOf(command.FromAcquire(&command.Acquire{Name: "a"}), 40),
		"pipelined releases": groupOf(command.FromConditional(&command.Conditional{Name: "a"}), 40),
		"pipelined renewals": groupOf(command.FromConditional(&command.Conditional{Name: "a", Ttl: 1}), 40),
		"Redisson's renewal": groupOf(renewalTxn(100), 1),
		"a mixed pipeline":   mixed,
	} {
		t.Run(name, func(t *testing.T) {
			q := newQueue()
			putRenewals(q, 45, 450)
			later := groupOf(command.FromAcquire(&command.Acquire{Name: "a"}), 1)
			q.putGroup(earlier)
			q.putGroup(later)

			taken := drain(t, q)
			last := slices.Index(taken, &earlier.requests[len(earlier.requests)-1])
			if next := slices.Index(taken, &later.requests[0]); last < 0 || next < last {
				t.Errorf("the last command is at position %d, and a later acquire at %d", last, next)
			}
		})
	}
}

func TestBulkRequestsFillEveryBatchInOrder(t *testing.T) {
	q := newQueue()
	var want []*request
	for _, g := range putRenewals(q, 10, 450) {
		for i := range g.requests {
			want = append(want, &g.requests[i])
		}
	}

	for batch := range slices.Chunk(want, maxBatch) {
		if got := q.take(nil); !slices.Equal(got, batch) {
			t.Fatalf("got %d commands, want the next %d in order", len(got), len(batch))
		}
	}
}

func TestSmallBulkRequestsShareTheNextBatch(t *testing.T) {
	q := newQueue()
	putRenewals(q, 50, 10)
	if q.waiting.commands != 0 || q.senderCount() != 50 {
		t.Errorf("%d commands wait for their turn, and the batcher sees %d senders", q.waiting.commands, q.senderCount())
	}
}

// The flood is always four batches deep. With half of each batch, the round needs 18 batches.
func TestFloodCannotStarveLargeRequests(t *testing.T) {
	for _, size := range []int{1, 16} {
		t.Run(fmt.Sprint("requests of ", size), func(t *testing.T) {
			q := newQueue()
			putRenewals(q, 4*maxBatch/size, size)
			round := putRenewals(q, 10, 450)

			for left, batches := 10*450, 0; left > 0; batches++ {
				if batches > 25 {
					t.Fatalf("%d renewals are left after %d batches", left, batches)
				}
				for _, req := range q.take(nil) {
					if slices.Contains(round, req.group) {
						left--
					} else if req.first {
						putRenewals(q, 1, size)
					}
				}
			}
		})
	}
}

func TestSmallestAndOldestRequestsTakeTurns(t *testing.T) {
	var waiting waitingBulk
	for _, size := range []int{100, 450, 2, 2} {
		waiting.add(groupOf(plainRenewal, size), 0)
	}

	var got []int
	for waiting.commands > 0 {
		got = append(got, len(waiting.next().requests))
	}
	if want := []int{2, 100, 2, 450}; !slices.Equal(got, want) {
		t.Errorf("the requests have entered in the order %v, want %v", got, want)
	}
}

func TestForwardedCommandsDoNotTakeTurns(t *testing.T) {
	q := newQueue()
	putRenewals(q, 10, 450)
	var want []*request
	for _, size := range []int{500, 2, 1} {
		part := groupOf(plainRenewal, size)
		for i := range part.requests {
			part.requests[i].term = 1
			want = append(want, &part.requests[i])
		}
		q.putGroup(part)
	}

	got := slices.DeleteFunc(drain(t, q), func(req *request) bool { return req.term == anyTerm })
	if !slices.Equal(got, want) {
		t.Error("the parts of a forwarded batch have changed places")
	}
}

func TestAbandonedBulkRequestNeverEntersTheQueue(t *testing.T) {
	q := newQueue()
	abandoned := putRenewals(q, 3, maxBatch)[1]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = abandoned.wait(ctx)

	taken := drain(t, q)
	if len(taken) != 2*maxBatch || slices.Contains(taken, &abandoned.requests[0]) {
		t.Errorf("%d commands were taken, want only those of the other two requests", len(taken))
	}
}

func TestTooManyWaitingCommandsRejectTheLargestRequest(t *testing.T) {
	q := newQueue()
	large := putRenewals(q, 1+maxQueuedAny/maxBatch, maxBatch)
	small := putRenewals(q, 1, 100)[0]

	assertRejected(t, large[len(large)-1], nodeerr.ErrOverloaded)
	if got := batchesUntil(t, q, small); got != 2 {
		t.Errorf("the small request has waited for %d batches, want 2", got)
	}
}

func TestClosedQueueRejectsBulkRequests(t *testing.T) {
	q := newQueue()
	waiting := putRenewals(q, 2, maxBatch)[1]
	q.close()
	assertRejected(t, waiting, nodeerr.ErrStopping)
	assertRejected(t, putRenewals(q, 1, 2)[0], nodeerr.ErrStopping)
}

func TestWaitingBulkRequestsAreNoBacklog(t *testing.T) {
	r := &Replicator{queue: newQueue()}
	putRenewals(r.queue, 10, maxBatch)
	if r.HasBacklog() || r.QueueLen() != 10*maxBatch {
		t.Errorf("HasBacklog() = %t, QueueLen() = %d", r.HasBacklog(), r.QueueLen())
	}
}

func TestBulkRequestTimesOutWithoutStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		s := &stallDetector{queue: q}
		go runChecks(t.Context(), s)
		round := putRenewals(q, 10, maxBatch)

		var recent *group
		for range 5 {
			q.take(nil)
			recent = putRenewals(q, 1, maxBatch)[0]
			time.Sleep(maxBulkWait / 5)
		}
		time.Sleep(2 * stallCheckInterval)

		for _, g := range round[5:] {
			assertRejected(t, g, nodeerr.ErrOverloaded)
		}
		if s.stalled.Load() || len(recent.done) > 0 {
			t.Errorf("stalled: %t; a recent request has failed: %t", s.stalled.Load(), len(recent.done) > 0)
		}
	})
}

// timeOutBulkRequest returns a full queue in which requests of 450 and 2,000 renewals have just timed out.
func timeOutBulkRequest(t *testing.T, isLeader bool) *queue {
	t.Helper()
	q := newQueue()
	q.isLeader = func() bool { return isLeader }
	putRenewals(q, 1, maxBatch)
	late := slices.Concat(putRenewals(q, 1, 450), putRenewals(q, 1, 2000))

	time.Sleep(maxBulkWait)
	q.expireWaiting(q.now())
	for _, g := range late {
		assertRejected(t, g, errNoTurn)
	}
	return q
}

func TestFollowerRejectsLargeRetriesAfterTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		isLeader, hasRoom bool
		after             time.Duration
		size              int
		isRejected        bool
	}{
		"the retry":         {size: 450, after: rejectRetriesFor - 1, isRejected: true},
		"a larger request":  {size: 1000, isRejected: true},
		"a smaller request": {size: 100},
		"a later retry":     {size: 450, after: rejectRetriesFor},
		"a retry with room": {size: 450, hasRoom: true},
		"at the leader":     {size: 450, isLeader: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := timeOutBulkRequest(t, test.isLeader)
				if test.hasRoom {
					drain(t, q)
				}
				time.Sleep(test.after)

				next := putRenewals(q, 1, test.size)[0]
				if test.isRejected {
					assertRejected(t, next, nodeerr.ErrOverloaded)
				} else {
					batchesUntil(t, q, next)
				}
			})
		})
	}
}

func TestStallRejectsAllWaitingBulkRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		go runChecks(t.Context(), &stallDetector{queue: q})
		first := putRenewals(q, 1, maxBatch)[0]
		time.Sleep(4 * time.Second)
		waiting := slices.Concat(putRenewals(q, 3, 450), putRenewals(q, 3, 2))

		awaitSettled(t, &first.requests[0])
		synctest.Wait()
		for _, g := range waiting {
			assertRejected(t, g, nodeerr.ErrUnavailable)
		}
		if left := len(drain(t, q)); left != 0 {
			t.Errorf("%d renewals are still queued", left)
		}
	})
}

func TestStallDropsOnlyRenewals(t *testing.T) {
	dropped := []*command.Command{
		plainRenewal,
		command.FromRenewSession(&command.RenewSession{}),
		command.FromRenewTask(&command.RenewTask{}),
		command.FromConditional(&command.Conditional{Ttl: 1}),
		renewalTxn(2),
	}
	kept := []*command.Command{
		command.FromAcquire(&command.Acquire{}),
		command.FromAbandon(&command.Abandon{}),
		command.FromRelease(&command.Release{}),
		command.FromRenew(&command.Renew{Metadata: "value"}),
		command.FromRenew(&command.Renew{RequestId: 1}),
		command.FromRenew(&command.Renew{ConfirmOnly: true}),
		command.FromRenewTask(&command.RenewTask{Start: true}),
		command.FromConditional(&command.Conditional{}),
		command.FromConditional(&command.Conditional{Ttl: 1, IfFree: &command.Acquire{}}),
		command.FromTxn(&command.Txn{Watch: []string{"a"}}),
		command.FromTxn(&command.Txn{Locks: []*command.TxnLock{{RenewTtl: 1}, {Release: 1}}}),
		command.FromTxn(&command.Txn{Locks: []*command.TxnLock{{RenewTtl: 1}}, Markers: []*command.TxnMarker{{Ttl: 1}}}),
	}

	for name, source := range map[string]fsm.Batch{"own": {}, "forwarded": {Sender: 1, Sequence: 1}} {
		t.Run(name, func(t *testing.T) {
			q := newQueue()
			for _, cmd := range slices.Concat(dropped, kept, dropped) {
				g := groupOf(cmd, 1)
				g.requests[0].source, g.requests[0].term = source, source.Sequence
				q.putGroup(g)
			}
			q.giveUpAll()

			var got []*command.Command
			for _, req := range drain(t, q) {
				got = append(got, req.cmd)
			}
			if !slices.Equal(got, kept) {
				t.Errorf("the queue has kept %v, want %v", got, kept)
			}
		})
	}
}
