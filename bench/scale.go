package main

import (
	"context"
	"fmt"
	"time"
)

// scaleResults holds the figures of the scale benchmark.
type scaleResults struct {
	Date    string       `json:"date"`
	Version string       `json:"version"`
	Machine machine      `json:"machine"`
	Table   []tablePoint `json:"table"` // the lock table alone
	Held    []heldPoint  `json:"held"`  // a durable server with many held locks
	Waiting []waitRun    `json:"waiting"`
	// Shared sessions, and lock names that were used once.
	Sessions []sessionPoint `json:"sessions"`
	Names    []namesPoint   `json:"names"`
	Failures []string       `json:"failures,omitempty"`
}

// The sizes at which each load is measured.
var (
	heldSizes    = []int{1_000, 10_000, 100_000, 1_000_000}
	waitSizes    = []int{100, 1_000, 10_000}
	sessionSizes = []int{1_000, 10_000, 100_000}
	nameSizes    = []int{1_000, 100_000, 300_000} // cumulative, on one server
)

// scale runs the scale benchmark and updates the performance page.
func scale(ctx context.Context, o *options) error {
	r := &scaleResults{}
	if o.render {
		if err := readResults(o, "scale.json", r); err != nil {
			return err
		}
		return publish(o, scaleMarks, r)
	}
	err := withBinary(ctx, o, func(shared string) error {
		r.Date, r.Version, r.Machine = time.Now().UTC().Format(time.DateOnly), sourceVersion(o.root), thisMachine(ctx, shared)
		r.measure(ctx, o, shared)
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	if err := saveResults(o, "scale.json", r); err != nil {
		return err
	}
	progress("done, with %d failures", len(r.Failures))
	return publish(o, scaleMarks, r)
}

// measure runs each load on a new server. A failure is recorded and does not affect the other
// loads.
func (r *scaleResults) measure(ctx context.Context, o *options, shared string) {
	step := func(what string, work func(*scaleServer) error) {
		progress("%s", what)
		if err := onServer(ctx, o, shared, work); err != nil {
			r.Failures = append(r.Failures, logFailure(fmt.Errorf("%s: %w", what, err)))
		}
	}
	progress("the lock table alone")
	var err error
	if r.Table, err = measureTable(ctx, o); err != nil {
		r.Failures = append(r.Failures, logFailure(err))
	}
	sizes := upTo(heldSizes, o.most)
	for _, n := range sizes {
		step(fmt.Sprint(n, " held locks"), func(s *scaleServer) error {
			p, err := s.held(ctx, n, n == sizes[len(sizes)-1])
			if err == nil {
				r.Held = append(r.Held, p)
			}
			return err
		})
	}
	for _, n := range upTo(waitSizes, o.most) {
		step(fmt.Sprint(n, " waiters"), func(s *scaleServer) error {
			w, err := s.wait(ctx, n)
			if err == nil {
				r.Waiting = append(r.Waiting, *w)
			}
			return err
		})
	}
	for _, n := range upTo(sessionSizes, o.most) {
		step(fmt.Sprint(n, " sessions"), func(s *scaleServer) error {
			p, err := s.sessions(n)
			if err == nil {
				r.Sessions = append(r.Sessions, p)
			}
			return err
		})
	}
	step("lock names that are used once", func(s *scaleServer) (err error) {
		r.Names, err = s.names(upTo(nameSizes, o.most))
		return err
	})
}

// upTo returns the sizes that do not exceed most, but at least the first.
func upTo(sizes []int, most int) []int {
	for i, n := range sizes {
		if i > 0 && n > most {
			return sizes[:i]
		}
	}
	return sizes
}

// onServer runs work against a new durable server.
func onServer(ctx context.Context, o *options, shared string, work func(*scaleServer) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	h, err := newHost(shared)
	if err != nil {
		return err
	}
	s := &scaleServer{host: h, warmUp: o.time / 5, time: o.time}
	defer func() { s.host.stop() }()
	if err := s.configure(ctx); err != nil {
		return err
	}
	if err := s.start(ctx); err != nil {
		return err
	}
	if err := s.dialAll(ctx); err != nil {
		return err
	}
	defer s.closeAll()
	return work(s)
}
