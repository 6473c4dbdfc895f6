package redis

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Clients of Redis poll a lock that somebody holds. Clients of other protocols, which wait in its queue, would always get the lock before
// them. So a command that finds such a lock held also stands in the queue for a moment. If the client comes back with the same value, it gets its
// place back.

// asking remembers the clients that have polled locks and did not get them. It forgets one that does not come back within some seconds.
type asking struct {
	mu           sync.Mutex // guards what follows
	newer, older map[wanted]polled
	turned       time.Time // newer began
}

type wanted struct{ lock, value string }

// polled says when a client asked first, and when it was refused last.
type polled struct{ first, refused time.Time }

// take returns since when a client has polled and for how long it was away, and forgets it: if several clients have the same value, only one gets
// the place.
func (a *asking) take(w wanted) (first time.Time, away time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, known := range []map[wanted]polled{a.newer, a.older} {
		if p, ok := known[w]; ok {
			delete(known, w)
			return p.first, time.Since(p.refused)
		}
	}
	return time.Now(), 0
}

func (a *asking) keep(w wanted, first time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.turned) > askedAgain || len(a.newer) >= maxAsking {
		a.newer, a.older, a.turned = make(map[wanted]polled), a.newer, time.Now()
	}
	a.newer[w] = polled{first, time.Now()}
}

// stay returns how long a client stands in the queue that was away for so long before. Locks fall free while a client is away, and each time if its
// pauses are in step with the holds of others. So it stays for longer than it was away, and not always equally long.
func stay(away time.Duration) time.Duration {
	if away <= 0 {
		return firstStay
	}
	return min(max(firstStay, away+away/2+rand.N(away)), longestStay)
}

// isContended reports whether clients that ask again and again would hardly get a lock that has a holder with this metadata.
func isContended(waiters int, metadata string) bool {
	_, ours := parseMetadata(metadata)
	return waiters > 0 || !ours
}

// stand is for a command that has changed nothing because another client holds its only key. It runs the command again as if the key were
// free. If the command would take the key, the client waits for it for a moment. taken is nil if it did not get the key.
func (c *client) stand(s spec, args []string, t *tx) (reply any, taken *command.Acquire) {
	name := t.inVain()
	if name == "" || c.transaction.open || c.in.Buffered() > 0 {
		return nil, nil
	}
	free := &tx{c: c, keys: map[string]*key{name: {}}}
	reply, err := s.run(free, args)
	if err != nil || len(free.keys) != 1 {
		return nil, nil
	}
	v := free.keys[name].now
	if !v.exists || v.hash {
		return nil, nil
	}
	a, err := free.newAcquire(name, v)
	if err != nil || !c.waitBriefly(a) {
		return nil, nil
	}
	return reply, a
}

// inVain returns the only key that was read, if it is a contended lock and stays as it is, or "".
func (t *tx) inVain() string {
	for name, k := range t.keys {
		if len(t.keys) == 1 && k.contended && k.before.exists && k.now == k.before && !k.touched {
			return name
		}
	}
	return ""
}

// waitBriefly acquires a lock if it falls free in a moment. It ends at once when the client sends something, since several programs may
// share the connection.
func (c *client) waitBriefly(a *command.Acquire) bool {
	w := wanted{a.Name, a.Metadata}
	first, away := c.frontend.asking.take(w)
	// The table counts the time threefold, for clients that are away for most of it. Ours stand in the queue for more than half.
	asked := ((headStart + time.Since(first)) / 2).Truncate(time.Millisecond)
	a.Wait, a.Asked = min(int64(stay(away)), a.Ttl/stayOfTTL), int64(asked)
	hush := func() {}
	out, err := c.svc.Acquire(c.conn, a, service.Policy{NewKey: true, Placed: func() { hush = c.interruptible() }})
	hush()
	if err == nil && out.Code == locktable.Granted {
		return true
	}
	if err == nil || err == apierr.ErrGone { // otherwise an older server may not know such places
		c.frontend.asking.keep(w, first)
	}
	return false
}

// interruptible ends the present wait when the client sends something, until hush is called.
func (c *client) interruptible() (hush func()) {
	over := make(chan struct{})
	go func() {
		defer close(over)
		_, _ = c.in.Peek(1)
		c.conn.Interrupt()
	}()
	return func() {
		_ = c.conn.SetReadDeadline(time.Unix(1, 0))
		<-over
		_ = c.conn.SetReadDeadline(time.Time{})
	}
}
