package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	overloadClients = 20
	overloadTTL     = 10 * time.Second
	// overloadTime outlasts the TTL, so that a lease without renewals is lost.
	overloadTime = 15 * time.Second
	capacityTime = 6 * time.Second
	// capacityWorkers are enough to saturate the cluster, but too few to cause timeouts.
	capacityWorkers = 64
)

// overloadFactors are the loads, as multiples of a system's own capacity.
var overloadFactors = []float64{2, 5}

// overloadFigures has one value for each round in each field.
type overloadFigures struct {
	capacity []float64 // grants per second
	offered  []float64 // acquires, in percent of the capacity
	granted  []float64 // grants, in percent of the capacity
	lost     []float64 // leases
}

// compareOverloads prints what happens to DoubleDutch and etcd while acquires keep arriving faster
// than they can be served.
func compareOverloads(ctx context.Context, o *options) error {
	return withBinary(ctx, o, func(shared string) error {
		if err := buildEtcd(ctx, o, shared); err != nil {
			return err
		}
		// That is what the servers would choose under a real quota.
		if err := os.Setenv("GOMAXPROCS", "2"); err != nil {
			return err
		}

		figures := map[string][]overloadFigures{}
		for _, system := range overloadSystems {
			figures[system.name] = make([]overloadFigures, len(overloadFactors))
		}
		for range o.rounds {
			for _, system := range overloadSystems {
				if err := system.measureRound(ctx, o, shared, figures[system.name]); err != nil {
					return fmt.Errorf("%s: %w", system.name, err)
				}
			}
		}

		printOverloads(figures)
		return nil
	})
}

func printOverloads(figures map[string][]overloadFigures) {
	fmt.Printf("| System | Capacity, grants/s | Acquires, %% of capacity | Grants, %% of capacity | Leases lost, of %d |\n", 2*overloadClients)
	fmt.Println("|---|--:|--:|--:|--:|")
	for _, system := range overloadSystems {
		for _, row := range figures[system.name] {
			fmt.Printf("| %s | %s | %s | %s | %s |\n", system.name,
				medianAndRange(row.capacity), medianAndRange(row.offered), medianAndRange(row.granted), medianAndRange(row.lost))
		}
	}
}

func medianAndRange(values []float64) string {
	sorted := slices.Sorted(slices.Values(values))
	return fmt.Sprintf("%.0f (%.0f–%.0f)", sorted[len(sorted)/2], sorted[0], sorted[len(sorted)-1])
}

// measureRound measures the capacity, and then adds a value to the figures of each load factor.
func (s overloadSystem) measureRound(ctx context.Context, o *options, shared string, figures []overloadFigures) error {
	var capacity float64
	err := s.withQuota(ctx, o, shared, func(load *flood) { capacity = load.saturate(capacityTime) })
	if err != nil {
		return err
	}
	if capacity == 0 {
		return errors.New("the cluster has granted no lock")
	}

	for i, factor := range overloadFactors {
		err := s.withQuota(ctx, o, shared, func(load *flood) {
			offered, granted := load.offer(factor*capacity, overloadTime)
			lost := load.lostLeases()
			progress("%s: capacity %.0f/s, offered %.0f/s, granted %.0f/s, %d leases lost", s.name, capacity, offered, granted, lost)

			row := &figures[i]
			row.capacity = append(row.capacity, capacity)
			row.offered = append(row.offered, 100*offered/capacity)
			row.granted = append(row.granted, 100*granted/capacity)
			row.lost = append(row.lost, float64(lost))
		})
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// withQuota starts a new cluster and its clients, and calls work while the nodes have a CPU quota.
func (s overloadSystem) withQuota(ctx context.Context, o *options, shared string, work func(*flood)) error {
	return withSystem(ctx, o, shared, s.start, func(ctx context.Context, b *bench) error {
		b.host.end = syscall.SIGKILL // an orderly shutdown would first work off the flood

		ctx, cancel := context.WithCancel(ctx)
		load := &flood{ctx: ctx}
		defer load.close()
		defer cancel()
		if err := load.connect(s, b.service); err != nil {
			return err
		}
		load.saturate(time.Second) // opens the connections that a running service would have

		lift, err := b.host.limitCPU(ctx)
		if err != nil {
			return err
		}
		defer lift()
		work(load)
		return nil
	})
}

// flood is the clients of one cluster. Each holds a lease, and half of them also make the load.
type flood struct {
	ctx        context.Context // ends with the measurement
	acquirers  []overloadClient
	bystanders []overloadClient
	leases     []<-chan struct{} // each is closed when its lease is lost

	acquires, grants atomic.Int64
}

func (f *flood) connect(system overloadSystem, s *service) error {
	for _, group := range []*[]overloadClient{&f.acquirers, &f.bystanders} {
		for range overloadClients {
			client, err := system.connect(f.ctx, s)
			if err != nil {
				return err
			}
			*group = append(*group, client)

			lost, err := client.hold(f.ctx, fmt.Sprint("held/", len(f.leases)))
			if err != nil {
				return err
			}
			f.leases = append(f.leases, lost)
		}
	}
	return nil
}

func (f *flood) close() {
	var closing sync.WaitGroup
	for _, client := range slices.Concat(f.acquirers, f.bystanders) {
		closing.Go(client.close)
	}
	closing.Wait()
}

func (f *flood) lostLeases() (count int) {
	for _, lost := range f.leases {
		select {
		case <-lost:
			count++
		default:
		}
	}
	return count
}

// cycle acquires and releases a new lock with one of the clients.
func (f *flood) cycle(index int) {
	client := f.acquirers[index%len(f.acquirers)]
	if release, err := client.tryLock(f.ctx, fmt.Sprint("load/", f.acquires.Add(1))); err == nil {
		f.grants.Add(1)
		release()
	}
}

// saturate returns the grants per second of workers that each wait for their last cycle.
func (f *flood) saturate(duration time.Duration) float64 {
	start := time.Now()
	var workers sync.WaitGroup
	defer workers.Wait()
	for worker := range capacityWorkers {
		workers.Go(func() {
			for time.Since(start) < duration && f.ctx.Err() == nil {
				f.cycle(worker)
			}
		})
	}

	_, granted := f.ratesOfSecondHalf(duration)
	return granted
}

// offer starts cycles at a fixed rate per second, however many are still in progress.
func (f *flood) offer(rate float64, duration time.Duration) (offered, granted float64) {
	start := time.Now()
	go func() {
		for started := 0; time.Since(start) < duration; time.Sleep(10 * time.Millisecond) {
			for due := int(rate * time.Since(start).Seconds()); started < due; started++ {
				go f.cycle(started)
			}
		}
	}()

	return f.ratesOfSecondHalf(duration)
}

// ratesOfSecondHalf waits for duration, and returns the acquires and grants per second. It leaves
// out the first half, because a collapse takes a few seconds.
func (f *flood) ratesOfSecondHalf(duration time.Duration) (offered, granted float64) {
	pause(f.ctx, duration/2)
	start := time.Now()
	acquires := f.acquires.Load()
	grants := f.grants.Load()

	pause(f.ctx, duration/2)
	seconds := time.Since(start).Seconds()
	return float64(f.acquires.Load()-acquires) / seconds, float64(f.grants.Load()-grants) / seconds
}
