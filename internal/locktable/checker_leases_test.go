package locktable

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file checks the start and the end of a lease, with one function for each guarantee.

// granted checks a grant against the history so far, and then adds it.
func (hc *historyChecker) granted(e Event, cmds []*command.Command) error {
	session := hc.sessionOfGrant(e)
	err := cmp.Or(
		hc.checkGrantedOnce(e),
		hc.checkTokenRises(e, session),
		hc.checkSuccessor(e),
		hc.checkTurn(e, cmds),
		hc.checkStillWanted(e, cmds),
		hc.checkSessionIsOpen(e, session),
		hc.checkFirstTerm(e, session),
	)
	if err != nil {
		return err
	}

	hc.countGrant(e)
	me := chkKey{e.Key, e.Lock}
	hc.unqueue(me)
	delete(hc.handed, e.Lock)
	hc.lastToken = max(hc.lastToken, e.Token)
	hc.live[me] = &chkLease{
		lock: e.Lock, mode: e.Mode, slots: e.Slots, token: e.Token, term: chkTerm{deadline: e.Deadline}, since: hc.now,
		session: session, set: e.Set, permits: concurrentPermits(e.Permits),
	}
	hc.ofPool(me)
	hc.sameSlots(e)
	hc.recordGrant(e)
	return cmp.Or(hc.checkRate(e), hc.exclusion())
}

// sessionOfGrant returns the shared session of the request that e grants, or "".
func (hc *historyChecker) sessionOfGrant(e Event) string {
	if waiter := hc.place[chkKey{e.Key, e.Lock}]; waiter != nil {
		return waiter.session
	}
	return hc.sessionOf[e.Key]
}

func (hc *historyChecker) countGrant(e Event) {
	hc.grants++
	if hc.isReentrant(e) {
		hc.reentrant++
	}
	if e.Set > 0 {
		hc.setGrants++
	}
	if e.Set > 0 && hc.place[chkKey{e.Key, e.Lock}] != nil {
		hc.setWaits++
	}
}

// isReentrant reports whether a grant repeats the fencing token of a lease on its lock.
func (hc *historyChecker) isReentrant(e Event) bool { return hc.tokenLive(e.Lock, e.Token) }

func (hc *historyChecker) tokenLive(lock string, token uint64) bool {
	for _, h := range hc.live {
		if h.lock == lock && h.token == token {
			return true
		}
	}
	return false
}

// checkGrantedOnce checks S10: a key gets one lease.
func (hc *historyChecker) checkGrantedOnce(e Event) error {
	if hc.live[chkKey{e.Key, e.Lock}] != nil {
		return violation("S10", "granted to a key that already holds the lock")
	}
	if hc.stillSpent(e.Key) {
		return violation("S10", "a spent key was granted")
	}
	return nil
}

// checkTokenRises checks S3: a grant has a higher fencing token, or that of its session's current lease.
func (hc *historyChecker) checkTokenRises(e Event, session string) error {
	if e.Token > hc.lastToken {
		return nil
	}
	if h := hc.holdOf(e.Key); h != nil && h.set > 1 && h.set == e.Set && h.token == e.Token && e.Token == hc.lastToken {
		return nil // another lock of the set
	}
	for _, h := range hc.live {
		if session != "" && h.session == session && h.lock == e.Lock && h.token == e.Token && h.mode == e.Mode {
			return nil
		}
	}
	return violation("S3", "token %d after %d", e.Token, hc.lastToken)
}

// checkSuccessor checks that a lock that was handed over goes to the named owner.
func (hc *historyChecker) checkSuccessor(e Event) error {
	if to, isHandedOver := hc.handed[e.Lock]; isHandedOver && !hc.successor(e) {
		return fmt.Errorf("handed over to %q, granted to %q", to, e.Owner)
	}
	return nil
}

// checkTurn checks S8: only a reentrant lease, a successor or a head start passes a live waiter.
func (hc *historyChecker) checkTurn(e Event, cmds []*command.Command) error {
	queue := hc.queues[e.Lock]
	if len(queue) == 0 || hc.isReentrant(e) || hc.successor(e) {
		return nil
	}

	at := slices.Index(queue, e.Key)
	if at < 0 {
		if hc.mayOvertake(e, cmds) {
			return nil
		}
		return violation("S8", "barged past %d waiters", len(queue))
	}
	for _, ahead := range queue[:at] {
		if hc.alive(chkKey{ahead, e.Lock}) {
			return violation("S8", "granted from position %d", at+1)
		}
	}
	return nil
}

