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

// distances are the round trips between the nodes, each with the number of acquires in a round. A
// round must end within a third of the TTL, or renewals would add to the load.
var distances = []struct {
	roundTrip time.Duration
	acquires  int
}{{2 * time.Millisecond, 500}, {70 * time.Millisecond, 70}}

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
		result := distanceResult{RoundTrip: milliseconds(int64(d.roundTrip)), Acquires: o.rounds * d.acquires}
		if result.Ping, err = ping(d.roundTrip); err != nil {
			return err
		}
		if result.Ours, _, err = distantOurs.measure(ctx, o, shared, d.roundTrip, d.acquires); err != nil {
			return err
		}
		if result.Etcd, r.Etcd, err = distantEtcd.measure(ctx, o, shared, d.roundTrip, d.acquires); err != nil {
			return err
		}
		r.Distances = append(r.Distances, result)
	}
	return nil
}

// measure starts the system, and returns a run for each place.
func (s distantSystem) measure(ctx context.Context, o *options, shared string, roundTrip time.Duration, acquires int) (runs []placeRun, version string, err error) {
	start := func(ctx context.Context, h *host) (*service, error) {
		h.roundTrip = roundTrip
		return s.start(ctx, h)
	}
	err = withSystem(ctx, o, shared, start, func(ctx context.Context, b *bench) error {
		version = b.service.version
		pause(ctx, o.time) // until the work of starting is over
		b.warmUp, b.time = max(b.warmUp, 10*roundTrip), max(b.time, 80*roundTrip)
		leader, err := s.leader(ctx, b.service)
		if err != nil {
			return err
		}
		afterLeader := slices.Index(b.service.urls, leader) + 1
		urls := slices.Concat(b.service.urls[afterLeader:], b.service.urls[:afterLeader])
		for _, p := range places {
			progress("%v: %s, at %s", roundTrip, s.name, p.name)
			b := b.through(s.connect(urls[p.from:p.to]))
			p50, p99, err := b.independentAcquires(ctx, o.rounds, acquires)
			if err != nil {
				return err
			}
			handoffs, err := b.handoff(ctx, contenders)
			if err != nil {
				return err
			}
			runs = append(runs, placeRun{p.name, p50, p99, handoffs.PerSecond})
		}
		last, err := s.leader(ctx, b.service)
		if err == nil && last != leader {
			return fmt.Errorf("the leader of %s changed during the measurement", s.name)
		}
		return err
	})
	return runs, version, err
}

// independentAcquires returns the latency in milliseconds of acquires that do not wait for each
// other. They share one client, which the libraries of both systems allow.
func (b *bench) independentAcquires(ctx context.Context, rounds, perRound int) (p50, p99 float64, err error) {
	c, err := b.service.dial(ctx, 0)
	if err != nil {
		return 0, 0, err
	}
	defer c.close()
	random := rand.New(rand.NewPCG(1, 2)) // the same Poisson arrivals for each system
	gap := func() time.Duration { return time.Duration(random.ExpFloat64() * float64(b.host.roundTrip)) }
	if _, err := openLoop(ctx, c, perRound/5, gap); err != nil { // the warm-up
		return 0, 0, err
	}
	all := newRecords(1)[0]
	for range rounds {
		latencies, err := openLoop(ctx, c, perRound, gap)
		if err != nil {
			return 0, 0, err
		}
		for _, d := range latencies {
			all.add(d)
		}
	}
	return milliseconds(all.times.ValueAtQuantile(50)), milliseconds(all.times.ValueAtQuantile(99)), nil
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
