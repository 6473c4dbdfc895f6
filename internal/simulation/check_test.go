package simulation

import (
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
		w.checkWakeUps(c)
		w.checkValidity(c)
		w.checkStoppedLease(c)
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
	w.numbered.verify(w)
	w.oracle.checkRemainingLeases()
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
	for i, c := range cs {
		if i > 0 {
			w.checkToken(c, cs[:i])
			w.checkOverlaps(c, cs[:i])
		}
	}
}

// checkToken checks S3 for c. The leases in lower have no greater fencing tokens.
func (w *world) checkToken(c *keyUse, lower []*keyUse) {
	w.judged("S3", "acknowledged grants")
	for _, o := range lower {
		if sameLease(c, o) {
			continue
		}
		// A session that reenters a shared lease keeps its old fencing token.
		if c.ack.Before(o.first) && (o.session == nil || o.mode != command.Mode_SHARED) {
			w.violated("S3", "token %d of %s was acknowledged before token %d was asked for", c.token, c.lock, o.token)
		}
		if c.token == o.token {
			w.violated("S3", "token %d of %s was granted twice", c.token, c.lock)
		}
	}
}

// checkOverlaps checks S2 for c and the leases with lower fencing tokens.
func (w *world) checkOverlaps(c *keyUse, lower []*keyUse) {
	for _, p := range c.validPeriods() {
		w.judged("S2", "periods of validity")
		holders := 1
		for _, o := range lower {
			if sameLease(c, o) || !o.wasValidIn(p.overlaps) {
				continue
			}
			if c.mode != o.mode || maxHolders(c) == 1 {
				w.violated("S2", "%s is held with token %d until %v, and with %d from %v to %v", c.lock, o.token,
					o.ends().Sub(w.started), c.token, p.from.Sub(w.started), p.until.Sub(w.started))
			}
			if o.wasValidIn(func(other period) bool { return other.contains(p.from) }) {
				holders++
			}
		}
		if most := maxHolders(c); most > 1 && holders > most {
			w.violated("S2", "%s has %d holders at %v", c.lock, holders, p.from.Sub(w.started))
		}
	}
}

// sameLease reports whether a and b are one reentrant lease of a session.
func sameLease(a, b *keyUse) bool {
	return a.session != nil && a.session == b.session && a.token == b.token
}

// checkValidity checks S5 and S6 in real time: a lease does not expire while its client relies on it.
func (w *world) checkValidity(c *keyUse) {
	f := w.oracle.recordOf(c)
	if f == nil || len(c.periods) == 0 {
		return
	}
	for _, g := range f.grants {
		if g.token != c.token || g.how != locktable.EventExpired && g.how != locktable.EventTaskLost {
			continue
		}
		guarantee := noEarlyExpiry(c.extended)
		w.judged(guarantee, "expiries in real time")
		if g.end.Before(c.ends()) {
			w.violated(guarantee, "token %d of %s expired at %v, but was valid for its client until %v:%s",
				g.token, c.lock, g.end.Sub(w.started), c.ends().Sub(w.started), w.describe(c))
		}
	}
}

// checkOutcomes checks S7 and S15. Every acknowledged request is in the log, applied between the
// request and the response, and no rejected request is.
func (w *world) checkOutcomes(c *keyUse) {
	var releases []*attempt
	for _, a := range c.attempts {
		switch {
		case a.op == opAcquire && a.requestID != 0:
			w.checkOutcome(c, a, w.oracle.acquires[a.requestID])
		case a.op == opRenew:
			w.checkOutcome(c, a, w.oracle.renewals[a.ttl])
		case a.op == opRelease || a.op == opFinish:
			releases = append(releases, a)
		}
	}

	// The releases of a lock key look alike in the log, so they are judged together.
	mayHaveEffect := func(a *attempt) bool { return !a.hadNoEffect() }
	if len(releases) > 0 && !slices.ContainsFunc(releases, mayHaveEffect) {
		w.judged("S15", "rejected requests")
		if len(w.oracle.releases[c.key]) > 0 {
			w.violated("S15", "every release of %s with %s was rejected, but one is in the log", c.lock, c.key)
		}
	}
	if f := w.oracle.recordOf(c); f != nil && !c.gone.IsZero() && c.session == nil {
		w.judged("S7", "acknowledged releases")
		if f.live() != nil {
			w.violated("S7", "the release of %s with token %d was acknowledged, but the lease still exists", c.lock, c.token)
		}
	}
}

