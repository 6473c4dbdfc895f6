package ddtest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// A Holder is a client that holds a lock.
type Holder struct {
	// Token is the fencing token.
	Token uint64
	// Owner and Metadata are the values that the client sent.
	Owner, Metadata string
	// Shared reports whether the lock is held in shared mode.
	Shared bool
	// ExpiresIn is how long the lease lasts without a renewal.
	ExpiresIn time.Duration
}

// Holders returns the current holders of the lock, oldest first.
func (s *Server) Holders(name string) []Holder {
	s.t.Helper()

	var holders []Holder
	s.read("inspect lock "+name, func(table *locktable.Table, now locktable.Time) {
		holders = nil
		lock, _ := table.Lock(name, math.MaxInt)
		for _, holder := range lock.Holders {
			holders = append(holders, Holder{
				holder.Token,
				holder.Owner,
				holder.Metadata,
				holder.Mode == locktable.Shared,
				max(holder.Deadline.Sub(now), 0),
			})
		}
	})
	return holders
}

// Waiters returns the number of clients waiting for the lock.
func (s *Server) Waiters(name string) (n int) {
	s.t.Helper()
	s.read("inspect lock "+name, func(table *locktable.Table, _ locktable.Time) {
		lock, _ := table.Lock(name, 0)
		n = lock.NumWaiters
	})
	return n
}

// AwaitWaiters blocks until at least n clients are waiting for the lock. It fails the test after 30
// seconds.
func (s *Server) AwaitWaiters(name string, n int) {
	s.t.Helper()
	s.poll(fmt.Sprintf("%d waiters of %s", n, name), func(ctx context.Context, member *node.Node) error {
		waiters := 0
		err := member.Read(ctx, func(table *locktable.Table, _ locktable.Time) {
			lock, _ := table.Lock(name, 0)
			waiters = lock.NumWaiters
		})
		if err == nil && waiters < n {
			err = fmt.Errorf("the lock has %d waiters", waiters)
		}
		return err
	})
}

// Expire immediately expires the leases of all current holders of the lock, as if they had not been
// renewed in time, and the first waiter is granted the lock. A holder that acquired the lock in a
// session loses the whole session. Holders are not notified; they find out with their next request.
// Expire fails the test if the lock is not held.
func (s *Server) Expire(name string) {
	s.t.Helper()
	s.expire("lock "+name, lockID(name), func(table *locktable.Table) []uint64 {
		lock, _ := table.Lock(name, math.MaxInt)
		return tokensOf(lock.Holders)
	}, func(key string) *command.Command {
		return command.FromRenew(&command.Renew{Name: name, Key: key, Ttl: int64(locktable.MinTTL)})
	})
}

// ExpireTask immediately expires the claim on a task, like [Server.Expire].
func (s *Server) ExpireTask(name string) {
	s.t.Helper()
	s.expire("task "+name, taskID(name), func(table *locktable.Table) []uint64 {
		task, _ := table.Task(name)
		if task.Status != locktable.TaskRunning {
			return nil
		}
		return []uint64{task.Token}
	}, func(key string) *command.Command {
		return command.FromRenewTask(&command.RenewTask{Name: name, Key: key, Ttl: int64(locktable.MinTTL)})
	})
}

// expire renews the current leases with the minimum TTL, repeatedly until they have expired.
func (s *Server) expire(
	what, id string,
	holders func(*locktable.Table) []uint64,
	shorten func(key string) *command.Command,
) {
	s.t.Helper()

	var tokens []uint64
	s.read("expire the "+what, func(table *locktable.Table, _ locktable.Time) { tokens = holders(table) })
	if len(tokens) == 0 {
		s.t.Fatalf("ddtest: expire the %s: it is not held", what)
	}

	newest := slices.Max(tokens)
	s.poll("expire the "+what, func(ctx context.Context, n *node.Node) error {
		for _, key := range s.keyIndex.keys(id, newest) {
			if _, err := n.Propose(ctx, shorten(key)); err != nil {
				return err
			}
		}

		time.Sleep(2 * locktable.MinTTL) // let the new TTL pass
		if err := s.commitNoOp(ctx, n); err != nil {
			return err
		}

		var left []uint64
		err := n.Read(ctx, func(table *locktable.Table, _ locktable.Time) { left = holders(table) })
		if err == nil && slices.ContainsFunc(left, func(token uint64) bool { return token <= newest }) {
			err = errors.New("its holder keeps renewing it")
		}
		return err
	})
}

func tokensOf(holders []locktable.HolderInfo) (tokens []uint64) {
	for i := range holders {
		tokens = append(tokens, holders[i].Token)
	}
	return tokens
}

// Break force-releases the lock at once, like "doubledutch break --all --now". The holders' next
// requests fail with status 409, the code "broken" and the reason. Break does nothing if the lock is
// not held, and fails the test if the server rejects the name or the reason.
func (s *Server) Break(name, reason string) {
	s.t.Helper()

	var outcome locktable.Outcome
	s.poll("break "+name, func(ctx context.Context, n *node.Node) (err error) {
		outcome, err = n.Propose(ctx, command.FromBreak(&command.Break{
			Name:      name,
			UpToToken: math.MaxInt64,
			Owner:     "ddtest",
			Reason:    reason,
		}))
		return err
	})
	if outcome.Code == locktable.Invalid {
		s.t.Fatalf("ddtest: break %s: %s", name, outcome.Detail)
	}
}

// A Rival is a competing lock holder that the test controls.
type Rival struct {
	// Token is the rival's fencing token.
	Token uint64

	server    *Server
	name, key string
}

// Take acquires the lock for a competing client, which holds it until Release or for one day of
// cluster time. Take fails the test if the lock is held; call Expire or Break first.
func (s *Server) Take(name string) *Rival {
	s.t.Helper()

	rival := &Rival{server: s, name: name, key: newKey()}
	var outcome locktable.Outcome
	s.poll("take "+name, func(ctx context.Context, n *node.Node) (err error) {
		outcome, err = n.Acquire(ctx, &command.Acquire{
			Name:     name,
			Key:      rival.key,
			Ttl:      int64(24 * time.Hour),
			Owner:    "rival",
			Metadata: "taken by ddtest",
		}, node.Policy{})
		return err
	})
	if outcome.Code != locktable.Granted {
		s.t.Fatalf("ddtest: take %s: the lock is held; call Expire or Break first", name)
	}

	rival.Token = outcome.Token
	return rival
}

// Release releases the rival's lock. It does nothing if the rival no longer holds it.
func (r *Rival) Release() {
	r.server.t.Helper()
	r.server.poll("release "+r.name, func(ctx context.Context, n *node.Node) error {
		_, err := n.Propose(ctx, command.FromRelease(&command.Release{Name: r.name, Key: r.key}))
		return err
	})
}
