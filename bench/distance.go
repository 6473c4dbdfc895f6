package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// A distance is a round trip between the nodes, with a load.
type distance struct {
	roundTrip time.Duration
	perSecond float64 // the average rate of acquires
	// The acquires in a round. It must end within a third of the TTL, or renewals would add to the load.
	acquires    int
	hasHandoffs bool // they do not depend on the rate, so one row for each round trip measures them
}

var distances = []distance{
	{roundTrip: 2 * time.Millisecond, perSecond: 500, acquires: 500, hasHandoffs: true},
	{roundTrip: 2 * time.Millisecond, perSecond: 60, acquires: 90},
	{roundTrip: 70 * time.Millisecond, perSecond: 14, acquires: 40, hasHandoffs: true},
}

// places are the nodes whose addresses a client gets, out of a list that ends with the leader.
var places = []struct {
	name     string
	from, to int
}{{"the leader", 2, 3}, {"a follower", 0, 1}, {"all nodes", 0, 3}}

// contenders is the number of clients that pass a lock around.
const contenders = 6

// distantSystem is a system whose Go client can be given any of its three nodes.
type distantSystem struct {
	name    string
	start   startFunc
	leader  func(context.Context, *service) (url string, err error)
	connect func(urls []string) dialFunc
}

var (
	distantOurs = distantSystem{
		name: "DoubleDutch", start: doubledutch{nodes: 3}.start,
		leader: func(ctx context.Context, s *service) (string, error) {
			i, err := s.leader(ctx)
			return s.urls[i], err
		},
		connect: func(urls []string) dialFunc { return connectGoClient(&service{urls: urls}, 0) },
	}
	distantEtcd = distantSystem{
		name: "etcd", leader: etcdLeader,
		start: func(ctx context.Context, h *host) (*service, error) { return startEtcd(ctx, h, 3, false) },
		connect: func(urls []string) dialFunc {
			return func(ctx context.Context, _ int) (client, error) { return dialEtcd(ctx, urls, nil) }
		},
	}
)

// compareDistances compares DoubleDutch with etcd when their nodes are far apart, and updates the
// performance page. It publishes nothing if a measurement fails.
func compareDistances(ctx context.Context, o *options) error {
	r := &distanceResults{}
	if o.render {
		if err := readResults(o, distanceFile, r); err != nil {
			return err
		}
		return r.publish(o)
	}
	if err := withBinary(ctx, o, func(shared string) error { return r.measure(ctx, o, shared) }); err != nil {
		return err
	}
	if err := saveResults(o, distanceFile, r); err != nil {
		return err
	}
	progress("done")
	return r.publish(o)
}

func (r *distanceResults) measure(ctx context.Context, o *options, shared string) (err error) {
	if err := buildEtcd(ctx, o, shared); err != nil {
		return err
	}
	run := newResults(ctx, o, nil, shared)
	r.Date, r.Version, r.Machine = run.Date, run.Version, run.Machine
	for _, d := range distances {
		result := distanceResult{RoundTrip: milliseconds(int64(d.roundTrip)), PerSecond: d.perSecond, Acquires: o.rounds * d.acquires}
		if result.Ping, err = ping(d.roundTrip); err != nil {
			return err
		}
		err = distantOurs.with(ctx, o, shared, d, func(ctx context.Context, ours *distantCluster) error {
			return distantEtcd.with(ctx, o, shared, d, func(ctx context.Context, etcd *distantCluster) error {
				pause(ctx, o.time) // until the work of starting is over
				err := d.compare(ctx, o.rounds, ours, etcd)
				result.Ours, result.Etcd, r.Etcd = ours.runs, etcd.runs, etcd.service.version
				return err
			})
		})
		if err != nil {
			return err
		}
		r.Distances = append(r.Distances, result)
	}
	return nil
}

// distantCluster is a running distantSystem.
type distantCluster struct {
	*bench
	system distantSystem
	urls   []string   // the leader's is last
	runs   []placeRun // one for each place that has been measured
}

// with starts the system, runs work, and fails if the leader has changed meanwhile.
func (s distantSystem) with(ctx context.Context, o *options, shared string, d distance, work func(context.Context, *distantCluster) error) error {
	return s.withAnyLeader(ctx, o, shared, d, func(ctx context.Context, c *distantCluster) error {
		if err := work(ctx, c); err != nil {
			return err
		}

		last, err := s.leader(ctx, c.service)
		if err == nil && last != c.urls[len(c.urls)-1] {
			return fmt.Errorf("the leader of %s changed during the measurement", s.name)
		}
		return err
	})
}