// checkOutcome compares the response to an acquire or a renewal with its copies in the log. An
// unknown outcome allows anything.
func (w *world) checkOutcome(c *keyUse, a *attempt, copies []*logged) {
	if a.hadNoEffect() {
		w.judged("S15", "rejected requests")
		if len(copies) > 0 {
			w.violated("S15", "a request (%d) for %s with %s failed with %q at %v, but is in the log as entry %d", a.op, c.lock, c.key,
				a.err, a.responded.Sub(w.started), copies[0].index)
		}
	}
	if a.err != nil {
		return
	}

	w.judged("S7", "acknowledged requests")
	if len(copies) == 0 {
		w.violated("S7", "a request (%d) for %s with %s got code %d at %v, but is not in the log", a.op, c.lock, c.key,
			a.out.Code, a.responded.Sub(w.started))
		return
	}
	isAcknowledged := func(g grant) bool { return g.token == a.out.Token }
	if f := w.oracle.recordOf(c); a.out.Code == locktable.Granted && f != nil && !slices.ContainsFunc(f.grants, isAcknowledged) {
		w.violated("S7", "token %d of %s was acknowledged, but the log has no such grant", a.out.Token, c.lock)
	}

	w.judged("S15", "acknowledged requests")
	if !slices.ContainsFunc(copies, func(l *logged) bool { return !l.at.After(a.responded) && !l.at.Before(a.sent) }) {
		w.violated("S15", "a request (%d) for %s was made between %v and %v, but applied at %v", a.op, c.lock,
			a.sent.Sub(w.started), a.responded.Sub(w.started), copies[0].at.Sub(w.started))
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
		if !g.at.After(c.used) {
			continue
		}
		w.judged("S9", "grants to clients that had left")
		if away := g.clock.Sub(max(c.usedAt, g.asked)); away > bound+g.gap {
			w.violated("S9", "%s is granted with token %d to a client that left %v of cluster time before", c.lock, g.token, away)
		}
	}
}

// checkRevocations checks S9: a lease is released only in an entry in which its client asks for
// that. The exception is a grant whose lock key only the server knows, unless the client has got it.
func (w *world) checkRevocations(c *keyUse) {
	f := w.oracle.recordOf(c)
	if f == nil {
		return
	}
	releases := w.oracle.releases[c.key]
	if c.session != nil {
		releases = slices.Concat(releases, w.oracle.releases[c.session.id])
	}
	for _, g := range f.grants {
		wasAskedFor := slices.ContainsFunc(releases, func(l *logged) bool { return l.index == g.endIndex })
		isRevoked := g.how == locktable.EventReleased && !wasAskedFor
		if c.hasNewKey && c.ack.IsZero() {
			if isRevoked {
				w.count.add("undelivered grants revoked", 1)
			}
			continue
		}

		w.judged("S9", "final grants")
		if isRevoked {
			w.violated("S9", "token %d of %s was released at %v, but not by its client:%s", g.token, c.lock, g.end.Sub(w.started), w.describe(c))
		}
	}
}

// checkWaits checks L1: an acquire gets a response by the end of its wait, not counting the time with
// faults. A client that hangs up first has still waited for that long.
func (w *world) checkWaits(c *keyUse) {
	for _, a := range c.attempts {
		if a.op != opAcquire || a.wait < 0 || a.dropped {
			continue
		}
		limit := a.wait + tick
		if w.wasQueued(a) && a.patience > limit && w.faultTime(a.sent, a.sent.Add(limit)) == 0 {
			w.judged("L1", "waits")
		}
		if took := a.responded.Sub(a.sent); took > limit+w.faultTime(a.sent, a.responded) {
			w.violated("L1", "a wait of %v for %s from %v returned after %v (code %d, error %v)", a.wait, c.lock, a.sent.Sub(w.started),
				took, a.out.Code, a.err)
		}
	}
}

// checkWakeUps checks L4: once a node has applied a grant, it responds to the waiter at once, not
// counting the time with faults. A lost wake-up ends in the error "unknown", so that is no excuse.
func (w *world) checkWakeUps(c *keyUse) {
	for _, a := range c.attempts {
		applied, wasGranted := w.oracle.wakes[wake{a.process, a.requestID}]
		if a.op != opAcquire || !wasGranted {
			continue
		}
		if w.wasQueued(a) && w.faultTime(applied, applied.Add(tick)) == 0 {
			w.judged("L4", "wake-ups")
		}
		if late := a.responded.Sub(applied); late > tick+w.faultTime(applied, a.responded) {
			w.violated("L4", "the grant of %s was applied at %v on the node where %s waits, which responded %v later (error %v)", c.lock,
				applied.Sub(w.started), c.key, late, a.err)
		}
	}
}

// wasQueued reports whether the acquire a is known to have joined a queue.
func (w *world) wasQueued(a *attempt) bool {
	return a.requestID != 0 && slices.ContainsFunc(w.oracle.acquires[a.requestID], func(l *logged) bool { return l.code == locktable.Waiting })
}

// checkReads checks S13. A read sees every lease that its holder considered valid throughout the
// read, and none whose release was acknowledged before it.
func (w *world) checkReads(reads []*read, cs []*keyUse) {
	for _, r := range reads {
		spansRead := func(p period) bool { return p.contains(r.begin) && p.contains(r.end) }
		for _, c := range cs {
			if c.token == 0 || c.ack.IsZero() {
				continue
			}
			seen := slices.Contains(r.holders, c.token)
			switch {
			case c.wasValidIn(spansRead):
				w.judged("S13", "reads of a held lock")
				if !seen {
					w.violated("S13", "a read of %s through %s from %v to %v at %v sees %v, and %v as expired, but not token %d, held until %v: %s",
						r.lock, r.through, r.begin.Sub(w.started), r.end.Sub(w.started), r.now, r.holders, r.expiring, c.token,
						c.ends().Sub(w.started), w.describe(c))
				}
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
			w.judged("S8", "waiters that a read has shown")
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
		w.judged("S11", "sessions at the end of a run")
		for _, f := range fs {
			if g := f.live(); g != nil {
				w.violated("S11", "session %s ended long ago, but still holds %s", id, f.lock)
			}
		}
	}
}
