package locktable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file checks outcomes, and the state that the observed history implies.

// outcome checks one command's outcome, after the entry's events.
func (hc *historyChecker) outcome(c *command.Command, o Outcome, events []Event) error {
	if err := cmp.Or(hc.stopOutcome(c, o, events), hc.checkRenewedTerm(c, o), hc.taskOutcome(c, o, events)); err != nil {
		return err
	}
	switch op := c.GetOp().(type) {
	case *command.Command_PutLimit:
		if o.Code == Done {
			hc.lockLimits[op.PutLimit.GetName()] = o.Slots
			if o.Slots > 0 { // a paused lock keeps its size
				hc.resized(op.PutLimit.GetName(), o.Slots)
			}
			delete(hc.rates, op.PutLimit.GetName()) // a new window starts a new rate limit
		}
	case *command.Command_RemoveLimit:
		if o.Code == Done {
			delete(hc.lockLimits, op.RemoveLimit.GetName())
			hc.resized(op.RemoveLimit.GetName(), 0)
		}
	case *command.Command_Acquire:
		return hc.acquired(op.Acquire, o, events)
	case *command.Command_Renew:
		if s := hc.sessions[op.Renew.GetSession()]; s != nil && o.Code == Renewed && op.Renew.GetRequest() != 0 {
			// This may be a stored reply for a key that has since been reused.
			*s = chkTerm{deadline: o.Deadline, renewed: true}
		} else if k, ok := ParseKey(op.Renew.GetKey()); ok && o.Code == Renewed {
			return hc.renewed(k, op.Renew.GetName(), o, events, op.Renew.GetRequest() != 0)
		}
	case *command.Command_RenewSession:
		if s := hc.sessions[op.RenewSession.GetId()]; s != nil && o.Code == Renewed {
			*s = chkTerm{deadline: o.Deadline, renewed: true}
		} else if k, ok := ParseKey(op.RenewSession.GetId()); ok && o.Code == Renewed {
			hc.renewHolds(k, o.Deadline)
		}
	case *command.Command_EndSession:
		if o.Code == Ended {
			delete(hc.sessions, op.EndSession.GetId())
		}
	case *command.Command_OpenSession:
		if o.Code == Opened && hc.sessions[op.OpenSession.GetId()] == nil {
			hc.sessions[op.OpenSession.GetId()] = &chkTerm{deadline: o.Deadline}
			return hc.checkDeadline("S5", o.Deadline, time.Duration(op.OpenSession.GetTtl()))
		}
	}
	return nil
}

func (hc *historyChecker) acquired(a *command.Acquire, o Outcome, events []Event) error {
	k, _ := ParseKey(a.GetKey())
	h := hc.holdOf(k)
	switch o.Code {
	case Granted:
		if h == nil && !mentions(events, k) {
			return fmt.Errorf("granted without an event")
		}
		if h != nil && h.token != o.Token && !mentions(events, k) {
			return violation("S10", "got token %d, the lease has %d", o.Token, h.token)
		}
		if h != nil && !mentions(events, k) {
			hc.duplicates++
		}
		if o.Deadline < hc.now {
			return fmt.Errorf("granted with a deadline in the past")
		}
	case Waiting:
		for x, p := range hc.place {
			if x.key != k {
				continue
			}
			p.waitUntil = Never
			if a.GetWait() >= 0 {
				p.waitUntil = hc.now.Add(time.Duration(a.GetWait()))
			}
		}
	case Held:
		if h != nil && !mentions(events, k) && a.GetRequest() == 0 {
			return violation("S10", "rejected a key that holds the lock")
		}
	}
	return nil
}

func mentions(events []Event, k Key) bool {
	return slices.ContainsFunc(events, func(e Event) bool { return e.Key == k })
}

func (hc *historyChecker) renewed(k Key, lock string, o Outcome, events []Event, numbered bool) error {
	h := hc.holdOf(k)
	session := hc.sessionOf[k]
	if h != nil {
		session = h.session
	}
	if s := hc.sessions[session]; s != nil {
		*s = chkTerm{deadline: o.Deadline, renewed: true}
	}
	if h == nil || h.lock != lock && h.set == 0 && lock != "" {
		if !mentions(events, k) && !numbered {
			return violation("S4", "renewed a lease that did not exist")
		}
		return nil
	}
	hc.renewHolds(k, o.Deadline)
	return nil
}

// deadSessions checks S11: an ended session has no leases or waiters.
func (hc *historyChecker) deadSessions() error {
	for _, h := range hc.live {
		if h.session != "" && hc.sessions[h.session] == nil {
			return violation("S11", "a dead session still holds %q", h.lock)
		}
	}
	for _, p := range hc.place {
		if p.session != "" && hc.sessions[p.session] == nil {
			return violation("S11", "a dead session still waits for %q", p.lock)
		}
	}
	return nil
}

func (hc *historyChecker) spend(k Key) { hc.spent = append(hc.spent, chkSpent{k, hc.now}) }

// spendUnknownKey records that the table may have spent a key. The checker does not expect that key to
// be rejected, but it brings the older ones closer to being forgotten.
func (hc *historyChecker) spendUnknownKey() { hc.spend(Key{}) }

// stillSpent reports whether the table must still remember k as spent. It errs towards false,
// because cancelled waiters also use spent key slots.
func (hc *historyChecker) stillSpent(k Key) bool {
	for i := len(hc.spent) - 1; i >= 0 && len(hc.spent)-i <= hc.maxSpent/4; i-- {
		if hc.spent[i].key == k {
			return hc.now.Sub(hc.spent[i].at) < hc.retention
		}
	}
	return false
}

// exclusion checks S1, and the part of S12 that corresponds to it.
func (hc *historyChecker) exclusion() error {
	for k, a := range hc.live {
		taken := a.permits.Take
		for l, b := range hc.live {
			if b.lock != a.lock || k == l { // another lock, or itself
				continue
			}
			if name, isTask := strings.CutPrefix(a.lock, chkTaskMark); isTask {
				return violation("S12", "the task %q has two claimants", name)
			}
			taken += b.permits.Take
			for n := range b.permits.Numbers.All() {
				if slices.Contains(a.permits.Numbers.List(), n) {
					return violation("S1", "%q has two holders of permit %d", a.lock, n)
				}
			}
			if (a.slots > 0) != (b.slots > 0) {
				return violation("S1", "%q is held with different slots", a.lock)
			}
			if a.slots == 0 && (a.mode == Exclusive || b.mode == Exclusive) && a.token != b.token {
				return violation("S1", "%q has two conflicting holders", a.lock)
			}
		}
		if a.slots > 0 && taken > a.slots && !a.over {
			return violation("S1", "%q has more permits in use than slots", a.lock)
		}
	}
	return nil
}
