package loadgen

import (
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// The workloads.
const (
	Pairs   = "pairs"   // acquire and release uncontended locks
	Handoff = "handoff" // pass one lock around among all connections
	Hold    = "hold"    // hold and renew many locks
	Wait    = "wait"    // keep many connections waiting for one lock
)

// The APIs that the load can use. Text (/getLock) supports only Pairs and Handoff, without owner or
// metadata.
const (
	V1   = "v1"
	Text = "text"
)

// Plan describes the load to generate.
type Plan struct {
	Workload  string
	Interface string
	// Endpoints share the connections evenly. A connection that fails moves to the next endpoint.
	Endpoints []*Endpoint
	APIKey    string
	// Connections is the number of concurrent clients. Wait opens one more, which holds the lock.
	Connections int
	WarmUp      time.Duration // excluded from the results; Pairs and Handoff only
	Duration    time.Duration // of the measurement
	Timeout     time.Duration // for a response; does not apply while waiting for a lock
	TTL         time.Duration
	Prefix      string // of all lock names; each run appends a random part
	Names       int    // Pairs: the number of lock names, at least one per connection
	// Slots applies to Pairs. It is the size of each semaphore, of which a cycle takes one permit,
	// or 0 for a mutex.
	Slots int
	Locks int // Hold: the number of locks, at least one per connection
	// Rate, if positive, is the total number of operations to start per second, regardless of
	// whether earlier ones have finished. A connection that falls behind catches up, and latency is
	// measured from the scheduled start. Pairs and Hold only.
	Rate     float64
	Owner    int // size of the owner, in bytes
	Metadata int // size of the metadata, in bytes
}

// The limits of a plan. Beyond them, the server would reject the requests or the results would be
// meaningless.
const (
	maxConnections = 1_000_000
	maxNames       = 1 << 32
	maxOwner       = 256
	maxMetadata    = 4096
	maxPrefix      = 256
	minTTL         = time.Second
)

func (p *Plan) usesTextAPI() bool { return p.Interface == Text }

// Check returns an error that describes the first invalid setting, if any.
func (p *Plan) Check() error {
	switch {
	case p.Workload != Pairs && p.Workload != Handoff && p.Workload != Hold && p.Workload != Wait:
		return fmt.Errorf("unknown workload %q: use pairs, handoff, hold or wait", p.Workload)
	case p.Interface != V1 && !p.usesTextAPI():
		return fmt.Errorf("unknown interface %q: use v1 or text", p.Interface)
	case p.usesTextAPI() && p.Workload != Pairs && p.Workload != Handoff:
		return fmt.Errorf(
			"the text API (--interface %s) cannot renew or list locks, so it cannot run %q: use --interface v1",
			p.Interface, p.Workload)
	case p.usesTextAPI() && p.Owner+p.Metadata > 0:
		return fmt.Errorf("the text API (--interface %s) supports neither owner nor metadata: use --interface v1",
			p.Interface)
	case p.Slots < 0:
		return fmt.Errorf("--slots is %d, but must be positive", p.Slots)
	case p.Slots > 0 && (p.usesTextAPI() || p.Workload != Pairs):
		return errors.New("--slots requires the workload pairs and --interface v1")
	case len(p.Endpoints) == 0:
		return errors.New("no server address was given")
	case p.Connections < 1 || p.Connections > maxConnections:
		return fmt.Errorf("the number of connections is %d, but must be from 1 to %d", p.Connections, maxConnections)
	case p.Duration <= 0 || p.Timeout <= 0 || p.WarmUp < 0:
		return fmt.Errorf(
			"the duration (%s) and timeout (%s) must be positive, and the warm-up (%s) must not be negative",
			p.Duration, p.Timeout, p.WarmUp)
	case p.TTL < minTTL:
		return fmt.Errorf("the TTL is %s, but must be at least %s", p.TTL, minTTL)
	case p.Owner < 0 || p.Owner > maxOwner:
		return fmt.Errorf("the owner size is %d, but must be from 0 to %d bytes", p.Owner, maxOwner)
	case p.Metadata < 0 || p.Metadata > maxMetadata:
		return fmt.Errorf("the metadata size is %d, but must be from 0 to %d bytes", p.Metadata, maxMetadata)
	case len(p.Prefix) > maxPrefix:
		return fmt.Errorf("the prefix has %d bytes, but the limit is %d", len(p.Prefix), maxPrefix)
	}
	return p.checkNumbers()
}

func (p *Plan) checkNumbers() error {
	switch {
	case p.Workload == Pairs && (p.Names < p.Connections || p.Names > maxNames):
		return fmt.Errorf("--names is %d, but must be from %d to %d: each connection needs a name of its own",
			p.Names, p.Connections, maxNames)
	case p.Workload == Hold && (p.Locks < p.Connections || p.Locks > maxNames):
		return fmt.Errorf("--locks is %d, but must be from %d to %d: each connection needs a lock of its own",
			p.Locks, p.Connections, maxNames)
	case p.Workload == Hold && p.interval() > p.TTL*2/3:
		return fmt.Errorf(
			"each lock would be renewed every %s, which is too seldom for a TTL of %s: raise --rate or --ttl",
			p.interval().Round(time.Millisecond), p.TTL)
	case p.Rate < 0:
		return fmt.Errorf("the rate is %g, but must be positive", p.Rate)
	case p.Rate > 0 && p.Workload != Pairs && p.Workload != Hold:
		return fmt.Errorf("the workload %q does not take a rate: it runs as fast as the server passes the lock on",
			p.Workload)
	}
	return nil
}

// interval returns the time between two renewals of a lease.
func (p *Plan) interval() time.Duration {
	if p.Rate > 0 {
		return time.Duration(float64(p.Locks) / p.Rate * float64(time.Second))
	}
	return p.TTL / 3
}

// randomText returns n cryptographically random letters and digits.
func randomText(n int) string {
	text := ""
	for len(text) < n {
		text += rand.Text()
	}
	return text[:n]
}
