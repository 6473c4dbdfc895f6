package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The sizes of the comparison with other systems.
var clientCounts = []int{1, 16, compared}

const (
	handoffClients = 32
	waiterCount    = 100
	heldLocks      = 50_000
)

// comparePeers measures all systems and updates the performance page. A system that is missing or
// fails is listed on the page, and does not affect the others.
func comparePeers(ctx context.Context, o *options) error {
	r := &results{}
	if o.render {
		if err := readResults(o, "peers.json", r); err != nil {
			return err
		}
		return publish(o, peerMarks, r.text(), r.plots())
	}
	err := withBinary(ctx, o, func(shared string) error {
		chosen, missing := choose(systems(), o.only)
		if slices.ContainsFunc(chosen, func(s *System) bool { return strings.HasPrefix(s.Name, "etcd") }) {
			if err := buildEtcd(ctx, o.root, shared); err != nil {
				progress("%v", err) // starting etcd will fail, which records the failure
			}
		}
		r = newResults(o, chosen, shared)
		for _, failure := range missing {
			r.fail(failure)
		}
		r.measureRatios(ctx, o, shared, ratioSetups())
		r.measurePeers(ctx, o, shared)
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	if err := saveResults(o, "peers.json", r); err != nil {
		return err
	}
	progress("done, with %d failures", len(r.Failures))
	return publish(o, peerMarks, r.text(), r.plots())
}

// choose returns the installed systems that match only, and an error for each one that is missing.
func choose(all []*System, only string) (chosen []*System, missing []error) {
	for _, s := range all {
		switch {
		case !wanted(s.Name, only):
		case len(s.missing()) == 0:
			chosen = append(chosen, s)
		default:
			missing = append(missing, fmt.Errorf("%s: not installed (Debian package %s)", s.Name, strings.Join(s.packages, ", ")))
		}
	}
	return chosen, missing
}

// wanted reports whether name contains one of the comma-separated words of only, ignoring case.
func wanted(name, only string) bool {
	return slices.ContainsFunc(strings.Split(only, ","), func(word string) bool {
		return strings.Contains(strings.ToLower(name), strings.ToLower(strings.TrimSpace(word)))
	})
}

func (r *results) fail(err error) { r.Failures = append(r.Failures, logFailure(err)) }

// logFailure prints an error, and returns its first line for the page.
func logFailure(err error) string {
	progress("FAILED: %v", err)
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

// measurePeers measures the systems in turn, round by round, so that a temporary disturbance of the
// machine does not fall on one system alone. A system is dropped after its first failure.
func (r *results) measurePeers(ctx context.Context, o *options, shared string) {
	active := slices.Clone(r.Systems)
	measureEach := func(what string, work func(*systemResult, context.Context, *bench) error) {
		var survivors []*systemResult
		for _, s := range active {
			if ctx.Err() != nil {
				return
			}
			progress("%s: %s", what, s.Name)
			err := withSystem(ctx, o, shared, s.start, func(ctx context.Context, b *bench) error {
				s.Version = b.service.version
				return work(s, ctx, b)
			})
			if err != nil {
				r.fail(fmt.Errorf("%s: %w", s.Name, err))
				continue
			}
			survivors = append(survivors, s)
		}
		active = survivors
	}
	var roundTime time.Duration
	for r.PeerRounds < o.rounds && (r.PeerRounds == 0 || time.Since(started)+roundTime < o.limit) {
		r.PeerRounds++
		begun := time.Now()
		measureEach(fmt.Sprint("throughput, round ", r.PeerRounds), (*systemResult).measureSpeed)
		roundTime = time.Since(begun)
		if r.PeerRounds == 1 {
			measureEach("memory", (*systemResult).measureMemory)
		}
		slices.Reverse(active)
	}
}

// measureMemory measures the cost of waiters and held locks. It needs a freshly started server,
// because one that has already done other work would grow less.
func (s *systemResult) measureMemory(ctx context.Context, b *bench) (err error) {
	if s.Wait, err = b.wait(ctx, waiterCount); err != nil {
		return fmt.Errorf("waiters: %w", err)
	}
	if s.Hold, err = b.hold(ctx, heldLocks); err != nil {
		return fmt.Errorf("held locks: %w", err)
	}
	return nil
}

// measureSpeed measures acquire/release cycles and hand-offs.
func (s *systemResult) measureSpeed(ctx context.Context, b *bench) error {
	if s.jit {
		if _, err := b.scaled(4).cycles(ctx, compared); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
	}
	for _, n := range clientCounts {
		run, err := b.cycles(ctx, n)
		if err != nil {
			return fmt.Errorf("cycles with %d clients: %w", n, err)
		}
		s.Cycles = append(s.Cycles, *run)
	}
	run, err := b.handoff(ctx, handoffClients)
	if err != nil {
		return fmt.Errorf("hand-off: %w", err)
	}
	s.Handoffs = append(s.Handoffs, *run)
	return nil
}
