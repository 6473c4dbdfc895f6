package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// check checks the clients' complete history.
func (w *world) check() {
	h := &w.oracle.history
	byLock := map[string][]*keyUse{}
	for _, c := range h.keyUses {
		c.broken = w.oracle.brokenAt(c)
		byLock[c.lock] = append(byLock[c.lock], c)
		w.checkOutcomes(c)
		w.checkGhosts(c)
		w.checkWaits(c)
		w.checkRevocations(c)
	}
	reads := map[string][]*read{}
	for _, r := range h.reads {
		reads[r.lock] = append(reads[r.lock], r)
	}
	for lock, cs := range byLock {
		w.checkWindows(lock, cs)
		w.checkReads(reads[lock], cs)
		w.checkQueues(reads[lock], cs)
	}
	w.copies.verify(w)
	w.checkSessions()
	w.checkTrees(byLock)
	w.checkTasks(byLock)
	w.checkLinear(byLock, reads)
}

// maxHolders returns how many clients may hold the lock of c at once. 0 means any number.
func maxHolders(c *keyUse) int {
	switch {
	case c.slots > 0:
		return int(c.slots)
	case c.mode == command.Mode_SHARED:
		return 0
	}
	return 1
}

// checkWindows checks S2 and S3 against the periods in which clients treated their leases as valid.
func (w *world) checkWindows(lock string, all []*keyUse) {
	var cs []*keyUse
	for _, c := range all {
		if c.token != 0 && !c.ack.IsZero() {
			cs = append(cs, c)
		}
	}
	slices.SortFunc(cs, func(a, b *keyUse) int { return int(int64(a.token) - int64(b.token)) })
	for i, a := range cs {
		for _, b := range cs[:i] {
			if sameLease(a, b) {
				continue
			}
			// a has the greater fencing token. A session that reenters a shared lease keeps its old one.
			if a.ack.Before(b.first) && (b.session == nil || b.mode != command.Mode_SHARED) {
				w.violated("S3", "token %d of %s was acknowledged before token %d was asked for", a.token, lock, b.token)
			}
			if a.token == b.token {
				w.violated("S3", "token %d of %s was granted twice", a.token, lock)
			}
			if b.ends().After(a.ack) && a.ends().After(b.ack) && b.ends().After(b.ack) {
				if a.mode != b.mode || maxHolders(a) == 1 {
					w.violated("S2", "%s is held with token %d from %v to %v and with %d from %v to %v", lock, b.token, b.ack.Sub(w.started),
						b.ends().Sub(w.started), a.token, a.ack.Sub(w.started), a.ends().Sub(w.started))
				}
			}
		}
		if n := maxHolders(a); n > 1 && w.heldAt(cs[:i+1], a.ack) > n && a.ends().After(a.ack) {
			w.violated("S2", "%s has %d holders at %v", lock, w.heldAt(cs[:i+1], a.ack), a.ack.Sub(w.started))
		}
	}
}

// sameLease reports whether a and b are one reentrant lease of a session.
func sameLease(a, b *keyUse) bool {
	return a.session != nil && a.session == b.session && a.token == b.token
}

func (w *world) heldAt(cs []*keyUse, at time.Time) (n int) {
	for _, c := range cs {
		if !at.Before(c.ack) && at.Before(c.ends()) {
			n++
		}
	}
	return n
}

// checkOutcomes checks S7 and S15. Every acknowledged request is in the log, applied between the
// request and the response, and no rejected request is.
func (w *world) checkOutcomes(c *keyUse) {
	f := w.oracle.recordOf(c)
	released, refused := false, true
	for _, a := range c.attempts {
		var ls []*logged
		switch a.op {
		case opAcquire:
			ls = w.oracle.acquires[a.requestID]
			if a.requestID == 0 {
				continue
			}
		case opRenew:
			ls = w.oracle.renewals[a.ttl]
		case opHandOver:
			continue
		case opRelease, opFinish:
			released = true
			refused = refused && a.hadNoEffect()
			continue
		}
		switch {
		case a.hadNoEffect() && len(ls) > 0:
			w.violated("S15", "a request (%d) for %s with %s failed with %q at %v, but is in the log as entry %d", a.op, c.lock, c.key,
				a.err, a.responded.Sub(w.started), ls[0].index)
		case a.err != nil:
		case len(ls) == 0:
			w.violated("S7", "a request (%d) for %s with %s got code %d at %v, but is not in the log", a.op, c.lock, c.key,
				a.out.Code, a.responded.Sub(w.started))
		case !slices.ContainsFunc(ls, func(l *logged) bool { return !l.at.After(a.responded) && !l.at.Before(a.sent) }):
			w.violated("S15", "a request (%d) for %s was made between %v and %v, but applied at %v", a.op, c.lock,
				a.sent.Sub(w.started), a.responded.Sub(w.started), ls[0].at.Sub(w.started))
		}
		if a.err == nil && a.out.Code == locktable.Granted && f != nil && !slices.ContainsFunc(f.grants, func(g grant) bool { return g.token == a.out.Token }) {
			w.violated("S7", "token %d of %s was acknowledged, but the log has no such grant", a.out.Token, c.lock)
		}
	}
	if released && refused && len(w.oracle.releases[c.key]) > 0 && !slices.ContainsFunc(c.attempts, func(a *attempt) bool { return (a.op == opRelease || a.op == opFinish) && !a.hadNoEffect() }) {
		w.violated("S15", "every release of %s with %s was rejected, but one is in the log", c.lock, c.key)
	}
	if !c.gone.IsZero() && f != nil && f.live() != nil && c.session == nil {
		w.violated("S7", "the release of %s with token %d was acknowledged, but the lease still exists", c.lock, c.token)
	}
}

