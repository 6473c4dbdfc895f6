package locktable

import (
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// A Conditional releases or renews a lease that it identifies by lock name, metadata and identity,
// so that a frontend whose clients have no lock key need not read the table first. Only a lease on
// a single lock in a private session can match.
//
// Without a match, the outcome is that of IfFree if there is one. Otherwise it is NotHeld if the
// lock has neither a holder nor a lock delay, and Held if it has.

// maxMatched is how many holders of a lock are searched for a match.
const maxMatched = 1000

func checkConditional(s *command.Settings, c *command.Conditional) error {
	if err := checkRenewal(s, c.GetTtl(), "", 0); err != nil {
		return err
	}
	if a := c.GetIfFree(); a != nil && (a.GetName() != c.GetName() || a.GetWait() != 0 || c.GetTtl() == 0) {
		return errors.New("only a conditional renewal can acquire, and only its own lock, without waiting")
	}
	return CheckName(s, c.GetName())
}

func (t *Table) conditional(c *command.Conditional) Outcome {
	if err := checkConditional(t.settings, c); err != nil {
		return invalid(err)
	}
	l := t.grants.Lock(c.GetName())
	match, a := findMatch(l, c), c.GetIfFree()
	switch {
	case a != nil && (match == nil || match == t.claimOf("", a.GetKey())): // the latter is a retry
		return t.acquire(a)
	case match != nil && c.GetTtl() != 0:
		return t.renewHold(match, time.Duration(c.GetTtl()))
	case match != nil:
		t.grants.Remove(match, grant.Released, true)
		return Outcome{Code: Released, Released: 1}
	}
	if v := t.Version(c.GetName(), t.Now()); v.Holders == 0 && !v.Blocked {
		return Outcome{Code: NotHeld}
	}
	o := t.held(grant.LockRequest{Name: c.GetName(), Take: 1, Lock: l}, &grant.Request{})
	return Outcome{Code: Held, Holder: o.Holder, BlockedBy: o.BlockedBy}
}

// findMatch returns the first holder of l that c identifies, or nil. l may be nil.
func findMatch(l *grant.Lock, c *command.Conditional) *grant.Claim {
	if l == nil {
		return nil
	}
	for h, n := l.Holders().First(), 0; h != nil && n < maxMatched; h, n = h.Next(), n+1 {
		if h.Metadata() == c.GetMetadata() && h.Session() == nil && h.SetSize() == 0 && identityOf(h.Owner()) == c.GetIdentity() {
			return h
		}
	}
	return nil
}
