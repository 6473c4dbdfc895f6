package v1

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// maxChain is how many steps of a wait chain a response shows.
const maxChain = 32

// lockDetails is the response to GET /v1/locks/{name}.
type lockDetails struct {
	lock  locktable.LockInfo
	chain locktable.Explanation
	// mine is the caller's own lease or waiter on this lock, if it has one.
	mine  *locktable.KeyInfo
	clock wallClock
	// found holds the diagnostic findings about the lock.
	found []diagnostics.Finding
}

// load reads the named lock from the table. key may be empty.
func (l *lockDetails) load(t *locktable.Table, name, key string, now locktable.Time, incidents *diagnostics.Incidents) {
	var ok bool
	if l.lock, ok = t.Lock(name, maxShown); !ok {
		l.lock = locktable.LockInfo{Name: name, BlockedBy: t.BlockedBy(name)}
	}
	l.clock = wallClockOf(t, now, oldest(&l.lock, now))
	l.chain = t.Explain(name, maxChain)
	l.found = diagnostics.Analyze(&l.lock, t, incidents, now)
	if k, ok := locktable.ParseKey(key); ok {
		if info, ok := t.Key(k); ok && !info.Task && (info.Lock == name || slices.Contains(info.Names, name)) {
			l.mine = &info
			l.clock = wallClockOf(t, now, 0) // the key may be older than the holders and waiters listed
		}
	}
}

// hide removes the names of locks that the caller may not read.
func (s *Frontend) hide(c *call, l *lockDetails) {
	l.chain.Waits = s.svc.HideWaits(c.Caller(), l.chain.Waits)
	l.found = s.visible(c, l.found)
	s.hideBlockers(c, &l.lock)
	if l.mine != nil {
		l.mine.BlockedBy = s.svc.HideBlocker(c.Caller(), l.mine.BlockedBy)
	}
}

// append appends the lock without its closing brace.
func (l *lockDetails) append(b []byte) []byte {
	b = appendLock(b, &l.lock, &l.clock)
	b = b[:len(b)-1]
	b = appendChain(b, &l.chain)
	b = l.appendFindings(b)
	return l.appendOwnKey(b)
}

// appendFindings appends the diagnostic findings, if there are any.
func (l *lockDetails) appendFindings(b []byte) []byte {
	if len(l.found) == 0 {
		return b
	}
	return appendList(b, `,"attention":`, l.found, func(b []byte, f *diagnostics.Finding) []byte { return appendFinding(b, f, false) })
}

// appendChain appends the wait chain that starts at the first holder.
func appendChain(b []byte, e *locktable.Explanation) []byte {
	if len(e.Waits) == 0 {
		return b
	}
	b = appendList(b, `,"waits_for":`, e.Waits, appendWait)
	if e.Loop {
		b = append(b, `,"waits_in_circle":true`...)
	}
	if e.More {
		b = append(b, `,"waits_cut_off":true`...)
	}
	return b
}

func appendWait(b []byte, w *locktable.Wait) []byte {
	b = appendString(b, `{"owner":`, locktable.DisplayOwner(w.Owner))
	b = appendString(b, `,"waits_for":`, w.Lock)
	b = appendText(b, "via", w.Via)
	b = appendString(b, `,"held_by":`, locktable.DisplayOwner(w.HeldBy))
	if w.Token > 0 {
		b = appendNumber(b, `,"token":`, w.Token)
	}
	if w.Queued {
		b = append(b, `,"queued":true`...)
	}
	return append(b, '}')
}

// appendOwnKey appends the caller's own lease or queue position.
func (l *lockDetails) appendOwnKey(b []byte) []byte {
	k := l.mine
	switch {
	case k == nil:
		return b
	case k.Held:
		b = appendNumber(b, `,"hold":{"token":`, k.Token)
		b = appendSince(append(b, ','), k.Since, &l.clock)
		b = appendLease(b, &locktable.Outcome{TTL: k.TTL, Deadline: k.Deadline, Now: l.clock.now})
		return append(b, '}')
	}
	b = appendNumber(b, `,"place":{"position":`, k.Position)
	b = appendHeadStart(b, k.HeadStart)
	b = appendBlocker(b, k.BlockedBy, l.clock.now)
	b = appendSince(append(b, ','), k.Since, &l.clock)
	if k.Deadline != locktable.Never {
		b = appendMillis(b, `,"gives_up_in":`, k.Deadline.Sub(l.clock.now))
	}
	b = appendExpected(b, k.Expected, k.BlockedBy)
	return append(b, '}')
}

// appendExpected appends the estimated wait, if it is known. The estimate comes from one lock's
// history, so it does not apply while another lock blocks the request.
func appendExpected(b []byte, d time.Duration, blockedBy *locktable.Blocker) []byte {
	if d <= 0 || blockedBy != nil {
		return b
	}
	return appendMillis(b, `,"expected_wait":`, d)
}

// appendAsked appends the pending request to release the lock, if there is one.
func appendAsked(b []byte, a *locktable.AskInfo, clock *wallClock) []byte {
	if a == nil {
		return b
	}
	b = append(b, `,"asked":{`...)
	b = appendOwner(b, a.Owner, "")
	b = appendString(b, `"reason":`, a.Reason)
	b = appendSince(append(b, ','), a.At, clock)
	b = appendSeconds(b, `,"within":`, a.Until.Sub(a.At))
	b = appendMillis(b, `,"due_in":`, a.Until.Sub(clock.now))
	return append(b, '}')
}

// appendRenewed is like appendLease, and adds a pending request to release the lock.
func (s *Frontend) appendRenewed(b []byte, out *locktable.Outcome) []byte {
	b = appendLease(b, out)
	if out.Ask == nil {
		return b
	}
	clock := s.wallClockSince(out.Now, out.Ask.At)
	return appendAsked(b, out.Ask, &clock)
}