// checkGhosts checks S9: a lock is not granted to a client that has been gone for longer than the
// grace period.
//
// The bound allows for keepalives that were in flight when the client left, and for delayed copies
// of them. In the first entry after a pause, the lock can become free before the queue position
// expires, and is granted at that entry's time. An acquire that a failed leader left in a log may
// be applied late, and counts from then on.
func (w *world) checkGhosts(c *keyUse) {
	f := w.oracle.recordOf(c)
	if f == nil {
		return
	}
	bound := 3*w.opts.grace() + 3*time.Second
	for _, g := range f.grants {
		if away := g.clock.Sub(max(c.usedAt, g.asked)); g.at.After(c.used) && away > bound+g.gap {
			w.violated("S9", "%s is granted with token %d to a client that left %v of cluster time before", c.lock, g.token, away)
		}
	}
}

// disconnectGrace is how long a client has to return after its connection has closed.
const disconnectGrace = 4 * time.Second

// checkRevocations checks that no grant is revoked while its long-polling client is within the
// grace period, unless the client hung up later and stayed away for disconnectGrace.
//
// A client has returned once its request is in the log, because a paused node may hold a request
// for longer than the client has. Responses to delayed copies reach no client and do not count.
func (w *world) checkRevocations(c *keyUse) {
	f := w.oracle.recordOf(c)
	if f == nil || !c.longPolls || c.session != nil || len(w.oracle.releases[c.key]) > 0 {
		return
	}
	for _, g := range f.grants {
		if g.how != locktable.EventReleased {
			continue
		}
		w.count.add("unfetched grants revoked", 1)
		for _, a := range c.attempts {
			was := a.op == opAcquire && !a.copied && a.err == nil && (a.out.Code == locktable.Waiting || a.out.Code == locktable.Granted) &&
				slices.ContainsFunc(w.oracle.acquires[a.requestID], func(l *logged) bool { return l.at.Before(g.end) })
			hungUp := slices.ContainsFunc(c.attempts, func(h *attempt) bool {
				return h.op == opAcquire && errors.Is(h.err, errLost) && h.responded.After(a.responded) && g.end.Sub(h.responded) >= validity(disconnectGrace)
			})
			if away := g.end.Sub(a.sent); was && !hungUp && away >= 0 && away < validity(w.opts.grace()) {
				w.violated("S9", "token %d of %s was released at %v, not by its long-polling client, which had polled %v before:%s",
					g.token, c.lock, g.end.Sub(w.started), away, w.describe(c))
			}
		}
	}
}

// checkWaits checks L1 and L4: every wait ends in time, and a grant is delivered at once.
func (w *world) checkWaits(c *keyUse) {
	for _, a := range c.attempts {
		if a.op != opAcquire || a.left {
			continue
		}
		took := a.responded.Sub(a.sent)
		if a.wait >= 0 && took > a.wait+tick+w.faultTime(a.sent, a.responded)+w.opts.lossAllowance() {
			w.violated("L1", "a wait of %v for %s returned after %v (code %d, error %v)", a.wait, c.lock, took, a.out.Code, a.err)
		}
		if a.requestID == 0 || a.process == nil {
			continue
		}
		told, ok := w.oracle.wakes[wake{a.process, a.requestID}]
		if !ok || a.err != nil && !a.hadNoEffect() {
			continue
		}
		if late := a.responded.Sub(told); late > tick+w.faultTime(told, a.responded) {
			w.violated("L4", "the grant of %s was applied at %v on the node where %s waits, which responded %v later", c.lock,
				told.Sub(w.started), c.key, late)
		}
	}
}

