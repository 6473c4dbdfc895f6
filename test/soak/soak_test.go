//go:build linux && torture

package soak

import (
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"
)

var (
	rounds = flag.Int("soak.rounds", 9, "number of rounds, at least 3")
	visits = flag.Int("soak.visits", 3000, "how often each client calls in a round")
	// The default is more than the history (100,000) and the list of spent keys (262,144) can hold.
	burst = flag.Int("soak.burst", 270_000, "short leases after each round; with fewer, the history may look like a leak")
)

const (
	// visitInterval bounds the rate of each client, and so the number of its open leases.
	visitInterval = 20 * time.Millisecond
	// visitsPerTransfer is how many visits each client makes under one leader.
	visitsPerTransfer = 250
)

func TestSoak(t *testing.T) {
	if *rounds < 3 {
		t.Fatalf("-soak.rounds is %d, but the comparison needs at least 3", *rounds)
	}
	c := startCluster(t)
	started := time.Now()
	var readings []usage
	for round := 1; round <= *rounds; round++ {
		runClients(t, c)
		if err := takeShortLeases(c, *burst); err != nil {
			t.Fatal("the burst of leases:", err)
		}
		if err := displaceCachedEntries(c.anyNode()); err != nil {
			t.Fatal("the leases after the burst:", err)
		}
		c.awaitRest(t)
		u := c.usage(t)
		t.Logf("round %d of %d, after %v: %v", round, *rounds, time.Since(started).Round(time.Second), u)
		readings = append(readings, u)
	}
	for _, leak := range leaks(readings) {
		t.Error(leak)
	}
}

// runClients runs all clients at once, and moves the leader meanwhile. A visit may fail when the
// leader moves, but a client whose visits fail often does not reach the code that it is to test.
func runClients(t *testing.T, c *cluster) {
	t.Helper()
	var wg sync.WaitGroup
	transferDue := make(chan struct{}, *visits)
	problems := make([]error, len(clients))
	for i, client := range clients {
		wg.Go(func() {
			pace := time.NewTicker(visitInterval)
			defer pace.Stop()
			failures := 0
			for visit := range *visits {
				<-pace.C
				if i == 0 && visit%visitsPerTransfer == visitsPerTransfer/2 {
					transferDue <- struct{}{}
				}
				if err := client.visit(c.anyNode()); err != nil {
					if failures++; failures > *visits/10 {
						problems[i] = fmt.Errorf("%s: %d of %d visits failed, the last with: %w", client.name, failures, visit+1, err)
						return
					}
				}
			}
		})
	}
	go func() {
		wg.Wait()
		close(transferDue)
	}()
	transfers := 0
	var lastErr error
	for range transferDue {
		if _, lastErr = c.anyNode().call("POST", "/v1/cluster/transfer", "{}"); lastErr == nil {
			transfers++
		}
	}
	for _, problem := range problems {
		if problem != nil {
			t.Error(problem)
		}
	}
	if transfers == 0 {
		t.Errorf("the leader never moved: %v", lastErr)
	}
	if t.Failed() {
		t.FailNow()
	}
}
