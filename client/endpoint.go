package client

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// endpoint is one node of the cluster, or a proxy in front of the cluster.
type endpoint struct {
	base  string // scheme://host[:port][/path], without a trailing slash
	lines *lines // nil if requests go through net/http

	// The fields below are guarded by the balancer's mutex.
	failures   int     // consecutive failures
	answered   bool    // it has responded as a DoubleDutch server before
	badUntil   instant // end of its backoff
	cluster    string  // cluster ID; empty until known
	avoidUntil instant // until then, other endpoints are preferred if they are available soon
}

// balancer tracks the health of the endpoints and picks one for each attempt. All requests of a
// client share it, so that only one of them loses time on an endpoint that is down.
type pool struct {
	clock *clock

	mu        sync.Mutex // guards the fields below and the state of the endpoints
	endpoints []*endpoint
	preferred int // index of the endpoint that most recently responded
}

// newBalancer initially prefers a random endpoint, which spreads clients across the cluster. bases
// must not be empty.
func newPool(bases []string, clock *clock) *pool {
	p := &pool{clock: clock}
	for _, base := range bases {
		p.endpoints = append(p.endpoints, &endpoint{base: base})
	}
	p.preferred = rand.IntN(len(p.endpoints))
	return p
}

// connect gives each endpoint a connection pool, where possible. It returns a function that calls
// end and closes the pools.
func (p *pool) connect(end func()) func() {
	for _, e := range p.endpoints {
		e.lines = newLines(e.base)
	}
	return func() {
		end()
		for _, e := range p.endpoints {
			e.lines.end()
		}
	}
}

// endpointState is how one call has used an endpoint so far.
type standing int

const (
	usual standing = iota
	busy           // an attempt is in progress, so other endpoints are preferred
	fresh          // not tried yet, and to be tried regardless of its backoff
)

// pick returns the endpoint to try next, and the delay before trying it.
func (p *pool) pick(stands func(*endpoint) standing) (*endpoint, time.Duration) {
	now := p.clock.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	var best *endpoint
	var least, pause time.Duration
	for i := range p.endpoints {
		e := p.endpoints[(p.preferred+i)%len(p.endpoints)]
		wait := max(e.badUntil.sub(now), 0)
		cost := wait
		if now < e.avoidUntil {
			cost += avoidCost
		}
		switch stands(e) {
		case busy:
			cost += busyCost
		case fresh:
			cost -= freshLead
			wait = 0
		}
		if best == nil || cost < least {
			best, least, pause = e, cost, wait
		}
	}
	return best, pause
}

// How much longer a request would rather wait for another endpoint than use one that is busy or has
// recently timed out.
const (
	busyCost  = time.Second
	avoidCost = 2 * time.Second
	freshLead = time.Hour // outweighs all other costs
)

// ok records a proper response from e.
func (p *pool) ok(e *endpoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.failures, e.badUntil, e.avoidUntil, e.answered = 0, 0, 0, true
	for i := range p.endpoints {
		if p.endpoints[i] == e {
			p.preferred = i
		}
	}
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
	// An endpoint that timed out is avoided for longer, because each attempt on it costs a timeout.
	minAvoid = 5 * time.Second
	maxAvoid = 30 * time.Second
)

// failed puts e into backoff, for at least retryAfter.
func (p *pool) failed(e *endpoint, leaveAlone time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pause := max(backoff(e.failures, minBackoff, maxBackoff), leaveAlone)
	e.failures++
	e.badUntil = max(e.badUntil, p.clock.now().add(later(pause)))
}

// stalled records that e accepted a request and did not respond in time.
func (p *pool) stalled(e *endpoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pause := backoff(e.failures, minAvoid, maxAvoid)
	e.failures++
	e.avoidUntil = max(e.avoidUntil, p.clock.now().add(later(pause)))
}

// backoff returns an exponential delay: first, doubled for each failure, up to most.
func backoff(failures int, first, most time.Duration) time.Duration {
	if failures > 10 {
		return most
	}
	return min(first<<failures, most)
}

// jitter adds up to 25% to d, so that clients that failed together do not retry together.
func later(d time.Duration) time.Duration { return d + time.Duration(rand.Int64N(int64(d)/4+1)) }

// all reports whether is returns true for every endpoint.
func (p *pool) all(is func(*endpoint) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !slices.ContainsFunc(p.endpoints, func(e *endpoint) bool { return !is(e) })
}

// count returns the number of endpoints for which is returns true.
func (p *pool) count(is func(*endpoint) bool) int {
	n := 0
	p.all(func(e *endpoint) bool {
		if is(e) {
			n++
		}
		return true
	})
	return n
}

func (p *pool) size() int { return len(p.endpoints) }
