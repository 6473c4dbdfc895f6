package client

import (
	"context"
	"iter"
	"net/http"
	"time"
)

// DefaultTermTTL is how long an unresponsive leader keeps its leadership, unless [TTL] is used.
const DefaultTermTTL = 10 * time.Second

// Leadership is a won election: a lease on the lock with the election's name. It can be lost like
// any lease, and the application must then stop acting as the leader.
type Leadership struct{ *Lease }

// Leader describes the current leader of an election.
type Leader struct {
	Owner string
	Value string // the value that the leader passed to Campaign
	Token uint64 // the fencing token of the term, greater than those of all earlier terms
	Since time.Time
}

// Campaign waits until this client is elected. It publishes value, such as the leader's address, to
// observers. An election is a lock: candidates are elected in FIFO order, and the options, errors
// and guarantees are those of [Client.Lock]. Once it is queued, a candidate outlasts any outage,
// unless [WithRetryTimeout] was used. It logs a warning if the outage lasts.
//
// Campaign gives one term. A service that should lead again after a loss uses [Client.Lead].
func (c *Client) Campaign(ctx context.Context, name, value string, options ...LockOption) (*Leadership, error) {
	withDefaults := append([]LockOption{TTL(DefaultTermTTL), Candidate()}, options...)
	lease, err := c.Lock(ctx, name, append(withDefaults, Metadata(value))...)
	if err != nil {
		return nil, err
	}
	return &Leadership{lease}, nil
}

// Candidate marks an acquire as a campaign, as [Client.Campaign] does. The console then lists the
// lock as an election, and diagnostics do not report a long term. Locking is not affected.
func Candidate() LockOption { return lockOption(func(o *lockOptions) { o.candidate = true }) }

// warnOfLongOutage returns the onOutage for one poll of a queued candidate, which would otherwise look
// like a healthy standby for as long as the outage lasts.
func (c *Client) warnOfLongOutage(election string) func(error, time.Duration) {
	hasWarned := false
	return func(why error, lasted time.Duration) {
		if lasted >= DefaultPatience && !hasWarned {
			hasWarned = true
			c.config.log().Warn("doubledutch client: no server is available for the candidate; still trying",
				"election", election, "error", why)
		}
	}
}

// Resign ends the leadership like [Lease.Unlock]. The next candidate takes over immediately.
func (l *Leadership) Resign(ctx context.Context) error { return l.Unlock(ctx) }

// Leader returns the current leader, or [ErrNoLeader] if there is none.
func (c *Client) Leader(ctx context.Context, name string) (*Leader, error) {
	info, err := c.Get(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case len(info.Holders) == 0:
		return nil, wrap("election "+quoteNames([]string{name}), ErrNoLeader)
	}
	return info.leader(), nil
}

// leader returns the current leader, or nil if there is none.
func (l *LockInfo) leader() *Leader {
	if len(l.Holders) == 0 {
		return nil
	}
	holder := &l.Holders[0]
	return &Leader{Owner: holder.Owner, Value: holder.Metadata, Token: holder.Token, Since: holder.Since}
}

// Observe yields the current leader and then each new one, until ctx is done. A nil leader means
// that there is none. Very short terms may be skipped. The sequence ends after the first error,
// which comes from [Client.Watch] or [Client.Get].
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[*Leader, error] {
	return func(yield func(*Leader, error) bool) {
		var last *Leader
		first := true

		// The stream starts before the first read, so no change can be missed in between.
		for event, err := range c.Watch(ctx, OfLock(name)) {
			if err != nil {
				yield(nil, err)
				return
			}
			switch event.Kind {
			case "queued", "cancelled", "timed_out", "asked":
				continue // these events do not change the leader
			}

			req := &request{method: http.MethodGet, path: lockPath(name)}
			c.markEstablished(req, watchTTL)
			var info LockInfo
			if err := c.sendQuery(ctx, req, "held", &info); err != nil {
				yield(nil, wrap("get lock "+quoteNames([]string{name}), err))
				return
			}

			current := info.leader()
			if !first && sameTerm(last, current) {
				continue
			}

			first = false
			last = current
			if !yield(current, nil) {
				return
			}
		}
	}
}

func sameTerm(a, b *Leader) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Token == b.Token
}
