package ddtest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// clock is shared by all nodes. It is the real clock, or the bubble's, plus the jumps of Advance.
type clock struct {
	mu    sync.Mutex // guards jumps
	jumps []jump
}

type jump struct {
	at time.Time
	by time.Duration
}

// elapsed returns the time since start, including jumps.
func (c *clock) elapsed(start time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()

	elapsed := time.Since(start)
	for _, jump := range c.jumps {
		if jump.at.After(start) {
			elapsed += jump.by
		}
	}
	return elapsed
}

// wall returns the wall-clock time, including jumps.
func (c *clock) wall() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	for _, jump := range c.jumps {
		now = now.Add(jump.by)
	}
	return now
}

func (c *clock) jump(by time.Duration) {
	// A leader elected before the jump must count it, and one elected afterwards must not, so the
	// two times must differ even in virtual time.
	time.Sleep(time.Nanosecond)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.jumps = append(c.jumps, jump{time.Now(), by})
}

// Advance instantly moves the servers' clock forward by d, but not the clients'. Every lease,
// session, waiter and task claim has d less to live, and whatever is due has expired when Advance
// returns. To a client, it looks as if its machine had been suspended without its noticing; this
// deliberately violates the guarantee that a lease lasts for its TTL. The wall clock for scheduled
// tasks moves too. d must not be negative.
func (s *Server) Advance(d time.Duration) {
	s.t.Helper()
	if d < 0 {
		s.t.Fatalf("ddtest: Advance requires a non-negative duration, got %v", d)
	}

	target := s.now().Add(d)
	s.clock.jump(d)

	s.poll("advance", func(ctx context.Context, n *node.Node) error {
		if err := s.commitNoOp(ctx, n); err != nil {
			return err
		}

		now := s.now()
		if now < target {
			s.clock.jump(target.Sub(now)) // a leader elected during the jump has not counted it
			return fmt.Errorf("cluster time is %v behind the target", target.Sub(now))
		}
		return nil
	})
}

// now returns the cluster time.
func (s *Server) now() (now locktable.Time) {
	s.t.Helper()
	s.read("read cluster time", func(_ *locktable.Table, at locktable.Time) { now = at })
	return now
}

// read performs a linearizable read of the lock table.
func (s *Server) read(what string, f func(table *locktable.Table, now locktable.Time)) {
	s.t.Helper()
	s.poll(what, func(ctx context.Context, n *node.Node) error { return n.Read(ctx, f) })
}

// commitNoOp commits a no-op, which advances the lock table's clock and expires whatever is due.
func (s *Server) commitNoOp(ctx context.Context, n *node.Node) error {
	_, err := n.Propose(ctx, command.FromAbandon(&command.Abandon{Key: newKey()}))
	return err
}
