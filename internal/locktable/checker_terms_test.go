package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file checks S5 and S6 in two steps: each deadline that the table reports is at least the
// requested TTL away, and nothing expires before its deadline.

// chkTerm is the time until which a lease or a session must last.
type chkTerm struct {
	deadline Time
	renewed  bool
}

// noteTTL records the TTL of a request that was granted or queued.
func (hc *historyChecker) noteTTL(k Key, ttl int64) {
	if shortest, known := hc.ttls[k]; !known || time.Duration(ttl) < shortest {
		hc.ttls[k] = time.Duration(ttl)
	}
}

// forgetTTLs keeps only the TTLs of the waiters, because any other key may be used again.
func (hc *historyChecker) forgetTTLs() {
	ttls := map[Key]time.Duration{}
	for waiter := range hc.place {
		ttls[waiter.key] = hc.ttls[waiter.key]
	}
	hc.ttls = ttls
}

// checkFirstTerm checks S5 for the deadline of a new lease or task claim.
func (hc *historyChecker) checkFirstTerm(e Event, session string) error {
	if session != "" {
		return nil // it has the deadline of its session
	}
	ttl := hc.ttls[e.Key]
	if mayBeUndelivered := e.RequestID != 0; mayBeUndelivered {
		ttl = min(ttl, time.Minute)
	}
	return hc.checkDeadline("S5", e.Deadline, ttl)
}

// checkRenewedTerm checks S6 for the deadline in the outcome of c, if that is a renewal.
func (hc *historyChecker) checkRenewedTerm(c *command.Command, o Outcome) error {
	var renewal interface {
		GetTtl() int64
		GetRequest() uint64
	}
	switch {
	case o.Code != Renewed:
		return nil
	case c.GetRenew() != nil:
		renewal = c.GetRenew()
	case c.GetRenewSession() != nil:
		renewal = c.GetRenewSession()
	case c.GetRenewTask() != nil:
		renewal = c.GetRenewTask()
	default:
		return nil
	}

	if mayBeStoredReply := renewal.GetRequest() != 0; mayBeStoredReply {
		return nil
	}
	hc.checkedRenewals++
	if keepsItsTTL := renewal.GetTtl() == 0; keepsItsTTL {
		return hc.checkDeadline("S6", o.Deadline, o.TTL)
	}
	return hc.checkDeadline("S6", o.Deadline, time.Duration(renewal.GetTtl()))
}

func (hc *historyChecker) checkDeadline(guarantee string, deadline Time, ttl time.Duration) error {
	if left := deadline.Sub(hc.now); left < ttl {
		return violation(guarantee, "the deadline is in %v, but the TTL is %v", left, ttl)
	}
	return nil
}

// termOf returns the term of a lease. In a session, that is the session's, or none once it has ended.
// The session no longer extends a stopping lease whose holder has been told.
func (hc *historyChecker) termOf(h *chkLease) chkTerm {
	if h.session == "" {
		return h.term
	}
	session := hc.sessions[h.session]
	switch {
	case session == nil:
		return chkTerm{}
	case h.termWhenTold != nil && h.termWhenTold.deadline < session.deadline:
		return *h.termWhenTold
	}
	return *session
}

// checkExpiry checks S5 and S6 for a lease or a session that has just expired.
func (hc *historyChecker) checkExpiry(term chkTerm) error {
	switch early := term.deadline.Sub(hc.now); {
	case early <= 0:
		return nil
	case term.renewed:
		return violation("S6", "expired %v early after a renewal", early)
	default:
		return violation("S5", "expired %v early", early)
	}
}
