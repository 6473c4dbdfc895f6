package main

import (
	"context"
	"fmt"
	"slices"
)

// setup is a deployment of DoubleDutch and the workloads to run against it.
type setup struct {
	name      string
	start     startFunc
	workloads []workload
}

// workload is one measurement of a running deployment.
type workload struct {
	name string
	run  func(context.Context, *bench) (*cycleRun, error)
}

// workloadResult holds one run per round.
type workloadResult struct {
	Setup    string     `json:"setup"`
	Workload string     `json:"workload"`
	Runs     []cycleRun `json:"runs"`

	failed bool
}

// overAllNodes runs cycles with one connection per client, spread over the nodes.
func overAllNodes(name string, connect connectFunc) workload {
	return workload{name, func(ctx context.Context, b *bench) (*cycleRun, error) {
		return b.through(b.service.spread(connect)).cycles(ctx, compared)
	}}
}

// atLeader runs cycles with one connection per client, all to the leader.
func atLeader(name string, connect connectFunc) workload {
	return workload{name, func(ctx context.Context, b *bench) (*cycleRun, error) {
		node, err := b.service.leader(ctx)
		if err != nil {
			return nil, err
		}
		return b.through(connect(b.service, node)).cycles(ctx, compared)
	}}
}

// measureWorkloads runs the setups in turn, round by round. A workload is dropped after its first
// failure, and so is a setup that does not start.
func (r *results) measureWorkloads(ctx context.Context, o *options, shared string, setups ...setup) {
	failed := map[string]bool{}
	for round := range o.rounds {
		for _, s := range setups {
			if ctx.Err() != nil || failed[s.name] || len(s.workloads) == 0 {
				continue
			}
			err := withSystem(ctx, o, shared, s.start, func(ctx context.Context, b *bench) error {
				b.monitor = r.Monitor
				workloads := slices.Clone(s.workloads)
				if round%2 == 1 {
					slices.Reverse(workloads)
				}
				for _, w := range workloads {
					progress("round %d: %s: %s", round+1, s.name, w.name)
					r.measureWorkload(ctx, b, s, w)
				}
				return nil
			})
			if err != nil {
				failed[s.name] = true
				r.fail(fmt.Errorf("%s: %w", s.name, err))
			}
		}
		slices.Reverse(setups) // so that a drift in the machine's speed favours none
	}
}

func (r *results) measureWorkload(ctx context.Context, b *bench, s setup, w workload) {
	result := r.workload(s.name, w.name)
	if result.failed {
		return
	}
	run, err := w.run(ctx, b)
	if err != nil {
		result.failed = true
		r.fail(fmt.Errorf("%s: %s: %w", s.name, w.name, err))
		return
	}
	result.Runs = append(result.Runs, *run)
}

// workload returns the result of a workload, which it adds if necessary.
func (r *results) workload(setup, name string) *workloadResult {
	i := slices.IndexFunc(r.Workloads, func(w *workloadResult) bool { return w.Setup == setup && w.Workload == name })
	if i < 0 {
		i, r.Workloads = len(r.Workloads), append(r.Workloads, &workloadResult{Setup: setup, Workload: name})
	}
	return r.Workloads[i]
}
