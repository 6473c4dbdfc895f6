package locktable

import (
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file checks S16: a force-release passes a lock on only when its holder has released it or its
// lease has expired, unless the operator has asked for an immediate end.

// chkStops is the checker's state and coverage counters for stopping leases.
type chkStops struct {
	tasksToDelete map[string]bool // a ForgetTask waits for their claimants

	stopped, releasedWhileStopping, expiredWhileStopping int
}

// selects reports whether b, which may be nil, applies to the lease h.
func selects(b *command.Break, h *chkLease) bool {
	return b != nil && (b.GetName() == h.lock || h.set > 1) && (b.GetUpToToken() >= h.token || b.GetOnlyToken() == h.token)
}

func endsSessionsNow(cmds []*command.Command) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetEndSessions().GetNow() })
}

// stopsAttempt reports whether cmds has a stop for the attempt of a task's event, whose Now is as given.
func stopsAttempt(cmds []*command.Command, e Event, now bool) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		stop := c.GetControlTask()
		return stop.GetName() == e.Lock && stop.GetToken() == e.Token && stop.GetNow() == now
	})
}

// stopping checks that an operator has asked for the lease or task claim me to stop, and records it.
func (hc *historyChecker) stopping(me chkKey, e Event, cmds []*command.Command) error {
	h := hc.live[me]
	if h == nil || h.token != e.Token || h.isStopping {
		return fmt.Errorf("stopped a lease that did not exist, or was stopping already")
	}

	isRequested := slices.ContainsFunc(cmds, func(c *command.Command) bool {
		return c.GetEndSessions() != nil ||
			c.GetBreak().GetStop() && selects(c.GetBreak(), h) ||
			c.GetForgetTask().GetStop() && c.GetForgetTask().GetName() == e.Lock
	})
	if !isRequested && !stopsAttempt(cmds, e, false) {
		return violation("S4", "stopped without a command")
	}

	hc.stopped++
	h.isStopping = true
	hc.brokenKeys[e.Key.Reveal()] = true
	return nil
}

// checkBroken checks why a lease has ended as broken.
func (hc *historyChecker) checkBroken(e Event, h *chkLease, cmds []*command.Command) error {
	isImmediate := endsSessionsNow(cmds) || slices.ContainsFunc(cmds, func(c *command.Command) bool {
		b := c.GetBreak()
		return selects(b, h) && !b.GetStop() && b.GetOwner() == e.By && b.GetReason() == e.Reason
	})
	isToStop := slices.ContainsFunc(cmds, func(c *command.Command) bool {
		return c.GetEndSessions() != nil || c.GetBreak().GetStop() && selects(c.GetBreak(), h)
	})
	isHandedOver := slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetHandOver().GetKey() == e.Key.Reveal() })

	switch early := hc.termOf(h).deadline.Sub(hc.now); {
	case isImmediate:
	case !h.isStopping && isToStop:
		return violation("S16", "ended at once, instead of stopping")
	case !h.isStopping:
		return violation("S4", "broken without a Break")
	case isReleasedByHolder(cmds, e.Key, h), isHandedOver, hc.mayTakeBack(cmds, e.Key, h):
		hc.releasedWhileStopping++
	case early > 0:
		return violation("S16", "a stopping lease ended %v before its deadline, and its holder has not released it", early)
	default:
		hc.expiredWhileStopping++
	}
	return nil
}

// stopOutcome records what an outcome means for stopping leases, and checks that none is renewed.
func (hc *historyChecker) stopOutcome(c *command.Command, o Outcome, events []Event) error {
	if c.GetForgetTask().GetStop() && o.Deadline != 0 {
		hc.tasksToDelete[c.GetForgetTask().GetName()] = true
	}

	key, _ := ParseKey(c.GetRenew().GetKey() + c.GetRenewTask().GetKey() + c.GetRenewSession().GetId() + c.GetDeliver().GetKey())
	isRenewed := o.Code == Renewed || o.Code == Done && c.GetDeliver() != nil // a delivery restarts the TTL too
	for me, h := range hc.live {
		if me.key != key || !h.isStopping {
			continue
		}
		if isRenewed && !mentions(events, key) {
			return violation("S16", "renewed a stopping lease")
		}
		if isRefused := o.Code == Broken || o.Code == NotClaimant; isRefused && h.termWhenTold == nil {
			h.termWhenTold = new(hc.termOf(h))
		}
	}
	return nil
}