// checkReads checks S13. A read sees every lease that its holder considered valid throughout the
// read, and none whose release was acknowledged before it.
func (w *world) checkReads(reads []*read, cs []*keyUse) {
	for _, r := range reads {
		for _, c := range cs {
			if c.token == 0 || c.ack.IsZero() {
				continue
			}
			seen := slices.Contains(r.holders, c.token)
			switch {
			case !seen && !c.ack.After(r.begin) && c.ends().After(r.end):
				w.violated("S13", "a read of %s through %s from %v to %v at %v sees %v, and %v as expired, but not token %d, held from %v to %v: %s",
					r.lock, r.through, r.begin.Sub(w.started), r.end.Sub(w.started), r.now, r.holders, r.expiring, c.token, c.ack.Sub(w.started),
					c.ends().Sub(w.started), w.describe(c))
			case seen && !c.gone.IsZero() && c.gone.Before(r.begin) && !isReentered(cs, c):
				w.violated("S13", "a read of %s at %v sees token %d, whose release was acknowledged at %v", r.lock, r.begin.Sub(w.started),
					c.token, c.gone.Sub(w.started))
			}
		}
	}
}

// describe lists the responses that the client of c got, and what happened to its grants.
func (w *world) describe(c *keyUse) string {
	var b strings.Builder
	for _, a := range c.attempts {
		fmt.Fprintf(&b, "\n  attempt %d (copy: %v) from %v to %v: code %d token %d now %v deadline %v, %v", a.op, a.copied, a.sent.Sub(w.started),
			a.responded.Sub(w.started), a.out.Code, a.out.Token, a.out.Now, a.out.Deadline, a.err)
		for _, l := range w.oracle.acquires[a.requestID] {
			fmt.Fprintf(&b, ", entry %d at %v", l.index, l.at.Sub(w.started))
		}
	}
	if f := w.oracle.recordOf(c); f != nil {
		for _, g := range f.grants {
			fmt.Fprintf(&b, "\n  token %d granted at %v (%v), ended at %v by event %d", g.token, g.at.Sub(w.started), g.clock, g.end.Sub(w.started), g.how)
		}
	}
	return b.String()
}

// isReentered reports whether another lock key of the session shares the lease of c.
func isReentered(cs []*keyUse, c *keyUse) bool {
	return slices.ContainsFunc(cs, func(o *keyUse) bool { return o != c && o.token == c.token })
}

// checkQueues checks S8 from the clients' side. A waiter that a read has shown is granted the lock
// before those behind it and before later arrivals, unless it has left the queue. Arrivals with a
// head start are left to the oracle, because only the oracle knows their cluster time.
func (w *world) checkQueues(reads []*read, cs []*keyUse) {
	keys := map[string]*keyUse{}
	for _, c := range cs {
		keys[c.key] = c
	}
	for _, r := range reads {
		for i, x := range r.waiters {
			first := keys[x]
			if first == nil || first.token == 0 || w.leftQueue(first, r.begin) {
				continue
			}
			for _, y := range r.waiters[i+1:] {
				if second := keys[y]; second != nil && second.token != 0 && second.token < first.token && !w.handed(second) && !w.leftQueue(second, r.begin) {
					w.violated("S8", "%s waited before %s for %s and was granted after it", first.key, second.key, r.lock)
				}
			}
			for _, late := range cs {
				if late.token != 0 && !late.hasHeadStart && late.first.After(r.end) && late.token < first.token && !w.handed(late) && !isReentered(cs, late) {
					w.violated("S8", "%s waited for %s before %s came, and was granted after it", first.key, r.lock, late.key)
				}
			}
		}
	}
}

// leftQueue reports whether c lost a queue position after the given time, or had an undelivered
// grant revoked.
func (w *world) leftQueue(c *keyUse, since time.Time) bool {
	f := w.oracle.recordOf(c)
	return f == nil || len(f.grants) > 1 || slices.ContainsFunc(f.dropped, func(t time.Time) bool { return !t.Before(since) })
}

// handed reports whether c got its lease by a handover, which skips the queue.
func (w *world) handed(c *keyUse) bool {
	f := w.oracle.recordOf(c)
	return f != nil && slices.ContainsFunc(f.grants, func(g grant) bool { return g.handed })
}

// checkSessions checks S11: no lease outlives its session.
func (w *world) checkSessions() {
	for id, fs := range w.oracle.bySession {
		for _, f := range fs {
			if g := f.live(); g != nil {
				w.violated("S11", "session %s ended long ago, but still holds %s", id, f.lock)
			}
		}
	}
}
