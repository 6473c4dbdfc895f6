package main

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

const shardCount = 16

// A group is a server, and the leaders of each shard among all replicas.
type group struct {
	t       *testing.T
	server  *ddtest.Server
	leaders [shardCount]atomic.Int32
}

type replica struct {
	client *client.Client
	shards atomic.Int32
	stop   func()
}

func (g *group) join() *replica {
	dd, err := client.New(g.server.Endpoints(), client.WithHTTPClient(g.server.HTTPClient()))
	if err != nil {
		g.t.Fatal(err)
	}
	r := &replica{client: dd}

	work := func(ctx context.Context, shard int, _ *client.Lease) error {
		if g.leaders[shard].Add(1) > 1 {
			g.t.Errorf("shard %d has two leaders", shard)
		}
		r.shards.Add(1)
		<-ctx.Done()
		r.shards.Add(-1)
		g.leaders[shard].Add(-1)
		return nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		(&balancer{client: dd, prefix: "outbox/", shards: shardCount, work: work}).run(ctx)
	}()

	r.stop = func() {
		cancel()
		<-done
		_ = dd.Close()
	}
	g.t.Cleanup(r.stop)
	return r
}

// requireBalance waits, and checks that the replicas lead all shards, with at most an equal share each.
func (g *group) requireBalance(event string, wait time.Duration, replicas ...*replica) {
	g.t.Helper()
	time.Sleep(wait)

	limit := (shardCount + len(replicas) - 1) / len(replicas)
	total := 0
	for i, r := range replicas {
		shards := int(r.shards.Load())
		if shards > limit {
			g.t.Errorf("after %s, replica %d leads %d shards, want at most %d", event, i, shards, limit)
		}
		total += shards
	}
	if total != shardCount {
		g.t.Fatalf("after %s, %d shards have a leader, want %d", event, total, shardCount)
	}
}

func TestShardsFollowTheReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{t: t, server: ddtest.Start(t, ddtest.InMemory())}
		const soon = 3 * pollInterval

		first := g.join()
		g.requireBalance("the start", soon, first)

		second := g.join()
		third := g.join()
		g.requireBalance("a join", soon, first, second, third)

		g.server.Hang()
		time.Sleep(time.Minute)
		g.server.Resume()
		g.requireBalance("an outage", 2*memberTTL+soon, first, second, third)

		// A closed client releases nothing, so the server sees a crash.
		_ = first.client.Close()
		g.requireBalance("a crash", memberTTL+soon, second, third)

		second.stop()
		g.requireBalance("a shutdown", soon, third)
	})
}