// checkSessionIsOpen checks S11: a session that has ended or expired gets no lease.
func (hc *historyChecker) checkSessionIsOpen(e Event, session string) error {
	me := chkKey{e.Key, e.Lock}
	hasEnded := session != "" && hc.sessions[session] == nil && hc.opening[session] == 0
	hasExpired := hc.place[me] != nil && !hc.alive(me)
	if hasEnded || hasExpired {
		return violation("S11", "granted to a dead session")
	}
	return nil
}

// checkStillWanted checks S9: a grant goes to a request of this entry, or to a waiter that has not
// timed out.
func (hc *historyChecker) checkStillWanted(e Event, cmds []*command.Command) error {
	waiter := hc.place[chkKey{e.Key, e.Lock}]
	if waiter == nil && !acquiredBy(cmds, e.Key) {
		return violation("S9", "granted to a key that neither waited nor requested it")
	}
	if waiter != nil && waiter.waitUntil <= hc.before {
		return violation("S9", "granted after its wait had ended")
	}
	return nil
}

func acquiredBy(cmds []*command.Command, k Key) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetAcquire().GetKey() == k.Reveal() })
}

// ended checks that a lease ended because of its deadline or a command.
func (hc *historyChecker) ended(e Event, cmds []*command.Command) error {
	me := chkKey{e.Key, e.Lock}
	h := hc.live[me]
	if h == nil || h.token != e.Token {
		return violation("S4", "ended a lease that did not exist")
	}
	if e.HeldFor != hc.now.Sub(h.since) {
		return fmt.Errorf("got hold time %d, want %d", e.HeldFor, hc.now.Sub(h.since))
	}
	delete(hc.live, me)

	if h.isStopping && e.Kind != EventBroken {
		return fmt.Errorf("a stopping lease did not end as broken")
	}
	if e.Kind == EventReleased {
		return hc.released(e, h, cmds)
	}
	hc.spend(e.Key)
	hc.recordEnd(e, chkDelivered)
	if e.Kind == EventExpired {
		hc.expired++
		return hc.checkExpiry(hc.termOf(h))
	}
	return hc.checkForcedEnd(e, h, cmds)
}

// released checks S4 and S9: only its holder releases a lease, unless the server may take it back.
func (hc *historyChecker) released(e Event, h *chkLease, cmds []*command.Command) error {
	switch {
	case hc.mayTakeBack(cmds, e.Key, h):
		hc.recordEnd(e, chkMaybeRevoked)
		hc.applyUsage(e, cmds, chkMaybeRevoked)
	case isReleasedByHolder(cmds, e.Key, h):
		hc.spend(e.Key)
		hc.recordEnd(e, chkDelivered)
		hc.applyUsage(e, cmds, chkDelivered)
	case triesToTakeBack(cmds, e.Key):
		return violation("S9", "took back a final grant")
	default:
		return violation("S4", "released without a command")
	}
	return nil
}

// chkDelivery says whether the client of a lease that has ended is known to have got it.
type chkDelivery int

const (
	chkDelivered chkDelivery = iota
	chkMaybeRevoked
)

// isReleasedByHolder reports whether one of cmds releases the lease h of k, or ends its session.
func isReleasedByHolder(cmds []*command.Command, k Key, h *chkLease) bool {
	session := cmp.Or(h.session, k.Reveal()) // the ID of a private session is its key
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		release := c.GetRelease()
		namesLock := release.GetName() == h.lock || release.GetName() == "" || h.set > 0
		return release.GetKey() == k.Reveal() && namesLock || c.GetEndSession().GetId() == session
	})
}

// mayTakeBack reports whether one of cmds may take back the lease h of k. Both commands must name a
// request. Revoke spares a lease in a session, and Abandon every lease once grants are final.
func (hc *historyChecker) mayTakeBack(cmds []*command.Command, k Key, h *chkLease) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		if abandon := c.GetAbandon(); abandon.GetKey() == k.Reveal() {
			return abandon.GetRequestId() != 0 && hc.level < legacy.VersionFinalGrants
		}
		revoke := c.GetRevoke()
		return revoke.GetKey() == k.Reveal() && revoke.GetRequestId() != 0 && h.session == ""
	})
}

// triesToTakeBack reports whether one of cmds is the server's attempt to take back a grant to k.
func triesToTakeBack(cmds []*command.Command, k Key) bool {
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		return c.GetAbandon().GetKey() == k.Reveal() || c.GetRevoke().GetKey() == k.Reveal()
	})
}
