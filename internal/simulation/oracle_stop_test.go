package simulation

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// This file checks force-releases and stopped attempts: S4, and S16, by which a stopping lease keeps its
// lock until its holder releases it or it expires. Only a Break without Stop excuses a lease from S2, and
// only a stop with Now, or the rejected start of its work, a task claim.

// hasBreak reports whether cmds has a Break that covers the lease of e, and whose Stop is as given.
func hasBreak(cmds []*command.Command, e locktable.Event, stop bool) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		b := c.GetBreak()
		return b.GetUpToToken() >= e.Token && (b.GetName() == e.Lock || e.Set > 1) && b.GetStop() == stop
	})
}

// checkBreaks checks the leases that entry i has stopped or broken. The other events of the entry have
// been recorded. oc.mu is held.
func (oc *oracle) checkBreaks(i int, cmds []*command.Command, events []locktable.Event) {
	for _, e := range events {
		if e.Kind != locktable.EventStopping && e.Kind != locktable.EventBroken {
			continue
		}
		f := oc.keys[keyAndLock{e.Key.Reveal(), e.Lock}]
		g := &f.grants[len(f.grants)-1] // the key is spent, so this is its last lease

		oc.world.judged("S4", "broken leases")
		index := oc.entries[i].index
		switch {
		case e.Kind == locktable.EventStopping && hasBreak(cmds, e, true):
			oc.world.count.add("leases stopped", 1)
			g.wasStopped = true
		case e.Kind == locktable.EventStopping:
			oc.world.violated("S4", "entry %d stops token %d of %s without a Break command", index, e.Token, e.Lock)
		case hasBreak(cmds, e, false):
			g.wasBrokenAtOnce = true
		case g.wasStopped:
			oc.checkEndOfStopping(i, cmds, f)
		case hasBreak(cmds, e, true):
			oc.world.violated("S16", "entry %d ends token %d of %s at once, instead of stopping it", index, e.Token, e.Lock)
		default:
			oc.world.violated("S4", "entry %d breaks token %d of %s without a Break command", index, e.Token, e.Lock)
		}
	}
}

// checkEndOfStopping checks a stopping lease that ends in entry i: its holder has given it up, or it has
// expired neither early nor late. checkStoppedLease covers the expiry of a lease in a session.
func (oc *oracle) checkEndOfStopping(i int, cmds []*command.Command, f *keyRecord) {
	oc.world.judged("S16", "ends of stopping leases")
	isGivenUp := slices.ContainsFunc(cmds, func(c *command.Command) bool {
		key := c.GetRelease().GetKey() + c.GetHandOver().GetKey() + c.GetRevoke().GetKey() + c.GetAbandon().GetKey()
		return key == f.key || f.session != "" && c.GetEndSession().GetId() == f.session
	})
	if isGivenUp {
		oc.world.count.add("stopping leases released", 1)
		return
	}

	oc.world.count.add("stopping leases expired", 1)
	oc.checkNotLate(i, f)
	if lasted := oc.clock.Sub(oc.entries[f.extendedEntry].clock); lasted < f.ttl {
		oc.world.violated("S16", "entry %d ends a stopping lease of %s %v after its TTL of %v began, and without a release",
			oc.entries[i].index, f.lock, lasted, f.ttl)
	}
}

// hasStop reports whether cmds has a stop for the attempt of e, whose Now is as given.
func hasStop(cmds []*command.Command, e locktable.Event, now bool) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		stop := c.GetControlTask()
		return stop.GetName() == e.Lock && stop.GetToken() == e.Token && stop.GetNow() == now
	})
}

// hasStart reports whether cmds has a request to start the work of the reserved claim of e.
func hasStart(cmds []*command.Command, e locktable.Event) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		renewal := c.GetRenewTask()
		return renewal.GetStart() && renewal.GetName() == e.Lock && renewal.GetKey() == e.Key.Reveal()
	})
}

// claimStopped checks and records that entry i has made a task claim stopping. oc.mu is held.
func (oc *oracle) claimStopped(i int, cmds []*command.Command, f *keyRecord, e locktable.Event) {
	if f.live() == nil || !hasStop(cmds, e, false) {
		oc.world.violated("S4", "entry %d stops token %d of task %s without a command for it", oc.entries[i].index, e.Token, e.Lock)
		return
	}
	oc.world.count.add("attempts stopped", 1)
	f.live().wasStopped = true
}

// checkEndOfStoppedClaim checks a task claim that ends in entry i, if an operator has stopped it. It has
// not succeeded, and its error is the operator's. checkStoppedLease covers the time of its end.
func (oc *oracle) checkEndOfStoppedClaim(i int, cmds []*command.Command, f *keyRecord, e locktable.Event) {
	g := f.live()
	if g == nil {
		return
	}

	// The claim may have ended otherwise earlier in the same entry.
	hasStopError := e.Task.Text == "stopped by operator: it hangs"
	g.wasBrokenAtOnce = hasStop(cmds, e, true) && (hasStopError || e.Kind == locktable.EventTaskTakenBack)
	if !g.wasStopped {
		return
	}
	if e.Kind == locktable.EventTaskTakenBack && hasStart(cmds, e) {
		g.wasBrokenAtOnce = true // the start is rejected, so there is no work to wait for
	}

	oc.world.judged("S16", "ends of stopping claims")
	if e.Kind == locktable.EventTaskDone || e.Kind != locktable.EventTaskTakenBack && !hasStopError {
		oc.world.violated("S16", "entry %d ends (%d) the stopping claim of task %s with the text %q", oc.entries[i].index, e.Kind, e.Lock, e.Task.Text)
	}
}

// checkNotRenewed checks the outcome of a renewal in entry i, if an earlier entry has stopped its lease.
func (oc *oracle) checkNotRenewed(i int, f *keyRecord, o locktable.Outcome) {
	if g := f.live(); g == nil || !g.wasStopped {
		return
	}
	oc.world.judged("S16", "renewals of stopping leases")
	if !saysBroken(o.Code) {
		oc.world.violated("S16", "entry %d responds to the renewal of a stopping lease of %s with code %d", oc.entries[i].index, f.lock, o.Code)
	}
}

// saysBroken reports whether code is how a holder or a claimant learns that an operator has ended its lease.
func saysBroken(code locktable.Code) bool {
	return code == locktable.Broken || code == locktable.NotClaimant
}

// checkStoppedLease checks S16 in real time: a stopping lease lasts for as long as its client relies on
// it, whether or not the client has heard of the force-release.
func (w *world) checkStoppedLease(c *keyUse) {
	g := w.oracle.leaseOf(c)
	if g == nil || !g.wasStopped || g.end.IsZero() || len(c.periods) == 0 {
		return
	}
	w.judged("S16", "stopping leases in real time")
	if g.end.Before(c.ends()) {
		w.violated("S16", "the stopping token %d of %s ended at %v, but its client relied on it until %v:%s",
			g.token, c.lock, g.end.Sub(w.started), c.ends().Sub(w.started), w.describe(c))
	}
}
