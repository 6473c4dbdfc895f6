package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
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
	joined  int
	leaders [shardCount]atomic.Int32
}

type replica struct {
	client *client.Client
	shards atomic.Int32
	stop   func()
}

func (g *group) join() *replica {
	g.joined++
	owner := client.WithOwner(fmt.Sprint("replica-", g.joined))
	dd, err := client.New(g.server.Endpoints(), client.WithHTTPClient(g.server.HTTPClient()), owner)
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

// requireNoErrors checks every second, for the given time, that the server reports no error.
func (g *group) requireNoErrors(duration time.Duration) {
	g.t.Helper()
	for range duration / time.Second {
		time.Sleep(time.Second)

		response, err := g.server.HTTPClient().Get(g.server.Endpoints()[0] + "/v1/findings")
		if err != nil {
			g.t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK || bytes.Contains(body, []byte(`"severity":"error"`)) {
			g.t.Fatalf("got the findings %s (%v)", body, err)
		}
	}
}

// Each step moves shards, so most terms are short.
func TestRollingDeploymentsRaiseNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{t: t, server: ddtest.Start(t, ddtest.InMemory())}
		replicas := []*replica{g.join(), g.join(), g.join()}

		for range 3 {
			for i, old := range replicas {
				replicas[i] = g.join()
				g.requireNoErrors(5 * time.Second)
				old.stop()
				g.requireNoErrors(5 * time.Second)
			}
		}
		g.requireBalance("the deployments", 0, replicas...)

		_ = replicas[0].client.Close()
		g.requireNoErrors(2 * memberTTL)
		g.requireBalance("a crash", 0, replicas[1:]...)
	})
}