// withAnyLeader is like with, but lets the leader change.
func (s distantSystem) withAnyLeader(ctx context.Context, o *options, shared string, d distance, work func(context.Context, *distantCluster) error) error {
	start := func(ctx context.Context, h *host) (*service, error) {
		h.roundTrip = d.roundTrip
		return s.start(ctx, h)
	}
	return withSystem(ctx, o, shared, start, func(ctx context.Context, b *bench) error {
		b.warmUp = max(b.warmUp, 10*d.roundTrip)
		b.time = max(b.time, 80*d.roundTrip)
		leader, err := s.leader(ctx, b.service)
		if err != nil {
			return err
		}

		afterLeader := slices.Index(b.service.urls, leader) + 1
		urls := slices.Concat(b.service.urls[afterLeader:], b.service.urls[:afterLeader])
		return work(ctx, &distantCluster{bench: b, system: s, urls: urls})
	})
}

// compare adds a run for each place to each cluster.
func (d distance) compare(ctx context.Context, rounds int, clusters ...*distantCluster) error {
	for _, p := range places {
		progress("%v, %.0f acquires a second: at %s", d.roundTrip, d.perSecond, p.name)
		var benches []*bench
		for _, c := range clusters {
			benches = append(benches, c.through(c.system.connect(c.urls[p.from:p.to])))
		}
		latencies, err := d.independentAcquires(ctx, rounds, benches)
		if err != nil {
			return err
		}

		for i, c := range clusters {
			times := latencies[i].times
			run := placeRun{Place: p.name, P50: milliseconds(times.ValueAtQuantile(50)), P99: milliseconds(times.ValueAtQuantile(99))}
			if d.hasHandoffs {
				handoffs, err := benches[i].handoff(ctx, contenders)
				if err != nil {
					return err
				}
				run.Handoffs = handoffs.PerSecond
			}
			c.runs = append(c.runs, run)
		}
	}
	return nil
}

// independentAcquires returns, for each system, the latencies of acquires that do not wait for each
// other. They share one client, which the libraries of both systems allow.
func (d distance) independentAcquires(ctx context.Context, rounds int, benches []*bench) ([]record, error) {
	var clients []client
	for _, b := range benches {
		c, err := b.service.dial(ctx, 0)
		if err != nil {
			return nil, err
		}
		defer c.close()
		clients = append(clients, c)
	}
	return d.alternate(ctx, rounds, clients)
}

// alternate warms the clients up, and returns their latencies. They take turns, and each round begins
// with another one, so that a change in the machine's speed affects all alike.
func (d distance) alternate(ctx context.Context, rounds int, clients []client) ([]record, error) {
	for _, c := range clients {
		if _, err := openLoop(ctx, c, d.acquires/5, d.arrivals(0)); err != nil {
			return nil, err
		}
	}

	records := newRecords(len(clients))
	for round := range rounds {
		for turn := range clients {
			i := (round + turn) % len(clients)
			latencies, err := openLoop(ctx, clients[i], d.acquires, d.arrivals(round))
			if err != nil {
				return nil, err
			}
			for _, took := range latencies {
				records[i].add(took)
			}
		}
	}
	return records, nil
}

// arrivals returns a source of the gaps between Poisson arrivals, which depend only on the round.
func (d distance) arrivals(round int) func() time.Duration {
	random := rand.New(rand.NewPCG(1, uint64(round)))
	return func() time.Duration { return time.Duration(random.ExpFloat64() / d.perSecond * float64(time.Second)) }
}

// openLoop starts n acquires of different locks on schedule, and returns their latencies. It
// releases the locks only when all have been granted.
func openLoop(ctx context.Context, c client, n int, gap func() time.Duration) ([]time.Duration, error) {
	latencies, errs := make([]time.Duration, n), make([]error, n)
	var granted, released sync.WaitGroup
	granted.Add(n)
	next := time.Now()
	for i := range n {
		next = next.Add(gap())
		pause(ctx, time.Until(next))
		begun := time.Now()
		released.Go(func() {
			lock, err := c.lock(ctx, fmt.Sprint("independent-", i))
			latencies[i] = time.Since(begun)
			granted.Done()
			if granted.Wait(); err == nil {
				err = lock.unlock(ctx)
			}
			errs[i] = err
		})
	}
	released.Wait()
	return latencies, cmp.Or(errs...)
}
