package main

import (
	"context"
	"time"
)

const (
	// A probe is slow if one of its times exceeds the usual one by these factors. Syncs vary more than
	// CPU time does.
	slowCPU  = 1.5
	slowSync = 2

	// firstProbes is the number of probes that establish the usual times before the first measurement.
	firstProbes = 60
	// recoveryProbes limits the wait for a disturbance to end.
	recoveryProbes = 60
	// probeInterval is the pause between two probes of a series.
	probeInterval = time.Second
)

// A monitor keeps a disturbed machine out of the results. It probes the machine before and after each
// measurement, and has the measurement repeated once if either probe was slow. The rule is the same
// for every system, and it never looks at a result: the repetition stands even if it is worse.
type monitor struct {
	Usual        probe `json:"usual"` // the medians of all probes so far
	Measurements int   `json:"measurements"`
	Repeated     int   `json:"repeated"`

	probeMachine func() probe
	cpu, sync    figures
}

// conditions are the probes around a measurement.
type conditions struct {
	Before   probe `json:"before"`
	After    probe `json:"after"`
	Repeated bool  `json:"repeated,omitempty"` // whether the measurement replaces a disturbed one
}

// startMonitor returns a monitor that knows the usual times of the idle machine.
func startMonitor(ctx context.Context, probeMachine func() probe) *monitor {
	progress("probing the machine")
	m := &monitor{probeMachine: probeMachine}
	for i := 0; i < firstProbes && ctx.Err() == nil; i++ {
		m.probe()
		pause(ctx, probeInterval)
	}
	return m
}

// probe takes a probe, and counts it towards the usual times.
func (m *monitor) probe() probe {
	p := m.probeMachine()
	m.cpu = append(m.cpu, p.CPU)
	m.sync = append(m.sync, p.Sync)
	m.Usual = probe{CPU: median(m.cpu), Sync: median(m.sync)}
	return p
}

func (m *monitor) isSlow(p probe) bool {
	return p.CPU > slowCPU*m.Usual.CPU || p.Sync > slowSync*m.Usual.Sync
}

// A measurement records the conditions under which it was taken.
type measurement interface{ setConditions(conditions) }

func (r *cycleRun) setConditions(c conditions)   { r.Conditions = c }
func (r *handoffRun) setConditions(c conditions) { r.Conditions = c }

// monitored calls measure once or twice, and returns the last result. If m is nil, it calls it once.
func monitored[M measurement](ctx context.Context, m *monitor, measure func() (M, error)) (M, error) {
	if m == nil {
		return measure()
	}
	m.Measurements++
	for repeated := false; ; repeated = true {
		before := m.probe()
		result, err := measure()
		if err != nil {
			return result, err
		}
		after := m.probe()
		disturbed := m.isSlow(before) || m.isSlow(after)
		if repeated || !disturbed {
			result.setConditions(conditions{before, after, repeated})
			return result, nil
		}
		progress("repeating a measurement: the probes took %+v and %+v, and usually take %+v", before, after, m.Usual)
		m.Repeated++
		m.awaitRecovery(ctx)
	}
}

// awaitRecovery waits for a probe that is not slow. These probes do not count towards the usual times,
// which one long disturbance would otherwise outvote.
func (m *monitor) awaitRecovery(ctx context.Context) {
	for range recoveryProbes {
		pause(ctx, probeInterval)
		if ctx.Err() != nil || !m.isSlow(m.probeMachine()) {
			return
		}
	}
}

// describe adds the number of repeated measurements to a page.
func (m *monitor) describe(p printer) {
	if m != nil {
		p("Measurements that were repeated because the machine was disturbed: %d of %d.", m.Repeated, m.Measurements)
	}
}
