package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	compared    = 64  // the number of concurrent clients
	manyCallers = 512 // goroutines that share one client
)

// comparePeers measures all systems and updates the performance page. A system that is missing or
// fails is listed on the page, and does not affect the others.
func comparePeers(ctx context.Context, o *options) error {
	r := &results{}
	if o.render {
		if err := readResults(o, "peers.json", r); err != nil {
			return err
		}
		return r.publish(o)
	}
	err := withBinary(ctx, o, func(shared string) error {
		chosen, missing := choose(systems(), o.only)
		if slices.ContainsFunc(chosen, func(s *System) bool { return strings.HasPrefix(s.Name, "etcd") }) {
			if err := buildEtcd(ctx, o, shared); err != nil {
				progress("%v", err) // starting etcd will fail, which records the failure
			}
		}
		r = newResults(ctx, o, chosen, shared)
		r.Monitor = startMonitor(ctx, func() probe { return probeMachine(shared) })
		for _, failure := range missing {
			r.fail(failure)
		}
		r.measurePeers(ctx, o, shared)
		r.measureWorkloads(ctx, o, shared, librarySetup(o))
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	if err := saveResults(o, "peers.json", r); err != nil {
		return err
	}
	progress("done, with %d failures", len(r.Failures))
	return r.publish(o)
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
	for round := range o.rounds {
		active = slices.DeleteFunc(active, func(s *systemResult) (failed bool) {
			if ctx.Err() != nil {
				return true
			}
			progress("round %d: %s", round+1, s.Name)
			err := withSystem(ctx, o, shared, s.start, func(ctx context.Context, b *bench) error {
				b.monitor = r.Monitor
				return s.measure(ctx, b)
			})
			if err != nil {
				r.fail(fmt.Errorf("%s: %w", s.Name, err))
			}
			return err != nil
		})
		slices.Reverse(active)
	}
}

// measure measures the idle cost, acquire/release cycles and hand-offs.
func (s *systemResult) measure(ctx context.Context, b *bench) error {
	s.Version = b.service.version
	if slices.Contains(idleSystems, s.Name) {
		s.Idle = append(s.Idle, b.idle(ctx))
	}
	if s.jit {
		for range jvmWarmUp {
			if _, err := b.cyclesOnce(ctx, compared); err != nil {
				return fmt.Errorf("warm-up: %w", err)
			}
		}
	}
	for _, n := range []int{1, compared} {
		run, err := b.cycles(ctx, n)
		if err != nil {
			return fmt.Errorf("cycles with %d clients: %w", n, err)
		}
		s.Cycles = append(s.Cycles, *run)
	}
	run, err := b.handoff(ctx, compared)
	if err != nil {
		return fmt.Errorf("hand-off: %w", err)
	}
	s.Handoffs = append(s.Handoffs, *run)
	return nil
}
