//go:build linux && torture

package torture

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

var overloadTime = flag.Duration("torture.overload", 20*time.Second, "with -torture.surge, how long the load stays at twice the capacity")

const (
	overloadClients = 20
	overloadTTL     = 10 * time.Second
	// overloadShare is so small that two cores suffice to generate twice the capacity.
	overloadShare = quotaPeriod / 10
	// capacityWorkers are enough to saturate the cluster, but too few to cause timeouts.
	capacityWorkers = 64
)

// TestSurgeOverload is a benchmark: acquires keep arriving at twice the capacity of three nodes.
// It asserts nothing about the figures.
func TestSurgeOverload(t *testing.T) {
	if *surgeRounds == 0 {
		t.Skip("SKIP: no -torture.surge")
	}
	t.Setenv("GOMAXPROCS", "2") // what the nodes would choose under a real quota

	compareVersions(t, *surgeRounds, func(t *testing.T, c *contender, _ string) {
		var capacity float64
		t.Run("capacity", func(t *testing.T) {
			capacity = startOverload(t, c.program).measureCapacity(*overloadTime / 2)
		})
		if capacity == 0 {
			t.Fatal("the cluster has granted no lock")
		}
		c.note("capacity, grants per second", capacity)

		t.Run("overload", func(t *testing.T) {
			load := startOverload(t, c.program)
			offered, granted := load.offer(2*capacity, *overloadTime)

			c.note("acquires, % of capacity", 100*offered/capacity)
			c.note("grants, % of capacity", 100*granted/capacity)
			c.note(fmt.Sprintf("leases lost, of %d", len(load.leases)), float64(countLost(load.leases)))
		})
	})
}

// overload is a new cluster with a CPU quota, and the clients that put it under load.
type overload struct {
	ctx     context.Context // ends with the test
	clients []*client.Client
	leases  []*client.Lease // one of each client, and as many of clients that only renew

	acquires, grants atomic.Int64
}

func startOverload(t *testing.T, program string) *overload {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	s := startSurgeCluster(t, program, private)

	load := &overload{ctx: t.Context()}
	hold := func(dd *client.Client, name string) {
		lease, err := dd.Lock(t.Context(), name, client.TTL(overloadTTL))
		s.check(err)
		load.leases = append(load.leases, lease)
	}

	for i := range overloadClients {
		dd := s.newClient()
		load.clients = append(load.clients, dd)
		hold(dd, fmt.Sprint("own/", i))
		hold(s.newClient(), fmt.Sprint("bystander/", i))
	}

	load.measureCapacity(time.Second) // opens the connections that a running service would have
	for _, n := range s.nodes {
		s.limitCPU(n, overloadShare)
	}
	return load
}

// cycle acquires and releases a new lock with one of the clients.
func (o *overload) cycle(index int) {
	dd := o.clients[index%len(o.clients)]
	if lease, err := dd.TryLock(o.ctx, fmt.Sprint("load/", o.acquires.Add(1))); err == nil {
		o.grants.Add(1)
		_ = lease.Unlock(o.ctx) // otherwise it expires
	}
}

// measureCapacity returns the grants per second of workers that each wait for their last cycle.
func (o *overload) measureCapacity(duration time.Duration) float64 {
	start := time.Now()
	var workers sync.WaitGroup
	defer workers.Wait()
	for worker := range capacityWorkers {
		workers.Go(func() {
			for time.Since(start) < duration {
				o.cycle(worker)
			}
		})
	}

	_, granted := o.ratesOfSecondHalf(duration)
	return granted
}

// offer starts cycles at a fixed rate per second, however many are still in progress.
func (o *overload) offer(rate float64, duration time.Duration) (offered, granted float64) {
	start := time.Now()
	go func() {
		for started := 0; time.Since(start) < duration; time.Sleep(10 * time.Millisecond) {
			for due := int(rate * time.Since(start).Seconds()); started < due; started++ {
				go o.cycle(started)
			}
		}
	}()

	return o.ratesOfSecondHalf(duration)
}

// ratesOfSecondHalf waits for duration, and returns the acquires and grants per second. It leaves
// out the first half, because a collapse takes a few seconds.
func (o *overload) ratesOfSecondHalf(duration time.Duration) (offered, granted float64) {
	time.Sleep(duration / 2)
	start := time.Now()
	acquires := o.acquires.Load()
	grants := o.grants.Load()

	time.Sleep(duration / 2)
	seconds := time.Since(start).Seconds()
	return float64(o.acquires.Load()-acquires) / seconds, float64(o.grants.Load()-grants) / seconds
}
