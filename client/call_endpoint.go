package client

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/transport"
)

// endpoint is one node of the cluster, or a proxy in front of the cluster.
type endpoint struct {
	base  string // scheme://host[:port][/path], without a trailing slash
	conns *transport.Endpoint

	// The fields below are guarded by the balancer's mutex.
	failures     int     // consecutive failures
	respondedAt  instant // when it last gave a proper response
	backoffUntil instant
	clusterID    string   // empty until known
	reportedIDs  []string // every cluster ID that it has reported
	idForgotten  bool     // clusterID counts only for its own grants
	avoidUntil   instant  // until then, other endpoints are preferred if they are available soon
}

// balancer tracks the health of the endpoints and picks one for each attempt. All requests of a
// client share it, so that only one of them loses time on an endpoint that is down.
type balancer struct {
	clock  *clock
	leader atomic.Pointer[endpoint] // where writes go first, or nil; see call_leader.go

	mu         sync.Mutex // guards the fields below and the state of the endpoints
	endpoints  []*endpoint
	preferred  int     // index of the current endpoint, which changes only after it has failed
	nextSearch instant // the earliest time to search for the leader
	busyUntil  instant // see busyInterval
}

// newBalancer initially prefers a random endpoint, which spreads clients across the cluster. bases
// must not be empty.
func newBalancer(bases []string, clock *clock) *balancer {
	b := &balancer{clock: clock}
	for _, base := range bases {
		b.endpoints = append(b.endpoints, &endpoint{base: base})
	}
	b.preferred = rand.IntN(len(b.endpoints))
	return b
}

// connect gives each endpoint connections of its own, or the application's HTTP client.
func (b *balancer) connect(cfg *config) {
	source := cfg.tlsSource()
	now := func() time.Duration { return time.Duration(b.clock.now()) }
	for _, e := range b.endpoints {
		if cfg.http != nil {
			e.conns = transport.WithClient(e.base, *cfg.http)
		} else {
			e.conns = transport.New(e.base, source, now)
		}
	}
}

// disconnect closes the endpoints' own connections, once their requests have finished.
func (b *balancer) disconnect() {
	for _, e := range b.endpoints {
		e.conns.Close()
	}
}

// endpointState is how one call has used an endpoint so far.
type endpointState int

const (
	ordinary endpointState = iota
	busy                   // an attempt is in progress, so other endpoints are preferred
	untried                // not tried yet, and to be tried regardless of its backoff
)

// pick returns the endpoint to try next, and the delay before trying it.
func (b *balancer) pick(stateOf func(*endpoint) endpointState) (*endpoint, time.Duration) {
	now := b.clock.now()
	b.mu.Lock()
	defer b.mu.Unlock()

	var best *endpoint
	var leastCost, pause time.Duration
	for i := range b.endpoints {
		e := b.endpoints[(b.preferred+i)%len(b.endpoints)]
		wait := max(e.backoffUntil.sub(now), 0)

		cost := wait
		if now < e.avoidUntil {
			cost += avoidCost
		}
		switch stateOf(e) {
		case busy:
			cost += busyCost
		case untried:
			cost -= untriedBonus
			wait = 0
		}

		if best == nil || cost < leastCost {
			best = e
			leastCost = cost
			pause = wait
		}
	}
	return best, pause
}

// How much longer a request would rather wait for another endpoint than use one that is busy or has
// recently timed out.
const (
	busyCost     = time.Second
	avoidCost    = 2 * time.Second
	untriedBonus = time.Hour // outweighs all other costs
)

// noteResponse records a proper response from e.
func (b *balancer) noteResponse(e *endpoint) {
	now := b.clock.now()
	b.mu.Lock()
	defer b.mu.Unlock()

	e.respondedAt = now
	e.failures = 0
	e.backoffUntil = 0
	e.avoidUntil = 0
	if b.endpoints[b.preferred].failures > 0 {
		b.preferred = slices.Index(b.endpoints, e)
	}
}

func (b *balancer) lastResponse(e *endpoint) instant {
	b.mu.Lock()
	defer b.mu.Unlock()
	return e.respondedAt
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
	// An endpoint that timed out is avoided for longer, because each attempt on it costs a timeout.
	minAvoid = 5 * time.Second
	maxAvoid = 30 * time.Second
)

// noteFailure puts e into backoff, for at least retryAfter. A proxy may ask for a delay that would
// cost a waiter its queue position, so retryAfter counts only up to the length of a poll.
func (b *balancer) noteFailure(e *endpoint, retryAfter time.Duration) {
	b.dropLeader(e)

	b.mu.Lock()
	defer b.mu.Unlock()
	pause := max(backoff(e.failures, minBackoff, maxBackoff), min(retryAfter, maxPoll))
	e.failures++
	e.backoffUntil = max(e.backoffUntil, b.clock.now().add(jitter(pause)))
}

// noteTimeout records that e accepted a request and did not respond in time.
func (b *balancer) noteTimeout(e *endpoint) {
	b.dropLeader(e)

	b.mu.Lock()
	defer b.mu.Unlock()
	pause := backoff(e.failures, minAvoid, maxAvoid)
	e.failures++
	e.avoidUntil = max(e.avoidUntil, b.clock.now().add(jitter(pause)))
}

// backoff returns an exponential delay: first, doubled for each failure, up to most.
func backoff(failures int, first, most time.Duration) time.Duration {
	if failures > 10 {
		return most
	}
	return min(first<<failures, most)
}

// jitter adds up to 25% to d, so that clients that failed together do not retry together.
func jitter(d time.Duration) time.Duration { return d + time.Duration(rand.Int64N(int64(d)/4+1)) }

// all reports whether matches returns true for every endpoint.
func (b *balancer) all(matches func(*endpoint) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !slices.ContainsFunc(b.endpoints, func(e *endpoint) bool { return !matches(e) })
}

// count returns the number of endpoints for which matches returns true.
func (b *balancer) count(matches func(*endpoint) bool) int {
	n := 0
	b.all(func(e *endpoint) bool {
		if matches(e) {
			n++
		}
		return true
	})
	return n
}

func (b *balancer) size() int { return len(b.endpoints) }
